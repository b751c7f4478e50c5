"""Creates a project for a language model of any architecture, which is traced like any other torch module."""

import ast
import tomllib
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import torch
from torch import Tensor

from zarathustra.authoring.continuous.creation import create_project
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.evaluator import PreparedEvaluator, prepare_evaluator, prepare_training
from zarathustra.authoring.continuous.limits import fits_budget
from zarathustra.authoring.continuous.model_source import read_own_file
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.sizing import ROUNDS
from zarathustra.authoring.language import sizing
from zarathustra.authoring.language.base import TransformersDecoder, compare_losses
from zarathustra.authoring.language.decoder_trial import open_decoder_rounds, prepare_decoder_test
from zarathustra.authoring.language.evaluator import adapt_options, describe_test, get_declared_budget, write_test
from zarathustra.authoring.language.trial_run import TextTask, TrialRun, run_trial, validate_arguments
from zarathustra.authoring.language.verifier import check_in_sandbox
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.causality import CausalityProof
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import write_file
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.cached_graph import derive_cached_graph
from zarathustra.formats.token_budget import Budget, compute_graph_work
from zarathustra.formats.work import Effort
from zarathustra.scoring.language.backends import GraphShape
from zarathustra.scoring.language.decoders import open_project_decoder
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import TERMS, require_empty
from zarathustra.sdk.projects.tokenizer_files import write_tokenizer_files

TRACED_PROMPTS: Final = 5  # in the rounds that show how the model is called
TRACED_PASSES: Final = 2  # in those rounds
COMPARED_PROMPTS: Final = 64  # in those that choose a successor's baseline
LOSS_PLACES: Final = 8  # whose logits a pass returns, if the owner's test asks for losses
MAX_CALL_LOGITS: Final = MAX_MESSAGE_BYTES // 2 // 8
MAX_ROUND_LOGITS: Final = 2**27  # the evaluator reads them within its own CPU time
WITHOUT_CACHE: Final = 'Load the model with `attn_implementation="eager"`, so that operators use no key-value cache.'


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


async def create_traced_project(
    folder: Path,
    model: Any,
    task: TextTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Like `create_project`, for a causal language model that is scored on text."""
    require_empty(folder)
    file = read_own_file(task.path)
    _validate_model(model, task)
    validate_arguments(file, task, options)
    options.progress("trying the tasks")
    vocabulary = len(model.get_output_embeddings().weight)
    with importing_beside(file.path):
        run = run_trial(file, task, model.generation_config, options)
        max_length = getattr(model.config, "max_position_embeddings", sizing.UNLIMITED)
        test = _choose_shape(run, vocabulary, max_length, TRACED_PROMPTS if options.after is None else COMPARED_PROMPTS)

    traced: ConvertedModule

    def fit_evaluator(_file: OwnFile, converted: ConvertedModule) -> OwnFile:
        nonlocal test, traced
        traced = converted
        architecture, (width, places, _) = parse_architecture(converted.architecture), test.shape
        if not test.is_exact and _allows_cache(architecture):  # one pass decides an exact answer, so it needs none
            test = replace(test, has_cache=True)
        elif test.is_exact or places > 1:
            options.progress("proving that the model cannot see its answers")
            tokens_id, places_id = (item.id for item in architecture.inputs)
            is_causal = CausalityProof(converted, tokens_id).is_causal_at_places(places_id)
            test = replace(test, shape=GraphShape(width, places, is_causal))
        test = _fit_budget(run, test, architecture, vocabulary)
        return write_test(run, test)

    def prepare(file: OwnFile, signature: Signature, *arguments: Any) -> PreparedEvaluator:
        if test.has_cache:
            return _prepare_cached_test(model, traced, test, file, signature, *arguments)
        return prepare_evaluator(file, signature, *arguments)

    def check_artefacts(artefacts: Artefacts) -> Sequence[Finding]:
        return list(check_in_sandbox(write_test(run, test), artefacts))

    hooks: dict[str, Any] = {
        "fit_evaluator": fit_evaluator,
        "prepare_evaluator": prepare,
        "check_artefacts": check_artefacts,
    }
    options = replace(adapt_options(options, run), call=select_logits, copy_check_rows=1, **hooks)
    if not test.is_exact and not _has_virtual_tokens(model):  # whole passes would take hours on long answers
        cached = replace(test, has_cache=True)
        open_rounds = partial(open_decoder_rounds, write_test(run, cached), cached, vocabulary, options.metric)
        options = replace(options, open_rounds=open_rounds)
    is_compared_in_passes = options.after is not None and options.open_rounds is None
    first_file = write_test(run, test if is_compared_in_passes else _shorten(test))
    draft = await create_project(folder, model, None, first_file, options, network, connect)
    for name, content in write_tokenizer_files(run.codec.vocabulary, run.codec.settings).items():
        write_file(folder / name, content)
    about_test = describe_test(test, tomllib.loads((folder / TERMS).read_text(encoding="utf-8"))["rounds"])
    notes = {**about_test, **draft.notes, **about_test}
    del notes["limits"]  # in calls and samples, which the owner of such a test does not see
    return replace(draft, notes=notes)


def _validate_model(model: Any, task: TextTask) -> None:
    if not hasattr(model, "generate") or getattr(getattr(model, "config", None), "is_encoder_decoder", True):
        why = "`tokenizer` needs a causal language model of transformers or peft, such as GPT-2, and not T5"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    if task.rank is not None:
        raise Invalid(Reason.BAD_ARGUMENT, "`rank` needs a model's name: with `tokenizer`, entries are like your model")


def _choose_shape(run: TrialRun, vocabulary: int, max_length: int, prompts: int) -> LanguageTest:
    """Return the test with the shape of the model's inputs, and a size that serves until the model is traced."""
    if run.test.has_own_evaluate:
        asks_for_loss = any(isinstance(node, ast.Attribute) and node.attr == "loss" for node in ast.walk(run.file.tree))
        places = LOSS_PLACES if asks_for_loss else 1
    else:
        places = sizing.count_answer_tokens(run) if run.test.is_exact else 1
    test = replace(run.test, shape=GraphShape(0, places))
    if test.has_own_evaluate:
        test = sizing.size_own_test(run, test, _count_batch(test, vocabulary), max_length)
    else:
        test = sizing.size_tasks(run, test, prompts, _count_batch(test, vocabulary))
    return replace(test, shape=GraphShape(Budget(*test.budget).length - 1, places))  # no pass reads the last token


def _shorten(test: LanguageTest) -> LanguageTest:
    """Return a test with only a few passes, which show how the model is called. Long answers would take minutes."""
    shape, budget = GraphShape(test.shape[0], test.shape[1], is_causal=True), Budget(*test.budget)
    passes = max(TRACED_PASSES, shape.count_passes(shape.width)) if shape.places > 1 else TRACED_PASSES
    return replace(test, shape=shape, budget=budget._replace(passes=min(passes, budget.passes)))


def _has_virtual_tokens(model: Any) -> bool:
    """Return whether a peft model adds to its input, which `TransformersDecoder` would leave out."""
    return any(config.is_prompt_learning for config in getattr(model, "peft_config", {}).values())


def _allows_cache(architecture: Architecture) -> bool:
    try:
        derive_cached_graph(architecture)
    except Invalid:
        return False
    return True


def _prepare_cached_test(
    model: Any,
    converted: ConvertedModule,
    test: LanguageTest,
    file: OwnFile,
    signature: Signature,
    architecture: Architecture,
    options: ContinuousOptions,
    findings: list[Finding],
) -> PreparedEvaluator:
    """Like `prepare_evaluator`, with transformers' own `generate`, and the price of the tokens."""
    graph, budget = derive_cached_graph(architecture), get_declared_budget(test)
    decoder = TransformersDecoder(copy_for_evaluation(model))
    prepared, texts = prepare_decoder_test(file, test, decoder, graph.vocabulary, options, findings)
    if texts:
        cached = open_project_decoder(architecture, converted.weights, converted.base, max_length=budget.length)
        findings += compare_losses(cached, decoder, texts, WITHOUT_CACHE)
    training = prepare_training(file, signature, None, rows=budget.batch)
    findings += training.findings
    wrapper = replace(prepared.wrapper, settings={**prepared.wrapper.settings, **training.settings})
    size = replace(prepared.size, token_work=ROUNDS * compute_graph_work(graph, budget))
    return replace(prepared, wrapper=wrapper, size=size, sample=training.sample)


def _count_batch(test: LanguageTest, vocabulary: int) -> int:
    """Return how many texts fit into one call, which without a cache returns logits. Raises Invalid if none do."""
    if test.has_cache:
        return sizing.MAX_BATCH
    if not (texts := MAX_CALL_LOGITS // (test.shape[1] * vocabulary)):
        why = f"the logits of {test.shape[1]} tokens are too many for one call: shorten the answers"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    return texts


def _fit_budget(run: TrialRun, test: LanguageTest, architecture: Architecture, vocabulary: int) -> LanguageTest:
    graph, data_bytes = derive_cached_graph(architecture) if test.has_cache else None, len(write_test(run, test).data)

    def fits(candidate: LanguageTest) -> bool:
        budget, price = get_declared_budget(candidate), architecture.price
        if graph:
            return ROUNDS * (compute_graph_work(graph, budget) + data_bytes * price.sent) <= price.max_work
        logits = budget.passes * budget.batch * candidate.shape[1] * vocabulary
        effort = Effort(budget.batch, ROUNDS, times=budget.passes)
        return logits <= MAX_ROUND_LOGITS and fits_budget(architecture, effort)

    if not test.has_own_evaluate:
        return sizing.fit_prompts(run, test, _count_batch(test, vocabulary), fits)
    test = sizing.size_own_test(run, test, _count_batch(test, vocabulary), Budget(*test.budget).length)
    if not fits(test):
        why = f"operators cannot afford this model on a round of {Budget(*test.budget).tokens:,} tokens"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: use fewer or shorter texts")
    return test
