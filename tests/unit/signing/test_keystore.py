"""Tests for keystore files: compatibility with other tools, and rejection of files that other users can read."""

import json
import os
from collections.abc import Callable
from inspect import signature
from pathlib import Path
from typing import Any, Literal

import pytest
from eth_keyfile.keyfile import create_keyfile_json
from eth_keys.backends import NativeECCBackend

from tests.kit.signing.values import KEYS
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.signing.backends import load_backend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import (
    KeystoreCost,
    find_address,
    load_bls_keystore,
    load_ecdsa_keystore,
    read_address,
    save_bls_keystore,
    save_ecdsa_keystore,
)

FAST = load_backend("fast")
CHEAP = KeystoreCost.DEVELOPMENT
PASSWORD = "zur Einsamkeit 🔑"


def test_keystore_is_written_without_variable_time_arithmetic(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(NativeECCBackend, "private_key_to_public_key")
    environment = dict(os.environ)
    save_ecdsa_keystore(path := tmp_path / "ecdsa.json", KEYS.ecdsa, PASSWORD, cost=CHEAP)
    assert read_address(path) == compute_address(KEYS.ecdsa)
    assert os.environ == environment


@pytest.fixture
def bls_path(tmp_path: Path) -> Path:
    path = tmp_path / "bls.json"
    save_bls_keystore(path, KEYS.bls, PASSWORD, cost=CHEAP)
    return path


@pytest.fixture
def ecdsa_path(tmp_path: Path) -> Path:
    path = tmp_path / "ecdsa.json"
    save_ecdsa_keystore(path, KEYS.ecdsa, PASSWORD, cost=CHEAP)
    return path


def load_bls(path: Path, password: str = PASSWORD) -> object:
    return load_bls_keystore(path, password, FAST)


def load_ecdsa(path: Path, password: str = PASSWORD) -> object:
    return load_ecdsa_keystore(path, password)


def rewrite(path: Path, change: Callable[[dict[str, Any]], None]) -> None:
    content = json.loads(path.read_text())
    change(content)
    path.write_text(json.dumps(content))


def test_saved_keystore_round_trips_and_is_private_to_its_owner(bls_path: Path, ecdsa_path: Path) -> None:
    assert (load_bls(bls_path), load_ecdsa(ecdsa_path)) == (KEYS.bls, KEYS.ecdsa)
    assert json.loads(bls_path.read_text())["pubkey"] == FAST.public_key(KEYS.bls).hex()
    assert json.loads(ecdsa_path.read_text())["address"].lower() == compute_address(KEYS.ecdsa).hex()
    assert {path.stat().st_mode & 0o777 for path in (bls_path, ecdsa_path)} == {0o600}


def test_bls_keystore_decrypts_the_standard_test_vector(tmp_path: Path) -> None:
    """Uses the scrypt test vector of EIP-2335, whose password becomes ASCII only after NFKD normalization."""
    path = tmp_path / "vector.json"
    path.write_text(json.dumps(EIP_2335_VECTOR))
    path.chmod(0o600)
    fraktur = "".join(chr(0x1D51E + ord(letter) - ord("a")) for letter in "testpassword")
    secret = load_bls_keystore(path, fraktur + "🔑", FAST)
    assert secret.reveal().hex() == "000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f"
    assert load_bls_keystore(path, "test\tpassword\x7f🔑", FAST) == secret  # control characters are ignored


def test_ecdsa_keystore_decrypts_the_standard_test_vector(tmp_path: Path) -> None:
    path = tmp_path / "vector.json"
    path.write_text(json.dumps(WEB3_V3_VECTOR))
    path.chmod(0o600)
    secret = load_ecdsa_keystore(path, "testpassword")
    assert secret.reveal().hex() == "7a28b5ba57c53603b0b07b56bba752f7784bf506fa95edc395f5cf6c7514fe9d"


@pytest.mark.parametrize("version", [3, 4])
@pytest.mark.parametrize("kdf", ["scrypt", "pbkdf2"])
def test_keystore_loads_with_either_key_derivation_function(
    ecdsa_path: Path, version: int, kdf: Literal["scrypt", "pbkdf2"]
) -> None:
    key, load = (KEYS.ecdsa, load_ecdsa) if version == 3 else (KEYS.bls, load_bls)
    content = create_keyfile_json(key.reveal(), "clé".encode(), version=version, kdf=kdf, iterations=16)
    ecdsa_path.write_text(json.dumps(content))
    assert load(ecdsa_path, "clé") == key


def test_keystore_with_an_uppercase_checksum_loads(bls_path: Path) -> None:
    checksum = json.loads(bls_path.read_text())["crypto"]["checksum"]["message"]
    bls_path.write_text(bls_path.read_text().replace(checksum, "0x" + checksum.upper()))
    assert load_bls(bls_path) == KEYS.bls


@pytest.mark.parametrize("damage", [{"ciphertext": "xyz"}, {"kdf": "argon2"}])
def test_corrupt_keystore_is_not_reported_as_a_wrong_password(ecdsa_path: Path, damage: dict[str, str]) -> None:
    with pytest.raises(Invalid, match="is the password right"):
        load_ecdsa(ecdsa_path, "wrong")
    rewrite(ecdsa_path, lambda content: content["crypto"].update(damage))
    with pytest.raises(Invalid, match="malformed"):
        load_ecdsa(ecdsa_path)


def test_address_is_read_from_the_keystore_without_the_password(ecdsa_path: Path, bls_path: Path) -> None:
    assert read_address(ecdsa_path) == compute_address(KEYS.ecdsa)
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        read_address(bls_path)


@pytest.mark.parametrize("password", ["", "wrong", PASSWORD + " "])
def test_wrong_password_is_rejected(bls_path: Path, ecdsa_path: Path, password: str) -> None:
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path, password))
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(ecdsa_path, password))


def test_load_error_leaks_neither_key_nor_password(bls_path: Path) -> None:
    with pytest.raises(Invalid) as caught:
        load_bls(bls_path, "my secret password")
    assert "my secret password" not in repr(caught.value) + str(caught.value)


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o620, 0o602, 0o610, 0o601])
def test_keystore_accessible_to_other_users_is_rejected(bls_path: Path, ecdsa_path: Path, mode: int) -> None:
    bls_path.chmod(mode)
    ecdsa_path.chmod(mode)
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path))
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(ecdsa_path))


def test_saving_over_an_existing_key_is_rejected(bls_path: Path, ecdsa_path: Path) -> None:
    before = bls_path.read_bytes(), ecdsa_path.read_bytes()
    with pytest.raises(FileExistsError):
        save_bls_keystore(bls_path, KEYS.bls, PASSWORD, cost=CHEAP)
    with pytest.raises(FileExistsError):
        save_ecdsa_keystore(ecdsa_path, KEYS.ecdsa, PASSWORD, cost=CHEAP)
    assert (bls_path.read_bytes(), ecdsa_path.read_bytes()) == before


def test_missing_keystore_file_is_rejected(tmp_path: Path) -> None:
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(tmp_path / "nowhere.json"))


@pytest.mark.parametrize("text", [b"", b"{", b"[]", b"null", b"\xff\xfe", b"{}", b" " * 70_000 + b"{}", b"[" * 60_000])
def test_file_that_is_not_a_keystore_is_rejected(bls_path: Path, text: bytes) -> None:
    bls_path.write_bytes(text)
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path))
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(bls_path))


def test_keystore_of_the_other_key_type_is_rejected(bls_path: Path, ecdsa_path: Path) -> None:
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(bls_path))
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(ecdsa_path))


@pytest.mark.parametrize("field", ["kdf", "cipher", "checksum"])
def test_keystore_with_a_missing_or_mistyped_field_is_rejected(bls_path: Path, field: str) -> None:
    rewrite(bls_path, lambda content: content["crypto"].pop(field))
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path))
    rewrite(bls_path, lambda content: content["crypto"].update({field: 5}))
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path))


def test_keystore_with_an_overflowing_iteration_count_is_rejected(ecdsa_path: Path) -> None:
    endless = {"kdf": "pbkdf2", "kdfparams": {"prf": "hmac-sha256", "c": 2**80, "salt": "00", "dklen": 32}}
    rewrite(ecdsa_path, lambda content: content["crypto"].update(endless))
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(ecdsa_path))


@pytest.mark.parametrize(
    "costs", [{"dklen": float("inf")}, {"dklen": 2**40}, {"dklen": 32.0}, {"n": 2**40}, {"p": 2**30}, {"r": True}]
)
def test_keystore_with_an_excessive_key_derivation_cost_is_rejected_at_once(
    bls_path: Path, ecdsa_path: Path, costs: dict[str, Any]
) -> None:
    rewrite(bls_path, lambda content: content["crypto"]["kdf"]["params"].update(costs))
    # A decoy field from the ECDSA format.
    rewrite(bls_path, lambda content: content["crypto"].update(kdfparams={"dklen": 32}))
    rewrite(ecdsa_path, lambda content: content["crypto"]["kdfparams"].update(costs))
    _assert_refused(Reason.BAD_SETTING, lambda: load_bls(bls_path))
    _assert_refused(Reason.BAD_SETTING, lambda: load_ecdsa(ecdsa_path))


def test_keystore_with_differently_cased_names_and_a_string_version_loads(ecdsa_path: Path) -> None:
    """ethers and some older tools write keystores this way."""
    content = json.loads(ecdsa_path.read_text())
    renamed = {name.capitalize(): value for name, value in content.items()} | {"Version": "3"}
    ecdsa_path.write_text(json.dumps(renamed))
    assert load_ecdsa(ecdsa_path) == KEYS.ecdsa
    assert read_address(ecdsa_path) == compute_address(KEYS.ecdsa)


@pytest.mark.parametrize("saved", ["caf\u00e9", "cafe\u0301"])
def test_ecdsa_keystore_accepts_a_password_with_a_combining_accent(tmp_path: Path, saved: str) -> None:
    """Some tools encrypt with the password as typed, and others with its Unicode normal form."""
    path = tmp_path / "key"
    save_ecdsa_keystore(path, KEYS.ecdsa, saved, cost=CHEAP)
    assert load_ecdsa(path, "cafe\u0301") == KEYS.ecdsa


def test_foundry_keystore_has_no_address_but_still_loads(ecdsa_path: Path) -> None:
    rewrite(ecdsa_path, lambda content: content.pop("address"))
    assert find_address(ecdsa_path) is None
    _assert_refused(Reason.BAD_SETTING, lambda: read_address(ecdsa_path))
    assert load_ecdsa(ecdsa_path) == KEYS.ecdsa


def test_keystore_with_a_mismatched_public_key_or_address_is_rejected(bls_path: Path, ecdsa_path: Path) -> None:
    rewrite(bls_path, lambda content: content.update(pubkey="97" + "00" * 47))
    rewrite(ecdsa_path, lambda content: content.update(address="00" * 20))
    _assert_refused(Reason.BAD_KEY, lambda: load_bls(bls_path))
    _assert_refused(Reason.BAD_KEY, lambda: load_ecdsa(ecdsa_path))


def test_default_key_derivation_cost_is_strong() -> None:
    """Checks only the default argument, because creating a keystore at that cost takes a second."""
    for save in (save_bls_keystore, save_ecdsa_keystore):
        assert signature(save).parameters["cost"].default is KeystoreCost.STRONG
    assert KeystoreCost.STRONG.value >= 2**18


def test_development_key_derivation_cost_is_stored_in_the_file(bls_path: Path, ecdsa_path: Path) -> None:
    assert json.loads(bls_path.read_text())["crypto"]["kdf"]["params"]["n"] == CHEAP.value
    assert json.loads(ecdsa_path.read_text())["crypto"]["kdfparams"]["n"] == CHEAP.value


def _assert_refused(reason: Reason, call: Callable[[], object]) -> None:
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        call()


EIP_2335_VECTOR = {
    "crypto": {
        "kdf": {
            "function": "scrypt",
            "params": {
                "dklen": 32,
                "n": 262144,
                "p": 1,
                "r": 8,
                "salt": "d4e56740f876aef8c010b86a40d5f56745a118d0906a34e69aec8c0db1cb8fa3",
            },
            "message": "",
        },
        "checksum": {
            "function": "sha256",
            "params": {},
            "message": "d2217fe5f3e9a1e34581ef8a78f7c9928e436d36dacc5e846690a5581e8ea484",
        },
        "cipher": {
            "function": "aes-128-ctr",
            "params": {"iv": "264daa3f303d7259501c93d997d84fe6"},
            "message": "06ae90d55fe0a6e9c5c3bc5b170827b2e5cce3929ed3f116c2811e6366dfe20f",
        },
    },
    "description": "This is a test keystore that uses scrypt to secure the secret.",
    "pubkey": "9612d7a727c9d0a22e185a1c768478dfe919cada9266988cb32359c11f2b7b27f4ae4040902382ae2910c15e2b420d07",
    "path": "m/12381/60/3141592653/589793238",
    "uuid": "1d85ae20-35c5-4611-98e8-aa14a633906f",
    "version": 4,
}
WEB3_V3_VECTOR = {
    "crypto": {
        "cipher": "aes-128-ctr",
        "cipherparams": {"iv": "6087dab2f9fdbbfaddc31a909735c1e6"},
        "ciphertext": "5318b4d5bcd28de64ee5559e671353e16f075ecae9f99c7a79a38af5f869aa46",
        "kdf": "pbkdf2",
        "kdfparams": {
            "c": 262144,
            "dklen": 32,
            "prf": "hmac-sha256",
            "salt": "ae3cd4e7013836a3df6bd7241b12db061dbe2c6785853cce422d148a624ce0bd",
        },
        "mac": "517ead924a9d0dc3124507e3393d175ce3ff7c1e96529c6c555ce9e51205e9b2",
    },
    "id": "3198bc9c-6672-5ab3-d995-4942343ae5b6",
    "version": 3,
}
