"""An account's submissions, competitions and balances."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from sqlalchemy import ColumnElement, RowMapping, Select, and_, func, or_, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.actions import RESUME, find_offer_deadline, list_entrant_actions
from services.portal.projection.entrants import read_latest
from services.portal.projection.money import find_lost_bond
from services.portal.projection.reads.owners import read_owner_record
from services.portal.projection.reads.queries import (
    Part,
    cut,
    read_claim,
    read_project,
    read_units,
    select_projects,
)
from services.portal.projection.reads.standings import list_standings, read_board
from services.portal.projection.reads.story import explain, parse_reason, read_miss
from services.portal.projection.tables import (
    REPORT,
    accounts,
    claims,
    facts,
    files,
    operators,
    projects,
    submissions,
)
from services.portal.schemas import (
    AccountSummary,
    Balance,
    Claim,
    Entry,
    Operator,
    Page,
    Participation,
    Project,
    Submission,
    Token,
)
from zarathustra.chain.contract_releases import Release
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.port import Deployment
from zarathustra.core.events import EntriesChosen, ModelRegistered, PayeeSet
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Address, ProjectId

MAX_ENTRIES: Final = 5_000  # per account; each one costs a bond, and only the newest are counted
MAX_COMPETITIONS: Final = 50  # without a claim; anyone can register models in an account's name for the price of gas
MAX_RANKED: Final = 20  # the latest competitions, because a rank takes a whole leaderboard
BASELINE: Final = 0


class Step(NamedTuple):
    """A submission's next step, if any, and the last block in which its contributor can take it."""

    text: str
    deadline: int | None = None


def find_next_step(submission: Submission, project: Project, release: Release) -> Step:
    """Return what the contributor should do next, or what will happen anyway."""
    match submission.status:
        case SubmissionStatus.COMMITTED.name if project.is_sealed(release):
            return Step("Offer the entry", find_offer_deadline(submission, project.terms))
        case SubmissionStatus.COMMITTED.name if not release.reveals_in_turn:
            return Step("Reveal the entry", (submission.committed_block or 0) + project.terms.reveal_blocks)
        case SubmissionStatus.COMMITTED.name if submission.reveal_until is not None:
            return Step("Reveal the entry", submission.reveal_until)
        case SubmissionStatus.COMMITTED.name:
            return Step("Wait for its turn, then reveal the entry")
        case SubmissionStatus.REVEALED.name | SubmissionStatus.EVALUATING.name if (
            submission.reopened and not submission.is_secret
        ):
            return Step(f"No verdict yet. Keep `{RESUME}` running: since contracts 0.3.0 it prepays further tasks")
        case SubmissionStatus.REVEALED.name | SubmissionStatus.EVALUATING.name:
            return Step("Operators are scoring it; there is nothing to do")
    return _find_reward_step(submission)


def _find_reward_step(submission: Submission) -> Step:
    match submission.reward_status:
        case "AWAITING_KEY":
            return Step("The reward waits for the model's key, which operators publish", submission.reward_until)
        case "WITHHELD" | "DISPUTED":
            return Step(f"The reward is paid unless it is disputed by block {submission.reward_until:,}")
        case "PAID":
            return Step("Withdraw the reward, if you have not yet")
    return Step("")


async def read_account(connection: AsyncConnection, account: bytes) -> AccountSummary:
    """Return an account's summary. An unknown address gets an empty one."""
    name = format_address(Address(account))
    counts = select(submissions.c.status, func.count()).where(is_entered_by(name)).group_by(submissions.c.status)
    owned = select(projects.c.project_id).join(submissions, submissions.c.project_id == projects.c.project_id)
    is_owner = and_(submissions.c.index == BASELINE, submissions.c.contributor == name)
    numbers = await connection.scalars(owned.where(is_owner).order_by(projects.c.project_id.desc()).limit(MAX_ENTRIES))
    competitions = await _read_competitions(connection, account, name)
    return AccountSummary(
        account=name,
        submissions={row[0]: row[1] for row in await connection.execute(counts.order_by(submissions.c.status))},
        balances=await _read_balances(connection, account, name, competitions),
        operators=await _find_operators(connection, name),
        projects=tuple(numbers),
        competitions=competitions,
        record=await read_owner_record(connection, name),
    )


async def list_entries(connection: AsyncConnection, account: bytes, part: Part, deployment: Deployment) -> Page[Entry]:
    """Return an account's submissions with their next steps, the newest project first."""
    place = part.parse(2)
    order = (submissions.c.project_id.desc(), submissions.c.index.desc())
    query = (
        _select_entries().where(is_entered_by(format_address(Address(account)))).order_by(*order).limit(part.limit + 1)
    )
    if place:
        query = query.where(tuple_(submissions.c.project_id, submissions.c.index) < place)
    rows = (await connection.execute(query)).mappings().all()
    named = await read_projects(connection, {row["project_id"] for row in rows})
    found = [await _read_entry(connection, row, named[row["project_id"]], deployment) for row in rows]
    return cut(found, part, lambda last: f"{last.submission.project_id}_{last.submission.index}")


def is_entered_by(account: str) -> ColumnElement[bool]:
    """Build the SQL condition for an account's submissions, without baselines and their checks."""
    return and_(submissions.c.contributor == account, submissions.c.index != BASELINE, ~submissions.c.is_check)


def _select_entries() -> Select[Any]:
    is_own = and_(files.c.kind == REPORT, files.c.cid == submissions.c.report_cid)
    chosen = select(submissions.c.project_id, submissions.c.document, files.c.document.label("reason"))
    return chosen.join_from(submissions, files, is_own, isouter=True)


async def read_projects(connection: AsyncConnection, numbers: set[int]) -> Mapping[int, Project]:
    rows = await connection.execute(select_projects().where(projects.c.project_id.in_(numbers)))
    return {project.project_id: project for project in map(read_project, rows.mappings())}


async def _read_entry(connection: AsyncConnection, row: RowMapping, project: Project, deployment: Deployment) -> Entry:
    submission = msgspec.json.decode(row["document"], type=Submission)
    reason = parse_reason(row["reason"])
    release = deployment.get_release(ProjectId(project.project_id))
    step = find_next_step(submission, project, release)
    return Entry(
        submission=submission,
        title=project.title,
        next_step=step.text,
        deadline=step.deadline,
        token=project.token,
        lost=str(find_lost_bond(submission, project.terms, await read_claim(connection, submission))),
        reason=None if reason is None else explain(reason),
        unit=project.unit,
        miss=await read_miss(connection, submission, project),
    )


async def _read_competitions(connection: AsyncConnection, account: bytes, name: str) -> tuple[Participation, ...]:
    """Return an account's competitions: those where it made or paid for a claim, and the latest that it entered."""
    is_its = or_(claims.c.author == name, claims.c.payer == name)
    latest = select(claims.c.document).where(is_its).order_by(claims.c.project_id.desc(), claims.c.number)
    own: dict[int, list[Claim]] = {}
    for document in await connection.scalars(latest.limit(MAX_ENTRIES)):
        claim = msgspec.json.decode(document, type=Claim)
        own.setdefault(claim.project_id, []).append(claim)
    is_own = and_(facts.c.account == account, facts.c.type == ModelRegistered.__name__, facts.c.is_live)
    counted = select(facts.c.project_id, func.count()).where(is_own).group_by(facts.c.project_id)
    registered = {row[0]: row[1] for row in await connection.execute(counted)}
    choices = await read_latest(connection, EntriesChosen, facts.c.account == account)
    registered |= {choice.project_id: len(choice.commitments) for choice in choices}
    named_payees = await read_latest(connection, PayeeSet, facts.c.account == account)
    payees: dict[int, str] = {one.project_id: format_address(one.payee) for one in named_payees}
    named = await read_projects(connection, {*own, *sorted(registered)[-MAX_COMPETITIONS:]})
    ranks = {number: await _read_ranks(connection, named[number], account) for number in sorted(named)[-MAX_RANKED:]}
    return tuple(
        Participation(
            project_id=project_id,
            title=project.title,
            phase=project.competition.phase,
            registered_models=registered.get(project_id, 0),
            claims=tuple(own.get(project_id, ())),
            next_step=" ".join(one.text for one in list_entrant_actions(project, own.get(project_id, ()), name)),
            token=project.token,
            unit=project.unit,
            payee=payees.get(project_id),
            **ranks.get(project_id, {}),
            prize=project.paid if (winner := project.competition.winner) and winner.contributor == name else "0",
        )
        for project_id, project in sorted(named.items(), reverse=True)
        if project.competition is not None
    )


async def _read_ranks(connection: AsyncConnection, project: Project, account: bytes) -> dict[str, Any]:
    """Return an account's places on a competition's two leaderboards, as fields of `Participation`."""
    name, board = format_address(Address(account)), await read_board(connection, project.project_id)
    return {
        "rank": next((row.place for row in await list_standings(connection, project) if row.account == name), None),
        "public_rank": next((row.place for row in (board.rows if board else ()) if row.account == account), None),
    }


async def read_credit(connection: AsyncConnection, account: str, token: str) -> str:
    """Return the amount of a token that an account can withdraw."""
    return (await _read_credits(connection, parse_address(account))).get(token, "0")


async def _read_credits(connection: AsyncConnection, account: bytes) -> dict[str, str]:
    document = await connection.scalar(select(accounts.c.document).where(accounts.c.account == account))
    return msgspec.json.decode(document or b"{}", type=dict[str, str])


async def _read_balances(
    connection: AsyncConnection, account: bytes, name: str, competitions: Sequence[Participation]
) -> tuple[Balance, ...]:
    credited = await _read_credits(connection, account)
    sums = {kind: Counter[str]() for kind in ("won", "withheld", "lost", "locked")}
    for competition in competitions:
        bonded = [claim for claim in competition.claims if (claim.payer or claim.author) == name]
        sums["lost"][competition.token] += sum(int(claim.lost) for claim in bonded)
        sums["locked"][competition.token] += sum(int(claim.locked) for claim in bonded)
    latest = select(submissions.c.project_id, submissions.c.document).where(submissions.c.contributor == name)
    rows = (await connection.execute(latest.order_by(submissions.c.project_id.desc()).limit(MAX_ENTRIES))).all()
    named = await read_projects(connection, {row.project_id for row in rows})
    for row in rows:
        project, one = named[row.project_id], msgspec.json.decode(row.document, type=Submission)
        if one.payer in {None, name}:
            sums["lost"][project.token] += find_lost_bond(one, project.terms)
        if one.reward_status in {"PAID", "AWAITING_KEY", "WITHHELD", "DISPUTED"}:
            kind = "won" if one.reward_status == "PAID" else "withheld"
            sums[kind][project.token] += int(one.reward or 0)
    tokens = sorted({*credited, *(token for counter in sums.values() for token, amount in counter.items() if amount)})
    units: Mapping[str, Token] = await read_units(connection, tokens)
    return tuple(
        Balance(
            token=token,
            credit=credited.get(token, "0"),
            **{kind: str(counter[token]) for kind, counter in sums.items()},
            unit=units.get(token),
        )
        for token in tokens
    )


async def _find_operators(connection: AsyncConnection, name: str) -> tuple[str, ...]:
    """Return the operators that the account owns, or that have its address."""
    documents = await connection.scalars(select(operators.c.document).order_by(operators.c.operator_id))
    found = [msgspec.json.decode(document, type=Operator) for document in documents]
    return tuple(one.operator_id for one in found if name in {one.operator_id, one.owner})
