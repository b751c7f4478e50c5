"""`Proxy`: the stand-in for a DataFrame, Series or array in traced code, and the table of its members."""

import operator
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from inspect import signature
from typing import Any, Final, TypeVar

import numpy as np
import pandas as pd

from zarathustra.converters.tracing.blocks import ROWS, Block
from zarathustra.converters.tracing.choices import build_constant
from zarathustra.converters.tracing.errors import (
    describe_line,
    is_user_code,
    record_refusals,
    refuse,
    refuse_call,
)
from zarathustra.converters.tracing.paths import pin
from zarathustra.converters.tracing.symbols import TRACE, Choice, Text

Handler = Callable[..., Any]
H = TypeVar("H", bound=Handler)

# By name: "fillna" and "dt.floor" are methods, and "numpy.where" is a function. Handlers take and return blocks.
CALLS: Final[dict[str, Handler]] = {}
PROPERTIES: Final[dict[str, Handler]] = {}
ACCESSORS: Final = ("dt", "str", "cat", "loc", "iloc")
OPERATORS: Final = {
    "add": "add",
    "sub": "subtract",
    "mul": "multiply",
    "truediv": "divide",
    "floordiv": "floor_divide",
    "mod": "remainder",
    "pow": "power",
    "and": "bitwise_and",
    "or": "bitwise_or",
    "xor": "bitwise_xor",
    "lt": "less",
    "le": "less_equal",
    "gt": "greater",
    "ge": "greater_equal",
    "eq": "equal",
    "ne": "not_equal",
    "neg": "negative",
    "pos": "positive",
    "abs": "absolute",
    "invert": "invert",
}
CELL_METHODS: Final = ("weekday", "date", "time")  # properties of `.dt`, but methods of a Timestamp


def traces(*names: str, table: dict[str, Handler] = CALLS) -> Callable[[H], H]:
    """Register the handler of these methods or functions."""

    def register(handler: H) -> H:
        table.update(dict.fromkeys(names, handler))
        return handler

    return register


traces_property: Final = partial(traces, table=PROPERTIES)


@record_refusals()
def call(name: str, /, *args: Any, **options: Any) -> Any:
    """Call a registered handler with the arguments of the user's code."""
    given, named = unwrap(args), unwrap(options)
    if name not in CALLS:
        raise refuse_call(name.rpartition(".")[2])
    try:
        signature(CALLS[name]).bind(*given, **named)
    except TypeError as error:
        raise refuse(f"`{name.rpartition('.')[2]}` is not supported with these arguments: {error}") from None
    return wrap(CALLS[name](*given, **named))


class Wrapper:
    """Base class of the objects that traced code gets in place of a real function, class or lookup table."""

    def __init__(self, real: Any) -> None:
        self._real = real

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


def wrap(value: Any) -> Any:
    """Return a handler's result as the user's code gets it, and note the line that computed each new column."""
    if not isinstance(value, Block):
        return _map_items(wrap, value)
    lines = TRACE.get().lines
    if new := [one for one in value.symbols if one not in lines]:
        lines |= dict.fromkeys(new, describe_line())
    return Proxy(value)


def unwrap(value: Any) -> Any:
    if isinstance(value, Wrapper):
        return value._real
    return value._block if isinstance(value, Proxy) else _map_items(unwrap, value)


def _map_items(function: Handler, value: Any) -> Any:
    if type(value) is dict:
        return {key: function(item) for key, item in value.items()}
    return type(value)(map(function, value)) if type(value) in (list, tuple) else value


def has_proxy(value: Any) -> bool:
    items = value.values() if type(value) is dict else value if type(value) in (list, tuple) else ()
    return isinstance(value, Proxy) or any(map(has_proxy, items))


class Proxy:
    """Stands for a DataFrame, a Series, an array, or the row or cell that `apply` passes on."""

    __pandas_priority__ = 10_000  # so that `series - proxy` ends here
    _block: Block

    def __init__(self, block: Block) -> None:
        self._block = block

    def __getattr__(self, name: str) -> Any:
        block = self._block
        if name.startswith("_"):
            raise AttributeError(name)
        is_column = not block.is_flat and name in block.names
        if is_column and not hasattr(pd.Series if block.is_single else pd.DataFrame, name):
            return self[name]
        if block.is_cell and isinstance(block.symbol, Choice | Text):
            return call("cell.member", self, name)
        if name in ACCESSORS:
            return _Accessor(self, name)
        # A cell, a DatetimeIndex and a Categorical have the members of the accessors themselves.
        candidates = [name, *(f"{accessor}.{name}" for accessor in ACCESSORS[:3] if block.is_flat)]
        if block.is_cell:
            candidates.insert(0, f"cell.{name}")
        found = next((one for one in candidates if one in CALLS | PROPERTIES), None)
        if found is None and not (is_user_code(sys._getframe(1)) and hasattr(block.get_example(), name)):
            raise AttributeError(f"{type(block.get_example()).__name__!r} object has no attribute {name!r}")
        get = partial(self._get_member, found or name)
        return get if block.is_single and name in CELL_METHODS else get()

    @record_refusals()
    def _get_member(self, name: str) -> Any:
        if name in PROPERTIES:
            return wrap(PROPERTIES[name](self._block))
        if name not in CALLS:
            raise refuse_call(name.rpartition(".")[2])
        return partial(self._call_method, name)

    def _call_method(self, name: str, /, *args: Any, inplace: bool = False, **options: Any) -> Any:
        result = call(name, self, *args, **options)
        if inplace or name in ("insert", "set", "loc.set", "iloc.set", "set_columns"):
            self._block = unwrap(result)
            return None
        return result

    def __setattr__(self, name: str, value: Any) -> None:
        if name == "_block":
            object.__setattr__(self, name, value)
        elif name in ("columns", "name"):
            self._call_method("set_columns", value if name == "columns" else [value])
        elif name != "index":
            self[name] = value

    def __getitem__(self, key: Any) -> Any:
        return call("getitem", self, key)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._call_method("set", key, value)

    def __delitem__(self, name: Any) -> None:
        self._call_method("drop", columns=[name], inplace=True)

    def pop(self, name: Any) -> Any:
        column = self[name]
        del self[name]
        return column

    def __len__(self) -> int:
        block = self._block
        return len(self._pin()) if block.is_cell else len(block.symbols) if block.is_single else ROWS

    def __iter__(self) -> Iterator[Any]:
        is_pinned = not is_user_code(sys._getframe(1)) and (self._block.is_flat or self._block.is_array)
        items: Iterable[Any] = self._pin() if is_pinned else call("iterate", self)
        return iter(items)

    def __contains__(self, item: Any) -> bool:
        if self._block.is_cell:
            return bool(call("cell.call", operator.contains, self, item))
        return item in (self._pin() if self._block.is_flat or self._block.is_array else self._block.names)

    def __bool__(self) -> bool:
        return bool(call("bool", self))

    def __round__(self, decimals: int | None = None) -> Any:
        rounded = call("round", self, decimals or 0)
        return call("builtins.int", rounded) if decimals is None and self._block.is_cell else rounded

    def __divmod__(self, other: Any) -> Any:
        return call("ufunc", np.divmod, "__call__", self, other)

    def __matmul__(self, weights: Any) -> Any:
        return call("dot", self, weights)

    def __copy__(self) -> "Proxy":
        return Proxy(self._block)

    def __deepcopy__(self, _: Any) -> "Proxy":
        return Proxy(self._block)

    def __array_ufunc__(self, ufunc: Any, method: str, *operands: Any, **options: Any) -> Any:
        return call("ufunc", ufunc, method, *operands, **options)

    def __array_function__(self, function: Any, _: Any, args: tuple[Any, ...], options: dict[str, Any]) -> Any:
        return call(f"numpy.{function.__name__}", *args, **options)

    def _pin(self) -> Any:
        """Return a cell's real value on the current path, where Python accepts no proxy. Refuses a whole column."""
        with record_refusals():
            value = pin(self._block)
        self._block = self._block.holding(build_constant(value))
        return value

    def __array__(self, *args: Any, **_: Any) -> Any:
        return np.array(self._pin(), *args)

    def __float__(self) -> float:
        return float(self._pin())

    def __int__(self) -> int:
        return int(self._pin())

    def __index__(self) -> int:
        return operator.index(self._pin())

    def __hash__(self) -> int:
        return hash(self._pin())

    def __format__(self, spec: str) -> str:
        return format(self._pin(), spec) if self._block.is_single else repr(self)

    def __repr__(self) -> str:
        return repr(self._pin()) if self._block.is_single else f"<traced columns {list(self._block.names)}>"

    def __str__(self) -> str:
        return format(self)


def _apply_in_place(proxy: Proxy, other: Any, name: str) -> Any:
    result = call("operator", name, proxy, other)
    if proxy._block.is_cell:  # Python's numbers are immutable
        return result
    proxy._block = result._block
    return proxy


for _name in OPERATORS:
    setattr(Proxy, f"__{_name}__", lambda proxy, *others, name=_name: call("operator", name, proxy, *others))
    setattr(Proxy, f"__r{_name}__", lambda proxy, other, name=_name: call("operator", name, other, proxy))
    setattr(Proxy, f"__i{_name}__", lambda proxy, other, name=_name: _apply_in_place(proxy, other, name))


class _Accessor:
    """Stands for `.dt`, `.str`, `.cat`, `.loc` or `.iloc` of a proxy."""

    def __init__(self, owner: Proxy, prefix: str) -> None:
        self._owner, self._prefix = owner, prefix

    def __getattr__(self, name: str) -> Any:
        return self._owner._get_member(f"{self._prefix}.{name}")

    def __getitem__(self, key: Any) -> Any:
        return call(f"{self._prefix}.__getitem__", self._owner, key)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._owner._call_method(f"{self._prefix}.set", key, value)
