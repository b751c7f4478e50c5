"""`Block`: the traced columns that stand for a DataFrame, a Series or an array, and their broadcasting."""

from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import operations
from zarathustra.converters.tracing.choices import build_constant
from zarathustra.converters.tracing.errors import HISTORY, STATISTICS, refuse, refuse_other_rows
from zarathustra.converters.tracing.symbols import (
    TRACE,
    Choice,
    Number,
    Symbol,
    get_origin,
    is_numeric,
    note_read,
    sample,
)

# The length that traced code sees, so that `np.zeros(len(x))` works. No real constant is likely to be this prime.
ROWS: Final = 65_521


@dataclass(frozen=True)
class Block:
    """Traced columns. `is_flat` marks a Series or a one-dimensional array, which has one column.

    `is_single` marks the one row or cell that `apply` passes to a function.
    """

    symbols: tuple[Symbol, ...]
    names: tuple[Hashable, ...]
    is_flat: bool = False
    is_array: bool = False
    is_single: bool = False

    @property
    def symbol(self) -> Symbol:
        if len(self.symbols) != 1:
            raise refuse(f"one column is needed here, but there are {len(self.symbols)}")
        return self.symbols[0]

    @property
    def is_cell(self) -> bool:
        return self.is_single and self.is_flat

    def holding(self, symbol: Symbol, name: Hashable = None) -> "Block":
        """Return a Series or one-dimensional array of the same kind with this column."""
        return replace(self, symbols=(symbol,), names=(name,), is_flat=True)

    def select(self, positions: Sequence[int], names: Sequence[Hashable] | None = None) -> "Block":
        symbols = tuple(self.symbols[position] for position in positions)
        labels = range(len(symbols)) if self.is_array else [self.names[position] for position in positions]
        return replace(self, symbols=symbols, names=tuple(labels if names is None else names), is_flat=False)

    def list_columns(self) -> list["Block"]:
        return [self.holding(symbol, name) for symbol, name in zip(self.symbols, self.names, strict=True)]

    def map(self, function: Callable[[Symbol], Symbol]) -> "Block":
        return replace(self, symbols=tuple(map(function, self.symbols)))

    def to_positions(self) -> Any:
        """Return a real DataFrame of one row that holds each column's position, for pandas to select and rename."""
        return pd.DataFrame([range(len(self.names))], columns=pd.Index(self.names, tupleize_cols=False))

    def to_sample(self) -> Any:
        """Return the columns in the sample, as the real DataFrame, Series or array."""
        table = pd.DataFrame(dict(enumerate(map(sample, self.symbols)))).set_axis(list(self.names), axis=1)
        found = table.iloc[:, 0] if self.is_flat else table
        return found.to_numpy(copy=True) if self.is_array else found

    def get_example(self) -> Any:
        """Return a real object of the type that this block stands for."""
        if self.is_cell:
            return next(iter(sample(self.symbol).dropna()), np.nan)
        return np.empty(0) if self.is_array else pd.Series() if self.is_flat or self.is_single else pd.DataFrame()

    def list_dtypes(self) -> Any:
        for symbol in self.symbols:
            if isinstance(symbol, Choice):
                note_read(symbol)
        return pd.Series([sample(symbol).dtype for symbol in self.symbols], list(self.names), object)

    def to_array(self) -> "Block":
        """Return the columns as an array, in which all numbers have one dtype."""
        block = replace(self.map(get_origin), names=tuple(range(len(self.names))), is_array=True)
        dtypes = [one.dtype for one in block.symbols if isinstance(one, Number | Choice) and is_numeric(one.dtype)]
        if len(dtypes) < len(self.symbols) or len(set(dtypes)) < 2:
            return block
        common = np.result_type(*(getattr(dtype, "numpy_dtype", dtype) for dtype in dtypes))
        return block.map(lambda symbol: operations.astype(symbol, common))


def join_blocks(blocks: Sequence[Block]) -> Block:
    """Return several blocks side by side, as a DataFrame."""
    symbols, names = (sum((getattr(one, part) for one in blocks), ()) for part in ("symbols", "names"))
    return Block(symbols, names, is_single=any(one.is_single for one in blocks))


def to_block(value: Any) -> Block:
    """Return a block as it is, and a constant or a real array with the same values in all rows as traced columns."""
    if isinstance(value, Block):
        return value
    if pd.api.types.is_list_like(value) and (join_loop := TRACE.get().loops.get(len(value))):
        return join_loop(value)  # type: ignore[no-any-return]
    row = to_constants(value)
    symbols = tuple(map(build_constant, row))
    return Block(symbols, tuple(range(len(row))), is_flat=np.ndim(value) < 2, is_array=not isinstance(value, pd.Series))


def to_constants(value: Any) -> list[Any]:
    """Return the constant in each column of a scalar, or of a real array or Series with an entry for each row."""
    if isinstance(value, int | float) and value == ROWS:
        raise refuse_other_rows("the number of rows", STATISTICS)
    if np.ndim(value) == 0:
        return [value[()] if isinstance(value, np.ndarray) else value]
    table = pd.DataFrame(value)
    if len(table) != ROWS or (table.nunique(dropna=False) > 1).any():
        raise refuse_other_rows("a list of values by row position", HISTORY)
    return [column.iloc[0] for _, column in table.items()]


def spread(like: Block, operand: Any) -> list[Any]:
    """Return an operand's symbol or constant for each column of a block."""
    count = len(like.symbols)
    if isinstance(operand, Block):
        is_aligned = not like.is_array and not operand.is_array and not operand.is_flat and not like.is_flat
        by_name = dict(zip(operand.names, operand.symbols, strict=True))
        found = (
            [by_name[name] for name in like.names]
            if is_aligned and like.names != operand.names
            else list(operand.symbols)
        )
    elif not like.is_flat and isinstance(operand, Mapping | pd.Series) and len(operand) != ROWS:
        found = list(operand) if like.is_array else [operand.get(name, np.nan) for name in like.names]
    elif not like.is_flat and np.ndim(operand) > 0 and len(operand) != ROWS:
        found = list(np.ravel(operand))
    elif pd.api.types.is_list_like(operand) and len(operand) in TRACE.get().loops:
        found = list(to_block(operand).symbols)
    else:
        found = to_constants(operand)
    if len(found) not in (1, count):
        raise refuse(f"{len(found)} values do not fit {count} columns")
    return found * (count // len(found))


def broadcast(function: Callable[..., Symbol], *operands: Any) -> Block:
    """Apply a function of symbols and constants to each column. The result is pandas' if any operand is."""
    blocks = [one for one in operands if isinstance(one, Block)]
    like = max(blocks, key=lambda one: (len(one.symbols), not one.is_flat, not one.is_array))
    if like.is_array and len(like.symbols) == 1 and not like.is_flat:  # one column against a row of constants
        width = max(np.shape(one)[-1] if not isinstance(one, Block) and np.ndim(one) else 1 for one in operands)
        like = like.select([0] * width)
    return replace(like, symbols=tuple(map(function, *(spread(like, one) for one in operands))))


def apply_elementwise(name: str, real: Callable[..., Any], *operands: Any) -> Block:
    """Apply the operation that numpy calls `name`. `real` performs it on real Series, or on arrays."""

    def call_on_arrays(*values: Any) -> Any:
        return real(*(one.to_numpy() if isinstance(one, pd.Series) else one for one in values))

    is_array = all(one.is_array for one in operands if isinstance(one, Block))
    return broadcast(lambda *parts: operations.apply(name, call_on_arrays if is_array else real, *parts), *operands)
