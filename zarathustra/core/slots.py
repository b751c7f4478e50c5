"""Ethereum's twelve-second slots, which tell a client when it is worth asking for the next block."""

from typing import Final

from zarathustra.core.reorgs import Header

SLOT_SECONDS: Final = 12
ARRIVAL_SECONDS: Final = 3.0  # into its slot, by when most blocks have reached a provider's nodes
ROUNDING_SECONDS: Final = 1  # a development chain rounds the time at which it mines


def follows_slots(earlier: Header, head: Header, now_s: float) -> bool:
    """Return whether two blocks are whole slots apart, and the later one is recent by this machine's clock.

    This is false for a chain with another block time, for a node that is behind, and for a clock that is far off.
    """
    seconds = head.timestamp_s - earlier.timestamp_s
    slots = round(seconds / SLOT_SECONDS)
    is_aligned = abs(seconds - slots * SLOT_SECONDS) <= ROUNDING_SECONDS
    has_slot_for_each_block = slots >= head.number - earlier.number
    is_recent = -ROUNDING_SECONDS <= now_s - head.timestamp_s <= 2 * SLOT_SECONDS
    return slots > 0 and is_aligned and has_slot_for_each_block and is_recent


def compute_wait(known: Header, now_s: float) -> float:
    """Return the seconds until the next slot's block should have arrived, given any block of the chain."""
    return SLOT_SECONDS - (now_s - known.timestamp_s - ARRIVAL_SECONDS) % SLOT_SECONDS
