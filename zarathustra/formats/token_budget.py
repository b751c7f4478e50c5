"""`Budget`: the tokens that a round of a language model's test may use, and the work that they cost on a decoder."""

from typing import Final, NamedTuple

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.config import DecoderConfig
from zarathustra.formats.decoder.work import (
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
    new_tokens = min(budget.tokens, budget.passes * budget.batch)
    generating = new_tokens * compute_new_token_work(config, rank, budget.length)
    token_work = compute_token_work(config, rank, budget.length) + compute_logits_work(config)
    reading = (budget.tokens - new_tokens) * token_work
    texts_in_cache = max(1, count_cached_tokens(config) // budget.length)
    parts = -(-budget.batch // texts_in_cache)  # a batch that exceeds the cache is generated in parts
    passes = budget.passes * parts + budget.tokens // CALLED_ROWS
    return generating + reading + passes * compute_step_work(config, rank)


def validate_token_budget(model: PinnedModel, budget: Budget, rounds: int) -> None:
    """Raise Invalid if the base cannot take texts of this length, or the rounds exceed the architecture's work."""
    model.config.validate_length(budget.length)
    if budget.length > (limit := count_cached_tokens(model.config)):
        why = f"operators hold texts of at most {limit:,} tokens for this base, not {budget.length:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    if (work := rounds * compute_round_work(model.config, model.rank, budget)) > model.max_work:
        why = "the rounds' tokens need more work than the architecture's max_work"
        raise Invalid(Reason.TOO_EXPENSIVE, why, count=work, limit=model.max_work)
