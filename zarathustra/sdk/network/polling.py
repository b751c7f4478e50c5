"""Polls the chain until a project opens, or until a submission can be revealed or is final.

RPC outages are retried indefinitely. Use `asyncio.timeout` to limit a wait. Pruned logs never come back, so
HistoryPruned ends the wait.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.core.errors import Retry
from zarathustra.core.project import Project, ProjectStatus, Submission, SubmissionStatus
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.telemetry.user_warnings import warn_user

POLL_SECONDS: Final = 1.0


async def wait_for_project_open(reader: Reader, project_id: ProjectId) -> Project:
    """Wait until operators have finished scoring a new project's baseline model, and return the project.

    The caller must check the project's status, which may be CANCELLED instead of OPEN.
    """
    return await _poll_until(
        OncePerBlock(reader.rpc, lambda: reader.market.fetch_project(project_id)),
        lambda project: project.status not in (ProjectStatus.NONE, ProjectStatus.BASELINE),
    )


async def wait_for_outcome(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> Submission:
    """Wait until a submission has its final outcome, and return the submission.

    The wait ends eventually, because operators' maintenance jobs (keepers) expire any submission that is stuck.
    """
    return await _poll_until(
        OncePerBlock(reader.rpc, lambda: reader.market.fetch_submission(project_id, index)),
        lambda submission: submission.status is SubmissionStatus.FINAL,
    )


async def wait_for_time(reader: Reader, timestamp_s: int) -> None:
    """Wait until the timestamp of the chain's latest block reaches a Unix time."""
    fetch = OncePerBlock(reader.rpc, lambda: fetch_head(reader.rpc))
    await _poll_until(fetch, lambda head: head.timestamp_s >= timestamp_s)


async def poll[T](fetch: Callable[[], Awaitable[T]]) -> AsyncIterator[T | Retry]:
    """Call `fetch` at a fixed interval forever, and yield each result or `Retry` error."""
    while True:
        try:
            yield await fetch()
        except Retry as error:
            yield error
        await asyncio.sleep(POLL_SECONDS)


async def _poll_until[T](fetch: Callable[[], Awaitable[T]], is_done: Callable[[T], bool]) -> T:
    answers = poll(fetch)
    is_answered = True
    while True:
        answer = await anext(answers)
        if isinstance(answer, HistoryPruned):
            raise answer
        if not isinstance(answer, Retry):
            if is_done(answer):
                return answer
        elif is_answered:  # once for each outage
            warn_user(f"The chain's node does not answer, so the wait goes on: {answer.explain()}.")
        is_answered = not isinstance(answer, Retry)
