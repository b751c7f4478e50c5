"""libsecp256k1 for eth-keys, whose own arithmetic takes a time that depends on the secret."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from eth_keys.backends.native.main import NativeECCBackend
from eth_keys.datatypes import PrivateKey, PublicKey, Signature

from zarathustra.core import secp256k1

BACKEND_VARIABLE: Final = "ECC_BACKEND_CLASS"  # eth-keys reads it for every key that was given no backend


class ConstantTimeBackend(NativeECCBackend):
    """Signs and derives public keys in constant time. It inherits the rest, which other threads may need."""

    def ecdsa_sign(self, msg_hash: bytes, private_key: PrivateKey) -> Signature:
        return Signature(secp256k1.sign(private_key.to_bytes(), msg_hash))

    def private_key_to_public_key(self, private_key: PrivateKey) -> PublicKey:
        return PublicKey(secp256k1.compute_public_key(private_key.to_bytes()))


@contextmanager
def use_constant_time_backend() -> Iterator[None]:
    """Make it the default of eth-keys during a call to a library that takes no backend.

    The variable is restored afterwards, because a user's child processes may lack this package.
    """
    earlier = os.environ.get(BACKEND_VARIABLE)
    os.environ[BACKEND_VARIABLE] = f"{__name__}.{ConstantTimeBackend.__name__}"
    try:
        yield
    finally:
        if earlier is None:
            os.environ.pop(BACKEND_VARIABLE, None)
        else:
            os.environ[BACKEND_VARIABLE] = earlier
