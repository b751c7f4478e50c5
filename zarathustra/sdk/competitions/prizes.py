"""What a published competition pays, in its own token and metric."""

from dataclasses import dataclass

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Competition
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.measures import Measure
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.guarantees import find_prize
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.projects.scoring import fetch_measure


@dataclass(frozen=True)
class PrizeTerms:
    """A competition's terms, with the token and the metric in which to show them."""

    project: StoredProject
    competition: Competition
    token: Token
    measure: Measure

    def describe(self) -> str:
        """Say what the smallest winning gain earns, and which gain earns the whole prize."""
        project, measure, guaranteed = self.project, self.measure, self.competition.details.guaranteed
        if guaranteed and measure.is_plain_gain:
            return find_prize(project, guaranteed).describe(self.token, measure, None)
        gain, prize = "gain" if measure.is_plain_gain else "proven gain", self.token.format(project.max_reward)
        minimum = Micro(max(1, project.min_gain))
        needed = f"any {gain}" if minimum == 1 else f"a {gain} of {measure.format_gain(minimum)}"
        lowest = compute_reward(project, minimum, guaranteed)
        if lowest == project.max_reward or not project.reward_rate:
            return f"{self.token.format(lowest)} for the best model, with {needed} in {measure.name}"
        full_gain = -((guaranteed - project.max_reward) // project.reward_rate)
        return (
            f"the best model wins {self.token.format(guaranteed or lowest)} with {needed} in {measure.name}, rising to "
            f"{prize} at a {gain} of {measure.format_gain(full_gain)}"
        )


async def fetch_prize_terms(reader: Reader, project_id: ProjectId) -> PrizeTerms:
    """Read a competition's terms from the chain. The metric is unnamed if the project's files cannot be fetched."""
    project = await reader.market.fetch_stored_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    token = await reader.tokens.fetch(project.token)
    return PrizeTerms(project, competition, token, await fetch_measure(reader, project_id))
