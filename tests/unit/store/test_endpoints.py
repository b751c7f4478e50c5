import subprocess
import sys

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.store.endpoints import format_multiaddr, gateway_endpoint, is_loopback, list_endpoints, rpc_endpoint
from zarathustra.store.fetch import Fetcher


@pytest.mark.parametrize(
    ("url", "multiaddr"),
    [
        ("http://127.0.0.1:5001", "/ip4/127.0.0.1/tcp/5001/http"),
        ("http://127.0.0.1:5001/", "/ip4/127.0.0.1/tcp/5001/http"),
        ("http://[::1]:5001", "/ip6/::1/tcp/5001/http"),
        ("http://ipfs:5001", "/dns/ipfs/tcp/5001/http"),
        ("https://ipfs.example", "/dns/ipfs.example/tcp/443/https"),
        ("http://ipfs.example", "/dns/ipfs.example/tcp/80/http"),
    ],
)
def test_http_url_is_converted_to_the_multiaddr_that_the_client_expects(url: str, multiaddr: str) -> None:
    assert format_multiaddr(url) == multiaddr


@pytest.mark.parametrize(
    "url",
    [
        "",
        "127.0.0.1:5001",
        "ftp://host",
        "http://",
        "http://host:0",
        "http://host:99999",
        "http://host/?a=b",
        "http://host/#a",
        "http://user@host",
        "http://:password@host",
        "http://[::1",
    ],
)
def test_endpoint_that_is_not_a_plain_http_url_is_rejected(url: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        rpc_endpoint(url)


def test_endpoint_with_credentials_is_rejected_without_leaking_them() -> None:
    with pytest.raises(Invalid) as caught:
        gateway_endpoint("https://user:hunter2@gateway.example")
    assert "hunter2" not in str(caught.value)


def test_endpoint_label_omits_the_path_because_it_may_hold_a_key() -> None:
    assert gateway_endpoint("https://gateway.example/hunter2").label == "gateway:gateway.example"


def test_url_with_a_path_cannot_be_converted_to_a_multiaddr() -> None:
    with pytest.raises(Invalid):
        format_multiaddr("http://host:5001/prefix")


def test_own_node_is_listed_first_if_configured() -> None:
    gateways = ["https://a.example", "https://b.example"]
    assert list_endpoints("http://own", gateways) == [rpc_endpoint("http://own"), *map(gateway_endpoint, gateways)]
    assert list_endpoints("", gateways) == [*map(gateway_endpoint, gateways)]


def test_fetcher_without_endpoints_is_rejected_at_startup() -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        Fetcher([])


def test_importing_the_fetcher_loads_no_client_library() -> None:
    """Evaluator services and validators only read; loading ipfshttpclient would cost them 0.4 s."""
    code = "import sys, zarathustra.store.fetch; sys.exit('ipfshttpclient' in sys.modules or 'requests' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0  # noqa: S603  (our own code)


@pytest.mark.parametrize(
    ("host", "expected"),
    [("127.0.0.1", True), ("::1", True), ("localhost", True), ("192.0.2.1", False), ("store", False)],
)
def test_loopback_hosts_are_recognized(host: str, expected: bool) -> None:
    assert is_loopback(host) is expected


def test_localhost_gateway_is_addressed_by_ip() -> None:
    """For `localhost`, Kubo responds with a redirect, and the fetcher does not follow redirects."""
    assert gateway_endpoint("http://localhost:8080/").base == "http://127.0.0.1:8080"
    assert gateway_endpoint("http://localhost.example").base == "http://localhost.example"
    assert rpc_endpoint("http://localhost:5001").base == "http://localhost:5001"
