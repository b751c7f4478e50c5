"""Tests for computing an operator's earnings and voting rate from chain events, counting each event once."""

from typing import Final

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.projects import store_task
from tests.kit.chain.tasks import name_task
from tests.kit.metrics import count
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.standing import Standing
from zarathustra.chain.stored import OperatorRecord, OperatorStatus
from zarathustra.core.events import Credited, FeesClaimed, TaskSubmitted
from zarathustra.core.types import ZERO_ADDRESS, Address, Attempt, BlockNumber, OperatorId, SetVersion, Slot, Wei
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.status.earnings import Earnings
from zarathustra.operator.status.votes import LOOKBACK_BLOCKS, SCORED_TASKS, is_losing_votes
from zarathustra.operator.wiring import OperatorChain
from zarathustra.telemetry.metrics import Metrics

OTHER, US = OperatorId(b"\x01" * 20), OperatorId(b"\x02" * 20)
RECEIVER = Address(b"\x0e" * 20)
OTHERS_VOTE, OUR_VOTE = 0b01, 0b10
BEFORE_US, WITH_US = SetVersion(1), SetVersion(2)
NOW: Final = BlockNumber(2 * LOOKBACK_BLOCKS)


class Scene:
    """A fake node with settled tasks, and the `Earnings` reader for our operator."""

    def __init__(self, **options: bool) -> None:
        self.node = ContractNode(head=NOW + 10)
        self.node.put_operators(BEFORE_US, OTHER)
        self.node.put_operators(WITH_US, OTHER, US)
        self.metrics = Metrics("validator")
        reader = ChainTaskReader(self.node.rpc, DEPLOYMENT)
        clock = BlockClock(reader.fetch_block_number, poll_seconds=1)
        chain = OperatorChain(self.node.rpc, reader, clock, DEPLOYMENT, DOMAIN)
        self._earnings = Earnings(chain, EventSearch(self.node.rpc, DEPLOYMENT), US, self.metrics, **options)

    def claim(self, block: int, amount: int) -> None:
        self.node.events += [
            (block, FeesClaimed(US, 0, 1)),
            (block, Credited(RECEIVER, ZERO_ADDRESS, Wei(amount))),
        ]

    def settle(self, block: int, bitmap: int, version: SetVersion = WITH_US) -> None:
        """Settle a task with votes from the operator slots in `bitmap`."""
        task_id = name_task(("settled", len(self.node.events)))
        store_task(self.node, task_id, opened_at=BlockNumber(block), set_version=version)
        settled = TaskSubmitted(task_id, Attempt(0), OTHER, OTHER, b"\x01" * 32, bitmap, Wei(1), 1, "bafkreport")
        self.node.events.append((block, settled))

    async def read(self, block: int, *, claimed: int = 0) -> None:
        record = OperatorRecord(
            OperatorStatus.ACTIVE, Slot(1), Wei(1), RECEIVER, RECEIVER, US, BlockNumber(0), WITH_US, 0
        )
        await self._earnings.read(Standing(US, BlockNumber(block), record, WITH_US, settlements=9, claimed=claimed))

    @property
    def fees(self) -> float:
        return count(
            self.metrics, "eigen_fees_earned_total", avs_name="zarathustra", token=format_address(ZERO_ADDRESS)
        )

    @property
    def score(self) -> float | None:
        return self.metrics.registry.get_sample_value("eigen_performance_score", {"avs_name": "zarathustra"})


async def test_score_is_updated_even_if_the_node_has_pruned_old_blocks() -> None:
    scene = Scene()
    scene.settle(NOW, OUR_VOTE)
    find_block = scene.node.rpc.answers["eth_getBlockByNumber"]
    scene.node.rpc.answers["eth_getBlockByNumber"] = lambda name, full: (
        None if name == "0x1" else find_block(name, full)
    )
    with pytest.raises(HistoryPruned):
        await scene.read(NOW, claimed=2)
    assert scene.score == 100


async def test_each_fee_claim_since_deployment_is_counted_once() -> None:
    scene = Scene()
    scene.claim(1, 5)
    scene.claim(NOW, 7)
    await scene.read(NOW, claimed=2)
    assert scene.fees == 5 + 7
    scene.claim(NOW + 1, 11)
    await scene.read(NOW + 1, claimed=3)
    assert scene.fees == 5 + 7 + 11


async def test_without_lifetime_metrics_fees_count_from_the_start() -> None:
    scene = Scene(is_lifetime=False)
    scene.claim(1, 5)
    await scene.read(NOW - 1, claimed=1)
    scene.claim(NOW, 7)
    await scene.read(NOW, claimed=2)
    assert scene.fees == 7


async def test_claims_are_not_searched_for_if_the_contract_reports_none() -> None:
    scene = Scene()
    scene.claim(1, 5)
    await scene.read(NOW, claimed=0)
    assert scene.fees == 0


async def test_first_read_scores_vote_participation_over_the_last_day() -> None:
    scene = Scene()
    scene.settle(NOW - LOOKBACK_BLOCKS - 1, OUR_VOTE)  # too old
    scene.settle(NOW - LOOKBACK_BLOCKS, OUR_VOTE | OTHERS_VOTE)
    scene.settle(NOW, OTHERS_VOTE)
    scene.settle(NOW, OTHERS_VOTE, BEFORE_US)  # we were not in this operator set
    await scene.read(NOW)
    assert scene.score == 50


async def test_later_reads_score_new_tasks_and_keep_only_the_last_hundred() -> None:
    scene = Scene()
    await scene.read(NOW - 1)
    assert scene.score == 100  # no vote was missed yet
    scene.settle(NOW, OTHERS_VOTE)
    await scene.read(NOW)
    assert scene.score == 0
    scene.settle(NOW + 1, OUR_VOTE)
    await scene.read(NOW + 1)
    assert scene.score == 50
    for _ in range(SCORED_TASKS - 1):
        scene.settle(NOW + 2, OUR_VOTE)
    await scene.read(NOW + 2)
    assert scene.score == 100


async def test_missed_tasks_count_from_the_last_vote_that_counted() -> None:
    scene = Scene()
    for bitmap in (OTHERS_VOTE, OUR_VOTE, OTHERS_VOTE, OTHERS_VOTE):
        scene.settle(NOW, bitmap)
    await scene.read(NOW)
    assert count(scene.metrics, "missed_tasks") == 2


@pytest.mark.parametrize(
    ("votes", "is_losing"),
    [("", False), ("-", False), ("--", True), ("++++--", False), ("++++---", True), ("---+", False)],
)
def test_votes_are_lost_after_several_misses_in_a_row(votes: str, is_losing: bool) -> None:
    assert is_losing_votes([one == "+" for one in votes]) is is_losing
