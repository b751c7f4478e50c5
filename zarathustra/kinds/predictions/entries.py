"""Reads a file of predictions as people save it, and rejects a wrong one with its line.

The portal's `predictions.js` applies the same rules in the browser, so change both together.
"""

import csv
import io
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, islice
from math import sqrt
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.core.cell_text import clean_text
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.sentences import join_names
from zarathustra.datasets.features import Rows, format_count
from zarathustra.datasets.sources import MAX_TABLE_BYTES, read_cells
from zarathustra.datasets.tables.cells import COMMA, TWO_MEANINGS
from zarathustra.datasets.tables.columns import parse_columns
from zarathustra.datasets.tables.table import INDEX_COLUMNS, Avoidable, RawTable, Request, Table, find_column, refuse
from zarathustra.formats.metrics import Metric
from zarathustra.formats.open_architecture import MAX_OUTPUT, OpenArchitecture
from zarathustra.formats.preprocessing import Array, PredictionFiles
from zarathustra.kinds.predictions.classes import could_be_class, match_classes, parse_value
from zarathustra.kinds.predictions.description import (
    FAR_OFF,
    HARD_LABELS,
    MAX_SHRINKAGE,
    TOO_SMALL,
    Form,
    choose_form,
    compute_max_distance,
    compute_min_size,
    describe_columns,
    list_classes,
    list_columns,
)
from zarathustra.kinds.predictions.ids import (
    SEPARATOR,
    IdIndex,
    has_columns,
    quote_id,
    read_ids,
    read_texts,
    require_distinct,
    split_ids,
)
from zarathustra.kinds.predictions.lookup import encode_lookup, preserve_order, rank_classes

ROUNDING: Final = 0.0051  # of a probability with two decimals
OVERSHOOT: Final = 1e-3  # by which floating-point errors can put a probability outside 0 to 1
MAX_UNLISTED: Final = 0.1  # of the rows; if more have an unlisted class, the file codes its classes differently
BASE_BYTES, ROW_BYTES, CELL_BYTES = 2**24, 4_096, 32  # a file's size limit, which leaves room for other columns


@dataclass(frozen=True)
class Template:
    """What a competition asks an entry for: one prediction for each of the first `rows` ids. Later ids are optional.

    `typical` has the numbers that the sample submission predicts. `spellings` has the host's own cells for the ids
    that were cleaned for comparison.
    """

    setup: PredictionFiles
    metric: Metric
    ids: Sequence[str]
    rows: int
    scale: float = 1.0
    typical: Sequence[float | None] = ()
    spellings: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def form(self) -> Form:
        return choose_form(self.setup, self.metric)


def write_sample(template: Template, constant: Array) -> bytes:
    """Return the sample submission, which lists the ids by row number and predicts the same for each."""
    setup = template.setup
    cells = [setup.target.classes[int(one)] if template.form is Form.CLASS else f"{one:.12g}" for one in constant]
    if template.form is Form.RANKING:
        cells = [" ".join(setup.target.classes[code] for code in np.argsort(-constant)[: template.metric.top_k])]
    return write_predictions(template, [cells] * len(template.ids))


def write_predictions(template: Template, rows: Iterable[Sequence[str]]) -> bytes:
    """Return a CSV file with these cells beside the template's first ids. Nothing is escaped, so that ids match."""
    setup, text = template.setup, io.StringIO()
    header = [*setup.id_columns, *list_columns(setup, template.metric)]
    ids = (template.spellings.get(one) or one.split(SEPARATOR) for one in template.ids)
    body = ([*id_cells, *cells] for id_cells, cells in zip(ids, rows, strict=False))
    csv.writer(text, lineterminator="\n").writerows(chain([header], body))
    # Excel needs a byte order mark for any other letter, but Python's `csv` takes it for a part of the first name.
    is_ascii = text.getvalue().isascii() and "".join(setup.target.classes).isascii()
    return text.getvalue().encode("utf-8" if is_ascii else "utf-8-sig")


def load_template(setup: PredictionFiles, metric: Metric, architecture: OpenArchitecture, sample: bytes) -> Template:
    """Build the template of a published competition from its sample submission. Raises Invalid(BAD_DATA)."""
    ids, spellings = list[str](), dict[str, Sequence[str]]()
    try:
        lines, positions = csv.reader(io.StringIO(sample.decode("utf-8-sig"), newline="")), range(len(setup.id_columns))
        first = list(islice(lines, 2))[1]
        for cells in chain([first], lines):
            written = [cells[at] for at in positions]
            ids.append(SEPARATOR.join(cleaned := list(map(clean_text, written))))
            if cleaned != written:
                spellings[ids[-1]] = written
    except (UnicodeError, csv.Error, IndexError) as error:
        raise refuse("the host's sample submission is malformed") from error
    rows = architecture.inputs[0].num_values
    if not 0 < rows <= len(ids):
        raise refuse("the host's sample submission does not fit the project's architecture")
    typical = tuple(map(parse_value, first[len(positions) :]))
    return Template(setup, metric, ids, rows, architecture.output_specs[0].scale, typical, spellings)


def warn(message: Finding | str) -> None:
    """Warn about every file. `warnings.warn` would show a message only once in each process."""
    warnings.warn_explicit(str(message), UserWarning, "your predictions", 0, module=__name__)


def convert_predictions(source: Path | Any, template: Template, report: Callable[[Finding], None] = warn) -> bytes:
    """Convert predictions, given as a table or its file, to the model file that enters the competition."""
    return encode_lookup(template.setup, template.metric, read_predictions(source, template, report))


def read_predictions(source: Path | Any, template: Template, report: Callable[[Finding], None] = warn) -> Array:
    """Return the predictions in the order of the row numbers, as rows × columns.

    A class is given by its number, and a ranking as in `rank_classes`. Raises Invalid(BAD_DATA), with the line of the
    first row that is wrong. `report` is told if the predictions are valid, but would waste the entry.
    """
    try:
        raw = _load(source, template)
        positions = _match_rows(raw, template)
        is_scored = positions < template.rows
        values = _read_values(raw.keep(is_scored, {}), template)
    except Invalid as error:
        error.add_note(f"This competition takes a table with {describe_columns(template.setup, template.metric)}.")
        raise
    if _are_hard_labels(values, template.form):
        report(Finding(Rule.HARD_LABELS, HARD_LABELS))
    if _are_too_small(values, template):
        report(Finding(Rule.FAR_OFF_PREDICTIONS, TOO_SMALL))
    elif _are_far_off(values, template):
        report(Finding(Rule.FAR_OFF_PREDICTIONS, FAR_OFF))
    return np.asarray(values[np.argsort(positions[is_scored])])


def _are_hard_labels(values: Array, form: Form) -> bool:
    if form is Form.SCORE and len(np.unique(values)) == 2:  # such as -1 and 1
        return True
    return form in (Form.SCORE, Form.PROBABILITY, Form.PROBABILITIES) and bool(np.isin(values, (0, 1)).all())


def _are_far_off(values: Array, template: Template) -> bool:
    limit = compute_max_distance(template.metric, template.scale)
    if limit is None or len(template.typical) != values.shape[1]:
        return False
    return sqrt(np.square(values - np.array(template.typical, float)).mean()) > limit


def _are_too_small(values: Array, template: Template) -> bool:
    """Return whether predictions are tiny beside the labels. A column of zeros is a baseline, and has no unit."""
    min_size = compute_min_size(template.metric, template.scale)
    if min_size is None or len(template.typical) != values.shape[1]:
        return False
    sizes, typical = np.sqrt(np.square(values).mean(axis=0)), np.abs(np.array(template.typical, float))
    return bool(0 < sizes.max() < min_size or ((sizes > 0) & (sizes * MAX_SHRINKAGE < typical)).any())


def _load(source: Path | Any, template: Template) -> RawTable:
    setup, count = template.setup, len(template.ids)
    if hasattr(type(source), "to_frame") and set(getattr(getattr(source, "index", None), "names", ())) == {None}:
        source = _name_index(source, template)
    size = BASE_BYTES + count * (ROW_BYTES + CELL_BYTES * (len(setup.target.classes) + len(setup.target_names)))
    names = (*setup.id_columns, *setup.target_names, *list_classes(setup))
    request = Request(setup.id_columns, names=names, ids=frozenset(split_ids(template.ids)[0]))
    raw = read_cells(source, request, max_bytes=min(size, MAX_TABLE_BYTES))
    if len(raw.lines) > 2 * count:  # a few surplus rows are reported with their lines
        raise refuse(f"the table has {len(raw.lines):,} rows, but this competition has only {count:,} ids")
    return raw


def _name_index(series: Any, template: Template) -> Any:
    """Declare the unnamed index of a pandas Series to hold ids, unless it may only count the rows."""
    numbers, names = list(map(str, range(len(series)))), template.setup.id_columns
    if series.index.nlevels != len(names) or list(map(str, series.index)) == numbers != list(template.ids):
        raise refuse(f"the Series has no ids: make {join_names(names)} its index")
    return series.rename_axis(list(names))


def _match_rows(raw: RawTable, template: Template) -> Rows:
    ids = read_ids(raw, template.setup.id_columns)
    positions = IdIndex(template.ids).match(ids)
    if len(unknown := np.flatnonzero(positions < 0)):
        others = f", nor are those of {format_count(len(unknown) - 1, 'more row')}" if len(unknown) > 1 else ""
        where = f"line {raw.lines[unknown[0]]}: the id {quote_id(ids[unknown[0]])}"
        raise refuse(f"{where} is not a row of this competition{others}")
    require_distinct(positions.tolist(), ids, raw)
    if len(missing := np.setdiff1d(np.arange(template.rows), positions)):
        examples = ", ".join(quote_id(template.ids[row]) for row in missing[:3])
        raise refuse(f"there is no prediction for {len(missing):,} of the {template.rows:,} ids, such as {examples}")
    return positions


def _read_values(raw: RawTable, template: Template) -> Array:
    setup, form = template.setup, template.form
    id_columns = [find_column(name, raw.cells.column_names) for name in setup.id_columns]
    others = [name for name in raw.cells.column_names if name not in id_columns]
    by_class = [] if setup.other_targets else _find_class_columns(others, list_classes(setup))
    if form is Form.PROBABILITIES and not by_class:
        raise refuse("the table does not have one column for each class")
    if by_class and (form in (Form.PROBABILITIES, Form.RANKING) or not has_columns(others, setup.target_names)):
        _require_filled_in(raw, by_class, others)
        return _read_class_probabilities(raw, by_class, template)
    names = _find_target_columns(others, setup.target_names)
    _require_filled_in(raw, names, others)
    if form in (Form.SCORE, Form.PROBABILITY):
        _require_scores(raw, names, others, setup)
        if (labels := _find_class_labels(raw, names, setup)) is not None:
            return labels
    if form is Form.CLASS:
        return np.column_stack([_read_classes(raw, name, setup) for name in names])
    if form is Form.RANKING:
        return _read_rankings(raw, names[0], setup.target.classes, template.metric.top_k)
    if form is Form.PROBABILITY:
        return _read_probabilities(raw, names)
    limit = np.inf if form is Form.SCORE else MAX_OUTPUT * template.scale  # operators would clip larger values
    if template.metric.uses_ranks:
        return preserve_order(_read_numbers(raw, names, -np.inf, np.inf), limit)
    if template.metric.needs_nonnegative_target:  # log(1 + value) exists above -1
        return _read_numbers(raw, names, 0, limit, tolerance=1)
    return _read_numbers(raw, names, -limit, limit)


def _require_filled_in(raw: RawTable, used: Sequence[str], names: Sequence[str]) -> None:
    """Raise Invalid(BAD_DATA) if the sample's constant is still in place, beside a column that would be ignored."""
    if added := _find_ignored_column(raw, used, names, max_values=1):
        raise refuse(
            f"the column {used[0]!r} has the same value in every row, and {added!r} would be ignored: write your "
            f"predictions into {used[0]!r}, or remove one of the two columns"
        )


def _find_ignored_column(raw: RawTable, used: Sequence[str], names: Sequence[str], *, max_values: int) -> str | None:
    """Return an unused column with more than `max_values` distinct values, if no used column has that many."""
    ignored = [name for name in names if name not in (*used, *INDEX_COLUMNS)]
    if not ignored or any(len(set(read_texts(raw, name))) > max_values for name in used):
        return None
    return next((name for name in ignored if len(set(read_texts(raw, name))) > max_values), None)


def _find_class_columns(names: Sequence[str], classes: Sequence[str]) -> list[str]:
    """Return the column of each class, or an empty list unless every class has exactly one."""
    codes = match_classes(classes, names).tolist()
    is_complete = all(codes.count(code) == 1 for code in range(len(classes)))
    return [names[codes.index(code)] for code in range(len(classes))] if is_complete else []


def _require_scores(raw: RawTable, used: Sequence[str], names: Sequence[str], setup: PredictionFiles) -> None:
    """Raise Invalid(BAD_DATA) for hard labels beside a column that may have the scores, or for the wrong class."""
    if added := _find_ignored_column(raw, used, names, max_values=2):
        raise refuse(
            f"the column {used[0]!r} has only two values, but the metric scores probabilities, and {added!r} would be "
            f"ignored: write your probabilities into {used[0]!r}, or remove the other columns"
        )
    classes = setup.target.classes
    is_renamed = not has_columns(used, setup.target_names) and used[0] != "0"  # pandas names any column 0
    if is_renamed and match_classes(classes, used)[0] == 0:
        raise refuse(f"the column is named after the class {classes[0]!r}, but must predict {classes[1]!r}")


def _find_class_labels(raw: RawTable, names: Sequence[str], setup: PredictionFiles) -> Array | None:
    """Return 0 and 1 for columns that have only the two classes, such as "no" and "yes", or else None."""
    columns = [read_texts(raw, name) for name in names]
    distinct = list(set(chain(*columns)))
    if len(distinct) > 2 or (match_classes(("0", "1"), distinct) >= 0).all():  # 0 and 1 are always probabilities
        return None
    codes = np.column_stack([match_classes(setup.target.classes, texts) for texts in columns])
    return codes.astype(np.float64) if (codes >= 0).all() else None


def _find_target_columns(names: Sequence[str], targets: Sequence[str]) -> list[str]:
    """Return the targets' columns. The only column beside the id may have any name."""
    named = [name for name in names if name not in INDEX_COLUMNS] or names
    if len(targets) == len(named) == 1:
        return list(named)
    return [find_column(target, names) for target in targets]


def _read_probabilities(raw: RawTable, names: Sequence[str]) -> Array:
    return _read_numbers(raw, names, 0, 1, tolerance=OVERSHOOT, are_shares=True)


def _read_numbers(
    raw: RawTable, names: Sequence[str], low: float, high: float, *, tolerance: float = 0, are_shares: bool = False
) -> Array:
    """Read columns of numbers from `low` to `high`. A value that is outside by at most `tolerance` is clipped.

    "12%" is 12, as in a host's table, unless the numbers `are_shares`.
    """
    table = _parse_numbers(replace(raw, cells=raw.cells.select(names)))
    percentages = [name for name, unit in table.units.items() if are_shares and unit == "%"]
    columns = {**table.columns, **{name: table.columns[name] / 100 for name in percentages}}
    if nested := [name for name in names if columns[name].ndim > 1]:
        raise refuse(f"the column {nested[0]!r} holds lists, but needs one number in each row")
    values = np.column_stack([columns[name] for name in names]).astype(np.float64)
    if len(wrong := np.argwhere(~((values >= low - tolerance) & (values <= high + tolerance)))):
        row, column = wrong[0]
        value = values[row, column]
        problem = "is empty or not finite" if np.isnan(value) else f"is {value:.10g}, but must be {low:g} to {high:g}"
        raise refuse(f"line {raw.lines[row]}: {names[column]!r} {problem}")
    return values.clip(low, high)


def _parse_numbers(raw: RawTable) -> Table:
    """Parse every column as numbers. Raises Invalid if no cell shows whether "47,135" has a decimal comma."""
    texts = (
        cells for cells in raw.cells.columns if pa.types.is_string(cells.type) or pa.types.is_large_string(cells.type)
    )
    has_commas = any(pc.any(pc.match_substring(cells, COMMA)).as_py() for cells in texts)
    default = None if has_commas else raw.decimal  # the commas between cells say nothing about those inside quotes
    try:
        return parse_columns(raw, dict.fromkeys(raw.cells.column_names, "number"), default=default)
    except Avoidable as error:  # an entry has none of the options of `project init`
        advice = ": write more decimals, or no separator" if error.plain.endswith(TWO_MEANINGS) else ""
        raise refuse(error.plain + advice) from None


def _read_class_probabilities(raw: RawTable, names: Sequence[str], template: Template) -> Array:
    form, values = template.form, _read_probabilities(raw, names)
    sums = values.sum(axis=1, keepdims=True)
    if len(wrong := np.flatnonzero(np.abs(sums - 1) > min(ROUNDING * len(names), 0.5))):
        raise refuse(f"line {raw.lines[wrong[0]]}: the probabilities add up to {sums[wrong[0], 0]:.4g}, and not to 1")
    if form is Form.CLASS:
        return np.asarray(values.argmax(axis=1, keepdims=True))
    if form is Form.RANKING:
        return rank_classes(values, template.metric.top_k)
    if form is Form.SCORE:  # dividing by a rounded sum could change the order
        return values[:, 1:]
    return np.asarray((values / sums)[:, 0 if form is Form.PROBABILITIES else 1 :])


def _read_rankings(raw: RawTable, name: str, classes: Sequence[str], top_k: int) -> Array:
    """Read lists of classes, of which only the first `top_k` count."""
    lists = [text.split(" ")[:top_k] for text in read_texts(raw, name)]
    codes = iter(match_classes(classes, [word for words in lists for word in words]).tolist())
    points = np.zeros((len(lists), len(classes)), np.int8)
    for row, words in enumerate(lists):
        for place, word in enumerate(words):
            if (code := next(codes)) < 0 or points[row, code]:
                problem = f"has {word[:60]!r}{', not a class' if code < 0 else ' twice'}" if word else "is empty"
                raise refuse(f"line {raw.lines[row]}: {name!r} {problem}")
            points[row, code] = top_k - place
    return points


def _read_classes(raw: RawTable, name: str, setup: PredictionFiles) -> Array:
    """Return each row's class number. A few rows may have an unlisted class, if the competition has a spare number."""
    texts, classes = read_texts(raw, name), list_classes(setup)
    codes = match_classes(classes, texts)
    if not (unlisted := np.flatnonzero(codes < 0).tolist()):
        return codes
    is_allowed = len(classes) < len(setup.target.classes) and len(unlisted) <= MAX_UNLISTED * len(texts)
    for text in dict.fromkeys(texts[row] for row in unlisted):
        if not (is_allowed and could_be_class(classes, text)):
            problem = f"{text[:60]!r}, not a class" if text else "empty"
            raise refuse(f"line {raw.lines[texts.index(text)]}: {name!r} is {problem}")
    example = f"{texts[unlisted[0]][:60]!r} on line {raw.lines[unlisted[0]]}"
    warn(f"A class that no test row has, such as {example}, counts as wrong in {format_count(len(unlisted))}.")
    return np.where(codes < 0, len(classes), codes)
