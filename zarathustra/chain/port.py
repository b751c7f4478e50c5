"""The interfaces and data types through which services use the chain. Tests replace them with fakes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Protocol

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.contract_releases import NEWEST, Release
from zarathustra.chain.stored import StoredTask
from zarathustra.core.digests import seed
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import CertificateIssued, ConflictFound
from zarathustra.core.project import FIRST_MARKET, PROJECTS_OF_MARKET, market_of
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients, Seal
from zarathustra.core.task import OperatorSet, Task
from zarathustra.core.types import (
    Address,
    BlockNumber,
    Bps,
    Cid,
    OperatorId,
    ProjectId,
    Seed,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
)
from zarathustra.core.vote import Vote


@dataclass(frozen=True)
class LaterMarket:
    """An additional market contract that was added after the first one and shares its operators."""

    number: int
    model_submission: Address
    deployed_at: BlockNumber
    release: Release = NEWEST  # of its contracts
    holdout: Address | None = None  # None before release 0.3.0


@dataclass(frozen=True)
class Deployment:
    """A deployment's chain id and contract addresses. Everything else is read from those contracts."""

    chain_id: int
    administration: Address
    governance: Address
    attestation_center: Address
    avs_logic: Address
    model_submission: Address  # the first market
    deployed_at: BlockNumber
    release: Release = NEWEST  # of the contracts
    later_markets: tuple[LaterMarket, ...] = ()  # sorted by number
    holdout: Address | None = None  # of the first market; None before release 0.3.0
    gateways: Address | None = None  # the contract with the operators' URLs; None if the deployment has none
    operator_keys: Address | None = None  # the contract with their keys for sealed models; likewise

    @cached_property
    def markets(self) -> Mapping[int, Contract]:
        """The ModelSubmission contract of every market, by market number, with the newest last."""
        later = {
            market.number: Contract(market.release.load_abi(abi.MODEL_SUBMISSION), market.model_submission)
            for market in self.later_markets
        }
        return {FIRST_MARKET: self.get_contract(abi.MODEL_SUBMISSION)} | later

    @cached_property
    def holdouts(self) -> Mapping[int, Contract]:
        """The competition contract (Holdout) of every market that has one, by market number."""
        markets = [(FIRST_MARKET, self.release, self.holdout)]
        markets += [(market.number, market.release, market.holdout) for market in self.later_markets]
        return {
            number: Contract(release.load_abi(abi.HOLDOUT), address)
            for number, release, address in markets
            if address is not None
        }

    @property
    def sealing_markets(self) -> frozenset[int]:
        """The numbers of the markets that take sealed models."""
        releases = {number: self.get_release(ProjectId(number * PROJECTS_OF_MARKET)) for number in self.markets}
        return frozenset(number for number, release in releases.items() if release.seals_models)

    @property
    def newest_market(self) -> int:
        """The number of the newest market, in which new projects are created."""
        return max(self.markets)

    def get_newest_market(self) -> Contract:
        """Return the market in which new projects are created."""
        return self.markets[self.newest_market]

    def get_newest_release(self) -> Release:
        """Return the contract version of the market in which new projects are created."""
        return self.get_release(ProjectId(self.newest_market * PROJECTS_OF_MARKET))

    def get_market(self, project_id: ProjectId) -> Contract:
        """Return the market contract that holds a project. Raises Invalid(NOT_FOUND) if its market is unknown."""
        market = self.markets.get(market_of(project_id))
        if market is None:
            error = Invalid(Reason.NOT_FOUND, "no market in the deployment file has this project", project=project_id)
            error.add_note("If the network has a new market, save its current file with `zarathustra network add`.")
            raise error
        return market

    def get_release(self, project_id: ProjectId) -> Release:
        """Return the contract version of the market that holds a project. Markets added later may be newer."""
        number = market_of(project_id)
        return next((market.release for market in self.later_markets if market.number == number), self.release)

    def find_holdout(self, project_id: ProjectId) -> Contract | None:
        """Return the competition contract (Holdout) of a project's market, or None if the market has none.

        The project need not be a competition.
        """
        return self.holdouts.get(market_of(project_id))

    def has_project(self, chain_id: int, market: Address, project_id: ProjectId) -> bool:
        """Return whether a chain id, market address and project id refer to a market of this deployment."""
        found = self.markets.get(market_of(project_id))
        return chain_id == self.chain_id and found is not None and found.address == market

    def derive_seed(self, task: Task, header: "SeedHeader") -> Seed:
        """Derive a task's random seed from the PREVRANDAO in its seed block's header."""
        return seed(header.prev_randao, self.chain_id, self.get_market(task.project_id).address, task.task_id)

    def get_contract(self, name: str) -> Contract:
        """Return a contract by its name, with the ABI of its release."""
        addresses = {
            abi.ADMINISTRATION: self.administration,
            abi.GOVERNANCE: self.governance,
            abi.ATTESTATION_CENTER: self.attestation_center,
            abi.AVS_LOGIC: self.avs_logic,
            abi.MODEL_SUBMISSION: self.model_submission,
        }
        return Contract(self.release.load_abi(name), addresses[name])


@dataclass(frozen=True)
class Receipt:
    """A successful transaction. If it posted several certificates, `gas_used` is one certificate's share."""

    transaction_hash: bytes
    block_number: BlockNumber
    gas_used: int


@dataclass(frozen=True)
class Posting:
    """The transaction that posted the operators' signed verdict (a certificate) on chain, and its sender."""

    receipt: Receipt
    sender: Address


@dataclass(frozen=True)
class SeedHeader:
    """The RLP-encoded header of a task's seed block, and its 32-byte PREVRANDAO value."""

    encoded: bytes
    prev_randao: bytes


class TaskReader(Protocol):
    """Interface for reading tasks and operator sets from the chain. Methods raise Retry if no node responds."""

    async def fetch_block_number(self) -> BlockNumber:
        """Return the number of the latest block."""
        ...

    async def fetch_head_time(self) -> int:
        """Return the Unix timestamp of the RPC node's latest block, which shows how up to date the node is."""
        ...

    async def fetch_seed_header(self, number: BlockNumber) -> SeedHeader:
        """Return the header of the canonical block with this number, for deriving a task's seed.

        Raises Retry(NO_SEED) if the node does not have the block yet, and Invalid(NO_RANDOMNESS) if it has no
        PREVRANDAO.
        """
        ...

    async def fetch_task(self, task_id: TaskId) -> Task:
        """Return a task's state at the latest block. Raises Invalid(UNKNOWN_TASK | UNKNOWN_MARKET)."""
        ...

    async def fetch_stored_task(self, task_id: TaskId) -> StoredTask:
        """Return a task's storage, which needs no logs and no market. Raises Invalid(UNKNOWN_TASK)."""
        ...

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet:
        """Return one version of the operator set: an immutable snapshot of the operators, their stakes and keys.

        The contract has already subgroup-checked the BLS keys.
        """
        ...

    async def fetch_latest_version(self) -> SetVersion:
        """Return the version of the newest on-chain snapshot of the operator set, or 0 if there is none."""
        ...

    async def fetch_open_tasks(self) -> Sequence[TaskId]:
        """Return the open tasks, searching back as far as a task's maximum lifetime. Works without Kafka."""
        ...

    async def fetch_posting(self, task: Task, vote: Vote) -> Posting | None:
        """Return the transaction that posted a certificate for exactly this vote, or None."""
        ...

    async def fetch_seal(self, project_id: ProjectId, index: SubmissionIndex, cid: Cid) -> Seal | None:
        """Return the seller and offer of a submission that has revealed `cid`, or None for a plain model."""
        ...

    async def fetch_were_recipients(self, recipients: Recipients, offered_at: BlockNumber, quorum_bps: Bps) -> bool:
        """Return whether a sealed file's recipients were the chain's list recently enough for its offer."""
        ...

    async def fetch_turn_blocks(self) -> int:
        """Return the length in blocks of each operator's turn to post verdicts on chain."""
        ...

    async def fetch_min_operators(self) -> int:
        """Return the minimum size of the operator set, below which no evaluation task can open."""
        ...


class TaskSender(Protocol):
    """Interface for sending an operator's transactions. It manages the nonces, so create only one per key."""

    @property
    def reverted_gas(self) -> int:
        """The gas that this sender has paid for transactions that reverted."""
        ...

    async def is_gas_too_expensive(self) -> bool:
        """Return whether a call has raised GasTooExpensive, and gas still costs more than the cap."""
        ...

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        """Post the operators' signed verdict (a certificate) on chain, and wait until it is mined.

        `slot` is this operator's index in the task's operator set, and `header` is the header of the block from which
        the task's random seed is derived. Concurrent certificates may share a transaction, in which case the receipt
        has this certificate's share of the gas. Raises Invalid(REVERTED) with the contract error's name.
        """
        ...

    async def prove_conflict(self, found: ConflictFound, slot: Slot, header: SeedHeader) -> Receipt | None:
        """Call `proveConflict` to slash an operator that signed two conflicting votes.

        Returns None if the operator has no stake, or was already slashed for this task or recently. `slot` is the
        offender's index in the task's operator set. `header` is the header of the block from which the task's random
        seed is derived.
        """
        ...

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt | None:
        """Call `advance` on a project's submission queue. Return None if a simulation shows that no step is due."""
        ...

    async def expire_task(self, task_id: TaskId) -> Receipt | None:
        """Call `expireTask`, for a task whose deadline has passed; return None when the task is already final."""
        ...

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Credit a contributor's reward after its dispute period. Return None if that has already been done."""
        ...

    async def publish_key(self, project_id: ProjectId, index: SubmissionIndex, key: bytes) -> Receipt | None:
        """Publish a winner's key. Return None if the win needs no key any more.

        The RPC node sees the key even if the call reverts, so the win must have its confirmations.
        """
        ...

    async def undo_win(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Undo a win that has had no key for KEY_BLOCKS. Return None if it has its key, or is undone already."""
        ...

    async def close_project(self, project_id: ProjectId) -> Receipt | None:
        """Close a project whose submission deadline has passed. Return None if it is already closed."""
        ...

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt | None:
        """Call `withdrawEscrow` on behalf of a project owner who has not done so.

        Returns None if the escrow is empty, or if it is still too early for anyone but the owner to call.
        """
        ...

    async def seal_operator_set(self) -> Receipt | None:
        """Snapshot the operators and their stakes on chain. Return None if the last snapshot is too recent."""
        ...

    @property
    def operator_id(self) -> OperatorId:
        """The operator's id, which is the address that sends its transactions."""
        ...
