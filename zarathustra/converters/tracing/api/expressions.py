"""`DataFrame.eval`, which is rewritten as Python and run on the proxies."""

import ast
import re
import sys
from collections.abc import Iterable, Mapping
from functools import reduce
from traceback import walk_stack
from typing import Any, Final

import numpy as np

from zarathustra.converters.tracing.api.indexing import set_item
from zarathustra.converters.tracing.blocks import Block, to_block
from zarathustra.converters.tracing.errors import is_user_code
from zarathustra.converters.tracing.proxy import traces, unwrap, wrap

TOKENS: Final = re.compile(r"""'[^']*'|"[^"]*"|`[^`]*`|@\w+|[&|]""")


@traces("eval")
def evaluate(x: Block, expr: str, *, engine: Any = None, local_dict: Mapping[str, Any] | None = None) -> Block:
    caller = next(frame for frame, _ in walk_stack(sys._getframe()) if is_user_code(frame))
    variables = {**caller.f_globals, **caller.f_locals, **(local_dict or {})}
    for line in filter(None, map(str.strip, expr.splitlines())):
        statement = _ColumnLogic().visit(ast.parse(TOKENS.sub(_translate_token, line).strip())).body[0]
        columns = dict(zip(map(str, x.names), wrap(x.list_columns()), strict=True))
        names = {**vars(np), **columns, "_columns": columns, "_variables": variables, "__name__": __name__}
        result = to_block(unwrap(eval(ast.unparse(statement.value), names)))  # noqa: S307  the user's own code
        if not isinstance(statement, ast.Assign):
            return result
        x = set_item(x, ast.unparse(statement.targets[0]), result)
    return x


def _translate_token(match: re.Match[str]) -> str:
    """Translate pandas' own syntax. There, `&` and `|` bind as weakly as `and` and `or`."""
    token = match[0]
    return {"&": " and ", "|": " or ", "`": f"_columns[{token[1:-1]!r}]", "@": f"_variables[{token[1:]!r}]"}.get(
        token[0], token
    )


class _ColumnLogic(ast.NodeTransformer):
    """Replaces `and`, `or`, `not`, `in` and chained comparisons by the operators that work on whole columns."""

    def visit(self, node: ast.AST) -> Any:
        match self.generic_visit(node):
            case ast.BoolOp(op, values):
                return _combine(ast.BitAnd() if isinstance(op, ast.And) else ast.BitOr(), values)
            case ast.UnaryOp(ast.Not(), operand):
                return ast.UnaryOp(ast.Invert(), operand)
            case ast.Compare(left, ops, others):
                return _combine(ast.BitAnd(), map(_compare, [left, *others], ops, others))
        return node


def _combine(op: ast.operator, operands: Iterable[ast.expr]) -> ast.expr:
    return reduce(lambda a, b: ast.BinOp(a, op, b), operands)


def _compare(left: ast.expr, op: ast.cmpop, right: ast.expr) -> ast.expr:
    if not isinstance(op, ast.In | ast.NotIn):
        return ast.Compare(left, [op], [right])
    is_in = ast.Call(ast.Attribute(left, "isin"), [right], [])
    return is_in if isinstance(op, ast.In) else ast.UnaryOp(ast.Invert(), is_in)
