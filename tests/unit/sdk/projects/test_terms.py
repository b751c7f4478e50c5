"""Tests for parsing `terms.toml`, and for the errors on values that the contracts would reject."""

from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

import pytest

from devnet.example import FOLDER
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.formats.measures import Measure
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.projects.terms import find_problems, parse_terms, validate_reward_rate, validate_terms
from zarathustra.sdk.projects.terms_templates import Prize, write_terms

LIMITS = MarketLimits(
    max_pending=16,
    max_pending_per_account=2,
    open_timeout=7_200,
    min_attempt_blocks=10,
    min_dispute_blocks=50,
    max_dispute_blocks=14_400,
    resolve_blocks=100,
    dispute_bond=Wei(1),
    coin_min_fee=Wei(1),
)
LEAST = 'pool = "1 ETH"\nbudget = "0.1 ETH"\nmax_reward = "1 ETH"\nbond = "20 gwei"\nfee = "10 gwei"\n'
USDC = Token(Address(b"\x70" * 20), "USDC", 6)
IN_TOKEN = f'token = "0x{USDC.address.hex()}"\n'
PRIZE = f"""{IN_TOKEN}deadline = 2100-01-01
prize = "5000 USDC"
guaranteed = 0.5
full_gain = 0.1
baseline_loss = 0.25
fee = "20 USDC"
"""


def refuse(text: str) -> str:
    with pytest.raises(Invalid) as caught:
        parse_terms(LEAST + text, LIMITS)
    assert caught.value.reason is Reason.BAD_TERMS
    return caught.value.message


def test_scaffolded_terms_are_accepted() -> None:
    validate_terms(load_terms(FOLDER, LIMITS), LIMITS, Wei(1))


def test_units_and_rules_are_parsed() -> None:
    terms = parse_terms(LEAST + 'reward_rule = "linear"\nreward_rate = 7\nmin_gain = 0.02', LIMITS)
    assert (terms.pool, terms.bond, terms.reward_rate) == (10**18, 20 * 10**9, 7)
    assert (terms.reward_rule, terms.min_gain) == (RewardRule.LINEAR, Decimal("0.02") * 10**6)
    assert terms.dispute_blocks == LIMITS.min_dispute_blocks


@pytest.mark.parametrize(
    "text, names",
    [
        ("min_gain = 0.0000001", "min_gain"),
        ("min_gain = nan", "min_gain"),
        ("rounds = 1.5", "rounds"),
        ("rounds = -1", "rounds"),
        ("owner_pays_misses = 1", "owner_pays_misses"),
        ('reward_rate = "7 EUR"', "reward_rate"),
        ('token = "0x12"', "token"),
        ("deadline = 20270201", "deadline"),
        ('deadline = "01/02/2027"', "deadline"),
        ("deadline = 18:00:00", "deadline"),
        ("reward = 1", "reward"),
        ("rounds = ", "not TOML"),
    ],
)
def test_invalid_value_is_rejected_by_name(text: str, names: str) -> None:
    assert names in refuse(text)


@pytest.mark.parametrize("date", ["2027-02-01", '"2027-02-01"', "2027-02-01T00:00:00Z", "2027-01-31 19:00:00-05:00"])
def test_deadline_is_utc_unless_it_has_an_offset(date: str) -> None:
    assert parse_terms(f"{LEAST}deadline = {date}", LIMITS).deadline == 1_801_440_000


def test_quoted_numbers_and_booleans_are_parsed() -> None:
    terms = parse_terms(LEAST + 'rounds = "64"\nmin_gain = "0.02"\nowner_pays_misses = "True"', LIMITS)
    assert (terms.rounds, terms.min_gain, terms.owner_pays_misses) == (64, 20_000, True)


@pytest.mark.parametrize("amount", ["6", '"6"'])
def test_unitless_amount_is_accepted_only_for_tokens_or_if_it_covers_a_fee(amount: str) -> None:
    limits = replace(LIMITS, coin_min_fee=Wei(10**14))
    with pytest.raises(Invalid, match='pool: 6 is less than any fee; name a unit, as in "6 ETH"'):
        parse_terms(LEAST.replace('"1 ETH"', amount, 1), limits)
    assert parse_terms(f"{IN_TOKEN}pool = {amount}\nbudget = 2\nmax_reward = 1\nbond = 2\nfee = 1", limits).pool == 6
    assert parse_terms(LEAST.replace('"1 ETH"', '"6 wei"', 1), limits).pool == 6
    assert parse_terms(LEAST.replace('"1 ETH"', str(10**18), 1), limits).pool == 10**18


def test_unitless_reward_rate_is_accepted_only_if_a_gain_can_cover_a_fee() -> None:
    limits = replace(LIMITS, coin_min_fee=Wei(10**14))
    assert parse_terms(LEAST + "reward_rate = 1000000", limits).reward_rate == 10**6
    with pytest.raises(Invalid, match="reward_rate: 2 "):
        parse_terms(LEAST + "reward_rate = 2", limits)


def test_all_missing_required_keys_are_reported() -> None:
    with pytest.raises(Invalid, match="bond and fee missing"):
        parse_terms("pool = 1\nbudget = 1\nmax_reward = 1", LIMITS)


def test_several_problems_are_reported_together() -> None:
    terms = replace(parse_terms(LEAST, LIMITS), bond=Wei(1), rounds=1)
    assert [problem.split(":")[0] for problem in find_problems(terms, LIMITS, Wei(1))] == ["bond", "rounds"]


def test_all_amounts_follow_from_the_prize() -> None:
    terms = parse_terms(PRIZE, LIMITS, USDC)
    amounts = (terms.pool, terms.max_reward, terms.guaranteed, terms.bond, terms.budget)
    assert amounts == tuple(one * 10**6 for one in (5_000, 5_000, 2_500, 250, 80))
    rewards = [compute_reward(terms, gain) / 10**6 for gain in (0, 1, 12_500, 25_000, 10**6)]
    assert rewards == [0, 2_500.1, 3_750, 5_000, 5_000]
    assert find_problems(terms, LIMITS, Wei(21 * 10**6)) == ["fee: must be at least 21 USDC, found 20 USDC"]


def test_bond_covers_two_fees_of_a_small_prize() -> None:
    assert parse_terms(PRIZE.replace("5000", "100"), LIMITS, USDC).bond == 40 * 10**6


@pytest.mark.parametrize(
    "old, new, why",
    [
        ('"20 USDC"', '"0.01 ETH"', "fee: '0.01 ETH' is in ETH, but the project pays in USDC"),
        ('"20 USDC"', '"20 DAI"', "fee: '20 DAI' is not an amount such as '100 USDC'"),
        (IN_TOKEN, "", "prize: '5000 USDC' is not in ETH; to pay in a token"),
        ('"5000 USDC"', "5000", "prize: found '5000', expected more than 0, with a unit"),
        ('"5000 USDC"', '"0.01 USDC"', "prize: it is too small to grow with the gain"),
        ("guaranteed = 0.5", "guaranteed = 50", "guaranteed: found '50', expected a share"),
        ("full_gain = 0.1", "full_gain = 0", "full_gain: found '0', expected a share above 0"),
        ("guaranteed = 0.5", 'reward_rate = "1 USDC"', "reward_rate: it follows from prize"),
        ('prize = "5000 USDC"', 'pool = "5000 USDC"', "guaranteed: it needs a prize"),
    ],
)
def test_contradictory_prize_terms_are_rejected_by_name(old: str, new: str, why: str) -> None:
    with pytest.raises(Invalid) as caught:
        parse_terms(PRIZE.replace(old, new), LIMITS, USDC)
    assert why in caught.value.message


def test_token_amounts_are_provisional_until_the_token_is_read_from_the_chain() -> None:
    assert not parse_terms(PRIZE, LIMITS).are_amounts_known
    assert not parse_terms(PRIZE, LIMITS, replace(USDC, address=Address(b"\x71" * 20))).are_amounts_known
    assert parse_terms(PRIZE, LIMITS, USDC).are_amounts_known


PROVEN = write_terms(
    Prize(50_000), Measure("", "", "", 0, 1), baseline=-200_000, deadline=2**31, attempt_blocks=30, fee=10**16
).decode()


@pytest.mark.parametrize("text", [PRIZE, PROVEN, (FOLDER / "terms.toml").read_text()])
def test_no_forgotten_line_pays_the_whole_prize_for_the_smallest_gain(text: str) -> None:
    lines = text.splitlines()
    for forgotten in range(len(lines)):
        with suppress(Invalid):
            terms = parse_terms("\n".join(lines[:forgotten] + lines[forgotten + 1 :]), LIMITS, USDC)
            validate_terms(terms, LIMITS, Wei(1))
            assert compute_reward(terms, terms.min_gain) < 0.51 * terms.max_reward, lines[forgotten]


def test_rate_that_was_not_lowered_with_the_prize_is_rejected() -> None:
    validate_reward_rate(parse_terms(PROVEN, LIMITS))
    validate_reward_rate(parse_terms(PRIZE.replace("0.5", "1"), LIMITS, USDC))
    with pytest.raises(Invalid, match=r"the smallest gain would earn the whole 0\.2 ETH"):
        validate_reward_rate(parse_terms(PROVEN.replace('"2 ETH"', '"0.2 ETH"'), LIMITS))
