"""Finds the imports and data files in code that a better model could reach, by reading the code without running it.

A function counts as reachable once reachable code mentions its name. That errs towards packing too much. Code is also
*likely* to be reached unless a switch such as `if verbose:` guards it, or it renders. Only likely code of the owner's
justifies a warning or a refusal.
"""

import ast
import re
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.formats.python_imports import remove_unreachable_blocks
from zarathustra.scoring.owner_code.bytecode import FILE_NAME

ENTRY_POINTS: Final = ("evaluate", "generate")
RENDERING: Final = frozenset({"render", "close"})  # Gymnasium's methods, which open and close a window
PICKLING: Final = frozenset({"__getstate__", "__setstate__", "__reduce__", "__reduce_ex__"})
IMPORTERS: Final = frozenset({"import_module", "__import__"})
LOOKUPS: Final = frozenset({"getattr", "globals", "eval", "exec"})  # these can take a computed name
READERS: Final = frozenset({"open", "load", "loadtxt", "genfromtxt", "read_text", "read_bytes"})
FILE_TESTS: Final = frozenset({"exists", "isfile", "is_file"})
IMPORT_ERRORS: Final = frozenset({"ImportError", "ModuleNotFoundError", "Exception", "BaseException"})
FILE_ERRORS: Final = frozenset({"FileNotFoundError", "OSError", "IOError", "Exception", "BaseException"})

Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Context:
    """The circumstances of a piece of code. `caught` names the exceptions that the code around it survives."""

    path: str
    is_own: bool
    is_likely: bool
    is_in_function: bool = False
    caught: frozenset[str] = frozenset()

    def as_unlikely(self) -> "Context":
        return replace(self, is_likely=False)


@dataclass(frozen=True)
class Need:
    """A module that reachable code imports, or a file that the owner's code reads, and cannot do without."""

    name: str
    line: int
    context: Context
    is_file: bool = False


class ReachableCode:
    """A search from the evaluator and the packed files that its trial has `imported`.

    `files` is read as the search goes on, so a library that the caller adds for a need is searched too.
    """

    def __init__(
        self,
        evaluator: ast.Module,
        files: Mapping[str, bytes],
        imported: Collection[str],
        is_own: Callable[[str], bool],
    ) -> None:
        self._files = files
        self._is_own = is_own
        self._has_run = {FILE_NAME, *imported}
        self._trees = {FILE_NAME: remove_unreachable_blocks(evaluator)}
        self._pending: deque[tuple[Sequence[ast.AST], Context]] = deque()
        self._visited: set[tuple[object, bool]] = set()
        # A key is a name, and whether it is that of an owner's plain function, which no library calls by name.
        self._functions: dict[tuple[str, bool], list[tuple[Function, Context]]] = defaultdict(list)
        self._mentioned: dict[tuple[str, bool], bool] = {}  # whether by likely code
        self._lazy_packages: list[str] = []  # their `__getattr__` imports submodules
        self._computes_names = self._computes_imports = False  # whether the owner's code does

    @property
    def paths(self) -> list[str]:
        """The packed files that the search has reached."""
        return sorted(self._trees.keys() - {FILE_NAME})

    def iter_needs(self) -> Iterator[Need]:
        for path in sorted(self._has_run):
            self._enter_file(path, is_likely=True)
        for name in ENTRY_POINTS:
            self._mention(name, Context(FILE_NAME, is_own=True, is_likely=True))
        while self._pending:
            while self._pending:
                yield from self._read_block(*self._pending.popleft())
            self._enter_implicit_code()

    def _enter_implicit_code(self) -> None:
        """Queue the code that can run although nothing imports or calls it by name."""
        for package in self._lazy_packages:
            for name, _ in self._mentioned:
                self._enter_module(f"{package}.{name}", is_likely=False)
        if self._computes_imports:
            for path in [path for path in self._files if path.endswith(".py") and self._is_own(path)]:
                self._enter_file(path, is_likely=False)
        if self._computes_names:
            for function, context in [entry for entries in self._functions.values() for entry in entries]:
                if context.is_own:
                    self._enter_function(function, context, is_likely=False)

    def _enter_module(self, module: str, *, is_likely: bool) -> None:
        stem = module.replace(".", "/")
        while stem:
            for path in (f"{stem}/__init__.py", f"{stem}.py"):
                if path in self._files:
                    self._enter_file(path, is_likely=is_likely)
            stem = stem.rpartition("/")[0]

    def _enter_file(self, path: str, *, is_likely: bool) -> None:
        if not self._visit(path, is_likely=is_likely):
            return
        if path not in self._trees:
            try:
                self._trees[path] = remove_unreachable_blocks(ast.parse(self._files[path]))
            except (SyntaxError, ValueError, RecursionError):  # importing it fails on the owner's machine too
                return
        self._pending.append((self._trees[path].body, Context(path, self._is_own(path), is_likely)))

    def _enter_function(self, function: Function, context: Context, *, is_likely: bool) -> None:
        is_likely = is_likely and function.name not in RENDERING
        if self._visit(function, is_likely=is_likely):
            self._pending.append((function.body, Context(context.path, context.is_own, is_likely, is_in_function=True)))

    def _visit(self, code: object, *, is_likely: bool) -> bool:
        """Return whether a file or function must be read: for the first time, or again because it has become likely."""
        is_new = (code, True) not in self._visited and (code, is_likely) not in self._visited
        self._visited.add((code, is_likely))
        return is_new

    def _mention(self, name: str, context: Context) -> None:
        for key in [(name, False), (name, True)] if context.is_own else [(name, False)]:
            if key not in self._mentioned or (context.is_likely and not self._mentioned[key]):
                self._mentioned[key] = context.is_likely
                for function, home in self._functions.get(key, ()):
                    self._enter_function(function, home, is_likely=context.is_likely)

    def _define(self, function: Function, context: Context, class_name: str = "") -> None:
        name = function.name
        if name == "__getattr__" and not class_name and context.path.endswith("/__init__.py"):
            self._lazy_packages.append(context.path.removesuffix("/__init__.py").replace("/", "."))
        is_operator = bool(class_name) and name.startswith("__") and name.endswith("__") and name not in PICKLING
        key = (class_name if is_operator else name, context.is_own and not class_name)
        self._functions[key].append((function, context))
        if key in self._mentioned:
            self._enter_function(function, context, is_likely=self._mentioned[key])
        if context.is_own and (function.decorator_list or name in PICKLING):  # a decorator may register it
            self._enter_function(function, context, is_likely=False)

    def _read_block(self, nodes: Iterable[ast.AST], context: Context, class_name: str = "") -> Iterator[Need]:
        for node in nodes:
            match node:
                case ast.FunctionDef() | ast.AsyncFunctionDef() if not context.is_in_function:
                    self._define(node, context, class_name)
                    self._pending.append(([*node.decorator_list, *node.args.defaults], context))
                case ast.ClassDef(name):
                    self._pending.append(([*node.bases, *node.decorator_list], context))
                    yield from self._read_block(node.body, context, name)
                case ast.If(test, body, orelse) if _is_switch(test):
                    self._pending.append(([test], context))
                    yield from self._read_block([*body, *orelse], context.as_unlikely(), class_name)
                    if isinstance(body[-1], ast.Return):  # it guards the rest of the block too
                        context = context.as_unlikely()
                case ast.Try(body, handlers, orelse, finalbody):
                    caught = _list_names(one.type or ast.Name("Exception") for one in handlers if not _raises(one))
                    self._pending.append((body, replace(context, caught=context.caught | caught)))
                    self._pending.append((handlers, context.as_unlikely()))
                    self._pending.append(([*orelse, *finalbody], context))
                case ast.With([ast.withitem(ast.Call(func, args))], body) if _get_name(func) == "suppress":
                    self._pending.append((body, replace(context, caught=context.caught | _list_names(args))))
                case ast.Import() | ast.ImportFrom():
                    yield from self._read_import(node, context)
                case _:
                    yield from self._read_other(node, context)

    def _read_other(self, node: ast.AST, context: Context) -> Iterator[Need]:
        match node:
            case ast.Name(name, ast.Load()) | ast.Attribute(_, name):
                self._mention(name, context)
            case ast.Constant(str(text)) if context.is_own and " " not in text:  # such as "lab:make_env"
                for word in re.findall(r"\w+", text):
                    self._mention(word, context.as_unlikely())
            case ast.Call():
                yield from self._read_call(node, context)
        self._pending.append((list(ast.iter_child_nodes(node)), context))

    def _read_import(self, node: ast.Import | ast.ImportFrom, context: Context) -> Iterator[Need]:
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from self._require(alias.name, node.lineno, context)
            return
        module = _resolve(node.module or "", node.level, context.path)
        yield from self._require(module, node.lineno, context)
        for alias in node.names:
            self._enter_module(f"{module}.{alias.name}", is_likely=context.is_likely and not context.caught)
            if alias.asname:
                self._mention(alias.name, context)

    def _read_call(self, call: ast.Call, context: Context) -> Iterator[Need]:
        function = _get_name(call.func)
        # A library's plain `import_module` is often its own function, which tolerates a missing module.
        is_import = function in IMPORTERS and (context.is_own or isinstance(call.func, ast.Attribute))
        match call.args:
            case [ast.Constant(str(module)), *_] if is_import and not module.startswith("."):
                yield from self._require(module, call.lineno, context)
            case [_, ast.Constant(), *_] if function == "getattr":
                pass
            case _ if context.is_own:
                self._computes_names |= function in LOOKUPS
                self._computes_imports |= is_import
        if function in READERS and context.is_own and context.is_in_function and not context.caught & FILE_ERRORS:
            texts = _list_texts(call, self._trees[context.path])
            if not any(re.fullmatch(r"[wax][bt+]*", text) for text in texts):  # a mode for writing
                for name in dict.fromkeys([*texts, "/".join(texts)]):
                    yield Need(name, call.lineno, context, is_file=True)

    def _require(self, module: str, line: int, context: Context) -> Iterator[Need]:
        is_optional = bool(context.caught & IMPORT_ERRORS)
        is_settled = context.path in self._has_run and not context.is_in_function  # no model changes what it imports
        if module and not is_optional and not is_settled:
            yield Need(module, line, context)
        if not is_settled:
            self._enter_module(module, is_likely=context.is_likely and not is_optional)


def _is_switch(test: ast.expr) -> bool:
    """Return whether a condition looks like a setting or a test of the platform, which no model influences."""
    match test:
        case ast.Name() | ast.Attribute() | ast.Constant():
            return True
        case ast.UnaryOp(ast.Not(), operand):
            return _is_switch(operand)
        case ast.BoolOp(_, values):
            return any(map(_is_switch, values))
        case ast.Call(func):
            return _get_name(func) in {*FILE_TESTS, "get", "getenv", "isinstance", "hasattr", "startswith"}
        case ast.Compare(_, _, [ast.Constant(None | str() | bool()) | ast.Tuple() | ast.List() | ast.Set()]):
            return True
    return False


def _raises(handler: ast.ExceptHandler) -> bool:
    return isinstance(handler.body[-1], ast.Raise)


def _get_name(node: ast.AST) -> str:
    match node:
        case ast.Name(name) | ast.Attribute(_, name):
            return name
    return ""


def _list_names(nodes: Iterable[ast.AST]) -> frozenset[str]:
    return frozenset(_get_name(part) for node in nodes for part in ast.walk(node)) - {""}


def _list_texts(call: ast.Call, file: ast.Module) -> list[str]:
    """Return the strings in a call, in the order of the source, and those in the file's constants that it names."""
    names = _list_names([call])
    constants = [node.value for node in file.body if isinstance(node, ast.Assign) and _list_names(node.targets) & names]
    parts = [part for node in [*constants, call] for part in ast.walk(node) if isinstance(part, ast.Constant)]
    parts.sort(key=lambda part: (part.lineno, part.col_offset))
    return [part.value for part in parts if isinstance(part.value, str)]


def _resolve(module: str, level: int, path: str) -> str:
    """Return the absolute name of a module that the file at `path` imports, with `level` leading dots."""
    package = path.split("/")[:-level] if level else []
    return ".".join(filter(None, [*package, module]))
