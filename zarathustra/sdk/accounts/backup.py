"""Writes an account's secret to a backup file, and saves a restored account as a profile."""

import os
from contextlib import suppress
from dataclasses import replace
from os import PathLike
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.accounts.new_account import write_key
from zarathustra.sdk.accounts.profiles import (
    Config,
    Profile,
    add_network,
    change_config,
    load_config,
    select_profile,
    validate_name,
)
from zarathustra.sdk.network.config import NetworkFile, load_network_file
from zarathustra.signing.account_secret import PREFIX, format_secret, parse_secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import find_address
from zarathustra.system.atomic_files import PRIVATE, create_file
from zarathustra.system.config_folder import find_folder

BACKUP_FILE: Final = "zarathustra-secret.txt"
MAX_BACKUP_BYTES: Final = 8_192
FIRST_PROJECT: Final = ProjectId(1)
BACKUP: Final = """\
# The secret of the Zarathustra account {address}.
# Anybody who has it can enter in your name and take your prizes and funds. It cannot be changed or recovered.
{secret}
"""


def write_backup(path: Path, key: EcdsaSecretKey) -> None:
    """Write a private backup file, unless it exists. Raises Invalid if `path` has any other content."""
    text = BACKUP.format(address=format_address(compute_address(key)), secret=format_secret(key))
    try:
        create_file(path, text.encode(), mode=PRIVATE)
    except FileExistsError:
        with suppress(Invalid):
            if load_secret(path) == key:
                return
        why = "the file exists, and may hold another account's secret: choose another name"
        raise Invalid(Reason.BAD_ARGUMENT, why, path=path) from None
    except OSError as error:
        raise Invalid(Reason.BAD_ARGUMENT, "cannot save the secret", path=path, error=error.strerror) from error


def load_secret(source: str | PathLike[str]) -> EcdsaSecretKey:
    """Return the key in a secret or a backup file. No error quotes `source`, which could be a mistyped secret."""
    if PREFIX in (text := os.fsdecode(source)).lower():
        return parse_secret(text)
    with suppress(OSError, ValueError), open(os.path.expanduser(text), "rb") as file:
        return parse_secret(decode_text(file.read(MAX_BACKUP_BYTES)))
    raise Invalid(Reason.BAD_KEY, f"this is neither a readable backup file nor a secret, which starts with {PREFIX}")


def save_profile(
    name: str | None,
    network: NetworkFile | None,
    account: EcdsaSecretKey | Profile,
    *,
    password_file: Path | None = None,
) -> str:
    """Save a network and an account in a profile, by default the active one. Activate it, and return its name.

    `account` is a key, or a profile whose keystore is shared. Raises Invalid(BAD_SETTING) rather than replace another
    account or another network.
    """
    folder = find_folder()
    chosen = select_profile(load_config(folder), name)
    validate_name(chosen)

    def update(config: Config) -> Config:
        known = config.profiles.get(chosen, Profile())
        if network and known.network and known.network.exists() and not _is_same_network(known.network, network):
            raise _build_conflict(chosen, "network")
        profile = _add_account(chosen, known, account, password_file)
        active = config.profiles.get(config.use, Profile())
        path = add_network(folder, chosen, network) if network else known.network or active.network
        return replace(config, use=chosen, profiles={**config.profiles, chosen: replace(profile, network=path)})

    try:
        change_config(folder, update)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot save the profile", path=folder, error=error.strerror) from error
    return chosen


def _is_same_network(path: Path, network: NetworkFile) -> bool:
    """Compare the first markets, because an upgrade adds later ones."""
    old, new = load_network_file(path).network.deployment, network.network.deployment
    return (old.chain_id, old.get_market(FIRST_PROJECT).address) == (
        new.chain_id,
        new.get_market(FIRST_PROJECT).address,
    )


def _add_account(name: str, known: Profile, account: EcdsaSecretKey | Profile, password_file: Path | None) -> Profile:
    if isinstance(account, Profile):
        if account.key_file is None or account.key_file.absolute() == known.key_file:
            return known
        if known.key_file is not None:
            raise _build_conflict(name, "account")
        return Profile(None, account.key_file.absolute(), account.password_file and account.password_file.absolute())
    address = compute_address(account)
    if known.key_file and known.key_file.exists():
        if find_address(known.key_file) != address:
            raise _build_conflict(name, "account")
        return known
    path = find_folder() / "keys" / f"{name}-{address.hex()}.json"
    return Profile(None, path, write_key(path, account, password_file))


def _build_conflict(name: str, what: str) -> Invalid:
    advice = 'name a new one, as in `zarathustra --profile team account restore` or `save_profile("team")`'
    return Invalid(Reason.BAD_SETTING, f"the profile {name!r} has another {what}: {advice}")
