"""The modules that a Python evaluator may import. The lists are for reproducibility; the sandbox gives security.

Operators must agree on whether a file is valid, so a list changes only with a new format.
"""

import ast
import sys
from collections.abc import Iterator, Mapping, Set
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

ALLOWED_IMPORTS: Final = frozenset({"math", "numpy", "zarathustra.scoring.metrics"})
SOLVERS: Final = frozenset(
    f"scipy.{name}" for name in ("integrate", "interpolate", "linalg", "optimize", "signal", "special")
)
EXACT_IMPORTS: Final = ALLOWED_IMPORTS | {"zarathustra.exact.elementwise"} | SOLVERS

_STANDARD: Final = (
    "__future__", "abc", "array", "base64", "bisect", "cmath", "collections", "collections.abc", "contextlib", "copy",
    "dataclasses", "decimal", "enum", "fractions", "functools", "graphlib", "hashlib", "heapq", "itertools", "json",
    "logging", "numbers", "operator", "pprint", "re", "statistics", "string", "struct", "textwrap", "types", "typing",
    "unicodedata", "warnings",
)  # fmt: skip
_NUMPY: Final = (
    "char", "dtypes", "exceptions", "fft", "lib", "lib.array_utils", "lib.recfunctions", "lib.scimath",
    "lib.stride_tricks", "linalg", "ma", "polynomial", "polynomial.chebyshev", "polynomial.hermite",
    "polynomial.hermite_e", "polynomial.laguerre", "polynomial.legendre", "polynomial.polynomial", "random", "rec",
    "strings", "testing", "typing",
)  # fmt: skip
_SCIPY: Final = (
    "cluster", "cluster.hierarchy", "cluster.vq", "constants", "differentiate", "fft", "fftpack", "linalg.blas",
    "linalg.lapack", "ndimage", "optimize.elementwise", "signal.windows", "sparse", "sparse.csgraph", "sparse.linalg",
    "spatial", "spatial.distance", "spatial.transform", "stats", "stats.contingency", "stats.mstats", "stats.qmc",
    "stats.sampling",
)  # fmt: skip
# With `architecture/4`.
EXTENDED_IMPORTS: Final = EXACT_IMPORTS.union(
    _STANDARD, (f"numpy.{name}" for name in _NUMPY), ["scipy"], (f"scipy.{name}" for name in _SCIPY)
)
GOAL_IMPORTS: Final = EXTENDED_IMPORTS | {"random"}  # with `evaluator/7`
# `xml` is missing, because its parser crashes without the kernel's random bytes.
_FOR_PACKAGES: Final = (
    "argparse", "ast", "atexit", "binascii", "builtins", "calendar", "codecs", "colorsys", "configparser",
    "contextvars", "copyreg", "csv", "datetime", "difflib", "errno", "fnmatch", "gc", "glob", "gzip", "html",
    "importlib", "importlib.abc", "importlib.machinery", "importlib.metadata", "importlib.resources", "importlib.util",
    "inspect", "io", "keyword", "os", "os.path", "pathlib", "pickle", "pkgutil", "platform", "posixpath", "queue",
    "reprlib", "shlex", "sys", "threading", "time", "timeit", "token", "tokenize", "tomllib", "traceback", "weakref",
    "zipfile", "zlib",
    *(["annotationlib"] if sys.version_info >= (3, 14) else []),  # libraries import it only where it exists
)  # fmt: skip
# With `evaluator/10`, whose imports are checked when they run. The sandbox still has no files, threads or entropy.
PACKAGE_IMPORTS: Final = GOAL_IMPORTS.union(_FOR_PACKAGES)
# With `evaluator/12`. Its `_thread` has only locks, and its `zoneinfo` finds only the zones of a packed `tzdata`.
WIDER_PACKAGE_IMPORTS: Final = PACKAGE_IMPORTS | {"_thread", "linecache", "zoneinfo"}
# With `evaluator/13`, whose model takes text.
LANGUAGE_MODULE: Final = "zarathustra.scoring.language.rounds"
LANGUAGE_IMPORTS: Final = WIDER_PACKAGE_IMPORTS | {LANGUAGE_MODULE}

_REMEDIES: Final = {
    "random": "sample from the argument `rng`, which is a NumPy Generator, or create the project with a goal",
    **dict.fromkeys(("secrets", "uuid"), "sample from the argument `rng`, which is a NumPy Generator"),
    **dict.fromkeys(("torch", "jax", "tensorflow"), "compute with NumPy, because `model` takes and returns its arrays"),
    "time": "remove it, because a score must not depend on the clock",
    **dict.fromkeys(
        ("datetime", "calendar"),
        "to compute with dates, create the project with a goal. A score must not depend on the clock",
    ),
    **dict.fromkeys(("os", "sys", "io", "pathlib", "pickle"), "operators run this file without access to any other"),
}
_DEFAULT_REMEDY: Final = (
    "use NumPy or SciPy instead, or copy the code that you need into this file. Creation with a goal publishes "
    "installed pure-Python libraries, and with `packages=['name']` (--packages) your own modules too"
)


def is_scipy(module: str) -> bool:
    return module.partition(".")[0] == "scipy"


def iter_imports(tree: ast.Module) -> Iterator[tuple[str, int]]:
    """Yield the module and line of each import."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((alias.name, node.lineno) for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module == "scipy":
            yield from ((f"scipy.{alias.name}", node.lineno) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield "." * node.level + (node.module or ""), node.lineno


def remove_unreachable_blocks(tree: ast.Module) -> ast.Module:
    """Return a file without the blocks for type checkers and for its use as a script, which operators never run."""
    body: list[ast.stmt] = []
    for node in tree.body:
        body += node.orelse if isinstance(node, ast.If) and _is_never_true(node.test) else [node]
    return ast.Module(body, [])


def _is_never_true(test: ast.expr) -> bool:
    match test:
        case (
            ast.Name("TYPE_CHECKING")
            | ast.Attribute(ast.Name("typing"), "TYPE_CHECKING")
            | ast.Compare(ast.Name("__name__"), [ast.Eq()], [ast.Constant("__main__")])
        ):
            return True
    return False


def validate_imports(imports: Mapping[str, int], allowed: Set[str]) -> None:
    """Raise Invalid(BAD_EVALUATOR) with a remedy if a module is not allowed. `imports` has each module's line."""
    for name, line in imports.items():
        if name in allowed:
            continue
        remedy = _REMEDIES.get(name.partition(".")[0], _DEFAULT_REMEDY)
        if name in EXTENDED_IMPORTS:
            remedy = "create the project with `zarathustra.create_continuous`, whose format allows it"
        message = f"the evaluator may not import this module: {remedy}"
        raise Invalid(Reason.BAD_EVALUATOR, message, module=name[:64], line=line)
