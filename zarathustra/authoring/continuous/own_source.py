"""Places the owner's source in the published evaluator. No name, value or string in it changes.

Operators find a file's format, settings and `evaluate` by reading its top-level statements, and refuse some that are
ordinary Python, such as `SAMPLES = 2**9`. Those get the prefix `if True:`, which hides them from that reading alone.
"""

import ast
from collections.abc import Set
from typing import Final

from zarathustra.formats import versions

HIDING_PREFIX: Final = b"if True: "
SETTINGS: Final = frozenset(
    {"SAMPLES", "CALLS", "HANDLES_NON_FINITE", "DATA", "LOSS_RANGE", "DIFFERENCE_RANGE", "TRAINING_LOSS"}
)
FIRST_COUNTS: Final = frozenset({"DATA", "TRAINING_LOSS"})  # of the others, the last assignment counts
PLACEHOLDER: Final = "def evaluate({}): ...  # operators check the first definition's parameters\n"


def embed_source(source: str, declaration: str, parameters: list[str], settings: Set[str]) -> str:
    """Return the source below the declaration of its format, so that its lines move down by one.

    `parameters` are those that operators require of `evaluate`, and `settings` are the names that the wrapper sets.
    """
    body = ast.parse(source).body
    lines = source.encode().splitlines(keepends=True)  # unlike text, bytes split only where Python ends a line
    for number in {_find_first_line(body, node) for node in body if _misleads_operators(node, settings - FIRST_COUNTS)}:
        lines[number - 1] = HIDING_PREFIX + lines[number - 1]
    _add_placeholder(lines, body, parameters)
    first_imports = _take_future_imports(lines, body)
    return "\n".join([*first_imports, declaration, b"".join(lines).decode()])


def _misleads_operators(node: ast.stmt, overridden: Set[str]) -> bool:
    match node:
        case ast.Assign(targets=[ast.Name(name)], value=value) | ast.AnnAssign(target=ast.Name(name), value=value):
            return name in SETTINGS and not (name in overridden and isinstance(value, ast.Constant))
        case ast.ImportFrom(module=module):
            return module == versions.__name__
    return False


def _find_first_line(body: list[ast.stmt], node: ast.stmt) -> int:
    """Return the line on which a statement starts, or the first of several that semicolons join."""
    first = node.lineno
    for earlier in reversed(body[: body.index(node)]):
        if earlier.end_lineno == first:
            first = earlier.lineno
    return first


def _add_placeholder(lines: list[bytes], body: list[ast.stmt], parameters: list[str]) -> None:
    """Precede an `evaluate` that has further, optional parameters with one that operators accept."""
    functions = [node for node in body if isinstance(node, ast.FunctionDef) and node.name == "evaluate"]
    if not functions or len(functions[0].args.posonlyargs + functions[0].args.args) == len(parameters):
        return
    decorators = functions[0].decorator_list
    index = (decorators[0].lineno if decorators else functions[0].lineno) - 1
    placeholder = PLACEHOLDER.format(", ".join(parameters)).encode()
    if index and not lines[index - 1].strip():
        lines[index - 1] = placeholder  # in place of a blank line, so that errors keep their line numbers
    else:
        lines[index] = placeholder + lines[index]


def _take_future_imports(lines: list[bytes], body: list[ast.stmt]) -> list[str]:
    """Remove the lines with imports from `__future__`, which must stay first, and return their statements."""
    futures = [node for node in body if isinstance(node, ast.ImportFrom) and node.module == "__future__"]
    starts = {_find_first_line(body, node) for node in futures}
    moved = [node for node in body if _find_first_line(body, node) in starts]
    for node in moved:
        for index in range(node.lineno - 1, node.end_lineno or node.lineno):
            lines[index] = b""
    return list(map(ast.unparse, moved))
