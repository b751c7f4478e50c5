"""Builds a competition whose entries are files of predictions, from the owner's data files and its solution."""

from collections.abc import Sequence
from dataclasses import replace
from math import floor, log10
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TEXT, MAX_TITLE, clean_text
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import (
    Array,
    DataLink,
    PredictionFiles,
    RawPreprocessing,
    Target,
    encode_preprocessing,
    is_present,
    match_categories,
    parse_preprocessing,
)
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE, SAMPLE_SUBMISSION
from zarathustra.scoring.holdout import OUT_OF_RANGE
from zarathustra.sdk.baselines.objectives import fit_constant_value
from zarathustra.sdk.baselines.validation import CONSTANT, PseudoValues, Validation, score_outputs
from zarathustra.sdk.competitions.drafts import Options, Parts, count_scorable_rows, describe_scoring
from zarathustra.sdk.competitions.labels import Encoded, check_target_precision, select_complete_rows
from zarathustra.sdk.competitions.layout import measure_target_scale
from zarathustra.sdk.competitions.metric_choice import choose_scoring, put_positive_class_last
from zarathustra.sdk.datasets.categories import list_categories
from zarathustra.sdk.datasets.features import Rows, format_count
from zarathustra.sdk.datasets.splits import (
    LEADERBOARD_SHARE,
    MAX_LEADERBOARD_OUTPUTS,
    MAX_LEADERBOARD_ROWS,
    MIN_LEADERBOARD_ROWS,
)
from zarathustra.sdk.predictions.data_folder import list_data_files, pack_data_files
from zarathustra.sdk.predictions.entries import Template, read_predictions, write_sample
from zarathustra.sdk.predictions.leaks import find_leaks
from zarathustra.sdk.predictions.lookup import (
    MAX_CLASSES,
    MAX_ROWS,
    compute_outputs,
    describe_architecture,
    encode_lookup,
)
from zarathustra.sdk.predictions.solution import IGNORED, PRIVATE, PUBLIC, Solution, read_solution
from zarathustra.sdk.projects.documents import encode_document
from zarathustra.starter_kit.predictions import PROMISE, Form, describe_columns
from zarathustra.starter_kit.table import INPUT, TARGET, WEIGHT
from zarathustra.store.unixfs import compute_cid

OWN: Final = "your predictions"
MIN_LOSS: Final = 0.001  # of a constant's loss; a baseline below this is taken for a copy of the labels
MAX_ENTRY_BYTES: Final = 128 * 2**20
CONSTANT_BASELINE: Final = (
    "The baseline is a constant, so almost any entry wins the whole prize. To pay more for a better result, pass your "
    "own predictions with --model."
)


def build_prediction_parts(data: Path, options: Options) -> Parts:
    """Build the files of a competition on predictions. Raises Invalid with the cause."""
    files = list_data_files(data)
    options.progress("reading the solution")
    targets = [*filter(None, [options.target]), *options.other_targets]
    solution = read_solution(
        options.solution, id_column=options.id_column, targets=targets, weight=options.weight, decimal=options.decimal
    )
    setup, labels = _encode_labels(solution, options)
    hidden, board = _split(solution, setup, options)
    scored = np.union1d(hidden, board)
    ids = [solution.ids[row] for row in np.append(scored, np.setdiff1d(np.arange(len(labels)), scored)).tolist()]
    test_set, leaderboard = (_encode_rows(solution, setup, labels, rows, scored) for rows in (hidden, board))
    known = leaderboard if len(board) else test_set  # what is published says nothing about hidden rows if it need not
    evaluator = _build_evaluator(setup, np.concatenate([test_set.targets, leaderboard.targets]), options)
    scale = 1.0 if setup.target.classes else measure_target_scale(test_set.targets)
    template = Template(setup, get_metric(evaluator["metric"]), ids, len(scored), scale)
    architecture = describe_architecture(setup, template.metric, rows=template.rows, scale=scale)
    _require_scorable(template, architecture, evaluator, test_set)

    options.progress("scoring the baseline")
    constant = np.tile(_fit_constant(template, known), (template.rows, 1))
    baseline = constant if options.model is None else _read_baseline(options.model, template)
    validation = _validate(
        template, {CONSTANT: constant} | ({} if options.model is None else {OWN: baseline}), test_set
    )
    options.progress(f"packing {format_count(len(files), 'file')}")
    secrets = (
        [options.solution.read_bytes()] if isinstance(options.solution, Path) and options.solution.is_file() else []
    )
    attachments = {
        SAMPLE_SUBMISSION: write_sample(template, constant[0]),
        DATA_ARCHIVE: pack_data_files(files, secrets),
    }
    options.progress("looking for leaked labels")
    warnings = find_leaks(solution, labels, files) + _check_precision(setup, solution, scored)
    return Parts(
        architecture=architecture,
        baseline=encode_lookup(setup, template.metric, baseline),
        evaluator=evaluator,
        metadata=_describe_project(template, data),
        preprocessing=_link_files(setup, attachments, options.links),
        training=_build_dummy_rows(template, baseline, has_weights=options.weight is not None).to_file(),
        test_set=test_set.to_file(),
        validation=validation,
        notes=_describe_setup(
            template, solution, hidden=len(hidden), files=len(files), size=len(attachments[DATA_ARCHIVE])
        ),
        warnings=[*warnings, *([CONSTANT_BASELINE] if options.model is None else []), PROMISE],
        leaderboard=leaderboard if len(board) and _is_scorable(template, baseline, leaderboard) else None,
        attachments=attachments,
    )


def _encode_labels(solution: Solution, options: Options) -> tuple[PredictionFiles, Array]:
    """Decide what is predicted, and return the labels as rows × targets. A class is its number, and a gap is NaN."""
    (name, *others), values = solution.labels, np.concatenate(list(solution.labels.values()))
    known = values[is_present(values)]
    is_numeric = options.metric is not None and get_metric(options.metric).is_regression and values.dtype != object
    is_classes = options.has_classes or options.metric is not None or values.dtype == object
    if is_numeric or not (is_classes or len(np.unique(known)) == 2):
        setup = PredictionFiles(solution.id_column, Target(name), "", tuple(others))
        return setup, np.column_stack(list(solution.labels.values()))
    if others and (values.dtype == object or len(np.unique(known)) != 2):
        names = ", ".join(map(repr, list(solution.labels)[:8]))
        why = (
            f"several targets must all be numbers, or all 0 or 1, but the solution has {names}: name one with --target"
        )
        raise Invalid(Reason.BAD_DATA, why)
    if not 2 <= len(classes := list_categories(known)) <= MAX_CLASSES:
        why = f"{name!r} has {len(classes):,} different labels, but a competition needs 2 to {MAX_CLASSES:,} classes"
        raise Invalid(Reason.BAD_DATA, why)
    target = put_positive_class_last(Target(name, classes), options.positive_class)
    codes = np.column_stack([match_categories(target.classes, column) for column in solution.labels.values()])
    return PredictionFiles(solution.id_column, target, "", tuple(others)), np.where(codes < 0, np.nan, codes)


def _split(solution: Solution, setup: PredictionFiles, options: Options) -> tuple[Rows, Rows]:
    """Return the rows of the test set and of the leaderboard. The order is random, so a slice is a sample."""
    rows = np.arange(len(solution.ids))
    most = min(MAX_LEADERBOARD_ROWS, MAX_LEADERBOARD_OUTPUTS // max(len(setup.target.classes), len(setup.target_names)))
    if solution.usage is not None and (solution.usage == PUBLIC).any():
        hidden, board = rows[solution.usage == PRIVATE], rows[solution.usage == PUBLIC][:most]
    else:
        rows = rows if solution.usage is None else rows[solution.usage != IGNORED]
        count = min(most, int(LEADERBOARD_SHARE * len(rows))) if options.prize else 0
        board, hidden = np.split(rows, [count if count >= MIN_LEADERBOARD_ROWS else 0])
    board = board[: max(0, MAX_ROWS - len(hidden))]
    if not MIN_ROWS <= len(hidden) <= MAX_ROWS:
        advice = "add rows" if len(hidden) < MIN_ROWS else "mark the others as Ignored in a column named Usage"
        why = f"the solution has {len(hidden):,} hidden rows, but a test set has {MIN_ROWS} to {MAX_ROWS:,}: {advice}"
        raise Invalid(Reason.BAD_DATA, why)
    if solution.weights is not None and options.weight:
        columns = {options.weight: solution.weights}
        select_complete_rows(columns, np.union1d(hidden, board), other_targets=(), weight=options.weight, notes={})
    return hidden, board if len(board) >= MIN_LEADERBOARD_ROWS else board[:0]


def _encode_rows(solution: Solution, setup: PredictionFiles, labels: Array, rows: Rows, scored: Rows) -> Encoded:
    targets = labels[rows].astype(np.int64 if setup.target.classes else np.float32)
    extras = {} if solution.weights is None else {WEIGHT: solution.weights[rows].astype(np.float32)}
    return Encoded(np.searchsorted(scored, rows)[:, None], targets if setup.other_targets else targets[:, 0], extras)


def _build_evaluator(setup: PredictionFiles, targets: Array, options: Options) -> dict[str, Any]:
    needs_name = options.metric is not None and get_metric(options.metric).needs_positive_class
    scoring = choose_scoring(
        setup.target,
        targets,
        metric=options.metric,
        positive_class=options.positive_class if needs_name or len(setup.target.classes) != 2 else None,
        weight=WEIGHT if options.weight else None,
        is_raw=True,
    )
    labels = {TARGET: len(setup.target_names), **({WEIGHT: 1} if options.weight else {})}
    return describe_scoring(INPUT, {"labels": labels}, {"target": TARGET, **scoring})


def _require_scorable(template: Template, architecture: bytes, evaluator: dict[str, Any], test_set: Encoded) -> None:
    most = count_scorable_rows(architecture, evaluator, rows=MIN_ROWS, row_bytes=test_set.row_bytes)
    if template.form is Form.PROBABILITIES:  # an entry is then 4 bytes for each row and class
        most = min(most, MAX_ENTRY_BYTES // (4 * len(template.setup.target.classes)))
    if len(test_set.targets) > most:
        why = f"with this many classes or targets, {template.metric.label} can score at most {most:,} rows"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: mark the others as Ignored in a column named Usage")


def _fit_constant(template: Template, rows: Encoded) -> Array:
    """Return the best prediction that is the same for all rows, rounded so that it reveals no single label."""
    columns, classes = rows.targets.reshape(len(rows.targets), -1).T, len(template.setup.target.classes)
    if template.form is Form.NUMBER:
        values = [fit_constant_value(template.metric, column, rows.weights) for column in columns]
        return np.round(values, 1 - floor(log10(template.scale)))
    counts = np.array([np.bincount(column, rows.weights, classes) for column in columns], np.float64)
    if template.form is Form.CLASS:  # never predicting the positive class would score an F1 of zero
        return np.ones(len(columns)) if template.metric.needs_positive_class else counts.argmax(axis=1)
    shares = counts.clip(counts.sum() / counts.size / 1000) / counts.sum(axis=1, keepdims=True)
    shares = _round_shares(shares)
    shares = _round_shares(shares / shares.sum(axis=1, keepdims=True), digits=6)
    return np.asarray(shares[0] if template.form is Form.PROBABILITIES else shares[:, 1])


def _round_shares(shares: Array, *, digits: int = 2) -> Array:
    return np.array([[float(f"{share:.{digits}g}") for share in row] for row in shares])


def _read_baseline(source: Path | Any, template: Template) -> Array:
    try:
        return read_predictions(source, template)
    except Invalid as error:
        error.add_note("With --predictions, --model is a table of your own predictions for the rows of the solution.")
        raise


def _score(template: Template, predictions: Array, rows: Encoded, where: str) -> PseudoValues:
    outputs = compute_outputs(template.setup, template.metric, predictions[rows.inputs[:, 0]])
    return score_outputs(template.metric.name, outputs, rows.targets, where, scale=template.scale, weights=rows.weights)


def _is_scorable(template: Template, predictions: Array, rows: Encoded) -> bool:
    try:
        return tuple(_score(template, predictions, rows, "rows")) != OUT_OF_RANGE
    except Invalid:  # for example, AUC on rows of one class
        return False


def _validate(template: Template, candidates: dict[str, Array], test_set: Encoded) -> Validation:
    """Score the constant and the owner's predictions, which become public. Raises Invalid if these cannot be used."""
    runs = {name: _score(template, one, test_set, "hidden rows") for name, one in candidates.items()}
    losses = {name: template.metric.best_score - np.mean(run) for name, run in runs.items()}
    if OWN in losses and losses[OWN] <= MIN_LOSS * losses[CONSTANT]:
        why = "your predictions are almost perfect, and the baseline is published: pass predictions, and not the labels"
        raise Invalid(Reason.BAD_DATA, why)
    if OWN in losses and losses[OWN] >= losses[CONSTANT]:
        advice = f"The file needs {describe_columns(template.setup, template.metric)}"
        raise Invalid(Reason.BAD_DATA, f"your predictions are no better than a constant. {advice}")
    return Validation(len(test_set.targets), runs, OWN if OWN in runs else CONSTANT)


def _build_dummy_rows(template: Template, baseline: Array, *, has_weights: bool) -> Encoded:
    """Return the public rows on which operators try the baseline when the project opens. They hold no real label."""
    numbers, classes = np.arange(MIN_ROWS)[:, None], len(template.setup.target.classes)
    if classes:
        targets = np.tile(numbers % classes, len(template.setup.target_names))
    else:  # near the predictions, so that every metric is defined and within its range
        values = baseline[:MIN_ROWS]
        targets = (values + np.where(values < 0, -1, 1) * template.scale * (1 + numbers % 2)).astype(np.float32)
    extras = {WEIGHT: np.ones(MIN_ROWS, np.float32)} if has_weights else {}
    return Encoded(numbers, targets if template.setup.other_targets else targets[:, 0], extras)


def _check_precision(setup: PredictionFiles, solution: Solution, scored: Rows) -> list[str]:
    as_table = RawPreprocessing((), setup.target, other_targets=setup.other_targets)
    labels = {name: values[scored] for name, values in solution.labels.items()}
    return check_target_precision(as_table, labels, setup.target.name)


def _link_files(setup: PredictionFiles, attachments: dict[str, bytes], links: Sequence[DataLink]) -> PredictionFiles:
    sample, files = (compute_cid(attachments[name]) for name in (SAMPLE_SUBMISSION, DATA_ARCHIVE))
    linked = replace(setup, sample=sample, files=files, links=tuple(links))
    try:
        parse_preprocessing(encode_preprocessing(linked))
    except Invalid as error:
        raise Invalid(Reason.BAD_SETTING, f"--link needs a URL and a SHA-256 hash: {error.message}") from error
    return linked


def _describe_project(template: Template, data: Path) -> bytes:
    setup = template.setup
    description = (
        f"Predict {', '.join(setup.target_names)} for {len(template.ids):,} rows, by any method. An entry is a table "
        f"with {describe_columns(setup, template.metric)}."
    )
    title = clean_text(f"{setup.target.name} from {data.resolve().name}")[:MAX_TITLE]
    return encode_document({"format": METADATA_FORMAT, "title": title, "description": description[:MAX_TEXT]})


def _describe_setup(template: Template, solution: Solution, *, hidden: int, files: int, size: int) -> dict[str, str]:
    unscored = len(template.ids) - template.rows
    return {
        "data": f"{format_count(files, 'file')}, {size / 2**20:,.1f} MiB compressed, without dotfiles",
        "rows": f"{hidden:,} with hidden labels" + (f", and {unscored:,} that are not scored" if unscored else ""),
        "entries": f"a table with {describe_columns(template.setup, template.metric)}",
        **solution.notes,
    }
