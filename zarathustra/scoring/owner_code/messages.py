"""Binary protocol between a Python evaluator's sandboxed process (the child), its parent and the model's worker.

    parent → child   job: random generator key 16 B | samples u32 | loss range f64, 0 for none |
                          row assignment key 16 B | round u16 | rounds u16, 0 for no assignment | is extended u8 |
                          has a goal u8 | calls over pipes u8 | purpose u8 | the next three parts' lengths,
                          3 × u32 | the evaluator's file | its bytecode | its packages' bytecode |
                          its data set, if it has one
    child → worker   CALL     noise u8 | arrays       noise is 1 for the stability check
    worker → child   OUTPUT   arrays
                     REFUSAL  reason code, ASCII      the model produced no output
    child → parent   RESULT   score i64 | score under noise i64 | losses, n × i64
                     FAILURE  reason code, ASCII | line feed | error text for the owner, UTF-8

Numbers are little-endian. Each message is the body of a frame (`sandbox.frames`) and starts with its kind as a u8.
Calls and outputs use the `arrays` encoding. They travel over the round's own pipes if a sandboxed worker runs the
model, and otherwise through the parent's socket.
"""

import struct
from dataclasses import dataclass
from enum import IntEnum
from itertools import accumulate, pairwise

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.python_evaluator import MAX_CALLS
from zarathustra.formats.versions import find_package_format, has_packages
from zarathustra.scoring.jobs import INTEGER
from zarathustra.scoring.metrics import Round

JOB_HEADER = struct.Struct("<16sId16sHH???BIII")
JOB_PARTS = 3  # whose lengths end the header
MAX_MESSAGE_BYTES = 64 * 1024 * 1024  # a quarter of the child's memory
WITH_PACKAGES = "WITH_PACKAGES"  # the environment variable that names a zygote's format with packages
CPU_SECONDS = 5  # the child's limit, which does not include the model's time


class Kind(IntEnum):
    """Message type in the Python evaluator protocol, stored in a message's first byte."""

    REFUSAL = 0  # as `jobs.REFUSAL`
    CALL = 1
    OUTPUT = 2
    RESULT = 3
    FAILURE = 4


CALL_PREFIX, OUTPUT_PREFIX = bytes([Kind.CALL]), bytes([Kind.OUTPUT])
COMPILED_PREFIX = CALL_PREFIX + b"\0"  # before the code of an evaluator, or of its packages
OTHER_TOKENS = b"other tokens"  # replaces the packages' code if this machine does not reproduce the project's tokenizer


class Purpose(IntEnum):
    """The kind of a child's job. A child that compiles runs none of the owner's code."""

    SCORE = 0
    COMPILE_SOURCE = 1
    COMPILE_PACKAGES = 2


@dataclass(frozen=True)
class Deal:
    """Selects the data rows for one round of an evaluation.

    `key` seeds a random split of the rows among all `rounds`, and `number` is this round's index.
    """

    key: bytes
    number: int
    rounds: int


@dataclass(frozen=True)
class RoundJob:
    """The inputs for running one scoring round of a project owner's Python evaluator.

    `loss_range` is None if the evaluator returns a single score instead of per-sample losses. `deal` selects the
    round's data rows, and is None if the inference engine is not bit-exact. In that case the evaluator runs a second
    time with noise in the model, to check numerical stability.
    """

    key: bytes
    samples: int
    loss_range: float | None
    source: bytes
    data: bytes = b""
    deal: Deal | None = None
    calls: int = MAX_CALLS  # maximum number of model calls; see `call_limits`
    is_extended: bool = False  # see `formats.python_evaluator`
    has_goal: bool = False
    purpose: Purpose = Purpose.SCORE
    source_bytecode: bytes = b""  # see `bytecode.dump_code`
    package_bytecode: bytes = b""  # see `packed.rounds`
    uses_pipes: bool = False  # whether model calls go straight to the worker

    @property
    def has_packages(self) -> bool:
        return has_packages(self.source)

    @property
    def package_format(self) -> str:
        return find_package_format(self.source)


NO_DEAL = Deal(bytes(16), 0, 0)


def encode_round_job(job: RoundJob) -> tuple[bytes, bytes]:
    """Encode the job in two parts, so that the data set is not copied."""
    deal = job.deal or NO_DEAL
    dealt = deal.key, deal.number, deal.rounds
    flags = job.is_extended, job.has_goal, job.uses_pipes, job.purpose
    parts = job.source, job.source_bytecode, job.package_bytecode
    header = JOB_HEADER.pack(job.key, job.samples, job.loss_range or 0.0, *dealt, *flags, *map(len, parts))
    return b"".join((header, *parts)), job.data


def parse_round_job(body: bytes) -> RoundJob:
    fields = JOB_HEADER.unpack_from(body)
    key, samples, loss_range, *dealt, is_extended, has_goal, uses_pipes, purpose = fields[:-JOB_PARTS]
    deal = Deal(*dealt)
    starts = accumulate((JOB_HEADER.size, *fields[-JOB_PARTS:]))
    source, source_bytecode, package_bytecode, data = (body[start:end] for start, end in pairwise((*starts, len(body))))
    return RoundJob(
        key,
        samples,
        loss_range or None,
        source,
        data,
        deal if deal.rounds else None,
        is_extended=is_extended,
        has_goal=has_goal,
        purpose=Purpose(purpose),
        source_bytecode=source_bytecode,
        package_bytecode=package_bytecode,
        uses_pipes=uses_pipes,
    )


def encode_result(official: Round, noisy: Micro) -> bytes:
    losses = b"" if official.losses is None else official.losses.astype(INTEGER).tobytes()
    return bytes([Kind.RESULT]) + np.array([official.score, noisy], INTEGER).tobytes() + losses


def parse_result(body: bytes, job: RoundJob) -> tuple[Round, Micro]:
    """Parse a Python evaluator's RESULT message into the round's result and its score in the stability check.

    Raises Invalid(CRASH) if malformed.
    """
    count = 0 if job.loss_range is None else job.samples
    if len(body) != 1 + INTEGER.itemsize * (2 + count):
        raise Invalid(Reason.CRASH, "the evaluator's result is malformed")
    values = np.frombuffer(body, INTEGER, offset=1)
    return Round(Micro(int(values[0])), values[2:] if count else None), Micro(int(values[1]))
