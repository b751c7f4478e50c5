"""Waits for a free slot in a project's queue, before anything is paid."""

import asyncio
from collections.abc import Awaitable, Callable
from math import inf
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network import polling
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.pacing import OncePerBlock
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions.retrying import Notice, Notify, retry
from zarathustra.system.loop_clock import get_time

FULL: Final = (
    "the project's queue is full. Submit again later, or use `submit --wait` without a time limit (wait=True in "
    "Python), which waits for a free slot"
)
ACCOUNT_LIMIT: Final = (
    "you already have as many pending submissions in this project as one account may, counting those that you pay "
    "for. Run `zarathustra submission resume --wait` to finish yours, and submit again once one has its verdict"
)
WAITING: Final = Notice("queue", "full; waiting for a free slot. No bond is paid until then, so it is safe to stop")


async def join_queue[T](
    reader: Reader, project_id: ProjectId, submit: Callable[[], Awaitable[T]], notify: Notify, *, seconds: float = 0
) -> T:
    """Call `submit`. If the queue is full, call it again whenever a slot is free, for up to `seconds`.

    A slot cannot be reserved, so another contributor may take it first. If time runs out, this raises the contract's
    Invalid(REVERTED), because STILL_RUNNING would tell a script that the model has been submitted.
    """
    deadline = get_time() + seconds
    while True:
        try:
            return await submit()
        except Invalid as error:
            if error.details.get("error") == "TooManyPendingOfAccount":
                error.message = ACCOUNT_LIMIT
            if error.details.get("error") != "TooManyPending":
                raise
            if get_time() >= deadline or not await _wait_for_slot(reader, project_id, notify, deadline):
                error.message = FULL
                raise


async def is_queue_full(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a project is open, but has no free slot."""
    project = await reader.market.fetch_stored_project(project_id)
    limits = await reader.market.fetch_limits(project_id)
    return project.status is ProjectStatus.OPEN and project.submission_count - project.head >= limits.max_pending


async def _wait_for_slot(reader: Reader, project_id: ProjectId, notify: Notify, deadline: float) -> bool:
    """Wait until the queue has a free slot or the project closes. Return False if the deadline comes first."""
    paced = OncePerBlock(reader.rpc, lambda: is_queue_full(reader, project_id))
    try:
        async with asyncio.timeout_at(None if deadline == inf else deadline):
            # With this record, the next check notices a new champion even if the project was never pulled here.
            (await retry(lambda: fetch_champion_record(reader, project_id), notify)).save()
            notify(WAITING)
            while True:
                await asyncio.sleep(polling.POLL_SECONDS)  # first, because a lagging node may still show a free slot
                if not await retry(paced, notify):
                    return True
    except TimeoutError:
        return False
