"""Database queries behind an account's to-do list and an owner's projects."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final

import msgspec
from sqlalchemy import and_, func, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection import actions
from services.portal.projection.actions import Action, QueueState
from services.portal.projection.history import read_events
from services.portal.projection.reads.accounts import MAX_ENTRIES, is_entered_by, read_projects
from services.portal.projection.reads.clock import ChainClock, read_clock
from services.portal.projection.tables import facts, stages, submissions
from services.portal.projection.views import ProjectStage
from services.portal.schemas import AccountSummary, Project, Submission
from zarathustra.chain.port import Deployment
from zarathustra.core import events
from zarathustra.core.competition import Phase
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus, SubmissionStatus
from zarathustra.core.types import ProjectId

MAX_OWNED: Final = 200  # the newest projects of one owner; each costs a few queries
NEVER: Final = datetime.max.replace(tzinfo=UTC)
CHAMPION_CHANGES: Final = (events.ModelImproved.__name__, events.ChampionRestored.__name__)


@dataclass(frozen=True)
class OwnedProject:
    """A project with its remaining funds and its owner's to-do items.

    `pool` and `budget` show funds that are not withdrawn yet, even after the project has closed.
    """

    project: Project
    pool: int
    budget: int
    pending: int
    actions: Sequence[Action]


async def list_actions(connection: AsyncConnection, summary: AccountSummary, deployment: Deployment) -> list[Action]:
    """Return an account's to-do list: first what is due, by deadline, and then what is coming up."""
    clock = await read_clock(connection)
    found = await _list_submission_actions(connection, summary.account, deployment, clock.block or 0)
    entered = await read_projects(connection, {one.project_id for one in summary.competitions})
    for one in summary.competitions:
        if competition := (project := entered[one.project_id]).competition:
            found += actions.list_check_actions(project)
            found += actions.list_entrant_actions(project, one.claims, summary.account)
            if clock.block_at and any(int(claim.locked) for claim in one.claims):
                found += actions.list_skip_actions(project, competition, summary.account, clock.block_at)
    for project in await list_pending_projects(connection, summary.account):
        found += await _list_expiry_actions(connection, project, summary.account, clock)
    for owned in await list_owned(connection, summary.projects):
        found += [one for one in owned.actions if one not in found]  # an owner can also wait in the project's queue
    found += [actions.build_withdrawal(one.token, one.unit, one.credit) for one in summary.balances if int(one.credit)]
    dated = [one if one.block is None else replace(one, date=clock.estimate(one.block)) for one in found]
    return sorted(dated, key=lambda one: (not one.is_due, one.date or NEVER))


async def _list_submission_actions(
    connection: AsyncConnection, account: str, deployment: Deployment, head: int
) -> list[Action]:
    query = (
        select(submissions.c.document)
        .where(is_entered_by(account))
        .order_by(submissions.c.is_final, submissions.c.index.desc())
    )
    own = [msgspec.json.decode(one, type=Submission) for one in await connection.scalars(query.limit(MAX_ENTRIES))]
    projects = await read_projects(connection, {one.project_id for one in own})
    found: list[Action] = []
    for submission in own:
        project = projects[submission.project_id]
        if submission.status != SubmissionStatus.FINAL.name:
            release = deployment.get_release(ProjectId(project.project_id))
            queue = await _read_queue(connection, submission)
            found += actions.list_pending_actions(project, submission, queue, release)
        elif submission.reward_status == "AWAITING_KEY":
            found.append(actions.build_key_action(project, submission, head))
        elif submission.reward_status in ("WITHHELD", "DISPUTED"):
            found.append(actions.build_reward_action(project, submission, head))
        elif _is_being_verified(project, submission):
            found.append(actions.build_settle_action(project, submission))
    return found


async def _list_expiry_actions(
    connection: AsyncConnection, project: Project, account: str, clock: ChainClock
) -> list[Action]:
    """Return a to-do item for expiring the overdue submission that blocks a project's queue, if there is one.

    The item is left out if that is the account's own unrevealed submission, because the account would lose its bond.
    """
    pending = select(submissions.c.document).where(
        submissions.c.project_id == project.project_id, ~submissions.c.is_final
    )
    document = await connection.scalar(pending.order_by(submissions.c.index).limit(1))
    first = None if document is None else msgspec.json.decode(document, type=Submission)
    if first is None or (first.contributor == account and first.status == SubmissionStatus.COMMITTED.name):
        return []
    return actions.list_expiry_actions(project, first, await _read_queue(connection, first), clock.block or 0)


def _is_being_verified(project: Project, submission: Submission) -> bool:
    competition = project.competition
    if competition is None or competition.best_claim is None or competition.phase != Phase.VERIFICATION.name:
        return False
    return competition.best_claim.submission_index == submission.index


async def _read_queue(connection: AsyncConnection, submission: Submission) -> QueueState:
    of_project = facts.c.project_id == submission.project_id
    own = await read_events(connection, and_(of_project, facts.c.submission_index == submission.index))
    tasks = [one.fact for one in own if isinstance(one.fact, events.TaskOpened)]
    is_change = and_(of_project, facts.c.type.in_(CHAMPION_CHANGES), facts.c.is_live)
    changes = select(func.count()).where(is_change, facts.c.block_number >= submission.committed_block)
    return QueueState(
        ahead=await _count_pending(connection, submission.project_id, before=submission.index),
        is_overtaken=bool(await connection.scalar(changes)),
        prepaid_tasks=sum(one.fact.tasks for one in own if isinstance(one.fact, events.SubmissionExtended)),
        task=tasks[-1] if tasks else None,
    )


async def _count_pending(connection: AsyncConnection, project_id: int, *, before: int) -> int:
    is_pending = and_(submissions.c.project_id == project_id, ~submissions.c.is_final, submissions.c.index < before)
    return await connection.scalar(select(func.count()).where(is_pending)) or 0


async def list_owned(connection: AsyncConnection, project_ids: Sequence[int]) -> list[OwnedProject]:
    """Return these projects with their remaining funds and their owner's to-do items, in the given order."""
    projects, clock = await read_projects(connection, set(project_ids[:MAX_OWNED])), await read_clock(connection)
    return [await read_owned(connection, projects[number], clock) for number in project_ids if number in projects]


async def read_owned(connection: AsyncConnection, project: Project, clock: ChainClock) -> OwnedProject:
    pending = await _count_pending(connection, project.project_id, before=project.submission_count + 1)
    pool, budget = int(project.pool_left), int(project.budget_left)
    if project.status == ProjectStatus.CLOSED.name and not pending:
        pool, budget = await _read_closed_escrow(connection, project.project_id)
    now = clock.block_at or project.created_at
    found = actions.list_owner_actions(project, now, escrow=pool + budget, pending=pending)
    found += actions.list_check_actions(project)
    if pending:
        found += await _list_expiry_actions(connection, project, project.owner, clock)
    return OwnedProject(project, pool, budget, pending, found)


async def _read_closed_escrow(connection: AsyncConnection, project_id: int) -> tuple[int, int]:
    """Return the reward pool and evaluation budget that a closed project's owner has not withdrawn yet.

    Version 0.1.0 of the contracts emits no event for such a withdrawal, so there the funds always appear unwithdrawn.
    """
    newest = select(stages.c.document).where(stages.c.subject == f"{facts.c.project_id.name} {project_id}")
    document = await connection.scalar(newest.order_by(stages.c.block_number.desc()).limit(1))
    money = msgspec.json.decode(document or b"{}", type=ProjectStage).money
    is_return = and_(facts.c.project_id == project_id, facts.c.type == events.EscrowReturned.__name__)
    seen = await read_events(connection, is_return)
    returned = sum(one.fact.amount for one in seen if isinstance(one.fact, events.EscrowReturned))
    if not returned:
        return int(money.pool), int(money.budget)
    return max(0, int(money.pool) + int(money.budget) - returned), 0  # a reward that a dispute returned later


async def list_pending_projects(connection: AsyncConnection, account: str) -> list[Project]:
    """Return the projects in which an account has a pending submission."""
    query = select(submissions.c.project_id).where(submissions.c.contributor == account, ~submissions.c.is_final)
    return list((await read_projects(connection, set(await connection.scalars(query.limit(MAX_OWNED))))).values())


async def find_entered_models(connection: AsyncConnection, project_id: int, prefix: str) -> dict[str, int]:
    """Return the first submission of each model whose CID starts with `prefix`.

    Submissions that ended without a verdict on their model are left out, because that model may be entered again.
    """
    judged = [one.name for one in (Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE, Outcome.INVALID)]
    query = select(submissions.c.parameters_cid, func.min(submissions.c.index)).where(
        submissions.c.project_id == project_id,
        submissions.c.parameters_cid.startswith(prefix, autoescape=True),
        or_(~submissions.c.is_final, submissions.c.status.in_(judged)),
    )
    rows = await connection.execute(query.group_by(submissions.c.parameters_cid).limit(MAX_ENTRIES))
    return {row[0]: row[1] for row in rows}
