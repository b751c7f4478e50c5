"""Tests an evaluator's declaration HANDLES_NON_FINITE, by replacing outputs of the baseline with NaN and infinity.

Careless code rewards such outputs: `abs(error) > tolerance` is false for NaN, and `nanmean` skips the hard samples.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import count, product
from math import inf, isclose, nan
from typing import Any, Final
from warnings import catch_warnings

import numpy as np

from zarathustra.authoring.continuous.own_code import OwnFile, run_round
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.torch_model import map_arrays
from zarathustra.authoring.continuous.trial import TorchTrial, get_round_key
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.scoring.owner_code.arrays import Array

FINITE_OUTPUTS: Final = (0.0, 1e6, -1e6)

Pattern = Callable[[np.random.Generator, Array], Array]  # selects the outputs to replace


def _select_all(_rng: np.random.Generator, output: Array) -> Array:
    return np.ones(output.shape, bool)


def _select_some_samples(rng: np.random.Generator, output: Array) -> Array:
    return np.asarray(rng.random(output.shape[:1]) < 0.5).reshape(output.shape[:1] + (1,) * (output.ndim - 1))


def _select_one_value(rng: np.random.Generator, output: Array) -> Array:
    return np.asarray(np.arange(output.size) == int(rng.random() * output.size)).reshape(output.shape)


def _select_one_column(rng: np.random.Generator, output: Array) -> Array:
    columns = output.shape[-1] if output.ndim else 1
    return np.asarray(np.arange(columns) == int(rng.random() * columns)).reshape(output.shape[-1:])


# Each probe's description, its pattern, and whether it affects only one of a round's calls.
PROBES: Final[tuple[tuple[str, Pattern, bool], ...]] = (
    ("all outputs", _select_all, False),
    ("the outputs for some samples", _select_some_samples, False),
    ("some outputs of one call", _select_one_column, True),
    ("single outputs", _select_one_value, True),
)


def check_non_finite_outputs(
    file: OwnFile, signature: Signature, trial: TorchTrial, scale: ScoreScale, *, max_calls: int
) -> Iterator[Finding]:
    """Check that the baseline gets no better result when its outputs are NaN or infinite."""
    for (description, pattern, is_one_call), value in product(PROBES, (nan, inf, -inf)):
        if _Probe(file, signature, trial, scale, max_calls, pattern, is_one_call).is_rewarded(value):
            yield Finding(
                Rule.REWARDS_NON_FINITE,
                f"{file.path.name} declares HANDLES_NON_FINITE, but your module's {scale.name} gets better if "
                f"{description} are {'NaN' if np.isnan(value) else value}, so a model could win by producing that.",
                "Give such samples the worst value, as in np.where(np.isfinite(error), error.clip(max=worst), worst).",
            )
            return


@dataclass(frozen=True)
class _Probe:
    """The trial's rounds, with the outputs that `pattern` selects replaced."""

    file: OwnFile
    signature: Signature
    trial: TorchTrial
    scale: ScoreScale
    max_calls: int
    pattern: Pattern
    is_one_call: bool

    def is_rewarded(self, value: float) -> bool:
        """Return whether `value` improves every round, or one round in a way that a finite output does not.

        An argmax treats NaN as a large number. That helps in some rounds by chance, but gives a model nothing new.
        """
        improved_rounds = 0
        for number, mean in enumerate(self.trial.means):
            loss, baseline = self._compute_loss(number, value), self._to_loss(mean)
            if loss < baseline and not isclose(loss, baseline, rel_tol=1e-6):
                if not any(isclose(loss, self._compute_loss(number, other), rel_tol=1e-6) for other in FINITE_OUTPUTS):
                    return True
                improved_rounds += 1
        return improved_rounds == len(self.trial.rounds)

    def _compute_loss(self, number: int, value: float) -> float:
        """Run a round with replaced outputs. Its loss is infinite if operators would find the model invalid."""
        calls = count()
        chosen_call = np.random.default_rng(number).integers(len(self.trial.rounds[number].rows))

        def replace_outputs(result: Any) -> Any:
            if (call := next(calls)) >= self.max_calls:  # a loop may wait for an error that NaN never shows
                raise Invalid(Reason.TOO_EXPENSIVE, "too many calls")
            if self.is_one_call and call != chosen_call:
                return result
            rng = np.random.default_rng(number)  # the same in each call, so that some episodes stay intact
            return map_arrays(
                result, lambda _, y: np.where(self.pattern(rng, y), value, y) if y.dtype.kind in "fc" else y
            )

        key = get_round_key(self.trial.seed, number)
        try:
            with np.errstate(all="ignore"), catch_warnings(action="ignore"):
                values = run_round(self.file, self.signature, key, self.scale.name, replace_outputs).values
                return self._to_loss(np.minimum(values, self.trial.highest_loss).mean())
        except Invalid:
            return inf

    def _to_loss(self, mean: float) -> float:
        return float(mean - self.scale.best) * self.scale.scale
