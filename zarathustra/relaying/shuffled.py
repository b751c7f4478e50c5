"""A permutation test that notices predictions which were written beside the wrong ids."""

from math import inf
from typing import Final

import numpy as np
from safetensors.numpy import load

from zarathustra.relaying.public_split import TENSOR, PublicSplit
from zarathustra.scoring.metrics import Columns

SHUFFLES: Final = 16
CLEAR_LEAD: Final = 3  # standard deviations; about one shuffled file in a hundred has such a lead


def looks_shuffled(split: PublicSplit, file: bytes) -> bool:
    """Return whether predictions that `split.score` has accepted are no better than in a random order.

    A constant has no order, so it never looks shuffled. The result reveals at most one bit about the labels.
    """
    outputs, random = load(file)[TENSOR].astype(np.float64), np.random.default_rng(0)
    own, *others = (_score(split, random.permutation(outputs) if draw else outputs) for draw in range(1 + SHUFFLES))
    return -inf < min(others) < max(others) and bool(own <= np.mean(others) + CLEAR_LEAD * np.std(others, ddof=1))


def _score(split: PublicSplit, outputs: Columns) -> float:
    scores = split.scorer.score(split.scorer.measure(outputs, split.targets), split.targets, split.weights)
    return -inf if scores is None else float(scores[0])
