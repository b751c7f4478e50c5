"""`apply` and `map` with a function of one cell or row."""

import operator
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import replace
from functools import cache, partial
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import operations
from zarathustra.converters.tracing.blocks import Block, join_blocks, to_block
from zarathustra.converters.tracing.choices import limit_to, list_ranges, tabulate
from zarathustra.converters.tracing.errors import refuse, refuse_call
from zarathustra.converters.tracing.interception import call_traced
from zarathustra.converters.tracing.paths import PATH, decide, drop_errors, join_paths, map_cells, walk_paths
from zarathustra.converters.tracing.proxy import CALLS, Proxy, call, traces, unwrap
from zarathustra.converters.tracing.symbols import TRACE, Choice, Number, Symbol, get_origin, list_occurring, sample
from zarathustra.core.errors import Invalid

MAX_CALLS: Final = 2**16  # of a function of a row, to list all of its results
DATE_CLASSES: Final = ("Timestamp.", "_Timestamp.", "datetime.", "date.")
MAX_PINNED: Final = 12  # the largest whole number that counts as a code, such as a class or a month


@traces("apply", "progress_apply", "transform")
def apply(
    x: Block, func: Any, axis: Any = 0, *, args: Sequence[Any] = (), result_type: Any = None, **options: Any
) -> Any:
    if isinstance(func, str):
        return call(func, x, axis=axis)
    if isinstance(func, np.ufunc):
        return call_traced(func, x, *args)
    if x.is_flat:
        return apply_to_cells(x, func, *args, **options)
    if axis in (0, "index"):
        results = [to_block(call_traced(func, column, *args, **options)).symbol for column in x.list_columns()]
        return replace(x, symbols=tuple(results))
    if isinstance(separator := getattr(func, "__self__", None), str) and func.__name__ == "join":
        return CALLS["str.cat"](x.list_columns()[0], x.list_columns()[1:], separator)
    row, has_numpy_cells = to_row(x.to_array() if options.pop("raw", False) else x)
    explore = partial(_explore, lambda: call_traced(func, row, *args, **options), has_numpy_cells=has_numpy_cells)
    return _try_in_turn(
        explore,
        partial(explore, pins=_pin_texts),
        lambda: _tabulate_rows(row, lambda cells: func(cells, *args, **options)),
        partial(explore, pins=cache(_pin_texts_and_codes)),
    )


@traces("agg", "aggregate")
def aggregate(x: Block, func: Any, axis: Any = 0) -> Any:
    if axis in (0, "index"):
        raise refuse_call("agg")
    if not isinstance(func, list):
        return apply(x, func, axis)
    return replace(join_blocks([unwrap(apply(x, one, axis)) for one in func]), names=tuple(func))


def apply_to_cells(x: Block, function: Callable[..., Any], *args: Any, na_action: Any = None, **options: Any) -> Block:
    """Apply a function to each cell of a Series."""

    def list_results() -> Block:
        choice = operations.list_values(x.symbol)
        if isinstance(choice.dtype, pd.CategoricalDtype):  # pandas decides whether the function sees NaN
            return x.holding(
                tabulate(lambda values: values.map(lambda v: function(v, *args, **options), na_action), choice)
            )
        return _require_results(
            x, map_cells(lambda v: v if na_action and pd.isna(v) else function(v, *args, **options), choice)
        )

    def trace_cell() -> Any:
        if na_action and decide(cell.map(operations.is_missing)):
            return None
        if getattr(function, "__qualname__", "").startswith(DATE_CLASSES):  # as in `map(pd.Timestamp.toordinal)`
            return call_traced(operator.methodcaller(function.__name__, *args), cell)
        return call_traced(function, cell, *args, **options)

    if isinstance(get_origin(x.symbol), Choice):
        found = list_results()
    else:
        cell = to_cells(x)
        found = _try_in_turn(partial(_explore, trace_cell), list_results)
    return x.holding(found.symbol, x.names[0]) if found.is_flat else found


def to_cells(x: Block) -> Block:
    """Return one row's cells as Python's own numbers and strings."""

    def convert(symbol: Symbol) -> Symbol:
        if isinstance(symbol, Choice):
            return tabulate(lambda values: values.astype(object).infer_objects(), symbol)
        return operations.astype(symbol, object) if isinstance(symbol, Number) else symbol

    return replace(x.map(get_origin).map(convert), is_single=True)


def to_row(x: Block) -> tuple[Block, bool]:
    """Return the Series that pandas makes of a row, and whether it holds numpy's numbers and not Python's."""
    if all(isinstance(one, Number | Choice) and one.dtype.kind in "fiu" for one in x.symbols):
        return replace(x, symbols=x.to_array().symbols, is_single=True), True
    return to_cells(x), False


def _try_in_turn(*attempts: Callable[[], Block]) -> Block:
    """Return the result of the first way to convert a function that works, or raise the first one's error."""
    trace, path, errors = TRACE.get(), PATH.get(), []
    for attempt in attempts:
        warned, uncovered = len(trace.warnings), len(trace.uncovered)
        try:
            return attempt()
        except Exception as error:  # noqa: BLE001  the user's function may raise anything
            errors.append(error)
            del trace.warnings[warned:], trace.uncovered[uncovered:]
            PATH.set(path)
    raise errors[0]


def _explore(function: Callable[[], Any], **options: Any) -> Block:
    """Return a function's result on all paths. It is missing on a path that fails and that no training row takes."""
    paths, results = [], []
    for path in walk_paths(**options):
        paths.append(path)
        try:
            results.append(function())
        except Exception as error:
            if isinstance(error, Invalid) or Proxy.__name__ in str(error) or path.is_taken():
                raise
            results.append(None)
    return join_paths(paths, results)


def _pin_texts(symbol: Symbol) -> Choice | None:
    return symbol if isinstance(symbol, Choice) else None


def _pin_texts_and_codes(symbol: Symbol) -> Choice | None:
    if isinstance(symbol, Number) and (values := list_occurring(symbol)).isin(range(MAX_PINNED + 1)).all():
        return limit_to(symbol, values, f"the values {sorted(values.astype(int))}")
    return _pin_texts(symbol)


class _Row:
    """A row of real values that is much cheaper than a Series, and that notes which of them are read."""

    def __init__(self, cells: Iterable[tuple[Hashable, Any]], read: set[Hashable]) -> None:
        self._cells, self._read = dict(cells), read

    def __getitem__(self, name: Hashable) -> Any:
        self._read.add(name)
        return self._cells[name]

    __getattr__ = __getitem__


def _tabulate_rows(row: Block, function: Callable[[Any], Any]) -> Block:
    """Call a function on all combinations of the cells that it reads, which must be categories or whole numbers."""
    read: set[Hashable] = set()
    for cells in row.to_sample().to_dict("records"):
        function(_Row(cells.items(), read))
    used = row.select([position for position, name in enumerate(row.names) if name in read])
    choices = list_ranges(
        [one if isinstance(one, Number) else operations.list_values(one) for one in used.symbols], MAX_CALLS
    )
    outcomes = map_cells(lambda *cells: function(_Row(zip(used.names, cells, strict=True), read)), *choices)
    if read != set(used.names):
        raise refuse("a rare branch reads further columns")
    return _require_results(replace(row, is_single=False), outcomes)


def _require_results(like: Block, outcomes: Choice) -> Block:
    """Return a function's results as a column, or as several if they are Series. It must not fail on the sample."""
    usual = sample(outcomes).tolist()
    if error := next((one for one in usual if isinstance(one, Exception)), None):
        raise error
    if not isinstance(usual[0], pd.Series):
        return like.holding(drop_errors(outcomes))
    names = tuple(usual[0].index)
    return Block(tuple(drop_errors(map_cells(operator.itemgetter(name), outcomes)) for name in names), names)


@traces("vectorized")
def call_vectorized(function: Any, *arguments: Any) -> Block:
    cells = [to_cells(one) if isinstance(one, Block) else one for one in arguments]
    return _try_in_turn(lambda: _explore(lambda: call_traced(function.pyfunc, *cells))).to_array()


@traces("pipe")
def pipe(x: Block, func: Callable[..., Any], *args: Any, **options: Any) -> Any:
    return call_traced(func, x, *args, **options)
