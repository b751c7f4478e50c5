"""The winner of a finished competition, and the amount that it was paid."""

from dataclasses import dataclass
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.rewards import compute_reward
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.sdk.network.client import Reader

NOT_PAID: Final = "none: the competition ended without a winner"


@dataclass(frozen=True)
class Winner:
    """The author of a competition's winning claim, and its prize in the project's token."""

    author: Address
    reward: Wei
    token: Token

    @property
    def amount(self) -> str:
        return self.token.format(self.reward)

    def __str__(self) -> str:
        return f"{self.amount}, won by {format_address(self.author)}"


async def find_winner(reader: Reader, project_id: ProjectId, competition: Competition) -> Winner | None:
    """Return a competition's winner, if it has one. The prize is for the certified gain, which can exceed the claim."""
    if competition.phase is not Phase.WON:
        return None
    project = await reader.market.fetch_stored_project(project_id)
    claim = await reader.holdout.fetch_claim(project_id, competition.best)
    verdict = await reader.market.fetch_submission(project_id, project.champion_index)
    reward = compute_reward(project, verdict.gain_lower_bound, guaranteed=competition.details.guaranteed)
    return Winner(claim.author, reward, await reader.tokens.fetch(project.token))
