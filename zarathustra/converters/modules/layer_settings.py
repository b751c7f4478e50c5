"""Describes a module's settings that no tensor shows, for people who rebuild it."""

import inspect
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from numbers import Number
from pprint import pformat
from types import CodeType
from typing import Any, Final

from torch import nn

from zarathustra.converters.modules.configs import find_configs, select_settings

# torch prints none of their settings.
WITHOUT_REPR: Final = (nn.MultiheadAttention, nn.TransformerEncoderLayer, nn.TransformerDecoderLayer)
MAX_ITEMS: Final = 16  # a longer list is data
KEYWORD: Final = re.compile(r"[A-Za-z_]{1,16}")  # such as "mean", but no path or key


def describe_settings(module: nn.Module, own_classes: Collection[type]) -> str:
    """List the configs of transformers, and the attributes that the owner's own layers compute with."""
    lines = [
        f"Its {type(config).__name__} has these settings:\n{pformat(select_settings(config), compact=True)}\n"
        for config in find_configs(module)
    ]
    for path, layer in module.named_modules():
        if type(layer) not in own_classes and not isinstance(layer, WITHOUT_REPR):
            continue
        found = _iter_settings(vars(layer), _list_used_names(type(layer)))
        if settings := ", ".join(f"{name}={text}" for name, value in found if (text := _format_value(value))):
            lines.append(f"{path or 'The model'} has {settings}\n")
    return "".join(dict.fromkeys(lines))


def _iter_settings(
    attributes: Mapping[Any, object], used: Collection[str], prefix: str = ""
) -> Iterator[tuple[str, Any]]:
    """Yield only attributes that `forward` reads. Their effect is in the public graph, and others may be private."""
    for name, value in attributes.items():
        if name not in used or name == "training":
            continue
        yield prefix + name, value
        if prefix:  # one level is enough for an object of options, and cannot run in a cycle
            continue
        if inspect.isfunction(value):
            with suppress(ValueError):  # a captured variable has been deleted
                captured = inspect.getclosurevars(value).nonlocals
                yield from _iter_settings(captured, captured.keys(), f"{name}.")
        else:
            options = value if isinstance(value, Mapping) else getattr(value, "__dict__", {})
            yield from _iter_settings(options, used, f"{name}.")


def _list_used_names(kind: type) -> set[str]:
    """Return the names in the bytecode of `forward`, and of the methods that it calls. A notebook has no source."""
    names, pending = {"forward"}, _list_method_code(kind, "forward")
    while pending:
        code = pending.pop()
        pending += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
        keys = [constant for constant in code.co_consts if isinstance(constant, str)]
        for name in {*code.co_names, *keys} - names:
            names.add(name)
            pending += _list_method_code(kind, name)
    return names


def _list_method_code(kind: type, name: str) -> list[CodeType]:
    methods = [vars(base).get(name) for base in kind.__mro__ if base is not nn.Module]
    unwrapped = [inspect.unwrap(method) for method in methods if inspect.isfunction(method)]
    return [function.__code__ for function in unwrapped if inspect.isfunction(function)]


def _format_value(value: object) -> str:
    """Return a number, a word, a function's name or a short list of those as text, and "" for anything else."""
    if value is None or isinstance(value, Number | Enum):
        return str(value)
    if isinstance(value, str):
        return repr(value) if KEYWORD.fullmatch(value) else ""
    if isinstance(value, tuple | list) and len(value) <= MAX_ITEMS:
        items = [_format_value(item) for item in value]
        return f"[{', '.join(items)}]" if all(items) else ""
    return getattr(value, "__name__", "") if inspect.isroutine(value) else ""
