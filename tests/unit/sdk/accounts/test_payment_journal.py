"""Tests that the payment journal makes a payment idempotent, whatever happens to its first transaction."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_pool import DIALECTS, FakePool
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.intents import record_into
from tests.kit.effects import Killed
from tests.kit.full_disk import limit_files
from tests.kit.waiting import until, within
from zarathustra.chain.nodes.answers import Call, build_error
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.flights import Intent, RecordIntent, Transaction
from zarathustra.chain.sending.wallet import UserAccountSender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.accounts.payment_journal import Payment, PaymentFolder

ME = Address(b"\x01" * 20)
CALL = Transaction(Address(b"\x22" * 20), b"top up", Wei(7))
OTHER_CALL = Transaction(Address(b"\x33" * 20), b"another program")
GETH = DIALECTS["geth"]
IGNORE = record_into(None)


def open_payment(folder: Path) -> Payment:
    return PaymentFolder(folder).open(DEPLOYMENT, ME, "top up project 1", 7)


def make_sender(pool: Rpc, on_intent: RecordIntent = IGNORE) -> UserAccountSender:
    return UserAccountSender(pool, b"\x01" * 32, chain_id=1, on_intent=on_intent, poll_s=0.001, patience_s=0.01)


async def begin(pool: FakePool, folder: Path) -> None:
    """Start a payment and simulate a crash right after its transaction is journaled and broadcast."""

    async def kill(calls: Sequence[Call]) -> None:
        if calls[0].method == "eth_sendRawTransaction":
            raise Killed

    with pytest.raises(Killed):
        await make_sender(HookedRpc(pool, after=kill)).send_once(CALL, open_payment(folder))


@pytest.mark.parametrize("state", ["mined", "waiting", "dropped"])
async def test_interrupted_payment_resumes_with_the_same_transaction(tmp_path: Path, state: str) -> None:
    pool = FakePool(GETH, is_mining=False)
    await begin(pool, tmp_path)
    pool.is_mining = True
    if state == "mined":
        pool.mine()
    if state == "dropped":
        pool.waiting.clear()
    payment = open_payment(tmp_path)
    assert payment.is_begun
    mined = await make_sender(pool).send_once(CALL, payment)
    assert [mined.receipt.transaction_hash.hex()] == [name.removeprefix("0x") for name in pool.mined]
    assert pool.offered == pool.offered[:1] * (2 if state == "dropped" else 1)


@pytest.mark.parametrize("refusal", [None, "execution reverted", "insufficient funds"])
async def test_payment_is_made_once_if_another_process_pays_just_before(tmp_path: Path, refusal: str | None) -> None:
    """The remaining balance may be too low for a second payment, which must not be reported as a failure."""
    pool = FakePool(GETH)

    async def pay_first(calls: Sequence[Call]) -> None:
        if calls[0].method == "eth_call" and not pool.mined:
            await make_sender(pool).send_once(CALL, open_payment(tmp_path))
            pool.errors["eth_call"] = [build_error({"message": refusal})] if refusal else []

    await within(make_sender(HookedRpc(pool, before=pay_first)).send_once(CALL, open_payment(tmp_path)))
    assert len(pool.mined) == 1


async def test_resumed_payment_and_a_concurrent_transaction_get_separate_nonces(tmp_path: Path) -> None:
    pool = FakePool(GETH, is_mining=False)
    await begin(pool, tmp_path)
    sender, seen = make_sender(pool), pool.block
    paying = asyncio.create_task(sender.send_once(CALL, open_payment(tmp_path)))
    await until(lambda: pool.block > seen + 1)
    sending = asyncio.create_task(sender.send(OTHER_CALL))
    await until(lambda: len(pool.waiting) == 2)
    pool.is_mining = True
    await within(asyncio.gather(paying, sending))


async def test_payment_raises_retry_if_other_programs_take_every_nonce(tmp_path: Path) -> None:
    pool = FakePool(GETH)

    async def take(_intent: Intent) -> None:
        pool.mined.append("0xother")

    with pytest.raises(Retry, match="other programs use this key's nonces"):
        await within(make_sender(pool, take).send_once(CALL, open_payment(tmp_path)))


async def test_finished_payment_does_not_block_a_new_one(tmp_path: Path) -> None:
    pool = FakePool(GETH)
    for count in (1, 2):
        payment = open_payment(tmp_path)
        assert not payment.is_begun
        await make_sender(pool).send_once(CALL, payment)
        payment.finish()
        assert len(pool.mined) == count


@pytest.mark.parametrize("has_failed", [True, False])
async def test_failed_or_displaced_payment_is_resent_with_the_next_nonce(tmp_path: Path, has_failed: bool) -> None:
    pool = FakePool(GETH, is_mining=False, status=int(not has_failed))
    await begin(pool, tmp_path)
    pool.is_mining = True
    if has_failed:
        pool.mine()
    else:
        pool.waiting.clear()  # dropped
        await make_sender(pool).send(OTHER_CALL)

    async def succeed(_intent: Intent) -> None:
        pool.status = 1

    sender, payment = make_sender(pool, succeed), open_payment(tmp_path)
    assert await sender.find_mined(payment) is None
    await within(sender.send_once(CALL, payment))
    assert [fields["nonce"] for fields in pool.contents if fields["value"]] == [0, 1]


async def test_payment_that_a_fork_leaves_out_of_gas_is_made_once(tmp_path: Path) -> None:
    pool = FakePool(GETH)

    async def fork(intent: Intent) -> None:
        pool.fixed["eth_estimateGas"], pool.status = hex(200_000), int(intent.gas >= 200_000)

    for _ in range(2):
        await within(make_sender(pool, fork).send_once(CALL, open_payment(tmp_path)))
    assert [(one["nonce"], one["gas"]) for one in pool.contents] == [(0, 26_250), (1, 250_000)]


async def test_nothing_is_sent_if_the_disk_is_full(tmp_path: Path) -> None:
    pool = FakePool(GETH)
    payment = open_payment(tmp_path)
    with limit_files(10), pytest.raises(Invalid) as caught:
        await make_sender(pool).send_once(CALL, payment)
    assert (caught.value.reason, pool.offered) == (Reason.UNREADABLE, [])


def test_invalid_payment_file_is_rejected(tmp_path: Path) -> None:
    payment = open_payment(tmp_path)
    path = next(iter(vars(payment).values()))
    path.write_text('{"format": "payment/2"}')
    with pytest.raises(Invalid, match=r"^unreadable:"):
        open_payment(tmp_path)
