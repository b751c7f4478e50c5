"""Messages for a contributor whose submission is waiting in a project's queue.

Times are Unix seconds, amounts are already formatted.
"""

from typing import Final

from zarathustra.core.formatting.dates import format_date
from zarathustra.core.turn import MAX_CAP_LOSS, Plan

PYTHON_WARNING: Final = (
    "This project is scored by its owner's Python code. If that code makes the operators disagree, your model gets no "
    "verdict, and the owner can read it without paying. Hostile code can also cost you the bond."
)
RESTORE_TICKET: Final = (
    "Submitting the same model here restores the ticket, unless a wallet or a release before 0.8.0 made the commitment."
)
_GIVING_UP: Final = {Plan.FORFEIT: "forfeiting", Plan.WITHHOLD: "revealing only its CID, which ends as UNAVAILABLE,"}


def describe_turn(index: int, ahead: int, expected: int) -> str:
    """Return a message with a submission's position in the queue and the estimated time of its turn."""
    if not ahead:
        return f"submission {index} is next; its turn comes as soon as a task can open, which may be at any time"
    return (
        f"submission {index} has {ahead} ahead of it; its turn may come at any time, probably around "
        f"{_format_minute(expected)}"
    )


def describe_stopping(safe_until: int, *, bond: str, fee: str, has_gate: bool, can_forfeit: bool) -> str:
    """Return a warning that says by when to run `submission resume` after stopping the client.

    The warning also states how much the contributor loses by missing the reveal deadline.
    """
    cost = f"the fee of {fee}" if has_gate else f"your whole bond of {bond}"
    if can_forfeit and not has_gate:
        cost += f" (only the fee of {fee} if the champion has changed since your commit)"
    return (
        f"but start `zarathustra submission resume` before {_format_minute(safe_until)}, the earliest possible reveal "
        f"deadline, and leave it running. Missing the deadline costs {cost}, and holds up the queue."
    )


def describe_plan(plan: Plan, chance: float, *, fee: str, cap_loss: float = 0.0) -> str:
    """Return the message that says whether the client will reveal a contributor's model or abandon the submission.

    The message is shown when another model has become the champion since the contributor's last dry run.
    """
    if cap_loss >= MAX_CAP_LOSS:
        return _describe_capped_plan(plan, cap_loss, fee=fee)
    if plan is Plan.REVEAL:
        return f"your model has a chance of about {chance:.0%} against it, and is revealed"
    why = "your model would risk its bond against it" if chance else "your model cannot beat it"
    return f"{why}; {_GIVING_UP[plan]} for the fee of {fee}. The model stays private."


def describe_unscored_plan(plan: Plan, failure: str, *, fee: str) -> str:
    """Return the message for a model that could not be scored against the new champion."""
    if plan is Plan.REVEAL:
        return f"your model is revealed without a local check: {failure}"
    danger = "it has used up the cap" if plan is Plan.FORFEIT else "it won just before your commit"
    return _describe_giving_up(plan, f"{danger}, and your model could not be checked ({failure})", fee=fee)


def _describe_capped_plan(plan: Plan, cap_loss: float, *, fee: str) -> str:
    """Return the message for a model that beats the new champion, but loses much of its reward to the cap."""
    loss = f"the cap would now take about {cap_loss:.0%} of your reward"
    if plan is Plan.REVEAL:
        return f"{loss}; your model is revealed, because you accepted that"
    return _describe_giving_up(plan, loss, fee=fee)


def _describe_giving_up(plan: Plan, why: str, *, fee: str) -> str:
    """Return the message for a model that is kept private although it might win."""
    return f"{why}; {_GIVING_UP[plan]} for the fee of {fee}. The model stays private, and you can submit it again."


def _format_minute(seconds: int) -> str:
    return format_date(seconds - seconds % 60)
