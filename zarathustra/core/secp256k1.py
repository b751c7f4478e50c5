"""Operations on the curve secp256k1, with libsecp256k1, which signs in constant time.

A public key is x ‖ y, and a signature is r ‖ s ‖ v with a v of 0 or 1.
"""

from btclib_secp256k1 import keys, recovery


def sign(secret: bytes, digest: bytes) -> bytes:
    signature, recovery_id = recovery.sign(digest, secret)
    return signature + bytes([recovery_id])


def recover_public_key(digest: bytes, signature: bytes) -> bytes:
    """Raises ValueError if the signature belongs to no key."""
    return recovery.recover(digest, signature[:64], signature[64], compressed=False)[1:]


def compute_public_key(secret: bytes) -> bytes:
    return keys.pubkey_from_prvkey(secret, compressed=False)[1:]
