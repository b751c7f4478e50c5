"""Finds and renames the global variables of some source code, by its syntax tree."""

import ast
from collections.abc import Iterator, Mapping, Set
from contextlib import suppress

Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda
Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
Comprehension = ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp


def list_global_variables(source: str) -> set[str]:
    """Return the global variables whose values the code needs."""
    tree = ast.parse(source)
    updated = {node.target for node in ast.walk(tree) if isinstance(node, ast.AugAssign)}
    uses = [use for use in _iter_globals(tree, set(), set()) if isinstance(use, ast.Name)]
    return {use.id for use in uses if isinstance(use.ctx, ast.Load) or use in updated}


def rename_globals(source: str, new_names: Mapping[str, str]) -> str:
    """Rename global variables and top-level definitions. Strings, comments, attributes, keywords and locals stay."""
    tree = ast.parse(source)
    edits = []  # the line, the first and the last column, and the new text
    for node in tree.body:
        if isinstance(node, Definition) and node.name in new_names:
            start = node.col_offset + len("class " if isinstance(node, ast.ClassDef) else "def ")
            edits.append((node.lineno, start, start + len(node.name), new_names[node.name]))
            node.name = new_names[node.name]
    for use in list(_iter_globals(tree, set(), set())):
        if isinstance(use, ast.Name) and use.id in new_names:
            use.id = new_names[use.id]
        elif isinstance(use, ast.Global) and new_names.keys() & use.names:
            use.names = [new_names.get(name, name) for name in use.names]
        else:
            continue
        edits.append((use.lineno, use.col_offset, use.end_col_offset or 0, ast.unparse(use)))

    lines = source.encode().splitlines(keepends=True)  # a node's columns count bytes
    for number, start, end, text in sorted(edits, reverse=True):
        lines[number - 1] = lines[number - 1][:start] + text.encode() + lines[number - 1][end:]
    with suppress(SyntaxError, UnicodeError):
        edited = b"".join(lines).decode()
        if ast.dump(ast.parse(edited)) == ast.dump(tree):
            return edited
    return ast.unparse(tree)  # an edit in place has changed more than a name, as in f"{CALLS=}"


def _iter_globals(node: ast.AST, local: Set[str], attributes: Set[str]) -> Iterator[ast.Name | ast.Global]:
    """Yield the uses of global variables. `attributes` are the names of a class body, which inner scopes do not see."""
    if isinstance(node, ast.Global) or (isinstance(node, ast.Name) and node.id not in local | attributes):
        yield node
    body = _list_body(node)
    for child in ast.iter_child_nodes(node):
        if child not in body:  # decorators, bases and default values belong to the enclosing scope
            yield from _iter_globals(child, local, attributes)
    if isinstance(node, ast.ClassDef):
        yield from _iter_class_globals(node, local)
    elif isinstance(node, Function):
        parameters = {part.arg for part in ast.iter_child_nodes(node.args) if isinstance(part, ast.arg)}
        parts = [part for statement in body for part in _walk_scope(statement)]
        declared = {name for part in parts if isinstance(part, ast.Global) for name in part.names}
        inner = {*local, *parameters, *filter(None, map(_get_bound_name, parts))} - declared
        for child in body:
            yield from _iter_globals(child, inner, set())
    elif isinstance(node, Comprehension):
        first = node.generators[0]
        yield from _iter_globals(first.iter, local, attributes)
        targets = {_get_bound_name(part) for loop in node.generators for part in ast.walk(loop.target)}
        for child in (*first.ifs, *(child for child in body if child is not first)):
            yield from _iter_globals(child, {*local, *filter(None, targets)}, set())


def _iter_class_globals(node: ast.ClassDef, local: Set[str]) -> Iterator[ast.Name | ast.Global]:
    """A class body reads a global until it has bound that name itself, as in `CALLS = CALLS`."""
    attributes: set[str] = set()
    for statement in node.body:
        parts = [part for part in _walk_scope(statement) if _get_bound_name(part)]
        yield from (use for use in _iter_globals(statement, local, attributes) if use not in parts)
        is_only_annotated = isinstance(statement, ast.AnnAssign) and statement.value is None
        if not is_only_annotated:
            attributes.update(filter(None, map(_get_bound_name, parts)))


def _list_body(node: ast.AST) -> list[ast.AST]:
    """Return the children that belong to a scope which this node opens."""
    if isinstance(node, ast.Lambda):
        return [node.body]
    if isinstance(node, Definition):
        return list(node.body)
    return list(ast.iter_child_nodes(node)) if isinstance(node, Comprehension) else []


def _walk_scope(node: ast.AST) -> Iterator[ast.AST]:
    yield node
    body = _list_body(node)
    for child in ast.iter_child_nodes(node):
        if child not in body:
            yield from _walk_scope(child)


def _get_bound_name(node: ast.AST) -> str | None:
    if isinstance(node, ast.Name):
        return None if isinstance(node.ctx, ast.Load) else node.id
    if isinstance(node, ast.alias):
        return node.asname or node.name.partition(".")[0]
    return node.name if isinstance(node, Definition | ast.ExceptHandler | ast.MatchAs | ast.MatchStar) else None
