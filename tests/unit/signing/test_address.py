"""Tests for parsing a remote signer's address. Addresses beyond this machine require TLS certificates."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.signing.address import SignerAddress, parse_address


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("unix:/run/signer", SignerAddress(socket_path="/run/signer")),
        ("tcp:127.0.0.1:9600", SignerAddress(host="127.0.0.1", port=9600)),
        ("tcp:[::1]:9600", SignerAddress(host="::1", port=9600)),
        ("tcp:localhost:9600", SignerAddress(host="localhost", port=9600)),
    ],
)
def test_local_address_needs_no_certificates(text: str, expected: SignerAddress) -> None:
    assert parse_address(text, has_certificates=False) == expected


@pytest.mark.parametrize("host", ["signer.example.org", "10.0.0.1", "[::]", "127.0.0.1.example.org"])
def test_remote_address_requires_certificates(host: str) -> None:
    with pytest.raises(Invalid, match="certificates"):
        parse_address(f"tcp:{host}:9600", has_certificates=False)
    assert parse_address(f"tcp:{host}:9600", has_certificates=True).host == host.strip("[]")


@pytest.mark.parametrize(
    "text",
    ["", "signer:9600", "unix:run/signer", "tcp:localhost", "tcp:localhost:many", "tcp::9600", "http://localhost:1"],
)
def test_malformed_address_is_rejected(text: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        parse_address(text, has_certificates=True)
