"""Scoring jobs and answers, as bytes between the evaluator service and its jailed worker. Little-endian.

job      1 u8 | lengths of architecture, evaluator, parameters, data set, base, u32 each | rounds u16 | seed 32 B |
         its share of the rounds, and of how many, u16 each | the files
engine   3 u8 | length u32 | an architecture                            which engine it names
answer   1 u8 | quantum, largest loss, largest difference, u64 each | is jackknife u8 | rounds u16 |
         a score for each, i64 | losses, n × i64                        a model's run; n may be 0
         0 u8 | reason code, ASCII                                       a model without a score
         2 u8 | samples u32 | loss range f64, 0 for none | has data u8 | calls u32, 0 for none declared |
         difference range f64, 0 for none | imports scipy u8             the evaluator is Python: run it, and call
         3 u8 | engine, ASCII
call     2 u8 | length u32 | what an evaluator asks the model            see `owner_code.messages`
greeting {"engine": "what computes"}  or  {"message": "the cause"}
"""

import struct
from collections.abc import Callable
from dataclasses import dataclass

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import MAX_LOSSES, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.evaluators.python_evaluator import PythonEvaluator
from zarathustra.formats.strict_json import parse_object
from zarathustra.sandbox.frames import MAX_GREETING_BYTES
from zarathustra.scoring.shares import WHOLE, Share

JOB, CALL, ARCHITECTURE = 1, 2, 3
JOB_HEADER = struct.Struct("<BIIIIIH32sHH")
PART_HEADER = struct.Struct("<BI")
RUN_HEADER = struct.Struct("<BQQQ?H")
INTEGER = np.dtype("<i8")
RUN, REFUSAL, PYTHON, ENGINE = 1, 0, 2, 3
PYTHON_ANSWER = struct.Struct("<BId?Id?")
MAX_ENGINE_ANSWER_BYTES = 64
MAX_ENGINE_LENGTH = 200  # the report has 4 KiB for it and the rounds

# The reasons that a worker may give for a model without a score. TIMEOUT is missing: only the parent measures time.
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
    base: bytes = b""  # the frozen tensors, if the architecture names a base
    share: Share = WHOLE  # of the rounds


def _encode_job(job: ScoringJob) -> tuple[bytes, ...]:
    files = job.architecture, job.evaluator, job.parameters, job.data, job.base
    return JOB_HEADER.pack(JOB, *map(len, files), job.rounds, job.seed, *job.share), *files


@dataclass(frozen=True)
class Call:
    """What an evaluator asks the model that the last job named."""

    message: bytes


@dataclass(frozen=True)
class EngineQuestion:
    """Which engine does this architecture name?"""

    architecture: bytes


Question = ScoringJob | Call | EngineQuestion


def encode_question(question: Question) -> tuple[bytes, ...]:
    """Encode a question to the worker in parts, so that files are not copied."""
    match question:
        case Call(message):
            return PART_HEADER.pack(CALL, len(message)), message
        case EngineQuestion(architecture):
            return PART_HEADER.pack(ARCHITECTURE, len(architecture)), architecture
    return _encode_job(question)


def read_question(read: Callable[[int], bytes]) -> Question:
    """Read the next question. `read` must return exactly the number of bytes that it is asked for."""
    kind = read(1)
    if kind[0] != JOB:
        _, length = PART_HEADER.unpack(kind + read(PART_HEADER.size - 1))
        return Call(read(length)) if kind[0] == CALL else EngineQuestion(read(length))
    _, *lengths, rounds, seed, number, count = JOB_HEADER.unpack(kind + read(JOB_HEADER.size - 1))
    architecture, evaluator, parameters, data, base = (read(length) for length in lengths)
    return ScoringJob(architecture, evaluator, parameters, rounds, Seed(seed), data, base, Share(number, count))


def encode_run(run: ModelRun) -> bytes:
    """Encode a model's run as the worker's answer."""
    losses = b"" if run.losses is None else run.losses.astype(INTEGER).tobytes()
    limits = run.quantum, run.largest_loss, run.largest_difference
    header = RUN_HEADER.pack(RUN, *limits, run.is_jackknife, len(run.scores))
    return header + np.array(run.scores, INTEGER).tobytes() + losses


def encode_refusal(reason: Reason) -> bytes:
    """Encode as the worker's answer why a model has no score."""
    return bytes([REFUSAL]) + reason.code.encode()


def encode_declared(declared: PythonEvaluator) -> bytes:
    """Encode as the worker's answer that the parent must run the evaluator."""
    beside = declared.has_data, declared.calls, declared.difference_range, declared.has_solvers
    return PYTHON_ANSWER.pack(PYTHON, declared.samples, declared.loss_range or 0.0, *beside)


def encode_engine(engine: str) -> bytes:
    """Encode as the worker's answer which engine an architecture names."""
    return bytes([ENGINE]) + engine.encode()


def parse_engine_answer(body: bytes) -> str | None:
    """Return the engine that an architecture names, or None if it names none that is known."""
    return body[1:].decode() if body[:1] == bytes([ENGINE]) else None


def parse_declared(body: bytes) -> PythonEvaluator | None:
    """Return what a Python evaluator declares, or None if the answer is a run or a refusal."""
    if len(body) != PYTHON_ANSWER.size or body[0] != PYTHON:
        return None
    _, samples, loss_range, *beside = PYTHON_ANSWER.unpack(body)
    return PythonEvaluator(samples, loss_range or None, *beside)


def max_answer_bytes(rounds: int) -> int:
    """Return the length of the longest answer to a job."""
    return RUN_HEADER.size + INTEGER.itemsize * (rounds + MAX_LOSSES)


def parse_run(body: bytes) -> ModelRun:
    """Parse an answer. Raises Invalid with the worker's reason, or CRASH if the answer is malformed."""
    if body[:1] == bytes([REFUSAL]):
        raise Invalid(_parse_reason(body[1:]), "score model")
    integers, rest = divmod(len(body) - RUN_HEADER.size, INTEGER.itemsize)
    if body[:1] != bytes([RUN]) or integers < 0 or rest:
        raise Invalid(Reason.CRASH, "the worker's answer is malformed")

    _, quantum, *fields, rounds = RUN_HEADER.unpack_from(body)
    values = np.frombuffer(body, INTEGER, offset=RUN_HEADER.size)
    scores, losses = tuple(Micro(score) for score in values[:rounds].tolist()), values[rounds:]
    if integers < rounds or losses.size % max(rounds, 1):
        raise Invalid(Reason.CRASH, "the worker's rounds differ in their number of losses")
    try:
        return ModelRun(scores, losses if losses.size else None, Micro(quantum), *fields)
    except Invalid as error:  # its reason would look like the worker's own reason
        raise Invalid(Reason.CRASH, "the worker's answer is out of range") from error


def parse_engine(body: bytes) -> str:
    """Parse the worker's greeting. Raises Retry(SANDBOX_UNAVAILABLE) if it is malformed or the worker refuses."""
    try:
        answer = parse_object(body, max_bytes=MAX_GREETING_BYTES)
    except Invalid as error:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "parse the worker's greeting") from error
    match answer:
        case {"engine": str(engine)} if len(engine) <= MAX_ENGINE_LENGTH:
            return engine
        case {"message": str(message)}:
            raise Retry(Reason.SANDBOX_UNAVAILABLE, message[:200])
    raise Retry(Reason.SANDBOX_UNAVAILABLE, "the worker's greeting is malformed")


def _parse_reason(code: bytes) -> Reason:
    named = {reason.code.encode(): reason for reason in WORKER_REASONS}
    if code not in named:
        raise Invalid(Reason.CRASH, "the worker gives no reason that it may give")
    return named[code]
