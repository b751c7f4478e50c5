"""Unigram and bigram baselines for text projects, encoded as weights of the transformer in `model.py`."""

from collections.abc import Mapping
from typing import Final

import numpy as np
from safetensors.numpy import load, save

from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.drafting.baselines.validation import CONSTANT, PseudoValues, Validation, score_outputs
from zarathustra.formats.preprocessing import Array, TextPreprocessing

EMBEDDING, WEIGHT, BIAS = "tokens.weight", "logits.weight", "logits.bias"
WIDTH: Final = 128  # the transformer's hidden size
RESIDUALS: Final = ("_leave.weight", "_down.weight")  # with these at zero, a block passes its input through
BIGRAM: Final = "bigram model"
FREQUENT: Final = 1_024  # bigrams are counted only for this many of the most frequent tokens
SMOOTHING: Final = 20  # pseudo-counts that pull each token's successors towards the unigram distribution
MAX_VALIDATION_SEQUENCES: Final = 2_000
REMARK: Final = (
    "The baseline is only a bigram model, so any trained transformer is likely to win the whole prize. "
    "Run train.py and publish its model if you want to pay for more than that."
)

Tensors = Mapping[str, Array]


def build_bigram_baseline(
    architecture: bytes, tokens: Array, text: TextPreprocessing, *, unit: float
) -> tuple[bytes, Validation]:
    """Return a bigram model's weights, and its validation scores on the end of the text.

    `unit` converts nats to the unit of the score.
    """
    rows = min(MAX_VALIDATION_SEQUENCES, len(tokens) // text.length // 5)
    training, validation = np.split(tokens, [-rows * text.length - 1])
    runs = validate_counts(training, validation, text, unit=unit)
    tensors = load(build_random_parameters(architecture, seed=0))
    tensors |= {name: np.zeros_like(values) for name, values in tensors.items() if name.endswith(RESIDUALS)}
    return bytes(save(tensors | _fit_bigrams(tokens, text.vocabulary))), Validation(rows, runs, BIGRAM, REMARK)


def validate_counts(
    training: Array, validation: Array, text: TextPreprocessing, *, unit: float
) -> Mapping[str, PseudoValues]:
    """Return the validation scores of the unigram and bigram baselines. `validation` holds whole token sequences."""
    bigrams = _fit_bigrams(training, text.vocabulary)
    models = {CONSTANT: bigrams | fit_frequencies(training, text.vocabulary), BIGRAM: bigrams}
    return {name: _score(tensors, validation, len(validation) // text.length, unit) for name, tensors in models.items()}


def fit_frequencies(tokens: Array, vocabulary: int) -> dict[str, Array]:
    """Return a last layer that always predicts the tokens' overall frequencies."""
    counts = np.bincount(tokens, minlength=vocabulary) + 1
    return {WEIGHT: np.zeros((vocabulary, WIDTH), np.float32), BIAS: np.log(counts / counts.sum()).astype(np.float32)}


def _fit_bigrams(tokens: Array, vocabulary: int) -> dict[str, Array]:
    """Factor the log ratios of bigram to unigram probabilities into the embedding and the last layer."""
    tensors = fit_frequencies(tokens, vocabulary)
    frequent = np.argsort(-tensors[BIAS], kind="stable")[:FREQUENT]
    size = len(frequent)
    ranks = np.full(vocabulary, size, np.int32)
    ranks[frequent] = np.arange(size)
    pairs = np.bincount(ranks[tokens[:-1]] * (size + 1) + ranks[tokens[1:]], minlength=(size + 1) ** 2)
    pairs = pairs.reshape(size + 1, size + 1)[:size]
    unigram = np.exp(tensors[BIAS][frequent].astype(np.float64))
    bigram = (pairs[:, :size] + SMOOTHING * unigram) / (pairs.sum(axis=1, keepdims=True) + SMOOTHING)
    importance = unigram**0.25  # errors on frequent tokens cost more
    left, values, right = np.linalg.svd(importance[:, None] * np.log(bigram / unigram) * importance)
    rank = min(size, WIDTH - 1)
    contexts = left[:, :rank] * values[:rank] / importance[:, None]
    scale = np.linalg.norm(contexts, axis=1).max() / WIDTH**0.5 or 1.0
    embedding = np.zeros((vocabulary, WIDTH))
    embedding[frequent, :rank] = contexts / scale
    # The last coordinate fills each embedding up to a root mean square of 1, so that RMSNorm leaves it unchanged.
    embedding[:, -1] = np.sqrt((WIDTH - np.square(embedding).sum(axis=1)).clip(0))
    tensors[WEIGHT][frequent, :rank] = right[:rank].T / importance[:, None] * scale
    return {**tensors, EMBEDDING: embedding.astype(np.float32)}


def _score(tensors: Tensors, tokens: Array, rows: int, unit: float) -> PseudoValues:
    """Score a bigram model directly in NumPy, because the operators' scoring engine would take minutes."""
    embedding, weight, bias = tensors[EMBEDDING], tensors[WEIGHT], tensors[BIAS]
    used = weight.any(axis=1)  # the logits of all other tokens are their bias
    totals = np.exp(bias[~used]).sum() + np.exp(embedding @ weight[used].T + bias[used]).sum(axis=1)
    losses = [
        (np.log(totals[now]) - (embedding[now] * weight[then]).sum(axis=1) - bias[then]).mean()
        for now, then in zip(np.split(tokens[:-1], rows), np.split(tokens[1:], rows), strict=True)
    ]
    return score_outputs("mae", unit * np.array(losses, np.float64)[:, None], np.zeros(rows), "validation sequences")
