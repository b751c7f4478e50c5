"""Tests for the indexer's view of the canonical chain: extending it and retracting events after a reorg."""

import pytest

from tests.kit.chain.event_chain import make_block, make_header
from zarathustra.core.events import Retracted
from zarathustra.core.reorgs import MAX_EVENTS, RECENT_BLOCKS, Header, View, extend, finalize, jump, retreat


def make_view(length: int) -> View:
    """Return a view of blocks 10, 11, … on branch a, where block n has events for projects n and n + 100."""
    headers = [make_header(10 + offset) for offset in range(length)]
    return View(tuple(make_block(header, (header.number, header.number + 100)) for header in headers))


def describe(records: object) -> list[str]:
    """Return `+11` for an event of project 11, `-11` for its retraction."""
    signs = []
    for timed in records:  # type: ignore[attr-defined]
        event = timed.record.event if isinstance(timed.record, Retracted) else timed.record
        signs.append(("-" if isinstance(timed.record, Retracted) else "+") + str(event.project_id))
    return signs


def test_events_of_blocks_extending_the_tip_are_applied_in_log_order() -> None:
    children = [make_block(make_header(13), (1, 2)), make_block(make_header(14), (3,))]
    transition = extend(make_view(3), children)
    assert transition.view.tip == children[1].header
    assert describe(transition.records) == ["+1", "+2", "+3"]
    assert [timed.timestamp_s for timed in transition.records] == [1_013, 1_013, 1_014]


def test_extend_stops_at_a_block_from_another_branch() -> None:
    blocks = [make_block(make_header(13), (1,)), make_block(make_header(14, "b"), (2,)), make_block(make_header(15))]
    transition = extend(make_view(3), blocks)
    assert transition.view.tip == make_header(13)
    assert describe(transition.records) == ["+1"]


def test_block_after_a_skipped_number_is_not_applied() -> None:
    view = make_view(3)
    transition = extend(view, [make_block(make_header(14, parent=view.tip), (1,))])
    assert (transition.view.tip, transition.records) == (view.tip, ())


def test_long_chain_keeps_only_events_and_recent_blocks() -> None:
    view = make_view(2)
    blocks = [make_block(make_header(12 + offset)) for offset in range(3 * RECENT_BLOCKS)]
    view = extend(view, blocks).view
    assert [block.header.number for block in view.blocks[:2]] == [10, 11]
    assert view.blocks[2:] == tuple(blocks[-RECENT_BLOCKS:])


def test_oldest_blocks_count_as_final_when_events_exceed_the_limit() -> None:
    full = [make_block(make_header(12 + offset), [1] * (MAX_EVENTS // 2)) for offset in range(3)]
    view = extend(make_view(2), full).view
    assert view.anchor == full[0].header
    assert sum(len(block.events) for block in view.blocks) == MAX_EVENTS


def test_retreat_retracts_orphaned_blocks_newest_first() -> None:
    transition = retreat(make_view(4), make_header(11))
    assert describe(transition.records) == ["-113", "-13", "-112", "-12"]
    assert [timed.timestamp_s for timed in transition.records] == [1_013, 1_013, 1_012, 1_012]
    assert transition.view == make_view(2)


def test_retreat_to_a_canonical_tip_changes_nothing() -> None:
    assert retreat(make_view(3), make_header(12)) == (make_view(3), ())


@pytest.mark.parametrize("header", [make_header(9), make_header(11, "b"), make_header(13)])
def test_retreat_to_a_block_outside_the_view_is_rejected(header: Header) -> None:
    with pytest.raises(ValueError, match="not in the view"):
        retreat(make_view(3), header)


def test_view_with_unlinked_adjacent_blocks_is_rejected() -> None:
    with pytest.raises(ValueError, match="does not follow"):
        View((make_block(make_header(10)), make_block(make_header(11, "b"))))


def test_finalizing_a_block_drops_the_blocks_below_it() -> None:
    view = finalize(make_view(4), make_header(12))
    assert [block.header.number for block in view.blocks] == [12, 13]
    assert view.blocks[0].events == ()
    assert view.blocks[1] == make_view(4).blocks[3]


def test_finalizing_a_pruned_block_anchors_at_the_newest_kept_block_below_it() -> None:
    view = extend(make_view(2), [make_block(make_header(12 + offset)) for offset in range(2 * RECENT_BLOCKS)]).view
    finalized = finalize(view, make_header(20))
    assert finalized.anchor == make_header(11)
    assert finalized.blocks[1:] == view.blocks[2:]


@pytest.mark.parametrize("final", [make_header(12, "b"), make_header(9)])
def test_finalizing_a_block_of_another_view_changes_nothing(final: Header) -> None:
    assert finalize(make_view(4), final) == make_view(4)


def test_backward_jump_is_rejected() -> None:
    with pytest.raises(ValueError, match="not above"):
        jump(make_view(3), make_header(12))
