"""`TrialRun`: the owner's file for a language model, once it has been run and checked without the model."""

import ast
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from numbers import Integral
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.language.generation_settings import check_decoding, find_stop_tokens
from zarathustra.authoring.language.tasks import check_joined_tokens, require_new_prompts, sample_rows
from zarathustra.authoring.language.tokenizer import describe_tokenizer, require_fast_tokenizer, require_same_prompts
from zarathustra.authoring.language.verifier import check_reward, fit_answer_format, read_reward_range
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.reasons import Reason
from zarathustra.scoring.language.rounds import LanguageTest, Task
from zarathustra.scoring.language.text import TextCodec

COMPARED_TASKS: Final = 100  # whose tokens must equal those of transformers
MAX_NEW_TOKENS: Final = 32_768


@dataclass(frozen=True)
class TextTask:
    """The owner's file with `tasks` or `evaluate`, and how to turn its prompts into completions."""

    path: Path
    tokenizer: Any = None  # a pinned base has its own
    max_new_tokens: int | None = None
    rank: int | None = None  # the highest that an adapter on a pinned base may have


@dataclass(frozen=True)
class TrialRun:
    """A test without a size, on the file's globals. `tasks` are a sample, unless the file has its own `evaluate`."""

    file: OwnFile
    codec: TextCodec
    test: LanguageTest
    tasks: Sequence[Task] = ()
    findings: Sequence[Finding] = field(default_factory=list)


def validate_arguments(file: OwnFile, task: TextTask, options: ContinuousOptions) -> None:
    """Raise Invalid for the mistakes that show without running anything."""
    evaluate, limit = file.find_function("evaluate"), task.max_new_tokens
    writes = not evaluate or any(
        isinstance(node, ast.Attribute) and node.attr == "generate" for node in ast.walk(file.tree)
    )
    rules = (
        (
            (writes or limit is not None) and not (isinstance(limit, Integral) and 1 <= limit <= MAX_NEW_TOKENS),
            "a language model needs `max_new_tokens` (--max-new-tokens), the length of the longest completion",
        ),
        (not evaluate and options.higher_is_better is False, "on tasks, a higher score is always better"),
        (options.call is not None, "a language model takes no `call`, because it has `generate` and `loss`"),
        (options.data is not None, "a language model takes no `data`: name the files that you need in `packages`"),
        (file.find_function("generate"), f"{file.path.name} must define tasks(rng, n) instead of generate(rng, n)"),
    )
    for is_broken, why in rules:
        if is_broken:
            raise Invalid(Reason.BAD_ARGUMENT, why)


def run_trial(file: OwnFile, task: TextTask, generation_config: Any, options: ContinuousOptions) -> TrialRun:
    """Run the owner's file, and check its tasks and its reward. Raises Invalid."""
    require_fast_tokenizer(task.tokenizer)
    codec = describe_tokenizer(task.tokenizer, find_stop_tokens(generation_config, task.tokenizer))

    def try_file(names: Mapping[str, Any], rng: np.random.Generator) -> TrialRun:
        test = LanguageTest(names, int(task.max_new_tokens or 1))
        if test.has_own_evaluate:
            return TrialRun(file, codec, test)
        test = replace(test, reward_range=read_reward_range(names, options.best))
        return _try_tasks(TrialRun(file, codec, test), rng, task.tokenizer)

    run: TrialRun = file.run_seeded(bytes(16), try_file)
    return replace(run, findings=[*check_decoding(generation_config), *run.findings])


def _try_tasks(run: TrialRun, rng: np.random.Generator, tokenizer: Any) -> TrialRun:
    test, codec, findings = run.test, run.codec, []
    rows = sample_rows(test.names, rng, is_exact=test.is_exact)
    if reward := test.reward:
        test = fit_answer_format(test, reward, rows, codec)
        findings = check_reward(test, reward, rows, codec)
    tasks = [test.encode(row, codec) for row in rows]
    require_same_prompts(codec, tokenizer, rows[:COMPARED_TASKS])
    if test.is_exact:
        _require_writable_answers(tasks, codec)
    require_new_prompts(test.names, rng, rows)
    return replace(run, test=test, tasks=tasks, findings=[*findings, *check_joined_tokens(tasks, codec)])


def _require_writable_answers(tasks: Sequence[Task], codec: TextCodec) -> None:
    for task in tasks:
        if set(task.answer) & set(codec.settings.stop_tokens):
            raise Invalid(Reason.BAD_EVALUATOR, "an answer has the token that ends a text: remove it, as it is implied")
        if (written := codec.decode(task.answer)) != task.completion:
            why = f"no model can write the answer {task.completion!r:.60}, whose tokens decode to {written!r:.60}"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}: change the answers, or compare them in a function `reward`")
