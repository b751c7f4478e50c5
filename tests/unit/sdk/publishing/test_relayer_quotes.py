"""Tests for the choice of the relayers that an owner pays."""

from dataclasses import replace

import pytest

from services.relayer.policy import estimate_needs
from tests.kit.chain.gas import OSAKA
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.relaying.messages import QuoteRequest
from zarathustra.sdk.publishing.relayer_quotes import FreeEntryPlan, RelayerBudget, RelayerQuote, choose_relayers

CENT = 10**16
REQUEST = QuoteRequest(ZERO_ADDRESS, ZERO_ADDRESS, prize=2_000 * CENT, bond=100 * CENT)


def choose(*cents: int, max_price: str | None = None, funds: int = 1_000, **terms: object) -> FreeEntryPlan:
    quotes = [RelayerQuote(str(number), bytes([number]) * 20, one * CENT) for number, one in enumerate(cents)]
    return choose_relayers(replace(REQUEST, **terms), quotes, RelayerBudget(max_price=max_price), funds=funds * CENT)


def test_first_two_relayers_within_the_limit_are_paid() -> None:
    plan = choose(11, 10, 2, 1)

    assert [quote.url for quote in plan.accepted] == ["1", "2"]
    assert "asks 0.11 ETH; not paid: the limit is 0.1 ETH" in plan.quotes[0].describe()
    assert "free to the end, for about 100 entrants at today's gas price. You pay 0.12 ETH" in plan.describe()


def test_limit_follows_a_small_prize_in_ether_or_the_owner() -> None:
    assert choose(3, 2, prize=20 * CENT).cost == 2 * CENT
    assert choose(3, prize=0).cost == choose(3, prize=5, token=b"t" * 20).cost == 3 * CENT
    assert choose(30, max_price="0.3 ETH").cost == 30 * CENT
    assert "may not be free" in choose(1, max_price="0").describe()


@pytest.mark.parametrize(("gwei", "entrants"), [(1, 100), (5, 52), (10, 22), (20, 6), (30, 1), (35, 0)])
def test_default_limit_buys_fewer_entrants_when_gas_is_expensive(gwei: int, entrants: int) -> None:
    first, full = (
        estimate_needs(one, OSAKA, service_fee=CENT, fee_per_gib=CENT // 10).compute_price(gwei * 10**9)
        for one in (replace(REQUEST, entrants=1), REQUEST)
    )
    plan = choose_relayers(REQUEST, [RelayerQuote("a", price=full, min_price=first)], RelayerBudget(), funds=99 * CENT)

    assert plan.cost <= 10 * CENT
    assert (f"for about {entrants} entrants" if entrants else "no relayer is paid") in plan.describe()
    assert ("Further entrants" in plan.describe()) == (0 < entrants < 100)


def test_relayers_get_only_what_the_account_can_spare() -> None:
    assert "no second relayer" in choose(2, 2, funds=3).describe()
    assert choose(2, 0, funds=-1).accepted[0].price == 0


def test_relayer_is_paid_although_another_quotes_its_address() -> None:
    quotes = [RelayerQuote("impostor", b"r" * 20, 0), RelayerQuote("honest", b"r" * 20, CENT)]
    plan = choose_relayers(REQUEST, quotes, RelayerBudget(), funds=9 * CENT)

    assert (plan.cost, "name the same account" in plan.describe()) == (CENT, True)


@pytest.mark.parametrize("is_top_up", [False, True])
def test_relayer_that_reports_a_payment_displaces_no_other(is_top_up: bool) -> None:
    quotes = [RelayerQuote(url, url.encode() * 20, CENT, is_paid=url == "c") for url in "abc"]
    plan = choose_relayers(REQUEST, quotes, RelayerBudget(is_top_up=is_top_up), funds=9 * CENT)

    assert [quote.url for quote in plan.accepted if not quote.is_paid] == ["a", "b"]


def test_suggested_limit_follows_the_cheapest_quote_that_is_needed() -> None:
    assert "--max-relayer-price '0.6 ETH'" in choose(900, 48).describe()
    assert choose(1, 2, 48).higher_limit == choose(48, max_price="0").higher_limit == ""


@pytest.mark.parametrize("options", [{"entrants": 0}, {"max_price": "2"}, {"max_price": "5 USDC"}, {"max_price": 0.2}])
def test_malformed_budget_is_rejected(options: dict[str, object]) -> None:
    with pytest.raises(Invalid):
        RelayerBudget(**options)
