"""Tests for CLI profiles: the precedence of settings, and hand-edited config and password files."""

import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import build_record
from tests.kit.signing.values import KEYS
from zarathustra.core.errors import Invalid
from zarathustra.sdk.accounts.profiles import (
    VARIABLES,
    Config,
    Profile,
    add_network,
    change_config,
    load_config,
    load_profile,
    read_password,
    read_password_file,
    save_config,
)
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network
from zarathustra.signing.backends import load_backend
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import (
    KeystoreCost,
    load_bls_keystore,
    load_ecdsa_keystore,
    save_bls_keystore,
    save_ecdsa_keystore,
)
from zarathustra.system.config_folder import find_folder

HOMELESS = "[profiles.a]\nnetwork = '~no-such-user/network.json'"
DEVNET, MAINNET = Profile(Path("/devnet.json"), Path("/key.json")), Profile(Path("/mainnet.json"))


@pytest.fixture(autouse=True)
def no_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in (*VARIABLES.values(), "ZARATHUSTRA_PROFILE"):
        monkeypatch.delenv(variable, raising=False)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    save_config(tmp_path / "zarathustra", Config("devnet", {"devnet": DEVNET, "mainnet": MAINNET}))
    return tmp_path / "zarathustra"


def test_profile_is_found_by_name_or_as_the_active_one(folder: Path) -> None:
    assert load_profile(folder=folder) == DEVNET
    assert load_profile("mainnet", folder=folder) == MAINNET


def test_environment_overrides_the_config_file(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ZARATHUSTRA_NETWORK", "/other.json")
    assert load_profile(folder=folder) == Profile(Path("/other.json"), DEVNET.key_file)
    monkeypatch.setenv("ZARATHUSTRA_PROFILE", "mainnet")
    assert load_profile(folder=folder).key_file is None


def test_unknown_profile_error_lists_the_known_profiles(folder: Path) -> None:
    with pytest.raises(Invalid) as caught:
        load_profile("testnet", folder=folder)
    assert caught.value.details["known"] == "devnet mainnet"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        *((text, "") for text in ("use = ", "profiles = 7", "[profiles.a]\nnetwork = 7", HOMELESS)),
        *((f"[profiles.a]\n{name} = 'x'", "write 'key_file'") for name in ("key", "KEY_FILE", "keyfile")),
    ],
)
def test_badly_edited_config_gives_a_clear_error(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "config.toml").write_text(text)
    with pytest.raises(Invalid, match=rf"^bad_setting:.*{message}"):
        load_config(tmp_path)


def test_config_from_a_later_release_round_trips(tmp_path: Path) -> None:
    text = 'use = "a"\ntheme = "dark"\n\n[profiles.a]\nnetwork = "/a.json"\nsigner = "ledger"\n'
    (tmp_path / "config.toml").write_text(text)
    path = change_config(tmp_path, lambda found: replace(found, use="b"))
    assert tomllib.loads(path.read_text()) == tomllib.loads(text) | {"use": "b"}


def test_added_network_is_validated_and_copied(tmp_path: Path) -> None:
    file = NetworkFile(("http://node",), "http://store", build_record())
    save_network(file, tmp_path / "given.json")
    assert load_network_file(add_network(tmp_path / "home", "devnet", tmp_path / "given.json")) == file
    for name in ("", "../devnet", "a/b", ".hidden", "a\nb"):
        with pytest.raises(Invalid):
            add_network(tmp_path / "home", name, tmp_path / "given.json")


def test_missing_home_directory_gives_a_clear_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    monkeypatch.setenv("HOME", "~")  # what Python returns for a user unknown to the system
    with pytest.raises(Invalid) as caught:
        find_folder()
    assert "set HOME" in caught.value.message


@pytest.mark.parametrize("file", ["/dev/null", "/dev/zero"])
def test_empty_or_endless_password_file_unlocks_no_key(file: str, tmp_path: Path) -> None:
    save_ecdsa_keystore(tmp_path / "key", EcdsaSecretKey.generate(), "correct horse", cost=KeystoreCost.DEVELOPMENT)
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        load_ecdsa_keystore(tmp_path / "key", read_password_file(Path(file)))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le"])  # PowerShell writes UTF-16
def test_password_file_is_stripped_of_bom_and_line_ending(encoding: str, tmp_path: Path) -> None:
    (tmp_path / "password").write_bytes("\ufeffcorrect horse\r\n".encode(encoding))
    assert read_password_file(tmp_path / "password") == "correct horse"


@pytest.mark.parametrize(
    ("password", "written"),
    [
        ("horse ", "horse \r\n"),
        (" horse", " horse\n"),
        ("horse\u00a0", "horse\u00a0"),
        ("horse", " horse \n\n"),  # release 0.2.0 stripped the file's spaces before it encrypted a new key
    ],
)
def test_password_file_with_surrounding_spaces_unlocks_its_keystores(
    password: str, written: str, tmp_path: Path
) -> None:
    (tmp_path / "password").write_bytes(written.encode())
    save_ecdsa_keystore(tmp_path / "ecdsa", KEYS.ecdsa, password, cost=KeystoreCost.DEVELOPMENT)
    save_bls_keystore(tmp_path / "bls", KEYS.bls, password, cost=KeystoreCost.DEVELOPMENT)
    found = read_password_file(tmp_path / "password")
    assert load_ecdsa_keystore(tmp_path / "ecdsa", found).reveal() == KEYS.ecdsa.reveal()
    assert load_bls_keystore(tmp_path / "bls", found, load_backend("fast")).reveal() == KEYS.bls.reveal()


@pytest.mark.parametrize(("password", "expected"), [("mine", "mine"), ("other", "typed")])
def test_profile_password_is_used_for_an_overridden_key_only_if_it_matches(
    password: str, expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "password").write_text("mine")
    save_config(tmp_path, Config("a", {"a": Profile(None, tmp_path / "mine.json", tmp_path / "password")}))
    save_ecdsa_keystore(tmp_path / "other.json", KEYS.ecdsa, password, cost=KeystoreCost.DEVELOPMENT)
    monkeypatch.setenv("ZARATHUSTRA_KEY_FILE", f'"{tmp_path}/other.json"')
    assert read_password(load_profile(folder=tmp_path), lambda _question: "typed") == expected


def test_config_change_keeps_a_concurrently_added_profile(folder: Path) -> None:
    before = load_config(folder)  # the stale config of a slow command
    change_config(folder, lambda found: replace(found, profiles={**found.profiles, "quick": DEVNET}))
    change_config(folder, lambda found: replace(found, profiles={**found.profiles, "slow": MAINNET}))
    assert set(load_config(folder).profiles) == {*before.profiles, "quick", "slow"}
