"""Tests for the transaction sender's nonces and fees, against the error messages of each Ethereum client."""

import asyncio
from itertools import pairwise

import pytest

from tests.kit.chain.fake_pool import DIALECTS, GWEI, Dialect, FakePool, Waiting
from tests.kit.chain.intents import record_into
from tests.kit.simulated_time import simulate
from tests.kit.waiting import until, within
from zarathustra.chain.nodes.answers import build_error
from zarathustra.chain.sending.flights import RecordIntent
from zarathustra.chain.sending.pool import LEAST_TIP
from zarathustra.chain.sending.transactions import (
    MAX_BROADCASTS,
    MAX_UNEXPLAINED,
    Intent,
    Sender,
    Transaction,
    add_gas_margin,
)
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei

TRANSFER = Transaction(Address(b"\x22" * 20), b"")
OLD = Waiting("0xold", 21 * GWEI, GWEI)  # left by a dead process, and priced below the base fee


@pytest.fixture(params=DIALECTS.values(), ids=DIALECTS)
def dialect(request: pytest.FixtureRequest) -> Dialect:
    found: Dialect = request.param
    return found


def make_sender(
    pool: FakePool,
    *,
    max_fee: int = 500 * GWEI,
    on_intent: RecordIntent | None = None,
    patience_s: float = 0.02,
    poll_s: float = 0.001,
) -> Sender:
    return Sender(
        pool,
        b"\x11" * 32,
        chain_id=1,
        on_intent=on_intent or record_into([]),
        poll_s=poll_s,
        patience_s=patience_s,
        max_fee=Wei(max_fee),
    )


async def test_nothing_is_broadcast_if_another_process_may_use_the_key(dialect: Dialect) -> None:
    async def refuse(_intent: Intent) -> None:
        raise Retry(Reason.LEASE_LOST, "send as the holder")

    pool = FakePool(dialect)
    with pytest.raises(Retry, match=r"^lease_lost:"):
        await within(make_sender(pool, on_intent=refuse).send(TRANSFER))
    assert pool.offered == []


async def test_leftover_transaction_is_replaced_with_the_minimum_fee_bump(dialect: Dialect) -> None:
    pool = FakePool(dialect, waiting={0: OLD})
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) == 2  # the market tip is too low for a replacement, but 12.5% more is enough
    assert pool.mined != [OLD.transaction_hash]


@pytest.mark.parametrize(
    ("answer", "errors", "tip"),
    [("0x0", [], LEAST_TIP), (None, [], GWEI), ("0x1", [build_error({"message": "no such method"})], GWEI)],
    ids=["where many pay none", "null", "no such method"],
)
async def test_tip_is_paid_even_if_the_node_suggests_none(
    answer: str | None, errors: list[Exception], tip: int
) -> None:
    pool = FakePool(GETH, errors={"eth_maxPriorityFeePerGas": errors})
    pool.fixed["eth_maxPriorityFeePerGas"] = answer
    await within(make_sender(pool).send(TRANSFER))
    assert [offer["maxPriorityFeePerGas"] for offer in pool.contents] == [tip]


async def test_accepted_transaction_is_sent_once_if_the_response_is_lost(dialect: Dialect) -> None:
    pool = FakePool(dialect, loses_answers=1)
    mined = await within(make_sender(pool).send(TRANSFER))
    assert pool.mined == ["0x" + mined.receipt.transaction_hash.hex()]
    assert len(pool.offered) == 1


async def test_taken_nonce_is_skipped_only_if_the_call_is_safe_to_repeat(dialect: Dialect) -> None:
    pool = FakePool(dialect)
    sender = make_sender(pool, patience_s=600)
    await within(sender.send(TRANSFER))
    pool.mined += ["0xother", "0xanother"]  # possibly the same call, from an earlier process
    with pytest.raises(Retry, match="is_nonce_taken"):
        await within(sender.send(TRANSFER, may_restart=False))
    pool.mined.append("0xthird")
    await within(sender.send(TRANSFER))
    assert pool.offered[-1][0] == 4


class DelegatedPool(FakePool):
    """Mempool that allows one pending transaction, as geth does for an account with an EIP-7702 delegation."""

    def _check(self, nonce: int, offer: Waiting) -> None:
        if self.waiting and nonce not in self.waiting:
            raise build_error({"code": -32000, "message": "in-flight transaction limit reached"})
        super()._check(nonce, offer)


async def test_sends_wait_without_fee_bumps_if_the_mempool_allows_one_per_account() -> None:
    async def note(_intent: Intent) -> None:
        await asyncio.sleep(0)  # lets all sends queue on the lock before the first is broadcast

    pool = DelegatedPool(GETH, is_mining=False)
    sender = make_sender(pool, on_intent=note)
    sending = [asyncio.create_task(sender.send(TRANSFER)) for _ in range(3)]
    await until(lambda: pool.block > 110)
    assert [fee for nonce, fee in pool.offered if nonce > 0] == [MARKET_FEE] * 2  # each was rejected once
    pool.is_mining = True
    await within(asyncio.gather(*sending))
    assert len(pool.mined) == 3


async def test_queued_send_takes_the_nonce_of_a_cancelled_one() -> None:
    pool = DelegatedPool(GETH, is_mining=False)
    sender = make_sender(pool)
    first = asyncio.create_task(sender.send(TRANSFER))
    await until(lambda: len(pool.offered) == 1)
    second = asyncio.create_task(sender.send(TRANSFER))
    await until(lambda: len(pool.offered) == 2)
    first.cancel()
    pool.is_mining = True
    mined = await within(second)
    assert "0x" + mined.receipt.transaction_hash.hex() in pool.mined


async def test_restarted_process_replaces_all_pending_transactions_and_loses_none(
    dialect: Dialect,
) -> None:
    pool, intents = FakePool(dialect, is_mining=False), list[Intent]()
    ended = make_sender(pool, on_intent=record_into(intents))
    sending = [asyncio.create_task(ended.send(TRANSFER)) for _ in range(3)]
    await until(lambda: len(pool.waiting) == 3)
    for task in sending:
        task.cancel()
    await asyncio.wait(sending)
    assert {intent.nonce for intent in intents} == {0, 1, 2}  # recorded before each broadcast

    sender, old = make_sender(pool), set(pool.waiting.values())
    sending = [asyncio.create_task(sender.send(Transaction(TRANSFER.to, b"new"))) for _ in range(3)]
    await until(lambda: old.isdisjoint(pool.waiting.values()))
    pool.is_mining = True
    mined = await within(asyncio.gather(*sending))
    assert ["0x" + item.receipt.transaction_hash.hex() for item in mined] == pool.mined


async def test_same_transaction_is_rebroadcast_while_fees_exceed_the_cap(dialect: Dialect) -> None:
    """The mempool may have dropped the transaction."""
    pool = FakePool(dialect, base_fee=100 * GWEI)
    sending = asyncio.create_task(make_sender(pool, max_fee=50 * GWEI).send(TRANSFER))
    await until(lambda: len(pool.offered) > 3)
    assert {fee for _, fee in pool.offered} == {50 * GWEI}
    pool.base_fee = 40 * GWEI
    await within(sending)
    assert len(pool.mined) == 1


async def test_replacement_above_the_fee_cap_raises_retry(dialect: Dialect) -> None:
    pool = FakePool(dialect, waiting={0: Waiting("0xold", 49 * GWEI, GWEI)}, is_mining=False)
    with pytest.raises(Retry):
        await within(make_sender(pool, max_fee=50 * GWEI).send(TRANSFER))
    assert max(fee for _, fee in pool.offered) == 50 * GWEI


# ---- rejected before broadcast

GETH = DIALECTS["geth"]
MARKET_FEE = 61 * GWEI  # twice the base fee, plus the tip
GAS = 26_250  # the estimate plus 25%
TIMEOUT = Retry(Reason.RPC_TIMEOUT, "ask node")


@pytest.mark.parametrize("method", ["eth_call", "eth_estimateGas"])
async def test_reverting_call_is_not_broadcast(method: str) -> None:
    pool = FakePool(GETH, errors={method: [build_error({"code": 3, "message": "execution reverted"})]})
    with pytest.raises(Invalid) as caught:
        await within(make_sender(pool).send(TRANSFER))
    assert caught.value.reason is Reason.REVERTED
    assert "error" in caught.value.details  # the name of the contract's error
    assert pool.offered == []


async def test_call_value_and_contract_creation_are_signed_as_given() -> None:
    pool = FakePool(GETH)
    sender = make_sender(pool)
    await within(sender.send(Transaction(TRANSFER.to, b"call", Wei(5))))
    await within(sender.send(Transaction(None, b"code")))
    fields = [(one["to"], one["data"], one["value"], one["gas"], one["chainId"]) for one in pool.contents]
    assert fields == [(TRANSFER.to, b"call", 5, GAS, 1), (b"", b"code", 0, GAS, 1)]
    tried = [(one.get("to"), one["data"], one["value"]) for one in pool.simulated]
    called, created = ("0x" + "22" * 20, "0x" + b"call".hex(), "0x5"), (None, "0x" + b"code".hex(), "0x0")
    assert tried == [called, called, created, created]  # once to simulate, once to estimate gas


@pytest.mark.parametrize(("estimate", "limit"), [(100, 125), (15_000_000, 2**24), (49_000_000, 53_000_000)])
def test_gas_margin_keeps_a_transaction_includable(estimate, limit):
    assert add_gas_margin(estimate) == limit


@pytest.mark.parametrize(
    ("transaction", "nonces"),
    [(TRANSFER, [0, 1]), (Transaction(None, b"code"), [0]), (Transaction(TRANSFER.to, b"", max_gas=50_000), [0])],
    ids=["call", "deployment", "above its cap"],
)
async def test_call_whose_cost_keeps_rising_is_repeated_at_most_once(transaction, nonces):
    pool = FakePool(GETH, status=0)

    async def raise_cost(intent):
        pool.fixed["eth_estimateGas"] = hex(5 * intent.gas)

    with pytest.raises(Invalid, match="reverted"):
        await within(make_sender(pool, on_intent=raise_cost).send(transaction))
    assert [one["nonce"] for one in pool.contents] == nonces


async def test_stuck_transaction_gets_a_new_gas_estimate():
    pool = FakePool(GETH, is_mining=False)

    async def fork(intent):
        pool.fixed["eth_estimateGas"], pool.is_mining = hex(200_000), intent.gas >= 200_000

    await within(make_sender(pool, on_intent=fork).send(TRANSFER))
    assert [(one["nonce"], one["gas"]) for one in pool.contents] == [(0, GAS), (0, 250_000)]


# ---- fee bumping


async def count_offers(pool: FakePool, *, max_fee: int = 10_000 * GWEI) -> int:
    """Send a transaction that the node always rejects, and return the number of broadcasts before giving up."""
    with pytest.raises(Retry):
        await within(make_sender(pool, max_fee=max_fee).send(Transaction(TRANSFER.to, b"", Wei(5))))
    return len(pool.offered)


async def test_unexplained_rejections_stop_after_a_few_tries_and_free_the_nonce() -> None:
    pool = FakePool(GETH, takes_any=False)
    sender = make_sender(pool)
    with pytest.raises(Retry):
        await within(sender.send(TRANSFER))
    assert len(pool.offered) == MAX_UNEXPLAINED + 1
    pool.takes_any = True
    await within(sender.send(TRANSFER))
    assert pool.offered[-1][0] == 0


@pytest.mark.parametrize(("missing", "offers"), [(0, 2), (1, 1)])
async def test_fee_is_bumped_at_most_once_if_the_balance_barely_covers_it(missing: int, offers: int) -> None:
    pool = FakePool(GETH, takes_any=False)
    pool.fixed["eth_getBalance"] = hex(5 + GAS * MARKET_FEE - missing)
    assert await count_offers(pool) == offers


async def test_transaction_rejected_at_the_fee_cap_is_broadcast_once() -> None:
    assert await count_offers(FakePool(GETH, takes_any=False), max_fee=MARKET_FEE) == 1


async def test_expensive_leftover_transaction_is_outbid_up_to_the_broadcast_limit() -> None:
    """A known pending transaction explains the rejections, so the sender tolerates more of them."""
    pool = FakePool(GETH, waiting={0: Waiting("0xold", 300 * GWEI, GWEI)})
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) > MAX_UNEXPLAINED + 1
    pool = FakePool(GETH, waiting={0: Waiting("0xold", 10**6 * GWEI, GWEI)}, is_mining=False)
    assert await count_offers(pool, max_fee=10**7 * GWEI) == MAX_BROADCASTS


class IndexingPool(FakePool):
    """Fake node that returns an error instead of null for unknown transactions, as geth does while indexing."""

    def _answer(self, method: str, params: tuple[object, ...]) -> object:
        answer = super()._answer(method, params)
        if answer is None:
            raise build_error({"code": -32000, "message": "transaction indexing is in progress"})
        return answer


@pytest.mark.parametrize("pool_class", [FakePool, IndexingPool])
async def test_pending_transaction_is_repriced_when_market_fees_rise(pool_class: type[FakePool]) -> None:
    """While the node is indexing, the error for the first hash must not hide the receipt for the second."""
    pool = pool_class(GETH, is_mining=False)
    sending = asyncio.create_task(make_sender(pool).send(TRANSFER))
    await until(lambda: len(pool.offered) == 1)
    pool.base_fee, pool.is_mining = 100 * GWEI, True
    await within(sending)
    assert pool.offered == [(0, MARKET_FEE), (0, 201 * GWEI)]


# ---- broadcasts with an unknown outcome


async def test_transaction_is_sent_once_if_the_response_and_the_lookup_both_fail() -> None:
    pool = FakePool(GETH, loses_answers=1, errors={"eth_getTransactionByHash": [TIMEOUT]})
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) == len(pool.mined) == 1


@pytest.mark.parametrize(
    ("failing", "takes_any", "offers"),
    [("eth_getTransactionByHash", False, 1), ("eth_sendRawTransaction", True, 0)],
    ids=["refused", "never arrived"],
)
async def test_unsent_transaction_fails_without_a_fee_bump_if_the_node_times_out(
    failing: str, takes_any: bool, offers: int
) -> None:
    assert await count_offers(FakePool(GETH, takes_any=takes_any, errors={failing: [TIMEOUT]})) == offers


async def test_transaction_is_found_after_a_node_failure_during_the_wait() -> None:
    pool = FakePool(GETH, errors={"eth_getTransactionReceipt": [TIMEOUT] * 3})
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) == 1


class UncountedPool(FakePool):
    """Fake node that does not support the `pending` transaction count, like some providers."""

    def _count(self, tag: str) -> int:
        if tag == "pending":
            raise build_error({"code": -32602, "message": "pending is not a supported commitment"})
        return super()._count(tag)


@pytest.mark.parametrize("pool_class", [IndexingPool, UncountedPool])
async def test_leftover_transaction_is_replaced_even_if_the_node_hides_it(pool_class: type[FakePool]) -> None:
    pool = pool_class(GETH, waiting={0: OLD})
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) == 2


BEHIND, REVERTED, POOR = (
    build_error({"message": words}) for words in ("header not found", "execution reverted", "insufficient funds")
)


@pytest.mark.parametrize(
    ("answers", "error"),
    [([], "UnknownError"), ([BEHIND, REVERTED], "EmptyRevert"), ([POOR] * 10**6, "UnknownError")],
    ids=["succeeds now", "reverts, on a node that was behind", "money is gone"],
)
async def test_failed_transaction_raises_invalid_with_the_reason_if_known(answers: list[Exception], error: str) -> None:
    pool = FakePool(GETH, status=0)

    async def note(_intent: Intent) -> None:
        pool.errors["eth_call"] = list(answers)

    with pytest.raises(Invalid) as caught:
        await within(make_sender(pool, on_intent=note).send(TRANSFER))
    assert (caught.value.reason, caught.value.details["error"]) == (Reason.REVERTED, error)


async def test_mined_transaction_is_sent_once_if_an_indexing_node_loses_the_response() -> None:
    class Pool(IndexingPool):
        def _count(self, tag: str) -> int:
            self.mine()
            return super()._count(tag)

    pool = Pool(GETH, loses_answers=1)
    pool.fixed["eth_getTransactionByHash"] = None
    await within(make_sender(pool).send(TRANSFER))
    assert len(pool.offered) == 1


class HastyPool(FakePool):
    """Fake node that mines pending transactions when asked for current fees, just before a fee bump."""

    def _answer(self, method: str, params: tuple[object, ...]) -> object:
        if method == "eth_getBlockByNumber" and self.waiting:
            self.is_mining = True
            self.mine()
        return super()._answer(method, params)


async def test_transaction_mined_just_before_its_replacement_is_not_resent() -> None:
    pool = HastyPool(GETH, is_mining=False)
    mined = await within(make_sender(pool).send(TRANSFER))
    assert pool.mined == ["0x" + mined.receipt.transaction_hash.hex()]
    assert [nonce for nonce, _ in pool.offered] == [0, 0]


# ---- nonces taken by other senders or freed by reorgs


async def test_next_free_nonce_is_used_if_other_transactions_take_the_nonce() -> None:
    pool = FakePool(GETH, is_mining=False)
    sending = asyncio.create_task(make_sender(pool).send(TRANSFER))
    await until(lambda: len(pool.offered) == 1)
    pool.waiting.clear()
    pool.mined += ["0xother", "0xanother"]
    pool.is_mining = True
    await within(sending)
    assert [nonce for nonce, _ in pool.offered] == [0, 2]


class BalancedPool(FakePool):
    """Load-balanced nodes. The nonce requests numbered in `late` go to a node that missed the last transaction."""

    late = frozenset({1})
    counted = 0

    def _count(self, tag: str) -> int:
        self.counted += 1
        return super()._count(tag) - (self.counted in self.late)


@pytest.mark.parametrize(("late", "may_restart", "nonces"), [({1}, False, [1]), ({1, 3, 5, 7}, True, [0, 1])])
async def test_nonce_comes_from_up_to_date_nodes_if_some_lag(
    late: set[int], may_restart: bool, nonces: list[int]
) -> None:
    pool = BalancedPool(GETH, mined=["0xold"])
    pool.late = frozenset(late)
    await within(make_sender(pool).send(TRANSFER, may_restart=may_restart))
    assert [nonce for nonce, _ in pool.offered] == nonces


async def test_failed_send_leaves_the_nonces_of_pending_sends_alone() -> None:
    pool = FakePool(GETH, is_mining=False)
    sender = make_sender(pool)
    waiting = [asyncio.create_task(sender.send(TRANSFER)) for _ in range(2)]
    await until(lambda: len(pool.waiting) == 2)
    pool.errors["eth_sendRawTransaction"] = [TIMEOUT]
    with pytest.raises(Retry):
        await within(sender.send(TRANSFER))
    waiting.append(asyncio.create_task(sender.send(TRANSFER)))
    await until(lambda: len(pool.waiting) == 3)
    pool.is_mining = True
    await within(asyncio.gather(*waiting))
    assert {nonce for nonce, _ in pool.offered} == {0, 1, 2}


@pytest.mark.parametrize("is_late", [False, True])
async def test_nonce_gap_caused_by_a_reorg_is_filled(is_late: bool) -> None:
    """A nonce gap would block all later transactions from the key. Another process may fill the gap first."""
    pool = FakePool(GETH)

    async def note(intent: Intent) -> None:
        if is_late and intent.to != TRANSFER.to:
            pool.mined.append("0xother")

    sender = make_sender(pool, on_intent=note)
    await within(sender.send(TRANSFER))
    pool.is_mining = False
    sending = asyncio.create_task(sender.send(TRANSFER))
    await until(lambda: 1 in pool.waiting)
    pool.mined.clear()
    pool.is_mining = True
    mined = await within(sending)
    assert pool.mined[1:] == ["0x" + mined.receipt.transaction_hash.hex()]
    assert (pool.mined[0] == "0xother") == is_late
    filler = next(one for one in reversed(pool.contents) if one["nonce"] == 0)
    assert (filler["to"], filler["value"]) == (sender.address, 0)


async def send_three(pool: FakePool, sender: Sender) -> None:
    for _ in range(3):
        await sender.send(TRANSFER)
    pool.offered.clear()


@pytest.mark.parametrize("requeued", [0, 1, 3])
def test_send_after_a_reorg_takes_the_first_nonce_that_is_not_back_in_the_mempool(requeued: int) -> None:
    pool = FakePool(GETH)

    async def play() -> None:
        await send_three(pool, sender := make_sender(pool))
        pool.waiting = {nonce: Waiting(pool.mined[nonce], MARKET_FEE, GWEI) for nonce in range(requeued)}
        pool.mined.clear()
        await sender.send(TRANSFER, may_restart=False)

    simulate(play())
    assert pool.offered == [(requeued, MARKET_FEE)]


async def test_node_that_lacks_the_latest_receipts_block_is_not_taken_for_a_reorg() -> None:
    pool = FakePool(GETH)
    await send_three(pool, sender := make_sender(pool))
    pool.block, pool.mined = 100, []
    assert await sender.fetch_next_nonce() == 3


def test_gap_of_several_nonces_is_filled_in_one_go_at_current_fees() -> None:
    pool = FakePool(GETH)

    async def play() -> None:
        await send_three(pool, sender := make_sender(pool, poll_s=1, patience_s=30))
        pool.is_mining = False
        sending = asyncio.create_task(sender.send(TRANSFER))
        await until(lambda: 3 in pool.waiting)
        pool.mined, pool.base_fee, pool.is_mining = [], 100 * GWEI, True
        await asyncio.wait_for(sending, 45)  # simulated seconds

    simulate(play())
    assert pool.offered[1:] == [(nonce, 201 * GWEI) for nonce in range(4)]


async def test_briefly_lagging_node_does_not_trigger_gap_filling() -> None:
    pool = FakePool(GETH)
    sender = make_sender(pool, patience_s=600)
    await within(sender.send(TRANSFER))
    pool.fixed["eth_getTransactionCount"] = hex(0)
    pool.is_mining = False
    sending = asyncio.create_task(sender.send(TRANSFER))
    await until(lambda: len(pool.offered) == 2)
    seen = pool.block
    await until(lambda: pool.block > seen + 2)
    del pool.fixed["eth_getTransactionCount"]
    pool.is_mining = True
    await within(sending)
    assert {nonce for nonce, _ in pool.offered} == {0, 1}
    assert len(pool.mined) == 2


@pytest.mark.parametrize(
    ("pool_class", "unknown"),
    [(FakePool, ["Receipt"]), (IndexingPool, ["Receipt", "ByHash"])],
    ids=["receipt is late", "not indexed yet"],
)
async def test_mined_transaction_without_a_receipt_is_awaited_and_not_resent(
    pool_class: type[FakePool], unknown: list[str]
) -> None:
    """The transaction count shows that the nonce was used, but not by which transaction until the node has indexed."""
    pool = pool_class(GETH)
    pool.fixed |= {f"eth_getTransaction{name}": None for name in unknown}
    sending = asyncio.create_task(make_sender(pool, patience_s=0).send(TRANSFER))
    await until(lambda: pool.block > 110)
    del pool.fixed["eth_getTransactionReceipt"]
    await within(sending)
    assert len(pool.offered) == len(pool.mined) == 1


# ---- timeouts and polling


def test_fee_is_bumped_every_three_blocks_until_mined() -> None:
    pool, blocks = FakePool(GETH, is_mining=False), list[int]()

    async def note(_intent: Intent) -> None:
        blocks.append(pool.block)
        pool.is_mining = len(blocks) == 4

    simulate(make_sender(pool, on_intent=note).send(TRANSFER))
    assert blocks == [100, 104, 107, 110]  # it first polls one block after the initial broadcast


def test_nonce_of_a_long_pending_transaction_is_not_a_gap() -> None:
    pool, intents = FakePool(GETH, is_mining=False), list[Intent]()

    async def note(intent: Intent) -> None:
        intents.append(intent)
        pool.is_mining = len(intents) > 6

    async def play() -> None:
        sender = make_sender(pool, on_intent=note, patience_s=0)
        await asyncio.gather(sender.send(TRANSFER), sender.send(TRANSFER))

    simulate(play())
    assert {intent.to for intent in intents} == {TRANSFER.to}


class PolledPool(FakePool):
    """Fake node that records the time of each poll for the latest block, and mines only after six polls."""

    asked_at: tuple[float, ...] = ()

    def mine(self) -> int:
        self.asked_at += (asyncio.get_running_loop().time(),)
        self.is_mining = len(self.asked_at) > 6
        return super().mine()


def test_overlapping_sends_align_their_polling() -> None:
    pool = PolledPool(GETH)

    async def play() -> None:
        sender = make_sender(pool, poll_s=10)
        first = asyncio.create_task(sender.send(TRANSFER))
        await asyncio.sleep(4)
        await asyncio.gather(first, sender.send(TRANSFER))

    simulate(play())
    start = pool.asked_at[0]
    assert [at - start for at in pool.asked_at] == [0, 4, 10, 10, 20, 20, 30, 30, 40]


def test_persistent_nonce_gap_is_filled_again_after_the_same_delay() -> None:
    """The node may be as slow to show the gap-filling transaction as it was to show the original."""
    pool, filled_at = FakePool(GETH), list[float]()

    async def note(intent: Intent) -> None:
        if intent.to != TRANSFER.to:
            filled_at.append(asyncio.get_running_loop().time())
            pool.is_mining = len(filled_at) == 3

    async def play() -> None:
        sender = make_sender(pool, on_intent=note, poll_s=10, patience_s=30)
        await sender.send(TRANSFER)
        pool.is_mining = False
        sending = asyncio.create_task(sender.send(TRANSFER))
        await until(lambda: 1 in pool.waiting)
        pool.mined.clear()
        await sending

    simulate(play())
    assert [later - at for at, later in pairwise(filled_at)] == [40, 40]
