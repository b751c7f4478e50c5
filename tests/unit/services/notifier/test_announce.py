"""Tests for the subprocess that sends chat notifications: its SSRF guard, and splitting long messages."""

from typing import Any

import apprise
import pytest

from zarathustra.runtime.notifications.announce import refuse_private_addresses, split_long_texts


@pytest.mark.parametrize(
    ("event", "address"),
    [
        ("socket.connect", ("127.0.0.1", 80)),
        ("socket.sendto", ("10.0.0.1", 53)),
        ("socket.connect", "/run/docker.sock"),
    ],
)
def test_connection_to_a_non_public_address_is_blocked(event: str, address: Any) -> None:
    with pytest.raises(PermissionError):
        refuse_private_addresses(event, (None, address))


@pytest.mark.parametrize(
    ("event", "arguments"), [("socket.connect", (None, ("8.8.8.8", 443))), ("open", ("/etc/hosts", "r", 0))]
)
def test_address_guard_allows_public_addresses_and_ignores_other_audit_events(
    event: str, arguments: tuple[Any, ...]
) -> None:
    refuse_private_addresses(event, arguments)


@pytest.mark.parametrize(
    ("url", "longest"),
    [
        ("discord://4174216298/JHMHI8qBe7bk2ZwO5U711o3dV_js", 2_000),
        ("discord://4174216298/JHMHI8qBe7bk2ZwO5U711o3dV_js?avatar=no", 2_000),
        ("discord://4174216298/JHMHI8qBe7bk2ZwO5U711o3dV_js?overflow=upstream", 3_000),
        ("tgram://123456789:abcdefg_hijklmnop/12315544/", 3_000),
    ],
)
def test_longest_digest_is_split_to_fit_the_services_length_limit(url: str, longest: int) -> None:
    (service,) = apprise.Apprise(split_long_texts(url))
    parts = [part["body"] for part in service._apply_overflow("x" * 3_000)]
    assert (max(map(len, parts)), sum(map(len, parts))) == (longest, 3_000)
