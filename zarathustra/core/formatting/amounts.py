"""Parses and formats ETH amounts exactly, without floating point, and formats scores."""

import re
from types import MappingProxyType
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Micro, Wei

WEI_PER_ETHER: Final = 10**18
MAX_AMOUNT: Final = 2**96 - 1  # the largest that the contracts store
_UNITS: Final = MappingProxyType({"eth": WEI_PER_ETHER, "ether": WEI_PER_ETHER, "gwei": 10**9, "wei": 1})
_AMOUNT: Final = re.compile(r"([0-9.,'’_ ]*[0-9][.,]?)(?:[eE]([+-]?[0-9]{1,2}))? *([A-Za-z]{3,5})?")
_WHOLE: Final = re.compile(r"[0-9]*|[0-9]{1,3}([.,'’_ ])[0-9]{3}(?:\1[0-9]{3})*")  # thousands separators optional
_INVISIBLE: Final = re.compile("[\u200b-\u200f\u2060\ufeff]")
MAX_LENGTH: Final = 80  # characters; no amount is as long


def parse_amount(text: str) -> Wei:
    """Parse "0.05 ETH", "20 gwei" or "3 wei". An integer without a unit is in the token's smallest unit.

    Unambiguous variants such as "0,05 ETH", "1,234.5 ETH" and "1e-2 ETH" are accepted. Raises Invalid(BAD_TERMS).
    """
    plain = " ".join(_INVISIBLE.sub("", text).split())  # also normalizes no-break spaces
    found = _AMOUNT.fullmatch(plain) if len(plain) <= MAX_LENGTH else None
    unit = _UNITS.get((found[3] or "wei").lower()) if found else None
    number = _split_number(found[1]) if found else None
    if found is None or unit is None or number is None:
        raise Invalid(Reason.BAD_TERMS, f"{text[:40]!r} is not an amount such as '0.05 ETH'")
    whole, fraction = number
    exponent = int(found[2] or 0) - len(fraction)
    amount, rest = divmod(int(whole + fraction) * unit * 10 ** max(exponent, 0), 10 ** max(-exponent, 0))
    if rest or amount > MAX_AMOUNT:
        raise Invalid(Reason.BAD_TERMS, f"the amount {text[:40]!r} is too large or not a whole number of wei")
    return Wei(amount)


def _split_number(text: str) -> tuple[str, str] | None:
    """Split a number into the digits before and after its decimal point or comma. Return None if it is malformed.

    Raises Invalid(BAD_TERMS) for "1,234", whose meaning depends on the locale.
    """
    last = max(text.rfind("."), text.rfind(","))
    is_decimal = last >= 0 and text.count(text[last]) == 1
    whole, fraction = (text[:last], text[last + 1 :]) if is_decimal else (text, "")
    if not _WHOLE.fullmatch(whole) or not re.fullmatch("[0-9]*", fraction):
        return None
    if is_decimal and text[last] == "," and re.fullmatch("[1-9][0-9]{0,2},[0-9]{3}", text):
        raise Invalid(Reason.BAD_TERMS, f"{text!r} is ambiguous: write {whole}{fraction} or {whole}.{fraction}")
    return re.sub("[^0-9]", "", whole), fraction


def format_ether(amount: Wei) -> str:
    """Format an amount in wei as ETH, without rounding, such as "0.05 ETH"."""
    whole, rest = divmod(amount, WEI_PER_ETHER)
    return f"{whole}.{rest:018d}".rstrip("0").rstrip(".") + " ETH"


def format_payment(token: Address, amount: Wei) -> str:
    """Format an amount of a project's token: in ETH for the native currency, or in base units for an ERC-20 token."""
    return format_ether(amount) if token == ZERO_ADDRESS else f"{amount} units"


def format_score(score: Micro) -> str:
    """Format a score as a decimal number with its sign."""
    return f"{score / 1_000_000:+.6f}"
