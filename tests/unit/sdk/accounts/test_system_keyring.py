"""Tests for storing the keystore password in the system keyring, using an in-memory keyring."""

from collections.abc import Iterator
from pathlib import Path

import keyring
import pytest
from keyring.backend import KeyringBackend
from keyring.backends.fail import Keyring as NoKeyring

from zarathustra.cli.main import main
from zarathustra.core.errors import Invalid
from zarathustra.sdk.accounts.profiles import Profile, read_password
from zarathustra.sdk.accounts.system_keyring import save_password
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

KEY = EcdsaSecretKey.from_int(7)
PASSWORD = "correct horse"


class MemoryKeyring(KeyringBackend):
    """An in-memory keyring that is already unlocked."""

    priority = 1  # type: ignore[assignment]  # the base class declares a property

    def __init__(self) -> None:
        super().__init__()
        self.kept: dict[tuple[str, str], str] = {}

    def get_password(self, service: str, username: str) -> str | None:
        return self.kept.get((service, username))

    def set_password(self, service: str, username: str, password: str) -> None:
        self.kept[service, username] = password


@pytest.fixture(autouse=True)
def memory() -> Iterator[MemoryKeyring]:
    before, memory = keyring.get_keyring(), MemoryKeyring()
    keyring.set_keyring(memory)
    yield memory
    keyring.set_keyring(before)


@pytest.fixture
def profile(tmp_path: Path) -> Profile:
    save_ecdsa_keystore(tmp_path / "key.json", KEY, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    return Profile(key_file=tmp_path / "key.json")


def test_stored_password_is_not_prompted_for(profile: Profile) -> None:
    assert read_password(profile, lambda _question: "asked") == "asked"
    save_password(compute_address(KEY), PASSWORD)
    assert read_password(profile, lambda _question: "asked") == PASSWORD


def test_password_is_prompted_for_and_not_stored_without_a_keyring(profile: Profile) -> None:
    keyring.set_keyring(NoKeyring())
    assert read_password(profile, lambda _question: "asked") == "asked"
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        save_password(compute_address(KEY), PASSWORD)


@pytest.mark.parametrize(("password", "status"), [(PASSWORD, 0), ("wrong", 1)])
def test_wrong_password_is_not_stored(
    profile: Profile, memory: MemoryKeyring, tmp_path: Path, password: str, status: int
) -> None:
    (tmp_path / "password").write_text(password)
    options = ("--key-file", str(profile.key_file), "--password-file", str(tmp_path / "password"))
    with pytest.raises(SystemExit) as ended:
        main(("config", "keep-password", *options))
    assert int(ended.value.code or 0) == status
    assert list(memory.kept.values()) == ([PASSWORD] if status == 0 else [])
