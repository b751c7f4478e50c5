"""Branches in code that works on one cell or row.

Such code is run once for each path through its conditions, and `where` joins the results.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from traceback import walk_stack
from types import NoneType
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import operations
from zarathustra.converters.tracing.blocks import Block, to_block
from zarathustra.converters.tracing.choices import build_constant, tabulate
from zarathustra.converters.tracing.errors import BRANCHING, CONCRETE, is_user_code, refuse
from zarathustra.converters.tracing.symbols import Choice, Moment, Symbol, Text, cast, note_read, sample

MAX_PATHS: Final = 256


@dataclass
class Path:
    """One run of the code. Its first conditions have the given `outcomes`, and all later ones hold.

    `pins` tells which cells of a row the code gets as real values. `has_numpy_cells` marks numpy's numbers.
    """

    outcomes: list[bool]
    conditions: list[Callable[[], Symbol]] = field(default_factory=list)
    pinned: dict[Symbol, Any] = field(default_factory=dict)
    pins: Callable[[Symbol], Choice | None] = lambda _: None
    has_numpy_cells: bool = False

    def branch(self, condition: Callable[[], Symbol]) -> bool:
        self.conditions.append(condition)
        self.outcomes += [True] * (len(self.conditions) - len(self.outcomes))
        return self.outcomes[len(self.conditions) - 1]

    def is_taken(self) -> bool:
        """Return whether any row of the sample takes this path."""
        pairs = zip(self.conditions, self.outcomes, strict=True)
        return bool(np.all([sample(condition()) == outcome for condition, outcome in pairs], axis=0).any())


PATH: Final[ContextVar[Path | None]] = ContextVar("path", default=None)


def walk_paths(**options: Any) -> Iterator[Path]:
    """Make each path the current one in turn, depth first. The caller runs the code before it asks for the next."""
    outcomes: list[bool] = []
    outer = PATH.get()
    for _ in range(MAX_PATHS):
        PATH.set(path := Path(outcomes, **options))
        yield path
        PATH.set(outer)
        if not any(outcomes):
            return
        outcomes = [*outcomes[: np.flatnonzero(outcomes)[-1]], False]
    raise refuse("the function has too many branches", BRANCHING)


def decide(x: Block) -> bool:
    """Return the outcome of a condition on the current path."""
    path, symbol = PATH.get(), x.symbol
    if path is None or not x.is_single:
        raise refuse("`if`, `and`, `or` or `not` is applied to a whole column", BRANCHING)
    if isinstance(symbol, Choice) and len(outcomes := set(map(bool, symbol.values))) == 1:
        return outcomes.pop()
    return path.branch(lambda: operations.astype(symbol, bool))


def pin(x: Block) -> Any:
    """Return the real value of a cell that has few possible ones. Each of them gets a path of its own."""
    path, symbol = PATH.get(), x.symbols[0]
    if path is None or not x.is_cell or not isinstance(symbol, Choice):
        raise refuse("this needs the column's actual values, which are unknown while the code is traced", CONCRETE)
    if symbol not in path.pinned:
        note_read(symbol)
        codes = pd.Series(pd.factorize(symbol.values.astype(object).map(repr))[0])
        if codes.max() >= MAX_PATHS:
            raise refuse("this needs the actual value of a cell that has too many possible ones", CONCRETE)
        code = 0
        while code < codes.max() and not path.branch(partial(Choice, symbol.key, codes == code, np.dtype(bool))):
            code += 1
        path.pinned[symbol] = cast(symbol.values[codes.to_numpy() == code], symbol.dtype).tolist()[0]
    return path.pinned[symbol]


def may_catch_errors() -> bool:
    """Return whether the user's code for this cell has a `try`. Only then does an error need a path of its own."""
    frames = (frame for frame, _ in walk_stack(sys._getframe()))
    inner = takewhile(lambda frame: frame.f_code.co_name != "call_traced", frames)
    return PATH.get() is not None and any(is_user_code(one) and one.f_code.co_exceptiontable for one in inner)


def raise_where(test: Callable[[Any], Any], x: Block, error: Exception) -> None:
    """Raise the error of Python's own numbers, on the path on which a cell passes a test for 0, NaN or infinity."""
    if x.is_cell and may_catch_errors() and not isinstance(x.symbol, Moment | Text):
        condition = tabulate(test, operations.to_choice(x.symbol, [0, -np.inf, np.inf]))
        if decide(x.holding(condition)):
            raise error


def map_cells(function: Callable[..., Any], *operands: Choice) -> Choice:
    """Call a function on all combinations of single values. Where it fails, the exception is the result."""

    def call(*values: Any) -> Any:
        try:
            return function(*values)
        except Exception as error:  # noqa: BLE001  the user's function may raise anything
            return error

    return tabulate(lambda *columns: pd.Series(list(map(call, *columns)), dtype=object), *operands)


def drop_errors(outcomes: Choice) -> Choice:
    return tabulate(lambda x: pd.Series([np.nan if isinstance(one, Exception) else one for one in x]), outcomes)


def call_on_cells(function: Callable[..., Any], *arguments: Any, **options: Any) -> Block | None:
    """Call any function of cells and constants. None, and errors that the code may catch, get paths of their own."""
    cells = [one for one in arguments if isinstance(one, Block)]

    def call(*values: Any) -> Any:
        remaining = iter(values)
        return function(*(next(remaining) if isinstance(one, Block) else one for one in arguments), **options)

    outcomes = map_cells(call, *(operations.list_values(one.symbol) for one in cells))
    special = (NoneType, Exception) if may_catch_errors() else NoneType
    for kind, example in {type(one): one for one in outcomes.values if isinstance(one, special)}.items():
        is_kind = pd.Series([type(one) is kind for one in outcomes.values])
        if decide(cells[0].holding(Choice(outcomes.key, is_kind, np.dtype(bool)))):
            if example is None:
                return None
            raise example
    usual = [one for one in outcomes.values if one is not None and not isinstance(one, Exception)]
    if usual and all(isinstance(one, int) for one in usual):  # a NaN from another path must not change the type
        outcomes = tabulate(lambda x: [one if isinstance(one, int) else usual[0] for one in x], outcomes)
    return cells[0].holding(drop_errors(outcomes))


def join_paths(paths: Sequence[Path], results: Sequence[Any]) -> Block:
    """Return the columns that hold each path's result, which is one value or several, in the rows that take it."""
    rows = list(map(_to_row, results))
    tables = [dict(zip(row.names, row.symbols, strict=True)) for row in rows]
    names = tuple(dict.fromkeys(name for row in rows if not row.is_flat for name in row.names)) or (None,)
    symbols = (_join_column(paths, [table.get(name) or build_constant(np.nan) for table in tables]) for name in names)
    return Block(tuple(symbols), names, is_flat=names == (None,))


def _to_row(result: Any) -> Block:
    if isinstance(result, Block):
        return result.holding(result.symbol) if result.is_flat else result
    if not pd.api.types.is_list_like(result):
        return _to_row(to_block(np.nan if result is None else result))
    items = dict(result.items() if hasattr(result, "items") else enumerate(result))
    return Block(tuple(_to_row(one).symbol for one in items.values()), tuple(items))


def _join_column(paths: Sequence[Path], results: Sequence[Symbol]) -> Symbol:
    waiting: list[Symbol] = []  # the results of the conditions whose other branch is not complete yet
    for path, result in zip(paths, results, strict=False):
        joined, depth = result, len(path.outcomes) - 1
        while depth >= 0 and not path.outcomes[depth]:
            if (first := waiting.pop()) is not joined:
                joined = operations.apply("where", _choose, path.conditions[depth](), first, joined)
            depth -= 1
        waiting.append(joined)
    return waiting[0]


def _choose(condition: Any, a: Any, b: Any) -> Any:
    return a.astype(object).where(condition, b.astype(object)).infer_objects()
