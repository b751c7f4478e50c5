"""Compiles a Python evaluator once for all rounds. Only sandboxed processes may parse the source or the result."""

import marshal
from functools import cache
from types import CodeType
from typing import Final

FILE_NAME: Final = "evaluator.py"


@cache
def compile_source(source: bytes) -> CodeType:
    """Compile the evaluator's source. Cached, because a process may run it more than once."""
    return compile(source.decode(), FILE_NAME, "exec")


def dump_code(source: bytes) -> bytes:
    """Return the evaluator's bytecode, or nothing if each round must compile the source itself.

    `marshal` sorts a constant set, such as `{8, 0, 16}`. That can change its order of iteration, and so a score.
    """
    code = compile_source(source)
    try:
        return b"" if _has_constant_set(code) else marshal.dumps(code)
    except (RecursionError, ValueError):  # the compiler allows deeper nesting of functions
        return b""


def load_code(source: bytes, bytecode: bytes) -> CodeType:
    """Return the evaluator's code from the result of `dump_code`, or else from its source."""
    return marshal.loads(bytecode) if bytecode else compile_source(source)  # noqa: S302  (in the sandbox)


def _has_constant_set(code: CodeType) -> bool:
    functions = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return frozenset in map(type, code.co_consts) or any(map(_has_constant_set, functions))
