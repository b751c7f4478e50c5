"""Generates development keys for one run. Their keystores use weak encryption, because they protect nothing."""

import hashlib
import secrets
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.types import Address, OperatorId
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.keystore import (
    KeystoreCost,
    load_bls_keystore,
    load_ecdsa_keystore,
    save_bls_keystore,
    save_ecdsa_keystore,
)

PASSWORD_FILE = "development-password"  # noqa: S105  # a file name
SIGNING_FILE = "development-signing.json"
KEEPER_FILE = "development-keeper.json"
VOTING_FILE = "development-voting.json"
ADMINISTRATOR_FILE = "development-administrator.json"


@dataclass(frozen=True)
class OperatorKeys:
    """An operator's owner (stake), signing, keeper and BLS voting keys, with the files that its services read."""

    number: int
    directory: Path
    owner: EcdsaSecretKey
    signing: EcdsaSecretKey
    keeper: EcdsaSecretKey
    voting: BlsSecretKey

    @property
    def operator_id(self) -> OperatorId:
        return OperatorId(compute_address(self.signing))

    @property
    def owner_address(self) -> Address:
        return compute_address(self.owner)

    @property
    def keeper_address(self) -> Address:
        return compute_address(self.keeper)

    @property
    def password_file(self) -> Path:
        return self.directory / PASSWORD_FILE

    @property
    def signing_file(self) -> Path:
        return self.directory / SIGNING_FILE

    @property
    def keeper_file(self) -> Path:
        return self.directory / KEEPER_FILE

    @property
    def voting_file(self) -> Path:
        return self.directory / VOTING_FILE


@dataclass(frozen=True)
class AdministratorKey:
    """The administrator's key and its files. It proposes timelock operations, pauses, and resolves disputes."""

    directory: Path
    key: EcdsaSecretKey

    @property
    def address(self) -> Address:
        return compute_address(self.key)

    @property
    def password_file(self) -> Path:
        return self.directory / PASSWORD_FILE

    @property
    def key_file(self) -> Path:
        return self.directory / ADMINISTRATOR_FILE


@dataclass(frozen=True)
class RelayerFiles:
    """The files of the relayer's key, which pays entrants' gas and bonds."""

    directory: Path

    @property
    def password_file(self) -> Path:
        return self.directory / PASSWORD_FILE

    @property
    def key_file(self) -> Path:
        return self.directory / "development-key.json"


def create_relayer_key(directory: Path) -> Address:
    """Store the relayer's key, unless the folder has it, and return its address."""
    files, key = RelayerFiles(directory), derive_key("relayer")
    if files.key_file.exists():
        return compute_address(key)
    shutil.rmtree(directory, ignore_errors=True)  # left by an interrupted run
    password = _create_password(directory, files.password_file)
    save_ecdsa_keystore(files.key_file, key, password, cost=KeystoreCost.DEVELOPMENT)
    return compute_address(key)


def create_administrator_key(directory: Path) -> AdministratorKey:
    """Generate and store the administrator's key."""
    administrator = AdministratorKey(directory, EcdsaSecretKey.generate())
    password = _create_password(administrator.directory, administrator.password_file)
    save_ecdsa_keystore(administrator.key_file, administrator.key, password, cost=KeystoreCost.DEVELOPMENT)
    return administrator


def create_operator_keys(number: int, directory: Path) -> OperatorKeys:
    """Generate and store the keys of one operator. The owner's key stays in memory: no service needs it."""
    keys = OperatorKeys(
        number=number,
        directory=directory,
        owner=EcdsaSecretKey.generate(),
        signing=EcdsaSecretKey.generate(),
        keeper=EcdsaSecretKey.generate(),
        voting=BlsSecretKey.generate(),
    )
    password = _create_password(keys.directory, keys.password_file)
    save_ecdsa_keystore(keys.signing_file, keys.signing, password, cost=KeystoreCost.DEVELOPMENT)
    save_ecdsa_keystore(keys.keeper_file, keys.keeper, password, cost=KeystoreCost.DEVELOPMENT)
    save_bls_keystore(keys.voting_file, keys.voting, password, cost=KeystoreCost.DEVELOPMENT)
    return keys


def load_administrator_key(directory: Path) -> AdministratorKey:
    """Load the key that `create_administrator_key` stored."""
    password = (directory / PASSWORD_FILE).read_text()
    return AdministratorKey(directory, load_ecdsa_keystore(directory / ADMINISTRATOR_FILE, password))


def load_operator_keys(number: int, directory: Path, owner: EcdsaSecretKey) -> OperatorKeys:
    """Load the keys that `create_operator_keys` stored."""
    password = (directory / PASSWORD_FILE).read_text()
    signing, keeper = (load_ecdsa_keystore(directory / name, password) for name in (SIGNING_FILE, KEEPER_FILE))
    voting = load_bls_keystore(directory / VOTING_FILE, password, load_backend(FAST))
    return OperatorKeys(number, directory, owner, signing, keeper, voting)


def load_signing_key(directory: Path) -> EcdsaSecretKey:
    """Load the signing key that `create_operator_keys` stored."""
    return load_ecdsa_keystore(directory / SIGNING_FILE, (directory / PASSWORD_FILE).read_text())


def derive_key(role: str) -> EcdsaSecretKey:
    """Return the private key of one of a test network's fixed accounts (`role`).

    It is public, like anvil's own keys: never use it on another chain.
    """
    return EcdsaSecretKey(hashlib.sha256(f"Zarathustra test network: {role}".encode()).digest())


def format_operators(operators: Iterable[OperatorId]) -> str:
    """Format operators' signing addresses for a gateway's OPERATORS setting."""
    return ",".join(format_address(Address(operator)) for operator in operators)


def _create_password(directory: Path, path: Path) -> str:
    """Create the directory, write a random password to a file that only this user can read, and return it."""
    directory.mkdir(parents=True, mode=0o700)
    password = secrets.token_hex(16)
    path.touch(mode=0o600)
    path.write_text(password)
    return password
