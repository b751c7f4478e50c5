"""Readiness and liveness of a service, based on named conditions and on heartbeats from its loops."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

DRAINING: Final = "draining"  # the readiness reason during shutdown


@dataclass(frozen=True)
class _Heartbeat:
    at_s: float
    within_s: float


class Health:
    """Tracks a service's readiness conditions and the heartbeats of its loops.

    A service is live if every loop has sent a heartbeat in time; otherwise it must be restarted. It is ready if it is
    live and every condition holds. It is not ready during shutdown.
    """

    def __init__(self, get_seconds: Callable[[], float] = time.monotonic) -> None:
        self._get_seconds = get_seconds
        self._conditions: dict[str, str | None] = {}
        self._turns: dict[str, _Heartbeat] = {}
        self._roles: dict[str, str] = {}
        self._tolerated: set[str] = set()

    def wait_for(self, condition: str, reason: str) -> bool:
        """Mark a readiness condition as unmet, with a reason code or short word. Return whether the reason changed."""
        is_new = self._conditions.get(condition) != reason
        self._conditions[condition] = reason
        return is_new

    def fulfil(self, condition: str) -> None:
        """Mark a readiness condition as met. Idempotent."""
        self._conditions[condition] = None

    def tolerate(self, reason: str) -> None:
        """From now on, stay ready while a condition is unmet for this reason. The condition is still reported."""
        self._tolerated.add(reason)

    def note_turn(self, loop: str, *, within_s: float) -> None:
        """Record a heartbeat of `loop`. The loop counts as stalled if the next one takes longer than `within_s`."""
        self._turns[loop] = _Heartbeat(self._get_seconds(), within_s)

    def forget_loop(self, loop: str) -> None:
        """Stop expecting heartbeats from a loop that has ended."""
        self._turns.pop(loop, None)

    def forget_loops(self) -> None:
        """Stop expecting heartbeats from any loop, because the service is shutting down."""
        self._turns.clear()

    @property
    def is_live(self) -> bool:
        return not self.get_stalled_loops()

    @property
    def is_ready(self) -> bool:
        return self.is_live and self._tolerated.issuperset(self.get_unmet_conditions().values())

    def get_stalled_loops(self) -> dict[str, float]:
        """Return the stalled loops, each with the seconds since its last heartbeat."""
        now = self._get_seconds()
        return {
            loop: round(now - turn.at_s, 1) for loop, turn in self._turns.items() if now - turn.at_s > turn.within_s
        }

    def get_unmet_conditions(self) -> dict[str, str]:
        """Return the unmet readiness conditions, each with its reason."""
        return {condition: reason for condition, reason in self._conditions.items() if reason is not None}

    def get_conditions(self) -> dict[str, str | None]:
        """Return all readiness conditions, each with the reason why it is unmet, or None if it is met."""
        return dict(self._conditions)

    def take_role(self, lease: str, role: str) -> None:
        """Record whether this replica is `active` or `standby` in a leader election. A standby counts as ready."""
        self._roles[lease] = role

    def get_roles(self) -> dict[str, str]:
        """Return whether this replica is `active` or `standby`, for each leader election that it takes part in."""
        return dict(self._roles)
