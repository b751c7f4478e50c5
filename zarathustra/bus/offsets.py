"""Tracks which offset is safe to commit when the records of a partition finish out of order."""

from dataclasses import dataclass, field


@dataclass
class OffsetTracker:
    """Tracks one partition's in-flight records, to find the highest offset that is safe to commit.

    Offsets are delivered in increasing order. Every offset below the lowest in-flight one is therefore finished or
    absent (compaction, transaction markers), and reading can resume at the lowest in-flight one.

        delivered   5  6  8  9     in flight {8}     next to read: 8
        finished    ✔  ✔  ·  ✔
    """

    # A dict keeps the order of insertion, which is the order of offsets: its first key is the lowest.
    _open: dict[int, None] = field(default_factory=dict)
    _highest: int | None = None
    _committed: int | None = None

    def start(self, offset: int) -> None:
        """Mark a delivered record as in flight. Raises ValueError unless its offset is above all earlier ones."""
        if self.has_passed(offset):
            raise ValueError(f"offset {offset} was delivered after {self._highest}")

        self._open[offset] = None
        self._highest = offset
        if self._committed is None:
            self._committed = offset

    def has_passed(self, offset: int) -> bool:
        """Return whether this offset or a later one was delivered."""
        return self._highest is not None and offset <= self._highest

    def finish(self, offset: int) -> None:
        """Mark a record as finished. Raises KeyError if it is not in flight."""
        del self._open[offset]

    def count_in_flight(self) -> int:
        return len(self._open)

    @property
    def is_settled(self) -> bool:
        """Whether every record is finished and committed."""
        return not self._open and self.get_uncommitted() is None

    def get_uncommitted(self) -> int | None:
        """Return the next offset to read if it changed since `mark_committed`, else None."""
        next_offset = self._get_next()
        return None if next_offset == self._committed else next_offset

    def mark_committed(self, offset: int) -> None:
        self._committed = offset

    def _get_next(self) -> int | None:
        if self._open:
            return next(iter(self._open))
        return None if self._highest is None else self._highest + 1
