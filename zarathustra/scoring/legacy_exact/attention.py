"""Attention of sequences, a few queries at one time: its weights, length × length, are never held as a whole.

Whatever is computed at one time, the bits are the same: a query's weights depend on no other query.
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
from zarathustra.exact.rows import compute_shares

SHARE_BITS: Final = 26  # shares add up to 1, so that they and the values they weigh can both have these
QUERIES: Final = 64  # at one time
BLOCK: Final = 2**17  # weights at one time, or those of so many queries in one head: they stay in the cache


def attend(xp: Namespace, query: Array, key: Array, value: Array, *, heads: int, is_causal: bool) -> Array:
    """Return samples × length × width, as `query` is. Where key and value are narrower, several heads share theirs."""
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
                weights[..., start:, :] += _hide_future(xp, now.stop - start, query)
            shares = round_in_place(compute_shares(xp, weights, 2, terms=key.shape[1]), find_anchor(SHARE_BITS))
            mixed[some, :, :, now] = xp.matmul(values[some, None, :, :seen], shares)
    return xp.permute_dims(xp.reshape(mixed, (samples, width, length)), (0, 2, 1))


def _split_heads(xp: Namespace, x: Array, size: int) -> Array:
    """Return the heads of all samples, one after the other, each with its features first."""
    return xp.reshape(xp.permute_dims(x, (0, 2, 1)), (-1, size, x.shape[1]))


def _hide_future(xp: Namespace, length: int, like: Array) -> Array:
    """Return what to add to the weights of the newest keys, so that no query sees a later one."""
    positions = xp.arange(length, device=like.device)
    return xp.where(positions[:, None] > positions, -math.inf, 0.0)
