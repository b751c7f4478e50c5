"""Tests that concurrently sent items share a transaction, and that one failing item does not block the rest."""

import asyncio
from collections.abc import Sequence

from tests.kit.waiting import let_others_run, within
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.shared import SharedSender
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

GAS = 900
MOST = 3
BAD = -1


class Chain:
    """Fake chain that mines while `is_mining` is set. A transaction that contains `BAD` reverts."""

    def __init__(self) -> None:
        self.sent: list[list[int]] = []
        self.is_mining = asyncio.Event()
        self.is_mining.set()
        self.abandoned = 0

    async def send(self, things: Sequence[int]) -> Receipt:
        self.sent.append(list(things))
        if BAD in things:
            raise Invalid(Reason.REVERTED, "send")
        try:
            await self.is_mining.wait()
        except asyncio.CancelledError:
            self.abandoned += 1
            raise
        return Receipt(bytes(32), BlockNumber(1), GAS)


async def test_single_item_is_sent_immediately() -> None:
    chain = Chain()
    receipt = await within(SharedSender(chain.send, most=MOST).send(1))
    assert (chain.sent, receipt.gas_used) == ([[1]], GAS)


async def test_concurrent_items_share_a_transaction_and_its_gas() -> None:
    chain = Chain()
    sender = SharedSender(chain.send, most=MOST)
    receipts = await within(asyncio.gather(*map(sender.send, (1, 2, 3))))
    assert chain.sent == [[1, 2, 3]]
    assert [receipt.gas_used for receipt in receipts] == [GAS // 3] * 3


async def test_items_over_the_batch_limit_go_in_the_next_transaction() -> None:
    chain = Chain()
    sender = SharedSender(chain.send, most=MOST)
    await within(asyncio.gather(*map(sender.send, range(5))))
    assert chain.sent == [[0, 1, 2], [3, 4]]


async def test_send_does_not_wait_for_transactions_in_flight() -> None:
    chain = Chain()
    chain.is_mining.clear()
    sender = SharedSender(chain.send, most=MOST)
    early = asyncio.gather(*map(sender.send, (1, 2)))
    await let_others_run()
    late = asyncio.create_task(sender.send(3))
    await let_others_run()
    assert chain.sent == [[1, 2], [3]]
    chain.is_mining.set()
    await within(asyncio.gather(early, late))


async def test_rejected_item_fails_alone_and_the_others_are_sent() -> None:
    chain = Chain()
    sender = SharedSender(chain.send, most=MOST)
    first, bad, last = await within(asyncio.gather(*map(sender.send, (1, BAD, 2)), return_exceptions=True))
    assert chain.sent == [[1, BAD, 2], [1], [BAD], [2]]
    assert isinstance(first, Receipt)
    assert isinstance(last, Receipt)
    assert isinstance(bad, Invalid)
    await asyncio.gather(sender.send(BAD), return_exceptions=True)
    assert chain.sent[4:] == [[BAD]]


async def is_good(thing: int) -> bool:
    return thing != BAD


async def test_items_that_would_succeed_stay_together_when_one_is_rejected() -> None:
    chain = Chain()
    sender = SharedSender(chain.send, most=MOST, would_succeed=is_good)
    first, bad, last = await within(asyncio.gather(*map(sender.send, (1, BAD, 2)), return_exceptions=True))
    assert chain.sent == [[1, BAD, 2], [1, 2], [BAD]]
    assert (first.gas_used, last.gas_used) == (GAS // 2, GAS // 2)
    assert isinstance(bad, Invalid)


async def test_items_that_fail_only_together_are_sent_alone() -> None:
    chain = Chain()

    async def send_one(things: Sequence[int]) -> Receipt:
        return await chain.send(things if len(things) == 1 else [BAD])

    sender = SharedSender(send_one, most=MOST, would_succeed=is_good)
    await within(asyncio.gather(*map(sender.send, (1, 2))))
    assert chain.sent == [[BAD], [1], [2]]


async def test_transaction_is_watched_until_its_last_waiter_is_cancelled() -> None:
    chain = Chain()
    chain.is_mining.clear()
    sender = SharedSender(chain.send, most=MOST)
    first, second = (asyncio.create_task(sender.send(number)) for number in (1, 2))
    await let_others_run()
    first.cancel()
    await let_others_run()
    assert (first.cancelled(), chain.abandoned) == (True, 0)
    second.cancel()
    await let_others_run()
    assert (second.cancelled(), chain.abandoned) == (True, 1)
