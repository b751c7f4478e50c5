"""Rate limit on the dead letters and log lines that untrusted senders can cause, to protect our disks."""

from collections import Counter

from zarathustra.bus.records import Header, Record

WINDOW_MS = 60_000
MAX_PER_SENDER = 20  # enough to see what is wrong with one operator's records
MAX_IN_ALL = 500  # the sender header is unverified, so a flood can vary it in every record
# Total bytes per window. Without it, every consumer group would copy a flood of large records back to the brokers.
MAX_BYTES = 1_048_576
SENDER_BYTES = 20  # the unverified sender header could be as long as a record


class DeadLetterQuota:
    """Limits dead letters per minute, both per sender and in total."""

    def __init__(self) -> None:
        self._window = 0
        self._letters: Counter[bytes] = Counter()
        self._bytes = 0

    def admit(self, record: Record, now_ms: int) -> bool:
        """Return whether a dead letter for this record is within the limits, and count it if so."""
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
