"""Pure functions that build an account's to-do list: the steps that protect its bonds and collect its money."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, Final

from msgspec import Meta

from services.portal.projection.competitions import to_date
from services.portal.projection.duties import build_state
from services.portal.projection.views import build_offer
from services.portal.schemas import (
    Account,
    Amount,
    Block,
    Claim,
    Competition,
    Hash,
    Project,
    Submission,
    Terms,
    Token,
)
from services.portal.tokens import get_token
from zarathustra.chain.contract_releases import Release
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.competition import Phase, is_claim_running_out
from zarathustra.core.competition.duties import Duty, Role, Step, list_duties
from zarathustra.core.events import TaskOpened
from zarathustra.core.offers import find_min_pool
from zarathustra.core.project import FREE_TASKS, KEY_BLOCKS, ProjectStatus, SubmissionStatus
from zarathustra.core.types import ZERO_ADDRESS

RESUME: Final = "zarathustra submission resume --wait"
IF_LEFT: Final = "If you left it with a relayer, that does this for you."
KEY_PATIENCE_BLOCKS: Final = 64  # two epochs: a key must not be sent for a win that a reorg can still remove
UNBLOCK: Final = "Operators normally record that within minutes, but you can also do it yourself."


class ActionKind(StrEnum):
    """The kinds of item on an account's to-do list.

    All can be done with a browser wallet except CLAIM, for which the entrant must score its model locally.
    """

    REVEAL = "REVEAL"
    OFFER = "OFFER"
    PUBLISH_KEY = "PUBLISH_KEY"
    FORFEIT = "FORFEIT"
    CANCEL = "CANCEL"
    EXTEND = "EXTEND"
    EXPIRE = "EXPIRE"
    RELEASE_REWARD = "RELEASE_REWARD"
    CLAIM = "CLAIM"
    TAKE_TURN = "TAKE_TURN"
    SETTLE = "SETTLE"
    REFUND = "REFUND"
    RELEASE_TEST_SET = "RELEASE_TEST_SET"
    TOP_UP = "TOP_UP"
    CLOSE = "CLOSE"
    WITHDRAW_ESCROW = "WITHDRAW_ESCROW"
    WITHDRAW = "WITHDRAW"


# A claim under verification has the to-do items of its submission.
ENTRANT_ACTIONS: Final = {
    Step.CLAIM: ActionKind.CLAIM,
    Step.REVEAL: ActionKind.TAKE_TURN,
    Step.REFUND: ActionKind.REFUND,
}


@dataclass(frozen=True)
class Action:
    """One item on an account's to-do list."""

    kind: ActionKind
    text: str
    command: Annotated[str, Meta(description="How to do it on the command line; empty if keepers do it anyway.")]
    token: Account
    unit: Token | None
    is_due: Annotated[bool, Meta(description="False if it is not possible yet.")] = True
    date: Annotated[
        datetime | None, Meta(description="The deadline if it is due, otherwise the earliest start; null if unknown.")
    ] = None
    block: Annotated[Block | None, Meta(description="The block from which `date` is estimated, if any.")] = None
    amount: Annotated[Amount | None, Meta(description="The money that it brings in or protects.")] = None
    project_id: int | None = None
    project_title: str = ""
    submission_index: int | None = None
    claim_number: int | None = None
    task_id: Hash | None = None


@dataclass(frozen=True)
class QueueState:
    """A pending submission's position and history in its project's queue."""

    ahead: int  # pending submissions before it
    is_overtaken: bool  # the champion has changed since its commit
    prepaid_tasks: int  # in total, including those that were used
    task: TaskOpened | None  # the latest


def list_pending_actions(project: Project, submission: Submission, queue: QueueState, release: Release) -> list[Action]:
    """Return the to-do items for a contributor's submission that has no final result yet."""
    if submission.status == SubmissionStatus.COMMITTED.name:
        found = list(_list_reveal_actions(project, submission, queue, release))
    elif submission.is_secret:
        found = []  # an expiry leaves the model secret, so it can simply be submitted again
    elif project.competition and project.competition.has_check:
        text = (
            "Operators have given no verdict for days. Prepay another evaluation: a claim that runs out of them loses "
            "its bond and the prize."
        )
        is_due = is_claim_running_out(missed=submission.reopened, prepaid=queue.prepaid_tasks)
        found = [_build_action(ActionKind.EXTEND, project, text, RESUME, amount=project.terms.bond)] if is_due else []
    elif release.protects_contributors and submission.reopened + 1 >= FREE_TASKS + queue.prepaid_tasks:
        text = "Operators gave no verdict in time. Prepay another evaluation, or your public entry may expire unpaid."
        deadline = queue.task.deadline if queue.task and submission.status == SubmissionStatus.EVALUATING.name else None
        is_possible = submission.claim_number is None and project.status != ProjectStatus.SUSPENDED.name
        found = [_build_action(ActionKind.EXTEND, project, text, RESUME, block=deadline)] if is_possible else []
    else:
        found = []
    if submission.payer not in (None, submission.contributor):  # the bond is not the contributor's money
        found = [replace(one, amount=None) for one in found]
    return [replace(one, submission_index=submission.index, claim_number=submission.claim_number) for one in found]


def _list_reveal_actions(
    project: Project, submission: Submission, queue: QueueState, release: Release
) -> Iterator[Action]:
    terms = project.terms
    text = "Reveal the entry in time, or you lose the bond."
    reveal = _build_action(ActionKind.REVEAL, project, text, RESUME, amount=terms.bond, block=submission.reveal_until)
    if not release.reveals_in_turn:
        yield replace(reveal, block=(submission.committed_block or 0) + terms.reveal_blocks)
    elif _is_unpayable(project, release):
        text = "The project can no longer pay for this submission. Cancel it to get the whole bond back."
        yield _build_action(ActionKind.CANCEL, project, text, RESUME, amount=terms.bond)
    elif project.is_sealed(release):
        text, block = "Offer the entry in time, or you lose one fee.", find_offer_deadline(submission, terms)
        yield _build_action(ActionKind.OFFER, project, text, RESUME, amount=terms.fee, block=block)
    elif queue.ahead:
        yield replace(reveal, text=f"It is waiting for its turn, with {queue.ahead} ahead. {text}", is_due=False)
    else:
        yield reveal
        if queue.is_overtaken and release.protects_contributors and submission.claim_number is None:
            text = "There is a new champion since you paid the bond. Instead of revealing, you can give up for one fee."
            yield replace(reveal, kind=ActionKind.FORFEIT, text=text, amount=str(int(terms.bond) - int(terms.fee)))


def find_offer_deadline(submission: Submission, terms: Terms) -> int:
    """Return the last block for an offer. Its time runs from the commit, and the head of the queue gets a few more."""
    return submission.reveal_until or (submission.committed_block or 0) + terms.reveal_blocks


def _is_unpayable(project: Project, release: Release) -> bool:
    """Return whether a project is suspended or out of funds, so that its queued submissions will be cancelled.

    The evaluation budget is not checked on contracts older than 0.3.0, where the portal knows only its lower bound.
    """
    lacks_budget = release.protects_contributors and int(project.budget_left) < int(project.terms.fee)
    min_pool = find_min_pool(project.terms.rewards, pays_remainder=project.pays_remainder)
    lacks_pool = int(project.pool_left) < (min_pool or int(project.terms.max_reward))
    return lacks_pool or lacks_budget or project.status == ProjectStatus.SUSPENDED.name


def list_expiry_actions(project: Project, first: Submission, queue: QueueState, head: int) -> list[Action]:
    """Return a to-do item for unblocking a project's submission queue, if the `first` submission has timed out.

    `head` is the number of the newest block.
    """
    if first.status == SubmissionStatus.EVALUATING.name and queue.task and head > queue.task.deadline:
        text, task_id = f"The evaluation of submission {first.index} timed out.", f"0x{queue.task.task_id.hex()}"
    elif first.reveal_until is not None and head > first.reveal_until:
        text, task_id = f"Submission {first.index} was not revealed in time.", None
    else:
        return []
    return [
        _build_action(
            ActionKind.EXPIRE, project, f"{text} {UNBLOCK}", "", submission_index=first.index, task_id=task_id
        )
    ]


def list_skip_actions(project: Project, competition: Competition, account: str, now: datetime) -> list[Action]:
    """Return a to-do item for skipping a competition's leading entrant, if it did not reveal its model in time.

    That claim's author and its payer do not get this item.
    """
    best = competition.best_claim
    if best is None or account in (best.author, best.payer) or not _is_due(project, Step.SKIP, now):
        return []
    text = f"The entry of claim {best.number} was not revealed in time. {UNBLOCK}"
    return [_build_action(ActionKind.EXPIRE, project, text, "", claim_number=best.number)]


def build_reward_action(project: Project, submission: Submission, head: int) -> Action:
    """Build the to-do item for collecting a reward after its dispute period. `head` is the newest block."""
    is_due = head >= (submission.reward_until or 0)
    text = "The dispute period is over." if is_due else "You won. The money is held until the dispute period ends."
    block = None if is_due else submission.reward_until
    action = _build_action(
        ActionKind.RELEASE_REWARD, project, text, "", is_due=is_due, block=block, amount=submission.reward
    )
    return replace(action, submission_index=submission.index, claim_number=submission.claim_number)


def build_key_action(project: Project, submission: Submission, head: int) -> Action:
    """Build the to-do item for a win that waits for its key. It is due only once operators have failed to send that."""
    is_due = head >= (submission.reward_until or 0) - KEY_BLOCKS + KEY_PATIENCE_BLOCKS
    if is_due:
        text = "You won, but operators have not published your model's key. Publish it, or the win will be undone."
    else:
        text = "You won. Operators are about to publish your model's key, which the reward waits for."
    block = submission.reward_until if is_due else None
    action = _build_action(ActionKind.PUBLISH_KEY, project, text, RESUME, is_due=is_due, block=block)
    return replace(action, amount=submission.reward, submission_index=submission.index)


def list_entrant_actions(project: Project, claims: Sequence[Claim], account: str) -> list[Action]:
    """Return the to-do items of an account that has registered a model in a competition.

    `claims` holds the claims that the account has made, or paid for, in that competition so far.
    """
    own_bonds = {claim.number: claim.locked for claim in claims if (claim.payer or claim.author) == account}
    found = []
    is_only_payer = claims and all(claim.author != account for claim in claims)
    for duty in list_duties(build_state(project, claims), Role.ENTRANT, parse_address(account)):
        if duty.step in ENTRANT_ACTIONS and not (is_only_payer and duty.step is Step.CLAIM):
            action = _build_duty_action(ENTRANT_ACTIONS[duty.step], project, duty, _describe_duty(duty), RESUME)
            found.append(replace(action, claim_number=duty.number or None, amount=own_bonds.get(duty.number)))
    return found


def _describe_duty(duty: Duty) -> str:
    match duty:
        case Duty(Step.REFUND):
            text = "Your claim has ended, so its bond is no longer needed."
        case Duty(Step.REVEAL, is_sponsored=True):
            text = "Another account paid your bond. If that is a relayer with your entry, it reveals the entry for you."
        case Duty(Step.REVEAL, is_due=True):
            text = "It is your turn: your claim is the highest. Reveal the entry in time, or you lose the bond."
        case Duty(Step.REVEAL):
            text = (
                "Reveal the entry if your claim gets its turn. Keep the command running: a missed turn loses the bond."
            )
        case Duty(is_sponsored=True):
            text = (
                "A claim was made for you. If you do not trust its payer, score your entry to check the claimed gain."
            )
        case Duty(is_due=True):
            text = f"Claims are open. Score your entry on your machine; it is only claimed if it can win. {IF_LEFT}"
        case Duty(start=0):
            text = "Operators are checking the released test set. Claims open with their verdict, for a limited time."
        case _:
            text = f"Once the test set is released, score your entry on your machine and claim its gain. {IF_LEFT}"
    return text


def build_settle_action(project: Project, submission: Submission) -> Action:
    """Build the to-do item that records the operators' verdict on an entrant's claim in the competition contract."""
    text = "Operators have checked your claim. Record the result in the competition, which frees what is owed to you."
    return _build_action(ActionKind.SETTLE, project, text, "", claim_number=submission.claim_number)


def list_check_actions(project: Project) -> list[Action]:
    """Return a to-do item for recording the operators' verdict on a released test set, which opens the claims."""
    if not _is_due(project, Step.SETTLE):
        return []
    return [_build_action(ActionKind.SETTLE, project, f"The check of the test set has ended. {UNBLOCK}", "")]


def list_owner_actions(project: Project, now: datetime, *, escrow: int, pending: int) -> list[Action]:
    """Return a project owner's to-do items.

    `escrow` is the project's remaining funds, and `pending` is the number of its queued submissions.
    """
    competition, number = project.competition, project.project_id
    if project.status == ProjectStatus.CLOSED.name:
        text = "Available once no submission is pending." if pending else "The project is closed."
        command = f"zarathustra project withdraw {number}"
        action = _build_action(
            ActionKind.WITHDRAW_ESCROW, project, text, command, is_due=not pending, amount=str(escrow)
        )
        return [action] if escrow else []
    if competition and competition.is_sealed and (duties := list_duties(build_state(project, now=now), Role.OWNER)):
        return [_build_release_action(project, competition, duty) for duty in duties if project.expects_release]
    if project.lacks_funds:
        text = "If you do not want to top it up, close the project to get the rest of your escrow back."
        return [_build_top_up_action(project), _build_close_action(project, text, escrow=escrow, pending=pending)]
    if project.status in (ProjectStatus.OPEN.name, ProjectStatus.SUSPENDED.name) and _has_ended(project):
        text = "Nothing more can be won. Close the project to get the rest of your escrow back."
        return [_build_close_action(project, text, escrow=escrow, pending=pending)]
    return []


def _build_close_action(project: Project, text: str, *, escrow: int, pending: int) -> Action:
    is_due = project.status == ProjectStatus.OPEN.name or not pending
    command = f"zarathustra project close {project.project_id}"
    return _build_action(ActionKind.CLOSE, project, text, command, is_due=is_due, amount=str(escrow))


def _build_top_up_action(project: Project) -> Action:
    command = build_offer(project, None).build_top_up_command(project.project_id, get_token(project))
    text = f"The project takes no submissions, because {project.obstacle}. A top-up continues it."
    return _build_action(ActionKind.TOP_UP, project, text, command)


def _build_release_action(project: Project, competition: Competition, duty: Duty) -> Action:
    text = "Entrants cannot score their entries until you release it."
    if project.about and project.about.released_by:
        text = "The relayer releases it for you. You only have to step in if it fails."
    if competition.checks:
        text = "Operators could not download the test set. Release it again."
    if project.is_graded_by_host:
        text += " Only the final ranking on the website needs it, and your grades do not."
    guaranteed = competition.guaranteed if int(competition.guaranteed) else None
    if guaranteed:
        text += " If you miss the deadline, you forfeit the guaranteed prize."
    command = f"zarathustra project release-test-set {project.project_id}"
    return replace(_build_duty_action(ActionKind.RELEASE_TEST_SET, project, duty, text, command), amount=guaranteed)


def may_close(project: Project, release: Release, now: datetime) -> bool:
    """Return whether the contracts let the owner close a project now. This mirrors Holdout's `requireClosable`."""
    competition = project.competition
    if competition is None or not release.has_guarantees:
        return True
    phase = Phase[competition.phase]
    if phase is Phase.NONE or phase.is_over or (competition.cancel_until and now < competition.cancel_until):
        return True
    return not int(competition.guaranteed) and phase in (Phase.REGISTRATION, Phase.AWAITING_TEST_SET)


def _has_ended(project: Project) -> bool:
    return Phase[project.competition.phase].is_over if project.competition else bool(project.obstacle)


def is_relayers_job(action: Action) -> bool:
    """Return whether a relayer that has an entrant's entry, or a keeper, takes this step for the entrant."""
    steps = ActionKind.CLAIM, ActionKind.TAKE_TURN, ActionKind.REVEAL, ActionKind.EXTEND
    return action.kind in (*steps, ActionKind.SETTLE, ActionKind.EXPIRE)


def build_withdrawal(token: str, unit: Token | None, credit: str) -> Action:
    option = f" --token {token}" if bytes.fromhex(token[2:]) != ZERO_ADDRESS else ""
    text, command = (
        "Winnings and refunds stay in the contract until you withdraw them.",
        f"zarathustra account withdraw{option}",
    )
    return Action(ActionKind.WITHDRAW, text, command, token, unit, amount=credit)


def _is_due(project: Project, step: Step, now: datetime | None = None) -> bool:
    """Return whether a competition needs a call that keepers normally send."""
    return any(duty.step is step and duty.is_due for duty in list_duties(build_state(project, now=now), Role.KEEPER))


def _build_duty_action(kind: ActionKind, project: Project, duty: Duty, text: str, command: str) -> Action:
    seconds = duty.until if duty.is_due else duty.start
    return _build_action(kind, project, text, command, is_due=duty.is_due, date=to_date(seconds) if seconds else None)


def _build_action(kind: ActionKind, project: Project, text: str, command: str, **values: Any) -> Action:
    names: dict[str, Any] = {"project_id": project.project_id, "project_title": project.title}
    return Action(kind, text, command, project.token, project.unit, **names, **values)
