"""Arithmetic, conditions, missing values and casts."""

import operator
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial, reduce
from typing import Any

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import operations, texts
from zarathustra.converters.tracing.blocks import Block, apply_elementwise, broadcast, to_block
from zarathustra.converters.tracing.choices import tabulate
from zarathustra.converters.tracing.errors import refuse, refuse_call
from zarathustra.converters.tracing.interception import call_traced
from zarathustra.converters.tracing.proxy import CALLS, OPERATORS, traces
from zarathustra.converters.tracing.symbols import Choice, Moment, Number, Symbol, Text, get_origin, is_numeric
from zarathustra.core.errors import Invalid


def apply_operator(name: str, *operands: Any) -> Block:
    """Apply one of Python's operators, such as "truediv"."""
    return apply_elementwise(OPERATORS[name], getattr(operator, f"__{name}__"), *operands)


def apply_numpy(function: Any, *operands: Any) -> Block:
    if len(operands) != function.nin:
        raise refuse_call(function.__name__)
    return apply_elementwise(function.__name__, function, *operands)


@traces("ufunc")
def apply_ufunc(ufunc: Any, method: str, *operands: Any, out: Any = None, where: Any = None, dtype: Any = None) -> Any:
    if ufunc is np.divmod:
        return apply_operator("floordiv", *operands), apply_operator("mod", *operands)
    if ufunc is np.modf:
        return apply_operator("sub", *operands, whole := apply_numpy(np.trunc, *operands)), whole
    if method != "__call__" or ufunc.nout > 1:
        raise refuse_call("cumsum" if method == "accumulate" else f"{ufunc.__name__}.{method}")
    if ufunc is np.matmul:
        return CALLS["dot"](*operands)
    if out is not None and where is None:
        raise _refuse_overwriting()
    result = apply_numpy(ufunc, *operands)
    result = result if where is None else choose(where, result, np.nan if out is None else out[0])
    return result if dtype is None else astype(result, dtype)


def _refuse_overwriting() -> Invalid:
    return refuse("the result is written into an existing array", "Assign it instead, as in `a = np.clip(a, 0, 1)`")


def _apply_method(
    name: str, is_reflected: bool, x: Block, other: Any, axis: Any = None, fill_value: Any = None
) -> Block:
    if fill_value is None:
        return apply_operator(name, other, x) if is_reflected else apply_operator(name, x, other)
    other = to_block(other)
    result = _apply_method(name, is_reflected, fill_missing(x, fill_value), fill_missing(other, fill_value))
    return mask(result, apply_operator("and", is_missing(x), is_missing(other)))


for _method, _name in ({name: name for name in OPERATORS} | {"div": "truediv", "divide": "truediv"}).items():
    traces(_method)(partial(_apply_method, _name, False))
    traces(f"r{_method}")(partial(_apply_method, _name, True))
traces("multiply")(CALLS["mul"])
traces("subtract")(CALLS["sub"])
traces("abs")(partial(apply_operator, "abs"))


@traces("round", "numpy.round", "numpy.around")
def round_numbers(x: Block, decimals: int = 0) -> Block:
    def round_column(symbol: Symbol) -> Symbol:
        if (
            not isinstance(symbol, Number | Choice)
            or not is_numeric(symbol.dtype)
            or (symbol.dtype.kind != "f" and decimals >= 0)
        ):
            return symbol
        if isinstance(symbol, Choice):
            return tabulate(
                lambda v: v.map(partial(round, ndigits=decimals)) if x.is_cell else v.round(decimals), symbol
            )
        there, back = ("mul", "truediv") if decimals > 0 else ("truediv", "mul")
        scaled = apply_operator(there, x.holding(symbol), 10.0 ** abs(decimals))
        return apply_operator(back, apply_numpy(np.rint, scaled), 10.0 ** abs(decimals)).symbol

    return x.map(round_column)


@traces("clip")
def clip(x: Block, lower: Any = None, upper: Any = None, **options: Any) -> Block:
    if options.get("out") is not None:
        raise _refuse_overwriting()
    for name, bound in (("maximum", options.get("min", lower)), ("minimum", options.get("max", upper))):
        if bound is not None:
            x = broadcast(partial(_clip_column, name, is_array=x.is_array), x, bound)
    return x


def _clip_column(name: str, symbol: Symbol, bound: Any, *, is_array: bool) -> Symbol:
    if is_array:
        return operations.apply(name, getattr(np, name), symbol, bound)
    if isinstance(bound, Symbol):  # pandas ignores a bound that is NaN
        bound = operations.apply("fillna", lambda limit, x: limit.fillna(x), bound, symbol)
    elif pd.isna(bound):
        return symbol
    side = "lower" if name == "maximum" else "upper"
    return operations.apply(name, lambda x, limit: x.clip(**{side: limit}), symbol, bound)


@traces("numpy.clip")
def clip_array(a: Any, a_min: Any = None, a_max: Any = None, **bounds: Any) -> Block:
    return clip(to_block(a), a_min, a_max, **bounds)


@traces("between")
def is_between(x: Block, left: Any, right: Any, inclusive: str = "both") -> Block:
    above = apply_operator("ge" if inclusive in ("both", "left") else "gt", x, left)
    return apply_operator("and", above, apply_operator("le" if inclusive in ("both", "right") else "lt", x, right))


@traces("numpy.isclose")
def is_close(a: Any, b: Any, rtol: float = 1e-5, atol: float = 1e-8) -> Block:
    margin = apply_operator("add", apply_operator("mul", apply_operator("abs", to_block(b)), rtol), atol)
    return apply_operator("le", apply_operator("abs", apply_operator("sub", a, b)), margin).to_array()


@traces("isna", "isnull", "pandas.isna", "pandas.isnull")
def is_missing(x: Block) -> Block:
    return x.map(operations.is_missing)


@traces("notna", "notnull", "pandas.notna", "pandas.notnull")
def is_present(x: Block) -> Block:
    return apply_operator("invert", is_missing(x))


@traces("fillna", "combine_first")
def fill_missing(x: Block, value: Any) -> Block:
    def fill(symbol: Symbol, filling: Any) -> Symbol:
        if not isinstance(filling, Symbol) and pd.isna(filling):
            return symbol
        if (
            isinstance(symbol, Text)
            and isinstance(filling, str)
            and (filled := texts.rewrite_number(symbol, lambda x: x.fillna(filling)))
        ):
            return filled
        return operations.apply("fillna", lambda values, other: values.fillna(other), symbol, filling)

    return broadcast(fill, x, value)


@traces("numpy.nan_to_num")
def replace_non_finite(x: Block, copy: bool = True, nan: float = 0.0, posinf: Any = None, neginf: Any = None) -> Block:
    result, largest = fill_missing(x.to_array(), nan), float(np.finfo(np.float32).max)
    for infinity, value in ((np.inf, posinf), (-np.inf, neginf)):
        is_infinite = apply_operator("eq", result, infinity)
        result = choose(is_infinite, float(np.sign(infinity)) * largest if value is None else value, result)
    return result


@traces("numpy.where")
def choose(condition: Any, a: Any, b: Any) -> Block:
    return apply_elementwise("where", np.where, condition, a, b).to_array()


@traces("numpy.select")
def select(condlist: Sequence[Any], choicelist: Sequence[Any], default: Any = 0) -> Any:
    for condition, value in reversed(list(zip(condlist, choicelist, strict=True))):
        default = choose(condition, value, default)
    return default


@traces("case_when")
def choose_first(x: Block, caselist: Sequence[tuple[Any, Any]]) -> Block:
    cases = [[call_traced(one, x) if callable(one) else one for one in case] for case in caselist]
    return reduce(lambda rest, case: mask(rest, *case), reversed(cases), x)


@traces("where")
def keep_where(x: Block, cond: Any, other: Any = np.nan, *, axis: Any = None) -> Block:
    cond, other = (call_traced(one, x) if callable(one) else one for one in (cond, other))

    def keep(symbol: Symbol, condition: Any, value: Any) -> Symbol:
        return operations.apply("where", lambda c, a, b: a.where(c, b), condition, symbol, value)

    return broadcast(keep, x, cond, other)


@traces("mask")
def mask(x: Block, cond: Any, other: Any = np.nan, *, axis: Any = None) -> Block:
    return keep_where(x, apply_operator("invert", call_traced(cond, x) if callable(cond) else cond), other)


@traces("astype", "numpy.astype")
def astype(x: Block, dtype: Any, *, copy: Any = None, errors: str = "raise") -> Block:
    dtypes = dtype if isinstance(dtype, Mapping | pd.Series) else dict.fromkeys(x.names, dtype)
    pairs = zip(x.symbols, x.names, strict=True)
    return replace(
        x, symbols=tuple(operations.astype(one, dtypes[name]) if name in dtypes else one for one, name in pairs)
    )


@traces("pandas.to_numeric")
def to_numeric(arg: Block, errors: str = "raise", downcast: Any = None) -> Block:
    def convert(symbol: Symbol) -> Symbol:
        if isinstance(symbol, Moment):
            return operations.astype(symbol, np.int64)
        if isinstance(symbol, Number):
            return symbol
        return tabulate(partial(pd.to_numeric, errors=errors), operations.list_values(symbol))

    return arg.map(get_origin).map(convert)


@traces("pandas.Categorical")
def to_categorical(values: Block, categories: Any = None, ordered: bool = False, dtype: Any = None) -> Block:
    return astype(replace(values, is_array=False), dtype or pd.CategoricalDtype(categories, ordered))


@traces("numpy.polyval")
def evaluate_polynomial(p: Any, x: Block) -> Block:
    terms = np.asarray(p, np.float64)
    return reduce(lambda y, term: apply_operator("add", apply_operator("mul", y, x), term), terms[1:], terms[0])  # type: ignore[no-any-return]


@traces("scipy.stats.boxcox")
def transform_box_cox(x: Block, lmbda: float) -> Block:
    from scipy.special import boxcox

    return apply_numpy(boxcox, x.to_array(), lmbda)


@traces("scipy.stats.yeojohnson")
def transform_yeo_johnson(x: Block, lmbda: float) -> Block:
    from scipy.special import boxcox1p

    negative = apply_operator("neg", apply_numpy(boxcox1p, apply_operator("neg", x), 2 - lmbda))
    return choose(apply_operator("lt", x, 0), negative, apply_numpy(boxcox1p, x, lmbda))
