"""The rule that says which of an account's entries count.

Relayers apply it to the entries that are left with them, and invited accounts to their choice on chain.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from zarathustra.core.types import Micro

KEPT_PER_ACCOUNT: Final = 3  # entries that count at a relayer, in a competition that is open to everyone


@dataclass(frozen=True)
class Candidate:
    """An entry that could count. A later submission has a higher `sequence`."""

    commitment: bytes
    sequence: int
    public_score: Micro | None = None


def select_counting(
    candidates: Iterable[Candidate], picks: Collection[bytes], *, limit: int, counts_best: bool
) -> tuple[bytes, ...]:
    """Return the commitments that count, at most `limit`, the oldest first.

    The entrant's picks come first, then the best public score, and then the latest entries. Of equal scores,
    the latest is the best. Competitions that were published before 0.6.0 lack `counts_best`, and ignore the scores.
    """
    latest = sorted(candidates, key=lambda one: (one.sequence, one.commitment), reverse=True)
    scored = [one for one in latest if counts_best and one.public_score is not None]
    best = max(scored, key=lambda one: one.public_score or 0, default=None)
    counting = sorted(latest, key=lambda one: (one.commitment not in picks, one != best))[:limit]
    return tuple(one.commitment for one in reversed(latest) if one in counting)


def describe_counting(limit: int, *, counts_best: bool) -> str:
    """Return the entries that count by default in words, such as "your latest entry"."""
    latest = ("", "your latest entry", "your latest two entries", "your latest three entries")
    if not counts_best:
        return latest[limit]
    others = ("", " and your latest other one", " and your latest two others")
    return f"your entry with the best public score{others[limit - 1]}"
