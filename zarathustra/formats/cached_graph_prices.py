"""The work that the tokens of a traced model with a cache cost, in the units of `decoder.work`."""

from typing import Final

from zarathustra.formats.cached_graph import CachedGraph, Stage
from zarathustra.formats.decoder.work import CACHED_ATTENTION, LAYER_CALLS, STEP_CALLS, STREAMED_CACHE, TokenPrices
from zarathustra.formats.ops.float32_prices import CALL, ELEMENT, FUNCTION, LANES, ROW

BINDING_CALLS: Final = 4  # to bind a node's result or input again in the float32 engine, because a text has ended
EXCHANGES: Final = 3  # copies of a value that enters or leaves a stage of a traced model


def price_graph(graph: CachedGraph, length: int) -> TokenPrices:
    """Return the prices of a traced model with a cache, for texts of up to `length` tokens."""
    token = sum(map(_compute_stage_work, graph.stages)) + graph.vocabulary * (ELEMENT + FUNCTION)
    streamed = 0
    for attention in graph.attentions:
        heads = attention.query_width // attention.head_size
        padded_size = attention.head_size + -attention.head_size % LANES
        token += heads * (length * (CACHED_ATTENTION * padded_size + FUNCTION) + 8 * ROW)
        token += EXCHANGES * ELEMENT * 2 * (attention.query_width + attention.key_width)
        streamed += STREAMED_CACHE * length * 2 * attention.key_width
    nodes = [node for stage in graph.stages for node in stage.nodes]
    binding = BINDING_CALLS * sum(1 + len(node.sources) for node in nodes)
    tables = len(graph.body_tables) + len(graph.head_tables)
    calls = STEP_CALLS + LAYER_CALLS * len(graph.attentions) + EXCHANGES * tables + binding
    step = sum(node.batch_work for node in nodes) + CALL * calls
    return TokenPrices(token, token + streamed, step, graph.cached_tokens, graph.max_rows)


def _compute_stage_work(stage: Stage) -> int:
    return sum(node.work for node in stage.nodes) + EXCHANGES * ELEMENT * stage.exchanged_elements
