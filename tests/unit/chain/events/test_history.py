"""Tests for rebuilding task inputs from event logs, when the RPC node may omit or alter events."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import (
    BASELINE_CID,
    CHALLENGER_CID,
    CREATED_AT,
    OPENED_AT,
    PROJECT,
    REVEALED_AT,
    TASK,
    TASK_INPUT,
    build_params,
    store_project,
    store_submission,
    store_task,
)
from zarathustra.chain.abi import ATTESTATION_CENTER, GOVERNANCE, MODEL_SUBMISSION
from zarathustra.chain.market import RELEASE_MARGIN, MarketReader
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.stored import MarketLimits, RewardStatus, WithheldReward, WithheldRewardRef
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Retry
from zarathustra.core.events import (
    Fact,
    ProjectCreated,
    RewardWithheld,
    SubmissionCommitted,
    SubmissionReopened,
    SubmissionRevealed,
    SubmissionSettled,
    TaskOpened,
)
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Address, BlockNumber, Cid, Micro, ProjectId, SubmissionIndex, Wei

OTHER_CID = Cid("bafkanother")
FIRST = SubmissionIndex(1)
UNTIL = BlockNumber(95)  # when a withheld reward can be released
LIMITS = MarketLimits(
    max_pending=16,
    max_pending_per_account=2,
    open_timeout=7_200,
    min_attempt_blocks=10,
    min_dispute_blocks=0,
    max_dispute_blocks=300,
    resolve_blocks=200,
    dispute_bond=Wei(1),
    coin_min_fee=Wei(1),
)
LONGEST = LIMITS.max_dispute_blocks + LIMITS.resolve_blocks + RELEASE_MARGIN  # in blocks


@dataclass
class Scene:
    """A fake node with one project, its first submission and that submission's task, plus fresh readers."""

    node: ContractNode
    tasks: ChainTaskReader
    market: MarketReader

    def change(self, kind: type[Fact], change: Callable[[Any], Fact]) -> None:
        """Make the node alter every event of the given type."""
        self.node.events = [
            (block, change(fact) if isinstance(fact, kind) else fact) for block, fact in self.node.events
        ]

    def drop(self, kind: type[Fact]) -> None:
        """Make the node omit every event of the given type."""
        self.node.events = [(block, fact) for block, fact in self.node.events if not isinstance(fact, kind)]


@pytest.fixture
def scene() -> Scene:
    node = ContractNode()
    store_project(node)
    store_submission(node)
    store_task(node)
    return Scene(node, ChainTaskReader(node.rpc, DEPLOYMENT), MarketReader(node.rpc, DEPLOYMENT))


# ---- a task's input


async def test_task_input_is_rebuilt_from_an_honest_node(scene: Scene) -> None:
    task = await scene.tasks.fetch_task(TASK)
    assert task.input == TASK_INPUT
    assert task.seed_block == OPENED_AT + build_params().seed_delay


async def test_each_task_event_is_requested_only_from_its_own_block(scene: Scene) -> None:
    await scene.tasks.fetch_task(TASK)
    asked = [call.params[0] for call in scene.node.rpc.calls if call.method == "eth_getLogs"]
    assert [(query["fromBlock"], query["toBlock"]) for query in asked] == [
        (hex(block), hex(block)) for block in (CREATED_AT, OPENED_AT, REVEALED_AT)
    ]


async def test_fetching_a_task_twice_reads_its_events_once(scene: Scene) -> None:
    first = await scene.tasks.fetch_task(TASK)
    asked = scene.node.count_calls("eth_getLogs")
    assert await scene.tasks.fetch_task(TASK) == first
    assert scene.node.count_calls("eth_getLogs") == asked


async def test_fetch_task_ignores_unrelated_events_in_the_same_blocks(scene: Scene) -> None:
    other = replace(build_params(), evaluator_cid=OTHER_CID)
    scene.node.events = [
        (CREATED_AT, ProjectCreated(ProjectId(PROJECT + 1), DEPLOYMENT.governance, build_params())),
        (CREATED_AT, ProjectCreated(PROJECT, DEPLOYMENT.governance, other)),
        (REVEALED_AT, SubmissionRevealed(PROJECT, SubmissionIndex(2), CHALLENGER_CID)),
        (REVEALED_AT, SubmissionRevealed(PROJECT, FIRST, OTHER_CID)),
        *scene.node.events,
    ]
    assert (await scene.tasks.fetch_task(TASK)).input == TASK_INPUT


@pytest.mark.parametrize("kind", [ProjectCreated, SubmissionRevealed, TaskOpened])
async def test_event_omitted_by_the_node_is_named_in_the_error(scene: Scene, kind: type[Fact]) -> None:
    scene.drop(kind)
    with pytest.raises(Retry, match=f"^rpc_error:.*{kind.__name__}"):
        await scene.tasks.fetch_task(TASK)


@pytest.mark.parametrize(
    "name",
    [
        *("architecture_cid", "evaluator_cid", "parameters_cid", "rounds", "alpha_ppm", "tolerance", "fee", "bond"),
        *("max_reward", "min_gain", "quorum_bps", "seed_delay"),
    ],
)
async def test_project_parameter_altered_by_the_node_is_rejected(scene: Scene, name: str) -> None:
    value = OTHER_CID if name.endswith("_cid") else getattr(build_params(), name) + 1
    scene.change(ProjectCreated, lambda fact: replace(fact, params=replace(fact.params, **{name: value})))
    with pytest.raises(Retry, match=r"^rpc_error:.*ProjectCreated"):
        await scene.tasks.fetch_task(TASK)


async def test_challenger_cid_altered_by_the_node_is_rejected(scene: Scene) -> None:
    scene.change(SubmissionRevealed, lambda fact: replace(fact, parameters_cid=OTHER_CID))
    with pytest.raises(Retry, match=r"^rpc_error:.*SubmissionRevealed"):
        await scene.tasks.fetch_task(TASK)


@pytest.mark.parametrize("changes", [{"k": 1}, {"champion_index": FIRST}])
async def test_altered_task_opening_number_fails_the_input_root_check(scene: Scene, changes: dict[str, Any]) -> None:
    scene.change(TaskOpened, lambda fact: replace(fact, **changes))
    with pytest.raises(Retry, match=r"^rpc_error:.*input root"):
        await scene.tasks.fetch_task(TASK)


async def test_rejected_task_is_read_again_once_the_node_is_honest(scene: Scene) -> None:
    honest = list(scene.node.events)
    scene.change(TaskOpened, lambda fact: replace(fact, k=1))
    with pytest.raises(Retry):
        await scene.tasks.fetch_task(TASK)
    scene.node.events = honest
    assert (await scene.tasks.fetch_task(TASK)).input == TASK_INPUT


async def test_project_parameters_are_read_again_after_a_reorg_replaces_them(scene: Scene) -> None:
    """The project keeps its number and block, but has a different baseline and seed delay."""
    await scene.market.fetch_project(PROJECT)
    other = replace(build_params(), seed_delay=build_params().seed_delay + 1, parameters_cid=OTHER_CID)
    scene.node.events.clear()
    store_project(scene.node, other)
    assert (await scene.market.fetch_project(PROJECT)).params == other
    assert await scene.market.fetch_parameters_cid(PROJECT, SubmissionIndex(0)) == OTHER_CID


# ---- projects and submissions


async def test_fetch_project_returns_the_published_project(scene: Scene) -> None:
    assert (await scene.market.fetch_project(PROJECT)).params == build_params()


async def test_project_closed_by_its_owner_is_still_readable(scene: Scene) -> None:
    """Closing lowers the stored `open_until`, but the published parameters stay the same."""
    store_project(scene.node, open_until=BlockNumber(50))
    project = await scene.market.fetch_project(PROJECT)
    assert (project.open_until, project.params.open_until) == (50, build_params().open_until)


async def test_baseline_champion_cid_matches_its_hash(scene: Scene) -> None:
    assert await scene.market.fetch_champion_cid(PROJECT) == BASELINE_CID


async def test_baseline_cid_altered_by_the_node_is_rejected(scene: Scene) -> None:
    scene.change(ProjectCreated, lambda fact: replace(fact, params=replace(fact.params, parameters_cid=OTHER_CID)))
    with pytest.raises(Retry, match=r"^rpc_error:.*ProjectCreated"):
        await scene.market.fetch_parameters_cid(PROJECT, SubmissionIndex(0))


async def test_unrevealed_submission_has_no_cid_and_needs_no_event_query(scene: Scene) -> None:
    store_submission(scene.node, status=SubmissionStatus.COMMITTED, content=b"\x77" * 32)
    submission = await scene.market.fetch_submission(PROJECT, FIRST)
    assert submission.parameters_cid == ""
    assert scene.node.count_calls("eth_getLogs") == 0


@pytest.mark.parametrize(
    ("outcome", "opening", "cid"),
    [
        (Outcome.UNREVEALED, 0, ""),
        (Outcome.CANCELLED, 0, ""),
        (Outcome.CANCELLED, 1, CHALLENGER_CID),
        (Outcome.INVALID, 0, CHALLENGER_CID),
    ],
)
async def test_ended_submission_has_a_cid_only_if_it_was_revealed(
    scene: Scene, outcome: Outcome, opening: int, cid: str
) -> None:
    content = {} if cid else {"content": b"\x77" * 32}
    store_submission(scene.node, status=SubmissionStatus.FINAL, outcome=outcome, opening=opening, **content)
    scene.node.events.append((REVEALED_AT + 1, build_end(outcome)))
    assert (await scene.market.fetch_submission(PROJECT, FIRST)).parameters_cid == cid


async def test_final_submission_has_its_final_scores(scene: Scene) -> None:
    store_submission(scene.node, status=SubmissionStatus.FINAL, outcome=Outcome.IMPROVED)
    scene.node.events.append((scene.node.head, build_end(Outcome.IMPROVED)))
    submission = await scene.market.fetch_submission(PROJECT, FIRST)
    assert (submission.champion_score, submission.challenger_score, submission.gain_lower_bound) == (1, 2, 3)
    assert submission.task_id == TASK
    assert submission.parameters_cid == CHALLENGER_CID


async def test_submission_is_rejected_if_the_node_omits_its_final_event(scene: Scene) -> None:
    store_submission(scene.node, status=SubmissionStatus.FINAL, outcome=Outcome.IMPROVED)
    with pytest.raises(Retry, match=r"^rpc_error:.*SubmissionSettled"):
        await scene.market.fetch_submission(PROJECT, FIRST)


async def test_submission_cid_altered_by_the_node_is_rejected(scene: Scene) -> None:
    store_submission(scene.node, content=cid_hash(OTHER_CID))
    with pytest.raises(Retry, match=r"^rpc_error:.*SubmissionRevealed"):
        await scene.market.fetch_submission(PROJECT, FIRST)


async def test_find_submission_matches_the_commitment_from_the_start_block_on(scene: Scene) -> None:
    """A client that was killed uses this to find out whether its commit was sent."""
    wanted, first = b"\x0c" * 32, BlockNumber(70)
    for block, index, commitment in ((69, 2, wanted), (70, 3, bytes(32)), (71, 4, wanted)):
        committed = SubmissionCommitted(PROJECT, SubmissionIndex(index), Address(bytes(20)), commitment)
        scene.node.events.append((block, committed))
    assert await scene.market.find_submission(PROJECT, wanted, first) == 4
    assert await scene.market.find_submission(PROJECT, wanted, BlockNumber(72)) is None


def build_end(outcome: Outcome) -> SubmissionSettled:
    return SubmissionSettled(PROJECT, FIRST, TASK, outcome, Micro(1), Micro(2), Micro(3))


async def test_market_reader_reads_each_counter_from_its_own_contract(scene: Scene) -> None:
    scene.node.put_view(GOVERNANCE, "latestVersion", value=4)
    scene.node.put_view(ATTESTATION_CENTER, "settlementCount", value=9)
    scene.node.put_view(MODEL_SUBMISSION, "projectCount", value=7)
    market = scene.market
    assert await market.fetch_latest_set_version() == 4
    assert await market.fetch_settlement_count() == 9
    assert await market.fetch_project_ids() == list(range(1, 8))


# ---- projects with new activity


async def test_every_recent_event_of_a_project_is_found(scene: Scene) -> None:
    first, last = BlockNumber(20), BlockNumber(30)
    other = ProjectId(PROJECT + 1)
    scene.node.events += [
        (first - 1, SubmissionReopened(ProjectId(PROJECT + 2), FIRST)),
        (first, SubmissionRevealed(PROJECT, FIRST, CHALLENGER_CID)),
        (last, SubmissionReopened(other, FIRST)),
        (last, build_end(Outcome.IMPROVED)),
        (last, SubmissionCommitted(ProjectId(PROJECT + 3), FIRST, Address(bytes(20)), bytes(32))),
    ]
    assert {(event.project_id, event.name) for event in await scene.market.fetch_project_events(first)} == {
        (PROJECT, "ProjectCreated"),
        (PROJECT, "SubmissionRevealed"),
        (other, "SubmissionReopened"),
        (PROJECT, "SubmissionSettled"),
        (PROJECT + 3, "SubmissionCommitted"),
    }


# ---- withheld rewards


async def test_released_reward_is_not_listed_as_withheld(scene: Scene) -> None:
    withhold(scene.node, FIRST, RewardStatus.WITHHELD)
    withhold(scene.node, SubmissionIndex(2), RewardStatus.NONE)
    withhold(scene.node, SubmissionIndex(3), RewardStatus.DISPUTED)
    found = await scene.market.fetch_withheld_rewards()
    assert found == [WithheldRewardRef(PROJECT, index, UNTIL) for index in (FIRST, SubmissionIndex(3))]


@pytest.mark.parametrize(("age", "is_found"), [(LONGEST, True), (LONGEST + 1, False)])
async def test_rewards_older_than_the_dispute_window_are_not_searched(scene: Scene, age: int, is_found: bool) -> None:
    scene.node.head = 50_000
    withhold(scene.node, FIRST, RewardStatus.WITHHELD, block=scene.node.head - age)
    assert bool(await scene.market.fetch_withheld_rewards()) is is_found


async def test_withheld_rewards_are_searched_from_the_oldest_block_of_a_pruned_node(scene: Scene) -> None:
    withhold(scene.node, FIRST, RewardStatus.WITHHELD, block=79)
    withhold(scene.node, SubmissionIndex(2), RewardStatus.WITHHELD, block=80)
    scene.node.prune_logs(before=80)
    assert await scene.market.fetch_withheld_rewards() == [WithheldRewardRef(PROJECT, SubmissionIndex(2), UNTIL)]


def withhold(node: ContractNode, index: SubmissionIndex, status: RewardStatus, *, block: int = 90) -> None:
    """Record a reward as withheld in `block`, with `status` as its current state in the contract."""
    node.events.append((block, RewardWithheld(PROJECT, index, Wei(1), UNTIL)))
    withheld = WithheldReward(status, Wei(1), UNTIL, SubmissionIndex(0), Micro(0), Address(bytes(20)))
    node.put_view(MODEL_SUBMISSION, "withheldReward", PROJECT, index, value=withheld)
    node.put_view(MODEL_SUBMISSION, "limits", value=LIMITS)
