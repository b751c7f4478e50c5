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
    fold_text,
    is_present,
    list_targets,
    match_categories,
)
from zarathustra.scoring.holdout import OUT_OF_RANGE
from zarathustra.sdk.baselines.networks import INPUT, OUTPUT, TARGET, describe_network
from zarathustra.sdk.baselines.objectives import fit_constant
from zarathustra.sdk.baselines.problem import LARGE_TABLE, Folds, Problem, find_scale, sample_rows
from zarathustra.sdk.baselines.selection import train_baseline, validate_own_model
from zarathustra.sdk.baselines.validation import (
    Validation,
    require_useful_own_model,
    score_outputs,
    warn_about_useless_baseline,
)
from zarathustra.sdk.competitions.drafts import (
    Draft,
    Options,
    Parts,
    build_draft,
    count_scorable_rows,
    describe_scoring,
)
from zarathustra.sdk.competitions.labels import (
    Encoded,
    attach_labels,
    check_target_precision,
    choose_group_name,
    encode_targets,
    number_groups,
    select_complete_rows,
)
from zarathustra.sdk.competitions.metric_choice import choose_scoring
from zarathustra.sdk.competitions.texts import build_text_parts
from zarathustra.sdk.converters.label_check import check_labels
from zarathustra.sdk.datasets.categories import list_categories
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
from zarathustra.sdk.datasets.tables.columns import CONVERTED_TO_UTC, encode_texts
from zarathustra.sdk.datasets.tables.table import find_column, fold_name
from zarathustra.sdk.datasets.tokens import is_text_file
from zarathustra.sdk.projects.documents import encode_document
from zarathustra.sdk.projects.folder import require_empty
from zarathustra.sdk.templates.ceilings import describe_open_architecture, import_own_model
from zarathustra.sdk.templates.folders import upgrade_engine, write_competition
from zarathustra.sdk.templates.public_rows import build_default_title, describe_inputs, describe_project
from zarathustra.starter_kit.table import WEIGHT

__all__ = ["Draft", "Encoded", "Options", "build_competition", "init_competition"]

TEST_SET_IS: Final = "The hidden test set is"
RARE_ROWS: Final = 10  # a class with fewer hidden rows is reported
MANY_DUPLICATES: Final = 0.01  # fraction of the hidden rows
LOCAL_TIMES: Final = (
    "Your model gets dates in UTC. If it was fitted on local times, its hours and weekdays are shifted. To keep local "
    "times, remove the table's time zone with `.dt.tz_localize(None)`, and run this command again."
)
SEEN_TEST_SET: Final = (
    "If your model was trained on rows that are now hidden, no honest entry can beat it. The split is the same in "
    "every run: train the model on the public rows in FOLDER, and run this command again."
)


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
    draft = build_draft(_build_competition_files(table, keys, options, title=title), options)
    return draft if options.model is None else _warn_about_misread_model(draft)


def _warn_about_misread_model(draft: Draft) -> Draft:
    """Add a warning if the owner's model beats a constant, but would be much better if it were read in another way."""
    check = check_labels(replace(draft.artefacts, parameters=b""), draft.artefacts.parameters)
    if check is None or not check.problem:
        return draft
    return replace(draft, warnings=[f"Check your model: {check.problem}.", *draft.warnings])


def _load_table_and_split_keys(data: Path | Any, options: Options) -> tuple[Table, Array | None]:
    """Load the table, and each row's group or time for splitting.

    The group column is dropped from the features, because no test group occurs in training.
    """
    key, labels = options.group or options.time, [*options.other_targets, *filter(None, [options.weight])]
    early = [name for name in options.dropped if key is None or name.casefold() != key.casefold()]
    texts, kept = ([] if name is None else [name] for name in (options.group, key))
    table = load_table(
        data, options.target, decimal=options.decimal, dropped=early, texts=texts, kept=kept + labels, time=options.time
    )
    roles = [table.target, *(find_column(name, list(table.columns)) for name in kept + labels)]
    if labels and (repeated := [name for name in roles if roles.count(name) > 1]):
        raise Invalid(
            Reason.BAD_SETTING, f"{repeated[0]!r} is named twice among --target, --weight, --group and --time"
        )
    keys = find_keys(table.columns, table.target, options)
    if options.group and (merged := _find_merged_groups(table.columns[roles[1]])):
        table = replace(table, notes={**table.notes, "merged groups": merged})
    is_feature = key is None or (options.time is not None and len(early) == len(options.dropped))
    return (table if is_feature else drop_columns(table, kept)), keys


def _find_merged_groups(values: Array) -> str:
    """Return an example of two spellings that name the same group, or an empty string."""
    seen: dict[str, str] = {}
    for name in encode_texts(values)[1]:
        if (first := seen.setdefault(fold_text(name), name)) != name:
            return f"{first[:30]!r} and {name[:30]!r}, for example, count as one group"
    return ""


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
    codes, names = encode_texts(values)
    firsts: dict[str, int] = {}  # P7 and p7 are one patient, who must not be in both sets
    merged = [firsts.setdefault(fold_text(one), code) for code, one in enumerate(names)]
    return np.asarray(np.array([*merged, np.nan])[codes])


@dataclass(frozen=True)
class _Layout:
    """A split of the table, its encoded training rows, and the architecture and evaluator that fit them."""

    split: Split
    features: Features
    preprocessing: Supervised
    columns: Columns  # of all rows, with the group numbers
    training: Encoded
    architecture: bytes
    own_model: bytes
    evaluator: Mapping[str, Any]

    @property
    def public(self) -> Rows:
        """The rows of `training`, which are fewer than the split's if a data set cannot hold them all."""
        return self.split.public[-len(self.training.targets) :]


def _build_competition_files(table: Table, keys: Array | None, options: Options, *, title: str) -> Parts:
    layout = _lay_out_within_limits(table, keys, options)
    fitted, training, evaluator = layout.preprocessing, layout.training, layout.evaluator
    notes = {**describe_inputs(layout.features), **_describe_labels(fitted), **layout.features.notes}
    notes |= layout.split.notes
    hidden = encode_rows(fitted, take_rows(layout.columns, layout.split.hidden), table.target, notes)
    folds = list_folds(len(layout.public), None if keys is None else keys[layout.public], is_by_time=bool(options.time))
    folds = [(rows, sample_rows(validation, LARGE_TABLE)) for rows, validation in folds]
    problem = build_problem(layout.architecture, fitted, training, evaluator, folds)
    targets = {name: table.columns[name] for name in (table.target, *list_targets(fitted)[1:])}
    warnings = check_target_precision(fitted, take_rows(targets, layout.public), table.target)
    warnings += check_test_set(problem, hidden, notes)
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
    )


def build_problem(
    architecture: bytes, fitted: Supervised, rows: Encoded, evaluator: Mapping[str, Any], folds: Folds
) -> Problem:
    """Return the problem of predicting these rows, as the evaluator scores it."""
    metric, positive_class = evaluator["metric"], evaluator.get("positive_class")
    return Problem(architecture, fitted, rows.inputs, rows.targets, metric, folds, rows.weights, positive_class)


def _lay_out_within_limits(table: Table, keys: Array | None, options: Options) -> _Layout:
    """Split and encode a table. The limit on hidden rows depends on the features, which depend on the split."""
    names, notes = list(table.columns), dict(table.notes)
    others = [find_column(name, names) for name in options.other_targets]
    weight = options.weight and find_column(options.weight, names)
    rows = select_complete_rows(
        table.columns, find_labelled_rows(table), other_targets=others, weight=weight, notes=notes
    )
    table, labels = replace(table, notes=notes), table.columns[table.target][rows]
    if others and (options.has_classes or labels.dtype == object):
        raise Invalid(Reason.BAD_SETTING, "several targets must all be numeric: to predict classes, name one --target")
    has_classes = not others and is_classification(table, forced=options.has_classes)
    classes = match_categories(list_categories(labels), labels) if has_classes else None
    options, most = replace(options, other_targets=others, weight=weight, has_classes=has_classes), MAX_HIDDEN_ROWS
    while True:
        split = split_rows(rows, keys, options, classes=classes, most=most)
        _require_training_rows(split)
        layout = _lay_out(table, keys, split, options)
        rows_and_bytes = {"rows": len(layout.public), "row_bytes": layout.training.row_bytes}
        allowed = count_scorable_rows(layout.architecture, layout.evaluator, **rows_and_bytes)
        if len(split.hidden) <= allowed:
            return layout
        most = min(allowed, most - 1)


def _lay_out(table: Table, keys: Array | None, split: Split, options: Options) -> _Layout:
    """Encode the public rows of a split. The column names in `options` are spelled as in the table."""
    options.progress(f"encoding {len(split.public):,} rows")
    labels = [*options.other_targets, *filter(None, [options.weight])]
    features = fit_features(
        drop_columns(table, labels),
        split.public,
        has_classes=options.has_classes,
        is_competition=True,
        is_raw=not options.is_fixed,
        time=next((name for name in table.columns if fold_name(name) == fold_name(options.time or "")), None),
        extra_bytes=4 * (len(labels) + bool(options.group)),
    )
    fitted, columns = cast(Supervised, features.preprocessing), dict(table.columns)
    if isinstance(fitted, RawPreprocessing):
        fitted = replace(fitted, weight=options.weight, other_targets=tuple(options.other_targets))
    elif labels:
        why = "--weight and several targets need a table on which any model can enter, without --fixed-architecture"
        raise Invalid(Reason.BAD_SETTING, why)
    if options.group and keys is not None and isinstance(fitted, Tabular):
        fitted = replace(fitted, group=(group := choose_group_name(columns)))
        columns[group] = number_groups(keys, np.concatenate([split.public, split.hidden]))
    needed = {
        name: values for name, values in columns.items() if name in (table.target, *labels) or name not in table.columns
    }
    public = take_rows(needed, split.public[-len(features.targets) :])
    training = attach_labels(features.inputs, fitted, public, table.target)
    architecture, own = _build_architecture_and_own_model(fitted, training, options)
    hidden = take_rows(needed, split.hidden)
    evaluator = _build_evaluator(fitted, training, hidden, table.target, options)
    return _Layout(split, features, fitted, columns, training, architecture, own, evaluator)


def _build_evaluator(
    fitted: Supervised, training: Encoded, hidden: Columns, target: str, options: Options
) -> dict[str, Any]:
    targets = training.targets
    if not fitted.target.classes:  # a hidden zero or negative number also rules out some metrics
        targets = np.concatenate([targets, encode_targets(fitted, hidden, target)])
    scoring = choose_scoring(
        fitted.target,
        targets,
        metric=options.metric,
        positive_class=options.positive_class,
        weight=WEIGHT if options.weight else None,
        is_raw=isinstance(fitted, RawPreprocessing),
    )
    labels = {TARGET: targets[0].size, **dict.fromkeys(training.extras, 1)}
    return describe_scoring(INPUT, {"labels": labels}, {"target": TARGET, **scoring})


def _describe_labels(fitted: Supervised) -> dict[str, str]:
    notes = {}
    if isinstance(fitted, RawPreprocessing) and fitted.other_targets:
        notes["target"] = f"{len(list_targets(fitted))} numeric columns, whose scores are averaged"
    if isinstance(fitted, RawPreprocessing) and fitted.weight:
        notes["weights"] = f"each row counts by its {fitted.weight}, which is not an input"
    if isinstance(fitted, Tabular) and fitted.group:
        notes["group numbers"] = f"contributors get them for validation, anonymized, in the column {fitted.group!r}"
    return notes


def _build_architecture_and_own_model(fitted: Supervised, training: Encoded, options: Options) -> tuple[bytes, bytes]:
    """Return the competition's architecture file, and the owner's converted model (empty if there is none)."""
    shape, classes, targets = training.inputs.shape[1:], len(fitted.target.classes), training.targets
    if options.model is None and not isinstance(fitted, RawPreprocessing):
        return upgrade_engine(describe_network(shape, classes, is_competition=True), options.engines), b""
    output = (
        Output(OUTPUT, (classes,)) if classes else Output(OUTPUT, (targets[0].size,), _measure_target_scale(targets))
    )
    architecture = describe_open_architecture([Input(INPUT, shape, is_integer=False)], [output])
    if options.model is None:
        return architecture, b""
    options.progress("importing your model")
    return import_own_model(options.model, architecture, rows=training.inputs, preprocessing=fitted, targets=targets)


def _measure_target_scale(targets: Array) -> float:
    """Return the scale by which regression errors are divided: normally the target's standard deviation.

    The scale is at least 1/100,000 of the largest absolute target, so that no scaled target is clipped.
    """
    scale = float(f"{max(targets.std(axis=0, dtype=np.float64).mean(), np.abs(targets).max() / 1e5):.3g}")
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
    return attach_labels(apply_preprocessing(fitted, columns), fitted, columns, target)


def check_test_set(problem: Problem, hidden: Encoded, notes: dict[str, str]) -> list[str]:
    """Validate a competition's test set, add remarks about it to `notes`, and return warnings.

    Raises Invalid(BAD_DATA) if it cannot be scored.
    """
    training, target, rows = Encoded(problem.inputs, problem.targets), problem.preprocessing.target, len(hidden.targets)
    center, scale = fit_constant(problem), find_scale(problem.architecture)
    if rows < MIN_ROWS:
        raise Invalid(Reason.BAD_DATA, f"only {rows} hidden rows have a class from training; {MIN_ROWS} are needed")
    # When the project opens, operators also score the baseline on the first training rows.
    first = training.targets[:rows], None if problem.weights is None else problem.weights[:rows]
    for where, (targets, weights) in (
        ("hidden rows", (hidden.targets, hidden.weights)),
        ("first training rows", first),
    ):
        constant = np.tile(center, (len(targets), 1))
        if score_outputs(problem.metric, constant, targets, where, scale=scale, weights=weights) == OUT_OF_RANGE:
            extreme = targets.flat[np.abs(targets - center).argmax()] * target.scale + target.mean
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
    return int(np.isin(_hash_rows(hidden), _hash_rows(training)).sum())


def _hash_rows(rows: Encoded) -> Array:
    pairs = zip(rows.inputs, rows.targets.reshape(len(rows.targets), -1), strict=True)
    return np.fromiter((hash(inputs.tobytes() + targets.tobytes()) for inputs, targets in pairs), np.int64)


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
