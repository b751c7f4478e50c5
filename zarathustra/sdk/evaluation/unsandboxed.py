"""Scores a model in this process, for machines without the operators' sandbox, such as macOS and Windows.

It runs the operators' own code, with their limits on calls and samples, but without those on time, memory and system
calls. A Python evaluator can do anything that the user can, so callers must have the user's consent.
"""

import asyncio
import io
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from importlib.util import find_spec
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.scoring.dispatcher import Dispatcher, Engine, find_reason
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import (
    ScoringJob,
    encode_worker_request,
    parse_evaluator_settings,
    parse_slices,
)
from zarathustra.scoring.owner_code.runner import OwnerCode
from zarathustra.scoring.owner_code.trusted import TrustedCode
from zarathustra.scoring.rounds import load_model, score_model
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.partial_jobs import list_needed_rounds
from zarathustra.sdk.evaluation.self_tests import run_self_tests

NOT_SANDBOXED: Final = Finding(
    Rule.NOT_SANDBOXED,
    "The operators' sandbox was not tried, because this machine has none. It limits time and memory, and has no files "
    "or network, so the result there may differ.",
)
NEEDS_TRUST: Final = (
    "this machine cannot sandbox the owner's code. If you have read evaluator.py and any packed-code/, and trust it, "
    "pass --trust-owner (trust_owner=True in Python)"
)


async def has_sandbox(scorer: Scorer) -> bool:
    """Start the scorer's worker, and return whether that worked. No project's files can influence the answer."""
    try:
        await scorer.start()
    except Retry as error:
        if error.reason is not Reason.SANDBOX_UNAVAILABLE:
            raise
        return False
    return True


@asynccontextmanager
async def open_unsandboxed() -> AsyncIterator[Score]:
    yield score_unsandboxed


async def score_unsandboxed(job: ScoringJob, code: OwnerCode | None = None) -> ModelRun:
    """Score a model as `Scorer.score` does, with the runner `code` or a new one.

    Raises Retry(SANDBOX_UNAVAILABLE) for the old engines, which need the sandbox.
    """
    if not parse_any_architecture(job.architecture).is_bit_exact:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "this project's engine runs only in the sandbox, which requires Linux")
    await asyncio.to_thread(run_self_tests)
    dispatcher = Dispatcher(Engine(lambda architecture: architecture, score_model, load_model, find_reason))
    response = await asyncio.to_thread(dispatcher.answer, io.BytesIO(b"".join(encode_worker_request(job))).read)
    if (declared := parse_evaluator_settings(response)) is None:
        return parse_slices([response], job.rounds, may_skip=job.skips_failed_rounds)
    if declared.has_solvers and find_spec("scipy") is None:
        raise Retry(Reason.NO_SCIPY, "this project's evaluator needs scipy")

    async def call_model(message: bytes) -> bytes:
        return dispatcher.answer_call(message)

    async def reset_budget() -> None:
        dispatcher.answer(io.BytesIO(b"".join(encode_worker_request(range(1)))).read)

    async with AsyncExitStack() as stack:
        if code is None:
            code = await stack.enter_async_context(TrustedCode(has_solvers=declared.has_solvers))
        rounds = list_needed_rounds(job)
        return await code.score(job, declared, call_model, is_bit_exact=True, rounds=rounds, reset_budget=reset_budget)
