"""Samples the rows of the owner's `tasks(rng, n)`, and checks that they make a fair test."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.scoring.language.rounds import Task
from zarathustra.scoring.language.text import Row, TextCodec

SAMPLED_TASKS: Final = 1000
MEMORIZED_TASKS: Final = 4 * SAMPLED_TASKS  # a few minutes of fine-tuning
MAX_MEMORIZED_SHARE: Final = 0.5  # about 5,800 equally likely prompts reach it
FIXED_PROMPTS: Final = "FIXED_PROMPTS"  # the owner's statement that a model should learn just these prompts


def sample_rows(names: Mapping[str, Any], rng: np.random.Generator, *, is_exact: bool) -> list[Row]:
    """Return rows from the file with these globals. Raises Invalid if one is malformed."""
    if not callable(names.get("tasks")):
        why = "a language model's file must define a function tasks(rng, n), or evaluate(model, rng)"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    rows = list(names["tasks"](rng, SAMPLED_TASKS))
    for row in rows or [None]:
        if problem := _find_problem(row, is_exact=is_exact):
            columns = "a 'prompt' and the string 'answer'" if is_exact else "a 'prompt'"
            why = f"tasks(rng, n) must return dicts with {columns}, but {problem}"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}; found {repr(row)[:80]}")
    return rows


def _find_problem(row: object, *, is_exact: bool) -> str:
    if not isinstance(row, Mapping):
        return "a row is no dict"
    for key in ("prompt", "answer") if is_exact else ("prompt",):
        if key not in row:
            return f"a row has no {key!r}. To score the loss on such rows, call `model.loss` in evaluate(model, rng)"
    for key in ("prompt", "completion"):
        if not isinstance(row.get(key, ""), str | list):
            return f"{key!r} has the type {type(row[key]).__name__}, and is neither a string nor a list of messages"
    if is_exact and isinstance(row["answer"], list | tuple | set):
        return "'answer' has several values: give one, and accept the others in a function `reward`"
    if is_exact and not isinstance(row["answer"], str):
        return f"'answer' has the type {type(row['answer']).__name__}"
    return "" if row["prompt"] else "a prompt is empty"


def require_new_prompts(names: Mapping[str, Any], rng: np.random.Generator, rows: Sequence[Row]) -> None:
    """Raise Invalid if a model that only memorizes a few thousand tasks would know most of these rows' prompts."""
    if names.get(FIXED_PROMPTS):
        return
    samples = (sample_rows(names, rng, is_exact=False) for _ in range(MEMORIZED_TASKS // SAMPLED_TASKS))
    memorized = {repr(row["prompt"]) for sample in samples for row in sample}
    if (share := sum(repr(row["prompt"]) in memorized for row in rows) / len(rows)) > MAX_MEMORIZED_SHARE:
        raise Invalid(
            Reason.BAD_EVALUATOR,
            f"{share:.0%} of new prompts are among {len(memorized):,} that were drawn before, so you would pay a model "
            "for memorizing their answers. Generate more kinds of prompts. If a model should learn just these, as for "
            f"a list of facts, set {FIXED_PROMPTS} = True in your file",
        )


def check_joined_tokens(tasks: Sequence[Task], codec: TextCodec) -> Iterator[Finding]:
    """Warn if fine-tuning would teach other tokens than the test's."""
    for row, prompt, completion, answer in tasks:
        if completion and codec.encode_prompt(row["prompt"], row, continuation=completion) != prompt + answer:
            yield Finding(
                Rule.JOINED_TOKENS,
                f"The prompt {codec.decode(prompt)[-30:]!r} and its answer {completion[:30]!r} share a token when they "
                "are joined, so SFTTrainer teaches other tokens than the test expects.",
                "End the prompt with punctuation, and put any space at the start of the answer.",
            )
            return
