"""Next-token loss for language models: a sequence's mean cross entropy over its positions, in nats.

`outputs` has one column per position and vocabulary token. `targets` has one column per position, holding the id of the
next token. A negative id marks a position to ignore, such as a prompt or padding.
"""

from collections.abc import Callable
from functools import partial

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.rows import compute_log_softmax
from zarathustra.formats.evaluators.goals import MAX_LOSS

BLOCK = 2**17  # logits processed per step, so that they stay in the CPU cache
POSITIONS = 64  # minimum per step, since each step reads all of the output layer's weights from memory
NANO = 10**9

Columns = NDArray[np.float64]
Tokens = NDArray[np.int64]


def compute_sequence_losses(outputs: Columns, targets: Columns, *, clips: bool = True) -> Columns:
    """Return each sequence's mean cross entropy. With `clips`, each position's loss is capped at MAX_LOSS.

    Raises Invalid(BAD_SHAPE), or Invalid(BAD_SCORE) if a target is not a valid token id.
    """
    vocabulary = find_vocabulary(outputs.shape, targets)
    logits = outputs.reshape(-1, vocabulary)
    return average_losses(
        partial(compute_losses_in_blocks, logits.__getitem__, vocabulary), vocabulary, targets, clips=clips
    )


def find_vocabulary(shape: tuple[int, ...], targets: Columns) -> int:
    vocabulary, rest = divmod(shape[1], int(targets.shape[1]))
    if rest or len(targets) != shape[0]:
        raise Invalid(Reason.BAD_SHAPE, "target and output differ", target=targets.shape, output=shape)
    return vocabulary


def average_losses(lose: Callable[[Tokens], Columns], vocabulary: int, targets: Columns, *, clips: bool) -> Columns:
    """Return each sequence's mean loss. `lose` maps the next tokens of all positions to their cross entropies."""
    if vocabulary < 2:
        raise Invalid(Reason.BAD_SHAPE, "a vocabulary needs at least two tokens", vocabulary=vocabulary)
    tokens = targets.astype(np.int64)
    if (tokens != targets).any() or (tokens >= vocabulary).any():
        raise Invalid(Reason.BAD_SCORE, "target is not a token of the vocabulary", vocabulary=vocabulary)
    is_counted = tokens >= 0
    counts = is_counted.sum(axis=1)
    if not counts.all():
        raise Invalid(Reason.BAD_SCORE, "every position of a sequence is masked")

    lost = lose(np.maximum(tokens, 0).reshape(-1)).reshape(tokens.shape)
    if not clips:
        with np.errstate(over="ignore"):
            means: Columns = np.cumsum(np.where(is_counted, lost, 0), axis=1)[:, -1] / counts  # fixed order
        return means
    # Integers, so that their sum is exact in any order.
    integers = np.rint(np.minimum(lost, MAX_LOSS) * NANO).astype(np.int64)
    losses: Columns = (integers * is_counted).sum(axis=1) / (counts * NANO)
    return losses


def compute_losses_in_blocks(read: Callable[[slice], Columns], vocabulary: int, tokens: Tokens) -> Columns:
    """Return each position's cross entropy, reading the logits a few positions at a time."""
    step = max(POSITIONS, BLOCK // vocabulary)
    parts = [slice(start, min(start + step, tokens.size)) for start in range(0, tokens.size, step)]
    return np.concatenate([_compute_cross_entropies(read(part), tokens[part]) for part in parts])


def _compute_cross_entropies(logits: Columns, tokens: Tokens) -> Columns:
    """Return the cross entropy of each position."""
    lost: Columns = -compute_log_softmax(np, logits, 1)[np.arange(tokens.size), tokens]
    return lost
