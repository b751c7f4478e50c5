"""Plain-English descriptions of a competition's phase and of an entrant's stage.

The texts say "entry", which is true of a model and of a file of predictions.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from zarathustra.core.competition import Competition, Ending, Phase, Stage
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.formatting.classes import HOST_GRADES_RULE
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import ProjectId, SubmissionIndex

OWNER_CAVEAT: Final = (
    "The host knows the test rows, and could enter and win, or call the competition off. The entrants' work would "
    "then be wasted, but their entries would stay private."
)

_PHASES: Final[Mapping[Phase, str]] = MappingProxyType(
    {
        Phase.NONE: "not open yet",
        Phase.REGISTRATION: "open for registration until {deadline}",
        Phase.AWAITING_TEST_SET: (
            "registration is closed; the host can release the test set from {release_from} until {release_until}"
        ),
        Phase.CHECKING: "operators are checking the released test set; claims open once it passes",
        Phase.CLAIMS: "the test set is released; entrants can claim until {claims_until}",
        Phase.TURN: "the best claimant must reveal its entry by {turn_until}",
        Phase.VERIFICATION: "the best claim is being verified, or can still be disputed",
        Phase.WON: "won by submission {index}",
        Phase.NO_WINNER: "ended without a winner{why}",
    }
)

_ENDINGS: Final[Mapping[Ending, str]] = MappingProxyType(
    {
        Ending.NONE: "",
        Ending.WITHHELD: ", because the host did not provide the test set in time",
        Ending.UNUSABLE: ", because the host's test set is unusable",
        Ending.UNCHECKED: ", because operators gave no verdict on the test set",
        Ending.ABANDONED: ", because the network could not run it",
    }
)

_STAGES: Final[Mapping[Stage, str]] = MappingProxyType(
    {
        Stage.UNREGISTERED: "Your entry is not registered in project {project} yet. The deadline is {deadline}.",
        Stage.REGISTERED: (
            "Your entry is registered in project {project} and stays on this machine. The host must release the test "
            "set between {release_from} and {release_until}. Run `zarathustra submission resume --wait` "
            "(`project.resume(wait=True)` in Python) by the first of these dates: claims are only open for a limited "
            "time."
        ),
        Stage.CLAIMABLE: "The test set of project {project} is released. Claims are open until {claims_until}.",
        Stage.STANDING_BY: (
            "Your entry beats the baseline of project {project}, but the bonds of the better claims are worth the "
            "whole prize, so no claim is made for it. Your entries are kept until claims close at {claims_until}."
        ),
        Stage.RELAYED: (
            "The relayer has your entry and your signed claim for project {project}, and has not paid the bond yet. "
            "Keep `zarathustra submission resume --wait` (`project.resume(wait=True)` in Python) running, or run it "
            "again well before {claims_until}: it warns you if the relayer fails to claim."
        ),
        Stage.CLAIMED: (
            "Your bond is staked in project {project}. Claims are verified best first, from {claims_until}. Keep "
            "`zarathustra submission resume --wait` (`project.resume(wait=True)` in Python) running, or run it with "
            "`seconds=0` (--wait 0) at least twice a day: if you miss your turn, you lose the bond."
        ),
        Stage.YOUR_TURN: (
            "Yours is the best claim in project {project}. `zarathustra submission resume --wait` "
            "(`project.resume(wait=True)` in Python) must reveal the entry by {turn_until}, or you lose the bond."
        ),
        Stage.REVEALING: (
            "Your claim is submission {index} of project {project}. `zarathustra submission resume --wait` "
            "(`project.resume(wait=True)` in Python) must reveal the entry now, or you lose the bond."
        ),
        Stage.VERIFYING: (
            "Operators are verifying submission {index} of project {project}. Keep `zarathustra submission resume "
            "--wait` (`project.resume(wait=True)` in Python) running: it uploads the entry again if need be, and "
            "buys more time if there is no verdict."
        ),
        Stage.REFUNDABLE: "Your bond in project {project} can be refunded.",
        Stage.WON: (
            "You won project {project}{amount}. Your bond is back in your account. Collect the prize with {withdraw}."
        ),
        Stage.OUTRANKED: "Other entrants claimed larger gains in project {project}. You keep your bond.",
        Stage.NO_GAIN: (
            "Your entry does not beat the baseline of project {project} by enough to win. You paid only gas, and the "
            "entry never left this machine."
        ),
        Stage.FAILED: (
            "Your claim in project {project} has ended without a win: operators did not confirm it, or you missed your "
            "turn. `zarathustra project show {project}` has the details."
        ),
        Stage.RANKED: (
            "`zarathustra project leaderboard {project}` (`project.fetch_leaderboards()` in Python) has the ranking."
        ),
        Stage.ENDED: (
            "Project {project} has ended without a final ranking. Its host grades the stored entries that count, so "
            "ask the host for your grade."
        ),
        Stage.MISSED: "The time to register or to claim in project {project} has passed. You paid only gas.",
        Stage.CALLED_OFF: "The competition of project {project} ended without a winner{why}. You keep your bond.",
    }
)

# These replace the texts above if a relayer pays the gas and the bond.
_FREE_STAGES: Final[Mapping[Stage, str]] = MappingProxyType(
    {
        **_STAGES,
        Stage.CLAIMED: (
            "A relayer has claimed the prize of project {project} for you. Claims are verified best first, from "
            "{claims_until}. `zarathustra submission resume --wait` (`project.resume(wait=True)` in Python) checks "
            "the claim, and steps in if need be."
        ),
        Stage.YOUR_TURN: (
            "Yours is the best claim in project {project}. The relayer must reveal your entry by {turn_until}."
        ),
        Stage.VERIFYING: "Operators are verifying your entry, which is submission {index} of project {project}.",
        Stage.WON: (
            "You won project {project}{amount}. Unless you have named an address for it already, collect it with "
            "{withdraw_to}."
        ),
        Stage.OUTRANKED: "Other entrants claimed larger gains in project {project}. You paid nothing.",
        Stage.NO_GAIN: "Your entry does not beat the baseline of project {project} by enough to win. You paid no bond.",
        Stage.FAILED: (
            "Your claim in project {project} has ended without a win: operators did not confirm it, or the relayer "
            "missed its turn. `zarathustra project show {project}` has the details."
        ),
        Stage.MISSED: "The time to register or to claim in project {project} has passed. You paid nothing.",
        Stage.CALLED_OFF: "The competition of project {project} ended without a winner{why}. You paid nothing.",
    }
)

# These replace them in turn while the relayer has the entry.
_HELD_STAGES: Final[Mapping[Stage, str]] = MappingProxyType(
    {
        **_FREE_STAGES,
        Stage.REGISTERED: (
            "Your entry is registered in project {project}, and the relayer has it. If it wins, the relayer claims the "
            "prize for your wallet, or for your account if you have named none. You do not have to come back, as long "
            "as one of your relayers is honest and keeps running."
        ),
        Stage.STANDING_BY: (
            "The relayer has scored your entry, but there is a better claim in project {project}. It claims for you "
            "only if yours is among the best entries that it has. You can go offline."
        ),
        Stage.CLAIMED: (
            "The relayer has claimed the prize of project {project} for you, with its own bond. You can go offline. "
            "Claims are verified best first, from {claims_until}."
        ),
    }
)

# These replace them in a class competition, which has no prize.
_CLASS_STAGES: Final[Mapping[Stage, str]] = MappingProxyType(
    {
        Stage.REGISTERED: (
            "Your entry is registered in project {project}, but no relayer confirms that it has it. To be ranked, "
            "run `zarathustra submission resume --wait` (`project.resume(wait=True)` in Python) by {release_from}."
        ),
        Stage.CLAIMABLE: "The test set of project {project} is released. Relayers rank entries until {claims_until}.",
        Stage.RELAYED: "The relayer has your entry for project {project}, and has not scored it yet.",
        Stage.MISSED: "The time to register in project {project} has passed.",
        Stage.CALLED_OFF: "The competition of project {project} ended without a ranking{why}.",
    }
)
_HELD_IN_CLASS: Final = (
    "Your entry is stored in project {project}, and is ranked after the deadline. You do not have to come back, as "
    "long as the server that has it keeps running."
)
_WON_FOR_PAYEE: Final = (
    "You won project {project}{amount}. The prize is credited to {payee}, and a relayer sends it there. If it does "
    "not arrive, run {withdraw_to}."
)
_CHECKING: Final = (
    "Operators are checking the test set of project {project}, and claims open once it passes. Keep `zarathustra "
    "submission resume --wait` (`project.resume(wait=True)` in Python) running."
)


def describe_phase(competition: Competition) -> str:
    """Return a one-line description of a competition's current phase, including the relevant date."""
    text = {**_PHASES, **get_ruleset(competition).phase_texts}[competition.phase]
    return text.format_map(_build_template_fields(competition))


def describe_keeper(url: str) -> str:
    """Return the rule of a competition whose host leaves the test set with the relayer at `url`."""
    return (
        f"The server at {url} keeps the test set, and releases it after the deadline. Whoever runs that server can "
        "read the labels and every entry before then."
    )


def explain_stage(  # noqa: PLR0913  (one keyword for each fact that changes the text)
    stage: Stage,
    competition: Competition,
    project_id: ProjectId,
    *,
    token: str = "",
    is_free: bool = False,
    is_held: bool = False,
    has_prize: bool = True,
    payee: str = "",
    amount: str = "",
) -> str:
    """Return a message that gives an entrant's status in a competition, the next step and its deadline.

    `token` names the prize's ERC-20 token. With `is_free` a relayer pays, and with `is_held` it also has the entry.
    `payee` is the wallet that the prize was credited to, and `amount` is a winner's formatted prize.
    """
    paying = {**_STAGES, **get_ruleset(competition).stage_texts}
    text = (_HELD_STAGES if is_held else _FREE_STAGES if is_free else paying)[stage]
    if stage is Stage.REGISTERED and competition.phase is Phase.CHECKING and not is_held:
        text = _CHECKING
    if not has_prize:
        text = _HELD_IN_CLASS if is_held and stage is Stage.REGISTERED else _CLASS_STAGES.get(stage, text)
    if stage is Stage.WON and payee:
        text = _WON_FOR_PAYEE
    return text.format(
        project=project_id,
        payee=payee,
        withdraw=_describe_withdrawal(token),
        withdraw_to=_describe_withdrawal(token, payee or "ADDRESS"),
        amount=amount and f" and a prize of {amount}",
        **_build_template_fields(competition),
    )


def _describe_withdrawal(token: str, to: str = "") -> str:
    arguments = {name: value for name, value in (("token", token), ("to", to)) if value}
    options = "".join(f" --{name} {value}" for name, value in arguments.items())
    keywords = ", ".join(f"{name}={value!r}" for name, value in arguments.items())
    return f"`zarathustra account withdraw{options}` (`account.withdraw({keywords})` in Python)"


def explain_collected_prize(project_id: ProjectId, amount: str, payee: str) -> str:
    """Return the status of a winner whose prize has left the contract, so that there is nothing to withdraw."""
    where = f"paid out to {payee}" if payee else "paid out"
    return f"You won project {project_id} and a prize of {amount}, which has been {where}."


def explain_provisional_entry(project_id: ProjectId) -> str:
    """Return the status of an entry that a relayer has, but whose registration a reorg could drop for good."""
    return (
        f"Your entry is registered in project {project_id}, and the relayer has it. The deadline is near, and the "
        "registration is not final yet, which takes about 15 minutes on Ethereum. If a reorg drops it, the relayer "
        "repeats it, unless it is down. To be sure, check with `zarathustra submission resume` (`project.resume()` "
        "in Python) before the deadline."
    )


def explain_graded_entry(project_id: ProjectId, *, is_held: bool) -> str:
    """Return the status of a registered entry in a class whose host grades the entries."""
    if is_held:
        return (
            f"Your entry is stored in project {project_id}. {HOST_GRADES_RULE} You do not have to come back, as long "
            "as the server keeps running."
        )
    return (
        f"Your entry is registered in project {project_id}, but no relayer confirms that it has it, so the host may "
        "be unable to grade it. Run `zarathustra submission resume` (`project.resume()` in Python) until it is "
        "stored, and keep your file."
    )


def explain_private_entry(project_id: ProjectId, competition: Competition) -> str:
    """Return the status of a private entry in a competition without a prize."""
    advice = (
        ""
        if competition.phase.is_over
        else " To change that, submit the same file without `private=True` (--hide-scores)."
    )
    return f"Your entry in project {project_id} is private, so it gets no place in the ranking and no grade.{advice}"


def describe_last_tasks(project_id: ProjectId, index: SubmissionIndex, left: int) -> str:
    """Return the offer to extend a claim that has only `left` evaluation tasks to go."""
    tasks = "its last task" if left == 1 else f"its last {left} tasks"
    return (
        f"Your claim has no verdict yet, and loses its bond if it gets none in {tasks}. Before you go offline, buy "
        f"more with `zarathustra submission extend {project_id} {index} --tasks N` (`submission.extend(N)` in "
        "Python). Unused fees come back."
    )


def _build_template_fields(competition: Competition) -> dict[str, object]:
    times = {name: getattr(competition, name) for name in ("deadline", "release_from", "claims_until", "turn_until")}
    times["release_until"] = competition.details.release_until
    dates = {name: format_date(time) for name, time in times.items()}
    return {"index": competition.index, "why": _ENDINGS[competition.details.ending], **dates}
