"""Tests of the order in which the relayer's transactions use its account."""

import asyncio

from services.relayer.turns import Turns
from tests.kit.waiting import within


async def test_registrations_share_a_sender_and_wait_for_only_one_other_call():
    turns, senders = Turns(object), {}

    async def send(name, turn):
        async with turn as senders[name]:
            for _ in range(5):
                await asyncio.sleep(0)

    claims = [send(f"claim {number}", turns.take()) for number in (1, 2)]
    await within(asyncio.gather(*claims, send("a", turns.share()), send("b", turns.share())))
    assert list(senders) == ["claim 1", "a", "b", "claim 2"]
    assert senders["a"] is senders["b"]
    assert len(set(senders.values())) == 3
