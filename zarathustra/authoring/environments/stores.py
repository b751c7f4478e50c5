"""Reads an environment's source: the variables that `step` and `reset` can write, whether or not a policy gets there.

Functions and variables are matched by name, so the result is a list of candidates, which `carry_over` then tries.
"""

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

GLOBAL: Final = "<global>"
# The methods of environments and wrappers, and how many of their results reach the policy or the score.
ENTRY_POINTS: Final = {"step": 4, "reset": 1, "observation": 1, "reward": 1, "action": 1}
UPDATING_METHODS: Final = frozenset({"append", "appendleft", "extend", "add", "pop", "popleft", "remove", "discard"})


@dataclass(frozen=True)
class Function:
    """A function's syntax tree, and the name of its class, or "" if it has none."""

    node: ast.FunctionDef
    class_name: str

    def list_reads(self, nodes: Iterable[ast.AST]) -> set[str]:
        """Return the variables and functions that expressions use. A dictionary is taken to be an `info`."""
        names = set()
        for node in nodes:
            if isinstance(node, ast.Dict) or (isinstance(node, ast.Call) and _name(node.func) == "dict"):
                continue
            if isinstance(node, ast.Call):
                names.add(f"{_name(node.func)}()")
            names |= {self.qualify(node)} | self.list_reads(ast.iter_child_nodes(node))
        return names - {""}

    def qualify(self, node: ast.AST) -> str:
        """Return a variable's name, which for a local one includes the function's."""
        if isinstance(node, ast.Name) and not self.declares_global(node.id):
            return f"{self.class_name}.{self.node.name}.{node.id}"
        return _name(node)

    def declares_global(self, name: str) -> bool:
        return any(isinstance(statement, ast.Global) and name in statement.names for statement in self.node.body)


@dataclass(frozen=True)
class Store:
    """A statement that writes `value` to `target`, or to one of its elements, if all its `guards` hold."""

    function: Function
    target: ast.expr
    value: ast.expr
    guards: tuple[ast.expr, ...]
    is_element: bool
    is_augmented: bool

    @property
    def name(self) -> str:
        return _name(self.target)

    @property
    def owner(self) -> str:
        """Return the name of the class or variable that holds the target."""
        if not isinstance(self.target, ast.Attribute | ast.Subscript):
            return GLOBAL if self.is_element or self.function.declares_global(self.name) else ""
        owner = _name(self.target.value)
        return self.function.class_name if owner in ("self", "cls", "__class__", "") else owner

    @property
    def is_on_instance(self) -> bool:
        return isinstance(self.target, ast.Attribute) and _name(self.target.value) == "self"

    @property
    def is_update(self) -> bool:
        """Return whether the new value is computed from the old one."""
        namesakes = [part for part in ast.walk(self.value) if _name(part) == self.name]
        return self.is_augmented or ast.unparse(self.target) in map(ast.unparse, namesakes)

    @property
    def tests_itself(self) -> bool:
        """Return whether the store runs only in some state of its variable, as lazy initialization does."""
        return bool({self.name, "hasattr"} & list_names(self.guards))

    def depends_on(self, name: str) -> bool:
        return name in list_names([self.value, *self.guards])


class Program:
    """The functions that `step` and `reset` can call, and their stores."""

    def __init__(self, sources: Iterable[str]) -> None:
        trees = [ast.parse(source) for source in sources]
        self.functions = _find_reachable(trees)
        keys = _list_string_keys(trees)
        self.stores = [store for function in self.functions for store in _iter_stores(function, keys)]

    def list_thresholds(self) -> list[float]:
        """Return the numbers with which the code compares, or by which it divides."""
        nodes = [node for function in self.functions for node in ast.walk(function.node)]
        operands = [part for node in nodes if isinstance(node, ast.Compare) for part in (node.left, *node.comparators)]
        operands += [node.right for node in nodes if isinstance(node, ast.BinOp) and isinstance(node.op, ast.FloorDiv)]
        values = [operand.value for operand in operands if isinstance(operand, ast.Constant)]
        return sorted({value for value in values if isinstance(value, int | float)})

    def find_influences(self) -> set[str]:
        """Return the variables from which an observation, a reward or an ending is computed, in any branch."""
        inputs: dict[str, set[str]] = defaultdict(set)
        for store in self.stores:
            inputs[store.function.qualify(store.target)] |= store.function.list_reads([store.value, *store.guards])
        for function in self.functions:
            name = function.node.name
            for statement, guards in _iter_statements(function.node.body, ()):
                if isinstance(statement, ast.Return) and statement.value:
                    results = statement.value.elts if isinstance(statement.value, ast.Tuple) else [statement.value]
                    inputs[f"{name}()"] |= function.list_reads([*results[: ENTRY_POINTS.get(name)], *guards])
        return _follow(inputs, [f"{name}()" for name in ENTRY_POINTS])


def list_names(nodes: Iterable[ast.AST]) -> set[str]:
    """Return the names of the variables, attributes and string keys in some code."""
    return {_name(part) for node in nodes for part in ast.walk(node)} - {""}


def _name(node: ast.AST) -> str:
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.Subscript(slice=ast.Constant(value=str(name))):
            return name
    return ""


def _follow(edges: dict[str, set[str]], starts: Iterable[str]) -> set[str]:
    reached, pending = set(), set(starts)
    while pending:
        reached |= pending
        pending = {target for name in pending for target in edges.get(name, ())} - reached
    return reached


def _find_reachable(trees: Iterable[ast.Module]) -> list[Function]:
    scopes = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Module | ast.ClassDef)]
    functions = [
        Function(node, getattr(scope, "name", ""))
        for scope in scopes
        for node in scope.body
        if isinstance(node, ast.FunctionDef) and node.name != "__init__"
    ]
    uses: dict[str, set[str]] = defaultdict(set)
    for function in functions:
        uses[function.node.name] |= list_names(function.node.body)
    reached = _follow(uses, ENTRY_POINTS)
    return [function for function in functions if function.node.name in reached]


def _iter_statements(
    block: Iterable[ast.AST], guards: tuple[ast.expr, ...]
) -> Iterator[tuple[ast.AST, tuple[ast.expr, ...]]]:
    """Yield each statement with the conditions under which it runs."""
    for node in block:
        if isinstance(node, ast.If):
            negated = ast.UnaryOp(ast.Not(), node.test)
            is_conjunction = isinstance(node.test, ast.BoolOp) and isinstance(node.test.op, ast.And)
            conditions = ast.iter_child_nodes(node.test) if is_conjunction else [node.test]
            yield from _iter_statements(node.body, (*guards, *(c for c in conditions if isinstance(c, ast.expr))))
            yield from _iter_statements(node.orelse, (*guards, negated))
            if isinstance(node.body[-1], ast.Return):
                guards = (*guards, negated)
        elif not isinstance(node, ast.expr):
            yield node, guards
            yield from _iter_statements(ast.iter_child_nodes(node), guards)


def _list_string_keys(trees: Iterable[ast.Module]) -> list[str]:
    """Return the keys of all dictionaries in some code, such as the settings of a curriculum's stages."""
    keys = [key for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Dict) for key in node.keys]
    return sorted({key.value for key in keys if isinstance(key, ast.Constant) and isinstance(key.value, str)})


def _iter_stores(function: Function, keys: Iterable[str]) -> Iterator[Store]:
    """Yield a function's stores. An attribute whose name is computed can be any of the `keys`."""
    for node, guards in _iter_statements(function.node.body, ()):
        match node:
            case ast.Assign(targets=targets, value=value):
                for assigned in targets:
                    yield from _unpack(function, assigned, value, guards, is_augmented=False)
            case ast.AnnAssign(target=target, value=ast.expr() as value) | ast.AugAssign(target=target, value=value):
                yield from _unpack(function, target, value, guards, is_augmented=isinstance(node, ast.AugAssign))
        for call in ast.walk(node) if isinstance(node, ast.Expr | ast.Assign | ast.AugAssign) else ():
            match call:
                case ast.Call(func=ast.Attribute(value=container, attr=method)) if method in UPDATING_METHODS:
                    yield Store(function, container, call, guards, is_element=True, is_augmented=True)
                case ast.Call(func=ast.Name(id="setattr"), args=[owner, name, value]):
                    yield from _iter_named_stores(function, owner, name, value, guards, keys)
                case ast.Call(func=ast.Attribute(attr="set_wrapper_attr"), args=[name, value]):
                    yield from _iter_named_stores(function, ast.Name("env"), name, value, guards, keys)


def _iter_named_stores(
    function: Function,
    owner: ast.expr,
    name: ast.expr,
    value: ast.expr,
    guards: tuple[ast.expr, ...],
    keys: Iterable[str],
) -> Iterator[Store]:
    if isinstance(name, ast.Constant):
        keys = [str(name.value)]
    elif "options" in list_names(function.node.body):  # operators pass none to `reset`
        return
    for key in keys:
        yield Store(function, ast.Attribute(owner, key), value, guards, is_element=False, is_augmented=False)


def _unpack(
    function: Function, target: ast.expr, value: ast.expr, guards: tuple[ast.expr, ...], *, is_augmented: bool
) -> Iterator[Store]:
    if isinstance(target, ast.Tuple | ast.List):
        values = value.elts if isinstance(value, ast.Tuple) else []
        if len(values) != len(target.elts):
            values = [value] * len(target.elts)
        for part, part_value in zip(target.elts, values, strict=True):
            yield from _unpack(function, part, part_value, guards, is_augmented=False)
        return
    variable = target
    while isinstance(variable, ast.Subscript) and not _name(variable):
        variable = variable.value
    yield Store(function, variable, value, guards, variable is not target, is_augmented)
