"""Sends an operator's transactions: signed verdicts, proofs of conflicting votes, and maintenance (keeper) calls."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from zarathustra.chain import abi
from zarathustra.chain.codec import decode, encode
from zarathustra.chain.contracts import MarketContract, SendingContract, SignedVote
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.operator_keys import OperatorKeysContract
from zarathustra.chain.port import Deployment, Receipt, SeedHeader
from zarathustra.chain.sending.service_sender import ServiceSender
from zarathustra.chain.sending.shared import SharedSender
from zarathustra.chain.sending.transactions import Mined, Sender, Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import FOREIGN_GAS_CAP, KEEPER_CALL, GasUse
from zarathustra.core.messages import CastVote, CertificateIssued, ConflictFound
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import SignedKey
from zarathustra.core.types import (
    Address,
    Attempt,
    BlsSignature,
    EcdsaSignature,
    Evaluation,
    Micro,
    OperatorId,
    ProjectId,
    Slot,
    SubmissionIndex,
    TaskId,
)

TASK_DEFINITION_ID: Final = 0  # the task type in the AVS interface; this network has only one
EVALUATION_TYPE: Final = "(bytes32,uint8,address,bytes32,uint8,int64,int64,int64,bytes32)"
NOTHING_DONE: Final = bytes(32)  # the result of an `advance` or a Holdout call that had nothing to do
MAX_TOGETHER: Final = 8  # certificates per transaction; 16 cost as much each as 4 do


class Curve(Protocol):
    """The BLS operations that are needed to post certificates: a subset of `signing.bls.BlsBackend`."""

    def aggregate_signatures(self, signatures: Sequence[BlsSignature]) -> BlsSignature: ...

    def g2_to_eip2537(self, signature: BlsSignature) -> bytes: ...


@dataclass(frozen=True)
class TaskInfo:
    """The Solidity struct `TaskInfo`, the first argument of `submitTask`: an evaluation and its performer."""

    proof_of_task: str
    data: bytes
    task_performer: OperatorId
    task_definition_id: int


@dataclass(frozen=True)
class Certificate:
    """The Solidity struct `Certificate`, the second argument of `submitTask`: an aggregated vote and its proofs."""

    bitmap: int
    approved: bool
    poster_slot: Slot
    signature: bytes
    performer_signature: EcdsaSignature
    header: bytes


@dataclass(frozen=True)
class CertifiedTask:
    """One element of the `submitTasks` array: a task's evaluation together with its certificate."""

    info: TaskInfo
    certificate: Certificate


class _CertificateToPost(NamedTuple):
    """A certificate that is ready to post, with the sender's index in the operator set and the seed block's header."""

    certificate: CertificateIssued
    slot: Slot
    header: SeedHeader


class HoldoutCall(NamedTuple):
    """A maintenance call that anyone may make to the competition contract, such as `skip` or `refund`."""

    market: int
    function: str
    arguments: tuple[object, ...]


class HoldoutSender:
    """Sends maintenance calls to the competition contract (Holdout).

    None of these calls runs code that an entrant controls, but they may call an untrusted ERC-20 token.
    """

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._sender = sender
        self._holdouts = deployment.holdouts

    async def is_due(self, call: HoldoutCall) -> bool:
        """Simulate a maintenance call, and return whether it would have any effect now."""
        holdout = SendingContract(self._sender, self._holdouts[call.market])
        try:
            return await holdout.simulate(call.function, *call.arguments) != (0,)
        except Invalid:
            return False

    async def send(self, call: HoldoutCall) -> Receipt | None:
        """Send a maintenance call to the competition contract. Return None if it is no longer needed.

        Raises Invalid(GAS_CAP) if it needs more gas than a keeper pays, and Invalid(NO_EFFECT) if it reverts.
        """
        if not await self.is_due(call):
            return None
        holdout = self._holdouts[call.market]
        mined = await _send_capped(self._sender, holdout, call.function, *call.arguments, idle_result=NOTHING_DONE)
        return mined.receipt


class ChainTaskSender:
    """The production `port.TaskSender`: posts certificates and makes keeper calls from an operator's account."""

    def __init__(self, sender: Sender, deployment: Deployment, *, curve: Curve) -> None:
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self.holdout = HoldoutSender(sender, deployment)
        self._sender = sender
        self._curve = curve
        self._center = SendingContract(sender, center)
        self._certificates = SharedSender(self._post_certificates, most=MAX_TOGETHER, would_succeed=self._would_accept)
        self._deployment = deployment
        self._markets = MarketContract(sender, deployment)
        self._governance = SendingContract(sender, deployment.get_contract(abi.GOVERNANCE))

    @property
    def operator_id(self) -> OperatorId:
        """The operator's id, which is the address that sends its transactions."""
        return OperatorId(self._sender.address)

    @property
    def reverted_gas(self) -> int:
        """The gas that this sender has paid for transactions that reverted."""
        return self._sender.reverted_gas

    async def is_gas_too_expensive(self) -> bool:
        """Return whether a call has raised GasTooExpensive, and gas still costs more than the cap."""
        return isinstance(self._sender, ServiceSender) and await self._sender.is_gas_too_expensive()

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        """Post the operators' signed verdict (a certificate) on chain, and return the receipt once it is mined.

        Concurrent certificates may share a transaction. Raises Invalid(REVERTED) with the contract error's name.
        """
        return await self._certificates.send(_CertificateToPost(certificate, slot, header))

    async def prove_conflict(self, found: ConflictFound, slot: Slot, header: SeedHeader) -> Receipt | None:
        """Slash an operator for two conflicting votes. Return None if there is nothing to slash.

        Raises Invalid(REVERTED, error=WrongInputHash) if the votes are for a different task input.
        """
        votes = [self._build_vote(vote, slot) for vote in (found.first, found.second)]
        return await self._center.send_unless_done(["NothingToSlash"], "proveConflict", *votes, header.encoded)

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt | None:
        """Send the transaction that moves a project's submission queue forward. Return None if no step is due.

        If `max_steps` steps need more than the gas cap, fewer are taken. Raises Invalid(GAS_CAP) if a single step
        needs more, and Invalid(NO_EFFECT) if the transaction achieved nothing.
        """
        market = self._market_of(project_id)
        try:
            (steps,) = await market.simulate("advance", project_id, max_steps)
        except (Invalid, Refused):  # in contracts 0.2.0, a gas-burning gate leaves enough for only one step
            max_steps = 1
            (steps,) = await market.simulate("advance", project_id, max_steps)
        if steps == 0:
            return None
        contract = self._deployment.get_market(project_id)
        # With an unbounded gate, any owner could make keepers pay the whole cap for each cheap commit.
        cap = KEEPER_CALL if self._deployment.get_release(project_id).has_unbounded_gates else FOREIGN_GAS_CAP
        try:
            mined = await _send_capped(
                self._sender, contract, "advance", project_id, max_steps, gas=cap, idle_result=NOTHING_DONE
            )
        except Invalid as error:
            if error.reason is not Reason.GAS_CAP or max_steps == 1:
                raise
            return await self.advance(project_id, max(1, steps // 2))
        if not mined.logs:  # every step emits an event
            raise Invalid(Reason.NO_EFFECT, "advance took no step", block=mined.receipt.block_number)
        return mined.receipt

    async def expire_task(self, task_id: TaskId) -> Receipt | None:
        """Expire an overdue task. Return None if it is already final. Raises Invalid(REVERTED) before its deadline."""
        return await self._center.send_unless_done(["TaskNotOpen"], "expireTask", task_id)

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Release a withheld reward. Return None if already released. Raises Invalid(REVERTED) if it is too early."""
        return await self._market_of(project_id).send_unless_done(["NothingWithheld"], "release", project_id, index)

    async def publish_key(self, project_id: ProjectId, index: SubmissionIndex, key: bytes) -> Receipt | None:
        """Publish a confirmed winner's key. Return None if the win needs no key any more."""
        return await self._markets.publish_key(project_id, index, key)

    async def publish_operator_key(self, signed: SignedKey) -> Receipt | None:
        """Publish an operator's key for sealed models. Return None if its signing address already has one."""
        return await OperatorKeysContract(self._sender, self._deployment).publish(signed)

    async def undo_win(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Undo a win without a key. Return None if that is needless. Raises Invalid(REVERTED) if it is too early."""
        return await self._markets.undo_win(project_id, index)

    async def close_project(self, project_id: ProjectId) -> Receipt | None:
        """Close an expired project. Return None if already closed. Raises Invalid(REVERTED) if it is too early."""
        return await self._market_of(project_id).send_unless_done(["ProjectNotOpen"], "closeProject", project_id)

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt | None:
        """Credit a closed project's remaining funds to an owner who has not withdrawn them.

        Returns None if there are none, or if it is too early.
        """
        try:
            market = self._market_of(project_id)
            return await market.send_unless_done(["NothingToWithdraw"], "withdrawEscrow", project_id)
        except Invalid as error:
            if error.details.get("error") != "NotProjectOwner":
                raise
            return None

    async def seal_operator_set(self) -> Receipt | None:
        """Snapshot the operators and their stakes on chain. Return None if the last snapshot is too recent."""
        return await self._governance.send_unless_done(["SealedTooRecently"], "sealOperatorSet")

    async def send_capped(
        self, contract: abi.Contract, function: str, args: Sequence[object], gas: int | GasUse
    ) -> Receipt:
        """Send a call that runs third-party code, with a gas limit of at most `gas`.

        Raises Invalid(GAS_CAP) if the call needs more gas, and Invalid(NO_EFFECT) if it reverts.
        """
        return (await _send_capped(self._sender, contract, function, *args, gas=gas)).receipt

    def _market_of(self, project_id: ProjectId) -> SendingContract:
        return SendingContract(self._sender, self._deployment.get_market(project_id))

    async def _post_certificates(self, ready: Sequence[_CertificateToPost]) -> Receipt:
        """Post one or more certificates (the operators' signed verdicts) on chain in a single transaction.

        All certificates must belong to the same market contract. Version 0.1.0 of the contracts accepts only one
        certificate per transaction. For a batch, the contract verifies only the sum of the BLS signatures. Each
        certificate's own signature is still in the calldata, so that anyone can verify it separately or use it as
        evidence for slashing.
        """
        tasks = [CertifiedTask(build_task_info(one.certificate), self._build_certificate(*one)) for one in ready]
        if len(tasks) == 1:
            return (await self._center.send("submitTask", tasks[0].info, tasks[0].certificate)).receipt
        total = self._curve.aggregate_signatures([one.certificate.signature for one in ready])
        return (await self._center.send("submitTasks", tasks, self._curve.g2_to_eip2537(total))).receipt

    async def _would_accept(self, ready: _CertificateToPost) -> bool:
        try:
            await self._center.simulate(
                "submitTask", build_task_info(ready.certificate), self._build_certificate(*ready)
            )
        except Invalid:
            return False
        return True

    def _build_vote(self, vote: CastVote, slot: Slot) -> SignedVote:
        return SignedVote(vote.evaluation, vote.approved, 1 << slot, self._curve.g2_to_eip2537(vote.signature))

    def _build_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Certificate:
        return Certificate(
            bitmap=certificate.bitmap,
            approved=certificate.approved,
            poster_slot=slot,
            signature=self._curve.g2_to_eip2537(certificate.signature),
            performer_signature=certificate.proposal.performer_signature,
            header=header.encoded,
        )


async def _send_capped(
    sender: Sender,
    contract: abi.Contract,
    function: str,
    *arguments: object,
    gas: int | GasUse = FOREIGN_GAS_CAP,
    idle_result: bytes | None = None,
) -> Mined:
    """Send a call that runs untrusted code, with a gas limit of at most `gas`.

    The limit has a floor, because an estimate can be too low: a call also succeeds if its gate runs out of gas.
    Raises Invalid(GAS_CAP) if the estimate exceeds `gas`, and Invalid(NO_EFFECT) if the call reverts.
    """
    data = abi.encode_call(contract.abi, function, *arguments)
    try:
        return await sender.send(
            Transaction(contract.address, data, least_gas=KEEPER_CALL, max_gas=gas, idle_result=idle_result)
        )
    except Invalid as error:
        if error.reason is not Reason.REVERTED:
            raise
        raise Invalid(Reason.NO_EFFECT, f"{function} reverted", **error.details) from error


def build_task_info(certificate: CertificateIssued) -> TaskInfo:
    """Build the `TaskInfo` argument of `submitTask` from a certificate. Its `data` is the encoded evaluation."""
    evaluation = certificate.proposal.evaluation
    return TaskInfo(
        proof_of_task=certificate.proposal.proof_of_task,
        data=encode_evaluation(evaluation),
        task_performer=evaluation.performer,
        task_definition_id=TASK_DEFINITION_ID,
    )


def encode_evaluation(evaluation: Evaluation) -> bytes:
    """Encode an evaluation as `abi.encode(Evaluation)` does."""
    fields = (
        evaluation.task_id,
        evaluation.attempt,
        Address(evaluation.performer),
        evaluation.input_hash,
        int(evaluation.code),
        evaluation.champion_score,
        evaluation.challenger_score,
        evaluation.gain_lower_bound,
        evaluation.report_hash,
    )
    return encode([EVALUATION_TYPE], [fields])


def decode_evaluation(data: bytes) -> Evaluation:
    """Decode `abi.encode(Evaluation)`. Raises Invalid(UNPARSABLE)."""
    try:
        ((task_id, attempt, performer, input_hash, code, *scores, report_hash),) = decode([EVALUATION_TYPE], data)
        champion_score, challenger_score, gain_lower_bound = map(Micro, scores)
        return Evaluation(
            task_id=TaskId(task_id),
            attempt=Attempt(attempt),
            performer=OperatorId(bytes.fromhex(performer.removeprefix("0x"))),
            input_hash=input_hash,
            code=Code(code),
            champion_score=champion_score,
            challenger_score=challenger_score,
            gain_lower_bound=gain_lower_bound,
            report_hash=report_hash,
        )
    except (ValueError, Invalid) as error:
        raise Invalid(Reason.UNPARSABLE, "the evaluation is not valid ABI data", error=error) from error
