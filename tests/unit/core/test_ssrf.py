"""Tests for the SSRF guard, which decides the IP addresses that untrusted URLs may reach."""

import pytest

from zarathustra.core.ssrf import is_allowed_host


@pytest.mark.parametrize("host", ["93.184.215.14", "2606:2800:21f:cb07:6820:80da:af6b:8b2c"])
def test_public_address_is_always_allowed(host: str) -> None:
    assert is_allowed_host(host, may_be_local=False)
    assert is_allowed_host(host, may_be_local=True)


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "::ffff:127.0.0.1"])
def test_loopback_address_is_allowed_only_for_a_local_network(host: str) -> None:
    assert is_allowed_host(host, may_be_local=True)
    assert not is_allowed_host(host, may_be_local=False)


@pytest.mark.parametrize(
    "host",
    [
        "10.0.0.1",
        "192.168.1.1",
        "169.254.169.254",
        "100.64.0.1",
        "0.0.0.0",  # noqa: S104  (it leads to this machine)
        "fd00::1",
        "fe80::1%eth0",
        "224.0.0.1",
        "x",
    ],
)
def test_private_or_invalid_address_is_never_allowed(host: str) -> None:
    assert not is_allowed_host(host, may_be_local=True)
