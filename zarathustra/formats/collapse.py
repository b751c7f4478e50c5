"""Detects a champion whose score has collapsed, and finds an earlier champion to use instead.

A model can win although it has a rare, huge failure. Every later verdict scores the champion again on new data, so the
failure may show there. Clients and the website share this heuristic. No verdict or payment depends on it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from math import log, sqrt
from typing import Final, NamedTuple

from zarathustra.core.types import Micro
from zarathustra.formats.measures import ONE, Measure

DOUBLING: Final = round(ONE * log(2))  # of the error, in the logarithmic scores of a project with a goal
# A drop must exceed this many standard deviations, and up to UNCERTAINTY more if few tests show the noise.
DEVIATIONS: Final = 5
UNCERTAINTY: Final = 20


class Verdict(NamedTuple):
    """The scores of one submission and of the champion that it met. Submission 0 is the baseline."""

    submission: int
    champion_score: Micro
    challenger_score: Micro
    has_won: bool
    is_overturned: bool = False


@dataclass(frozen=True)
class Champion:
    """A present or earlier champion, with the score that crowned it and its scores against later challengers."""

    index: int
    score: Micro
    later_scores: list[Micro]

    def average(self, measure: Measure) -> Micro:
        """Return the mean of the later tests, if there are any. A winning score is biased, because it had to win."""
        return measure.average(self.later_scores) if self.later_scores else self.score


class Collapse(NamedTuple):
    """A collapsed champion, and the earlier one with the best average."""

    champion: Champion
    fallback: Champion

    def describe(self, measure: Measure) -> str:
        champion, fallback = self
        history = f"submission {champion.index} won with {measure.format_score(champion.score)}"
        if champion.later_scores:
            history += f", and averages {measure.format_value(champion.average(measure))} in later tests"
        earlier = f"An earlier champion, submission {fallback.index}," if fallback.index else "The baseline"
        return (
            f"The champion's score has collapsed, so it may fail badly on rare inputs: {history}. "
            f"{earlier} averages {measure.format_value(fallback.average(measure))}, but a few tests can miss the "
            "same failure, so compare the earlier champions on many samples."
        )


def list_champions(verdicts: Iterable[Verdict]) -> list[Champion]:
    """Return the baseline and the winners that no dispute has overturned, oldest first.

    Tests between an overturned win and the next win are left out, because they may have scored either champion.
    """
    champions: list[Champion] = []
    is_opponent_known = False
    for verdict in sorted(verdicts):
        if verdict.is_overturned:
            is_opponent_known = False
            continue
        if is_opponent_known:
            champions[-1].later_scores.append(verdict.champion_score)
        if verdict.has_won or verdict.submission == 0:
            champions.append(Champion(verdict.submission, verdict.challenger_score, []))
            is_opponent_known = True
    return champions


def find_collapse(champions: Sequence[Champion], measure: Measure) -> Collapse | None:
    """Return a collapse if the last champion is far below a level once reached, and an earlier champion is better.

    The levels include earlier champions' averages, because a model can inherit a failure, and win while it shows.
    """
    if len(champions) < 2:
        return None
    *earlier, present = champions
    average = present.average(measure)
    fallback = max(reversed(earlier), key=lambda champion: champion.average(measure))
    if fallback.average(measure) <= average:
        return None
    # Only tests up to a level measure its noise. Otherwise a series of failing winners would pass for a noisy test.
    squares, repeats = 0.0, 0
    for champion in champions:
        level = champion.score
        if champion is not present:
            level = champion.average(measure)
            squares += _sum_squared_deviations([champion.score, *champion.later_scores])
            repeats += len(champion.later_scores)
        noise = (DEVIATIONS + UNCERTAINTY / repeats) * sqrt(squares / repeats) if repeats else 0
        if level - average > _compute_doubling(level, measure) + noise:
            return Collapse(present, fallback)
    return None


def _sum_squared_deviations(scores: Sequence[int]) -> float:
    mean = sum(scores) / len(scores)
    return sum((score - mean) ** 2 for score in scores)


def _compute_doubling(score: int, measure: Measure) -> int:
    """Return about how far a score drops if the model's error doubles."""
    return abs((measure.best or 0) - score) if measure.goal is None else DOUBLING
