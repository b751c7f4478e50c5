"""Tests for the SSRF guard, which decides the IP addresses that untrusted URLs may reach."""

import pytest

from zarathustra.core.ssrf import is_allowed_host


@pytest.mark.parametrize("host", ["93.184.215.14", "2606:2800:21f:cb07:6820:80da:af6b:8b2c"])
def test_may_reach__public__always(host: str) -> None:
    assert is_allowed_host(host, may_be_local=False)
    assert is_allowed_host(host, may_be_local=True)


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "::ffff:127.0.0.1"])
def test_may_reach__this_machine__only_if_the_network_is_here(host: str) -> None:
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
def test_may_reach__private_or_no_address__never(host: str) -> None:
    assert not is_allowed_host(host, may_be_local=True)
