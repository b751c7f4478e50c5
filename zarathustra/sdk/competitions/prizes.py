"""What a published competition pays, in its own token and metric."""

from dataclasses import dataclass

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Competition
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import ProjectId
from zarathustra.formats.measures import Measure
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.guarantees import build_prize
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
        return build_prize(self.project, self.competition.details.guaranteed, self.token, self.measure).describe()


async def fetch_prize_terms(reader: Reader, project_id: ProjectId) -> PrizeTerms:
    """Read a competition's terms from the chain. The metric is unnamed if the project's files cannot be fetched."""
    project = await reader.market.fetch_stored_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    token = await reader.tokens.fetch(project.token)
    return PrizeTerms(project, competition, token, await fetch_measure(reader, project_id))
