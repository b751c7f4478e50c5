"""Loads data for training or prediction. A file's format is recognized by its content, not by its name."""

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import pyarrow as pa
from numpy.typing import NDArray

from zarathustra.core.decoding import NotUnicodeError
from zarathustra.datasets.containers import identify_zip, read_unpacked
from zarathustra.datasets.tables import arrow_files
from zarathustra.datasets.tables.cells import POINT
from zarathustra.datasets.tables.columns import build_table, parse_columns
from zarathustra.datasets.tables.csv_file import split_csv
from zarathustra.datasets.tables.declared_texts import keep_declared_texts
from zarathustra.datasets.tables.json_file import read_json
from zarathustra.datasets.tables.table import (
    Kind,
    RawTable,
    Request,
    Table,
    explain_encoding_error,
    find_column,
    refuse,
)
from zarathustra.datasets.tables.workbooks import read_workbook
from zarathustra.files.memory import CELL_BYTES, require_allowance
from zarathustra.files.reading import describe_content, translate_read_errors
from zarathustra.formats.preprocessing import CategoryColumn, Column, RawColumn, Tabular, list_labels

__all__ = [
    "Kind",
    "Table",
    "is_image_folder",
    "is_parquet",
    "load_cells",
    "load_fitted_rows",
    "load_fitted_table",
    "load_rows",
    "parse_content",
    "parse_fitted_rows",
    "read_cells",
    "read_table",
]

MAX_TABLE_BYTES: Final = 1 << 30  # unpacked; a CSV file needs about four times its size in memory. Parquet is streamed
HEAD_BYTES: Final = 4_096  # from which the format is recognized
# A compressed file counts towards the cap on memory with its unpacked size, up to this many times its own. Parsing
# expands even an honest table again, so the two factors would otherwise add up to more than the cap.
USUAL_COMPRESSION: Final = 10
_JSON: Final = re.compile(rb'\s*(\{\s*["}]|\[\s*([\[{\]]|[-0-9"][^\]\n]*,))')
_NOT_A_TABLE: Final = re.compile(
    rb"(?i)version https://git-lfs|%PDF|\x93NUMPY|\x80[\x02-\x05]|\s*<(!doctype|!--|\?xml|html|head|body|table\b)"
)
_BINARY: Final = re.compile(rb"[\x01-\x06\x0e-\x19]")


def read_table(
    source: Any, target: str, request: Request, *, decimal: str | None, texts: Sequence[str], time: str | None
) -> Table:
    """Read the requested columns for training, and infer their types. `load_table` describes the options."""
    with _translate_read_errors(source):
        return build_table(_read(source, request), target, decimal=decimal, texts=texts, time=time)


def load_cells(source: Any, needed: Sequence[str], *, only_needed: bool = False) -> RawTable:
    """Read a table without parsing its cells. It must have the `needed` columns. Raises Invalid."""
    return read_cells(source, Request(needed, is_training=not only_needed))


def read_cells(source: Any, request: Request, *, max_bytes: int | None = None) -> RawTable:
    """Read the requested columns of a table or a Series without parsing their cells. Raises Invalid."""
    table = source.to_frame() if hasattr(type(source), "to_frame") else source
    with _translate_read_errors(source):
        return _read(table, request, max_bytes)


def load_rows(
    source: Any, kinds: Mapping[str, Kind], *, decimal: str = POINT, dates: Mapping[str, str] | None = None
) -> dict[str, NDArray[Any]]:
    """Read the columns named in `kinds` for prediction, in the form of `Table.columns`. Every row is kept, in order.

    `source` is a path, a mapping of columns, a pandas DataFrame or an Arrow table. `decimal` and `dates` are those of
    the training `Table`; they apply where the source is ambiguous. Raises Invalid if the source is unreadable, or a
    column is missing or malformed.
    """
    with _translate_read_errors(source):
        return dict(_parse_rows(partial(_read, source), kinds, decimal, dates or {}).columns)


def _parse_rows(
    read: Callable[[Request], RawTable], kinds: Mapping[str, Kind], decimal: str, dates: Mapping[str, str]
) -> Table:
    raw = read(Request(list(kinds), is_training=False))
    names = {name: find_column(name, raw.cells.column_names) for name in kinds}
    table = parse_columns(
        raw,
        {names[name]: kind for name, kind in kinds.items()},
        default=decimal if raw.decimal in (None, decimal) else None,
        orders={names[name]: order for name, order in dates.items() if name in names},
    )
    ambiguous = {name: table.ambiguous[found] for name, found in names.items() if found in table.ambiguous}
    return replace(table, columns={name: table.columns[found] for name, found in names.items()}, ambiguous=ambiguous)


def load_fitted_rows(
    source: Any, fitted: Tabular, others: Mapping[str, Kind] | None = None, *, decimal: str | None = None
) -> dict[str, NDArray[Any]]:
    """Read rows for prediction, parsing each input column with the type that it had in training.

    `others` names additional columns to read, with their types.
    """
    with _translate_read_errors(source):
        return dict(parse_fitted_rows(partial(_read, source), fitted, others, decimal=decimal).columns)


def load_fitted_table(source: Any, fitted: Tabular) -> Table:
    """Read a model's input columns as `load_fitted_rows` does, with the notation in which they were written."""
    with _translate_read_errors(source):
        return parse_fitted_rows(partial(_read, source), fitted)


def parse_fitted_rows(
    read: Callable[[Request], RawTable],
    fitted: Tabular,
    others: Mapping[str, Kind] | None = None,
    *,
    decimal: str | None = None,
) -> Table:
    """Parse the cells that `read` returns, as `load_fitted_rows` does."""
    kinds = {**(others or {}), **{column.name: _get_kind(column) for column in fitted.columns}}
    dates = {
        one.name: one.date_order for one in fitted.columns if not isinstance(one, CategoryColumn) and one.date_order
    }
    return _parse_rows(read, kinds, decimal or fitted.decimal or POINT, dates)


def _get_kind(column: Column) -> Kind:
    if isinstance(column, CategoryColumn) or list_labels(column):
        return "number" if isinstance(column, RawColumn) and column.is_numeric else "text"
    if column.date_order is None:
        return "number"
    # The `train.parquet` of a `preprocessing/2` holds dates as numbers.
    return "days" if isinstance(column, RawColumn) and column.part is None else "date"


def is_image_folder(path: Path) -> bool:
    """Return whether a path is read as images or text files: any folder is, unless it holds Parquet files."""
    return path.is_dir() and not arrow_files.list_parquet_parts(path)


def _read(source: Any, request: Request, max_bytes: int | None = None) -> RawTable:
    return keep_declared_texts(_read_source(source, request, max_bytes), request)


def _read_source(source: Any, request: Request, max_bytes: int | None) -> RawTable:
    if isinstance(source, pa.Table):
        return arrow_files.read_arrow(source, request)
    if hasattr(type(source), "lazy"):  # a DataFrame or LazyFrame of Polars, whose strings are parsed as pandas' are
        return replace(arrow_files.read_arrow(source.lazy().collect().to_arrow(), request), is_typed=False)
    if hasattr(source, "items"):
        return arrow_files.read_mapping(source, request)
    if not isinstance(source, Path | str):
        raise refuse(f"expected a path, a mapping of columns or a DataFrame, but got {type(source).__name__}")
    path = Path(source)
    if is_image_folder(path):
        raise refuse("the folder holds no Parquet files: name a table's file", path=path)
    if is_parquet(path):
        return arrow_files.read_parquet(path, request, arrow_files.count_parquet_bytes(path))
    content = read_unpacked(path, max_bytes=max_bytes or MAX_TABLE_BYTES)
    try:
        return parse_content(content, request, path, packed_bytes=path.stat().st_size)
    except NotUnicodeError as error:
        raise explain_encoding_error(error, path, is_table=True) from error


def is_parquet(path: Path) -> bool:
    """Return whether a table's path is a Parquet file, or a folder of them."""
    if not path.is_file():
        return path.is_dir()
    with path.open("rb") as file:
        return re.match(rb"PAR[1E][^ -~]", file.read(5)) is not None


def parse_content(content: bytes, request: Request, path: Path, *, packed_bytes: int = 0) -> RawTable:
    """Split the bytes of a table in any format into cells. `path` names it in errors.

    `packed_bytes` is the size of the file from which they were unpacked. Raises Invalid or NotUnicodeError.
    """
    file_bytes = min(len(content), USUAL_COMPRESSION * packed_bytes or len(content))
    with _translate_read_errors(path):
        raw = _parse_binary(content, request, file_bytes)
    raw = raw or _parse_text(content, request, path, file_bytes)
    if not request.is_training:  # no row is left out, and each cell becomes a float64 or a reference
        require_allowance(len(raw.lines) * raw.cells.num_columns * CELL_BYTES, file_bytes)
    return raw


def _parse_binary(content: bytes, request: Request, file_bytes: int) -> RawTable | None:
    if re.match(rb"PAR1[^ -~]", content):
        return arrow_files.read_parquet(content, request, file_bytes)
    if content.startswith((b"ARROW1\0", b"FEA1\0", b"\xff\xff\xff\xff")):
        return arrow_files.read_feather(content, request, file_bytes)
    if content.startswith(b"PK\x03\x04") and identify_zip(content) == "npz":
        return arrow_files.read_npz_table(content, request, file_bytes)
    if content.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        return read_workbook(content, request, file_bytes)
    return None


def _parse_text(content: bytes, request: Request, path: Path, file_bytes: int) -> RawTable:
    is_wide = content.startswith((b"\xff\xfe", b"\xfe\xff", b"\0\0\xfe\xff"))  # UTF-16 or UTF-32
    head = content[:HEAD_BYTES].replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xfe\xff")
    if _JSON.match(head):
        return read_json(content, request, file_bytes)
    if _NOT_A_TABLE.match(head) or (not is_wide and len(_BINARY.findall(head)) * 100 > len(head)):
        found = describe_content(content[:HEAD_BYTES], is_binary=True)
        raise refuse(f"found {found}; expected a table: CSV, Parquet, Feather, JSON, Excel or npz", path=path)
    return split_csv(content, request, path.name, file_bytes)


def _translate_read_errors(source: Any) -> AbstractContextManager[None]:
    details: dict[str, Any] = {"path": source} if isinstance(source, Path | str) else {}
    return translate_read_errors("the table", **details)
