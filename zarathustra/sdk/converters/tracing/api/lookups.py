"""Lookups in constant tables, such as fitted group statistics, and binning and dummy columns."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd

from zarathustra.sdk.converters.tracing import operations
from zarathustra.sdk.converters.tracing.api.cells import apply_to_cells
from zarathustra.sdk.converters.tracing.api.elementwise import mask
from zarathustra.sdk.converters.tracing.blocks import Block, join_blocks
from zarathustra.sdk.converters.tracing.choices import split, tabulate
from zarathustra.sdk.converters.tracing.errors import RANKS, SELECTING, STATISTICS, refuse, refuse_other_rows
from zarathustra.sdk.converters.tracing.operations import to_choice
from zarathustra.sdk.converters.tracing.proxy import traces
from zarathustra.sdk.converters.tracing.symbols import Choice, Number, Series, Symbol, sample


@traces("map", "applymap")
def map_values(x: Block, table: Any, na_action: Any = None) -> Block:
    if isinstance(table, Block):
        raise refuse_other_rows("a lookup in another column", STATISTICS)
    if callable(table) and not isinstance(getattr(table, "__self__", None), Mapping):
        return apply_to_cells(x, table, skips_missing=na_action == "ignore")
    keys = list(getattr(table, "__self__", table).keys())  # a dict, a Series, or a dict's `get`
    return x.map(lambda symbol: tabulate(lambda values: values.map(table, na_action), to_choice(symbol, keys)))


@traces("isin")
def is_in(x: Block, values: Any) -> Block:
    if isinstance(values, Block):
        raise refuse_other_rows("a search in another column", STATISTICS)
    listed = values if isinstance(values, pd.Index | pd.Series | np.ndarray) else list(values)
    return x.map(lambda symbol: tabulate(lambda column: column.isin(listed), to_choice(symbol, listed)))


@traces("numpy.isin")
def is_in_array(element: Block, test_elements: Any) -> Block:
    return is_in(element, test_elements).to_array()


@traces("replace")
def replace_values(x: Block, to_replace: Any, *args: Any, **options: Any) -> Block:
    def replace_in(column: Block) -> Symbol:
        name, symbol = column.names[0], column.symbol

        def real(values: Series) -> Series:
            if x.is_flat:
                return values.replace(to_replace, *args, **options)
            return values.to_frame(name).replace(to_replace, *args, **options)[name]

        if isinstance(symbol, Choice):
            return tabulate(real, symbol)
        if not isinstance(symbol, Number):
            return symbol
        before = to_choice(symbol, _list_leaves(to_replace))
        is_changed = tabulate(lambda old: (real(old) != old) & (real(old).notna() | old.notna()), before)
        return mask(column, column.holding(is_changed), column.holding(tabulate(real, before))).symbol

    return replace(x, symbols=tuple(map(replace_in, x.list_columns())))


def _list_leaves(value: Any) -> list[Any]:
    items = [*value, *value.values()] if isinstance(value, Mapping) else value
    return [leaf for item in items for leaf in _list_leaves(item)] if pd.api.types.is_list_like(items) else [value]


@traces("merge", "pandas.merge")
def merge(left: Block, right: Any, how: str = "inner", on: Any = None, **options: Any) -> Block:
    """Join a constant table. pandas joins one row to it to name the columns, and each possible key to find its row."""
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
    choices = [to_choice(by_name[name], values) for name, (_, values) in zip(left_on, keys.items(), strict=True)]
    index = pd.MultiIndex.from_frame(keys.astype(object))
    rows = tabulate(
        lambda *parts: index.get_indexer(pd.MultiIndex.from_arrays([one.astype(object) for one in parts])), *choices
    )
    names = left.to_sample()[:0].merge(right, how, on, **options).columns
    added = right.reset_index(drop=True)
    added = added.drop(columns=[name for name in right_on if name in left_on and name in added])
    symbols = [tabulate(lambda found, column=column: column.reindex(found), rows) for _, column in added.items()]
    return Block((*left.symbols, *symbols), tuple(names))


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
        raise refuse_other_rows("choosing the edges of bins", RANKS)
    limits = np.append(edges.left, edges.right) if isinstance(edges, pd.IntervalIndex) else edges

    def bin_column(symbol: Symbol) -> Choice:
        if not isinstance(symbol, Number | Choice):
            raise refuse("only numbers can be binned", "Subtract a date, and take `.dt.days` of the difference")
        return tabulate(real, split(symbol, np.asarray(limits, np.float64)) if isinstance(symbol, Number) else symbol)

    return x.map(bin_column)


@traces("pandas.cut")
def cut(x: Block, bins: Any, *args: Any, **options: Any) -> Block:
    return replace(_bin(x, bins, lambda values: pd.cut(values, bins, *args, **options)), is_array=False)


@traces("numpy.digitize")
def digitize(x: Block, bins: Any, right: bool = False) -> Block:
    return _bin(x, bins, lambda values: np.digitize(values, bins, right)).to_array()


@traces("numpy.searchsorted")
def search_sorted(a: Any, v: Block, side: Any = "left") -> Block:
    return _bin(v, a, lambda values: np.searchsorted(a, values, side)).to_array()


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
        codes = [*range(len(choice.dtype.categories)), *[-1] * bool(options.get("dummy_na"))]
        for code in codes[bool(options.get("drop_first")) :]:
            symbols.append(tabulate(lambda x, code=code: (x.cat.codes == code).astype(empty.dtypes.iloc[0]), choice))
    kept = [column for column in data.list_columns() if column.names[0] not in choices]
    return join_blocks([*kept, Block(tuple(symbols), tuple(empty.columns))])


@traces("pandas.qcut")
def refuse_quantiles(*_: Any, **__: Any) -> None:
    raise refuse_other_rows("`qcut`", RANKS)
