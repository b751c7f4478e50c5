"""Sums, means and other statistics across the columns of one row. Those across rows are refused."""

from collections.abc import Callable, Mapping
from functools import partial, reduce
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.sdk.converters.arithmetic import linear
from zarathustra.sdk.converters.features import compute_features
from zarathustra.sdk.converters.tracing.api.elementwise import (
    apply_numpy,
    apply_operator,
    astype,
    fill_missing,
    is_present,
)
from zarathustra.sdk.converters.tracing.blocks import Block, join_blocks, to_block
from zarathustra.sdk.converters.tracing.errors import refuse, refuse_call
from zarathustra.sdk.converters.tracing.operations import build_result, require_present
from zarathustra.sdk.converters.tracing.proxy import traces
from zarathustra.sdk.converters.tracing.symbols import Choice, Number, has_exact_source, note_read, to_floats


@traces("dot", "numpy.dot", "numpy.matmul")
def multiply_by_weights(x: Any, weights: Any) -> Block:
    if not isinstance(x, Block) or x.is_flat or isinstance(weights, Block):
        raise refuse_call("sum")
    matrix = np.asarray(weights.reindex(x.names) if hasattr(weights, "reindex") and not x.is_array else weights)
    parts = [_sum_columns(x, column) for column in matrix.reshape(len(matrix), -1).T]
    return parts[0] if matrix.ndim == 1 else join_blocks(parts).to_array()


def _sum_columns(x: Block, weights: Any = None) -> Block:
    """Return a weighted sum with a few nodes, however many columns it has."""
    require_present(*x.symbols)
    features, rows = [], x.to_array().to_sample()
    for symbol in x.symbols:
        if isinstance(symbol, Choice):
            note_read(symbol)
            features.append(symbol.key.encode(to_floats(symbol.values)))
        elif isinstance(symbol, Number):
            features.append(symbol.feature)
        else:
            raise refuse("dates cannot be summed", "Subtract a date, and take `.dt.days` of the difference")
    value = linear(compute_features(features), [np.ones(len(features)) if weights is None else weights])
    expected = pd.Series(rows.sum(axis=1) if weights is None else rows @ weights).infer_objects()
    is_exact = all(one.is_discrete or has_exact_source(one) for one in features)
    return x.holding(build_result(value, expected, are_operands_exact=is_exact))


def _sum(x: Block, *, skips_nan: bool) -> Block:
    return _sum_columns(fill_missing(x, 0) if skips_nan else x)


def _count(x: Block, *, skips_nan: bool) -> Any:
    return _sum_columns(is_present(x)) if skips_nan else len(x.symbols)


def _mean(x: Block, *, skips_nan: bool) -> Block:
    return _divide(_sum(x, skips_nan=skips_nan), _count(x, skips_nan=skips_nan))


def _divide(total: Block, count: Any) -> Block:
    """Divide by a count without widening float32, as pandas does."""
    is_narrow = isinstance(count, Block) and total.list_dtypes().iloc[0] == np.float32
    return apply_operator("truediv", total, astype(count, np.float32) if is_narrow else count)


def _variance(x: Block, *, skips_nan: bool, ddof: int) -> Block:
    deviations = apply_operator("sub", x, _mean(x, skips_nan=skips_nan))
    squares, count = _sum(apply_numpy(np.square, deviations), skips_nan=skips_nan), _count(x, skips_nan=skips_nan)
    return _divide(
        squares, apply_numpy(np.maximum, apply_operator("sub", count, ddof), 0) if skips_nan else count - ddof
    )


def _fold(function: Any, x: Block) -> Block:
    return reduce(partial(apply_numpy, function), x.list_columns())


REDUCTIONS: Final[Mapping[str, Callable[..., Block]]] = {
    "sum": _sum,
    "count": _count,
    "mean": _mean,
    "var": _variance,
    "std": lambda x, **options: apply_numpy(np.sqrt, _variance(x, **options)),
    "prod": lambda x, skips_nan: _fold(np.multiply, fill_missing(x, 1) if skips_nan else x),
    "max": lambda x, skips_nan: _fold(np.fmax if skips_nan else np.maximum, x),
    "min": lambda x, skips_nan: _fold(np.fmin if skips_nan else np.minimum, x),
    "any": lambda x, skips_nan: _fold(np.logical_or, astype(fill_missing(x, False) if skips_nan else x, bool)),
    "all": lambda x, skips_nan: _fold(np.logical_and, astype(x, bool)),
}


def _reduce(
    name: str, is_numpy: bool, x: Any, axis: Any = None, *, skipna: Any = None, ddof: Any = None, keepdims: bool = False
) -> Block:
    if isinstance(x, list) and axis == 0:  # a list of columns, as in np.mean([a, b], axis=0)
        x, axis = join_blocks(list(map(to_block, x))).to_array(), 1
    if not isinstance(x, Block) or x.is_flat or (axis not in (1, -1, "columns") and not x.is_single):
        raise refuse_call(name)
    options: dict[str, Any] = {"skips_nan": not x.is_array if skipna is None else skipna}
    if name in ("std", "var"):
        options["ddof"] = int(not is_numpy and not x.is_array) if ddof is None else ddof
    result = REDUCTIONS[name](x, **options)
    return result.select([0]) if keepdims else result


for _name in REDUCTIONS:
    traces(_name)(partial(_reduce, _name, False))
    traces(f"numpy.{_name}")(partial(_reduce, _name, True))
    traces(f"numpy.nan{_name}")(partial(_reduce, _name, True, skipna=True))


@traces("numpy.norm")
def compute_norm(x: Block, *, axis: Any = None, keepdims: bool = False) -> Block:
    return apply_numpy(np.sqrt, _reduce("sum", True, apply_numpy(np.square, x.to_array()), axis, keepdims=keepdims))
