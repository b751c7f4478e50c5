"""Chooses how the values of the owner's `evaluate` become on-chain scores, which have six decimals and end at ±1000."""

import ast
import re
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.scoring.owner_code.arrays import Array

# The baseline's distance from a perfect score on chain. It leaves seven digits for improvements, and room for models
# that are a hundred times worse.
BASELINE_LOSS: Final = 10.0
NEAR_ZERO: Final = 1e-4  # as a share of the mean loss
HIGHER_IS_BETTER: Final = re.compile(r"reward|return|score|accura|\bacc\b|\bcorrect|fidelity|profit|success|psnr|==")
CHOOSE_DIRECTION: Final = "pass higher_is_better=True or False (--higher-is-better or --lower-is-better)"


@dataclass(frozen=True)
class Scaling:
    """A project's `ScoreScale`, and what is known about its best value.

    `has_floor` means that no sample can be better than `best`, so clipping there changes nothing.
    """

    scale: ScoreScale
    has_floor: bool


def require_losses(function: ast.FunctionDef, result: Array, name: str) -> None:
    """Raise Invalid if it is unclear whether `evaluate` returns losses. A wrong guess would pay for worse models."""
    if not result.ndim:
        why = "evaluate returns one number, which could be a loss or a score"
        raise Invalid(Reason.BAD_SETTING, f"{why}: {CHOOSE_DIRECTION}")
    if HIGHER_IS_BETTER.search(name.lower()):
        raise Invalid(Reason.BAD_SETTING, f"{name} does not sound like a loss: {CHOOSE_DIRECTION}")
    last = function.body[-1]
    returned = ast.unparse(last.value) if isinstance(last, ast.Return) and last.value else ""
    if HIGHER_IS_BETTER.search(returned.lower()) and not re.search("[-~]", returned.replace("=-1", "")):
        why = f"evaluate returns `{returned[:60]}`, which does not look like a loss"
        raise Invalid(Reason.BAD_SETTING, f"{why}: {CHOOSE_DIRECTION}")


def choose_scaling(
    values: Array, name: str, *, is_higher_better: bool, best: float | None, floor: float = 0.0
) -> Scaling:
    """Choose the scale from the baseline's `values`. Raises Invalid(BAD_TERMS) if it leaves nothing to improve.

    A `best` that equals `floor` is a limit for every sample. Any other is a goal for their mean.
    """
    sign = -1 if is_higher_better else 1
    losses = sign * values
    lowest = _find_natural_limit(losses) if best is None else sign * best
    is_guess = lowest is None
    if lowest is None:
        lowest = float(f"{losses.mean() - max(abs(losses.mean()), losses.std()):.2g}")
    excess = losses - lowest
    if not 0 < excess.mean() < np.inf:
        raise Invalid(
            Reason.BAD_TERMS,
            f"your module's {name} is {values.mean():g} and the best possible is {sign * lowest:g}, so nothing is left "
            "to win. Check `best`, and whether higher or lower is better",
        )
    # Positive losses alone prove no floor: a log-likelihood becomes negative only once the model is good.
    reaches_zero = lowest == 0 and excess.min() <= NEAR_ZERO * excess.mean()
    has_floor = bool(excess.min() >= 0 and (best == floor or reaches_zero))
    factor = (1 if is_guess else BASELINE_LOSS) / excess.mean()  # models may beat a guess many times over
    if has_floor:
        factor = min(factor, MAX_LOSS / 10 / excess.max())  # rare errors must not be clipped
    return Scaling(ScoreScale(name, sign * lowest + 0.0, sign * float(f"{factor:.2g}")), has_floor)


def _find_natural_limit(losses: Array) -> float | None:
    """Return 0 for errors and costs, and -1 for a negated fraction such as an accuracy."""
    if losses.min() >= 0:
        return 0.0
    is_fraction = losses.min() >= -1 and losses.max() <= 0 and losses.mean() < -0.01
    return -1.0 if is_fraction else None
