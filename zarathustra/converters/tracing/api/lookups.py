"""Lookups in constant tables, such as fitted group statistics, and binning and dummy columns."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import dates, operations
from zarathustra.converters.tracing.api.cells import apply_to_cells
from zarathustra.converters.tracing.api.elementwise import apply_operator, clip, mask
from zarathustra.converters.tracing.blocks import Block, join_blocks, to_block
from zarathustra.converters.tracing.choices import find_rows, split, tabulate
from zarathustra.converters.tracing.errors import (
    BINS,
    CONCRETE,
    SELECTING,
    STATISTICS,
    refuse,
    refuse_call,
    refuse_other_rows,
)
from zarathustra.converters.tracing.operations import to_choice
from zarathustra.converters.tracing.paths import drop_errors, map_cells, raise_where
from zarathustra.converters.tracing.proxy import traces
from zarathustra.converters.tracing.symbols import (
    Choice,
    Moment,
    Number,
    Series,
    Symbol,
    Text,
    get_origin,
    holds_numbers,
    sample,
)


@traces("map", "applymap")
def map_values(x: Block, table: Any, na_action: Any = None) -> Block:
    if isinstance(table, Block):
        raise refuse_other_rows("a lookup in another column", STATISTICS)
    if callable(table) and not isinstance(getattr(table, "__self__", None), Mapping):
        return x.map(lambda symbol: apply_to_cells(x.holding(symbol), table, na_action=na_action).symbol)
    if not x.is_flat and not callable(table):  # a column of tuples, from `zip` or a MultiIndex
        return select_rows(pd.Series(table), x)
    keys = list(getattr(table, "__self__", table).keys())  # a dict, a Series, or a dict's `get`
    return x.map(lambda symbol: tabulate(lambda values: values.map(table, na_action), to_choice(symbol, keys)))


@traces("isin")
def is_in(x: Block, values: Any) -> Block:
    if isinstance(values, Block):
        raise refuse_other_rows("a search in another column", STATISTICS)
    listed = values if isinstance(values, pd.Index | pd.Series | np.ndarray) else list(values)
    return x.map(lambda symbol: tabulate(lambda column: column.isin(listed), to_choice(symbol, listed)))


@traces("numpy.isin")
def is_in_array(element: Block, test_elements: Any, invert: bool = False) -> Block:
    return apply_operator("ne", is_in(element, test_elements), invert).to_array()


@traces("table.rows")
def select_rows(table: Any, keys: Any, fill_value: Any = np.nan) -> Block:
    """Return the rows of a real Series or DataFrame by label, as in `means.reindex(x.shop)` and `means.loc[x.shop]`."""
    table = table if isinstance(table, pd.Series | pd.DataFrame) else table.obj  # behind `.loc`
    if isinstance(keys, tuple) and isinstance(table, pd.DataFrame) and isinstance(keys[1], str | list):
        table, keys = table[keys[1]], keys[0]
    keys = join_blocks(list(map(to_block, keys))) if isinstance(keys, tuple) else to_block(keys)
    if len(keys.symbols) != table.index.nlevels:
        raise refuse("this lookup needs one column for each level of the table's index", CONCRETE)
    rows, frame = _match_rows(keys.symbols, table.index.to_frame()), pd.DataFrame(table).reset_index(drop=True)
    raise_where(lambda position: position < 0, keys.holding(rows), KeyError())
    symbols = tuple(tabulate(partial(column.reindex, fill_value=fill_value), rows) for _, column in frame.items())
    return Block(symbols, tuple(frame.columns), is_flat=table.ndim == 1, is_single=keys.is_single)


@traces("numpy.take")
def take_entries(a: Any, indices: Any) -> Block:
    """Index a real array with columns of whole numbers. Negative ones count from the end."""
    a, keys = np.asarray(a), list(map(to_block, indices if isinstance(indices, tuple) else [indices]))
    if a.ndim > len(keys):
        return join_blocks([take_entries(a[..., column], indices) for column in range(a.shape[-1])]).to_array()
    choices = [to_choice(key.symbol, range(-size, size)) for key, size in zip(keys, a.shape, strict=True)]
    return keys[0].holding(drop_errors(map_cells(lambda *at: a[tuple(map(int, at))], *choices))).to_array()


traces("pandas.MultiIndex.from_frame")(lambda df, names=None: df)
traces("pandas.MultiIndex.from_arrays")(lambda arrays, names=None: join_blocks(arrays))


@traces("replace")
def replace_values(x: Block, to_replace: Any, *args: Any, **options: Any) -> Block:
    def replace_in(column: Block) -> Symbol:
        name, symbol = column.names[0], column.symbol

        def real(values: Series) -> Series:
            if x.is_flat:
                return values.replace(to_replace, *args, **options)
            return values.to_frame(name).replace(to_replace, *args, **options)[name]

        is_open = isinstance(symbol, Text) or get_origin(symbol) is not symbol
        if is_open and all(one in (-np.inf, np.inf) for one in _list_leaves(to_replace)):  # a whole table is cleaned
            return symbol
        if isinstance(symbol, Choice | Text):
            return tabulate(real, operations.list_values(symbol))
        if not isinstance(symbol, Number):
            return symbol
        before = to_choice(symbol, _list_leaves(to_replace))
        if not holds_numbers(real(before.values)):  # codes are replaced by their names
            return tabulate(real, operations.list_values(symbol))
        is_changed = tabulate(lambda old: (real(old) != old) & (real(old).notna() | old.notna()), before)
        return mask(column, column.holding(is_changed), column.holding(tabulate(real, before))).symbol

    return replace(x, symbols=tuple(map(replace_in, x.list_columns())))


def _list_leaves(value: Any) -> list[Any]:
    items = [*value, *value.values()] if isinstance(value, Mapping) else value
    return [leaf for item in items for leaf in _list_leaves(item)] if pd.api.types.is_list_like(items) else [value]


@traces("merge", "pandas.merge")
def merge(left: Block, right: Any, how: str = "inner", on: Any = None, **options: Any) -> Block:
    """Join a constant table. pandas joins one row to it to name the columns, and each possible key to find its row."""
    if isinstance(right, Block) and options.get("left_index") and options.get("right_index"):
        return join_blocks([left, right])
    if isinstance(right, Block):
        raise refuse_other_rows("a join with the same rows", STATISTICS)
    if how != "left":
        raise refuse_other_rows(f"a join with how={how!r}", f'Use how="left". {SELECTING}')
    right = right.to_frame() if isinstance(right, pd.Series) else right
    shared = on or [name for name in left.names if name in right.columns]
    left_on, right_on = (_to_list(options.get(side, shared)) for side in ("left_on", "right_on"))
    keys = (right.index.to_frame(index=False) if options.get("right_index") else right.reset_index()[right_on]).copy()
    if keys.duplicated().any():
        raise refuse("the joined table has several rows for one key", "Aggregate it first, with `groupby`")
    by_name = dict(zip(left.names, left.symbols, strict=True))
    rows = _match_rows([by_name[name] for name in left_on], keys)
    names = left.to_sample()[:0].merge(right, how, on, **options).columns
    added = right.reset_index(drop=True)
    added = added.drop(columns=[name for name in right_on if name in left_on and name in added])
    symbols = [tabulate(column.reindex, rows) for _, column in added.items()]
    return Block((*left.symbols, *symbols), tuple(names))


def _match_rows(symbols: Sequence[Symbol], keys: Any) -> Choice:
    columns = [values for _, values in keys.items()]
    return find_rows([to_choice(one, values.unique()) for one, values in zip(symbols, columns, strict=True)], columns)


def _to_list(names: Any) -> list[Any]:
    return list(names) if pd.api.types.is_list_like(names) else [names]


@traces("join")
def join(left: Block, other: Any, on: Any = None, how: str = "left", lsuffix: str = "", rsuffix: str = "") -> Block:
    others = other if isinstance(other, list) else [other]
    if on is None and all(isinstance(one, Block) for one in others):
        return join_blocks([left, *others])
    return merge(left, other, how, left_on=on, right_index=True, suffixes=(lsuffix, rsuffix))


def _bin(x: Block, edges: Any, real: Callable[[Series], Any]) -> Block:
    if isinstance(edges, Block) or np.ndim(edges) == 0:
        raise refuse_other_rows("choosing the edges of bins", BINS)
    limits = np.append(edges.left, edges.right) if isinstance(edges, pd.IntervalIndex) else edges

    def bin_column(symbol: Symbol) -> Choice:
        if isinstance(symbol, Moment):
            return tabulate(real, dates.split_days(symbol, limits))
        if isinstance(symbol, Number):
            return tabulate(real, split(symbol, np.asarray(limits, np.float64)))
        return tabulate(real, operations.list_values(symbol))

    return x.map(get_origin).map(bin_column)


@traces("pandas.cut")
def cut(x: Block, bins: Any, *args: Any, **options: Any) -> Block:
    return replace(_bin(x, bins, lambda values: pd.cut(values, bins, *args, **options)), is_array=False)


@traces("numpy.digitize")
def digitize(x: Block, bins: Any, right: bool = False) -> Block:
    return _bin(x, bins, lambda values: np.digitize(values, bins, right)).to_array()


@traces("numpy.searchsorted")
def search_sorted(a: Any, v: Block, side: Any = "left") -> Block:
    return _bin(v, a, lambda values: np.searchsorted(a, values, side)).to_array()


@traces("numpy.interp")
def interpolate(x: Block, xp: Any, fp: Any) -> Block:
    knots, heights = np.asarray(xp, np.float64), np.asarray(fp, np.float64)
    piece = _bin(x, knots, lambda values: np.digitize(values, knots[1:-1]))
    start, height, slope = (
        map_values(piece, pd.Series(one)) for one in (knots, heights, np.diff(heights) / np.diff(knots))
    )
    distance = apply_operator("sub", clip(x, knots[0], knots[-1]), start)
    return apply_operator("add", apply_operator("mul", distance, slope), height).to_array()


@traces("pandas.get_dummies")
def get_dummies(data: Block, prefix: Any = None, *, columns: Sequence[Any] | None = None, **options: Any) -> Block:
    """Add a column for each category. A column that is no pandas categorical has those of the project's rows."""
    if columns is None:
        texts = [name for name, dtype in data.list_dtypes().items() if dtype.kind == "O"]
        columns = data.names if data.is_flat else texts
    by_name, category = dict(zip(data.names, data.symbols, strict=True)), pd.CategoricalDtype()
    choices = {name: operations.to_categorical(by_name[name], category) for name in columns}
    typed = pd.DataFrame({at: sample(choice)[:0] for at, choice in enumerate(choices.values())}).set_axis(
        columns, axis=1
    )
    empty = pd.get_dummies(typed.iloc[:, 0] if data.is_flat else typed, prefix, **options)
    symbols = []
    for choice in choices.values():
        codes = list(range(len(choice.dtype.categories)))
        if options.get("dummy_na"):
            codes.append(-1)  # pandas' code for a missing value
        if options.get("drop_first"):
            codes = codes[1:]
        for code in codes:
            symbols.append(tabulate(lambda x, code=code: (x.cat.codes == code).astype(empty.dtypes.iloc[0]), choice))
    kept = [column for column in data.list_columns() if column.names[0] not in choices]
    return join_blocks([*kept, Block(tuple(symbols), tuple(empty.columns))])


@traces("pandas.qcut")
def refuse_quantiles(*_: Any, **__: Any) -> None:
    raise refuse_call("qcut")
