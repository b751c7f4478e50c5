"""`apply` and `map` with a function of one cell or row.

Such a function may branch with `if`. It is traced once for each path through its conditions, and `where` joins the
results.
"""

from collections.abc import Callable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from typing import Any, Final

import numpy as np

from zarathustra.sdk.converters.tracing import operations
from zarathustra.sdk.converters.tracing.blocks import Block, to_block
from zarathustra.sdk.converters.tracing.choices import tabulate
from zarathustra.sdk.converters.tracing.errors import BRANCHING, refuse
from zarathustra.sdk.converters.tracing.proxy import call_traced, traces, wrap
from zarathustra.sdk.converters.tracing.symbols import Choice, Number, Symbol

MAX_CONDITIONS: Final = 256  # on all paths together


@dataclass
class Path:
    """One call of a function. Its first conditions have the outcomes in `decided`, and all later ones hold."""

    decided: Sequence[bool]
    counter: "count[int]"
    conditions: list[Symbol] = field(default_factory=list)

    def get_outcome(self, depth: int) -> bool:
        return depth >= len(self.decided) or self.decided[depth]


PATH: Final[ContextVar[Path]] = ContextVar("path")


@traces("bool")
def decide(x: Block) -> bool:
    path = PATH.get(None)
    if path is None or not x.is_single:
        raise refuse("`if`, `and`, `or` or `not` is applied to a whole column", BRANCHING)
    path.conditions.append(operations.astype(x.symbol, bool))
    if len(path.conditions) > len(path.decided) and next(path.counter) >= MAX_CONDITIONS:
        raise refuse("the function has too many branches", BRANCHING)
    return path.get_outcome(len(path.conditions) - 1)


def _explore(function: Callable[[], Any], decided: Sequence[bool], counter: "count[int]") -> Symbol:
    """Return the function's result on all paths that start with these outcomes."""
    path = Path(decided, counter)
    token = PATH.set(path)
    try:
        returned = function()
    finally:
        PATH.reset(token)
    result = to_block(np.nan if returned is None else returned).symbol
    for depth in reversed(range(len(decided), len(path.conditions))):
        otherwise = _explore(function, [*map(path.get_outcome, range(depth)), False], counter)
        result = operations.apply("where", _choose, path.conditions[depth], result, otherwise)
    return result


def _choose(condition: Any, a: Any, b: Any) -> Any:
    return a.astype(object).where(condition, b.astype(object)).infer_objects()


def _to_python_numbers(x: Block) -> Block:
    return x.map(
        lambda one: operations.astype(one, float) if isinstance(one, Number) and one.dtype.kind == "f" else one
    )


def apply_to_cells(x: Block, function: Callable[[Any], Any], *, skips_missing: bool = False) -> Block:
    def apply_to_column(symbol: Symbol) -> Symbol:
        if isinstance(symbol, Choice):
            require_all_values(symbol)
            return tabulate(lambda values: values.map(function, "ignore" if skips_missing else None), symbol)
        cell = _to_python_numbers(replace(x.holding(symbol), is_single=True))
        result = _explore(lambda: call_traced(function, cell), [], count())
        if not skips_missing:
            return result
        return operations.apply(
            "where", lambda gap, values: values.mask(gap), operations.is_missing(symbol), np.nan, result
        )

    return x.map(apply_to_column)


def require_all_values(choice: Choice) -> None:
    """Raise Invalid if a function would only see the values of the training rows, and get all others wrong."""
    if choice.is_sampled:
        why = "a function is applied to text or categories that were made from the values in the training rows"
        raise refuse(
            why, "Apply it before `astype`, with arithmetic such as `x // 100` for the first digits of a number"
        )


@traces("apply")
def apply(x: Block, func: Callable[..., Any], axis: Any = 0, *, args: Sequence[Any] = (), **options: Any) -> Any:
    function = partial(_call_with_arguments, func, args, options) if args or options else func
    if isinstance(func, np.ufunc):
        return call_traced(func, x)
    if x.is_flat:
        return apply_to_cells(x, function)
    if axis in (0, "index"):
        results = [to_block(call_traced(function, column)).symbol for column in x.list_columns()]
        return replace(x, symbols=tuple(results))
    is_float32 = all(isinstance(one, Number) and one.dtype == np.float32 for one in x.symbols)
    row = replace(x if is_float32 else _to_python_numbers(x), is_single=True)
    return x.holding(_explore(lambda: call_traced(function, row), [], count()))


def _call_with_arguments(function: Callable[..., Any], args: Sequence[Any], options: Any, value: Any) -> Any:
    return function(value, *args, **options)


@traces("pipe")
def pipe(x: Block, func: Callable[..., Any], *args: Any, **options: Any) -> Any:
    return call_traced(func, x, *wrap(args), **wrap(options))
