"""A permutation test that notices predictions which were written beside the wrong ids."""

from math import inf, sqrt
from typing import Final

import numpy as np
from safetensors.numpy import load

from zarathustra.relaying.public_split import TENSOR, PublicSplit
from zarathustra.scoring.metrics import Columns

SHUFFLES: Final = 16
CLEAR_LEAD: Final = 3  # standard deviations; about one shuffled file in a hundred has such a lead
WEAK_CORRELATION: Final = 0.3  # of a modest model with the labels; its lead is about this times the root of the rows
BAD_LUCK: Final = 2.4  # standard deviations; about one leaderboard in a hundred takes that much off a lead


def looks_shuffled(split: PublicSplit, file: bytes) -> bool:
    """Return whether predictions that `split.score` has accepted are no better than in a random order.

    On few rows, a correct file often has no clear lead, so it must also fall clearly short of a modest model's.
    A constant has no order, so it never looks shuffled. The result reveals at most one bit about the labels.
    """
    outputs, random = load(file)[TENSOR].astype(np.float64), np.random.default_rng(0)
    own, *others = (_score(split, random.permutation(outputs) if draw else outputs) for draw in range(1 + SHUFFLES))
    needed_lead = min(CLEAR_LEAD, WEAK_CORRELATION * sqrt(split.rows) - BAD_LUCK)
    return -inf < min(others) < max(others) and bool(own <= np.mean(others) + needed_lead * np.std(others, ddof=1))


def _score(split: PublicSplit, outputs: Columns) -> float:
    measured = split.scorer.measure_predictions(outputs, split.targets)
    scores = split.scorer.score(measured, split.targets, split.weights)
    return -inf if scores is None else float(scores[0])
