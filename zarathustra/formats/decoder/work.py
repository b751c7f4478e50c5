"""The work that a decoder's tokens cost, in the FLOP equivalents of `ops.float32_prices`. Fees follow from it.

The estimates hold for any entry, and assume that texts share no prefix.
"""

from typing import Final, NamedTuple

from zarathustra.formats.decoder.adapter import count_adapter_weights
from zarathustra.formats.decoder.config import DecoderConfig
from zarathustra.formats.ops.float32_prices import CALL, ELEMENT, FUNCTION

MIN_RANK: Final = 32  # a smaller rank takes as long, because the kernels compute this many outputs together
STREAMED_WEIGHT: Final = 12  # to read a weight from memory, which a step does however few texts it has
STREAMED_CACHE: Final = 24  # to read a float of the cache, which each text of a step has for itself
CACHED_ATTENTION: Final = 2  # for a multiply-add of attention, where many rows read the same keys
LAYER_CALLS: Final = 32  # to bind a layer's kernels again, because a text has ended, and to call them
STEP_CALLS: Final = 40  # to prepare a pass and read its result


class TokenPrices(NamedTuple):
    """What a model's tokens cost in texts of some length, and how many of them a pass takes."""

    read_token: int  # with its logits
    new_token: int
    step: int
    cached_tokens: int
    rows: int


def compute_token_work(config: DecoderConfig, rank: int, length: int) -> int:
    """Return the work to read one token of a text of up to `length` tokens, without its logits."""
    products = config.layer_weights + count_adapter_weights(config, max(rank, MIN_RANK))
    elements = config.layers * sum(outputs for outputs, _ in config.projections.values())
    # On average, a token attends to half of its text.
    attention = config.layers * length * (CACHED_ATTENTION * config.query_width + FUNCTION * config.heads)
    return products + ELEMENT * elements + attention


def compute_logits_work(config: DecoderConfig) -> int:
    """Return the work for the logits of one token, and for its loss or the choice of the next token."""
    return config.vocabulary * (config.hidden_size + ELEMENT + FUNCTION)


def compute_new_token_work(config: DecoderConfig, rank: int, length: int) -> int:
    """Return the work to generate one token of a text of up to `length` tokens, apart from `compute_step_work`."""
    cache = STREAMED_CACHE * config.layers * length * 2 * config.key_width
    return compute_token_work(config, rank, length) + compute_logits_work(config) + cache


def compute_step_work(config: DecoderConfig, rank: int) -> int:
    """Return the fixed work of one pass over the weights.

    Each call of the decoder makes at least one. Generation makes one for each new token of a batch's longest answer.
    """
    weights = config.layer_weights + config.vocabulary * config.hidden_size
    adapter_weights = 2 * count_adapter_weights(config, max(rank, MIN_RANK))  # they have 32 bits
    return STREAMED_WEIGHT * (weights + adapter_weights) + CALL * (STEP_CALLS + LAYER_CALLS * config.layers)
