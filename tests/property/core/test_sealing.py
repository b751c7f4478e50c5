"""Compares the valid lists of recipients with a replay of every block before an offer."""

from hypothesis import given
from hypothesis import strategies as st

from tests.kit.chain.tasks import build_operators
from tests.kit.derived import derive_bytes
from zarathustra.core.project import DEFAULT_ATTEMPTS
from zarathustra.core.quorum import MIN_QUORUM_BPS
from zarathustra.core.sealing import RECIPIENT_BLOCKS, PublishedKey, Recipients, Roster, Tenure, compute_exposed_size

OPERATORS = build_operators(1, 1, 1, 1)
STEP = RECIPIENT_BLOCKS // 2
# Only blocks beside a multiple of STEP occur, so that a short replay covers every boundary.
ALL_BLOCKS = [multiple * STEP + offset for multiple in range(5) for offset in (1, 2, 3)]
BLOCKS = st.sampled_from(ALL_BLOCKS)
KEYS = st.sampled_from([bytes(32), *(derive_bytes(32, "key", number) for number in range(3))])
PUBLISHED = st.dictionaries(st.sampled_from(list(OPERATORS.stakes)), st.builds(PublishedKey, KEYS, BLOCKS))


@given(PUBLISHED, BLOCKS, st.none() | BLOCKS, BLOCKS)
def test_valid_lists_are_those_that_the_chain_had(published, sealed_at, replaced_at, offered_at):
    expected = set()
    for block in ALL_BLOCKS:
        is_newest = sealed_at <= block and (replaced_at is None or block < replaced_at)
        if is_newest and offered_at - RECIPIENT_BLOCKS <= block <= offered_at:
            entries = (published[member] for member in OPERATORS.stakes if member in published)
            keys = tuple(entry.key for entry in entries if entry.published_at <= block and any(entry.key))
            expected |= {Recipients(OPERATORS.version, keys)} if keys else set()

    assert set(Tenure(Roster(OPERATORS, published), sealed_at, replaced_at).list_recipients(offered_at)) == expected


def test_quorum_counts_stake_and_not_operators():
    operators = build_operators(67, 11, 11, 11)
    large, *small = operators.stakes
    key = PublishedKey(derive_bytes(32, "key"), 1)
    assert Roster(operators, {large: key}).has_quorum()
    assert not Roster(operators, {large: key}).has_quorum(6_700)
    assert not Roster(operators, dict.fromkeys(small, key)).has_quorum()


def test_outdated_list_needs_a_quorum_in_the_set_of_the_offer():
    keys = tuple(derive_bytes(32, "key", number) for number in range(4))
    entries = (PublishedKey(key, block) for block, key in enumerate(keys, start=1))
    roster = Roster(OPERATORS, dict(zip(OPERATORS.stakes, entries, strict=True)))
    half, most = Recipients(OPERATORS.version, keys[:2]), Recipients(OPERATORS.version, keys[:3])

    assert roster.accepts(half, offered_at=2, quorum_bps=MIN_QUORUM_BPS)  # the chain had no better list
    assert not roster.accepts(half, offered_at=3, quorum_bps=MIN_QUORUM_BPS)
    assert roster.accepts(most, offered_at=4, quorum_bps=MIN_QUORUM_BPS)
    assert not roster.accepts(most, offered_at=4, quorum_bps=7_500)


def test_key_that_is_copied_after_the_offer_adds_no_stake():
    keys = tuple(derive_bytes(32, "key", number) for number in range(3))
    entries = [*(PublishedKey(key, 1) for key in keys), PublishedKey(keys[0], 9)]
    roster = Roster(OPERATORS, dict(zip(OPERATORS.stakes, entries, strict=True)))

    assert not roster.accepts(Recipients(OPERATORS.version, keys[:2]), offered_at=8, quorum_bps=MIN_QUORUM_BPS)


def test_leak_is_material_for_96_weights_with_default_terms_and_else_for_a_twentieth_of_the_model():
    assert compute_exposed_size(DEFAULT_ATTEMPTS) == 4 * 96
    assert compute_exposed_size(DEFAULT_ATTEMPTS, earlier_attempts=3) == 4 * (96 + 3 * 12)
    assert compute_exposed_size(DEFAULT_ATTEMPTS + 1) == 20 * 120
    assert compute_exposed_size(255) == 20 * 6_120
