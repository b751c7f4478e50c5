"""Tests that a validator's settings name either a local voting key or a remote signer, but not both."""

from collections.abc import Mapping
from pathlib import Path

import pytest

from services.validator.settings import Settings
from zarathustra.core.errors import Invalid
from zarathustra.runtime.settings import load_settings
from zarathustra.signing.address import Certificates

ALWAYS = {
    "KAFKA_BOOTSTRAP_SERVERS": "kafka:9092",
    "ETH_RPC_URLS": "http://node:8545",
    "DEPLOYMENT_FILE": "deployment.json",
    "IPFS_API_URL": "http://ipfs:5001",
    "OPERATOR_KEY_FILE": "signing.json",
    "OPERATOR_KEY_PASSWORD": "secret",
}
OWN_KEY = {"BLS_KEY_FILE": "voting.json", "BLS_KEY_PASSWORD": "secret", "VOTE_LOG_FILE": "votes.sqlite"}
SIGNER = {"SIGNER_URLS": "unix:/run/signer"}
CERTIFICATES = {"SIGNER_CERT_FILE": "tls.crt", "SIGNER_KEY_FILE": "tls.key", "SIGNER_CA_FILE": "ca.crt"}


def test_local_key_or_remote_signer_is_sufficient() -> None:
    assert load_settings(Settings, ALWAYS | OWN_KEY).voting_key is not None
    assert load_settings(Settings, ALWAYS | SIGNER).voting_key is None


@pytest.mark.parametrize(
    "voting", [{}, {"BLS_KEY_FILE": "voting.json"}, OWN_KEY | SIGNER, SIGNER | {"VOTE_LOG_FILE": "votes.sqlite"}]
)
def test_setting_both_or_neither_of_key_and_signer_is_rejected(voting: Mapping[str, str]) -> None:
    with pytest.raises(Invalid, match="SIGNER_URLS"):
        load_settings(Settings, ALWAYS | voting)


def test_tls_certificates_can_be_all_set_or_all_omitted() -> None:
    paths = [Path(name) for name in CERTIFICATES.values()]
    assert load_settings(Settings, ALWAYS | SIGNER | CERTIFICATES).certificates == Certificates(*paths)
    assert load_settings(Settings, ALWAYS | SIGNER).certificates is None


@pytest.mark.parametrize("missing", ["SIGNER_CERT_FILE", "SIGNER_KEY_FILE", "SIGNER_CA_FILE"])
def test_incomplete_tls_certificate_settings_are_rejected(missing: str) -> None:
    given = {name: value for name, value in CERTIFICATES.items() if name != missing}
    with pytest.raises(Invalid, match="must be set together"):
        load_settings(Settings, ALWAYS | SIGNER | given)
