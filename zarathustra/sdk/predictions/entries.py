"""Reads a file of predictions as people save it, and rejects a wrong one with its line."""

import csv
import io
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.formats.metrics import Metric
from zarathustra.formats.open_architecture import MAX_OUTPUT, OpenArchitecture
from zarathustra.formats.preprocessing import Array, PredictionFiles, match_categories
from zarathustra.sdk.datasets.features import Rows, format_count
from zarathustra.sdk.datasets.sources import load_cells
from zarathustra.sdk.datasets.tables.cells import BOOLEANS
from zarathustra.sdk.datasets.tables.columns import parse_columns
from zarathustra.sdk.datasets.tables.table import INDEX_COLUMNS, RawTable, find_column, fold_name, refuse
from zarathustra.sdk.predictions.ids import match_ids, read_ids, read_texts, require_distinct
from zarathustra.sdk.predictions.lookup import encode_lookup
from zarathustra.starter_kit.predictions import Form, choose_form, describe_columns, list_columns

ROUNDING: Final = 0.0051  # of a probability with two decimals
WHOLE_NUMBER: Final = re.compile(r"([-+]?[0-9]+)([.,]0{0,2}|\.0+)?")


@dataclass(frozen=True)
class Template:
    """What a competition asks an entry for: one prediction for each of the first `rows` ids. Later ids are optional."""

    setup: PredictionFiles
    metric: Metric
    ids: Sequence[str]
    rows: int
    scale: float = 1.0

    @property
    def form(self) -> Form:
        return choose_form(self.setup, self.metric)


def write_sample(template: Template, constant: Array) -> bytes:
    """Return the sample submission, which lists the ids by row number and predicts the same for each."""
    setup, text = template.setup, io.StringIO()
    cells = [setup.target.classes[int(one)] if template.form is Form.CLASS else f"{one:.12g}" for one in constant]
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow([setup.id_column, *list_columns(setup, template.metric)])
    writer.writerows([one, *cells] for one in template.ids)
    return text.getvalue().encode()


def load_template(setup: PredictionFiles, metric: Metric, architecture: OpenArchitecture, sample: bytes) -> Template:
    """Build the template of a published competition from its sample submission. Raises Invalid(BAD_DATA)."""
    try:
        ids = [cells[0] for cells in csv.reader(io.StringIO(sample.decode()))][1:]
    except (UnicodeError, csv.Error, IndexError) as error:
        raise refuse("the owner's sample submission is malformed") from error
    rows = architecture.inputs[0].num_values
    if not 0 < rows <= len(ids):
        raise refuse("the owner's sample submission does not fit the project's architecture")
    return Template(setup, metric, ids, rows, architecture.output_specs[0].scale)


def convert_predictions(source: Path | Any, template: Template) -> bytes:
    """Convert predictions, given as a table or its file, to the model file that enters the competition."""
    return encode_lookup(template.setup, template.metric, read_predictions(source, template))


def read_predictions(source: Path | Any, template: Template) -> Array:
    """Return the predictions in the order of the row numbers, as rows × columns. A class is given by its number.

    Raises Invalid(BAD_DATA), with the line of the first row that is wrong.
    """
    try:
        raw = load_cells(source, [template.setup.id_column])
        positions = _match_rows(raw, template)
        is_scored = positions < template.rows
        values = _read_values(raw.keep(is_scored, {}), template)
    except Invalid as error:
        error.add_note(f"This competition takes a table with {describe_columns(template.setup, template.metric)}.")
        raise
    return np.asarray(values[np.argsort(positions[is_scored])])


def _match_rows(raw: RawTable, template: Template) -> Rows:
    ids = read_ids(raw, template.setup.id_column)
    positions = match_ids(template.ids, ids)
    if len(unknown := np.flatnonzero(positions < 0)):
        others = f", nor are those of {format_count(len(unknown) - 1, 'more row')}" if len(unknown) > 1 else ""
        where = f"line {raw.lines[unknown[0]]}: the id {ids[unknown[0]][:60]!r}"
        raise refuse(f"{where} is not a row of this competition{others}")
    require_distinct(positions.tolist(), ids, raw)
    if len(missing := np.setdiff1d(np.arange(template.rows), positions)):
        examples = ", ".join(repr(template.ids[row][:60]) for row in missing[:3])
        raise refuse(f"there is no prediction for {len(missing):,} of the {template.rows:,} ids, such as {examples}")
    return positions


def _read_values(raw: RawTable, template: Template) -> Array:
    setup, form = template.setup, template.form
    id_column = find_column(setup.id_column, raw.cells.column_names)
    others = [name for name in raw.cells.column_names if name != id_column]
    by_class = [] if setup.other_targets else _find_class_columns(others, setup.target.classes)
    if form is Form.PROBABILITIES and not by_class:
        raise refuse("the table does not have one column for each class")
    if by_class and (form is Form.PROBABILITIES or not _has_columns(others, setup.target_names)):
        return _read_class_probabilities(raw, by_class, form)
    names = _find_target_columns(others, setup.target_names)
    if form in (Form.SCORE, Form.PROBABILITY) and not _has_columns(names, setup.target_names):
        _require_second_class(names[0], setup.target.classes)
    if form is Form.CLASS:
        return np.column_stack([_read_classes(raw, name, setup.target.classes) for name in names])
    return _read_numbers(raw, names, *_find_range(template))


def _find_class_columns(names: Sequence[str], classes: Sequence[str]) -> list[str]:
    """Return the column of each class, or an empty list unless every class has exactly one."""
    codes = match_categories(classes, np.array(names, object)).tolist()
    is_complete = all(codes.count(code) == 1 for code in range(len(classes)))
    return [names[codes.index(code)] for code in range(len(classes))] if is_complete else []


def _require_second_class(name: str, classes: Sequence[str]) -> None:
    """Raise Invalid(BAD_DATA) if a column's name says that it has the other probability. pandas names any column 0."""
    if name != "0" and match_categories(classes, np.array([name], object))[0] == 0:
        raise refuse(f"the column is named after the class {classes[0]!r}, but must predict {classes[1]!r}")


def _has_columns(names: Sequence[str], wanted: Sequence[str]) -> bool:
    return set(map(fold_name, wanted)) <= set(map(fold_name, names))


def _find_target_columns(names: Sequence[str], targets: Sequence[str]) -> list[str]:
    """Return the targets' columns. The only column beside the id may have any name."""
    named = [name for name in names if name not in INDEX_COLUMNS] or names
    if len(targets) == len(named) == 1:
        return list(named)
    return [find_column(target, names) for target in targets]


def _find_range(template: Template) -> tuple[float, float]:
    if template.form is Form.PROBABILITY:
        return 0, 1
    if template.form is Form.SCORE:
        return -np.inf, np.inf
    limit = MAX_OUTPUT * template.scale  # operators would clip larger values
    return 0 if template.metric.needs_nonnegative_target else -limit, limit


def _read_numbers(raw: RawTable, names: Sequence[str], low: float, high: float) -> Array:
    chosen = replace(raw, cells=raw.cells.select(names))
    columns = parse_columns(chosen, dict.fromkeys(names, "number"), default=raw.decimal).columns
    if nested := [name for name in names if columns[name].ndim > 1]:
        raise refuse(f"the column {nested[0]!r} holds lists, but needs one number in each row")
    values = np.column_stack([columns[name] for name in names]).astype(np.float64)
    if len(wrong := np.argwhere(~((values >= low) & (values <= high)))):
        row, column = wrong[0]
        value = values[row, column]
        problem = "is empty or not finite" if np.isnan(value) else f"is {value:.10g}, but must be {low:g} to {high:g}"
        raise refuse(f"line {raw.lines[row]}: {names[column]!r} {problem}")
    return values


def _read_class_probabilities(raw: RawTable, names: Sequence[str], form: Form) -> Array:
    values = _read_numbers(raw, names, 0, 1)
    sums = values.sum(axis=1, keepdims=True)
    if len(wrong := np.flatnonzero(np.abs(sums - 1) > min(ROUNDING * len(names), 0.5))):
        raise refuse(f"line {raw.lines[wrong[0]]}: the probabilities add up to {sums[wrong[0], 0]:.4g}, and not to 1")
    if form is Form.CLASS:
        return np.asarray(values.argmax(axis=1, keepdims=True))
    if form is Form.SCORE:  # dividing by a rounded sum could change the order
        return values[:, 1:]
    return np.asarray((values / sums)[:, 0 if form is Form.PROBABILITIES else 1 :])


def _read_classes(raw: RawTable, name: str, classes: Sequence[str]) -> Array:
    texts = np.array(read_texts(raw, name), object)
    codes = match_categories(classes, texts)
    if len(unknown := np.flatnonzero(codes < 0)):
        codes[unknown] = match_categories(classes, np.array(list(map(_respell, texts[unknown])), object))
    if len(unknown := np.flatnonzero(codes < 0)):
        text = texts[unknown[0]]
        raise refuse(
            f"line {raw.lines[unknown[0]]}: {name!r} is {repr(text[:60]) + ', not a class' if text else 'empty'}"
        )
    return codes


def _respell(text: str) -> str | float:
    """Return the other way in which libraries write a class: True for 1, or 2.0 and 2,0 for 2."""
    number = WHOLE_NUMBER.fullmatch(text)
    return float(number[1]) if number else BOOLEANS.get(text.casefold(), text)
