"""Prepares a language model and a file of tasks for the ordinary creation of a continuous project."""

import ast
import inspect
import tomllib
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from numbers import Integral
from pathlib import Path
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.text_tasks import TEXT_TEST
from zarathustra.sdk.continuous.creation import create_project
from zarathustra.sdk.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.sdk.continuous.model_source import read_own_file
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.sdk.continuous.packing.installed import importing_beside
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import TERMS, require_empty
from zarathustra.sdk.text import runtime, sizing
from zarathustra.sdk.text.generation_settings import check_decoding, find_stop_tokens
from zarathustra.sdk.text.runtime import _Task, _TextTest, _Tokenizer
from zarathustra.sdk.text.tokenizer import require_same_tokens, tabulate
from zarathustra.sdk.text.verifier import find_reward, validate_reward

SAMPLED_TASKS: Final = 1000
TRACED_PROMPTS: Final = 5  # in the rounds that show how the model is called
COMPARED_PROMPTS: Final = 64  # in those that choose a successor's baseline
MIN_DISTINCT_SHARE: Final = 0.9  # of the sampled prompts; with fewer, there are only some thousand in all
NOTES_ON_CALLS: Final = ("limits", "divergence")  # the owner of a text test does not call the model
DIVIDER: Final = "# --- Added by Zarathustra: the tokenizer, and greedy generation. ---"
ENDING: Final = """

{name} = _TextTest({settings})


def generate(rng, n, data):
    return {name}.generate(rng, n, data)


def evaluate(model, rng, data):
    return {name}.evaluate(model, rng, data)
"""


@dataclass(frozen=True)
class TextTask:
    """The owner's file with `tasks(rng, n)`, and how to turn its prompts into completions."""

    path: Path
    tokenizer: Any
    max_new_tokens: int | None


def select_logits(model: Any, ids: Tensor, places: Tensor) -> Tensor:
    """Return the logits at some places of each text. Only those pass the last layer, which is the most expensive."""
    is_selected = torch.arange(ids.shape[1]) == places[..., None]
    head = model.get_output_embeddings()
    with head.register_forward_pre_hook(lambda _, inputs: is_selected.to(inputs[0].dtype) @ inputs[0]):
        logits: Tensor = model(ids, use_cache=False).logits
    return logits


async def create_text_project(
    folder: Path,
    model: Any,
    task: TextTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Like `create_project`, for a causal language model that is scored on the answers that it writes."""
    require_empty(folder)
    file = read_own_file(task.path)
    _validate_arguments(model, file, task, options)
    options.progress("trying the tasks")
    tables, vocabulary = tabulate(task.tokenizer), len(model.get_output_embeddings().weight)
    with nullcontext() if options.packages is None else importing_beside(file.path):
        test, wanted, warnings = file.run_seeded(
            bytes(16), lambda names, rng: _try_tasks(names, rng, model, task, tables)
        )
    test = sizing.with_prompts(test, TRACED_PROMPTS if options.after is None else COMPARED_PROMPTS, vocabulary)

    def fit_evaluator(traced: OwnFile, architecture: Architecture) -> OwnFile:
        nonlocal test
        test = sizing.fit_prompts(test, architecture, vocabulary, wanted)
        return write_test(replace(traced, source=file.source), test)

    options = replace(
        options,
        metric=options.metric or ("accuracy" if test.reward is None else "score"),
        higher_is_better=True,
        best=1 if options.best is None else options.best,
        call=select_logits,
        data=tables,
        fit_evaluator=fit_evaluator,
    )
    evaluator = write_test(file, test)
    draft = await create_project(folder, model, None, evaluator, options, network, connect)
    notes = _describe(test, tomllib.loads((folder / TERMS).read_text(encoding="utf-8"))["rounds"])
    notes |= {topic: note for topic, note in draft.notes.items() if topic not in NOTES_ON_CALLS}
    notes["training"] = "contributors get rows of text from `zarathustra.generate_tasks`"
    return replace(draft, notes=notes, warnings=[*warnings, *draft.warnings])


def write_test(file: OwnFile, test: _TextTest) -> OwnFile:
    """Return the owner's file, followed by the code that generates and scores completions."""
    library = inspect.getsource(runtime).split('"""', 2)[2]
    functions = {"tasks": "tasks", "reward": "None" if test.reward is None else "reward"}
    settings = ", ".join(f"{name}={functions.get(name, value)}" for name, value in test._asdict().items())
    source = f"{file.source.rstrip()}\n\n\n{DIVIDER}{library}{ENDING.format(name=TEXT_TEST, settings=settings)}"
    return replace(file, source=source, settings={"CALLS": sizing.count_calls(test), "SAMPLES": test.texts_in_call})


def _validate_arguments(model: Any, file: OwnFile, task: TextTask, options: ContinuousOptions) -> None:
    is_causal = hasattr(model, "generate") and not getattr(getattr(model, "config", None), "is_encoder_decoder", True)
    defined = {node.name for node in file.tree.body if isinstance(node, ast.FunctionDef)}
    rules = (
        (not is_causal, "`tokenizer` needs a causal language model of transformers or peft, such as GPT-2, and not T5"),
        (
            not isinstance(task.max_new_tokens, Integral) or task.max_new_tokens < 1,
            "`tokenizer` needs `max_new_tokens` (--max-new-tokens), the length of the longest completion",
        ),
        (options.goal is None and options.after is None, "`tokenizer` needs a `goal` between 0 and 1, such as 0.9"),
        (options.higher_is_better is False, "with `tokenizer`, a higher score is always better"),
        (options.call is not None, "`tokenizer` takes no `call`, because it decides itself how to call the model"),
        (options.data is not None, "`tokenizer` takes no `data`: name the files that your tasks need in `packages`"),
        (
            bool(defined & {"evaluate", "generate"}),
            f"with `tokenizer`, {file.path.name} defines tasks(rng, n), and no function named evaluate or generate",
        ),
    )
    for is_broken, why in rules:
        if is_broken:
            raise Invalid(Reason.BAD_ARGUMENT, why)


def _try_tasks(
    names: Mapping[str, Any], rng: np.random.Generator, model: Any, task: TextTask, tables: Mapping[str, Any]
) -> tuple[_TextTest, int | None, list[str]]:
    """Return the test of the owner's file, still without a size, the file's PROMPTS, and warnings."""
    rows, tokenizer, reward = _sample_rows(names, rng), _Tokenizer(tables), find_reward(names)
    require_same_tokens(tokenizer, task.tokenizer, rows)
    tasks = [
        _Task(row, tokenizer.start + tokenizer.encode(row["prompt"]), tokenizer.encode(row["answer"])) for row in rows
    ]
    max_new_tokens = int(task.max_new_tokens or 0)
    width, places = sizing.choose_shape(tasks, max_new_tokens, has_reward=reward is not None)
    stop_tokens = find_stop_tokens(model, task.tokenizer)
    test = _TextTest(names["tasks"], reward, 0, 0, width, places, max_new_tokens, stop_tokens)
    if reward is not None:
        validate_reward(test, tasks)
    elif any(set(one.answer) & set(stop_tokens) for one in tasks):
        raise Invalid(
            Reason.BAD_EVALUATOR, "an answer has the token that ends a text: remove it, because it is implied"
        )
    wanted = names.get("PROMPTS")
    return (
        test,
        int(wanted) if isinstance(wanted, Integral) else None,
        [*check_decoding(model), *_check(tasks, tokenizer)],
    )


def _sample_rows(names: Mapping[str, Any], rng: np.random.Generator) -> list[dict[str, Any]]:
    if not callable(names.get("tasks")):
        raise Invalid(Reason.BAD_EVALUATOR, "with `tokenizer`, the file must define a function tasks(rng, n)")
    rows = list(names["tasks"](rng, SAMPLED_TASKS))
    for row in rows or [None]:
        if problem := _find_problem(row):
            why = f"tasks(rng, n) must return dicts with the strings 'prompt' and 'answer', but {problem}"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}; found {repr(row)[:80]}")
    return rows


def _find_problem(row: object) -> str:
    if not isinstance(row, Mapping):
        return "a row is no dict"
    for key in ("prompt", "answer"):
        if key not in row:
            return f"a row has no {key!r}"
        if isinstance(row[key], list):
            return f"{key!r} is a list: write a chat's messages out as the text of its template"
        if not isinstance(row[key], str):
            return f"{key!r} has the type {type(row[key]).__name__}"
    return "" if row["prompt"] else "a prompt is empty"


def _check(tasks: Sequence[_Task], tokenizer: _Tokenizer) -> list[str]:
    """Warn of tasks that a model could memorize, or for which fine-tuning would teach other tokens than the test's."""
    warnings = []
    if (distinct := len({task.row["prompt"] for task in tasks})) < MIN_DISTINCT_SHARE * len(tasks):
        warnings.append(
            f"Only {distinct:,} of {len(tasks):,} sampled prompts differ, so a model may memorize their answers "
            "instead of learning the task. Generate more kinds of prompts."
        )
    for task in tasks:
        prompt, answer = task.row["prompt"], task.row["answer"]
        if tokenizer.start + tokenizer.encode(prompt + answer) != task.prompt + task.answer:
            return [
                *warnings,
                f"The prompt {prompt[-30:]!r} and its answer {answer[:30]!r} share a token when they are joined, so "
                "SFTTrainer teaches other tokens than the test expects. End the prompt with punctuation, and put any "
                "space at the start of the answer.",
            ]
    return warnings


def _describe(test: _TextTest, rounds: int) -> dict[str, str]:
    scored = "the share that greedy generation answers with exactly your answer's tokens"
    if test.reward is not None:
        scored = f"the mean `reward` of greedy completions of up to {test.max_new_tokens} tokens"
    return {
        "text": f"a round has {test.prompts:,} prompts, in texts of up to {test.width} tokens; the score is {scored}",
        "provable gain": f"{sizing.describe_provable_gain(test.prompts, rounds)}. {sizing.PROMPTS_ADVICE}",
    }
