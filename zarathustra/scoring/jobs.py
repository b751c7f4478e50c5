"""Binary protocol between the evaluator service and its sandboxed worker. All numbers are little-endian.

job      1 u8 | lengths of architecture, evaluator, weights, data set, base, u32 each | rounds u16 | seed 32 B |
         skips failed rounds u8 | the files                           score all rounds
load     4 u8 | the same                                              load the model; responds empty or an error
slice    5 u8 | first round, and the one after the last, u16 each     score some rounds of the loaded model
join     6 u8 | length u32 | all blocks' measurements                 finish scoring a hidden test set
engine   3 u8 | length u32 | an architecture                          look up the architecture's engine
round    with a Python evaluator's pipes attached                     see `owner_code.call_limits`
response 1 u8 | quantum, largest loss, largest difference, u64 each | is jackknife u8 | checksum u64 |
         rounds u16 | a score for each, i64 | losses, n × i64         a model's scores; n may be 0
         0 u8 | reason code, ASCII                                    error: the model cannot be scored
         2 u8 | samples u32 | loss range f64, 0 for none | has data u8 | calls u32, 0 for none declared |
         difference range f64, 0 for none | imports scipy u8 |
         is extended u8 | has a goal u8 | handles non-finite u8       the parent must run the Python evaluator
         3 u8 | engine, ASCII
         4 u8 | measurements, f64                                     a slice of a hidden test set
         5 u8 | rows u32 | columns u32 | rows × columns f64 | a response 1      scores with `ModelRun.rows`
greeting {"engine": "engine name", "float32": "name of the float32 engine"}  or  {"message": "the cause"}
"""

import struct
from collections.abc import Callable, Sequence
from dataclasses import astuple, dataclass, replace

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import FAILED_ROUND, MAX_LOSSES, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.work import MAX_ROUND_ELEMENTS
from zarathustra.sandbox.frames import MAX_GREETING_BYTES

JOB, ARCHITECTURE, LOAD, SLICE, JOIN = 1, 3, 4, 5, 6
JOB_HEADER = struct.Struct("<BIIIIIH32s?")
SLICE_HEADER = struct.Struct("<BHH")
PART_HEADER = struct.Struct("<BI")
RUN_HEADER = struct.Struct("<BQQQ?QH")
INTEGER = np.dtype("<i8")
FLOAT = np.dtype("<f8")
ROWS_HEADER = struct.Struct("<BII")
RUN, REFUSAL, PYTHON, ENGINE, MEASURED, ROWS = 1, 0, 2, 3, 4, 5
PYTHON_ANSWER = struct.Struct("<BId?Id????")
MAX_ENGINE_ANSWER_BYTES = 64
MAX_ENGINE_LENGTH = 200  # shares the report's 4 KiB with the round scores

# The reasons that a worker may give for failing to score a model. Only the parent can report TIMEOUT.
WORKER_REASONS = frozenset(
    {
        Reason.OVERSIZE, Reason.BAD_JSON, Reason.BAD_FORMAT, Reason.UNKNOWN_OP, Reason.BAD_ARGUMENT, Reason.BAD_GRAPH,
        Reason.BAD_SHAPE, Reason.TOO_EXPENSIVE, Reason.BAD_HEADER, Reason.NOT_FINITE, Reason.OUT_OF_RANGE,
        Reason.BAD_EVALUATOR, Reason.BAD_DATA, Reason.BAD_SCORE, Reason.UNSTABLE, Reason.MEMORY, Reason.CRASH,
        Reason.NO_GPU,
    }
)  # fmt: skip


@dataclass(frozen=True)
class ScoringJob:
    """One scoring job: a model, and the data to score it on."""

    architecture: bytes
    evaluator: bytes
    parameters: bytes
    rounds: int
    seed: Seed
    data: bytes = b""  # the data set, if the evaluator names one
    base: bytes = b""  # the frozen weights, if the architecture names a base model
    skips_failed_rounds: bool = False  # a round that fails on the model's outputs scores FAILED_ROUND, unless all do


@dataclass(frozen=True)
class Load:
    """A request that the worker load a job's model, so that later requests can score a few rounds at a time."""

    job: ScoringJob


@dataclass(frozen=True)
class Join:
    """A request that the worker combine partial results on a hidden test set into the loaded model's scores."""

    measured: bytes


@dataclass(frozen=True)
class EngineRequest:
    """A request to parse an architecture and return the name of its engine."""

    architecture: bytes


Question = ScoringJob | Load | range | Join | EngineRequest  # a range is a slice of the loaded model's rounds


def encode_worker_request(question: Question) -> tuple[bytes, ...]:
    """Encode a request to the worker as several byte strings, to avoid copying its files."""
    match question:
        case EngineRequest(architecture):
            return PART_HEADER.pack(ARCHITECTURE, len(architecture)), architecture
        case Join(measured):
            return PART_HEADER.pack(JOIN, len(measured)), measured
        case range():
            return (SLICE_HEADER.pack(SLICE, question.start, question.stop),)
        case Load(job):
            return _encode_job(LOAD, job)
    return _encode_job(JOB, question)


def _encode_job(kind: int, job: ScoringJob) -> tuple[bytes, ...]:
    files = job.architecture, job.evaluator, job.parameters, job.data, job.base
    return JOB_HEADER.pack(kind, *map(len, files), job.rounds, job.seed, job.skips_failed_rounds), *files


def read_request(read: Callable[[int], bytes], unload: Callable[[], None] = lambda: None) -> Question:
    """Read the next request in the worker. `read` must return exactly the requested number of bytes.

    Calls `unload` first unless the request concerns the loaded model, because two large models do not fit in a worker's
    memory.
    """
    (kind,) = first = read(1)
    if kind == SLICE:
        return range(*SLICE_HEADER.unpack(first + read(SLICE_HEADER.size - 1))[1:])
    if kind != JOIN:
        unload()
    if kind not in (JOB, LOAD):
        body = read(PART_HEADER.unpack(first + read(PART_HEADER.size - 1))[1])
        return Join(body) if kind == JOIN else EngineRequest(body)
    _, *lengths, rounds, seed, skips = JOB_HEADER.unpack(first + read(JOB_HEADER.size - 1))
    architecture, evaluator, parameters, data, base = (read(length) for length in lengths)
    job = ScoringJob(architecture, evaluator, parameters, rounds, Seed(seed), data, base, skips)
    return job if kind == JOB else Load(job)


def encode_run(run: ModelRun) -> bytes:
    """Encode a model's scores and losses as a worker response."""
    losses = b"" if run.losses is None else run.losses.astype(INTEGER).tobytes()
    limits = run.quantum, run.largest_loss, run.largest_difference
    header = RUN_HEADER.pack(RUN, *limits, run.is_jackknife, run.checksum, len(run.scores))
    rows = b"" if run.rows is None else ROWS_HEADER.pack(ROWS, *run.rows.shape) + run.rows.astype(FLOAT).tobytes()
    return rows + header + np.array(run.scores, INTEGER).tobytes() + losses


def encode_error_response(reason: Reason) -> bytes:
    """Encode a worker error response with the reason why a model cannot be scored."""
    return bytes([REFUSAL]) + reason.code.encode()


def encode_evaluator_settings(declared: PythonEvaluator) -> bytes:
    """Encode the worker response that tells the parent to run a Python evaluator with these settings."""
    samples, loss_range, *beside = astuple(declared)
    return PYTHON_ANSWER.pack(PYTHON, samples, loss_range or 0.0, *beside)


def encode_engine(engine: str) -> bytes:
    """Encode the worker's response to an engine lookup."""
    return bytes([ENGINE]) + engine.encode()


def parse_engine_response(body: bytes) -> str | None:
    """Parse the response to an engine lookup. Returns None if the worker rejected the architecture."""
    return body[1:].decode() if body[:1] == bytes([ENGINE]) else None


def parse_evaluator_settings(body: bytes) -> PythonEvaluator | None:
    """Parse a Python evaluator's settings from a worker response. Returns None for other kinds of response."""
    if len(body) != PYTHON_ANSWER.size or body[0] != PYTHON:
        return None
    _, samples, loss_range, *beside = PYTHON_ANSWER.unpack(body)
    return PythonEvaluator(samples, loss_range or None, *beside)


def max_response_bytes(rounds: int) -> int:
    """Return the maximum size of a worker's response to a scoring job."""
    return ROWS_HEADER.size + RUN_HEADER.size + INTEGER.itemsize * (rounds + MAX_LOSSES)


def max_slice_bytes(count: int, rounds: int) -> int:
    """Return the maximum size of a worker's response for `count` of a job's `rounds`.

    The limit allows for blocks of a hidden test set that differ in size.
    """
    return RUN_HEADER.size + INTEGER.itemsize * count * (1 + 2 * MAX_ROUND_ELEMENTS // rounds)


def raise_if_error_response(body: bytes) -> None:
    """Raise Invalid with the worker's reason code if `body` is an error response."""
    if body[:1] == bytes([REFUSAL]):
        raise Invalid(_parse_reason(body[1:]), "score model")


def parse_slices(bodies: Sequence[bytes], rounds: int, *, may_skip: bool = False) -> ModelRun:
    """Merge the workers' responses for consecutive ranges of rounds into one result for the model.

    Raises Invalid with a worker's reason, or Invalid(CRASH) if the responses are malformed or do not fit together.
    """
    runs = [parse_run(body, may_skip=may_skip) for body in bodies]
    scores = tuple(score for run in runs for score in run.scores)
    sizes = {0 if run.losses is None else run.losses.size // max(len(run.scores), 1) for run in runs}
    if len(scores) != rounds or len(sizes) != 1:
        raise Invalid(Reason.CRASH, "the workers' slices do not fit together")
    losses = [run.losses for run in runs if run.losses is not None]
    checksum = sum(run.checksum for run in runs) % 2**64
    return replace(runs[0], scores=scores, losses=np.concatenate(losses) if losses else None, checksum=checksum)


def parse_run(body: bytes, *, may_skip: bool = False) -> ModelRun:
    """Parse a worker's scoring response. Raises Invalid with the worker's reason, or CRASH if it is malformed."""
    raise_if_error_response(body)
    rows, body = _split_rows(body)
    integers, rest = divmod(len(body) - RUN_HEADER.size, INTEGER.itemsize)
    if body[:1] != bytes([RUN]) or integers < 0 or rest:
        raise Invalid(Reason.CRASH, "the worker's answer is malformed")

    _, quantum, *fields, rounds = RUN_HEADER.unpack_from(body)
    values = np.frombuffer(body, INTEGER, offset=RUN_HEADER.size)
    scores, losses = tuple(Micro(score) for score in values[:rounds].tolist()), values[rounds:]
    if integers < rounds or losses.size % max(rounds, 1):
        raise Invalid(Reason.CRASH, "the worker's rounds differ in their number of losses")
    if FAILED_ROUND in scores and not may_skip:
        raise Invalid(Reason.CRASH, "the worker skipped a round")
    try:
        return replace(ModelRun(scores, losses if losses.size else None, Micro(quantum), *fields), rows=rows)
    except Invalid as error:  # its reason code would be mistaken for the worker's
        raise Invalid(Reason.CRASH, "the worker's answer is out of range") from error


def _split_rows(body: bytes) -> tuple[NDArray[np.float64] | None, bytes]:
    """Return the hidden rows' outputs, if a response starts with them, and the rest. Raises Invalid(CRASH)."""
    if body[:1] != bytes([ROWS]) or len(body) < ROWS_HEADER.size:
        return None, body
    _, count, width = ROWS_HEADER.unpack_from(body)
    end = ROWS_HEADER.size + FLOAT.itemsize * count * width
    if end > len(body):
        raise Invalid(Reason.CRASH, "the worker's rows are incomplete")
    return np.frombuffer(body, FLOAT, count * width, ROWS_HEADER.size).reshape(count, width), body[end:]


def parse_engine(body: bytes, *, is_float32: bool = False) -> str:
    """Return the engine name from the first message that a worker sends after it starts.

    Raises Retry(SANDBOX_UNAVAILABLE) if the message is malformed or reports an error.
    """
    try:
        answer = parse_object(body, max_bytes=MAX_GREETING_BYTES)
    except Invalid as error:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "cannot parse the worker's greeting") from error
    engine = answer.get("float32" if is_float32 else "engine")
    if isinstance(engine, str) and len(engine) <= MAX_ENGINE_LENGTH:
        return engine
    match answer:
        case {"message": str(message)}:
            raise Retry(Reason.SANDBOX_UNAVAILABLE, message[:200])
    raise Retry(Reason.SANDBOX_UNAVAILABLE, "the worker's greeting is malformed")


def _parse_reason(code: bytes) -> Reason:
    named = {reason.code.encode(): reason for reason in WORKER_REASONS}
    if code not in named:
        raise Invalid(Reason.CRASH, "the worker returned an unexpected reason code")
    return named[code]
