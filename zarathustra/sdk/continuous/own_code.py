"""Runs the owner's own files on the owner's machine, in plain torch and without a sandbox."""

import ast
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from math import prod
from pathlib import Path
from types import ModuleType
from typing import Any, Final
from zlib import crc32

import numpy as np
import torch
from torch.utils._pytree import tree_map_only

from zarathustra.converters.modules.state import get_float_type
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_array
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.messages import RoundJob

# Hands over the generator of a round, while all other sources of randomness are seeded as on an operator.
SEEDED_CALL: Final = b"def evaluate(callback, rng):\n    return callback(rng)"
EXAMPLE_ROWS: Final = 4


@dataclass(frozen=True)
class OwnFile:
    """A Python file of the owner's. Its exceptions become Invalid, with the line that raised them."""

    path: Path
    source: str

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
        job = RoundJob(key, 1, None, SEEDED_CALL)
        with self.explaining_errors():
            return program.call_evaluator(job, lambda rng: work(self.execute(), rng))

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


class TorchModel:
    """A copy of the owner's module in evaluation mode, which takes and returns NumPy arrays as an evaluator's model."""

    def __init__(self, module: torch.nn.Module, example: object) -> None:
        self.module = copy_module(module).cpu().eval()
        self.example = tuple(map(to_array, example if isinstance(example, tuple | list) else (example,)))
        floats = np.float64 if get_float_type(module) == torch.float64 else np.float32
        self._dtypes = [{"b": np.bool_, "i": np.int64, "u": np.int64}.get(x.dtype.kind, floats) for x in self.example]

    def __call__(self, *inputs: Any) -> Any:
        if len(inputs) != len(self.example):
            raise TypeError(f"the model got {len(inputs)} inputs, but the example has {len(self.example)}")
        arrays = (np.array(one, dtype, order="C") for one, dtype in zip(inputs, self._dtypes, strict=True))
        with torch.set_grad_enabled(True):  # `forward` may differentiate, as a Hamiltonian network does
            outputs = self.module(*map(torch.from_numpy, arrays))
        return tree_map_only(torch.Tensor, lambda y: to_array(y.double() if y.is_floating_point() else y), outputs)

    def get_batch_shape(self, inputs: Sequence[Any]) -> tuple[int, ...]:
        """Return the axes that count a call's samples. Raises ValueError if a sample differs from the example's."""
        batch = np.shape(inputs[0])[: np.ndim(inputs[0]) - self.example[0].ndim + 1]
        for given, example in zip(inputs, self.example, strict=False):
            if np.shape(given) != batch + example.shape[1:]:
                raise ValueError(
                    f"the model got an input of shape {np.shape(given)}, but the example has {example.shape}. They may "
                    "differ only in the number of samples, which comes first and is the same for all inputs"
                )
        return batch


@dataclass(frozen=True)
class TrialRound:
    """One run of the owner's `evaluate` in torch: its result, and the batch shape of each call to the model."""

    values: Array  # one number, or one for each sample
    batches: Sequence[tuple[int, ...]]
    seconds: float
    checksum: int  # of all inputs

    @property
    def rows(self) -> list[int]:
        return list(map(prod, self.batches))


def run_round(evaluator: OwnFile, model: TorchModel, key: bytes) -> TrialRound:
    """Run the owner's `evaluate` on the test data that operators generate from this key."""
    batches, checksums, started = [], list[int](), time.thread_time()

    def record(*inputs: Any) -> Any:
        batches.append(model.get_batch_shape(inputs))
        checksums.extend(crc32(np.asarray(one).tobytes()) for one in inputs)
        return model(*inputs)

    values = evaluator.run_seeded(key, lambda names, rng: _parse_result(names["evaluate"](record, rng)))
    if not batches:
        raise Invalid(Reason.BAD_EVALUATOR, "evaluate never calls the model")
    return TrialRound(values, batches, time.thread_time() - started, sum(checksums))


def _parse_result(result: object) -> Array:
    if isinstance(result, tuple) or (values := np.asarray(result)).dtype.kind not in "fiub" or not values.size:
        found = f"{result.size} values of {result.dtype}" if isinstance(result, np.ndarray) else type(result).__name__
        raise Invalid(Reason.BAD_SCORE, f"evaluate must return one real loss per sample, or one number; found {found}")
    if not np.isfinite(values).all():
        why = "evaluate returned NaN or infinity for your module. If a simulation can diverge, limit its loss"
        raise Invalid(Reason.BAD_SCORE, why)
    values = values.astype(np.float64)
    return values.reshape(len(values), -1).mean(axis=1) if values.size > 1 else values.reshape(())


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


def find_example(evaluator: OwnFile, module: torch.nn.Module) -> tuple[Array, ...]:
    """Return a batch that the module accepts, made from the first inputs that the evaluator has for it."""
    if evaluator.find_function("evaluate"):
        inputs = _capture_first_call(evaluator)
    else:
        inputs = generate_arrays(evaluator, EXAMPLE_ROWS)[:-1]
    floats = [one.astype(np.float32) for one in inputs]
    batches = [tuple(np.atleast_1d(one)[:EXAMPLE_ROWS] for one in arrays) for arrays in (inputs, floats)]
    single_samples = [tuple(one[np.newaxis] for one in arrays) for arrays in (inputs, floats)]
    errors = []
    for example in (*batches, *single_samples):
        try:
            TorchModel(module, example)(*(np.concatenate([one, one, one]) for one in example))
        except Exception as error:  # noqa: BLE001  (the owner's code may raise anything)
            errors.append(error)
        else:
            return example
    shapes = ", ".join(str(one.shape) for one in inputs)
    raise Invalid(Reason.BAD_SHAPE, f"the module fails on the evaluator's inputs of shape {shapes}: {errors[0]}")


def _capture_first_call(evaluator: OwnFile) -> list[Array]:
    def stop(*inputs: Any) -> None:
        raise program.ModelRefusedError(*inputs)

    try:
        evaluator.run_seeded(bytes(16), lambda names, rng: names["evaluate"](stop, rng))
    except program.ModelRefusedError as call:
        return list(map(np.asarray, call.args))
    raise Invalid(Reason.BAD_EVALUATOR, "evaluate never calls the model")
