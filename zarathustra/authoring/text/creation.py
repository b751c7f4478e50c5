"""Prepares a language model and a file of tasks for the ordinary creation of a continuous project."""

import ast
import builtins
import inspect
import tomllib
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, replace
from numbers import Integral
from pathlib import Path
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor

from zarathustra.authoring.continuous.comparison import require_same_result
from zarathustra.authoring.continuous.creation import create_project
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.model_source import read_own_file
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.text import runtime, sizing
from zarathustra.authoring.text.generation_settings import check_decoding, find_stop_tokens
from zarathustra.authoring.text.runtime import _TextTest, _Tokenizer
from zarathustra.authoring.text.tasks import check_joined_tokens, require_new_prompts, sample_rows
from zarathustra.authoring.text.tokenizer import require_same_tokens, tabulate
from zarathustra.authoring.text.verifier import find_reward, fit_reward, validate_reward
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.causality import CausalityProof
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.text_tasks import TEXT_TEST
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import DATA, PYTHON_EVALUATOR, TERMS, require_empty
from zarathustra.sdk.projects.tokenizer_files import build_tokenizer_files

TRACED_PROMPTS: Final = 5  # in the rounds that show how the model is called
COMPARED_PROMPTS: Final = 64  # in those that choose a successor's baseline
COMPARED_TASKS: Final = 100  # of the original and the published file
TORCH_ROUNDS: Final = 4  # which operators must reproduce; the terms rest on all of their own rounds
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
    length = ids.shape[1]
    is_selected = torch.arange(length) == places[..., None]

    def select(_: object, inputs: tuple[Tensor, ...]) -> Tensor:
        hidden = inputs[0][:, -length:]  # prompt tuning puts virtual tokens first
        return is_selected.to(hidden.dtype) @ hidden

    with model.get_output_embeddings().register_forward_pre_hook(select):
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
        _require_same_tasks(file, test, _Tokenizer(tables))

    def fit_evaluator(traced: OwnFile, converted: ConvertedModule) -> OwnFile:
        nonlocal test
        architecture = parse_architecture(converted.architecture)
        if test.reward is None:
            options.progress("proving that the model cannot see its answers")
            tokens, places = (item.id for item in architecture.inputs)
            test = test._replace(is_causal=CausalityProof(converted, tokens).is_causal_at_places(places))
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
        torch_rounds=TORCH_ROUNDS,
        copy_check_rows=1,
        sample_name="prompts (PROMPTS in your file)",
    )
    evaluator = write_test(file, test)
    draft = await create_project(folder, model, None, evaluator, options, network, connect)
    published = (read_file(folder / name, max_bytes=MAX_PARAMETERS_BYTES) for name in (PYTHON_EVALUATOR, DATA))
    for name, content in build_tokenizer_files(*published).items():
        write_file(folder / name, content)
    notes = _describe(test, tomllib.loads((folder / TERMS).read_text(encoding="utf-8"))["rounds"])
    notes |= draft.notes
    del notes["limits"]  # the owner of a text test does not call the model
    notes["training"] = "contributors get your tokenizer, and rows of text from `zarathustra.generate_tasks`"
    return replace(draft, notes=notes, warnings=[*warnings, *draft.warnings])


def write_test(file: OwnFile, test: _TextTest) -> OwnFile:
    """Return the owner's file, followed by the code that generates and scores completions."""
    library = inspect.getsource(runtime).split('"""', 2)[2]
    functions = {"tasks": "tasks", "reward": "None" if test.reward is None else "reward"}
    settings = ", ".join(f"{name}={functions.get(name, repr(value))}" for name, value in test._asdict().items())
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
    _require_free_names(names)
    tokenizer, reward = _Tokenizer(tables), find_reward(names)
    rows, max_new_tokens = sample_rows(names, rng), int(task.max_new_tokens or 0)
    test = _TextTest(names["tasks"], reward, 0, 0, 0, 0, max_new_tokens, find_stop_tokens(model, task.tokenizer))
    if reward is not None:
        test = fit_reward(test, rows, tokenizer)
    prompts, completions = [row["prompt"] for row in rows], list(map(test.write_completion, rows))
    require_same_tokens(tokenizer, task.tokenizer, prompts, completions)
    tasks = [test.encode(row, tokenizer) for row in rows]
    width, places = sizing.choose_shape(tasks, max_new_tokens, has_reward=reward is not None)
    if reward is not None:
        validate_reward(test, rows, tokenizer)
    elif any(set(one.answer) & set(test.stop_tokens) for one in tasks):
        raise Invalid(
            Reason.BAD_EVALUATOR, "an answer has the token that ends a text: remove it, because it is implied"
        )
    require_new_prompts(names, rng, prompts)
    wanted = names.get("PROMPTS")
    return (
        test._replace(width=width, places=places),
        int(wanted) if isinstance(wanted, Integral) else None,
        [*check_decoding(model), *check_joined_tokens(prompts, completions, tokenizer)],
    )


def _require_free_names(names: Mapping[str, Any]) -> None:
    """Raise Invalid if the code that `write_test` adds shares a name with one of the owner's globals."""
    added = {name: value for name, value in vars(runtime).items() if not name.startswith("__")}
    added |= dict.fromkeys((TEXT_TEST, "generate", "evaluate"), write_test)
    used = {node.id for node in ast.walk(ast.parse(inspect.getsource(runtime))) if isinstance(node, ast.Name)}
    added |= {name: value for name, value in vars(builtins).items() if name in used}
    if taken := [name for name, value in added.items() if names.get(name, value) is not value]:
        raise Invalid(Reason.BAD_EVALUATOR, f"rename `{taken[0]}` in your file, because the published test needs it")


def _require_same_tasks(file: OwnFile, test: _TextTest, tokenizer: _Tokenizer) -> None:
    """Raise Invalid unless the published file draws and scores the tasks as the owner's own file does."""

    def draw_and_score(names: Mapping[str, Any], rng: np.random.Generator) -> Any:
        own = names.get(TEXT_TEST) or test._replace(tasks=names["tasks"], reward=names.get("reward"))
        tasks = own.draw(rng, COMPARED_TASKS, tokenizer)
        rows = [task.row for task in tasks]
        scores = [own.score(task.row, own.write_completion(task.row), task.answer) for task in tasks]
        return [[row["prompt"], row["answer"], own.write_completion(row)] for row in rows], scores

    require_same_result(file, write_test(file, test), "tasks", lambda one: one.run_seeded(bytes(16), draw_and_score))


def _describe(test: _TextTest, rounds: int) -> dict[str, str]:
    scored = "the share that greedy generation answers with exactly your answer's tokens"
    if test.reward is not None:
        scored = f"the mean `reward` of greedy completions of up to {test.max_new_tokens} tokens"
    notes = {
        "text": f"a round has {test.prompts:,} prompts, in texts of up to {test.width} tokens; the score is {scored}",
        "provable gain": f"{sizing.describe_provable_gain(test.prompts, rounds)}. {sizing.PROMPTS_ADVICE}",
    }
    if test.reward is None and not test.is_causal:
        notes["passes"] = "one for each token of an answer, because other weights might let a token see later ones"
    if test.answer_format != "{}":
        notes["completions"] = f"`reward` wants {test.answer_format.format('…')!r}, so contributors train on that"
    return notes
