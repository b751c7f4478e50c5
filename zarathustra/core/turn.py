"""A contributor's decisions after the commit: when to upload and reveal, when to give up, and when to pay for a task.

The rule for uploads is that a model leaves its machine only while it has a task, or while a reveal would get it one.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Wei

LAST_BLOCKS: Final = 5  # before the reveal deadline; a transaction may need that many when fees rise


@dataclass(frozen=True)
class Turn:
    """What the chain says about one submission.

    `is_due` means that the market accepts its reveal now. `is_task_certain` is false only on contracts 0.1.0, which
    accept a reveal anywhere in the queue and may cancel it later. `blocks_left` counts to the reveal deadline, and is
    None while that clock is not running. `ahead` is the number of pending submissions before this one.
    """

    status: SubmissionStatus
    is_due: bool = False
    is_task_certain: bool = True
    blocks_left: int | None = None
    ahead: int = 0

    @property
    def must_reveal_first(self) -> bool:
        """Whether the upload has to wait for the task, because the reveal might be too late or get none."""
        return not self.is_task_certain or (self.blocks_left is not None and self.blocks_left <= LAST_BLOCKS)


class Action(Enum):
    """The client's next step."""

    WAIT = auto()
    STOP_CLOCK = auto()  # the reveal clock runs although no task can open: `advance` resets it
    REVEAL = auto()
    UPLOAD = auto()  # the reveal went ahead of the upload
    NOTHING = auto()  # the submission is final


class Plan(Enum):
    """What to do with a model at its turn."""

    REVEAL = auto()
    FORFEIT = auto()  # one fee, and the model stays private
    WITHHOLD = auto()  # the same on earlier contracts: reveal the CID but not the file, which ends as UNAVAILABLE


def choose_action(turn: Turn) -> Action:
    """Return the next step for a submission whose model is not uploaded yet."""
    if turn.status is SubmissionStatus.COMMITTED:
        if turn.is_due:
            return Action.REVEAL
        return Action.WAIT if turn.blocks_left is None else Action.STOP_CLOCK
    if turn.status is SubmissionStatus.REVEALED:
        return Action.UPLOAD if turn.is_due and turn.is_task_certain else Action.WAIT
    return Action.UPLOAD if turn.status is SubmissionStatus.EVALUATING else Action.NOTHING


def choose_plan(outcome: Outcome, chance: float | None, *, can_forfeit: bool, owner_pays_misses: bool) -> Plan:
    """Return the plan for an overtaken model, from its local `outcome` and `chance` against the new champion.

    A failure of the evaluator says nothing about the model. Without `forfeit`, both silence and a worse model cost the
    whole bond, so the cheapest exit is a reveal: without the file for one fee, or with it if the owner pays for a miss.
    """
    if chance != 0 or outcome in (Outcome.IMPROVED, Outcome.EVALUATOR_FAILED):
        return Plan.REVEAL
    if can_forfeit:
        return Plan.FORFEIT
    return Plan.REVEAL if outcome is Outcome.NOT_IMPROVED and owner_pays_misses else Plan.WITHHOLD


def limit_extensions(requested: int | None, *, bond: Wei, fee: Wei) -> int:
    """Return how many further tasks a contributor pays for. By default their fees add up to at most the bond."""
    return bond // fee if requested is None else requested
