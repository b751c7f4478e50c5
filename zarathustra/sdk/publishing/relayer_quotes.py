"""Asks the network's relayers for their prices, and decides which of them a competition's owner pays."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.amounts import ETH, WEI_PER_ETHER, format_cost, format_ether, split_amount
from zarathustra.core.project import ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Wei
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.spec import ProjectSpec, count_parameters
from zarathustra.relaying.client import OutdatedRelayer, RelayerClient
from zarathustra.relaying.messages import DEFAULT_ENTRANTS, DEFAULT_MODEL_BYTES, QuoteRequest
from zarathustra.relaying.workload import Workload
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.relayers import list_relayers
from zarathustra.sdk.projects.defaults import PRETRAINED_BYTES
from zarathustra.sdk.projects.definition import Terms

PAID_RELAYERS: Final = 2  # entrants leave their models with this many
# Relayers are untrusted, and scripts publish without asking. By default, one gets at most the lower of these.
MAX_PRICE: Final = Wei(WEI_PER_ETHER // 10)
PRIZE_DIVISOR: Final = 10
HEADROOM_PERCENT: Final = 25  # of a suggested limit, because the next quote follows the gas price
FINE_TUNED_BYTES: Final = 48 * 2**20  # about a ResNet-18


@dataclass(frozen=True)
class RelayerBudget:
    """The number of entrants to pay for, and the most that one relayer may get, as an amount such as "0.2 ETH".

    With `is_top_up`, these are further entrants, so relayers that are paid already get paid again.
    """

    entrants: int = DEFAULT_ENTRANTS
    max_price: str | None = None
    is_top_up: bool = False

    def __post_init__(self) -> None:
        if type(self.entrants) is not int or self.entrants < 1:
            raise Invalid(Reason.BAD_ARGUMENT, "`entrants` (--entrants) is a whole number, 1 or more")
        if self.max_price is not None and ETH.parse(str(self.max_price)) and not split_amount(str(self.max_price))[1]:
            raise Invalid(
                Reason.BAD_ARGUMENT, "`max_relayer_price` (--max-relayer-price) needs a unit, as in '0.2 ETH'"
            )

    def compute_limit(self, request: QuoteRequest) -> Wei:
        """Return the highest price that the owner accepts from one relayer."""
        if self.max_price is not None:
            return ETH.parse(str(self.max_price))
        is_in_ether = request.token == ZERO_ADDRESS and request.prize > 0
        return Wei(min(MAX_PRICE, request.prize // PRIZE_DIVISOR)) if is_in_ether else MAX_PRICE


@dataclass(frozen=True)
class RelayerQuote:
    """A relayer's price in wei. The owner pays it unless there is a `problem`, or it `is_paid` already.

    `min_price` is its price for one entrant. `entrants` is set if `price` has been cut, and covers only that many.
    """

    url: str
    address: Address = ZERO_ADDRESS
    price: Wei = Wei(0)
    problem: str = ""
    is_paid: bool = False
    min_price: Wei | None = None
    entrants: int | None = None
    lacks_time: bool = False  # the relayer itself has cut `entrants`, to those whose models it can score
    is_outdated: bool = False  # its release cannot serve this competition, whatever it is paid

    def describe(self) -> str:
        if self.is_paid:
            return f"{self.url} is paid already" + (f"; it gave no new quote: {self.problem}" if self.problem else "")
        price = f" asks {format_cost(self.price)}" if self.price or not self.problem else ""
        price += f" for {self.entrants:,} of the entrants" if self.entrants else ""
        return self.url + price + (f"; not paid: {self.problem}" if self.problem else "")


@dataclass(frozen=True)
class FreeEntryPlan:
    """The quotes of all relayers for one competition, after the owner's limits were applied."""

    request: QuoteRequest
    quotes: tuple[RelayerQuote, ...]
    is_top_up: bool
    limit: Wei

    @property
    def accepted(self) -> list[RelayerQuote]:
        return [quote for quote in self.quotes if quote.is_paid or not quote.problem]

    @property
    def has_only_outdated_relayers(self) -> bool:
        return bool(self.quotes) and all(quote.is_outdated for quote in self.quotes)

    @property
    def cost(self) -> Wei:
        return Wei(sum(quote.price for quote in self.accepted if not quote.is_paid))

    @property
    def higher_limit(self) -> str:
        """The option that would accept the cheapest quote above the limit, or "" if the owner has no use for it."""
        prices = [quote.price for quote in self.quotes if quote.price > self.limit and not quote.is_paid]
        if not prices or not self.limit or len(self.accepted) >= PAID_RELAYERS:
            return ""
        price = min(prices) * (100 + HEADROOM_PERCENT) // 100
        return f"--max-relayer-price '{format_ether(Wei(round(price, 2 - len(str(price)))))}'"

    def describe(self) -> str:
        """Say whether entering will be free to the end, what that costs, and how to pay relayers above the limit."""
        advice = (
            " To change that, lower `entrants` (--entrants), wait for cheaper gas, or raise `max_relayer_price`:\n"
            + self.higher_limit
        )
        return self._describe_outcome() + (advice if self.higher_limit else "")

    def _describe_outcome(self) -> str:
        if self.accepted:
            entrants = max(quote.entrants or self.request.entrants for quote in self.accepted)
            size = f"{entrants:,} more entrants" if self.is_top_up else f"{entrants:,} entrants"
            size += " at today's gas price" if self.request.prize else ""
            cost = f", for about {size}. You pay {format_cost(self.cost)}, which is not refunded" if self.cost else ""
            risk = " There is no second relayer to take over if this one fails." if len(self.accepted) == 1 else ""
            if len({quote.address for quote in self.accepted}) < len(self.accepted):
                risk = " Two relayers name the same account: the network file lists one twice, or one of them lies."
            if all(quote.lacks_time for quote in self.accepted):
                risk += " Relayers have no time to score more. Fewer or shorter test rows would admit more entrants."
            elif entrants < self.request.entrants:
                risk += (
                    " Further entrants depend on the relayers' daily budgets, unless you raise `max_relayer_price` "
                    "(--max-relayer-price) or run `project pay-relayers --top-up` "
                    "(`project.pay_relayers(top_up=True)` in Python) later."
                )
            return f"Entry is free to the end{cost}.{risk}"
        loss = "need ETH for gas, and the bond to claim" if self.request.prize else "get no rank"
        if not self.quotes:
            return f"Entry is not free, because the network has no relayer. Entrants {loss}."
        if self.has_only_outdated_relayers:
            return f"Entry is not free, because the network's relayers are too old for this project. Entrants {loss}."
        return (
            f"Entry may not be free to the end, because no relayer is paid. Entrants who are turned away {loss}, "
            "until you run `project pay-relayers` (`project.pay_relayers()` in Python)."
        )


def build_request(
    owner: Address, terms: Terms | ProjectParams, spec: ProjectSpec, *, entrants: int, is_invited: bool
) -> QuoteRequest:
    """Describe a competition for a quote."""
    size = _estimate_model_bytes(spec.architecture)
    return QuoteRequest(owner, terms.token, terms.max_reward, terms.bond, entrants, size, is_invited, Workload.of(spec))


def _estimate_model_bytes(architecture: AnyArchitecture) -> int:
    """Estimate a typical entry's size, which is far below the ceiling."""
    if not isinstance(architecture, OpenArchitecture):
        return max(DEFAULT_MODEL_BYTES, 4 * count_parameters(architecture))
    limit = architecture.max_bytes
    return FINE_TUNED_BYTES if limit >= PRETRAINED_BYTES else min(limit, DEFAULT_MODEL_BYTES)


async def fetch_quotes(
    network: Network, request: QuoteRequest, project_id: ProjectId | None = None, *, formats: Sequence[str] = ()
) -> list[RelayerQuote]:
    """Ask every relayer for its price, and whether a published project has paid it.

    A failure is a `problem`, and so is a release that is too old for the project's `formats`.
    """
    return await asyncio.gather(*(_fetch_quote(one, request, project_id, formats) for one in list_relayers(network)))


async def _fetch_quote(
    relayer: RelayerClient, request: QuoteRequest, project_id: ProjectId | None, formats: Sequence[str]
) -> RelayerQuote:
    try:
        info = await relayer.fetch_info()
        if objection := info.find_format_objection(formats):
            return RelayerQuote(relayer.url, problem=objection, is_outdated=True)
        quote = await relayer.fetch_quote(request)
        smallest = await relayer.fetch_quote(replace(request, entrants=1))
        is_paid = project_id is not None and (await relayer.fetch_offer(project_id)).paid > 0
    except ZarathustraError as error:
        problem = error.message or error.reason.code
        return RelayerQuote(relayer.url, problem=problem, is_outdated=isinstance(error, OutdatedRelayer))
    asked = RelayerQuote(
        relayer.url, quote.address, Wei(max(0, quote.price)), is_paid=is_paid, min_price=smallest.price
    )
    if 0 < quote.entrants < request.entrants:
        return replace(asked, entrants=quote.entrants, lacks_time=True)
    return asked


def choose_relayers(
    request: QuoteRequest, quotes: Iterable[RelayerQuote], budget: RelayerBudget, *, funds: int
) -> FreeEntryPlan:
    """Accept the first two quotes that are within the budget and the owner's spare `funds`.

    A quote's address and `is_paid` are the relayer's own word, so they have no effect on another relayer's turn.
    """
    plan = FreeEntryPlan(request, (), budget.is_top_up, budget.compute_limit(request))
    for asked in quotes:
        quote = _cut_to_limit(request, asked, plan.limit) if budget.max_price is None else asked
        problems = {
            "two others are enough": len(plan.accepted) >= PAID_RELAYERS,
            f"the limit is {format_ether(plan.limit)}": quote.price > plan.limit,
            "your account has too little ETH": quote.price > max(0, funds - plan.cost),
        }
        is_paid = quote.is_paid and not budget.is_top_up
        problem = next((text for text, applies in problems.items() if applies and not is_paid), "")
        plan = replace(plan, quotes=(*plan.quotes, replace(quote, problem=quote.problem or problem, is_paid=is_paid)))
    return plan


def _cut_to_limit(request: QuoteRequest, quote: RelayerQuote, limit: Wei) -> RelayerQuote:
    """Buy as many entrants as the limit covers. Even one reserves the bond and the gas for the winner's claim."""
    if quote.min_price is None or not 0 <= quote.min_price <= limit < quote.price:
        return quote
    offered = replace(request, entrants=quote.entrants or request.entrants)
    covered = offered.count_covered(limit, first=quote.min_price, full=quote.price)
    return replace(quote, price=limit, entrants=covered, lacks_time=False)
