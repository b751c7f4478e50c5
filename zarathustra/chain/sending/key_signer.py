"""Signs transactions with a secret key. Import it inside `preserve_recursion_limit`."""

from typing import Any

from eth_account import Account
from eth_keys.datatypes import PrivateKey

from zarathustra.system.eth_keys_backend import ConstantTimeBackend


class KeySigner:
    """A `Signer` that replaces eth_account's `LocalAccount`, which drops its key's backend when it signs."""

    def __init__(self, secret_key: bytes) -> None:
        self._key = PrivateKey(secret_key, ConstantTimeBackend())
        self.address: str = self._key.public_key.to_checksum_address()

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        return Account.sign_transaction(transaction_dict, self._key)
