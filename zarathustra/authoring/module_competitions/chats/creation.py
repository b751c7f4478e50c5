"""Writes a competition in which the LoRA adapter with the lowest loss on hidden chats wins."""

import json
import math
from collections.abc import Sequence
from dataclasses import fields, replace
from os import PathLike
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.authoring.competitions.drafts import Draft, build_draft, review_draft, set_gain_rule, write_draft
from zarathustra.authoring.competitions.network_defaults import adapt_options
from zarathustra.authoring.language.base import OwnBase, TransformersDecoder, pin_own_base
from zarathustra.authoring.language.generation_settings import find_stop_tokens
from zarathustra.authoring.language.tokenizer import describe_tokenizer, load_tokenizer, require_same_prompts
from zarathustra.authoring.module_competitions.chats.rows import (
    TEXT_COLUMNS,
    Chat,
    is_chat_file,
    read_chats,
    refuse,
    validate_source,
)
from zarathustra.authoring.module_competitions.chats.selection import WEIGHT, Selection, encode_chats, select_chats
from zarathustra.authoring.module_competitions.options import ModuleOptions, settle_options
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.minimums import CLASS_MINIMUMS, PRIZE_MINIMUMS
from zarathustra.drafting.baselines.validation import OWN, PseudoValues, Validation
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, describe_scoring
from zarathustra.formats import metadata
from zarathustra.formats.evaluators.goals import MEAN
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.language_model import MASK, TOKENS, PinnedModel, encode_language_architecture
from zarathustra.formats.measures import ONE
from zarathustra.formats.model_file import read_model
from zarathustra.formats.source_checks import check_for_secret
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP, TFLOP
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import score_blocks
from zarathustra.scoring.language.backends import Losses
from zarathustra.sdk.bases import prepare_base
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.network.client import OpenReader
from zarathustra.sdk.network.config import Network
from zarathustra.telemetry.status_line import report_rounds

# The loss is in nats for each counted token, so that a long answer counts for more than a short one, as in TRL.
GOAL: Final = {"metric": MEAN, "name": "loss", "best": 0, "scale": 1, "weight": WEIGHT}
OWN_OPTIONS: Final = ("module", "test", "validation", "description", "proven", "rank", "source")
OTHER_OPTIONS: Final = ("metric", "target", "weight", "group", "dropped", "positive_class", "tokenizer")
COMPARED_TEMPLATES: Final = 32
TOLERANCE: Final = 1e-3  # relative; the two implementations differ by about 1e-5 on real models


def has_chats(module: object, data: Any) -> bool:
    """Return whether the arguments describe a competition on chats: a model's name, or a peft model with text rows."""
    if isinstance(module, str | PathLike):
        return True
    if not hasattr(module, "peft_config"):
        return False
    first = data[0] if isinstance(data, list) and data else None
    columns = first if isinstance(first, dict) else getattr(data, "column_names", None) or ()
    is_tokenized = TOKENS in columns  # such rows are for a traced module, such as a classifier
    has_texts = any(name in columns for name in TEXT_COLUMNS) and not is_tokenized
    return hasattr(module, "generate") and (has_texts or is_chat_file(data))


async def write_chat_competition(
    folder: Path, data: Any, own: ModuleOptions, options: Options, network: Network | None, connect: OpenReader
) -> Draft:
    """Write the competition. The steps that take longest come last, so that a refusal is quick."""
    _require_no_other_options(own, options)
    options = await adapt_options(settle_options(options, own), network, connect)
    for name, source in {"data": data, "test": own.test, "validation": own.validation}.items():
        if source is not None or name == "data":
            validate_source(source, name)
    options.progress("fetching the base model")
    base = pin_own_base(own.module, own.rank)
    budget = min(base.model.max_work, network.max_work if network else DEFAULT_MAX_TFLOP * TFLOP)
    options.progress("reading the chats")
    selection = _read_and_select(data, own, base, replace(base.model, max_work=budget), options)
    parts = _build_parts(folder, base, selection, own, options)
    draft = review_draft(build_draft(parts, replace(options, secrets=load_secrets(folder))), options)
    write_draft(folder, draft, options)
    return draft


def _require_no_other_options(own: ModuleOptions, options: Options) -> None:
    others = {field.name: getattr(own, field.name) for field in fields(own) if field.name not in OWN_OPTIONS}
    others |= {name: getattr(options, name) for name in OTHER_OPTIONS}
    if given := [name for name, value in others.items() if value]:
        why = "a competition on chats is decided by the loss on the assistant's turns"
        raise Invalid(Reason.BAD_SETTING, f"{why}: leave out `{'`, `'.join(given)}`").with_own_remedy()


def _read_and_select(data: Any, own: ModuleOptions, base: OwnBase, model: PinnedModel, options: Options) -> Selection:
    tokenizer = load_tokenizer(base.source)
    codec = describe_tokenizer(tokenizer, find_stop_tokens(base.load_generation_config(), tokenizer))
    test, training = read_chats(own.test, "test", codec), read_chats(data, "data", codec)
    validation = None if own.validation is None else read_chats(own.validation, "validation", codec)
    selection = select_chats(training, validation, test, model, CLASS_MINIMUMS if options.is_class else PRIZE_MINIMUMS)
    # Entrants will tokenize with transformers.
    rows = [json.loads(chat.line) for chat in selection.hidden[:COMPARED_TEMPLATES]]
    prompts = [row | {"prompt": row.get("prompt") or row.get("messages") or row.get("text", "")} for row in rows]
    require_same_prompts(codec, tokenizer, prompts)
    return selection


def _build_parts(folder: Path, base: OwnBase, selection: Selection, own: ModuleOptions, options: Options) -> Parts:
    training_file = _join_lines(selection.training)
    if len(training_file) > (limit := metadata.LINKED_FILES[metadata.CHATS]):
        why = f"the training chats take {len(training_file) / 2**20:,.1f} MiB, and a project holds {limit >> 20}"
        raise refuse(f"{why}: pass a sample, and name the rest in `links`")
    # `check` cannot search these, because they are stored as token ids.
    secrets = check_for_secret("test set", _join_lines([*selection.hidden, *selection.validation]))
    model = replace(base.model, max_work=selection.compute_work(base.model), max_length=selection.max_length)
    public, hidden = (encode_chats(chats, model.max_length) for chats in (selection.validation, selection.hidden))
    evaluator = _describe_evaluator(public, hidden, options)
    spec = ProjectSpec(architecture=encode_language_architecture(model), evaluator=encode_document(evaluator))

    prepare_base(model.base, base.source)
    comparison = _compare_with_transformers(spec, base, selection.validation[: hidden.rows], public, options)
    options.progress("scoring the hidden chats as operators will")
    scores = _score_as_operators(spec, base.adapter, hidden)
    return Parts(
        architecture=spec.get_file("architecture"),
        baseline=base.adapter,
        evaluator=evaluator,
        metadata=_write_metadata(folder, own, options),
        preprocessing=None,
        training=public,
        test_set=hidden,
        validation=Validation(hidden.rows, {OWN: scores}, OWN, is_on_test_set=True),
        notes=_summarize(model, selection, comparison),
        findings=[*selection.findings, *secrets, *_check_baseline(model, scores)],
        attachments={metadata.CHATS: training_file},
    )


def _join_lines(chats: Sequence[Chat]) -> bytes:
    return b"".join(chat.line + b"\n" for chat in chats)


def _describe_evaluator(public: DataFile, hidden: DataFile, options: Options) -> dict[str, Any]:
    evaluator = describe_scoring(TOKENS, {"rows": public.rows, "labels": {WEIGHT: 1}}, GOAL)
    evaluator["inputs"][MASK] = {"generator": "data"}
    evaluator["holdout"]["rows"] = hidden.rows
    return set_gain_rule(evaluator, hidden.rows, options)


def _score_as_operators(spec: ProjectSpec, adapter: bytes, chats: DataFile) -> PseudoValues:
    architecture, tensors = read_model(spec.architecture, adapter)
    evaluator = spec.load_evaluator(chats.content, BLOCKS)
    return score_blocks(architecture, build_graph(architecture, tensors), evaluator).scores


def _compare_with_transformers(
    spec: ProjectSpec, base: OwnBase, chats: Sequence[Chat], file: DataFile, options: Options
) -> str:
    """Return both implementations' loss on the validation chats as a note. Raises Invalid if they differ."""
    options.progress("scoring the validation chats in transformers")
    decoder = TransformersDecoder(base.load_in_transformers())
    losses: list[Losses] = []
    for chat in chats:
        losses += decoder.losses([chat.tokens.tolist()], [chat.mask.tolist()])
        report_rounds(len(losses), len(chats))
    del decoder  # it holds the base in float32
    theirs = float(np.concatenate(losses).mean())
    options.progress("scoring the validation chats as operators will")
    ours = -mean_score(_score_as_operators(spec, base.adapter, file)) / ONE
    text = f"loss {theirs:.5f} in transformers, and {ours:.5f} for operators"
    if not abs(ours - theirs) <= TOLERANCE * max(1.0, theirs):
        raise Invalid(Reason.BAD_SCORE, f"operators would not reproduce this model's score: {text}")
    return text


def _check_baseline(model: PinnedModel, scores: PseudoValues) -> list[Finding]:
    """Warn of a baseline that equal odds for all tokens would beat."""
    if -mean_score(scores) / ONE < (uniform := math.log(model.config.vocabulary)):
        return []
    message = f"The baseline is no better than guessing tokens at random, whose loss is {uniform:.3f}."
    return [Finding(Rule.USELESS_BASELINE, message, "Use a pretrained base, and train an adapter first.")]


def _write_metadata(folder: Path, own: ModuleOptions, options: Options) -> bytes:
    links = {f"training data, SHA-256 {link.sha256}": link.url for link in options.links}
    optional = {name: value for name, value in {"description": own.description, "links": links}.items() if value}
    content = encode_document({"format": metadata.FORMAT, "title": folder.resolve().name, **optional})
    metadata.parse_metadata(content)
    return content


def _summarize(model: PinnedModel, selection: Selection, comparison: str) -> dict[str, str]:
    counted = sum(int(chat.mask.sum()) for chat in selection.hidden)
    parts = f"{len(selection.training):,} for training, {len(selection.validation):,} for validation"
    notes = {
        "base": f"{model.base.name} ({model.base.license or 'no stated licence'})",
        "chats": f"{parts}, {len(selection.hidden):,} hidden with {counted:,} counted tokens",
        "unused": f"{selection.unused:,} test chats exceed the network's limits, and stay private",
        "validation": comparison,
        "work": f"{model.max_work / TFLOP:,.3g} TFLOP for each entry",
        "test set": "becomes public after the deadline",
        "leaderboard": "none before the deadline, because a loss needs the hidden answers",
    }
    return {topic: text for topic, text in notes.items() if topic != "unused" or selection.unused}
