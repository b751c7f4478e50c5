"""What a published competition pays, in its own token and metric."""

from contextlib import suppress
from dataclasses import dataclass, replace

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Competition
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.measures import Measure
from zarathustra.formats.metadata import Metadata
from zarathustra.relaying.pay import estimate_pay
from zarathustra.relaying.responses import Placement
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import fetch_baseline_test_score, fetch_metadata
from zarathustra.sdk.projects.prize_and_bond import build_prize
from zarathustra.sdk.projects.scoring import fetch_measure
from zarathustra.sdk.projects.winners import NOT_PAID, Winner, find_winner
from zarathustra.starter_kit.prize import Prize


@dataclass(frozen=True)
class PrizeTerms:
    """A competition's terms, with the token and the metric in which to show them."""

    project: StoredProject
    competition: Competition
    token: Token
    measure: Measure
    metadata: Metadata | None = None
    baseline_test_score: Micro | None = None
    winner: Winner | None = None
    counts_entries: bool = False  # whether the market does

    @property
    def prize(self) -> Prize:
        """The prize, with the score that wins."""
        prize = build_prize(self.project, self.competition.details.guaranteed, self.token, self.measure)
        return add_baseline(prize, self.metadata, self.baseline_test_score)

    @property
    def label(self) -> str:
        """The label of `describe` in a command's output."""
        return "prize" if self.project.max_reward else "rules"

    def describe(self) -> str:
        """Say which score wins, what it earns, and which score earns the whole prize. At the end, say who won what."""
        if self.competition.phase.is_over and self.project.max_reward:
            return str(self.winner or NOT_PAID)
        return self.prize.describe()

    def estimate_pay(self, placement: Placement | None) -> str:
        """Say what an entry would earn if its public score held. Returns "" without a prize or a public baseline."""
        if placement is None or placement.baseline is None:
            return ""
        entries = self.competition.details.entries if self.counts_entries else None
        score, rescaling_gain = placement.score, placement.rescaling_gain
        return str(estimate_pay(self.prize, score, placement.baseline, entries, rescaling_gain=rescaling_gain))


def add_baseline(prize: Prize, metadata: Metadata | None, measured: Micro | None) -> Prize:
    """Return the prize with the baseline's score as operators `measured` it, or else as the owner published it."""
    if metadata is not None:
        prize = replace(prize, baseline=metadata.baseline_score, margin=metadata.margin)
    return prize if measured is None else replace(prize, baseline=measured, is_measured=True)


async def fetch_prize_terms(reader: Reader, project_id: ProjectId) -> PrizeTerms:
    """Read a competition's terms from the chain. The metric is unnamed if the project's files cannot be fetched."""
    project = await reader.market.fetch_stored_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    token = await reader.tokens.fetch(project.token)
    metadata = await fetch_metadata(reader, project_id, await reader.market.fetch_project(project_id))
    measured = await fetch_baseline_test_score(reader, project_id, competition)
    measure, winner = await fetch_measure(reader, project_id), await find_winner(reader, project_id, competition)
    counts_entries = reader.deployment.get_release(project_id).counts_entries
    return PrizeTerms(project, competition, token, measure, metadata, measured, winner, counts_entries)


async def estimate_entry_pay(reader: Reader, project_id: ProjectId, placement: Placement | None) -> str:
    """Return `PrizeTerms.estimate_pay` for an entry that was just registered, or "" if the terms cannot be read."""
    with suppress(ZarathustraError):  # the registration has succeeded, and must not look as if it had failed
        if placement is not None:
            return (await fetch_prize_terms(reader, project_id)).estimate_pay(placement)
    return ""
