"""Finds the source of the owner's module, which is published as `model.py`, and builds a module from such a file."""

import ast
import symtable
import sys
from pathlib import Path
from textwrap import indent
from typing import Final

import torch

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_text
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

    try:
        state = load_file(path) if path.suffix == ".safetensors" else torch.load(path, "cpu", weights_only=True)
        module.load_state_dict(state)
    except Exception as error:  # torch and pickle raise many types
        why = f"{path.name} is not this module's state dict: {' '.join(str(error).split())[:300]}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Save it with torch.save(module.state_dict(), path)") from error


def find_source(module: torch.nn.Module) -> str:
    """Return the definitions that the module's classes need, and a listing of its layers.

    The rest of their file stays private, because it may be a script with paths and passwords. A class from a library or
    a notebook has only the listing.
    """
    classes = [type(part) for part in module.modules()]
    files = {kind: Path(getattr(sys.modules.get(kind.__module__), "__file__", None) or "") for kind in classes}
    own = [one for one in files.values() if one.is_file() and not {"site-packages", "dist-packages"} & set(one.parts)]
    listing = indent(f"The project's model has these layers:\n{module!r}\n", "# ")
    if not own:
        return listing
    names = {kind.__name__ for kind, path in files.items() if path == own[0]}
    return f"{_extract_definitions(read_own_file(own[0]), names)}\n\n\n{listing}".lstrip()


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
