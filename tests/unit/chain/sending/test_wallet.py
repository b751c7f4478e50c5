"""Tests for sending from a user's account, which a browser may also use, or whose wallet does the signing."""

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_pool import DIALECTS, GWEI, FakePool, Waiting
from tests.kit.chain.intents import record_into
from tests.kit.simulated_time import simulate
from tests.kit.waiting import within
from zarathustra.chain.abi import MODEL_SUBMISSION, encode_call, load_abi
from zarathustra.chain.nodes.answers import Call, build_error
from zarathustra.chain.sending.flights import Transaction
from zarathustra.chain.sending.wallet import MAX_MISSES, UserAccountSender, WalletSender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.accounts.payment_journal import Payment, PaymentFolder

GETH = DIALECTS["geth"]
ME = Address(b"\x11" * 20)
REVEAL = encode_call(load_abi(MODEL_SUBMISSION), "reveal", 1, 2, "bafk", bytes(32))
PAYMENT = Transaction(Address(b"\xab" * 20), b"", Wei(5))
BROWSERS = Waiting("0xbrowser", 21 * GWEI, GWEI)  # priced below the base fee
POLL_S = 0.001
FAR_LATER_S = 2 * MAX_MISSES * POLL_S


class WalletPool(FakePool):
    """Fake wallet node that holds the account's key and reports a transaction only after it is mined."""

    def _answer(self, method: str, params: tuple[Any, ...]) -> Any:
        if method == "eth_getTransactionByHash":
            return {"hash": params[0]} if params[0] in self.mined else None
        if method != "eth_sendTransaction" or self.errors.get(method):
            return super()._answer(method, params)
        name = "0x" + bytes([len(self.offered) + 1]).hex() * 32
        self.contents.append(params[0])
        self.offered.append((0, 100 * GWEI))
        self.waiting[len(self.mined)] = Waiting(name, 100 * GWEI, GWEI)
        if self.loses_answers:
            raise Retry(Reason.RPC_UNREACHABLE, "the web3.py provider failed")
        return name


def open_payment(folder: Path) -> Payment:
    return PaymentFolder(folder).open(DEPLOYMENT, ME, "top up project 1", 5)


def build_sender(pool: FakePool, *, poll_s: float = POLL_S) -> WalletSender:
    return WalletSender(pool, ME, chain_id=1, poll_s=poll_s)


def build_person(pool: FakePool) -> UserAccountSender:
    return UserAccountSender(pool, b"\x11" * 32, chain_id=1, on_intent=record_into([]), poll_s=POLL_S, patience_s=0.02)


def mine_all(pool: FakePool) -> None:
    """Drop the base fee to zero and mine all pending transactions."""
    pool.base_fee, pool.is_mining = 0, True
    pool.mine()


async def test_wallet_does_not_pay_twice_if_its_response_is_lost(tmp_path: Path) -> None:
    pool = WalletPool(GETH, loses_answers=1)
    for error, words in ((Retry, "provider"), (Invalid, "may have made it")):
        with pytest.raises(error, match=words):
            await within(build_sender(pool).send_once(PAYMENT, open_payment(tmp_path)))
    assert len(pool.offered) == 1


async def test_wallet_is_prompted_again_after_a_revert_or_user_rejection(tmp_path: Path) -> None:
    reverted, rejected = (build_error({"message": words}) for words in ("execution reverted", "User rejected it."))
    pool = WalletPool(GETH, errors={"eth_call": [reverted], "eth_sendTransaction": [rejected] * 2})
    for error in (Invalid, Retry):
        with pytest.raises(error):
            await within(build_sender(pool).send(PAYMENT))
    with pytest.raises(Retry, match="rejected"):
        await within(build_sender(pool).send_once(PAYMENT, open_payment(tmp_path)))
    await within(build_sender(pool).send_once(PAYMENT, open_payment(tmp_path)))
    assert [request["to"] for request in pool.contents] == ["0xABaBaBaBABabABabAbAbABAbABabababaBaBABaB"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_payment_without_a_receipt_is_repeated_only_if_it_was_replaced(tmp_path: Path, is_replaced: bool) -> None:
    away = Retry(Reason.RPC_TIMEOUT, "ask node")
    pool = WalletPool(GETH, is_mining=False, errors={"eth_getTransactionReceipt": [away]})

    async def play() -> None:
        sending = asyncio.create_task(build_sender(pool).send_once(PAYMENT, open_payment(tmp_path)))
        await asyncio.sleep(FAR_LATER_S)
        pool.waiting = {0: BROWSERS} if is_replaced else pool.waiting
        pool.fixed["eth_getTransactionReceipt"] = None  # nodes update the nonce before they serve the receipt
        mine_all(pool)
        await asyncio.sleep(FAR_LATER_S)
        del pool.fixed["eth_getTransactionReceipt"]
        with pytest.raises(Retry, match="has replaced") if is_replaced else nullcontext():
            await sending
        await build_sender(pool).send_once(PAYMENT, open_payment(tmp_path))

    simulate(play())
    assert len(pool.offered) == 1 + is_replaced  # after a replacement, the user may approve it again


def test_next_nonce_counts_browser_and_wallet_transactions_once_mined() -> None:
    pool = WalletPool(GETH, waiting={0: BROWSERS})

    async def play() -> tuple[int, int]:
        sender = build_sender(pool, poll_s=1)
        with pytest.raises(Retry, match="wait until it is mined"):
            await sender.fetch_next_nonce()
        mine_all(pool)
        nonce = await sender.fetch_next_nonce()
        await sender.send(Transaction(None, b"code"))
        return nonce, await sender.fetch_next_nonce()

    assert simulate(play()) == (1, 2)


@pytest.mark.parametrize("data", [b"", REVEAL], ids=["a transfer", "a reveal"])
async def test_pending_browser_transaction_is_replaced_only_by_a_reveal(data: bytes) -> None:
    pool = FakePool(GETH, mined=["0xold"], waiting={1: BROWSERS})
    with nullcontext() if data else pytest.raises(Retry, match=r"wait until it is mined.*nonce=1"):
        await within(build_person(pool).send(Transaction(PAYMENT.to, data)))
    assert bool(pool.offered) == bool(data)


def test_browser_transaction_between_two_sends_is_mined_first(tmp_path: Path) -> None:
    """It could be the same call from another command. Without a payment journal to check, the sender reports it."""
    pool = FakePool(GETH)

    async def play() -> None:
        sender = build_person(pool)
        await sender.send(PAYMENT)
        pool.waiting[1] = BROWSERS
        asyncio.get_running_loop().call_later(0.01, mine_all, pool)
        with pytest.raises(Retry, match="is_nonce_taken"):
            await sender.send(PAYMENT, may_restart=False)
        pool.waiting[2] = BROWSERS
        asyncio.get_running_loop().call_later(0.01, mine_all, pool)
        await sender.send_once(PAYMENT, open_payment(tmp_path))

    simulate(play())
    assert pool.mined[1:3] == [BROWSERS.transaction_hash] * 2
    assert [nonce for nonce, _ in pool.offered] == [0, 3]


class LaggingPool(FakePool):
    """Two load-balanced nodes: one sees the account's last transaction as mined, the other as pending."""

    def _count(self, tag: str) -> int:
        return super()._count(tag) - (tag == "latest" and len(self.offered) == 1 < len(self.mined))


async def test_own_pending_transaction_is_not_mistaken_for_a_browser_transaction() -> None:
    sender = build_person(LaggingPool(GETH, mined=["0xold"]))
    for _ in range(2):
        await within(sender.send(PAYMENT, may_restart=False))


class SlowPool(FakePool):
    """Fake node that responds slowly to the second request for the pending transaction count."""

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        if calls[-1].params[-1:] == ("pending",):
            self.simulated.append({})
            await asyncio.sleep(5 * POLL_S * (self.simulated.count({}) == 2))
        return await super().call_many(calls)


def test_concurrent_sends_are_not_mistaken_for_browser_transactions() -> None:
    pool = SlowPool(GETH)

    async def play() -> None:
        sender = build_person(pool)
        await asyncio.gather(*(sender.send(PAYMENT, may_restart=False) for _ in range(2)))

    simulate(play())
    assert [nonce for nonce, _ in pool.offered] == [0, 1]
