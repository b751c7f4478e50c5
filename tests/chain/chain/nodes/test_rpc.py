"""Tests of the JSON-RPC client against local HTTP servers that fail in various ways. No chain is involved."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import web

from tests.kit.chain.rpc_server import (
    SECRET_PATH,
    Respond,
    answer_with,
    hang,
    refuse_with,
    respond_with_status,
    serve,
    unreachable_url,
)
from zarathustra.chain.nodes.rpc import MAX_ANSWER_BYTES, MAX_BATCH, Call, CallReverted, HttpRpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

SOON_S = 3.0  # timeout for hanging nodes; long enough for healthy ones on a busy machine

BROKEN: dict[str, Respond] = {
    "internal-error": respond_with_status(500, "oops"),
    "rate-limited": respond_with_status(429, "slow down"),
    "nested-deep": respond_with_status(200, "[" * 5_000 + "]" * 5_000),
    "html": respond_with_status(200, "<html>login</html>"),
    "refuses": refuse_with({"code": -32005, "message": "limit exceeded"}),
    "refuses-with-text": refuse_with("no"),
    "no-json-rpc": lambda _body: {"hello": 1},
    "number": lambda _body: 5,
    "empty-list": lambda _body: [],
    "hangs": hang,
}


async def test_range_that_a_second_node_rejects_is_not_called_pruned() -> None:
    async with (
        serve(refuse_with({"code": 4444, "message": "pruned history unavailable"})) as pruned,
        serve(refuse_with({"code": -32602, "message": "block range is too wide"})) as limited,
        HttpRpc([pruned.url, limited.url]) as rpc,
    ):
        with pytest.raises(Retry, match="too wide"):
            await rpc.call("eth_getLogs", {})


@pytest.mark.parametrize("kind", BROKEN)
async def test_call_fails_over_to_the_second_node(kind: str) -> None:
    async with (
        serve(BROKEN[kind]) as broken,
        serve(answer_with("0x5")) as healthy,
        HttpRpc([broken.url, healthy.url], timeout_s=SOON_S) as rpc,
    ):
        assert await rpc.call("eth_gasPrice") == "0x5"
        assert len(broken.bodies) <= 1  # zero if the head check had already failed


@pytest.mark.parametrize(
    ("respond", "reason"),
    [(hang, Reason.RPC_TIMEOUT), (BROKEN["rate-limited"], Reason.RATE_LIMITED), (BROKEN["html"], Reason.RPC_ERROR)],
    ids=["hangs", "rate-limited", "html"],
)
async def test_failure_of_the_only_node_is_reported_with_its_reason(respond: Respond, reason: Reason) -> None:
    """The reason matters: a transaction whose response was lost may be pending, but a rejected one is not."""
    async with serve(respond) as node, HttpRpc([node.url], timeout_s=SOON_S) as rpc:
        with pytest.raises(Retry) as caught:
            await rpc.call("eth_sendRawTransaction", "0x00")
    assert caught.value.reason is reason


async def test_call_returns_to_the_first_node_when_the_current_one_fails() -> None:
    async with (
        serve(answer_with(1)) as first,
        serve(answer_with(2)) as second,
        HttpRpc([first.url, second.url]) as rpc,
    ):
        first.respond = BROKEN["internal-error"]
        assert await rpc.call("a") == 2
        first.respond, second.respond = answer_with(1), BROKEN["internal-error"]
        assert await rpc.call("b") == 1


async def test_call_reports_unreachable_when_no_node_responds() -> None:
    async with HttpRpc([unreachable_url(), unreachable_url()]) as rpc:
        with pytest.raises(Retry) as caught:
            await rpc.call("a")
    assert caught.value.reason is Reason.RPC_UNREACHABLE


async def test_call_rejected_by_all_nodes_reports_a_nodes_error() -> None:
    async with (
        serve(refuse_with({"code": -32000, "message": "unknown block"})) as node,
        HttpRpc([node.url, unreachable_url()]) as rpc,
    ):
        with pytest.raises(Retry) as caught:
            await rpc.call("eth_getLogs")
    assert (caught.value.reason, caught.value.message) == (Reason.RPC_ERROR, "unknown block")
    assert caught.value.details == {"method": "eth_getLogs", "code": -32000, "host": "127.0.0.1"}


@pytest.mark.parametrize(
    ("error", "data"),
    [
        ({"code": 3, "message": "execution reverted", "data": "0x01020304"}, b"\x01\x02\x03\x04"),
        ({"code": -32000, "message": "execution reverted: no"}, b""),
        ({"code": 3, "message": "reverted", "data": "not hex"}, b""),
    ],
)
async def test_revert_is_raised_without_trying_another_node(error: Any, data: bytes) -> None:
    async with (
        serve(refuse_with(error)) as first,
        serve(answer_with("0x")) as second,
        HttpRpc([first.url, second.url]) as rpc,
    ):
        with pytest.raises(CallReverted) as caught:
            await rpc.call("eth_call")
        assert second.bodies == []
    assert (caught.value.reason, caught.value.data) == (Reason.REVERTED, data)


class HungUp(web.StreamResponse):
    """A response that closes the connection without sending anything."""

    async def prepare(self, request: web.BaseRequest) -> None:
        assert request.transport is not None
        request.transport.close()


class Aborted(web.StreamResponse):
    """A response whose connection closes after its headers and a part of its body."""

    async def prepare(self, request: web.BaseRequest) -> None:
        request.transport.write(b'HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{"id":')
        request.transport.close()


@pytest.mark.parametrize("failure", [HungUp, Aborted])
async def test_call_reconnects_when_its_connection_was_closed(failure) -> None:
    answers = iter([{"id": 0, "result": "0x5"}, failure(), {"id": 0, "result": "0x6"}])
    async with serve(lambda _body: next(answers)) as node, HttpRpc([node.url]) as rpc:
        assert [await rpc.call("a"), await rpc.call("a")] == ["0x5", "0x6"]


@pytest.mark.parametrize("status", [301, 308])
async def test_call_follows_a_redirect(status: int) -> None:
    async with serve(answer_with("0x5")) as node:
        moved = respond_with_status(status, "moved", {"Location": node.url})
        async with serve(moved) as before, HttpRpc([before.url]) as rpc:
            assert await rpc.call("a") == "0x5"


@pytest.mark.parametrize("place", [SECRET_PATH, "http://[", "mailto:a@example.org"])
async def test_call_gives_up_on_a_redirect_loop_or_an_invalid_redirect(place: str) -> None:
    async with serve(respond_with_status(302, "", {"Location": place})) as node, HttpRpc([node.url]) as rpc:
        with pytest.raises(Retry):
            await rpc.call("a")


async def test_call_gives_up_on_an_endless_response() -> None:
    async def stream(_body: Any) -> web.StreamResponse:
        def chunks() -> AsyncIterator[bytes]:
            async def generate() -> AsyncIterator[bytes]:
                for _ in range(MAX_ANSWER_BYTES // 2**20 + 2):
                    yield b" " * 2**20

            return generate()

        return web.Response(body=chunks())

    async with serve(stream) as node, HttpRpc([node.url]) as rpc:
        with pytest.raises(Retry) as caught:
            await rpc.call("a")
    assert caught.value.message == "the response is too long"


# ---- batches


def answer_batch(body: Any) -> Any:
    """Respond to each call of a batch with its method name, in reverse order."""
    return [{"jsonrpc": "2.0", "id": item["id"], "result": item["method"]} for item in reversed(body)]


async def test_call_many_returns_results_in_call_order() -> None:
    async with serve(answer_batch) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call_many([Call(name, ()) for name in ("a", "b", "c")]) == ["a", "b", "c"]
        assert len(node.bodies) == 1


async def test_call_many_splits_calls_that_exceed_one_batch() -> None:
    names = [str(number) for number in range(2 * MAX_BATCH + 2)]
    async with serve(answer_batch) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call_many([Call(name, ()) for name in names]) == names
        assert [len(body) for body in node.bodies] == [MAX_BATCH, MAX_BATCH, 2]


async def test_call_many_splits_the_batch_under_a_per_call_rate_limit() -> None:
    limit = left = MAX_BATCH // 2

    def respond(body: Any) -> Any:
        nonlocal left
        if len(body) > left:
            left = limit  # the rate limit resets while the client waits
            return web.Response(status=429, headers={"Retry-After": "0"})
        left -= len(body)
        return answer_batch(body)

    names = [str(number) for number in range(MAX_BATCH)]
    async with serve(respond) as node, HttpRpc([node.url]) as rpc:
        assert await rpc.call_many([Call(name, ()) for name in names]) == names


async def test_call_many_without_calls_sends_no_request() -> None:
    async with HttpRpc([unreachable_url()]) as rpc:
        assert await rpc.call_many([]) == []


@pytest.mark.parametrize(
    "respond",
    [
        lambda body: answer_batch(body)[1:],
        lambda body: [*answer_batch(body)[1:], answer_batch(body)[1]],
        lambda body: [{"id": 0, "result": 1}] * len(body),
        lambda _body: {"jsonrpc": "2.0", "id": None, "error": {"code": -32600, "message": "batch too large"}},
    ],
    ids=["one-missing", "one-twice", "one-id", "refused-whole"],
)
async def test_call_many_fails_over_after_an_incomplete_response(respond: Respond) -> None:
    async with (
        serve(respond) as broken,
        serve(answer_batch) as healthy,
        HttpRpc([broken.url, healthy.url]) as rpc,
    ):
        assert await rpc.call_many([Call("a", ()), Call("b", ())]) == ["a", "b"]


async def test_call_many_raises_if_one_call_reverts() -> None:
    def respond(body: Any) -> Any:
        return [{"id": 0, "result": "0x"}, {"id": 1, "error": {"code": 3, "message": "execution reverted"}}]

    async with serve(respond) as node, HttpRpc([node.url]) as rpc:
        with pytest.raises(CallReverted):
            await rpc.call_many([Call("a", ()), Call("b", ())])


# ---- observability


async def test_observer_receives_method_host_duration_and_success() -> None:
    seen: list[tuple[str, str, bool]] = []

    def observe(method: str, host: str, duration_s: float, is_success: bool) -> None:
        assert duration_s > 0
        seen.append((method, host, is_success))

    async with serve(answer_with(1)) as node:
        for url in (unreachable_url(), node.url):
            async with HttpRpc([url], on_request=observe) as rpc:
                with contextlib.suppress(Retry):
                    await rpc.call("eth_chainId")
    assert seen == [("eth_chainId", "127.0.0.1", False), ("eth_chainId", "127.0.0.1", True)]


@pytest.mark.parametrize("kind", BROKEN)
async def test_call_error_does_not_leak_the_api_key(kind: str) -> None:
    async with serve(BROKEN[kind]) as node, HttpRpc([node.url], timeout_s=SOON_S) as rpc:
        with pytest.raises(Retry) as caught:
            await rpc.call("a")
    assert SECRET_PATH not in str(caught.value) + json.dumps(caught.value.details, default=str)


@pytest.mark.parametrize("urls", [[], ["http://node", "ws://node"]])
def test_rpc_without_a_usable_endpoint_is_a_configuration_error(urls: list[str]) -> None:
    with pytest.raises(Invalid) as caught:
        HttpRpc(urls)
    assert caught.value.reason is Reason.BAD_SETTING


async def test_closed_rpc_client_leaves_no_tasks_and_rejects_calls() -> None:
    async with HttpRpc([unreachable_url(), unreachable_url()]) as rpc:
        pass
    assert asyncio.all_tasks() == {asyncio.current_task()}
    with pytest.raises(RuntimeError, match="not open"):
        await rpc.call("a")


async def test_concurrent_calls_share_one_check_of_the_chain_id() -> None:
    async with serve(answer_with("0x1")) as node, HttpRpc([node.url], chain_id=1) as rpc:
        await asyncio.gather(*(rpc.call("a") for _ in range(10)))
    assert (node.count("eth_chainId"), node.count("a")) == (1, 10)
