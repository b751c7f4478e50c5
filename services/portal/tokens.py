"""Reads an ERC-20 token's symbol and decimals from its contract.

A token contract is untrusted. A symbol that could mislead, such as "ETH", is rejected, and pages then show amounts in
the token's smallest unit.
"""

import re
from typing import Any, Final

from services.portal.schemas import Token
from zarathustra.chain.abi import Abi, Contract, decode_result, parse_abi
from zarathustra.chain.calls import ViewCall
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.nodes.rpc import CallReverted, Rpc
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS

COIN: Final = Token("ETH", 18)
MAX_DECIMALS: Final = 36
SYMBOL: Final = re.compile(r"[A-Za-z][A-Za-z0-9.]{0,11}")
WORD: Final = 32  # bytes


def _build_abi(output: str) -> Abi:
    """Build the ABI of `symbol` and `decimals`. Some old tokens return `bytes32` instead of the standard `string`."""
    outputs = {"symbol": output, "decimals": "uint8"}
    views = [
        {"type": "function", "name": name, "inputs": [], "outputs": [{"name": "", "type": kind}]}
        for name, kind in outputs.items()
    ]
    return parse_abi("ERC20", {"abi": views})


ABI: Final = _build_abi("string")
OLD_ABI: Final = _build_abi("bytes32")


async def fetch_token(rpc: Rpc, address: str) -> Token:
    """Fetch a token's symbol and decimals. Raises Invalid(BAD_FORMAT) if they are missing or unusable, and Retry."""
    if parse_address(address) == ZERO_ADDRESS:
        return COIN
    symbol, decimals = await _call_view(rpc, address, "symbol"), await _call_view(rpc, address, "decimals")
    name = symbol.rstrip(b"\0").decode("ascii", "replace") if isinstance(symbol, bytes) else str(symbol)
    if not SYMBOL.fullmatch(name) or name.upper() == COIN.symbol or not 0 <= decimals <= MAX_DECIMALS:
        raise Invalid(Reason.BAD_FORMAT, "the token's symbol or decimals cannot be shown", token=address)
    return Token(name, decimals)


async def _call_view(rpc: Rpc, address: str, function: str) -> Any:
    view = ViewCall(Contract(ABI, parse_address(address)), function)
    try:
        answer = bytes(await rpc.w3.eth.call(view.to_transaction()))
        return decode_result(OLD_ABI if len(answer) == WORD else ABI, function, answer)[0]
    except (CallReverted, ValueError) as error:
        raise Invalid(Reason.BAD_FORMAT, "the token does not answer", token=address, function=function) from error
