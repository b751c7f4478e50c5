"""The attacker of the rules against luck, which registers variations of the baseline and claims with the likeliest.

A strategy moves some rows, or sets of rows, by a random pattern. Outputs are a number, the second class's logit, or
the logits of more classes. `sizes` and `days` are as in `variations.HiddenRows`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

import numpy as np
from scipy.special import expit, softmax

from zarathustra.core.statistics.step_test import MAX_ENTRIES
from zarathustra.formats.preprocessing import Array

STEPS: Final = (0.06, 0.25, 0.7)  # in logits, or in expected errors
TOP_SHARES: Final = (1, 0.3, 0.05, 0.01)  # of the rows, on which noise is concentrated
BET_ROWS: Final = (30, 100)
BANDS: Final = 8  # of the baseline's outputs, or of time


@dataclass(frozen=True)
class Strategy:
    """Variations that multiply each row's `move` by their pattern's value for the row's `member`."""

    move: Array
    members: Array
    patterns: Array


def list_finalists(
    outputs: Array, targets: Array, sizes: Array, days: Array, counts: Sequence[int]
) -> Iterator[tuple[int, Array]]:
    """Yield for each strategy, number of entries and step: that number, and the outputs that are likeliest to pass."""
    has_classes = bool((sizes == 1).all())
    errors = _compute_errors(outputs, targets, has_classes=has_classes)
    for strategy in _list_strategies(outputs, errors, sizes, days, has_classes=has_classes):
        effects = np.bincount(strategy.members, (errors * strategy.move).sum(axis=1)).astype(np.float32)
        patterns = strategy.patterns[:, : len(effects)]
        promise = patterns @ effects
        for count in counts:
            move = patterns[promise[:count].argmax(), strategy.members, None] * strategy.move
            yield from ((count, outputs + step * move) for step in STEPS)


def _compute_errors(outputs: Array, targets: Array, *, has_classes: bool) -> Array:
    if not has_classes:
        errors = targets - outputs
    elif outputs.shape[1] == 1:
        errors = targets - expit(outputs)
    else:
        errors = (np.arange(outputs.shape[1]) == targets) - softmax(outputs, axis=1)
    centered = outputs - outputs.mean(axis=0)  # a gain in level or scale does not count
    return np.asarray(errors - errors.mean(axis=0) - centered * (errors * centered).sum() / np.square(centered).sum())


def _list_strategies(
    outputs: Array, errors: Array, sizes: Array, days: Array, *, has_classes: bool
) -> Iterator[Strategy]:
    rows, signs = np.arange(len(outputs)), _draw_signs(len(outputs))
    unit = sizes * (outputs == outputs.max(axis=1, keepdims=True))
    priority = (outputs if has_classes else sizes).max(axis=1, keepdims=True)
    for top in TOP_SHARES:
        yield Strategy(unit * (priority >= np.quantile(priority, 1 - top)), rows, signs)
    level = unit / sizes * sizes.mean()  # a move by the size of the errors would be a model of its own
    yield Strategy(level, np.zeros_like(rows), signs)  # shift
    yield Strategy(outputs - outputs.mean(axis=0), np.zeros_like(rows), signs)  # scaling
    yield Strategy(level, np.argsort(np.argsort(outputs.max(axis=1))) * BANDS // len(rows), signs)  # bands

    # A bet moves a few of the surest rows the way in which most errors go. It usually gains, and rarely loses much.
    usual = 4 * unit * np.sign(np.median(errors, axis=0)) if outputs.shape[1] == 1 else 4 * unit
    is_sure = np.abs(priority) >= np.median(np.abs(priority)) if has_classes else np.ones_like(priority)
    for count in BET_ROWS:
        yield Strategy(usual * is_sure, rows, _draw_bets(len(rows), count * (2 if has_classes else 1)))
    if len(days):
        yield Strategy(level, days - days[0], signs)  # days
        yield Strategy(level, rows * BANDS // len(rows), signs)  # periods
        yield Strategy(level * np.linspace(-1, 1, len(rows))[:, None], np.zeros_like(rows), signs)  # trend


@cache
def _draw_signs(rows: int) -> Array:
    """Return each variation's direction for each row, which stands for a hash of the row."""
    signs = (2 * np.random.default_rng(0).integers(0, 2, (MAX_ENTRIES, rows), np.int8) - 1).astype(np.float32)
    signs[1] = -signs[0]  # an invitee with two entries tries both directions
    return np.asarray(signs)


@cache
def _draw_bets(rows: int, count: int) -> Array:
    return (np.random.default_rng(1).random((MAX_ENTRIES, rows), np.float32) < count / rows).astype(np.float32)
