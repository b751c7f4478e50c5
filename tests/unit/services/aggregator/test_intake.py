"""Tests for the aggregator's validation of incoming records, and its reasons for rejecting them."""

from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import replace

import pytest

from services.aggregator.early_records import FAR_BEHIND_MS, MAX_CLOCK_SKEW_MS, PATIENCE_MS, EarlyRecordPolicy
from services.aggregator.intake import MAX_ON_TASK, MAX_RECORD_BYTES, Intake, Tasks
from tests.kit.aggregation.signed import (
    OPERATORS,
    deliver_message,
    find_performer,
    open_chain,
    sign_attestation,
    sign_proposal,
)
from tests.kit.aggregation.votes import vote_on
from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import ChainDriver, FakeChain, running_clock
from tests.kit.chain.tasks import build_task, name_task
from tests.kit.clock import FakeClock
from tests.kit.derived import derive_bytes
from tests.kit.waiting import until
from zarathustra.bus.records import Header
from zarathustra.core.aggregation.changes import AbstentionAccepted, AttestationAccepted, EvaluationAccepted, TaskRead
from zarathustra.core.errors import Invalid, Retry, TooEarly
from zarathustra.core.messages import Abstained, Message
from zarathustra.core.task import OperatorSet
from zarathustra.core.types import Cid, SetVersion, Slot, Topic
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.rate_limits.per_block import MAX_IN_BLOCK
from zarathustra.runtime.records import build_record
from zarathustra.signing.envelope import verify_envelope
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.signer import EcdsaSigner

CLOCK = FakeClock()  # no test advances it
TASK = build_task()
PERFORMER = find_performer(TASK)
OTHER = (PERFORMER.slot + 1) % 3
PROPOSAL = sign_proposal(TASK)
ATTESTATION = sign_attestation(vote_on(PROPOSAL), 0)
NEWCOMER = EcdsaSigner(EcdsaSecretKey.from_int(77), DOMAIN)


@pytest.fixture
def chain() -> FakeChain:
    return open_chain(TASK)


@pytest.fixture
async def intake(chain: FakeChain) -> AsyncIterator[Intake]:
    async with running_clock(chain) as driver:
        seeds, tasks = driver.build_seeds(confirmations=1), build_tasks(chain, driver)
        yield Intake(tasks, seeds, DOMAIN, EarlyRecordPolicy(tasks.view, driver.clock, CLOCK.now_ms))


def build_tasks(chain: FakeChain, driver: ChainDriver) -> Tasks:
    return Tasks(ChainView(chain, driver.clock, driver.build_seeds(confirmations=1)), driver.clock)


async def test_proposal_from_the_performer_is_accepted(intake: Intake) -> None:
    changes = await intake.read(deliver_message(Topic.EVALUATIONS, PROPOSAL, slot=PERFORMER.slot))

    assert isinstance(changes[0], TaskRead)
    assert changes[1:] == (EvaluationAccepted(PROPOSAL),)


async def test_attestation_and_abstention_are_accepted(intake: Intake) -> None:
    for message, change in ((ATTESTATION, AttestationAccepted), (ABSTENTION, AbstentionAccepted)):
        assert (await intake.read(deliver_message(Topic.ATTESTATIONS, message, slot=0)))[1:] == (change(message),)


async def test_value_tampered_in_transit_is_a_bad_envelope(intake: Intake) -> None:
    delivery = deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0)
    changed = replace(delivery, record=replace(delivery.record, value=delivery.record.value + b"\x00"))

    with pytest.raises(Invalid, match=r"^bad_envelope:"):
        await intake.read(changed)


async def test_record_without_a_sender_is_a_bad_envelope(intake: Intake) -> None:
    delivery = deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0)
    headers = {name: value for name, value in delivery.record.headers.items() if name != Header.OPERATOR}
    with pytest.raises(Invalid, match="bad_envelope"):
        await intake.read(replace(delivery, record=replace(delivery.record, headers=headers)))


async def test_record_is_not_dropped_if_the_task_read_gets_no_response(intake: Intake, chain: FakeChain) -> None:
    chain.unreadable.add(TASK.task_id)
    with pytest.raises(Retry, match="rpc_error"):
        await intake.read(deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0))


ABSTENTION = Abstained(TASK.task_id, ATTESTATION.attempt, ATTESTATION.evaluation_hash, ATTESTATION.operator, "x")


@pytest.mark.parametrize(
    ("topic", "message", "sender"),
    [
        (Topic.ATTESTATIONS, ATTESTATION, 1),
        (Topic.ATTESTATIONS, ABSTENTION, 1),  # it would end the wait for that operator's vote
        (Topic.EVALUATIONS, PROPOSAL, OTHER),
    ],
    ids=["attestation", "abstention", "proposal"],
)
async def test_message_impersonating_another_operator_is_a_bad_envelope(
    intake: Intake, topic: Topic, message: Message, sender: int
) -> None:
    with pytest.raises(Invalid, match=r"^bad_envelope:"):
        await intake.read(deliver_message(topic, message, slot=sender))


async def test_sender_that_joined_a_later_set_is_an_unknown_operator(intake: Intake, chain: FakeChain) -> None:
    member = replace(OPERATORS.operators[0], slot=Slot(3), operator_id=NEWCOMER.operator_id)
    chain.seal(OperatorSet(SetVersion(OPERATORS.version + 1), (*OPERATORS.operators, member)))
    message = replace(ATTESTATION, operator=NEWCOMER.operator_id)
    with pytest.raises(Invalid, match="task's set"):
        await intake.read(deliver(build_record(Topic.ATTESTATIONS, message, signer=NEWCOMER, time_ms=0)))


async def test_sender_outside_the_set_is_an_unknown_operator(intake: Intake) -> None:
    message = replace(ATTESTATION, operator=NEWCOMER.operator_id)
    record = build_record(Topic.ATTESTATIONS, message, signer=NEWCOMER, time_ms=0)
    assert verify_envelope(record.topic, record.value, record.headers, DOMAIN) == NEWCOMER.operator_id

    with pytest.raises(Invalid, match=r"^unknown_operator:"):
        await intake.read(deliver(record))


async def test_fake_tasks_from_a_non_operator_are_rejected_without_waiting_or_rpc(
    intake: Intake, chain: FakeChain
) -> None:
    for number in range(20):
        message = replace(ATTESTATION, task_id=name_task(number), operator=NEWCOMER.operator_id)
        record = build_record(Topic.ATTESTATIONS, message, signer=NEWCOMER, time_ms=0)
        with pytest.raises(Invalid, match="unknown_operator"):
            await intake.read(deliver(record, time_ms=CLOCK.now_ms()))
    assert chain.task_reads == 0


async def test_fake_tasks_from_an_operator_cause_few_waits_and_rpc_calls(intake: Intake, chain: FakeChain) -> None:
    for number in range(2 * MAX_IN_BLOCK):
        message = replace(ATTESTATION, task_id=name_task(("made up", number)))
        delivery = deliver_message(Topic.ATTESTATIONS, message, slot=0, time_ms=CLOCK.now_ms())
        with pytest.raises(TooEarly if number < MAX_IN_BLOCK else Invalid):
            await intake.read(delivery)
    assert chain.task_reads == MAX_IN_BLOCK

    # Other operators' records are still accepted.
    other = sign_attestation(vote_on(PROPOSAL), 1)
    assert await intake.read(deliver_message(Topic.ATTESTATIONS, other, slot=1))


async def test_repeated_votes_are_rate_limited_per_task(intake: Intake, chain: FakeChain) -> None:
    tasks = [chain.put_task(build_task(name=number)) for number in range(MAX_IN_BLOCK)]
    for attempt in range(MAX_ON_TASK):
        votes = [replace(ATTESTATION, task_id=task.task_id, attempt=attempt) for task in tasks]
        deliveries = [deliver_message(Topic.ATTESTATIONS, vote, slot=0) for vote in votes]
        for delivery in deliveries:
            await intake.read(delivery)
    for delivery in deliveries:  # one more vote per task exhausts the overall limit
        await intake.read(delivery)
    for delivery in deliveries:
        with pytest.raises(Invalid, match="too_many_records"):
            await intake.read(delivery)


async def test_forged_records_do_not_use_up_an_operators_rate_limit(intake: Intake) -> None:
    vote = deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0)
    forged = replace(vote, record=replace(vote.record, value=vote.record.value + b"\x00"))
    for _ in range(MAX_IN_BLOCK + 1):
        with pytest.raises(Invalid, match="bad_envelope"):
            await intake.read(forged)
    assert await intake.read(vote)


async def test_record_waits_if_its_sender_joined_while_our_node_was_far_behind(
    intake: Intake, chain: FakeChain
) -> None:
    message = replace(ATTESTATION, operator=NEWCOMER.operator_id)
    record = build_record(Topic.ATTESTATIONS, message, signer=NEWCOMER, time_ms=0)
    chain.head_time_s = (CLOCK.now_ms() - FAR_BEHIND_MS) // 1_000 - 1
    with pytest.raises(TooEarly, match="unknown_operator"):
        await intake.read(deliver(record, time_ms=CLOCK.now_ms()))
    with pytest.raises(Invalid, match="oversize"):  # up to a thousand are held in memory
        await intake.read(deliver(replace(record, value=bytes(MAX_RECORD_BYTES)), time_ms=CLOCK.now_ms()))


async def test_future_dated_record_from_a_non_operator_is_rejected_at_once(intake: Intake, chain: FakeChain) -> None:
    chain.head_time_s = CLOCK.now_ms() // 1_000
    record = build_record(Topic.ATTESTATIONS, ATTESTATION, signer=NEWCOMER, time_ms=0)
    with pytest.raises(Invalid, match="unknown_operator"):
        await intake.read(deliver(record, time_ms=CLOCK.now_ms() + 3_600_000))


async def test_attestation_on_the_evaluations_topic_is_an_unknown_type(intake: Intake) -> None:
    with pytest.raises(Invalid, match=r"^unknown_type:"):
        await intake.read(deliver_message(Topic.EVALUATIONS, ATTESTATION, slot=0))


@pytest.mark.parametrize(
    ("age_ms", "expected"),
    [
        (0, Retry),
        (PATIENCE_MS - 1, Retry),
        (PATIENCE_MS, Invalid),
        (-MAX_CLOCK_SKEW_MS, Retry),
        (-MAX_CLOCK_SKEW_MS - 1, Invalid),
    ],
)
async def test_record_waits_for_an_unknown_task_only_while_it_is_recent(
    intake: Intake, chain: FakeChain, age_ms: int, expected: type[Exception]
) -> None:
    chain.remove_task(TASK.task_id)

    with pytest.raises(expected, match="unknown_task"):
        await intake.read(deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0, time_ms=CLOCK.now_ms() - age_ms))


@pytest.mark.parametrize(("behind_ms", "expected"), [(0, TooEarly), (PATIENCE_MS, Invalid)])
async def test_record_waits_until_a_lagging_node_has_passed_its_timestamp(
    intake: Intake, chain: FakeChain, behind_ms: int, expected: type[Exception]
) -> None:
    chain.remove_task(TASK.task_id)
    sent_ms = CLOCK.now_ms() - 3_600_000
    chain.head_time_s = (sent_ms + behind_ms) // 1_000

    with pytest.raises(expected, match="unknown_task"):
        await intake.read(deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0, time_ms=sent_ms))


@pytest.mark.parametrize(("age_ms", "expected"), [(0, Retry), (PATIENCE_MS, Invalid)])
async def test_record_waits_for_the_seed_block_only_while_it_is_recent(
    intake: Intake, chain: FakeChain, age_ms: int, expected: type[Exception]
) -> None:
    chain.reorganise(chain.head - TASK.seed_block + 1, mined=0)
    await until(lambda: not intake.seeds.is_due(TASK))
    delivery = deliver_message(Topic.EVALUATIONS, PROPOSAL, slot=PERFORMER.slot, time_ms=CLOCK.now_ms() - age_ms)

    with pytest.raises(expected, match="no_seed"):
        await intake.read(delivery)


FORGERIES = {
    "wrong_performer": sign_proposal(TASK, slot=OTHER),
    "wrong_input": sign_proposal(replace(TASK, input_root=derive_bytes(32, "another"))),
    "report_mismatch": replace(PROPOSAL, proof_of_task=Cid("bafkreianother")),
    "bad_signature": replace(PROPOSAL, performer_signature=sign_proposal(TASK, slot=OTHER).performer_signature),
}


@pytest.mark.parametrize("reason", FORGERIES)
async def test_each_proposal_defect_is_rejected_with_its_own_reason(intake: Intake, reason: str) -> None:
    slot = OTHER if reason == "wrong_performer" else PERFORMER.slot
    with pytest.raises(Invalid, match=f"^{reason}:"):
        await intake.read(deliver_message(Topic.EVALUATIONS, FORGERIES[reason], slot=slot))


async def test_task_is_read_once_per_block_for_many_records(chain: FakeChain) -> None:
    async with running_clock(chain) as driver:
        tasks = build_tasks(chain, driver)
        first = await tasks.read(TASK.task_id)
        assert await tasks.read(TASK.task_id) == first
        assert chain.task_reads == 1

        await driver.mine()
        assert (await tasks.read(TASK.task_id)).block == chain.head
        assert chain.task_reads == 2
    assert first.operators is OPERATORS


@pytest.mark.parametrize("task", ["removed by a reorganisation", "in its next attempt"])
async def test_replayed_vote_does_not_block_the_operators_next_vote(intake, task):
    is_next = task == "in its next attempt"
    repeated = replace(ATTESTATION, **({"attempt": 1} if is_next else {"task_id": name_task(task)}))
    for _ in range(2 * MAX_IN_BLOCK):
        with suppress(TooEarly, Invalid):
            await intake.read(deliver_message(Topic.ATTESTATIONS, repeated, slot=0))
    assert len(await intake.read(deliver_message(Topic.ATTESTATIONS, ATTESTATION, slot=0))) == 2
