"""Reads a submission's progress and timeline, and lists an account's submissions."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.stored import RewardStatus, StoredProject
from zarathustra.core.competition import Competition, TaskKind
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import (
    SubmissionCommitted,
    SubmissionReturned,
    SubmissionSettled,
    TaskOpened,
    TaskSubmitted,
)
from zarathustra.core.formatting.explanations import (
    AWAITING_KEY,
    WIN_UNDONE,
    explain_baseline,
    explain_outcome,
    explain_refused_win,
    explain_returned,
)
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Offer, Submission, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.returned_offers import estimate_worth
from zarathustra.core.timeline import Seen, Situation, Step, build_timeline
from zarathustra.core.types import Address, BlockNumber, Cid, OperatorId, ProjectId, SubmissionIndex, Wei
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.strict_json import parse_object
from zarathustra.sdk.accounts.rewards import Reward, fetch_reward
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import Entry, fetch_entry
from zarathustra.sdk.projects.winners import find_winner
from zarathustra.sdk.submissions.retrying import Notice, log_notice

WIDENING: Final = 8  # the factor by which the search for a commit grows


@dataclass(frozen=True)
class Progress:
    """A submission with its history and the meaning of its outcome.

    Attributes:
        submission: The on-chain record, with the status, the outcome and the scores.
        steps: The stages that the submission has reached, in order.
        reason: Why the evaluation produced no scores, if it did not.
        report_cid: The IPFS address of the operators' evaluation report, once there is one.
        kind: In a competition with a checked test set, whether the submission is that check or an entrant's claim.
        miss: Why a model of a continuous project got NOT_IMPROVED. `explanation` includes it.
        reward: In a continuous project, a winner's reward and the time from which it can be withdrawn.
        reduction: Why the cap or the pool reduced that reward, if it did. `explanation` includes it.
        prize: The formatted amount that the submission has won in a finished competition, if it has.
        lost_bond: The loss as text, such as "0.01 ETH of 0.03 ETH". It is empty after a win, or if it is unknown.
        lost_bond_wei: In a continuous project, the part of a final submission's bond that was not refunded. It is None
            while that is unknown, and on contracts 0.1.0.
        is_sealed: Whether the project takes sealed models, so that no outcome costs more than one fee.
        price: A sealed model's price in wei, once it is offered.
        is_key_published: Whether a sealed model's key is on chain, which makes it public. None for a plain model.
        is_key_awaited: Whether a winner's reward waits for that key.
        overtaken: Why a rival's win has sent the model back unscored, if it has. `explanation` is then this text.
        overtaken_by: The submission that was the champion at that time.
        worth_wei: An estimate of what the returned model would earn against that champion, if its offer implies one.
    """

    project_id: ProjectId
    index: SubmissionIndex
    submission: Submission
    steps: tuple[Step, ...]
    reason: Reason | None
    report_cid: Cid | None
    is_claim: bool = False  # it is a claim in a competition on a hidden test set
    kind: TaskKind = TaskKind.OTHER
    miss: str = ""
    reward: Reward | None = None
    reduction: str = ""
    prize: str = ""
    lost_bond: str = ""
    lost_bond_wei: Wei | None = None
    is_sealed: bool = False
    price: Wei | None = None
    is_key_published: bool | None = None
    is_key_awaited: bool = False
    overtaken: str = ""
    overtaken_by: SubmissionIndex | None = None
    worth_wei: Wei | None = None

    def __repr__(self) -> str:
        rows = {"submission": f"{self.index} of project {self.project_id}", "status": self.status}
        if self.submission.outcome is not Outcome.NONE:
            rows["outcome"] = f"{self.submission.outcome.name}: {self.explanation}"
        if self.reward:
            rows["reward"] = str(self.reward)
        if self.lost_bond:
            rows["bond lost"] = self.lost_bond
        return format_rows(rows)

    @property
    def status(self) -> str:
        """The latest step, in words."""
        return self.steps[-1].text if self.steps else self.submission.status.name.lower()

    @property
    def is_finished(self) -> bool:
        """Whether the submission is final, and no key is awaited."""
        return self.submission.status is SubmissionStatus.FINAL and not self.is_key_awaited

    @property
    def explanation(self) -> str:
        """What the outcome means and what to do next."""
        if self.index == BASELINE_INDEX:
            return explain_baseline(self.submission.outcome, self.reason)
        if self.overtaken:
            return self.overtaken
        if self.prize:
            return f"Operators confirmed the claim on the hidden test set, and it has won {self.prize}."
        if self.submission.outcome is Outcome.IMPROVED and self.is_key_published is False:
            return AWAITING_KEY if self.is_key_awaited else WIN_UNDONE
        if self.reduction:
            return f"{explain_outcome(self.submission.outcome)} {self.reduction}"
        return explain_outcome(
            self.submission.outcome,
            self.reason,
            is_claim=self.is_claim,
            kind=self.kind,
            miss=self.miss,
            is_fee_lost=None if self.lost_bond_wei is None else self.lost_bond_wei > 0,
            is_sealed=self.is_sealed,
        )


async def fetch_progress(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> Progress:
    """Read a submission's state and timeline from the chain. Raises Invalid(REVERTED) if it does not exist."""
    project = await reader.market.fetch_stored_project(project_id)
    submission = await reader.market.fetch_submission(project_id, index)
    competition = await reader.holdout.fetch_competition(project_id)
    seen = await _find_events(reader, project_id, index, project, submission)
    if submission.status is not SubmissionStatus.FINAL:  # it may have ended between the two reads
        seen = [event for event in seen if not isinstance(event.fact, SubmissionSettled | SubmissionReturned)]
    posted = _find_last_event(seen, TaskSubmitted)
    report_cid = None if posted is None else Cid(posted.proof_of_task)
    situation = Situation(
        ahead=max(0, index - project.head),
        head=await reader.tasks.fetch_block_number(),
        stakes=await _fetch_stakes(reader, _find_last_event(seen, TaskOpened)),
    )
    settled_at = next((event.block_number for event in seen if isinstance(event.fact, SubmissionSettled)), None)
    is_challenger = index != BASELINE_INDEX and not competition.deadline
    has_won = is_challenger and submission.outcome is Outcome.IMPROVED
    is_miss = is_challenger and submission.outcome is Outcome.NOT_IMPROVED
    lost = await _fetch_lost_bond(reader, project_id, index, project, settled_at) if is_challenger else None
    reward = await fetch_reward(reader, project_id, index, settled_at) if has_won and settled_at else None
    winner = await find_winner(reader, project_id, competition) if index == project.champion_index else None
    is_sealed = is_challenger and await reader.market.fetch_is_sealed(project_id)
    # The reward is read first, because a key that arrives in between would otherwise look like an undone win.
    withheld = await reader.market.fetch_withheld(project_id, index) if is_sealed and has_won else None
    offer = await reader.market.fetch_offer(project_id, index) if is_sealed else None
    returned = _find_last_event(seen, SubmissionReturned)
    return Progress(
        project_id=project_id,
        index=index,
        submission=submission,
        steps=build_timeline(seen, situation),
        reason=None if report_cid is None else await _fetch_reason(reader, report_cid),
        report_cid=report_cid,
        is_claim=index != BASELINE_INDEX and competition.deadline != 0 and not competition.is_check(index),
        kind=classify_submission(competition, index),
        miss=await _fetch_miss(reader, project_id, submission, project, offer) if is_miss else "",
        reward=reward,
        reduction=await _explain_reduction(reader, project_id, project, submission, reward) if reward else "",
        prize=winner.amount if winner else "",
        lost_bond="" if lost is None or has_won else await _format_lost_bond(reader, project, lost),
        lost_bond_wei=lost,
        is_sealed=is_sealed,
        price=None if offer is None else offer.price,
        is_key_published=None if offer is None else offer.key is not None,
        is_key_awaited=withheld is not None and withheld.status is RewardStatus.AWAITING_KEY,
        overtaken=await _explain_return(reader, project, returned, offer) if returned else "",
        overtaken_by=returned.champion_index if returned else None,
        worth_wei=estimate_worth(returned) if returned else None,
    )


async def log_result(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> None:
    """Log a final submission's reward or, if a sealed model has earned none, the reason."""
    with suppress(Retry):  # an outage must not make a finished submission look failed
        progress = await fetch_progress(reader, project_id, index)
        if progress.is_key_published is False or progress.overtaken:
            log_notice(Notice("outcome", f"{progress.submission.outcome.name}. {progress.explanation}"))
        elif progress.reward:
            log_notice(Notice("reward", str(progress.reward)))


async def fetch_events(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> Sequence[Seen]:
    """Return a submission's on-chain events in order. Raises Invalid(REVERTED) if it does not exist."""
    project = await reader.market.fetch_stored_project(project_id)
    submission = await reader.market.fetch_submission(project_id, index)
    return await _find_events(reader, project_id, index, project, submission)


async def list_submissions(
    reader: Reader, contributor: Address, *, project_id: ProjectId | None = None
) -> Sequence[Entry]:
    """Return the submissions of an account in the order of their commits, of one project or of all."""
    if project_id is not None:
        places = await _find_in_storage(reader, contributor, [project_id])
    else:
        search = EventSearch(reader.rpc, reader.deployment)
        try:
            commits = await search.find_commits(contributor, reader.deployment.deployed_at)
            places = [(fact.project_id, fact.index) for fact in commits]
        except Refused:  # the node lacks old logs; storage has every submission, but in the order of projects
            places = await _find_in_storage(reader, contributor, await reader.market.fetch_project_ids())
    return [await fetch_entry(reader, *place) for place in places]


async def _find_in_storage(
    reader: Reader, contributor: Address, projects: Sequence[ProjectId]
) -> list[tuple[ProjectId, SubmissionIndex]]:
    places = []
    for project_id in projects:
        with suppress(Invalid):  # an unknown project has no submissions
            places += [(project_id, index) for index in await reader.market.fetch_indexes_of(project_id, contributor)]
    return places


def classify_submission(competition: Competition, index: SubmissionIndex) -> TaskKind:
    """Return whether a submission is the check of a test set, a claim on a checked test set, or neither."""
    if index == BASELINE_INDEX or not competition.has_check:
        return TaskKind.OTHER
    return TaskKind.CHECK if competition.is_check(index) else TaskKind.CLAIM


async def _find_events(
    reader: Reader, project_id: ProjectId, index: SubmissionIndex, project: StoredProject, submission: Submission
) -> Sequence[Seen]:
    """Return a submission's events from its commit on.

    The contract stores only the block of the reveal, which can be any time after the commit. The search therefore
    starts shortly before that block, and goes further back until it includes the commit.
    """
    search, blocks = EventSearch(reader.rpc, reader.deployment), max(1, project.reveal_blocks)
    while True:
        first = project.created_at if index == BASELINE_INDEX else max(project.created_at, submission.since - blocks)
        seen = await search.find_of_submission(project_id, index, BlockNumber(first))
        if first == project.created_at or any(isinstance(one.fact, SubmissionCommitted) for one in seen):
            return seen
        blocks *= WIDENING


def _find_last_event[F](seen: Sequence[Seen], kind: type[F]) -> F | None:
    return next((one.fact for one in reversed(seen) if isinstance(one.fact, kind)), None)


async def _fetch_stakes(reader: Reader, opened: TaskOpened | None) -> Mapping[OperatorId, Wei]:
    """Return the stakes of the operators that evaluate a task."""
    if opened is None:
        return {}
    sealed = await reader.tasks.fetch_operator_set(opened.set_version)
    return sealed.stakes


async def _fetch_miss(
    reader: Reader, project_id: ProjectId, submission: Submission, project: StoredProject, offer: Offer | None
) -> str:
    from zarathustra.formats.gain_texts import explain_miss
    from zarathustra.sdk.projects.scoring import fetch_measure  # loads numpy

    if offer is not None and submission.gain_lower_bound >= project.min_gain:
        token = await reader.tokens.fetch(project.token)
        return explain_refused_win(project, gain=submission.gain_lower_bound, price=offer.price, token=token)
    return explain_miss(
        await fetch_measure(reader, project_id),
        champion=submission.champion_score,
        challenger=submission.challenger_score,
        bound=submission.gain_lower_bound,
        min_gain=project.min_gain,
    )


async def _explain_return(
    reader: Reader, project: StoredProject, returned: SubmissionReturned, offer: Offer | None
) -> str:
    token = await reader.tokens.fetch(project.token)
    return explain_returned(returned, token, is_plain=offer is None)


async def _fetch_lost_bond(
    reader: Reader,
    project_id: ProjectId,
    index: SubmissionIndex,
    project: StoredProject,
    settled_at: BlockNumber | None,
) -> Wei | None:
    """Compute the loss from the contract's refund, because the outcome alone does not determine it."""
    if settled_at is None:
        return None
    returned = await EventSearch(reader.rpc, reader.deployment).find_returned_bond(project_id, index, settled_at)
    return None if returned is None else Wei(project.bond - returned)


async def _format_lost_bond(reader: Reader, project: StoredProject, lost: Wei) -> str:
    token = await reader.tokens.fetch(project.token)
    return f"{token.format(lost)} of {token.format(project.bond)}"


async def _explain_reduction(
    reader: Reader, project_id: ProjectId, project: StoredProject, submission: Submission, reward: Reward
) -> str:
    from zarathustra.formats.cap_texts import explain_reduction  # loads numpy

    funds = await reader.market.fetch_task_funds(project_id, submission.k)
    is_pool_limited = funds is not None and reward.amount == funds.reserved
    gain, amount = submission.gain_lower_bound, reward.amount
    return explain_reduction(project, gain=gain, reward=amount, is_pool_limited=is_pool_limited, token=reward.token)


async def _fetch_reason(reader: Reader, report_cid: Cid) -> Reason | None:
    """Return why an evaluation report has no scores, or None if it has scores or cannot be read."""
    try:
        return parse_reason(await reader.artefacts.fetch(report_cid, max_bytes=MAX_REPORT_BYTES))
    except (Invalid, Retry, KeyError):
        return None


def parse_reason(report: bytes) -> Reason | None:
    """Return why an evaluation report has no scores, or None if it has scores.

    Raises KeyError for a reason code from a later release, and Invalid if the report is malformed.
    """
    code = parse_object(report, max_bytes=MAX_REPORT_BYTES)["reason"]
    return Reason.from_code(str(code)) if code else None
