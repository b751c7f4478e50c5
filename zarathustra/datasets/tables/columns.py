"""Infers the type of a file's raw columns, and parses them as numbers, dates or text. All table formats use this.

Arrow casts columns in plain notation. Other columns are parsed by `cells.py`, once for each distinct value.
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from operator import itemgetter
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from zarathustra.core.cell_text import clean_text
from zarathustra.core.errors import Invalid
from zarathustra.datasets.tables.arrow_types import convert_to_text, convert_typed, is_moment
from zarathustra.datasets.tables.cells import (
    BOOLEANS,
    COMMA,
    MISSING,
    MOST,
    POINT,
    find_ambiguity,
    find_decimal_mark,
    find_unit,
    is_missing,
    is_number,
    require_numbers,
)
from zarathustra.datasets.tables.dates import DMY, MDY, YMD, is_date, require_dates
from zarathustra.datasets.tables.numeric_dates import find_numeric_dates, require_numeric_dates
from zarathustra.datasets.tables.table import (
    MAX_CELLS,
    Cell,
    Kind,
    RawTable,
    Table,
    find_column,
    refuse,
    sample_row_mask,
)
from zarathustra.formats.preprocessing import UNIX

SAMPLE: Final = 1_000  # cells from which a column's type is inferred
MAX_SPELLINGS: Final = 2**16  # a target with more distinct texts holds numbers
HEAD_CELLS: Final = 64  # these are tried first, which usually saves a pass over the column
# A numeric column with few distinct values and several non-numbers, such as 0, 1, 2 and "3+", is categorical.
MAX_LEVELS, MIN_WORDS = 64, 5
_MARKERS: Final = sorted(
    {spell(one) for one in MISSING for spell in (str.lower, str.upper, str.title)} | {"NaN", "NaT"}
)
MAX_EXACT: Final = 2**53  # float64 holds every integer below this
CONVERTED_TO_UTC: Final = "converted to UTC"  # a note
_DATES: Final = ("date", "days")
_ORDERS: Final = {DMY: "day, month, year", MDY: "month, day, year"}
_AMBIGUOUS: Final = r"^[-+]?[1-9][0-9]{0,2}[.,][0-9]{3}$|^\.+$"  # the mark may separate thousands, or mean "missing"

Notes = dict[str, list[str]]  # the columns that each note applies to


def build_table(
    raw: RawTable, target: str, *, decimal: str | None, texts: Sequence[str] = (), time: str | None = None
) -> Table:
    """Parse a raw table's columns, inferring their types, and leave out the rows that have no target value.

    The columns in `texts` are read as text. `time` names a column that is known to hold times.

    Raises Invalid(BAD_DATA) with the line number of a cell that cannot be parsed.
    """
    names = raw.cells.column_names
    target = find_column(target, names)
    has_target = raw.cells[target].is_valid().to_numpy()
    raw = _sample_rows(raw.keep(has_target, {}))
    inferred = [] if raw.is_typed else [name for name in names if name != target and name not in raw.codes]
    flags = [name for name in inferred if has_booleans(raw.cells[name])]
    kinds: dict[str, Kind] = dict.fromkeys(flags, "number")  # as in the formats that have a type for them
    kinds.update((find_column(name, names), "text") for name in texts)
    table = parse_columns(raw, kinds, decimal=decimal, default=raw.decimal)
    if target not in table.columns:
        raise refuse(f"the target {target!r} has the unsupported type {raw.cells[target].type}")
    table = _convert_numeric_dates(table, target, time and find_column(time, names))
    values = table.columns[target]
    known = np.not_equal(values, np.array(None)) if values.dtype == object else ~np.isnan(values)
    known = known.all(axis=tuple(range(1, known.ndim)))
    if not known.any():
        raise refuse(f"no row has a value in the column {target!r}")
    notes = dict(table.notes)
    if quantities := [name for name in table.units if name in raw.declared_texts and name not in table.dates]:
        notes["stored as text, but read as numbers"] = ", ".join(quantities)
    if left_out := int((~has_target).sum() + (~known).sum()):
        notes["without target"] = f"{left_out} rows left out"
    if not known.all():
        row = int(np.argmin(known))
        notes["without target"] += f", such as {str(raw.cells[target][row])[:20]!r} on line {raw.lines[row]}"
    columns = table.columns if known.all() else {name: one[known] for name, one in table.columns.items()}
    spellings = find_spellings(raw.cells[target])
    return replace(table, columns=columns, target=target, notes=notes, lines=raw.lines[known], spellings=spellings)


def find_spellings(column: pa.ChunkedArray) -> dict[str, str]:
    """Return the most frequent text of each class that reading changes, by its cleaned text."""
    if column.type != "string" or pc.count_distinct(column).as_py() > MAX_SPELLINGS:
        return {}
    counted = sorted(pc.value_counts(column.drop_null()).to_pylist(), key=itemgetter("counts", "values"))
    spellings = {clean_text(entry["values"]): entry["values"] for entry in counted}
    # A space after a CSV file's comma is no part of the class.
    return {name: text for name, text in spellings.items() if text.strip(" ") != name}


def has_booleans(column: pa.ChunkedArray) -> bool:
    """Return whether a column of strings holds only True, False and missing values."""
    if column.type != "string":
        return False
    for part in (column[:HEAD_CELLS], column):
        words = {
            text.lower() for text in map(clean_text, pc.unique(part).drop_null().to_pylist()) if not is_missing(text)
        }
        if not words <= BOOLEANS.keys():
            return False
    return bool(words)


def _convert_numeric_dates(table: Table, target: str, time: str | None) -> Table:
    """Convert the input columns whose numbers are dates, such as 20240115 or Unix times."""
    columns, dates, notes = dict(table.columns), dict(table.dates), dict(table.notes)
    for name, values in table.columns.items():
        is_number = name != target and name not in dates and values.ndim == 1 and values.dtype != object
        if is_number and (found := find_numeric_dates(name, values, is_time=name == time)):
            columns[name], dates[name] = found
            topic = "read as Unix times" if dates[name] == UNIX else "read as dates"
            notes[topic] = f"{notes[topic]}, {name}" if topic in notes else name
    return replace(table, columns=columns, dates=dates, notes=notes)


def _sample_rows(raw: RawTable) -> RawTable:
    rows, limit = len(raw.lines), MAX_CELLS // raw.cells.num_columns
    return raw.keep(sample_row_mask(rows, limit), {"sampled": f"{limit} of {rows} rows, at random"})


def parse_columns(
    raw: RawTable,
    kinds: Mapping[str, Kind],
    *,
    decimal: str | None = None,
    default: str | None = None,
    orders: Mapping[str, str] | None = None,
) -> Table:
    """Parse every row. Columns that are not in `kinds` get an inferred type, or are left out if none fits.

    `decimal` overrides the file's decimal mark. `default` and `orders` are the decimal mark and the date field orders
    to assume if the file is ambiguous. The result has no target.
    """
    notes: Notes = {}
    pending = {name: _convert_raw_column(raw, name, kinds.get(name), notes) for name in raw.cells.column_names}
    numbers = [one for one in pending.values() if isinstance(one, _TextColumn) and one.kind == "number"]
    mark = decimal or find_decimal_mark((cell for one in numbers for cell in one.marked_cells), default)
    columns: dict[str, NDArray[Any]] = {}
    dates: dict[str, str] = {}
    for name, column in pending.items():
        order = (orders or {}).get(name)
        if not isinstance(column, _TextColumn):
            if column is not None:
                is_date = _needs_numeric_dates(raw.cells[name], kinds.get(name))
                columns[name] = require_numeric_dates(name, column, raw.lines, order) if is_date else column
                dates |= {name: YMD} if is_date or is_moment(raw.cells[name]) else {}
        elif column.kind in _DATES:
            columns[name], dates[name] = column.parse_dates(order, notes)
        else:
            columns[name] = column.parse_numbers(mark) if column.kind == "number" else column.parse_texts(notes)
    columns = {name: _remove_infinities(name, values, notes) for name, values in columns.items()}
    remarks = {**raw.notes, **{key: ", ".join(value) for key, value in notes.items()}}
    units = {one.name: one.find_unit(mark) for one in numbers}
    cells = {one.name: find_ambiguity(one.marked_cells, mark, units[one.name]) for one in numbers}
    ambiguous = {name: one for name, one in cells.items() if one and not (one.is_plain and raw.decimal == mark)}
    return Table(columns, "", remarks, mark, dates, units=units, ambiguous=ambiguous)


def list_marked_cells(raw: RawTable, name: str) -> list[Cell]:
    """Return cells that show a column's decimal mark, or none unless it holds numbers that are written as text."""
    column = _convert_raw_column(raw, name, None, {})
    return column.marked_cells if isinstance(column, _TextColumn) and column.kind == "number" else []


def _needs_numeric_dates(column: pa.ChunkedArray, kind: Kind | None) -> bool:
    """Return whether a typed column must hold dates, but has numbers that still have to be converted."""
    return kind in _DATES and not is_moment(column) and not (kind == "days" and column.type == pa.float32())


def encode_texts(values: NDArray[Any]) -> tuple[NDArray[np.int32], list[str]]:
    """Return each row's position in the sorted distinct values of a text column (-1 if missing), and those values."""
    column = pa.array(values, pa.large_string())
    labels = pc.unique(column).drop_null().sort()
    return np.array(pc.index_in(column, labels).fill_null(-1)), labels.to_pylist()


def _convert_raw_column(
    raw: RawTable, name: str, kind: Kind | None, notes: Notes
) -> "NDArray[Any] | _TextColumn | None":
    """Convert one raw column: to an array if it is typed, to a `_TextColumn` if it needs parsing, or else to None."""
    column = raw.cells[name]
    if kind is None and name in raw.codes:
        notes.setdefault("read as categories", []).append(f"{name} (stored as text)")
        kind = "text"
    if kind is None and (zone := getattr(column.type, "tz", None)) not in (None, "UTC", "Etc/UTC", "+00:00"):
        notes.setdefault(CONVERTED_TO_UTC, []).append(f"{name} (from {zone})")
    if kind != "text" and (values := convert_typed(column)) is not None:
        is_wrong = (kind == "number" and is_moment(column)) or (kind in _DATES and values.ndim > 1)
        if is_wrong and not np.isnan(values).all():
            wanted = "numbers" if kind == "number" else "dates"
            raise refuse(f"the column {name!r} must hold {wanted}, but has the type {column.type}")
        if kind is not None or not pa.types.is_integer(column.type) or not _has_long_identifiers(column, values):
            return values
    if (strings := convert_to_text(column)) is not None:
        return _TextColumn(name, strings, raw.lines, kind or infer_kind(name, strings, raw.is_typed, notes))
    if kind is not None:
        raise refuse(f"the column {name!r} has the unsupported type {column.type}")
    notes.setdefault("unsupported, so left out", []).append(f"{name} ({column.type})")
    return None


def infer_kind(name: str, strings: pa.ChunkedArray, is_typed: bool, notes: Notes) -> Kind:
    """Infer from a sample whether a column of strings holds numbers, dates or text.

    If the file format declares types, strings stay text unless they are unambiguous dates.
    """
    drawn = _sample_present_values(strings)
    if len(drawn) < SAMPLE // 10 and len(strings) > SAMPLE:  # a sparse column
        drawn = _sample_present_values(_replace_missing_markers(strings).drop_null())
    if len(drawn) and not is_typed and (numbers := _cast(drawn, pa.float64())) is not None:
        if not _has_long_identifiers(strings, numbers):
            if example := _find_merged_codes(drawn):
                notes.setdefault("merged, if only leading zeros differ", []).append(f"{name} ({example})")
            return "number"
        notes.setdefault("read as categories", []).append(f"{name} (too many digits for a number)")
        return "text"
    sample = Counter(text for text in map(clean_text, drawn.to_pylist()) if not is_missing(text))
    if not sample:
        return "text" if len(pc.unique(strings.drop_null())) > 1 else "number"
    if sum(count for text, count in sample.items() if is_date(text)) > MOST * sample.total():
        if not is_typed or _are_unambiguous_dates(list(sample)):
            return "date"
    else:
        words = sum(count for text, count in sample.items() if not is_number(text))
        if 2 * words >= sample.total():
            return "text"
        has_levels = len(sample) <= MAX_LEVELS and words >= MIN_WORDS
        if not is_typed and not has_levels and sample.total() - words > MOST * sample.total():
            return "number"
    reason = "stored as text" if is_typed else "not all values are numbers"
    notes.setdefault("read as categories", []).append(f"{name} ({reason})")
    return "text"


def _find_merged_codes(sample: pa.ChunkedArray) -> str:
    """Return an example of two strings of digits that are the same number, or an empty string."""
    seen: dict[str, str] = {}
    for code in sorted(filter(str.isdigit, pc.unique(sample).to_pylist())):
        if (first := seen.setdefault(code.lstrip("0"), code)) != code:
            return f"{first[:30]!r} and {code[:30]!r}"
    return ""


def _has_long_identifiers(column: pa.ChunkedArray, sample: NDArray[Any]) -> bool:
    """Return whether a column repeats whole numbers that are too long even for float64. `sample` has some of them."""
    if not (np.abs(sample[np.isfinite(sample)]) >= MAX_EXACT).any():
        return False
    distinct = _replace_missing_markers(pc.unique(column).cast(pa.string())).drop_null()
    return 2 * len(distinct) <= len(column) and bool(pc.all(pc.match_substring_regex(distinct, "^-?[0-9]+$")).as_py())


def _sample_present_values(strings: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return a seeded random sample of a column, without its missing values."""
    drawn = strings.filter(sample_row_mask(len(strings), SAMPLE)).combine_chunks()  # `take` would copy the whole column
    return pa.chunked_array([_replace_missing_markers(drawn).drop_null()])


def _are_unambiguous_dates(texts: Sequence[str]) -> bool:
    try:
        require_dates("", list(enumerate(texts)))
    except Invalid:
        return False
    return True


def _remove_infinities(name: str, values: NDArray[Any], notes: Notes) -> NDArray[Any]:
    if values.dtype.kind != "f" or not (is_infinite := np.isinf(values)).any():
        return values
    notes.setdefault("infinite, so read as missing", []).append(f"{name} ({is_infinite.sum()} values)")
    return np.where(is_infinite, np.nan, values)


@dataclass(frozen=True)
class _TextColumn:
    """A column of strings, and the type to parse it as."""

    name: str
    strings: pa.ChunkedArray
    lines: NDArray[np.int64]
    kind: Kind

    @cached_property
    def marked_cells(self) -> list[Cell]:
        """Enough cells to tell which decimal marks the column uses."""
        if self._plain_numbers is None:
            return self._distinct_cells[0]
        rows = _find_marked_rows(self.strings[:HEAD_CELLS], self._plain_numbers[1])
        if rows[-1] < 0:
            rows = _find_marked_rows(self.strings, self._plain_numbers[1])
        return [(int(self.lines[row]), self.strings[row].as_py()) for row in rows if row >= 0]

    def parse_numbers(self, mark: str) -> NDArray[np.float64]:
        if self._plain_numbers is not None and (self._plain_numbers[1] == mark or not self.marked_cells):
            return self._plain_numbers[0]
        cells, codes = self._distinct_cells
        return require_numbers(self.name, [(line, BOOLEANS.get(one.lower(), one)) for line, one in cells], mark)[codes]

    def find_unit(self, mark: str) -> str:
        return find_unit(self._distinct_cells[0], mark) if self._plain_numbers is None else ""

    def parse_dates(self, order: str | None, notes: Notes) -> tuple[NDArray[np.float64], str]:
        for kind in (pa.timestamp("us"), pa.timestamp("us", "UTC")):
            if (values := _cast(self.strings, kind)) is not None:
                return values, YMD
        if (numbers := _cast(self.strings, pa.float64())) is not None:
            return require_numeric_dates(self.name, numbers, self.lines, order), YMD
        cells, codes = self._distinct_cells
        values, order = require_dates(self.name, [(line, "" if is_missing(one) else one) for line, one in cells], order)
        if order in _ORDERS:
            notes.setdefault(f"read as {_ORDERS[order]}", []).append(self.name)
        if not all(is_missing(text) or re.search("[0-9]{4}", text) for _, text in cells):
            notes.setdefault("two-digit years read as 1969 to 2068", []).append(self.name)
        return values[codes], order

    def parse_texts(self, notes: Notes) -> NDArray[Any]:
        distinct, codes = _dictionary_encode(self.strings)
        labels = distinct.to_numpy(zero_copy_only=False)
        is_clean = pc.match_substring_regex(distinct, r"^[!-~]+( [!-~]+)*$").fill_null(True)
        for position in np.flatnonzero(~is_clean.to_numpy(zero_copy_only=False)):
            labels[position] = clean_text(labels[position]) or None
        present = [one for one in labels if one is not None]
        if len(set(present)) < len(present):
            notes.setdefault("merged, if only spacing or Unicode form differs", []).append(self.name)
        if markers := distinct.filter(pc.is_in(distinct, pa.array(_MARKERS[1:]))).to_pylist():
            notes.setdefault("read as a category, not as missing", []).append(f"{markers[0]!r} in {self.name}")
        return np.asarray(labels[codes])

    @cached_property
    def _plain_numbers(self) -> tuple[NDArray[np.float64], str] | None:
        """The column's numbers and decimal mark, or None if a cell has a unit or a thousands separator."""
        if (values := _cast(self.strings, pa.float64())) is not None:
            return values, POINT
        if pc.any(pc.match_substring(self.strings, POINT)).as_py():
            return None
        values = _cast(pc.replace_substring(self.strings, COMMA, POINT), pa.float64())
        return None if values is None else (values, COMMA)

    @cached_property
    def _distinct_cells(self) -> tuple[list[Cell], NDArray[np.int32]]:
        """The distinct cells with the line where each first occurs, and each row's position among them."""
        distinct, codes = _dictionary_encode(self.strings)
        lines = self.lines[np.unique(codes, return_index=True)[1]].tolist()
        return [(line, clean_text(text or "")) for line, text in zip(lines, distinct.to_pylist(), strict=True)], codes


def _find_marked_rows(strings: pa.ChunkedArray, mark: str) -> list[int]:
    """Return the first row with a decimal mark and, if that is ambiguous, the first that is not. -1 means none."""
    is_marked = pc.match_substring(strings, mark)
    rows = [pc.index(is_marked, True).as_py()]
    if rows[0] >= 0 and re.match(_AMBIGUOUS, strings[rows[0]].as_py()):
        rows.append(pc.index(pc.and_not(is_marked, pc.match_substring_regex(strings, _AMBIGUOUS)), True).as_py())
    return rows


def _dictionary_encode(strings: pa.ChunkedArray) -> tuple[pa.Array, NDArray[np.int32]]:
    encoded = strings.dictionary_encode(null_encoding="encode").combine_chunks()
    return encoded.dictionary, encoded.indices.to_numpy()


def _cast(strings: pa.ChunkedArray, kind: pa.DataType) -> NDArray[np.float64] | None:
    """Parse a column with Arrow's fast cast, or return None if some cell needs the parsers in `cells.py`."""
    chunks = []
    for chunk in strings.chunks:  # one by one, because a failing cast is slow and does not stop early
        try:
            chunks.append(_cast_chunk(chunk, kind))
        except pa.ArrowInvalid:
            return None
    return convert_typed(pa.chunked_array(chunks, kind))


def _cast_chunk(strings: pa.Array, kind: pa.DataType) -> pa.Array:
    """Cast strings, and search them for missing-value markers only if that fails. Raises ArrowInvalid."""
    try:
        strings[:HEAD_CELLS].cast(kind)
        return strings.cast(kind)
    except pa.ArrowInvalid:
        return _replace_missing_markers(strings).cast(kind)


def _replace_missing_markers(strings: Any) -> Any:
    is_marker = pc.is_in(strings, pa.array(_MARKERS))
    return pc.if_else(is_marker, None, strings) if pc.any(is_marker).as_py() else strings
