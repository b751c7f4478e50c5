"""Writes the source code that recreates a function, a class or a value of the owner's running program.

Names are resolved by their present values, so a notebook works, and the rest of a script stays private.
"""

import ast
import inspect
import linecache
import sys
from argparse import Namespace
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import partial
from math import isfinite
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import numpy as np

from zarathustra.authoring.continuous.model_source import find_function_node, is_installed
from zarathustra.authoring.environments.renaming import list_global_variables, rename_globals
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

USE_PACKAGES: Final = "Move the environment into a module of its own, and name that in `packages`"
MAX_LITERAL_ELEMENTS: Final = 4096
# These wrappers import torch, so an evaluator gets code that does the same. The keys are their modules and names.
STAND_INS: Final = {
    ("stable_baselines3.common.monitor", "Monitor"): """\
def {name}(env, *arguments, **options):
    return env  # the Monitor of Stable-Baselines3 only keeps a log""",
    ("sb3_contrib.common.wrappers.action_masker", "ActionMasker"): """\
class {name}(gymnasium.Wrapper):  # in place of sb3-contrib's, which needs torch
    def __init__(self, env, action_mask_fn):
        super().__init__(env)
        self.compute_mask = getattr(env, action_mask_fn) if isinstance(action_mask_fn, str) else action_mask_fn

    def action_masks(self):
        return self.compute_mask(self.env)""",
}


class Definitions:
    """Collects imports and definitions. Code is copied from the `scripts`, and imported from all other modules.

    The owner's names that are `reserved` get a prefix. The methods raise Invalid if something cannot be written.
    """

    def __init__(self, scripts: Collection[str], reserved: Collection[str]) -> None:
        self.imports: set[str] = set()
        self.statements: list[str] = []
        self.stand_ins: set[str] = set()  # the names of the wrappers that have one
        self._scripts, self._reserved = scripts, reserved
        self._values: dict[str, Any] = {}

    def express(self, value: Any) -> str:
        """Return an expression for a plain value, a function or a class, and define the names in it."""
        if (literal := self._write_literal(value)) is not None:
            return literal
        if isinstance(value, partial):
            self.imports.add("import functools")
            arguments = [self.express(argument) for argument in (value.func, *value.args)]
            arguments += [f"{name}={self.express(argument)}" for name, argument in value.keywords.items()]
            return f"functools.partial({', '.join(arguments)})"
        if inspect.isfunction(value) and value.__name__ == "<lambda>":
            node = self._find_node(value)
            return self._adopt(ast.unparse(node), node, _read_namespace(value))
        if not (inspect.isfunction(value) or inspect.isclass(value)):
            raise Invalid(Reason.BAD_ARGUMENT, f"a {type(value).__name__} cannot be written as source. {USE_PACKAGES}")
        return self._define(value.__name__, value, {})

    def _define(self, name: str, value: Any, namespace: Mapping[str, Any]) -> str:
        """Bind a name to a value, and return the name that it has in the new file."""
        bound = self._rename(name)
        if bound in self._values:
            if self._values[bound] is not value:
                raise Invalid(Reason.BAD_ARGUMENT, f"the environment uses two things named {name}: rename one")
            return bound
        self._values[bound] = value
        origin = getattr(value, "__module__", None)
        if isinstance(value, ModuleType):
            self.imports.add(_add_alias(f"import {value.__name__}", value.__name__, bound))
        elif inspect.isclass(value) and (stand_in := STAND_INS.get((value.__module__, value.__name__))):
            self.statements.append(stand_in.format(name=bound))
            self.stand_ins.add(value.__name__)
        elif origin in self._scripts and (inspect.isclass(value) or inspect.isfunction(inspect.unwrap(value))):
            self._copy(bound, inspect.unwrap(value))
        elif home := _find_public_module(value):
            self.imports.add(_add_alias(f"from {home} import {value.__name__}", value.__name__, bound))
        elif (literal := self._write_literal(value)) is not None:
            self.statements.append(f"{bound} = {literal}")
        else:
            self._repeat_statement(name, value, namespace)
        return bound

    def _copy(self, bound: str, value: Any) -> None:
        if bound != self._rename(value.__name__):  # an alias or a lambda
            self.statements.append(f"{bound} = {self.express(value)}")
            return
        node = self._find_node(value)
        source = ast.unparse(node)
        if node.col_offset == 0:  # its comments and its layout can be kept
            start = min(part.lineno for part in (node, *node.decorator_list))
            source = "".join(linecache.getlines(_find_file(value))[start - 1 : node.end_lineno]).rstrip()
        self.statements.append(self._adopt(source, node, _read_namespace(value)))

    def _repeat_statement(self, name: str, value: Any, namespace: Mapping[str, Any]) -> None:
        """Copy the top-level statement that has built an object, such as a space or an instance of a dataclass."""
        tree = ast.parse("".join(linecache.getlines(namespace.get("__file__", ""))))
        for node in () if isinstance(value, Namespace) else reversed(tree.body):  # operators have no command line
            if isinstance(node, ast.ImportFrom) and not node.level:
                for alias in (alias for alias in node.names if (alias.asname or alias.name) == name):
                    self.imports.add(
                        _add_alias(f"from {node.module} import {alias.name}", alias.name, self._rename(name))
                    )
                    return
            targets = [node.target] if isinstance(node, ast.AnnAssign) else getattr(node, "targets", [])
            if [ast.unparse(target) for target in targets] == [name]:
                self.statements.append(self._adopt(ast.unparse(node), node, namespace))
                return
        why = f"the environment uses `{name}`, a {type(value).__name__} that cannot be written into the evaluator"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. Build it inside the function, or use plain values instead")

    def _adopt(self, source: str, node: Any, namespace: Mapping[str, Any]) -> str:
        """Define the global names of some code, and return the code with their new names."""
        names = list_global_variables(source)
        if "__file__" in names or any(isinstance(part, ast.ImportFrom) and part.level for part in ast.walk(node)):
            raise Invalid(Reason.BAD_ARGUMENT, f"the environment needs the files beside its source. {USE_PACKAGES}")
        if type(namespace.get("annotations")).__module__ == "__future__":
            self.imports.add("from __future__ import annotations")
        for name in sorted(names & namespace.keys() - {"__name__"}):
            self._define(name, namespace[name], namespace)
        self.imports.update(f"import {name}" for name in _iter_submodules(node, namespace))
        return rename_globals(source, {name: self._rename(name) for name in self._reserved})

    def _rename(self, name: str) -> str:
        prefix = "MY_" if name.isupper() else "my_"
        return prefix + name if name in self._reserved else name

    def _write_literal(self, value: Any) -> str | None:
        if value is None or type(value) in (bool, int, str, bytes):
            return repr(value)
        if type(value) is float:
            return repr(value) if isfinite(value) else f"float('{value}')"
        if isinstance(value, np.ndarray | np.generic) and value.dtype.kind in "fiub":
            if value.size > MAX_LITERAL_ELEMENTS:
                return None
            array = f"np.array({self.express(value.tolist())}, '{value.dtype}')"
            return array if isinstance(value, np.ndarray) else f"{array}[()]"
        if type(value) is dict:
            return "{" + ", ".join(f"{self.express(key)}: {self.express(item)}" for key, item in value.items()) + "}"
        if type(value) is list:
            return f"[{', '.join(map(self.express, value))}]"
        if type(value) is tuple:
            return f"({''.join(f'{self.express(item)}, ' for item in value).rstrip()})"
        return None

    def _find_node(self, value: Any) -> Any:
        node = find_function_node(value) if inspect.isfunction(value) else _find_class_node(value)
        if node is None:
            raise Invalid(Reason.BAD_ARGUMENT, f"the source of {value.__name__} cannot be found. {USE_PACKAGES}")
        return node


def is_importable(module_name: str, packages: Collection[str]) -> bool:
    """Return whether a module can travel with a project: it is a library's, or the owner has named its package."""
    path = getattr(sys.modules.get(module_name), "__file__", None)
    return module_name.partition(".")[0] in packages or (path is not None and is_installed(module_name, Path(path)))


def _add_alias(statement: str, name: str, bound: str) -> str:
    return statement if name == bound else f"{statement} as {bound}"


def _find_public_module(value: Any) -> str:
    """Return the shortest module path that has a function or a class, since private paths change between versions."""
    parts, name = str(getattr(value, "__module__", "")).split("."), getattr(value, "__name__", "")
    paths = (".".join(parts[:length]) for length in range(1, len(parts) + 1))
    return next((path for path in paths if name and getattr(sys.modules.get(path), name, None) is value), "")


def _list_functions(value: Any) -> list[Any]:
    """Return a function, or the methods of a class that have source code."""
    members = vars(value).values() if inspect.isclass(value) else [value]
    functions = [inspect.unwrap(member) for member in members if inspect.isfunction(member)]
    return [
        function
        for function in functions
        if function.__module__ == value.__module__ and linecache.getlines(function.__code__.co_filename)
    ]


def _read_namespace(value: Any) -> dict[str, Any]:
    """Return the variables that a function or a class can see, including those of an enclosing function."""
    namespace = dict(getattr(sys.modules.get(value.__module__), "__dict__", {}))
    for function in _list_functions(value):
        namespace |= function.__globals__
    for function in _list_functions(value):
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
            with suppress(ValueError):  # the variable has been deleted
                namespace[name] = cell.cell_contents
    namespace.pop("__class__", None)  # the cell behind `super()`
    return namespace


def _find_file(value: Any) -> str:
    """Return the name under which `linecache` has a definition. In a notebook, only its functions know the cell."""
    files = [function.__code__.co_filename for function in _list_functions(value)]
    return str(files[0] if files else getattr(sys.modules.get(value.__module__), "__file__", ""))


def _find_class_node(kind: type) -> ast.ClassDef | None:
    lines = [function.__code__.co_firstlineno for function in _list_functions(kind)]
    with suppress(SyntaxError):
        for node in ast.walk(ast.parse("".join(linecache.getlines(_find_file(kind))))):
            if not isinstance(node, ast.ClassDef) or node.name != kind.__name__:
                continue
            if not lines or node.lineno <= lines[0] <= (node.end_lineno or 0):
                return node
    return None


def _iter_submodules(node: ast.AST, namespace: Mapping[str, Any]) -> Iterator[str]:
    """Yield the submodules that code reaches as attributes, such as `minatar.gym`, which may need an import."""
    for part in ast.walk(node):
        if isinstance(part, ast.Attribute):
            first, _, rest = ast.unparse(part).partition(".")
            if isinstance(module := namespace.get(first), ModuleType):
                name = f"{module.__name__}.{rest}"
                is_loaded_with_parent = module.__name__ in ("numpy", "gymnasium") and "." not in rest
                if getattr(sys.modules.get(name), "__name__", "") == name and not is_loaded_with_parent:
                    yield name
