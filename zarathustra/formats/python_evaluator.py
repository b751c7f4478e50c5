"""A Python evaluator: the owner's own code that scores a model. This module reads the file and never runs it.

    import numpy as np

    SAMPLES = 1024                                  the model computes at most this many samples a round; optional
    LOSS_RANGE = 4.0                                only if `evaluate` returns losses: the greatest that counts

    def evaluate(model, rng):
        x = rng.uniform(-2, 2, (SAMPLES, 1))
        return np.square(model(x) - x * x)[:, 0]

With a line `CALLS = 1000` the model may be asked so often in a round, each time for up to SAMPLES samples: a simulator
plays many episodes at once, and an episode is a sample. `DIFFERENCE_RANGE` is as in `goals`. What the model gets and
gives is rounded to multiples of `GRID`, if there is one.

With a line `DATA = "bafk…"` it reads a data set, and is `evaluate(model, rng, data)`: the arrays of that file by name.

`versions` shows how a file declares `evaluator/3`, which gives it a constant significance level.

Whether a file is Python or JSON follows from its first character: every `evaluator/1` file starts with a brace.
"""

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import LEVEL
from zarathustra.core.reasons import Reason
from zarathustra.formats import versions
from zarathustra.formats.architecture import CPU, EXACT, EXACT_ENGINES
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.evaluators.evaluator import DEFAULT_SAMPLES, MAX_SAMPLES, MIN_DEALT_SAMPLES, MIN_SAMPLES
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.formats.work import Effort, validate_budget, validate_public_rows

SYNTAX = (3, 11)  # the oldest Python that operators use: newer syntax would run on some of them only
ALLOWED_IMPORTS = frozenset({"math", "numpy", "zarathustra.scoring.metrics"})
# Their results differ between machines in the last bits: with a GRID no score should.
SOLVERS = frozenset(f"scipy.{name}" for name in ("integrate", "interpolate", "linalg", "optimize", "signal", "special"))
EXACT_IMPORTS = ALLOWED_IMPORTS | {"zarathustra.exact.elementwise"} | SOLVERS
MAX_CALLS = 64  # of the model, in one run of a round that declares none; the price follows from them
MOST_CALLS = 100_000  # that can be declared
CONSTANTS = frozenset({"SAMPLES", "LOSS_RANGE", "DATA", "CALLS", "DIFFERENCE_RANGE", "GRID"})


@dataclass(frozen=True)
class PythonEvaluator:
    """What a file declares. `loss_range` is None if `evaluate` returns one score a round.

    `has_data` says that the file names a data set. `calls` is 0 if none are declared, and `difference_range` 0 for no
    limit. `has_solvers` says that it imports scipy.
    """

    samples: int
    loss_range: float | None
    has_data: bool = False
    calls: int = 0
    difference_range: float = 0.0
    has_solvers: bool = False

    @property
    def asked_samples(self) -> int:
        """How many samples the model may compute in a round."""
        return self.samples * max(1, self.calls)


def is_python(raw: bytes) -> bool:
    """Return whether an evaluator's file is to be read as Python."""
    return not raw.lstrip().startswith(b"{")


def prepare_python(architecture: AnyArchitecture, raw: bytes, raw_data: bytes, rounds: int) -> PythonEvaluator:
    """Parse a Python evaluator, price it, and check its data set; `raw_data` is empty if it has none.

    Raises Invalid with the reason for which operators refuse it.
    """
    evaluator = parse_python_evaluator(raw, architecture.engine)
    if evaluator.has_data:
        validate_public_rows(architecture)
    calls, times = (1, evaluator.calls) if evaluator.calls else (MAX_CALLS, 1)
    validate_budget(architecture, Effort(evaluator.samples, rounds, calls=calls, times=times, sent=len(raw_data)))
    if evaluator.has_data:
        read_arrays(raw_data)
    return evaluator


def parse_python_evaluator(raw: bytes, engine: str = CPU) -> PythonEvaluator:
    """Parse and check a Python evaluator for an architecture with this engine.

    Raises Invalid(OVERSIZE) or Invalid(BAD_EVALUATOR).
    """
    if len(raw) > MAX_EVALUATOR_BYTES:
        raise Invalid(Reason.OVERSIZE, "evaluator is too long", length=len(raw), limit=MAX_EVALUATOR_BYTES)
    tree = _parse(raw)
    imports = dict(_iter_imports(tree))
    _validate_level(raw, tree, is_declared=imports.pop(versions.__name__, None) is not None)
    for name, line in imports.items():
        if name not in (EXACT_IMPORTS if engine in EXACT_ENGINES else ALLOWED_IMPORTS):
            raise _refuse("the evaluator may not import this module", module=name[:64], line=line)
    constants = dict(_iter_constants(tree, CONSTANTS))
    if constants.get("DATA") != find_named_cid(raw):
        raise _refuse('DATA is not a CID on a line of its own, such as DATA = "bafk…"')
    has_data = constants.get("DATA") is not None
    _validate_function(tree, has_data=has_data)
    if engine not in EXACT_ENGINES and constants.keys() & {"CALLS", "DIFFERENCE_RANGE", "GRID"}:
        raise _refuse(f"CALLS, DIFFERENCE_RANGE and GRID need the engine {EXACT}")
    low = MIN_DEALT_SAMPLES if (has_data or "CALLS" in constants) and engine in EXACT_ENGINES else MIN_SAMPLES
    loss_range = _parse_range("LOSS_RANGE", constants, MAX_LOSS)
    _parse_range("GRID", constants, 1.0)
    return PythonEvaluator(
        samples=_parse_count("SAMPLES", constants.get("SAMPLES", DEFAULT_SAMPLES), low, MAX_SAMPLES),
        loss_range=loss_range,
        has_data=has_data,
        calls=_parse_count("CALLS", constants["CALLS"], 1, MOST_CALLS) if "CALLS" in constants else 0,
        difference_range=_parse_range("DIFFERENCE_RANGE", constants, loss_range or 0.0) or 0.0,
        has_solvers=not SOLVERS.isdisjoint(imports),
    )


def _parse(raw: bytes) -> ast.Module:
    try:
        return ast.parse(raw.decode("utf-8"), feature_version=SYNTAX)
    except SyntaxError as error:
        raise _refuse("the evaluator is not Python 3.11", error=error.msg, line=error.lineno) from error
    except (ValueError, RecursionError, MemoryError) as error:  # not UTF-8, a null byte, or nested too deep
        raise _refuse("the evaluator cannot be parsed", error=type(error).__name__) from error


def _iter_imports(tree: ast.Module) -> Iterator[tuple[str, int]]:
    """Yield the module and line of each import statement. The jail holds without this: it keeps scores reproducible."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((alias.name, node.lineno) for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module == "scipy":
            yield from ((f"scipy.{alias.name}", node.lineno) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield "." * node.level + (node.module or ""), node.lineno


def _validate_level(raw: bytes, tree: ast.Module, *, is_declared: bool) -> None:
    """Raise Invalid unless the code means what services find without parsing it. Other formats may use LEVEL freely."""
    level = versions.find_level(raw)
    if is_declared and level is None:
        raise _refuse(f"`{versions.DECLARATION}` must be on a line of its own, among the first imports")
    if level and dict(_iter_constants(tree, {"LEVEL"})).get("LEVEL", float(LEVEL)) != float(level):
        raise _refuse("LEVEL must be set once, on a line of its own, such as LEVEL = 0.0001")


def _validate_function(tree: ast.Module, *, has_data: bool) -> None:
    names = ("model", "rng", "data") if has_data else ("model", "rng")
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and node.name == "evaluate":
            if len(node.args.posonlyargs) + len(node.args.args) != len(names):
                raise _refuse(f"evaluate must take {', '.join(names)}", line=node.lineno)
            return
    raise _refuse(f"the evaluator defines no function evaluate({', '.join(names)})")


def _iter_constants(tree: ast.Module, names: Collection[str]) -> Iterator[tuple[str, object]]:
    for node in tree.body:
        match node:
            case (
                ast.Assign(targets=[ast.Name(id=name)], value=value)
                | ast.AnnAssign(target=ast.Name(id=name), value=value)
            ) if name in names:
                if not isinstance(value, ast.Constant):
                    raise _refuse(f"{name} is not a plain value", line=node.lineno)
                yield name, value.value


def _parse_count(name: str, value: object, low: int, high: int) -> int:
    if type(value) is not int or not low <= value <= high:
        raise _refuse(f"{name} is not an integer in its range", low=low, high=high)
    return value


def _parse_range(name: str, constants: Mapping[str, object], high: float) -> float | None:
    """Return a positive number, or None if the file has none of this name."""
    if name not in constants:
        return None
    value = constants[name]
    if not isinstance(value, int | float) or isinstance(value, bool) or not 0 < value <= high:
        raise _refuse(f"{name} is not a number in its range", high=high)
    return float(value)


def _refuse(message: str, **details: object) -> Invalid:
    return Invalid(Reason.BAD_EVALUATOR, message, **details)
