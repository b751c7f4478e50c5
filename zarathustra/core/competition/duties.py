"""The steps that are due in a competition, for each role.

The entrant's client, relayers, keepers, the notifier and the portal all ask `list_duties`, to take a step or to remind
somebody of it. It only mirrors `Holdout.sol`, which decides: senders try `skip` and `prolong` against the contract.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from zarathustra.core.competition.phases import Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.competition.state import Claim, ClaimStatus, Competition
from zarathustra.core.types import ZERO_ADDRESS, Address

BEFORE_RELEASE: Final = (Phase.REGISTRATION, Phase.AWAITING_TEST_SET)


class Role(Enum):
    """An account's part in a competition."""

    OWNER = auto()
    ENTRANT = auto()  # has registered a model, and attends to its claims, whoever paid for them
    RELAYER = auto()  # holds other accounts' models, and attends to the claims that it paid for
    KEEPER = auto()  # sends the calls that anybody can send


class Step(Enum):
    """An action in a competition. The last four have the names of their functions in `Holdout`."""

    RELEASE = "release"  # publish the test set
    CLAIM = "claim"  # score the models, and stake or move a bond if one can win
    REVEAL = "reveal"  # upload the model and take the claim's turn
    SUPPORT = "support"  # keep the model available to operators, and extend the claim if it runs out of tasks
    SETTLE = "settle"  # record the operators' verdict on the test set or on a claim
    SKIP = "skip"  # end a missed turn or release period, or a competition that has been blocked for months
    PROLONG = "prolong"  # lengthen a period while the network or the token is paused
    REFUND = "refund"


@dataclass(frozen=True)
class Duty:
    """A step that is due now, or may become due. Times are Unix seconds, and 0 if unknown.

    Attributes:
        number: The claim that the step concerns, or 0.
        is_due: False if the step has to wait, or if only a simulated call can tell, as with PROLONG.
        start: When a step that has to wait becomes due at the earliest.
        until: The step's deadline.
        is_sponsored: Whether another account has paid for the entrant's claim. That payer should take the step, but
            it may be down or hostile, so the entrant still can.
    """

    step: Step
    number: int = 0
    is_due: bool = True
    start: int = 0
    until: int = 0
    is_sponsored: bool = False


@dataclass(frozen=True)
class CompetitionState:
    """The facts that decide what is due in a competition.

    Attributes:
        claims: Claims by their numbers. Those that do not concern the caller can be left out.
        now: The latest block's time. Only RELEASE and SKIP depend on it.
        has_verdict: Whether the running check or verification has an outcome in the market.
        has_prize: False for a class competition, in which nobody claims.
    """

    competition: Competition
    claims: Mapping[int, Claim] = field(default_factory=dict)
    now: int = 0
    has_verdict: bool = False
    has_prize: bool = True


def list_duties(state: CompetitionState, role: Role, account: Address = ZERO_ADDRESS) -> list[Duty]:
    """Return the due and upcoming steps of a role. Entrants and relayers must pass their `account`."""
    if role is Role.OWNER:
        return list(_list_release(state))
    if role is Role.KEEPER:
        refunds = [Duty(Step.REFUND, number) for number, one in state.claims.items() if _is_refundable(state, one)]
        return [*_list_maintenance(state), *refunds]
    authored = {number: one for number, one in state.claims.items() if role is Role.ENTRANT and one.author == account}
    paid = {number: one for number, one in state.claims.items() if one.payer == account}
    duties = [_find_step_of_claim(state, number, one, account) for number, one in sorted((authored | paid).items())]
    # Another payer's claim can be false, or be moved to another entry, so it does not replace the entrant's own.
    if not authored.keys() & paid.keys():
        duties.append(_find_new_claim(state, is_sponsored=bool(authored)))
    return [duty for duty in duties if duty]


def _list_release(state: CompetitionState) -> Iterator[Duty]:
    competition = state.competition
    if competition.phase in BEFORE_RELEASE:
        start, until = competition.release_from, competition.details.release_until
        yield Duty(Step.RELEASE, is_due=state.now >= start, start=start, until=until)


def _list_maintenance(state: CompetitionState) -> Iterator[Duty]:
    """Yield the calls that can end or lengthen the current phase, in order of preference."""
    competition, phase, ruleset = state.competition, state.competition.phase, get_ruleset(state.competition)
    if phase in (Phase.CHECKING, Phase.VERIFICATION):
        yield Duty(Step.SETTLE, competition.best, is_due=state.has_verdict)
    if phase in ruleset.skippable:
        ends = {Phase.AWAITING_TEST_SET: competition.details.release_until, Phase.TURN: competition.turn_until}
        start = ends.get(phase, 0)  # the claim period ends without a call
        yield Duty(Step.SKIP, competition.best, is_due=0 < start <= state.now, start=start)
    if phase in ruleset.prolongable:
        yield Duty(Step.PROLONG, is_due=False)


def _find_new_claim(state: CompetitionState, *, is_sponsored: bool) -> Duty | None:
    competition = state.competition
    if not state.has_prize:
        return None
    if competition.phase is Phase.CLAIMS:
        return Duty(Step.CLAIM, until=competition.claims_until, is_sponsored=is_sponsored)
    if competition.phase in BEFORE_RELEASE:
        return Duty(Step.CLAIM, is_due=False, start=competition.release_from)
    return Duty(Step.CLAIM, is_due=False) if competition.phase is Phase.CHECKING else None


def _find_step_of_claim(state: CompetitionState, number: int, claim: Claim, account: Address) -> Duty | None:
    competition, is_sponsored = state.competition, claim.payer != account
    if _has_ended(state, claim):
        return Duty(Step.REFUND, number) if claim.bond and not is_sponsored else None
    if competition.phase is Phase.CLAIMS:
        return Duty(Step.REVEAL, number, is_due=False, start=competition.claims_until, is_sponsored=is_sponsored)
    if number != competition.best:
        return Duty(Step.REVEAL, number, is_due=False, is_sponsored=is_sponsored)
    if competition.phase is Phase.TURN:
        return Duty(Step.REVEAL, number, until=competition.turn_until, is_sponsored=is_sponsored)
    return Duty(Step.SETTLE if state.has_verdict else Step.SUPPORT, number, is_sponsored=is_sponsored)


def _is_refundable(state: CompetitionState, claim: Claim) -> bool:
    return claim.bond > 0 and _has_ended(state, claim)


def _has_ended(state: CompetitionState, claim: Claim) -> bool:
    return claim.status is not ClaimStatus.STANDING or state.competition.phase.is_over
