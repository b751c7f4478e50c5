"""Parses `terms.toml`, a project's rewards and rules, and checks that the contracts will accept them.

The keys are the fields of `Terms`. Amounts are strings such as "0.05 ETH" or "5000 USDC", and scores are decimal
numbers. A missing key has the default in `Terms`, except `dispute_blocks`, which defaults to the network's minimum.

A competition may state a `prize` instead of the terms that follow from it, so that they cannot contradict each other.
A class has `invited_entries` and no prize.
"""

import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import fields
from datetime import UTC, datetime
from decimal import Decimal, InvalidOperation
from functools import partial
from math import ceil
from types import MappingProxyType
from typing import Any, Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, EthereumBlocks
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.competition import BUDGET_FEES
from zarathustra.core.config_files import parse_toml
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, ETH_UNITS, MAX_AMOUNT, Token, is_token_symbol, split_amount
from zarathustra.core.formatting.dates import UNITS
from zarathustra.core.project import MAX_OPEN_BLOCKS, MAX_TASK_BLOCKS, RewardRule
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.quorum import MIN_QUORUM_BPS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_SCORE_MICRO, ZERO_ADDRESS, Address, Micro, Wei
from zarathustra.formats.work import MAX_ROUNDS
from zarathustra.sdk.projects.definition import GuessedToken, Terms
from zarathustra.sdk.projects.prize_and_bond import compute_min_bond, derive_prize
from zarathustra.starter_kit.prize import ANY_GAIN, FULL_GAIN, GUARANTEED

MAX_ALPHA_PPM: Final = 499_999
MAX_QUORUM_BPS: Final = 9_000
MAX_REVEAL_BLOCKS: Final = 7_200
MIN_GAIN_TOLERANCES: Final = 10
MAX_GAIN: Final = 2 * MAX_SCORE_MICRO  # from the lowest score to the highest
DAYS_AFTER_DEADLINE: Final = 45  # time for the release, the claims, and some forty turns
MAX_BLOCK_SECONDS: Final = 12
MAX_COUNT: Final = 2**32 - 1
MICRO: Final = 1_000_000
MAX_DIGITS: Final = 20  # of a number in quotes; int() takes quadratic time
PAYMENTS: Final = ("pool", "budget", "max_reward", "bond", "fee", "reward_rate")
AMOUNTS: Final = (*PAYMENTS, "prize")
REQUIRED: Final = ("budget", "max_reward", "bond", "fee")
PRIZE_KEYS: Final = ("prize", "guaranteed", "full_gain", "baseline_loss", "margin")
REQUIRED_WITH_PRIZE: Final = ("baseline_loss", "fee", "deadline")
REQUIRED_IN_CLASS: Final = ("fee", "deadline")
DERIVED_FROM_PRIZE: Final = ("pool", "max_reward", "reward_rule", "reward_rate", "min_gain")
KEYS: Final = frozenset({*(field.name for field in fields(Terms) if field.repr), *PRIZE_KEYS})
# A network replaces these with its own. They are those of a default deployment, for checks without a network.
PRIZE_TASKS: Final = MappingProxyType({"attempt_blocks": 300, "max_attempts": 24})


def parse_terms(text: str, limits: MarketLimits, token: Token | None = None) -> Terms:
    """Parse the text of `terms.toml`. Raises Invalid(BAD_TERMS), naming the key that is missing or invalid.

    `token` is the ERC-20 token that the file names, as the chain describes it. Without it, amounts such as "5000 USDC"
    are provisional (see `Terms.are_amounts_known`).
    """
    try:
        document = parse_toml(text, parse_float=Decimal)
    except ValueError as error:
        raise Invalid(Reason.BAD_TERMS, f"the file is not TOML: {error}") from error
    _validate_keys(document)
    currency = _choose_currency(document, token)
    values = {name: _parse_value(name, value, currency) for name, value in document.items()}
    if "prize" in values:
        values = _expand_prize(values)
    elif _is_class(values):
        values = {**_list_defaults(Wei(0), values["fee"]), **values, "pool": 0, "max_reward": 0, "min_gain": ANY_GAIN}
    elif values.get("reward_rate"):  # the default rule would ignore the rate, and pay everything for any win
        values.setdefault("reward_rule", RewardRule.LINEAR)
    if "pool" not in values:
        values |= {"pool": values["max_reward"], "has_default_pool": True}
    terms = Terms(**{"dispute_blocks": limits.min_dispute_blocks, **values}, read_in=currency)
    if terms.token == ZERO_ADDRESS:
        _require_units(document, terms, limits)
    return terms


def _validate_keys(document: Mapping[str, object]) -> None:
    if unknown := sorted(set(document) - KEYS):
        raise Invalid(Reason.BAD_TERMS, f"unknown name {unknown[0][:40]!r}", known=" ".join(sorted(KEYS)))
    has_prize = "prize" in document
    if extra := [name for name in (DERIVED_FROM_PRIZE if has_prize else PRIZE_KEYS) if name in document]:
        why = "it follows from prize, so leave it out" if has_prize else 'it needs a prize, such as prize = "2 ETH"'
        raise Invalid(Reason.BAD_TERMS, f"{extra[0]}: {why}")
    required = REQUIRED_WITH_PRIZE if has_prize else REQUIRED_IN_CLASS if _is_class(document) else REQUIRED
    if missing := [name for name in required if name not in document]:
        raise Invalid(Reason.BAD_TERMS, f"{' and '.join(missing)} missing")


def _is_class(document: Mapping[str, object]) -> bool:
    return "invited_entries" in document and document.keys().isdisjoint(("prize", *DERIVED_FROM_PRIZE))


def _choose_currency(document: Mapping[str, object], token: Token | None) -> Token:
    """Return the token in which to read the amounts: `token` if the file names it, or else a guess from their unit."""
    address = _parse_contract("token", document["token"]) if "token" in document else ZERO_ADDRESS
    if address == ZERO_ADDRESS:
        return ETH
    if token is not None and token.address == address:
        return token
    units = (_find_unit(document[name]) for name in AMOUNTS if name in document)
    symbol = next(filter(is_token_symbol, units), "")
    return GuessedToken(address, symbol, ETH.decimals) if symbol else Token(address)


def _find_unit(amount: object) -> str:
    """Return an amount's unit, or "" if it has none or is malformed."""
    try:
        return split_amount(str(amount))[1]
    except Invalid:
        return ""


def _expand_prize(values: Mapping[str, Any]) -> dict[str, Any]:
    """Replace the prize and its shares with the terms that follow from them."""
    prize = derive_prize(
        values["prize"],
        guaranteed=values.get("guaranteed", Decimal(str(GUARANTEED))),
        full_gain=values.get("full_gain", Decimal(str(FULL_GAIN))),
        baseline_loss=values["baseline_loss"],
        margin=values.get("margin", ANY_GAIN),
    )
    return {
        **_list_defaults(prize.amount, values["fee"]),
        **{name: value for name, value in values.items() if name not in PRIZE_KEYS},
        "pool": prize.amount,
        "max_reward": prize.amount,
        "guaranteed": prize.guaranteed,
        "reward_rule": RewardRule.LINEAR,
        "reward_rate": prize.rate,
        "min_gain": prize.min_gain,
    }


def _list_defaults(prize: Wei, fee: Wei) -> dict[str, int]:
    return {**PRIZE_TASKS, "budget": BUDGET_FEES * fee, "bond": compute_min_bond(prize, fee), "tolerance": 0}


def validate_reward_rate(terms: Terms) -> None:
    """Raise Invalid(BAD_TERMS) if a reward that should grow with the gain is paid in full for the smallest one.

    The contracts allow that, but it means that an owner has changed the amounts or the token and forgotten the rate.
    """
    rest = terms.max_reward - terms.guaranteed
    if terms.reward_rule is not RewardRule.FIXED and 0 < rest <= terms.reward_rate * terms.min_gain:
        raise Invalid(
            Reason.BAD_TERMS,
            f"reward_rate: the smallest gain would earn the whole {terms.currency.format(terms.max_reward)}. Lower the "
            'rate, or set reward_rule = "fixed" if you mean that',
        )


def set_terms(text: bytes, **values: int | str) -> bytes:
    """Change values in a `terms.toml` that `project init` wrote, and keep its comments. A key may be commented out."""
    for name, value in values.items():
        text = re.sub(rf'(?m)^(?:# )?{name} = (\d+|".*")'.encode(), f"{name} = {json.dumps(value)}".encode(), text)
    return text


def _require_units(document: Mapping[str, object], terms: Terms, limits: MarketLimits) -> None:
    """Raise Invalid(BAD_TERMS) for an amount that lacks its unit: `pool = 6` would mean 6 wei.

    An amount without a unit is accepted if, read as wei, it is at least the minimum evaluation fee. `reward_rate` is
    accepted without a unit if the largest possible score improvement would earn at least that fee.
    """
    for name in PAYMENTS:
        amount = getattr(terms, name) * (MAX_GAIN if name == "reward_rate" else 1)
        if str(document.get(name, "")).strip().isdigit() and 0 < amount < limits.coin_min_fee:
            found = getattr(terms, name)
            raise Invalid(Reason.BAD_TERMS, f'{name}: {found} is less than any fee; name a unit, as in "{found} ETH"')


def find_problems(terms: Terms, limits: MarketLimits, min_fee: Wei) -> list[str]:
    """List the reasons why the contracts would reject the terms. This mirrors `ProjectRules.sol`.

    One check is stricter than the contracts: the minimum number of test batches (`rounds`), which operators require.
    `min_fee` is the minimum evaluation fee in the project's currency, or zero if the network does not allow that
    currency.
    """
    life, show = terms.seed_delay + terms.max_attempts * terms.attempt_blocks, terms.currency.format
    rules = (
        (min_fee > 0, "token: the network does not allow it"),
        (terms.fee >= min_fee, f"fee: must be at least {show(min_fee)}, found {show(terms.fee)}"),
        (
            terms.bond >= 2 * terms.fee,
            f"bond: must be at least two fees, {show(2 * terms.fee)}, found {show(terms.bond)}",
        ),
        (
            terms.budget >= 2 * terms.fee,
            f"budget: must be at least two fees, {show(2 * terms.fee)}, found {show(terms.budget)}",
        ),
        (terms.budget <= MAX_AMOUNT // 2, "budget: too large"),
        (terms.max_reward > 0 or terms.is_class, "max_reward: must be more than 0"),
        (terms.pool >= terms.max_reward, f"pool: must be at least max_reward, {show(terms.max_reward)}"),
        (terms.reward_rule is RewardRule.FIXED or terms.reward_rate > 0, "reward_rate: must be more than 0"),
        (
            terms.reward_rule is RewardRule.FIXED or terms.gate == ZERO_ADDRESS,
            'gate: needs reward_rule = "fixed", because gains on different data have no common price',
        ),
        (
            terms.reward_rule is not RewardRule.CAPPED or not terms.deadline,
            'reward_rule: a competition has only one winner, so use "linear" instead of "capped"',
        ),
        (terms.min_gain > 0, "min_gain: must be more than 0"),
        (terms.min_gain >= MIN_GAIN_TOLERANCES * terms.tolerance, "min_gain: must be at least 10 × tolerance"),
        (terms.min_gain <= MAX_GAIN, "min_gain: too large"),
        (0 <= terms.worse_tolerance <= MAX_GAIN, "worse_tolerance: must be between 0 and the largest possible gain"),
        (MIN_ROUNDS <= terms.rounds <= MAX_ROUNDS, f"rounds: must be {MIN_ROUNDS} to {MAX_ROUNDS}"),
        (0 < terms.alpha_ppm <= MAX_ALPHA_PPM, f"alpha_ppm: must be 1 to {MAX_ALPHA_PPM}"),
        (
            MIN_QUORUM_BPS <= terms.quorum_bps <= MAX_QUORUM_BPS,
            f"quorum_bps: must be {MIN_QUORUM_BPS} to {MAX_QUORUM_BPS}",
        ),
        (terms.seed_delay > 1, "seed_delay: must be 2 or more"),
        (terms.max_attempts > 0, "max_attempts: must be 1 or more"),
        (terms.attempt_blocks >= limits.min_attempt_blocks, f"attempt_blocks: must be >= {limits.min_attempt_blocks}"),
        (
            life <= MAX_TASK_BLOCKS,
            f"seed_delay + max_attempts × attempt_blocks: must be at most {MAX_TASK_BLOCKS}, found "
            f"{terms.seed_delay} + {terms.max_attempts} × {terms.attempt_blocks}",
        ),
        (0 < terms.reveal_blocks <= MAX_REVEAL_BLOCKS, f"reveal_blocks: must be 1 to {MAX_REVEAL_BLOCKS}"),
        (
            limits.min_dispute_blocks <= terms.dispute_blocks <= limits.max_dispute_blocks,
            f"dispute_blocks: must be {limits.min_dispute_blocks} to {limits.max_dispute_blocks}",
        ),
        (0 < terms.open_blocks <= MAX_OPEN_BLOCKS, f"open_blocks: must be 1 to {MAX_OPEN_BLOCKS}"),
        (0 < terms.gate_blocks <= MAX_OPEN_BLOCKS, f"gate_blocks: must be 1 to {MAX_OPEN_BLOCKS}"),
    )
    return [problem for is_fine, problem in rules if not is_fine]


def validate_terms(terms: Terms, limits: MarketLimits, min_fee: Wei) -> None:
    """Raise Invalid(BAD_TERMS) with every problem that `find_problems` lists."""
    if problems := find_problems(terms, limits, min_fee):
        raise Invalid(Reason.BAD_TERMS, "; ".join(problems))


def _parse_value(name: str, value: object, currency: Token) -> Any:
    if name in AMOUNTS:
        return _parse_payment(name, value, currency)
    return _PARSERS.get(name, _parse_count)(name, value)


def _parse_count(name: str, value: object) -> int:
    if isinstance(value, str) and value.strip().isdecimal():
        value = int(value[:MAX_DIGITS])
    if type(value) is not int or not 0 <= value <= MAX_COUNT:
        raise _bad_value_error(name, value, "a whole number, 0 or more")
    return value


def _parse_period(name: str, value: object) -> int:
    """Parse a number of blocks, or a time such as "30 days", which `publish` converts at its chain's block time."""
    if not isinstance(value, str) or value.strip().isdecimal():
        return _parse_count(name, value)
    found = re.fullmatch(r"([0-9]{1,9}) (\w+?)s?", value.strip())
    if found is None or found[2] not in dict(UNITS):
        raise _bad_value_error(name, value, 'a number of blocks, or a time such as "30 days"')
    return EthereumBlocks(ceil(int(found[1]) * dict(UNITS)[found[2]] / ETHEREUM_BLOCK_SECONDS))


def _parse_payment(name: str, value: object, currency: Token) -> Wei:
    if type(value) is not int and not isinstance(value, str):
        raise _bad_value_error(name, value, 'an amount such as "0.05 ETH"')
    try:
        amount = currency.parse(str(value))
    except Invalid as error:
        raise Invalid(Reason.BAD_TERMS, f"{name}: {_explain_unit(str(value), currency) or error.message}") from error
    if name == "prize" and not (amount and _find_unit(value)):
        raise _bad_value_error(name, value, 'more than 0, with a unit, such as "2 ETH"')
    return amount


def _explain_unit(amount: str, currency: Token) -> str:
    """Explain an amount that is in ETH in a project that pays in a token, or the reverse. Return "" for others."""
    unit = _find_unit(amount)
    if currency == ETH and is_token_symbol(unit):
        return f'{amount!r} is not in ETH; to pay in a token, add its address as token = "0x…"'
    if currency != ETH and unit.lower() in ETH_UNITS:
        return f"{amount!r} is in ETH, but the project pays in {currency.symbol or 'the token that the file names'}"
    return ""


def _parse_share(name: str, value: object) -> Decimal:
    """Parse a share from 0 to 1. A `full_gain` of 0 would pay everything for any gain."""
    lowest = 1 if name == "full_gain" else 0
    with suppress(Invalid):
        if lowest <= (share := _parse_score(name, value)) <= MICRO:
            return Decimal(share) / MICRO
    raise _bad_value_error(name, value, f"a share {'above 0 and up' if lowest else 'from 0'} to 1, such as 0.25")


def _parse_score(name: str, value: object, *, highest: int = MAX_SCORE_MICRO // MICRO) -> Micro:
    if isinstance(value, bool) or not isinstance(value, int | Decimal | str):
        raise _bad_value_error(name, value, "a number such as 0.001")
    try:
        number = Decimal(value)
    except InvalidOperation:
        raise _bad_value_error(name, value, "a number such as 0.001") from None
    if not number.is_finite() or not 0 <= number <= highest or number * MICRO % 1:
        raise _bad_value_error(name, value, f"a number from 0 to {highest} with at most six decimals")
    return Micro(int(number * MICRO))


def _parse_rule(name: str, value: object) -> RewardRule:
    try:
        return RewardRule[str(value).strip().upper()]
    except KeyError:
        raise _bad_value_error(name, value, '"fixed", "linear" or "capped"') from None


def _parse_flag(name: str, value: object) -> bool:
    if str(value).strip().lower() not in ("true", "false"):
        raise _bad_value_error(name, value, "true or false")
    return str(value).strip().lower() == "true"


def _parse_contract(name: str, value: object) -> Address:
    try:
        return parse_address(str(value))
    except ValueError as error:
        raise _bad_value_error(name, value, "the address of a contract") from error


def _parse_deadline(name: str, value: object) -> int:
    """Parse a TOML date or date-time, quoted or not, into Unix seconds. Without an offset it is in UTC."""
    try:
        moment = datetime.fromisoformat(str(value).strip())
    except ValueError:
        moment = None
    if moment is None or isinstance(value, int) or moment.year <= 1970:
        raise _bad_value_error(name, value, "a date such as 2027-02-01, or a time such as 2027-02-01T18:00:00Z")
    return int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())


def _bad_value_error(name: str, value: object, wanted: str) -> Invalid:
    return Invalid(Reason.BAD_TERMS, f"{name}: found {str(value)[:40]!r}, expected {wanted}")


_PARSERS: Final[Mapping[str, Callable[[str, object], Any]]] = MappingProxyType(
    {
        **dict.fromkeys(("guaranteed", "full_gain"), _parse_share),
        "baseline_loss": partial(_parse_score, highest=MAX_GAIN // MICRO),
        **dict.fromkeys(("margin", "min_gain", "worse_tolerance", "tolerance"), _parse_score),
        **dict.fromkeys(("open_blocks", "gate_blocks"), _parse_period),
        "reward_rule": _parse_rule,
        "deadline": _parse_deadline,
        **dict.fromkeys(("owner_pays_misses", "allow_uncapped"), _parse_flag),
        **dict.fromkeys(("token", "gate"), _parse_contract),
    }
)
