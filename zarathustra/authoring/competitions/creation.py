"""Builds a competition on a hidden test set from the owner's data."""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

from zarathustra.authoring.competitions.baseline import explain_weak_baseline, train_baseline, validate_own_model
from zarathustra.authoring.competitions.drafts import Draft, build_draft, review_draft, write_draft
from zarathustra.authoring.competitions.hidden_rows import (
    build_problem,
    check_test_set,
    check_texts,
    describe_rows,
    describe_test_set,
    encode_leaderboard,
    encode_rows,
)
from zarathustra.authoring.competitions.layout import Layout, lay_out_within_limits
from zarathustra.authoring.competitions.prediction_baseline import predict_test_file
from zarathustra.authoring.competitions.split_table import keep_title, save_split
from zarathustra.authoring.templates.descriptions import build_default_title, describe_inputs, describe_project
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, collect_findings
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import take_rows
from zarathustra.datasets.sources import Table
from zarathustra.datasets.tables.columns import CONVERTED_TO_UTC
from zarathustra.datasets.tokens import is_text_file
from zarathustra.drafting.baselines.extreme_targets import leave_out_extreme_targets
from zarathustra.drafting.baselines.problem import Problem
from zarathustra.drafting.baselines.validation import Validation, require_useful_own_model, warn_about_useless_baseline
from zarathustra.drafting.findings import list_waived, review_findings
from zarathustra.drafting.labels import Encoded, check_target_precision, leave_out_absent_classes
from zarathustra.drafting.leakage import warn_about_leakage
from zarathustra.drafting.memory import explaining_memory_errors
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Array,
    Media,
    Supervised,
    Tabular,
    encode_preprocessing,
    list_targets,
)
from zarathustra.formats.source_checks import check_for_secret
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.loading import load_table_and_split_keys
from zarathustra.kinds.originals import attach_originals
from zarathustra.kinds.predictions.competition import build_prediction_parts
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.table.unused_columns import list_unused_texts, warn_about_unused_texts
from zarathustra.kinds.text.competition import build_text_parts
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.evaluation.label_check import check_labels
from zarathustra.sdk.projects.folder import PREPROCESSING, list_split_tables, require_empty

__all__ = ["Draft", "Encoded", "Options", "build_competition", "init_competition", "write_draft"]

LOCAL_TIMES: Final = (
    "Your model gets dates in UTC. If it was fitted on local times, its hours and weekdays are shifted. To keep local "
    "times, remove the table's time zone with `.dt.tz_localize(None)`, and run this command again."
)
TRAIN_FIRST: Final = (
    "Run the folder's train.py, and move the model whose path it prints to initial.safetensors. If you want this "
    "baseline, create the project with `baseline='linear'` (--baseline linear)."
)
BIGRAMS: Final = "The baseline only counts pairs of tokens, so any trained network is likely to win the whole prize."


@explaining_memory_errors()
def init_competition(folder: Path, data: Path | Any, options: Options) -> Draft:
    """Write a competition into a new folder, and its test set beside it. This is `project init --holdout`.

    Raises Invalid if the data or the options are unusable, or if the folder is not empty or cannot be written.
    """
    require_empty(folder)  # before a large file is read
    if hasattr(type(data), "lazy"):  # each run of a Polars query can order the rows differently
        data = cast(Any, data).lazy().collect()
    earlier_tables = list_split_tables(folder)
    draft = build_competition(data, replace(options, secrets=load_secrets(folder), earlier_tables=earlier_tables))
    draft = save_split(folder, data, keep_title(data, draft), options)
    write_draft(folder, draft, options)
    return draft


def build_competition(data: Path | Any, options: Options) -> Draft:
    """Split the data, fit the preprocessing and a baseline on the public part, and propose terms.

    `data` is a path or a table in memory, as `load_table` takes it. Apart from its secrets, the result depends only on
    the data and the options. Raises Invalid(BAD_DATA | BAD_SETTING) with the cause, or Refusal.
    """
    return review_draft(_build_draft_of_any_kind(data, options), options)


def _build_draft_of_any_kind(data: Path | Any, options: Options) -> Draft:
    if options.takes_predictions:
        return build_draft(build_prediction_parts(data, options, predict_test_file), options)
    if options.holdout == 1:
        raise Invalid(Reason.BAD_SETTING, "`holdout` (--holdout) must be less than 1, to leave rows for training")
    if isinstance(data, Path):
        options.progress(f"reading {data.name}")
        if options.target is None and not data.is_dir() and (options.tokenizer or is_text_file(data)):
            parts = build_text_parts(data, options)
            findings = [*parts.findings, *_object_to_default_baseline(BIGRAMS, options)]
            return build_draft(replace(parts, findings=findings), options)
    table, keys = load_table_and_split_keys(data, options)
    title = build_default_title(table, data) if isinstance(data, Path) else table.target
    draft = build_draft(build_row_parts(table, keys, options, title=title), options)
    return draft if options.model is None else _check_own_model(draft)


def _check_own_model(draft: Draft) -> Draft:
    """Object to the owner's model if it beats a constant, but would be much better if it were read in another way."""
    check = check_labels(replace(draft.artefacts, parameters=b""), draft.artefacts.parameters)
    if check is None or not check.problem:
        return draft
    finding = Finding(Rule.MISREAD_BASELINE, f"Check your model: {check.problem}.")
    return replace(draft, findings=[finding, *draft.findings])


def _object_to_default_baseline(weakness: str, options: Options) -> list[Finding]:
    is_unintended = bool(weakness) and options.baseline == "best" and not options.is_class
    return [Finding(Rule.WEAK_BASELINE, weakness, TRAIN_FIRST)] if is_unintended else []


def build_row_parts(table: Table, keys: Array | None, options: Options, *, title: str) -> Parts:
    """Build the files of a competition on labelled rows. `keys` are the rows' groups or times."""
    layout, sides, copy_findings = lay_out_within_limits(table, keys, options)
    fitted, training = layout.preprocessing, layout.training
    notes = {**describe_inputs(layout.features), **_describe_labels(fitted), **layout.features.notes}
    notes |= layout.split.notes
    hidden = encode_rows(fitted, take_rows(layout.columns, layout.split.hidden), table.target, notes)
    is_open = ProjectSpec(architecture=layout.architecture).has_open_architecture
    evaluator, absent = leave_out_absent_classes(
        layout.evaluator, hidden, fitted.target.classes, notes, is_open=is_open
    )
    problem = build_problem(layout.architecture, fitted, training, evaluator, layout.folds)
    used = set(get_kind(fitted).input_names)
    findings = [*copy_findings, *_check_targets(table, layout, used, options), *check_texts(fitted, table.columns)]
    findings += absent
    about_categories = check_for_secret(PREPROCESSING, encode_preprocessing(fitted))
    with collect_findings(list_waived(options)) as so_far:
        so_far += [*findings, *about_categories]
        if options.model is None:  # training takes long, and adds no finding that stops creation
            review_findings(so_far, options)
        check_test_set(problem, hidden, notes, min_rows=options.min_hidden_rows)
        baseline, validation, baseline_findings = _choose_baseline(problem, layout, options, notes)
    findings += [*baseline_findings, *warn_about_unused_texts(table, list_unused_texts(table, used))]
    if training.stored_rows < len(training.targets):
        notes["operators' copy"] = f"the last {training.stored_rows:,} public images; entrants get all as files"
    attachments: dict[str, bytes] = {}
    if isinstance(fitted, Media):
        options.progress("packing the public rows")
        fitted, attachments = attach_originals(fitted, take_rows(table.columns, layout.split.public), table.target)
    is_new_split = len(table.lines) > 0 and table.subsets is None
    details = describe_test_set(options, layout.architecture, evaluator, validation)
    return Parts(
        architecture=layout.architecture,
        baseline=baseline,
        evaluator=evaluator,
        metadata=describe_project(replace(layout.features, preprocessing=fitted), title, details=details),
        preprocessing=fitted,
        training=training.to_file(),
        test_set=hidden.to_file(),
        validation=validation,
        notes=describe_rows(training, hidden, options) | notes,
        findings=findings,
        attachments=attachments,
        leaderboard=encode_leaderboard(problem, take_rows(layout.columns, layout.split.leaderboard), table.target),
        split_lines=replace(sides.renumber(table.lines), files=table.files) if is_new_split else None,
    )


def _check_targets(table: Table, layout: Layout, used: Collection[str], options: Options) -> list[Finding]:
    """Return a finding for each target that float32 blurs, or that the `used` columns give away."""
    fitted = layout.preprocessing
    targets = {name: table.columns[name] for name in (table.target, *list_targets(fitted)[1:])}
    findings = check_target_precision(fitted, take_rows(targets, layout.public), table.target)
    if not isinstance(fitted, Tabular):
        return findings
    inputs = {name: values for name, values in table.columns.items() if clean_text(name) in used}
    has_classes = bool(fitted.target.classes)
    leaks = warn_about_leakage(inputs, targets, layout.split, has_classes=has_classes, is_meant=options.keeps)
    return findings + Finding.each(Rule.LEAKED_TARGET, leaks)


def _choose_baseline(
    problem: Problem, layout: Layout, options: Options, notes: dict[str, str]
) -> tuple[bytes, Validation, list[Finding]]:
    """Return the owner's model or a trained one, its validation scores, and findings about it."""
    if baseline := layout.own_model:
        validation = validate_own_model(problem, baseline, options.progress)
        require_useful_own_model(validation)
        findings = [Finding(Rule.LOCAL_TIMES, LOCAL_TIMES)] if CONVERTED_TO_UTC in layout.features.notes else []
    else:
        problem, is_linear = leave_out_extreme_targets(problem, notes), options.baseline == "linear"
        baseline, validation = train_baseline(problem, is_linear=is_linear, progress=options.progress)
        weakness = explain_weak_baseline(layout.preprocessing)
        findings = [*validation.findings, *_object_to_default_baseline(weakness, options)]
    return baseline, validation, [*findings, *warn_about_useless_baseline(validation)]


def _describe_labels(fitted: Supervised) -> dict[str, str]:
    notes = {}
    if fitted.other_targets:
        notes["target"] = f"{len(list_targets(fitted))} numeric columns, whose scores are averaged"
    if fitted.weight:
        notes["weights"] = f"each row counts by its {fitted.weight}, which is not an input"
    if fitted.group:
        notes["group numbers"] = f"entrants get them for validation, anonymized, in the column {fitted.group!r}"
    return notes
