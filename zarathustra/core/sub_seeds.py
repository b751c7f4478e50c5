"""Derives each round's seed from the task's seed.

This is a separate module so that the fork server, which starts the sandboxes for project owners' code, does not have to
import the Keccak library.
"""

from zarathustra.core.keccak import keccak
from zarathustra.core.types import Seed, validate_length


def sub_seed(seed: Seed, round_number: int) -> bytes:
    """Return the 32-byte seed of one round: keccak(seed ‖ uint256 round)."""
    validate_length("seed", seed, 32)
    return bytes(keccak(seed + round_number.to_bytes(32, "big")))
