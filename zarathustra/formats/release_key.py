"""A competition's release key: an X25519 key pair that keeps entries encrypted until the test set is released.

The public key is in the published metadata. The private key is in the `__metadata__` of the sealed test set, where it
also salts the seal. An encrypted entry is a libsodium sealed box of the commitment's salt, followed by the model file.
"""

import re
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Final

from nacl.bindings import crypto_box, crypto_box_NONCEBYTES, crypto_box_SEALBYTES
from nacl.exceptions import CryptoError
from nacl.public import PrivateKey, PublicKey, SealedBox

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import validate_length

FIELD: Final = "release_key"
SALT_BYTES: Final = 32
OVERHEAD_BYTES: Final[int] = crypto_box_SEALBYTES + SALT_BYTES  # an encrypted entry is this much larger than its model


@dataclass(frozen=True)
class KeyPair:
    """A release key. Both halves have 32 bytes."""

    public: bytes
    private: bytes = field(repr=False)


def generate_key_pair() -> KeyPair:
    """Generate a new release key from the operating system's randomness."""
    key = PrivateKey.generate()
    return KeyPair(bytes(key.public_key), bytes(key))


def embed_private_key(test_set: bytes, private_key: bytes) -> bytes:
    """Return the test set with the private key in its header. Raises Invalid(BAD_HEADER)."""
    from zarathustra.formats.tensor_file import add_metadata  # imports NumPy, which most commands do without

    return add_metadata(test_set, {FIELD: private_key.hex()})


def find_private_key(test_set: bytes, public_key: bytes) -> bytes | None:
    """Return the test set's private key, or None if the file is malformed or has no key that matches `public_key`."""
    key = find_key_pair(test_set)
    return key.private if key and key.public == public_key else None


def find_key_pair(test_set: bytes) -> KeyPair | None:
    """Return the key pair whose private half a test set holds, or None if it holds none."""
    from zarathustra.formats.tensor_file import read_metadata

    try:
        text = read_metadata(test_set).get(FIELD, "")
    except Invalid:
        return None
    if not re.fullmatch("[0-9a-f]{64}", text):
        return None
    key = PrivateKey(bytes.fromhex(text))
    return KeyPair(bytes(key.public_key), bytes(key))


def encrypt_entry(public_key: bytes, model: bytes, salt: bytes) -> bytes:
    """Encrypt a model and its commitment's salt. Raises Invalid(BAD_KEY) if the public key is unusable.

    The result is always the same, so that an interrupted upload can resume in a later run. For that, the sealed box's
    ephemeral key is derived from the secret salt, the model and the public key.
    """
    validate_length("salt", salt, SALT_BYTES)
    try:
        recipient = PublicKey(public_key)
        ephemeral = PrivateKey(
            blake2b(model, key=salt + public_key, digest_size=32, person=b"entry-ephemeral").digest()
        )
        sender = bytes(ephemeral.public_key)
        nonce = blake2b(sender + public_key, digest_size=crypto_box_NONCEBYTES).digest()
        return sender + crypto_box(salt + model, nonce, bytes(recipient), bytes(ephemeral))
    except CryptoError as error:
        raise Invalid(Reason.BAD_KEY, "the competition's release key is not a valid public key") from error


def decrypt_entry(private_key: bytes, ciphertext: bytes) -> tuple[bytes, bytes]:
    """Return an entry's model and salt. Raises Invalid(BAD_DATA) if it is damaged or was encrypted to another key.

    Anybody can encrypt, so the caller must check both against the entry's commitment.
    """
    if len(ciphertext) < OVERHEAD_BYTES:
        raise Invalid(Reason.BAD_DATA, "the encrypted entry is truncated")
    try:
        plaintext = SealedBox(PrivateKey(private_key)).decrypt(ciphertext)
    except CryptoError as error:
        raise Invalid(Reason.BAD_DATA, "the entry cannot be decrypted with the release key") from error
    return plaintext[SALT_BYTES:], plaintext[:SALT_BYTES]
