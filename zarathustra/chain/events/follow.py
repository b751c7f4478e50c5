"""Reorg-aware chain follower that publishes contract events, and retracts those of orphaned blocks.

      check the tip for a reorg ─▶ backfill by ranges up to the finalized block ─▶ follow up to head − confirmations

The tip is the newest block that has been processed.

For unfinalized blocks, the checkpoint is saved with the records marked as pending, and they are published afterwards.
Every published event is therefore in a saved checkpoint and can be retracted. For finalized blocks, records are
published first and the checkpoint is saved afterwards. In both cases, a crash in between only causes records to be
published again.
"""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from collections.abc import Set as AbstractSet
from contextlib import aclosing
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, Protocol

from zarathustra.chain.events.scan import ScannedSpan, Survey
from zarathustra.chain.nodes.rpc import MAX_BATCH
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ChainEvent
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import (
    RECENT_BLOCKS,
    Block,
    Checkpoint,
    Header,
    TimedRecord,
    Transition,
    View,
    extend,
    finalize,
    jump,
    retreat,
    skip,
)
from zarathustra.core.types import BlockNumber

BLOCKS_AT_ONCE: Final = MAX_BATCH
MAX_STEPS: Final = 20  # block ranges or batches per call, so that the caller can do other work
FINALITY_BLOCKS: Final = 25  # between an idle follower's reads of the finalized block, which moves once in 32


class BlockSource(Protocol):
    """Source of block headers and events for the follower. `chain.events.scan.ChainScanner` implements it."""

    @property
    def deployment(self) -> Deployment: ...
    async def fetch_latest(self) -> Header: ...
    async def fetch_final(self) -> Header | None: ...
    async def fetch_headers(self, numbers: Sequence[BlockNumber]) -> Sequence[Header]: ...
    async def fetch_survey(self, first: BlockNumber, tip: BlockNumber, target: BlockNumber) -> Survey: ...
    async def fetch_blocks(self, headers: Sequence[Header]) -> Sequence[Block]: ...
    def scan_final(self, first: BlockNumber, last: BlockNumber) -> AsyncGenerator[ScannedSpan, None]: ...


@dataclass(frozen=True)
class Goal:
    """The limits of one catch-up pass: backfill by ranges up to `final`, then follow block by block to `target`."""

    target: BlockNumber
    final: Header | None


class EventSink(Protocol):
    """Destination for events and checkpoints. Methods return once the data is durable, or else raise Retry."""

    async def publish(self, records: Sequence[TimedRecord]) -> None: ...
    async def save(self, checkpoint: Checkpoint) -> None: ...


class ChainFollower:
    """Publishes one chain's contract events and handles reorgs. Call `restore` first, and use it from one task."""

    def __init__(self, source: BlockSource, sink: EventSink, *, confirmations: int) -> None:
        self._source = source
        self._sink = sink
        self._confirmations = confirmations
        self._checkpoint: Checkpoint | None = None
        self._saved: Checkpoint | None = None  # the last saved checkpoint; `_checkpoint` may be newer
        self._caught_up_at: Header | None = None  # until the head changes, a poll costs one request
        self._final: Header | None = None
        self._final_until = 0  # the head from which an idle follower reads `_final` again
        self._markets = self._list_markets()  # the additional markets that the checkpoint covers

    @property
    def tip(self) -> Header | None:
        """The newest processed block. After a fresh start it is None until the first `catch_up`."""
        return None if self._checkpoint is None else self._checkpoint.view.tip

    def restore(self, checkpoint: Checkpoint | None) -> None:
        """Resume from a checkpoint, or from the deployment block if it is None. Raises Invalid(BAD_SETTING)."""
        deployment = self._source.deployment
        if checkpoint is not None and checkpoint.model_submission != deployment.model_submission:
            raise Invalid(
                Reason.BAD_SETTING, "the checkpoint belongs to another deployment", chain_id=checkpoint.chain_id
            )
        self._checkpoint = self._saved = checkpoint
        self._caught_up_at = None
        self._markets = self._list_markets() if checkpoint is None else checkpoint.markets

    async def catch_up(self, *, is_idle: bool = False) -> bool:
        """Publish new events, in at most MAX_STEPS steps. Return whether the follower has caught up.

        If events are unlikely (`is_idle`), it first tries to skip the new blocks with one query for all of them.

        Raises Retry if the node or the bus fails; call it again in that case. Raises Invalid(DEEP_FORK) if a finalized
        block was reorged; the caller must then stop.
        """
        await self._publish_pending()
        head = await self._source.fetch_latest()
        if head == self._caught_up_at:
            return True
        self._caught_up_at = None
        goal = await self._fetch_target_blocks(head, is_idle=is_idle)
        view = await self._fetch_tracked_blocks(goal)
        if not (is_idle and await self._skip_empty_blocks(view, goal)):
            await self._retract_orphans(self._get_tracked_blocks(), goal)
            await self._recheck_skipped_blocks(self._get_tracked_blocks(), goal)
        await self._rewind_for_new_markets()
        steps = await self._backfill(goal)
        is_done = await self._process_unfinalized(goal, MAX_STEPS - steps)
        await self._drop_finalized_blocks(goal)
        self._caught_up_at = head if is_done else None
        return is_done

    # ---- finding the range to process

    async def _fetch_target_blocks(self, head: Header, *, is_idle: bool) -> Goal:
        if head.number < self._confirmations:
            raise Retry(Reason.RPC_ERROR, "the node has no block with enough confirmations yet")

        if not is_idle or head.number >= self._final_until:  # an older one only keeps blocks tracked for longer
            self._final, self._final_until = await self._source.fetch_final(), head.number + FINALITY_BLOCKS
        target, final = BlockNumber(head.number - self._confirmations), self._final
        if final is not None and final.number > target:
            (final,) = await self._source.fetch_headers([target])
        return Goal(target, final)

    async def _fetch_tracked_blocks(self, goal: Goal) -> View:
        """Return the recent blocks that the follower remembers in order to detect reorgs.

        Without a checkpoint, that is a single block from before the contracts were deployed. That block is treated as
        finalized, because a chain without it cannot contain this deployment.
        """
        if self._checkpoint is not None:
            return self._checkpoint.view
        newest = goal.target if goal.final is None else goal.final.number
        first = BlockNumber(min(newest, max(self._source.deployment.deployed_at - 1, 0)))
        (header,) = await self._source.fetch_headers([first])
        view = jump(None, header)
        self._set_tracked_blocks(view)
        return view

    async def _skip_empty_blocks(self, view: View, goal: Goal) -> bool:
        """Move the tip to the target if there is no new event and no reorg, and return whether that was so.

        No bloom filter vouches for a skipped block, so each query covers the unfinalized ones again. If it finds an
        event that a node had omitted, the follower goes back to that block.
        """
        if not 1 < goal.target - view.tip.number <= RECENT_BLOCKS:
            return False
        first = BlockNumber(max(view.anchor.number, view.tip.number - RECENT_BLOCKS) + 1)
        try:
            survey = await self._source.fetch_survey(first, view.tip.number, goal.target)
        except Retry as error:
            if error.reason is not Reason.RPC_ERROR:
                raise
            return False  # some providers allow only very short ranges
        if await self._rewind_to_new_events(view, survey.active) or survey.tip != view.tip:
            return False
        self._set_tracked_blocks(skip(view, survey.target))
        return True

    async def _recheck_skipped_blocks(self, view: View, goal: Goal) -> None:
        """Query the skipped blocks that have become final once more, because this pass stops tracking them."""
        final = [one.header.number for one in view.blocks if goal.final and one.header.number <= goal.final.number]
        if gaps := [(before, after) for before, after in pairwise(final) if after > before + 1]:
            spans = self._source.scan_final(BlockNumber(gaps[0][0] + 1), gaps[-1][1])
            records = [timed.record async for span in spans for timed in span.records]
            await self._rewind_to_new_events(view, {one.block_number for one in records if isinstance(one, ChainEvent)})

    async def _rewind_to_new_events(self, view: View, active: AbstractSet[BlockNumber]) -> bool:
        """Go back before the first `active` block whose events are unpublished. Return False if there is none."""
        if new := active - {block.header.number for block in view.blocks if block.events}:
            earlier = [block.header for block in view.blocks if block.header.number < min(new)]
            await self._apply_transition(retreat(view, earlier[-1]))
        return bool(new)

    async def _retract_orphans(self, view: View, goal: Goal) -> None:
        """Retract the events of blocks that a reorg removed since the last check.

        If the node is behind our tip, only the blocks that it has are compared, because lagging is not a reorg.
        """
        known = [block.header for block in view.blocks if block.header.number <= goal.target]
        if not known:
            raise Retry(Reason.RPC_ERROR, "the node is behind the last finalized block", number=goal.target)
        newest = await self._find_canonical(known)
        if newest != known[-1]:
            await self._apply_transition(retreat(view, newest))

    async def _rewind_for_new_markets(self) -> None:
        """Rewind to the deployment block of any market that was added to the deployment file since the checkpoint.

        The new market's events have not been published yet. Other events are published again, with the same ids.
        """
        if self._markets == self._list_markets():
            return
        view = self._get_tracked_blocks()
        new = [one.deployed_at for one in self._source.deployment.later_markets if one.number not in self._markets]
        first = min(new, default=view.tip.number + 1)
        if first <= view.tip.number:
            await self._apply_transition(retreat(view, view.anchor))  # these blocks could be reorged during the rescan
            view = self._get_tracked_blocks()
        if first <= view.anchor.number:
            (header,) = await self._source.fetch_headers([BlockNumber(first - 1)])
            view = jump(None, header)
        self._markets = self._list_markets()
        self._set_tracked_blocks(view)

    async def _find_canonical(self, known: Sequence[Header]) -> Header:
        """Return the newest of these headers that is still canonical. Raises Invalid(DEEP_FORK) if none is."""
        end, length = len(known), 1  # check only the newest first, since reorgs are rare
        while end > 0:
            group = known[max(end - length, 0) : end]
            found = await self._source.fetch_headers([header.number for header in group])
            common = [header for header, other in zip(group, found, strict=True) if header == other]
            if common:
                return common[-1]
            end, length = end - len(group), BLOCKS_AT_ONCE
        raise Invalid(Reason.DEEP_FORK, "a reorg replaced a finalized block", number=known[0].number)

    # ---- processing blocks

    async def _backfill(self, goal: Goal) -> int:
        """Publish events up to the finalized block, by block ranges. Return the number of ranges processed."""
        steps = 0
        if goal.final is None or goal.final.number <= self._get_tracked_blocks().tip.number:
            return steps
        first = BlockNumber(self._get_tracked_blocks().tip.number + 1)
        async with aclosing(_read_ahead(self._source.scan_final(first, goal.final.number))) as spans:
            async for span in spans:
                if span.records:
                    await self._sink.publish(span.records)
                self._set_tracked_blocks(jump(self._get_tracked_blocks(), span.last))
                await self._save()
                steps += 1
                if steps >= MAX_STEPS:
                    break
        return steps

    async def _process_unfinalized(self, goal: Goal, max_steps: int) -> bool:
        """Process unfinalized blocks in batches, and return whether the target block was reached."""
        for _ in range(max_steps):
            first = self._get_tracked_blocks().tip.number + 1
            last = min(first + BLOCKS_AT_ONCE - 1, goal.target)
            if first > last:
                return True
            headers = await self._source.fetch_headers([BlockNumber(number) for number in range(first, last + 1)])
            transition = extend(self._get_tracked_blocks(), await self._source.fetch_blocks(headers))
            await self._apply_transition(transition)
            if transition.view.tip != headers[-1]:
                return False  # a reorg happened in the meantime
        return self._get_tracked_blocks().tip.number >= goal.target

    async def _apply_transition(self, transition: Transition) -> None:
        self._set_tracked_blocks(transition.view, transition.records)
        await self._publish_pending()

    async def _drop_finalized_blocks(self, goal: Goal) -> None:
        """Stop tracking finalized blocks, and save the checkpoint if it has changed."""
        if goal.final is not None:
            self._set_tracked_blocks(finalize(self._get_tracked_blocks(), goal.final))
        if self._checkpoint != self._saved:
            await self._save()

    # ---- effects

    async def _publish_pending(self) -> None:
        """Publish the checkpoint's pending records, after saving the checkpoint if it has not been saved yet."""
        if self._checkpoint is None or not self._checkpoint.pending:
            return
        if self._checkpoint != self._saved:
            await self._save()
        await self._sink.publish(self._checkpoint.pending)
        self._checkpoint = replace(self._checkpoint, pending=())

    async def _save(self) -> None:
        checkpoint = self._checkpoint
        if checkpoint is not None:
            await self._sink.save(checkpoint)
            self._saved = checkpoint

    # ---- state

    def _get_tracked_blocks(self) -> View:
        if self._checkpoint is None:
            raise RuntimeError("the follower has no view yet")
        return self._checkpoint.view

    def _set_tracked_blocks(self, view: View, pending: tuple[TimedRecord, ...] = ()) -> None:
        deployment = self._source.deployment
        place = deployment.chain_id, deployment.model_submission
        self._checkpoint = Checkpoint(*place, view, pending, self._markets)

    def _list_markets(self) -> tuple[int, ...]:
        return tuple(market.number for market in self._source.deployment.later_markets)


async def _read_ahead(spans: AsyncGenerator[ScannedSpan, None]) -> AsyncGenerator[ScannedSpan, None]:
    """Yield block ranges while prefetching the next one, so that fetching overlaps with publishing."""
    following = asyncio.ensure_future(anext(spans, None))
    try:
        while (span := await following) is not None:
            following = asyncio.ensure_future(anext(spans, None))
            yield span
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)
        await spans.aclose()
