"""Calls the user's code so that functions which would not accept a proxy reach their handlers instead.

The code finds a stand-in for each such function, through the function's module (`pd.cut`) or through its own names
(`int`, or `sin` after `from math import sin`). Other threads and the libraries themselves get the real ones.
"""

import builtins
import inspect
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from threading import RLock
from types import CellType, FunctionType, MethodType, ModuleType
from typing import Any, Final
from unittest.mock import patch

import numpy as np
import pandas as pd

from zarathustra.converters.tracing.blocks import ROWS
from zarathustra.converters.tracing.errors import (
    STATISTICS,
    is_user_code,
    is_user_function,
    raise_recorded_refusal,
    refuse_other_rows,
)
from zarathustra.converters.tracing.paths import PATH
from zarathustra.converters.tracing.proxy import CALLS, Handler, Proxy, Wrapper, call, has_proxy, unwrap, wrap
from zarathustra.converters.tracing.symbols import TRACE

MODULES: Final = ("numpy", "pandas", "math", "re", "datetime", "calendar", "scipy.stats", "scipy.spatial.distance")
# Code on whole columns passes these on as types, which a stand-in cannot replace.
FOR_CELLS_ONLY: Final = ("builtins.", "datetime.", "pandas.Timestamp", "pandas.Timedelta")
ESTIMATOR_METHODS: Final = ("transform", "predict", "fit", "fit_transform", "fit_predict")
# The methods of real objects that may be given a proxy, with the names of their handlers.
METHODS: Final = (
    (np.vectorize, "__call__", "vectorized"),
    (pd.Series, "__getitem__", "table.rows"),
    (pd.Series, "reindex", "table.rows"),
    (pd.DataFrame, "reindex", "table.rows"),
    (type(pd.Series().loc), "__getitem__", "table.rows"),
    (pd.Index, "searchsorted", "numpy.searchsorted"),
)
TABLES: Final = (dict, defaultdict, Counter, set, frozenset, pd.Series, pd.Index, pd.DatetimeIndex)
MAX_SEARCHED: Final = 8  # items of a list that `in` may compare a cell with one by one
_INTERCEPTING: Final = RLock()


def call_traced(function: Handler, /, *args: Any, **options: Any) -> Any:
    """Call the user's function with proxies in place of blocks, and return its result with blocks again."""
    path = PATH.get()
    try:
        with raise_recorded_refusal():
            result = unwrap(_adapt(function)(*wrap(args), **wrap(options)))
        if PATH.get() is not path:
            raise refuse_other_rows("a loop over the rows that ends early", STATISTICS)
        return result
    finally:
        PATH.set(path)


class _StandIn(Wrapper):
    """Stands for a function or a class that has a handler."""

    def __init__(self, name: str, real: Any) -> None:
        super().__init__(real)
        self._name = name

    def __call__(self, *args: Any, **options: Any) -> Any:
        if (
            TRACE.get(None)
            and self._name in CALLS
            and (has_proxy((args, options)) or self._creates_rows(args, options))
        ):
            result = call(self._name, *args, **options)
        else:
            result = self._real(*map(_to_real, args), **{name: _to_real(one) for name, one in options.items()})
        return _adapt(result) if self._real is type else result  # so that `type(v) is str` holds

    def __getattr__(self, name: str) -> Any:
        member, full_name = getattr(self._real, name), f"{self._name}.{name}"
        return _StandIn(full_name, member) if full_name in CALLS else member

    def _creates_rows(self, args: Sequence[Any], options: Mapping[str, Any]) -> bool:
        if self._name in ("pandas.DataFrame", "pandas.Series"):
            return np.size(options.get("index", 0)) == ROWS or not (args or options)
        return self._name in ("numpy.zeros", "numpy.ones", "numpy.empty", "numpy.full") and ROWS in np.ravel(args[:1])

    def __getitem__(self, key: Any) -> Any:
        return call(self._name, key) if has_proxy(key) else self._real[key]

    def __or__(self, other: Any) -> tuple[Any, Any]:
        return self, other

    __ror__ = __or__

    def __instancecheck__(self, value: Any) -> bool:
        return (
            bool(call("builtins.isinstance", value, self))
            if isinstance(value, Proxy)
            else isinstance(value, self._real)
        )


def _to_real(value: Any) -> Any:
    return value if has_proxy(value) else unwrap(value)


class _Array(np.ndarray[Any, Any]):
    """A view of a real array that a column can index."""

    def __getitem__(self, key: Any) -> Any:
        return call("numpy.take", self, key) if has_proxy(key) else np.asarray(self)[key]

    def __array_wrap__(self, array: Any, context: Any = None, return_scalar: bool = False) -> Any:
        return array[()] if return_scalar else array


class _Table(Wrapper):
    """Stands for a dict, set, list or Series, in which code for one cell may look that cell up."""

    def __getitem__(self, key: Any) -> Any:
        return call("cell.look_up", self._real.__getitem__, key) if has_proxy(key) else self._real[key]

    def __contains__(self, key: Any) -> bool:
        return bool(call("cell.look_up", self._real.__contains__, key)) if has_proxy(key) else key in self._real

    def get(self, key: Any, default: Any = None) -> Any:
        if has_proxy(key) and not has_proxy(default):
            return call("cell.look_up", self._real.get, key, default)
        return self[key] if key in self else default

    def __iter__(self) -> Iterator[Any]:
        items: Iterator[Any] = iter(self._real)
        return items

    def __len__(self) -> int:
        return len(self._real)


class _Globals(dict[str, Any]):
    """A copy of a function's global names, which adapts each value when the code reads it."""

    def __getitem__(self, name: str) -> Any:
        return _adapt(super().__getitem__(name) if name in self else vars(builtins)[name])


@cache
def _list_stand_ins(modules: tuple[str, ...]) -> dict[int, _StandIn]:
    """Return the stand-ins for the members of these modules, by the id of the real member."""
    parts = (name.rpartition(".") for name in (*CALLS, *(one.rpartition(".")[0] for one in CALLS)))
    members = {
        f"{module}.{name}": vars(sys.modules[module]).get(name) for module, _, name in parts if module in modules
    }
    return {
        id(real): _StandIn(name, real)
        for name, real in members.items()
        if real is not None and not inspect.ismodule(real)
    }


def _list_modules() -> tuple[str, ...]:
    return tuple(name for name in MODULES if name in sys.modules)


def _adapt(value: Any) -> Any:
    """Return the object that the user's code gets in place of a real one."""
    if TRACE.get(None) is None:
        return value
    is_for_cell = PATH.get() is not None
    if (found := _list_stand_ins(("builtins", *_list_modules())).get(id(value))) is not None:
        return found if is_for_cell or not found._name.startswith(FOR_CELLS_ONLY) else value
    if is_for_cell and (type(value) in TABLES or (type(value) is list and len(value) > MAX_SEARCHED)):
        return _Table(value)
    if type(value) is np.ndarray:
        return value.view(_Array)
    if isinstance(value, partial):
        return partial(_adapt(value.func), *value.args, **value.keywords)
    if isinstance(value, MethodType) and is_user_function(value.__func__):
        return partial(_call_adapted, value.__func__, value.__self__)
    return partial(_call_adapted, value) if is_user_function(value) else value


def _call_adapted(function: Any, /, *args: Any, **options: Any) -> Any:
    closure = tuple(map(_adapt_variable, function.__closure__ or ()))
    copy = FunctionType(function.__code__, _Globals(function.__globals__), None, function.__defaults__, closure)
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy(*args, **options)


def _adapt_variable(variable: CellType) -> CellType:
    with suppress(ValueError):  # it has no value yet
        if (adapted := _adapt(variable.cell_contents)) is not variable.cell_contents:
            return CellType(adapted)
    return variable


class _InterceptingModule(ModuleType):
    def __getattribute__(self, name: str) -> Any:
        member = super().__getattribute__(name)
        return _adapt(member) if is_user_code(sys._getframe(1)) else member


def _get_estimator_member(estimator: Any, name: str) -> Any:
    member = object.__getattribute__(estimator, name)
    if TRACE.get(None) is None or not is_user_code(sys._getframe(1)):
        return member
    if name in ESTIMATOR_METHODS and not is_user_function(inspect.unwrap(getattr(member, "__func__", member))):
        return partial(_divert(f"estimator.{name}", lambda _, *args, **options: member(*args, **options)), estimator)
    return _adapt(member)


def _divert(handler: str, real: Handler) -> Handler:
    """Return a method that calls the handler if it is given a proxy, and otherwise the real method."""
    return lambda *args, **options: call(handler, *args, **options) if has_proxy(args) else real(*args, **options)


@contextmanager
def intercept_libraries() -> Iterator[None]:
    """Hand out stand-ins for the members of MODULES and of scikit-learn's estimators, and divert the METHODS."""
    with _INTERCEPTING, ExitStack() as undo:
        for module in map(sys.modules.__getitem__, _list_modules()):
            undo.callback(setattr, module, "__class__", type(module))
            module.__class__ = _InterceptingModule
        for owner, name, handler in METHODS:
            undo.enter_context(patch.object(owner, name, _divert(handler, getattr(owner, name))))
        if base := sys.modules.get("sklearn.base"):
            undo.enter_context(patch.object(base.BaseEstimator, "__getattribute__", _get_estimator_member))
        yield
