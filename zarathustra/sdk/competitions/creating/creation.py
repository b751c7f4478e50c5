"""Builds a competition on a hidden test set from the owner's data."""

from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import take_rows
from zarathustra.datasets.sources import Table
from zarathustra.datasets.splits import list_folds
from zarathustra.datasets.tables.columns import CONVERTED_TO_UTC
from zarathustra.datasets.tokens import is_text_file
from zarathustra.drafting.baselines.problem import LARGE_TABLE, sample_rows
from zarathustra.drafting.baselines.validation import require_useful_own_model, warn_about_useless_baseline
from zarathustra.drafting.labels import Encoded, check_target_precision
from zarathustra.drafting.leakage import warn_about_leakage
from zarathustra.drafting.memory import explaining_memory_errors
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts
from zarathustra.drafting.split_column import encode_split_table
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Array,
    Media,
    Supervised,
    Tabular,
    list_targets,
    match_categories,
    parse_preprocessing,
)
from zarathustra.kinds.loading import load_table_and_split_keys
from zarathustra.kinds.originals import attach_originals
from zarathustra.kinds.predictions.competition import build_prediction_parts
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.table.unused_columns import list_unused_texts, warn_about_unused_texts
from zarathustra.kinds.text.competition import build_text_parts
from zarathustra.sdk.competitions.creating.baseline import train_baseline, validate_own_model
from zarathustra.sdk.competitions.creating.drafts import Draft, build_draft, write_draft
from zarathustra.sdk.competitions.creating.hidden_rows import (
    Unused,
    build_problem,
    check_test_set,
    describe_rows,
    describe_test_set,
    encode_leaderboard,
    encode_rows,
)
from zarathustra.sdk.competitions.creating.layout import Layout, lay_out_within_limits
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.evaluation.label_check import check_labels
from zarathustra.sdk.projects.folder import locate_split_table, locate_test_set, require_empty
from zarathustra.sdk.templates.descriptions import build_default_title, describe_inputs, describe_project
from zarathustra.sdk.templates.folders import write_secret

__all__ = ["Draft", "Encoded", "Options", "build_competition", "init_competition", "write_draft"]

LOCAL_TIMES: Final = (
    "Your model gets dates in UTC. If it was fitted on local times, its hours and weekdays are shifted. To keep local "
    "times, remove the table's time zone with `.dt.tz_localize(None)`, and run this command again."
)
SEEN_TEST_SET: Final = (
    "If your model was trained on rows that are now hidden, no honest entry can beat it. The same data and options "
    "give the same split: train the model on the public rows in FOLDER, and run this command again."
)


@explaining_memory_errors()
def init_competition(folder: Path, data: Path | Any, options: Options) -> Draft:
    """Write a competition into a new folder, and its test set beside it. This is `project init --holdout`.

    Raises Invalid if the data or the options are unusable, or if the folder is not empty or cannot be written.
    """
    require_empty(folder)  # before a large file is read
    if hasattr(type(data), "lazy"):  # each run of a Polars query can order the rows differently
        data = cast(Any, data).lazy().collect()
    draft = build_competition(data, replace(options, secrets=load_secrets(folder)))
    if options.is_class:
        draft = _save_split(folder, data, draft, options)
    write_draft(folder, draft, options)
    return draft


def _save_split(folder: Path, data: Path | Any, draft: Draft, options: Options) -> Draft:
    """Save a table that we have split beside the folder, and return the draft with a note about it."""
    if draft.split_lines is None:
        return draft
    if (test_set := locate_test_set(folder)).exists():  # never save a split beside another split's test set
        write_secret(test_set, draft.test_set, "test set")
    fitted = parse_preprocessing(draft.artefacts.preprocessing)
    decimal = fitted.decimal if isinstance(fitted, Tabular) else options.decimal
    suffix, content = encode_split_table(data, draft.split_lines, replace(options, decimal=decimal))
    write_secret(path := locate_split_table(folder, suffix), content, "split table")
    return replace(draft, notes={**draft.notes, "split": f"saved in {path}: keep it secret, and correct errors there"})


def build_competition(data: Path | Any, options: Options) -> Draft:
    """Split the data, fit the preprocessing and a baseline on the public part, and propose terms.

    `data` is a path or a table in memory, as `load_table` takes it. Apart from its secrets, the result depends only on
    the data and the options. Raises Invalid(BAD_DATA | BAD_SETTING) with the cause.
    """
    if options.takes_predictions:
        return build_draft(build_prediction_parts(data, options), options)
    if options.holdout == 1:
        raise Invalid(Reason.BAD_SETTING, "`holdout` (--holdout) must be less than 1, to leave rows for training")
    if isinstance(data, Path):
        options.progress(f"reading {data.name}")
        if options.target is None and not data.is_dir() and (options.tokenizer or is_text_file(data)):
            return build_draft(build_text_parts(data, options), options)
    table, keys = load_table_and_split_keys(data, options)
    title = build_default_title(table, data) if isinstance(data, Path) else table.target
    draft = build_draft(build_row_parts(table, keys, options, title=title), options)
    return draft if options.model is None else _warn_about_misread_model(draft)


def _warn_about_misread_model(draft: Draft) -> Draft:
    """Add a warning if the owner's model beats a constant, but would be much better if it were read in another way."""
    check = check_labels(replace(draft.artefacts, parameters=b""), draft.artefacts.parameters)
    if check is None or not check.problem:
        return draft
    return replace(draft, warnings=[f"Check your model: {check.problem}.", *draft.warnings])


def build_row_parts(table: Table, keys: Array | None, options: Options, *, title: str) -> Parts:
    """Build the files of a competition on labelled rows. `keys` are the rows' groups or times."""
    layout = lay_out_within_limits(table, keys, options)
    fitted, training, evaluator = layout.preprocessing, layout.training, layout.evaluator
    notes = {**describe_inputs(layout.features), **_describe_labels(fitted), **layout.features.notes}
    notes |= layout.split.notes
    hidden = encode_rows(fitted, take_rows(layout.columns, layout.split.hidden), table.target, notes)
    folds = list_folds(len(layout.public), None if keys is None else keys[layout.public], is_by_time=bool(options.time))
    folds = [(rows, sample_rows(validation, LARGE_TABLE)) for rows, validation in folds]
    problem = build_problem(layout.architecture, fitted, training, evaluator, folds)
    targets = {name: table.columns[name] for name in (table.target, *list_targets(fitted)[1:])}
    warnings = check_target_precision(fitted, take_rows(targets, layout.public), table.target)
    used = set(get_kind(fitted).input_names)
    if isinstance(fitted, Tabular):
        inputs = {name: values for name, values in table.columns.items() if clean_text(name) in used}
        warnings += warn_about_leakage(inputs, targets, layout.split, has_classes=bool(fitted.target.classes))
    texts = list_unused_texts(table, used)
    unused = _split_columns(table, texts, layout)
    warnings += check_test_set(problem, hidden, notes, min_rows=options.min_hidden_rows, unused=unused)
    if baseline := layout.own_model:
        validation = validate_own_model(problem, baseline, options.progress)
        require_useful_own_model(validation)
    else:
        baseline, validation = train_baseline(
            problem, is_linear=options.baseline == "linear", progress=options.progress
        )
    warnings += [*validation.warnings, *warn_about_useless_baseline(validation)]
    warnings += [SEEN_TEST_SET] if layout.own_model else []
    warnings += [LOCAL_TIMES] if layout.own_model and CONVERTED_TO_UTC in notes else []
    warnings += warn_about_unused_texts(table, texts)
    if training.stored_rows < len(training.targets):
        notes["operators' copy"] = f"the last {training.stored_rows:,} public images; entrants get all as files"
    attachments: dict[str, bytes] = {}
    if isinstance(fitted, Media):
        options.progress("packing the public rows")
        fitted, attachments = attach_originals(fitted, take_rows(table.columns, layout.split.public), table.target)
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
        warnings=warnings,
        attachments=attachments,
        leaderboard=encode_leaderboard(problem, take_rows(layout.columns, layout.split.leaderboard), table.target),
        split_lines=layout.split.renumber(table.lines) if len(table.lines) and table.subsets is None else None,
    )


def _split_columns(table: Table, names: list[str], layout: Layout) -> Unused:
    hidden = layout.split.hidden
    if names and (classes := layout.preprocessing.target.classes):  # the test set lacks the rows of other classes
        hidden = hidden[match_categories(classes, table.columns[table.target][hidden]) >= 0]
    return [(table.columns[name][layout.public], table.columns[name][hidden]) for name in names]


def _describe_labels(fitted: Supervised) -> dict[str, str]:
    notes = {}
    if fitted.other_targets:
        notes["target"] = f"{len(list_targets(fitted))} numeric columns, whose scores are averaged"
    if fitted.weight:
        notes["weights"] = f"each row counts by its {fitted.weight}, which is not an input"
    if fitted.group:
        notes["group numbers"] = f"entrants get them for validation, anonymized, in the column {fitted.group!r}"
    return notes
