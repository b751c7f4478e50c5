"""Tests for how the validator handles a single proposal: approve, reject, abstain, ignore or retry."""

import asyncio
import json
import sqlite3
from collections.abc import AsyncIterator, Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from services.validator.admission import MAX_WAITING
from services.validator.handlers import PROOF_BLOCKS
from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import open_task
from tests.kit.chain.tasks import change_input
from tests.kit.metrics import count
from tests.kit.scoring.artefacts import PINNED_SQUARE, PYTHON_EVALUATOR, SQUARE
from tests.kit.scoring.fake_models import BROKEN_MODEL, Artefacts, make_model
from tests.kit.signing.operators import OperatorKeys, seal_operators
from tests.kit.validator import BLS, CONFIRMATIONS, KEYS, STRANGER, TOLERANCE, Scene, Site, keys_of, open_scene, seal
from tests.kit.waiting import let_others_run, until, within
from zarathustra.bus.records import Header, Record
from zarathustra.core.decision import APPROVAL
from zarathustra.core.digests import evaluation_hash, report_hash, vote_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, TaskStatus, attempt_begin, attempt_end
from zarathustra.core.types import Attempt, Cid, EcdsaSignature, Evaluation, TaskId, Topic
from zarathustra.core.vote import Vote
from zarathustra.formats.report import conclude
from zarathustra.runtime.rate_limits.per_block import MAX_IN_BLOCK
from zarathustra.runtime.records import build_record
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateResult, Priority


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    async with open_scene(tmp_path) as opened:
        yield opened


@pytest.fixture
async def task(scene: Scene) -> Task:
    return await scene.open_task()


@pytest.fixture
async def site(scene: Scene) -> Site:
    return scene.open_site()


async def refuse(scene: Scene, site: Site, record: Record) -> Reason:
    """Deliver a proposal that must get no vote, and return the reason."""
    with pytest.raises(Invalid) as caught:
        await within(site.validator.on_evaluation(deliver(record)))
    assert count_votes(site) == 0
    assert count_recorded(scene) == 0
    return caught.value.reason


def count_votes(site: Site) -> int:
    samples = [
        sample.value
        for metric in site.metrics.registry.collect()
        for sample in metric.samples
        if sample.name == "zarathustra_validator_votes_total"
    ]
    return int(sum(samples))


def count_recorded(scene: Scene) -> int:
    """Close the slashing-protection databases and count their rows, each of which is a slashable vote."""
    rows = 0
    for log, path in scene.logs:
        log.close()
        with closing(sqlite3.connect(path)) as connection:
            rows += connection.execute("SELECT count(*) FROM votes").fetchone()[0]
    return rows


# ---- approve


async def test_honest_proposal_is_approved_and_signed(scene: Scene, task: Task, site: Site) -> None:
    evaluation, report = await scene.evaluate(task)
    message = await scene.vote(site, seal(evaluation, report))
    assert (message.task_id, message.attempt, message.approved, message.reason) == (task.task_id, 0, True, "")
    assert message.operator == site.keys.operator_id
    assert message.evaluation_hash == evaluation_hash(evaluation)
    digest = vote_digest(DOMAIN, Vote(task.task_id, Attempt(0), evaluation_hash(evaluation), approved=True))
    BLS.verify(BLS.public_key(site.keys.bls), digest, message.signature)
    assert count(site.metrics, "votes_total", answer="approve", reason="") == 1


@pytest.mark.parametrize("drift", [-TOLERANCE, TOLERANCE])
async def test_scores_within_the_tolerance_are_approved(scene: Scene, drift: int, task: Task, site: Site) -> None:
    assert (await scene.vote(site, await scene.propose(task, drift=drift))).approved


async def test_performer_also_attests_to_its_own_proposal(scene: Scene) -> None:
    task = await scene.open_task()
    site = scene.open_site(keys_of(scene.chain.get_performer(task).operator_id))
    assert isinstance(await scene.vote(site, await scene.propose(task)), AttestationSigned)


@pytest.mark.parametrize(
    "artefacts", [Artefacts(challenger=BROKEN_MODEL), Artefacts(champion=BROKEN_MODEL)], ids=["invalid", "failed"]
)
async def test_correct_evaluation_of_an_invalid_model_is_approved(scene: Scene, artefacts: Artefacts) -> None:
    task, site = await scene.open_task(artefacts), scene.open_site()
    assert (await scene.vote(site, await scene.propose(task))).approved


# ---- abstain when another honest machine or release could get a different result


@pytest.mark.parametrize(
    "artefacts",
    [
        Artefacts(evaluator=PYTHON_EVALUATOR),
        Artefacts(architecture=PINNED_SQUARE),
        Artefacts(architecture=SQUARE.replace(b'"exact"', b'"exact-2"')),
        Artefacts(evaluator=b'{"format": "evaluator/nine"}'),
    ],
    ids=["python", "cpu", "later engine", "unknown format"],
)
async def test_validator_abstains_on_a_score_mismatch_unless_scores_are_known_to_be_exact(
    scene: Scene, artefacts: Artefacts
) -> None:
    task, site = await scene.open_task(artefacts), scene.open_site()
    assert await abstain(scene, site, seal(*await scene.evaluate(task, drift=100_000))) == "score_mismatch"


@pytest.mark.parametrize(
    ("known", "later", "reason"),
    [(b"report/1", b"report/9", "bad_format"), (b"approximate", b"bootstrap", "score_mismatch")],
)
async def test_validator_abstains_on_a_score_mismatch_in_a_report_from_a_newer_release(
    scene: Scene, task: Task, site: Site, known: bytes, later: bytes, reason: str
) -> None:
    evaluation, cid = await scene.evaluate(task, drift=100_000)
    report = await scene.files.add((await scene.files.fetch(cid, max_bytes=4096)).replace(known, later))
    assert await abstain(scene, site, seal(replace(evaluation, report_hash=report_hash(report)), report)) == reason


async def test_mismatch_lowers_project_priority_until_we_agree_with_another_operator(scene: Scene) -> None:
    site, gate, priorities = scene.open_site(), asyncio.Event(), list[Priority]()
    site.evaluator.gate, numbers = gate, iter(range(99))
    for drift, is_ours in ((100_000, False), (0, True), (0, False), (0, False)):
        while True:
            task = await scene.open_task(Artefacts(evaluator=PYTHON_EVALUATOR), number=next(numbers))
            if (scene.chain.get_performer(task).operator_id == site.keys.operator_id) == is_ours:
                break
        gate.clear()
        voting = scene.start(site, await scene.propose(task, drift=drift))
        await until(lambda: site.evaluator.waiting != [])
        priorities += site.evaluator.waiting
        gate.set()
        await voting
    assert priorities == [Priority.VOTE, Priority.LOW, Priority.LOW, Priority.VOTE]


@pytest.mark.parametrize("status", [TaskStatus.SETTLED, TaskStatus.EXPIRED])
async def test_evaluation_is_cancelled_when_the_task_becomes_final(
    scene: Scene, task: Task, site: Site, status: TaskStatus
) -> None:
    site.evaluator.gate = asyncio.Event()
    voting = scene.start(site, await scene.propose(task))
    await until(lambda: site.evaluator.waiting != [])
    scene.chain.close_task(task.task_id, status)
    await scene.driver.mine()
    message = await voting
    assert isinstance(message, Abstained)
    assert message.reason == "task_closed"
    assert site.evaluator.waiting == []


async def abstain(scene: Scene, site: Site, proposal: Record) -> str:
    message = await scene.vote(site, proposal)
    assert isinstance(message, Abstained)
    return message.reason


# ---- reject


# The drift has a margin of 1, because means that end in .5 are rounded to even, which can hide a difference of 1.
@pytest.mark.parametrize("drift", [-TOLERANCE - 2, TOLERANCE + 2, 100_000])
async def test_scores_beyond_the_tolerance_are_rejected(scene: Scene, drift: int, task: Task, site: Site) -> None:
    evaluation, report = await scene.evaluate(task, drift=drift)
    message = await scene.vote(site, seal(evaluation, report))
    assert (message.approved, message.reason) == (False, Reason.SCORE_MISMATCH.code)
    digest = vote_digest(DOMAIN, Vote(task.task_id, Attempt(0), evaluation_hash(evaluation), approved=False))
    BLS.verify(BLS.public_key(site.keys.bls), digest, message.signature)


async def test_proposal_that_calls_a_valid_model_invalid_is_rejected(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    honest, _ = await scene.evaluate(task)
    result = EvaluateResult(Code.INVALID, Reason.BAD_HEADER, (), ())
    lie = conclude(result, task_id=task.task_id, input_hash=honest.input_hash)
    report = await scene.files.add(lie.report)
    evaluation = replace(
        honest,
        code=lie.scores.code,
        champion_score=lie.scores.champion_score,
        challenger_score=lie.scores.challenger_score,
        gain_lower_bound=lie.scores.gain_lower_bound,
        report_hash=report_hash(report),
    )
    message = await scene.vote(site, seal(evaluation, report))
    assert (message.approved, message.reason) == (False, Reason.SCORE_MISMATCH.code)


async def test_proposal_whose_report_has_different_scores_is_rejected(scene: Scene, task: Task, site: Site) -> None:
    evaluation, _ = await scene.evaluate(task)
    _, other_report = await scene.evaluate(task, drift=1)
    evaluation = replace(evaluation, report_hash=report_hash(other_report))
    message = await scene.vote(site, seal(evaluation, other_report))
    assert (message.approved, message.reason) == (False, Reason.REPORT_MISMATCH.code)
    assert site.evaluator.requests == []  # a proposal that contradicts its report needs no evaluation


async def test_proposal_with_a_malformed_report_is_rejected(scene: Scene, task: Task, site: Site) -> None:
    evaluation, _ = await scene.evaluate(task)
    report = await scene.files.add(b"trust me")
    message = await scene.vote(site, seal(replace(evaluation, report_hash=report_hash(report)), report))
    assert isinstance(message, AttestationSigned)
    assert message.reason == Reason.REPORT_MISMATCH.code


# ---- no vote at all


async def test_message_of_another_type_is_refused(scene: Scene, task: Task, site: Site) -> None:
    message = Abstained(task.task_id, Attempt(0), b"\x01" * 32, KEYS[1].operator_id, "unavailable")
    record = build_record(Topic.EVALUATIONS, message, signer=EcdsaSigner(KEYS[1].ecdsa, DOMAIN), time_ms=1)
    assert await refuse(scene, site, record) is Reason.UNKNOWN_TYPE


async def test_proposal_is_refused_if_its_performer_only_joined_a_later_operator_set(
    scene: Scene, task: Task, site: Site
) -> None:
    evaluation, report = await scene.evaluate(task)
    scene.chain.seal(seal_operators(*KEYS, STRANGER, version=2))
    await scene.driver.mine()
    record = seal(replace(evaluation, performer=STRANGER.operator_id), report)
    assert await refuse(scene, site, record) is Reason.UNKNOWN_OPERATOR


async def test_proposal_is_refused_if_we_only_joined_a_later_operator_set(scene: Scene) -> None:
    """Membership is checked against the task's operator set, and not the latest set."""
    task = await scene.open_task()
    scene.chain.seal(seal_operators(*KEYS, STRANGER, version=2))
    assert await refuse(scene, scene.open_site(STRANGER), await scene.propose(task)) is Reason.UNKNOWN_OPERATOR


def find_other(evaluation: Evaluation) -> OperatorKeys:
    """Return the keys of an operator that is not the evaluation's performer."""
    return next(keys for keys in KEYS if keys.operator_id != evaluation.performer)


def tamper(record: Record) -> Record:
    return replace(record, value=record.value + b"\x00")


def hide_sender(record: Record) -> Record:
    return replace(record, headers={name: one for name, one in record.headers.items() if name != Header.OPERATOR})


def seal_unsigned(evaluation: Evaluation, report: Cid) -> Record:
    message = EvaluationProposed(evaluation, report, EcdsaSignature(bytes(65)))
    signer = EcdsaSigner(keys_of(evaluation.performer).ecdsa, DOMAIN)
    return build_record(Topic.EVALUATIONS, message, signer=signer, time_ms=1)


PATH = Cid("../etc/passwd")
FORGERIES: dict[str, tuple[Callable[[Evaluation, Cid], Record], Reason]] = {
    "value is tampered with": (lambda honest, report: tamper(seal(honest, report)), Reason.BAD_ENVELOPE),
    "no sender is named": (lambda honest, report: hide_sender(seal(honest, report)), Reason.BAD_ENVELOPE),
    "sent by another operator": (
        lambda honest, report: seal(honest, report, sender=find_other(honest)),
        Reason.BAD_ENVELOPE,
    ),
    # The signature goes on chain: without a valid one, the proposal's certificate could not be posted.
    "signed by another key": (
        lambda honest, report: seal(honest, report, signer=find_other(honest)),
        Reason.BAD_SIGNATURE,
    ),
    "signature is malformed": (seal_unsigned, Reason.BAD_SIGNATURE),
    "names another report": (lambda honest, _: seal(honest, Cid("bafkanother")), Reason.REPORT_MISMATCH),
    "report name is not a CID": (
        lambda honest, _: seal(replace(honest, report_hash=report_hash(PATH)), PATH),
        Reason.BAD_CID,
    ),
}


@pytest.mark.parametrize("forgery", FORGERIES)
async def test_proposal_with_one_forged_field_is_refused(scene: Scene, forgery: str) -> None:
    task, site = await scene.open_task(), scene.open_site()
    forge, reason = FORGERIES[forgery]
    assert await refuse(scene, site, forge(*await scene.evaluate(task))) is reason


async def test_proposal_is_refused_after_a_reorg_of_its_seed_block(scene: Scene, task: Task, site: Site) -> None:
    """A vote on an input with another seed could get an honest operator slashed."""
    record = await scene.propose(task)
    await scene.driver.reorganise(CONFIRMATIONS + 1, mined=CONFIRMATIONS + 1)
    reason = await refuse(scene, site, record)
    assert reason in (Reason.WRONG_INPUT, Reason.WRONG_PERFORMER)  # another seed may select another performer


@pytest.mark.parametrize("end", [lambda task: attempt_end(task, Attempt(0)), lambda task: task.deadline])
async def test_proposal_for_an_expired_attempt_or_task_is_refused(scene: Scene, end: Callable[[Task], int]) -> None:
    task, site = await scene.open_task(), scene.open_site()
    record = await scene.propose(task)
    await scene.driver.mine_to(end(task) + 1)
    assert await refuse(scene, site, record) is Reason.WRONG_ATTEMPT


async def test_proposal_for_a_rejected_attempt_is_refused(scene: Scene, task: Task, site: Site) -> None:
    record = await scene.propose(task)
    scene.chain.reject_attempt(task.task_id)
    assert await refuse(scene, site, record) is Reason.WRONG_ATTEMPT


@pytest.mark.parametrize("status", [TaskStatus.SETTLED, TaskStatus.EXPIRED])
async def test_proposal_for_a_final_task_is_refused(scene: Scene, status: TaskStatus, task: Task, site: Site) -> None:
    record = await scene.propose(task)
    scene.chain.close_task(task.task_id, status)
    assert await refuse(scene, site, record) is Reason.TASK_CLOSED


async def test_proposal_for_the_next_attempt_from_the_wrong_operator_is_refused_at_once(scene: Scene) -> None:
    """Only the next performer's proposal is worth waiting for."""
    task, site = await scene.open_task(), scene.open_site()
    evaluation, report = await scene.evaluate(task, attempt=1)
    record = seal(replace(evaluation, performer=find_other(evaluation).operator_id), report)
    assert await refuse(scene, site, record) is Reason.WRONG_PERFORMER


# ---- retries


async def put_back_many(scene: Scene, site: Site, task: Task, *, attempt: int = 0) -> Reason:
    """Send distinct proposals for one attempt up to the sender's rate limit, and return the next one's error reason."""
    evaluation, report = await scene.evaluate(task, attempt=attempt)
    for number in range(MAX_IN_BLOCK):
        with pytest.raises(Retry):
            await site.validator.on_evaluation(deliver(seal(replace(evaluation, gain_lower_bound=number), report)))
    with pytest.raises((Retry, Invalid)) as caught:
        await site.validator.on_evaluation(deliver(seal(replace(evaluation, gain_lower_bound=-1), report)))
    return caught.value.reason


async def test_excess_early_proposals_from_the_next_performer_are_refused(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    assert await put_back_many(scene, site, task, attempt=1) is Reason.TOO_MANY_RECORDS


async def test_proposals_of_an_unknown_market_take_only_a_share_of_the_retries(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    evaluation, report = await scene.evaluate(task)
    scene.chain.put_task(replace(task, project_id=PROJECTS_OF_MARKET + 1))
    reasons = []
    for number in (*range(MAX_WAITING + 1), 0):
        with pytest.raises((Retry, Invalid)) as caught:
            await site.validator.on_evaluation(deliver(seal(replace(evaluation, gain_lower_bound=number), report)))
        reasons.append(caught.value.reason)
    assert reasons == [*[Reason.UNKNOWN_MARKET] * MAX_WAITING, Reason.TOO_MANY_RECORDS, Reason.UNKNOWN_MARKET]


async def test_rpc_outage_does_not_count_against_a_senders_rate_limit(scene: Scene, task: Task, site: Site) -> None:
    """Otherwise an outage of our RPC node would cause honest proposals to be dropped."""
    await scene.vote(site, await scene.propose(task))
    await scene.driver.mine()
    scene.chain.is_reachable = False
    assert await put_back_many(scene, site, task) is Reason.RPC_UNREACHABLE


@pytest.mark.parametrize("reason", [Reason.RPC_TIMEOUT, Reason.RPC_ERROR])
async def test_slow_or_stopped_node_costs_no_proposal(
    scene: Scene, task: Task, reason: Reason, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("services.validator.handlers.MAX_WAITING", 2)
    site = scene.open_site()
    evaluation, report = await scene.evaluate(task)
    await scene.vote(site, await scene.propose(task))
    await scene.driver.mine()
    scene.chain.is_reachable, scene.chain.outage_reason = False, reason
    if reason is Reason.RPC_ERROR:  # only the failing polls tell it from a problem of one task
        scene.driver.clock._fetch = scene.chain.fetch_block_number
        await scene.driver.clock._poll()
    for number in range(3):
        with pytest.raises(Retry, match=f"^{reason.code}:"):
            await site.validator.on_evaluation(deliver(seal(replace(evaluation, gain_lower_bound=number), report)))


async def test_proposal_for_an_unknown_task_is_retried(scene: Scene, task: Task, site: Site) -> None:
    """Our node may lag behind the performer's node."""
    record = await scene.propose(task)
    scene.chain.remove_task(task.task_id)
    with pytest.raises(Retry, match=r"^unknown_task:"):
        await within(site.validator.on_evaluation(deliver(record)))


async def test_proposal_is_retried_when_the_rpc_node_is_unreachable(scene: Scene, task: Task, site: Site) -> None:
    record = await scene.propose(task)
    scene.chain.is_reachable = False
    with pytest.raises(Retry, match=r"^rpc_unreachable:"):
        await within(site.validator.on_evaluation(deliver(record)))


async def test_validator_waits_until_the_seed_has_enough_confirmations(scene: Scene) -> None:
    task = await open_task(scene.chain, scene.files)
    await scene.driver.mine_to(task.seed_block + CONFIRMATIONS - 1)
    site, record = scene.open_site(), await scene.propose(task)
    handling = scene.start(site, record)
    await let_others_run()
    assert not handling.done()
    await scene.driver.mine()
    assert (await within(handling)).approved


async def test_new_input_is_approved_after_a_reorg_while_waiting_for_the_seed(scene: Scene) -> None:
    """The task is read before the wait, so that copy may belong to a branch that was reorged away."""
    task = await open_task(scene.chain, scene.files)
    await scene.driver.mine_to(task.seed_block)
    theirs = change_input(task, champion_cid=await scene.files.add(make_model(100_000)))
    site, record = scene.open_site(), await scene.propose(theirs)
    handling = scene.start(site, record)
    await let_others_run()
    scene.chain.put_task(theirs)
    await scene.driver.mine(CONFIRMATIONS)
    assert (await within(handling)).approved


async def test_validator_waits_for_an_attempt_that_has_not_started_on_its_node(
    scene: Scene, task: Task, site: Site
) -> None:
    await scene.driver.mine_to(attempt_end(task, Attempt(0)) - 1)
    record = await scene.propose(task, attempt=1)
    handling = scene.start(site, record)
    await scene.driver.mine()
    assert not handling.done()
    await scene.driver.mine()
    assert (await within(handling)).approved


async def test_validator_waits_until_it_sees_the_previous_attempts_rejection(
    scene: Scene, task: Task, site: Site
) -> None:
    handling = scene.start(site, await scene.propose(task, attempt=1))
    await let_others_run()
    scene.chain.mine()
    scene.chain.reject_attempt(task.task_id)
    await scene.driver.settle()
    assert (await within(handling)).approved


async def test_proposal_two_attempts_ahead_is_refused_at_once(scene: Scene, task: Task, site: Site) -> None:
    assert await refuse(scene, site, await scene.propose(task, attempt=2)) is Reason.WRONG_ATTEMPT


async def test_validator_retries_once_the_busy_evaluator_has_capacity(scene: Scene, task: Task, site: Site) -> None:
    site.evaluator.busy = 2
    assert (await scene.vote(site, await scene.propose(task))).approved
    assert site.artefacts.fetched.count(task.input.champion_cid) == 1


# ---- UNFINISHED


def fail() -> None:
    raise Retry(Reason.TIMEOUT, "too slow for this machine")


async def test_unfinished_result_is_approved_if_we_cannot_finish_either(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    site.evaluator.on_evaluated = fail
    assert (await scene.vote(site, await scene.propose(task, code=Code.UNFINISHED))).approved


async def test_validator_abstains_on_an_unfinished_result_if_it_can_finish(
    scene: Scene, task: Task, site: Site
) -> None:
    assert isinstance(await scene.vote(site, await scene.propose(task, code=Code.UNFINISHED)), Abstained)


async def test_validator_abstains_if_the_contracts_do_not_support_the_unfinished_code(scene: Scene) -> None:
    """The contracts of release 0.1.0 would revert on a certificate with the code UNFINISHED."""
    task, site = await scene.open_task(), scene.open_site(takes_unfinished=False)
    assert isinstance(await scene.vote(site, await scene.propose(task, code=Code.UNFINISHED)), Abstained)
    assert (await scene.vote(site, await scene.propose(await scene.open_task()))).approved


# ---- abstain


async def abstain_at_the_end(scene: Scene, site: Site, task: Task, record: Record, *, attempt: int = 0) -> Abstained:
    """Assert that the validator abstains in the attempt's last block and no earlier, and return the abstention."""
    handling = scene.start(site, record)
    await scene.driver.mine_to(attempt_end(task, Attempt(attempt)) - 1)
    assert not handling.done()
    await scene.driver.mine()
    message = await within(handling)
    assert isinstance(message, Abstained)
    assert count_recorded(scene) == 0
    return message


async def test_validator_abstains_at_the_end_of_the_attempt_if_the_store_stays_unreachable(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    site.artefacts.is_reachable = False
    evaluation, report = await scene.evaluate(task)
    message = await abstain_at_the_end(scene, site, task, seal(evaluation, report))
    assert message.reason == Reason.UNAVAILABLE.code
    assert (message.task_id, message.operator) == (task.task_id, site.keys.operator_id)
    assert message.evaluation_hash == evaluation_hash(evaluation)
    assert count(site.metrics, "abstentions_total", reason="unavailable") == 1


async def test_validator_abstains_at_the_end_of_the_attempt_if_the_evaluator_stays_busy(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    site.evaluator.busy = 10**9
    message = await abstain_at_the_end(scene, site, task, await scene.propose(task))
    assert message.reason == Reason.OUT_OF_TIME.code


@pytest.mark.parametrize(("code", "reason"), [(Code.VALID, Reason.TIMEOUT), (Code.UNFINISHED, Reason.RPC_ERROR)])
async def test_validator_abstains_if_only_it_fails_or_the_cause_is_not_a_resource_limit(
    scene: Scene, code: Code, reason: Reason
) -> None:
    def fail_so() -> None:
        raise Retry(reason, "not now")

    task, site = await scene.open_task(), scene.open_site()
    site.evaluator.on_evaluated = fail_so
    message = await abstain_at_the_end(scene, site, task, await scene.propose(task, code=code))
    assert message.reason == reason.code


@pytest.mark.parametrize("attempt", [0, 1])
@pytest.mark.parametrize("name", ["champion_cid", "challenger_cid"])
async def test_proposal_is_approved_when_an_artefact_arrives_late(scene: Scene, name: str, attempt: int) -> None:
    task, site = await scene.open_task(), scene.open_site()
    await scene.driver.mine_to(max(scene.chain.head, attempt_begin(task, Attempt(attempt))))
    site.artefacts.missing.add(getattr(task.input, name))
    handling = scene.start(site, await scene.propose(task, attempt=attempt))
    await scene.driver.mine_to(attempt_end(task, Attempt(attempt)) - 2)
    assert not handling.done()
    site.artefacts.missing.clear()
    await scene.driver.mine()
    assert (await within(handling)).approved


async def test_validator_abstains_at_the_end_of_an_attempt_that_a_rejection_started(scene: Scene) -> None:
    """A rejection moves the attempt's end earlier, so the end that was computed before it is stale."""
    task, site = await scene.open_task(), scene.open_site()
    record = await scene.propose(task, attempt=1)
    site.artefacts.is_reachable = False
    handling = scene.start(site, record)
    await let_others_run()
    scene.chain.mine()
    scene.chain.reject_attempt(task.task_id)
    await scene.driver.settle()
    moved = scene.chain.get_task(task.task_id)
    assert attempt_end(moved, Attempt(1)) < attempt_end(task, Attempt(1))
    await scene.driver.mine_to(attempt_end(moved, Attempt(1)))
    assert isinstance(await within(handling), Abstained)


# ---- UNAVAILABLE


async def test_unavailable_is_approved_from_mid_attempt_if_we_cannot_fetch_the_model_either(scene: Scene) -> None:
    task, site = await scene.open_task(attempt_blocks=20), scene.open_site()
    site.artefacts.missing.add(task.input.challenger_cid)
    handling = scene.start(site, await scene.propose(task, code=Code.UNAVAILABLE))
    await until(lambda: task.input.challenger_cid in site.artefacts.measured)
    middle = (attempt_begin(task, Attempt(0)) + attempt_end(task, Attempt(0)) + 1) // 2
    await scene.driver.mine_to(middle - 1)
    await until(lambda: site.artefacts.measured.count(task.input.challenger_cid) > 1)  # retried at each block
    assert not handling.done()
    await scene.driver.mine()
    assert (await within(handling)).approved


async def test_approval_comes_in_the_next_attempt_if_the_challenger_fetch_outlasts_this_one(scene: Scene) -> None:
    task, site, ended = await scene.open_task(attempt_blocks=20), scene.open_site(), asyncio.Event()
    cid = task.input.challenger_cid
    site.artefacts.missing.add(cid)
    site.artefacts.searching[cid] = ended
    await scene.driver.mine_to(attempt_end(task, Attempt(0)) - 1)
    handling = scene.start(site, await scene.propose(task, code=Code.UNAVAILABLE))
    await until(lambda: cid in site.artefacts.measured)
    await scene.driver.mine(3)
    ended.set()
    assert (await within(handling)).approved


async def test_validator_abstains_if_only_it_can_fetch_the_challenger(scene: Scene, task: Task, site: Site) -> None:
    message = await scene.vote(site, await scene.propose(task, code=Code.UNAVAILABLE))
    assert isinstance(message, Abstained)
    assert message.reason == Reason.UNAVAILABLE.code


async def test_validator_abstains_at_attempt_end_if_only_the_performer_has_the_challenger(
    scene: Scene,
) -> None:
    task, site = await scene.open_task(), scene.open_site()
    site.artefacts.missing.add(task.input.challenger_cid)
    message = await abstain_at_the_end(scene, site, task, await scene.propose(task))
    assert message.reason == Reason.UNAVAILABLE.code


async def test_validator_abstains_on_an_unavailable_result_if_it_lacks_the_champion(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    site.artefacts.missing.update({task.input.champion_cid, task.input.challenger_cid})
    record = await scene.propose(task, code=Code.UNAVAILABLE)
    message = await abstain_at_the_end(scene, site, task, record, attempt=1)  # until then, an approval counts
    assert message.reason == Reason.UNAVAILABLE.code


# ---- one vote for each input


async def test_only_the_first_of_two_proposals_from_a_performer_gets_a_vote(
    scene: Scene, task: Task, site: Site
) -> None:
    await scene.vote(site, await scene.propose(task))
    with pytest.raises(Invalid, match=r"^already_voted:"):
        await scene.vote(site, await scene.propose(task, drift=1))
    assert count_recorded(scene) == 1


async def test_approval_is_repeated_after_a_restart_regardless_of_the_evaluator(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    record = await scene.propose(task)
    first = await scene.vote(site, record)
    assert first.evaluation_proof
    assert await scene.vote(scene.restart(site), record) == first

    site.evaluator.drift = 1_000  # a new decision would be a rejection
    assert (await scene.vote(scene.restart(site), record)).signature == first.signature

    site.evaluator.gate = asyncio.Event()
    voting = scene.start(scene.restart(site), record)
    await until(lambda: site.evaluator.waiting != [])
    await scene.driver.mine_to(scene.driver.clock.head + PROOF_BLOCKS + 1)
    assert await voting == replace(first, evaluation_proof=b"")


async def test_no_second_vote_is_signed_if_our_evaluation_changes_after_a_restart(scene: Scene) -> None:
    task, site = await scene.open_task(), scene.open_site()
    record = await scene.propose(task, drift=1_000)
    assert not (await scene.vote(site, record)).approved
    again = scene.restart(site)
    again.evaluator.drift = 1_000  # this time the evaluations agree
    with pytest.raises(Invalid, match=r"^already_voted:"):
        await scene.vote(again, record)


async def test_rejection_is_signed_again_after_a_restart(scene: Scene, task: Task, site: Site) -> None:
    record = await scene.propose(task, drift=1_000)
    first = await scene.vote(site, record)
    assert not first.approved
    assert await scene.vote(scene.restart(site), record) == first


@pytest.mark.parametrize("drift", [0, 1_000], ids=["approved", "rejected"])
async def test_conflicting_proposal_after_a_restart_is_refused_without_an_evaluation(scene: Scene, drift: int) -> None:
    task, site = await scene.open_task(), scene.open_site()
    await scene.vote(site, await scene.propose(task, drift=drift))
    again = scene.restart(site)
    evaluated = len(again.evaluator.requests)
    with pytest.raises(Invalid, match=r"^already_voted:"):
        await scene.vote(again, await scene.propose(task, drift=1))
    assert len(again.evaluator.requests) == evaluated


async def test_next_attempt_gets_a_new_vote(scene: Scene, task: Task, site: Site) -> None:
    await scene.vote(site, await scene.propose(task, drift=100))
    scene.chain.reject_attempt(task.task_id)
    await scene.driver.mine()
    message = await scene.vote(site, await scene.propose(task, attempt=1))
    assert (message.attempt, message.approved) == (1, True)
    assert count_recorded(scene) == 2


# ---- validation on request


async def test_judge_approves_a_correct_evaluation_without_signing(scene: Scene, task: Task, site: Site) -> None:
    evaluation, report = await scene.evaluate(task)
    assert await within(site.validator.judge(evaluation, report)) == APPROVAL
    log, _ = scene.logs[-1]
    assert log.find(evaluation.task_id, evaluation.attempt, evaluation.input_hash) is None
    wrong, other_report = await scene.evaluate(task, drift=1_000)
    message = await scene.vote(site, seal(wrong, other_report))  # the request's decision was not cached
    assert not message.approved


async def test_judge_refuses_a_mismatched_report_hash(scene: Scene, task: Task, site: Site) -> None:
    evaluation, _ = await scene.evaluate(task)
    _, other_report = await scene.evaluate(task, drift=1)
    with pytest.raises(Invalid, match=r"^report_mismatch:"):
        await site.validator.judge(evaluation, other_report)


async def test_judging_unknown_tasks_does_not_count_against_the_performers_rate_limit(
    scene: Scene, task: Task, site: Site
) -> None:
    evaluation, report = await scene.evaluate(task)
    for number in range(MAX_IN_BLOCK + 1):
        with pytest.raises(Retry):
            await site.validator.judge(replace(evaluation, task_id=TaskId(number.to_bytes(32, "big"))), report)
    with pytest.raises(Retry, match=r"^unknown_task:"):
        await scene.handle(site, seal(replace(evaluation, task_id=TaskId(b"\x01" * 32)), report))


@pytest.mark.parametrize("is_late", [False, True])
async def test_report_alone_is_judged_by_its_scores(scene: Scene, task: Task, site: Site, is_late: bool) -> None:
    reports = [(await scene.evaluate(task, drift=drift))[1] for drift in (0, 1_000)]
    if is_late:
        await scene.driver.mine_to(task.deadline + 1)
    honest, false = [await within(site.validator.judge(None, report)) for report in reports]
    assert (honest, false.answer, false.reason) == (APPROVAL, "reject", Reason.SCORE_MISMATCH)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"inputHash": "0x" + "11" * 32}, "wrong_input"),
        ({"taskId": "0x" + "11" * 32}, "unknown_task"),
        ({"format": "report/9"}, "bad_format"),
        *(({"taskId": value}, "report_mismatch") for value in ("0x11", "text", None)),
        *(({"code": value}, "report_mismatch") for value in (99, [], False)),
        *(({"championScore": value}, "report_mismatch") for value in (7, "7", 0.5, 10**15, None)),
    ],
)
async def test_edited_report_is_refused(scene: Scene, task: Task, site: Site, change: dict, error: str) -> None:
    report = json.loads(await site.artefacts.fetch((await scene.evaluate(task))[1], max_bytes=4096))
    edited = await scene.files.add(json.dumps(report | change, separators=(",", ":")).encode())
    with pytest.raises((Invalid, Retry), match=f"^{error}:"):
        await site.validator.judge(None, edited)


async def test_unavailable_report_is_not_judged(site: Site) -> None:
    with pytest.raises(Retry, match=r"^unavailable:"):
        await site.validator.judge(None, compute_cid(b"absent"))
