"""Loops over the rows, such as `[f(a, b) for a, b in zip(x.a, x.b)]` and `iterrows`.

A loop gets one pass for each path through its body, so the list that it builds has one result for each path. No two
loops have the same number of passes, and `to_block` therefore knows from a list's length how to join it into a column.
"""

import operator
from collections import namedtuple
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any

import pandas as pd

from zarathustra.converters.tracing.api.cells import to_cells, to_row
from zarathustra.converters.tracing.blocks import Block
from zarathustra.converters.tracing.errors import STATISTICS, record_refusals, refuse_other_rows
from zarathustra.converters.tracing.paths import PATH, call_on_cells, join_paths, pin, walk_paths
from zarathustra.converters.tracing.proxy import CALLS, traces, wrap
from zarathustra.converters.tracing.symbols import TRACE, is_numeric


@traces("iterate")
def iterate(x: Block) -> Iterable[Any]:
    if x.is_cell:
        return [call_on_cells(operator.getitem, x, at) for at in range(pin(CALLS["builtins.len"](x)))]
    if x.is_single:
        return x.list_columns()
    if not x.is_flat and not x.is_array:
        return x.names
    cells = replace(x, is_single=True) if x.is_array and is_numeric(x.list_dtypes().iloc[0]) else to_cells(x)
    return _start_loop(lambda: wrap(cells), has_numpy_cells=x.is_array)


@traces("iterrows")
def iterate_rows(x: Block) -> Iterator[Any]:
    row, has_numpy_cells = to_row(x)
    return _start_loop(lambda: (None, wrap(row)), has_numpy_cells=has_numpy_cells)


@traces("itertuples")
def iterate_tuples(x: Block, index: bool = True) -> Iterator[Any]:
    index_field = {"Index": None} if index else {}
    kind = namedtuple("Pandas", [*index_field, *map(str, x.names)], rename=True)  # type: ignore[misc]
    cells = to_cells(x).list_columns()
    return _start_loop(lambda: kind(*index_field.values(), *wrap(cells)), has_numpy_cells=False)


def _start_loop(build_item: Callable[[], Any], *, has_numpy_cells: bool) -> Iterator[Any]:
    if PATH.get() is not None:
        raise refuse_other_rows("a loop over all rows for each row", STATISTICS)
    return _run_loop(build_item, has_numpy_cells=has_numpy_cells)


def _run_loop(build_item: Callable[[], Any], *, has_numpy_cells: bool) -> Iterator[Any]:
    if PATH.get() is not None:  # `zip` has started the loop with another column
        while PATH.get() is not None:
            yield build_item()
        return
    loops, paths = TRACE.get().loops, []
    with record_refusals():
        for path in walk_paths(has_numpy_cells=has_numpy_cells):
            paths.append(path)
            yield build_item()
    passes = len(paths)
    while passes in loops or passes < 2:  # a list of one result would be taken for a constant
        PATH.set(replace(paths[-1], conditions=[], pinned={}))
        passes += 1
        yield build_item()
    PATH.set(None)
    loops[passes] = lambda results: join_paths(
        paths, results.to_dict("records") if isinstance(results, pd.DataFrame) else results
    )
