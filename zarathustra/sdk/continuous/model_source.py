"""Finds the source of the owner's module, which is published as `model.py`, and builds a module from such a file."""

import ast
import inspect
import symtable
import sys
import warnings
from contextlib import suppress
from pathlib import Path
from textwrap import indent
from typing import Any, Final

import torch

from zarathustra.converters.modules.state import describe_tensors, list_trainable, require_initialized
from zarathustra.converters.modules.trainability import format_names
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import compare_settings, describe_adapter
from zarathustra.files.state_dicts import match_state, read_tensor
from zarathustra.files.user_files import read_text
from zarathustra.files.weights import read_checkpoint
from zarathustra.formats.module_state import ATTRIBUTE
from zarathustra.scoring.equivalent import restore_tensor
from zarathustra.sdk.continuous.own_code import OwnFile

MAX_SOURCE_BYTES: Final = 2**22
DEFINITIONS: Final = (ast.Import, ast.ImportFrom, ast.FunctionDef, ast.ClassDef, ast.Assign, ast.AnnAssign)


def read_own_file(path: Path) -> OwnFile:
    return OwnFile(path, read_text(path, max_bytes=MAX_SOURCE_BYTES).replace("\r\n", "\n").replace("\r", "\n"))


def build_module(name: str, checkpoint: Path | None) -> tuple[torch.nn.Module, str]:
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
        _load_checkpoint(module, checkpoint)
    return module, f"{file.source.rstrip()}\n\n\n# The project's model is {' '.join(expression.split())}\n"


def _load_checkpoint(module: torch.nn.Module, path: Path) -> None:
    from safetensors.torch import load_file

    if path.is_file():
        with suppress(Exception):  # only torch's own loading initializes lazy layers, and restores extra state
            state = load_file(path) if path.suffix == ".safetensors" else torch.load(path, "cpu", weights_only=True)
            module.load_state_dict(state)
            return
    try:
        _load_submission(module, path)
    except Invalid as error:
        why = f"{path.name} is not this module's state dict: {error.message}"
        raise Invalid(error.reason, why, **error.details) from error


def _load_submission(module: torch.nn.Module, path: Path) -> None:
    """Load any checkpoint that `submit` reads. It must have all trainable parameters."""
    require_initialized(module)
    saved, trainable = [one for one in describe_tensors(module) if one.role != ATTRIBUTE], list_trainable(module)
    if not (weights := tuple(one for one in saved if one.name in trainable)):
        raise Invalid(Reason.BAD_ARGUMENT, "the module has no trainable parameters")
    checkpoint, adapter_config = read_checkpoint(path, trainable)
    if adapter_config:
        compare_settings(adapter_config, describe_adapter(module))
    found = match_state(checkpoint, weights, tuple(one for one in saved if one.name not in trainable), {})
    state = {one.name: restore_tensor(one, read_tensor(one, found)) for one in saved if found.keys() & one.names}
    module.load_state_dict(state, strict=False)
    if not adapter_config and (missing := [one.name for one in saved if one.name not in state]):
        warnings.warn(f"{path.name} lacks {format_names(missing)}, so the module keeps its own values", stacklevel=2)


def find_source(module: torch.nn.Module, call: object = None) -> str:
    """Return the definitions that the module's classes and the function `call` need, and a listing of its layers.

    The rest of their file stays private, because it may be a script with paths and passwords. A class from a library or
    a notebook has only the listing.
    """
    classes: list[Any] = [type(part) for part in module.modules()]
    if inspect.isfunction(call):
        classes.append(call)
    files = {kind: Path(getattr(sys.modules.get(kind.__module__), "__file__", None) or "") for kind in classes}
    own = [path for kind, path in files.items() if path.is_file() and not _is_installed(kind.__module__, path)]
    listing = indent(f"The project's model has these layers:\n{module!r}\n", "# ")
    published = dict.fromkeys(path for path in own if path in (own[0], files.get(call)))
    sources = [
        _extract_definitions(read_own_file(path), {kind.__name__ for kind in files if files[kind] == path})
        for path in published
    ]
    return "\n\n\n".join([*sources, listing]).lstrip()


def _is_installed(module_name: str, path: Path) -> bool:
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
        needed.update(*map(_list_global_names, found))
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


def _list_global_names(node: ast.stmt) -> set[str]:
    tables, names = [symtable.symtable(ast.unparse(node), "model.py", "exec")], set()
    for table in tables:
        names |= {one.get_name() for one in table.get_symbols() if one.is_global() and one.is_referenced()}
        tables += table.get_children()
    return names
