"""Tests for posting certificates on chain: taking turns among aggregators, and each possible result."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from services.aggregator.conflicts import ConflictFiler, FilerPorts
from services.aggregator.intake import Tasks
from services.aggregator.poster import Poster, PosterPorts
from tests.kit.aggregation.signed import (
    TURN_BLOCKS,
    deliver_message,
    open_chain,
    sign_attestation,
    sign_conflict,
    sign_proposal,
    signer_of,
)
from tests.kit.aggregation.votes import vote_on
from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.fake import ChainDriver, FakeChain, FakeSender, running_clock
from tests.kit.chain.tasks import ATTEMPT_BLOCKS, SEED_BLOCK, build_task
from tests.kit.clock import FakeClock
from tests.kit.metrics import count
from tests.kit.waiting import let_others_run, until, within
from zarathustra.chain.port import Posting, Receipt, SeedHeader
from zarathustra.core.digests import evaluation_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import CertificateIssued, ConflictFound, TaskStalled
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import Address, BlockNumber, OperatorId, SetVersion, Slot, Topic
from zarathustra.core.vote import Vote
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.records import read_message
from zarathustra.telemetry.metrics import Metrics

US = 0
TAKEOVER_BLOCKS = 6
OUR_TURN = SEED_BLOCK + 3 * TURN_BLOCKS - SEED_BLOCK % (3 * TURN_BLOCKS) - 1  # the next block begins slot 0's turn
AFTER_OURS = OUR_TURN + TURN_BLOCKS
TASK = build_task()
PROPOSAL = sign_proposal(TASK)
CERTIFICATE = CertificateIssued(PROPOSAL, True, SetVersion(1), 0b011, sign_attestation(vote_on(PROPOSAL), 0).signature)
REVERTED = Invalid(Reason.REVERTED, "send", error="QuorumNotReached")


@pytest.fixture
def chain() -> FakeChain:
    return open_chain(TASK, head=OUR_TURN)


@pytest.fixture
def sender(chain: FakeChain) -> FakeSender:
    return FakeSender(chain, signer_of(US).operator_id)


@pytest.fixture
async def driver(chain: FakeChain) -> AsyncIterator[ChainDriver]:
    async with running_clock(chain) as driver:
        yield driver


@pytest.fixture
def poster(sender: FakeSender, driver: ChainDriver) -> Poster:
    return build_poster(sender, driver)


def build_poster(
    sender: FakeSender,
    driver: ChainDriver,
    metrics: Metrics | None = None,
    settled_by: Address | None = None,
    clock: FakeClock | None = None,
) -> Poster:
    metrics, clock = metrics or Metrics("aggregator"), clock or FakeClock()
    filer = ConflictFiler(
        FilerPorts(driver.chain, sender, driver.clock, DEPLOYMENT), metrics, takeover_blocks=TAKEOVER_BLOCKS
    )
    tasks = Tasks(ChainView(driver.chain, driver.clock, driver.build_seeds(confirmations=1)), driver.clock)
    ports = PosterPorts(
        driver.chain, sender, driver.clock, signer_of(US), DOMAIN, clock.now_ms, tasks.read, lambda _: settled_by
    )
    return Poster(ports, metrics, takeover_blocks=TAKEOVER_BLOCKS, file_conflict=filer.file)


async def until_read(chain: FakeChain, count: int) -> None:
    """Wait until the poster has read the task `count` times."""
    await until(lambda: chain.task_reads >= count)


async def post(
    poster: Poster, message: CertificateIssued | ConflictFound = CERTIFICATE, *, slot: int = US
) -> list[object]:
    records = await within(poster.on_certificate(deliver_message(Topic.CERTIFICATES, message, slot=slot)))
    return [read_message(deliver(record), DOMAIN)[1] for record in records]


async def test_certificate_is_posted_at_once_on_our_turn(poster: Poster, sender: FakeSender) -> None:
    (posted,) = await post(poster)

    assert sender.posted == [CERTIFICATE]
    assert posted.operator == sender.operator_id
    assert posted.gas_used == 215_000


@pytest.mark.parametrize("ending", ["posted", "settled by another", "never retried"])
async def test_post_that_the_node_rejects_is_reported_until_it_ends(sender, driver, ending) -> None:
    metrics, clock = Metrics("aggregator"), FakeClock()
    poster = build_poster(sender, driver, metrics, clock=clock)
    assert count(metrics, "post_rejected") == 0
    sender.refusal = Retry(Reason.RPC_ERROR, "transaction gas price below minimum")
    with pytest.raises(Retry):
        await post(poster)
    clock.advance(5 * 60_000)
    assert count(metrics, "post_rejected") == 1

    sender.refusal = None
    if ending == "settled by another":
        driver.chain.close_task(TASK.task_id)
    if ending == "never retried":
        clock.advance(5 * 60_000)
    else:
        await driver.mine_to(OUR_TURN + 1)
        await post(poster)
    assert count(metrics, "post_rejected") == 0


async def test_posting_fails_if_our_address_is_not_in_the_task_set(
    driver: ChainDriver,
) -> None:
    sender = FakeSender(driver.chain, OperatorId(b"\x5e" * 20))
    with pytest.raises(Invalid, match=r"^unknown_operator:"):
        await post(build_poster(sender, driver))
    assert sender.posted == []


@pytest.mark.parametrize("message", [CERTIFICATE, sign_conflict(TASK, 2)], ids=["certificate", "conflict"])
async def test_certificate_from_another_operator_is_not_posted_or_filed(
    poster: Poster, sender: FakeSender, message: CertificateIssued | ConflictFound
) -> None:
    assert await post(poster, message, slot=1) == []
    assert (sender.posted, sender.proven) == ([], [])


async def test_posting_out_of_turn_waits_and_then_takes_over(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    await driver.mine_to(AFTER_OURS)
    posting = asyncio.create_task(post(poster))
    for waited in range(TAKEOVER_BLOCKS):
        await until_read(driver.chain, 1)
        await let_others_run()
        assert sender.posted == []
        await driver.mine_to(AFTER_OURS + waited + 1)

    await posting
    assert (sender.posted, driver.chain.task_reads) == ([CERTIFICATE], 2)


async def test_certificate_is_posted_when_our_turn_comes_before_the_takeover(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    await driver.mine_to(OUR_TURN + 3 * TURN_BLOCKS - 1)
    posting = asyncio.create_task(post(poster))
    await until_read(driver.chain, 1)
    assert sender.posted == []

    await driver.mine_to(OUR_TURN + 3 * TURN_BLOCKS)
    await posting
    assert sender.posted == [CERTIFICATE]


async def test_nothing_is_posted_if_the_task_settles_while_waiting(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    await driver.mine_to(AFTER_OURS)
    posting = asyncio.create_task(post(poster))
    await until_read(driver.chain, 1)
    driver.chain.close_task(TASK.task_id)
    await driver.mine_to(AFTER_OURS + TAKEOVER_BLOCKS)

    assert await posting == []
    assert sender.posted == []


async def test_rejection_of_a_past_attempt_is_not_posted(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    # The transaction would be mined in the first block of the next attempt.
    await driver.mine_to(SEED_BLOCK + ATTEMPT_BLOCKS - 1)

    assert await post(poster, replace(CERTIFICATE, approved=False)) == []
    assert sender.posted == []


async def test_replayed_copies_of_our_certificate_cause_no_waits_or_reads(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    """Otherwise the copies would fill all of the loop's slots and block other certificates until our turn."""
    copy = replace(deliver_message(Topic.CERTIFICATES, CERTIFICATE, slot=US), offset=1)
    await driver.mine_to(AFTER_OURS)
    posting = asyncio.create_task(post(poster))
    await until_read(driver.chain, 1)
    assert await within(poster.on_certificate(copy)) == ()
    await driver.mine_to(AFTER_OURS + TAKEOVER_BLOCKS)
    await posting
    reads = driver.chain.task_reads
    assert await within(poster.on_certificate(copy)) == ()
    assert driver.chain.task_reads == reads
    await driver.mine_to(AFTER_OURS + 2 * TAKEOVER_BLOCKS)  # by then a reorg may have undone the post
    await within(poster.on_certificate(copy))
    assert driver.chain.task_reads > reads


async def test_conflict_that_we_detected_is_filed(poster: Poster, sender: FakeSender) -> None:
    found = sign_conflict(TASK, 2)
    assert await post(poster, found) == []
    assert (sender.proven, sender.posted) == ([found], [])


class OvertakenSender(FakeSender):
    """Fake sender that loses the race: another aggregator settles the task first, so its transaction reverts."""

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        self.chain.close_task(TASK.task_id)
        raise REVERTED


async def test_revert_after_losing_the_race_is_not_reported(driver: ChainDriver) -> None:
    poster = build_poster(OvertakenSender(driver.chain, signer_of(US).operator_id), driver)

    assert await post(poster) == []


async def test_revert_on_a_task_that_is_still_open_reports_a_stall(poster: Poster, sender: FakeSender) -> None:
    sender.refusal = REVERTED

    assert await post(poster) == [TaskStalled(TASK.task_id, CERTIFICATE.proposal.evaluation.attempt, "reverted")]


async def test_post_from_an_empty_account_is_counted_as_a_failure(sender: FakeSender, driver: ChainDriver) -> None:
    sender.refusal, metrics = Retry(Reason.LOW_BALANCE, "send"), Metrics("aggregator")
    with pytest.raises(Retry):
        await post(build_poster(sender, driver, metrics))
    assert count(metrics, "posts_total", ending="low_balance") == 1


async def test_certificate_near_its_deadline_waits_for_no_batch(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    driver.chain.turn_blocks = 10**9  # always our turn
    await driver.mine_to(TASK.deadline - 2)
    sender.refusal = REVERTED
    await post(poster)
    sender.refusal = None
    await post(poster)
    assert sender.posted == [CERTIFICATE]


async def test_burst_does_not_give_up_our_turn_if_the_takeover_would_come_too_late(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    poster._takeover_blocks = 10  # the default
    head = TASK.deadline - 9
    driver.chain.turn_blocks = head + 2  # our turn ends with the next block
    await driver.mine_to(head)
    sender.refusal = REVERTED
    await post(poster)
    sender.refusal = None
    posting = asyncio.create_task(post(poster))
    for block in range(head, TASK.deadline + 2):
        await let_others_run()
        await driver.mine_to(block + 1)
    await posting
    assert sender.posted == [CERTIFICATE]


async def test_first_certificate_of_a_block_joins_the_burst_of_the_block_before(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    async def arrive(number: int) -> asyncio.Task[list[object]]:
        task = driver.chain.put_task(build_task(name=number))
        posting = asyncio.create_task(post(poster, replace(CERTIFICATE, proposal=sign_proposal(task))))
        await let_others_run()
        return posting

    driver.chain.turn_blocks = 10**9  # always our turn
    postings, counts = [], []
    for numbers in ([2, 3], [4], [], [5]):
        postings += [await arrive(number) for number in numbers]
        counts.append(len(sender.posted))
        await driver.mine()
        await let_others_run()
    await asyncio.gather(*postings)
    assert counts == [1, 2, 3, 4]


async def test_posting_is_not_looked_up_if_another_account_settled_the_task(
    sender: FakeSender, driver: ChainDriver
) -> None:
    driver.chain.close_task(TASK.task_id)
    driver.chain.fetch_posting = None
    assert await post(build_poster(sender, driver, settled_by=Address(b"\x77" * 20))) == []


async def test_our_rejection_is_reported_although_another_account_settled_the_task_later(
    sender: FakeSender, driver: ChainDriver
) -> None:
    driver.chain.close_task(TASK.task_id)
    receipt = Receipt(b"\x33" * 32, BlockNumber(OUR_TURN), 1)
    driver.chain.postings[replace(vote_on(PROPOSAL), approved=False)] = Posting(receipt, Address(sender.operator_id))
    poster = build_poster(sender, driver, settled_by=Address(b"\x77" * 20))
    (posted,) = await post(poster, replace(CERTIFICATE, approved=False))
    assert posted.transaction_hash == receipt.transaction_hash


@pytest.mark.parametrize("settled_by", [None, signer_of(US).operator_id], ids=["unknown", "known"])
async def test_certificate_redelivered_after_a_crash_reports_the_on_chain_result(
    poster: Poster, chain: FakeChain, sender: FakeSender, driver: ChainDriver, settled_by: Address | None
) -> None:
    (posted,) = await post(poster)
    poster = build_poster(sender, driver, settled_by=settled_by)
    assert chain.get_task(TASK.task_id).status is TaskStatus.SETTLED
    receipt = Receipt(posted.transaction_hash, BlockNumber(posted.block_number), posted.gas_used)
    evaluation = CERTIFICATE.proposal.evaluation
    vote = Vote(evaluation.task_id, evaluation.attempt, evaluation_hash(evaluation), True)
    chain.postings[vote] = Posting(receipt, Address(sender.operator_id))

    assert await post(poster) == [posted]
    assert len(sender.posted) == 1

    chain.postings[vote] = Posting(receipt, Address(b"\x77" * 20))
    assert await post(poster) == []  # another operator posted it and reports it


@pytest.mark.parametrize("is_settled", [False, True])
async def test_second_operator_in_line_gives_the_first_takeover_time_to_be_mined(
    poster: Poster, sender: FakeSender, driver: ChainDriver, is_settled: bool
) -> None:
    driver.chain.turn_blocks = OUR_TURN  # slot 1 has a long turn, and slot 2 is next
    posting = asyncio.create_task(post(poster))
    await until_read(driver.chain, 1)
    await driver.mine_to(OUR_TURN + TAKEOVER_BLOCKS)
    await let_others_run()
    assert sender.posted == []
    if is_settled:
        driver.chain.close_task(TASK.task_id)
    await driver.mine_to(OUR_TURN + TAKEOVER_BLOCKS + (1 if is_settled else TAKEOVER_BLOCKS // 2))
    await posting
    assert sender.posted == ([] if is_settled else [CERTIFICATE])


@pytest.mark.parametrize("does_gas_fall", [True, False], ids=["gas falls", "another operator posts"])
async def test_certificate_waits_without_further_tries_while_gas_is_above_the_cap(
    poster: Poster, sender: FakeSender, driver: ChainDriver, does_gas_fall: bool
) -> None:
    sender.is_above_cap = True
    posting = asyncio.create_task(post(poster))
    await until(lambda: sender.gas_refusals == 1)
    await driver.mine(3 * TAKEOVER_BLOCKS)
    assert (posting.done(), sender.gas_refusals) == (False, 1)

    if does_gas_fall:
        sender.is_above_cap = False
    else:
        driver.chain.close_task(TASK.task_id)
    await driver.mine(3 * TURN_BLOCKS if does_gas_fall else 1)
    assert len(await posting) == len(sender.posted) == int(does_gas_fall)


async def test_certificate_is_posted_out_of_turn_if_gas_falls_shortly_before_the_deadline(
    poster: Poster, sender: FakeSender, driver: ChainDriver
) -> None:
    gas_falls_at = AFTER_OURS + 3 * TURN_BLOCKS
    task = driver.chain.put_task(replace(TASK, deadline=BlockNumber(gas_falls_at + TAKEOVER_BLOCKS)))
    sender.is_above_cap = True
    posting = asyncio.create_task(post(poster))
    await until(lambda: sender.gas_refusals == 1)
    await driver.mine(gas_falls_at - OUR_TURN - 1)

    sender.is_above_cap = False
    await driver.mine()
    assert sender.posted == []  # the operator whose turn it is goes first
    await driver.mine(task.deadline - gas_falls_at - 2)
    assert sender.posted == [CERTIFICATE]
    await posting
