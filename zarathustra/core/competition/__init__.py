"""The pure logic of a competition on a hidden test set. The package exports the names of `phases` and `state`.

phases    a competition's phases, and an entrant's stages
state     what the `Holdout` contract stores, and the payout
rulesets  how competitions of version 1 differ from today's
duties    the steps that are due, for each role
entrant   an entrant's stage, and whether a claim is worth its bond
"""

from zarathustra.core.competition.phases import Ending, Phase, Stage
from zarathustra.core.competition.state import (
    BOND_DIVISOR,
    BUDGET_FEES,
    CHECKED_VERSION,
    FREE_CLAIM_TASKS,
    MAX_MARGIN,
    MAX_SLOTS,
    NO_ADMISSION,
    NO_COMPETITION,
    TASKS_PER_BOND,
    Admission,
    Choice,
    Claim,
    ClaimStatus,
    Competition,
    Details,
    Payee,
    Periods,
    Registration,
    Rules,
    TaskKind,
    compute_payout,
    is_claim_running_out,
)

__all__ = [
    "BOND_DIVISOR",
    "BUDGET_FEES",
    "CHECKED_VERSION",
    "FREE_CLAIM_TASKS",
    "MAX_MARGIN",
    "MAX_SLOTS",
    "NO_ADMISSION",
    "NO_COMPETITION",
    "TASKS_PER_BOND",
    "Admission",
    "Choice",
    "Claim",
    "ClaimStatus",
    "Competition",
    "Details",
    "Ending",
    "Payee",
    "Periods",
    "Phase",
    "Registration",
    "Rules",
    "Stage",
    "TaskKind",
    "compute_payout",
    "is_claim_running_out",
]
