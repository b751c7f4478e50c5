"""Removes the operator's expired IPFS pins. A pin's name holds its expiry block, so this needs no state."""

import asyncio

from zarathustra.core.errors import Retry
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.stopping import finishes_before, watch
from zarathustra.store.pin_names import RELEASE_BLOCKS, format_pin_name
from zarathustra.store.port import ArtefactWriter
from zarathustra.telemetry.log import get_logger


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
