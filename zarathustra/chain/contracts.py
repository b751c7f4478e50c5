"""The calls of owners, contributors and operators: one typed method per contract call.

Each method builds the call, sends it and returns the receipt or a value from the contract's event. All raise
Invalid(REVERTED), with the name of the contract's error as the fact `error`, and Retry when no node accepts the
transaction.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from zarathustra.chain import abi
from zarathustra.chain.abi import FACT_CLASSES, Contract, decode_fact, decode_result, encode_call
from zarathustra.chain.events.logs import Log
from zarathustra.chain.port import Deployment, Receipt, SeedHeader
from zarathustra.chain.sending.flights import Journal
from zarathustra.chain.sending.transactions import NO_VALUE, Sender, Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.facts.events import (
    Fact,
    OperatorRegistered,
    OperatorSetSealed,
    ProjectCreated,
    SubmissionCommitted,
    Withdrawn,
)
from zarathustra.core.project import ProjectParams
from zarathustra.core.types import (
    ZERO_ADDRESS,
    Address,
    BlockNumber,
    Cid,
    EcdsaSignature,
    Evaluation,
    OperatorId,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
    validate_length,
)

COIN: Final = ZERO_ADDRESS  # the token address that stands for the chain's own coin
# Of calls that open a task if it can be opened in their block; `contracts/snapshots/settlement.json` has what they use.
OPENING_GAS: Final = {
    "createProject": 500_000,
    "createGatedProject": 550_000,
    "reveal": 230_000,
    "revealFor": 250_000,
    "advance": 250_000,
}
# A commit reads every pending submission, and a whole queue can arrive between its gas estimate and its block.
COMMIT_GAS: Final = 180_000  # into an empty queue, with a token's transfer
PENDING_GAS: Final = 6_000  # for each slot of the queue: two cold reads and the loop
MAX_COUNTED_PENDING: Final = 1_000  # keeps the floor below any block's gas limit

F = TypeVar("F")


@dataclass(frozen=True)
class Registration:
    """The argument of `registerOperator`. Key and possession proof are in EIP-2537 form, as `signing` gives them.

    `consent`: the signing key's ECDSA signature of the consent digest.
    """

    bls_key: bytes  # 128 bytes, G1
    possession: bytes  # 256 bytes, G2: the signature of the possession digest
    signing_key: OperatorId
    consent: EcdsaSignature
    rewards_receiver: Address
    stake: Wei

    def __post_init__(self) -> None:
        validate_length("bls_key", self.bls_key, 128)
        validate_length("possession", self.possession, 256)
        validate_length("signing_key", self.signing_key, 20)
        validate_length("rewards_receiver", self.rewards_receiver, 20)


@dataclass(frozen=True)
class SignedVote:
    """One aggregate signature over one vote, as evidence: the argument of `proveConflict`. EIP-2537 form, 256 bytes."""

    evaluation: Evaluation
    approved: bool
    bitmap: int
    signature: bytes


class SendingContract:
    """One contract, with the sender that calls it."""

    def __init__(self, sender: Sender, contract: Contract) -> None:
        self._sender = sender
        self._abi = contract.abi
        self._address = contract.address

    async def send(
        self,
        function: str,
        *arguments: object,
        value: Wei = NO_VALUE,
        may_restart: bool = True,
        journal: Journal | None = None,
        least_gas: int = 0,
    ) -> "Executed":
        """Call the function in a transaction; return once it is mined.

        `may_restart`: see `Sender.send`. With a `journal`, see `Sender.send_once`. `least_gas`: see `Transaction`.
        """
        data = encode_call(self._abi, function, *arguments)
        transaction = Transaction(self._address, data, value, least_gas or OPENING_GAS.get(function, 0))
        if journal is not None:
            mined = await self._sender.send_once(transaction, journal)
        else:
            mined = await self._sender.send(transaction, may_restart=may_restart)
        return Executed(mined.receipt, self._read_facts(mined.logs))

    async def simulate(self, function: str, *arguments: object, value: Wei = NO_VALUE) -> tuple[Any, ...]:
        """Return what the function would return to the sender at the head."""
        data = encode_call(self._abi, function, *arguments)
        return decode_result(self._abi, function, await self._sender.simulate(Transaction(self._address, data, value)))

    def _read_facts(self, logs: Iterable[Log]) -> tuple[Fact, ...]:
        own = [log for log in logs if log.address == self._address and log.topics]
        known = [(self._abi.events.get(log.topics[0]), log) for log in own]
        return tuple(
            decode_fact(entry, log.topics, log.data)
            for entry, log in known
            if entry is not None and entry.name in FACT_CLASSES
        )


@dataclass(frozen=True)
class Executed:
    """A transaction that succeeded, with the facts that the contract emitted in it."""

    receipt: Receipt
    facts: tuple[Fact, ...]


def find_fact(executed: Executed, fact_class: type[F]) -> F:
    """Return the first fact of a class. Raises LookupError when there is none: the contract emits it or reverts."""
    for fact in executed.facts:
        if isinstance(fact, fact_class):
            return fact
    raise LookupError(f"transaction emitted no {fact_class.__name__}")


async def _send_where_due(
    nothing: str, calls: Iterable[tuple[SendingContract, str, tuple[object, ...]]]
) -> list[Executed]:
    """Make each call that does not revert with the error `nothing`. Raises it if all of them do."""
    done, refusals = [], []
    for contract, function, arguments in calls:
        try:
            done.append(await contract.send(function, *arguments))
        except Invalid as error:
            if error.details.get("error") != nothing:
                raise
            refusals.append(error)
    if not done:
        raise refusals[0]
    return done


class GovernanceContract:
    """AvsGovernance, with one caller's key: usually that of an operator's owner."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, deployment.get_contract(abi.GOVERNANCE))

    async def register_operator(self, registration: Registration, *, value: Wei) -> Slot:
        """Register an operator; the sender becomes its owner. `value`: the stake when it is paid in coin, else 0."""
        mined = await self._contract.send("registerOperator", registration, value=value)
        return find_fact(mined, OperatorRegistered).slot

    async def increase_stake(
        self, operator: OperatorId, amount: Wei, *, value: Wei, journal: Journal | None = None
    ) -> Receipt:
        """Add stake; it counts from the next sealed set. `value`: the amount when it is paid in coin, else 0."""
        terms = operator, amount
        return (
            await self._contract.send("increaseStake", *terms, value=value, may_restart=False, journal=journal)
        ).receipt

    async def seal_operator_set(self) -> SetVersion:
        """Seal the active operators as the next version of the operator set."""
        return find_fact(await self._contract.send("sealOperatorSet"), OperatorSetSealed).version

    async def deregister_operator(self, operator: OperatorId) -> Receipt:
        """Start an operator's exit. The operator's owner only."""
        return (await self._contract.send("deregisterOperator", operator)).receipt

    async def complete_deregistration(self, operator: OperatorId, to: Address) -> Receipt:
        """Pay the stake to `to` once unbonding is over. The operator's owner only."""
        return (await self._contract.send("completeDeregistration", operator, to)).receipt

    async def eject(self, operator: OperatorId) -> Receipt:
        """Remove an operator from later sets. ADMISSION_ROLE only."""
        return (await self._contract.send("eject", operator)).receipt

    async def admit(self, owner: Address) -> Receipt:
        """Allow an account to register one operator. ADMISSION_ROLE only."""
        return (await self._contract.send("admit", owner)).receipt

    async def rotate_signing_key(
        self, operator: OperatorId, signing_key: OperatorId, bls_key: bytes, consent: EcdsaSignature
    ) -> Receipt:
        """Replace an operator's signing address, from the next set on. The operator's owner only."""
        return (await self._contract.send("rotateSigningKey", operator, signing_key, bls_key, consent)).receipt

    async def unjail(self, operator: OperatorId) -> Receipt:
        """Bring a jailed operator back once its stake is large enough. The operator's owner only."""
        return (await self._contract.send("unjail", operator)).receipt

    async def back_operator(self, operator: OperatorId) -> Receipt:
        """Let the sender's stake at the stake source give an operator votes, for good. Its owner only."""
        return (await self._contract.send("backOperator", operator)).receipt

    async def read_backing(self, operator: OperatorId) -> Receipt:
        """Read the stake that backs an operator. Anyone may call; its votes count from the next sealed set on."""
        return (await self._contract.send("readBacking", operator)).receipt

    async def fetch_backing(self, operator: OperatorId) -> Wei:
        """Return the votes that `read_backing` would give now. Nothing is sent."""
        return Wei((await self._contract.simulate("readBacking", operator))[0])

    async def slash_backing(self, operator: OperatorId, case_id: bytes) -> Receipt:
        """Have the stake source carry out a slash. Anyone may call."""
        return (await self._contract.send("slashBacking", operator, case_id)).receipt

    async def release_slot(self, operator: OperatorId) -> Receipt:
        """Free the slot of an operator whose unbonding is over; its owner gets a credit. Anyone may call."""
        return (await self._contract.send("releaseSlot", operator)).receipt

    async def withdraw(self, to: Address) -> Receipt:
        """Pay the sender's credit of slashed or released stake to `to`."""
        return (await self._contract.send("withdraw", to)).receipt


class CenterContract:
    """AttestationCenter, for all calls except certificates (see `operator_sender`)."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, deployment.get_contract(abi.ATTESTATION_CENTER))
        self._later_markets = [market.number for market in deployment.later_markets]

    async def fix_seed(self, task_id: TaskId, header: SeedHeader) -> Receipt:
        """Store the task's seed, proven by the header of its seed block."""
        return (await self._contract.send("fixSeed", task_id, header.encoded)).receipt

    async def dispute(self, task_id: TaskId, *, bond: Wei) -> Receipt:
        """Dispute an IMPROVED verdict whose reward is still withheld."""
        return (await self._contract.send("dispute", task_id, value=bond)).receipt

    async def resolve(self, task_id: TaskId, *, is_overturned: bool) -> Receipt:
        """Rule on a dispute. The resolver only."""
        return (await self._contract.send("resolve", task_id, is_overturned)).receipt

    async def expire_task(self, task_id: TaskId) -> Receipt:
        """Mark a task whose deadline has passed as expired."""
        return (await self._contract.send("expireTask", task_id)).receipt

    async def prove_conflict(self, first: SignedVote, second: SignedVote, header: SeedHeader) -> Receipt:
        """Slash all operators that signed both votes, for a fixed reward. `header` is that of the seed block."""
        return (await self._contract.send("proveConflict", first, second, header.encoded)).receipt

    async def claim(self, operator: OperatorId, up_to: int) -> Receipt:
        """Credit an operator's rewards receiver with its fees for the settlements below `up_to`, in every market.

        Returns the last receipt: there is one for each market with unclaimed settlements.
        """
        calls: list[tuple[SendingContract, str, tuple[object, ...]]] = [(self._contract, "claim", (operator, up_to))]
        calls += [(self._contract, "claimIn", (number, operator, up_to)) for number in self._later_markets]
        return (await _send_where_due("NothingToClaim", calls))[-1].receipt


class MarketContract:
    """ModelSubmission of every market, with the key of a project owner, a contributor or a keeper.

    What pays is sent with one nonce: `create_project`, `top_up`, `commit` and `extend` raise Retry with the fact
    `is_nonce_taken` when another transaction took it. Look first whether an earlier process made the same payment.
    """

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._sender = sender
        self._deployment = deployment

    def _of(self, project_id: ProjectId) -> SendingContract:
        """Return the market of a project. Raises Invalid(NOT_FOUND)."""
        return SendingContract(self._sender, self._deployment.get_market(project_id))

    async def create_project(
        self, params: ProjectParams, *, gate: Address | None = None, journal: Journal | None = None
    ) -> ProjectId:
        """Publish a project in the newest market, and escrow pool and budget. An ERC-20 must be approved first.

        A `gate` is named in the same transaction, until the project closes; that needs contracts 0.3.0.
        """
        newest = SendingContract(self._sender, self._deployment.markets[self._deployment.newest_market])
        value = Wei(params.pool + params.budget) if params.token == COIN else NO_VALUE
        function, arguments = ("createProject", (params,)) if gate is None else ("createGatedProject", (params, gate))
        mined = await newest.send(function, *arguments, value=value, may_restart=False, journal=journal)
        return find_fact(mined, ProjectCreated).project_id

    async def top_up(
        self, project_id: ProjectId, *, pool: Wei, budget: Wei, value: Wei, journal: Journal | None = None
    ) -> Receipt:
        """Add to pool and budget. `value`: their sum when the project's token is the coin, else 0."""
        amounts = project_id, pool, budget
        market = self._of(project_id)
        return (await market.send("topUp", *amounts, value=value, may_restart=False, journal=journal)).receipt

    async def close_project(self, project_id: ProjectId) -> Receipt:
        """Refuse new commits; pending submissions finish and are paid."""
        return (await self._of(project_id).send("closeProject", project_id)).receipt

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt:
        """Credit a closed or cancelled project's escrow to its owner once no submission is pending."""
        return (await self._of(project_id).send("withdrawEscrow", project_id)).receipt

    async def commit(
        self, project_id: ProjectId, commitment: bytes, *, value: Wei, journal: Journal | None = None
    ) -> SubmissionIndex:
        """Enter a hidden challenger. `value`: the bond when the project's token is the coin, else 0."""
        market, gas = self._of(project_id), await self._fetch_commit_gas(project_id)
        mined = await market.send(
            "commit", project_id, commitment, value=value, may_restart=False, journal=journal, least_gas=gas
        )
        return find_fact(mined, SubmissionCommitted).index

    async def commit_for(
        self, project_id: ProjectId, commitment: bytes, author: Address, signature: bytes, *, value: Wei
    ) -> SubmissionIndex:
        """Enter an author's hidden challenger and pay for it. `signature`: the author's consent, which serves once.

        `value`: as for `commit`. Not in the first release.
        """
        market, gas = self._of(project_id), await self._fetch_commit_gas(project_id)
        mined = await market.send("commitFor", project_id, commitment, author, signature, value=value, least_gas=gas)
        return find_fact(mined, SubmissionCommitted).index

    async def _fetch_commit_gas(self, project_id: ProjectId) -> int:
        """Return a gas limit that covers a commit into the last slot of the queue."""
        ((max_pending, *_),) = await self._of(project_id).simulate("limits")
        return COMMIT_GAS + PENDING_GAS * min(int(max_pending), MAX_COUNTED_PENDING)

    async def validate_commit(self, project_id: ProjectId, *, value: Wei) -> None:
        """Raise as `commit` if the market would refuse one now. Nothing is sent."""
        await self._of(project_id).simulate("commit", project_id, bytes(32), value=value)

    async def reveal(self, project_id: ProjectId, index: SubmissionIndex, parameters_cid: Cid, salt: bytes) -> Receipt:
        """Show the parameters and the salt that were committed."""
        return (await self._of(project_id).send("reveal", project_id, index, parameters_cid, salt)).receipt

    async def validate_reveal(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        *,
        signature: EcdsaSignature | None = None,
    ) -> None:
        """Raise as `reveal`, or with a `signature` as `reveal_for`, if the market would refuse it now.

        The node sees the arguments, and nothing is sent.
        """
        function, consent = ("reveal", ()) if signature is None else ("revealFor", (signature,))
        await self._of(project_id).simulate(function, project_id, index, parameters_cid, salt, *consent)

    async def reveal_for(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        signature: EcdsaSignature,
    ) -> Receipt:
        """Reveal another account's submission; `signature`: its consent. Not in the first release."""
        return (
            await self._of(project_id).send("revealFor", project_id, index, parameters_cid, salt, signature)
        ).receipt

    async def forfeit(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt:
        """Give up an overtaken submission at its turn, for one fee, without revealing it. Needs contracts 0.3.0."""
        return (await self._of(project_id).send("forfeit", project_id, index)).receipt

    async def extend(
        self, project_id: ProjectId, index: SubmissionIndex, tasks: int, token: Address, fee: Wei
    ) -> Receipt:
        """Prepay the project's `fee` for each of `tasks` further tasks. Needs contracts 0.3.0.

        An ERC-20 must be approved first. Unused fees are credited to the contributor when the submission is final.
        """
        value = Wei(tasks * fee) if token == COIN else NO_VALUE
        market = self._of(project_id)
        return (await market.send("extend", project_id, index, tasks, value=value, may_restart=False)).receipt

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt:
        """Do the steps that are due at the head of the project, at most `max_steps`."""
        return (await self._of(project_id).send("advance", project_id, max_steps)).receipt

    async def advance_if_due(self, project_id: ProjectId) -> None:
        """Do one step at the head of the project, but send nothing if none is due."""
        if (await self._of(project_id).simulate("advance", project_id, 1))[0]:
            await self.advance(project_id, 1)

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt:
        """Credit a withheld reward once it can no longer be disputed. Anyone may call."""
        return (await self._of(project_id).send("release", project_id, index)).receipt

    async def set_metadata(self, project_id: ProjectId, metadata_cid: Cid) -> Receipt:
        """Change what the project says about itself. The project's owner only."""
        return (await self._of(project_id).send("setMetadata", project_id, metadata_cid)).receipt

    async def set_gate(self, project_id: ProjectId, gate: Address, until: BlockNumber) -> Receipt:
        """Name the project's gate, once, before its baseline is settled. The owner only. Not in the first release."""
        return (await self._of(project_id).send("setGate", project_id, gate, until)).receipt

    async def set_sponsor(self, project_id: ProjectId, sponsor: Address, places: int) -> Receipt:
        """Let an account pay for so many pending submissions. The project's owner only. Not in the first release."""
        return (await self._of(project_id).send("setSponsor", project_id, sponsor, places)).receipt

    async def withdraw(self, token: Address, to: Address) -> Wei:
        """Pay the sender's credit in all markets to `to`; return the amount."""
        markets = [SendingContract(self._sender, market) for market in self._deployment.markets.values()]
        paid = await _send_where_due("NothingToWithdraw", [(market, "withdraw", (token, to)) for market in markets])
        return Wei(sum(find_fact(mined, Withdrawn).amount for mined in paid))
