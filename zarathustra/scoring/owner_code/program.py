"""Runs the project owner's `evaluate(model, rng)` for one round inside the sandbox, and reports the result.

The owner's code has full control of this process. The process serves only one round, and its parent treats every
response as untrusted. Error messages raised here end up in evaluation reports.
"""

from collections.abc import Callable
from fractions import Fraction
from functools import cache, partial
from types import CodeType
from typing import Any

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.exact.elementwise import snap
from zarathustra.formats.evaluators.data_set import read_arrays, sample_row_indices
from zarathustra.formats.evaluators.random_stream import RandomStream
from zarathustra.sandbox.frames import read_answer, write_answer
from zarathustra.scoring.metrics import Round, score_losses, to_micro
from zarathustra.scoring.owner_code.arrays import Array, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import Kind, RoundJob, encode_result, parse_round_job

FILE_NAME = "evaluator.py"

Model = Callable[..., Array | tuple[Array, ...]]


class ModelRefusedError(BaseException):
    """A model call failed. Derives from BaseException so that the owner's code does not catch it by accident."""


def serve(descriptor: int) -> None:
    """Run the job that arrives on `descriptor`, and respond with its result or the reason why it failed."""
    rehearse()
    job = parse_round_job(read_answer(descriptor))
    try:
        model = partial(call_model, descriptor, False)
        if job.deal is not None:
            official = run(job, lambda *inputs: model(*map(round_values, inputs)))
            body = encode_result(official, official.score)
        else:
            official = run(job, model)
            body = encode_result(official, run_noisy(job, partial(call_model, descriptor, True)))
    except BaseException as error:  # noqa: BLE001  (the owner's code may raise anything)
        body = encode_failure(error)
    write_answer(descriptor, body)


def rehearse() -> None:
    """Warm up by running a tiny evaluator, so that the memory pages the real job needs are already faulted in."""
    source = b"def evaluate(model, rng): return rng.random() + model(rng.standard_normal(3)).sum()"
    run(RoundJob(bytes(16), samples=1, loss_range=None, source=source), np.exp)


def run(job: RoundJob, model: Model) -> Round:
    """Run the owner's evaluator with a random generator seeded only by the job's key. Its exceptions propagate."""
    np.random.seed(np.frombuffer(job.key, "<u4"))  # NumPy's global generator was seeded by the OS at import
    names: dict[str, Any] = {"__name__": "evaluator"}
    exec(compile_source(job.source), names)  # noqa: S102  (this process is jailed for it)
    if "GRID" in names:
        model = round_inputs_and_outputs(model, names["GRID"])
    data = [Data(job)] if job.data else []
    return measure(names["evaluate"](model, np.random.Generator(build_philox(job.key)), *data), job)


def round_inputs_and_outputs(model: Model, grid: float) -> Model:
    """Wrap a model to round its inputs and outputs to `grid`, so small differences between machines rarely grow."""

    def call(*inputs: Any) -> Array | tuple[Array, ...]:
        outputs = model(*(snap(one, grid) if np.asarray(one).dtype.kind == "f" else one for one in inputs))
        return tuple(snap(one, grid) for one in outputs) if isinstance(outputs, tuple) else snap(outputs, grid)

    return call


class Data(dict[str, Array]):
    """The `data` argument of a Python evaluator: the data set's arrays by name."""

    def __init__(self, job: RoundJob) -> None:
        super().__init__(read_arrays(job.data))
        self._job = job

    @property
    def rows(self) -> Array:
        """The indices of this round's SAMPLES rows. No other round of the task uses any of them.

        Raises ValueError if the data set has too few rows for all rounds, or if the model's engine is not exact.
        """
        deal, samples = self._job.deal, self._job.samples
        if deal is None:
            raise ValueError('data.rows needs an architecture with "engine": "exact"')
        count = min(len(values) for values in self.values())
        if deal.rounds * samples > count:
            raise ValueError(f"{deal.rounds} rounds of {samples} samples need more than the {count} rows there are")
        rows: Array = sample_row_indices(RandomStream(build_philox(deal.key)), count, (deal.rounds, samples))[
            deal.number
        ]
        return rows


@cache
def compile_source(source: bytes) -> CodeType:
    """Compile the evaluator's source. Cached, because the stability check runs it a second time."""
    return compile(source.decode(), FILE_NAME, "exec")


def round_values(values: object) -> object:
    """Round model inputs to float32, so that last-bit differences in the owner's code do not affect the score."""
    array = np.asarray(values)
    if array.dtype.kind != "f":
        return array
    with np.errstate(over="ignore"):  # the model's output is then infinite and gets rejected
        return array.astype(np.float32)


def run_noisy(job: RoundJob, model: Model) -> Micro:
    """Run the evaluator on the noisy model for the stability check. Raises Invalid(UNSTABLE) if that fails."""
    try:
        return run(job, model).score
    except Exception as error:
        raise Invalid(Reason.UNSTABLE, "score under noise", cause=type(error).__name__) from error


def measure(result: object, job: RoundJob) -> Round:
    """Convert the return value of the owner's `evaluate` function into the result of a round.

    Raises Invalid(BAD_SCORE) unless the value is one finite score or, with LOSS_RANGE, one finite loss per sample.
    """
    values = np.asarray(result)
    if values.dtype.kind not in "fiu" or not np.isfinite(values).all():
        raise Invalid(Reason.BAD_SCORE, "evaluate must return finite numbers")
    if job.loss_range is None:
        if values.ndim:
            raise Invalid(Reason.BAD_SCORE, "evaluate returned an array, but the file declares no LOSS_RANGE")
        return Round(to_micro(Fraction(float(values))), None)
    if values.shape != (job.samples,):
        raise Invalid(Reason.BAD_SCORE, "evaluate must return one loss a sample", wanted=job.samples, got=values.shape)
    (scored,) = score_losses(values.astype(np.float64), job.loss_range)
    return scored


def build_philox(key: bytes) -> np.random.Philox:
    """Equivalent of `np.random.Philox(key=int.from_bytes(key, "big"))` that does not ask the OS for entropy."""
    philox = np.random.Philox(0)
    words = np.array([int.from_bytes(key[8:], "big"), int.from_bytes(key[:8], "big")], np.uint64)
    philox.state = {**philox.state, "state": {"counter": np.zeros(4, np.uint64), "key": words}}
    return philox


def call_model(descriptor: int, is_noisy: bool, *inputs: object) -> Array | tuple[Array, ...]:
    """Call the model in the worker with one batch per input. Returns float64 of shape samples × output shape.

    If there are several outputs, returns a tuple in the architecture's order.
    """
    arrays = [_to_array(values) for values in inputs]
    write_answer(descriptor, encode_arrays(bytes([Kind.CALL, is_noisy]), arrays))
    answer = read_answer(descriptor)
    if answer[0] != Kind.OUTPUT:
        raise ModelRefusedError(Reason.from_code(answer[1:].decode()).short)
    outputs = parse_arrays(answer, 1)
    return outputs[0] if len(outputs) == 1 else tuple(outputs)


def encode_failure(error: BaseException) -> bytes:
    """Encode an exception as a FAILURE message with its reason code, evaluator line number and text."""
    reason, text = Reason.EVALUATOR_ERROR, f"{type(error).__name__}: {error}"
    if isinstance(error, Invalid):
        reason, text = error.reason, error.message
    elif isinstance(error, MemoryError):
        reason = Reason.MEMORY
    return bytes([Kind.FAILURE]) + f"{reason.code}\nline {find_line(error)}: {text}".encode("utf-8", "replace")


def find_line(error: BaseException) -> int:
    """Return the innermost line number of the evaluator's file in the traceback, or 0 if there is none."""
    line, traceback = 0, error.__traceback__
    while traceback is not None:
        if traceback.tb_frame.f_code.co_filename == FILE_NAME:
            line = traceback.tb_lineno
        traceback = traceback.tb_next
    return line


def _to_array(values: object) -> Array:
    array = np.asarray(values)
    if array.dtype.kind not in "fiu":
        raise TypeError(f"the model takes numbers, not {array.dtype}")
    return array.astype(np.float64 if array.dtype.kind == "f" else np.int64)
