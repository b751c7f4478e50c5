"""Tests for an operator's key folder: atomic creation on a full disk, and keystores from other tools."""

import json
from pathlib import Path

import pytest

from tests.kit.full_disk import limit_files
from zarathustra.core.errors import Invalid
from zarathustra.core.types import OperatorId
from zarathustra.sdk.operators.key_folder import KeyFolder, create_keys
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_bls_keystore, save_ecdsa_keystore, write_private

PASSWORD = "password"


@pytest.fixture
def folder(tmp_path: Path) -> KeyFolder:
    """Return a key folder with a password and a Foundry-style signing keystore, which has no address field."""
    keys = KeyFolder(tmp_path)
    write_private(keys.password_file, PASSWORD)
    save_ecdsa_keystore(keys.signing_file, EcdsaSecretKey.from_int(5), PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    content = json.loads(keys.signing_file.read_text())
    del content["address"]
    keys.signing_file.write_text(json.dumps(content))
    return keys


def test_operator_id_is_derived_from_the_key_if_the_keystore_has_no_address(folder: KeyFolder) -> None:
    assert folder.operator_id == OperatorId(compute_address(EcdsaSecretKey.from_int(5)))


def test_voting_key_is_derived_if_the_keystore_has_no_pubkey(folder: KeyFolder) -> None:
    key = BlsSecretKey.from_int(5)
    save_bls_keystore(folder.voting_file, key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    content = json.loads(folder.voting_file.read_text())
    named = content.pop("pubkey")
    folder.voting_file.write_text(json.dumps(content))
    assert folder.voting_key.hex() == named


def test_next_signing_key_can_be_loaded_after_a_full_disk_is_cleared(folder: KeyFolder) -> None:
    with limit_files(100), pytest.raises(Invalid, match=r"^bad_setting:"):
        folder.load_next_signing_key()
    assert folder.load_next_signing_key() == folder.load_next_signing_key()


def test_key_creation_on_a_full_disk_leaves_an_empty_folder(tmp_path: Path) -> None:
    with limit_files(100), pytest.raises(Invalid, match=r"^bad_setting:"):  # enough for the password, but not for a key
        create_keys(tmp_path)
    assert list(tmp_path.iterdir()) == []
