"""Python's own functions on one cell: `int`, `str`, `isinstance`, `math`, `re`, and lookups in dicts."""

import math
import re
from functools import partial
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import texts
from zarathustra.converters.tracing.api.elementwise import apply_numpy, apply_operator, astype
from zarathustra.converters.tracing.blocks import Block
from zarathustra.converters.tracing.date_parts import format_date
from zarathustra.converters.tracing.numbers import LOWEST_ARGUMENT
from zarathustra.converters.tracing.operations import to_choice
from zarathustra.converters.tracing.paths import (
    PATH,
    call_on_cells,
    decide,
    map_cells,
    may_catch_errors,
    pin,
    raise_where,
)
from zarathustra.converters.tracing.proxy import call, traces, wrap
from zarathustra.converters.tracing.symbols import TRACE, Choice, Digits, Moment, Number, Text

MATH_FUNCTIONS: Final = {
    **{name: name for name in "log log2 log10 log1p exp expm1 sqrt cbrt fabs hypot isnan isinf isfinite".split()},  # noqa: SIM905
    **{name: name for name in "sin cos tan sinh cosh tanh radians degrees fmod copysign".split()},  # noqa: SIM905
    "asin": "arcsin",
    "acos": "arccos",
    "atan": "arctan",
    "atan2": "arctan2",
    "pow": "power",
}

traces("bool")(decide)
traces("cell.call")(call_on_cells)
traces("cell.is_integer")(lambda x: apply_operator("eq", apply_operator("mod", x, 1), 0))
traces("builtins.len")(lambda x: call_on_cells(len, x) if isinstance(x, Block) and x.is_cell else len(wrap(x)))
for _name in ("search", "match", "fullmatch", "findall", "split", "sub"):
    traces(f"re.{_name}")(partial(call_on_cells, getattr(re, _name)))


@traces("operator")
def apply_python_operator(name: str, *operands: Any) -> Block:
    """Apply an operator of the user's code. Unlike numpy, Python adds booleans as numbers and fails to divide by 0."""
    path = PATH.get()
    if path is not None and not path.has_numpy_cells:
        if name in ("add", "sub", "neg", "invert"):
            operands = tuple(astype(one, int) if _is_boolean_cell(one) else one for one in operands)
        if name in ("truediv", "floordiv", "mod") and isinstance(operands[1], Block):
            raise_where(lambda x: x == 0, operands[1], ZeroDivisionError())
    if path is None or not all(isinstance(one, Block | int | float | str) for one in operands):
        return apply_operator(name, *operands)
    results, key = TRACE.get().operations, (name, *operands, *map(type, operands))
    if key not in results:
        results[key] = apply_operator(name, *operands)
    return results[key]  # type: ignore[no-any-return]


def _is_boolean_cell(x: Any) -> bool:
    return isinstance(x, Block) and x.is_cell and isinstance(x.symbol, Choice) and x.symbol.dtype.kind == "b"


@traces("builtins.int")
def to_int(x: Block) -> Block | None:
    if isinstance(x.symbol, Choice):
        return call_on_cells(int, x)
    raise_where(pd.isna, x, ValueError())
    raise_where(np.isinf, x, OverflowError())
    return astype(x, int)


@traces("builtins.float")
def to_float(x: Block) -> Block | None:
    return call_on_cells(float, x) if isinstance(x.symbol, Choice) else astype(x, float)


@traces("builtins.str")
def to_text(x: Block) -> Block | None:
    match symbol := x.symbol:
        case Number():
            return x.holding(Text((Digits(symbol, lambda values: pd.Series(map(str, values.to_numpy()))),)))
        case Moment():
            return x.holding(format_date(symbol, "%F" if symbol.is_object else "%F %T"))
    return x if isinstance(symbol, Text) else call_on_cells(str, x)


@traces("builtins.type")
def get_type(x: Any) -> Any:
    if not isinstance(x, Block):
        return type(x)
    if not x.is_cell:
        return type(x.get_example())
    if isinstance(x.symbol, Number):
        return x.symbol.dtype.type if (path := PATH.get()) and path.has_numpy_cells else type(x.get_example())
    return pin(x.holding(map_cells(type, to_choice(x.symbol, []))))


traces("builtins.isinstance")(lambda x, kinds: issubclass(get_type(x), kinds))


def _call_math(name: str, *operands: Any) -> Block:
    if name == "log" and len(operands) == 2:
        return apply_operator(
            "truediv", *(_call_math(name, x) if isinstance(x, Block) else math.log(x) for x in operands)
        )
    given = [astype(one, float) if isinstance(one, Block) else one for one in operands]
    is_outside = partial(apply_operator, "lt" if name == "sqrt" else "le", given[0])
    if name in LOWEST_ARGUMENT and may_catch_errors() and decide(is_outside(LOWEST_ARGUMENT[name])):
        raise ValueError("math domain error")
    return apply_numpy(getattr(np, name), *given)


for _name, _ufunc in MATH_FUNCTIONS.items():
    traces(f"math.{_name}")(partial(_call_math, _ufunc))
for _name in ("floor", "ceil", "trunc"):
    traces(f"math.{_name}")(lambda x, name=_name: to_int(_call_math(name, x)))


@traces("cell.member")
def get_member(x: Block, name: str) -> Any:
    """Return any attribute or method of a cell whose values can be listed, such as a string or a regex match."""
    if not callable(getattr(x.get_example(), name)):
        return call_on_cells(getattr, x, name)
    if isinstance(x.symbol, Text) and name in ("zfill", "split"):
        return partial(call, "str.zfill" if name == "zfill" else "text.split", x)
    return partial(call, "cell.call", lambda value, *args, **options: getattr(value, name)(*args, **options), x)


@traces("cell.look_up")
def look_up(method: Any, key: Any, *args: Any) -> Block | None:
    """Call a method of a real table, such as `get`, with a key that is a cell or a tuple with cells."""
    table, is_tuple = method.__self__, isinstance(key, tuple)
    keys = list(table.keys() if hasattr(table, "keys") else table)
    if method.__name__ == "__getitem__" and not hasattr(table, "keys"):
        keys = list(range(-len(table), len(table)))
    parts = [
        part.holding(to_choice(part.symbol, [one[at] for one in keys] if is_tuple else keys))
        if isinstance(part, Block)
        else part
        for at, part in enumerate(key if is_tuple else [key])
    ]
    return call_on_cells(lambda *values: method(values if is_tuple else values[0], *args), *parts)


@traces("text.split")
def split_cell(x: Block, sep: str | None = None) -> Any:
    pieces = texts.split_text(x.symbol, sep or " ") if isinstance(x.symbol, Text) else None
    return list(map(x.holding, pieces)) if pieces else call_on_cells(str.split, x, sep)
