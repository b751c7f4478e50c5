"""Reads tables from JSON Lines and JSON: a list of records, or an object of columns."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from zarathustra.core.decoding import decode_unicode
from zarathustra.datasets.tables.arrow_files import read_mapping
from zarathustra.datasets.tables.table import MAX_CELLS, RawTable, Request, refuse
from zarathustra.files.memory import MAX_EXPANSION


def read_json(content: bytes, request: Request) -> RawTable:
    """Read a table; fields of nested objects become columns `name.field`. Raises Invalid(BAD_DATA) with the line."""
    documents = dict(parse_documents(decode_unicode(content)))
    values = list(documents.values())
    raw = read_mapping(_find_columns(values[0]) if len(values) == 1 else _transpose(values), request)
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


def _find_columns(document: Any) -> Mapping[str, Sequence[Any]]:
    """Return the columns of a document in any of the layouts that pandas writes, or of a single record."""
    if not isinstance(document, dict):
        return _transpose(document)
    if _is_list_of(document.get("columns"), str | int) and _is_list_of(document.get("data"), list):
        names = document["columns"]
        if len(set(names)) < len(names) or any(len(row) != len(names) for row in document["data"]):
            raise refuse('each row of "data" must have one value for each of "columns", and their names must differ')
        return _transpose([dict(zip(map(str, names), row, strict=True)) for row in document["data"]])
    values = list(document.values())
    if len(wrapped := [value for value in values if _is_list_of(value, dict)]) == 1:  # {"data": [records], …}
        return _transpose(wrapped[0])
    if _is_list_of(values, list):
        return document
    if not _is_list_of(values, dict):
        return _transpose([document])
    if all(key.isdigit() for key in document):  # records by row number
        return _transpose(values)
    rows = dict.fromkeys(row for column in values for row in column)
    _require_density(len(rows) * len(values), sum(map(len, values)))
    return {name: [column.get(row) for row in rows] for name, column in document.items()}


def _is_list_of(values: Any, kind: Any) -> bool:
    return isinstance(values, list) and bool(values) and all(isinstance(value, kind) for value in values)


def _transpose(records: Any) -> dict[str, list[Any]]:
    if not _is_list_of(records, dict):
        raise refuse('the JSON file holds no table: write a list of records, such as [{"size": 80, "price": 9}]')
    records = [dict(_flatten(record, "")) for record in records]
    names = dict.fromkeys(name for record in records for name in record)
    _require_density(len(records) * len(names), sum(map(len, records)))
    return {name: [record.get(name) for record in records] for name in names}


def _require_density(cells: int, filled_cells: int) -> None:
    """Refuse records that share so few keys that their table would be huge, and nearly all of its cells missing."""
    if cells > max(MAX_CELLS, MAX_EXPANSION * filled_cells):
        why = f"the records share almost no keys, so {filled_cells:,} values would make a table of {cells:,} cells"
        raise refuse(f'{why}: give each record the same keys, such as {{"size": 80, "price": 9}}')


def _flatten(record: Mapping[str, Any], prefix: str) -> Iterator[tuple[str, Any]]:
    for name, value in record.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value
