"""Tests that the `until` helper checks its condition on every event loop iteration and fails on timeout."""

import asyncio

import pytest

from tests.kit.simulated_time import simulate
from tests.kit.waiting import DEADLINE_S, until


async def test_until_detects_a_condition_that_holds_for_one_loop_iteration() -> None:
    steps: list[int] = []

    async def count_up() -> None:
        for step in range(50):
            steps.append(step)
            await asyncio.sleep(0)

    counting = asyncio.create_task(count_up())
    await until(lambda: len(steps) == 25)
    assert len(steps) == 25
    await counting


async def test_until_awaits_an_async_condition() -> None:
    answers = [False, False, True]

    async def answer() -> bool:
        await asyncio.sleep(0)
        return answers.pop(0)

    await until(answer)
    assert answers == []


def test_until_fails_at_the_deadline_if_the_condition_never_holds() -> None:
    async def wait() -> float:
        loop = asyncio.get_running_loop()
        before_s = loop.time()
        with pytest.raises(TimeoutError):
            await until(lambda: False)
        return loop.time() - before_s

    assert simulate(wait()) == pytest.approx(DEADLINE_S, abs=0.1)
