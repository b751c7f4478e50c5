"""Builds a competition whose entries are files of predictions, from the owner's data files and its solution."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import floor, log10
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows, format_count, take_rows
from zarathustra.datasets.splits import (
    MAX_LEADERBOARD_OUTPUTS,
    MAX_LEADERBOARD_ROWS,
    suggest_class,
)
from zarathustra.datasets.tables.cells import COMMA
from zarathustra.datasets.tables.decimal_marks import infer_decimal_mark
from zarathustra.datasets.tables.table import RawTable
from zarathustra.drafting.baselines.objectives import fit_constant_value
from zarathustra.drafting.baselines.validation import CONSTANT, PseudoValues, Validation, score_outputs
from zarathustra.drafting.column_roles import needs_numbers
from zarathustra.drafting.findings import review_findings
from zarathustra.drafting.labels import (
    Encoded,
    check_target_precision,
    leave_out_absent_classes,
    number_groups,
    select_complete_rows,
)
from zarathustra.drafting.metric_choice import choose_scoring, put_positive_class_last
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, count_scorable_rows, describe_scoring, measure_target_scale
from zarathustra.drafting.splitting import describe_split, find_keys
from zarathustra.drafting.tensors import GROUP, INPUT, TARGET, WEIGHT
from zarathustra.drafting.titles import build_title
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TEXT, MAX_TITLE, clean_text
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    DataLink,
    PredictionFiles,
    RawPreprocessing,
    encode_preprocessing,
    parse_preprocessing,
)
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE, SAMPLE_SUBMISSION
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.predictions.board_split import find_shared_column, group_equal_rows, split_solution
from zarathustra.kinds.predictions.data_folder import list_data_files, pack_data_files
from zarathustra.kinds.predictions.description import PROMISE, Form, describe_columns
from zarathustra.kinds.predictions.entries import Template, read_predictions, write_sample
from zarathustra.kinds.predictions.ids import (
    find_spellings,
    has_columns,
    mark_first_matches,
    parse_column,
    quote_id,
    sort_ids,
)
from zarathustra.kinds.predictions.leaks import find_leaks, find_leaks_in_split
from zarathustra.kinds.predictions.lookup import (
    MAX_ROWS,
    compute_outputs,
    describe_architecture,
    encode_lookup,
    rank_classes,
)
from zarathustra.kinds.predictions.public_tables import PublicTestTable, find_test_table, find_training_table
from zarathustra.kinds.predictions.solution import PUBLIC, Solution, read_solution
from zarathustra.kinds.predictions.table_split import TableSplit, split_table
from zarathustra.kinds.predictions.targets import (
    allow_other_class,
    encode_labels,
    list_predictable_classes,
    warn_about_tag_metric,
)
from zarathustra.kinds.predictions.trained_baseline import Trainer
from zarathustra.scoring.holdout import OUT_OF_RANGE
from zarathustra.store.unixfs import compute_cid

OWN: Final = "your predictions"
MIN_LOSS: Final = 0.001  # of a constant's loss; a baseline below this is taken for a copy of the labels
MAX_ENTRY_BYTES: Final = 128 * 2**20
CONSTANT_BASELINE: Final = "The baseline is a constant, so almost any entry wins the whole prize."
OWN_PREDICTIONS: Final = "Pass your own predictions with `model` (--baseline-file)."


@dataclass(frozen=True, kw_only=True)
class _Layout:
    """A solution after its split. `listed` are the rows of the sample submission, and `scored` those of both sets."""

    solution: Solution
    setup: PredictionFiles
    evaluator: dict[str, Any]
    listed: Rows
    scored: Rows
    test_set: Encoded
    leaderboard: Encoded
    notes: dict[str, str]
    findings: list[Finding]
    has_public_key: bool  # whether the training table has the column of groups or times
    time: str | None  # the column of a split by time, which may not be among the host's options


def build_prediction_parts(data: Path | Any, options: Options, train: Trainer) -> Parts:
    """Build the files of a competition on predictions. Raises Invalid with the cause."""
    if options.solution is None:
        options.progress("splitting the table")
        with TemporaryDirectory() as folder:
            split = split_table(data, Path(folder), options)
            options = replace(options, dropped=(), decimal=None)
            subject = data.stem if isinstance(data, Path) else ""
            parts = _build_parts(Path(folder), options, split, train, subject=subject)
            return replace(parts, split_lines=split.lines)
    if not isinstance(data, Path):
        raise Invalid(Reason.BAD_SETTING, "with a solution, the data is the path of a folder or file to publish")
    return _build_parts(data, options, None, train, subject=data.resolve().name)


def _build_parts(data: Path, options: Options, split: TableSplit | None, train: Trainer, *, subject: str) -> Parts:
    """Build a competition on the files in `data`, which are the host's own unless they come from a `split`."""
    files = list_data_files(data)
    layout = _lay_out(files, options, split)
    review_findings(layout.findings, options)  # before the training, which adds none that stops creation
    setup, evaluator, test_set, leaderboard = layout.setup, layout.evaluator, layout.test_set, layout.leaderboard
    has_board = len(leaderboard.targets) > 0
    known = leaderboard if has_board else test_set  # what is published says nothing about hidden rows if it need not
    numbers = np.append(test_set.inputs, leaderboard.inputs)
    ids = [layout.solution.ids[row] for row in layout.listed.tolist()]
    scale = 1.0 if setup.target.classes else measure_target_scale(test_set.targets)
    spellings = find_spellings(layout.solution.raw, layout.solution.id_columns)
    template = Template(setup, get_metric(evaluator["metric"]), ids, int(numbers.max()) + 1, scale, spellings=spellings)
    architecture = describe_architecture(setup, template.metric, rows=template.rows, scale=scale)
    _require_scorable(template, architecture, evaluator, test_set)

    options.progress("scoring the baseline")
    constant = np.tile(_fit_constant(template, known), (template.rows, 1))
    baseline = constant.astype(np.float64)
    name, weakness = CONSTANT, CONSTANT_BASELINE
    if options.model is not None:
        name, weakness = OWN, ""
        baseline[numbers] = _read_baseline(options.model, template, layout.solution, layout.scored)
    elif split is not None and not options.is_class:
        for_models = _choose_training_options(layout, options)
        try:
            trained = train(split.training, split.test, for_models)
        except Invalid as error:
            weakness = f"No model could be trained: {error.message}. {CONSTANT_BASELINE}"
        else:
            name, weakness = trained.name, trained.weakness
            baseline[numbers] = trained.to_entry(template)[layout.solution.positions[layout.scored]]
    validation = _validate(template, {CONSTANT: constant, name: baseline}, test_set)
    options.progress(f"packing {format_count(len(files), 'file')}")
    secrets = (
        [options.solution.read_bytes()] if isinstance(options.solution, Path) and options.solution.is_file() else []
    )
    attachments = {
        SAMPLE_SUBMISSION: write_sample(template, constant[0]),
        DATA_ARCHIVE: pack_data_files(files, secrets),
    }
    size = len(attachments[DATA_ARCHIVE]) / 2**20
    about_prize = [Finding(Rule.WEAK_BASELINE, weakness, OWN_PREDICTIONS)] if weakness else []
    about_prize.append(Finding(Rule.UNENFORCED_CODE, PROMISE))
    return Parts(
        architecture=architecture,
        baseline=encode_lookup(setup, template.metric, baseline),
        evaluator=evaluator,
        metadata=_describe_project(template, subject),
        preprocessing=_link_files(setup, attachments, options.links),
        training=_build_dummy_rows(template, baseline, test_set.extras).to_file(),
        test_set=test_set.to_file(),
        validation=validation,
        notes={
            "data": f"{format_count(len(files), 'file')}, {size:,.1f} MiB compressed, without dotfiles",
            **layout.notes,
        },
        findings=[*layout.findings, *([] if options.is_class else about_prize)],
        leaderboard=leaderboard if has_board and _is_scorable(template, baseline, leaderboard) else None,
        attachments=attachments,
        time=layout.time,
    )


def _choose_training_options(layout: _Layout, options: Options) -> Options:
    """Return the options of a competition on models with the same metric, for the training file."""
    metric = get_metric(layout.evaluator["metric"])
    return replace(
        options,
        is_predictions=False,
        links=(),
        metric=metric.option,
        positive_class=options.positive_class if metric.needs_positive_class else None,
        has_classes=bool(layout.setup.target.classes),
        group=options.group if layout.has_public_key else None,
        time=options.time if layout.has_public_key else None,
    )


def _lay_out(files: Mapping[str, Path], options: Options, split: TableSplit | None) -> _Layout:
    options.progress("reading the solution")
    targets = [*filter(None, [options.target]), *options.other_targets]
    key = options.group or options.time
    roles = {"weight": options.weight, "key": key}
    read = partial(
        read_solution,
        split.solution if split else options.solution,
        id_columns=options.id_columns,
        targets=targets,
        is_numeric=needs_numbers(options.metric),
        **roles,
    )
    solution = read(decimal=options.decimal)
    test = find_test_table(files, solution, key)
    training = find_training_table(files, solution, [test.name] if test else [])
    if solution.has_doubtful_commas and training and infer_decimal_mark(training, solution.id_columns) == COMMA:
        solution = read(decimal=options.decimal or COMMA)
    setup, labels, metric = _encode_labels(solution, training, options)
    keys = None if key is None else _read_keys(solution, test, key, options)
    has_public_key = bool(key and training and has_columns(training.cells.column_names, [key]))
    is_random = keys is None and not (solution.usage is not None and PUBLIC in solution.usage)
    equal = group_equal_rows(solution, test) if test and is_random else None
    hidden, board = _split(solution, setup, keys if equal is None else equal, options)
    leaks = []
    if (
        test
        and len(board)
        and (shared := find_shared_column(test, training, labels, options, hidden=hidden, board=board))
    ):
        if is_random and not options.is_class:
            with suppress(Invalid):  # the finding says why the rows must be split in another way
                return _lay_out(files, shared.split_by(options), split)
        leaks.append(shared.describe(test.name))
    scored = np.append(hidden, board)
    listed, findings = _list_sample_rows(solution, setup, test, scored)
    extras = {} if solution.weights is None else {WEIGHT: solution.weights.astype(np.float32)}
    if options.group and keys is not None:
        extras[GROUP] = number_groups(keys, scored).astype(np.int32)
    evaluator = _build_evaluator(setup, labels[scored], list(extras), replace(options, metric=metric))
    chosen = get_metric(evaluator["metric"])

    options.progress("looking for leaked labels")
    has_classes = bool(setup.target.classes)
    if split is None or test is None:
        leaks += find_leaks(solution, labels, files, test, options, has_classes=has_classes)
    else:
        leaks += find_leaks_in_split(
            solution, labels, test, options, has_classes=has_classes, has_own_ids=split.has_own_ids
        )
    findings += [*Finding.each(Rule.LEAKED_TARGET, leaks), *_check_precision(setup, solution, scored)]
    findings += Finding.each(Rule.METRIC_MEANING, warn_about_tag_metric(setup, metric))
    test_set, notes = _encode_rows(setup, labels, extras, hidden, listed), dict(solution.notes)
    classes = list_predictable_classes(setup.target, training)
    evaluator, absent = leave_out_absent_classes(evaluator, test_set, classes, notes, is_open=True)
    return _Layout(
        solution=solution,
        time=options.time,
        setup=allow_other_class(setup, chosen),
        evaluator=evaluator,
        listed=listed,
        scored=scored,
        test_set=test_set,
        leaderboard=_encode_rows(setup, labels, extras, board, listed),
        notes={
            **_describe_rows(solution, options, hidden=len(hidden), board=len(board)),
            "entries": f"a table with {describe_columns(setup, chosen)}",
            "sample": f"in the order of {test.name}" if test else "sorted by id, because no table has all test ids",
            **notes,
        },
        findings=[*(split.findings if split else ()), *findings, *absent],
        has_public_key=has_public_key,
    )


def _encode_labels(
    solution: Solution, training: RawTable | None, options: Options
) -> tuple[PredictionFiles, Array, str | None]:
    """Return what `encode_labels` does, with the positive class as the second of two."""
    setup, labels, metric = encode_labels(solution, training, metric=options.metric, has_classes=options.has_classes)
    target = put_positive_class_last(setup.target, options.positive_class)
    return replace(setup, target=target), labels if target == setup.target else 1 - labels, metric


def _read_keys(solution: Solution, test: PublicTestTable | None, name: str, options: Options) -> Array:
    """Return each row's group or time as a number, from the solution or else from the public test table."""
    if has_columns(solution.raw.cells.column_names, [name]):
        raw, rows = solution.raw, np.argsort(solution.positions)
    elif test is not None and has_columns(test.raw.cells.column_names, [name]):
        raw, rows = test.raw.keep(mark_first_matches(test.rows), {}), test.order
    else:
        where = test.name if test else "a public table of the test rows"
        raise Invalid(Reason.BAD_SETTING, f"there is no column {name!r} in the solution or in {where}")
    keys = np.full(len(solution.ids), np.nan)
    keys[rows] = find_keys({name: parse_column(raw, name, "text" if options.group else None)[0]}, "", options)
    if len(gaps := solution.used_rows[np.isnan(keys[solution.used_rows])]):
        example = quote_id(solution.ids[gaps[0]])
        why = f"{name!r} is empty in {format_count(len(gaps))}, such as that of the id {example}"
        raise Invalid(Reason.BAD_DATA, f"{why}: fill it in, or mark the row as Ignored in a column named Usage")
    return keys


def _count_outputs(setup: PredictionFiles) -> int:
    """Return an upper bound of an entry's outputs per row. There may be one for unlisted classes."""
    return max(len(setup.target.classes) + 1, len(setup.target_names))


def _split(solution: Solution, setup: PredictionFiles, keys: Array | None, options: Options) -> tuple[Rows, Rows]:
    """Return the rows of the test set and of the leaderboard. Raises Invalid if they are too few or too many."""
    has_board = options.has_leaderboard or (solution.usage is not None and PUBLIC in solution.usage)
    most = min(MAX_LEADERBOARD_ROWS, MAX_LEADERBOARD_OUTPUTS // _count_outputs(setup)) if has_board else 0
    hidden, board = split_solution(solution, keys, is_by_time=bool(options.time), most=most, minimums=options.minimums)
    board = board[: max(0, min(len(hidden), MAX_ROWS - len(hidden)))]
    if not (low := options.min_hidden_rows) <= len(hidden) <= MAX_ROWS:
        more = f"add rows{suggest_class(len(hidden), low)}"
        advice = more if len(hidden) < low else "mark the others as Ignored in a column named Usage"
        why = f"the solution has {len(hidden):,} hidden rows, but a test set has {low} to {MAX_ROWS:,}: {advice}"
        raise Invalid(Reason.BAD_DATA, why)
    if solution.weights is not None and options.weight:
        columns = {options.weight: solution.weights}
        select_complete_rows(columns, np.union1d(hidden, board), other_targets=(), weight=options.weight, notes={})
    return hidden, board if len(board) >= options.minimums.leaderboard_rows else board[:0]


def _list_sample_rows(
    solution: Solution, setup: PredictionFiles, test: PublicTestTable | None, scored: Rows
) -> tuple[Rows, list[Finding]]:
    """Return the rows of the sample submission, and findings. The solution's own order may follow its labels."""
    rows = sort_ids(solution.ids) if test is None else test.order
    is_scored, most = np.isin(rows, scored), min(MAX_ROWS, MAX_ENTRY_BYTES // (4 * _count_outputs(setup)))
    if np.flatnonzero(is_scored)[-1] < max(most, len(scored)):  # an entry stores every row up to the last scored one
        return rows, []
    warning = (
        f"An entry cannot hold all {len(rows):,} rows, so {SAMPLE_SUBMISSION} lists only the {len(scored):,} that are "
        "scored, and entrants must pick these by id. To spare them that, remove the other rows from your files."
    )
    return rows[is_scored], [Finding(Rule.INCOMPLETE_KIT, warning)]


def _encode_rows(setup: PredictionFiles, labels: Array, extras: Columns, rows: Rows, listed: Rows) -> Encoded:
    """Return labelled rows, whose input is their position in the sample submission."""
    numbers = np.zeros(len(labels), np.int64)
    numbers[listed] = np.arange(len(listed))
    targets = _cast_targets(setup, labels[rows])
    return Encoded(numbers[rows, None], targets, take_rows(extras, rows))


def _cast_targets(setup: PredictionFiles, labels: Array) -> Array:
    return (labels if setup.other_targets else labels[:, 0]).astype(np.int64 if setup.target.classes else np.float32)


def _build_evaluator(setup: PredictionFiles, labels: Array, extras: Sequence[str], options: Options) -> dict[str, Any]:
    needs_name = options.metric is not None and get_metric(options.metric).needs_positive_class
    scoring = choose_scoring(
        setup.target,
        _cast_targets(setup, labels),
        metric=options.metric,
        positive_class=options.positive_class if needs_name or len(setup.target.classes) != 2 else None,
        weight=WEIGHT if options.weight else None,
        is_raw=True,
        has_prize=options.prize is not None,
    )
    widths = {TARGET: len(setup.target_names), **dict.fromkeys(extras, 1)}
    return describe_scoring(INPUT, {"labels": widths}, {"target": TARGET, **scoring})


def _require_scorable(template: Template, architecture: bytes, evaluator: dict[str, Any], test_set: Encoded) -> None:
    most = count_scorable_rows(architecture, evaluator, rows=MIN_ROWS, row_bytes=test_set.row_bytes)
    if template.form in (Form.PROBABILITIES, Form.RANKING):  # an entry is then 4 bytes for each row and class
        most = min(most, MAX_ENTRY_BYTES // (4 * len(template.setup.target.classes)))
    if len(test_set.targets) > most:
        why = f"with this many classes or targets, {template.metric.label} can score at most {most:,} rows"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: hide fewer, or mark the others as Ignored in a column named Usage")


def _fit_constant(template: Template, rows: Encoded) -> Array:
    """Return the best prediction that is the same for all rows, rounded so that it reveals no single label."""
    columns, classes = rows.targets.reshape(len(rows.targets), -1).T, len(template.setup.target.classes)
    if template.form is Form.NUMBER:
        values = [fit_constant_value(template.metric, column, rows.weights) for column in columns]
        return np.round(values, 1 - floor(log10(template.scale)))
    if template.metric.needs_tags:
        combinations, numbers = np.unique(rows.targets, axis=0, return_inverse=True)
        return np.asarray(combinations[np.bincount(numbers.ravel(), rows.weights).argmax()])
    counts = np.array([np.bincount(column, rows.weights, classes) for column in columns], np.float64)
    if template.form is Form.RANKING:
        return np.asarray(rank_classes(counts, template.metric.top_k)[0])
    if template.metric.joins_targets and len(columns) > 1:
        return _choose_frequent_tags(counts[:, 1] / counts.sum(axis=1))
    if template.form is Form.CLASS:  # never predicting the positive class would score an F1 of zero
        return np.ones(len(columns)) if template.metric.needs_positive_class else counts.argmax(axis=1)
    shares = counts.clip(counts.sum() / counts.size / 1000) / counts.sum(axis=1, keepdims=True)
    shares = _round_shares(shares)
    shares = _round_shares(shares / shares.sum(axis=1, keepdims=True), digits=6)
    return np.asarray(shares[0] if template.form is Form.PROBABILITIES else shares[:, 1])


def _choose_frequent_tags(shares: Array) -> Array:
    """Return the tags that give the best micro F1 if every row gets them."""
    ordered = np.sort(shares)[::-1]
    scores = np.cumsum(ordered) / (shares.sum() + 1 + np.arange(len(shares)))
    return np.asarray(shares >= ordered[scores.argmax()], np.int64)


def _round_shares(shares: Array, *, digits: int = 2) -> Array:
    return np.array([[float(f"{share:.{digits}g}") for share in row] for row in shares])


def _read_baseline(source: Path | Any, template: Template, solution: Solution, scored: Rows) -> Array:
    """Return the owner's predictions for the scored rows. The file may have the solution's other rows too."""
    ids = [solution.ids[row] for row in np.append(scored, np.setdiff1d(np.arange(len(solution.ids)), scored)).tolist()]
    try:
        return read_predictions(source, replace(template, ids=ids, rows=len(scored)))
    except Invalid as error:
        error.add_note("The baseline file must be a table of your own predictions for the rows of the solution.")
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
    """Score the candidates, of which the last is the baseline. Raises Invalid if the owner's own cannot be used."""
    runs = {name: _score(template, one, test_set, "hidden rows") for name, one in candidates.items()}
    losses = {name: template.metric.best_score - np.mean(run) for name, run in runs.items()}
    if OWN in losses and losses[OWN] <= MIN_LOSS * losses[CONSTANT]:
        why = "your predictions are almost perfect, and the baseline is published: pass predictions, and not the labels"
        raise Refusal.of(Rule.COPIED_TARGET, why)
    if OWN in losses and losses[OWN] >= losses[CONSTANT]:
        advice = f"The file needs {describe_columns(template.setup, template.metric)}"
        raise Refusal.of(Rule.CONSTANT_BEATS_BASELINE, f"your predictions are no better than a constant. {advice}")
    return Validation(len(test_set.targets), runs, list(runs)[-1])


def _build_dummy_rows(template: Template, baseline: Array, extras: Columns) -> Encoded:
    """Return the public rows on which operators try the baseline when the project opens. They hold no real label."""
    numbers, classes = np.arange(min(MIN_ROWS, template.rows))[:, None], len(template.setup.target.classes)
    if classes:
        targets: Array = np.tile(numbers % classes, len(template.setup.target_names))
    else:  # near the predictions, so that every metric is defined and within its range
        values = baseline[:MIN_ROWS]
        targets = values + np.where(values < 0, -1, 1) * template.scale * (1 + numbers % 2)
    ones = {name: np.ones(len(numbers), values.dtype) for name, values in extras.items()}
    return Encoded(numbers, _cast_targets(template.setup, targets), ones)


def _check_precision(setup: PredictionFiles, solution: Solution, scored: Rows) -> list[Finding]:
    as_table = RawPreprocessing((), setup.target, other_targets=setup.other_targets)
    labels = {name: values[scored] for name, values in solution.labels.items()}
    return check_target_precision(as_table, labels, setup.target.name)


def _link_files(setup: PredictionFiles, attachments: dict[str, bytes], links: Sequence[DataLink]) -> PredictionFiles:
    sample, files = (compute_cid(attachments[name]) for name in (SAMPLE_SUBMISSION, DATA_ARCHIVE))
    linked = replace(setup, sample=sample, files=files, links=tuple(links))
    try:
        parse_preprocessing(encode_preprocessing(linked))
    except Invalid as error:
        raise Invalid(
            Reason.BAD_SETTING, f"`links` (--link) needs a URL and a SHA-256 hash: {error.message}"
        ) from error
    return linked


def _describe_project(template: Template, subject: str) -> bytes:
    setup = template.setup
    description = (
        f"Predict {', '.join(setup.target_names)} for {len(template.ids):,} rows, by any method. An entry is a table "
        f"with {describe_columns(setup, template.metric)}."
    )
    title = clean_text(build_title(setup.target.name, subject))[:MAX_TITLE]
    return encode_document({"format": METADATA_FORMAT, "title": title, "description": description[:MAX_TEXT]})


def _describe_rows(solution: Solution, options: Options, *, hidden: int, board: int) -> dict[str, str]:
    unscored = len(solution.ids) - hidden - board
    notes = {"rows": f"{hidden:,} with hidden labels" + (f", and {unscored:,} that are not scored" if unscored else "")}
    if board and (options.group or options.time):
        notes["split"] = f"the test set has {describe_split(options)}, and the leaderboard the others"
    return notes
