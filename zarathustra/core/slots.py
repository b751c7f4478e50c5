"""Ethereum's twelve-second slots, which tell a client when it is worth asking for the next block."""

from typing import Final

from zarathustra.core.reorgs import Header

SLOT_SECONDS: Final = 12
ARRIVAL_SECONDS: Final = 3.0  # into its slot, by when most blocks reach a provider today; the earliest estimate
MAX_ARRIVAL_SECONDS: Final = 10.0
# A poll also misses a block if it reaches a provider's node that lags. Polling later does not help against that, and
# it rarely happens several times in a row, so only a run of late blocks raises the estimate.
LATE_RUN_BLOCKS: Final = 3
EARLIER_SECONDS: Final = 0.1  # by which each punctual block lowers the estimate
JITTER_SECONDS: Final = 0.5  # a poll this close to the estimate counts as a test of it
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


def is_late(arrival_s: float, *, missed_s: float) -> bool:
    """Return whether a poll at the estimated arrival, or after it, did not find the block yet."""
    return missed_s >= arrival_s - JITTER_SECONDS


def adjust_arrival(arrival_s: float, *, missed_s: float, found_s: float, late_before: int = 0) -> float:
    """Return a better estimate of when blocks arrive, which depends on the provider and on the fork (EIP-7732).

    All times count from the start of one block's slot. A poll at `missed_s` did not find that block yet, and one at
    `found_s` did. `late_before` blocks in a row were late before this one. Polls that were far from the estimate, such
    as an idle service's, leave it unchanged.
    """
    if is_late(arrival_s, missed_s=missed_s):
        is_confirmed = late_before + 1 >= LATE_RUN_BLOCKS
        return min(max(arrival_s, found_s), MAX_ARRIVAL_SECONDS) if is_confirmed else arrival_s
    if found_s <= arrival_s + JITTER_SECONDS:
        return max(arrival_s - EARLIER_SECONDS, ARRIVAL_SECONDS)
    return arrival_s


def compute_wait(known: Header, now_s: float) -> float:
    """Return the seconds until the next slot's block should have arrived, given any block of the chain."""
    return SLOT_SECONDS - (now_s - known.timestamp_s - ARRIVAL_SECONDS) % SLOT_SECONDS
