"""Explanations of each submission outcome for the contributor, with advice on what to do next."""

from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final

from zarathustra.core.competition import TaskKind
from zarathustra.core.events import SubmissionReturned
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.outcomes import SCORED, Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.returned_offers import estimate_worth
from zarathustra.core.rewards import RewardTerms, compute_reward

_OVERTAKEN: Final = "That costs the whole bond, but may cost only one fee if the champion changed after the commit."
_ONE_FEE: Final = "The bond comes back minus the fee"
_TRY_FIRST: Final = (
    "Try an entry with `zarathustra submission dry-run` (`project.dry_run(…)` in Python) before you submit it."
)
MIN_REWARD: Final = "`min_reward` (--min-reward)"
MEANINGS: Final[Mapping[Outcome, str]] = MappingProxyType(
    {
        Outcome.NONE: "The submission is not final.",
        Outcome.IMPROVED: (
            "The entry is the new champion. Its contributor gets the bond back and the reward, which may first be "
            "withheld for a dispute period."
        ),
        Outcome.NOT_IMPROVED: f"The entry did not earn a reward. {_ONE_FEE} unless the owner pays it. {_TRY_FIRST}",
        Outcome.WORSE: (
            f"The entry is clearly worse than the champion. {_OVERTAKEN} Try an entry with `zarathustra submission "
            "dry-run` (`project.dry_run(…)` in Python) before you submit it."
        ),
        Outcome.INVALID: (
            "Operators could not score the entry, and the bond is lost. Try an entry with `zarathustra submission "
            "dry-run` (`project.dry_run(…)` in Python) before you submit it."
        ),
        Outcome.UNAVAILABLE: (
            "No operator could fetch the entry. The bond comes back minus the fee. Keep the file on a node that "
            "others can reach, and submit it again."
        ),
        Outcome.EVALUATOR_FAILED: (
            "The project's own artefacts failed, which is not the entry's fault. The bond comes back, and the project "
            "accepts no more submissions."
        ),
        Outcome.EXPIRED: (
            "None of its tasks got a verdict in time. The bond comes back minus the fee if no machine could finish the "
            "entry. Submit it again."
        ),
        Outcome.CANCELLED: (
            "The project could not evaluate the submission: its funds ran out, it was suspended, or no task could "
            "open. The bond comes back."
        ),
        Outcome.UNREVEALED: (
            f"The entry was forfeited or not revealed in time. {_OVERTAKEN} Whenever `submit` is "
            "interrupted, run `zarathustra submission resume` before the reveal deadline."
        ),
    }
)

# In a project that takes sealed models, no outcome costs more than one fee.
SEALED_MEANINGS: Final[Mapping[Outcome, str]] = MappingProxyType(
    {
        **MEANINGS,
        Outcome.WORSE: f"The entry is clearly worse than the champion. {_ONE_FEE}. {_TRY_FIRST}",
        Outcome.INVALID: f"Operators could not score the entry. {_ONE_FEE}. {_TRY_FIRST}",
        Outcome.UNAVAILABLE: f"No operator could fetch the entry. {_ONE_FEE}. Submit it again.",
        Outcome.EXPIRED: (
            f"None of its tasks got a verdict in time. {_ONE_FEE} if no machine could finish the entry, and otherwise "
            "in full. A sealed model is still secret, so submit it again."
        ),
        Outcome.CANCELLED: (
            "The entry was not scored: other wins left too little for it, the project's funds ran out or it was "
            "suspended, or no task could open. The whole bond comes back."
        ),
        Outcome.UNREVEALED: (
            f"The entry was not offered in time. {_ONE_FEE}. Submit it again, and if `submit` is interrupted, run "
            "`zarathustra submission resume` at once."
        ),
    }
)
AWAITING_KEY: Final = (
    "The entry is the new champion. Its reward waits until the model's key is on chain. Operators publish that within "
    "a few blocks, and `zarathustra submission resume --wait` does if they do not."
)
WIN_UNDONE: Final = (
    "The entry won, but the win was undone, because its key or an earlier winner's was not published in time. The "
    "bond came back, no reward is paid, and the model is still secret. Submit it again."
)

_FALSE_CLAIM: Final = "The claim loses its bond, and the next best claim gets its turn."
_ALL_BACK: Final = "The competition ends, and the prize and all bonds go back."
_NO_VERDICT: Final = (
    "The claim keeps its bond and its place; `zarathustra submission resume --wait` (`project.resume(wait=True)` in "
    "Python) enters it again."
)
CLAIM_MEANINGS: Final[Mapping[Outcome, str]] = MappingProxyType(
    {
        **MEANINGS,
        Outcome.IMPROVED: (
            "Operators confirmed the claim on the hidden test set. Once the verdict can no longer be disputed, it wins "
            "the competition: the reward is credited and the bond refunded."
        ),
        Outcome.NOT_IMPROVED: f"The entry's proven gain is smaller than its author claimed. {_FALSE_CLAIM}",
        Outcome.WORSE: f"The entry is worse than the baseline on the hidden test set. {_FALSE_CLAIM}",
        Outcome.INVALID: f"Operators could not score the entry. {_FALSE_CLAIM}",
        Outcome.UNAVAILABLE: f"No operator could fetch the entry. {_FALSE_CLAIM}",
        Outcome.UNREVEALED: f"The entry was not revealed in time. {_FALSE_CLAIM}",
        Outcome.EXPIRED: f"The operators did not finish in time. {_NO_VERDICT}",
        Outcome.CANCELLED: f"No evaluation could start. {_NO_VERDICT}",
    }
)

# Once operators have checked the test set, a claim either wins or loses its bond.
_CHECKED_CLAIM_MEANINGS: Final[Mapping[Outcome, str]] = MappingProxyType(
    {
        **CLAIM_MEANINGS,
        Outcome.NOT_IMPROVED: f"The entry's gain is smaller than its author claimed. {_FALSE_CLAIM}",
        Outcome.EVALUATOR_FAILED: f"The evaluation failed with this entry, but not with the baseline. {_FALSE_CLAIM}",
        Outcome.EXPIRED: f"None of its free or prepaid tasks got a verdict. {_FALSE_CLAIM}",
        Outcome.CANCELLED: f"No evaluation could start for months. {_ALL_BACK}",
    }
)

_CHECK: Final = "This is the check of the test set, in which operators score the host's baseline."
_UNUSABLE: Final = "It failed, so the competition ends and the host forfeits the guaranteed prize."
_CHECK_MEANINGS: Final[Mapping[Outcome, str]] = MappingProxyType(
    {
        Outcome.NONE: "It is not final.",
        Outcome.NOT_IMPROVED: "It passed: operators have the test set, so claims can open.",
        Outcome.UNAVAILABLE: (
            "They could not fetch the host's files. Unless the host releases the test set again in time, it forfeits "
            "the guaranteed prize."
        ),
        Outcome.EXPIRED: f"None of its tasks got a verdict. {_ALL_BACK}",
        Outcome.CANCELLED: f"No evaluation could start for months. {_ALL_BACK}",
    }
)


def explain_baseline(outcome: Outcome, reason: Reason | None) -> str:
    """Explain the outcome of submission 0, which has no rival and no bond."""
    if outcome is Outcome.NONE:
        state = "Operators have not scored it yet."
    elif outcome in SCORED:
        state = "Operators scored it to open the project. It had no rival, so its outcome is neither a win nor a miss."
    else:
        state = "Operators could not score it, so the project did not open."
    meaning = f"This is the baseline that the project was published with. {state}"
    return meaning if reason is None else f"{reason.code}: {reason.long} {meaning}"


def explain_outcome(
    outcome: Outcome,
    reason: Reason | None = None,
    *,
    is_claim: bool = False,
    kind: TaskKind = TaskKind.OTHER,
    miss: str = "",
    is_sealed: bool = False,
    is_fee_lost: bool | None = None,
) -> str:
    """Explain a submission's outcome and what to do next.

    `reason` is the reason in the evaluation report, if any. Set `is_claim` for a submission in a competition, and
    `kind` if operators check that competition's test set. `miss` says why a model got NOT_IMPROVED, if that is known,
    and `is_fee_lost` whether that cost its contributor the fee. Set `is_sealed` if the project takes sealed models.
    """
    if miss:
        return f"{miss} {describe_miss_cost(is_fee_lost=is_fee_lost)} {_TRY_FIRST}"
    if kind is TaskKind.CHECK:
        meaning = f"{_CHECK} {_CHECK_MEANINGS.get(outcome, _UNUSABLE)}"
    elif kind is TaskKind.CLAIM:
        meaning = _CHECKED_CLAIM_MEANINGS[outcome]
    elif is_sealed:
        meaning = SEALED_MEANINGS[outcome]
    else:
        meaning = (CLAIM_MEANINGS if is_claim else MEANINGS)[outcome]
    return meaning if reason is None else f"{reason.code}: {reason.long} {meaning}"


def describe_miss_cost(*, is_fee_lost: bool | None) -> str:
    """Say what a miss has cost. `is_fee_lost` is None if the refund is unknown."""
    if is_fee_lost is None:
        return f"{_ONE_FEE} unless the owner pays it."
    return f"{_ONE_FEE}." if is_fee_lost else "The whole bond comes back."


class RefusedWin(StrEnum):
    """The rule by which a model missed although its gain was proven. Each value is a label for tables."""

    BELOW_PRICE = "below its price"
    ALREADY_PAID = "progress already paid"
    CHAMPION_UNDONE = "champion was undone"


def classify_refused_win(terms: RewardTerms, *, gain: int, price: int) -> RefusedWin:
    """Return why a model got NOT_IMPROVED, although its proven gain reaches the project's minimum."""
    has_price = price > 0 and terms.reward_rule is not RewardRule.FIXED
    if has_price and compute_reward(terms, gain) < price:
        return RefusedWin.BELOW_PRICE
    if terms.reward_rule is RewardRule.CAPPED:
        return RefusedWin.BELOW_PRICE if has_price else RefusedWin.ALREADY_PAID
    return RefusedWin.CHAMPION_UNDONE


def explain_refused_win(
    terms: RewardTerms, *, gain: int, price: int, token: Token, unpaid: int | None = None, price_name: str = MIN_REWARD
) -> str:
    """Say why a sealed model got NOT_IMPROVED, although its proven gain reaches the project's minimum.

    `unpaid` is the cap's limit at the verdict, if that is known. `price_name` is the reader's word for the price.
    """
    cure = ""
    match classify_refused_win(terms, gain=gain, price=price):
        case RefusedWin.BELOW_PRICE:
            earned = _describe_low_reward(terms, gain, price, token, unpaid)
            asked = token.format(price)
            why = f"its reward is below your price: {earned}, and the lowest reward that you accept is {asked}"
            cure = f", with a lower {price_name} if you accept less"
        case RefusedWin.ALREADY_PAID:
            why = "the project has already paid for that progress, and the cap leaves no reward"
        case RefusedWin.CHAMPION_UNDONE:
            why = "that champion's win was undone during the evaluation"
    return f"The model beat the champion, but {why}. It is still secret, and you can submit it again{cure}."


def _describe_low_reward(terms: RewardTerms, gain: int, price: int, token: Token, unpaid: int | None) -> str:
    uncapped, capped = compute_reward(terms, gain), compute_reward(terms, gain, unpaid=unpaid)
    if uncapped < price and capped == uncapped:
        return f"it earns at most {token.format(uncapped)}"
    left = token.format(capped) if capped < price else "less"
    return f"the cap leaves {left} of the {token.format(uncapped)} that its gain is worth"


def explain_returned(returned: SubmissionReturned, token: Token, *, is_plain: bool) -> str:
    """Say why the market has returned a model without scoring it, and what the model would earn now."""
    left, price = token.format(returned.remainder), token.format(returned.price)
    if is_plain:
        why = f"only {left} of the reward is left, and this model has no price that would protect it"
    elif returned.remainder < returned.price:
        why = f"only {left} of the reward is left, which is below your price of {price}"
    else:
        why = f"this model would probably earn less than your price of {price} now"
    outcome = (
        f"Submission {returned.champion_index} won first, so {why}. It was returned unscored, with the whole bond."
    )
    return f"{outcome} {describe_worth(returned, token)}".strip()


def describe_worth(returned: SubmissionReturned, token: Token) -> str:
    """Say what a returned model would earn now, or return "" if that is unknown."""
    worth = estimate_worth(returned)
    if worth is None:
        return ""
    if not worth:
        return "Judging by its offer, it would earn nothing now."
    rounded = round(worth, 2 - len(str(worth)))  # to two significant digits
    return f"Judging by its offer, it would earn about {token.format(rounded)} now. Submit it again with a new price."
