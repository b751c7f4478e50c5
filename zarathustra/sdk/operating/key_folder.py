"""The folder of an operator's keys. The guide, compose and the chart expect its files by these names."""

import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlsPublicKey, OperatorId
from zarathustra.sdk.profiles import read_password_file
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.keystore import (
    find_address,
    load_bls_keystore,
    load_ecdsa_keystore,
    read_bls_public_key,
    save_bls_keystore,
    save_ecdsa_keystore,
    write_private,
)

PASSWORD_BYTES: Final = 32


@dataclass(frozen=True)
class KeyFolder:
    """The files of one operator: three keystores with one password. Reading them raises Invalid(BAD_SETTING)."""

    path: Path

    @property
    def signing_file(self) -> Path:
        return self.path / "signing.json"

    @property
    def next_signing_file(self) -> Path:
        """The key that replaces the signing key from the next sealed set on."""
        return self.path / "signing-next.json"

    @property
    def voting_file(self) -> Path:
        return self.path / "voting.json"

    @property
    def keeper_file(self) -> Path:
        return self.path / "keeper.json"

    @property
    def password_file(self) -> Path:
        return self.path / "password"

    @property
    def operator_id(self) -> OperatorId:
        """The signing address."""
        return OperatorId(self._find_address(self.signing_file))

    @property
    def keeper_address(self) -> Address:
        """The keeper's address."""
        return self._find_address(self.keeper_file)

    @property
    def gas_accounts(self) -> list[Address]:
        """The accounts that pay gas: the signing key's posts certificates, the keeper's moves projects on."""
        return [Address(self.operator_id), *([self.keeper_address] if self.keeper_file.exists() else [])]

    @property
    def voting_key(self) -> BlsPublicKey:
        """The public voting key. EIP-2335 lets a keystore name none: then it takes a second, too."""
        try:
            return read_bls_public_key(self.voting_file)
        except Invalid:  # whatever else is wrong with the file is found here
            return load_backend(FAST).public_key(self.load_voting_key())

    def validate(self) -> None:
        """Raise Invalid unless the password opens every key."""
        self.load_signing_key()
        self.load_voting_key()
        if self.keeper_file.exists():
            self.load_keeper_key()

    def load_signing_key(self) -> EcdsaSecretKey:
        return load_ecdsa_keystore(self.signing_file, read_password_file(self.password_file))

    def load_voting_key(self) -> BlsSecretKey:
        return load_bls_keystore(self.voting_file, read_password_file(self.password_file), load_backend(FAST))

    def load_keeper_key(self) -> EcdsaSecretKey:
        return load_ecdsa_keystore(self.keeper_file, read_password_file(self.password_file))

    def load_next_signing_key(self) -> EcdsaSecretKey:
        """Return the next signing key. It is drawn once: an interrupted rotation goes on with the same key."""
        password = read_password_file(self.password_file)
        if self.next_signing_file.exists():
            return load_ecdsa_keystore(self.next_signing_file, password)
        key = EcdsaSecretKey.generate()
        try:
            save_ecdsa_keystore(self.next_signing_file, key, password)
        except OSError as error:
            raise Invalid(Reason.BAD_SETTING, "write the key", path=self.path, error=error.strerror) from error
        return key

    def _find_address(self, keystore: Path) -> Address:
        """Return the address that a keystore names, or that of its key: Foundry's name none. That takes a second."""
        return find_address(keystore) or compute_address(
            load_ecdsa_keystore(keystore, read_password_file(self.password_file))
        )


def create_keys(path: Path) -> KeyFolder:
    """Draw an operator's keys and their password, and keep them in a folder that only this user may read.

    Raises Invalid: FILE_EXISTS when the folder has anything in it, BAD_SETTING when it cannot be written. What was
    written until then is removed, so that the same call works once there is room.
    """
    folder = KeyFolder(path)
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        if any(path.iterdir()):
            raise Invalid(Reason.FILE_EXISTS, "the folder is not empty", path=path)
        _fill(folder)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "write keys", path=path, error=error.strerror) from error
    return folder


def _fill(folder: KeyFolder) -> None:
    """Write all files or none. A file that another process wrote meanwhile stays."""
    password = secrets.token_urlsafe(PASSWORD_BYTES)
    written: list[Path] = []
    try:
        write_private(folder.password_file, password)
        written.append(folder.password_file)
        for file in (folder.signing_file, folder.keeper_file):
            save_ecdsa_keystore(file, EcdsaSecretKey.generate(), password)
            written.append(file)
        save_bls_keystore(folder.voting_file, BlsSecretKey.generate(), password)
    except BaseException:
        for file in written:
            file.unlink()
        raise
