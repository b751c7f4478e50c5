"""Verifies the operators' verdict on a submission locally, trusting only the user's own RPC node.

    seed       the evaluated input follows from the seed block's randomness, which the block's hash proves
    votes      the aggregate signature is valid for the operator set, and the signers' stake reaches the quorum
    report     the evaluation report that the certificate refers to matches the evaluation
    scores     running the operators' code on this machine gives the same scores
    outcome    the contract's outcome follows from the scores

A claim in a competition must reach its claimed gain to be IMPROVED, and has two more checks:

    claim      the model was registered before the deadline, and scored on the committed test set
    reward     the market paid the reward that the project's terms give for the gain

In a project with a cap, the outcome and the reward are checked against the rewards before the verdict. A sealed model
misses if its reward is below its price. It then stays secret, so only its contributor can check the scores.

The operators' check of a released test set has one more:

    test set   the owner's baseline was scored on the committed test set
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from zarathustra.chain.calls import LATEST, build_header_call
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.port import Deployment, SeedHeader
from zarathustra.chain.posted import PostedCertificate, fetch_posted
from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Claim, Competition
from zarathustra.core.digests import Domain, evaluation_hash, input_hash, report_hash, vote_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import Offer, RewardRule
from zarathustra.core.project_history import BASELINE
from zarathustra.core.promotion import Scores, scores_agree
from zarathustra.core.quorum import is_approved
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import NO_WINS, Ledger, compute_payout, compute_reward
from zarathustra.core.task import OperatorSet, Task
from zarathustra.core.types import BlockNumber, Cid, Micro, ProjectId, Seed, SubmissionIndex, Wei
from zarathustra.core.vote import Vote
from zarathustra.formats.baseline_runs import build_baseline_request, score_baseline
from zarathustra.formats.limits import (
    MAX_ARCHITECTURE_BYTES,
    MAX_EVALUATOR_BYTES,
    MAX_REPORT_BYTES,
)
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.report import check_report, compute_scores
from zarathustra.formats.sealed_model import hash_key
from zarathustra.sdk.audits.python_scores import PythonRun, build_earlier_request, explain_difference
from zarathustra.sdk.evaluation.dry_runs import Evaluate, evaluate_jailed, judge
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_referenced_file
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.submissions.progress import fetch_events
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

NO_REPORTS: Final[Mapping[Cid, bytes]] = {}


@dataclass(frozen=True)
class ClaimEvidence:
    """The on-chain records needed to verify an entrant's claim to have won a competition.

    `reward` is the amount that the contract granted.
    """

    project: StoredProject
    competition: Competition
    number: int
    claim: Claim
    reward: Wei


@dataclass(frozen=True)
class CapEvidence:
    """A capped project, its ledger before the verdict, and the reward that the contract granted."""

    project: StoredProject
    ledger: Ledger
    reward: Wei


@dataclass(frozen=True)
class SaleEvidence:
    """A project that seals models, and the price of the submission's offer.

    `has_secret_champion` means that the task's champion has no key. If its win was undone, the task could not win.
    """

    project: StoredProject
    price: Wei
    has_secret_champion: bool


@dataclass(frozen=True)
class Evidence:
    """The data needed to verify the operators' result for a submission.

    `ours` holds locally recomputed scores, and is None if one of the two models is secret.
    """

    deployment: Deployment
    task: Task
    seed_header: SeedHeader
    operators: OperatorSet
    transaction_hash: bytes  # the transaction that posted the certificate
    posted: PostedCertificate
    report: bytes
    ours: Scores | None
    min_gain: Micro
    worse_tolerance: Micro
    outcome: Outcome
    claimed: ClaimEvidence | None = None
    checked: Competition | None = None  # set if the submission is the check of this competition's test set
    python_run: PythonRun | None = None  # set if the owner's code decides the scores
    cap: CapEvidence | None = None
    sale: SaleEvidence | None = None

    @property
    def seed(self) -> Seed:
        """The evaluation's random seed, derived from the block header in the same way as the contract derives it."""
        return self.deployment.derive_seed(self.task, self.seed_header)


def check_evidence(evidence: Evidence) -> Mapping[str, str]:
    """Run all checks on a verdict. Return an error message for each check by name, or "" if it passed.

    The check "scores" is left out if a model is secret.
    """
    problems = {name: _run_check(check, evidence) for name, check in CHECKS.items()}
    if evidence.ours is None:
        del problems["scores"]
    if evidence.claimed is not None:
        problems |= {name: _run_check(check, evidence, evidence.claimed) for name, check in CLAIM_CHECKS.items()}
    if evidence.cap is not None:
        problems["reward"] = _run_check(_check_capped_reward, evidence, evidence.cap)
    if evidence.checked is not None:
        problems["test set"] = _run_check(_check_test_set, evidence, evidence.checked)
    return problems


async def collect_evidence(
    reader: Reader,
    project_id: ProjectId,
    index: SubmissionIndex,
    *,
    reports: Mapping[Cid, bytes] = NO_REPORTS,
    evaluate: Evaluate = evaluate_jailed,
    tickets: TicketFolder | None = None,
) -> Evidence:
    """Fetch the evidence for a verdict from the chain and IPFS, and repeat its evaluation locally.

    `reports` holds evaluation reports that are already available, by their computed CIDs. `tickets` have the keys to
    the user's own sealed models. Raises Invalid(STILL_RUNNING) if there is no verdict, Invalid(NO_TORCH) if the engine
    needs torch, and Retry if a node, an artefact or a winner's key is unavailable.
    """
    seen = await fetch_events(reader, project_id, index)
    submitted = [(one, one.fact.task_id) for one in seen if isinstance(one.fact, TaskSubmitted)]
    if not submitted:
        raise Invalid(Reason.STILL_RUNNING, "the submission has no verdict", project=project_id, submission=index)
    last, task_id = submitted[-1]
    posted = await fetch_posted(reader.rpc, last.transaction_hash, task_id, last.block_number)
    task = await reader.tasks.fetch_task(task_id)
    header = await reader.tasks.fetch_seed_header(task.seed_block)
    project = await reader.market.fetch_stored_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    deployment = reader.deployment
    offer, theirs = await reader.market.fetch_offer(project_id, index), Scores.of(posted.evaluation)
    own_key = _find_own_key(tickets, deployment.chain_id, project_id, offer) if tickets and offer else None
    funds = await reader.market.fetch_task_funds(project_id, task.k) if task.input.rewards else None
    ours, python_run = None, None
    try:
        request = await _fetch_request(reader, task, deployment.derive_seed(task, header), own_key)
    except Invalid as error:
        if error.reason is not Reason.SECRET_MODEL:
            raise
    else:
        ours = await _recompute_task(reader, task, evaluate, request, theirs)
        python_run = await _fetch_python_run(reader, request, theirs, task, last.block_number)
    return Evidence(
        deployment=deployment,
        task=task,
        seed_header=header,
        operators=await reader.tasks.fetch_operator_set(task.set_version),
        transaction_hash=last.transaction_hash,
        posted=posted,
        report=reports.get(posted.report_cid)
        or await reader.artefacts.fetch(posted.report_cid, max_bytes=MAX_REPORT_BYTES),
        ours=ours,
        min_gain=project.min_gain,
        worse_tolerance=project.worse_tolerance,
        outcome=(await reader.market.fetch_submission(project_id, index)).outcome,
        claimed=await _fetch_claim_evidence(reader, project, competition, task, last.block_number),
        checked=competition if competition.is_check(index) else None,
        python_run=python_run,
        cap=await fetch_cap_evidence(
            reader, project_id, index, last.block_number, remainder=funds.reserved if funds else None
        ),
        sale=await _fetch_sale_evidence(reader, project, task, offer) if offer else None,
    )


def _find_own_key(tickets: TicketFolder, chain_id: int, project_id: ProjectId, offer: Offer) -> bytes | None:
    if offer.key is not None:
        return None
    keys = (ticket.key for ticket in tickets.list_all(chain_id, project_id))
    return next((key for key in keys if key and hash_key(key) == offer.key_hash), None)


async def _recompute_task(
    reader: Reader, task: Task, evaluate: Evaluate, request: EvaluateRequest, theirs: Scores
) -> Scores:
    """Evaluate a task locally, with the cumulative reward if its market has that."""
    rewards, tolerance = task.input.rewards, task.input.tolerance
    if rewards is None:
        return await recompute_scores(evaluate, request, theirs, tolerance=tolerance)

    async def evaluate_baseline(_: Cid) -> EvaluateResult:
        return await evaluate(build_baseline_request(request, await fetch_model(reader, task.project_id, BASELINE)))

    result = await evaluate(request)
    return compute_scores(result, await score_baseline(result, rewards, evaluate_baseline, tolerance=tolerance))


async def recompute_scores(evaluate: Evaluate, request: EvaluateRequest, theirs: Scores, *, tolerance: int) -> Scores:
    """Evaluate a task locally. The scores of an earlier release are returned if only those agree with `theirs`."""
    ours = compute_scores(await evaluate(request))
    earlier_request = build_earlier_request(request) if is_python(request.evaluator) else None
    if earlier_request is None or scores_agree(ours, theirs, tolerance):
        return ours
    earlier = await evaluate(earlier_request)
    if earlier.reason is Reason.OVERSIZE:  # the added code must not be what confirms a failure
        return ours
    scores = compute_scores(earlier)
    return scores if scores_agree(scores, theirs, tolerance) else ours


async def fetch_cap_evidence(
    reader: Reader,
    project_id: ProjectId,
    index: SubmissionIndex,
    settled_at: BlockNumber | None,
    *,
    remainder: Wei | None = None,
) -> CapEvidence | None:
    """Reconstruct the cap at a verdict, or return None if the project has no cap.

    This counts backwards from today's total, because many nodes keep neither old state nor old logs. `remainder` is
    the part of the pool that the task reserved, if its market records that.
    """
    project = await reader.market.fetch_stored_project(project_id)
    if project.reward_rule is not RewardRule.CAPPED or settled_at is None:
        return None
    search = EventSearch(reader.rpc, reader.deployment)
    since = await search.sum_rewards_since(project_id, index, settled_at)
    if (await reader.market.fetch_stored_project(project_id)).rewards_paid != project.rewards_paid:
        raise Retry(Reason.STALE_HEAD, "the project granted a reward while its events were read")
    ledger = Ledger(project.baseline_score, project.rewards_paid - since, remainder)
    return CapEvidence(project, ledger, await search.find_reward(project_id, index, settled_at))


async def _fetch_sale_evidence(reader: Reader, project: StoredProject, task: Task, offer: Offer) -> SaleEvidence:
    champion = await reader.market.fetch_offer(task.project_id, task.champion_index)
    return SaleEvidence(project, offer.price, has_secret_champion=champion is not None and champion.key is None)


async def _fetch_python_run(
    reader: Reader, request: EvaluateRequest, theirs: Scores, task: Task, settled_at: BlockNumber | None
) -> PythonRun | None:
    """Return None if the owner's code has no say: it is not Python, or operators scored a file that is no model."""
    if not is_python(request.evaluator) or (theirs.code is Code.VALID and not _is_model(request)):
        return None
    first, last = await reader.rpc.call_many(
        [build_header_call(one) for one in (task.seed_block, settled_at or LATEST)]
    )
    if first is None or last is None:
        raise Retry(Reason.STALE_HEAD, "the node lacks the task's blocks")
    return PythonRun(request.evaluator, first.timestamp_s, last.timestamp_s)


def _is_model(request: EvaluateRequest) -> bool:
    try:
        validate_submission(parse_any_architecture(request.architecture), request.challenger)
    except Invalid:
        return False
    return True


async def _fetch_claim_evidence(
    reader: Reader, project: StoredProject, competition: Competition, task: Task, settled_at: BlockNumber | None
) -> ClaimEvidence | None:
    project_id, index = task.project_id, task.submission_index
    if not task.input.data or not competition.deadline or competition.is_check(index):  # a baseline has no data
        return None
    search = EventSearch(reader.rpc, reader.deployment)
    number = await search.find_claim(project_id, index, project.created_at)
    if number is None or settled_at is None:
        raise Retry(Reason.RPC_ERROR, "the node lacks the events of the claim", submission=index)
    return ClaimEvidence(
        project=project,
        competition=competition,
        number=number,
        claim=await reader.holdout.fetch_claim(project_id, number),
        reward=await search.find_reward(project_id, index, settled_at),
    )


async def _fetch_request(reader: Reader, task: Task, task_seed: Seed, own_key: bytes | None = None) -> EvaluateRequest:
    """Download a task's input. Raises Invalid(SECRET_MODEL) unless both models can be read."""
    fetch, given = reader.artefacts.fetch, task.input
    challenger = await _fetch_challenger(reader, task, own_key)
    champion = await fetch_model(reader, task.project_id, task.champion_index)
    architecture = await fetch(given.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
    evaluator = await fetch(given.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
    return EvaluateRequest(
        input_hash=input_hash(task.input_root, task_seed),
        architecture=architecture,
        evaluator=evaluator,
        champion=champion,
        challenger=challenger,
        seed=task_seed,
        rounds=given.rounds,
        k=task.k,
        alpha_ppm=given.alpha_ppm,
        data=await fetch_referenced_file(reader, evaluator, data=given.data),
        base=await fetch_referenced_file(reader, architecture),
        entries=given.entries,
    )


async def _fetch_challenger(reader: Reader, task: Task, own_key: bytes | None) -> bytes:
    """Return a task's model. A sealed file that operators must refuse becomes an empty one, which is INVALID too."""
    try:
        return await fetch_model(reader, task.project_id, task.submission_index, key=own_key, checks_header=True)
    except Invalid as error:
        if error.reason is not Reason.BAD_SEAL:
            raise
        return b""


# ---- Checks. Each raises Invalid with the discrepancy if it fails.


def _check_seed(evidence: Evidence) -> None:
    expected = input_hash(evidence.task.input_root, evidence.seed)
    if evidence.posted.evaluation.input_hash != expected:
        raise _wrong_verdict_error("another input was evaluated", expected=expected.hex())


def _check_votes(evidence: Evidence) -> None:
    posted, task = evidence.posted, evidence.task
    signers = [operator for operator in evidence.operators.operators if posted.bitmap >> operator.slot & 1]
    if len(signers) != posted.bitmap.bit_count() or not signers:
        raise _wrong_verdict_error("the certificate names slots without an operator")
    signed, total = Wei(sum(signer.stake for signer in signers)), evidence.operators.total_stake
    if not is_approved(signed=signed, total=total, quorum_bps=task.quorum_bps):
        raise _wrong_verdict_error("the signers have too little stake", signed=signed, total=total)

    backend = load_backend(FAST)
    domain = Domain(evidence.deployment.chain_id, evidence.deployment.attestation_center)
    vote = Vote(task.task_id, posted.evaluation.attempt, evaluation_hash(posted.evaluation), posted.approved)
    key = backend.aggregate_public_keys([signer.public_key for signer in signers])
    backend.verify(key, vote_digest(domain, vote), backend.g2_from_eip2537(posted.signature))


def _check_report(evidence: Evidence) -> None:
    if report_hash(evidence.posted.report_cid) != evidence.posted.evaluation.report_hash:
        raise _wrong_verdict_error("the evaluation names another report")
    check_report(evidence.report, evidence.posted.evaluation)


def _check_scores(evidence: Evidence) -> None:
    theirs = Scores.of(evidence.posted.evaluation)
    if evidence.ours is None or scores_agree(evidence.ours, theirs, evidence.task.input.tolerance):
        return
    if evidence.python_run is not None:
        cause = explain_difference(evidence.report, evidence.python_run)
        message = f"the scores differ, but the verdict may be honest: {cause}"
        raise Invalid(Reason.SCORE_MISMATCH, message, ours=evidence.ours, theirs=theirs)
    raise _wrong_verdict_error("this machine computes different scores", ours=evidence.ours, theirs=theirs)


def _check_outcome(evidence: Evidence) -> None:
    scores = Scores.of(evidence.posted.evaluation)
    required = evidence.min_gain if evidence.claimed is None else evidence.claimed.claim.gain
    was_void = (
        evidence.sale is not None and evidence.sale.has_secret_champion and evidence.outcome is not Outcome.IMPROVED
    )
    earns_nothing = was_void or _compute_payout(evidence) == 0
    expected = judge(scores, min_gain=required, worse_tolerance=evidence.worse_tolerance, is_capped=earns_nothing)
    if evidence.checked is not None and scores.code is Code.VALID:
        expected = Outcome.NOT_IMPROVED  # the baseline against itself cannot win, whatever the minimum gain
    if evidence.outcome is not expected:
        raise _wrong_verdict_error(
            "the contract's outcome does not follow from the scores",
            expected=expected.name,
            found=evidence.outcome.name,
        )


def _check_claim(evidence: Evidence, claimed: ClaimEvidence) -> None:
    if claimed.claim.registered_at >= claimed.competition.deadline:
        raise _wrong_verdict_error(
            "the entry was registered after the deadline", registered_at=claimed.claim.registered_at
        )
    _check_test_set(evidence, claimed.competition)


def _check_test_set(evidence: Evidence, competition: Competition) -> None:
    data = evidence.task.input.data
    if data != competition.data or (any(competition.seal) and keccak(data) != competition.seal):
        raise _wrong_verdict_error("the entry was not scored on the sealed test set", scored_on=data.hex())


def _check_reward(evidence: Evidence, claimed: ClaimEvidence) -> None:
    gain, guaranteed = evidence.posted.evaluation.gain_lower_bound, claimed.competition.details.guaranteed
    _require_reward(evidence, claimed.reward, compute_reward(claimed.project, gain, guaranteed=guaranteed))


def _check_capped_reward(evidence: Evidence, cap: CapEvidence) -> None:
    _require_reward(evidence, cap.reward, _compute_payout(evidence) or Wei(0))


def _compute_payout(evidence: Evidence) -> Wei | None:
    """Return what the signed scores earn, or None if there is neither a cap nor a price that could make them miss."""
    cap, sale = evidence.cap, evidence.sale
    if (terms := cap or sale) is None:
        return None
    ledger, price = cap.ledger if cap else NO_WINS, sale.price if sale else 0
    return compute_payout(terms.project, ledger, evidence.posted.evaluation, price=price)


def _require_reward(evidence: Evidence, granted: Wei, for_a_win: Wei) -> None:
    expected = for_a_win if evidence.outcome is Outcome.IMPROVED else 0
    if granted != expected:
        raise _wrong_verdict_error("the market granted another reward", expected=expected, found=granted)


CHECKS: Mapping[str, Callable[[Evidence], None]] = {
    "seed": _check_seed,
    "votes": _check_votes,
    "report": _check_report,
    "scores": _check_scores,
    "outcome": _check_outcome,
}
CLAIM_CHECKS: Mapping[str, Callable[[Evidence, ClaimEvidence], None]] = {"claim": _check_claim, "reward": _check_reward}


def _run_check(check: Callable[..., None], *evidence: Evidence | ClaimEvidence | CapEvidence | Competition) -> str:
    try:
        check(*evidence)
    except Invalid as error:
        return str(error)
    return ""


def _wrong_verdict_error(message: str, **details: object) -> Invalid:
    return Invalid(Reason.WRONG_VERDICT, message, **details)
