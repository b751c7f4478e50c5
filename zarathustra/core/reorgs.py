"""Reorg handling for chain followers: which events to publish for new blocks, and which to retract.

A view is a follower's window of recent blocks, oldest first. Its first block, the anchor, is finalized. The others, up
to the tip, can still be reorged, so the view keeps their events in order to retract them. Old blocks without events are
pruned, which keeps the view small even if the chain stops finalizing.

    anchor ─ b₁ ─ … ─ b₇ ─ b₈ ─ tip       b₇ is the newest that the node still has → retract tip's events, then b₈'s,
                                          each in reverse; then publish those of the blocks that now follow b₇
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeAlias

from zarathustra.core.events import ChainEvent, Retracted
from zarathustra.core.types import Address, BlockHash, BlockNumber, validate_length

RECENT_BLOCKS: Final = 128  # never pruned; more than a healthy chain has above its finalized block
# Limits a view to a few megabytes, and each event costs an attacker gas. If the chain stops finalizing and the limit is
# exceeded, the oldest blocks are treated as finalized.
MAX_EVENTS: Final = 10_000

ChainRecord: TypeAlias = ChainEvent | Retracted


@dataclass(frozen=True)
class Header:
    """A block's number, hash, parent hash and timestamp."""

    number: BlockNumber
    block_hash: BlockHash
    parent_hash: BlockHash
    timestamp_s: int

    def __post_init__(self) -> None:
        validate_length("block_hash", self.block_hash, 32)
        validate_length("parent_hash", self.parent_hash, 32)


@dataclass(frozen=True)
class Block:
    """A header with the block's events from the marketplace's contracts, in log order."""

    header: Header
    events: tuple[ChainEvent, ...] = ()


class TimedRecord(NamedTuple):
    """A record to publish, with the timestamp of the block that contains its event."""

    record: ChainRecord
    timestamp_s: int


@dataclass(frozen=True)
class View:
    """A chain follower's window of processed blocks that a reorg could affect, oldest first. Never empty."""

    blocks: tuple[Block, ...]

    def __post_init__(self) -> None:
        for parent, child in zip(self.blocks, self.blocks[1:], strict=False):
            if not _may_descend_from(child.header, parent.header):
                raise ValueError(f"block {child.header.number} does not follow block {parent.header.number}")

    @property
    def anchor(self) -> Header:
        return self.blocks[0].header

    @property
    def tip(self) -> Header:
        return self.blocks[-1].header


class Transition(NamedTuple):
    """The result of a step in following the chain: the new window of blocks, and the records to publish in order."""

    view: View
    records: tuple[TimedRecord, ...] = ()


@dataclass(frozen=True)
class Checkpoint:
    """The indexer's saved state: its window of recent blocks (`view`), and the records it is about to publish.

    Records from unfinalized blocks are published only after the checkpoint is saved. After a restart, the indexer
    publishes the `pending` records again. The saved window therefore covers every published record, so records can be
    retracted even if a reorg happens while the indexer is down.
    """

    chain_id: int
    model_submission: Address
    view: View
    pending: tuple[TimedRecord, ...] = ()
    markets: tuple[int, ...] = ()  # the additional markets whose events were also read

    def __post_init__(self) -> None:
        validate_length("model_submission", self.model_submission, 20)


def extend(view: View, blocks: Iterable[Block]) -> Transition:
    """Append new blocks to the follower's window of recent blocks, and return their events for publishing.

    Stops at the first block that is not a child of the previous one. That indicates a reorg, so call `retreat` next.
    """
    kept, records = list(view.blocks), list[TimedRecord]()
    for block in blocks:
        if not _is_child(block.header, kept[-1].header):
            break
        kept.append(block)
        records += [TimedRecord(event, block.header.timestamp_s) for event in block.events]
    return Transition(_prune_view(kept), tuple(records))


def skip(view: View, header: Header) -> View:
    """Move the tip to a descendant, across blocks without events."""
    return _prune_view([*view.blocks, Block(header)])


def retreat(view: View, newest: Header) -> Transition:
    """Handle a reorg: roll the window of recent blocks back to `newest`, and retract the later events.

    `newest` is the last block of the view that is still canonical.

    Raises ValueError if that block is not in the view.
    """
    kept = [block for block in view.blocks if block.header.number <= newest.number]
    if not kept or kept[-1].header != newest:
        raise ValueError(f"block {newest.number} is not in the view")
    dropped = view.blocks[len(kept) :]
    records = [_retract(event, gone) for gone in reversed(dropped) for event in reversed(gone.events)]
    return Transition(View(tuple(kept)), tuple(records))


def finalize(view: View, final: Header) -> View:
    """Shrink the indexer's window of recent blocks (`view`) by dropping those before the finalized block `final`.

    The window must match the canonical chain, so handle any reorg with `retreat` first. If the window holds a different
    block at the height of `final`, it is returned unchanged.
    """
    below = [block.header for block in view.blocks if block.header.number <= final.number]
    if not below or (below[-1].number == final.number and below[-1] != final):
        return view
    return View((Block(below[-1]), *view.blocks[len(below) :]))  # events of final blocks are never retracted


def jump(view: View | None, final: Header) -> View:
    """Return a new window of recent blocks that starts at the finalized block `final`, so the indexer can skip ahead.

    All events up to that block must already be published. Raises ValueError unless `final` is newer than every block in
    the current window.
    """
    if view is not None and final.number <= view.tip.number:
        raise ValueError(f"block {final.number} is not above the tip {view.tip.number}")
    return View((Block(final),))


def _prune_view(blocks: Sequence[Block]) -> View:
    """Build a window of recent blocks that omits old blocks without events, and holds at most MAX_EVENTS events."""
    recent = max(len(blocks) - RECENT_BLOCKS, 1)
    kept = [blocks[0], *(block for block in blocks[1:recent] if block.events), *blocks[recent:]]
    anchor, count = 0, sum(len(block.events) for block in kept[1:])
    while count > MAX_EVENTS:
        anchor += 1
        count -= len(kept[anchor].events)
    return View((Block(kept[anchor].header), *kept[anchor + 1 :]))


def _is_child(header: Header, parent: Header) -> bool:
    return header.number == parent.number + 1 and header.parent_hash == parent.block_hash


def _may_descend_from(header: Header, earlier: Header) -> bool:
    """Return whether `header` can be a descendant of `earlier`, allowing for pruned blocks in between."""
    return header.number > earlier.number + 1 or _is_child(header, earlier)


def _retract(event: ChainEvent, block: Block) -> TimedRecord:
    return TimedRecord(Retracted(event), block.header.timestamp_s)
