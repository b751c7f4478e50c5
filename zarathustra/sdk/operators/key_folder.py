"""An operator's key folder. The guide, the Compose file and the Helm chart rely on its file names."""

import secrets
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlsPublicKey, OperatorId
from zarathustra.sdk.accounts.profiles import read_password_file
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
    """An operator's three keystores and their shared password. An unreadable file raises Invalid(BAD_SETTING)."""

    path: Path

    @property
    def signing_file(self) -> Path:
        return self.path / "signing.json"

    @property
    def next_signing_file(self) -> Path:
        """The keystore that will replace the signing key after `operator rotate`."""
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
        """The operator's id, which is the address of its signing key."""
        return OperatorId(self._find_address(self.signing_file))

    @property
    def keeper_address(self) -> Address:
        """The address of the keeper's account."""
        return self._find_address(self.keeper_file)

    @property
    def gas_accounts(self) -> list[Address]:
        """The accounts that need ETH for gas: the signing account and, if there is one, the keeper's."""
        return [Address(self.operator_id), *([self.keeper_address] if self.keeper_file.exists() else [])]

    @property
    def voting_key(self) -> BlsPublicKey:
        """The public BLS key."""
        return read_voting_key(self.voting_file, lambda: read_password_file(self.password_file))

    def validate(self) -> None:
        """Raise Invalid unless the password decrypts every keystore."""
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
        """Load the next signing key, generating it on first use, so that an interrupted rotation reuses it."""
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
        """Return a keystore's address. Foundry's keystores omit it, so they are decrypted, which takes a second."""
        return find_address(keystore) or compute_address(
            load_ecdsa_keystore(keystore, read_password_file(self.password_file))
        )


def read_voting_key(keystore: Path, read_password: Callable[[], str]) -> BlsPublicKey:
    """Return a keystore's public BLS key. EIP-2335 makes that field optional; without it, decrypting takes a second."""
    try:
        return read_bls_public_key(keystore)
    except Invalid:  # decrypting also reports any other problem with the file
        backend = load_backend(FAST)
        return backend.public_key(load_bls_keystore(keystore, read_password(), backend))


def create_keys(path: Path) -> KeyFolder:
    """Generate an operator's keys and their password, in a folder that only the current user can read.

    Raises Invalid(FILE_EXISTS) if the folder is not empty, and Invalid(BAD_SETTING) if it cannot be written. Partly
    written keys are removed, so the call can be repeated.
    """
    folder = KeyFolder(path)
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        if any(path.iterdir()):
            raise Invalid(Reason.FILE_EXISTS, "the folder is not empty", path=path)
        _write_key_files(folder)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "write keys", path=path, error=error.strerror) from error
    return folder


def _write_key_files(folder: KeyFolder) -> None:
    """Write all key files or none. A file that another process created meanwhile is left alone."""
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
