"""Tests for the portal's response cache: identical requests share one result until the data changes."""

import asyncio

import pytest
from aiohttp import web

from services.portal.api.cache import SingleFlightCache
from services.portal.api.responses import MAX_ANSWERED, take_turns
from tests.kit.waiting import let_others_run


class Library:
    """Fake data source that counts its calls and blocks until `door` is set. The third call fails."""

    def __init__(self) -> None:
        self.asked = 0
        self.door = asyncio.Event()

    async def find(self) -> int:
        self.asked += 1
        number = self.asked
        await self.door.wait()
        if number == 3:
            raise ValueError
        return number


async def test_concurrent_requests_share_one_result_even_if_one_is_cancelled() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    readers = [asyncio.create_task(answers.get("same", library.find)) for _ in range(5)]
    await let_others_run()
    readers[0].cancel()
    library.door.set()
    assert await asyncio.gather(*readers[1:]) == [1] * 4


async def test_later_requests_get_a_fresh_result_after_a_change() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    early = asyncio.create_task(answers.get("same", library.find))
    await let_others_run()
    answers.clear()
    late = asyncio.create_task(answers.get("same", library.find))
    library.door.set()
    assert (await early, await late, await answers.get("same", library.find)) == (1, 2, 2)


async def test_failure_is_not_cached() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    library.asked = 2
    library.door.set()
    with pytest.raises(ValueError):  # noqa: PT011  (it has no text)
        await answers.get("same", library.find)
    assert await answers.get("same", library.find) == 4


async def test_entries_are_evicted_when_the_cache_is_over_its_limit() -> None:
    library, answers = Library(), SingleFlightCache[int, int](limit=1)
    library.door.set()
    assert [await answers.get(question, library.find) for question in (1, 2)] == [1, 2]
    library.asked = 8
    assert await answers.get(1, library.find) == 9


async def test_client_with_many_requests_does_not_starve_another():
    order, door = [], asyncio.Event()

    async def answer(reader):
        await door.wait()
        order.append(reader)

    [route] = take_turns([web.get("/", answer)], name_reader=str)
    asking = [asyncio.create_task(route.handler("greedy")) for _ in range(3 * MAX_ANSWERED)]
    await let_others_run()
    asking.append(asyncio.create_task(route.handler("other")))
    door.set()
    await asyncio.gather(*asking)
    assert order.index("other") <= MAX_ANSWERED
