"""The chain as services use it. In production the operator's own node answers; tests use a fake."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Protocol

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.contract_releases import NEWEST, Release
from zarathustra.core.digests import seed
from zarathustra.core.errors import Invalid
from zarathustra.core.facts.messages import CertificateIssued, ConflictFound
from zarathustra.core.project import FIRST_MARKET, market_of
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet, Task
from zarathustra.core.types import (
    Address,
    BlockNumber,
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
    """A market that was admitted beside the first one, for the same operators."""

    number: int
    model_submission: Address
    deployed_at: BlockNumber
    release: Release = NEWEST  # of its contracts
    holdout: Address | None = None  # None before release 0.3.0


@dataclass(frozen=True)
class Deployment:
    """The chain and its contracts; everything else is read from them."""

    chain_id: int
    administration: Address
    governance: Address
    attestation_center: Address
    avs_logic: Address
    model_submission: Address  # the first market
    deployed_at: BlockNumber
    release: Release = NEWEST  # of the contracts
    later_markets: tuple[LaterMarket, ...] = ()  # by their numbers
    holdout: Address | None = None  # of the first market; None before release 0.3.0

    @cached_property
    def markets(self) -> Mapping[int, Contract]:
        """Every ModelSubmission by its market's number, the newest last. New projects begin in that one."""
        later = {
            market.number: Contract(market.release.load_abi(abi.MODEL_SUBMISSION), market.model_submission)
            for market in self.later_markets
        }
        return {FIRST_MARKET: self.get_contract(abi.MODEL_SUBMISSION)} | later

    @cached_property
    def holdouts(self) -> Mapping[int, Contract]:
        """The Holdout of every market that has one, by the market's number."""
        markets = [(FIRST_MARKET, self.release, self.holdout)]
        markets += [(market.number, market.release, market.holdout) for market in self.later_markets]
        return {
            number: Contract(release.load_abi(abi.HOLDOUT), address)
            for number, release, address in markets
            if address is not None
        }

    @property
    def newest_market(self) -> int:
        """The number of the market in which new projects begin."""
        return max(self.markets)

    def get_market(self, project_id: ProjectId) -> Contract:
        """Return the ModelSubmission that has a project. Raises Invalid(NOT_FOUND) if no market has that number."""
        market = self.markets.get(market_of(project_id))
        if market is None:
            raise Invalid(Reason.NOT_FOUND, "the deployment file names no market with this project", project=project_id)
        return market

    def get_release(self, project_id: ProjectId) -> Release:
        """Return the release of a project's market, which may be newer than that of the first market."""
        number = market_of(project_id)
        return next((market.release for market in self.later_markets if market.number == number), self.release)

    def find_holdout(self, project_id: ProjectId) -> Contract | None:
        """Return the Holdout of a project's market, or None if it has none. The project need not be a competition."""
        return self.holdouts.get(market_of(project_id))

    def has_project(self, chain_id: int, market: Address, project_id: ProjectId) -> bool:
        """Return whether a project is one of this deployment; `market`: the address of its ModelSubmission."""
        found = self.markets.get(market_of(project_id))
        return chain_id == self.chain_id and found is not None and found.address == market

    def derive_seed(self, task: Task, header: "SeedHeader") -> Seed:
        """Return the seed that a task gets from the header of its seed block."""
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
    """The result of a transaction that succeeded. `gas_used`: of a certificate among others, its part."""

    transaction_hash: bytes
    block_number: BlockNumber
    gas_used: int


@dataclass(frozen=True)
class Posting:
    """The transaction in which the contract accepted a certificate, and its sender."""

    receipt: Receipt
    sender: Address


@dataclass(frozen=True)
class SeedHeader:
    """A block's header in RLP, as its hash covers it, and its PREVRANDAO (32 bytes)."""

    encoded: bytes
    prev_randao: bytes


class TaskReader(Protocol):
    """Reads tasks and operator sets from the operator's own node. All methods raise Retry when no node answers."""

    async def fetch_block_number(self) -> BlockNumber:
        """Return the head's number."""
        ...

    async def fetch_head_time(self) -> int:
        """Return the head's time, in seconds since the epoch: what happened later, this node cannot know yet."""
        ...

    async def fetch_seed_header(self, number: BlockNumber) -> SeedHeader:
        """Return the header of the block that is canonical now. Retry(NO_SEED) while the node does not have it.

        Raises Invalid(NO_RANDOMNESS) for a block from which no seed can be derived.
        """
        ...

    async def fetch_task(self, task_id: TaskId) -> Task:
        """Return the task at the head. Raises Invalid(UNKNOWN_TASK) when the contract does not know it."""
        ...

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet:
        """Return a sealed set; it never changes, so implementations cache it. The chain checked the keys' subgroup."""
        ...

    async def fetch_latest_version(self) -> SetVersion:
        """Return the newest sealed set's version; 0 while none is sealed."""
        ...

    async def fetch_open_tasks(self) -> Sequence[TaskId]:
        """Return the open tasks among those opened within the longest life of a task. Needs no bus."""
        ...

    async def fetch_posting(self, task: Task, vote: Vote) -> Posting | None:
        """Return the transaction that settled or rejected by exactly this vote, or None."""
        ...

    async def fetch_turn_blocks(self) -> int:
        """Return how many blocks one operator's turn to post lasts."""
        ...

    async def fetch_min_operators(self) -> int:
        """Return how many operators a sealed set needs so that tasks open."""
        ...


class TaskSender(Protocol):
    """An operator's transactions. Nothing else may use the key's nonces: create one per key."""

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        """Simulate, send, raise the fees until mined. Invalid(REVERTED) with the error's name if it reverts.

        `slot` is our place in the task's operator set, `header` that of its seed block. Certificates that come in the
        same moment may share a transaction: the receipt's gas is this one's part.
        """
        ...

    async def prove_conflict(self, found: ConflictFound, slot: Slot, header: SeedHeader) -> Receipt | None:
        """Call `proveConflict`; return None if the operator has no stake, or was slashed for this task or recently.

        `slot` is the operator's place in the task's operator set, `header` that of its seed block.
        """
        ...

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt | None:
        """Call `ModelSubmission.advance` if a simulation says that it does something; return None otherwise."""
        ...

    async def expire_task(self, task_id: TaskId) -> Receipt | None:
        """Call `expireTask`, for a task whose deadline has passed; return None when the task is already final."""
        ...

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Call `release` for a reward that can no longer be disputed; return None when it is released already."""
        ...

    async def close_project(self, project_id: ProjectId) -> Receipt | None:
        """Call `closeProject` for a project that takes no more commits; return None when it is closed already."""
        ...

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt | None:
        """Call `withdrawEscrow` for a project of an absent owner.

        Returns None when nothing is left, and when its owner still has time to do it.
        """
        ...

    async def seal_operator_set(self) -> Receipt | None:
        """Call `sealOperatorSet`; return None when the last seal is too recent."""
        ...

    @property
    def operator_id(self) -> OperatorId:
        """The sending address."""
        ...
