"""Reads the symbols and decimals of ERC-20 tokens, and finds a token by its symbol.

A token contract is untrusted. If its symbol or decimals are missing or could mislead, its amounts are read and shown in
its smallest unit.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from zarathustra.chain.abi import Abi, Contract, decode_result, parse_abi
from zarathustra.chain.calls import ViewCall, fetch_head
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.nodes.answers import Refused, validate_results
from zarathustra.chain.nodes.endpoints import NO_RESPONSE
from zarathustra.chain.nodes.quantities import parse_data
from zarathustra.chain.nodes.rpc import CallReverted, Rpc
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import ETH, MAX_DECIMALS, Token, is_token_symbol
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

WORD: Final = 32  # bytes
MAX_CACHED: Final = 1_024  # anybody can name a token's address in a request to a service


def _build_abi(symbol_type: str) -> Abi:
    views = [
        {"type": "function", "name": name, "inputs": [], "outputs": [{"name": "", "type": kind}]}
        for name, kind in {"symbol": symbol_type, "decimals": "uint8"}.items()
    ]
    return parse_abi("ERC20", {"abi": views})


_ABI: Final = _build_abi("string")
_OLD_ABI: Final = _build_abi("bytes32")  # tokens older than the standard, such as MKR


class TokenReader:
    """Cached reader of token symbols and decimals. Its methods raise Retry if no node responds.

    `known` maps the symbols in the network file to their addresses. No other token can use one of these symbols.
    """

    def __init__(self, rpc: Rpc, known: Mapping[str, Address] | None = None) -> None:
        self._rpc = rpc
        self._known = known or {}
        self._cache = BoundedDict[Address, Token](MAX_CACHED)

    async def find(self, name: str) -> Token:
        """Return the token with this symbol or address. Raises Invalid(BAD_SETTING) if there is none."""
        address = ETH.address if name.upper() == ETH.symbol else self._find_known(name)
        if address is not None:
            return await self.fetch(address)
        try:
            return await self.fetch(parse_address(name))
        except ValueError as error:
            listed = ", ".join((ETH.symbol, *self._known))
            unknown = f"the network file has no token {name[:40]!r}: use {listed}, or the token's address"
            raise Invalid(Reason.BAD_SETTING, str(error) if name[:2].lower() == "0x" else unknown) from error

    async def fetch(self, address: Address) -> Token:
        """Return the token at an address. It has no symbol if its contract gives none that can be trusted."""
        if address == ETH.address:
            return ETH
        if (token := self._cache.get(address)) is not None:
            return token
        try:
            token = await self._read(address)
        except Retry as error:
            if error.reason in NO_RESPONSE:
                raise
            await fetch_head(self._rpc)  # if the node responds, the token may be at fault, as by using up all gas
            return Token(address)
        self._cache[address] = token
        return token

    async def _read(self, address: Address) -> Token:
        decimals = await self._call_view(address, "decimals")
        if decimals is None or decimals > MAX_DECIMALS:
            return Token(address)
        listed = next((symbol for symbol, known in self._known.items() if known == address), None)
        symbol = listed or await self._read_symbol(address)
        return Token(address, symbol, decimals) if symbol else Token(address)

    async def _read_symbol(self, address: Address) -> str:
        """Return the symbol that a token reports, or "" if it is malformed or belongs to another token."""
        found = await self._call_view(address, "symbol") or ""
        symbol = found.rstrip(b"\0").decode("ascii", "replace") if isinstance(found, bytes) else found
        return symbol if is_token_symbol(symbol) and self._find_known(symbol) is None else ""

    async def _call_view(self, address: Address, function: str) -> Any:
        """Return a view function's result, or None if it reverts or is malformed. Raises Refused if it is empty."""
        try:
            with validate_results(_require_result):
                raw = bytes(await self._rpc.w3.eth.call(ViewCall(Contract(_ABI, address), function).to_transaction()))
        except CallReverted:
            return None
        with suppress(Retry, ValueError):
            return decode_result(_OLD_ABI if len(raw) == WORD else _ABI, function, raw)[0]
        return None

    def _find_known(self, symbol: str) -> Address | None:
        return next((address for name, address in self._known.items() if name.upper() == symbol.upper()), None)


def _require_result(answer: Any) -> None:
    """Reject an empty result, which must not be cached: the node may be faulty, or not have the contract yet."""
    if not parse_data(answer):
        raise Refused("the token returned nothing")
