"""Pure reducers that compute the state of projects, submissions, accounts and operators from their events.

A state depends only on the subject's events in chain order, applied to a snapshot after some block. Neither the order
in which records arrived nor a retraction can therefore leave a trace.
"""

from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

from services.portal.projection.competitions import change_competition
from services.portal.projection.money import Money, fold_money
from services.portal.schemas import Claim, Operator, Project, Return, Submission, Terms
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core import events
from zarathustra.core.competition import Phase
from zarathustra.core.offers import Offer, find_min_pool
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Need, ProjectStatus, RewardRule, SubmissionStatus
from zarathustra.core.rewards import compute_score_to_beat
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Wei

SCORED: Final = frozenset({Outcome.IMPROVED.name, Outcome.NOT_IMPROVED.name, Outcome.WORSE.name})


class Dated(NamedTuple):
    """A contract event with its block number and the block's time."""

    fact: events.Fact
    block: BlockNumber
    time_ms: int


@dataclass(frozen=True)
class ProjectStage:
    """Snapshot of a project after some of its events. `build_project_response` combines it with its submissions."""

    project: Project | None = None
    champion_index: int | None = None  # None before the baseline is evaluated
    money: Money = field(default_factory=Money)


@dataclass(frozen=True)
class AccountStage:
    """Snapshot of an account's withdrawable credit in the markets, by token."""

    credits: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class OperatorStage:
    """Snapshot of an operator after some of its events. `operator` is None until it has registered."""

    operator: Operator | None = None


def fold_submission(seen: Iterable[Dated]) -> Submission | None:
    """Build a submission from its events; None if the event that created it is missing."""
    found: Submission | None = None
    payer = None
    for fact, block, time_ms in seen:
        if isinstance(fact, events.SubmissionPaidFor):  # the market emits it before the commit
            payer = format_address(fact.payer)
        elif isinstance(fact, events.ProjectCreated | events.SubmissionCommitted):
            found = replace(_create_submission(fact, block, to_time(time_ms)), payer=payer)
        elif found is not None:
            found = _change_submission(found, fact, to_time(time_ms))
    return found


def fold_project(before: ProjectStage, seen: Sequence[Dated]) -> ProjectStage:
    """Apply a project's next events, including changes of champion and rewards, to its snapshot."""
    found, champion_index = before.project, before.champion_index
    for fact, block, time_ms in seen:
        match fact:
            case events.ProjectCreated():
                found = _create_project(fact, block, to_time(time_ms))
            case events.ModelImproved() | events.ChampionRestored():
                champion_index = fact.index
            case events.MetadataChanged() if found is not None:
                found = replace(found, metadata_cid=fact.metadata_cid, updated_at=to_time(time_ms))
            case _ if found is not None:
                found = _change_project(found, fact, block)
                found = replace(found, competition=change_competition(found.competition, fact, time_ms // 1_000))
                champion_index = 0 if isinstance(fact, events.ProjectOpened) else champion_index
    if found is None:
        return before
    money = fold_money(before.money, found.terms, [dated.fact for dated in seen])
    return ProjectStage(found, champion_index, money)


def build_project_response(
    stage: ProjectStage,
    *,
    champion: Submission | None,
    baseline: Submission | None,
    submission_count: int,
    is_awaited: bool,
    best_claim: Claim | None = None,
    pays_remainder: bool = False,
) -> Project | None:
    """Build a project's API response from its stored state. Return None if its creation event is missing.

    `is_awaited` says whether the project has a pending submission. A closed project with no pending submission is shown
    with no remaining funds: nobody can win them, and the event of the owner's withdrawal does not name the project.
    """
    if stage.project is None:
        return None
    status = stage.project.status
    is_over = status == ProjectStatus.CANCELLED.name or (status == ProjectStatus.CLOSED.name and not is_awaited)
    money = Money(paid=stage.money.paid) if is_over else stage.money
    competition = stage.project.competition
    if competition is not None:
        winner = champion if competition.phase == Phase.WON.name else None
        competition = replace(competition, best_claim=best_claim, winner=winner)
    rewards = stage.project.terms.rewards
    withheld = sum(map(int, stage.money.withheld.values()))
    total = int(stage.money.paid) + withheld
    project = replace(
        stage.project,
        competition=competition,
        pool_left=money.pool,
        budget_left=money.budget,
        paid=money.paid,
        withheld=str(withheld),
        champion_index=None if champion is None else champion.index,
        champion_score=None if champion is None else champion.challenger_score,
        champion_cid=None if champion is None else champion.parameters_cid,
        champion_key=None if champion is None else champion.key,
        is_champion_secret=champion is not None and champion.is_secret,
        baseline_score=None if baseline is None else baseline.challenger_score,
        capped_total=str(total) if rewards.reward_rule is RewardRule.CAPPED else None,
        submission_count=submission_count,
        pays_remainder=pays_remainder and stage.project.gate is None,
    )
    if project.champion_score is None:
        return project
    return replace(project, score_to_beat=compute_score_to_beat(rewards, project.ledger, project.champion_score))


def build_offer(project: Project, block: BlockNumber | None) -> Offer:
    """Return the reward and conditions that a project offers for a model that is submitted after `block`.

    If `block` is None, the project is assumed not to have ended.
    """
    return Offer(
        status=ProjectStatus[project.status],
        is_over=block is not None and block >= project.open_until,
        pool=Wei(int(project.pool_left)),
        budget=Wei(int(project.budget_left)),
        max_reward=Wei(int(project.terms.max_reward)),
        fee=Wei(int(project.terms.fee)),
        min_pool=find_min_pool(project.terms.rewards, pays_remainder=project.pays_remainder),
    )


def fold_account(before: AccountStage, seen: Iterable[Dated]) -> AccountStage:
    """Apply an account's next credits and withdrawals to its snapshot."""
    owed = {token: int(amount) for token, amount in before.credits.items()}
    for fact, _block, _time_ms in seen:
        match fact:
            case events.Credited():
                token = format_address(fact.token)
                owed[token] = owed.get(token, 0) + fact.amount
            case events.Withdrawn():
                token = format_address(fact.token)
                owed[token] = max(0, owed.get(token, 0) - fact.amount)  # another market may owe the rest
    return AccountStage({token: str(amount) for token, amount in owed.items() if amount > 0})


def fold_operator(before: OperatorStage, seen: Iterable[Dated]) -> OperatorStage:
    """Apply an operator's next events to its snapshot. Votes are counted elsewhere."""
    found = before.operator
    for fact, _block, time_ms in seen:
        match fact:
            case events.OperatorRegistered():
                found = Operator(
                    operator_id=format_address(Address(fact.operator)),
                    owner=format_address(fact.owner),
                    status="ACTIVE",
                    stake=str(fact.stake),
                    slot=fact.slot,
                    registered_at=to_time(time_ms),
                )
            case _ if found is not None:
                found = _change_operator(found, fact)
    return OperatorStage(found)


def find_stakes(seen: Iterable[Dated], versions: Container[SetVersion]) -> dict[SetVersion, dict[OperatorId, Wei]]:
    """Replay operator registry events to find each signing key's stake in the given versions of the operator set.

    A version whose snapshot event is not in `seen` is left out of the result.
    """
    found: dict[SetVersion, dict[OperatorId, Wei]] = {}
    stakes: dict[OperatorId, Wei] = {}
    keys: dict[OperatorId, OperatorId] = {}
    active_from: dict[OperatorId, BlockNumber] = {}  # only operators that are still active
    for fact, block, _time_ms in seen:
        match fact:
            case events.OperatorRegistered():
                stakes[fact.operator], keys[fact.operator] = fact.stake, fact.operator
                active_from[fact.operator] = fact.active_from
            case events.OperatorStakeIncreased() | events.OperatorSlashed():
                stakes[fact.operator] = fact.stake
            case events.SigningKeyRotated():
                keys[fact.operator] = fact.signing_key
            case events.OperatorUnjailed():
                active_from[fact.operator] = fact.active_from
            case events.OperatorJailed() | events.OperatorDeregistered() | events.OperatorEjected():
                active_from.pop(fact.operator, None)
            case events.OperatorSetSealed() if fact.version in versions:
                found[fact.version] = {keys[one]: stakes[one] for one, first in active_from.items() if first <= block}
    return found


def to_time(time_ms: int) -> datetime:
    return datetime.fromtimestamp(time_ms / 1000, UTC)


def _create_submission(
    fact: events.ProjectCreated | events.SubmissionCommitted, block: BlockNumber, at: datetime
) -> Submission:
    """Build a submission from the event that created it. A project's baseline starts out as already revealed."""
    if isinstance(fact, events.SubmissionCommitted):
        return Submission(
            project_id=fact.project_id,
            index=fact.index,
            contributor=format_address(fact.contributor),
            status=SubmissionStatus.COMMITTED.name,
            outcome=None,
            committed_at=at,
            committed_block=block,
        )
    return Submission(
        project_id=fact.project_id,
        index=0,
        contributor=format_address(fact.owner),
        status=SubmissionStatus.REVEALED.name,
        outcome=None,
        committed_at=at,
        committed_block=block,
        parameters_cid=fact.params.parameters_cid,
    )


def _change_submission(old: Submission, fact: events.Fact, at: datetime) -> Submission:
    match fact:
        case events.HeadWaits():
            return replace(old, reveal_until=fact.until if fact.need is Need.REVEAL else None)
        case events.SubmissionRevealed():
            status, cid = SubmissionStatus.REVEALED.name, fact.parameters_cid
            return replace(old, status=status, parameters_cid=cid, reveal_until=None)
        case events.ClaimEntered():
            return replace(old, claim_number=fact.number)
        case events.CheckStarted():
            return replace(old, is_check=True)
        case events.SubmissionReopened():
            return replace(old, status=SubmissionStatus.REVEALED.name, reopened=old.reopened + 1)
        case events.TaskOpened():
            return replace(old, status=SubmissionStatus.EVALUATING.name)
        case events.SubmissionSettled():
            final = replace(old, status=SubmissionStatus.FINAL.name, outcome=fact.outcome.name, settled_at=at)
            if final.outcome not in SCORED:
                return final
            return replace(
                final,
                champion_score=fact.champion_score,
                challenger_score=fact.challenger_score,
                gain_lower_bound=fact.gain_lower_bound,
            )
        case _:
            return _apply_payment_event(_apply_offer_event(old, fact), fact)


def _apply_offer_event(old: Submission, fact: events.Fact) -> Submission:
    match fact:
        case events.SubmissionOffered():
            return replace(old, price=str(fact.price))
        case events.KeyPublished():
            return replace(old, key=f"0x{fact.key.hex()}")
        case events.SubmissionReturned():
            amounts = map(str, (fact.rewards_paid, fact.remainder, fact.paid_limit))
            return replace(old, returned=Return(fact.champion_index, *amounts))
        case events.WinUndone():
            return replace(old, is_undone=True)
        case _:
            return old


def _apply_payment_event(old: Submission, fact: events.Fact) -> Submission:
    match fact:
        case events.BondReturned():
            return replace(old, bond_returned=str(fact.amount))
        case events.KeyAwaited():
            return replace(old, reward=str(fact.amount), reward_status="AWAITING_KEY", reward_until=fact.until)
        case events.RewardWithheld():
            return replace(old, reward=str(fact.amount), reward_status="WITHHELD", reward_until=fact.until)
        case events.RewardDisputed():
            return replace(old, reward_status="DISPUTED", reward_until=fact.until)
        case events.RewardPaid():
            return replace(old, reward=str(fact.amount), reward_status="PAID")
        case events.RewardReturned():
            return replace(old, reward_status="RETURNED")
        case _:
            return old


def _create_project(fact: events.ProjectCreated, block: BlockNumber, at: datetime) -> Project:
    params = fact.params
    values = {field.name: getattr(params, field.name) for field in fields(Terms)}
    amounts = {name: str(values[name]) for name in ("max_reward", "reward_rate", "bond", "fee")}
    return Project(
        project_id=fact.project_id,
        status=ProjectStatus.BASELINE.name,
        owner=format_address(fact.owner),
        token=format_address(params.token),
        created_at=at,
        created_block=block,
        open_until=params.open_until,
        pool_left="0",
        champion_index=None,
        champion_score=None,
        champion_cid=None,
        baseline_score=None,
        submission_count=0,
        metadata_cid=params.metadata_cid,
        published_metadata_cid=params.metadata_cid,
        terms=Terms(**{**values, **amounts, "reward_rule": params.reward_rule.name}),
    )


def _change_project(old: Project, fact: events.Fact, block: BlockNumber) -> Project:
    match fact:
        case events.GateNamed():
            return replace(old, gate=format_address(fact.gate))
        case events.ProjectOpened():
            return replace(old, status=ProjectStatus.OPEN.name)
        case events.ProjectClosed():
            return replace(old, status=ProjectStatus.CLOSED.name, open_until=min(old.open_until, block))
        case events.ProjectSuspended():
            return replace(old, status=ProjectStatus.SUSPENDED.name)
        case events.ProjectCancelled():
            return replace(old, status=ProjectStatus.CANCELLED.name)
        case _:
            return old


def _change_operator(old: Operator, fact: events.Fact) -> Operator:
    match fact:
        case events.OperatorStakeIncreased() | events.OperatorSlashed():
            return replace(old, stake=str(fact.stake))
        case events.OperatorOwnerChanged():
            return replace(old, owner=format_address(fact.owner))
        case events.OperatorJailed():
            return replace(old, status="JAILED")
        case events.OperatorUnjailed():
            return replace(old, status="ACTIVE")
        case events.OperatorDeregistered():
            return replace(old, status="EXITING")
        case events.OperatorEjected():
            return replace(old, status="EJECTED")
        case events.OperatorExited():
            return replace(old, status="EXITED", stake="0")
        case _:
            return old
