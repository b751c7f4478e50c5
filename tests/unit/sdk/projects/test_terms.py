"""Tests for parsing `terms.toml`, and for the errors on values that the contracts would reject."""

from dataclasses import replace
from decimal import Decimal

import pytest

from devnet.example import FOLDER
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.projects.terms import find_problems, parse_terms, validate_terms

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
    token = f'token = "0x{"70" * 20}"'
    assert parse_terms(LEAST.replace('"1 ETH"', amount, 1) + token, limits).pool == 6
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
