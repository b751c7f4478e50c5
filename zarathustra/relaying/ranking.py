"""Ranks the public leaderboard and the final results, as pure functions."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from zarathustra.core.types import Address, Micro
from zarathustra.relaying.responses import BoardRow, Evidence, RankingRow


class Result(NamedTuple):
    """One model's score on the test set, or an entrant without a score."""

    account: Address
    score: Micro | None = None
    evidence: Evidence = Evidence.NONE
    gain: Micro | None = None  # as operators would certify it


@dataclass(frozen=True)
class LatePlace:
    """A place among the `entrants` that have a score, counting this one. Unless `has_ranking`, those are claimants.

    `tied_place` is the place of an entrant with exactly this score, which usually means that it entered this model.
    """

    place: int
    entrants: int
    is_over: bool
    has_ranking: bool
    tied_place: int | None = None

    def __str__(self) -> str:
        ranked = self.entrants - 1
        others = "1 entrant" if ranked == 1 else f"{ranked:,} entrants"
        if self.tied_place is not None:
            text = f"it has the same score as the entry in place {self.tied_place:,} of {ranked:,}"
        elif self.is_over:
            text = f"it would have had place {self.place:,}, as a further entry beside {others}"
        else:
            text = f"it would have place {self.place:,} so far, as a further entry beside {others}"
        return text if self.has_ranking else f"{text}, counting only claims, because no relayer sent the ranking"


def rank_board(rows: Iterable[BoardRow]) -> tuple[BoardRow, ...]:
    """Sort a leaderboard and fill in its places. Of equal scores, which share a place, the earliest comes first."""
    ordered = sorted(rows, key=lambda row: (-row.score, row.uploaded_at, row.account))
    places = assign_places([row.score for row in ordered])
    return tuple(replace(row, place=place) for row, place in zip(ordered, places, strict=True))


def rank_results(
    results: Iterable[Result], board: Sequence[BoardRow], names: Mapping[Address, str], winner: Address | None
) -> tuple[RankingRow, ...]:
    """Build the final ranking, with one row for each account that has a result or is on the public leaderboard.

    An account's best verified or checked score counts, and a self-reported one only if it has neither. The winner comes
    first, because a higher score was either false or never claimed.
    """
    public = {row.account: row.place for row in board}
    best = {one.account: one for one in sorted([*map(Result, public), *results], key=_rank_credibility)}

    def order(one: Result) -> tuple[bool, bool, int]:
        return one.account != winner, one.score is None, -(one.score or 0)

    ordered = sorted(best.values(), key=lambda one: (order(one), public.get(one.account, len(public) + 1), one.account))
    return tuple(
        RankingRow(
            place=place,
            account=one.account,
            name=names.get(one.account, ""),
            score=one.score,
            evidence=one.evidence,
            is_winner=one.account == winner,
            gain=one.gain,
            public_place=public.get(one.account),
            move=public[one.account] - place if one.account in public and one.score is not None else None,
        )
        for one, place in zip(ordered, assign_places([order(one) for one in ordered]), strict=True)
    )


def find_place(rows: Sequence[RankingRow], score: Micro) -> int:
    """Return a further entrant's place. It comes first if it beats the winner, who wins a tie by being earlier."""
    scored = [(row.is_winner, row.score) for row in rows if row.score is not None]
    if any(is_winner and score > other for is_winner, other in scored):
        return 1
    return 1 + sum(is_winner or other > score for is_winner, other in scored)


def assign_places(keys: Sequence[object]) -> list[int]:
    """Return the places of sorted keys, where equal keys share a place: 1, 2, 2, 4."""
    places: list[int] = []
    for index, key in enumerate(keys):
        places.append(places[-1] if index and key == keys[index - 1] else index + 1)
    return places


def _rank_credibility(result: Result) -> tuple[bool, bool, int, int, bool]:
    is_trusted = result.evidence.is_checked
    paid_gain = max(result.gain or 0, 0)  # a rule against luck can prefer the entry with the lower score
    return is_trusted, result.score is not None, paid_gain, result.score or 0, result.evidence is Evidence.VERIFIED
