"""Typed wrappers for the transactions that project owners, contributors and operators send.

Each method sends one contract call, waits until it is mined, and returns the receipt or a value from an event. If the
call reverts, it raises Invalid(REVERTED) with the contract error's name in the detail `error`. If no node accepts the
transaction, it raises Retry.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.chain import abi
from zarathustra.chain.abi import FACT_CLASSES, Contract, decode_fact, decode_result, encode_call
from zarathustra.chain.awaited_keys import fetch_is_key_due
from zarathustra.chain.events.logs import Log
from zarathustra.chain.port import Deployment, Receipt, SeedHeader
from zarathustra.chain.sending.flights import Journal
from zarathustra.chain.sending.transactions import NO_VALUE, Sender, Transaction
from zarathustra.core import gas_costs
from zarathustra.core.errors import Invalid
from zarathustra.core.events import (
    Fact,
    OperatorRegistered,
    OperatorSetSealed,
    ProjectCreated,
    SubmissionCommitted,
    Withdrawn,
)
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.project import ProjectParams
from zarathustra.core.returned_offers import NO_LIMIT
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

COIN: Final = ZERO_ADDRESS  # the token address that stands for ETH
# Minimum gas limits for calls that may open a task by the time they are mined.
GAS_FLOORS: Final = {
    "createProject": gas_costs.PROJECT,
    "createGatedProject": gas_costs.PROJECT,
    "reveal": gas_costs.OPENING,
    "revealFor": gas_costs.OPENING,
    "offer": gas_costs.OFFER,
    "offerFor": gas_costs.OFFER,
    "advance": gas_costs.OPENING,
}
MAX_COUNTED_PENDING: Final = 1_000  # keeps a commit's floor below any block's gas limit


@dataclass(frozen=True)
class Registration:
    """The argument of `registerOperator`. The BLS key and its proof of possession are in EIP-2537 encoding.

    `consent` is the signing key's ECDSA signature of the consent digest.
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
    """A vote with its aggregate BLS signature in EIP-2537 encoding, as evidence for `proveConflict`."""

    evaluation: Evaluation
    approved: bool
    bitmap: int
    signature: bytes


class SendingContract:
    """A contract bound to a transaction sender, for sending and simulating calls by function name."""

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
        least_gas: int | GasUse = 0,
    ) -> "Executed":
        """Call a contract function in a transaction, and return once it is mined.

        With `may_restart=False`, the call is not resent if another transaction takes its nonce. A `journal` records the
        broadcast, so that a payment is made only once. `least_gas` is a minimum gas limit.
        """
        data = encode_call(self._abi, function, *arguments)
        transaction = Transaction(self._address, data, value, least_gas or GAS_FLOORS.get(function, 0))
        if journal is not None:
            mined = await self._sender.send_once(transaction, journal)
        else:
            mined = await self._sender.send(transaction, may_restart=may_restart)
        return Executed(mined.receipt, self._decode_own_events(mined.logs))

    async def send_unless_done(self, done: Collection[str], function: str, *arguments: object) -> Receipt | None:
        """Send a call, or return None if it reverts with one of the Solidity errors that `done` names."""
        try:
            return (await self.send(function, *arguments)).receipt
        except Invalid as error:
            if error.details.get("error") not in done:
                raise
            return None

    async def simulate(self, function: str, *arguments: object, value: Wei = NO_VALUE) -> tuple[Any, ...]:
        """Simulate a function call from the sender at the latest block, and return its decoded results."""
        data = encode_call(self._abi, function, *arguments)
        return decode_result(self._abi, function, await self._sender.simulate(Transaction(self._address, data, value)))

    def _decode_own_events(self, logs: Iterable[Log]) -> tuple[Fact, ...]:
        own = [log for log in logs if log.address == self._address and log.topics]
        known = [(self._abi.events.get(log.topics[0]), log) for log in own]
        return tuple(
            decode_fact(entry, log.topics, log.data)
            for entry, log in known
            if entry is not None and entry.name in FACT_CLASSES
        )


@dataclass(frozen=True)
class Executed:
    """A successful transaction's receipt, with the decoded events that the called contract emitted."""

    receipt: Receipt
    facts: tuple[Fact, ...]


def find_fact[F](executed: Executed, fact_class: type[F]) -> F:
    """Return a transaction's first event of the given type. Raises LookupError if it emitted none."""
    for fact in executed.facts:
        if isinstance(fact, fact_class):
            return fact
    raise LookupError(f"transaction emitted no {fact_class.__name__}")


async def _send_each_if_due(
    nothing: str, calls: Iterable[tuple[SendingContract, str, tuple[object, ...]]]
) -> list[Executed]:
    """Send several contract calls, skipping any that revert because there is nothing to do.

    `nothing` is the name of the Solidity error that signals this. If every call is skipped, that error is raised.
    """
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
    """Sends transactions to AvsGovernance, the operator registry. The sender is usually an operator's owner."""

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, deployment.get_contract(abi.GOVERNANCE))

    async def register_operator(self, registration: Registration, *, value: Wei) -> Slot:
        """Register an operator, owned by the sender. `value` is the stake if it is paid in ETH, else 0."""
        mined = await self._contract.send("registerOperator", registration, value=value)
        return find_fact(mined, OperatorRegistered).slot

    async def set_rewards_receiver(self, operator: OperatorId, receiver: Address) -> Receipt:
        """Choose the account that an operator's fees are credited to, including those that are not claimed yet."""
        return (await self._contract.send("setRewardsReceiver", operator, receiver)).receipt

    async def increase_stake(
        self, operator: OperatorId, amount: Wei, *, value: Wei, journal: Journal | None = None
    ) -> Receipt:
        """Add to an operator's stake. The increase counts from the next snapshot of the operator set.

        `value` must equal `amount` if the stake is in ETH, and be 0 if it is in an ERC-20 token.
        """
        terms = operator, amount
        return (
            await self._contract.send("increaseStake", *terms, value=value, may_restart=False, journal=journal)
        ).receipt

    async def seal_operator_set(self) -> SetVersion:
        """Snapshot (seal) the active operators and their stakes as the next version of the operator set."""
        return find_fact(await self._contract.send("sealOperatorSet"), OperatorSetSealed).version

    async def deregister_operator(self, operator: OperatorId) -> Receipt:
        """Start an operator's exit and unbonding period. Only the operator's owner may call."""
        return (await self._contract.send("deregisterOperator", operator)).receipt

    async def complete_deregistration(self, operator: OperatorId, to: Address) -> Receipt:
        """Pay an operator's stake to `to` after the unbonding period. Only the operator's owner may call."""
        return (await self._contract.send("completeDeregistration", operator, to)).receipt

    async def eject(self, operator: OperatorId) -> Receipt:
        """Remove an operator from future operator sets. Requires ADMISSION_ROLE."""
        return (await self._contract.send("eject", operator)).receipt

    async def admit(self, owner: Address) -> Receipt:
        """Allow an account to register one operator. Requires ADMISSION_ROLE."""
        return (await self._contract.send("admit", owner)).receipt

    async def rotate_signing_key(
        self, operator: OperatorId, signing_key: OperatorId, bls_key: bytes, consent: EcdsaSignature
    ) -> Receipt:
        """Replace an operator's signing address, starting with the next operator set. Only its owner may call."""
        return (await self._contract.send("rotateSigningKey", operator, signing_key, bls_key, consent)).receipt

    async def unjail(self, operator: OperatorId) -> Receipt:
        """Reactivate a jailed operator that has enough stake again. Only the operator's owner may call."""
        return (await self._contract.send("unjail", operator)).receipt

    async def back_operator(self, operator: OperatorId) -> Receipt:
        """Permanently count the sender's restaked funds toward an operator's voting power. Only its owner may call."""
        return (await self._contract.send("backOperator", operator)).receipt

    async def read_backing(self, operator: OperatorId) -> Receipt:
        """Refresh an operator's restaked amount on chain, for the next operator set. Anyone may call."""
        return (await self._contract.send("readBacking", operator)).receipt

    async def fetch_backing(self, operator: OperatorId) -> Wei:
        """Return the voting power that an operator's restaked funds would give now, by simulating `readBacking`."""
        return Wei((await self._contract.simulate("readBacking", operator))[0])

    async def slash_backing(self, operator: OperatorId, case_id: bytes) -> Receipt:
        """Execute a pending slash of an operator's restaked funds, for example in EigenLayer. Anyone may call."""
        return (await self._contract.send("slashBacking", operator, case_id)).receipt

    async def release_slot(self, operator: OperatorId) -> Receipt:
        """Remove an operator whose unbonding period is over, and credit its stake to its owner. Anyone may call."""
        return (await self._contract.send("releaseSlot", operator)).receipt

    async def withdraw(self, to: Address) -> Receipt:
        """Withdraw the sender's credit, which comes from slashes or released stake, to the address `to`."""
        return (await self._contract.send("withdraw", to)).receipt


class CenterContract:
    """Sends transactions to AttestationCenter, the contract that manages evaluation tasks and their verdicts.

    Certificates are posted by `operator_sender` instead.
    """

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._contract = SendingContract(sender, deployment.get_contract(abi.ATTESTATION_CENTER))
        self._later_markets = [market.number for market in deployment.later_markets]

    async def fix_seed(self, task_id: TaskId, header: SeedHeader) -> Receipt:
        """Store a task's random seed on chain, proven by the header of its seed block."""
        return (await self._contract.send("fixSeed", task_id, header.encoded)).receipt

    async def dispute(self, task_id: TaskId, *, bond: Wei) -> Receipt:
        """Dispute the operators' verdict that a model won, while its reward is still withheld."""
        return (await self._contract.send("dispute", task_id, value=bond)).receipt

    async def resolve(self, task_id: TaskId, *, is_overturned: bool) -> Receipt:
        """Uphold or overturn a disputed verdict. Only the network's appointed dispute resolver may call."""
        return (await self._contract.send("resolve", task_id, is_overturned)).receipt

    async def expire_task(self, task_id: TaskId) -> Receipt:
        """Mark a task whose deadline has passed as expired."""
        return (await self._contract.send("expireTask", task_id)).receipt

    async def prove_conflict(self, first: SignedVote, second: SignedVote, header: SeedHeader) -> Receipt:
        """Slash every operator that signed both of two conflicting votes. The sender earns a fixed reward.

        `header` is the header of the block from which the task's random seed is derived.
        """
        return (await self._contract.send("proveConflict", first, second, header.encoded)).receipt

    async def claim(self, operator: OperatorId, up_to: int) -> Receipt:
        """Credit an operator's evaluation fees to its rewards receiver, for settled tasks numbered below `up_to`.

        Sends one transaction per market with unclaimed fees, and returns the last receipt.
        """
        calls: list[tuple[SendingContract, str, tuple[object, ...]]] = [(self._contract, "claim", (operator, up_to))]
        calls += [(self._contract, "claimIn", (number, operator, up_to)) for number in self._later_markets]
        return (await _send_each_if_due("NothingToClaim", calls))[-1].receipt


class MarketContract:
    """Sends transactions to the markets (ModelSubmission) for a project owner, contributor or keeper.

    Payments are never resent with a new nonce. If another transaction took the nonce, `create_project`, `top_up`,
    `commit` and `extend` raise Retry with the detail `is_nonce_taken`. Before retrying, check whether an earlier
    process already made the payment.
    """

    def __init__(self, sender: Sender, deployment: Deployment) -> None:
        self._sender = sender
        self._deployment = deployment

    def _bind_market(self, project_id: ProjectId) -> SendingContract:
        """Return the market contract that holds a project. Raises Invalid(NOT_FOUND)."""
        return SendingContract(self._sender, self._deployment.get_market(project_id))

    async def create_project(
        self, params: ProjectParams, *, gate: Address | None = None, journal: Journal | None = None
    ) -> ProjectId:
        """Create a project in the newest market, and put its reward pool and fee budget in escrow.

        An ERC-20 token must be approved first. A `gate`, the contract that chooses each submission's test data, is set
        in the same transaction and applies until the project closes; this needs contracts 0.3.0.
        """
        newest = SendingContract(self._sender, self._deployment.markets[self._deployment.newest_market])
        value = Wei(params.pool + params.budget) if params.token == COIN else NO_VALUE
        function, arguments = ("createProject", (params,)) if gate is None else ("createGatedProject", (params, gate))
        mined = await newest.send(function, *arguments, value=value, may_restart=False, journal=journal)
        return find_fact(mined, ProjectCreated).project_id

    async def top_up(
        self, project_id: ProjectId, *, pool: Wei, budget: Wei, value: Wei, journal: Journal | None = None
    ) -> Receipt:
        """Add funds to a project's reward pool and fee budget. `value` is their sum if it pays in ETH, else 0."""
        amounts = project_id, pool, budget
        market = self._bind_market(project_id)
        return (await market.send("topUp", *amounts, value=value, may_restart=False, journal=journal)).receipt

    async def close_project(self, project_id: ProjectId) -> Receipt:
        """Close a project to new submissions. Pending submissions are still evaluated and paid."""
        return (await self._bind_market(project_id).send("closeProject", project_id)).receipt

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt:
        """Credit a closed or cancelled project's escrow to its owner once no submission is pending."""
        return (await self._bind_market(project_id).send("withdrawEscrow", project_id)).receipt

    async def commit(
        self, project_id: ProjectId, commitment: bytes, *, value: Wei, journal: Journal | None = None
    ) -> SubmissionIndex:
        """Submit a model's hash and pay the bond, without revealing the model. Return the submission's index.

        `value` is the bond if the project pays in ETH.
        """
        market, gas = self._bind_market(project_id), await self._fetch_commit_gas(project_id)
        mined = await market.send(
            "commit", project_id, commitment, value=value, may_restart=False, journal=journal, least_gas=gas
        )
        return find_fact(mined, SubmissionCommitted).index

    async def commit_for(
        self, project_id: ProjectId, commitment: bytes, author: Address, signature: bytes, *, value: Wei
    ) -> SubmissionIndex:
        """Submit a model's hash on behalf of its author, and pay the bond. Needs version 0.2.0 of the contracts.

        `signature` is the author's single-use consent. `value` is the bond if the project pays in ETH, else 0.
        """
        market, gas = self._bind_market(project_id), await self._fetch_commit_gas(project_id)
        mined = await market.send("commitFor", project_id, commitment, author, signature, value=value, least_gas=gas)
        return find_fact(mined, SubmissionCommitted).index

    async def _fetch_commit_gas(self, project_id: ProjectId) -> GasUse:
        """Return a gas limit that is enough for `commit` even if the submission queue fills up in the meantime."""
        ((max_pending, *_),) = await self._bind_market(project_id).simulate("limits")
        reading = gas_costs.PENDING_COMMIT_GAS * min(int(max_pending), MAX_COUNTED_PENDING)
        return gas_costs.COMMIT._replace(execution=gas_costs.COMMIT.execution + reading)

    async def validate_commit(self, project_id: ProjectId, *, value: Wei) -> None:
        """Simulate `commit` and raise the same errors, without sending a transaction."""
        await self._bind_market(project_id).simulate("commit", project_id, bytes(32), value=value)

    async def reveal(self, project_id: ProjectId, index: SubmissionIndex, parameters_cid: Cid, salt: bytes) -> Receipt:
        """Reveal the model CID and the salt behind a submission's commitment."""
        return (await self._bind_market(project_id).send("reveal", project_id, index, parameters_cid, salt)).receipt

    async def validate_reveal(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        *,
        signature: EcdsaSignature | None = None,
    ) -> None:
        """Simulate `reveal`, or `reveal_for` if a `signature` is given, and raise the same errors.

        No transaction is sent, but the RPC node sees the arguments.
        """
        function, arguments = _build_call("reveal", signature, project_id, index, parameters_cid, salt)
        await self._bind_market(project_id).simulate(function, *arguments)

    async def reveal_for(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        signature: EcdsaSignature,
    ) -> Receipt:
        """Reveal the model CID of another account's submission. Needs version 0.2.0 of the contracts.

        `signature` is that account's signed consent.
        """
        return (
            await self._bind_market(project_id).send("revealFor", project_id, index, parameters_cid, salt, signature)
        ).receipt

    async def offer(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        *,
        price: Wei,
        key_hash: bytes,
        paid_limit: Wei | None = None,
        signature: EcdsaSignature | None = None,
    ) -> Receipt:
        """Reveal a sealed model's CID, its price and its key's hash, at any place in the queue. Needs contracts 0.12.0.

        With the contributor's `signature` of `offer_digest`, any account can send it. From contracts 0.13.0 on, the
        offer is returned unscored once the project's rewards total more than `paid_limit`, if that is given.
        """
        terms = self._list_offer_terms(project_id, price, key_hash, paid_limit)
        function, arguments = _build_call("offer", signature, project_id, index, parameters_cid, salt, *terms)
        return (await self._bind_market(project_id).send(function, *arguments)).receipt

    async def validate_offer(
        self,
        project_id: ProjectId,
        index: SubmissionIndex,
        parameters_cid: Cid,
        salt: bytes,
        *,
        price: Wei,
        key_hash: bytes,
        paid_limit: Wei | None = None,
        signature: EcdsaSignature | None = None,
    ) -> None:
        """Simulate `offer` and raise the same errors. No transaction is sent, but the RPC node sees the arguments."""
        terms = self._list_offer_terms(project_id, price, key_hash, paid_limit)
        function, arguments = _build_call("offer", signature, project_id, index, parameters_cid, salt, *terms)
        await self._bind_market(project_id).simulate(function, *arguments)

    def _list_offer_terms(
        self, project_id: ProjectId, price: Wei, key_hash: bytes, paid_limit: Wei | None
    ) -> tuple[object, ...]:
        if not self._deployment.get_release(project_id).returns_offers:
            return price, key_hash
        return ((price, NO_LIMIT if paid_limit is None else paid_limit, key_hash),)

    async def publish_key(self, project_id: ProjectId, index: SubmissionIndex, key: bytes) -> Receipt | None:
        """Publish a winner's key, which its reward waits for. Return None, and show it to nobody, if it is not due.

        A reorg of the win would leave the model public and unpaid, so wait for the win's confirmations first.
        """
        if not await fetch_is_key_due(self._sender.rpc, self._deployment.get_market(project_id), project_id, index):
            return None
        return await self._bind_market(project_id).send_unless_done(
            ["NoKeyAwaited"], "publishKey", project_id, index, key
        )

    async def undo_win(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Undo a win that has had no key for KEY_BLOCKS. Return None if it has its key, or is undone already.

        Raises Invalid(REVERTED) if it is too early, or if an earlier win must be undone first.
        """
        return await self._bind_market(project_id).send_unless_done(["NoKeyAwaited"], "undoWin", project_id, index)

    async def forfeit(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt:
        """Abandon a submission without revealing its model, and lose one evaluation fee instead of the whole bond.

        The submission must be first in the queue, and another model must have become the champion since it was
        submitted. Needs version 0.3.0 of the contracts.
        """
        return (await self._bind_market(project_id).send("forfeit", project_id, index)).receipt

    async def extend(
        self, project_id: ProjectId, index: SubmissionIndex, tasks: int, token: Address, fee: Wei
    ) -> Receipt:
        """Prepay more evaluation attempts for a submission that has no verdict yet, so that it stays in the queue.

        `tasks` is the number of extra evaluations, and each costs the project's `fee`. If the project pays in an ERC-20
        token, approve the amount first. Unused fees are credited to the contributor when the submission is final. Needs
        version 0.3.0 of the contracts. From 0.5.0 on, a competition's claim can buy six tasks for each bond it holds.
        """
        value = Wei(tasks * fee) if token == COIN else NO_VALUE
        market = self._bind_market(project_id)
        return (await market.send("extend", project_id, index, tasks, value=value, may_restart=False)).receipt

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt:
        """Run up to `max_steps` of the steps that are due in a project's submission queue."""
        return (await self._bind_market(project_id).send("advance", project_id, max_steps)).receipt

    async def advance_if_due(self, project_id: ProjectId) -> None:
        """Run one step of a project's submission queue if one is due. Otherwise send nothing."""
        if (await self._bind_market(project_id).simulate("advance", project_id, 1))[0]:
            await self.advance(project_id, 1)

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt:
        """Credit a contributor's reward, which was withheld until its dispute period ended. Anyone may call."""
        return (await self._bind_market(project_id).send("release", project_id, index)).receipt

    async def set_metadata(self, project_id: ProjectId, metadata_cid: Cid) -> Receipt:
        """Replace a project's metadata, such as its description. Only the project's owner may call."""
        return (await self._bind_market(project_id).send("setMetadata", project_id, metadata_cid)).receipt

    async def set_gate(self, project_id: ProjectId, gate: Address, until: BlockNumber) -> Receipt:
        """Set a project's gate: a contract that decides when submissions are revealed, and on which test data.

        Only the owner may call, once, before the baseline's evaluation is settled. Needs contracts 0.2.0.
        """
        return (await self._bind_market(project_id).send("setGate", project_id, gate, until)).receipt

    async def set_sponsor(self, project_id: ProjectId, sponsor: Address, places: int) -> Receipt:
        """Allow a sponsor to pay other accounts' bonds for up to `places` pending submissions.

        Only the project's owner may call. Needs contracts 0.2.0.
        """
        return (await self._bind_market(project_id).send("setSponsor", project_id, sponsor, places)).receipt

    async def withdraw(self, token: Address, to: Address) -> Wei:
        """Withdraw the sender's credit in a token from all markets to the address `to`, and return the amount."""
        markets = [SendingContract(self._sender, market) for market in self._deployment.markets.values()]
        paid = await _send_each_if_due("NothingToWithdraw", [(market, "withdraw", (token, to)) for market in markets])
        return Wei(sum(find_fact(mined, Withdrawn).amount for mined in paid))


def _build_call(function: str, signature: EcdsaSignature | None, *arguments: object) -> tuple[str, tuple[object, ...]]:
    """Return a contributor's call, or its variant for any sender if the contributor has signed it."""
    return (function, arguments) if signature is None else (f"{function}For", (*arguments, signature))
