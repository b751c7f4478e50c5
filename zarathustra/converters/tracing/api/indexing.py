"""Reading and assigning columns, with `[]`, `.loc` and `.iloc`. pandas resolves the column labels."""

import operator
from collections.abc import Hashable
from dataclasses import replace
from functools import partial
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import texts
from zarathustra.converters.tracing.api.elementwise import keep_where, mask
from zarathustra.converters.tracing.blocks import Block, join_blocks, spread, to_block
from zarathustra.converters.tracing.choices import build_constant
from zarathustra.converters.tracing.errors import CONCRETE, HISTORY, refuse, refuse_other_rows
from zarathustra.converters.tracing.interception import call_traced
from zarathustra.converters.tracing.paths import PATH, call_on_cells, pin
from zarathustra.converters.tracing.proxy import traces
from zarathustra.converters.tracing.symbols import Symbol, Text

ALL: Final = slice(None)


def _split_key(key: Any) -> tuple[Any, Any]:
    """Return an index as a condition on the rows, or None for all rows, and the index of the columns."""
    if isinstance(key, tuple) and len(key) > 2:
        raise refuse("an array has more than two dimensions", "Loop over the third one, or use `cdist` for distances")
    rows, columns = key if isinstance(key, tuple) else (key, ALL)
    if isinstance(columns, Block):
        raise refuse("a column is chosen by the values of another", CONCRETE)
    if isinstance(rows, Block):
        return rows, columns
    if rows is not Ellipsis and not (isinstance(rows, slice) and rows == ALL):
        raise refuse_other_rows("choosing rows by position", HISTORY)
    return None, columns


def _select(x: Block, found: Any) -> Block:
    """Return the columns that pandas has selected from `x.to_positions()`."""
    if isinstance(found, pd.Series):
        return x.list_columns()[int(found.iloc[0])]
    return x.select(found.iloc[0].tolist() if found.shape[1] else [])


def _get_cells(x: Block, key: Any, indexer: str) -> Block:
    """Return some columns. The rows that a condition leaves out are missing, as they are when they are assigned."""
    condition, columns = _split_key(key)
    if x.is_flat:
        found = x.to_array().select([0]) if columns is None else x
    elif isinstance(columns, str) and x.names.count(columns) == 1:  # a shortcut, as each path reads its cells again
        found = x.holding(x.symbols[x.names.index(columns)], columns)
    else:
        found = _select(x, getattr(x.to_positions(), indexer)[:, columns])
    if condition is None:
        return found
    return keep_where(found, condition)


@traces("getitem")
def get_item(x: Block, key: Any) -> Any:
    if x.is_cell:
        sliced = texts.slice_text(x.symbol, key) if isinstance(x.symbol, Text) else None
        return x.holding(sliced) if sliced else call_on_cells(operator.getitem, x, key)
    if x.is_single:
        return _get_from("iloc" if x.is_array or isinstance(key, slice) else "loc", x, key)
    if x.is_array or x.is_flat or isinstance(key, Block | slice):
        return _get_cells(x, key, "iloc")
    return _select(x, x.to_positions()[key])


traces("get")(lambda x, key, default=None: get_item(x, key) if key in x.names else default)


def _get_from(indexer: str, x: Block, key: Any) -> Any:
    found, path = _get_cells(x, (ALL, key) if x.is_single else key, indexer), PATH.get()
    choice = path.pins(found.symbol) if path and found.is_cell else None
    return found if choice is None else pin(found.holding(choice))


for _name in ("loc", "iloc"):
    traces(f"{_name}.__getitem__")(partial(_get_from, _name))


def _put(x: Block, name: Hashable, value: Any) -> Block:
    symbol = value if isinstance(value, Symbol) else build_constant(value)
    if name not in x.names:
        return replace(x, symbols=(*x.symbols, symbol), names=(*x.names, name))
    return replace(
        x, symbols=tuple(symbol if one == name else old for one, old in zip(x.names, x.symbols, strict=True))
    )


def _assign(x: Block, names: list[Hashable], value: Any, condition: Block | None = None) -> Block:
    """Return a block in which these columns, new or not, hold the value wherever the condition holds."""
    by_name = dict(zip(x.names, x.symbols, strict=True))
    old = replace(x, symbols=tuple(by_name.get(name) or build_constant(np.nan) for name in names), names=tuple(names))
    values = spread(replace(old, is_array=True, is_flat=len(names) == 1), value)
    conditions = [None] * len(names) if condition is None else spread(old, condition)
    for column, new, where in zip(old.list_columns(), values, conditions, strict=True):
        (name,), result = column.names, new
        if where is not None:
            filling = column.holding(new if isinstance(new, Symbol) else build_constant(new))
            if name in by_name:
                result = mask(column, column.holding(where), filling if isinstance(new, Symbol) else new).symbol
            else:
                result = keep_where(filling, column.holding(where)).symbol
        x = _put(x, name, result)
    return x


@traces("set")
def set_item(x: Block, key: Any, value: Any) -> Block:
    if x.is_array or x.is_flat or isinstance(key, Block | slice):
        return set_by_position(x, key, value)
    return _assign(x, list(key) if isinstance(key, list | pd.Index | np.ndarray) else [key], value)


@traces("loc.set")
def set_by_label(x: Block, key: Any, value: Any) -> Block:
    if x.is_flat:
        return set_by_position(x, key, value)
    condition, columns = _split_key(key)
    if not isinstance(columns, list) and not (isinstance(columns, Hashable) and not isinstance(columns, slice)):
        columns = list(x.to_positions().loc[:, columns])
    return _assign(x, columns if isinstance(columns, list) else [columns], value, condition)


@traces("iloc.set")
def set_by_position(x: Block, key: Any, value: Any) -> Block:
    condition, columns = _split_key(key)
    positions = np.atleast_1d(np.arange(len(x.names))[columns])
    return _assign(x, [x.names[position] for position in positions], value, condition)


@traces("assign")
def assign(x: Block, /, **columns: Any) -> Block:
    for name, value in columns.items():
        x = _assign(x, [name], call_traced(value, x) if callable(value) else value)
    return x


@traces("insert")
def insert(x: Block, loc: int, column: Hashable, value: Any) -> Block:
    others = x.list_columns()
    return join_blocks([*others[:loc], x.holding(to_block(value).symbol, column), *others[loc:]])
