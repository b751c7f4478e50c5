"""Tests for which revealed models the upload service pins, and when it retries."""

from dataclasses import dataclass, field
from typing import Any

import pytest

from services.gateway.pinning import GAP_PASSES, KEPT_BLOCKS, LAST_PASSES, LATE_BLOCKS, Pinner
from tests.kit.chain.contract_node import build_log
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake import build_stored_project
from tests.kit.chain.fake_rpc import FakeRpc
from zarathustra.chain.events.file_events import EventCursor
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Retry
from zarathustra.core.events import SubmissionRevealed
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Cid, ProjectId, SubmissionIndex
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import PinEnd

DEPLOYED_AT, HEAD = BlockNumber(10), BlockNumber(1_000)
PROJECT = ProjectId(1)
BLOCK = {"hash": "0x" + "11" * 32, "logsBloom": "0x01"}


@dataclass
class World:
    """A fake chain with reveals by block, and an in-memory store."""

    reveals: list[tuple[int, str]] = field(default_factory=list)
    store: MemoryStore = field(default_factory=MemoryStore)
    is_store_up: bool = True
    oldest_log: int = 0
    head: BlockNumber = HEAD
    project_id: ProjectId = PROJECT  # the project of every reveal

    def build_pinner(self) -> Pinner:
        rpc = FakeRpc({"eth_getBlockByNumber": lambda *_: BLOCK, "eth_getLogs": self.find_logs})
        return Pinner(
            EventCursor(rpc, DEPLOYMENT),
            self.store,
            Runtime("gateway"),
            fetch_head=self.fetch_head,
            fetch_project=self.fetch_project,
            chain_id=1,
            probe_store=self.probe,
        )

    async def reveal(self, content: bytes, *, block: int) -> Cid:
        cid = await self.store.add(content, is_pinned=False)
        self.reveals.append((block, cid))
        return cid

    def find_logs(self, query: dict[str, Any]) -> list[Any]:
        if "blockHash" in query:
            return ["another contract's log"]
        first, last = int(query["fromBlock"], 16), int(query["toBlock"], 16)
        if first < self.oldest_log:
            raise HistoryPruned
        return [
            build_log(SubmissionRevealed(self.project_id, SubmissionIndex(1), cid), block)
            for block, cid in self.reveals
            if first <= block <= last
        ]

    async def fetch_head(self) -> BlockNumber:
        return self.head

    async def fetch_project(self, project_id: ProjectId) -> StoredProject:
        return build_stored_project(open_until=HEAD * project_id)

    async def probe(self) -> None:
        if not self.is_store_up:
            raise Retry(Reason.UNAVAILABLE, "ask the own node")


async def test_only_revealed_files_present_in_the_store_are_pinned() -> None:
    world = World(reveals=[(11, "no CID"), (12, "bafkreibnoelefnzgwbcacyt4vh52ymxvzbjq7mmqhtcnwarfq4lzegsiqe")])
    revealed = await world.reveal(b"revealed", block=13)
    hidden = await world.store.add(b"hidden", is_pinned=False)
    await world.build_pinner().pin_revealed()
    assert world.store.is_pinned(revealed)
    assert not world.store.is_pinned(hidden)


async def test_reveal_is_pinned_after_a_store_outage() -> None:
    world = World(is_store_up=False)
    revealed = await world.reveal(b"revealed", block=DEPLOYED_AT)
    pinner = world.build_pinner()
    with pytest.raises(Retry):
        await pinner.pin_revealed()
    world.is_store_up = True
    await pinner.pin_revealed()
    assert world.store.is_pinned(revealed)


async def test_recent_blocks_are_rescanned_for_reorgs_and_late_files() -> None:
    world = World()
    pinner = world.build_pinner()
    await pinner.pin_revealed()
    late = await world.reveal(b"late", block=HEAD - LATE_BLOCKS)
    await pinner.pin_revealed()
    assert world.store.is_pinned(late)


async def test_pinning_interrupted_by_a_store_outage_finishes_in_the_next_pass() -> None:
    """An unreachable store looks like a missing file, and the reveal may be too old to be scanned again."""
    world = World(store=FalteringStore())
    revealed = await world.reveal(b"revealed", block=DEPLOYED_AT)
    pinner = world.build_pinner()
    await pinner.pin_revealed()
    assert not world.store.is_pinned(revealed)
    await pinner.pin_revealed()
    assert world.store.is_pinned(revealed)


async def test_missing_file_is_retried_with_backoff() -> None:
    store = FalteringStore(failures=10**6)
    world = World(store=store)
    await world.reveal(b"elsewhere", block=DEPLOYED_AT)
    pinner = world.build_pinner()
    for _ in range(3 * LAST_PASSES):
        await pinner.pin_revealed()
    assert store.asked == 1 + LAST_PASSES.bit_length()


async def test_pin_is_removed_four_weeks_after_the_project_ends_despite_a_restart() -> None:
    world = World()
    revealed = await world.reveal(b"revealed", block=13)
    for later, is_kept in ((0, True), (KEPT_BLOCKS - 1, True), (KEPT_BLOCKS, False)):
        world.head = BlockNumber(HEAD + later)
        await world.build_pinner().pin_revealed()
        assert world.store.is_pinned(revealed) == is_kept


async def test_model_reused_in_a_later_project_stays_pinned_until_that_one_ends() -> None:
    world = World()
    revealed = await world.reveal(b"revealed", block=13)
    pinner = world.build_pinner()
    await pinner.pin_revealed()
    world.project_id, world.head = ProjectId(2), BlockNumber(HEAD + KEPT_BLOCKS)
    world.reveals.append((world.head, revealed))
    await pinner.pin_revealed()
    assert world.store.is_pinned(revealed)


class FalteringStore(MemoryStore):
    """A store whose first `failures` pin requests fail."""

    def __init__(self, failures: int = 1) -> None:
        super().__init__()
        self.asked, self._failures = 0, failures

    async def pin(self, cid: str, *, max_bytes: int = MAX_ARTEFACT_BYTES, end: PinEnd | None = None) -> None:
        self.asked += 1
        if self.asked <= self._failures:
            raise Retry(Reason.UNAVAILABLE, "ask IPFS node")
        await super().pin(cid, max_bytes=max_bytes, end=end)


async def test_new_model_is_pinned_on_a_node_without_old_logs() -> None:
    world = World(oldest_log=HEAD - 100)
    revealed = await world.reveal(b"revealed", block=HEAD - 10)
    await world.build_pinner().pin_revealed()
    assert world.store.is_pinned(revealed)


async def test_skipped_reveal_is_pinned_once_the_node_has_its_log() -> None:
    world = World(oldest_log=HEAD - 200)
    revealed, pinner = await world.reveal(b"revealed", block=DEPLOYED_AT), world.build_pinner()
    await pinner.pin_revealed()
    world.oldest_log = 0
    for _ in range(GAP_PASSES):
        await pinner.pin_revealed()
    assert world.store.is_pinned(revealed)
