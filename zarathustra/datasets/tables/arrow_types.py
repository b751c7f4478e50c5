"""Conversions between Python values, Arrow's types and the arrays of a `Table`."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow import types

from zarathustra.datasets.tables.dates import DAY, EPOCH
from zarathustra.datasets.tables.table import Avoidable

_PER_SECOND: Final = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
_PADDED: Final = re.compile("0[0-9]+")
_UNIX_DAYS: Final = (EPOCH - date(1970, 1, 1)).days


def build_column(name: str, values: Any) -> pa.Array:
    """Convert a list, a NumPy array or a pandas Series to Arrow. Mixed types become text, which `cells.py` parses."""
    if isinstance(values, np.ndarray) and values.dtype != object:
        return _build_from_numpy(name, values)
    values = values.to_pylist() if isinstance(values, pa.Array | pa.ChunkedArray) else values
    if hasattr(values, "isna"):  # pandas has missing values of its own
        if values.dtype != object:
            return pa.array(values)
        values = values.where(~values.isna(), None)
    values = [_normalize_value(value) for value in values]
    if len({float if type(value) is int else type(value) for value in values} - {type(None)}) <= 1:
        try:
            return pa.array(values)
        except (pa.ArrowException, OverflowError):
            pass  # integers above 64 bits, or lists of mixed types
    return pa.array([None if value is None else format_value(value) for value in values], pa.string())


def has_mixed_types(values: Any) -> bool:
    """Return whether `build_column` writes other values than strings as text, so that its result has to be parsed.

    A string such as "02134" among numbers shows that all of them are codes, so that column does not count as mixed.
    """
    if isinstance(values, pa.Array | pa.ChunkedArray) or str(getattr(values, "dtype", "object")) != "object":
        return False
    others = (_normalize_value(value) for value in values if not isinstance(value, str) and not _is_nat(value))
    if all(value is None for value in others):
        return False
    return not any(isinstance(value, str) and _PADDED.fullmatch(value) for value in values)


def _is_nat(value: Any) -> bool:
    return type(value).__name__ == "NaTType"  # pandas.NaT


def _build_from_numpy(name: str, values: NDArray[Any]) -> pa.Array:
    if values.dtype.kind not in "biufmMSU" or 0 in values.shape[1:]:
        raise Avoidable(
            f"the array {name!r} has the unsupported type {values.dtype}", ": leave it out with `drop` (--drop)"
        )
    plain = f"{values.dtype.kind}8[us]" if values.dtype.kind in "mM" else values.dtype.newbyteorder("=")
    column = pa.array(values.astype(plain, copy=False).ravel())
    for size in reversed(values.shape[1:]):
        column = pa.FixedSizeListArray.from_arrays(column, size)
    return column


def _normalize_value(value: Any) -> Any:
    """Normalize a Python or NumPy value, so that Arrow infers one type for its column without loss."""
    if isinstance(value, np.generic | np.ndarray):
        value = (value.astype("M8[us]") if value.dtype.kind == "M" else value).tolist()
    if isinstance(value, datetime):
        return value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value
    if isinstance(value, date):
        return datetime.combine(value, time())
    if isinstance(value, time):
        return datetime.combine(date.min, value.replace(tzinfo=None)) - datetime.min
    if isinstance(value, Decimal):
        value = float(value)
    if isinstance(value, float):
        return None if np.isnan(value) else value
    return None if type(value).__name__ == "NAType" or (isinstance(value, str) and not value) else value  # pandas.NA


def format_value(value: Any) -> str:
    """Format a typed value as text that `cells.py` parses back to the same value."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if isinstance(value, float):
        text = repr(value).removesuffix(".0")
        return f"{text}0" if text[-4:-3] == "." and "e" not in text else text  # "1.234" could be a thousand
    return json.dumps(value, default=str) if isinstance(value, list | Mapping) else str(value)


def flatten_columns(names: Sequence[str], columns: Sequence[Any]) -> Iterator[tuple[str, pa.ChunkedArray]]:
    """Yield Arrow columns as plain arrays: dictionary and extension types are decoded, and structs are flattened.

    Each field of a struct becomes a column `name.field`.
    """
    for name, encoded in zip(names, columns, strict=True):
        column = _to_plain_array(encoded if isinstance(encoded, pa.ChunkedArray) else pa.chunked_array([encoded]))
        if types.is_struct(column.type):
            yield from flatten_columns([f"{name}.{field.name}" for field in column.type], column.flatten())
        else:
            yield name, column


def _to_plain_array(column: pa.ChunkedArray) -> pa.ChunkedArray:
    kind = column.type
    if isinstance(kind, pa.BaseExtensionType):
        return _to_plain_array(pa.chunked_array([chunk.storage for chunk in column.chunks], kind.storage_type))
    if types.is_dictionary(kind):
        chunks = [
            _to_plain_array(pa.chunked_array([one.dictionary])).take(one.indices).combine_chunks()
            for one in column.chunks
        ]
        return pa.chunked_array(chunks) if chunks else pa.chunked_array([], pa.null())
    if types.is_run_end_encoded(kind):
        return _to_plain_array(pc.run_end_decode(column))
    if types.is_large_string(kind) or types.is_string_view(kind):
        return column.cast(pa.string())
    return column.cast(pa.large_binary()) if types.is_binary_view(kind) else column


def is_moment(column: pa.ChunkedArray) -> bool:
    """Return whether a column holds dates or timestamps."""
    return bool(types.is_timestamp(column.type) or types.is_date(column.type))


def convert_typed(column: pa.ChunkedArray) -> NDArray[Any] | None:
    """Convert a column that is not text, or return None if its type is unsupported.

    Dates become days since `EPOCH`; durations and times of day become seconds; lists of equal length become a matrix.
    """
    kind = column.type
    if types.is_date(kind):
        return convert_typed(column.cast(pa.timestamp("ms")))
    if types.is_temporal(kind) and hasattr(kind, "unit"):
        ticks = column.cast(pa.int32() if kind.bit_width == 32 else pa.int64())
        seconds = _to_floats(ticks) / _PER_SECOND[kind.unit]
        return (seconds - _UNIX_DAYS * DAY) / DAY if types.is_timestamp(kind) else seconds
    if types.is_decimal(kind):
        return _to_floats(column.cast(pa.string()))  # the direct cast does not round to the nearest float
    if _is_numeric(kind) or types.is_null(kind):
        return _to_floats(column)
    return _convert_lists(column) if _is_list(kind) else None


def convert_to_text(column: pa.ChunkedArray) -> pa.ChunkedArray | None:
    """Return a column as strings, or None if it is nested or holds bytes that are not text."""
    if types.is_boolean(column.type):
        return pc.if_else(column, "True", "False")
    if types.is_floating(column.type):
        values = column.to_numpy()
        return pa.chunked_array([[None if np.isnan(one) else str(one).removesuffix(".0") for one in values]], "string")
    try:
        return column.cast(pa.string())
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
        return None


def _convert_lists(column: pa.ChunkedArray) -> NDArray[Any] | None:
    shape = [len(column)]
    while _is_list(column.type):
        lengths = pc.unique(pc.list_value_length(column)).to_pylist()
        if len(lengths) != 1 or not lengths[0]:
            return None
        shape += lengths
        column = pc.list_flatten(column)
    if not _is_numeric(column.type):
        return None
    values: NDArray[Any] = _to_floats(column) if column.null_count else column.to_numpy()
    return values.astype(np.float64) if shape[1:] == [1] else values.reshape(shape)


def _to_floats(column: pa.ChunkedArray) -> NDArray[np.float64]:
    return np.asarray(column.cast(pa.float64(), safe=False).to_numpy())


def _is_numeric(kind: pa.DataType) -> bool:
    return bool(types.is_integer(kind) or types.is_floating(kind) or types.is_boolean(kind))


def _is_list(kind: pa.DataType) -> bool:
    checks = (
        types.is_list,
        types.is_large_list,
        types.is_fixed_size_list,
        types.is_list_view,
        types.is_large_list_view,
    )
    return any(check(kind) for check in checks)
