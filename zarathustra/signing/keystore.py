"""Encrypted keystores in Ethereum's standard formats: EIP-2335 for BLS keys, web3 v3 for ECDSA keys.

A new keystore never overwrites a file, and only its owner can read it. A keystore that other users can read is
rejected, because the secret may have leaked. eth_keyfile does the cryptography. It is slow to import, so it is loaded
on first use.
"""

import json
import os
import unicodedata
from enum import Enum
from pathlib import Path
from typing import Any

from zarathustra.core.config_files import FileSecret, decode_text, parse_json
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlsPublicKey, validate_length
from zarathustra.signing.bls import BlsBackend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.system.atomic_files import PRIVATE, create_file
from zarathustra.system.recursion_limit import preserve_recursion_limit

OTHERS = 0o077
V3, EIP2335 = 3, 4  # the `version` field of the file
MAX_FILE_LENGTH = 64 * 1024  # a keystore is about 600 bytes, but a wrong path may point to a huge file
# Limits, so that a corrupt file cannot demand hours of CPU or all memory. Each is about 30 times the usual value.
MAX_SCRYPT_COST = 2**26  # N × r × p
MAX_PBKDF2_ROUNDS = 2**25
MAX_DERIVED_LENGTH = 64


class KeystoreCost(Enum):
    """The scrypt cost parameter N. Each password guess takes N KiB of memory and about 3N microseconds."""

    STRONG = 2**18  # 256 MiB, 1 s: what geth and the staking tools use
    DEVELOPMENT = 2**10  # 1 MiB, 3 ms: for throwaway keys, so that a devnet starts quickly


def save_bls_keystore(
    path: Path, secret: BlsSecretKey, password: str, *, cost: KeystoreCost = KeystoreCost.STRONG
) -> None:
    """Encrypt a BLS key into a new EIP-2335 file. Raises FileExistsError instead of overwriting a key."""
    write_private(path, _encrypt(secret.reveal(), _normalize_password(password), EIP2335, cost))


def load_bls_keystore(path: Path, password: str, backend: BlsBackend) -> BlsSecretKey:
    """Decrypt a BLS key from an EIP-2335 keystore, and check it against the file's `pubkey` field.

    Blocks for about a second. Raises Invalid(BAD_SETTING) if the file is missing, readable by others or malformed, or
    if the password is wrong. Raises Invalid(BAD_KEY) if the key is invalid or does not match `pubkey`.
    """
    content = _read_keystore_file(path)
    secret = BlsSecretKey(
        _decrypt(path, content, EIP2335, *map(_normalize_password, _list_password_variants(password)))
    )
    _validate_public_field(path, content.get("pubkey"), backend.public_key(secret))
    return secret


def save_ecdsa_keystore(
    path: Path, secret: EcdsaSecretKey, password: str, *, cost: KeystoreCost = KeystoreCost.STRONG
) -> None:
    """Encrypt an ECDSA key into a new web3 v3 file. Raises FileExistsError instead of overwriting a key."""
    write_private(path, _encrypt(secret.reveal(), password.encode(), V3, cost))


def load_ecdsa_keystore(path: Path, password: str) -> EcdsaSecretKey:
    """Decrypt an ECDSA key from a web3 v3 keystore, and check it against the file's `address` field.

    Raises Invalid(BAD_SETTING) if the file is missing, readable by others or malformed, or if the password is wrong.
    Raises Invalid(BAD_KEY) if the key is invalid or does not match `address`.
    """
    content = _read_keystore_file(path)
    # Accents have several encodings. geth uses the password as typed, and ethers normalizes it, so try both.
    spellings = dict.fromkeys(
        spelling for one in _list_password_variants(password) for spelling in (one, unicodedata.normalize("NFKC", one))
    )
    secret = EcdsaSecretKey(_decrypt(path, content, V3, *(spelling.encode() for spelling in spellings)))
    _validate_public_field(path, content.get("address"), compute_address(secret))
    return secret


def read_bls_public_key(path: Path) -> BlsPublicKey:
    """Read the `pubkey` field of an EIP-2335 keystore without decrypting it. Raises Invalid(BAD_SETTING)."""
    return BlsPublicKey(_read_hex_field(path, "pubkey", length=48))


def read_address(path: Path) -> Address:
    """Read the `address` field of a web3 v3 keystore without decrypting it.

    The address is not verified; `load_ecdsa_keystore` does that. Raises Invalid(BAD_SETTING) if the file is invalid or
    has no address.
    """
    return Address(_read_hex_field(path, "address", length=20))


def find_address(path: Path) -> Address | None:
    """Read the `address` field of a web3 v3 keystore, or return None if it has none, like Foundry's keystores."""
    named = _find_hex_field(path, "address", length=20)
    return None if named is None else Address(named)


def _read_hex_field(path: Path, field: str, *, length: int) -> bytes:
    named = _find_hex_field(path, field, length=length)
    if named is None:
        raise Invalid(Reason.BAD_SETTING, f"keystore has no {field} field", path=path)
    return named


def _find_hex_field(path: Path, field: str, *, length: int) -> bytes | None:
    text = str(_read_keystore_file(path).get(field) or "").removeprefix("0x")
    if not text:
        return None
    try:
        named = bytes.fromhex(text)
        validate_length(field, named, length)
    except (ValueError, Invalid) as error:
        raise Invalid(Reason.BAD_SETTING, f"keystore has a malformed {field} field", path=path) from error
    return named


def _encrypt(secret: bytes, password: bytes, version: int, cost: KeystoreCost) -> str:
    with preserve_recursion_limit():
        from eth_keyfile.keyfile import create_keyfile_json

        from zarathustra.system.eth_keys_backend import use_constant_time_backend

    with use_constant_time_backend():  # eth_keyfile derives the address from the secret
        content = create_keyfile_json(secret, password, version=version, kdf="scrypt", iterations=cost.value)
    return json.dumps(content, indent=1)


def _decrypt(path: Path, content: dict[str, Any], version: int, *passwords: bytes) -> bytes:
    """Decrypt the key with the first of `passwords` that matches the checksum."""
    if str(content.get("version")) != str(version):  # some tools write it as a string
        raise Invalid(Reason.BAD_SETTING, "keystore has the wrong version", path=path, expected=version)
    try:
        crypto = content["crypto"]
        _validate_kdf_cost(crypto["kdfparams"] if version == V3 else crypto["kdf"]["params"])
        if version == EIP2335:  # eth_keyfile compares this checksum as a string
            crypto["checksum"]["message"] = crypto["checksum"]["message"].lower().removeprefix("0x")
        for password in passwords:
            if (secret := _try_password({"version": version, "crypto": crypto}, password)) is not None:
                return secret
    except (AssertionError, AttributeError, KeyError, OverflowError, TypeError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "keystore is malformed", path=path) from error
    raise Invalid(Reason.BAD_SETTING, "cannot decrypt the keystore: is the password right?", path=path)


def _try_password(keystore: dict[str, Any], password: bytes) -> bytes | None:
    """Return the decrypted key, or None if the password is wrong."""
    with preserve_recursion_limit():
        from eth_keyfile.keyfile import decode_keyfile_json

    try:
        return decode_keyfile_json(keystore, password)
    except ValueError as error:
        if "mismatch" in str(error):  # a malformed file raises the same class
            return None
        raise


def _validate_kdf_cost(kdf_params: dict[str, Any]) -> None:
    """Raise ValueError if the key derivation would take too much time or memory, or has invalid parameters."""
    numbers = {name: kdf_params[name] for name in ("dklen", "n", "r", "p", "c") if name in kdf_params}
    if not all(type(number) is int and number > 0 for number in numbers.values()):
        raise ValueError("the key derivation's parameters must be positive integers")
    scrypt_cost = numbers.get("n", 1) * numbers.get("r", 1) * numbers.get("p", 1)
    if (
        numbers["dklen"] > MAX_DERIVED_LENGTH
        or scrypt_cost > MAX_SCRYPT_COST
        or numbers.get("c", 1) > MAX_PBKDF2_ROUNDS
    ):
        raise ValueError("the key derivation is too expensive")


def _validate_public_field(path: Path, named: object, derived: bytes) -> None:
    """Check a keystore's public key or address against the decrypted key, since the checksum does not cover it."""
    text = str(named or "").lower().removeprefix("0x")
    if text and text != derived.hex():
        raise Invalid(Reason.BAD_KEY, "keystore's address or pubkey does not match its secret key", path=path)


def _list_password_variants(password: str) -> list[str]:
    """Return the spellings of a password to try.

    A password from a file is also tried without surrounding whitespace, because release 0.2.0 stripped it.
    """
    return (
        [password, password.strip()]
        if isinstance(password, FileSecret) and password != password.strip()
        else [password]
    )


def _normalize_password(password: str) -> bytes:
    """Normalise a password as EIP-2335 says: NFKD, without control characters, UTF-8."""
    text = unicodedata.normalize("NFKD", password)
    return "".join(char for char in text if unicodedata.category(char) != "Cc").encode()


def write_private(path: Path, text: str) -> None:
    """Write a secret to a new file that only the current user can read. Raises FileExistsError if it exists.

    If the write fails, it raises OSError and leaves no partial file, which would block the next attempt.
    """
    create_file(path, text.encode(), mode=PRIVATE)  # synced: the key may soon be registered on chain


def _read_keystore_file(path: Path) -> dict[str, Any]:
    try:
        with path.open("rb") as file:
            # Check the open file, so that it cannot be swapped between the check and the read.
            mode = os.fstat(file.fileno()).st_mode
            text = file.read(MAX_FILE_LENGTH)
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot read the keystore", path=path, cause=error.strerror) from error
    if os.name == "posix" and mode & OTHERS:  # mode bits are only meaningful on POSIX
        raise Invalid(Reason.BAD_SETTING, "others can read the keystore: run chmod 600 on it", path=path)
    return _parse_object(path, text)


def _parse_object(path: Path, text: bytes) -> dict[str, Any]:
    try:
        content = parse_json(decode_text(text))
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, f"keystore is not JSON: {error}", path=path) from error
    if not isinstance(content, dict):
        raise Invalid(Reason.BAD_SETTING, "keystore is not a JSON object", path=path)
    return _lowercase_keys(content)  # tools capitalize field names differently


def _lowercase_keys(content: dict[str, Any]) -> dict[str, Any]:
    return {
        name.lower(): _lowercase_keys(value) if isinstance(value, dict) else value for name, value in content.items()
    }
