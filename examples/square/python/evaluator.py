"""The score of f(x) = x² as code, one loss a sample. An owner may publish it in place of `evaluator.json`."""
# Without types: their names would need an import that no evaluator may have.
# mypy: ignore-errors

import numpy as np

from zarathustra.formats.versions import EVALUATOR_3  # declares the format: keep this line

LEVEL = 0.001
SAMPLES = 1024
LOSS_RANGE = 4.0


def evaluate(model, rng):
    x = rng.uniform(-2, 2, (SAMPLES, 1))
    return np.square(model(x) - x * x)[:, 0]
