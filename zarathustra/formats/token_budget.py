"""`Budget`: the tokens that a round of a language model's test may use, and the work that they cost on a decoder."""

from typing import Final, NamedTuple

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.cached_graph import CachedGraph, derive_cached_graph
from zarathustra.formats.cached_graph_prices import price_graph
from zarathustra.formats.decoder.config import DecoderConfig
from zarathustra.formats.decoder.work import (
    TokenPrices,
    compute_logits_work,
    compute_new_token_work,
    compute_step_work,
    compute_token_work,
)
from zarathustra.formats.language_model import PinnedModel

# The constants by which an evaluator declares `Budget.tokens` and `Budget.length`.
ROUND_TOKENS: Final = "ZARATHUSTRA_ROUND_TOKENS"
TEXT_TOKENS: Final = "ZARATHUSTRA_TEXT_TOKENS"
CACHE_BYTES: Final = 2**29  # of a worker, for keys and values
CALLED_ROWS: Final = 512  # a decoder reads at least this many tokens in each pass over its weights


class Budget(NamedTuple):
    """The limits of one round, or what it has used of them."""

    batch: int = 0  # texts in one pass
    passes: int = 0  # through the model; generating takes one for each new token of a batch
    tokens: int = 0  # of all texts, with the longest answers that were allowed
    length: int = 0  # tokens of one text, with its answer


def count_cached_tokens(config: DecoderConfig) -> int:
    """Return how many tokens' keys and values a worker holds at once."""
    return CACHE_BYTES // (4 * 2 * config.layers * config.key_width)


def compute_round_work(config: DecoderConfig, rank: int, budget: Budget) -> int:
    """Return the most work that a round within this budget takes, for any adapter up to this rank."""
    prices = TokenPrices(
        read_token=compute_token_work(config, rank, budget.length) + compute_logits_work(config),
        new_token=compute_new_token_work(config, rank, budget.length),
        step=compute_step_work(config, rank),
        cached_tokens=count_cached_tokens(config),
        rows=CALLED_ROWS,
    )
    return _compute_work(prices, budget)


def compute_graph_work(graph: CachedGraph, budget: Budget) -> int:
    """Return the most work that a round within this budget takes on a traced model with a cache."""
    setup = sum(node.work + node.batch_work for node in graph.setup.nodes)
    return setup + _compute_work(price_graph(graph, budget.length), budget)


def _compute_work(prices: TokenPrices, budget: Budget) -> int:
    new_tokens = min(budget.tokens, budget.passes * budget.batch)
    texts_in_cache = max(1, prices.cached_tokens // budget.length)
    parts = -(-budget.batch // min(texts_in_cache, prices.rows))  # a larger batch is generated in parts
    passes = budget.passes * parts + budget.tokens // prices.rows
    return new_tokens * prices.new_token + (budget.tokens - new_tokens) * prices.read_token + passes * prices.step


def validate_token_budget(model: PinnedModel, budget: Budget, rounds: int) -> None:
    """Raise Invalid if the base cannot take texts of this length, or the rounds exceed the architecture's work."""
    model.config.validate_length(budget.length)
    if budget.length > (limit := count_cached_tokens(model.config)):
        why = f"operators hold texts of at most {limit:,} tokens for this base, not {budget.length:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    if (work := rounds * compute_round_work(model.config, model.rank, budget)) > model.max_work:
        why = "the rounds' tokens need more work than the architecture's max_work"
        raise Invalid(Reason.TOO_EXPENSIVE, why, count=work, limit=model.max_work)


def validate_graph_budget(architecture: Architecture, budget: Budget, rounds: int, *, sent: int) -> None:
    """Raise Invalid unless a traced model allows a cache, and can run these rounds. Each gets `sent` bytes of data."""
    graph, price = derive_cached_graph(architecture), architecture.price
    if budget.length > graph.max_length:
        why = f"the graph takes texts of at most {graph.max_length:,} tokens, not {budget.length:,}"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    if (work := rounds * (compute_graph_work(graph, budget) + sent * price.sent)) > price.max_work:
        raise Invalid(Reason.TOO_EXPENSIVE, "too much work in the scoring job", count=work, limit=price.max_work)
