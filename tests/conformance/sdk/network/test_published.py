"""Tests of downloading a website's network file."""

import json
import socket
from contextlib import nullcontext
from dataclasses import replace

import pytest
from aiohttp import test_utils, web

from tests.kit.chain.deployment import build_record
from zarathustra.cli.errors import describe_error
from zarathustra.core.errors import Invalid, Retry
from zarathustra.sdk.network.config import MAX_NETWORK_BYTES, NetworkFile, dump_network
from zarathustra.sdk.network.published import fetch_network_file, parse_secure_url, validate_remote_endpoints

FILE = NetworkFile(("https://rpc.example",), "https://ipfs.example", build_record())


async def fetch(text: str, path: str = "", **options: bool) -> NetworkFile:
    async def respond(_request: web.Request) -> web.Response:
        return web.Response(text=text)

    app = web.Application()
    app.router.add_get("/network.json", respond)
    async with test_utils.TestServer(app) as server:
        return await fetch_network_file(f"http://127.0.0.1:{server.port}{path}", **options)


@pytest.mark.parametrize("path", ["", "/", "/network.json"])
async def test_file_is_found_from_the_websites_url_or_its_own(path: str) -> None:
    assert await fetch(dump_network(FILE), path) == FILE


@pytest.mark.parametrize(
    "text, path, cause",
    [
        ("<html>", "", "no valid network file"),
        (json.dumps({"rpc_urls": ["https://rpc.example"], "deployment": "deployment.json"}), "", "not a path"),
        (" " * (MAX_NETWORK_BYTES + 1), "", "larger than"),
        (dump_network(FILE), "/projects/1", "home page"),
    ],
    ids=["html", "path", "large", "other page"],
)
async def test_unusable_response_is_refused_with_its_cause(text: str, path: str, cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        await fetch(text, path)


@pytest.mark.parametrize("url", ["http://ml.example", "ftp://ml.example", "https://", "https://[]@", "https://a:b"])
def test_url_without_tls_or_a_host_is_refused(url: str) -> None:
    with pytest.raises(Invalid, match="the URL"):
        parse_secure_url(url, "the URL")


@pytest.mark.parametrize("changes", [{"ipfs_api_url": "http://127.0.0.1:5001"}, {"rpc_urls": ("http://node.example",)}])
def test_remote_file_may_name_only_remote_tls_endpoints(changes: dict) -> None:
    validate_remote_endpoints(FILE)
    with pytest.raises(Invalid, match="network file"):
        validate_remote_endpoints(replace(FILE, **changes))


async def test_network_is_private_only_if_its_file_and_the_user_say_so() -> None:
    private = replace(FILE, is_private=True)
    assert await fetch(dump_network(private), is_private=True) == private
    with pytest.raises(Invalid, match="add --allow-private-network"):
        await fetch(dump_network(private))
    with pytest.raises(Invalid, match="not a private network"):
        await fetch(dump_network(FILE), is_private=True)


@pytest.mark.parametrize(("host", "is_allowed"), [("10.1.2.3", True), ("[fd00::1]", True), ("169.254.1.1", False)])
def test_only_a_private_network_may_name_intranet_addresses(host: str, is_allowed: bool) -> None:
    file = replace(FILE, rpc_urls=(f"https://{host}",))
    assert file.network.private_ranges == ()
    with pytest.raises(Invalid, match="not public"):
        validate_remote_endpoints(file)
    with nullcontext() if is_allowed else pytest.raises(Invalid, match="not public"):
        validate_remote_endpoints(replace(file, is_private=True))


async def test_unreachable_website_advises_checking_its_address():
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        with pytest.raises(Retry) as caught:
            await fetch_network_file(f"http://127.0.0.1:{not_listening.getsockname()[1]}")
    _message, advice = describe_error(caught.value).splitlines()
    assert advice.startswith("Check the address")
