"""The significance levels of a competition's step test, which `scoring.luck_rules` runs on the hidden rows.

Every registered entry is one more try at passing the test by luck, so the level is divided by their number.
"""

from decimal import Decimal, localcontext
from math import sqrt
from typing import Final

from zarathustra.core.statistics.student import ARITHMETIC, compute_student_quantile

LEVEL: Final = Decimal("0.05")  # one-sided
MIN_ENTRIES: Final = 20  # so that a lone bot has little chance with a few entries
MAX_ENTRIES: Final = 10_000  # so that a flood of registrations cannot put the prize out of reach
# The statistic is normalized by its own terms, so its tail is about normal even with few samples.
DEGREES: Final = 1_000
# Boosted trees and forests pass about half of the time with a gain of this × the threshold / √rows of the loss.
PASSING_FACTOR: Final = 0.14


def count_entries(registered: int) -> int:
    """Return for how many entries the test holds. `registered` is 0 if the market does not count them."""
    return min(max(registered, MIN_ENTRIES), MAX_ENTRIES) if registered else MAX_ENTRIES


def compute_threshold(entries: int) -> float:
    """Return the standard errors that one of so many useless entries exceeds at most once in 20 competitions."""
    with localcontext(ARITHMETIC):
        return float(compute_student_quantile(DEGREES, LEVEL / entries))


def estimate_passing_share(rows: int, registered: int) -> float:
    """Estimate the share of the baseline's loss that a usual entry must remove to pass half of the time."""
    return PASSING_FACTOR * compute_threshold(count_entries(registered)) / sqrt(rows)
