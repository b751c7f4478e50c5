"""Reads an account's registrations and claims in a competition from the chain."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Claim, ClaimStatus, Competition, Phase, Registration, Stage
from zarathustra.core.competition.entrant import (
    count_better_claims,
    find_stage_of_claim,
    find_stage_without_claim,
    rank_stage,
)
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.formatting.competitions import (
    explain_collected_prize,
    explain_graded_entry,
    explain_private_entry,
    explain_provisional_entry,
    explain_stage,
)
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.outcomes import Code
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.formats.measures import Measure
from zarathustra.relaying.responses import Placement
from zarathustra.sdk.accounts.amounts import name_token
from zarathustra.sdk.accounts.credits import fetch_credit
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.leaderboards import describe_placement
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE, fetch_measure
from zarathustra.sdk.projects.winners import find_winner
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder


@dataclass(frozen=True)
class Position:
    """Where your entry stands in a competition.

    Attributes:
        stage: The stage of your entry, such as `Stage.REGISTERED` or `Stage.WON`.
        ticket: The private record of the claimed model, or of your best one.
        scores: That model's scores on the test set, if this call computed them.
        claim: Your claim on the prize, once you have made one.
        number: The number of that claim.
        reward: What that model's gain earns if it wins, once the gain is known. After a win, what it has earned.
        is_free: Whether a relayer pays your gas and your bond.
        is_held: Whether a relayer has just confirmed that it has your model.
        token: The symbol or address of the prize's token, once you have claimed. It is empty for ETH.
        placement: The model's `score` on the public leaderboard and your `place` there, if this call submitted it.
        relayers: The URLs of the relayers that have your model.
        payee: The wallet that your prize was credited to, if that is not your account.
        has_prize: False in a class competition, which only ranks its entries.
        is_provisional: Whether a reorg could still cost you a held entry: the deadline is near, and the registration's
            block is not final yet.
        measure: The metric, which converts the scores to its own unit.
        currency: The token of `reward`, which formats it.
        counts: False if this call submitted a model that does not count. `stage` is then that of your other entries.
        host_grades: Whether this is a class whose host can read and grade your entry after the deadline.
        is_private: Whether this is a class in which all your entries that count are private, and so get no grade.
        is_collected: Whether you have won, and the prize has been withdrawn already.
        estimate: What the model would earn if its public score held, in words, if this call submitted it.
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
    relayers: tuple[str, ...] = ()
    payee: str = ""
    has_prize: bool = True
    is_provisional: bool = False
    measure: Measure = field(default=UNKNOWN_MEASURE, compare=False)
    currency: Token | None = field(default=None, compare=False)
    counts: bool = True
    host_grades: bool = False
    is_private: bool = False
    is_collected: bool = False
    estimate: str = field(default="", compare=False)

    def __repr__(self) -> str:
        rows, show = {"project": str(self.project_id)}, self.measure.format_score
        if not self.counts:
            rows["counts"] = "no; your other entries do"
        if self.placement:
            rows["leaderboard"] = describe_placement(self.placement, self.measure)
        if self.estimate:
            rows["estimate"] = self.estimate
        if self.scores and self.scores.code is Code.VALID:
            rows["test set"] = (
                f"{show(self.scores.challenger_score)}; the baseline has {show(self.scores.champion_score)}"
            )
        can_win = not (self.stage.is_final or self.competition.phase.is_over)
        if self.reward and self.currency and (self.stage is Stage.WON or can_win):
            prize = self.currency.format(self.reward)
            rows["prize"] = prize if self.stage is Stage.WON else f"{prize} if it wins"
        return format_rows({**rows, self.stage.value.replace("_", " "): self.status})

    @property
    def public_score(self) -> float | None:
        """The score on the public leaderboard in the metric's own unit, such as an RMSE of 0.88, if there is one."""
        return self.measure.to_value(self.placement.score) if self.placement else None

    @property
    def status(self) -> str:
        """Your stage in words, with what you have to do next and by when."""
        amount = self.currency.format(self.reward) if self.reward and self.currency else ""
        if self.is_collected:
            return explain_collected_prize(self.project_id, amount, self.payee)
        if self.is_private and self.stage in (Stage.REGISTERED, Stage.ENDED):
            return explain_private_entry(self.project_id, self.competition)
        if self.is_provisional:
            return explain_provisional_entry(self.project_id)
        if self.host_grades and self.stage is Stage.REGISTERED:
            return explain_graded_entry(self.project_id, is_held=self.is_held)
        flags = {"is_free": self.is_free, "is_held": self.is_held, "has_prize": self.has_prize}
        return explain_stage(
            self.stage, self.competition, self.project_id, token=self.token, payee=self.payee, amount=amount, **flags
        )

    @property
    def is_bond_at_risk(self) -> bool:
        """Whether you lose a bond of your own unless your client acts in time."""
        return self.stage.is_bond_at_risk and not self.is_free


async def add_units(reader: Reader, position: Position) -> Position:
    """Return a position for a Python caller, with its metric and token. An outage must not hide the position."""
    with suppress(Retry):
        position = replace(position, measure=await fetch_measure(reader, position.project_id))
        project = await reader.market.fetch_stored_project(position.project_id)
        position = replace(position, currency=await reader.tokens.fetch(project.token))
    return position


def require_ticket(position: Position) -> Ticket:
    if position.ticket is None:
        raise ValueError("this step needs a ticket")
    return position.ticket


def add_holders(position: Position, urls: Sequence[str]) -> Position:
    """Return a position whose model these relayers have."""
    return replace(position, is_held=bool(urls), relayers=tuple(urls))


@dataclass(frozen=True)
class Entries:
    """A snapshot of one account's entries in a competition.

    `registered_at` has the registration time of each local ticket, or 0 if it is not registered. `claims` has the
    claims of all entrants. `claimed` has a position for each of the account's claims, even if it has no local ticket.
    Those of other payers are marked `is_free`.
    """

    project_id: ProjectId
    project: StoredProject
    competition: Competition
    registered_at: Mapping[Ticket, int]
    claims: Sequence[Claim]
    claimed: Sequence[Position]
    has_joined: bool = False  # a competition by invitation
    misstated: Sequence[Position] = ()
    chosen: tuple[bytes, ...] = ()  # the commitments that count there, from any machine

    @property
    def position(self) -> Position:
        """The position of the account's most urgent claim, or else of its registrations."""
        if self.claimed:
            return min(self.claimed, key=_rank_claim)
        times = self.registered_at.values()
        is_elsewhere = self.has_joined and not (self.has_prize and self.competition.is_released)
        stage = find_stage_without_claim(
            self.competition,
            has_registered=any(times) or is_elsewhere,
            has_unregistered=not all(times),
            has_prize=self.has_prize,
        )
        return Position(self.project_id, self.competition, stage, has_prize=self.has_prize)

    @property
    def has_prize(self) -> bool:
        return self.project.max_reward > 0

    @property
    def registered(self) -> list[Ticket]:
        """The registered tickets, the earliest registration first."""
        found = [ticket for ticket, time in self.registered_at.items() if time]
        return sorted(found, key=lambda ticket: (self.registered_at[ticket], ticket.drawn_at))

    @property
    def unclaimed(self) -> list[Ticket]:
        """The registered tickets for which the account has paid no bond. Another payer's claim may be false."""
        claimed = {one.ticket for one in self.claimed if not one.is_free}
        return [ticket for ticket in self.registered if ticket not in claimed]

    @property
    def is_bond_at_risk(self) -> bool:
        return any(one.is_bond_at_risk for one in self.claimed)

    def without_replaced(self, pending: bytes | None = None) -> "Entries":
        """Leave out the tickets that have no slot in a competition by invitation, except the `pending` one."""
        times = {ticket: time for ticket, time in self.registered_at.items() if time or ticket.commitment == pending}
        return replace(self, registered_at=times) if self.has_joined else self

    def without_claims(self, misstated: Sequence[Position]) -> "Entries":
        """Set aside the claims in which other payers have misstated the account's gain."""
        claims = [claim for claim in self.claims if all(claim != one.claim for one in misstated)]
        claimed = [one for one in self.claimed if one not in misstated]
        return replace(self, claims=claims, claimed=claimed, misstated=misstated)

    def has_better_claim(self, position: Position) -> bool:
        """Return whether a claim that has not failed ranks above a scored model."""
        if position.ticket is None or position.scores is None:
            return False
        won = ClaimStatus.WON
        claims = [replace(one, status=ClaimStatus.STANDING) if one.status is won else one for one in self.claims]
        return count_better_claims(claims, position.scores.gain_lower_bound, self.registered_at[position.ticket]) > 0


def _rank_claim(position: Position) -> tuple[int, ...]:
    """Sort key: the most urgent claim first, then the account's own before another payer's, then the larger gain."""
    stage, gain = position.stage, position.claim.gain if position.claim else 0
    return stage.is_final, position.ticket is None, rank_stage(stage), position.is_free, -gain


def list_tickets(client: Client, folder: TicketFolder, project_id: ProjectId) -> list[Ticket]:
    """Return an account's open tickets in a competition, the oldest first."""
    found = folder.list_open(client.reader.deployment, client.address).tickets
    return sorted((ticket for _path, ticket in found if ticket.project_id == project_id), key=lambda one: one.drawn_at)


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
    if not competition.phase.is_over and any(claim.status is ClaimStatus.WON for claim in claims):
        competition = await reader.holdout.fetch_competition(project_id)  # it was settled between the two reads
    scheme = get_commitments(reader, project_id)
    by_commitment = {commitment: ticket for ticket in tickets for commitment in scheme.list_openings(ticket)}
    payee = (await reader.holdout.fetch_payee(project_id, author)).address if competition.phase is Phase.WON else author
    claimed = [
        Position(
            project_id,
            competition,
            await _fetch_stage(reader, project_id, competition, number, claim),
            by_commitment.get(claim.commitment),
            claim=claim,
            number=number,
            reward=compute_reward(project, claim.gain, competition.details.guaranteed),
            is_free=claim.payer != author,
            payee="" if payee == author else format_address(payee),
            token=name_token(reader.network, project.token),
        )
        for number, claim in enumerate(claims, start=1)
        if claim.author == author
    ]
    claimed = [await _add_prize(reader, one, payee) if one.stage is Stage.WON else one for one in claimed]
    chosen = (await reader.holdout.fetch_choice(project_id, author)).commitments if competition.is_by_invitation else ()
    return Entries(project_id, project, competition, registered_at, claims, claimed, bool(chosen), chosen=chosen)


async def _add_prize(reader: Reader, position: Position, payee: Address) -> Position:
    """Return a winner's position with the amount that it was paid, and whether the contract still holds that."""
    winner = await find_winner(reader, position.project_id, position.competition)
    if winner is None:
        return position
    owed = [await fetch_credit(reader, account, winner.token.address) for account in {winner.author, payee}]
    return replace(position, reward=winner.reward, currency=winner.token, is_collected=not any(owed))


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
    return find_stage_of_claim(competition, number, claim, is_unrevealed=is_unrevealed)
