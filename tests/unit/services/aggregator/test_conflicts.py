"""Tests for filing proofs of conflicting votes on chain: timing, deduplication and failures."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

import pytest

from services.aggregator.conflicts import ConflictFiler, FilerPorts
from tests.kit.aggregation.signed import TURN_BLOCKS, open_chain, sign_conflict, signer_of
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake import ChainDriver, FakeSender, running_clock
from tests.kit.chain.tasks import SEED_BLOCK, build_task
from tests.kit.metrics import count
from tests.kit.waiting import let_others_run, until, within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import ConflictFound
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import OperatorId, Slot
from zarathustra.telemetry.metrics import Metrics

US, CULPRIT = 0, 2
TAKEOVER_BLOCKS = 6
OUR_TURN = SEED_BLOCK + 3 * TURN_BLOCKS - SEED_BLOCK % (3 * TURN_BLOCKS) - 1  # the next block begins slot 0's turn
AFTER_OURS = OUR_TURN + TURN_BLOCKS
TASK = build_task()
FOUND = sign_conflict(TASK, CULPRIT)


@dataclass
class Scene:
    """A conflict filer on a fake chain. `sender` records the proofs that it files."""

    driver: ChainDriver
    sender: FakeSender
    metrics: Metrics
    filer: ConflictFiler

    async def file(self, found: ConflictFound = FOUND) -> None:
        await within(self.filer.file(found))

    def count_ending(self, ending: str) -> float:
        return count(self.metrics, "conflict_proofs_total", ending=ending)


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    chain, metrics = open_chain(TASK, head=OUR_TURN), Metrics("aggregator")
    sender = FakeSender(chain, signer_of(US).operator_id)
    async with running_clock(chain) as driver:
        ports = FilerPorts(chain, sender, driver.clock, DEPLOYMENT)
        yield Scene(driver, sender, metrics, ConflictFiler(ports, metrics, takeover_blocks=TAKEOVER_BLOCKS))


# ---- timing


async def test_conflict_is_filed_at_once_on_our_turn_with_slot_and_header(scene: Scene) -> None:
    await scene.file()

    assert scene.sender.proven == [FOUND]
    header = await scene.driver.chain.fetch_seed_header(TASK.seed_block)
    assert scene.sender.proofs == [(Slot(CULPRIT), header)]
    assert scene.count_ending("filed") == 1


async def test_filing_out_of_turn_waits_and_then_takes_over(scene: Scene) -> None:
    await scene.driver.mine_to(AFTER_OURS)
    filing = asyncio.create_task(scene.file())
    for waited in range(TAKEOVER_BLOCKS):
        await until(lambda waited=waited: scene.driver.chain.task_reads >= waited + 1)  # type: ignore[misc]
        assert scene.sender.proven == []
        await scene.driver.mine_to(AFTER_OURS + waited + 1)

    await filing
    assert scene.sender.proven == [FOUND]


async def test_nothing_is_sent_if_another_aggregator_files_first(scene: Scene) -> None:
    await scene.driver.mine_to(AFTER_OURS)
    filing = asyncio.create_task(scene.file())
    await let_others_run()
    scene.driver.chain.slashed.add((TASK.task_id, FOUND.operator))
    await scene.driver.mine_to(AFTER_OURS + TAKEOVER_BLOCKS)

    await filing
    assert scene.sender.proven == []
    assert scene.count_ending("not_needed") == 1


async def test_conflict_is_filed_even_if_the_task_is_settled(scene: Scene) -> None:
    scene.driver.chain.close_task(TASK.task_id)
    assert scene.driver.chain.get_task(TASK.task_id).status is TaskStatus.SETTLED
    await scene.file()
    assert scene.sender.proven == [FOUND]


# ---- no duplicates, and no proofs for another input


async def test_conflict_redelivered_after_a_crash_is_filed_once(scene: Scene) -> None:
    await scene.file()
    await scene.file()

    assert scene.sender.proven == [FOUND]
    assert (scene.count_ending("filed"), scene.count_ending("not_needed")) == (1, 1)


async def test_second_conflict_of_an_operator_in_one_task_is_not_filed(scene: Scene) -> None:
    await scene.file()
    await scene.file(replace(FOUND, first=FOUND.second, second=FOUND.first))

    assert scene.sender.proven == [FOUND]


async def test_conflicts_of_two_operators_are_both_filed(scene: Scene) -> None:
    other = sign_conflict(TASK, 1)
    await scene.file()
    await scene.file(other)

    assert scene.sender.proven == [FOUND, other]


@pytest.mark.parametrize("names", [["first"], ["second"], ["first", "second"]], ids="".join)
async def test_conflict_with_a_vote_on_another_input_is_not_filed(scene: Scene, names: list[str]) -> None:
    votes = {name: getattr(FOUND, name) for name in names}
    other = {name: replace(vote.evaluation, input_hash=b"\x1f" * 32) for name, vote in votes.items()}
    await scene.file(replace(FOUND, **{name: replace(vote, evaluation=other[name]) for name, vote in votes.items()}))

    assert scene.sender.proven == []
    assert scene.count_ending("wrong_input") == 1


async def test_conflict_is_not_filed_if_the_seed_block_is_reorged_while_waiting(scene: Scene) -> None:
    await scene.driver.mine_to(AFTER_OURS)
    filing = asyncio.create_task(scene.file())
    await let_others_run()
    depth = AFTER_OURS - TASK.seed_block + 1
    await scene.driver.reorganise(depth, mined=depth + TAKEOVER_BLOCKS)

    await filing
    assert scene.sender.proven == []
    assert scene.count_ending("wrong_input") == 1


# ---- failures


async def test_reverted_filing_is_counted_and_the_next_conflict_is_filed(scene: Scene) -> None:
    scene.sender.refusal = Invalid(Reason.REVERTED, "send", error="BadAggregateSignature")
    await scene.file()
    assert scene.count_ending("reverted") == 1

    scene.sender.refusal = None
    other = sign_conflict(TASK, 1)
    await scene.file(other)
    assert scene.sender.proven == [other]


async def test_conflict_of_an_operator_outside_the_task_set_is_not_filed(scene: Scene) -> None:
    await scene.file(replace(FOUND, operator=OperatorId(b"\x99" * 20)))
    assert scene.sender.proven == []
    assert scene.count_ending("unknown_operator") == 1


async def test_unreachable_node_raises_retry_and_the_conflict_is_filed_later(scene: Scene) -> None:
    scene.driver.chain.is_reachable = False
    with pytest.raises(Retry):
        await scene.file()
    scene.driver.chain.is_reachable = True
    await scene.file()
    assert scene.sender.proven == [FOUND]


async def test_conflict_for_a_reorged_task_is_rejected(scene: Scene) -> None:
    scene.driver.chain.remove_task(TASK.task_id)
    with pytest.raises(Invalid, match=r"^unknown_task:"):
        await scene.file()


async def test_proof_waits_without_further_tries_until_gas_is_below_the_cap(scene: Scene) -> None:
    scene.sender.is_above_cap = True
    filing = asyncio.create_task(scene.file())
    await until(lambda: scene.sender.gas_refusals == 1)
    reads = scene.driver.chain.task_reads
    await scene.driver.mine(3 * TAKEOVER_BLOCKS)
    assert (scene.sender.gas_refusals, scene.driver.chain.task_reads) == (1, reads)

    scene.sender.is_above_cap = False
    await scene.driver.mine(3 * TURN_BLOCKS)
    await filing
    assert scene.sender.proven == [FOUND]
