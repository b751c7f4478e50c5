"""Samples the rows of the owner's `tasks(rng, n)`, and checks that they make a fair test."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import numpy as np

from zarathustra.authoring.text.runtime import _Tokenizer
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

SAMPLED_TASKS: Final = 1000
MEMORIZED_TASKS: Final = 4 * SAMPLED_TASKS  # a few minutes of fine-tuning
MAX_MEMORIZED_SHARE: Final = 0.5  # about 5,800 equally likely prompts reach it
FIXED_PROMPTS: Final = "FIXED_PROMPTS"  # the owner's statement that a model should learn just these prompts


def sample_rows(names: Mapping[str, Any], rng: np.random.Generator) -> list[dict[str, Any]]:
    """Return rows from the file with these globals. Raises Invalid if one is malformed."""
    if not callable(names.get("tasks")):
        raise Invalid(Reason.BAD_EVALUATOR, "with `tokenizer`, the file must define a function tasks(rng, n)")
    rows = list(names["tasks"](rng, SAMPLED_TASKS))
    for row in rows or [None]:
        if problem := _find_problem(row, has_reward="reward" in names):
            why = f"tasks(rng, n) must return dicts with the strings 'prompt' and 'answer', but {problem}"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}; found {repr(row)[:80]}")
    return rows


def _find_problem(row: object, *, has_reward: bool) -> str:
    if not isinstance(row, Mapping):
        return "a row is no dict"
    for key in ("prompt", "answer", *(["completion"] if has_reward and "completion" in row else [])):
        if key not in row:
            return f"a row has no {key!r}"
        if not isinstance(value := row[key], str):
            return f"{key!r} {_describe_type(key, value)}"
    return "" if row["prompt"] else "a prompt is empty"


def _describe_type(key: str, value: object) -> str:
    if isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        return "is a list: write a chat's messages out as the text of its template"
    if key == "answer" and isinstance(value, list | tuple | set):
        return "has several values: give one, and accept the others in a function `reward`, from a further column"
    return f"has the type {type(value).__name__}"


def require_new_prompts(names: Mapping[str, Any], rng: np.random.Generator, prompts: Sequence[str]) -> None:
    """Raise Invalid if a model that only memorizes a few thousand tasks would know most of these prompts."""
    if names.get(FIXED_PROMPTS):
        return
    memorized = {row["prompt"] for _ in range(MEMORIZED_TASKS // SAMPLED_TASKS) for row in sample_rows(names, rng)}
    if (share := sum(prompt in memorized for prompt in prompts) / len(prompts)) > MAX_MEMORIZED_SHARE:
        raise Invalid(
            Reason.BAD_EVALUATOR,
            f"{share:.0%} of new prompts are among {len(memorized):,} that were drawn before, so you would pay a model "
            "for memorizing their answers. Generate more kinds of prompts. If a model should learn just these, as for "
            f"a list of facts, set {FIXED_PROMPTS} = True in your file",
        )


def check_joined_tokens(prompts: Sequence[str], completions: Sequence[str], tokenizer: _Tokenizer) -> list[str]:
    """Warn if fine-tuning would teach other tokens than the test's."""
    for prompt, completion in zip(prompts, completions, strict=True):
        if tokenizer.encode(prompt + completion) != tokenizer.encode(prompt) + tokenizer.encode(completion):
            return [
                f"The prompt {prompt[-30:]!r} and its answer {completion[:30]!r} share a token when they are joined, "
                "so SFTTrainer teaches other tokens than the test expects. End the prompt with punctuation, and put "
                "any space at the start of the answer."
            ]
    return []
