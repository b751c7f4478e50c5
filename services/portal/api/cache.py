"""Response cache that coalesces identical requests. After each change, all readers of a page reload at once."""

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from typing import Any


class SingleFlightCache[K: Hashable, T]:
    """Single-flight cache that keeps results until `clear`.

    It holds at most `limit` results, because anyone can send any number of different requests.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._answers: dict[K, asyncio.Future[T]] = {}

    async def get(self, question: K, find: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Return the cached result, calling `find` only for the first request. Its exceptions propagate, uncached."""
        answer = self._answers.get(question)
        if answer is None:
            if len(self._answers) >= self._limit:
                self._answers.clear()
            answer = self._answers[question] = asyncio.ensure_future(find())
        try:
            return await asyncio.shield(answer)  # a client that disconnects must not cancel it for the others
        except Exception:
            if self._answers.get(question) is answer:
                del self._answers[question]
            raise

    def clear(self) -> None:
        """Drop all cached results, because the underlying data has changed."""
        self._answers.clear()
