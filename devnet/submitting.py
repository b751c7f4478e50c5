"""The steps of a scripted contributor: submit a model, and wait for the reward."""

import asyncio
import tempfile
from pathlib import Path
from typing import Final, NoReturn

from zarathustra.chain.stored import RewardStatus
from zarathustra.core.findings import Level, Rule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.files.user_files import read_parameters
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.submissions.champion_check import DryRunImpossibleError
from zarathustra.sdk.submissions.flow import Entered, enter
from zarathustra.sdk.submissions.pricing import MinReward
from zarathustra.sdk.submissions.tickets import TicketFolder

POLL_SECONDS: Final = 0.2
# Some scripted models are meant to lose, and none of them is worth keeping secret.
EVERY_OBJECTION: Final = frozenset(rule for rule in Rule if rule.level is Level.OBJECTION)


async def submit(
    client: Client, project_id: ProjectId, model: Path | bytes, *, price: int | str = 0
) -> SubmissionIndex:
    """Seal a model, pay its bond, and offer it at a price."""
    content = read_parameters(model) if isinstance(model, Path) else model
    with tempfile.TemporaryDirectory() as folder:
        return (await enter_untried(client, TicketFolder(Path(folder)), project_id, content, price)).index


async def enter_untried(
    client: Client, tickets: TicketFolder, project_id: ProjectId, model: bytes, price: MinReward = None
) -> Entered:
    """Submit a model as `submission submit` does, but silently, without a dry run, and whatever its checks find."""
    return await enter(
        client,
        tickets,
        project_id,
        model,
        notify=lambda _: None,
        score=_skip_dry_run,
        accepted=EVERY_OBJECTION,
        min_reward=price,
    )


async def _skip_dry_run(*_arguments: object) -> NoReturn:
    raise DryRunImpossibleError(Reason.SANDBOX_UNAVAILABLE, "the CPUs are left to the operators")


async def wait_for_release(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Wait until a submission's reward is released, once its key is public and its result can't be disputed."""
    while (await reader.market.fetch_withheld(project_id, index)).status is not RewardStatus.NONE:
        await asyncio.sleep(POLL_SECONDS)
