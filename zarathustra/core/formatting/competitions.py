"""Plain-English descriptions of a competition's phase and of an entrant's stage."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from zarathustra.core.competition import Competition, Phase
from zarathustra.core.entrant import Stage
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import ProjectId

OWNER_CAVEAT: Final = (
    "The owner knows the test rows, and could enter and win, or call the competition off. The entrants' work would "
    "then be wasted, but their models would stay private."
)

_PHASES: Final[Mapping[Phase, str]] = MappingProxyType(
    {
        Phase.NONE: "not open yet",
        Phase.REGISTRATION: "open for registration until {deadline}",
        Phase.AWAITING_TEST_SET: "registration is closed; the owner can release the test set from {release_from}",
        Phase.CLAIMS: "the test set is released; entrants can claim until {claims_until}",
        Phase.TURN: "the best claimant must reveal its model by {turn_until}",
        Phase.VERIFICATION: "the best claim is being verified, or can still be disputed",
        Phase.WON: "won by submission {index}",
        Phase.NO_WINNER: "ended without a winner",
    }
)

_STAGES: Final[Mapping[Stage, str]] = MappingProxyType(
    {
        Stage.UNREGISTERED: "Your model is not registered in project {project} yet. The deadline is {deadline}.",
        Stage.REGISTERED: (
            "Your model is registered in project {project} and stays on this machine. The owner can release the test "
            "set from {release_from}. Run `zarathustra submission resume --wait` by then: claims are only open for "
            "a limited time."
        ),
        Stage.CLAIMABLE: "The test set of project {project} is released. Claims are open until {claims_until}.",
        Stage.CLAIMED: (
            "Your bond is staked in project {project}. Claims are verified best first, from {claims_until}. Keep "
            "`zarathustra submission resume --wait` running, or run it with `--wait 0` at least twice a day: if you "
            "miss your turn, you lose the bond."
        ),
        Stage.YOUR_TURN: (
            "Yours is the best claim in project {project}. `zarathustra submission resume --wait` must enter it by "
            "{turn_until}, or you lose the bond."
        ),
        Stage.REVEALING: (
            "Your claim is submission {index} of project {project}. `zarathustra submission resume --wait` must reveal "
            "the model now, or you lose the bond."
        ),
        Stage.VERIFYING: (
            "Operators are verifying submission {index} of project {project}. If they do not finish, you get another "
            "turn, and lose the bond if you miss it. Keep `zarathustra submission resume --wait` running."
        ),
        Stage.REFUNDABLE: "Your bond in project {project} can be refunded.",
        Stage.WON: (
            "You won project {project}, and your bond is back in your account. Collect the reward with "
            "`zarathustra account withdraw`."
        ),
        Stage.OUTRANKED: "Other entrants claimed larger gains in project {project}. You keep your bond.",
        Stage.NO_GAIN: (
            "Your model does not provably beat the baseline of project {project} by the minimum gain. You paid only "
            "gas, and the model never left this machine."
        ),
        Stage.FAILED: (
            "Your claim in project {project} has ended without a win: operators did not confirm it, or you missed your "
            "turn. `zarathustra project show {project}` has the details."
        ),
        Stage.MISSED: "The time to register or to claim in project {project} has passed. You paid only gas.",
        Stage.CALLED_OFF: "The competition of project {project} ended without a winner. You keep your bond.",
    }
)


def describe_phase(competition: Competition) -> str:
    """Return a one-line description of a competition's current phase, including the relevant date."""
    return _PHASES[competition.phase].format_map(_build_template_fields(competition))


def explain_stage(stage: Stage, competition: Competition, project_id: ProjectId) -> str:
    """Return a message that gives an entrant's status in a competition, the next step and its deadline."""
    return _STAGES[stage].format(project=project_id, **_build_template_fields(competition))


def _build_template_fields(competition: Competition) -> dict[str, object]:
    times = ("deadline", "release_from", "claims_until", "turn_until")
    return {"index": competition.index, **{name: format_date(getattr(competition, name)) for name in times}}
