"""Runs the owner's own files on the owner's machine, in plain torch and without a sandbox."""

import ast
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple
from zlib import crc32

import numpy as np

from zarathustra.authoring.continuous.repetition import repeat
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.torch_model import USE_CALL, Arguments, TorchModel, list_arrays
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.messages import RoundJob

# Hands over the generator of a round, while all other sources of randomness are seeded as on an operator.
SEEDED_CALL: Final = b"def evaluate(callback, rng):\n    return callback(rng)"
EXAMPLE_ROWS: Final = 13  # unlikely to equal the size of another axis


@dataclass(frozen=True)
class OwnFile:
    """A Python file of the owner's. Its exceptions become Invalid, with the line that raised them.

    A test that Zarathustra has written around the owner's code sizes its own rounds, and passes CALLS and SAMPLES as
    `settings`. The file's constants then mean nothing to operators, and its `evaluate` is not repeated.
    """

    path: Path
    source: str
    data: bytes = b""  # a data set, which `evaluate` and `generate` get as their third argument
    original_types: Mapping[str, str] = field(default_factory=dict)  # of the arrays that `data` stores in another type
    restored_types: Mapping[str, str] = field(default_factory=dict)  # those of them that the functions get back
    settings: Mapping[str, float] | None = None
    has_tokenizer: bool = False  # in `data`, for an `evaluator/13`

    @cached_property
    def tree(self) -> ast.Module:
        with self.explaining_errors():
            return ast.parse(self.source, str(self.path))

    def find_function(self, name: str) -> ast.FunctionDef | None:
        """Return the last top-level definition of a function."""
        functions = {node.name: node for node in self.tree.body if isinstance(node, ast.FunctionDef)}
        return functions.get(name)

    def execute(self) -> dict[str, Any]:
        """Run the file as a new module, and return its globals."""
        name = f"_own_{self.path.stem}"
        module = sys.modules[name] = ModuleType(name)  # dataclasses and pickle look their module up
        module.__file__ = str(self.path)
        with self.explaining_errors():
            exec(compile(self.tree, str(self.path), "exec"), vars(module))  # noqa: S102  (the user's own code)
        return vars(module)

    def run_seeded(self, key: bytes, work: Callable[[Mapping[str, Any], np.random.Generator], Any]) -> Any:
        """Run the file with the randomness of the round with this key, and return `work(its globals, rng)`."""
        job = RoundJob(key, 1, None, SEEDED_CALL, has_goal=True)  # other formats cannot import `random`
        with self.explaining_errors():
            return program.call_evaluator(job, lambda rng: work(self._bind_data(self.execute()), rng))

    def _bind_data(self, names: dict[str, Any]) -> dict[str, Any]:
        def bind(function: Callable[..., Any]) -> Callable[..., Any]:
            return lambda *args: function(*args, data)

        if not self.data:
            return names
        data = self._read_data()
        return names | {name: bind(names[name]) for name in ("evaluate", "generate") if name in names}

    def _read_data(self) -> dict[str, Array]:
        arrays = read_arrays(self.data)
        return arrays | {name: arrays[name].astype(dtype) for name, dtype in self.restored_types.items()}

    @contextmanager
    def explaining_errors(self) -> Iterator[None]:
        try:
            yield
        except Invalid:
            raise
        except Exception as error:  # the owner's code may raise anything
            lines = [one.lineno for one in traceback.extract_tb(error.__traceback__) if one.filename == str(self.path)]
            place = f"{self.path.name}, line {lines[-1]}" if lines else self.path.name
            raise Invalid(Reason.EVALUATOR_ERROR, f"{place}: {type(error).__name__}: {error}") from error


class Repetition(NamedTuple):
    """How often a round runs `evaluate`, and the number of calls to the model after which it stops early."""

    runs: int = 1
    max_calls: int = 0


@dataclass(frozen=True)
class TrialRound:
    """One run of the owner's `evaluate` in torch: its result, and the number of samples in each call to the model."""

    values: Array  # one number, or one for each sample
    rows: Sequence[int]
    seconds: float
    evaluate_seconds: float  # without running the file's top level
    step_seconds: float  # of the owner's own code between two calls, or 0 if there is one call
    checksum: int  # of all inputs
    needs_adapter: bool  # whether the operators' model could not take a call as it is
    extremes: tuple[float, float]  # of the result, before the mean of each sample is taken


def run_round(
    evaluator: OwnFile,
    signature: Signature,
    key: bytes,
    metric: str | None,
    edit_outputs: Callable[[Any], Any] = lambda outputs: outputs,
) -> TrialRound:
    """Run the owner's `evaluate` on the test data that operators generate from this key."""
    rows, checksum, needs_adapter, started = list[int](), 0, False, time.thread_time()
    between_calls, returned = 0.0, 0.0

    def record(*args: Any, **kwargs: Any) -> Any:
        nonlocal checksum, needs_adapter, between_calls, returned
        between_calls += time.thread_time() - returned if rows else 0.0
        call = signature.model.bind(args, kwargs)
        batches = signature.to_batches(call)
        rows.append(len(batches[0]))
        checksum += sum(crc32(one.tobytes()) for one in batches)
        needs_adapter |= list(map(np.shape, list_arrays(args).values())) != [one.shape for one in batches]
        outputs = edit_outputs(signature.model.run(call))
        returned = time.thread_time()
        return outputs

    def evaluate(names: Mapping[str, Any], rng: np.random.Generator) -> tuple[Array, float]:
        loaded = time.thread_time()
        return parse_result(names["evaluate"](record, rng), metric), time.thread_time() - loaded

    result, evaluate_seconds = evaluator.run_seeded(key, evaluate)
    if not rows:
        raise Invalid(Reason.BAD_EVALUATOR, "evaluate never calls the model")
    seconds, extremes = time.thread_time() - started, (float(result.min()), float(result.max()))
    values, step_seconds = average_samples(result), between_calls / max(1, len(rows) - 1)
    return TrialRound(values, rows, seconds, evaluate_seconds, step_seconds, checksum, needs_adapter, extremes)


def run_repeatedly(
    evaluator: OwnFile, model: TorchModel, key: bytes, metric: str | None, repetition: Repetition
) -> list[Array]:
    """Return the values of each run of `evaluate` in a round that repeats it."""

    def run(names: Mapping[str, Any], rng: np.random.Generator) -> Any:
        return repeat(lambda counted: parse_result(names["evaluate"](counted, rng), metric), model, *repetition)

    return list(map(average_samples, evaluator.run_seeded(key, run)))


def average_samples(result: Array) -> Array:
    return result.reshape(len(result), -1).mean(axis=1) if result.size > 1 else result.reshape(())


def parse_result(result: object, metric: str | None) -> Array:
    if isinstance(result, dict):
        if metric not in result:
            why = f"evaluate returns several metrics: choose one of {', '.join(map(str, result))} with `metric`"
            raise Invalid(Reason.BAD_SETTING, why)
        result = result[metric]
    if isinstance(result, tuple) or (values := np.asarray(result)).dtype.kind not in "fiub" or not values.size:
        found = f"{result.size} values of {result.dtype}" if isinstance(result, np.ndarray) else type(result).__name__
        raise Invalid(Reason.BAD_SCORE, f"evaluate must return one real loss per sample, or one number; found {found}")
    if not np.isfinite(values).all():
        why = "evaluate returned NaN or infinity for your module. If a simulation can diverge, limit its loss"
        raise Invalid(Reason.BAD_SCORE, why)
    return values.astype(np.float64)


def generate_arrays(evaluator: OwnFile, rows: int, key: bytes = bytes(16)) -> list[Array]:
    """Return the arrays of the owner's `generate(rng, rows)`, in order. Raises Invalid unless they form a data set."""
    arrays: list[Array] = evaluator.run_seeded(key, lambda names, rng: _flatten(names["generate"](rng, rows)))
    lengths = {len(one) if one.ndim else 0 for one in arrays}
    if len(lengths) != 1 or 0 in lengths or any(one.dtype.kind not in "fiub" for one in arrays):
        found = ", ".join(f"{one.dtype} {one.shape}" for one in arrays[:8])
        why = f"generate(rng, {rows}) must return real arrays with one row per sample; found {found}"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    return arrays


def _flatten(data: Any) -> list[Array]:
    parts = tuple(data.values()) if isinstance(data, dict) else data
    return [array for one in parts for array in _flatten(one)] if isinstance(parts, tuple) else [np.asarray(data)]


def observe_calls(evaluator: OwnFile, model: TorchModel) -> tuple[TorchModel, list[Arguments]]:
    """Return the evaluator's first call to the model and, if there is one, a later call with more arrays.

    Without an example, integers and booleans become floats if the module needs that. The returned model does so.
    """
    calls: list[Arguments] = []

    def record(*args: Any, **kwargs: Any) -> Any:
        nonlocal model
        call = model.bind(args, kwargs)
        if not calls and not model.example:
            model = choose_types(model, call)
        if not calls or len(list_arrays(call)) > len(list_arrays(calls[-1])):
            calls.append(deepcopy(call))
        return model.run(call)

    with _suggest_call(record), evaluator.explaining_errors():
        if evaluator.find_function("evaluate"):
            evaluator.run_seeded(bytes(16), lambda names, rng: names["evaluate"](record, rng))
        else:
            record(*generate_arrays(evaluator, EXAMPLE_ROWS)[:-1])
            calls.insert(0, model.bind(generate_arrays(evaluator, 2)[:-1], {}))  # a metric needs batches of any size
    if not calls:
        raise Invalid(Reason.BAD_EVALUATOR, "evaluate never calls the model")
    return model, calls


@contextmanager
def _suggest_call(model: Callable[..., Any]) -> Iterator[None]:
    """Mention `call=` if a call of `model` fails, or if the evaluator wants one of the module's other methods."""
    try:
        yield
    except Invalid as error:
        if (cause := error.__cause__) is not None and error.reason is Reason.EVALUATOR_ERROR:
            is_inside = any(frame.f_code is model.__code__ for frame, _ in traceback.walk_tb(cause.__traceback__))
            if is_inside or (isinstance(cause, AttributeError) and cause.obj is model):
                error.message = f"{error.message.rstrip('.')}. {USE_CALL}"
        raise


def choose_types(model: TorchModel, call: Arguments) -> TorchModel:
    arrays = map(np.asarray, list_arrays(call).values())
    choices = [(one, one.astype(float)) if one.dtype.kind in "iub" else (one,) for one in arrays]
    for example in product(*choices):
        with suppress(Exception):  # the owner's code may raise anything
            TorchModel(model.module, example).run(call)
            return TorchModel(model.module, example)
    return model
