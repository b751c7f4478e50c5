"""Reads an account's registrations and claims in a competition from the chain."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Claim, ClaimStatus, Competition, Registration
from zarathustra.core.entrant import (
    Stage,
    count_better_claims,
    find_stage_of_claim,
    find_stage_without_claim,
    rank_stage,
)
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.competitions import explain_stage
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.relaying.responses import Placement
from zarathustra.sdk.accounts.amounts import name_token
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.submissions.tickets import Ticket


@dataclass(frozen=True)
class Position:
    """Where your entry stands in a competition.

    Attributes:
        stage: The stage of your entry, such as `Stage.REGISTERED` or `Stage.WON`.
        ticket: The private record of the claimed model, or of your best one.
        scores: That model's scores on the test set, if this call computed them.
        claim: Your claim on the prize, once you have made one.
        number: The number of that claim.
        reward: What that model's gain earns if it wins, once the gain is known.
        is_free: Whether a relayer pays your gas and your bond.
        is_held: Whether a relayer has your model, and has not claimed with it yet.
        token: The symbol or address of the prize's token, once you have claimed. It is empty for ETH.
        placement: The model's `score` on the public leaderboard and your `place` there, if this call submitted it.
    """

    project_id: ProjectId
    competition: Competition
    stage: Stage
    ticket: Ticket | None = None
    scores: Scores | None = None
    claim: Claim | None = None
    number: int = 0
    reward: Wei | None = None
    is_free: bool = False
    is_held: bool = False
    token: str = ""
    placement: Placement | None = None

    @property
    def status(self) -> str:
        """Your stage in words, with what you have to do next and by when."""
        flags = {"is_free": self.is_free, "is_held": self.is_held}
        return explain_stage(self.stage, self.competition, self.project_id, token=self.token, **flags)

    @property
    def is_bond_at_risk(self) -> bool:
        """Whether you lose a bond of your own unless your client acts in time."""
        return self.stage.is_bond_at_risk and not self.is_free


@dataclass(frozen=True)
class Entries:
    """A snapshot of one account's entries in a competition.

    `registered_at` has the registration time of each local ticket, or 0 if it is not registered. `claims` has the
    claims of all entrants. `claimed` has a position for each of the account's claims, even if it has no local ticket.
    """

    project_id: ProjectId
    project: StoredProject
    competition: Competition
    registered_at: Mapping[Ticket, int]
    claims: Sequence[Claim]
    claimed: Sequence[Position]

    @property
    def position(self) -> Position:
        """The position of the account's most urgent claim, or else of its registrations."""
        if self.claimed:
            return min(self.claimed, key=lambda one: (one.stage.is_final, one.ticket is None, rank_stage(one.stage)))
        times = self.registered_at.values()
        stage = find_stage_without_claim(self.competition, has_registered=any(times), has_unregistered=not all(times))
        return Position(self.project_id, self.competition, stage)

    @property
    def unclaimed(self) -> list[Ticket]:
        """The registered tickets that have no claim, the earliest registration first."""
        claimed = {one.ticket for one in self.claimed}
        found = [ticket for ticket, time in self.registered_at.items() if time and ticket not in claimed]
        return sorted(found, key=self.registered_at.__getitem__)

    @property
    def is_bond_at_risk(self) -> bool:
        return any(one.is_bond_at_risk for one in self.claimed)

    def has_better_claim(self, position: Position) -> bool:
        """Return whether a claim that has not failed ranks above a scored model."""
        if position.ticket is None or position.scores is None:
            return False
        won = ClaimStatus.WON
        claims = [replace(one, status=ClaimStatus.STANDING) if one.status is won else one for one in self.claims]
        return count_better_claims(claims, position.scores.gain_lower_bound, self.registered_at[position.ticket]) > 0


async def fetch_position(reader: Reader, tickets: Sequence[Ticket]) -> Position:
    """Read the stage of an account's entries in a competition from the chain. `tickets` must not be empty."""
    return (await fetch_entries(reader, tickets[0].project_id, tickets[0].contributor, tickets)).position


async def fetch_entries(reader: Reader, project_id: ProjectId, author: Address, tickets: Sequence[Ticket]) -> Entries:
    """Read an account's claims in a competition, and the registrations of its local `tickets`."""
    competition = await reader.holdout.fetch_competition(project_id)
    project = await reader.market.fetch_stored_project(project_id)
    registered_at = {ticket: (await fetch_registration(reader, ticket)).registered_at for ticket in tickets}
    claims = await reader.holdout.fetch_claims(project_id) if competition.claims else []
    if len(claims) < competition.claims:  # a missing claim would look like a missed one, and its model would be deleted
        raise Retry(Reason.STALE_HEAD, "the node does not know all claims yet")
    by_commitment = {ticket.commitment: ticket for ticket in tickets}
    claimed = [
        Position(
            project_id,
            competition,
            await _fetch_stage(reader, project_id, competition, number, claim),
            by_commitment.get(claim.commitment),
            claim=claim,
            number=number,
            reward=compute_reward(project, claim.gain, competition.details.guaranteed),
            is_free=await reader.holdout.fetch_payer(project_id, number) != author,
            token=name_token(reader.network, project.token),
        )
        for number, claim in enumerate(claims, start=1)
        if claim.author == author
    ]
    return Entries(project_id, project, competition, registered_at, claims, claimed)


async def fetch_registration(reader: Reader, ticket: Ticket) -> Registration:
    """Return when a ticket's model was registered, which is 0 if it was not."""
    return await reader.holdout.fetch_entry(ticket.project_id, ticket.contributor, ticket.commitment)


async def _fetch_stage(
    reader: Reader, project_id: ProjectId, competition: Competition, number: int, claim: Claim
) -> Stage:
    is_unrevealed = False
    if competition.best == number and competition.index:
        submission = await reader.market.fetch_stored_submission(project_id, competition.index)
        is_unrevealed = submission.status is SubmissionStatus.COMMITTED
    stage = find_stage_of_claim(competition, number, claim, is_unrevealed=is_unrevealed)
    if stage is Stage.REFUNDABLE and await reader.holdout.fetch_payer(project_id, number) != claim.author:
        # The bond is a sponsor's, and if that is a contract, only it can collect the refund.
        return find_stage_of_claim(competition, number, replace(claim, bond=Wei(0)), is_unrevealed=False)
    return stage
