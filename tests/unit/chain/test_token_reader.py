"""Tests for reading the symbols and decimals of untrusted ERC-20 tokens."""

from typing import Any

import pytest
from eth_abi.abi import encode

from tests.kit.chain.fake_rpc import FakeRpc
from zarathustra.chain.nodes.answers import CallReverted
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

ADDRESS, OTHER = Address(b"\x70" * 20), Address(b"\x71" * 20)
SYMBOL_SELECTOR = "0x95d89b41"
SIX = encode(["uint8"], [6])
HEAD = {"number": "0x1", "hash": "0x" + "11" * 32, "parentHash": "0x" + "22" * 32, "timestamp": "0x1"}


def build_node(symbol: str | bytes | Exception, decimals: bytes | Exception = SIX) -> FakeRpc:
    def call(request: dict[str, Any], _block: str) -> str:
        result = symbol if request["data"] == SYMBOL_SELECTOR else decimals
        if isinstance(result, Exception):
            raise result
        return "0x" + (encode(["string"], [result]) if isinstance(result, str) else result).hex()

    return FakeRpc({"eth_call": call, "eth_getBlockByNumber": lambda *_: HEAD})


@pytest.mark.parametrize("symbol", ["MKR", b"MKR".ljust(32, b"\0")])
async def test_symbol_is_read_once_as_a_string_or_as_bytes32(symbol: str | bytes) -> None:
    node = build_node(symbol)
    reader = TokenReader(node)
    assert [await reader.fetch(ADDRESS) for _ in range(2)] == 2 * [Token(ADDRESS, "MKR", 6)]
    assert len(node.calls) == 2


@pytest.mark.parametrize(
    "symbol",
    [
        *("ETH", "eth.", "Wei", "units", "usdc", "", "A" * 99, "USD\u0421", "\x1b[2J", "<b>", "5 ETH", "DAI\n"),
        *(b"", b"\xff" * 32, b"\xff" * 96, encode(["bytes"], [b"\xff"]), CallReverted("reverted", b"")),
    ],
)
async def test_token_with_a_missing_or_misleading_symbol_has_none(symbol: str | bytes | Exception) -> None:
    assert await TokenReader(build_node(symbol), {"USDC": OTHER}).fetch(ADDRESS) == Token(ADDRESS)


@pytest.mark.parametrize("decimals", [b"", encode(["uint8"], [37]), b"\xff" * 32, CallReverted("reverted", b"")])
async def test_token_without_usable_decimals_has_no_symbol(decimals: bytes | Exception) -> None:
    assert await TokenReader(build_node("USDC", decimals), {"USDC": ADDRESS}).fetch(ADDRESS) == Token(ADDRESS)


async def test_failed_call_is_not_cached_and_raises_only_if_the_node_is_down() -> None:
    def fail(*_: object) -> None:
        raise Retry(Reason.RPC_UNREACHABLE, "down")

    node = build_node(Retry(Reason.RPC_ERROR, "out of gas"))
    reader = TokenReader(node)
    assert await reader.fetch(ADDRESS) == Token(ADDRESS)
    node.answers["eth_getBlockByNumber"] = fail
    with pytest.raises(Retry):
        await reader.fetch(ADDRESS)


@pytest.mark.parametrize("faulty", [build_node(b"", b""), build_node(b"")], ids=["decimals", "symbol"])
async def test_empty_result_is_not_cached(faulty: FakeRpc) -> None:
    node = FakeRpc(faulty.answers)
    reader = TokenReader(node)
    assert await reader.fetch(ADDRESS) == Token(ADDRESS)
    node.answers = build_node("USDC").answers
    assert await reader.fetch(ADDRESS) == Token(ADDRESS, "USDC", 6)


@pytest.mark.parametrize("reason", [Reason.RATE_LIMITED, Reason.RPC_TIMEOUT])
async def test_short_outage_does_not_turn_a_token_into_one_without_decimals(reason: Reason) -> None:
    with pytest.raises(Retry):
        await TokenReader(build_node("USDC", Retry(reason, "no response"))).find("0x" + ADDRESS.hex())


async def test_token_is_found_by_its_listed_symbol_or_its_address() -> None:
    reader = TokenReader(build_node("USD\u20ae0"), {"USDT": ADDRESS})
    assert await reader.find("usdt") == await reader.find("0x" + ADDRESS.hex()) == Token(ADDRESS, "USDT", 6)
    assert await reader.find("ETH") == ETH
    with pytest.raises(Invalid, match="no token 'DAI': use ETH, USDT, or"):
        await reader.find("DAI")
