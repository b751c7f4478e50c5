"""The rows of a competition on chats, and the work that their losses cost.

With `max_length`, an `architecture/6` is a function of two inputs of that length: a chat's token ids, padded at the
end, and a mask of the tokens whose loss counts. Its one output is their mean cross entropy in nats. An `evaluator/11`
scores that with the metric `mean`, and weights each row by its number of counted tokens.
"""

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.work import compute_logits_work, compute_step_work, compute_token_work
from zarathustra.formats.language_model import MASK, PinnedModel
from zarathustra.formats.token_budget import CALLED_ROWS, count_cached_tokens

ADAPTER: Final = "adapter"  # the only tensor of a parsed model: the bytes of its packed adapter


def find_max_length(model: PinnedModel) -> int:
    """Return the most tokens that a chat can have on this base."""
    return min(model.config.max_length, count_cached_tokens(model.config))


def compute_chat_work(model: PinnedModel, mask: NDArray[Any]) -> int:
    """Return the most work that one chat takes, for any adapter. Tokens after the last counted one cost nothing."""
    counted, config = np.flatnonzero(mask), model.config
    length = int(counted[-1]) + 1
    passes = length * compute_step_work(config, model.rank) // CALLED_ROWS
    return length * compute_token_work(config, model.rank, length) + len(counted) * compute_logits_work(config) + passes


def validate_chats(model: PinnedModel, tensors: Mapping[str, NDArray[Any]]) -> None:
    """Raise Invalid unless every chat has a loss, and all of them fit the architecture's `max_work`."""
    if model.max_length > (limit := find_max_length(model)):
        raise Invalid(Reason.TOO_EXPENSIVE, f"a chat can have at most {limit:,} tokens on this base")
    masks = tensors[MASK]
    if masks[:, 0].any() or not masks.any(axis=1).all():
        raise Invalid(Reason.BAD_DATA, f"each row of {MASK} must count some token, and never the first")
    if (work := sum(compute_chat_work(model, mask) for mask in masks)) > model.max_work:
        why = "the chats need more work than the architecture's max_work"
        raise Invalid(Reason.TOO_EXPENSIVE, why, count=work, limit=model.max_work)
