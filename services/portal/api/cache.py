"""Equal questions are answered once. After each change all readers of a page ask again, nearly at the same time."""

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from typing import Any, Generic, TypeVar

K = TypeVar("K", bound=Hashable)
T = TypeVar("T")


class SharedAnswers(Generic[K, T]):
    """Keeps answers until `clear`, and at most `limit` of them: anyone can ask any number of questions."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._answers: dict[K, asyncio.Future[T]] = {}

    async def get(self, question: K, find: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Return the answer; `find` runs only for the first who asks. Raises what it raises, and forgets that."""
        answer = self._answers.get(question)
        if answer is None:
            if len(self._answers) >= self._limit:
                self._answers.clear()
            answer = self._answers[question] = asyncio.ensure_future(find())
        try:
            return await asyncio.shield(answer)  # a reader that leaves must not cancel it for the others
        except Exception:
            if self._answers.get(question) is answer:
                del self._answers[question]
            raise

    def clear(self) -> None:
        """Forget everything: what it followed from has changed."""
        self._answers.clear()
