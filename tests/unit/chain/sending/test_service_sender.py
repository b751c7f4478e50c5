"""Tests that a service sends nothing above its gas cap, and abandons transactions that have become needless."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from tests.kit.chain.fake_pool import DIALECTS, GWEI, FakePool
from tests.kit.chain.intents import record_into
from tests.kit.simulated_time import simulate
from zarathustra.chain.nodes.answers import build_error
from zarathustra.chain.sending.flights import GasTooExpensive, Mined, Transaction
from zarathustra.chain.sending.service_sender import ServiceSender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import Address, Wei

CAP = 45 * GWEI
REPLACEABLE = 40 * GWEI  # one fee bump below the cap
FIRST, NEXT = (Transaction(Address(b"\x22" * 20), data) for data in (b"first", b"next"))
REVERT = {"code": 3, "message": "execution reverted", "data": "0x"}


@dataclass
class Node(FakePool):
    """Mempool that counts requests, and on which FIRST reverts once `is_first_done` returns True."""

    is_first_done: Callable[[], bool] = lambda: False
    requests: Counter[str] = field(default_factory=Counter)

    def _answer(self, method: str, params: tuple[Any, ...]) -> Any:
        self.requests[method] += 1
        if method == "eth_call" and params[0]["data"] == "0x" + FIRST.data.hex() and self.is_first_done():
            raise build_error(REVERT)
        return super()._answer(method, params)


def open_sender(node: Node) -> ServiceSender:
    return ServiceSender(node, b"\x11" * 32, chain_id=1, on_intent=record_into([]), poll_s=1, max_fee=Wei(CAP))


def play(scenario: Callable[[Node, ServiceSender], Awaitable[None]], *, base_gwei: int) -> None:
    node = Node(DIALECTS["geth"], base_fee=base_gwei * GWEI)
    simulate(asyncio.wait_for(scenario(node, open_sender(node)), 600))  # simulated seconds


async def leave_pending(node: Node, sender: ServiceSender, transaction: Transaction = FIRST) -> asyncio.Task[Mined]:
    node.is_mining = False
    sending = asyncio.create_task(sender.send(transaction))
    await asyncio.sleep(0.5)
    assert list(node.waiting) == [0]
    return sending


def test_nothing_is_sent_above_the_cap_and_waiting_callers_share_one_request() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        assert not await sender.is_gas_too_expensive()
        assert not node.requests
        with pytest.raises(GasTooExpensive, match=r"^gas_price: .*base_fee=46 gwei cap=45 gwei"):
            await sender.send(FIRST)
        node.requests.clear()
        await asyncio.sleep(12)
        assert await asyncio.gather(*(sender.is_gas_too_expensive() for _ in range(9))) == [True] * 9
        assert (node.offered, node.requests.total()) == ([], 1)

        node.base_fee = 44 * GWEI
        await asyncio.sleep(12)
        assert not await sender.is_gas_too_expensive()
        await sender.send(FIRST)
        assert node.offered == [(0, CAP)]

    play(scenario, base_gwei=46)


def test_pending_transaction_is_neither_polled_nor_resent_once_gas_exceeds_the_cap() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        sending = await leave_pending(node, sender)
        node.base_fee = 100 * GWEI
        with pytest.raises(GasTooExpensive):
            await sending
        node.requests.clear()
        await asyncio.sleep(300)
        assert (len(node.offered), node.requests.total()) == (1, 0)

    play(scenario, base_gwei=30)


@pytest.mark.parametrize("is_new_sender", [False, True], ids=["same sender", "after a restart"])
@pytest.mark.parametrize(("base_gwei", "first_fee"), [(10, 21 * GWEI), (30, REPLACEABLE)], ids=["cheap", "capped"])
def test_next_transaction_takes_the_nonce_of_a_needless_one(
    base_gwei: int, first_fee: int, is_new_sender: bool
) -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        sending = await leave_pending(node, sender)
        node.is_first_done = lambda: True
        with pytest.raises(Invalid, match=r"^reverted:"):
            await sending
        assert node.offered == [(0, first_fee)]

        sending = asyncio.create_task((open_sender(node) if is_new_sender else sender).send(NEXT))
        await asyncio.sleep(1.5)
        node.is_mining = True
        assert node.mined == []
        mined = await sending
        assert node.mined == ["0x" + mined.receipt.transaction_hash.hex()]
        assert max(fee for _, fee in node.offered) <= CAP

    play(scenario, base_gwei=base_gwei)


def test_needless_transaction_is_replaced_at_the_cap_even_if_tips_have_fallen() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        node.fixed["eth_maxPriorityFeePerGas"] = hex(5 * GWEI)
        sending = await leave_pending(node, sender)
        node.is_first_done, node.fixed["eth_maxPriorityFeePerGas"] = lambda: True, hex(GWEI)
        with pytest.raises(Invalid):
            await sending
        node.is_mining = True
        await sender.send(NEXT)
        assert node.offered == [(0, REPLACEABLE), (0, CAP)]

    play(scenario, base_gwei=30)


def test_cap_is_not_exceeded_to_replace_a_transaction_that_offers_all_of_it() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        sending = await leave_pending(node, sender)
        node.is_first_done = lambda: True
        with pytest.raises(Invalid):
            await sending
        with pytest.raises(Retry, match="underpriced"):
            await sender.send(NEXT)
        node.is_mining = True
        node.mine()
        await sender.send(NEXT)
        assert node.offered == [(0, CAP), (0, CAP), (1, CAP)]

    play(scenario, base_gwei=44)


def test_stuck_transaction_rises_to_the_cap_if_gas_needs_it() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        sending = await leave_pending(node, sender)
        node.base_fee, node.is_mining = 43 * GWEI, True
        await sending
        assert node.offered == [(0, REPLACEABLE), (0, CAP)]

    play(scenario, base_gwei=30)


def test_call_that_would_do_nothing_is_needless_too() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        node.fixed["eth_call"] = "0x01"
        sending = await leave_pending(node, sender, replace(FIRST, idle_result=b"\0"))
        node.fixed["eth_call"] = "0x00"
        with pytest.raises(Invalid, match=r"^no_effect:"):
            await sending

    play(scenario, base_gwei=10)


def test_transaction_that_is_mined_during_its_check_is_not_taken_for_needless() -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        def mine_now() -> bool:
            node.is_mining = True
            return bool(node.mine())

        sending = await leave_pending(node, sender)
        node.is_first_done = mine_now
        await sending
        assert len(node.offered) == len(node.mined) == 1

    play(scenario, base_gwei=10)


@pytest.mark.parametrize("has_other_call", [False, True], ids=["alone", "behind another call"])
def test_call_that_is_pending_during_a_restart_is_not_sent_twice(has_other_call: bool) -> None:
    async def scenario(node: Node, sender: ServiceSender) -> None:
        (await leave_pending(node, sender)).cancel()
        node.is_first_done = lambda: bool(node.mined)
        restarted = open_sender(node)
        others = [asyncio.create_task(restarted.send(NEXT))] if has_other_call else []
        sending = asyncio.create_task(restarted.send(FIRST))
        await asyncio.sleep(0.5)
        node.is_mining = True
        node.mine()
        with pytest.raises(Invalid, match=r"^reverted:"):
            await sending
        await asyncio.gather(*others)
        assert [bytes(fields["data"]) for fields in node.contents].count(FIRST.data) == 1

    play(scenario, base_gwei=10)
