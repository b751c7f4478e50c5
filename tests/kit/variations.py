"""The attacker of a margin against luck, which registers variations of a model and claims with the best.

It shares no code with the product's estimate of luck. Outputs are a number, the second class's logit, or the logits of
more classes. With several targets, there is a number or a logit for each.
"""

from dataclasses import dataclass
from functools import cache
from typing import Final

import numpy as np
from scipy.optimize import minimize

from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.metrics import to_micro
from zarathustra.scoring.rows import RowScorer

VARIATIONS: Final = 10_000
FINALISTS: Final = 3  # variations that are scored exactly under AUC, whose shortlist is approximate
STEPS: Final = (0.03, 0.06, 0.12, 0.25, 0.5, 1.0)  # in logits, or in expected errors
TOP_SHARES: Final = (1, 0.3, 0.05, 0.01)  # of the rows, on which noise is concentrated
NUDGES: Final = (0.003, 0.03, 0.1, 0.3)


@dataclass(frozen=True)
class HiddenRows:
    """A test set. `sizes` and `days` are those of its rows in a `Field`."""

    scorer: RowScorer
    targets: Array
    sizes: Array
    days: Array

    def score(self, outputs: Array) -> int:
        scores = self.scorer.score(self.scorer.measure(outputs, self.targets), self.targets, None)
        assert scores is not None
        return to_micro(scores[0])


def flood(rows: HiddenRows, outputs: Array) -> list[int]:
    """Return the best score of each strategy: 10,000 variations with one kind of noise, or shifts and scalings.

    The noise moves each row by itself, or all rows of a day together.
    """
    unit = _find_unit(rows, outputs)
    priority = (rows.sizes if rows.scorer.metric.is_regression else outputs).max(axis=1, keepdims=True)
    moves = [step * unit * (priority >= np.quantile(priority, 1 - top)) for top in TOP_SHARES for step in STEPS]
    signs = _draw_signs(len(outputs))
    scores = _add_noise(rows, outputs, moves, signs)
    if len(rows.days):
        scores += _add_noise(rows, outputs, moves[: len(STEPS)], signs[:, rows.days - rows.days[0]])
    unchanged = rows.score(outputs)
    return [max(score, unchanged) for score in (*scores, _calibrate(rows, outputs))]


def nudge(rows: HiddenRows, outputs: Array) -> list[int]:
    """Return the best score of each strategy with two entries, which add and subtract noise or a constant."""
    shift = _find_unit(rows, outputs)
    noise = shift * np.random.default_rng(0).choice([-1, 1], (len(outputs), 1))
    moves = [step * direction for direction in (noise, shift) for step in NUDGES]
    return [max(rows.score(outputs + move), rows.score(outputs - move)) for move in moves]


def _find_unit(rows: HiddenRows, outputs: Array) -> Array:
    """Return a large change to each row. Of several classes' logits, only the largest one changes."""
    if outputs.shape == rows.targets.shape:
        return rows.sizes
    return np.asarray(rows.sizes * (outputs == outputs.max(axis=1, keepdims=True)))


def _add_noise(rows: HiddenRows, outputs: Array, moves: list[Array], signs: Array) -> list[int]:
    effects = np.hstack([_compute_effects(rows, outputs, move) for move in moves]).astype(np.float32)
    totals = np.vstack([part.astype(np.float32) @ effects for part in np.array_split(signs, 200)])
    finalists = FINALISTS if rows.scorer.metric.loss is None else 1
    return [
        max(rows.score(outputs + signs[one, :, None] * move) for one in np.argsort(column)[-finalists:])
        for move, column in zip(moves, totals.T, strict=True)
    ]


def _calibrate(rows: HiddenRows, outputs: Array) -> int:
    """Return the score after the best scaling and shift of each column, which a fine grid of variations approaches."""
    centered, size = outputs - outputs.mean(axis=0), rows.sizes.mean()

    def compute_loss(changes: Array) -> float:
        return -rows.score(outputs + changes[0] * centered + changes[1:] * size)

    count = 1 + outputs.shape[1]
    options = {"initial_simplex": 0.1 * np.eye(count + 1, count, -1), "xatol": 0.01, "fatol": 10}
    return -int(minimize(compute_loss, np.zeros(count), method="Nelder-Mead", options=options).fun)


@cache
def _draw_signs(rows: int) -> Array:
    """Return each variation's direction for each row, which stands for a hash of the row."""
    return 2 * np.random.default_rng(0).integers(0, 2, (VARIATIONS, rows), np.int8) - 1


def _compute_effects(rows: HiddenRows, outputs: Array, move: Array) -> Array:
    """Return how much better it is to move each row up than down, up to a common factor."""
    if rows.scorer.metric.loss is not None:
        down, up = (rows.scorer.measure(outputs + sign * move, rows.targets) for sign in (-1, 1))
        return (down - up).sum(axis=1, keepdims=True)
    return np.sum(list(map(_count_passed_rows, outputs.T, move.T, rows.targets.T, strict=True)), axis=0)[:, None]


def _count_passed_rows(outputs: Array, move: Array, targets: Array) -> Array:
    """Return the rows of the other class that each row passes, as a share of all pairs. That changes the AUC."""
    negatives, positives = (
        np.searchsorted(others, outputs + move) - np.searchsorted(others, outputs - move)
        for others in (np.sort(outputs[targets == label]) for label in (0, 1))
    )
    return np.asarray(np.where(targets == 1, negatives, -positives) / targets.sum() / (1 - targets).sum())
