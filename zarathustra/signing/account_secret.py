"""The account secret: an account's private key as one line of text, and the salts of its commitments.

The portal's script implements the same formats, so an account moves freely between a browser and this package.
"""

import hmac
import re
from hashlib import sha256
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, ProjectId
from zarathustra.signing.keys import EcdsaSecretKey

PREFIX: Final = "zsecret1_"
SALT_DOMAIN: Final = b"zarathustra entry salt/1"
_SECRET: Final = re.compile(PREFIX + "([0-9a-z]*)")
_DIGITS: Final = re.compile("[0-9a-f]{72}")
_LEAKED: Final = re.compile(PREFIX + "[0-9a-f]{32}", re.IGNORECASE)
_JOIN_LINK: Final = re.compile("#join-[0-9]+-[a-z2-7]{52}", re.IGNORECASE)


def format_secret(key: EcdsaSecretKey) -> str:
    """Return a key with a prefix and a checksum, so that a typing error cannot open another, empty account."""
    return PREFIX + (key.reveal() + _compute_checksum(key.reveal())).hex()


def parse_secret(text: str) -> EcdsaSecretKey:
    """Return the key in a secret or in a backup file's text. The Invalid(BAD_KEY) never quotes the text."""
    found = set(_SECRET.findall(text.lower()))
    if not found:
        raise Invalid(Reason.BAD_KEY, f"this is not an account secret, which starts with {PREFIX}")
    if len(found) > 1:
        raise Invalid(Reason.BAD_KEY, "the text holds more than one account secret")
    digits = found.pop()
    value = bytes.fromhex(digits) if _DIGITS.fullmatch(digits) else b""
    if value[32:] != _compute_checksum(value[:32]):
        raise Invalid(Reason.BAD_KEY, "the account secret is incomplete or mistyped: copy it again")
    return EcdsaSecretKey(value[:32])


def require_no_secret(text: str, kind: str) -> None:
    """Raise Invalid(BAD_ARGUMENT) if a text that is about to be published has a secret, as a pasted notebook may."""
    if _LEAKED.search(text):
        why = f"the {kind} is public, but contains an account secret: remove the word that starts with {PREFIX}"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    if _JOIN_LINK.search(text):
        raise Invalid(Reason.BAD_ARGUMENT, f"the {kind} is public, but contains a join link: remove it")


def derive_salt(key: EcdsaSecretKey, chain_id: int, market: Address, project_id: ProjectId, cid: Cid) -> bytes:
    """Return the salt of a commitment. The key and the model are then enough to open it."""
    message = SALT_DOMAIN + chain_id.to_bytes(32, "big") + market + project_id.to_bytes(32, "big") + cid.encode()
    return hmac.digest(key.reveal(), message, "sha256")


def _compute_checksum(key: bytes) -> bytes:
    return sha256(key).digest()[:4]
