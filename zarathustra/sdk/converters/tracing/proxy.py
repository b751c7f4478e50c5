"""`Proxy`: the stand-in for a DataFrame, Series or array in traced code, and the table of its members."""

import math
import operator
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from inspect import signature
from threading import RLock
from types import ModuleType
from typing import Any, Final, NoReturn, TypeVar

import numpy as np
import pandas as pd

from zarathustra.sdk.converters.tracing.blocks import ROWS, Block, apply_elementwise
from zarathustra.sdk.converters.tracing.errors import CONCRETE, is_user_code, refuse, refuse_call
from zarathustra.sdk.converters.tracing.symbols import TRACE

Handler = Callable[..., Any]
H = TypeVar("H", bound=Handler)

# By name: "fillna" and "dt.floor" are methods, and "numpy.where" is a function. Handlers take and return blocks.
CALLS: Final[dict[str, Handler]] = {}
PROPERTIES: Final[dict[str, Handler]] = {}
ACCESSORS: Final = ("dt", "str", "cat", "loc", "iloc")
MODULES: Final = (np, pd, math)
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
_INTERCEPTING: Final = RLock()


def traces(*names: str, table: dict[str, Handler] = CALLS) -> Callable[[H], H]:
    """Register the handler of these methods or functions."""

    def register(handler: H) -> H:
        table.update(dict.fromkeys(names, handler))
        return handler

    return register


traces_property: Final = partial(traces, table=PROPERTIES)


def call(name: str, /, *args: Any, **options: Any) -> Any:
    """Call a registered handler with the arguments of the user's code."""
    if name not in CALLS:
        raise refuse_call(name.rpartition(".")[2])
    given, named = unwrap(args), unwrap(options)
    try:
        signature(CALLS[name]).bind(*given, **named)
    except TypeError as error:
        raise refuse(f"`{name.rpartition('.')[2]}` is not supported with these arguments: {error}") from None
    return wrap(CALLS[name](*given, **named))


def wrap(value: Any) -> Any:
    return Proxy(value) if isinstance(value, Block) else _map_items(wrap, value)


def unwrap(value: Any) -> Any:
    return value._block if isinstance(value, Proxy) else _map_items(unwrap, value)


def _map_items(function: Handler, value: Any) -> Any:
    if type(value) is dict:
        return {key: function(item) for key, item in value.items()}
    return type(value)(map(function, value)) if type(value) in (list, tuple) else value


def _has_proxy(value: Any) -> bool:
    items = value.values() if type(value) is dict else value if type(value) in (list, tuple) else ()
    return isinstance(value, Proxy) or any(map(_has_proxy, items))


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
        if name in ACCESSORS:
            return _Accessor(self, name)
        # A cell, a DatetimeIndex and a Categorical have the members of the accessors themselves.
        candidates = [name, *(f"{accessor}.{name}" for accessor in ACCESSORS[:3] if block.is_flat)]
        found = next((one for one in candidates if one in CALLS or one in PROPERTIES), name)
        is_method_of_cell = block.is_single and name in ("weekday", "date")
        return (lambda: self._get_member(found)) if is_method_of_cell else self._get_member(found)

    def _get_member(self, name: str) -> Any:
        if name in PROPERTIES:
            return wrap(PROPERTIES[name](self._block))
        if name not in CALLS:
            raise _UnsupportedError(name)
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
        return call("get", self, key)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._call_method("set", key, value)

    def __delitem__(self, name: Any) -> None:
        self._call_method("drop", columns=[name], inplace=True)

    def pop(self, name: Any) -> Any:
        column = self[name]
        del self[name]
        return column

    def __len__(self) -> int:
        return ROWS

    def __iter__(self) -> Iterator[Any]:
        block = self._block
        if block.is_flat or block.is_array:
            self._refuse_concrete()
        return iter(wrap(block.list_columns()) if block.is_single else block.names)

    def __contains__(self, item: Any) -> bool:
        return bool(self.str.contains(item, regex=False)) if self._block.is_flat else item in self._block.names

    def __bool__(self) -> bool:
        return bool(call("bool", self))

    def __round__(self, decimals: int = 0) -> Any:
        return call("round", self, decimals)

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

    def _refuse_concrete(self, *_: Any, **__: Any) -> NoReturn:
        raise refuse("this needs the column's actual values, which are unknown while the code is traced", CONCRETE)

    __array__ = __float__ = __int__ = __index__ = __hash__ = __format__ = _refuse_concrete


class _UnsupportedError(AttributeError):
    """A member that cannot be traced. It is an AttributeError, so that `hasattr` works."""

    def __init__(self, member: str) -> None:
        super().__init__(member)
        self.refusal = refuse_call(member.rpartition(".")[2])


def _apply_operator(proxy: Proxy, *others: Any, name: str, is_reflected: bool) -> Any:
    operands = unwrap((*others, proxy) if is_reflected else (proxy, *others))
    return wrap(apply_elementwise(OPERATORS[name], getattr(operator, f"__{name}__"), *operands))


def _define_operator(name: str, *, is_reflected: bool) -> Handler:
    return lambda proxy, *others: _apply_operator(proxy, *others, name=name, is_reflected=is_reflected)


for _name in OPERATORS:
    setattr(Proxy, f"__{_name}__", _define_operator(_name, is_reflected=False))
    setattr(Proxy, f"__r{_name}__", _define_operator(_name, is_reflected=True))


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


class _StandIn:
    """Stands for a function or class of pandas or numpy that would not hand a proxy over to `__array_function__`."""

    def __init__(self, name: str, real: Any) -> None:
        self._name, self._real = name, real

    def __call__(self, *args: Any, **options: Any) -> Any:
        is_table = self._name in ("pandas.DataFrame", "pandas.Series")
        is_new_table = is_table and (np.size(options.get("index", 0)) == ROWS or not (args or options))
        if TRACE.get(None) and (is_new_table or _has_proxy((args, options))):
            return call(self._name, *args, **options)
        return self._real(*args, **options)

    def __getitem__(self, key: Any) -> Any:
        return call(self._name, key) if _has_proxy(key) else self._real[key]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)

    def __or__(self, other: Any) -> tuple[Any, Any]:
        return self, other

    __ror__ = __or__

    def __instancecheck__(self, value: Any) -> bool:
        if not isinstance(value, Proxy):
            return isinstance(value, self._real)
        block = value._block
        return self._real is (np.ndarray if block.is_array else pd.Series if block.is_flat else pd.DataFrame)


class _InterceptingModule(ModuleType):
    """Gives stand-ins to the user's code in the thread that traces it, and the real members to everyone else."""

    def __getattribute__(self, name: str) -> Any:
        member = super().__getattribute__(name)
        full_name = f"{super().__getattribute__('__name__')}.{name}"
        is_traced = full_name in CALLS and TRACE.get(None) is not None and is_user_code(sys._getframe(1))
        return _StandIn(full_name, member) if is_traced else member


def call_traced(function: Handler, block: Block, *args: Any, **options: Any) -> Any:
    """Call the user's function with a proxy, and return its result with blocks in place of proxies."""
    for module in MODULES:  # the function may itself be one of theirs
        name = getattr(function, "__name__", "")
        if f"{module.__name__}.{name}" in CALLS and vars(module).get(name) is function:
            function = _StandIn(f"{module.__name__}.{name}", function)
    try:
        with _intercept_modules():
            return unwrap(function(Proxy(block), *args, **options))
    except _UnsupportedError as error:
        raise error.refusal.with_traceback(error.__traceback__) from None


@contextmanager
def _intercept_modules() -> Iterator[None]:
    with _INTERCEPTING:
        classes = [type(module) for module in MODULES]
        try:
            for module in MODULES:
                module.__class__ = _InterceptingModule
            yield
        finally:
            for module, original in zip(MODULES, classes, strict=True):
                module.__class__ = original
