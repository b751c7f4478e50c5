"""Tests for what the chain follower publishes, and for the order of publishing and checkpointing."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import replace

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.event_chain import SPAN_LENGTH, Crash, EventChain, FakeSink, make_header
from tests.kit.waiting import let_others_run, within
from zarathustra.chain.events.follow import BLOCKS_AT_ONCE, FINALITY_BLOCKS, MAX_STEPS, ChainFollower
from zarathustra.chain.events.scan import ScannedSpan
from zarathustra.chain.port import LaterMarket
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Retracted
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Block, Checkpoint, Header, TimedRecord, jump
from zarathustra.core.types import Address, BlockNumber


def make_follower(chain: EventChain, sink: FakeSink, *, confirmations: int = 0) -> ChainFollower:
    follower = ChainFollower(chain, sink, confirmations=confirmations)
    follower.restore(sink.checkpoint)
    return follower


async def follow(
    *projects: int, confirmations: int = 0, unfinalized: int = 5
) -> tuple[EventChain, FakeSink, ChainFollower]:
    """Mine one block per project, and let a new follower catch up."""
    chain, sink = EventChain(unfinalized=unfinalized), FakeSink()
    for project in projects:
        chain.mine([project])
    follower = make_follower(chain, sink, confirmations=confirmations)
    await follower.catch_up()
    return chain, sink, follower


def list_projects(sink: FakeSink) -> list[int]:
    """Return the project numbers of the published records; a negative number is a retraction."""
    return _name(sink.records)


def _name(records: Sequence[TimedRecord]) -> list[int]:
    return [
        -timed.record.event.project_id if isinstance(timed.record, Retracted) else timed.record.project_id
        for timed in records
    ]


async def test_fresh_follower_publishes_all_events_in_order() -> None:
    chain, sink = EventChain(), FakeSink()
    for project in range(1, 13):
        chain.mine([project])
    follower = make_follower(chain, sink)
    assert follower.tip is None
    assert await follower.catch_up()
    assert list_projects(sink) == list(range(1, 13))


async def test_poll_without_new_blocks_publishes_and_saves_nothing() -> None:
    _, sink, follower = await follow(1)
    sink.effects_left = 0
    assert await follower.catch_up()


async def test_unconfirmed_blocks_are_not_published() -> None:
    chain, sink, follower = await follow(1, 2, 3, confirmations=2)
    assert list_projects(sink) == [1]
    chain.mine()
    await follower.catch_up()
    assert list_projects(sink) == [1, 2]


@pytest.mark.parametrize(
    ("depth", "branch", "published"), [(2, [4, 5, 6], [-3, -2, 4, 5, 6]), (1, [4], [-3, 4])], ids=["longer", "as long"]
)
async def test_reorg_retracts_old_events_then_publishes_the_new_branch(
    depth: int, branch: list[int], published: list[int]
) -> None:
    chain, sink, follower = await follow(1, 2, 3)
    chain.reorganise(depth, [[project] for project in branch])
    await follower.catch_up()
    assert list_projects(sink) == [1, 2, 3, *published]


async def test_lagging_node_on_the_same_branch_causes_no_retraction() -> None:
    chain, sink, follower = await follow(1, 2, 3)
    chain.visible = 2
    await follower.catch_up()
    assert list_projects(sink) == [1, 2, 3]


class Diary(FakeSink):
    """Sink that logs each publish and save in order. A save is logged with its pending records' projects."""

    def __init__(self) -> None:
        super().__init__()
        self.effects: list[tuple[str, list[int]]] = []

    async def publish(self, records: Sequence[TimedRecord]) -> None:
        await super().publish(records)
        self.effects.append(("publish", _name(records)))

    async def save(self, checkpoint: Checkpoint) -> None:
        await super().save(checkpoint)
        self.effects.append(("save", _name(checkpoint.pending)))


async def test_unfinalized_blocks_are_saved_before_their_records_are_published() -> None:
    chain, sink = EventChain(), Diary()
    follower = make_follower(chain, sink)
    await follower.catch_up()
    sink.effects.clear()
    chain.mine([1])
    await follower.catch_up()
    chain.reorganise(1, [[2]])
    await follower.catch_up()
    assert [effect for effect in sink.effects if effect[1]] == [
        ("save", [1]),
        ("publish", [1]),
        ("save", [-1]),
        ("publish", [-1]),
        ("save", [2]),
        ("publish", [2]),
    ]


async def test_blocks_are_still_saved_before_publishing_after_a_bus_outage() -> None:
    """Otherwise, after a crash between the two steps, the records could never be retracted."""
    chain, sink = EventChain(), Diary()
    follower = make_follower(chain, sink)
    await follower.catch_up()
    sink.effects.clear()
    chain.mine([1])
    sink.is_reachable = False
    with pytest.raises(Retry):
        await follower.catch_up()
    sink.is_reachable = True
    await follower.catch_up()
    assert sink.effects[:2] == [("save", [1]), ("publish", [1])]


@pytest.mark.parametrize("blocks", [1, 4])
async def test_finalized_blocks_are_forgotten(blocks: int) -> None:
    """The checkpoint must not grow with the chain, whether or not the blocks were seen before finalization."""
    chain, sink = EventChain(unfinalized=2), FakeSink()
    follower = make_follower(chain, sink)
    for mined in (4, blocks):
        for project in range(1, mined + 1):
            chain.mine([project])
        await follower.catch_up()
    assert sink.checkpoint.view.blocks[0].header.number == chain.final


async def test_finalized_blocks_are_published_before_progress_is_saved() -> None:
    """Progress is saved after each block range, so that a crash repeats only one range."""
    chain, sink = EventChain(unfinalized=0), Diary()
    for project in range(1, SPAN_LENGTH + 2):
        chain.mine([project])
    await make_follower(chain, sink).catch_up()
    first, second = list(range(1, SPAN_LENGTH + 1)), [SPAN_LENGTH + 1]
    assert sink.effects == [("publish", first), ("save", []), ("publish", second), ("save", [])]


async def test_finalized_but_unconfirmed_blocks_are_not_published_yet() -> None:
    _, sink, _ = await follow(1, 2, 3, confirmations=2, unfinalized=0)
    assert list_projects(sink) == [1]


async def test_long_finalized_chain_is_read_in_bounded_steps() -> None:
    spans = 2 * MAX_STEPS
    chain, sink = EventChain(unfinalized=0), FakeSink()
    for _ in range(spans * SPAN_LENGTH):
        chain.mine()
    follower = make_follower(chain, sink)
    assert not await follower.catch_up()
    assert follower.tip == chain.blocks[MAX_STEPS * SPAN_LENGTH].header
    await follower.catch_up()
    assert follower.tip == chain.blocks[-1].header


async def test_follower_survives_a_reorg_of_an_unfinalized_deployment() -> None:
    """The follower treats its first block as finalized, so it must start at a block that really is."""
    chain, sink = EventChain(unfinalized=5), FakeSink()
    chain.deployment = replace(DEPLOYMENT, deployed_at=BlockNumber(5))
    for project in range(1, 7):
        chain.mine([project])
    follower = make_follower(chain, sink)
    await follower.catch_up()
    chain.reorganise(3, [[7], [8], [9], [10]])
    await follower.catch_up()
    assert sink.list_live()[-4:] == [event for block in chain.blocks[-4:] for event in block.events]


class SlowChain(EventChain):
    """Fake chain that hangs on the second block range unless `is_quick` is set."""

    is_quick, is_left = False, False

    async def scan_final(self, first: BlockNumber, last: BlockNumber) -> AsyncGenerator[ScannedSpan]:
        try:
            async for span in super().scan_final(first, last):
                yield span
                if not self.is_quick:
                    await asyncio.Event().wait()
        finally:
            self.is_left = True


class FailingSink(FakeSink):
    """Sink that fails after the follower has requested the next block range."""

    async def publish(self, records: Sequence[TimedRecord]) -> None:
        await let_others_run()
        raise Retry(Reason.BUS_UNREACHABLE, "send records")


@pytest.mark.parametrize("is_quick", [False, True])
async def test_bus_failure_stops_the_read_ahead_and_raises_retry(is_quick: bool) -> None:
    chain = SlowChain(unfinalized=0)
    chain.is_quick = is_quick
    for _ in range(3 * SPAN_LENGTH):
        chain.mine([1])
    with pytest.raises(Retry):
        await within(make_follower(chain, FailingSink()).catch_up())
    assert chain.is_left


class RestlessChain(EventChain):
    """Fake chain that reorgs once, right after the first blocks are fetched."""

    is_calm = False

    async def fetch_blocks(self, headers: Sequence[Header]) -> Sequence[Block]:
        blocks = await super().fetch_blocks(headers)
        if not self.is_calm:
            self.is_calm = True
            self.reorganise(len(self.blocks) - 1, [[2]] * len(self.blocks))
        return blocks


async def test_reorg_during_a_read_continues_immediately_on_the_new_branch() -> None:
    chain, sink = RestlessChain(unfinalized=2 * BLOCKS_AT_ONCE), FakeSink()
    for _ in range(BLOCKS_AT_ONCE + 1):
        chain.mine([1])
    follower = make_follower(chain, sink)
    assert not await follower.catch_up()
    assert await follower.catch_up()
    assert sink.list_live() == [event for block in chain.blocks for event in block.events]


@pytest.mark.parametrize("effects", range(7))
async def test_consumers_end_on_the_new_branch_after_a_reorg_during_downtime(effects: int) -> None:
    """The follower is killed after each possible write. Its successor must still know what was published."""
    chain, sink = EventChain(), FakeSink()
    await make_follower(chain, sink).catch_up()
    chain.mine([1])
    sink.effects_left = effects
    with suppress(Crash):
        await make_follower(chain, sink).catch_up()

    sink.effects_left = None
    chain.reorganise(1, [[2]])
    await make_follower(chain, sink).catch_up()
    assert [event.project_id for event in sink.list_live()] == [2]


async def test_follower_halts_on_a_fork_below_the_finalized_block() -> None:
    chain, _, follower = await follow(*range(1, 8), unfinalized=2)
    chain.reorganise(4, [[], [], [], [], []])
    with pytest.raises(Invalid, match=r"^deep_fork:"):
        await follower.catch_up()


async def test_long_chain_is_read_in_bounded_steps() -> None:
    length = 2 * MAX_STEPS * BLOCKS_AT_ONCE + 1
    chain, sink = EventChain(unfinalized=length), FakeSink()
    for _ in range(length):
        chain.mine()
    follower = make_follower(chain, sink)
    assert [await follower.catch_up() for _ in range(3)] == [False, False, True]
    assert follower.tip == chain.blocks[-1].header


async def test_follower_starts_and_restarts_without_any_finalized_block() -> None:
    chain, sink = EventChain(), FakeSink()
    chain.names_final = False
    chain.mine([1])
    await make_follower(chain, sink).catch_up()
    chain.reorganise(1, [[2], [3]])
    await make_follower(chain, sink).catch_up()
    assert list_projects(sink) == [1, -1, 2, 3]


async def test_follower_retries_if_the_node_is_behind_the_anchor_block() -> None:
    chain, _, follower = await follow(*range(6), unfinalized=1)
    chain.visible = 2
    with pytest.raises(Retry):
        await follower.catch_up()


def test_checkpoint_of_another_deployment_is_rejected() -> None:
    view = jump(None, make_header(0))
    checkpoint = Checkpoint(DEPLOYMENT.chain_id, Address(b"\x99" * 20), view)
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        ChainFollower(EventChain(), FakeSink(), confirmations=0).restore(checkpoint)


# ---- markets


@pytest.mark.parametrize(
    ("last", "unfinalized", "deployed_at", "repeated"),
    [(4, 5, 3, [-4, -3, -2, -1, 1, 2, 3, 4]), (6, 1, 3, [-6, 3, 4, 5, 6]), (1, 5, 9, [])],
    ids=["no block is final", "below the final block", "after the tip"],
)
async def test_blocks_since_a_new_market_was_deployed_are_reread_once(
    last: int, unfinalized: int, deployed_at: int, repeated: list[int]
) -> None:
    """When the indexer first read those blocks, it did not know the new market's contract."""
    chain, sink, _ = await follow(*range(1, last + 1), unfinalized=unfinalized)
    market = LaterMarket(1, Address(b"\x14" * 20), deployed_at=BlockNumber(deployed_at))
    chain.deployment = replace(DEPLOYMENT, later_markets=(market,))
    for _ in range(2):
        await make_follower(chain, sink).catch_up()
        assert list_projects(sink) == [*range(1, last + 1), *repeated]


async def test_idle_follower_reads_the_finalized_block_rarely_and_still_retracts() -> None:
    chain, sink, follower = await follow(1, unfinalized=8)
    anchors = set[int]()
    for _ in range(2 * FINALITY_BLOCKS // 5):
        for _ in range(5):
            chain.mine()
        await follower.catch_up(is_idle=True)
        anchors.add(sink.checkpoint.view.anchor.number)
    assert len(anchors) == 3  # the first one, and one for each read

    chain.mine([2])
    chain.mine()
    await follower.catch_up(is_idle=True)
    chain.reorganise(8, [[3], *[[]] * 9])
    await follower.catch_up(is_idle=True)
    assert list_projects(sink) == [1, 2, -2, 3]


async def test_event_that_was_omitted_from_a_skipped_block_is_found_at_the_next_pass() -> None:
    chain, sink, follower = await follow(1, unfinalized=64)
    for projects in ([], [2], []):
        chain.mine(projects)
    chain.unindexed = {3}
    await follower.catch_up(is_idle=True)
    assert (list_projects(sink), follower.tip) == ([1], chain.blocks[-1].header)

    chain.unindexed = set()
    chain.mine()
    chain.mine()
    await follower.catch_up(is_idle=True)
    assert list_projects(sink) == [1, 2]


@pytest.mark.parametrize("blocks", [1, 20], ids=["block by block", "after an outage"])
async def test_skipped_blocks_are_read_again_before_they_are_forgotten(blocks: int) -> None:
    chain, sink, follower = await follow(1)
    for projects in ([], [2], []):
        chain.mine(projects)
    chain.unindexed = {3}
    await follower.catch_up(is_idle=True)
    while len(chain.blocks) < 20:
        for _ in range(blocks):
            chain.mine([3])
        await make_follower(chain, sink).catch_up()
    assert sink.list_live() == [event for block in chain.blocks for event in block.events]
