"""The steps of a scripted contributor: commit, reveal, and wait for the reward."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from devnet.accounts import POLL_SECONDS
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex
from zarathustra.files.user_files import read_parameters
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.submissions import contributor as sdk_contributor
from zarathustra.sdk.submissions.tickets import Ticket
from zarathustra.store.unixfs import compute_cid


async def submit(client: Client, project_id: ProjectId, parameters: Path) -> SubmissionIndex:
    """Submit a weights file: commit to its hash on chain, upload the file, and reveal its CID."""
    entry = await enter(client, project_id, parameters)
    await entry.reveal()
    return entry.index


async def enter(client: Client, project_id: ProjectId, parameters: Path) -> "Entry":
    """Start a submission by committing to a weights file on chain. The file stays private until the reveal."""
    content = await sdk_contributor.check_parameters(client, project_id, read_parameters(parameters))
    return await enter_cid(client, project_id, compute_cid(content), content)


async def enter_cid(client: Client, project_id: ProjectId, cid: Cid, parameters: bytes | None = None) -> "Entry":
    """Start a submission by committing to the CID of its weights on chain.

    `parameters` is the model to upload, unless the store already has it.
    """
    ticket = await sdk_contributor.create_ticket(client, project_id, cid)
    return Entry(client, ticket, await sdk_contributor.commit(client, ticket), parameters)


@dataclass(frozen=True)
class Entry:
    """A submission that is committed but not yet revealed."""

    client: Client
    ticket: Ticket
    index: SubmissionIndex
    parameters: bytes | None

    async def reveal(self) -> None:
        """Wait until the submission is first in the project's queue, then reveal its model.

        Until then, nobody can copy the model.
        """
        await sdk_contributor.show(self.client, self.ticket, self.index, self.parameters)


async def wait_for_release(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Wait until a submission's reward is released, which happens once its result can no longer be disputed."""
    while (await reader.market.fetch_withheld(project_id, index)).status is not RewardStatus.NONE:
        await asyncio.sleep(POLL_SECONDS)
