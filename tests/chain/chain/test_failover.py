"""Tests that the RPC client fails over from faulty endpoints to healthy ones, whatever the fault."""

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.ledger import Ledger
from tests.kit.chain.rpc_server import refuse_with, serve, unreachable_url
from tests.kit.chain.sick_node import Backend, SickNode, answer_null, limit_rate, serve_ledger
from tests.kit.waiting import until
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.nodes.endpoints import FAR_BEHIND_BLOCKS
from zarathustra.chain.nodes.quantities import parse_quantity
from zarathustra.chain.nodes.rpc import HttpRpc, validate_chain_id
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

NOT_A_HEADER = {"number": "0x64"}


@pytest.fixture
def ledger() -> Ledger:
    chain = Ledger()
    chain.mine(100)
    return chain


# ---- malformed responses


@pytest.mark.parametrize("answer", [None, NOT_A_HEADER, [], "0x64", {"number": "100", "hash": "0x"}])
async def test_unparsable_response_switches_to_the_healthy_node_for_later_calls(ledger: Ledger, answer: object) -> None:
    sick = SickNode([Backend(ledger, results={"eth_getBlockByNumber": answer})])
    async with (
        serve(sick.respond) as broken,
        serve_ledger(ledger) as healthy,
        HttpRpc([broken.url, healthy.url]) as rpc,
    ):
        for _ in range(20):
            assert (await fetch_head(rpc)).number == 100
        assert (len(broken.bodies), len(healthy.bodies)) == (1, 20)


async def test_null_result_is_accepted_where_it_is_valid(ledger: Ledger) -> None:
    async with serve_ledger(ledger, answer_null("eth_getTransactionReceipt")) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call("eth_getTransactionReceipt", "0x00") is None


async def test_scanner_fails_over_when_a_node_lacks_blocks_below_its_head(ledger: Ledger) -> None:
    """Null can mean that a block does not exist yet. For a block below the node's head, it means a faulty node."""
    sick = SickNode([Backend(ledger)], [answer_null("eth_getBlockByNumber")])
    async with (
        serve(sick.respond) as broken,
        serve_ledger(ledger) as healthy,
        HttpRpc([broken.url, healthy.url]) as rpc,
    ):
        headers = await ChainScanner(rpc, DEPLOYMENT).fetch_headers([BlockNumber(40), BlockNumber(41)])
    assert [header.number for header in headers] == [40, 41]


async def test_state_call_is_retried_until_the_node_has_the_block() -> None:
    lacking = {"id": 0, "error": {"code": -32000, "message": "header for hash not found"}}
    answers = iter([lacking, lacking, {"id": 0, "result": "0x01"}])
    async with serve(lambda _body: next(answers)) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call("eth_getCode", "0x00", {"blockHash": "0x00"}) == "0x01"


async def test_head_is_never_read_from_a_node_behind_the_last_receipt(ledger: Ledger) -> None:
    balancer = SickNode([Backend(ledger, lag=1), Backend(ledger)])
    async with serve(balancer.respond) as node, HttpRpc([node.url]) as rpc:
        rpc.require_block(BlockNumber(ledger.head))
        assert [(await fetch_head(rpc)).number for _ in range(3)] == [ledger.head] * 3


# ---- wrong chain


async def test_endpoint_of_another_chain_receives_only_chain_id_requests() -> None:
    ours, other = Ledger(chain_id=1), Ledger(chain_id=5)
    other.mine(1_000)
    async with (
        serve_ledger(other) as foreign,
        serve_ledger(ours) as healthy,
        HttpRpc([foreign.url, healthy.url]) as rpc,
    ):
        await validate_chain_id(rpc, 1)
        assert (await fetch_head(rpc)).block_hash == ours.blocks[0].block_hash
        healthy.respond = refuse_with("down", 503)
        with pytest.raises(Retry):
            await fetch_head(rpc)
        assert foreign.count("eth_getBlockByNumber") == 0


async def test_endpoint_that_switches_chains_is_dropped(ledger: Ledger) -> None:
    """The node behind a URL can change while the client is running."""
    moving, other = SickNode([Backend(ledger)]), Backend(Ledger(chain_id=5))
    async with (
        serve(moving.respond) as first,
        serve_ledger(ledger) as second,
        HttpRpc([first.url, second.url], chain_id=1, heads_every_s=0.01) as rpc,
    ):
        await fetch_head(rpc)
        moving.backends = [other]
        asked = first.count("eth_chainId")
        await until(lambda: first.count("eth_chainId") > asked)
        assert (await fetch_head(rpc)).number == 100


async def test_wrong_chain_id_on_all_endpoints_is_a_configuration_error(ledger: Ledger) -> None:
    async with serve_ledger(ledger) as first, HttpRpc([first.url, first.url]) as rpc:
        with pytest.raises(Invalid) as caught:
            await validate_chain_id(rpc, 5)
    assert caught.value.reason is Reason.BAD_SETTING


async def test_wrong_chain_id_is_retryable_while_another_endpoint_is_unreachable(ledger: Ledger) -> None:
    async with serve_ledger(ledger) as first, HttpRpc([first.url, unreachable_url()]) as rpc:
        with pytest.raises(Retry) as caught:
            await validate_chain_id(rpc, 5)
    assert caught.value.reason is Reason.RPC_UNREACHABLE


# ---- lagging nodes


async def test_call_fails_over_when_the_first_node_is_far_behind(ledger: Ledger) -> None:
    async with (
        serve_ledger(ledger, lag=FAR_BEHIND_BLOCKS + 1) as stuck,
        serve_ledger(ledger) as healthy,
        HttpRpc([stuck.url, healthy.url]) as rpc,
    ):
        assert (await fetch_head(rpc)).number == 100
        assert stuck.bodies == []


async def test_call_fails_over_when_the_first_node_stalls(ledger: Ledger) -> None:
    stopping = SickNode([Backend(ledger)])
    async with (
        serve(stopping.respond) as stuck,
        serve_ledger(ledger) as healthy,
        HttpRpc([stuck.url, healthy.url], heads_every_s=0.01) as rpc,
    ):
        assert (await fetch_head(rpc)).number == 100
        stopping.backends[0].lag = FAR_BEHIND_BLOCKS + 1
        ledger.mine(FAR_BEHIND_BLOCKS + 1)
        await until(lambda: _is_at(rpc, 100 + FAR_BEHIND_BLOCKS + 1))


async def _is_at(rpc: HttpRpc, number: int) -> bool:
    return (await fetch_head(rpc)).number == number


async def test_lagging_node_is_used_when_it_is_the_only_one_left(ledger: Ledger) -> None:
    async with (
        serve_ledger(ledger, lag=50) as stuck,
        serve_ledger(ledger) as healthy,
        HttpRpc([stuck.url, healthy.url]) as rpc,
    ):
        await fetch_head(rpc)
        healthy.respond = refuse_with("down", 503)
        assert (await fetch_head(rpc)).number == 50


# ---- rate limits


@pytest.mark.parametrize("code", [None, 429, -32005])
async def test_long_rate_limit_stops_requests_after_the_first(
    ledger: Ledger, code: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    if code:  # a JSON-RPC error has no Retry-After, so the client chooses the backoff
        monkeypatch.setattr("zarathustra.chain.nodes.endpoints.FIRST_REST_S", 30.0)
    ailment = limit_rate(1_000, retry_after="30", code=code)
    async with serve_ledger(ledger, ailment) as node, HttpRpc([node.url], timeout_s=10) as rpc:  # under the backoff
        for _ in range(3):
            with pytest.raises(Retry) as caught:
                await rpc.call("eth_gasPrice")
            assert caught.value.reason is Reason.RATE_LIMITED
        assert len(node.bodies) == 1


async def test_call_waits_out_a_short_rate_limit(ledger: Ledger) -> None:
    async with serve_ledger(ledger, limit_rate(2, retry_after="0")) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call("eth_blockNumber", parse=parse_quantity) == 100
        assert len(node.all_bodies) == 3


async def test_rate_limited_endpoint_fails_over_without_waiting(ledger: Ledger) -> None:
    async with (
        serve_ledger(ledger, limit_rate(1_000, retry_after="30")) as limited,
        serve_ledger(ledger) as healthy,
        HttpRpc([limited.url, healthy.url]) as rpc,
    ):
        for _ in range(3):
            await fetch_head(rpc)
        assert (len(limited.all_bodies), len(healthy.bodies)) == (1, 3)
