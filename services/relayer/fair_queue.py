"""Start-time fair queueing, which shares the evaluator by the time that each queue has used."""

from collections.abc import Hashable, Iterable


class FairQueue[K: Hashable]:
    """Picks the key that has been charged least. An idle key saves up no credit, and keeps its debt."""

    def __init__(self) -> None:
        self._debts: dict[K, float] = {}

    def pick(self, waiting: Iterable[K]) -> K:
        """Return the key whose turn it is. Of equal ones, that is the first."""
        key = min(waiting, key=lambda one: self._debts.get(one, 0))
        least = self._debts.get(key, 0)
        self._debts = {one: debt - least for one, debt in self._debts.items() if debt > least}
        return key

    def charge(self, key: K, cost: float) -> None:
        self._debts[key] = self._debts.get(key, 0) + cost
