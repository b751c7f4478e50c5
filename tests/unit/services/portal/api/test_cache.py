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


async def test_shared_answers__many_ask_and_one_leaves__the_others_get_one_answer() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    readers = [asyncio.create_task(answers.get("same", library.find)) for _ in range(5)]
    await let_others_run()
    readers[0].cancel()
    library.door.set()
    assert await asyncio.gather(*readers[1:]) == [1] * 4


async def test_shared_answers__something_changed_meanwhile__later_readers_get_a_new_one() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    early = asyncio.create_task(answers.get("same", library.find))
    await let_others_run()
    answers.clear()
    late = asyncio.create_task(answers.get("same", library.find))
    library.door.set()
    assert (await early, await late, await answers.get("same", library.find)) == (1, 2, 2)


async def test_shared_answers__failure__is_not_kept() -> None:
    library, answers = Library(), SingleFlightCache[str, int](limit=9)
    library.asked = 2
    library.door.set()
    with pytest.raises(ValueError):  # noqa: PT011  (it has no text)
        await answers.get("same", library.find)
    assert await answers.get("same", library.find) == 4


async def test_shared_answers__too_many_questions__are_forgotten() -> None:
    library, answers = Library(), SingleFlightCache[int, int](limit=1)
    library.door.set()
    assert [await answers.get(question, library.find) for question in (1, 2)] == [1, 2]
    library.asked = 8
    assert await answers.get(1, library.find) == 9


async def test_take_turns__one_reader_asks_much__another_is_next():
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
