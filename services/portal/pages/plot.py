"""Pictures as numbers: where lines, dots and words of a plot go. The templates turn them into SVG."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

from services.portal.pages.formatting import show_score
from services.portal.schemas import Submission

LEFT, RIGHT, TOP, BOTTOM = 62.0, 14.0, 14.0, 30.0  # room for the numbers at the axes
STEPS: Final = (1, 2, 5, 10)  # what people count in
MIN_SPAN: Final = 1_000  # of the scores at the axis: a first champion stands alone


class Dot(NamedTuple):
    """One scored submission. `low` and `high` bound its score, as far as the plot goes."""

    x: float
    y: float
    low: float
    high: float
    submission: Submission


class Mark(NamedTuple):
    """A number or word at an axis."""

    at: float
    text: str


@dataclass(frozen=True)
class Plot:
    """The score of the champion over time, and the submissions that did not reach it."""

    width: int
    height: int
    line: str  # the path of the champion's score
    champions: tuple[Dot, ...]
    others: tuple[Dot, ...]
    scores: tuple[Mark, ...]
    days: tuple[Mark, ...]
    to_beat: Mark | None = None  # what the next winner has to reach
    left: float = LEFT
    right: float = RIGHT


def build_plot(
    champions: Sequence[Submission],
    others: Iterable[Submission],
    until: datetime,
    *,
    width: int,
    height: int,
    to_beat: int | None = None,
) -> Plot | None:
    """Place the champions, oldest first, and others; None while nothing is scored.

    The later half of the champions makes the scale: beside a first one that knew nothing, no race could be seen.
    """
    scored = [one for one in champions if one.challenger_score is not None and one.settled_at is not None]
    rest = [one for one in others if one.challenger_score is not None and one not in scored]
    if not scored:
        return None
    times = [one.settled_at for one in (*scored, *rest) if one.settled_at]
    start, end = min(times), max(*times, until)
    race = scored[len(scored) // 2 :] if len(scored) > 2 else scored
    wanted = [one.challenger_score or 0 for one in race] + ([] if to_beat is None else [to_beat])
    marks = choose_marks(wanted)  # a submission far below stands at the edge
    low, high = marks[0], marks[-1]

    def place_x(at: datetime | None) -> float:
        share = 0.0 if at is None or end == start else (at - start) / (end - start)
        return round(LEFT + share * (width - LEFT - RIGHT), 1)

    def place_y(score: float) -> float:
        share = (min(max(score, low), high) - low) / (high - low)
        return round(height - BOTTOM - share * (height - TOP - BOTTOM), 1)

    def place(one: Submission) -> Dot:
        score, half = one.challenger_score or 0, find_half_width(one)
        return Dot(place_x(one.settled_at), place_y(score), place_y(score - half), place_y(score + half), one)

    dots = tuple(map(place, scored))
    line = f"M{dots[0].x} {dots[0].y}" + "".join(f"H{dot.x}V{dot.y}" for dot in dots[1:]) + f"H{width - RIGHT}"
    return Plot(
        width=width,
        height=height,
        line=line,
        champions=dots,
        others=tuple(map(place, rest)),
        scores=tuple(Mark(place_y(mark), show_score(mark, count_decimals(marks))) for mark in marks),
        to_beat=None if to_beat is None else Mark(place_y(to_beat), show_score(to_beat)),
        days=(Mark(LEFT, f"{start:%-d %b %H:%M}"), Mark(width - RIGHT, f"{end:%-d %b %H:%M}")),
    )


def find_half_width(submission: Submission) -> int:
    """Return how far the true gain may be from the measured one; 0 for a baseline, which is compared with itself."""
    if submission.index == 0 or submission.gain_lower_bound is None:
        return 0
    return (submission.challenger_score or 0) - (submission.champion_score or 0) - submission.gain_lower_bound


def choose_marks(scores: Sequence[int]) -> list[int]:
    """Return three to seven round numbers that enclose all scores, with some room below them."""
    low, high = min(scores), max(scores)
    span = max(high - low, MIN_SPAN)
    low -= span // 4
    power = 10 ** (len(str(span // 4)) - 1)
    step = next(power * factor for factor in STEPS if power * factor * 5 >= span)
    first, last = low // step, -(-max(high, low + 1) // step)
    return [step * number for number in range(first, max(last, first + 2) + 1)]


def count_decimals(marks: Sequence[int]) -> int:
    """Return how many decimals tell neighbours apart."""
    step = marks[1] - marks[0]
    return next((decimals for decimals in range(6) if step % 10 ** (6 - decimals) == 0), 6)
