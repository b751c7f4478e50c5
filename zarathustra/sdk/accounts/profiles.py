"""Profiles: a saved network and key, so that commands need no options.

They are stored in `~/.config/zarathustra/config.toml`, or under $XDG_CONFIG_HOME:

    use = "devnet"

    [profiles.devnet]
    network = "/home/ada/.config/zarathustra/networks/devnet.json"
    key_file = "/home/ada/.config/zarathustra/keys/devnet.json"
    password_file = "/home/ada/password"  # optional; otherwise the keyring or a prompt is used
"""

import os
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import tomli_w

from zarathustra.core.config_files import decode_secret, decode_text, parse_toml, unquote
from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.unknown_keys import find_intended_key, find_unknown_entries, restore_unknown_entries
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.accounts.system_keyring import find_password
from zarathustra.sdk.network.config import NetworkFile, dump_network, load_network_file
from zarathustra.signing.keystore import find_address, load_ecdsa_keystore
from zarathustra.system.atomic_files import lock_folder
from zarathustra.system.config_folder import find_folder

MAX_CONFIG_BYTES: Final = 256 * 1024
MAX_PASSWORD_BYTES: Final = 4096  # a wrong path may be a huge file
DEFAULT_NAME: Final = "default"
# The stored fields of a profile, and the environment variables that override them.
VARIABLES: Final = {
    "network": "ZARATHUSTRA_NETWORK",
    "key_file": "ZARATHUSTRA_KEY_FILE",
    "password_file": "ZARATHUSTRA_KEY_PASSWORD_FILE",
}
PROFILE_VARIABLE: Final = "ZARATHUSTRA_PROFILE"
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


@dataclass(frozen=True)
class Profile:
    """Paths of the network file, the keystore and its password file. Each is None if it is not set.

    `shared_password_file` is set when the user overrides the profile's key: it is the password file of the replaced
    key, and is used only if it also unlocks the new key. It is never saved to the configuration file.
    """

    network: Path | None = None
    key_file: Path | None = None
    password_file: Path | None = None
    shared_password_file: Path | None = None

    def override(self, *, key_file: Path | None = None, password_file: Path | None = None) -> "Profile":
        """Return a copy of the profile with another key file or password file.

        With a different key, the profile's own password file is only a fallback, because that key may have another
        password.
        """
        profile = self
        if key_file is not None and key_file != self.key_file:
            shared = self.password_file or self.shared_password_file
            profile = Profile(self.network, key_file, shared_password_file=shared)
        return profile if password_file is None else replace(profile, password_file=password_file)


@dataclass(frozen=True)
class Config:
    """The content of `config.toml`: all profiles, and the name of the active profile.

    `added` preserves unknown keys, which a newer version of this package may have written.
    """

    use: str = DEFAULT_NAME
    profiles: Mapping[str, Profile] = field(default_factory=dict)
    added: Mapping[str, Any] = field(default_factory=dict)


def load_profile(name: str | None = None, *, folder: Path | None = None) -> Profile:
    """Return a profile, by default the active one, with the environment variables' overrides applied.

    Raises Invalid(BAD_SETTING) if the profile does not exist or the file is malformed.
    """
    config = load_config(folder or find_folder())
    wanted = select_profile(config, name)
    if wanted not in config.profiles and wanted != DEFAULT_NAME:
        known = " ".join(config.profiles) or "none"
        raise Invalid(Reason.BAD_SETTING, f"there is no profile {wanted!r}", known=known)
    stored = config.profiles.get(wanted, Profile())
    paths = {one: Path(text) for one, variable in VARIABLES.items() if (text := _read_variable(variable))}
    network = paths.pop("network", stored.network)
    return replace(stored.override(**paths), network=network)


def select_profile(config: Config, name: str | None) -> str:
    """Return the name of the profile to use: `name`, or else the environment's, or else the active one."""
    return name or _read_variable(PROFILE_VARIABLE) or config.use


def is_account_named(profile_name: str | None) -> bool:
    """Return whether `profile_name` or an environment variable selects the account, instead of the active profile."""
    return bool(profile_name or _read_variable(PROFILE_VARIABLE) or _read_variable(VARIABLES["key_file"]))


def _read_variable(name: str) -> str:
    try:
        return unquote(os.environ.get(name, ""))
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, f"{name} cannot be read: {error}") from error


def read_password(profile: Profile, ask: Callable[[str], str]) -> str:
    """Return the key's password from the profile's password file, the system keyring or `ask`, in that order.

    Raises Invalid(BAD_SETTING).
    """
    if (password := find_file_password(profile)) is not None:
        return password
    kept = None
    if profile.key_file is not None and profile.key_file.exists():  # a new key has no password yet
        address = find_address(profile.key_file)  # Foundry's keystores have no address
        kept = None if address is None else find_password(address)
    return ask(f"Password of {profile.key_file}") if kept is None else kept


def find_file_password(profile: Profile) -> str | None:
    """Return the key's password if one of the profile's password files has it, or else None.

    Raises Invalid(BAD_SETTING) if the key's own password file is unreadable or empty.
    """
    if profile.password_file is not None:
        return read_password_file(profile.password_file)
    if profile.shared_password_file is not None and profile.key_file is not None:
        with suppress(Invalid):
            password = read_password_file(profile.shared_password_file)
            load_ecdsa_keystore(profile.key_file, password)
            return password
    return None


def read_password_file(path: Path) -> str:
    """Read a password file, without its line ending. Raises Invalid(BAD_SETTING) if it is unreadable or empty."""
    try:
        with path.open("rb") as file:
            password = decode_secret(file.read(MAX_PASSWORD_BYTES))
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot read the password file", path=path) from error
    except NotUnicodeError as error:
        raise Invalid(Reason.BAD_SETTING, f"cannot read the password file: {error}", path=path) from error
    if not password:  # a new key would be unprotected
        raise Invalid(Reason.BAD_SETTING, "the password file is empty", path=path)
    return password


def load_config(folder: Path) -> Config:
    """Load the profiles in a folder, or an empty configuration if there is no file. Raises Invalid(BAD_SETTING)."""
    path = folder / "config.toml"
    if not path.exists():
        return Config()
    try:
        document = parse_toml(decode_text(read_file(path, max_bytes=MAX_CONFIG_BYTES)))
        profiles = {name: _parse_profile(name, value) for name, value in document.get("profiles", {}).items()}
        config = Config(str(document.get("use", DEFAULT_NAME)), profiles)
        return replace(config, added=find_unknown_entries(document, _to_document(config)))
    except (ValueError, AttributeError, RuntimeError) as error:
        raise Invalid(Reason.BAD_SETTING, "cannot read the profiles", path=path, cause=str(error)[:200]) from error


def save_config(folder: Path, config: Config) -> Path:
    """Write the profiles to `config.toml`, and return its path. Raises Invalid(BAD_SETTING) if that fails."""
    _create_private_folder(folder)
    with reserve_file(folder / "config.toml", is_overwriting=True) as write:
        write(tomli_w.dumps(restore_unknown_entries(_to_document(config), config.added)))
    return folder / "config.toml"


def change_config(folder: Path, change: Callable[[Config], Config]) -> Path:
    """Apply `change` to the profiles under a lock, so that concurrent commands do not lose each other's updates.

    Returns the file's path. Raises Invalid(BAD_SETTING), and whatever `change` raises.
    """
    _create_private_folder(folder)
    with lock_folder(folder):
        return save_config(folder, change(load_config(folder)))


def add_network(folder: Path, name: str, source: Path | NetworkFile) -> Path:
    """Validate a network file, copy it into the configuration folder as `name`, and return the copy's path.

    Raises Invalid(BAD_SETTING) if the name or the file is invalid, or the copy cannot be written. Raises
    Invalid(WRONG_DEPLOYMENT) for a later release's market, because that file would replace one that still works.
    """
    validate_name(name)
    file = source if isinstance(source, NetworkFile) else load_network_file(source)
    for market in file.record.markets:
        file.record.find_release_of(market)
    text = dump_network(file)
    _create_private_folder(folder / "networks")
    with reserve_file(folder / "networks" / f"{name}.json", is_overwriting=True) as write:
        write(text)
    return folder / "networks" / f"{name}.json"


def validate_name(name: str) -> None:
    """Raise Invalid(BAD_SETTING) unless the name of a profile, network or key is safe to use in a file name."""
    if _NAME.fullmatch(name) is None:
        raise Invalid(Reason.BAD_SETTING, f"{name[:80]!r} is not a valid name: use letters, digits, '.', '_' and '-'")


def _to_document(config: Config) -> dict[str, Any]:
    profiles = {
        name: {one: str(value) for one in VARIABLES if (value := getattr(profile, one))}
        for name, profile in config.profiles.items()
    }
    return {"use": config.use, "profiles": profiles}


def _parse_profile(profile: str, value: Mapping[str, object]) -> Profile:
    known = list(VARIABLES)
    for name in set(value).difference(known):
        begun = (one for one in known if one.startswith(name.lower()))  # `key` for `key_file`
        if meant := find_intended_key(name.lower(), known) or next(begun, None):
            raise ValueError(f"profile {profile!r} has the unknown name {name!r}: write {meant!r}")
    texts = {name: value[name] for name in known if name in value}
    if not all(isinstance(text, str) and text for text in texts.values()):
        raise ValueError(f"profile {profile!r} must have non-empty strings for {', '.join(known)}")
    return Profile(**{name: Path(str(text)).expanduser() for name, text in texts.items()})


def _create_private_folder(folder: Path) -> None:
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot create the folder", path=folder, error=error.strerror) from error
