"""Tests that every client learns why a service cannot start, and nothing about its internal servers."""

import asyncio
from dataclasses import dataclass

import pytest

from devnet.parts.ports import find_free_port
from tests.kit.waiting import within
from zarathustra.chain.nodes.answers import parse_response
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Outage, Retry
from zarathustra.core.reasons import Reason
from zarathustra.relaying.client import RelayerClient
from zarathustra.runtime.lifecycle import run_until_stopped
from zarathustra.runtime.uploads.sender import _is_outage
from zarathustra.system.http_client import HttpClient, Timeouts


@dataclass
class Settings:
    http_listen: str


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (Outage(Reason.RPC_UNREACHABLE, "the clock is 60 days ahead", host="secret"), "clock is 60 days ahead"),
        (Retry(Reason.STORE_FULL, "secret"), "disk is full"),
        (Retry(Reason.RPC_UNREACHABLE, "secret"), "waits for the chain"),
        (Retry(Reason.RPC_ERROR, "secret"), "still starting"),
    ],
)
async def test_waiting_service_names_the_cause(error, cause):
    async def start(_settings, runtime):
        tries.put_nowait(runtime)
        raise error

    tries, listen = asyncio.Queue(), f"127.0.0.1:{find_free_port()}"
    running, url = asyncio.create_task(run_until_stopped("tiny", Settings(listen), start)), f"http://{listen}"
    runtime = await within(tries.get())
    try:
        async with HttpRpc([url]) as rpc, HttpClient(Timeouts(), guard=None) as http:
            with pytest.raises(Outage, match=cause):
                await rpc.call("eth_chainId")
            with pytest.raises(Retry, match=cause):
                await RelayerClient(url, None, may_be_local=True).fetch_info()
            for accepted in ("text/html", "*/*"):
                response = await http.request("GET", url, max_bytes=1_000, headers={"Accept": accepted})
                assert cause.encode() in response.body
                assert b"secret" not in response.body
                assert _is_outage(response)  # so an upload outlasts a restart
    finally:
        runtime.stop.set()
        await running


def test_error_page_of_any_proxy_means_a_stopped_node():
    with pytest.raises(Retry, match="is stopped"):
        parse_response(502, {}, b"<h1>Bad Gateway</h1>")
