"""How many dead letters or log lines of foreign writers are kept: anyone can write records, and the disk is ours."""

from collections import Counter

from zarathustra.bus.records import Header, Record

WINDOW_MS = 60_000
MAX_PER_SENDER = 20  # enough to see what is wrong with one operator's records
MAX_IN_ALL = 500  # the sender is only claimed: a flood may name another one in each record
# Of all letters. Without it, each group of each operator would write a flood of long records to the brokers again.
MAX_BYTES = 1_048_576
SENDER_BYTES = 20  # what is claimed may be as long as a record


class DeadLetterQuota:
    """Counts the dead letters of each sender and of all senders, anew in each minute."""

    def __init__(self) -> None:
        self._window = 0
        self._letters: Counter[bytes] = Counter()
        self._bytes = 0

    def admit(self, record: Record, now_ms: int) -> bool:
        """Return whether one more letter of the record's sender is kept, and count it."""
        window, size = now_ms // WINDOW_MS, record.count_bytes()
        sender = record.headers.get(Header.OPERATOR, b"")[:SENDER_BYTES]
        if window != self._window:
            self._window, self._bytes = window, 0
            self._letters.clear()
        if self._letters[sender] >= MAX_PER_SENDER or self._letters.total() >= MAX_IN_ALL:
            return False
        if self._bytes + size > MAX_BYTES:
            return False
        self._letters[sender] += 1
        self._bytes += size
        return True
