"""Decides when a contributor's client uploads, reveals or abandons a committed model, and pays for evaluations.

A plain model is uploaded only while operators have a task to evaluate it, or when revealing it would start such a task.
A sealed model is always due.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Wei

LAST_BLOCKS: Final = 5  # before the reveal deadline; a transaction may need that many when fees rise
MAX_CAP_LOSS = 0.5  # the share of its reward from which an overtaken model stays private


@dataclass(frozen=True)
class Turn:
    """The on-chain state that tells a contributor whether it is time to reveal a submission.

    `is_due` means that the market accepts the reveal now. `is_task_certain` is false only on contracts 0.1.0, which
    accept a reveal anywhere in the queue and may cancel it later. `blocks_left` counts down to the reveal deadline, and
    is None while no deadline is running. `ahead` is the number of pending submissions before this one.
    """

    status: SubmissionStatus
    is_due: bool = False
    is_task_certain: bool = True
    blocks_left: int | None = None
    ahead: int = 0

    @property
    def must_reveal_first(self) -> bool:
        """Whether to send the reveal transaction before uploading the model.

        This is the case if the reveal might otherwise miss its deadline, or might not start an evaluation.
        """
        return not self.is_task_certain or (self.blocks_left is not None and self.blocks_left <= LAST_BLOCKS)


class Action(Enum):
    """The next step that a contributor's client takes for a submission."""

    WAIT = auto()
    STOP_CLOCK = auto()  # the reveal clock runs although no task can open: `advance` resets it
    REVEAL = auto()
    UPLOAD = auto()  # the reveal went ahead of the upload
    NOTHING = auto()  # the submission is final


class Plan(Enum):
    """Whether a contributor reveals a committed model or abandons the submission, once it is first in the queue."""

    REVEAL = auto()
    FORFEIT = auto()  # one fee, and the model stays private
    WITHHOLD = auto()  # the same without `forfeit`: reveal the CID but not the file, which ends as UNAVAILABLE


def choose_action(turn: Turn) -> Action:
    """Return the next step for a submission whose model is not uploaded yet."""
    if turn.status is SubmissionStatus.COMMITTED:
        if turn.is_due:
            return Action.REVEAL
        return Action.WAIT if turn.blocks_left is None else Action.STOP_CLOCK
    if turn.status is SubmissionStatus.REVEALED:
        return Action.UPLOAD if turn.is_due and turn.is_task_certain else Action.WAIT
    return Action.UPLOAD if turn.status is SubmissionStatus.EVALUATING else Action.NOTHING


def choose_plan(
    outcome: Outcome | None,
    chance: float | None,
    *,
    can_forfeit: bool,
    owner_pays_misses: bool,
    has_late_rival: bool = False,
    cap_loss: float = 0.0,
    is_cap_used_up: bool = False,
    accepts_cap: bool = False,
) -> Plan:
    """Decide whether to reveal a committed model or abandon it, after another model became the champion.

    `outcome`, the `chance` to win and `cap_loss` come from a dry run, and `outcome` is None if there was none. The
    model is revealed if it may still win. A missing dry run or a failed evaluator does not rule that out.

    An owner could use up the cap with a win of its own, and so get the next model in the queue for little or nothing.
    So a model that loses half of its reward or more to the cap stays private, unless its author accepts that.

    Older contracts have no `forfeit` function, and take the whole bond for a missed reveal or a worse model. There, the
    cheapest way out is to reveal the CID but withhold the file, which costs one fee. The file is revealed too if the
    model merely fails to improve and the project owner pays the fee in that case.

    A late rival has won just before the commit. The contracts then refuse `forfeit` too, and a worse model loses its
    whole bond. So the model is revealed only if a dry run shows that the bond is safe.
    """
    give_up = Plan.FORFEIT if can_forfeit else Plan.WITHHOLD
    if has_late_rival and outcome in (None, Outcome.WORSE, Outcome.INVALID):
        return give_up
    loses_to_cap = is_cap_used_up if outcome is None else cap_loss >= MAX_CAP_LOSS
    if loses_to_cap:
        return Plan.REVEAL if accepts_cap else give_up
    if chance != 0 or outcome in (None, Outcome.IMPROVED, Outcome.EVALUATOR_FAILED):
        return Plan.REVEAL
    if can_forfeit:
        return Plan.FORFEIT
    return Plan.REVEAL if outcome is Outcome.NOT_IMPROVED and owner_pays_misses else Plan.WITHHOLD


def limit_extensions(requested: int | None, *, bond: Wei, fee: Wei, is_sealed: bool = False) -> int:
    """Return the maximum number of evaluation retries that a contributor prepays, at one fee each.

    This is `requested` if given. Otherwise a plain model gets as many retries as would cost at most the submission's
    deposit (`bond`), because anybody could copy it after an expiry. A sealed model can simply be submitted again.
    """
    if requested is not None:
        return requested
    return 0 if is_sealed else bond // fee
