"""Tests that after a reorg, events are retracted and all services continue on the new branch."""

from dataclasses import replace

import pytest

from tests.kit.chain.anvil import reorganise
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, FIRST, TERMS, PublishedProject, open_project
from tests.kit.simnet.stage import STAKE, Operator
from zarathustra.chain.contracts import SignedVote
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.digests import evaluation_hash, input_hash
from zarathustra.core.errors import Invalid
from zarathustra.core.events import (
    ChainEvent,
    Retracted,
    SubmissionReopened,
    SubmissionRevealed,
    TaskOpened,
    TaskSubmitted,
)
from zarathustra.core.messages import AttestationSigned, EvaluationProposed, TaskStalled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId, Topic
from zarathustra.signing.backends import FAST, load_backend

BLOCKS_AWAY = 2
# This reorg depth covers the seed block, its child and its parent. Anvil derives PREVRANDAO from the parent block, so
# the oldest replaced block keeps its value and must not be the seed block.
SEED_BLOCK_WITH_ITS_PARENT = 3


async def open_submission(net: Simnet, *, attempt_blocks: int = TERMS.attempt_blocks) -> tuple[PublishedProject, Task]:
    """Submit a model so that its task opens in the latest block, and let all services see that block."""
    published = await open_project(net, terms=replace(TERMS, attempt_blocks=attempt_blocks))
    await published.submit(BETTER_PARAMETERS)
    await net.wait_quiet()
    return published, await net.fetch_open_task()


async def test_reorged_reveal_is_retracted_and_settles_in_its_new_block(net: Simnet) -> None:
    published, task = await open_submission(net)
    await reorganise(net.rpc, 1)
    await net.wait_blocks(BLOCKS_AWAY)
    assert [type(event.fact) for event in list_retracted(net)] == [TaskOpened, SubmissionRevealed]
    assert all(net.services[f"performer-{n}"].count("failures_total", reason="retracted") == 1 for n in (1, 2, 3))

    await published.reveal_again(FIRST, BETTER_PARAMETERS)
    again = await net.fetch_open_task()
    submission = await net.wait_for_outcome(published.project_id, FIRST)

    assert again.task_id == task.task_id
    assert again.seed_block > task.seed_block
    assert submission.outcome is Outcome.IMPROVED
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward
    assert [fact.attempt for fact in net.facts(TaskSubmitted)] == [0, 0]
    assert len(list_proposals(net, task.task_id)) == 1  # none for the seed block that was replaced
    assert not any(net.dead_letters(group) for group in net.list_groups())


async def test_performers_drop_a_task_that_stays_retracted(net: Simnet) -> None:
    published, _ = await open_submission(net)
    await reorganise(net.rpc, 1)

    async def is_given_up() -> bool:
        performers = [net.services[f"performer-{number}"] for number in (1, 2, 3)]
        return all(
            one.count("failures_total", reason="unknown_task") == 1 and one.count("followed_tasks") == 0
            for one in performers
        )

    await net.wait_until(is_given_up)

    await published.reveal_again(FIRST, BETTER_PARAMETERS)  # later the task comes back, as a new event
    assert (await net.wait_for_outcome(published.project_id, FIRST)).outcome is Outcome.IMPROVED


async def test_task_is_reevaluated_with_the_new_seed_after_a_seed_block_reorg(net: Simnet) -> None:
    published, task = await open_submission(net)
    await net.wait_blocks(task.seed_block + 1 - net.head)
    old_seed = await net.fetch_seed(task)
    assert len(list_proposals(net, task.task_id)) == 1

    await reorganise(net.rpc, SEED_BLOCK_WITH_ITS_PARENT)
    submission = await net.wait_for_outcome(published.project_id, FIRST)

    new_seed = await net.fetch_seed(task)
    inputs = [one.evaluation.input_hash for one in list_proposals(net, task.task_id)]
    assert submission.outcome is Outcome.IMPROVED
    assert new_seed != old_seed
    assert inputs == [input_hash(task.input_root, old_seed), input_hash(task.input_root, new_seed)]
    # The certificate for the old seed was sent, the contract rejected it, and the aggregator reported that.
    assert [one.reason for one in net.messages(Topic.CERTIFICATES) if isinstance(one, TaskStalled)] == [
        Reason.REVERTED.code
    ]


async def test_approvals_for_both_seeds_of_a_reorg_slash_no_operator(net: Simnet) -> None:
    published, task = await open_submission(net, attempt_blocks=40)
    await net.wait_blocks(task.seed_block + 1 - net.head)
    await reorganise(net.rpc, SEED_BLOCK_WITH_ITS_PARENT)
    await net.wait_for_outcome(published.project_id, FIRST)

    old, new = list_proposals(net, task.task_id)
    header = await net.reader.fetch_seed_header(task.seed_block)
    stranger = net.open_client(CONTRIBUTOR_KEYS[1])
    for operator in net.operators:
        with pytest.raises(Invalid) as caught:
            await stranger.center.prove_conflict(
                build_evidence(net, operator, old), build_evidence(net, operator, new), header
            )
        assert caught.value.details["error"] == "WrongInputHash"

        record = await net.market.fetch_operator(operator.operator_id)
        assert (record.status, record.stake) == (OperatorStatus.ACTIVE, STAKE)
        assert net.count_faults(operator) == {}


async def test_reorged_settlement_is_repeated_without_reopening_the_submission(net: Simnet) -> None:
    published, task = await open_submission(net, attempt_blocks=40)
    before = await net.wait_for_outcome(published.project_id, FIRST)
    await reorganise(net.rpc, 1)
    await net.wait_blocks(1)
    assert TaskSubmitted in [type(event.fact) for event in list_retracted(net)]
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == 0

    after = await net.wait_for_outcome(published.project_id, FIRST)
    await net.wait_blocks(1)
    assert after == before
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward
    assert not net.facts(SubmissionReopened)
    assert [fact.task_id for fact in net.facts(TaskSubmitted)].count(task.task_id) == 1


async def test_task_is_settled_again_after_a_reorg_of_its_seed(net: Simnet) -> None:
    published, task = await open_submission(net, attempt_blocks=40)
    await net.wait_for_outcome(published.project_id, FIRST)
    await reorganise(net.rpc, net.head - task.seed_block - 1 + SEED_BLOCK_WITH_ITS_PARENT)
    await net.wait_blocks(1)
    submission = await net.wait_for_outcome(published.project_id, FIRST)
    assert submission.outcome is Outcome.IMPROVED
    assert len(list_proposals(net, task.task_id)) == 2


def list_retracted(net: Simnet) -> list[ChainEvent]:
    return [message.event for message in net.messages(Topic.CHAIN_EVENTS) if isinstance(message, Retracted)]


def list_proposals(net: Simnet, task_id: TaskId) -> list[EvaluationProposed]:
    proposals = [one for one in net.messages(Topic.EVALUATIONS) if isinstance(one, EvaluationProposed)]
    return [one for one in proposals if one.evaluation.task_id == task_id]


def build_evidence(net: Simnet, operator: Operator, proposal: EvaluationProposed) -> SignedVote:
    """Build slashing evidence from the operator's approval of the proposal on the bus."""
    chosen = evaluation_hash(proposal.evaluation)
    (approval,) = [
        vote
        for vote in net.messages(Topic.ATTESTATIONS)
        if isinstance(vote, AttestationSigned)
        and (vote.operator, vote.evaluation_hash) == (operator.operator_id, chosen)
    ]
    signature = load_backend(FAST).g2_to_eip2537(approval.signature)
    return SignedVote(proposal.evaluation, approval.approved, 1 << (operator.number - 1), signature)
