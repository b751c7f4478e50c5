"""Reads the symbols and decimals of tokens, and formats amounts with them.

A token contract is untrusted. If its symbol could mislead, such as "ETH", pages show amounts in its smallest unit.
"""

from decimal import Decimal
from typing import Final

from services.portal.schemas import Project, Token
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.errors import Retry
from zarathustra.core.formatting import amounts
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.reasons import Reason

COIN: Final = format_address(ETH.address)
LONGEST: Final = 10**12
SUPERSCRIPT: Final = str.maketrans("0123456789", "⁰¹²³⁴⁵⁶⁷⁸⁹")


async def fetch_token(tokens: TokenReader, address: str) -> Token:
    """Fetch a token's symbol and decimals. Raises Retry if it has none, because a failing node looks the same."""
    token = await tokens.fetch(parse_address(address))
    if not token.symbol:
        raise Retry(Reason.UNAVAILABLE, "the token has no symbol that can be shown", token=address)
    return Token(token.symbol, token.decimals)


def get_token(project: Project) -> amounts.Token:
    """Return a project's token in the form that the library's sentences take."""
    address = parse_address(project.token)
    if address == ETH.address:
        return ETH
    return (
        amounts.Token(address, project.unit.symbol, project.unit.decimals) if project.unit else amounts.Token(address)
    )


def format_token_amount(amount: str | int | None, token: str = COIN, unit: Token | None = None) -> str:
    """Format an amount with up to four decimals, or in the token's smallest unit if its decimals are unknown."""
    if amount is None:
        return "–"
    if token == COIN:
        unit = Token(ETH.symbol, ETH.decimals)
    if unit is None:
        return f"{_format_compact_number(Decimal(amount))} units of {shorten(token)}"
    return f"{_format_compact_number(Decimal(amount).scaleb(-unit.decimals))} {unit.symbol}"


def shorten(text: str) -> str:
    """Abbreviate a long address, hash or CID to its two ends."""
    return text if len(text) <= 14 else f"{text[:6]}…{text[-4:]}"


def _format_compact_number(value: Decimal) -> str:
    """Format a number in at most 15 characters, so that it fits in a table cell."""
    if value >= LONGEST:
        digits, power = f"{value:.2e}".split("e")
        return f"{digits} × 10{power.lstrip('+').translate(SUPERSCRIPT)}"
    text = f"{value:,.4f}".rstrip("0").rstrip(".")
    return text if Decimal(text.replace(",", "")) or not value else "< 0.0001"
