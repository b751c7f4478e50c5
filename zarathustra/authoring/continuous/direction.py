"""Decides whether higher values of an owner's own metric are better. A wrong guess would pay for worse models.

The owner states the direction, or `best`, which implies it. This rule serves `evaluate` and a competition's `loss`.
"""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

CHOOSE_DIRECTION: Final = "pass `higher_is_better` (--higher-is-better or --lower-is-better)"


def require_direction(function: str, *, higher_is_better: bool | None, best: float | None) -> None:
    """Raise Invalid(BAD_SETTING) unless the owner has said which values of this function are better."""
    if higher_is_better is None and best is None:
        raise Invalid(
            Reason.BAD_SETTING,
            f"your `{function}` could return losses or scores. Pass `best` (--best), a perfect model's value, such as "
            f"0 for an error, or {CHOOSE_DIRECTION}",
        )


def infer_direction(best: float, mean: float, extremes: tuple[float, float], goal: float | None = None) -> bool:
    """Return whether higher is better, given the mean, the lowest and the highest of the baseline's values.

    Raises Invalid(BAD_SETTING) if those lie on both sides of `best`, as percentages do with `best=1`. A goal between
    the mean and `best` settles that case, and the caller refuses a goal that lies elsewhere.
    """
    lowest, highest = extremes
    if lowest < best < highest and goal in (None, best):
        raise Invalid(
            Reason.BAD_SETTING,
            f"your module's values, from {lowest:g} to {highest:g}, lie on both sides of `best`, {best:g}, so it does "
            f"not show the direction: check its unit, and {CHOOSE_DIRECTION}",
        )
    return best > mean
