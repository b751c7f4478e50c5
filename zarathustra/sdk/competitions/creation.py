"""Builds a competition on a hidden test set from a table, images or a text."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, cast

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Input
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.open_architecture import MAX_SCALE, MIN_SCALE, Output, is_open_architecture
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    RawPreprocessing,
    Supervised,
    Tabular,
    apply_preprocessing,
    count_unseen,
    encode_target,
    is_present,
    match_categories,
)
from zarathustra.scoring.holdout import OUT_OF_RANGE
from zarathustra.scoring.metrics import REGRESSION
from zarathustra.sdk.baselines.networks import INPUT, OUTPUT, TARGET, describe_network
from zarathustra.sdk.baselines.selection import Problem, find_scale, train_baseline, validate_own_model
from zarathustra.sdk.baselines.validation import Validation, score_outputs
from zarathustra.sdk.competitions.drafts import (
    METRICS,
    Draft,
    Options,
    Parts,
    build_draft,
    count_scorable_rows,
    describe_scoring,
)
from zarathustra.sdk.competitions.texts import build_text_parts
from zarathustra.sdk.datasets.categories import list_categories
from zarathustra.sdk.datasets.data_file import DataFile
from zarathustra.sdk.datasets.features import (
    Features,
    Rows,
    drop_columns,
    find_labelled_rows,
    fit_features,
    format_count,
    is_classification,
    take_rows,
)
from zarathustra.sdk.datasets.sources import Table, load_table
from zarathustra.sdk.datasets.splits import (
    MAX_HIDDEN_ROWS,
    MIN_TRAINING_ROWS,
    Split,
    count_hidden_rows,
    list_folds,
    split_at_random,
    split_by_group,
    split_by_time,
)
from zarathustra.sdk.datasets.tables.columns import encode_texts
from zarathustra.sdk.datasets.tables.table import find_column
from zarathustra.sdk.datasets.tokens import is_text_file
from zarathustra.sdk.files.arrays import encode_data_set
from zarathustra.sdk.projects.documents import encode_document
from zarathustra.sdk.projects.folder import require_empty
from zarathustra.sdk.templates.ceilings import describe_open_architecture, import_own_model
from zarathustra.sdk.templates.folders import upgrade_engine, write_competition
from zarathustra.sdk.templates.public_rows import build_default_title, describe_inputs, describe_project

__all__ = ["Draft", "Options", "build_competition", "init_competition"]

TEST_SET_IS: Final = "The hidden test set is"
# Ratio of the largest class to the smallest; above it, accuracy rewards ignoring the small class.
IMBALANCE: Final = 1.5
MIN_AUC_ROWS: Final = 100  # AUC is the default only if the smaller class has this many training rows
RARE_ROWS: Final = 10  # a class with fewer hidden rows is reported
MANY_DUPLICATES: Final = 0.01  # fraction of the hidden rows
SEEN_TEST_SET: Final = (
    "If your model was trained on rows that are now hidden, no honest entry can beat it. The split is the same in "
    "every run: train the model on the public rows in FOLDER, and run this command again."
)


@dataclass(frozen=True)
class Encoded:
    """Preprocessed inputs and targets, as a data set file stores them."""

    inputs: Array
    targets: Array

    def to_file(self) -> DataFile:
        return DataFile(encode_data_set({INPUT: self.inputs, TARGET: self.targets}), len(self.targets))

    @property
    def row_bytes(self) -> int:
        return int(self.inputs[0].nbytes + self.targets.itemsize)


def init_competition(folder: Path, data: Path | Any, options: Options) -> Draft:
    """Write a competition into a new folder, and its test set beside it. This is `project init --holdout`.

    Raises Invalid if the data or the options are unusable, or if the folder is not empty or cannot be written.
    """
    require_empty(folder)  # before a large file is read
    draft = build_competition(data, options)
    write_competition(folder, draft.artefacts, terms=draft.terms, test_set=draft.test_set, drop_box=options.drop_box)
    return draft


def build_competition(data: Path | Any, options: Options) -> Draft:
    """Split the data, fit the preprocessing and a baseline on the public part, and propose terms.

    `data` is a path or a table in memory, as `load_table` takes it. The result depends only on the data and the
    options. Raises Invalid(BAD_DATA | BAD_SETTING) with the cause.
    """
    if options.holdout == 1:
        raise Invalid(Reason.BAD_SETTING, "--holdout must be less than 1, to leave rows for training")
    if isinstance(data, Path):
        options.progress(f"reading {data.name}")
        if options.tokenizer or (is_text_file(data) and options.target is None):
            return build_draft(build_text_parts(data, options), options)
    elif options.tokenizer:
        raise Invalid(Reason.BAD_SETTING, "a tokenizer is for a text file, and this is a table")
    table, keys = _load_table_and_split_keys(data, options)
    title = build_default_title(table, data) if isinstance(data, Path) else table.target
    return build_draft(_build_competition_files(table, keys, options, title=title), options)


def _load_table_and_split_keys(data: Path | Any, options: Options) -> tuple[Table, Array | None]:
    """Load the table, and each row's group or time for splitting.

    The group column is dropped from the features, because no test group occurs in training.
    """
    key = options.group or options.time
    early = [name for name in options.dropped if key is None or name.casefold() != key.casefold()]
    texts, kept = ([] if name is None else [name] for name in (options.group, key))
    table = load_table(data, options.target, decimal=options.decimal, dropped=early, texts=texts, kept=kept)
    keys = find_keys(table.columns, table.target, options)
    is_feature = key is None or (options.time is not None and len(early) == len(options.dropped))
    return (table if is_feature else drop_columns(table, kept)), keys


def find_keys(columns: Columns, target: str, options: Options) -> Array | None:
    """Return the --group or --time column as numbers, with NaN for missing values; None for a random split."""
    if (wanted := options.group or options.time) is None:
        return None
    name = find_column(wanted, list(columns))
    values, flag = columns[name], "--group" if options.group else "--time"
    if name == target or values.ndim > 1:
        raise Invalid(Reason.BAD_SETTING, f"{flag} needs a plain column other than the target, not {name!r}")
    if values.dtype != object:
        return values
    if options.time:
        raise Invalid(Reason.BAD_DATA, f"--time needs dates or numbers, but {name!r} holds text")
    codes, _ = encode_texts(values)
    return np.where(codes < 0, np.nan, codes)


def _build_competition_files(table: Table, keys: Array | None, options: Options, *, title: str) -> Parts:
    rows = find_labelled_rows(table)
    has_classes = is_classification(table, forced=options.has_classes)
    labels = table.columns[table.target][rows]
    classes = match_categories(list_categories(labels), labels) if has_classes else None
    most = MAX_HIDDEN_ROWS
    while True:  # the row limit depends on the features, which depend on the split
        split = split_rows(rows, keys, options, classes=classes, most=most)
        _require_training_rows(split)
        features = fit_features(
            table, split.public, has_classes=has_classes, is_competition=True, is_raw=not options.is_fixed
        )
        training = Encoded(features.inputs, features.targets)
        architecture, own = _build_architecture_and_own_model(features, options)
        metric = _choose_metric(table.target, features, options.metric)
        evaluator = describe_scoring(INPUT, {"labels": {TARGET: 1}}, {"target": TARGET, "metric": metric})
        allowed = count_scorable_rows(architecture, evaluator, rows=len(training.targets), row_bytes=training.row_bytes)
        if len(split.hidden) <= allowed:
            break
        most = min(allowed, most - 1)
    fitted = cast(Supervised, features.preprocessing)
    notes = {**describe_inputs(features), **features.notes, **split.notes}
    hidden = encode_rows(fitted, take_rows(table.columns, split.hidden), table.target, notes)
    public_keys = None if keys is None else keys[split.public[-len(training.targets) :]]
    folds = list_folds(len(training.targets), public_keys, is_by_time=options.time is not None)
    problem = Problem(architecture, fitted, training.inputs, training.targets, metric, folds)
    warnings = check_test_set(problem, hidden, notes)
    if own:
        baseline, validation = own, validate_own_model(problem, own, options.progress)
        warnings.append(SEEN_TEST_SET)
    else:
        is_linear = options.baseline == "linear"
        baseline, validation = train_baseline(problem, is_linear=is_linear, progress=options.progress)
    return Parts(
        architecture=architecture,
        baseline=baseline,
        evaluator=evaluator,
        metadata=describe_project(
            features, title, details=describe_test_set(options, architecture, evaluator, validation)
        ),
        preprocessing=fitted,
        training=training.to_file(),
        test_set=hidden.to_file(),
        validation=validation,
        notes=describe_rows(training, hidden, options) | notes,
        warnings=warnings,
    )


def _build_architecture_and_own_model(features: Features, options: Options) -> tuple[bytes, bytes]:
    """Return the competition's architecture file, and the owner's converted model (empty if there is none)."""
    shape, classes = features.inputs.shape[1:], len(features.classes)
    if options.model is None and not isinstance(features.preprocessing, RawPreprocessing):
        return upgrade_engine(describe_network(shape, classes, is_competition=True), options.engines), b""
    output = Output(OUTPUT, (classes,)) if classes else Output(OUTPUT, (1,), _measure_target_scale(features.targets))
    architecture = describe_open_architecture([Input(INPUT, shape, is_integer=False)], [output])
    if options.model is None:
        return architecture, b""
    options.progress("importing your model")
    return import_own_model(options.model, architecture, rows=features.inputs, preprocessing=features.preprocessing)


def _measure_target_scale(targets: Array) -> float:
    """Return the scale by which regression errors are divided: normally the target's standard deviation.

    The scale is at least 1/100,000 of the largest absolute target, so that no scaled target is clipped.
    """
    scale = float(f"{max(targets.std(dtype=np.float64), np.abs(targets).max() / 1e5):.3g}")
    if not MIN_SCALE <= scale <= MAX_SCALE:
        raise Invalid(Reason.BAD_DATA, f"the target's standard deviation, {scale:g}, is too extreme: change its unit")
    return scale


def split_rows(
    rows: Rows, keys: Array | None, options: Options, *, classes: Array | None, most: int, is_first: bool = True
) -> Split:
    """Split rows into training and test sets at random, by group or by time. The test set has at most `most` rows.

    In a split by group or time, rows whose group or time is missing are left out.
    """
    known = rows if keys is None else rows[is_present(keys[rows])]
    count = count_hidden_rows(len(known), options.holdout, most=most, spare=MIN_TRAINING_ROWS if is_first else 0)
    if keys is None:
        split = split_at_random(rows, classes, count)
    elif options.group:
        split = split_by_group(known, keys[known], count)
    else:
        split = split_by_time(known, keys[known], count, most=most)
    notes = dict(split.notes)
    if len(known) < len(rows):
        notes[f"without {options.group or options.time}"] = f"{format_count(len(rows) - len(known))} left out"
    if count != round(options.holdout * len(known)):
        limit = f"at least {MIN_ROWS}" if count == MIN_ROWS else f"at most {most:,}"
        notes["holdout"] = f"adjusted to {len(split.hidden) / len(known):.1%}, because the test set has {limit} rows"
    return replace(split, notes=notes)


def _require_training_rows(split: Split) -> None:
    if len(split.public) < MIN_TRAINING_ROWS:
        why = f"the split leaves {len(split.public):,} rows for training, which needs at least {MIN_TRAINING_ROWS}"
        raise Invalid(Reason.BAD_DATA, why)


def _choose_metric(name: str, features: Features, wanted: str | None) -> str:
    """Return the evaluator's name for the metric. Raises Invalid(BAD_SETTING) if it does not fit the target."""
    classes = len(features.classes)
    if wanted is None:
        if not classes:
            return METRICS["rmse"]
        sizes = np.bincount(features.targets, minlength=classes)
        if sizes.max() <= IMBALANCE * sizes.min():
            return METRICS["accuracy"]
        return METRICS["auc" if classes == 2 and sizes.min() >= MIN_AUC_ROWS else "log-loss"]
    if classes and wanted in REGRESSION:
        why = f"is for a numeric target, but {name!r} has {classes} classes: use accuracy, log-loss, f1 or auc"
    elif not classes and wanted not in REGRESSION:
        why = f"is for classes, but {name!r} is numeric: use rmse, mae or r2, or add --classes"
    elif wanted == "auc" and classes > 2:
        why = f"is for two classes, but {name!r} has {classes}: use log-loss or f1"
    else:
        return METRICS[wanted]
    raise Invalid(Reason.BAD_SETTING, f"--metric {wanted} {why}")


def encode_rows(fitted: Supervised, columns: Columns, target: str, notes: dict[str, str]) -> Encoded:
    """Apply the fitted preprocessing to new rows. Rows whose class did not occur in training are left out."""
    if fitted.target.classes:
        known = np.flatnonzero(match_categories(fitted.target.classes, columns[target]) >= 0)
        if unknown := len(columns[target]) - len(known):
            notes["new classes"] = f"{format_count(unknown)} left out, for a class that no training row has"
            columns = take_rows(columns, known)
    if isinstance(fitted, Tabular) and (unseen := count_unseen(fitted, columns)):
        counts = ", ".join(f"{name} ({format_count(count)})" for name, count in unseen.items())
        how = "count as missing" if isinstance(fitted, RawPreprocessing) else "are encoded as zeros"
        notes["other values"] = f"new or rare categories in the test set {how}: {counts}"
    return Encoded(apply_preprocessing(fitted, columns), encode_target(fitted, columns[target]))


def check_test_set(problem: Problem, hidden: Encoded, notes: dict[str, str]) -> list[str]:
    """Validate a competition's test set, add remarks about it to `notes`, and return warnings.

    Raises Invalid(BAD_DATA) if it cannot be scored.
    """
    training, target, rows = Encoded(problem.inputs, problem.targets), problem.preprocessing.target, len(hidden.targets)
    center, scale = 0 if target.classes else training.targets.mean(dtype=np.float64), find_scale(problem.architecture)
    if rows < MIN_ROWS:
        raise Invalid(Reason.BAD_DATA, f"only {rows} hidden rows have a class from training; {MIN_ROWS} are needed")
    # When the project opens, operators also score the baseline on the first training rows.
    for where, targets in (("hidden rows", hidden.targets), ("first training rows", training.targets[:rows])):
        constant = np.full((len(targets), problem.outputs), center, np.float64)
        if score_outputs(problem.metric, constant, targets, where, scale=scale) == OUT_OF_RANGE:
            extreme = targets[np.abs(targets - center).argmax()] * target.scale + target.mean
            why = f"{target.name!r} has outliers too extreme to score, such as {extreme:.6g}: remove or transform them"
            raise Invalid(Reason.BAD_DATA, why)
    if target.classes:
        sizes = np.bincount(hidden.targets, minlength=len(target.classes))
        rare = [f"{name} ({size})" for name, size in zip(target.classes, sizes, strict=True) if size < RARE_ROWS]
        if rare:
            shown = ", ".join(rare[:8]) + (f" and {len(rare) - 8} more" if len(rare) > 8 else "")
            notes["rare classes"] = f"too few hidden rows to judge {shown}"
    if duplicates := count_duplicates(training, hidden):
        notes["duplicates"] = (
            f"{format_count(duplicates, 'hidden row')} with the same inputs and target as a training row"
        )
    if duplicates < MANY_DUPLICATES * rows:
        return []
    return [
        f"{duplicates / rows:.0%} of the hidden rows are duplicates of training rows, so memorizing earns a gain. "
        "Unless new data repeats rows as often, remove the duplicates or use --group."
    ]


def count_duplicates(training: Encoded, hidden: Encoded) -> int:
    """Count the hidden rows that equal a training row."""
    seen = {hash((row.tobytes(), label)) for row, label in zip(training.inputs, training.targets.tolist(), strict=True)}
    pairs = zip(hidden.inputs, hidden.targets.tolist(), strict=True)
    return sum(hash((row.tobytes(), label)) in seen for row, label in pairs)


def describe_rows(training: Encoded, hidden: Encoded, options: Options) -> dict[str, str]:
    """Return the summary lines that say how many rows are public and hidden, and how they were split."""
    rows = f"{len(training.targets):,} public, {len(hidden.targets):,} hidden"
    return {"rows": rows, "test set": _describe_split(options)}


def describe_test_set(
    options: Options, architecture: bytes, evaluator: Mapping[str, Any], validation: Validation
) -> str:
    """Return the paragraph of a competition's description that tells entrants how to validate and what to beat."""
    text = f"{TEST_SET_IS} {_describe_split(options)}."
    if is_open_architecture(architecture):  # the chain shows the score on training rows, which trees fit too well
        measure = describe_evaluator(encode_document(evaluator), architecture=architecture)
        score = measure.format_score(mean_score(validation.runs[validation.baseline]))
        text += f" The baseline's validation score is {score}."
    return clean_text(text)


def _describe_split(options: Options) -> str:
    if options.time:
        return f"the latest rows by {options.time}"
    if options.group:
        return f"whole groups by {options.group}"
    return "new rows, in random order" if options.holdout == 1 else "a random sample of the rows"
