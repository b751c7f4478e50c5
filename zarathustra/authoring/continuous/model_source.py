"""Finds the source of the owner's module, which is published as `model.py`, and builds a module from such a file."""

import ast
import inspect
import linecache
import symtable
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from math import prod
from pathlib import Path
from textwrap import indent
from types import FunctionType
from typing import Any, Final

import numpy as np
import torch

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.converters.modules.layer_settings import describe_settings
from zarathustra.converters.modules.saving import record_layout
from zarathustra.converters.modules.state import describe_tensors, list_trainable, require_initialized
from zarathustra.converters.modules.trainability import format_names
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import compare_settings, describe_adapter
from zarathustra.files.memory import CELL_BYTES, require_allowance
from zarathustra.files.model_files import SavedModel, read_other_files
from zarathustra.files.model_parts import is_tensor
from zarathustra.files.saved_folders import find_weights_file, locate_files, report_other_adapters
from zarathustra.files.state_dicts import choose_state, match_state, read_tensor
from zarathustra.files.user_files import read_text
from zarathustra.files.weights import read_checkpoint, read_saved_files
from zarathustra.formats.module_state import ATTRIBUTE, StateTensor
from zarathustra.scoring.equivalent import restore_tensor

MAX_SOURCE_BYTES: Final = 2**22
DEFINITIONS: Final = (ast.Import, ast.ImportFrom, ast.FunctionDef, ast.ClassDef, ast.Assign, ast.AnnAssign)


def read_own_file(path: Path) -> OwnFile:
    return OwnFile(path, read_text(path, max_bytes=MAX_SOURCE_BYTES).replace("\r\n", "\n").replace("\r", "\n"))


def build_module(name: str, checkpoint: Path | None, part: str | None = None) -> tuple[torch.nn.Module, str]:
    """Build the module that `FILE:Class` or `FILE:Class(arguments)` names, and return it with its source."""
    stem, separator, expression = name.partition(".py:")
    if not separator or not expression:
        raise Invalid(Reason.BAD_SETTING, "--module needs a file and a class, as in model.py:Net or 'model.py:Net(64)'")
    file = read_own_file(Path(f"{stem}.py"))
    sys.path.append(str(file.path.resolve().parent))  # for the files that it imports
    with file.explaining_errors():
        module = eval(expression, file.execute())  # noqa: S307  (the user's own code)
        if callable(module) and not isinstance(module, torch.nn.Module):
            module, expression = module(), f"{expression}()"
    if not isinstance(module, torch.nn.Module):
        raise Invalid(Reason.BAD_SETTING, f"{expression} is not a torch module, but {type(module).__name__}")
    if checkpoint is not None:
        _load_checkpoint(module, checkpoint, part)
    return module, f"{file.source.rstrip()}\n\n\n# The project's model is {' '.join(expression.split())}\n"


def load_function(module: str, expression: str) -> Any:
    """Return the function that an expression names in the file of `FILE:Class`."""
    file = read_own_file(Path(f"{module.partition('.py:')[0]}.py"))
    with file.explaining_errors():
        return eval(expression, file.execute())  # noqa: S307  (the user's own code)


def _load_checkpoint(module: torch.nn.Module, path: Path, part: str | None) -> None:
    if path.is_file() and part is None:
        with suppress(Exception):  # only `load_state_dict` initializes lazy layers, and restores extra state
            module.load_state_dict(_read_torch_state(path))
            return
    try:
        _load_submission(module, path, part)
    except Invalid as error:
        why = f"{path.name} is not this module's state dict: {error.message}"
        raise Invalid(error.reason, why, **error.details) from error


def _read_torch_state(path: Path) -> dict[str, Any]:
    """Return a plain state dict with torch's tensors, also those in a layer's extra state. Raises Invalid."""

    def convert(table: Mapping[str, Any]) -> dict[str, Any]:
        return {key: torch.tensor(np.asarray(value)) if is_tensor(value) else value for key, value in table.items()}

    found = SavedModel.open(path).read_tensors()
    extras = {key: value for key, value in found.items() if key.endswith("_extra_state") and isinstance(value, dict)}
    tensors = [value for table in (found, *extras.values()) for value in table.values() if is_tensor(value)]
    require_allowance(sum(CELL_BYTES * prod(tensor.shape) for tensor in tensors), path.stat().st_size)
    return convert(found) | {key: convert(table) for key, table in extras.items()}


def _load_submission(module: torch.nn.Module, path: Path, part: str | None) -> None:
    """Load any checkpoint that `submit` reads. Unless it is an adapter, it must have the whole state dict."""
    require_initialized(module)
    saved, trainable = [one for one in describe_tensors(module) if one.role != ATTRIBUTE], list_trainable(module)
    if not (weights := tuple(one for one in saved if one.name in trainable)):
        raise Invalid(Reason.BAD_ARGUMENT, "the module has no trainable parameters")
    checkpoint, is_adapter = _read_submission(module, path, saved)
    fixed = tuple(one for one in saved if one.name not in trainable)
    found = match_state(
        choose_state({**read_other_files(path), **checkpoint}, weights, fixed, part), weights, fixed, {}
    )
    state = {one.name: restore_tensor(one, read_tensor(one, found)) for one in saved if found.keys() & one.names}
    missing = [one.name for one in saved if one.name not in state]
    if missing and not is_adapter:  # the module's own values may be random, which would publish an untrained baseline
        advice = "Save the whole state dict, or load this file in the function that --module names"
        raise Invalid(Reason.BAD_SHAPE, f"it lacks {format_names(missing)}. {advice}")
    module.load_state_dict(state, strict=False)


def _read_submission(module: torch.nn.Module, path: Path, state: list[StateTensor]) -> tuple[Mapping[str, Any], bool]:
    """Return the tensors of a checkpoint or a saved folder, and whether they are only an adapter."""
    # Frozen parameters are loaded too, so they must be told apart like weights.
    tensors, trainable = module.state_dict(), list_trainable(module)
    floats = [tensor for tensor in state if tensors[tensor.name].is_floating_point()]
    layout = record_layout(module, floats, state) or []
    files = locate_files(path, layout)
    report_other_adapters(path, files or [find_weights_file(path)])
    if files:
        return read_saved_files(files, layout, trainable), any(file.adapter for file in layout)
    checkpoint, adapter_config = read_checkpoint(path, trainable)
    if adapter_config:
        compare_settings(adapter_config, describe_adapter(module))
    return checkpoint, bool(adapter_config)


def find_source(module: torch.nn.Module, call: object = None, *, functions: Mapping[str, object] | None = None) -> str:
    """Return the definitions that the module's classes and the function `call` need, and a listing of its layers.

    The rest of their file stays private, because it may be a script with paths and passwords. A class from a library or
    a notebook has only the listing. Each of `functions` is defined under its key, even if it is a lambda.
    """
    classes: list[Any] = [type(part) for part in module.modules()]
    if inspect.isfunction(call):
        classes.append(call)
    named = {name: function for name, function in (functions or {}).items() if function is not None}
    helpers = [_get_definition(function) for function in named.values()]
    classes += helpers
    definitions = {name: _define_function(name, function) for name, function in named.items()}
    files = {kind: Path(getattr(sys.modules.get(kind.__module__), "__file__", None) or "") for kind in classes}
    own = [path for kind, path in files.items() if path.is_file() and not is_installed(kind.__module__, path)]
    own_classes = {kind for kind, path in files.items() if path in own or not path.is_file()}
    listing = _list_layers(module, own_classes)
    published = [path for path in own if path in (own[0], *map(files.get, [call, *helpers]))]
    needed = {path: {kind.__name__ for kind in files if files[kind] == path} for path in published}
    for helper, definition in zip(helpers, definitions.values(), strict=True):
        if files[helper] in needed:
            needed[files[helper]].update(*map(list_global_names, ast.parse(definition).body))
    sources = [_extract_definitions(read_own_file(path), names) for path, names in needed.items()]
    return "\n\n\n".join([*sources, *filter(None, definitions.values()), listing]).lstrip()


def _list_layers(module: torch.nn.Module, own_classes: set[type]) -> str:
    """Return a comment with the module's layers and settings, as far as they can be read."""
    listing = ""
    with suppress(Exception):  # the owner's `__repr__` and attributes may raise anything
        listing += f"The project's model has these layers:\n{module!r}\n"
    with suppress(Exception):
        listing += describe_settings(module, own_classes)
    return indent(listing, "# ")


def _get_definition(function: object) -> Any:
    """Return the function or class whose code a callable runs."""
    inner = function.func if isinstance(function, partial) else function
    return inner if inspect.isfunction(inner) else type(inner)


def _define_function(name: str, function: object) -> str:
    """Return the statements that bind a function to a name, or a comment if it has no source of its own."""
    if isinstance(function, str) or inspect.ismethod(function):
        return f"# `{name}` is the method {getattr(function, '__name__', function)}."
    if not inspect.isfunction(function) or (node := find_function_node(function)) is None:
        return f"# `{name}` is computed by {_get_definition(function).__name__}. The architecture has its exact steps."
    if isinstance(node, ast.Lambda):
        return f"{name} = {ast.unparse(node)}"
    path = Path(function.__code__.co_filename)
    if is_installed(function.__module__, path):
        return f"from {function.__module__} import {node.name} as {name}"
    is_extracted = node.col_offset == 0 and path.is_file() and function.__module__ in sys.modules
    statements = [] if is_extracted else [ast.unparse(node)]
    return "\n\n\n".join(statements if node.name == name else [*statements, f"{name} = {node.name}"])


def find_function_node(function: FunctionType) -> ast.Lambda | ast.FunctionDef | None:
    """Find a function in its file or notebook cell. The rest of a lambda's line must stay private."""
    code = function.__code__
    with suppress(SyntaxError):
        for node in ast.walk(ast.parse("".join(linecache.getlines(code.co_filename)))):
            if isinstance(node, ast.Lambda | ast.FunctionDef):
                start = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
                arguments = tuple(argument.arg for argument in node.args.posonlyargs + node.args.args)
                if start == code.co_firstlineno and arguments == code.co_varnames[: code.co_argcount]:
                    return node
    return None


def is_installed(module_name: str, path: Path) -> bool:
    """Return whether a file belongs to a library, even one that `pip install --target` has put elsewhere."""
    if {"site-packages", "dist-packages"} & set(path.parts):
        return True
    package = module_name.partition(".")[0]
    return any(any(folder.parent.glob("*.dist-info")) for folder in path.parents if folder.name == package)


def _extract_definitions(file: OwnFile, names: set[str]) -> str:
    """Return the top-level statements that define these names, and those that they need in turn."""
    statements = [node for node in file.tree.body if isinstance(node, DEFINITIONS)]
    needed, kept = {*names, "annotations", "*"}, set[ast.stmt]()
    while found := [node for node in statements if node not in kept and _list_bound_names(node) & needed]:
        kept.update(found)
        needed.update(*map(list_global_names, found))
    lines, parts, start = file.source.split("\n"), [], 0
    for node in file.tree.body:
        parts += lines[start : node.end_lineno] if node in kept else []
        start = node.end_lineno or start
    return "\n".join(parts)


def _list_bound_names(node: ast.stmt) -> set[str]:
    if isinstance(node, ast.FunctionDef | ast.ClassDef):
        return {node.name}
    if isinstance(node, ast.Import | ast.ImportFrom):
        return {alias.asname or alias.name.partition(".")[0] for alias in node.names}
    return {one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)}


def list_global_names(node: ast.stmt) -> set[str]:
    tables, names = [symtable.symtable(ast.unparse(node), "model.py", "exec")], set()
    for table in tables:
        names |= {one.get_name() for one in table.get_symbols() if one.is_global() and one.is_referenced()}
        tables += table.get_children()
    return names
