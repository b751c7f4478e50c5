"""The file `sealed/1`: an encrypted model that only operators can read until its key is published.

`docs/spec/formats.md` has the layout. Each operator's copy of the model's key is computed from that key, without
randomness. So one operator can check all copies, and all operators reach the same verdict on a damaged file.
"""

import hmac
import struct
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from hashlib import sha256
from typing import Final

from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_ABYTES as TAG_BYTES
from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_decrypt as decrypt
from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_encrypt as encrypt
from nacl.exceptions import CryptoError
from nacl.public import PrivateKey

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import KEY_BYTES, Recipients, Seal, Seller
from zarathustra.core.types import (
    MAX_OPERATORS,
    Address,
    BlockNumber,
    Bps,
    ProjectId,
    SetVersion,
    validate_length,
    validate_range,
)
from zarathustra.formats.release_key import OVERHEAD_BYTES as COPY_BYTES
from zarathustra.formats.release_key import KeyPair, decrypt_entry, encrypt_entry

MAGIC: Final = b"sealed/1"  # read as the length of a safetensors header, it is far too large for any plain model
MAX_OVERHEAD_BYTES: Final = 16 * 1024  # the header for MAX_OPERATORS, and the body's tag
NONCE: Final = bytes(24)  # safe only because a key encrypts one model and nothing else

_LABEL: Final = struct.Struct(">8s20sQ20s32s")  # magic, market, project, contributor, hash of the key
_SET: Final = struct.Struct(">QB")  # the operator set, and the number of recipients
_FIRST_RECIPIENT: Final = _LABEL.size + _SET.size
_RECIPIENT_BYTES: Final = KEY_BYTES + COPY_BYTES


@dataclass(frozen=True)
class Header:
    """The public part of a sealed file. It proves nothing until `open_model` has accepted the file."""

    seller: Seller
    key_hash: bytes
    recipients: Recipients

    @property
    def size(self) -> int:
        return _FIRST_RECIPIENT + len(self.recipients.keys) * _RECIPIENT_BYTES


def derive_operator_key(signing_key: bytes) -> KeyPair:
    """Derive the X25519 key pair with which an operator reads sealed models from its ECDSA private key."""
    key = PrivateKey(hmac.digest(signing_key, b"zarathustra operator key/1", sha256))
    return KeyPair(bytes(key.public_key), bytes(key))


def derive_model_key(secret: bytes, chain_id: int, seller: Seller, model: bytes) -> bytes:
    """Derive a model's key from its contributor's private key, so that another machine can resume a submission."""
    parts = (chain_id.to_bytes(32), seller.market, seller.project_id.to_bytes(32), seller.contributor)
    return hmac.digest(secret, b"".join((b"zarathustra model key/1", *parts, sha256(model).digest())), sha256)


def hash_key(key: bytes) -> bytes:
    """Return the hash that an offer states, and that the market requires of a published key."""
    return sha256(key).digest()


def seal_model(model: bytes, key: bytes, seller: Seller, recipients: Recipients) -> bytes:
    """Encrypt a model. The same arguments give the same file. Never use `key` for another model or seller."""
    header = _build_header(key, seller, recipients)
    return header + encrypt(model, header[: _LABEL.size], NONCE, key)


def is_sealed(file: bytes) -> bool:
    return file.startswith(MAGIC)


def read_header(file: bytes) -> Header:
    """Parse a sealed file's header, for which its first `MAX_OVERHEAD_BYTES` suffice. Raises Invalid(BAD_SEAL)."""
    if not is_sealed(file) or len(file) < _FIRST_RECIPIENT:
        raise _build_damage_error()
    _, market, project_id, contributor, key_hash = _LABEL.unpack_from(file)
    set_id, count = _SET.unpack_from(file, _LABEL.size)
    end = _FIRST_RECIPIENT + count * _RECIPIENT_BYTES
    if not 1 <= count <= MAX_OPERATORS or len(file) < end + TAG_BYTES:
        raise _build_damage_error()
    keys = tuple(file[start : start + KEY_BYTES] for start in range(_FIRST_RECIPIENT, end, _RECIPIENT_BYTES))
    seller = Seller(Address(market), ProjectId(project_id), Address(contributor))
    return Header(seller, key_hash, Recipients(SetVersion(set_id), keys))


async def validate_header(
    file: bytes, seal: Seal, quorum_bps: Bps, were_recipients: Callable[[Recipients, BlockNumber, Bps], Awaitable[bool]]
) -> None:
    """Raise Invalid(BAD_SEAL) unless a challenger's header agrees with the chain. The start of its file suffices."""
    header = read_header(file)
    if (header.seller, header.key_hash) != (seal.seller, seal.offer.key_hash):
        raise Invalid(Reason.BAD_SEAL, "the model is sealed for another submission")
    if not await were_recipients(header.recipients, seal.offer.offered_at, quorum_bps):
        raise Invalid(Reason.BAD_SEAL, "the model is sealed for other operators")


def find_model_key(file: bytes, own: KeyPair) -> bytes | None:
    """Return an operator's copy of the model's key, or None if it is no recipient. Raises Invalid(BAD_SEAL)."""
    header = read_header(file)
    if own.public not in header.recipients.keys:
        return None
    start = _FIRST_RECIPIENT + header.recipients.keys.index(own.public) * _RECIPIENT_BYTES + KEY_BYTES
    try:
        _, key = decrypt_entry(own.private, file[start : start + COPY_BYTES])
    except Invalid as error:
        raise _build_damage_error() from error
    if hash_key(key) != header.key_hash:
        raise _build_damage_error()
    return key


def open_model(file: bytes, key: bytes) -> bytes:
    """Return the plain model, after checking the key's hash, every copy and the body. Raises Invalid(BAD_SEAL).

    A challenger must also pass `validate_header`.
    """
    header = read_header(file)
    try:
        if file.startswith(_build_header(key, header.seller, header.recipients)):
            return decrypt(file[header.size :], file[: _LABEL.size], NONCE, key)
    except (CryptoError, Invalid) as error:
        raise _build_damage_error() from error
    raise _build_damage_error()


class StreamOpener:
    """Decrypts a winner's file piece by piece, so that a server needs no memory for the whole model.

    `head` is at least the file's first `MAX_OVERHEAD_BYTES`, or all of it. Unlike `open_model`, this checks no copies.
    """

    def __init__(self, head: bytes, key: bytes, file_size: int) -> None:
        from Crypto.Cipher import ChaCha20_Poly1305  # PyNaCl decrypts only whole messages

        self._start, self._end = read_header(head).size, file_size - TAG_BYTES
        self._position, self._tag = 0, b""
        self._cipher = ChaCha20_Poly1305.new(key=key, nonce=NONCE)
        self._cipher.update(head[: _LABEL.size])
        self.model_size = self._end - self._start

    def decrypt(self, piece: bytes) -> bytes:
        """Return the model's bytes in the file's next piece. They are unauthenticated until `verify` has returned."""
        start, end = (max(0, bound - self._position) for bound in (self._start, self._end))
        self._position += len(piece)
        self._tag += piece[end:]
        return self._cipher.decrypt(piece[start:end])

    def verify(self) -> None:
        """Raise Invalid(BAD_SEAL) unless the pieces were the whole file, and the key was its own."""
        try:
            self._cipher.verify(self._tag)
        except ValueError as error:
            raise _build_damage_error() from error


def _build_header(key: bytes, seller: Seller, recipients: Recipients) -> bytes:
    validate_length("a model's key", key, KEY_BYTES)
    validate_range("the number of recipients", len(recipients.keys), 1, MAX_OPERATORS)
    label = _LABEL.pack(MAGIC, seller.market, seller.project_id, seller.contributor, hash_key(key))
    copies = (public + encrypt_entry(public, model=b"", salt=key) for public in recipients.keys)
    return b"".join((label, _SET.pack(recipients.set_id, len(recipients.keys)), *copies))


def _build_damage_error() -> Invalid:
    """Build the one error for any damage. Operators notice it at different steps, but must report the same."""
    return Invalid(Reason.BAD_SEAL, "the sealed model is damaged, or has another key")
