"""Deterministic placeholder bytes for ids, hashes and signatures."""

import hashlib


def derive_bytes(length: int, *parts: object) -> bytes:
    """Return `length` pseudorandom bytes derived from `parts`."""
    return hashlib.shake_256(repr(parts).encode()).digest(length)
