"""Operations on the curve secp256k1: with libsecp256k1, or with eth-keys on Pythons for which coincurve has no wheel.

Both give the same bytes. A public key is x ‖ y, and a signature is r ‖ s ‖ v with a v of 0 or 1.
"""

from importlib.util import find_spec

if find_spec("coincurve"):  # `bytes` tells mypy the type where coincurve is not installed
    from coincurve import PrivateKey, PublicKey

    def sign(secret: bytes, digest: bytes) -> bytes:
        return bytes(PrivateKey(secret).sign_recoverable(digest, hasher=None))

    def recover_public_key(digest: bytes, signature: bytes) -> bytes:
        """Raises ValueError if the signature belongs to no key."""
        return bytes(PublicKey.from_signature_and_message(signature, digest, hasher=None).format(compressed=False)[1:])

    def compute_public_key(secret: bytes) -> bytes:
        return bytes(PrivateKey(secret).public_key.format(compressed=False)[1:])

else:  # eth-keys is imported on first use, because it would slow down the start of every command

    def sign(secret: bytes, digest: bytes) -> bytes:
        from eth_keys import datatypes

        return datatypes.PrivateKey(secret).sign_msg_hash(digest).to_bytes()

    def recover_public_key(digest: bytes, signature: bytes) -> bytes:
        from eth_keys import datatypes
        from eth_keys.exceptions import BadSignature

        try:
            key = datatypes.Signature(signature).recover_public_key_from_msg_hash(digest).to_bytes()
        except BadSignature as error:
            raise ValueError("the signature belongs to no key") from error
        if not any(key):
            raise ValueError("the key is the point at infinity")
        return key

    def compute_public_key(secret: bytes) -> bytes:
        from eth_keys import datatypes

        return datatypes.PrivateKey(secret).public_key.to_bytes()
