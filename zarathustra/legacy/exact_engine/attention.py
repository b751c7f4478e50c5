"""Deterministic attention, computed a few queries at a time so that the length × length matrix is never stored.

The block size does not affect the result, because each query's weights are independent of the other queries.
"""

import math
from typing import Final

from zarathustra.exact.grids import (
    Array,
    Namespace,
    count_bits,
    find_anchor,
    round_groups,
    round_in_place,
)
from zarathustra.exact.rows import compute_softmax

SHARE_BITS: Final = 26  # softmax weights sum to 1, so both they and the values can have this many bits
QUERIES: Final = 64  # queries per block
BLOCK: Final = 2**17  # attention weights per block (at least one head's QUERIES), to fit in the cache


def attend(xp: Namespace, query: Array, key: Array, value: Array, *, heads: int, is_causal: bool) -> Array:
    """Compute multi-head attention, shaped like `query`. Narrower keys and values are shared by several heads."""
    samples, length, width = query.shape
    size = width // heads
    bits = count_bits(size)
    queries = round_groups(xp, _split_heads(xp, query, size) * (1 / math.sqrt(size)), -2, bits - bits // 2)
    keys = xp.matrix_transpose(round_groups(xp, _split_heads(xp, key, size), -2, bits // 2))
    values = round_groups(xp, _split_heads(xp, value, size), -1, SHARE_BITS)
    groups = samples * key.shape[2] // size  # of heads that share keys and values
    queries = xp.reshape(queries, (groups, -1, size, length))

    mixed = xp.empty_like(queries)
    step = max(1, BLOCK // (key.shape[1] * min(length, QUERIES) * queries.shape[1]))
    for first in range(0, groups, step):
        some = slice(first, first + step)
        for start in range(0, length, QUERIES):
            now = slice(start, min(start + QUERIES, length))
            seen = now.stop if is_causal else key.shape[1]
            weights = xp.matmul(keys[some, None, :seen], queries[some, :, :, now])  # a column for each query
            if is_causal:
                weights[..., start:, :] += _build_causal_mask(xp, now.stop - start, query)
            shares = round_in_place(compute_softmax(xp, weights, 2, terms=key.shape[1]), find_anchor(SHARE_BITS))
            mixed[some, :, :, now] = xp.matmul(values[some, None, :, :seen], shares)
    return xp.permute_dims(xp.reshape(mixed, (samples, width, length)), (0, 2, 1))


def _split_heads(xp: Namespace, x: Array, size: int) -> Array:
    """Reshape (samples, length, width) into (samples · heads, head size, length)."""
    return xp.reshape(xp.permute_dims(x, (0, 2, 1)), (-1, size, x.shape[1]))


def _build_causal_mask(xp: Namespace, length: int, like: Array) -> Array:
    """Return the additive causal mask for the newest `length` keys."""
    positions = xp.arange(length, device=like.device)
    return xp.where(positions[:, None] > positions, -math.inf, 0.0)
