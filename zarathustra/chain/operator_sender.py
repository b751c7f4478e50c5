"""An operator's transactions: certificates, proofs of conflicts, and a keeper's calls. Implements `port.TaskSender`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from zarathustra.chain import abi
from zarathustra.chain.codec import decode, encode
from zarathustra.chain.contracts import SendingContract, SignedVote
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.port import Deployment, Receipt, SeedHeader
from zarathustra.chain.sending.shared import SharedSender
from zarathustra.chain.sending.transactions import Mined, Sender, Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.facts.messages import CastVote, CertificateIssued, ConflictFound
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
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

TASK_DEFINITION_ID: Final = 0  # a kind of task, as AVS contracts number them; this network has one
EVALUATION_TYPE: Final = "(bytes32,uint8,address,bytes32,uint8,int64,int64,int64,bytes32)"
MAX_TOGETHER: Final = 8  # certificates of one transaction: 16 cost as much each as 4 do
# For a keeper's calls that run a project's gate or token. Opening a task takes about half of it. Posting a certificate
# and the keeper's other calls run only the protocol's own code.
MAX_KEEPER_GAS: Final = 320_000


class Curve(Protocol):
    """The part of `signing.bls.BlsBackend` that a sender needs."""

    def aggregate_signatures(self, signatures: Sequence[BlsSignature]) -> BlsSignature: ...

    def g2_to_eip2537(self, signature: BlsSignature) -> bytes: ...


@dataclass(frozen=True)
class TaskInfo:
    """The first argument of `submitTask`, with the ABI's field names."""

    proof_of_task: str
    data: bytes
    task_performer: OperatorId
    task_definition_id: int


@dataclass(frozen=True)
class Certificate:
    """The second argument of `submitTask`, with the ABI's field names."""

    bitmap: int
    approved: bool
    poster_slot: Slot
    signature: bytes
    performer_signature: EcdsaSignature
    header: bytes


@dataclass(frozen=True)
class CertifiedTask:
    """One task of `submitTasks`, with the ABI's field names."""

    info: TaskInfo
    certificate: Certificate


class _Ready(NamedTuple):
    """A certificate with what its transaction needs besides."""

    certificate: CertificateIssued
    slot: Slot
    header: SeedHeader


class HoldoutCall(NamedTuple):
    """A call that anybody may make on a market's Holdout: `skip`, `settle`, `refund` or `sweep`."""

    market: int
    function: str
    arguments: tuple[object, ...]


class HoldoutSender:
    """A keeper's calls on Holdout. None of them runs an entrant's code, but all except `skip` may call a token."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._sender = sender
        self._holdouts = deployment.holdouts

    async def is_due(self, call: HoldoutCall) -> bool:
        """Return whether the call would do something now. `sweep` returns 0 if not, and the others revert."""
        holdout = SendingContract(self._sender, self._holdouts[call.market])
        try:
            return await holdout.simulate(call.function, *call.arguments) != (0,)
        except Invalid:
            return False

    async def send(self, call: HoldoutCall) -> Receipt | None:
        """Make the call; return None if it is no longer due, because another account made it.

        Raises Invalid(GAS_CAP) if it needs more than MAX_KEEPER_GAS, and Invalid(NO_EFFECT) if it reverts.
        """
        if not await self.is_due(call):
            return None
        return (await _send_capped(self._sender, self._holdouts[call.market], call.function, *call.arguments)).receipt


class ChainTaskSender:
    """See `port.TaskSender`."""

    def __init__(self, sender: Sender, deployment: Deployment, *, curve: Curve) -> None:
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self.holdout = HoldoutSender(sender, deployment)
        self._sender = sender
        self._curve = curve
        self._center = SendingContract(sender, center)
        self._certificates = SharedSender(self._post, most=MAX_TOGETHER)
        self._deployment = deployment
        self._governance = SendingContract(sender, deployment.get_contract(abi.GOVERNANCE))

    @property
    def operator_id(self) -> OperatorId:
        """See `port.TaskSender`."""
        return OperatorId(self._sender.address)

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        """See `port.TaskSender`."""
        return await self._certificates.send(_Ready(certificate, slot, header))

    async def prove_conflict(self, found: ConflictFound, slot: Slot, header: SeedHeader) -> Receipt | None:
        """See `port.TaskSender`. Raises Invalid(REVERTED, error=WrongInputHash) for votes on another input."""
        votes = [self._build_vote(vote, slot) for vote in (found.first, found.second)]
        return await _send_unless(self._center, "NothingToSlash", "proveConflict", *votes, header.encoded)

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt | None:
        """See `port.TaskSender`. Takes fewer steps if all of them need more than MAX_KEEPER_GAS.

        Raises Invalid(GAS_CAP) if even one does, and Invalid(NO_EFFECT) if the transaction achieved nothing.
        """
        market = self._market_of(project_id)
        try:
            (steps,) = await market.simulate("advance", project_id, max_steps)
        except (Invalid, Refused):  # on contracts of 0.2.0, a gate that burns its gas leaves enough for one step
            max_steps = 1
            (steps,) = await market.simulate("advance", project_id, max_steps)
        if steps == 0:
            return None
        contract = self._deployment.get_market(project_id)
        try:
            mined = await _send_capped(self._sender, contract, "advance", project_id, max_steps)
        except Invalid as error:
            if error.reason is not Reason.GAS_CAP or max_steps == 1:
                raise
            return await self.advance(project_id, max(1, steps // 2))
        if not mined.logs:  # every step emits an event
            raise Invalid(Reason.NO_EFFECT, "advance took no step", block=mined.receipt.block_number)
        return mined.receipt

    async def expire_task(self, task_id: TaskId) -> Receipt | None:
        """See `port.TaskSender`. Raises Invalid(REVERTED, error=DeadlineNotPassed) when it is too early."""
        return await _send_unless(self._center, "TaskNotOpen", "expireTask", task_id)

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """See `port.TaskSender`. Raises Invalid(REVERTED, error=WithheldUntil) when it is too early."""
        return await _send_unless(self._market_of(project_id), "NothingWithheld", "release", project_id, index)

    async def close_project(self, project_id: ProjectId) -> Receipt | None:
        """See `port.TaskSender`. Raises Invalid(REVERTED, error=NotProjectOwner) when it is too early."""
        return await _send_unless(self._market_of(project_id), "ProjectNotOpen", "closeProject", project_id)

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt | None:
        """See `port.TaskSender`."""
        try:
            market = self._market_of(project_id)
            return await _send_unless(market, "NothingToWithdraw", "withdrawEscrow", project_id)
        except Invalid as error:
            if error.details.get("error") != "NotProjectOwner":
                raise
            return None

    async def seal_operator_set(self) -> Receipt | None:
        """See `port.TaskSender`."""
        return await _send_unless(self._governance, "SealedTooRecently", "sealOperatorSet")

    async def send_capped(self, contract: abi.Contract, function: str, args: Sequence[object], gas: int) -> Receipt:
        """Send a call that runs third-party code, with a gas limit. Raises Invalid: GAS_CAP, NO_EFFECT."""
        return (await _send_capped(self._sender, contract, function, *args, gas=gas)).receipt

    def _market_of(self, project_id: ProjectId) -> SendingContract:
        return SendingContract(self._sender, self._deployment.get_market(project_id))

    async def _post(self, ready: Sequence[_Ready]) -> Receipt:
        """Post certificates in one transaction. Contracts refuse those of two markets; the first release's take one.

        Each keeps its own signature, which the contract does not read beside others: so each verdict can be verified,
        and each vote be held against its signers, by what the chain has of it.
        """
        tasks = [CertifiedTask(build_task_info(one.certificate), self._build_certificate(*one)) for one in ready]
        if len(tasks) == 1:
            return (await self._center.send("submitTask", tasks[0].info, tasks[0].certificate)).receipt
        total = self._curve.aggregate_signatures([one.certificate.signature for one in ready])
        return (await self._center.send("submitTasks", tasks, self._curve.g2_to_eip2537(total))).receipt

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
    sender: Sender, contract: abi.Contract, function: str, *arguments: object, gas: int = MAX_KEEPER_GAS
) -> Mined:
    """Send a call that worked in a simulation. Untrusted code can tell one from a transaction, and behave differently.

    It gets all of `gas`, in case it needs more than its estimate. Raises Invalid(GAS_CAP) if the estimate is
    higher, and Invalid(NO_EFFECT) if it reverts.
    """
    data = abi.encode_call(contract.abi, function, *arguments)
    try:
        return await sender.send(Transaction(contract.address, data, least_gas=gas, max_gas=gas))
    except Invalid as error:
        if error.reason is not Reason.REVERTED:
            raise
        raise Invalid(Reason.NO_EFFECT, f"{function} reverted", **error.details) from error


async def _send_unless(contract: SendingContract, done: str, function: str, *arguments: object) -> Receipt | None:
    """Send; return None when the contract's error `done` says that another account did it."""
    try:
        return (await contract.send(function, *arguments)).receipt
    except Invalid as error:
        if error.details.get("error") != done:
            raise
        return None


def build_task_info(certificate: CertificateIssued) -> TaskInfo:
    """Build the `TaskInfo` of a certificate; its `data` is the whole evaluation."""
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
        raise Invalid(Reason.UNPARSABLE, "decode evaluation", error=error) from error
