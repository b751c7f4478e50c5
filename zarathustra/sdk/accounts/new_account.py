"""Creates an account without asking anything, for an entrant who has no key yet."""

import secrets
from dataclasses import replace
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.accounts.profiles import (
    Config,
    Profile,
    change_config,
    load_profile,
    read_password_file,
    select_profile,
    validate_name,
)
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.system.atomic_files import PRIVATE, create_file
from zarathustra.system.config_folder import find_folder


def create_account(name: str | None = None, *, password_file: Path | None = None) -> Profile:
    """Generate a key for a profile that has none, by default the active one, and return the profile.

    Without a password file, a random password is saved beside the key. Concurrent calls get the same key, and an
    existing key is never replaced. Raises Invalid(BAD_SETTING).
    """
    folder, password_file = find_folder(), password_file or load_profile(name).password_file

    def add_key(config: Config) -> Config:
        chosen = select_profile(config, name)
        validate_name(chosen)
        profile = config.profiles.get(chosen, Profile())
        if profile.key_file is None:
            key_file = folder / "keys" / f"{chosen}.json"
            kept = write_key(key_file, EcdsaSecretKey.generate(), password_file)
            profile = replace(profile, key_file=key_file, password_file=kept)
        return replace(config, profiles={**config.profiles, chosen: profile})

    try:
        change_config(folder, add_key)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot save a new key", path=folder, error=error.strerror) from error
    return load_profile(name)


def write_key(path: Path, key: EcdsaSecretKey, password_file: Path | None) -> Path | None:
    """Write a keystore unless it exists, and return its password file. That is None if the user must be prompted."""
    generated = path.with_suffix(".password")
    if not path.exists():
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if password_file is None and not generated.exists():
            create_file(generated, secrets.token_hex(32).encode(), mode=PRIVATE)
        cost = KeystoreCost.STRONG if password_file else KeystoreCost.DEVELOPMENT  # 256 random bits need no stretching
        save_ecdsa_keystore(path, key, read_password_file(password_file or generated), cost=cost)
    if password_file is not None:
        return password_file.absolute()
    return generated if generated.exists() else None
