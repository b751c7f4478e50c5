"""The attacker of `luck`, which registers variations of a model and claims with the best after the release.

It shares no code with the product's estimate of luck. Outputs are one column: a number, or the second class's logit.
"""

from dataclasses import dataclass
from functools import cache
from typing import Final

import numpy as np

from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.metrics import to_micro
from zarathustra.scoring.rows import RowScorer

VARIATIONS: Final = 10_000
FINALISTS: Final = 3  # variations that are scored exactly; the shortlist is approximate only for AUC
STEPS: Final = (0.03, 0.06, 0.12, 0.25, 0.5, 1.0)  # in logits, or in expected errors
TOP_SHARES: Final = (1, 0.3, 0.05, 0.01)  # of the rows, on which noise is concentrated
NUDGES: Final = (0.003, 0.03, 0.1, 0.3)


@dataclass(frozen=True)
class HiddenRows:
    """A test set. `sizes` has the error that an entrant expects in each row of a regression, and else ones."""

    scorer: RowScorer
    targets: Array
    sizes: Array

    def score(self, outputs: Array) -> int:
        scores = self.scorer.score(self.scorer.measure(outputs, self.targets), self.targets, None)
        assert scores is not None
        return to_micro(scores[0])


def flood(rows: HiddenRows, outputs: Array) -> list[int]:
    """Return the best score of each strategy: 10,000 variations with one kind of noise, or shifts and scalings."""
    priority = rows.sizes if rows.scorer.metric.is_regression else outputs
    moves = [step * rows.sizes * (priority >= np.quantile(priority, 1 - top)) for top in TOP_SHARES for step in STEPS]
    effects = np.hstack([_compute_effects(rows, outputs, move) for move in moves]).astype(np.float32)
    signs = _draw_signs(len(outputs))
    totals = np.vstack([part.astype(np.float32) @ effects for part in np.array_split(signs, 50)])
    noisy = [
        max(rows.score(outputs + signs[one, :, None] * move) for one in np.argsort(column)[-FINALISTS:])
        for move, column in zip(moves, totals.T, strict=True)
    ]
    grid, centered = (-0.1, -0.03, -0.01, 0, 0.01, 0.03, 0.1), outputs - outputs.mean()
    calibrated = max(
        rows.score(outputs + shift * rows.sizes.mean() + scale * centered) for shift in grid for scale in grid
    )
    unchanged = rows.score(outputs)
    return [max(score, unchanged) for score in (*noisy, calibrated)]


def nudge(rows: HiddenRows, outputs: Array, *, entries: int) -> list[int]:
    """Return the best score of each strategy with one entry, which adds noise, or two, which also subtract it."""
    noise = rows.sizes * np.random.default_rng(0).choice([-1, 1], outputs.shape)
    return [max(rows.score(outputs + sign * step * noise) for sign in (1, -1)[:entries]) for step in NUDGES]


@cache
def _draw_signs(rows: int) -> Array:
    """Return each variation's direction for each row, which stands for a hash of the row."""
    return 2 * np.random.default_rng(0).integers(0, 2, (VARIATIONS, rows), np.int8) - 1


def _compute_effects(rows: HiddenRows, outputs: Array, move: Array) -> Array:
    """Return how much better it is to move each row up than down, up to a common factor."""
    if rows.scorer.metric.loss is not None:
        return rows.scorer.measure(outputs - move, rows.targets) - rows.scorer.measure(outputs + move, rows.targets)
    negatives, positives = (
        np.searchsorted(others, outputs + move) - np.searchsorted(others, outputs - move)
        for others in (np.sort(outputs[rows.targets == label]) for label in (0, 1))
    )
    return np.where(rows.targets == 1, negatives, -positives)  # the rows of the other class that a row passes
