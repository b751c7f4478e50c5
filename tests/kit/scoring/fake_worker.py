"""A fake sandboxed worker without torch, for testing its parent process. The job's weights select its behaviour.

For Python evaluators, its model is the identity function, and a negative input crashes the worker.
"""

import ctypes
import os
import sys
import time
from functools import partial

from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.architecture import CPU, EXACT
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import Read, serve_sandboxed
from zarathustra.scoring.jobs import (
    EngineRequest,
    Load,
    ScoringJob,
    encode_engine,
    encode_error_response,
    encode_evaluator_settings,
    encode_run,
    read_request,
)
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.call_limits import serve_calls
from zarathustra.scoring.owner_code.messages import Kind

PROGRAM = ("tests.kit.scoring.fake_worker", {"OPENBLAS_NUM_THREADS": "1"})
REFUSING_PROGRAM = (PROGRAM[0], PROGRAM[1] | {"REFUSES": "1"})  # reports that there is no sandbox, but keeps running
PINNED_PROGRAM = (PROGRAM[0], PROGRAM[1] | {"ENGINE": "pinned"})
PINNED = b"an architecture of the engine cpu"
SCORE, REFUSE, LACK_MEMORY, LACK_GPU, CRASH, EXIT, HANG, LEAVE, ASK = (bytes([number]) for number in range(9))
loaded: list[ScoringJob] = []


def answer(read: Read) -> bytes:
    job = read_request(read)
    if isinstance(job, EngineRequest):
        return encode_engine(CPU if job.architecture == PINNED else EXACT)
    if isinstance(job, Load):
        loaded[:] = [job.job]
        return b""
    return score(loaded[0], len(job)) if isinstance(job, range) else score(job, job.rounds)


def score(job: ScoringJob, rounds: int) -> bytes:
    match job.parameters:
        case b"\1" | b"\2" | b"\3":
            reasons = {REFUSE: Reason.NOT_FINITE, LACK_MEMORY: Reason.MEMORY, LACK_GPU: Reason.NO_GPU}
            return encode_error_response(reasons[job.parameters])
        case b"\4":
            ctypes.string_at(0)
        case b"\5":
            raise SystemExit(0)
        case b"\6":
            time.sleep(60)
        case b"\7":
            os.closerange(3, 256)
            time.sleep(60)
        case b"\x08":
            return encode_evaluator_settings(PythonEvaluator(256, None))
    return encode_run(ModelRun((Micro(7),) * rounds, None, Micro(1)))


def answer_call(call: bytes) -> bytes:
    arrays = parse_arrays(call, 2)
    if arrays[0].min() < 0:
        ctypes.string_at(0)
    return encode_arrays(bytes([Kind.OUTPUT]), arrays)


if __name__ == "__main__":
    greeting = {"message": "no jail"} if "REFUSES" in os.environ else {"engine": os.environ.get("ENGINE", "fake")}
    serve_sandboxed(
        int(sys.argv[1]),
        int(sys.argv[2]),
        answer,
        greeting=greeting,
        limits=isolation.Limits(256 << 20),
        answer_with_pipes=partial(serve_calls, answer=answer_call),
    )
