"""Tests for the subprocess that sends chat notifications: its SSRF guard, and splitting long messages."""

from typing import Any

import apprise
import pytest

from services.notifier.announce import refuse_private_addresses, split_long_texts


@pytest.mark.parametrize(
    ("event", "address"),
    [
        ("socket.connect", ("127.0.0.1", 80)),
        ("socket.sendto", ("10.0.0.1", 53)),
        ("socket.connect", "/run/docker.sock"),
    ],
)
def test_refuse_private_addresses__not_public__raises(event: str, address: Any) -> None:
    with pytest.raises(PermissionError):
        refuse_private_addresses(event, (None, address))


@pytest.mark.parametrize(
    ("event", "arguments"), [("socket.connect", (None, ("8.8.8.8", 443))), ("open", ("/etc/hosts", "r", 0))]
)
def test_refuse_private_addresses__public_or_no_connection__does_nothing(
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
def test_split_long_texts__longest_digest__each_part_is_as_long_as_the_service_takes(url: str, longest: int) -> None:
    (service,) = apprise.Apprise(split_long_texts(url))
    parts = [part["body"] for part in service._apply_overflow("x" * 3_000)]
    assert (max(map(len, parts)), sum(map(len, parts))) == (longest, 3_000)
