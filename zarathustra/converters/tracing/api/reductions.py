"""Sums, means and other statistics across the columns of one row. Those across rows are refused."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial, reduce
from itertools import accumulate
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import add, greater, is_nan, linear, multiply, total, where
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.shaping import lookup, take
from zarathustra.converters.tabular.features import compute_features
from zarathustra.converters.tracing.api.elementwise import (
    apply_numpy,
    apply_operator,
    astype,
    fill_missing,
    is_missing,
    is_present,
    mask,
    select,
)
from zarathustra.converters.tracing.blocks import Block, join_blocks, to_block
from zarathustra.converters.tracing.choices import build_constant, tabulate
from zarathustra.converters.tracing.errors import refuse, refuse_call
from zarathustra.converters.tracing.frames import to_feature
from zarathustra.converters.tracing.operations import build_result, require_present
from zarathustra.converters.tracing.proxy import CALLS, traces, unwrap, wrap
from zarathustra.converters.tracing.symbols import (
    Choice,
    Number,
    build_number,
    compute,
    get_origin,
    has_exact_source,
    note_read,
    to_floats,
)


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
    has_same_bits = all(one.is_discrete or has_exact_source(one) for one in features)
    return x.holding(build_result(value, expected, are_operands_exact=has_same_bits))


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


def _to_vector(x: Block) -> Value:
    return compute_features([to_feature(one) for one in astype(x, float).symbols])


def _sort(x: Block) -> Value:
    """Return each row's values in ascending order, with NaN last. This is an odd-even transposition sort."""
    values, positions = _to_vector(x), np.arange(len(x.symbols))
    for turn in positions:
        partners = (positions + 1 - 2 * ((positions + turn) % 2)).clip(0, positions[-1])
        left, right = (take(values, end(positions, partners)) for end in (np.minimum, np.maximum))
        values = where(add(greater(left, right), is_nan(left)), take(values, partners), values)
    return values


def _build_column(x: Block, value: Value) -> Block:
    dtype = np.result_type(x.to_array().list_dtypes().iloc[0], np.float32)
    has_same_bits = dtype == np.float32 and all(isinstance(one, Number) and compute(one)[1] for one in x.symbols)
    return x.holding(build_number(value, dtype, has_same_bits=has_same_bits))


def _quantile(x: Block, *, skips_nan: bool, q: float = 0.5) -> Block:
    values, width = _sort(x), len(x.symbols)
    gaps = total(is_nan(values))
    table = (1 - np.abs(q * np.arange(width)[::-1, None] - np.arange(width))).clip(0)  # for each number of gaps
    weights = lookup(gaps, np.arange(width), table).reshape((width,))
    mean = total(where(weights, multiply(values, weights), 0))
    return _build_column(x, where(greater(gaps, (width - 1) * skips_nan), np.nan, mean))


def _count_distinct(x: Block, *, skips_nan: bool) -> Block:
    columns = astype(x, object).list_columns()
    firsts = [
        reduce(
            partial(apply_operator, "and"),
            (apply_operator("ne", one, other) for other in columns[:at]),
            is_present(one),
        )
        for at, one in enumerate(columns)
    ]
    return _sum_columns(join_blocks(firsts))


def _find_extreme(name: str, x: Block, *, skips_nan: bool) -> Block:
    """Return the name of the first column that holds a row's maximum or minimum. In an array, that is its position."""
    is_extreme = apply_operator("eq", x, REDUCTIONS[name](x, skips_nan=skips_nan))
    is_extreme = is_extreme if skips_nan else apply_operator("or", is_extreme, is_missing(x))
    position = select(is_extreme.list_columns(), range(len(x.names)), -1)
    return x.holding(tabulate(pd.Series(x.names).reindex, position.symbol))


def _standardized_moment(order: int, x: Block, *, skips_nan: bool) -> Any:
    """Return pandas' unbiased skewness (order 3) or excess kurtosis (order 4)."""
    row, n = wrap(x), wrap(_count(x, skips_nan=True))
    moment = (((row - row.mean(axis=1)) / row.std(axis=1)) ** order).sum(axis=1) * n / ((n - 1) * (n - 2))
    moment = moment if order == 3 else (moment * (n + 1) - 3 * (n - 1) ** 2 / (n - 2)) / (n - 3)
    flat = pd.Series(np.zeros(order)).agg("skew" if order == 3 else "kurt")  # 0 or NaN, by pandas' version
    return unwrap(moment.mask(row.max(axis=1) == row.min(axis=1), flat).where(n >= order))


REDUCTIONS: Final[Mapping[str, Callable[..., Block]]] = {
    "sum": _sum,
    "count": _count,
    "mean": _mean,
    "median": _quantile,
    "nunique": _count_distinct,
    "skew": partial(_standardized_moment, 3),
    **dict.fromkeys(("kurt", "kurtosis"), partial(_standardized_moment, 4)),
    **dict.fromkeys(("idxmax", "argmax"), partial(_find_extreme, "max")),
    **dict.fromkeys(("idxmin", "argmin"), partial(_find_extreme, "min")),
    "ptp": lambda x, skips_nan: apply_operator("sub", _fold(np.maximum, x), _fold(np.minimum, x)),
    "count_nonzero": lambda x, skips_nan: _sum_columns(astype(x, bool)),
    "var": _variance,
    "std": lambda x, **options: apply_numpy(np.sqrt, _variance(x, **options)),
    "prod": lambda x, skips_nan: _fold(np.multiply, fill_missing(x, 1) if skips_nan else x),
    "max": lambda x, skips_nan: _fold(np.fmax if skips_nan else np.maximum, x),
    "min": lambda x, skips_nan: _fold(np.fmin if skips_nan else np.minimum, x),
    "any": lambda x, skips_nan: _fold(np.logical_or, astype(fill_missing(x, False) if skips_nan else x, bool)),
    "all": lambda x, skips_nan: _fold(np.logical_and, astype(x, bool)),
}


def _get_columns(name: str, x: Any, axis: Any) -> Block:
    """Return the columns that a statistic is taken across. Raises Invalid if it is taken across rows."""
    if isinstance(x, list | tuple):  # as in np.mean([a, b], axis=0)
        x, axis = join_blocks(list(map(to_block, x))).to_array(), 1 if axis == 0 else 0
    if not isinstance(x, Block) or x.is_flat or (axis not in (1, -1, "columns") and not x.is_single):
        raise refuse_call(name)
    return x.map(get_origin)


def _reduce(name: str, is_numpy: bool, x: Any, axis: Any = None, *, skipna: Any = None, **options: Any) -> Block:
    x = _get_columns(name, x, axis)
    x = CALLS["select_dtypes"](x, ["number", "bool"]) if options.pop("numeric_only", False) else x
    x = (
        x.to_array() if is_numpy and name in ("median", "argmax", "argmin") else x
    )  # numpy does not hand these to pandas
    keeps_axis, min_count = options.pop("keepdims", False), options.pop("min_count", 0)
    if name in ("std", "var"):
        options.setdefault("ddof", int(not is_numpy and not x.is_array))
    if unknown := options.keys() - {"ddof"}:
        raise refuse(f"`{name}` is not supported with `{unknown.pop()}`")
    result = REDUCTIONS[name](x, skips_nan=not x.is_array if skipna is None else skipna, **options)
    result = mask(result, apply_operator("lt", _count(x, skips_nan=True), min_count)) if min_count else result
    return result.select([0]) if keeps_axis else result


def _reduce_to_quantile(unit: int, skips_nan: bool, x: Any, q: float = 0.5, axis: Any = None) -> Block:
    return _quantile(_get_columns("quantile", x, axis), skips_nan=skips_nan, q=q / unit)


traces("quantile", "numpy.nanquantile")(partial(_reduce_to_quantile, 1, True))
traces("numpy.quantile")(partial(_reduce_to_quantile, 1, False))
traces("numpy.nanpercentile")(partial(_reduce_to_quantile, 100, True))
traces("numpy.percentile")(partial(_reduce_to_quantile, 100, False))
for _name in REDUCTIONS:
    traces(_name)(partial(_reduce, _name, False))
    traces(f"numpy.{_name}")(partial(_reduce, _name, True))
    traces(f"numpy.nan{_name}")(partial(_reduce, _name, True, skipna=True))


@traces("numpy.norm")
def compute_norm(x: Any, ord: int = 2, axis: Any = None, keepdims: bool = False) -> Block:  # noqa: A002
    powers = apply_operator("pow", apply_operator("abs", _get_columns("sum", x, axis).to_array()), ord)
    return apply_operator("pow", _reduce("sum", True, powers, 1, keepdims=keepdims), 1 / ord)


@traces("scipy.spatial.distance.cdist")
def compute_distances(x: Block, points: Any) -> Block:
    differences = (apply_operator("sub", astype(x, float).to_array(), point) for point in np.asarray(points))
    return join_blocks([compute_norm(one, axis=1) for one in differences]).to_array()


for _ufunc in (np.minimum, np.maximum, np.logical_and, np.logical_or):
    traces(f"numpy.{_ufunc.__name__}.reduce")(
        lambda x, axis=0, ufunc=_ufunc: _fold(ufunc, _get_columns("agg", x, axis))
    )


@traces("rank")
def rank_in_rows(x: Block, axis: Any = 0, **options: Any) -> Block:
    columns = _get_columns("rank", x, axis).list_columns()
    if options:
        raise refuse("`rank` is supported with its default options only")
    counts = [
        _sum_columns(join_blocks([apply_operator(name, x, one) for name in ("lt", "le")])).symbol for one in columns
    ]
    return mask(
        apply_operator("truediv", apply_operator("add", replace(x, symbols=tuple(counts)), 1), 2), is_missing(x)
    )


def _fill_along_rows(name: str, step: int, x: Block, *, axis: Any = 0) -> Block:
    filled = accumulate(_get_columns(name, x, axis).list_columns()[::step], lambda last, one: fill_missing(one, last))
    return join_blocks(list(filled)[::step])


traces("ffill")(partial(_fill_along_rows, "ffill", 1))
traces("bfill")(partial(_fill_along_rows, "bfill", -1))


@traces("numpy.average")
def average(a: Any, axis: Any = None, weights: Any = None) -> Block:
    x = _get_columns("mean", a, axis).to_array()
    return _mean(x, skips_nan=False) if weights is None else _sum_columns(x, np.divide(weights, np.sum(weights)))


@traces("numpy.sort")
def sort_rows(a: Block, axis: int = -1) -> Block:
    values = _sort(_get_columns("sort", a, axis))
    return join_blocks([_build_column(a, take(values, [position])) for position in range(values.size)]).to_array()


@traces("cumsum", "numpy.cumsum")
def accumulate_rows(x: Block, axis: Any = None) -> Block:
    x = _get_columns("cumsum", x, axis)
    sums = accumulate((x if x.is_array else fill_missing(x, 0)).list_columns(), partial(apply_operator, "add"))
    return mask(replace(x, symbols=tuple(one.symbol for one in sums)), is_missing(x))


@traces("diff")
def subtract_neighbors(x: Block, periods: int = 1, axis: Any = 0) -> Block:
    positions = _get_columns("diff", x, axis).to_positions().shift(periods, axis=1).iloc[0]
    earlier = (build_constant(np.float32(np.nan)) if pd.isna(at) else x.symbols[int(at)] for at in positions)
    return apply_operator("sub", x, replace(x, symbols=tuple(earlier)))


traces("numpy.diff")(lambda a, *, axis=-1: subtract_neighbors(a, 1, axis).to_array().select(range(1, len(a.symbols))))
