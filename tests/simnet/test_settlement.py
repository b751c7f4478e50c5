"""Tests of a submission's outcome when all operators are honest, when one lies, and when one is offline."""

from collections import Counter

import pytest

from devnet.liars.performer import build_lie as build_performers_lie
from devnet.liars.validator import build_lie as build_attesters_lie
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import (
    BEST_PARAMETERS,
    BETTER_PARAMETERS,
    FIRST,
    TERMS,
    WORSE_PARAMETERS,
    open_project,
    publish,
)
from tests.kit.simnet.services import build_assess, build_performer, build_validator
from zarathustra.bus.records import Header
from zarathustra.core.events import (
    BondSlashed,
    SubmissionReopened,
    TaskExpired,
    TaskOpened,
    TaskRejected,
    TaskSubmitted,
)
from zarathustra.core.messages import AttestationSigned, CertificatePosted, EvaluationProposed, TaskStalled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Topic

TOPICS_WITH_IDS = (Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES)


# ---- all operators are honest


async def test_improved_submission_becomes_champion_and_is_credited_the_reward(net: Simnet) -> None:
    published = await open_project(net)
    submission = await published.settle(BETTER_PARAMETERS)

    project = await net.fetch_project(published.project_id)
    assert submission.outcome is Outcome.IMPROVED
    assert project.champion_index == FIRST
    assert project.champion_score == submission.challenger_score
    assert await net.market.fetch_champion_cid(published.project_id) == submission.parameters_cid
    assert project.pool_free == TERMS.pool - TERMS.max_reward
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward
    assert not net.facts(BondSlashed)


async def test_fault_free_run_publishes_every_record_once_with_a_unique_id(net: Simnet) -> None:
    published = await open_project(net)
    await published.settle(BETTER_PARAMETERS)
    await net.wait_blocks(2)

    for topic in TOPICS_WITH_IDS:
        records = [delivery.record for delivery in net.read(topic)]
        contents = {(record.headers[Header.TYPE], record.value) for record in records}
        assert records
        assert len({record.headers[Header.ID] for record in records}) == len(contents) == len(records), topic
    assert not any(net.dead_letters(group) for group in net.list_groups())
    assert count_messages(net, Topic.EVALUATIONS) == {EvaluationProposed: 2}
    assert count_messages(net, Topic.ATTESTATIONS) == {AttestationSigned: 2 * len(net.operators)}
    assert count_messages(net, Topic.CERTIFICATES)[CertificatePosted] == 2
    assert {notification.id for notification in net.notifications} <= all_ids(net)


async def test_concurrent_submissions_settle_in_commit_order(net: Simnet) -> None:
    published = await open_project(net)
    indices = [
        await published.submit(parameters, by=number)
        for number, parameters in enumerate((BETTER_PARAMETERS, WORSE_PARAMETERS, BEST_PARAMETERS))
    ]
    outcomes = [(await net.wait_for_outcome(published.project_id, index)).outcome for index in indices]

    assert outcomes == [Outcome.IMPROVED, Outcome.WORSE, Outcome.IMPROVED]
    assert [fact.submission_index for fact in net.facts(TaskOpened)] == [0, *indices]
    first, worse, third = [await net.fetch_credit(key) for key in CONTRIBUTOR_KEYS]
    assert first == third == TERMS.bond + TERMS.max_reward
    # The worse model keeps the rest of its bond if its commit was mined before the first promotion.
    assert worse + sum(fact.amount for fact in net.facts(BondSlashed)) == TERMS.bond - TERMS.fee


# ---- an operator lies


async def test_lying_attester_is_outvoted_and_appears_in_no_certificate(net: Simnet) -> None:
    liar = net.operators[2]
    net.add("validator-3", build_validator(liar, build_attesters_lie(build_assess(net, liar))))
    published = await open_project(net)
    submission = await published.settle(BETTER_PARAMETERS)

    settled = net.facts(TaskSubmitted)
    votes = [one for one in net.messages(Topic.ATTESTATIONS) if isinstance(one, AttestationSigned)]
    assert submission.outcome is Outcome.IMPROVED
    assert [(fact.attempt, fact.bitmap) for fact in settled] == [(0, 0b011), (0, 0b011)]
    assert {vote.approved for vote in votes if vote.operator == liar.operator_id} == {False}
    assert {vote.reason for vote in votes if not vote.approved} == {Reason.SCORE_MISMATCH.code}


async def test_lying_performer_is_rejected_and_the_next_attempt_settles(net: Simnet) -> None:
    for operator in net.operators:  # whichever performer is selected lies in the first attempt
        lie = build_performers_lie(build_assess(net, operator), FIRST)
        net.add(f"performer-{operator.number}", build_performer(operator, lie))
    published = await open_project(net)
    submission = await published.settle(WORSE_PARAMETERS)

    (rejected,) = net.facts(TaskRejected)
    (settled,) = [fact for fact in net.facts(TaskSubmitted) if fact.task_id == submission.task_id]
    assert submission.outcome is Outcome.WORSE
    assert (rejected.task_id, rejected.attempt) == (submission.task_id, 0)
    assert settled.attempt == 1
    assert settled.performer != rejected.performer
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond - TERMS.fee


# ---- an operator is offline


@pytest.mark.parametrize("number", [2, 3])
async def test_task_settles_with_one_operator_down(net: Simnet, number: int) -> None:
    net.start()
    await net.stop_operator(number)
    published = await publish(net)
    await published.wait_until_open()
    submission = await published.settle(BETTER_PARAMETERS)

    assert submission.outcome is Outcome.IMPROVED
    assert not any(fact.bitmap >> (number - 1) & 1 for fact in net.facts(TaskSubmitted))


async def test_next_performer_takes_over_after_a_silent_attempt(net: Simnet) -> None:
    published = await open_project(net)
    await published.submit(BETTER_PARAMETERS)
    task, silent = await net.wait_for_performer()
    await net.services[f"performer-{silent.number}"].crash()
    submission = await net.wait_for_outcome(published.project_id, FIRST)

    (settled,) = [fact for fact in net.facts(TaskSubmitted) if fact.task_id == task.task_id]
    assert submission.outcome is Outcome.IMPROVED
    assert settled.attempt == 1
    assert settled.performer == (await net.fetch_performer(task, attempt=1)).operator_id


async def test_task_expires_twice_and_refunds_the_bond_with_two_of_three_down(net: Simnet) -> None:
    published = await open_project(net)
    await net.stop_operator(2)
    await net.stop_operator(3)
    submission = await published.settle(BETTER_PARAMETERS)

    project = await net.fetch_project(published.project_id)
    assert submission.outcome is Outcome.EXPIRED
    assert [fact.index for fact in net.facts(SubmissionReopened)] == [FIRST]
    assert len(net.facts(TaskExpired)) == 2
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond
    assert (project.status, project.pool_free) == (ProjectStatus.OPEN, TERMS.pool)
    assert {one.reason for one in net.messages(Topic.CERTIFICATES) if isinstance(one, TaskStalled)} == {
        Reason.QUORUM_UNREACHABLE.code
    }

    net.start()  # with all operators back, the expired task must not block the queue
    assert (await published.settle(BETTER_PARAMETERS, by=1)).outcome is Outcome.IMPROVED


async def test_task_settles_once_the_aggregator_is_back(net: Simnet) -> None:
    published = await open_project(net)
    await net.services["aggregator-1"].crash()
    await published.submit(BETTER_PARAMETERS)
    await net.wait_blocks(TERMS.attempt_blocks + 2)
    net.start("aggregator-1")
    submission = await net.wait_for_outcome(published.project_id, FIRST)

    assert submission.outcome is Outcome.IMPROVED
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward


def count_messages(net: Simnet, topic: Topic) -> Counter[type]:
    return Counter(type(message) for message in net.messages(topic))


def all_ids(net: Simnet) -> set[str]:
    return {delivery.record.headers[Header.ID].decode() for topic in TOPICS_WITH_IDS for delivery in net.read(topic)}
