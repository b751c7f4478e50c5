"""What a language model loses on a sequence: the mean cross entropy of its positions, in nats.

`outputs` has one column for each position and token of the vocabulary, `targets` one for each position: the number of
the token that follows. A negative one stands for a position that does not count, such as a prompt or padding.
"""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.rows import compute_log_shares
from zarathustra.formats.evaluators.goals import MAX_LOSS

BLOCK = 2**17  # logits that are read at one time: they stay in the processor's cache
POSITIONS = 64  # at least: a late layer reads all its weights for them, and those of a large vocabulary are far away
NANO = 10**9

Columns = NDArray[np.float64]


def compute_sequence_losses(outputs: Columns, targets: Columns, *, clips: bool = True) -> Columns:
    """Return one loss a sequence. With `clips`, a position loses at most MAX_LOSS.

    Raises Invalid(BAD_SHAPE), and Invalid(BAD_SCORE) if a target is no token.
    """
    vocabulary, rest = divmod(outputs.shape[1], targets.shape[1])
    if rest or len(targets) != len(outputs):
        raise Invalid(Reason.BAD_SHAPE, "target and output differ", target=targets.shape, output=outputs.shape)
    logits = outputs.reshape(-1, vocabulary)
    return read_sequence_losses(lambda positions: logits[positions], vocabulary, targets, clips=clips)


def read_sequence_losses(
    read: Callable[[slice], Columns], vocabulary: int, targets: Columns, *, clips: bool = True
) -> Columns:
    """Return the same for logits that are read a few positions at one time, counted over all sequences."""
    if vocabulary < 2:
        raise Invalid(Reason.BAD_SHAPE, "a vocabulary has two tokens at least", vocabulary=vocabulary)
    tokens = targets.astype(np.int64)
    if (tokens != targets).any() or (tokens >= vocabulary).any():
        raise Invalid(Reason.BAD_SCORE, "target is no token of the vocabulary", vocabulary=vocabulary)
    is_counted = tokens >= 0
    counts = is_counted.sum(axis=1)
    if not counts.all():
        raise Invalid(Reason.BAD_SCORE, "no position of a sequence counts")

    step, wanted = max(POSITIONS, BLOCK // vocabulary), np.maximum(tokens, 0).reshape(-1)
    parts = [slice(start, min(start + step, wanted.size)) for start in range(0, wanted.size, step)]
    lost = np.concatenate([_lose(read(part), wanted[part]) for part in parts]).reshape(tokens.shape)
    if not clips:
        with np.errstate(over="ignore"):
            means: Columns = np.cumsum(np.where(is_counted, lost, 0), axis=1)[:, -1] / counts  # adds in one order
        return means
    # Integers, so that their sum is exact in any order.
    integers = np.rint(np.minimum(lost, MAX_LOSS) * NANO).astype(np.int64)
    losses: Columns = (integers * is_counted).sum(axis=1) / (counts * NANO)
    return losses


def _lose(logits: Columns, tokens: NDArray[np.int64]) -> Columns:
    """Return the cross entropy of each position."""
    lost: Columns = -compute_log_shares(np, logits, 1)[np.arange(tokens.size), tokens]
    return lost
