"""Finds the expression of the user's code at which tracing failed, and restates expressions outside its function."""

import ast
import linecache
from collections.abc import Iterator, Mapping
from itertools import islice
from types import TracebackType
from typing import Any, Final

TRAINING: Final = "rows"  # the guides' name for the training table


class Source:
    """The syntax tree around the call or attribute at which a frame raised an error."""

    def __init__(self, traceback: TracebackType) -> None:
        self.frame, code = traceback.tb_frame, traceback.tb_frame.f_code
        _, line, _, column = next(islice(code.co_positions(), traceback.tb_lasti // 2, None))
        nodes = list(ast.walk(ast.parse("".join(linecache.getlines(code.co_filename)))))
        self._parents = {child: node for node in nodes for child in ast.iter_child_nodes(node)}
        members = (one for one in nodes if isinstance(one, ast.Call | ast.Attribute | ast.Subscript))
        self._failed = next(one for one in members if (one.end_lineno, one.end_col_offset) == (line, column))
        self.table = next(name for name in code.co_varnames[: code.co_argcount] if name != "self")

    def list_chain(self) -> Iterator[ast.expr]:
        """Yield the failed expression, and then each longer part of its method chain."""
        yield self._failed
        for child, parent in self._list_ancestors():
            if not isinstance(parent, ast.Call | ast.Attribute | ast.Subscript) or get_receiver(parent) is not child:
                return
            yield parent

    def _list_ancestors(self) -> Iterator[tuple[ast.AST, ast.AST]]:
        node: ast.AST = self._failed
        while not isinstance(node, ast.FunctionDef | ast.Lambda):
            yield node, (node := self._parents[node])

    def hoist(self, code: str) -> tuple[str, str]:
        """Restate an expression in terms of TRAINING, by inlining the assignments that precede the failure.

        In a loop it becomes a dict, whose subscript is returned too. Raises LookupError if a local variable remains.
        """
        subscript, local = "", {*self.frame.f_code.co_varnames, *self.frame.f_code.co_cellvars} - {self.table}
        for child, parent in self._list_ancestors():
            body = getattr(parent, "body", []) if isinstance(child, ast.stmt) else []
            for statement in reversed(body[: body.index(child)] if child in body else []):
                code = _inline(statement, code)
            if isinstance(parent, ast.For) and _list_names(key := ast.unparse(parent.target)) & _list_names(code):
                code, subscript = f"{{{key}: {code} for {key} in {ast.unparse(parent.iter)}}}", f"[{key}]{subscript}"
                local -= _list_names(key)
        if remaining := local & _list_names(code):
            raise LookupError(remaining)
        return substitute(code, {self.table: TRAINING}), subscript


def get_receiver(node: ast.Call | ast.Attribute | ast.Subscript) -> ast.expr:
    return node.func if isinstance(node, ast.Call) else node.value


def _list_names(code: str) -> set[str]:
    return {node.id for node in ast.walk(ast.parse(code)) if isinstance(node, ast.Name)}


def _inline(statement: ast.stmt, code: str) -> str:
    """Return the expression that has, before an assignment, the value that `code` has after it."""
    match statement:
        case ast.Assign([ast.Name(name)], value):
            return substitute(code, {name: ast.unparse(value).removesuffix(".copy()")})
        case ast.Assign([ast.Subscript(ast.Name(name), ast.Constant(str(column)))], value):
            text = ast.unparse(value)
            reads = (f"{name}[{column!r}]", f"{name}.{column}")
            rest = substitute(code, dict.fromkeys(reads, "_"))
            if repr(column) not in rest and f".{column}" not in rest:
                return substitute(code, dict.fromkeys(reads, text))
            argument = f"{column}={text}" if column.isidentifier() else f"**{{{column!r}: {text}}}"
            return substitute(code, {name: f"{name}.assign({argument})"})
    return code


def substitute(code: str, replacements: Mapping[str, str]) -> str:
    """Replace whole subexpressions of an expression, adding parentheses where they are needed."""

    class Replacer(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> Any:
            if isinstance(node, ast.expr) and (text := ast.unparse(node)) in replacements:
                return ast.parse(replacements[text], mode="eval").body
            if isinstance(node, ast.Lambda) and any(one.arg in replacements for one in node.args.args):
                return node
            return self.generic_visit(node)

    return ast.unparse(Replacer().visit(ast.parse(code, mode="eval")))
