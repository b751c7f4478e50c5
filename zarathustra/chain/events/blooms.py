"""Log bloom filters, which tell from a block's header which logs it may contain (Yellow Paper, 4.4.3).

A node that lacks a block or its receipts may return `[]` for its logs. The bloom shows whether that is plausible: it
has false positives, but no false negatives.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Any, Final

from zarathustra.chain.nodes.quantities import parse_data
from zarathustra.core.keccak import keccak

BLOOM_LENGTH: Final = 256
_BIT_MASK: Final = 8 * BLOOM_LENGTH - 1


def parse_bloom(header: Any) -> int | None:
    """Return the bloom filter in a block's JSON, or None if it has none of the usual length, as under EIP-7668."""
    bloom = parse_data(header.get("logsBloom") or "0x")
    return int.from_bytes(bloom, "big") if len(bloom) == BLOOM_LENGTH else None


def compute_bloom(items: Iterable[bytes]) -> int:
    """Return the bloom filter of these addresses and topics, as an integer."""
    bloom = 0
    for item in items:
        bloom |= _bits_of(item)
    return bloom


def may_contain_any(bloom: int, items: Iterable[bytes]) -> bool:
    """Return whether the bloom filter may contain at least one of these addresses or topics."""
    return any(bloom & bits == bits for bits in map(_bits_of, items))


@lru_cache(maxsize=4_096)  # bounded, because receipts can contain any number of other addresses
def _bits_of(item: bytes) -> int:
    """Return the three bloom filter bits of an address or topic, as a mask."""
    digest = keccak(item)
    places = [int.from_bytes(digest[start : start + 2], "big") & _BIT_MASK for start in (0, 2, 4)]
    return 1 << places[0] | 1 << places[1] | 1 << places[2]
