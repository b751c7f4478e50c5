"""Tests for RPC reads: mismatched responses are rejected, and reverts are reported by name."""

from typing import Any

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_rpc import FakeRpc
from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, load_abi
from zarathustra.chain.calls import LATEST, ViewCall, fetch_header, fetch_view, fetch_views
from zarathustra.chain.nodes.answers import build_error
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import BlockHash, BlockNumber

BLOCK = {"number": "0x7", "hash": "0x" + "01" * 32, "parentHash": "0x" + "02" * 32, "timestamp": "0x9"}
VIEW = ViewCall(Contract(load_abi(abi.GOVERNANCE), DEPLOYMENT.governance), "latestVersion")
AT = BlockHash(b"\x01" * 32)


def answering(answer: Any) -> FakeRpc:
    def answer_any(*_parameters: object) -> Any:
        if isinstance(answer, Exception):
            raise answer
        return answer

    return FakeRpc({"eth_getBlockByNumber": answer_any, "eth_call": answer_any})


@pytest.mark.parametrize("asked", [BlockNumber(7), LATEST])
async def test_header_of_the_requested_block_is_read(asked: BlockNumber | str) -> None:
    header = await fetch_header(answering(BLOCK), asked)
    assert (header.number, header.timestamp_s) == (7, 9)


@pytest.mark.parametrize("name", ["number", "timestamp"])
async def test_header_number_or_timestamp_over_64_bits_raises_retry(name: str) -> None:
    with pytest.raises(Retry):
        await fetch_header(answering(BLOCK | {name: hex(2**64)}), LATEST)


async def test_header_of_an_unknown_block_is_none() -> None:
    assert await fetch_header(answering(None), BlockNumber(7)) is None


async def test_header_of_the_wrong_block_is_rejected() -> None:
    """Otherwise the block's events would be published under the wrong block number."""
    with pytest.raises(Retry, match="wrong block"):
        await fetch_header(answering(BLOCK), BlockNumber(8))


async def test_reverted_view_call_names_the_contract_error() -> None:
    node = answering(build_error({"code": 3, "message": "execution reverted"}))
    for reading in (fetch_views(node, AT, [VIEW]), fetch_view(node, VIEW)):
        with pytest.raises(Invalid, match=r"^reverted:.*error=EmptyRevert"):
            await reading


async def test_views_are_read_at_the_given_block() -> None:
    """Reads are pinned to a block hash, so that values from two forks are never mixed."""
    node = answering("0x" + "00" * 32)
    await fetch_views(node, AT, [VIEW])
    await fetch_view(node, VIEW)
    assert [call.params[1] for call in node.calls] == [{"blockHash": "0x" + AT.hex()}, LATEST]


async def test_response_that_does_not_match_the_output_types_is_rejected() -> None:
    with pytest.raises(Retry):
        await fetch_views(answering("0x01"), AT, [VIEW])
