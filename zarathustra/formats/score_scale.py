"""The line by which a Python evaluator maps its owner's metric to on-chain scores.

    ZARATHUSTRA_SCORE = {"name": "log loss", "best": -1.5, "scale": 1000.0}

On chain, losses are not negative and have six decimals, so the evaluator returns (value − best) × scale. Operators give
the line no special meaning. Clients read it, without running the code, to show scores in the owner's unit.

With `evaluator/7`, the line also has the owner's "goal", and the evaluator returns −asinh of that product's mean. If no
best value is known, "best" is the goal itself. "repeats" says how often a round runs the owner's own `evaluate`.
"""

import ast
import re
from dataclasses import dataclass
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

WRAPPER_HEADING: Final = "# --- Added by zarathustra.create_continuous."  # follows the owner's own code
MAX_SCALE: Final = 1e30  # an owner can publish any scale, and a huge one would overflow
MAX_REPEATS: Final = 100_000  # each repetition calls the model
_LINE: Final = re.compile(rb"^ZARATHUSTRA_SCORE = (\{[^\r\n{}]{1,400}\})", re.MULTILINE)
_NAME: Final = re.compile(r"\w[\w ()%/+^'-]{0,39}")  # names appear in terminals and Markdown, so no markup or links


@dataclass(frozen=True)
class ScoreScale:
    """An owner's metric: its name, a perfect model's value, and a scale that is negative if higher is better.

    Raises Invalid(BAD_ARGUMENT) if it could not be displayed.
    """

    name: str
    best: float
    scale: float
    goal: float | None = None
    repeats: int = 1

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            why = "a metric's name has at most 40 letters, digits, spaces and characters of ()%/+^'-"
            raise Invalid(Reason.BAD_ARGUMENT, why)
        if not (
            abs(self.best) < MAX_SCALE
            and abs(self.goal or 0) < MAX_SCALE
            and 1 / MAX_SCALE < abs(self.scale) < MAX_SCALE
        ):
            raise Invalid(Reason.BAD_ARGUMENT, "the metric's values are too large or too small: use another unit")


def find_score_scale(evaluator: bytes) -> ScoreScale | None:
    """Return the scale in an untrusted evaluator's last such line, or None if there is none or it is malformed."""
    lines = _LINE.findall(evaluator)
    try:
        match ast.literal_eval(lines[-1].decode()) if lines else None:
            case {"name": str(name), "best": float(best) | int(best), "scale": float(scale) | int(scale), **rest}:
                goal, repeats = rest.get("goal"), rest.get("repeats")
                return ScoreScale(
                    name,
                    float(best),
                    float(scale),
                    goal=float(goal) if isinstance(goal, int | float) else None,
                    repeats=repeats if isinstance(repeats, int) and 0 < repeats <= MAX_REPEATS else 1,
                )
    except (Invalid, SyntaxError, ValueError, TypeError, OverflowError, MemoryError, RecursionError):
        return None
    return None
