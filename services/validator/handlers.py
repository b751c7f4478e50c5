"""The validator's Kafka handlers, which verify a proposal, re-evaluate its task, and vote or abstain.

    EvaluationProposed ─▶ sender in an operator set? ─▶ envelope, performer's signature ─▶ rate limits
      ─▶ task, attempt, performer and input match our node?
      ─▶ first proposal for this (task, attempt, input)? not voted yet? ─▶ fetch and check the report
      ─▶ fetch artefacts, evaluate ─▶ approve or reject ─▶ slashing-protection database ─▶ AttestationSigned
                                   └▶ cannot decide ─▶ Abstained

A proposal with the wrong attempt, input or the like is dead-lettered and gets no vote. A proposal is requeued, freeing
its in-flight slot, if our node is behind or its performer has no free slot. An evaluation is cancelled when its task
becomes final.

The validator also reads other operators' attestations, to check their evaluation proofs, and those with its own key, to
detect a second validator that uses it.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial

from services.validator.admission import MAX_WAITING, Decisions
from services.validator.foreign_votes import ForeignVotes
from services.validator.proofs import ProofChecker
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.decision import APPROVAL, Answer, Decision, check_duty, check_input, check_proposal, decide
from zarathustra.core.digests import Domain, evaluation_digest, evaluation_hash, report_hash
from zarathustra.core.errors import Invalid, Retry, TooEarly, Unknown
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.core.task import OperatorSet, Task, attempt_end, effective_attempt, is_next_attempt, is_unavailable_due
from zarathustra.core.types import Attempt, BlockNumber, Cid, Evaluation, OperatorId, Seed, Topic
from zarathustra.core.vote import Vote
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import check_report, has_known_bound, read_evaluation
from zarathustra.operator.assessment import Assess, Assessment, give_up, is_withheld
from zarathustra.operator.cancellation import run_while_open
from zarathustra.operator.chain_state.announced_tasks import OUTAGES
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.chain_state.task_updates import TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.operator.input_store import InputStore
from zarathustra.operator.priority import Deprioritized, use_priority
from zarathustra.runtime.rate_limits.per_block import PerBlockLimiter
from zarathustra.runtime.records import GetTimeMs, build_record, read_message
from zarathustra.signing.ecdsa import recover_address
from zarathustra.signing.signer import Signer
from zarathustra.store.port import ArtefactReader
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.evaluator import Priority

PROOF_BLOCKS = 2  # a repeated approval waits this long for its evaluation proof, and then goes without it
RETRY_BLOCKS = 200  # longer than all retries of a record, with blocks of 6 seconds or more


@dataclass(frozen=True)
class Ports:
    """The dependencies of a `Validator`: chain state, evaluation, artefacts and signer."""

    view: ChainView
    moves: TaskUpdates
    clock: BlockClock
    seeds: SeedDeriver
    assess: Assess
    artefacts: ArtefactReader
    inputs: InputStore
    signer: Signer
    domain: Domain  # AttestationCenter's
    get_time_ms: GetTimeMs
    takes_unfinished: bool = True  # whether the contracts know the code UNFINISHED


@dataclass(frozen=True)
class Case:
    """A proposed evaluation result that the validator may vote on, with its task and random seed from the chain."""

    evaluation: Evaluation
    proof_of_task: Cid
    task: Task
    seed: Seed

    @cached_property
    def evaluation_hash(self) -> bytes:
        return evaluation_hash(self.evaluation)

    @property
    def last_block(self) -> int:
        """The block from which the validator no longer votes on this proposed result.

        This is normally the end of the proposal's attempt, because a vote to reject counts only until then. A proposal
        that reports a missing model file (UNAVAILABLE) gets the time of one more attempt: validators never vote to
        reject it, and confirming that a file is missing can take minutes.
        """
        extra_attempts = 1 if self.evaluation.code is Code.UNAVAILABLE else 0
        return attempt_end(self.task, Attempt(self.evaluation.attempt + extra_attempts))


class Validator:
    """Votes on proposals. At most one vote per task, attempt and input: the signer enforces this."""

    def __init__(self, ports: Ports, metrics: Metrics) -> None:
        self.foreign_votes = ForeignVotes(ports.signer, ports.view, ports.clock, ports.domain, metrics)
        self._ports = ports
        self._unsettled = PerBlockLimiter()
        self._unknown = PerBlockLimiter()  # unknown tasks, each of which costs an RPC read
        self._unreadable = PerBlockLimiter(MAX_WAITING)  # per RETRY_BLOCKS
        self._decisions = Decisions()
        self._deprioritized = Deprioritized(metrics)
        self._proofs = ProofChecker(metrics)
        self._log = get_logger(component="validator")
        self._votes = metrics.counter("votes", "Votes signed", ["answer", "reason"])
        self._abstentions = metrics.counter("abstentions", "Proposals abstained on", ["reason"])
        self._seconds = metrics.histogram("evaluation_seconds", "Time to fetch and evaluate one proposal")

    async def on_evaluation(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a proposal from `evaluations.v1`, and return an attestation or abstention.

        Raises TooEarly if our node cannot verify the proposal yet, or its performer has no free slot.
        """
        await self._check_claimed_sender(delivery)
        evaluation, proof_of_task = self._decode_and_verify_proposal(delivery)
        self._unknown.check(evaluation.performer, evaluation.task_id, self._ports.clock.head)
        try:
            case = await self._check_against_chain(evaluation, proof_of_task)
        except Retry as error:
            self._rate_limit_requeued(evaluation, error)
            raise
        await self.foreign_votes.on_proposal(case.evaluation_hash, evaluation.input_hash, case.task, evaluation.attempt)
        known = self._decisions.find_cached_response(evaluation)
        if known is not None:
            return known
        self._decisions.check_capacity(evaluation, self._ports.clock.head)
        with self._decisions.deciding(evaluation) as answer:
            decision = await self._find_vote(case) or await self._decide_while_open(case)
            self._update_priority(case, decision)
            say = self._abstain if decision.answer is Answer.ABSTAIN else self._vote
            return [answer.give(await say(case, decision))]

    async def on_attestation(self, delivery: Delivery) -> Sequence[Record]:
        """Check that another operator's vote proves its own evaluation, or that we signed a vote with our key.

        An invalid Kafka record is ignored, not retried or dead-lettered. The aggregator already reports such records,
        and skipping this check does no harm.
        """
        with suppress(Invalid, Retry):
            await self._check_claimed_sender(delivery)
            sender, message = read_message(delivery, self._ports.domain)
            if isinstance(message, AttestationSigned) and message.operator == sender:
                if sender == self._ports.signer.operator_id:
                    await self.foreign_votes.on_own_vote(message)
                else:
                    self._proofs.add_attestation(message)
        return ()

    async def judge(self, evaluation: Evaluation | None, proof_of_task: Cid) -> Decision:
        """Return how we would vote on an evaluation, without signing anything. The WebAPI uses this.

        Without an evaluation, only the report is judged. Raises Invalid if the evaluation is not eligible for a vote,
        and Retry if we cannot decide now.
        """
        if evaluation is None:
            return await self._judge_report(proof_of_task)
        _check_proof(evaluation, proof_of_task)
        case = await self._check_against_chain(evaluation, proof_of_task)
        return await self._ports.clock.run_until(case.last_block, self._decide(case))

    async def _judge_report(self, cid: Cid) -> Decision:
        """Decide whether a report has its task's input and scores, whoever wrote it and even if the task is final."""
        ports = self._ports
        stated = read_evaluation(await ports.artefacts.fetch(cid, max_bytes=MAX_REPORT_BYTES))
        task = await ports.view.fetch_task(stated.task_id)
        seed = await self._derive_seed(task)
        check_input(stated, task, seed=seed)
        # A missing file gets the current attempt's time to appear, as in a vote.
        stated = replace(stated, attempt=effective_attempt(task, ports.clock.head) or Attempt(0))
        last_block = BlockNumber(ports.clock.head + task.attempt_blocks)
        return await ports.clock.run_until(last_block, self._decide(Case(stated, cid, task, seed)))

    async def _check_claimed_sender(self, delivery: Delivery) -> None:
        """Reject senders that are in no operator set before verifying signatures, as anyone can flood the topic."""
        claimed = delivery.record.headers.get(Header.OPERATOR)
        if claimed is not None and not await self._ports.view.is_listed(OperatorId(claimed)):
            raise Invalid(Reason.UNKNOWN_OPERATOR, "sender is in no current operator set", sender=claimed[:20].hex())

    def _decode_and_verify_proposal(self, delivery: Delivery) -> tuple[Evaluation, Cid]:
        """Decode a proposal and verify its signatures. Return the evaluation and its report's CID."""
        sender, message = read_message(delivery, self._ports.domain)
        if not isinstance(message, EvaluationProposed):
            raise Invalid(Reason.UNKNOWN_TYPE, "not a proposal", type=type(message).__name__)
        evaluation = message.evaluation
        if sender != evaluation.performer:
            raise Invalid(Reason.BAD_ENVELOPE, "proposal is sent by another operator", sender=sender.hex())
        digest = evaluation_digest(self._ports.domain, evaluation)
        signer = OperatorId(recover_address(digest, message.performer_signature))
        if signer != evaluation.performer:
            raise Invalid(Reason.BAD_SIGNATURE, "proposal is signed by another key", signer=signer.hex())
        _check_proof(evaluation, message.proof_of_task)
        return evaluation, message.proof_of_task

    async def _check_against_chain(self, evaluation: Evaluation, proof_of_task: Cid) -> Case:
        """Check a proposal against the chain, and return its `Case`.

        Raises TooEarly or Invalid if we may not vote now.
        """
        ports = self._ports
        task = await ports.view.fetch_task(evaluation.task_id)
        operators = await self._check_members(evaluation, task)
        seed = await self._derive_seed(task)
        head = ports.clock.head
        if is_next_attempt(task, evaluation.attempt, head):
            check_duty(evaluation, task, operators, seed=seed)
            raise TooEarly(Reason.WRONG_ATTEMPT, "attempt has not begun here", task_id=task.task_id.hex())
        check_proposal(evaluation, task, operators, seed=seed, block=head)
        return Case(evaluation, proof_of_task, task, seed)

    async def _derive_seed(self, task: Task) -> Seed:
        if not self._ports.seeds.is_due(task):
            raise TooEarly(Reason.NO_SEED, "seed block is not deep enough here", task_id=task.task_id.hex())
        return await self._ports.view.derive_seed(task)

    async def _check_members(self, evaluation: Evaluation, task: Task) -> OperatorSet:
        """Return a task's operator set. Raises Invalid unless both the proposing operator and ours are members."""
        operators = await self._ports.view.fetch_operators(task.set_version)
        if operators.find(evaluation.performer) is None:
            raise Invalid(Reason.UNKNOWN_OPERATOR, "performer is not in the task's set")
        if operators.find(self._ports.signer.operator_id) is None:
            raise Invalid(Reason.UNKNOWN_OPERATOR, "we are not in the task's set")
        return operators

    def _rate_limit_requeued(self, evaluation: Evaluation, error: Retry) -> None:
        """Rate-limit proposals that are requeued because they are early or their task is unknown or unreadable.

        Raises Invalid if there are too many. Retries that cannot succeed would otherwise fill the consumer loop's
        slots, and keep early proposals waiting for minutes.
        """
        if error.reason is Reason.UNKNOWN_TASK:
            self._unknown.admit(evaluation.performer, evaluation.task_id, self._ports.clock.head)
        if isinstance(error, TooEarly) or error.reason is Reason.UNKNOWN_TASK:
            self._unsettled.admit(evaluation.performer, evaluation, self._ports.clock.head)
        # A node can also be down with an error, such as HTTP 502. Then the polls of its head fail too.
        is_outage = error.reason in OUTAGES or (error.reason is Reason.RPC_ERROR and self._ports.clock.is_failing)
        if not isinstance(error, TooEarly) and not is_outage:
            # All performers propose in a new market, so its proposals share one limit.
            source = error.reason if error.reason is Reason.UNKNOWN_MARKET else evaluation.performer
            self._unreadable.admit(source, evaluation, BlockNumber(self._ports.clock.head // RETRY_BLOCKS))

    async def _find_vote(self, case: Case) -> Decision | None:
        """Return our approval of a proposed result if we have already signed one, possibly before a restart.

        Returns None if we have not voted, or if we voted to reject: the task is then evaluated again to recover the
        reason. Raises Invalid(ALREADY_VOTED) if we voted on a different proposal in this attempt, because we may not
        vote twice.
        """
        evaluation = case.evaluation
        vote = await self._ports.signer.find_vote(evaluation.task_id, evaluation.attempt, evaluation.input_hash)
        if vote is None:
            return None
        if vote.evaluation_hash != case.evaluation_hash:
            raise Invalid(Reason.ALREADY_VOTED, "we voted on another proposal of this attempt")
        if not vote.approved:
            return None
        with suppress(Retry):  # the same proof makes it the same record; the evaluator's cache usually has the result
            assessing = self._ports.assess(case.task, case.seed, gives_up_on_challenger=False)
            ours = await self._ports.clock.run_until(BlockNumber(self._ports.clock.head + PROOF_BLOCKS), assessing)
            self._proofs.add_result(case.evaluation_hash, ours)
        return APPROVAL

    async def _decide_while_open(self, case: Case) -> Decision:
        """Decide on a proposal.

        If its task becomes final first, abstain with the last failure's reason or TASK_CLOSED.
        """
        task, ports = case.task, self._ports
        failures = [Reason.TASK_CLOSED]
        with use_priority(self._deprioritized.choose_priority(task.project_id, Priority.VOTE)):
            deciding = self._decide_in_time(case, failures)
            try:
                wait = partial(ports.moves.wait_for_change, task)
                return await run_while_open(deciding, task.task_id, view=ports.view, head=ports.clock.head, wait=wait)
            except Invalid as error:
                if error.reason is not Reason.TASK_CLOSED:
                    raise
                return Decision(Answer.ABSTAIN, failures[-1])

    def _update_priority(self, case: Case, decision: Decision) -> None:
        """Lower a project's evaluation priority if we abstained because our score differs from the proposed score.

        The priority is restored when we approve another operator's result for that project.
        """
        if decision == Decision(Answer.ABSTAIN, Reason.SCORE_MISMATCH):
            self._deprioritized.add(case.task.project_id)
        elif decision == APPROVAL and case.evaluation.performer != self._ports.signer.operator_id:
            self._deprioritized.discard(case.task.project_id)  # our own performer has the same cached result

    async def _decide_in_time(self, case: Case, failures: list[Reason]) -> Decision:
        """Decide how to vote on a proposed result, retrying at each block after a temporary failure.

        The reason for each failure is appended to `failures`. If the time for voting runs out, the decision is to
        abstain.
        """
        clock = self._ports.clock
        while True:
            try:
                return await clock.run_until(case.last_block, self._decide(case))
            except Retry as error:
                failures.append(error.reason)
                self._log.warning(
                    "Proposal not evaluated yet", task_id=case.task.task_id, reason=error.reason.code, error=str(error)
                )
                is_over = error.reason in (Reason.OUT_OF_TIME, Reason.NOT_RECIPIENT) or clock.head >= case.last_block
                if is_over or await clock.wait_for_next() >= case.last_block:
                    return Decision(Answer.ABSTAIN, error.reason)

    async def _decide(self, case: Case) -> Decision:
        evaluation, task, ports = case.evaluation, case.task, self._ports
        if evaluation.code is Code.UNFINISHED and not ports.takes_unfinished:
            return Decision(Answer.ABSTAIN, Reason.TIMEOUT)
        report = await ports.artefacts.fetch(case.proof_of_task, max_bytes=MAX_REPORT_BYTES)
        try:
            check_report(report, evaluation)
        except Unknown as error:
            return Decision(Answer.ABSTAIN, error.reason)
        except Invalid as error:
            return Decision(Answer.REJECT, error.reason)
        with self._seconds.time():
            ours = await self._assess(case)
        is_reproducible = ours.is_reproducible and has_known_bound(report)
        decision = decide(
            Scores.of(evaluation), ours.scores, tolerance=task.input.tolerance, is_reproducible=is_reproducible
        )
        if decision.answer is Answer.APPROVE:
            await ports.inputs.keep_checked_files(task, ours)
        if decision.answer is not Answer.ABSTAIN:  # otherwise honest attesters of another release may have no result
            self._proofs.add_result(case.evaluation_hash, ours)
        return decision

    async def _assess(self, case: Case) -> Assessment:
        """Evaluate a proposal's task. A failure becomes our result only if it is the one that the proposal reports."""
        task, code = case.task, case.evaluation.code
        is_late = is_unavailable_due(task, case.evaluation.attempt, self._ports.clock.head)
        gives_up = code is Code.UNAVAILABLE and is_late
        try:
            return await self._ports.assess(task, case.seed, gives_up_on_challenger=gives_up)
        except Retry as error:
            if (gives_up and is_withheld(task, error)) or (code is Code.UNFINISHED and error.reason in MACHINE_REASONS):
                return give_up(task, case.seed, error.reason)
            raise

    async def _vote(self, case: Case, decision: Decision) -> Record:
        evaluation, signer = case.evaluation, self._ports.signer
        answer, reason = decision.answer, decision.reason_code
        vote = Vote(evaluation.task_id, evaluation.attempt, case.evaluation_hash, answer is Answer.APPROVE)
        if objection := await self.foreign_votes.find_objection(vote, evaluation.input_hash):
            return await self._abstain(case, Decision(Answer.ABSTAIN, objection))
        message = AttestationSigned(
            task_id=vote.task_id,
            attempt=vote.attempt,
            evaluation_hash=vote.evaluation_hash,
            approved=vote.approved,
            operator=signer.operator_id,
            signature=await signer.sign_vote(vote, evaluation.input_hash),
            reason=reason,
            evaluation_proof=self._proofs.get_proof(signer.operator_id, vote.evaluation_hash),
        )
        self._votes.labels(answer=answer.value, reason=reason).inc()
        self._log.info("Vote signed", task_id=vote.task_id, attempt=vote.attempt, answer=answer.value, reason=reason)
        return self._build_record(message)

    async def _abstain(self, case: Case, decision: Decision) -> Record:
        task_id, attempt, reason = case.evaluation.task_id, case.evaluation.attempt, decision.reason_code
        self._abstentions.labels(reason=reason).inc()
        self._log.warning("Abstained", task_id=task_id, attempt=attempt, reason=reason)
        return self._build_record(
            Abstained(task_id, attempt, case.evaluation_hash, self._ports.signer.operator_id, reason)
        )

    def _build_record(self, message: AttestationSigned | Abstained) -> Record:
        ports = self._ports
        return build_record(Topic.ATTESTATIONS, message, signer=ports.signer, time_ms=ports.get_time_ms())


def _check_proof(evaluation: Evaluation, proof_of_task: Cid) -> None:
    if evaluation.report_hash != report_hash(proof_of_task):
        raise Invalid(Reason.REPORT_MISMATCH, "report hash is not that of the report's CID")
