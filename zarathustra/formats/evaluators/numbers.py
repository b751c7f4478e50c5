"""Range-checked parsing of numbers in evaluator files. `true` is not a number, and 1.0 is not an integer."""

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_BOUND = 1e6  # largest magnitude of generator settings and data set values


def parse_number(value: object, name: str) -> float:
    """Validate and return a JSON number from an evaluator file, within ±MAX_BOUND. Raises Invalid(BAD_EVALUATOR)."""
    if not isinstance(value, int | float) or isinstance(value, bool) or not -MAX_BOUND <= value <= MAX_BOUND:
        raise Invalid(Reason.BAD_EVALUATOR, f"{name} must be a number within ±1,000,000")
    return float(value)


def parse_positive(value: object, name: str, *, high: float = MAX_BOUND) -> float:
    """Return a number above 0 and up to `high`. Raises Invalid(BAD_EVALUATOR)."""
    number = parse_number(value, name)
    if not 0 < number <= high:
        raise Invalid(Reason.BAD_EVALUATOR, f"{name} must be above 0 and at most its limit", limit=high)
    return number


def parse_integer(value: object, name: str, *, low: int, high: int) -> int:
    """Return an integer from `low` to `high`. Raises Invalid(BAD_EVALUATOR)."""
    if not isinstance(value, int) or isinstance(value, bool) or not low <= value <= high:
        raise Invalid(Reason.BAD_EVALUATOR, f"{name} is not an integer in its range", low=low, high=high)
    return value
