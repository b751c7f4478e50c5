"""Parses and formats Ethereum addresses, including EIP-55 checksums, and computes CREATE addresses."""

import re
from typing import Any, Final

from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.keccak import keccak
from zarathustra.core.types import Address, validate_length

_ADDRESS: Final = re.compile(r"0[xX]([0-9a-fA-F]{40})")
BLANKS: Final = " \t\u00a0"
_INVISIBLE: Final = re.compile("[\u200b-\u200f\u2060\ufeff]")  # often pasted along from a web page


def parse_address(text: Any) -> Address:
    """Parse `0x` and 40 hex digits. Raises ValueError, also if a mixed-case address has a wrong checksum."""
    found = _ADDRESS.fullmatch(_INVISIBLE.sub("", text).strip(BLANKS)) if isinstance(text, str) else None
    if found is None:
        raise ValueError(f"{text!r} is not an address: 0x and 40 hex digits")
    text = "0x" + found[1]
    address = Address(bytes.fromhex(text[2:]))
    digits = text[2:]
    if digits not in (digits.lower(), digits.upper()) and text != format_checksum(address):
        raise ValueError(f"{text} has a wrong checksum: a digit is wrong, or the case of a letter")
    return address


def compute_contract_address(creator: Address, nonce: int) -> Address:
    """Return the address that CREATE gives a contract: the last 20 bytes of keccak(rlp([creator, nonce]))."""
    import rlp

    validate_length("creator", creator, 20)
    return Address(keccak(rlp.encode([creator, nonce]))[12:])


def format_checksum(address: Address) -> str:
    """Format an address with its EIP-55 mixed-case checksum."""
    digits = address.hex()
    marks = keccak(digits.encode()).hex()
    return "0x" + "".join(
        digit.upper() if int(mark, 16) >= 8 else digit for digit, mark in zip(digits, marks, strict=False)
    )


def format_address(address: Address) -> str:
    """Format an address in lower case, as all our output does."""
    return format_data(address)
