"""Deduplicates the retry topic.

After a crash or a rebalance, every uncommitted retry of a record is delivered again. If each of them were requeued in
turn, the number of copies would multiply with every crash.
"""

from collections.abc import Hashable

from zarathustra.runtime.consumer_loop.handling import Job


class WaitingRetries:
    """The requeued records whose next attempt has not begun, with at most one job for each original record."""

    def __init__(self) -> None:
        self._jobs: dict[Hashable, Job] = {}

    def add(self, job: Job) -> bool:
        """Add a job, unless a copy with at least as many attempts left is waiting. Return whether it was added."""
        copy = self._jobs.get(identity := _identify(job))
        if copy is not None and copy.attempt <= job.attempt:
            return False
        self._jobs[identity] = job
        return True

    def discard(self, job: Job) -> None:
        """Remove this job if it is present, but never a copy of it."""
        if job.is_put_back and self._jobs.get(identity := _identify(job)) is job:
            del self._jobs[identity]


def _identify(job: Job) -> Hashable:
    """Identify a record by its position and its content, because a broker that loses data reuses offsets."""
    delivery, record = job.delivery, job.delivery.record
    return delivery.get_partition(), delivery.offset, record.key, record.value, frozenset(record.headers.items())
