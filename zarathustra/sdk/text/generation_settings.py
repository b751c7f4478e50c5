"""Compares what a buyer's `generate` would do with the plain greedy generation that operators run."""

from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

# The settings that change a completion even with `do_sample=False`, and the values with which they do not.
NEUTRAL_SETTINGS: Final[dict[str, object]] = {
    "num_beams": 1,
    "repetition_penalty": 1,
    "no_repeat_ngram_size": 0,
    "min_length": 0,
    "min_new_tokens": 0,
    **dict.fromkeys(("bad_words_ids", "suppress_tokens", "begin_suppress_tokens", "sequence_bias", "stop_strings")),
    **dict.fromkeys(("forced_bos_token_id", "forced_eos_token_id")),
}


def find_stop_tokens(model: Any, tokenizer: Any) -> list[int]:
    """Return the tokens at which `generate` stops, first the one that TRL appends. Raises Invalid if it would not."""
    setting = model.generation_config.eos_token_id
    stop_tokens = setting if isinstance(setting, list | tuple) else [setting]
    if tokenizer.eos_token_id is None or tokenizer.eos_token_id not in stop_tokens:
        raise Invalid(
            Reason.BAD_ARGUMENT,
            f"the tokenizer ends a text with token {tokenizer.eos_token_id}, but the model's `generate` stops at "
            f"{setting}. Pass the model's own tokenizer, or set `model.generation_config.eos_token_id`",
        )
    return list(dict.fromkeys([tokenizer.eos_token_id, *stop_tokens]))


def check_decoding(model: Any) -> list[str]:
    config = model.generation_config
    changed = [name for name, neutral in NEUTRAL_SETTINGS.items() if getattr(config, name, None) not in (None, neutral)]
    if not changed:
        return []
    return [
        f"The model's generation_config sets {', '.join(changed)}, but operators always take the likeliest token. To "
        "get their score from `generate`, turn that off."
    ]
