"""Runs the project owner's `evaluate(model, rng)` for one round inside the sandbox, and reports the result.

The owner's code has full control of this process. The process serves only one round, and its parent treats every
response as untrusted. Error messages raised here end up in evaluation reports.
"""

import sys
import threading
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from fractions import Fraction
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import Any

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.exact.elementwise import snap
from zarathustra.formats.evaluators.data_set import read_arrays, sample_row_indices
from zarathustra.formats.evaluators.random_stream import RandomStream
from zarathustra.formats.packages.contents import TENSOR
from zarathustra.formats.python_imports import GOAL_IMPORTS, is_scipy
from zarathustra.sandbox.frames import Pipes, Receiver, write_answer
from zarathustra.scoring.metrics import Round, score_losses, to_micro
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.bytecode import FILE_NAME, dump_code, load_code
from zarathustra.scoring.owner_code.messages import (
    COMPILED_PREFIX,
    Kind,
    Purpose,
    RoundJob,
    encode_result,
    parse_round_job,
)
from zarathustra.scoring.owner_code.model_calls import Exchange, call_model
from zarathustra.scoring.owner_code.randomness import (
    build_philox,
    restoring_randomness,
    seed_process,
    seed_python_generators,
)

MODULE_NAME = "evaluator"
LAZY_IMPORTS = frozenset({"encodings.ascii", "encodings.latin_1", "encodings.unicode_escape", "numpy.ctypeslib"})
_GLOBAL_STATE = threading.RLock()  # all threads share the generators and modules that a round replaces

Model = Callable[..., Array | tuple[Array, ...]]
RunJob = Callable[[RoundJob, Exchange], bytes]


def run_job(job: RoundJob, exchange: Exchange, names: Mapping[str, object] | None = None) -> bytes:
    """Run a job, and return the message with its result. The evaluator's file starts with the global `names`."""
    official = measure(_execute(job, partial(call_model, exchange, job, False), names), job)
    noisy = official.score if job.deal else run_noisy(job, partial(call_model, exchange, job, True))
    return encode_result(official, noisy)


def serve(descriptor: int, *pipe_descriptors: int, run: RunJob = run_job) -> None:
    """Run the job that arrives on `descriptor`, and respond with its result or the reason why it failed."""
    receiver = Receiver(descriptor)
    job = parse_round_job(receiver.read_answer())
    if job.purpose is Purpose.COMPILE_SOURCE:
        run = _compile_evaluator
    if job.uses_pipes:
        with Pipes(*pipe_descriptors) as pipes:  # closing them tells the worker that the round is over
            response = respond(job, partial(_exchange, pipes.send, pipes.receive), run)
    else:
        response = respond(job, partial(_exchange, partial(write_answer, descriptor), receiver.read_answer), run)
    write_answer(descriptor, response)


def respond(job: RoundJob, exchange: Exchange, run: RunJob = run_job) -> bytes:
    """Run a job, and return the message with its result or failure. `exchange` delivers its calls to the model."""
    try:
        return run(job, exchange)
    except BaseException as error:  # noqa: BLE001  (the owner's code may raise anything)
        return encode_failure(error)


def send_compiled(compiled: bytes, exchange: Exchange) -> bytes:
    """Send compiled code to the parent as a job's only model call, and return the message that ends the job."""
    exchange(COMPILED_PREFIX + compiled)
    return encode_result(Round(Micro(0), None), Micro(0))


def _compile_evaluator(job: RoundJob, exchange: Exchange) -> bytes:
    return send_compiled(dump_code(job.source), exchange)


def _exchange(send: Callable[[bytes], None], receive: Callable[[], bytes], call: bytes) -> bytes:
    send(call)
    return receive()


def warm_up() -> None:
    """Import all that an evaluator may use except SciPy, because a sandboxed child cannot open files."""
    for name in sorted(GOAL_IMPORTS | LAZY_IMPORTS):
        if not is_scipy(name):
            import_module(name)
    square = np.eye(2)
    np.linalg.inv(square @ square)
    rehearse()


def rehearse() -> None:
    """Warm up by running a tiny evaluator, so that no child has to initialize what every job needs."""
    source = b"def evaluate(model, rng): return rng.random() + model(rng.standard_normal(3)).sum()"
    run(RoundJob(bytes(16), samples=1, loss_range=None, source=source), np.exp)


def run(job: RoundJob, model: Model) -> Round:
    """Score one round in this process, without a sandbox. The evaluator's exceptions propagate."""
    return measure(call_evaluator(job, model), job)


def call_evaluator(job: RoundJob, model: Model) -> object:
    """Return the raw result of the owner's `evaluate`, and restore this process's random generators and modules."""
    with restoring_process():
        return _execute(job, model)


@contextmanager
def restoring_process() -> Iterator[None]:
    """Undo the changes that a round makes to this process's random generators, warnings and modules."""
    with _GLOBAL_STATE, restoring_randomness(), np.errstate(), warnings.catch_warnings():
        shadowed = sys.modules.get(MODULE_NAME)
        try:
            yield
        finally:
            sys.modules.pop(MODULE_NAME, None)
            if shadowed is not None:
                sys.modules[MODULE_NAME] = shadowed


def _execute(job: RoundJob, model: Model, given: Mapping[str, object] | None = None) -> object:
    """Import the owner's file and call its `evaluate`, with randomness that depends only on the job's key."""
    seed_process(job.key)
    if job.has_goal:  # other formats must behave as they do on earlier releases
        seed_python_generators(job.key)
    module = sys.modules[MODULE_NAME] = ModuleType(MODULE_NAME)  # a dataclass looks up its module
    names = vars(module)
    names.update(given or {})
    exec(load_code(job.source, job.source_bytecode), names)  # noqa: S102  (operators run this in the sandbox)
    if "GRID" in names and not job.is_extended:
        model = round_inputs_and_outputs(model, names["GRID"])
    return names["evaluate"](model, np.random.Generator(build_philox(job.key)), *_list_data_arguments(job))


def _list_data_arguments(job: RoundJob) -> list["Data"]:
    if not job.data:
        return []
    data = Data(job)
    if not job.has_packages:
        return [data]
    del data[TENSOR]
    return [data] if data else []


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
