"""Tests that the per-block rate limit for each sender is exact and resets in the next block."""

import pytest

from tests.kit.signing.operators import make_keys
from zarathustra.core.errors import Invalid
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.rate_limits.per_block import MAX_IN_BLOCK, PerBlockLimiter

SENDER, OTHER = (make_keys(number).operator_id for number in range(2))
BLOCK = BlockNumber(7)


@pytest.fixture
def full() -> PerBlockLimiter:
    """A limiter in which one sender has used up its limit for the block."""
    shares = PerBlockLimiter()
    for item in range(MAX_IN_BLOCK):
        shares.admit(SENDER, item, BLOCK)
    return shares


def test_item_over_the_per_block_limit_is_rejected(full: PerBlockLimiter) -> None:
    with pytest.raises(Invalid, match=r"^too_many_records:"):
        full.admit(SENDER, "one more", BLOCK)


def test_check_rejects_like_admit_without_consuming_quota(full: PerBlockLimiter) -> None:
    with pytest.raises(Invalid, match="too_many_records"):
        full.check(SENDER, "one more", BLOCK)
    full.check(SENDER, 0, BLOCK)
    for item in range(MAX_IN_BLOCK + 1):
        full.check(OTHER, item, BLOCK)
    full.check(SENDER, "one more", BlockNumber(BLOCK + 1))


def test_limit_counts_distinct_items_per_sender_and_block(full: PerBlockLimiter) -> None:
    full.admit(SENDER, 0, BLOCK)
    full.admit(OTHER, "one more", BLOCK)
    full.admit(SENDER, "one more", BlockNumber(BLOCK + 1))


def test_capacity_check_is_false_for_a_known_item_or_an_exhausted_quota() -> None:
    shares = PerBlockLimiter()
    shares.admit(SENDER, 1, BLOCK)
    asked = [(1, 2), (2, 2), (2, 1)]  # (item, the sender's limit)
    assert [shares.has_capacity(SENDER, thing, BLOCK, share=share) for thing, share in asked] == [False, True, False]
