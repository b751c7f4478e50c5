"""Writes a competition whose baseline and fixed architecture are the owner's torch module."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import numpy as np
from torch import nn

from zarathustra.authoring.competitions.drafts import Draft, build_draft, review_draft, write_draft
from zarathustra.authoring.competitions.network_defaults import adapt_options
from zarathustra.authoring.continuous.client_notes import check_saving, get_method_name
from zarathustra.authoring.continuous.direction import require_direction
from zarathustra.authoring.module_competitions.baseline import score_baseline
from zarathustra.authoring.module_competitions.chats.creation import has_chats, write_chat_competition
from zarathustra.authoring.module_competitions.class_names import (
    find_class_names,
    infer_class_names,
    require_same_classes,
    require_same_numbers,
)
from zarathustra.authoring.module_competitions.counted_labels import number_labels
from zarathustra.authoring.module_competitions.description import TOKENS, build_attachments, write_metadata
from zarathustra.authoring.module_competitions.hosting import declare_hosted_rows, move_hosted_files, write_hosted_rows
from zarathustra.authoring.module_competitions.job import Job
from zarathustra.authoring.module_competitions.label_layout import find_positions
from zarathustra.authoring.module_competitions.leaks import (
    check_leaks,
    find_ignored_inputs,
    has_same_outputs,
    list_captured_tensors,
    require_causality,
)
from zarathustra.authoring.module_competitions.metric_keys import compare_with_last_round, require_inheritable_metric
from zarathustra.authoring.module_competitions.mistakes import check_first_batch, check_random_transform
from zarathustra.authoring.module_competitions.options import ModuleOptions, settle_options
from zarathustra.authoring.module_competitions.padding import check_padding
from zarathustra.authoring.module_competitions.pipeline import (
    Pipeline,
    build_pipeline,
    check_pipeline_copy,
    convert_pipeline,
)
from zarathustra.authoring.module_competitions.rounds import History, check_same_function, continue_round, fetch_history
from zarathustra.authoring.module_competitions.row_files import using_workspace
from zarathustra.authoring.module_competitions.rows import EXAMPLE_ROWS, Rows, prepare_rows, read_training_rows
from zarathustra.authoring.module_competitions.scoring import run_in_torch, settle_direction
from zarathustra.authoring.module_competitions.secrets import check_texts, check_tokens
from zarathustra.authoring.module_competitions.sources import get_dataset, open_sources
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.state import require_initialized, require_unscripted
from zarathustra.converters.modules.storage import require_size
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, collect_findings
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import ArraySet, select_rows
from zarathustra.datasets.data_file import DataFile
from zarathustra.drafting.findings import list_waived
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts
from zarathustra.files.arrays import EVALUATOR_9_DATA, decode_arrays, encode_arrays
from zarathustra.files.reading import read_file
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import locate_test_set, require_empty

NOTHING_TO_HOST: Final = "nothing, because all training rows fit into the published file"
STACK_TARGETS: Final = (
    "stack the columns into one array, as in `frame.assign(labels=list(frame[names].to_numpy())).drop(columns=names)`, "
    "or pass a `loss`"
)
PUBLIC_BENCHMARKS: Final = (
    "becomes public after the deadline. If its rows are online already, whoever trains on them wins"
)


async def write_module_competition(
    folder: Path,
    data: Any,
    own: ModuleOptions,
    options: Options,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> Draft:
    """Write the competition that `create_module_competition` describes. If it raises Invalid, it leaves no file."""
    require_empty(folder)
    if has_chats(own.module, data):
        return await write_chat_competition(folder, data, own, options, network, connect)
    if own.rank is not None:
        raise Invalid(Reason.BAD_SETTING, "`rank` is for a competition on chats, whose entries are LoRA adapters")
    if not isinstance(own.module, nn.Module):
        raise Invalid(Reason.BAD_ARGUMENT, f"pass an instance of torch.nn.Module, not {type(own.module).__name__}")
    require_unscripted(own.module)
    require_initialized(own.module)
    require_size(own.module)
    options = await adapt_options(settle_options(options, own), network, connect)
    with using_workspace(folder) as workspace:
        history = None
        if own.after is not None:
            options.progress(f"downloading competition {own.after}")
            history = await fetch_history(own.after, network, connect, workspace)
            own, options = continue_round(history.last, own, options)
        parts = await build_module_parts(folder, data, own, options, history)
        parts = replace(parts, test_set=_match_saved_types(folder, parts.test_set))
        draft = review_draft(build_draft(parts, replace(options, secrets=load_secrets(folder))), options)
        write_draft(folder, draft, options)
        if draft.artefacts.spec.metadata.dataset.hosted:
            move_hosted_files(workspace, folder)
    return draft


def _match_saved_types(folder: Path, test_set: DataFile) -> DataFile:
    """Store int16 as int32 where a test set beside the folder does, so that a repeated run writes the same file."""
    try:
        saved = decode_arrays(read_file(locate_test_set(folder), max_bytes=MAX_DATA_BYTES))
    except Invalid:
        return test_set
    rows = decode_arrays(test_set.content)
    wide = [name for name, values in saved.items() if values.dtype == np.int32 and name in rows]
    widened = {name: rows[name].astype(np.int32) for name in wide if rows[name].dtype == np.int16}
    return replace(test_set, content=encode_arrays(rows | widened, EVALUATOR_9_DATA)) if widened else test_set


async def build_module_parts(
    folder: Path, data: Any, own: ModuleOptions, options: Options, history: History | None = None
) -> Parts:
    """Build the competition's files. The steps that take longest come last, so that an error is quick."""
    _require_metric(own, options)
    changed = [] if history is None else check_same_function(history.last, own)
    options.progress("reading the rows")
    job, rows, skipped, mistakes = _read_job(data, own, options, history)
    own = job.module_options
    metadata, unpublished = write_metadata(folder, job.pipeline, own, options, validation_rows=rows.validation_rows)
    attachments, about_source = build_attachments(own)
    with collect_findings(list_waived(options)) as so_far:
        so_far += [*changed, *rows.findings, *rows.chosen.findings, *mistakes]
        converted, about_module = _check_and_convert(job, rows)
        if rows.unread is not None:
            rows, hosted = await write_hosted_rows(folder, job, rows, rows.unread)
            metadata = declare_hosted_rows(metadata, hosted, str(own.hosted_at)) if hosted else metadata
        parts = score_baseline(job, rows, converted, metadata)

    changed += [] if history is None else _compare_with_predecessor(job, parts, history)
    findings = [*changed, *rows.findings, *rows.chosen.findings, *mistakes, *about_module, *parts.findings]
    findings += Finding.each(Rule.INCOMPLETE_KIT, [*unpublished, *about_source])
    tokenizer = parse_metadata(metadata).dataset.tokenizer
    if tokenizer and TOKENS in job.pipeline.inputs:
        findings += check_tokens(tokenizer, TOKENS, {"training": rows.public, "test": rows.test})
    notes = _summarize(job, parts, skipped, history)
    return replace(parts, attachments=attachments, notes=notes, findings=findings)


def _require_metric(own: ModuleOptions, options: Options) -> None:
    if own.loss is None and options.metric is None:
        raise Invalid(
            Reason.BAD_SETTING, "pass a `metric`, such as 'log-loss', 'accuracy' or 'rmse', or your own `loss`"
        )
    if own.loss is not None:
        require_direction("loss", higher_is_better=own.higher_is_better, best=own.best)
    if own.loss is None and len({options.target, *options.other_targets}) > 1:
        raise Invalid(Reason.BAD_SETTING, f"a metric takes one target: {STACK_TARGETS}")


def _read_job(
    data: Any, own: ModuleOptions, options: Options, history: History | None
) -> tuple[Job, Rows, Sequence[str], list[Finding]]:
    """Return the job, its rows, the names of the columns that it skips, and findings about how the two meet."""
    data, own = open_sources(data, own, options)
    training = read_training_rows(data, own, options)
    pipeline = build_pipeline(own, training.rows, options)
    mistakes = Finding.each(Rule.UNTESTED_COPY, check_pipeline_copy(pipeline, training.rows.arrays))
    mistakes += check_first_batch(pipeline, training.rows, own)
    if ignored := _list_needless_columns(pipeline, training.rows, own, options):
        options = replace(options, dropped=[*options.dropped, *ignored])
        training = read_training_rows(data, own, options)
        pipeline = build_pipeline(own, training.rows, options)
    rows = prepare_rows(pipeline, training, own, options, history)
    mistakes += check_random_transform(pipeline, own.test)
    names, layout = _read_class_names(data, pipeline, own, history), None
    width = run_in_torch(pipeline, rows.example).shape[1]
    if options.metric and (metric := get_metric(options.metric)).is_classification:
        layout = find_positions(pipeline, rows.example, metric)
        if history is not None and own.inherits_metric:
            require_inheritable_metric(history.last.artefacts.spec.evaluator.goals[0], layout, own.after)
        classes = layout.classes if layout else max(2, width)
        names = infer_class_names(names, get_dataset(data), own.module, metric, classes, has_positions=bool(layout))
    own = replace(settle_direction(pipeline, rows.test, own), classes=own.classes or names)
    own = replace(own, labels=own.labels and number_labels(own.labels, own.classes or ()))
    mistakes += Finding.each(Rule.SCORED_PADDING, check_padding(pipeline, own, options.metric, layout))
    if TOKENS in pipeline.inputs:
        mistakes += check_texts({"training": data, "validation": own.validation, "test": own.test})
    return Job(pipeline, own, options, width, layout), rows, training.rows.skipped, mistakes


def _list_needless_columns(pipeline: Pipeline, rows: ArraySet, own: ModuleOptions, options: Options) -> list[str]:
    """Return the inputs that the module ignores and can do without, which need not become public."""
    ignored = find_ignored_inputs(pipeline, rows.arrays)
    if len(ignored) in (0, len(pipeline.inputs)):
        return []
    others = replace(rows, arrays={name: values for name, values in rows.arrays.items() if name not in ignored})
    return ignored if has_same_outputs(pipeline, build_pipeline(own, others, options), rows.arrays) else []


def _read_class_names(data: Any, pipeline: Pipeline, own: ModuleOptions, history: History | None) -> Sequence[str]:
    """Return the target's class names. Raises Invalid if other rows, or the last round, number them differently."""
    data, validation, test = map(get_dataset, (data, own.validation, own.test))
    columns, names = [*pipeline.targets, *pipeline.inputs], find_class_names(data, pipeline.targets[0])
    require_same_classes(data, test, columns, "the test rows")
    require_same_classes(data, validation, columns, "the validation rows")
    if history is not None:
        require_same_numbers(names, history.last.artefacts.spec.metadata.dataset.classes, f"competition {own.after}")
    return names


def _check_and_convert(job: Job, rows: Rows) -> tuple[ConvertedModule, list[Finding]]:
    """Return the module as a graph, and findings. Raises Invalid if it can read the labels, or they do not fit it."""
    own, options = job.module_options, job.options
    options.progress("checking that weights cannot read the labels")
    leaks = check_leaks(job.pipeline, rows.public, job.layout, own.ignore_index)
    job.build_evaluator(rows)  # refuses unfit labels before the slow steps
    options.progress("converting the module")
    example = select_rows(rows.public, slice(EXAMPLE_ROWS))
    converted = convert_pipeline(job.pipeline, example, method=get_method_name(own.call))
    require_causality(job.pipeline, converted, rows.public, job.layout, own.ignore_index)
    return converted, [*Finding.each(Rule.REVEALING_INPUT, leaks), *check_saving(own.module, converted)]


def _compare_with_predecessor(job: Job, parts: Parts, history: History) -> list[Finding]:
    spec = ProjectSpec(architecture=parts.architecture, evaluator=encode_document(parts.evaluator))
    (goal,), (last,) = spec.evaluator.goals, history.last.artefacts.spec.evaluator.goals
    changes = compare_with_last_round(goal, last, job.layout, job.module_options, job.options)
    return Finding.each(Rule.METRIC_MEANING, changes)


def _summarize(job: Job, parts: Parts, skipped: Sequence[str], history: History | None) -> dict[str, str]:
    own, dataset = job.module_options, parse_metadata(parts.metadata).dataset
    notes = {
        "follows": "" if history is None else _describe_predecessor(history, own),
        "the module gets": ", ".join(job.pipeline.inputs),
        "target": ", ".join(job.pipeline.targets),
        "not published": ", ".join([*skipped, *filter(None, [job.options.group])]),
        "also published": ", ".join(f"the values of {name}" for name in list_captured_tensors(own.loss, own.call)),
        "tokenizer": dataset.tokenizer,
        **parts.notes,
        "test set": PUBLIC_BENCHMARKS,
    }
    if own.hosted_at is not None and dataset.hosted is None:
        notes["to host"] = NOTHING_TO_HOST
    return {topic: text for topic, text in notes.items() if text}


def _describe_predecessor(history: History, own: ModuleOptions) -> str:
    start = "winner becomes the new baseline" if history.last.has_winner else "baseline stays, because nobody won"
    return f"competition {own.after}, whose {start}"
