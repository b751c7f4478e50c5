"""Copies and reads the dicts whose items are also attributes, which users write as configs and `deepcopy` gets wrong.

With `self.__dict__ = self`, a deep copy silently loses its attributes. With `__getattr__ = dict.__getitem__`,
`deepcopy` fails on a KeyError.
"""

import copy
from collections.abc import Iterable
from typing import Any

from torch import nn


def copy_strict_dicts(module: nn.Module, copies: dict[int, Any]) -> None:
    """Add the dicts that raise KeyError for an unknown attribute to `copies`, the memo of a coming `deepcopy`."""
    found = _find_strict_dicts(value for layer in module.modules() for value in vars(layer).values())
    copies.update({id(original): dict.__new__(type(original)) for original in found})
    for original in found:
        copied = copies[id(original)]
        dict.update(copied, _copy_items(original, copies))
        if _has_own_attributes(original):
            vars(copied).update(_copy_items(vars(original), copies))


def restore_attributes(copies: dict[int, Any]) -> None:
    """Give each copy of a dict that is its own `__dict__` that property too. `copies` is the memo of a `deepcopy`."""
    for original in copies.get(id(copies), ()):  # `deepcopy` keeps the originals alive in this list
        if _has_own_attributes(original) and vars(original) is original:
            object.__setattr__(copies[id(original)], "__dict__", copies[id(original)])


def get_setting(module: nn.Module, name: str) -> Any:
    """Return an attribute of a module's `config`, or None if it has none."""
    try:
        return getattr(getattr(module, "config", None), name, None)
    except KeyError:
        return None


def _copy_items(items: dict[Any, Any], copies: dict[int, Any]) -> dict[Any, Any]:
    return {key: copy.deepcopy(value, copies) for key, value in items.items()}


def _has_own_attributes(value: object) -> bool:
    return isinstance(value, dict) and type(value).__dictoffset__ != 0


def _find_strict_dicts(values: Iterable[object]) -> list[dict[Any, Any]]:
    found, seen, pending = [], set[int](), list(values)
    while pending:
        value = pending.pop()
        if isinstance(value, dict | list | tuple) and id(value) not in seen:
            seen.add(id(value))
            pending += value.values() if isinstance(value, dict) else value
            if isinstance(value, dict) and _is_strict(value):
                found.append(value)
    return found


def _is_strict(value: dict[Any, Any]) -> bool:
    try:
        getattr(value, "__deepcopy__", None)
    except KeyError:
        return True
    return False
