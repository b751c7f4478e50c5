"""Decides when the relayer can read the chain less often, because hosted RPC providers charge for every request."""

from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from zarathustra.core.competition import Phase

AWAKE_SECONDS: Final = 300  # after the last write to the database
DEADLINE_SECONDS: Final = 3_600  # before a registration deadline
IDLE_POLLS: Final = 30
MAX_IDLE_SECONDS: Final = 60.0


class IdleCheck:
    """The relayer is idle while nothing is written, and each competition is either over or far from its deadline.

    Every accepted entry and every transaction is a write. From a deadline to the end, when bonds are at stake, the
    relayer is never idle.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._changes, self._changed_at = context.database.changes, context.now

    def may_skip(self, polls: int) -> bool:
        """Return whether a step that last ran this many polls ago can skip this one. It makes no request."""
        context = self._context
        if context.database.changes != self._changes:
            self._changes, self._changed_at = context.database.changes, context.now
        if polls >= IDLE_POLLS or polls * context.settings.poll_seconds >= MAX_IDLE_SECONDS:
            return False
        snapshots = map(context.chain.get_last, context.database.list_open())
        return context.now >= self._changed_at + AWAKE_SECONDS and all(map(_can_wait, snapshots))


def _can_wait(snapshot: Snapshot | None) -> bool:
    if snapshot is None:
        return False
    is_early = snapshot.phase is Phase.REGISTRATION and snapshot.now + DEADLINE_SECONDS < snapshot.competition.deadline
    return is_early or snapshot.phase.is_over
