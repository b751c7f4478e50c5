"""The rewards of continuous projects: their amounts, and the dates from which they can be withdrawn."""

import asyncio
from dataclasses import dataclass
from typing import Final, Literal

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.stored import RewardStatus, StoredProject
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Address, BlockNumber, ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.network.client import Client, Reader

PROJECTS_AT_ONCE: Final = 16


@dataclass(frozen=True)
class Reward:
    """The reward for a winning submission to a continuous project.

    Attributes:
        amount: The reward in wei, or in the smallest unit of `token`.
        status: "awaiting_key" until a sealed model's key is on chain, "withheld" during the dispute period, "disputed"
            until a dispute is decided, "due" once you can withdraw it, "credited" once it was added to your credit, or
            "returned" if the win was overturned or undone.
        withdrawable_at: The estimated Unix time from which you can withdraw it, while it is withheld or disputed.
        until_block: The block from which that time is estimated.
    """

    project_id: ProjectId
    index: SubmissionIndex
    amount: Wei
    token: Token
    status: Literal["awaiting_key", "withheld", "disputed", "due", "credited", "returned"]
    withdrawable_at: int | None = None
    until_block: BlockNumber | None = None

    def __repr__(self) -> str:
        won = f"{self.token.format(self.amount)} for submission {self.index} of project {self.project_id}"
        if self.withdrawable_at is not None:
            when = f"from about {format_date(self.withdrawable_at)} (block {self.until_block})"
            condition = ", unless the open dispute succeeds" if self.status == "disputed" else ""
            return f"{won}; it can be withdrawn {when}{condition}"
        if self.status == "returned":
            return f"{won} went back to the pool after a dispute, or because a key was missing"
        if self.status == "awaiting_key":
            return f"{won} waits for the model's key; `zarathustra submission resume --wait` publishes it"
        return f"{won} is {self.status}; `zarathustra account withdraw` (`account.withdraw()` in Python) pays it out"


async def fetch_reward(
    reader: Reader, project_id: ProjectId, index: SubmissionIndex, settled_at: BlockNumber
) -> Reward:
    """Return the reward of a submission that won in block `settled_at`."""
    project = await reader.market.fetch_stored_project(project_id)
    if withheld := await _find_withheld(reader, project_id, index, project):
        return withheld
    search, token = EventSearch(reader.rpc, reader.deployment), await reader.tokens.fetch(project.token)
    amount = await search.find_reward(project_id, index, settled_at)
    is_returned = await search.is_reward_returned(project_id, index, settled_at)
    return Reward(project_id, index, amount, token, "returned" if is_returned else "credited")


async def fetch_withheld_rewards(reader: Reader, account: Address) -> list[Reward]:
    """Return an account's rewards that are not credited yet. This needs no logs, which many nodes prune."""
    slots = asyncio.Semaphore(PROJECTS_AT_ONCE)

    async def search(project_id: ProjectId) -> list[Reward | None]:
        async with slots:
            project = await reader.market.fetch_stored_project(project_id)
            awaits_keys = reader.deployment.get_release(project_id).seals_models
            may_withhold = (project.dispute_blocks or awaits_keys) and project.champion_index
            if not may_withhold or (await reader.holdout.fetch_competition(project_id)).deadline:
                return []
            own = await reader.market.fetch_submissions_of(project_id, account)
            wins = [index for index, stored in own.items() if stored.outcome is Outcome.IMPROVED]
            return [await _find_withheld(reader, project_id, index, project) for index in wins]

    by_project = await asyncio.gather(*map(search, await reader.market.fetch_project_ids()))
    return [reward for rewards in by_project for reward in rewards if reward]


async def release_due_rewards(client: Client, token: Address) -> list[Reward]:
    """Credit the account's rewards in a token whose dispute period is over, and return its other withheld rewards.

    Operators normally do this, but a withdrawal must not depend on them.
    """
    left = []
    for reward in await fetch_withheld_rewards(client.reader, client.address):
        if reward.status != "due" or reward.token.address != token:
            left.append(reward)
            continue
        try:
            await client.market.release(reward.project_id, reward.index)
        except Invalid:  # an operator was faster, or the account has no gas
            stored = await client.reader.market.fetch_withheld(reward.project_id, reward.index)
            if stored.status is not RewardStatus.NONE:
                left.append(reward)
    return left


async def _find_withheld(
    reader: Reader, project_id: ProjectId, index: SubmissionIndex, project: StoredProject
) -> Reward | None:
    withheld = await reader.market.fetch_withheld(project_id, index)
    if withheld.status is RewardStatus.NONE:
        return None
    head, token = await fetch_head(reader.rpc), await reader.tokens.fetch(project.token)
    if withheld.status is RewardStatus.AWAITING_KEY:
        return Reward(project_id, index, withheld.reward, token, "awaiting_key")
    if head.number >= withheld.until:
        return Reward(project_id, index, withheld.reward, token, "due")
    seconds = head.timestamp_s + int((withheld.until - head.number) * await fetch_block_seconds(reader.rpc))
    next_minute = seconds - seconds % 60 + 60
    is_disputed = withheld.status is RewardStatus.DISPUTED
    return Reward(
        project_id,
        index,
        withheld.reward,
        token,
        "disputed" if is_disputed else "withheld",
        next_minute,
        withheld.until,
    )
