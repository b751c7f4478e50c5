"""Reads tables from JSON Lines and JSON: a list of records, or an object of columns."""

import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from zarathustra.core.decoding import decode_unicode
from zarathustra.datasets.tables.arrow_files import read_mapping
from zarathustra.datasets.tables.table import RawTable, Request, refuse
from zarathustra.files.memory import CELL_BYTES, COLUMN_BYTES, require_allowance

TEXT_COPIES: Final = 8  # as bytes, as a text of up to four bytes a character, as lines, and as values
# The memory of the Python objects that each of these characters stands for. A record is held twice.
SYMBOL_BYTES: Final = {b"{": 400, b"[": 80, b",": 80, b"\n": 160}
SPARSE: Final = (
    "The records share almost no keys, or have very long nested ones: give each record the same keys, such as "
    '{"size": 80, "price": 9}'
)


def read_json(content: bytes, request: Request, file_bytes: int) -> RawTable:
    """Read a table; fields of nested objects become columns `name.field`. Raises Invalid."""
    object_bytes = sum(content.count(symbol) * size for symbol, size in SYMBOL_BYTES.items())
    require_allowance(len(content) * TEXT_COPIES + object_bytes, file_bytes)
    documents = dict(parse_documents(decode_unicode(content)))
    values = list(documents.values())
    columns = _find_columns(values[0], file_bytes) if len(values) == 1 else _transpose(values, file_bytes)
    raw = read_mapping(columns, request)
    lines = raw.lines if len(values) == 1 else np.array(list(documents))
    return replace(raw, lines=lines)


def parse_documents(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the one document of a JSON file, or each document of a JSON Lines file, with its line number."""
    number = 0
    try:
        try:
            yield 1, json.loads(text)
        except json.JSONDecodeError as error:
            if error.msg != "Extra data":
                raise
            for number, line in enumerate(re.split(r"\r\n?|\n", text), start=1):
                if line.strip():
                    yield number, json.loads(line)
    except (ValueError, RecursionError) as error:
        line_number = number or getattr(error, "lineno", 1)
        raise refuse(f"line {line_number} is not valid JSON: {getattr(error, 'msg', error)}") from error


def _find_columns(document: Any, file_bytes: int) -> Mapping[str, Sequence[Any]]:
    """Return the columns of a document in any of the layouts that pandas writes, or of a single record."""
    if not isinstance(document, dict):
        return _transpose(document, file_bytes)
    if _is_list_of(document.get("columns"), str | int) and _is_list_of(document.get("data"), list):
        names = document["columns"]
        if len(set(names)) < len(names) or any(len(row) != len(names) for row in document["data"]):
            raise refuse('each row of "data" must have one value for each of "columns", and their names must differ')
        return _transpose([dict(zip(map(str, names), row, strict=True)) for row in document["data"]], file_bytes)
    values = list(document.values())
    if len(wrapped := [value for value in values if _is_list_of(value, dict)]) == 1:  # {"data": [records], …}
        return _transpose(wrapped[0], file_bytes)
    if _is_list_of(values, list):
        _require_room(document, max(map(len, values)), file_bytes)
        return document
    if not _is_list_of(values, dict):
        return _transpose([document], file_bytes)
    if all(key.isdigit() for key in document):  # records by row number
        return _transpose(values, file_bytes)
    rows = dict.fromkeys(row for column in values for row in column)
    _require_room({name: column.values() for name, column in document.items()}, len(rows), file_bytes)
    return {name: [column.get(row) for row in rows] for name, column in document.items()}


def _is_list_of(values: Any, kind: Any) -> bool:
    return isinstance(values, list) and bool(values) and all(isinstance(value, kind) for value in values)


def _transpose(records: Any, file_bytes: int) -> dict[str, list[Any]]:
    if not _is_list_of(records, dict):
        raise refuse('the JSON file holds no table: write a list of records, such as [{"size": 80, "price": 9}]')
    _require_room({"": records}, len(records), file_bytes)
    records = [dict(_flatten(record, "")) for record in records]
    names = dict.fromkeys(name for record in records for name in record)
    return {name: [record.get(name) for record in records] for name in names}


def _require_room(columns: Mapping[str, Collection[Any]], rows: int, file_bytes: int) -> None:
    require_allowance(sum(_measure(values, rows, len(name)) for name, values in columns.items()), file_bytes, SPARSE)


def _measure(values: Collection[Any], rows: int, name_length: int) -> int:
    """Return the memory of a column. Each key of its objects becomes a column that has all rows, and a longer name."""
    size = COLUMN_BYTES + 2 * rows * CELL_BYTES  # as a list, and in Arrow
    if not {dict, list} & set(map(type, values)):
        return size
    fields, items = defaultdict[str, list[Any]](list), list[Any]()
    for value in values:
        if isinstance(value, list):
            items += value
        elif isinstance(value, dict):
            for key, field in value.items():
                fields[key].append(field)
    for key, field_values in fields.items():
        size += name_length * len(field_values) + _measure(field_values, rows, name_length + len(key))
    return size + (_measure(items, len(items), 0) if items else 0)


def _flatten(record: Mapping[str, Any], prefix: str) -> Iterator[tuple[str, Any]]:
    for name, value in record.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value
