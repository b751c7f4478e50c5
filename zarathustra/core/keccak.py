"""Keccak-256 as Ethereum uses it. safe-pysha3 is six times faster than PyCryptodome, but has wheels only for Linux."""

try:
    from sha3 import keccak_256
except ModuleNotFoundError:
    from Crypto.Hash.keccak import Keccak_Hash, new

    def keccak_256(data: bytes) -> Keccak_Hash:
        return new(data=data, digest_bits=256)


def keccak(data: bytes) -> bytes:
    """Return the 32-byte Keccak-256 hash."""
    return bytes(keccak_256(data).digest())
