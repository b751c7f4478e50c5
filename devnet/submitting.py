"""The steps of a scripted contributor: submit a model, and wait for the reward."""

import asyncio
import tempfile
from pathlib import Path

from devnet.accounts import POLL_SECONDS
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.files.user_files import read_parameters
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.tickets import TicketFolder


async def submit(client: Client, project_id: ProjectId, model: Path | bytes, *, price: int = 0) -> SubmissionIndex:
    """Seal a model, pay its bond, and offer it at a price, as `submission submit --force --min-reward` does."""
    content = read_parameters(model) if isinstance(model, Path) else model
    with tempfile.TemporaryDirectory() as folder:
        tickets = TicketFolder(Path(folder))
        entered = await enter(client, tickets, project_id, content, notify=lambda _: None, force=True, min_reward=price)
    return entered.index


async def wait_for_release(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Wait until a submission's reward is released, once its key is public and its result can't be disputed."""
    while (await reader.market.fetch_withheld(project_id, index)).status is not RewardStatus.NONE:
        await asyncio.sleep(POLL_SECONDS)
