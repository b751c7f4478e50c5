"""Released names that are no longer used, mostly because standard Ethereum libraries now do their job."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.system.recursion_limit import preserve_recursion_limit

with preserve_recursion_limit():
    import rlp
    from eth_account import Account
    from eth_keyfile.keyfile import decode_keyfile_json

MAX_BETTER_CLAIMS: Final = 20  # deprecated: the limit now follows from a competition's prize and bond


def encode_list(fields: Sequence[Any]) -> bytes:
    """RLP-encode a list. Deprecated: use `rlp.encode`."""
    return bytes(rlp.encode(list(fields)))


def LocalAccount(secret_key: bytes) -> Any:  # noqa: N802
    """Create an Ethereum account from a secret key. Deprecated: use `eth_account.Account.from_key`."""
    return Account.from_key(secret_key)


@dataclass(frozen=True)
class Sealed:
    """An encrypted key. Deprecated: use `eth_keyfile.decode_keyfile_json`."""

    keystore: dict[str, Any]

    def open(self, password: bytes) -> bytes:
        """Decrypt the key. Raises ValueError if the password is wrong."""
        return decode_keyfile_json(self.keystore, password)


def read_web3(crypto: dict[str, Any]) -> Sealed:
    """Return the encrypted key in the `crypto` JSON object of a web3 v3 keystore, without decrypting it."""
    return Sealed({"version": 3, "crypto": crypto})


def read_eip2335(crypto: dict[str, Any]) -> Sealed:
    """Return the encrypted key in the `crypto` JSON object of an EIP-2335 keystore, without decrypting it."""
    return Sealed({"version": 4, "crypto": crypto})
