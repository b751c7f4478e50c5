"""Compares what a buyer's `generate` would do with the plain greedy generation that operators run."""

import re
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason

# Settings that do not change a completion with `do_sample=False` and `max_new_tokens`. Any other one may.
HARMLESS_SETTINGS: Final = re.compile(
    r"^(_|output_|return_|top_|max_(length|new_tokens)$)|cache|compile|assistant|_token_id$|_cutoff$|_version$|"
    r"^(do_sample|temperature|min_p|typical_p|length_penalty|early_stopping|renormalize_logits|low_memory)$"
)
FORCED_TOKENS: Final = ("forced_bos_token_id", "forced_eos_token_id")
FACTORS: Final = re.compile(r"repetition_penalty$|^num_|^guidance_scale$")  # 1 turns these off, and 0 all others


def find_stop_tokens(config: Any, tokenizer: Any) -> list[int]:
    """Return the tokens at which `generate` stops, first the one that TRL appends. Raises Invalid if it would not."""
    setting = config.eos_token_id
    stop_tokens = setting if isinstance(setting, list | tuple) else [setting]
    if tokenizer.eos_token_id is None or tokenizer.eos_token_id not in stop_tokens:
        raise Invalid(
            Reason.BAD_ARGUMENT,
            f"the tokenizer ends a text with token {tokenizer.eos_token_id}, but the model's `generate` stops at "
            f"{setting}. Pass the model's own tokenizer, or set `model.generation_config.eos_token_id`",
        )
    return list(dict.fromkeys([tokenizer.eos_token_id, *stop_tokens]))


def check_decoding(config: Any) -> list[Finding]:
    """Warn of the settings in which a model's generation_config differs from a default one, if they matter."""
    default = type(config)().to_dict()
    changed = [
        name
        for name, value in config.to_dict().items()
        if value != default.get(name, value) and _changes_completions(name, value)
    ]
    if not changed:
        return []
    why = f"The model's generation_config sets {', '.join(changed)}, but operators always take the likeliest token."
    return [Finding(Rule.OTHER_DECODING, why, "To get their score from `generate`, turn that off.")]


def _changes_completions(name: str, value: object) -> bool:
    if name in FORCED_TOKENS:
        return value is not None
    is_off = value in (None, 1) if FACTORS.search(name) else not value
    return not is_off and not HARMLESS_SETTINGS.search(name)
