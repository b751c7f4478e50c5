"""Expiry of the performer's IPFS pins. Each pin's name holds its expiry block, so the performer keeps no state."""

import asyncio

from services.performer.keeper import ESCROW_GRACE_BLOCKS
from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Retry
from zarathustra.core.task import Task
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.stopping import finishes_before, watch
from zarathustra.store.pin_names import RELEASE_BLOCKS, PinEnd, format_pin_name
from zarathustra.store.port import ArtefactWriter
from zarathustra.telemetry.log import get_logger


def compute_pin_end(chain_id: int, project: StoredProject, task: Task) -> PinEnd:
    """Return when the IPFS pins of a task's files expire.

    The pins outlast both the project and the task, whose deadline can be later. That leaves time for disputes, and for
    the owner to download the winning model.
    """
    return format_pin_name(chain_id, max(project.open_until, task.deadline) + ESCROW_GRACE_BLOCKS)


async def release_pins(writer: ArtefactWriter, clock: BlockClock, chain_id: int, stop: asyncio.Event) -> None:
    """Background job that removes expired pins at startup and once a day, until `stop` is set."""
    log, due = get_logger(component="pins"), 0
    async with watch(stop) as stopping:
        while await finishes_before(stopping, clock.wait_for(due)):
            due = clock.head + RELEASE_BLOCKS
            try:
                log.info("Ended pins removed", pins=await writer.release(format_pin_name(chain_id, clock.head)))
            except Retry as error:
                log.warning("Pins cannot be removed", reason=error.reason.code, error=str(error))
