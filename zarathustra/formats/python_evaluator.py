"""Static validation of Python evaluators, the project owner's own scoring code. This module never runs the code.

    import numpy as np

    SAMPLES = 1024                                  optional: the maximum number of samples per round
    LOSS_RANGE = 4.0                                only if `evaluate` returns losses: they are clipped to this

    def evaluate(model, rng):
        x = rng.uniform(-2, 2, (SAMPLES, 1))
        return np.square(model(x) - x * x)[:, 0]

`CALLS = 1000` allows that many model calls per round, each with up to SAMPLES samples. This suits a simulator that
plays many episodes at once, where each episode is one sample. `DIFFERENCE_RANGE` is explained in `goals`. If `GRID` is
set, the model's inputs and outputs are rounded to multiples of it.

`DATA = "bafk…"` names a data set. The function is then `evaluate(model, rng, data)`, where `data` maps names to the
file's arrays. `versions` shows how a file declares `evaluator/3` to get a constant significance level.

With `architecture/4`, an evaluator is *extended*, so that code written for the owner's torch module runs unchanged. It
may import more (see `python_imports`), pass booleans and empty batches, and write to the model's outputs.

An `evaluator/7` is an extended evaluator that returns one score per round, and may import `random`. With
`HANDLES_NON_FINITE = True`, it receives the model's NaN and infinite outputs, which otherwise make the model invalid.

`evaluator/10` and `evaluator/12` have Python packages in the data file (see `packages`), and check imports as they run.
Its `evaluate` gets `data` only if that file has other arrays too.

An `evaluator/13` on an `architecture/6` also declares the most tokens in a round and in one text, which set its price.
SAMPLES is then the number of texts in a call, and CALLS the number of passes through the model. On a traced language
model, the same declaration makes operators run the graph with a key-value cache (see `cached_graph`).

The first character tells Python from JSON, because every JSON evaluator starts with a brace.
"""

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import LEVEL
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.formats import versions
from zarathustra.formats.architecture import CPU, EXACT, Architecture
from zarathustra.formats.engines import get_engine_or_cpu
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.evaluators.evaluator import DEFAULT_SAMPLES, MAX_SAMPLES, MIN_DEALT_SAMPLES, MIN_SAMPLES
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.formats.packages.contents import read_packages
from zarathustra.formats.python_imports import (
    ALLOWED_IMPORTS,
    EXACT_IMPORTS,
    EXTENDED_IMPORTS,
    GOAL_IMPORTS,
    is_scipy,
    iter_imports,
    remove_unreachable_blocks,
    validate_imports,
)
from zarathustra.formats.token_budget import (
    ROUND_TOKENS,
    TEXT_TOKENS,
    Budget,
    validate_graph_budget,
    validate_token_budget,
)
from zarathustra.formats.tokenizer_settings import read_tokenizer
from zarathustra.formats.work import Effort, validate_budget, validate_public_rows

SYNTAX = (3, 11)  # the oldest Python that operators use; newer syntax would only run on some of them
MAX_CALLS = 64  # model calls per run of a round if CALLS is not set; the cost estimate assumes this many
MOST_CALLS = 100_000  # the maximum value of CALLS
CONSTANTS = frozenset({"SAMPLES", "LOSS_RANGE", "DATA", "CALLS", "DIFFERENCE_RANGE", "GRID"})


@dataclass(frozen=True)
class PythonEvaluator:
    """The settings that a Python evaluator declares. `loss_range` is None if it returns one score per round.

    `has_data` is true if the file names a data set, and `has_solvers` if it imports SciPy. `calls` is 0 if CALLS is not
    set, and `difference_range` is 0 if there is no limit. `has_goal` is true for `evaluator/7` and `/10`.
    """

    samples: int
    loss_range: float | None
    has_data: bool = False
    calls: int = 0
    difference_range: float = 0.0
    has_solvers: bool = False
    is_extended: bool = False
    has_goal: bool = False
    handles_non_finite: bool = False

    @property
    def max_samples_per_round(self) -> int:
        """The maximum number of samples that the evaluator may pass to the model in one round, over all its calls."""
        return self.samples * max(1, self.calls)


def is_python(raw: bytes) -> bool:
    """Return whether an evaluator file is Python code rather than JSON."""
    return not raw.lstrip().startswith(b"{")


def prepare_python(architecture: AnyArchitecture, raw: bytes, raw_data: bytes, rounds: int) -> PythonEvaluator:
    """Parse a project owner's Python scoring code, check its compute cost, and validate its data set, if any.

    Raises Invalid with the reason for which operators would reject it.
    """
    evaluator = parse_project_evaluator(architecture, raw)
    if evaluator.has_goal:
        get_batching(rounds)
    if evaluator.has_data:
        validate_public_rows(architecture)
    budget = find_token_budget(raw, evaluator)
    if isinstance(architecture, Architecture) and architecture.language:
        if budget is None:
            raise _invalid(f"a Python evaluator of a pinned base needs {ROUND_TOKENS} and {TEXT_TOKENS}")
        validate_token_budget(architecture.language, budget, rounds)
    elif isinstance(architecture, Architecture) and budget:
        validate_graph_budget(architecture, budget, rounds, sent=len(raw_data))
    else:
        calls, times = (1, evaluator.calls) if evaluator.calls else (MAX_CALLS, 1)
        validate_budget(architecture, Effort(evaluator.samples, rounds, calls=calls, times=times, sent=len(raw_data)))
    if versions.has_tokenizer(raw):
        read_tokenizer(read_arrays(raw_data))
    if versions.has_packages(raw):
        read_packages(raw_data)
    elif evaluator.has_data:
        read_arrays(raw_data)
    return evaluator


def find_token_budget(raw: bytes, declared: PythonEvaluator) -> Budget | None:
    """Return a round's limits if the file calls a decoder, which only `evaluator/13` can. Raises Invalid."""
    if not versions.has_tokenizer(raw):
        return None
    if not (constants := dict(_iter_constants(_parse(raw), (ROUND_TOKENS, TEXT_TOKENS)))):
        return None
    tokens, length = (_parse_count(name, constants.get(name), 1, 2**31) for name in (ROUND_TOKENS, TEXT_TOKENS))
    return Budget(batch=declared.samples, passes=declared.calls or MAX_CALLS, tokens=tokens, length=length)


def parse_project_evaluator(architecture: AnyArchitecture, raw: bytes) -> PythonEvaluator:
    """Parse and check a Python evaluator by the rules of its project's architecture. Raises Invalid."""
    is_extended = isinstance(architecture, Architecture) and bool(architecture.weights or architecture.language)
    if isinstance(architecture, Architecture) and architecture.language and not versions.has_tokenizer(raw):
        raise _invalid(f"a Python evaluator of a pinned base needs {versions.EVALUATOR_13}")
    return parse_python_evaluator(raw, architecture.engine, is_extended=is_extended)


def parse_python_evaluator(raw: bytes, engine: str = CPU, *, is_extended: bool = False) -> PythonEvaluator:
    """Parse and check a Python evaluator for an architecture with this engine.

    Raises Invalid(OVERSIZE) or Invalid(BAD_EVALUATOR).
    """
    if len(raw) > MAX_EVALUATOR_BYTES:
        raise Invalid(Reason.OVERSIZE, "evaluator is too long", length=len(raw), limit=MAX_EVALUATOR_BYTES)
    if later := versions.find_later_format(raw):
        raise _invalid(f"{later} needs a newer release of Zarathustra")
    tree, is_bit_exact = _parse(raw), get_engine_or_cpu(engine).is_bit_exact
    imports = dict(iter_imports(remove_unreachable_blocks(tree) if is_extended else tree))
    _validate_level(raw, tree, is_declared=imports.pop(versions.__name__, None) is not None)
    has_goal, package_format = versions.has_goal(raw), versions.find_package_format(raw)
    if has_goal and not is_extended:
        raise _invalid(f"{versions.find_declared_format(raw)} needs architecture/4 or later")
    basic_imports = EXACT_IMPORTS if is_bit_exact else ALLOWED_IMPORTS
    extended_imports = GOAL_IMPORTS if has_goal else EXTENDED_IMPORTS
    if not package_format:
        validate_imports(imports, extended_imports if is_extended else basic_imports)
    constants = dict(_iter_constants(tree, list_extended_constants(raw) if is_extended else CONSTANTS))
    if has_goal and constants.keys() & {"LOSS_RANGE", "DIFFERENCE_RANGE"}:
        raise _invalid(f"{versions.EVALUATOR_7} has no LOSS_RANGE or DIFFERENCE_RANGE: clip the losses in evaluate")
    if constants.get("DATA") != find_named_cid(raw):
        raise _invalid('DATA is not a CID on a line of its own, such as DATA = "bafk…"')
    has_data = constants.get("DATA") is not None
    _validate_function(tree, has_data=has_data, package_format=package_format)
    if not is_bit_exact and constants.keys() & {"CALLS", "DIFFERENCE_RANGE", "GRID"}:
        raise _invalid(f"CALLS, DIFFERENCE_RANGE and GRID need the engine {EXACT}")
    low = MIN_DEALT_SAMPLES if (has_data or "CALLS" in constants) and is_bit_exact else MIN_SAMPLES
    loss_range = _parse_range("LOSS_RANGE", constants, MAX_LOSS)
    _parse_range("GRID", constants, 1.0)
    return PythonEvaluator(
        samples=_parse_count("SAMPLES", constants.get("SAMPLES", DEFAULT_SAMPLES), low, MAX_SAMPLES),
        loss_range=loss_range,
        has_data=has_data,
        calls=_parse_count("CALLS", constants["CALLS"], 1, MOST_CALLS) if "CALLS" in constants else 0,
        difference_range=_parse_range("DIFFERENCE_RANGE", constants, loss_range or 0.0) or 0.0,
        has_solvers=any(map(is_scipy, imports)),
        is_extended=is_extended,
        has_goal=has_goal,
        handles_non_finite=has_goal and declares_non_finite(tree),
    )


def list_extended_constants(raw: bytes) -> frozenset[str]:
    """Return the names that are settings in an extended evaluator. Scientific code often has its own GRID or DATA."""
    return CONSTANTS - ({"GRID"} if find_named_cid(raw) else {"GRID", "DATA"})


def declares_non_finite(tree: ast.Module) -> bool:
    """Return a file's HANDLES_NON_FINITE, which is False by default. Raises Invalid unless it is a literal boolean."""
    value = dict(_iter_constants(tree, {"HANDLES_NON_FINITE"})).get("HANDLES_NON_FINITE", False)
    if not isinstance(value, bool):
        raise _invalid("HANDLES_NON_FINITE must be True or False")
    return value


def _parse(raw: bytes) -> ast.Module:
    try:
        return ast.parse(raw.decode("utf-8"), feature_version=SYNTAX)
    except SyntaxError as error:
        raise _invalid("the evaluator is not Python 3.11", error=error.msg, line=error.lineno) from error
    except (ValueError, RecursionError, MemoryError) as error:  # not UTF-8, a null byte, or nested too deep
        raise _invalid("the evaluator cannot be parsed", error=type(error).__name__) from error


def _validate_level(raw: bytes, tree: ast.Module, *, is_declared: bool) -> None:
    """Raise Invalid if parsing a Python evaluator gives a different significance level than searching its text.

    Services find the `LEVEL` constant with a regular expression, so both methods must agree. Only files in the format
    `evaluator/3` are checked. Other evaluators may use the name `LEVEL` for anything.
    """
    level = versions.find_level(raw)
    goal_format = (versions.find_package_format(raw) or versions.EVALUATOR_7).upper().replace("/", "_")
    imports_goal = any(_imports_format(node, goal_format) for node in tree.body)
    if is_declared and level is None and not (imports_goal and versions.has_goal(raw)):
        declaration = versions.GOAL_DECLARATION if b"EVALUATOR_7" in raw else versions.DECLARATION
        raise _invalid(f"`{declaration}` must be on a line of its own, among the first imports")
    if level and imports_goal:  # on earlier releases, that import fails
        raise _invalid(f"the evaluator declares both {versions.EVALUATOR_3} and {versions.EVALUATOR_7}")
    if level and dict(_iter_constants(tree, {"LEVEL"})).get("LEVEL", float(LEVEL)) != float(level):
        raise _invalid("LEVEL must be set once, on a line of its own, such as LEVEL = 0.0001")


def _imports_format(node: ast.stmt, name: str) -> bool:
    if not isinstance(node, ast.ImportFrom) or node.module != versions.__name__:
        return False
    return any(alias.name == name for alias in node.names)


def _validate_function(tree: ast.Module, *, has_data: bool, package_format: str) -> None:
    if package_format and not has_data:
        raise _invalid(f"{package_format} needs DATA, which holds its packages")
    names = ("model", "rng", "data") if has_data else ("model", "rng")
    counts = (2, 3) if package_format else (len(names),)
    for node in tree.body:
        if isinstance(node, ast.FunctionDef) and node.name == "evaluate":
            if len(node.args.posonlyargs) + len(node.args.args) not in counts:
                raise _invalid(f"evaluate must take {', '.join(names)}", line=node.lineno)
            return
    raise _invalid(f"the evaluator defines no function evaluate({', '.join(names)})")


def _iter_constants(tree: ast.Module, names: Collection[str]) -> Iterator[tuple[str, object]]:
    for node in tree.body:
        match node:
            case (
                ast.Assign(targets=[ast.Name(id=name)], value=value)
                | ast.AnnAssign(target=ast.Name(id=name), value=value)
            ) if name in names:
                if not isinstance(value, ast.Constant):
                    raise _invalid(f"{name} is not a literal value", line=node.lineno)
                yield name, value.value


def _parse_count(name: str, value: object, low: int, high: int) -> int:
    if type(value) is not int or not low <= value <= high:
        raise _invalid(f"{name} is not an integer in its range", low=low, high=high)
    return value


def _parse_range(name: str, constants: Mapping[str, object], high: float) -> float | None:
    """Return the constant `name`, which must be positive and at most `high`, or None if it is not defined."""
    if name not in constants:
        return None
    value = constants[name]
    if not isinstance(value, int | float) or isinstance(value, bool) or not 0 < value <= high:
        raise _invalid(f"{name} is not a number in its range", high=high)
    return float(value)


def _invalid(message: str, **details: object) -> Invalid:
    return Invalid(Reason.BAD_EVALUATOR, message, **details)
