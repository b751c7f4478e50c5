"""Copies a task's files to the operator's own IPFS node, and pins those that later tasks and disputes need.

Owners and contributors can stop serving a file at any time, or serve it to only some operators. A file that a verdict
depends on is therefore stored before that verdict is proposed, and a test set also before its check is approved.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Cid, ProjectId
from zarathustra.operator.assessment import MAX_HELD_BYTES, Assessment
from zarathustra.store.pin_names import PinEnd, format_pin_name
from zarathustra.store.port import ArtefactWriter

KEPT_BLOCKS: Final = 50_400  # a week of 12 s blocks: time for disputes, and for the owner to download the winner
# Store space that is never used for pins. Projects are cheap to create, and their pins could otherwise crowd out the
# inputs and reports of all tasks.
MIN_ROOM_BYTES: Final = 2 * MAX_HELD_BYTES
MIN_CHECK_ROOM_BYTES: Final = MAX_HELD_BYTES  # a test set must be pinned, so it may use half of that space
OPTIONAL_SECONDS: Final = 10.0  # a file that trickles in must not delay a result that does not depend on it


class Market(Protocol):
    """Interface for reading a project's storage. Implemented by `chain.market.MarketReader`."""

    async def fetch_stored_project(self, project_id: ProjectId) -> StoredProject: ...
    async def scale_blocks(self, blocks: int) -> int: ...


class InputStore:
    """Stores the input files of evaluated tasks on our IPFS node. Methods raise Retry if a node fails."""

    def __init__(self, writer: ArtefactWriter, market: Market, chain_id: int, *, has_gateway: bool = False) -> None:
        """With a gateway, which pins within its budgets, only the files of a passed check are pinned here."""
        self._has_gateway = has_gateway
        self._writer = writer
        self._market = market
        self._chain_id = chain_id

    async def fetch_pin_end(self, task: Task) -> PinEnd:
        """Return when the pins of a task's files expire."""
        project = await self._market.fetch_stored_project(task.project_id)
        return compute_pin_end(self._chain_id, project, task, await self._market.scale_blocks(KEPT_BLOCKS))

    async def store(self, task: Task, assessment: Assessment, end: PinEnd) -> bool:
        """Copy a task's files to our node, and pin them until `end`. Return False if there was no room for pins.

        The submitted model is pinned only if it may become the champion, or losing models would fill the store. Raises
        Retry if a file that the result depends on cannot be stored, or if a test set that passed cannot be pinned.
        """
        is_left_to_gateway = self._has_gateway and not _is_passed_check(task, assessment)
        has_room = is_left_to_gateway or await self._has_room(task, assessment)
        pin = partial(self._writer.pin, end=end) if has_room and not is_left_to_gateway else self._writer.copy
        given, scores = task.input, assessment.scores
        owners = (given.architecture_cid, given.evaluator_cid, given.champion_cid, *assessment.named_cids)
        files = [(pin, cid) for cid in owners]
        if scores.code in (Code.VALID, Code.INVALID):
            files.append((pin if scores.gain_lower_bound > 0 else self._writer.copy, given.challenger_cid))
            await asyncio.gather(*(_store_if_valid(keep, cid, assessment) for keep, cid in files))
        else:
            await asyncio.gather(*(_try_to_store(keep, cid, assessment) for keep, cid in files))
        return has_room

    async def keep_checked_files(self, task: Task, assessment: Assessment) -> None:
        """Pin a competition's test set and its owner's other files, if this task's result opens the claims.

        An entrant reveals its model only because operators have these files, so they must not depend on the owner.
        """
        if _is_passed_check(task, assessment):
            await self.store(task, assessment, await self.fetch_pin_end(task))

    async def _has_room(self, task: Task, assessment: Assessment) -> bool:
        is_required = _is_passed_check(task, assessment)
        try:
            await self._writer.validate_room(MIN_CHECK_ROOM_BYTES if is_required else MIN_ROOM_BYTES, is_pinned=True)
        except Retry as error:
            if is_required or error.reason is not Reason.STORE_FULL:
                raise
            return False
        return True


def _is_passed_check(task: Task, assessment: Assessment) -> bool:
    return task.kind is TaskKind.CHECK and assessment.scores.code is Code.VALID


async def _store_if_valid(keep: Callable[..., Awaitable[None]], cid: Cid, assessment: Assessment) -> None:
    """Store a file with the size limit of its evaluation, which an oversized file fails at its first block.

    With a higher limit, a file that declares too many bytes and withholds them would block its own INVALID verdict.
    """
    with suppress(Invalid):  # the evaluation reports it
        await keep(cid, max_bytes=assessment.max_bytes.get(cid, MAX_ARTEFACT_BYTES))


async def _try_to_store(keep: Callable[..., Awaitable[None]], cid: Cid, assessment: Assessment) -> None:
    with suppress(Retry, TimeoutError):
        async with asyncio.timeout(OPTIONAL_SECONDS):
            await _store_if_valid(keep, cid, assessment)


def compute_pin_end(chain_id: int, project: StoredProject, task: Task, kept_blocks: int = KEPT_BLOCKS) -> PinEnd:
    """Return when the pins of a task's files expire: a week after the project or the task, whichever ends later."""
    return format_pin_name(chain_id, max(project.open_until, task.deadline) + kept_blocks)
