"""Scores a model on reversing eight random tokens. The loss is the cross-entropy of each sequence."""
# No type annotations: they would need an import that evaluators may not use.
# mypy: ignore-errors

import numpy as np

SAMPLES = 512
LOSS_RANGE = 8.0
TOKENS = 8  # both the vocabulary size and the sequence length


def evaluate(model, rng):
    tokens = rng.integers(0, TOKENS, (SAMPLES, TOKENS))
    log_probabilities = model(tokens)  # samples × positions × vocabulary
    wanted = tokens[:, ::-1, np.newaxis]
    return -np.take_along_axis(log_probabilities, wanted, axis=2)[:, :, 0].mean(axis=1)
