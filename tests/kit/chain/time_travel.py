"""Skips a competition's waiting periods on a running devnet, by moving the chain's clock."""

import asyncio

from devnet.parts.anvil import skip_time
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.retrying import retry

POLL_SECONDS = 0.5


async def skip_to_the_first_turn(reader: Reader, project_id: ProjectId, *, claims: int = 1) -> None:
    """Skip to the time when the test set can be released, and skip the rest of the claim period after `claims`."""
    await retry(lambda: _skip(reader, project_id, claims))  # a busy node can miss a request


async def _skip(reader: Reader, project_id: ProjectId, claims: int) -> None:
    await skip_time(reader.rpc, (await reader.holdout.fetch_competition(project_id)).release_from)
    while not (competition := await reader.holdout.fetch_competition(project_id)).phase.is_over:
        if competition.claims >= claims:
            await skip_time(reader.rpc, competition.claims_until)
            return
        await asyncio.sleep(POLL_SECONDS)
