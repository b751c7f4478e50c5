"""Lays out the plot of a project's scores over time. The templates turn the coordinates into SVG."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from math import asinh, ceil, floor, log10
from typing import Final, NamedTuple

from services.portal.pages.formatting import format_submission_name
from services.portal.pages.metric import Metric
from services.portal.schemas import Submission

LEFT, RIGHT, TOP, BOTTOM = 66.0, 14.0, 26.0, 46.0  # margins for the axis labels and the off-scale markers
OFF_SCALE: Final = 16.0  # the distance of an off-scale marker from the outermost grid line
MAX_LABEL: Final = 9  # characters that fit in the left margin
STEPS: Final = (1, 2, 5, 10)
MIN_SPAN: Final = 1_000  # of on-chain scores: the axis needs a range even if there is only a baseline
WIDE_SPAN: Final = 3_000_000  # of scores that pay for ratios: a factor of 20, which gets powers of ten as ticks
MAX_INTERVALS: Final = 6
ON_CHAIN: Final = Metric()


class Dot(NamedTuple):
    """A scored submission. `off_scale` is 1 above the axis range, -1 below it, and 0 at its true position."""

    x: float
    y: float
    off_scale: int
    submission: Submission

    def describe(self, metric: Metric) -> str:
        """Return the dot's tooltip."""
        text = f"{format_submission_name(self.submission.index)}: {metric.score(self.submission.challenger_score)}"
        return f"{text} (off the scale)" if self.off_scale else text


class Mark(NamedTuple):
    """A label on an axis."""

    at: float
    text: str


@dataclass(frozen=True)
class Plot:
    """The champion's score over time, and the submissions that did not win."""

    width: int
    height: int
    line: str  # the SVG path of the champion's score
    champions: tuple[Dot, ...]
    others: tuple[Dot, ...]
    scores: tuple[Mark, ...]
    days: tuple[Mark, ...]
    to_beat: Mark | None = None
    left: float = LEFT
    right: float = RIGHT
    goal: Mark | None = None


def build_plot(
    champions: Sequence[Submission],
    others: Iterable[Submission],
    until: datetime,
    *,
    width: int,
    height: int,
    to_beat: int | None = None,
    metric: Metric = ON_CHAIN,
) -> Plot | None:
    """Lay out the plot of the champions, given oldest first, and other submissions. None if nothing is scored.

    Every champion is drawn at its true value. Outliers among the others are marked as off the scale, because one
    terrible model would otherwise flatten the whole plot. If the project pays for ratios, equal heights earn equal pay.
    """
    scored = [one for one in champions if one.challenger_score is not None and one.settled_at is not None]
    if not scored:
        return None
    winners = {one.index for one in scored}
    rest = [one for one in others if one.challenger_score is not None and one.index not in winners]
    times = [one.settled_at for one in (*scored, *rest) if one.settled_at]
    start, end = min(times), max(*times, until)
    goal = None if metric.goal is None else metric.measure.to_score(metric.goal)
    ticks = _label_axis(_choose_range(scored, rest, [one for one in (to_beat, goal) if one is not None]), metric)
    bottom, top = _to_axis(min(ticks), metric), _to_axis(max(ticks), metric)

    def to_y(value: float) -> float:
        share = (_to_axis(value, metric) - bottom) / (top - bottom)
        return round(height - BOTTOM - share * (height - TOP - BOTTOM), 1)

    def build_dot(one: Submission) -> Dot:
        share = 0.0 if one.settled_at is None or end == start else (one.settled_at - start) / (end - start)
        y = to_y(metric.to_value(one.challenger_score or 0))
        side = 0
        if y < TOP:
            side, y = 1, TOP - OFF_SCALE
        elif y > height - BOTTOM:
            side, y = -1, height - BOTTOM + OFF_SCALE
        return Dot(round(LEFT + share * (width - LEFT - RIGHT), 1), y, side, one)

    dots = tuple(map(build_dot, scored))
    return Plot(
        width=width,
        height=height,
        line=f"M{dots[0].x} {dots[0].y}" + "".join(f"H{dot.x}V{dot.y}" for dot in dots[1:]) + f"H{width - RIGHT}",
        champions=dots,
        others=tuple(map(build_dot, rest)),
        scores=tuple(Mark(to_y(value), label) for value, label in ticks.items()),
        goal=None if metric.goal is None else Mark(to_y(metric.goal), metric.measure.format_goal()),
        to_beat=None if to_beat is None else Mark(to_y(metric.to_value(to_beat)), metric.value(to_beat)),
        days=(Mark(LEFT, f"{start:%-d %b, %H:%M}"), Mark(width - RIGHT, f"{end:%-d %b, %H:%M} UTC")),
    )


def _to_axis(value: float, metric: Metric) -> float:
    return asinh((value - metric.offset) / abs(metric.factor)) if metric.measure.pays_for_ratios else value


def _label_axis(scores: Sequence[int], metric: Metric) -> dict[float, str]:
    """Return the values and labels of ticks that enclose the scores."""
    values = [metric.to_value(score) for score in scores]
    if metric.measure.pays_for_ratios and max(scores) - min(scores) >= WIDE_SPAN:
        ticks = [metric.offset + distance for distance in _choose_powers(values, metric)]
        if len(set(ticks)) > 1:  # an owner's huge offset can swallow the distances
            return {tick: f"{tick:.7g}".replace("-", "−") for tick in ticks}
    ticks = choose_ticks(values)
    return {tick: _format_tick(tick, count_decimals(ticks)) for tick in ticks}


def _choose_powers(values: Sequence[float], metric: Metric) -> list[float]:
    """Return the distances from the best value, as signed powers of ten or 0, that enclose the values."""
    low, high = min(values) - metric.offset, max(values) - metric.offset
    unit = abs(metric.factor)  # nearer to the best value than this, the axis is almost linear
    first, last = round(log10(unit)), ceil(log10(max(-low, high, unit)))
    stride = max(1, ceil((last - first) / MAX_INTERVALS))
    powers = [10.0**exponent for exponent in range(first, last + stride + 1, stride)]
    candidates = sorted([0.0, *powers, *(-power for power in powers)])
    slack = unit / 10_000  # for the rounding of the goal's score
    start = max(one for one in candidates if one <= low + slack)
    end = min(one for one in candidates if one >= high - slack)
    return [one for one in candidates if start <= one <= end]


def _choose_range(champions: Iterable[Submission], others: Iterable[Submission], lines: list[int]) -> list[int]:
    """Return the scores that the y-axis must cover: the lines, the champions, and others that are no outliers.

    An outlier lies outside the champions' range by more than the width of that range.
    """
    scores = [one.challenger_score or 0 for one in champions] + lines
    low = min(scores)
    high = max(*scores, low + MIN_SPAN)
    near = range(2 * low - high, 2 * high - low + 1)
    return [low, high, *(score for one in others if (score := one.challenger_score or 0) in near)]


def choose_ticks(scores: Sequence[float]) -> list[float]:
    """Return three to seven round numbers, for axis ticks, that enclose all values."""
    low, high = min(scores), max(scores)
    span = max(high - low, 1e-12 * abs(high)) if high > low else abs(high) or 1  # finer steps would round to zero
    power = 10.0 ** floor(log10(span / 5))
    step = next((power * factor for factor in STEPS if power * factor * 5 >= span), power * STEPS[-1])
    first = floor(low / step)
    return [step * number for number in range(first, max(ceil(high / step), first + 2) + 1)]


def count_decimals(marks: Sequence[float]) -> int:
    """Return how many decimals are needed to tell neighbouring axis labels apart."""
    return max(0, -floor(log10((marks[1] - marks[0]) * 1.01)))  # a step of 0.1 may have been rounded down


def _format_tick(mark: float, decimals: int) -> str:
    text = f"{mark:,.{decimals}f}"
    digits = MAX_LABEL - 2 if 0.1 <= abs(mark) < 1e6 else 3  # without an exponent, more digits fit
    return (text if len(text) <= MAX_LABEL else f"{mark:.{digits}g}").replace("-", "−")
