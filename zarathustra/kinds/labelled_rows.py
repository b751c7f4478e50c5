"""Reads a project's labelled rows back from its files, in a form in which two projects can be compared."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Final

import numpy as np

from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.datasets.containers import TABLE_ENDINGS
from zarathustra.datasets.features import take_rows
from zarathustra.datasets.sources import MAX_TABLE_BYTES, parse_content
from zarathustra.datasets.tables.formulas import unescape_table
from zarathustra.datasets.tables.table import RawTable, Request
from zarathustra.drafting.tensors import GROUP, INPUT, TARGET, list_extra_columns
from zarathustra.formats.archives import list_archive, read_member
from zarathustra.formats.preprocessing import Array, Columns, Media, PredictionFiles, Tabular, list_targets
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE, SAMPLE_SUBMISSION
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.predictions.entries import load_template
from zarathustra.kinds.predictions.ids import has_columns, join_columns, parse_inputs
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.table.files import write_rows

MAX_TABLES: Final = 8  # the largest ones of a prediction competition


def name_target(spec: ProjectSpec) -> str:
    """Return the name that the first target has in the rows of `decode_rows`."""
    fitted = spec.preprocessing
    if isinstance(fitted, Tabular | Media | PredictionFiles):
        return fitted.target.name
    labels = spec.evaluator.data.labels if spec.evaluator.data else {}
    return next(iter(labels), "")


def list_labels(spec: ProjectSpec) -> set[str]:
    """Return the names of the columns that are no inputs."""
    fitted = spec.preprocessing
    if isinstance(fitted, Tabular | Media):
        return {*list_targets(fitted), *list_extra_columns(fitted).values()}
    if isinstance(fitted, PredictionFiles):
        return set(fitted.target_names)
    return set(spec.evaluator.data.labels if spec.evaluator.data else ())


def decode_training_rows(spec: ProjectSpec, arrays: Mapping[str, Array], files: Mapping[str, bytes]) -> Columns:
    """Return the columns of the public rows. `arrays` are the data set, and `files` the attachments."""
    if not isinstance(setup := spec.preprocessing, PredictionFiles):
        return decode_rows(spec, arrays, files)
    tables = (raw for raw in _iter_tables(files, "train") if has_columns(raw.cells.column_names, setup.target_names))
    return next((parse_inputs(raw, _list_numbering(setup)) for raw in tables), {})


def decode_rows(spec: ProjectSpec, arrays: Mapping[str, Array], files: Mapping[str, bytes]) -> Columns:
    """Return the rows of a test set with the host's column names, categories and units, as far as they are known."""
    fitted = spec.preprocessing
    if isinstance(fitted, PredictionFiles):
        return _join_test_table(spec, fitted, arrays, files)
    if isinstance(fitted, Media):
        return get_kind(fitted).decode_rows(arrays[INPUT], arrays[TARGET])
    if isinstance(fitted, Tabular):
        ((name, content),) = write_rows(fitted, arrays).items()
        return parse_inputs(parse_content(content, Request(()), Path(name)), [fitted.group or ""])
    return {name: values for name, values in arrays.items() if name != GROUP}


def _join_test_table(
    spec: ProjectSpec, setup: PredictionFiles, arrays: Mapping[str, Array], files: Mapping[str, bytes]
) -> Columns:
    """Return the inputs that a public table has for the ids of labelled rows, and their first target."""
    metric = spec.evaluator.goals[0].definition
    sample_ids = load_template(setup, metric, spec.open_architecture, files[SAMPLE_SUBMISSION]).ids
    ids = [unescape_cell(sample_ids[number]) for number in arrays[INPUT][:, 0].tolist()]
    targets = arrays[TARGET].reshape(len(ids), -1)[:, 0]
    labels = np.array(setup.target.exact_classes, object)[targets] if setup.target.classes else targets
    for raw in _iter_tables(files, "test"):
        if has_columns(raw.cells.column_names, setup.id_columns):
            positions = {text: row for row, text in enumerate(join_columns(raw, setup.id_columns))}
            if all(text in positions for text in ids):
                rows = np.array([positions[text] for text in ids])
                return {**take_rows(parse_inputs(raw, _list_numbering(setup)), rows), setup.target.name: labels}
    return {}


def _list_numbering(setup: PredictionFiles) -> tuple[str, ...]:
    """Return a single column of ids, which may be generated again for each split. Several ones describe the row."""
    return () if setup.other_ids else tuple(setup.id_columns)


def _iter_tables(files: Mapping[str, bytes], first: str) -> Iterator[RawTable]:
    """Yield the largest tables among the host's files, starting with those that have `first` in their path.

    They are unescaped, so that rows which 0.12.0 published with apostrophes are still recognized.
    """
    archive = files.get(DATA_ARCHIVE, b"")
    members = list_archive(archive) if archive else []
    tables = [(name, size) for name, size in members if PurePosixPath(name.lower()).suffix in TABLE_ENDINGS]
    for name, _ in sorted(tables, key=lambda table: (first not in table[0].lower(), -table[1]))[:MAX_TABLES]:
        with suppress(Invalid, NotUnicodeError):  # any file may be published, whether or not it is a table
            raw = parse_content(read_member(archive, name, MAX_TABLE_BYTES), Request(()), Path(name))
            yield replace(raw, cells=unescape_table(raw.cells))
