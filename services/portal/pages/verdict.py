"""A verdict as a picture: in which interval the gain lies, and the two limits that decide about reward and bond."""

from dataclasses import dataclass
from math import asinh
from typing import Final

from services.portal.pages.plot import Mark
from services.portal.schemas import Submission, Terms
from zarathustra.kit.brief import write_gain

MARGIN: Final = 64.0  # at both ends: the words beside the limits fit


@dataclass(frozen=True)
class VerdictPicture:
    """Places from left to right. The champion's band is where a model counts as equally good."""

    width: int
    loses: Mark  # below it the bond is lost
    champion: float
    wins: Mark  # from it on the model wins
    low: Mark
    middle: float
    high: Mark


def build_verdict(
    submission: Submission, terms: Terms, *, width: int, claimed: int | None = None
) -> VerdictPicture | None:
    """Place the gain's interval beside the limits; None without scores. A `claimed` gain is both limits at once.

    Far values stand nearer than they are: an interval may be a thousand limits away, and both have to be seen.
    """
    bound = submission.gain_lower_bound
    if submission.challenger_score is None or submission.champion_score is None or bound is None:
        return None
    gain = submission.challenger_score - submission.champion_score
    unit = max(terms.min_gain, terms.worse_tolerance, claimed or 1)
    low, high = bound, 2 * gain - bound
    loses, wins = (-terms.worse_tolerance, terms.min_gain) if claimed is None else (claimed, claimed)
    ends = [asinh(value / unit) for value in (low, high, loses, wins, 0)]
    start, span = min(ends), max(ends) - min(ends)

    def place(value: int) -> float:
        share = (asinh(value / unit) - start) / span
        return round(MARGIN + (width - 2 * MARGIN) * share, 1)

    def mark(value: int) -> Mark:
        return Mark(place(value), show_signed(value))

    return VerdictPicture(width, mark(loses), place(0), mark(wins), mark(low), place(gain), mark(high))


def show_signed(gain: int) -> str:
    """Write a gain with its sign and as many decimals as it has."""
    return f"{'−' if gain < 0 else '+'}{write_gain(abs(gain))}"  # type: ignore[arg-type]
