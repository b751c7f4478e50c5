"""Finds the counters of a live environment by watching its objects, and moves them ahead. It reads no source."""

import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import cycle, islice
from types import FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, Final

import numpy as np

from zarathustra.authoring.environments.playing import take_within

# The objects of these packages hold no state of the owner's.
LIBRARIES: Final = frozenset(
    {"gymnasium", "stable_baselines3", "sb3_contrib", "numpy", "scipy", "zarathustra", *sys.stdlib_module_names}
)
NUMBERS: Final = (int, float, np.number)
MAX_OBJECTS: Final = 20_000
MAX_MEMBERS: Final = 1_024  # a larger container is a table or a log, of which only the length is watched
ADDED_ITEMS: Final = 3_000  # to a history, whose mean the environment may compute in every step
ITERATOR_SECONDS: Final = 0.1  # of CPU time
ITERATOR_CHUNK: Final = 1_000

Path = tuple[Any, ...]  # the attributes, keys and indexes that lead from the environment to a value


@dataclass(frozen=True)
class Reading:
    """A number with the object that holds it, or a list with its length."""

    holder: Any
    value: float
    is_length: bool = False


@dataclass(frozen=True)
class Counter:
    """A number or a list that changes by `change` in each episode."""

    path: Path
    change: float

    @property
    def name(self) -> str:
        return _find_name(self.path)


def find_counters(env: Any, play_episode: Callable[[], object]) -> list[Counter]:
    """Return what moves in the same direction in two consecutive episodes."""
    readings = []
    for _ in range(3):
        play_episode()
        readings.append(_read_numbers(env))
    first, second, third = readings
    counters = []
    for path, reading in third.items():
        if path in first and path in second:
            earlier, change = second[path].value - first[path].value, reading.value - second[path].value
            if earlier * change > 0:
                counters.append(Counter(path, change))
    return counters


def skip_ahead(env: Any, counters: Sequence[Counter], size: int) -> None:
    """Set the counters so that the next episode takes them to `size`, or to `-size` if they count down."""
    readings = _read_numbers(env)
    for counter in counters:
        if (reading := readings.get(counter.path)) is None:
            continue
        value = (size if counter.change > 0 else -size) - counter.change
        if reading.is_length:
            recent = list(reading.holder)[-int(counter.change) :]
            reading.holder.extend(islice(cycle(recent), ADDED_ITEMS if counter.change > 0 else 0))
        elif (value - reading.value) * counter.change > 0:  # a counter never runs backwards
            with suppress(AttributeError, OverflowError, TypeError):  # a tuple, or an array of small integers
                _write(reading.holder, counter.path[-1], value)


def find_iterators(env: Any) -> list[tuple[str, Iterator[Any]]]:
    """Return the generators and other iterators with their names, but no open files. Their position cannot be read."""
    return [
        (_find_name(path), holder)
        for path, holder, _ in islice(_walk(env), MAX_OBJECTS)
        if isinstance(holder, Iterator) and type(holder).__module__ in ("builtins", "itertools")
    ]


def advance_iterator(iterator: Iterator[Any], size: int) -> None:
    """Consume `size` items, or as many as time allows."""
    with suppress(Exception):  # a generator may raise anything
        for _ in take_within(ITERATOR_SECONDS, range(size // ITERATOR_CHUNK), 0):
            deque(islice(iterator, ITERATOR_CHUNK), maxlen=0)


def _find_name(path: Path) -> str:
    return next((key for key in reversed(path) if isinstance(key, str)), "")


def _read_numbers(env: Any) -> dict[Path, Reading]:
    readings: dict[Path, Reading] = {}
    for path, holder, members in islice(_walk(env), MAX_OBJECTS):
        if isinstance(holder, list | deque):
            readings[path] = Reading(holder, len(holder), is_length=True)
        for key, member in members.items():
            number = member.item() if isinstance(member, np.number) else member
            if isinstance(number, int | float):
                readings[*path, key] = Reading(holder, number)
    return readings


def _walk(env: Any) -> Iterator[tuple[Path, Any, Mapping[Any, Any]]]:
    """Yield each object that the environment can reach, nearest first, with its path and its members."""
    seen = {id(env): env}  # holds the objects, so that their ids stay unique
    pending: deque[tuple[Path, Any]] = deque([((), env)])
    while pending:
        path, holder = pending.popleft()
        members = _read_members(holder)
        yield path, holder, members
        for key, member in members.items():
            if id(member) not in seen and not isinstance(member, (*NUMBERS, str)):
                seen[id(member)] = member
                pending.append(((*path, key), member))


def _read_members(holder: Any) -> Mapping[Any, Any]:
    match holder:
        case dict() if len(holder) <= MAX_MEMBERS:
            return holder
        case list() | tuple() | deque() if len(holder) <= MAX_MEMBERS:
            return dict(enumerate(holder))
        case np.ndarray() if holder.size <= MAX_MEMBERS:
            return dict(enumerate(holder.flat))
        case FunctionType() if not _is_library(holder.__module__):
            return _read_function(holder)
        case MethodType():
            return {0: holder.__self__, 1: holder.__func__}
        case partial():
            return {0: holder.func, 1: holder.args, 2: holder.keywords}
        case ModuleType():
            return {} if _is_library(holder.__name__) else _drop_special(vars(holder))
        case type():
            return {} if _is_library(holder.__module__) else {**_drop_special(vars(holder)), 0: holder.__bases__}
    return _read_instance(holder)


def _read_function(function: FunctionType) -> Mapping[Any, Any]:
    """Return a function's default arguments and attributes, and the globals and enclosed variables that it uses."""
    code = function.__code__
    members: dict[Any, Any] = {0: function.__defaults__, 1: function.__dict__}
    members |= {name: function.__globals__[name] for name in code.co_names if name in function.__globals__}
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # the variable has no value yet
            members[name] = cell.cell_contents
    return members


def _read_instance(holder: Any) -> Mapping[Any, Any]:
    # Gymnasium's wrappers lead to the environment. Other objects of libraries, such as a logger, lead out of it.
    is_environment = hasattr(type(holder), "step")
    if _is_library(type(holder).__module__) and not (is_environment or isinstance(holder, SimpleNamespace)):
        return {}
    slots = {name: getattr(holder, name, None) for name in getattr(type(holder), "__slots__", ())}
    return {**getattr(holder, "__dict__", {}), **slots, 0: type(holder)}


def _drop_special(members: Mapping[str, Any]) -> dict[Any, Any]:
    return {name: member for name, member in members.items() if not name.startswith("__") or name == "__call__"}


def _is_library(module: str | None) -> bool:
    return (module or "").partition(".")[0] in LIBRARIES


def _write(holder: Any, key: Any, value: float) -> None:
    match holder:
        case dict() | list() | deque():
            holder[key] = value
        case np.ndarray():
            holder.flat[key] = value
        case FunctionType() if key in holder.__code__.co_freevars:
            (holder.__closure__ or ())[holder.__code__.co_freevars.index(key)].cell_contents = value
        case FunctionType():
            holder.__globals__[key] = value
        case type():
            setattr(holder, key, value)
        case _:
            object.__setattr__(holder, key, value)  # also for a frozen dataclass
