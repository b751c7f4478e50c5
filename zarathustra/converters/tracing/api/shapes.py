"""Building, joining and renaming tables and arrays, none of which changes a value."""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NoReturn

import numpy as np
import pandas as pd

from zarathustra.converters.tracing.api.elementwise import astype, fill_missing
from zarathustra.converters.tracing.api.indexing import get_item
from zarathustra.converters.tracing.blocks import ROWS, Block, join_blocks, to_block
from zarathustra.converters.tracing.choices import build_constant
from zarathustra.converters.tracing.errors import (
    HISTORY,
    SELECTING,
    record_refusals,
    refuse,
    refuse_call,
    refuse_other_rows,
)
from zarathustra.converters.tracing.paths import PATH
from zarathustra.converters.tracing.proxy import traces, traces_property, wrap

traces_property("columns")(lambda x: x.to_positions().columns)
traces_property("index")(lambda x: x.to_positions().columns if x.is_single else pd.RangeIndex(ROWS))
traces_property("name")(lambda x: x.names[0])
traces_property("shape")(
    lambda x: (len(x.symbols),) if x.is_single else (ROWS,) if x.is_flat else (ROWS, len(x.symbols))
)
traces_property("ndim")(lambda x: 1 if x.is_flat else 2)
traces_property("empty")(lambda x: not x.symbols)
traces_property("dtypes")(lambda x: x.list_dtypes().iloc[0] if x.is_flat else x.list_dtypes())
traces_property("dtype")(lambda x: x.list_dtypes().iloc[0])
traces_property("values")(Block.to_array)
traces("keys")(lambda x: x.to_positions().columns)
traces("items")(lambda x: list(zip(x.names, x.list_columns(), strict=True)))
traces("copy", "numpy.copy", "infer_objects", "toarray", "todense", "tolist", "to_list")(lambda x, deep=True: x)


def _rearrange(method: str, x: Block, *args: Any, **options: Any) -> Block:
    """Let pandas apply a method that selects, orders or renames columns."""
    if x.is_flat:
        return replace(x, names=(args[0],)) if method == "rename" and args else x
    fill_value, positions = options.pop("fill_value", np.nan), x.to_positions().set_axis(["row"])
    found = getattr(positions, method)(*args, **options)
    if "index" in options or list(found.index) != ["row"]:
        raise refuse_other_rows(f"`{method}` on rows", SELECTING)
    symbols = (build_constant(fill_value) if pd.isna(at) else x.symbols[int(at)] for at in found.to_numpy()[0])
    return replace(x, symbols=tuple(symbols), names=tuple(found.columns))


for _name in ("rename", "drop", "filter", "reindex", "add_prefix", "add_suffix", "set_axis", "sort_index"):
    traces(_name)(partial(_rearrange, _name))


@traces("set_columns")
def set_columns(x: Block, names: Sequence[Hashable]) -> Block:
    return replace(x, names=tuple(x.to_positions().set_axis(names, axis=1).columns))


@traces("select_dtypes")
def select_dtypes(x: Block, include: Any = None, exclude: Any = None) -> Block:
    empty = pd.DataFrame({position: pd.Series(dtype=dtype) for position, dtype in enumerate(x.list_dtypes())})
    return x.select(empty.select_dtypes(include, exclude).columns.tolist())


@traces("reset_index")
def reset_index(x: Block, *, drop: bool = False) -> Block:
    if not drop:
        raise refuse_other_rows("the index", "Pass `drop=True`")
    return x


@traces("set_index")
def set_index(x: Block, keys: Any) -> Any:
    """Return the keys alone, for `x.set_index(keys).index.map(table)`."""
    return _Indexed(wrap(get_item(x, keys)))


@dataclass
class _Indexed:
    index: Any

    @record_refusals()
    def __getitem__(self, _: Any) -> NoReturn:
        raise refuse("`set_index` is only supported in `x.set_index(keys).index.map(table)`", "Keep them as columns")

    __getattr__ = __getitem__


@traces("to_frame")
def to_frame(x: Block, name: Hashable = None) -> Block:
    return x.select([0], [name or x.names[0] or 0])


@traces("to_numpy", "numpy.asarray", "numpy.array", "numpy.asanyarray", "numpy.ascontiguousarray")
def to_array(x: Any, dtype: Any = None, *, copy: Any = None, na_value: Any = np.nan) -> Any:
    if isinstance(x, list | tuple) and any(isinstance(one, Block) and not one.is_single for one in x):
        return _Transposed(to_array(stack_columns(x), dtype))
    x = stack_columns(x) if PATH.get() and not isinstance(x, Block) else to_block(x)
    x = fill_missing(x, na_value)
    return (x if dtype is None else astype(x, dtype)).to_array()


traces("numpy.ndarray")(to_array)  # for `isinstance`


@traces("reshape", "numpy.reshape")
def reshape(x: Block, *shape: Any) -> Block:
    sizes, width = tuple(np.ravel(shape)), len(x.symbols)
    if sizes in ((-1,), (ROWS,)) and width == 1:
        return x.holding(x.symbol).to_array()
    if sizes in ((-1, width), (ROWS, width), (ROWS, -1)):
        return x.to_array().select(range(width))
    raise refuse_other_rows("this shape", HISTORY)


traces("ravel", "flatten", "numpy.ravel")(lambda x: reshape(x, -1))
traces("squeeze", "numpy.squeeze")(lambda x, axis=None: x.list_columns()[0] if len(x.symbols) == 1 else x)
traces("numpy.expand_dims")(lambda x, axis: reshape(x, -1, 1) if axis in (1, -1) else reshape(x, 1, -1))


@traces("numpy.column_stack", "numpy.hstack", "numpy.c_")
def stack_columns(tup: Any) -> Block:
    return join_blocks([tup] if isinstance(tup, Block) else list(map(to_block, tup))).to_array()


@traces("numpy.concatenate", "numpy.stack")
def concatenate(arrays: Sequence[Any], axis: int = 0) -> Any:
    return stack_columns(arrays) if axis in (1, -1) else _Transposed(stack_columns(arrays))


class _Transposed(list[Any]):
    """An array whose rows are traced columns, as in `np.vstack([a, b]).T` and `a, b = x.values.T`."""

    def __init__(self, block: Block) -> None:
        super().__init__(wrap(block.list_columns()))
        self.T = wrap(block)


traces_property("T")(lambda x: x if x.is_flat else _Transposed(x))


traces("numpy.append")(lambda arr, values, axis=0: concatenate([arr, values], axis))
traces("numpy.vstack")(concatenate)


@traces("numpy.delete")
def delete(arr: Block, obj: Any, axis: int = 0) -> Block:
    if axis not in (1, -1):
        raise refuse_call("dropna")
    return arr.to_array().select(np.delete(np.arange(len(arr.symbols)), obj).tolist())


@traces("numpy.full_like")
def fill_like(a: Block, fill_value: Any, dtype: Any = None) -> Block:
    constants = a.to_array().map(lambda _: build_constant(fill_value))
    return astype(constants, dtype or a.to_array().list_dtypes().iloc[0])


traces("numpy.zeros_like", "numpy.empty_like")(lambda a, dtype=None: fill_like(a, 0, dtype))
traces("numpy.ones_like")(lambda a, dtype=None: fill_like(a, 1, dtype))


@traces("numpy.full")
def fill_new(shape: Any, fill_value: Any, dtype: Any = None) -> Block:
    column = to_block(np.full(1, fill_value, dtype)[0])
    return column if np.size(shape) == 1 else column.select([0] * shape[1])


traces("numpy.zeros", "numpy.empty")(lambda shape, dtype=float: fill_new(shape, 0, dtype))
traces("numpy.ones")(lambda shape, dtype=float: fill_new(shape, 1, dtype))


@traces("pandas.concat")
def concat(objs: Sequence[Any], *, axis: Any = 0, keys: Any = None, copy: Any = None, sort: bool = False) -> Block:
    if axis not in (1, "columns"):
        raise refuse_other_rows("appending rows", "To add columns, pass `axis=1`")
    joined = join_blocks(list(map(to_block, objs)))
    return joined if keys is None else set_columns(joined, keys)


@traces("pandas.DataFrame")
def build_table(data: Any = None, index: Any = None, columns: Any = None, dtype: Any = None, copy: Any = None) -> Block:
    if isinstance(data, Mapping):
        table = Block(tuple(to_block(value).symbol for value in data.values()), tuple(data))
    elif data is None or np.isscalar(data):
        names = tuple(() if columns is None else columns)
        table = Block(tuple(build_constant(np.nan if data is None else data) for _ in names), names)
    else:
        block = to_block(data)
        table = replace(block, is_flat=False, is_array=False)
        table = (
            set_columns(table, columns) if (block.is_array or isinstance(data, list)) and columns is not None else table
        )
    table = table if columns is None else _rearrange("reindex", table, columns=columns)
    return table if dtype is None else astype(table, dtype)


@traces("pandas.Series")
def build_series(data: Any = np.nan, index: Any = None, dtype: Any = None, name: Hashable = None) -> Block:
    if PATH.get():  # several results of a function of one row
        row = build_table(
            data
            if isinstance(data, Mapping)
            else dict(zip(range(len(data)) if index is None else index, data, strict=True))
        )
        return replace(row, is_single=True)
    block = to_block(data)
    series = replace(block, is_array=False, names=(name,) if block.is_flat else block.names)
    return series if dtype is None else astype(series, dtype)
