"""Tests of contract readers, typed calls, certificates and event decoding, on contracts deployed on anvil."""

from collections.abc import Sequence
from dataclasses import replace
from typing import get_args

import pytest
import pytest_asyncio

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import (
    BOND,
    DEV_KEYS,
    FEE,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    STAKE,
    WORSE,
    TestMarket,
    Verdict,
    build_parameters,
    deploy_market,
    deploy_record,
    deploy_release,
    make_params,
    make_sender,
    open_market,
)
from zarathustra.chain.abi import (
    DEPLOYMENT_FACTORY,
    FACT_CLASSES,
    GATEWAYS,
    MODEL_SUBMISSION,
    encode_call,
    load_abi,
)
from zarathustra.chain.contracts import COIN, SendingContract
from zarathustra.chain.deployments.deploy import ORDER, deploy, plan_deployment
from zarathustra.chain.deployments.releases import DESKS, SECOND, find_desk
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.port import Posting
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.digests import evaluation_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import (
    ChainEvent,
    Fact,
    HoldoutFact,
    SubmissionExtended,
    SubmissionSettled,
    TaskSubmitted,
    TaskUnfinished,
)
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import MIN_TURN_BLOCKS, ProjectStatus, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import (
    Address,
    BlockNumber,
    Cid,
    Micro,
    OperatorId,
    ProjectId,
    SetVersion,
    SubmissionIndex,
    TaskId,
    Wei,
)
from zarathustra.core.vote import Vote
from zarathustra.signing.backends import load_backend
from zarathustra.wire.codec import decode, encode

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

UNKNOWN_TASK = TaskId(b"\x01" * 32)
# This event needs 16,000 blocks of unbonding, so the unit tests cover its decoding.
SLOW_EVENTS = {"OperatorExited"}
# These need a second market, an author's signature or a slow model. The property tests decode them.
RARE_EVENTS = {"FeesClaimedIn", "SubmissionPaidFor", "TaskUnfinished"}
# These need a stake below the minimum, or an extended task or an overtaken offer, which have their own tests.
RARE_EVENTS |= {"OperatorJailed", "OperatorUnjailed", "SubmissionExtended", "SubmissionReturned"}
# These need a gate or a competition, which have their own tests.
RARE_EVENTS |= {"GateNamed", *(fact.__name__ for fact in get_args(HoldoutFact))}
RARE_EVENTS |= {"PerformerGuilty"}  # emitted only by contracts up to 0.3.0
DISPUTE_BLOCKS = 3


@pytest_asyncio.fixture
async def project_id(market: TestMarket) -> ProjectId:
    """A project whose baseline has been certified."""
    project = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    return project


async def read_events(market: TestMarket) -> list[ChainEvent]:
    scanner = ChainScanner(market.rpc, market.deployment)
    head = await scanner.fetch_latest()
    assert head is not None
    spans = [span async for span in scanner.scan_final(BlockNumber(0), head.number)]
    return [timed.record for span in spans for timed in span.records if isinstance(timed.record, ChainEvent)]


def find_facts(events: Sequence[ChainEvent], fact_class: type) -> list[Fact]:
    return [event.fact for event in events if isinstance(event.fact, fact_class)]


# ---- deployment


async def test_contracts_deploy_at_the_computed_addresses_from_a_used_account(rpc: HttpRpc) -> None:
    await mine(rpc, 3)
    first, second = await deploy_market(rpc), await deploy_market(rpc)
    assert first.deployment.model_submission != second.deployment.model_submission
    contracts = (DEPLOYMENT_FACTORY, *ORDER, GATEWAYS, "OperatorKeys")
    assert second.deployment.deployed_at == first.deployment.deployed_at + len(contracts)


async def test_deployment_fails_if_the_last_contract_has_an_unexpected_address(rpc: HttpRpc) -> None:
    sender = make_sender(rpc, DEV_KEYS[OWNER])
    plan = plan_deployment(sender.address, await sender.fetch_next_nonce(), build_parameters(sender.address))
    *others, last = (Transaction(None, step.code) for step in plan.steps)
    for transaction in (*others, Transaction(sender.address, b"")):  # another program uses the key
        await sender.send(transaction)
    with pytest.raises(Invalid) as caught:
        await sender.send(last)
    assert caught.value.details["error"] == "WrongWiring"
    expected = "0x" + plan.addresses[MODEL_SUBMISSION].hex()
    assert f"modelSubmission, {expected}" in caught.value.details["arguments"]


async def test_deployment_reports_why_a_constructor_reverted(rpc: HttpRpc) -> None:
    sender = make_sender(rpc, DEV_KEYS[OWNER])
    parameters = build_parameters(sender.address, unbonding_blocks=1)
    with pytest.raises(Invalid) as caught:
        await deploy(sender, rpc, parameters, chain_id=DEFAULT_CHAIN_ID)
    assert caught.value.details["error"] == "UnbondingTooShort"


# ---- reading


async def test_fetched_open_task_matches_the_chain(market: TestMarket) -> None:
    project = await market.owner_market.create_project(make_params())
    (task_id,) = await market.tasks.fetch_open_tasks()
    task = await market.tasks.fetch_task(task_id)
    assert (task.project_id, task.submission_index, task.status) == (project, 0, TaskStatus.OPEN)
    assert (task.quorum_bps, task.attempt_blocks, task.attempt, task.set_version) == (6_600, 20, 0, 1)
    assert task.attempt_start == task.seed_block
    assert task.deadline == task.seed_block + task.max_attempts * task.attempt_blocks
    assert task.input.challenger_cid == "bafkbaseline"


async def test_fetching_an_unknown_task_fails(market: TestMarket) -> None:
    with pytest.raises(Invalid) as caught:
        await market.tasks.fetch_task(UNKNOWN_TASK)
    assert caught.value.reason is Reason.UNKNOWN_TASK


async def test_contract_rejects_a_project_with_a_non_utf8_cid(market: TestMarket) -> None:
    """Clients could not decode such a CID, so its task would block the project's queue until the deadline."""
    params = make_params(architecture_cid="bafk?")
    data = encode_call(load_abi(MODEL_SUBMISSION), "createProject", params).replace(b"bafk?", b"bafk\xff")
    value = Wei(params.pool + params.budget)
    with pytest.raises(Invalid) as caught:
        await market.owner.send(Transaction(market.deployment.model_submission, data, value))
    assert caught.value.details["error"] == "BadCid"


async def test_sealed_operator_set_is_fetched_with_keys_and_stakes(market: TestMarket) -> None:
    operators = await market.tasks.fetch_operator_set(SetVersion(1))
    backend = load_backend("fast")
    assert [(operator.slot, operator.stake) for operator in operators.operators] == [(n, STAKE) for n in range(4)]
    assert [operator.operator_id for operator in operators.operators] == [
        OperatorId(sender.address) for sender in market.operators
    ]
    assert [operator.public_key for operator in operators.operators] == [
        backend.public_key(keys.bls) for keys in OPERATOR_KEYS
    ]


async def test_fetching_an_unsealed_operator_set_raises_retry(market: TestMarket) -> None:
    with pytest.raises(Retry):
        await market.tasks.fetch_operator_set(SetVersion(9))


async def test_fetched_parameters_match_the_attestation_center(market: TestMarket) -> None:
    assert (await market.tasks.fetch_turn_blocks(), await market.tasks.fetch_min_operators()) == (5, 3)


async def test_market_reader_returns_project_and_submission_as_created(
    market: TestMarket, project_id: ProjectId
) -> None:
    index = await market.commit_and_reveal(project_id, "bafkchallenger")
    project = await market.reader.fetch_project(project_id)
    submission = await market.reader.fetch_submission(project_id, index)
    assert (await market.reader.fetch_project_ids(), project.status, project.head) == ([1], ProjectStatus.OPEN, index)
    assert project.params == make_params()
    assert (submission.status, submission.contributor) == (SubmissionStatus.EVALUATING, market.contributor.address)
    assert await market.reader.fetch_champion_cid(project_id) == "bafkbaseline"
    assert await market.reader.fetch_latest_set_version() == 1


async def test_market_reader_names_the_error_for_an_unknown_project(market: TestMarket) -> None:
    with pytest.raises(Invalid) as caught:
        await market.reader.fetch_project(ProjectId(99))
    assert (caught.value.reason, caught.value.details["error"]) == (Reason.REVERTED, "UnknownProject")
    assert str(caught.value) == "there is no project 99"


async def test_market_reader_returns_the_operator_as_registered(market: TestMarket) -> None:
    record = await market.reader.fetch_operator(OperatorId(market.operators[1].address))
    assert (record.status, record.slot, record.stake, record.owner) == (
        OperatorStatus.ACTIVE,
        1,
        STAKE,
        market.owner.address,
    )
    assert (await market.reader.fetch_operator(OperatorId(b"\x0f" * 20))).status is OperatorStatus.NONE


# ---- sending


async def test_improved_certificate_replaces_the_champion_and_credits_the_reward(
    market: TestMarket, project_id: ProjectId
) -> None:
    index = await market.commit_and_reveal(project_id, "bafkbetter")
    receipt = await market.certify(IMPROVED)
    assert receipt.gas_used > 0
    assert (await market.reader.fetch_submission(project_id, index)).outcome is Outcome.IMPROVED
    assert await market.reader.fetch_champion_cid(project_id) == "bafkbetter"
    credit = await market.reader.fetch_credit(market.contributor.address, COIN)
    assert credit == BOND + make_params().max_reward
    assert await market.contributor_market.withdraw(COIN, market.contributor.address) == credit


async def test_duplicate_certificate_is_rejected_with_a_named_error(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    certificate = await market.build_certificate(await market.open_task(), Verdict())
    await market.post(certificate)
    with pytest.raises(Invalid) as caught:
        await market.post(certificate, operator=1)
    assert (caught.value.reason, caught.value.details["error"]) == (Reason.REVERTED, "TaskNotOpen")


@pytest.mark.parametrize("is_approved", [True, False])
async def test_fetch_posting_returns_the_certificates_transaction_and_sender(
    market: TestMarket, is_approved: bool
) -> None:
    await market.owner_market.create_project(make_params())
    task = await market.open_task()
    certificate = await market.build_certificate(task, Verdict(is_approved=is_approved))
    evaluation = certificate.proposal.evaluation
    vote = Vote(task.task_id, evaluation.attempt, evaluation_hash(evaluation), is_approved)
    assert await market.tasks.fetch_posting(task, vote) is None

    receipt = await market.post(certificate, operator=1)

    assert await market.tasks.fetch_posting(task, vote) == Posting(receipt, market.operators[1].address)
    assert await market.tasks.fetch_posting(task, replace(vote, approved=not is_approved)) is None
    assert await market.tasks.fetch_posting(task, replace(vote, evaluation_hash=b"\x01" * 32)) is None


async def test_advance_sends_nothing_when_nothing_is_due(market: TestMarket, project_id: ProjectId) -> None:
    sender = market.task_sender()
    before = await market.operators[0].fetch_next_nonce()
    assert await sender.advance(project_id, 3) is None
    assert await market.operators[0].fetch_next_nonce() == before


async def test_contributor_pays_the_fee_after_two_unfinished_evaluations(
    market: TestMarket, project_id: ProjectId
) -> None:
    index = await market.commit_and_reveal(project_id, "bafkslow")
    for _ in range(2):
        task = await market.open_task()
        last_time = task.deadline - task.attempt_blocks
        await mine(market.rpc, last_time - await market.tasks.fetch_block_number())
        await market.certify(Verdict(Code.UNFINISHED, 0, 0))
        await mine(market.rpc, task.deadline - await market.tasks.fetch_block_number())
        await market.task_sender().expire_task(task.task_id)
        await market.task_sender().advance(project_id, 3)
    submission = await market.reader.fetch_submission(project_id, index)
    credit = await market.reader.fetch_credit(market.contributor.address, COIN)
    assert (submission.outcome, credit) == (Outcome.EXPIRED, BOND - FEE)
    assert len(find_facts(await read_events(market), TaskUnfinished)) == 2


async def test_extended_submission_wins_in_its_third_task_after_two_expire(
    market: TestMarket, project_id: ProjectId
) -> None:
    index = await market.commit_and_reveal(project_id, "bafkbetter")
    assert not await market.reader.fetch_is_extension_due(project_id, index)
    await expire_task(market)
    assert await market.reader.fetch_is_extension_due(project_id, index)
    await market.owner_market.close_project(project_id)
    await market.task_sender().advance(project_id, 1)
    assert await market.reader.fetch_is_extension_due(project_id, index)

    await market.contributor_market.extend(project_id, index, 1, COIN, FEE)
    assert not await market.reader.fetch_is_extension_due(project_id, index)
    await expire_task(market)
    await market.task_sender().advance(project_id, 1)
    await market.certify(IMPROVED)
    credit = await market.reader.fetch_credit(market.contributor.address, COIN)
    assert credit == BOND + FEE + make_params().max_reward
    assert find_facts(await read_events(market), SubmissionExtended) == [SubmissionExtended(project_id, index, 1)]


async def expire_task(market: TestMarket) -> None:
    task = await market.open_task()
    await mine(market.rpc, task.deadline - await market.tasks.fetch_block_number())
    await market.task_sender().expire_task(task.task_id)


async def test_forfeiting_an_overtaken_submission_costs_one_fee(market: TestMarket, project_id: ProjectId) -> None:
    await market.commit_and_reveal(project_id, "bafkbetter")
    index = await market.owner_market.commit(project_id, b"\x01" * 32, value=BOND)
    assert not await market.reader.fetch_is_overtaken(project_id, index)
    await market.certify(IMPROVED)
    assert await market.reader.fetch_is_overtaken(project_id, index)
    await market.owner_market.forfeit(project_id, index)
    assert await market.reader.fetch_credit(market.owner.address, COIN) == BOND - FEE


async def test_nothing_is_overtaken_or_extendable_on_second_release_contracts(rpc: HttpRpc) -> None:
    reader = open_market(rpc, await deploy_release(rpc, SECOND)).reader
    place = ProjectId(1), SubmissionIndex(1)
    assert not await reader.fetch_is_overtaken(*place)
    assert not await reader.fetch_is_extension_due(*place)
    assert await reader.fetch_prepaid_tasks(*place) is None


async def test_advance_finalizes_a_submission_after_its_reveal_window(
    market: TestMarket, project_id: ProjectId
) -> None:
    index = await market.contributor_market.commit(project_id, b"\x01" * 32, value=BOND)
    for _ in ("starts the time to reveal", "finds that it is over"):
        await mine(market.rpc, make_params().reveal_blocks + 1)
        assert await market.task_sender().advance(project_id, 3) is not None
    submission = await market.reader.fetch_submission(project_id, index)
    assert submission.outcome is Outcome.UNREVEALED


async def test_expire_task_is_rejected_before_the_deadline_and_sent_once_after(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    task = await market.open_task()
    sender = market.task_sender()
    with pytest.raises(Invalid) as caught:
        await sender.expire_task(task.task_id)
    assert caught.value.details["error"] == "DeadlineNotPassed"
    await mine(market.rpc, task.deadline - task.seed_block + 1)
    assert await sender.expire_task(task.task_id) is not None
    assert await sender.expire_task(task.task_id) is None


# ---- events


async def test_scanner_decodes_every_event_with_its_project(market: TestMarket, project_id: ProjectId) -> None:
    await play_every_event(market, project_id)
    events = await read_events(market)
    assert {type(event.fact).__name__ for event in events} == FACT_CLASSES.keys() - SLOW_EVENTS - RARE_EVENTS
    assert [(event.block_number, event.log_index) for event in events] == sorted(
        (event.block_number, event.log_index) for event in events
    )
    for event in events:
        assert decode("ChainEvent", encode(event)) == event
        is_of_task_or_project = hasattr(event.fact, "task_id") or hasattr(event.fact, "project_id")
        assert (event.project_id > 0) == is_of_task_or_project
    settled = find_facts(events, SubmissionSettled)
    assert Outcome.IMPROVED in {fact.outcome for fact in settled if isinstance(fact, SubmissionSettled)}


async def test_scanner_fetches_the_project_of_a_task_opened_before_the_range(
    market: TestMarket, project_id: ProjectId
) -> None:
    scanner = ChainScanner(market.rpc, market.deployment)
    events = await read_events(market)
    submitted = next(event for event in events if isinstance(event.fact, TaskSubmitted))
    (block,) = await scanner.fetch_blocks(await scanner.fetch_headers([submitted.block_number]))
    assert [event for event in block.events if isinstance(event.fact, TaskSubmitted)] == [submitted]
    assert submitted.project_id == project_id


async def play_every_event(market: TestMarket, project_id: ProjectId) -> None:
    """Make the contracts emit the events that the fixtures did not cause."""
    await market.governance.increase_stake(OperatorId(market.operators[0].address), Wei(1), value=Wei(1))
    await market.owner_market.top_up(project_id, pool=FEE, budget=FEE, value=Wei(2 * FEE))

    undone = await market.win_sealed(project_id, b"never opened", publishes_key=False)
    await market.shorten_key_wait(project_id, undone.index)
    await market.owner_market.undo_win(project_id, undone.index)
    await market.win_sealed(project_id, b"better")
    await market.commit_and_reveal(project_id, "bafkworse")
    await market.certify(WORSE)

    await market.contributor_market.commit(project_id, market.build_commitment(project_id, "bafkabsent"), value=BOND)
    for blocks in (make_params().reveal_blocks, MIN_TURN_BLOCKS):  # its time to offer, and then its turn
        await mine(market.rpc, blocks + 1)
        await market.owner_market.advance(project_id, 1)

    await market.commit_and_reveal(project_id, "bafkslow")
    await market.certify(Verdict(is_approved=False))
    task = await market.open_task()
    await mine(market.rpc, task.deadline - task.seed_block + 1)
    await market.task_sender().expire_task(task.task_id)
    await market.task_sender().advance(project_id, 1)
    await market.certify(Verdict(code=Code.EVALUATOR_FAILED))

    await market.owner_market.create_project(make_params())
    await market.certify(Verdict(code=Code.INVALID))
    closing = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.owner_market.close_project(closing)
    await market.owner_market.withdraw_escrow(closing)
    await market.owner_market.withdraw(COIN, market.owner.address)

    search = EventSearch(market.rpc, market.deployment)
    operators = [OperatorId(one.address) for one in market.operators]
    assert not any([await search.is_slashed(one) for one in operators])  # not even the rejected performer
    operator = operators[0]
    count = await market.reader.fetch_settlement_count()
    await market.center.claim(operator, count)

    await play_events_of_disputes(market)
    assert await search.is_slashed(operator)
    await play_events_of_operators(market)


async def play_events_of_disputes(market: TestMarket) -> None:
    """Overturn one verdict, and prove that all operators voted both ways."""
    project_id = await market.owner_market.create_project(replace(make_params(), dispute_blocks=DISPUTE_BLOCKS))
    await market.certify(Verdict())
    await market.owner_market.set_metadata(project_id, Cid("bafkother"))
    await market.commit_and_reveal(project_id, "bafkfalse")
    task = await market.open_task()
    certificate = await market.build_certificate(task, IMPROVED)
    await market.post(certificate)
    bond = (await market.reader.fetch_limits()).dispute_bond
    await market.center.dispute(task.task_id, bond=bond)
    await market.center.resolve(task.task_id, is_overturned=True)

    header = await market.tasks.fetch_seed_header(task.seed_block)
    await market.center.fix_seed(task.task_id, header)
    other = market.build_signed_vote(replace(certificate.proposal.evaluation, gain_lower_bound=Micro(41_000)))
    ours = market.build_signed_vote(certificate.proposal.evaluation)
    await market.center.prove_conflict(ours, other, header)


async def play_events_of_operators(market: TestMarket) -> None:
    """Make the contracts emit the events of operator calls and of privileged calls."""
    governance = SendingContract(market.owner, market.deployment.get_contract("AvsGovernance"))
    first, _second, third, fourth = [OperatorId(sender.address) for sender in market.operators]
    await market.governance.admit(Address(b"\x11" * 20))
    await governance.send("expel", Address(b"\x11" * 20))
    await governance.send("setRewardsReceiver", first, Address(b"\x12" * 20))
    await governance.send("transferOwner", fourth, market.contributor.address)
    await SendingContract(market.contributor, market.deployment.get_contract("AvsGovernance")).send(
        "acceptOwner", fourth
    )
    await market.rotate_signing_key(1)
    await market.governance.eject(fourth)
    await market.governance.deregister_operator(third)
    await market.governance.seal_operator_set()
    administration = SendingContract(market.owner, market.deployment.get_contract("Administration"))
    await administration.send("pause")
    await administration.send("unpause")


async def test_reveal_with_the_wrong_salt_is_rejected_with_a_named_error(
    market: TestMarket, project_id: ProjectId
) -> None:
    commitment = market.build_commitment(project_id, "bafkone")
    index = await market.contributor_market.commit(project_id, commitment, value=BOND)
    with pytest.raises(Invalid) as caught:
        await market.contributor_market.reveal(project_id, index, Cid("bafkother"), b"\x00" * 32)
    assert caught.value.details["error"] == "WrongCommitment"
    assert index == SubmissionIndex(1)


@pytest.mark.parametrize("name", DESKS)
async def test_deployment_with_modified_desk_bytecode_is_rejected(rpc: HttpRpc, name: str) -> None:
    """A contract delegates to its desk, but its own bytecode only pins the desk's address."""
    record = await deploy_record(rpc)
    await validate_deployment(rpc, record)
    desk, code = find_desk(record.release, record.chain_id, record.addresses, record.parameters, name) or (b"", b"")
    await rpc.call("anvil_setCode", format_data(desk), format_data(code + b"\x00"))
    with pytest.raises(Invalid) as caught:
        await validate_deployment(rpc, record)
    assert (caught.value.reason, caught.value.details["contract"]) == (Reason.WRONG_DEPLOYMENT, name)
