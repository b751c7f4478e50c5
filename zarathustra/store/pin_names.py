"""Expiring IPFS pins. The expiry is encoded in the pin's name, as `zarathustra/<chain id>/<block>`.

The name is the only metadata that an IPFS node stores with a pin.
"""

from typing import Final, NewType

PinEnd = NewType("PinEnd", str)
"""A pin's expiry: a chain and a block number. Numbers are padded to 12 digits, so one chain's expiries sort as text."""

OURS: Final = "zarathustra/"
# Blocks between scans for expired pins: one day at 12 s. Kubo may need many seconds to list 100,000 pins.
RELEASE_BLOCKS: Final = 7_200


def format_pin_name(chain_id: int, block: int) -> PinEnd:
    """Return the name for a pin that expires at `block`."""
    return PinEnd(f"{OURS}{chain_id}/{block:012d}")


def has_ended(name: str, head: PinEnd) -> bool:
    """Return whether the pin with this name has expired by block number `head`.

    Pins of other chains or programs never expire.
    """
    return _is_same_chain(head, name) and name <= head


def choose_pin_name(held: str | None, end: PinEnd) -> str:
    """Return the pin name that keeps a file pinned until at least `end`.

    `held` is the name of the file's current pin, or None if it has none.

    Another program's pin keeps its name. A file that two chains need is pinned permanently, because their expiries
    cannot be compared.
    """
    if held is None or _is_same_chain(end, held):
        return max(held or "", end)
    return "" if held.startswith(OURS) else held


def _is_same_chain(end: PinEnd, name: str) -> bool:
    return name.startswith(end[: end.rindex("/") + 1])
