"""Pairs values in the portal's database with the contract calls that should return them, to detect differences."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec
from sqlalchemy import func, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import read_project, select_projects
from services.portal.projection.tables import Place, facts, operators, projects, state, submissions
from services.portal.schemas import Competition, Operator, Project, Submission
from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import OperatorRecord, OperatorStatus, StoredProject, StoredSubmission
from zarathustra.core.competition import Competition as StoredCompetition
from zarathustra.core.competition import Phase
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import PROJECTS_OF_MARKET, ProjectStatus, SubmissionStatus, market_of
from zarathustra.core.types import BlockHash, BlockNumber, ProjectId

MAX_SUBMISSIONS: Final = 200  # per comparison; each needs one contract call

START: Final[Place] = (0, -1)


class Count(NamedTuple):
    """The number of projects in a market."""

    projects: int


class Claim(NamedTuple):
    """The expected result of one contract call. `parse` decodes the result, and `values` has its expected fields."""

    about: str
    view: ViewCall
    parse: Callable[[Any], object]
    values: Mapping[str, object]

    def find_differences(self, answer: Any) -> Sequence[str]:
        """Describe each field in which the contract's result differs from the expected value."""
        stored = self.parse(answer)
        return [
            f"{self.about}: {name} is {getattr(stored, name)!r}, shown is {value!r}"
            for name, value in self.values.items()
            if getattr(stored, name) != value
        ]


@dataclass(frozen=True)
class Snapshot:
    """The contract state that the portal's database expects at one block, for one batch of submissions.

    `last` is the cursor from which the next batch continues.
    """

    block: BlockNumber
    block_hash: BlockHash
    claims: tuple[Claim, ...]
    last: Place


async def take_snapshot(connection: AsyncConnection, deployment: Deployment, after: Place) -> Snapshot | None:
    """Collect the expected contract state of a batch of submissions, their projects, and all operators.

    Returns None before the first block, and while the database has events beyond the indexer's checkpoint. The caller
    must hold the write lock.
    """
    tip = (await connection.execute(select(state.c.block_number, state.c.block_hash))).one()
    newest = await connection.scalar(select(func.max(facts.c.block_number)).where(facts.c.is_live))
    if tip.block_number is None or (newest or 0) > tip.block_number:
        return None
    place = tuple_(submissions.c.project_id, submissions.c.index)
    chosen = select(submissions).where(place > after).order_by(submissions.c.project_id, submissions.c.index)
    rows = (await connection.execute(chosen.limit(MAX_SUBMISSIONS))).all()
    batch = [msgspec.json.decode(row.document, type=Submission) for row in rows]
    # The indexer may have got the file with a new market first.
    entered = [one for one in batch if market_of(ProjectId(one.project_id)) in deployment.markets]
    named = {one.project_id for one in entered}
    selected = await connection.execute(select_projects().where(projects.c.project_id.in_(named)))
    published = [read_project(row) for row in selected.mappings()]
    registered = await connection.scalars(select(operators.c.document))
    number_of_market = projects.c.project_id // PROJECTS_OF_MARKET
    counted = await connection.execute(select(number_of_market, func.count()).group_by(number_of_market))
    counts: dict[int, int] = {number: count for number, count in counted}  # noqa: C416  (rows are no pairs)
    governance = deployment.get_contract(abi.GOVERNANCE)
    return Snapshot(
        block=tip.block_number,
        block_hash=tip.block_hash,
        claims=(
            *(claim_count(market, counts.get(number, 0)) for number, market in deployment.markets.items()),
            *(claim_project(deployment, project) for project in published),
            *(
                claim_competition(holdout, project.project_id, project.competition)
                for project in published
                if project.competition and (holdout := deployment.find_holdout(ProjectId(project.project_id)))
            ),
            *(claim_submission(deployment, one) for one in entered),
            *(claim_operator(governance, msgspec.json.decode(document, type=Operator)) for document in registered),
        ),
        last=find_last(batch),
    )


def find_last(entered: Sequence[Submission]) -> Place:
    """Return the cursor from which the next batch of submissions is compared with the chain.

    The cursor is this batch's last submission. After the final batch, it wraps around to the beginning.
    """
    return (entered[-1].project_id, entered[-1].index) if len(entered) == MAX_SUBMISSIONS else START


def claim_count(market: Contract, count: int) -> Claim:
    view = ViewCall(market, "projectCount")
    return Claim("the market", view, lambda answer: Count(*view.parse(answer)), Count(count)._asdict())


def claim_project(deployment: Deployment, project: Project) -> Claim:
    values = {
        "status": ProjectStatus[project.status],
        "owner": parse_address(project.owner),
        "open_until": project.open_until,
        "submission_count": project.submission_count + 1,  # the contract counts the baseline
        "champion_index": project.champion_index or 0,
        "champion_score": project.champion_score or 0,
    }
    view = ViewCall(deployment.get_market(ProjectId(project.project_id)), "getProject", (project.project_id,))
    return Claim(f"project {project.project_id}", view, partial(view.parse_struct, value_class=StoredProject), values)


def claim_competition(holdout: Contract, project_id: int, competition: Competition) -> Claim:
    values = {
        "phase": Phase[competition.phase],
        "turn_until": 0 if competition.turn_until is None else int(competition.turn_until.timestamp()),
        "claims": competition.claim_count,
        "best": 0 if competition.best_claim is None else competition.best_claim.number,
    }
    view = ViewCall(holdout, "competitionOf", (project_id,))
    return Claim(f"competition {project_id}", view, partial(view.parse_struct, value_class=StoredCompetition), values)


def claim_submission(deployment: Deployment, submission: Submission) -> Claim:
    values = {
        "status": SubmissionStatus[submission.status],
        "outcome": Outcome[submission.outcome or Outcome.NONE.name],
        "contributor": parse_address(submission.contributor),
    }
    market = deployment.get_market(ProjectId(submission.project_id))
    view = ViewCall(market, "getSubmission", (submission.project_id, submission.index))
    about = f"submission {submission.index} of project {submission.project_id}"
    return Claim(about, view, partial(view.parse_struct, value_class=StoredSubmission), values)


def claim_operator(governance: Contract, operator: Operator) -> Claim:
    values = {"status": OperatorStatus[operator.status], "stake": int(operator.stake), "slot": operator.slot}
    view = ViewCall(governance, "getOperator", (parse_address(operator.operator_id),))
    return Claim(
        f"operator {operator.operator_id}", view, partial(view.parse_struct, value_class=OperatorRecord), values
    )
