"""The relayer's limits and prices, as pure functions: whom it serves, and how much gas and disk they get."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import StrEnum
from math import ceil
from typing import Final, NamedTuple

from zarathustra.core import gas_costs
from zarathustra.core.backoff import Backoff
from zarathustra.core.competition import Competition
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.gas_costs import GasSchedule
from zarathustra.core.project import Project
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.relaying.messages import QuoteRequest

MAX_BONDS_OF_COMPETITION: Final = 8  # only bonds that cannot be moved need more than two
# A quote assumes this much for each entrant.
QUOTED_REGISTRATIONS: Final = 5
QUOTED_SCORING_SECONDS: Final = 10  # for each model, unless its workload is known to need more
MODEL_SECONDS: Final = 1  # for the calls to the chain and the evaluator
BYTES_PER_SECOND: Final = 8 << 20  # to decrypt, hash and validate a model
RETRY_BACKOFF: Final = Backoff(1, 3_600, factor=8)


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
        if not get_ruleset(competition).allows_relayers:
            return "the relayer serves only competitions whose test set is checked by the operators"
        return self.find_prize_objection(project.owner, project.params.token, project.params.max_reward)

    def find_prize_objection(self, owner: Address, token: Address, prize: Wei) -> str:
        """Return why the relayer does not serve this owner's prize, or an empty string. A class has a prize of 0."""
        if self.owners and owner not in self.owners:
            return "the relayer does not serve this host's competitions"
        if not prize:
            return ""
        if (limits := self.tokens.get(token)) is None:
            return "the relayer does not serve competitions in this token"
        if prize < limits.min_prize:
            return f"the relayer serves only prizes of at least {limits.token.format(limits.min_prize)}"
        return ""

    @property
    def has_min_prize(self) -> bool:
        return any(limits.min_prize for limits in self.tokens.values())

    def get_max_bonds(self, token: Address) -> int:
        return self.tokens[token].max_bonds if token in self.tokens else 0

    def count_bonds(self, token: Address, prize: Wei, bond: Wei) -> int:
        """Return how many bonds a competition can get. Together they are at most half of the token's limit."""
        if bond > prize:  # an owner could lock up more of our money than of its own
            return 0
        return min(MAX_BONDS_OF_COMPETITION, self.get_max_bonds(token) // 2 // max(1, bond))


class Purpose(StrEnum):
    """What a transaction is for, which decides how much of the gas budget it may use."""

    REGISTRATION = "registration"
    PREPAID = "prepaid"  # a registration that the owner's payment covers, outside the daily budget
    # Entrants rely on these two, so they count against the budget but are never refused.
    PRIZE = "prize"  # a claim, a payee or a transfer, which may run an entrant's code and so has a gas limit
    DUTY = "duty"  # a step for a bonded claim

    @property
    def is_registration(self) -> bool:
        return self in (Purpose.REGISTRATION, Purpose.PREPAID)


@dataclass(frozen=True)
class Spending:
    """The gas that was paid for in the last 24 hours, in wei: in all, for registrations, and for one competition's."""

    total: int = 0
    registrations: int = 0
    registrations_of_project: int = 0


def find_budget_objection(cost: int, *, spent: Spending, budget: int) -> str:
    """Return why the daily budget does not allow unpaid registrations of this cost, or an empty string if it does.

    Keys are free, so registrations can be flooded. They get half of the budget, and one competition a quarter.
    """
    if spent.total + cost > budget or spent.registrations + cost > budget // 2:
        return "the relayer has used up its gas for today"
    if spent.registrations_of_project + cost > budget // 4:
        return "the relayer has used up this competition's gas for today"
    return ""


def compute_essential_cost(schedule: GasSchedule, *, price: int, max_price: int) -> int:
    """Return the ETH that gets one competition's best entry paid, even in a spike of the gas price.

    Both prices are fee caps, which are about twice what a transaction pays.
    """
    return schedule.compute_gas(gas_costs.RELAYER_DUTIES) // 2 * max(price, max_price) // 2


def compute_gas_reserve(competitions: int, schedule: GasSchedule, *, price: int, max_price: int) -> int:
    """Return the ETH that serves this many competitions fully at today's fees, and finishes them all in a spike."""
    essential = competitions * compute_essential_cost(schedule, price=price, max_price=max_price)
    duties = schedule.compute_gas(gas_costs.RELAYER_DUTIES)
    return max(essential, duties * max(competitions * price, max_price // 2)) if competitions else 0


def compute_retry_delay(failures: int) -> int:
    """Return the seconds to wait after this many failures in a row: 1, 8, 64, and so on up to an hour."""
    return int(RETRY_BACKOFF.compute_delay(failures))


class Usage(NamedTuple):
    """The bytes that a competition has stored, and those that its owner has paid for."""

    stored: int
    reserved: int


def compute_room(own: Usage, others: Collection[Usage], *, limit: int, free: int) -> int:
    """Return how many more bytes a competition can store: up to a quarter of `limit`, and none that others reserved."""
    stored = own.stored + sum(one.stored for one in others)
    unused = sum(max(0, one.reserved - one.stored) for one in others)
    shared = min(limit // 4 - own.stored, limit - stored - unused, free - unused)
    return max(0, shared, min(free, own.reserved - own.stored))


@dataclass(frozen=True)
class Estimate:
    """The resources that a competition needs. `fee` is the part of its price that does not depend on gas."""

    registrations: int
    registration_gas: int
    total_gas: int
    stored_bytes: int
    fee: int
    scoring_seconds: int

    def compute_price(self, gas_price: int) -> Wei:
        return Wei(self.fee + self.total_gas * gas_price)

    def compute_gas_credit(self, paid: int) -> int:
        """Return the part of a payment that is for registrations. It holds at any gas price, so quotes never expire."""
        return (paid - self.fee) * self.registration_gas // self.total_gas


def estimate_needs(request: QuoteRequest, schedule: GasSchedule, *, service_fee: int, fee_per_gib: int) -> Estimate:
    """Estimate a competition's gas and storage. Raises Invalid(OUT_OF_RANGE) for an impossible size."""
    if min(request.entrants, request.model_bytes) < 1:
        raise Invalid(Reason.OUT_OF_RANGE, "entrants and model_bytes must be positive")
    registrations = request.entrants * QUOTED_REGISTRATIONS
    each = [gas_costs.AVERAGE_CHOICE] if request.is_invited else [gas_costs.BATCH, gas_costs.REGISTRATION]
    gas = registrations * schedule.compute_gas(*each)
    duties = schedule.compute_gas(gas_costs.RELAYER_DUTIES) if request.prize else 0
    size = request.entrants * KEPT_PER_ACCOUNT * request.model_bytes
    fee = service_fee + (size * fee_per_gib >> 30)
    seconds = request.entrants * KEPT_PER_ACCOUNT * _quote_model_seconds(request) if request.prize else 0
    return Estimate(registrations, gas, gas + duties, size, fee, seconds)


def _quote_model_seconds(request: QuoteRequest) -> int:
    if (workload := request.workload) is None:
        return QUOTED_SCORING_SECONDS
    amounts = workload.work, workload.base_bytes, workload.test_set_bytes, request.model_bytes
    if not all(0 <= amount < 1 << 63 for amount in amounts):
        raise Invalid(Reason.OUT_OF_RANGE, "work, base_bytes, test_set_bytes and model_bytes must be from 0 to 2^63")
    return max(QUOTED_SCORING_SECONDS, compute_booking(workload.seconds, request.model_bytes))


def compute_booking(evaluator_seconds: float, model_bytes: int) -> int:
    """Return the seconds that one model books."""
    return MODEL_SECONDS + ceil(evaluator_seconds + model_bytes / BYTES_PER_SECOND)
