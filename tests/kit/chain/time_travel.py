"""Skips a competition's waiting periods on a running devnet, by moving the chain's clock."""

import asyncio

from zarathustra.chain.calls import fetch_head
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.retrying import retry

POLL_SECONDS = 0.5
MARGIN_SECONDS = 10  # anvil refuses a time that a new block has overtaken


async def skip_to_the_first_turn(reader: Reader, project_id: ProjectId, *, claims: int = 1) -> None:
    """Skip to the time when the test set can be released, and skip the rest of the claim period after `claims`."""
    await retry(lambda: _skip(reader, project_id, claims))  # a busy node can miss a request


async def _skip(reader: Reader, project_id: ProjectId, claims: int) -> None:
    await _move_clock(reader, (await reader.holdout.fetch_competition(project_id)).release_from)
    while not (competition := await reader.holdout.fetch_competition(project_id)).phase.is_over:
        if competition.claims >= claims:
            await _move_clock(reader, competition.claims_until)
            return
        await asyncio.sleep(POLL_SECONDS)


async def _move_clock(reader: Reader, time_s: int) -> None:
    if time_s > (await fetch_head(reader.rpc)).timestamp_s + MARGIN_SECONDS:
        await reader.rpc.call("evm_setNextBlockTimestamp", time_s)
