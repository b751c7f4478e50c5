"""Tests of the transaction sender on anvil: nonces, fee bumps, restarts, reorgs and reverts."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Any

import pytest
import pytest_asyncio

from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.market import DEV_KEYS, make_sender
from tests.kit.waiting import until
from zarathustra.chain.nodes.answers import Parse, keep
from zarathustra.chain.nodes.quantities import format_data, parse_quantity
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.chain.sending.transactions import Fees, Intent, Sender, Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

RECEIVER = Address(b"\x4e" * 20)
COIN = Transaction(RECEIVER, b"", Wei(1))

# Succeeds once, then reverts: PUSH0 SLOAD, PUSH1 10, JUMPI, PUSH1 1, PUSH0 SSTORE, STOP, JUMPDEST, PUSH0 PUSH0 REVERT
ONCE_CODE = bytes.fromhex("5f54600a5760015f55005b5f5ffd")


@pytest_asyncio.fixture
async def intents() -> list[Intent]:
    return []


@pytest_asyncio.fixture
async def sender(rpc: HttpRpc, intents: list[Intent]) -> Sender:
    return make_sender(rpc, DEV_KEYS[0], intents, stuck_blocks=2)


@pytest_asyncio.fixture
async def manual(rpc: HttpRpc) -> AsyncIterator[HttpRpc]:
    """An RPC client for the chain, with automine turned off."""
    await rpc.call("evm_setAutomine", False)
    yield rpc


async def fetch_balance(rpc: Rpc, account: Address = RECEIVER) -> int:
    return parse_quantity(await rpc.call("eth_getBalance", format_data(account), "latest"))


async def fetch_pending(rpc: Rpc) -> list[Any]:
    """Return all transactions in the node's pool."""
    content = await rpc.call("txpool_content")
    return [item for pool in content.values() for nonces in pool.values() for item in nonces.values()]


async def test_transaction_is_recorded_before_sending_and_mined_once(
    sender: Sender, rpc: HttpRpc, intents: list[Intent]
) -> None:
    mined = await sender.send(COIN)
    assert await fetch_balance(rpc) == 1
    assert [intent.transaction_hash for intent in intents] == [mined.receipt.transaction_hash]
    assert (intents[0].nonce, intents[0].sender, mined.receipt.gas_used) == (0, sender.address, 21_000)


async def test_transaction_is_not_resent_when_its_receipt_is_late(rpc: HttpRpc, intents: list[Intent]) -> None:
    """A node can increment the nonce before it serves the receipt, so the sender must wait instead of resending."""
    slow = SlowReceipts(rpc, hidden_for=20)
    await make_sender(slow, DEV_KEYS[0], intents).send(COIN)
    assert slow.hidden_for == 0
    assert len(intents) == 1
    assert await fetch_balance(rpc) == 1


async def test_stuck_transaction_has_its_fees_raised_by_an_eighth_until_mined(
    manual: HttpRpc, intents: list[Intent]
) -> None:
    node = SlowReceipts(manual, hidden_for=1)
    task = asyncio.create_task(make_sender(node, DEV_KEYS[0], intents, stuck_blocks=2).send(COIN))
    # By its first receipt request, the sender has noted the broadcast block. Earlier blocks would not count.
    await until(lambda: node.hidden_for == 0)
    await manual.call("anvil_setNextBlockBaseFeePerGas", hex(100 * 10**9))
    await mine(manual, 2)
    await until(lambda: _is_outbid(manual, intents))
    await mine(manual, 1)
    await task
    first, last = intents[0], intents[-1]
    assert first.nonce == last.nonce
    assert last.fees.max_fee >= first.fees.max_fee * 9 / 8
    assert last.fees.priority_fee >= first.fees.priority_fee * 9 / 8
    assert await fetch_balance(manual) == 1


async def _has_pending(rpc: Rpc, count: int = 1) -> bool:
    return len(await fetch_pending(rpc)) >= count


async def _is_outbid(rpc: Rpc, intents: list[Intent]) -> bool:
    hashes = [item["hash"] for item in await fetch_pending(rpc)]
    return len(intents) > 1 and hashes == [format_data(intents[-1].transaction_hash)]


async def test_nonce_freed_by_a_reorg_is_used_again(sender: Sender, rpc: HttpRpc, intents: list[Intent]) -> None:
    await mine(rpc, 3)
    await sender.send(COIN)
    await reorganise(rpc, 1)
    assert await fetch_balance(rpc) == 0
    await sender.send(Transaction(RECEIVER, b"", Wei(7)))
    assert await fetch_balance(rpc) == 7
    assert [(intent.nonce, intent.to) for intent in intents] == [(0, RECEIVER), (0, RECEIVER)]


async def test_nothing_is_sent_when_the_simulation_reverts(sender: Sender, rpc: HttpRpc, intents: list[Intent]) -> None:
    created = await sender.send(Transaction(None, build_init_code(bytes.fromhex("60006000fd"))))
    refuser = await fetch_created(rpc, created.receipt.transaction_hash)
    with pytest.raises(Invalid) as caught:
        await sender.send(Transaction(refuser, b""))
    assert (caught.value.reason, caught.value.details["error"]) == (Reason.REVERTED, "EmptyRevert")
    assert len(intents) == 1
    assert await sender.fetch_next_nonce() == 1


async def test_reverted_transaction_is_reported_and_uses_its_nonce(rpc: HttpRpc, intents: list[Intent]) -> None:
    """Both transactions pass simulation, but the second one to be mined reverts."""
    senders = [make_sender(rpc, DEV_KEYS[number], intents) for number in range(2)]
    created = await senders[0].send(Transaction(None, build_init_code(ONCE_CODE)))
    once = await fetch_created(rpc, created.receipt.transaction_hash)

    await rpc.call("evm_setAutomine", False)
    sending = asyncio.gather(*(sender.send(Transaction(once, b"")) for sender in senders), return_exceptions=True)
    await until(lambda: _has_pending(rpc, 2))
    await mine(rpc, 1)
    (refused,) = [result for result in await sending if isinstance(result, Invalid)]
    assert (refused.reason, refused.message) == (Reason.REVERTED, "the mined transaction reverted")
    assert refused.details["error"] == "EmptyRevert"
    assert [await sender.fetch_next_nonce() for sender in senders] == [2, 1]


def test_fee_bump_rounds_up() -> None:
    assert Fees(Wei(8), Wei(1)).bumped() == Fees(Wei(9), Wei(2))


def test_sender_repr_does_not_leak_the_key(rpc: HttpRpc) -> None:
    sender = make_sender(rpc, DEV_KEYS[0])
    assert DEV_KEYS[0].hex() not in repr(sender) + repr(vars(sender))


class SlowReceipts(Rpc):
    """An RPC wrapper that reports nonces immediately, but hides receipts for the first `hidden_for` requests."""

    def __init__(self, rpc: Rpc, *, hidden_for: int) -> None:
        self._rpc = rpc
        self.hidden_for = hidden_for

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        return await self._rpc.call(method, *params, parse=parse)

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        results = await self._rpc.call_many(calls)
        if calls[0].method == "eth_getTransactionReceipt" and self.hidden_for > 0:
            self.hidden_for -= 1
            return [None, *results[1:]]
        return results


def build_init_code(code: bytes) -> bytes:
    """Return init code that deploys `code`: PUSH1 length, DUP1, PUSH1 11, PUSH1 0, CODECOPY, PUSH1 0, RETURN."""
    return bytes([0x60, len(code), 0x80, 0x60, 0x0B, 0x60, 0x00, 0x39, 0x60, 0x00, 0xF3]) + code


async def fetch_created(rpc: Rpc, transaction_hash: bytes) -> Address:
    receipt = await rpc.call("eth_getTransactionReceipt", format_data(transaction_hash))
    return Address(bytes.fromhex(receipt["contractAddress"][2:]))
