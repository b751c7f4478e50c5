"""The relayer's decisions about money, as pure functions: whom it serves, how much gas it spends, and when it lends."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, NamedTuple

from zarathustra.core.competition import Claim, Competition
from zarathustra.core.entrant import count_better_claims, is_worth_claiming
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.project import Project, ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, Wei

# A competition's bonds become available when these fractions of its claim period are left. Bonds are locked until it
# ends, so an attacker could otherwise use them all up at once, with a series of slightly better models.
BOND_SCHEDULE: Final = (1, 1 / 2, 1 / 4, 1 / 8)
DUTY_GAS: Final = 1_500_000  # reserved for each bond: the reveal, the settlement and the refund


def decline(why: str) -> Invalid:
    """Build the error for a request beyond the relayer's limits. Its reason tells the entrant how to pay itself."""
    return Invalid(Reason.RELAYER_DECLINED, why)


@dataclass(frozen=True)
class TokenLimits:
    """The smallest prize that the relayer serves in one token, and the most that it puts at risk."""

    token: Token
    max_bonds: Wei
    min_prize: Wei


@dataclass(frozen=True)
class Terms:
    """The competitions that the relayer serves. Without `owners`, it serves those of all owners."""

    tokens: Mapping[Address, TokenLimits]
    owners: Collection[Address] = ()

    def find_objection(self, project: Project, competition: Competition) -> str:
        """Return why the relayer does not serve a competition, or an empty string if it does."""
        limits = self.tokens.get(project.params.token)
        if not competition.has_check:
            return "the relayer serves only competitions whose test set is checked by the operators"
        if self.owners and project.owner not in self.owners:
            return "the relayer does not serve this owner's competitions"
        if limits is None:
            return "the relayer does not serve competitions in this token"
        if project.params.max_reward < limits.min_prize:
            return f"the relayer serves only prizes of at least {limits.token.format(limits.min_prize)}"
        return ""

    def count_bonds(self, params: ProjectParams) -> int:
        """Return how many bonds a served competition can get. Together they are at most half of the token's limit."""
        if params.bond > params.max_reward:  # an owner could lock up more of our money than of its own
            return 0
        return min(len(BOND_SCHEDULE), self.tokens[params.token].max_bonds // 2 // max(1, params.bond))


def is_bond_due(*, lent: int, allowed: int, time_left: float) -> bool:
    """Return whether a competition's next bond is available, given the fraction of its claim period that is left.

    The last one is always late, so that an honest entrant who needs most of the period still gets a bond.
    """
    return lent < allowed and time_left <= BOND_SCHEDULE[len(BOND_SCHEDULE) - allowed + lent]


class Standing(NamedTuple):
    """A model's gain and the time of its registration, which together decide a claim's rank."""

    gain: Micro
    registered_at: int

    @property
    def key(self) -> tuple[int, int]:
        """A sort key with which the best claim is the largest."""
        return self.gain, -self.registered_at


def could_win(model: Standing, lent: Sequence[Standing], claims: Sequence[Claim], params: ProjectParams) -> bool:
    """Return whether a scored model is worth a bond, given the models that have one of ours, and all claims on chain.

    Our own claims are true, so nothing behind them can win. Others may be false. Claims close before the first turn, so
    a model behind such a claim needs its bond now, and is revealed if that claim falls.
    """
    if any(one.key >= model.key for one in lent):
        return False
    better = count_better_claims(claims, *model)
    return is_worth_claiming(better, prize=params.max_reward, bond=params.bond, are_false_claims_free=False)


class Purpose(StrEnum):
    """What a transaction is for, which decides how much of the gas budget it may use."""

    REGISTRATION = "registration"
    PRIZE = "prize"  # a new claim or a withdrawal
    DUTY = "duty"  # a step for a bonded claim. It is never refused, because that would lose the bond


@dataclass(frozen=True)
class Spending:
    """The gas that was paid for in the last 24 hours, in wei: in all, for registrations, and for one competition's."""

    total: int = 0
    registrations: int = 0
    registrations_of_project: int = 0


def find_budget_objection(purpose: Purpose, cost: int, *, spent: Spending, reserve: int, budget: int) -> str:
    """Return why the daily budget does not allow a transaction, or an empty string if it does.

    Keys are free, so registrations can be flooded. They get half of the budget, and one competition a quarter.
    """
    if purpose is Purpose.DUTY:
        return ""
    is_registration = purpose is Purpose.REGISTRATION
    if spent.total + cost + reserve > budget or (is_registration and spent.registrations + cost > budget // 2):
        return "the relayer has used up its gas for today"
    if is_registration and spent.registrations_of_project + cost > budget // 4:
        return "the relayer has used up this competition's gas for today"
    return ""
