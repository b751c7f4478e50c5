"""Finds the variables of a live environment that its code can write, and other values that they could hold."""

import ast
import inspect
import sys
from collections import Counter, deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

import numpy as np

from zarathustra.authoring.environments.stores import GLOBAL, Program, Store, list_names

# The code of these packages is not read. Playing finds Gymnasium's wrappers with state, because none has a gate.
LIBRARIES: Final = frozenset(
    {"gymnasium", "stable_baselines3", "numpy", "scipy", "zarathustra", *sys.stdlib_module_names}
)
MISSING: Final = object()
NUMBERS: Final = (int, float, np.number)
CONTAINERS: Final = (np.ndarray, list, deque, set, dict)
LARGE: Final = 1000
HISTORY_LENGTH: Final = 256


@dataclass(frozen=True)
class Holder:
    """An object, a class or a dictionary, and the names by which code can refer to it."""

    value: Any
    names: Collection[str]

    def read(self, name: str) -> Any:
        if isinstance(self.value, dict):
            return self.value.get(name, MISSING)
        return inspect.getattr_static(self.value, name, MISSING)

    def write(self, name: str, value: Any) -> None:
        if isinstance(self.value, dict):
            self.value[name] = value
            if value is MISSING:
                del self.value[name]
        else:
            setattr(self.value, name, value)
            if value is MISSING:
                delattr(self.value, name)


@dataclass(frozen=True)
class Variable:
    """The attribute or key `name` of the holder at `path`, and the statements that can write it."""

    path: str
    name: str
    stores: Sequence[Store]

    @property
    def is_updated(self) -> bool:
        return any(store.is_update for store in self.stores)


def find_holders(env: Any) -> dict[str, Holder]:
    """Return an environment's wrappers, parts, classes and globals, by their paths."""
    found: dict[int, tuple[str, Any, set[str]]] = {}
    pending: deque[tuple[str, str, Any]] = deque([("env", "env", env)])
    while pending:
        path, name, value = pending.popleft()
        if id(value) not in found:
            found[id(value)] = path, value, set()
            pending += [(f"{path}.{key}", key, part) for key, part in _iter_parts(value)]
        found[id(value)][2].add(name)
    instances = Counter(type(value) for _, value, _ in found.values())
    for _, value, names in found.values():
        if instances[type(value)] == 1:  # of several instances, a method may write only some
            names |= {cls.__name__ for cls in type(value).__mro__ if _is_own(cls)}
        if value is getattr(env, "unwrapped", env):
            names |= {"env", "unwrapped"}
    return {path: Holder(value, names) for path, value, names in found.values()}


def _iter_parts(value: Any) -> Iterator[tuple[str, Any]]:
    members = value if isinstance(value, dict) else getattr(value, "__dict__", {})
    for name, part in members.items():
        if not isinstance(name, str) or name.startswith("__") or isinstance(part, type | Enum):
            continue
        if isinstance(part, dict) or name == "env" or _is_own(type(part)) or type(part).__name__ == "SimpleNamespace":
            yield name, part
    if isinstance(value, type):
        yield from ((GLOBAL, part.__globals__) for part in members.values() if inspect.isfunction(part))
    else:
        yield from ((cls.__name__, cls) for cls in type(value).__mro__ if _is_own(cls))


def _is_own(cls: type) -> bool:
    return cls.__module__.partition(".")[0] not in LIBRARIES


def read_program(env: Any, evaluator: str) -> Program:
    """Return the code of an evaluator, and of the modules that define the classes of its environment."""
    sources = {evaluator}
    for holder in find_holders(env).values():
        module = sys.modules.get(holder.value.__module__) if isinstance(holder.value, type) else None
        if module and module.__spec__:  # the evaluator's own module has none
            with suppress(OSError, TypeError):  # a compiled module has no source
                sources.add(inspect.getsource(module))
    return Program(sorted(sources))


def find_variables(env: Any, program: Program) -> list[Variable]:
    """Return the variables that can be written with this environment's settings, if `reset` gets no options."""
    written, variables = {store.name for store in program.stores if store.owner}, []
    holders = find_holders(env)
    for path, holder in holders.items():
        stores = [store for store in program.stores if store.name and store.owner in holder.names]
        if isinstance(holder.value, type):
            stores = [store for store in stores if not store.is_on_instance]
        stores = [store for store in stores if not _is_disabled(store, _find_self(store, holders), written)]
        for name in sorted({store.name for store in stores}):
            variables.append(Variable(path, name, [store for store in stores if store.name == name]))
    return variables


def _find_self(store: Store, holders: Mapping[str, Holder]) -> Any:
    """Return the `self` of the method that has a store, such as a wrapper that writes to its environment."""
    named = (holder.value for holder in holders.values() if store.function.class_name in holder.names)
    return next((value for value in named if not isinstance(value, type)), None)


def _is_disabled(store: Store, owner: Any, written: set[str]) -> bool:
    if "options" in list_names([store.value]):
        return True
    for guard in store.guards:
        has_call = any(isinstance(node, ast.Call) for node in ast.walk(guard))
        if list_names([guard]) & written or has_call:
            continue
        with suppress(Exception):  # the condition uses a local variable or an unknown `self`, so it is no setting
            if not eval(ast.unparse(guard), {"self": owner, "options": None}):  # noqa: S307  (the owner's code)
                return True
    return False


def list_other_values(value: Any, stores: Sequence[Store], thresholds: Sequence[float]) -> list[Any]:
    """Return values to try in place of one: the constants that the code stores, and some beyond its thresholds."""
    if isinstance(value, bool | np.bool_):
        return [not value]
    if isinstance(value, np.ndarray) and value.dtype.kind in "biuf":
        return [~value] if value.dtype == bool else [value + 1, value + 100]
    if isinstance(value, list | deque):
        shifted = [item + 1 if isinstance(item, NUMBERS) else item for item in value]
        histories = [[number] * HISTORY_LENGTH for number in (1, LARGE, -LARGE)]
        return [type(value)(items) for items in ([shifted, list(value)[1:]] if value else histories)]
    if isinstance(value, Enum):
        return list(type(value))
    parts = [part for store in stores for part in (store.value, *getattr(store.value, "args", ()))]
    constants = [part.value for part in parts if isinstance(part, ast.Constant)]
    if isinstance(value, set):
        return [value | {*constants, *range(HISTORY_LENGTH)}, set()]
    if isinstance(value, NUMBERS):
        numbers = [value + 1, value - 1, LARGE, -LARGE, *(threshold + 1 for threshold in thresholds[-2:])]
        return [*constants, *numbers]
    return [*constants, 1, LARGE] if value is None or value is MISSING else constants
