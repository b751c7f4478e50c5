"""Tests for Kafka connection settings. Conflicts are all reported together, before connecting."""

import ssl
from contextlib import suppress
from pathlib import Path

import pytest

from tests.kit.signing.certificates import make_certificates
from zarathustra.bus.kafka.access import BusAccess, Mechanism, Protocol
from zarathustra.bus.kafka.connection import TokenFile, build_options, build_ssl_context
from zarathustra.core.errors import Invalid

SERVERS = "127.0.0.1:9092"


def test_default_access_is_plaintext_with_an_idle_timeout_below_that_of_azure() -> None:
    options = build_options(BusAccess(SERVERS))
    assert (options["security_protocol"], options["ssl_context"]) == ("PLAINTEXT", None)
    assert options["connections_max_idle_ms"] < 240_000
    assert "sasl_mechanism" not in options


def test_password_is_not_shown() -> None:
    access = BusAccess(SERVERS, Protocol.SASL_SSL, Mechanism.SCRAM_SHA_512, username="alice", password="hidden")
    assert "hidden" not in repr(access)
    assert build_options(access)["sasl_plain_password"] == "hidden"


PEM = Path("a.pem")
USER = {"username": "alice", "password": "x"}
BY_PASSWORD = {"protocol": Protocol.SASL_PLAINTEXT, "mechanism": Mechanism.PLAIN, **USER}
BY_TOKEN = {"protocol": Protocol.SASL_SSL, "mechanism": Mechanism.OAUTHBEARER, "token_file": Path("token")}


@pytest.mark.parametrize(
    "fields",
    [{}, BY_PASSWORD, {**BY_TOKEN, "ca_file": PEM}, {"protocol": Protocol.SSL, "cert_file": PEM, "key_file": PEM}],
    ids=["plain", "password", "token", "certificate"],
)
def test_complete_settings_for_a_protocol_are_accepted(fields: dict[str, object]) -> None:
    BusAccess(SERVERS, **fields)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("fields", "problems"),
    [
        (
            {"protocol": Protocol.SASL_SSL},
            ["the SASL mechanism is missing", "the user name is missing", "the password is missing"],
        ),
        ({**BY_TOKEN, "token_file": None}, ["the token file is missing"]),
        ({**BY_TOKEN, **USER}, ["the user name has no effect", "the password has no effect"]),
        ({**BY_PASSWORD, "token_file": PEM}, ["the token file has no effect"]),
        (USER, ["the user name has no effect", "the password has no effect"]),
        ({**BY_PASSWORD, "protocol": Protocol.SSL, **dict.fromkeys(USER)}, ["the SASL mechanism has no effect"]),
        (
            {**BY_TOKEN, "protocol": Protocol.SSL},
            ["the SASL mechanism has no effect", "the token file has no effect"],
        ),
        ({"ca_file": PEM}, ["certificates have no effect"]),
        ({"cert_file": PEM, "key_file": PEM}, ["certificates have no effect"]),
        ({"protocol": Protocol.SSL, "cert_file": PEM}, ["the key of the client's certificate is missing"]),
        ({"protocol": Protocol.SSL, "key_file": PEM}, ["the client's certificate is missing"]),
        ({"bootstrap_servers": "SASL_SSL://a:1"}, ["brokers are host:port, without a scheme such as SASL_SSL://"]),
    ],
)
def test_contradictory_settings_are_rejected_with_all_problems_listed(
    fields: dict[str, object], problems: list[str]
) -> None:
    with pytest.raises(Invalid) as caught:
        BusAccess(**{"bootstrap_servers": SERVERS, **fields})  # type: ignore[arg-type]
    assert caught.value.message.partition(": ")[2].split("; ") == problems


def test_token_is_read_from_its_file() -> None:
    by_token, by_password = (build_options(BusAccess(SERVERS, **fields)) for fields in (BY_TOKEN, BY_PASSWORD))  # type: ignore[arg-type]
    assert isinstance(by_token["sasl_oauth_token_provider"], TokenFile)
    assert by_password["sasl_oauth_token_provider"] is None
    assert (by_password["sasl_mechanism"], by_password["sasl_plain_username"]) == ("PLAIN", "alice")


def test_next_connection_uses_renewed_certificate_files(tmp_path: Path) -> None:
    """The new certificates come from a different CA, and both sides verify their peer."""
    files = make_certificates(tmp_path)
    access = BusAccess(SERVERS, Protocol.SSL, ca_file=files.ca_file, cert_file=files.cert_file, key_file=files.key_file)
    context = build_ssl_context(access)
    make_certificates(tmp_path)
    to_client, to_broker = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(to_client, to_broker, server_hostname="localhost")
    broker = files.build_server_context().wrap_bio(to_broker, to_client, server_side=True)
    for side in (client, broker, client):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    broker.do_handshake()


def test_invalid_certificate_file_raises(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("no certificate")
    with pytest.raises(Invalid):
        build_ssl_context(BusAccess(SERVERS, Protocol.SSL, ca_file=tmp_path / "ca.pem"))


async def test_renewed_token_file_gives_the_new_token_and_extra_lines_as_extensions(tmp_path: Path) -> None:
    file = tmp_path / "token"
    provider = TokenFile(file)
    for more in ({}, {"logicalCluster": "lkc-1", "identityPoolId": "pool-2"}):
        file.write_text("\n".join([f"token{len(more)}", *(f"{name}={value}" for name, value in more.items()), ""]))
        assert (await provider.token(), provider.extensions()) == (f"token{len(more)}", more)
