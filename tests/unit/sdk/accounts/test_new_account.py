"""Tests for the account that an entrant's first `submit` creates."""

from pathlib import Path

import pytest

from zarathustra.sdk.accounts.new_account import create_account
from zarathustra.sdk.accounts.profiles import Config, Profile, read_password_file, save_config
from zarathustra.signing.keystore import load_ecdsa_keystore
from zarathustra.system.config_folder import find_folder


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))


def test_key_is_private_opens_without_a_prompt_and_joins_the_active_profile() -> None:
    save_config(find_folder(), Config("main", {"main": Profile(Path("/network.json"))}))
    profile = create_account()
    assert profile.network == Path("/network.json")
    assert {path.stat().st_mode & 0o077 for path in (profile.key_file, profile.password_file)} == {0}
    load_ecdsa_keystore(profile.key_file, read_password_file(profile.password_file))


def test_key_is_not_replaced_even_if_the_profiles_were_lost() -> None:
    profile = create_account()
    key = profile.key_file.read_bytes()
    assert create_account() == profile
    (find_folder() / "config.toml").unlink()
    assert (create_account(), profile.key_file.read_bytes()) == (profile, key)
