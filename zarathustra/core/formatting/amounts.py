"""Parses and formats amounts of ETH and of ERC-20 tokens exactly, without floating point, and formats scores."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Micro, Wei

WEI_PER_ETHER: Final = 10**18
MAX_AMOUNT: Final = 2**96 - 1  # the largest that the contracts store
MAX_DECIMALS: Final = 36
MAX_LENGTH: Final = 100  # characters; no amount is as long, even with a token's address as its unit
ETH_UNITS: Final = MappingProxyType({"eth": WEI_PER_ETHER, "ether": WEI_PER_ETHER, "gwei": 10**9, "wei": 1})
BASE_UNITS: Final = "units"  # the name of an ERC-20 token's smallest unit
_SYMBOL: Final = re.compile(r"[A-Za-z][A-Za-z0-9.]{0,11}")
_AMOUNT: Final = re.compile(
    rf"(?P<number>(?P<digits>[0-9.,'’_ ]*[0-9][.,]?)(?:[eE](?P<exponent>[+-]?[0-9]{{1,2}}))?)"
    rf"(?P<unit> 0[xX][0-9a-fA-F]+| ?{_SYMBOL.pattern})?"
)
_WHOLE: Final = re.compile(r"[0-9]*|[0-9]{1,3}([.,'’_ ])[0-9]{3}(?:\1[0-9]{3})*")  # thousands separators optional
_ROUND_THOUSANDS: Final = re.compile(r"[1-9][0-9]{0,2},000")
_INVISIBLE: Final = re.compile("[\u200b-\u200f\u2060\ufeff]")


@dataclass(frozen=True)
class Token:
    """A currency in which amounts are read and shown: ETH, or an ERC-20 token.

    An ERC-20 token without a `symbol` has unknown decimals, so its amounts are in its smallest unit.
    """

    address: Address
    symbol: str = ""
    decimals: int = 0

    @property
    def unit(self) -> int:
        """The amount that is one whole token."""
        return int(10**self.decimals)

    def parse(self, text: str) -> Wei:
        """Parse an amount of this token, such as "0.05 ETH". An integer without a unit is in the smallest unit.

        Unambiguous variants such as "0,05 ETH", "1,234.5 USDC" and "1e-2 ETH" are accepted. Raises Invalid(BAD_TERMS)
        for anything else, including an amount in another token.
        """
        found = _match_amount(text, self)
        name, digits = (found["unit"] or "").strip().lower(), found["digits"]
        if self != ETH and _ROUND_THOUSANDS.fullmatch(digits):  # as `format` writes it; nobody means 5.000 by it
            digits = digits.replace(",", "")
        if (name and name not in self._units) or (number := _split_number(digits)) is None:
            raise _build_syntax_error(text, self)
        whole, fraction = number
        exponent, unit = int(found["exponent"] or 0) - len(fraction), self._units.get(name, 1)
        amount, rest = divmod(int(whole + fraction) * unit * 10 ** max(exponent, 0), 10 ** max(-exponent, 0))
        if rest or amount > MAX_AMOUNT:
            smallest = "wei" if self == ETH else "the token's smallest unit"
            raise Invalid(
                Reason.BAD_TERMS, f"the amount {text[:40]!r} is too large or not a whole number of {smallest}"
            )
        return Wei(amount)

    def format(self, amount: int, *, grouped: bool = True) -> str:
        """Format an amount without rounding, such as "0.05 ETH" or "2,500 USDC".

        Turn `grouped` off for text that is parsed again, because "2,500" is two and a half in many countries.
        """
        whole, rest = divmod(abs(amount), self.unit)
        separator = "," if grouped and self.symbol and self != ETH else ""
        number = f"{whole:{separator}}.{rest:0{self.decimals}d}".rstrip("0").rstrip(".")
        return f"{'-' if amount < 0 else ''}{number} {self.symbol or BASE_UNITS}"

    @property
    def _units(self) -> Mapping[str, int]:
        return ETH_UNITS if self == ETH else {self.symbol.lower(): self.unit, BASE_UNITS: 1}


ETH: Final = Token(ZERO_ADDRESS, "ETH", 18)


def is_token_symbol(text: str) -> bool:
    """Return whether an ERC-20 token may be shown with this symbol: plain ASCII, and not the name of another unit."""
    return _SYMBOL.fullmatch(text) is not None and text.lower().rstrip(".") not in (*ETH_UNITS, BASE_UNITS)


def split_amount(text: str) -> tuple[str, str]:
    """Split an amount into its number and its unit, which may be empty or an address. Raises Invalid(BAD_TERMS)."""
    found = _match_amount(text, ETH)
    return found["number"], (found["unit"] or "").strip()


def parse_amount(text: str) -> Wei:
    """Parse an amount of ETH, such as "0.05 ETH", "20 gwei" or "3 wei". See `Token.parse`."""
    return ETH.parse(text)


def _match_amount(text: str, token: Token) -> re.Match[str]:
    plain = " ".join(_INVISIBLE.sub("", text).split())  # also normalizes no-break spaces
    if len(plain) > MAX_LENGTH or (found := _AMOUNT.fullmatch(plain)) is None:
        raise _build_syntax_error(text, token)
    return found


def _build_syntax_error(text: str, token: Token) -> Invalid:
    of_token = f"'100 {token.symbol or BASE_UNITS}', in the token 0x{token.address.hex()}"
    example = "'0.05 ETH'" if token == ETH else of_token
    return Invalid(Reason.BAD_TERMS, f"{text[:40]!r} is not an amount such as {example}")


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
    return ETH.format(amount)


def format_cost(amount: Wei) -> str:
    """Format an amount that follows the gas price as ETH, rounded up to four significant digits."""
    step = 10 ** max(0, len(str(amount)) - 4)
    return ETH.format(-(-amount // step) * step)


def format_score(score: Micro) -> str:
    """Format a score as a decimal number with its sign."""
    return f"{score / 1_000_000:+.6f}"
