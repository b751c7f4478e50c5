"""Signs transactions with a secret key. Import it inside `preserve_recursion_limit`."""

from typing import Any

from eth_account import Account
from eth_keys.backends.base import BaseECCBackend
from eth_keys.datatypes import PrivateKey, PublicKey, Signature

from zarathustra.core import secp256k1


class ConstantTimeBackend(BaseECCBackend):
    """libsecp256k1 for eth-keys, whose own arithmetic takes a time that depends on the secret."""

    def ecdsa_sign(self, msg_hash: bytes, private_key: PrivateKey) -> Signature:
        return Signature(secp256k1.sign(private_key.to_bytes(), msg_hash))

    def private_key_to_public_key(self, private_key: PrivateKey) -> PublicKey:
        return PublicKey(secp256k1.compute_public_key(private_key.to_bytes()))


class KeySigner:
    """A `Signer` that replaces eth_account's `LocalAccount`, which drops its key's backend when it signs."""

    def __init__(self, secret_key: bytes) -> None:
        self._key = PrivateKey(secret_key, ConstantTimeBackend())
        self.address: str = self._key.public_key.to_checksum_address()

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        return Account.sign_transaction(transaction_dict, self._key)
