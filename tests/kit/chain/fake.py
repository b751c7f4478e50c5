"""An in-memory chain with evaluation tasks, a block clock that follows it, and a fake transaction sender.

Tests can mine blocks, cause reorgs and move tasks through their attempts. Fields and methods make the node lag, fail or
lose data.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, fields, replace
from typing import Any

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.tasks import ATTEMPT_BLOCKS, MAX_ATTEMPTS, build_input, build_task, name_task
from tests.kit.derived import derive_bytes
from tests.kit.scoring.fake_models import Artefacts
from tests.kit.waiting import let_others_run, until
from zarathustra.chain.events.project_events import ProjectEvent
from zarathustra.chain.port import Posting, Receipt, SeedHeader
from zarathustra.chain.sending.flights import GasTooExpensive
from zarathustra.chain.stored import StoredProject, StoredTask, WithheldRewardRef
from zarathustra.core.digests import input_hash, seed
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import CertificateIssued, ConflictFound
from zarathustra.core.project import FIRST_MARKET, KEY_BLOCKS, Offer, ProjectStatus, RewardRule, market_of
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import PublishedKey, Recipients, Roster, Seal, Seller, SignedKey, Tenure
from zarathustra.core.task import Operator, OperatorSet, Task, TaskStatus, effective_attempt, performer_of
from zarathustra.core.types import (
    ZERO_ADDRESS,
    Address,
    Attempt,
    BlockHash,
    BlockNumber,
    Bps,
    Cid,
    Micro,
    OperatorId,
    ProjectId,
    Seed,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
)
from zarathustra.core.vote import Vote
from zarathustra.formats.sealed_model import hash_key
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.store.memory import MemoryStore

BLOCKS_TO_THE_SEED = 4  # between the head at which `open_task` runs and the seed block
CONTRIBUTOR = Address(b"\x0c" * 20)  # of every submission
NO_TRANSACTION = Receipt(b"\x7a" * 32, BlockNumber(0), 21_000)
ESCROW_GRACE_BLOCKS = 50_400  # the contract's ESCROW_GRACE
CERTIFICATE_TRANSACTION = Receipt(b"\x33" * 32, BlockNumber(200), 215_000)


class FakeChain:
    """An in-memory chain with tasks and operator sets. It implements `TaskReader` and part of the market reader.

    `mine` and `reorganise` change the blocks. `put_task`, `close_task` and `reject_attempt` imitate the contracts.
    Clocks from `running_clock` see each new head immediately. Until a reorg, all instances have the same block hashes
    and therefore the same seeds.
    """

    def __init__(self, operators: OperatorSet, *, head: int = 0, turn_blocks: int = 5) -> None:
        self.is_reachable = True  # if False, every read raises Retry(outage_reason)
        self.outage_reason = Reason.RPC_UNREACHABLE
        self.turn_blocks = turn_blocks
        self.min_operators = 1
        self.project_count = 0
        self.pending_steps: dict[ProjectId, int] = {}  # the steps that `advance` has left to do
        self.projects: dict[ProjectId, StoredProject] = {}  # projects not listed here are always open
        self.withheld: set[WithheldRewardRef] = set()
        self.coming: tuple[Operator, ...] | None = operators.operators  # the next set; None if too early to seal
        self.events: set[tuple[int, ProjectId, str]] = set()  # the block, project and name of each
        self.refused_calls: set[tuple[str, ProjectId]] = set()  # keeper calls that always revert
        self.unreadable: set[TaskId] = set()  # reading these tasks fails, as if the response were malformed
        self.markets = {FIRST_MARKET}  # in the reader's deployment file
        self.offers: dict[tuple[ProjectId, SubmissionIndex], Offer] = {}  # other submissions are plain
        self.keyless_wins: dict[tuple[ProjectId, SubmissionIndex], BlockNumber] = {}  # with the block of the win
        self.operator_keys: dict[OperatorId, PublishedKey] = {}
        self.postings: dict[Vote, Posting] = {}
        self.slashed: set[tuple[TaskId, OperatorId]] = set()  # for conflicting votes
        self.head_time_s = 2**40  # far in the future, so that the node does not seem to lag by default
        self.task_reads = 0  # number of calls to `fetch_task`
        self.project_reads = 0  # number of calls to `fetch_stored_project`
        self._tasks: dict[TaskId, Task] = {}
        self._moved: list[tuple[BlockNumber, TaskId]] = []
        self._sets = {operators.version: operators}
        self._sealed_at = {operators.version: 0}
        self._branches = 0
        self._hashes: list[BlockHash] = []
        self._news = asyncio.Event()
        self.mine(head + 1)

    @property
    def head(self) -> BlockNumber:
        return BlockNumber(len(self._hashes) - 1)

    @property
    def operators(self) -> OperatorSet:
        return self._sets[max(self._sets)]

    # Changes to the chain

    def mine(self, blocks: int = 1) -> None:
        """Append blocks."""
        for _ in range(blocks):
            self._hashes.append(BlockHash(derive_bytes(32, "block", self._branches, len(self._hashes))))
        self.announce()

    def reorganise(self, depth: int, *, mined: int) -> None:
        """Replace the newest `depth` blocks with `mined` new blocks. Tasks are not changed."""
        self._branches += 1
        del self._hashes[len(self._hashes) - depth :]
        self.mine(mined)

    def seal(self, operators: OperatorSet) -> None:
        """Add a newer operator set."""
        self._sets[operators.version] = operators
        self._sealed_at[operators.version] = self.head
        self.coming = operators.operators

    def put_task(self, task: Task) -> Task:
        """Open a task, or overwrite it."""
        self._tasks[task.task_id] = task
        return task

    def remove_task(self, task_id: TaskId) -> None:
        """Remove a task, as a reorg of the block that opened it would."""
        self._moved.append((self.head, task_id))
        del self._tasks[task_id]

    def get_task(self, task_id: TaskId) -> Task:
        return self._tasks[task_id]

    def close_task(self, task_id: TaskId, status: TaskStatus = TaskStatus.SETTLED) -> None:
        """Give a task its final status."""
        self._moved.append((self.head, task_id))
        self._tasks[task_id] = replace(self._tasks[task_id], status=status)

    def reject_attempt(self, task_id: TaskId) -> None:
        """Reject the current attempt, as a rejecting certificate does. The next attempt starts at this block."""
        task = self._tasks[task_id]
        attempt = effective_attempt(task, self.head)
        if attempt is None:
            raise Invalid(Reason.REVERTED, "reject attempt", error="AttemptNotStarted")
        self._tasks[task_id] = replace(task, attempt=Attempt(attempt + 1), attempt_start=self.head)
        self._moved.append((self.head, task_id))

    # Values derived from the current branch

    def get_seed(self, task: Task) -> Seed:
        """Return the task's seed. The chain must have the seed block."""
        return seed(self._get_randao(task.seed_block), DEPLOYMENT.chain_id, DEPLOYMENT.model_submission, task.task_id)

    def get_input_hash(self, task: Task) -> bytes:
        return input_hash(task.input_root, self.get_seed(task))

    def get_performer(self, task: Task, attempt: int = 0) -> Operator:
        """Return the operator selected as performer for this attempt."""
        return performer_of(self._sets[task.set_version].operators, self.get_seed(task), Attempt(attempt))

    # TaskReader

    async def fetch_block_number(self) -> BlockNumber:
        self._check_reachable()
        return self.head

    async def fetch_head_time(self) -> int:
        self._check_reachable()
        return self.head_time_s

    async def fetch_seed_header(self, number: BlockNumber) -> SeedHeader:
        """See `port.TaskReader`. The header bytes are not valid RLP, because the fake chain never parses them."""
        self._check_reachable()
        if number > self.head:
            raise Retry(Reason.NO_SEED, "read seed block", number=number)
        return SeedHeader(b"header of " + self._hashes[number], self._get_randao(number))

    def _get_randao(self, number: int) -> bytes:
        return derive_bytes(32, "randao", self._hashes[number].hex())

    async def fetch_task(self, task_id: TaskId) -> Task:
        self.task_reads += 1
        self._check_reachable()
        if task_id in self.unreadable:
            raise Retry(Reason.RPC_ERROR, "read task")
        if task_id not in self._tasks:
            raise Invalid(Reason.UNKNOWN_TASK, "read task", task_id=task_id.hex())
        if market_of(self._tasks[task_id].project_id) not in self.markets:
            raise Invalid(Reason.UNKNOWN_MARKET, "read task")
        return self._tasks[task_id]

    async def fetch_stored_task(self, task_id: TaskId) -> StoredTask:
        self._check_reachable()
        if (task := self._tasks.get(task_id)) is None:
            raise Invalid(Reason.UNKNOWN_TASK, "read task", task_id=task_id.hex())
        shared = {one.name: getattr(task, one.name) for one in fields(StoredTask) if hasattr(task, one.name)}
        return StoredTask(**shared, attempt_offset=task.attempt_start - task.seed_block, settlement=0)

    async def fetch_set_versions(self, task_ids: Sequence[TaskId]) -> list[SetVersion]:
        self._check_reachable()
        return [self._tasks[one].set_version if one in self._tasks else SetVersion(0) for one in task_ids]

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet:
        self._check_reachable()
        if version not in self._sets:
            raise Retry(Reason.RPC_ERROR, "operator set is not sealed on this node", version=version)
        return self._sets[version]

    async def fetch_latest_version(self) -> SetVersion:
        self._check_reachable()
        return max(self._sets)

    async def fetch_open_tasks(self) -> Sequence[TaskId]:
        self._check_reachable()
        return [task_id for task_id, task in self._tasks.items() if task.status is TaskStatus.OPEN]

    async def fetch_open_versions(self) -> dict[TaskId, SetVersion]:
        return {one: self._tasks[one].set_version for one in await self.fetch_open_tasks()}

    async def fetch_posting(self, task: Task, vote: Vote) -> Posting | None:
        self._check_reachable()
        return self.postings.get(vote)

    async def fetch_seal(self, project_id: ProjectId, index: SubmissionIndex, _cid: Cid) -> Seal | None:
        self._check_reachable()
        offer = self.offers.get((project_id, index))
        return offer and Seal(Seller(DEPLOYMENT.model_submission, project_id, CONTRIBUTOR), offer)

    async def fetch_were_recipients(self, recipients: Recipients, offered_at: BlockNumber, quorum_bps: Bps) -> bool:
        self._check_reachable()
        is_recent = recipients in await self.fetch_valid_recipients(offered_at)
        version = max((number for number, block in self._sealed_at.items() if block <= offered_at), default=0)
        return is_recent and Roster(self._sets[version], self.operator_keys).accepts(
            recipients, offered_at=offered_at, quorum_bps=quorum_bps
        )

    async def fetch_min_operators(self) -> int:
        self._check_reachable()
        return self.min_operators

    async def fetch_turn_blocks(self) -> int:
        self._check_reachable()
        return self.turn_blocks

    # OperatorKeysReader and OperatorKeysContract

    async def fetch_key(self, signer: OperatorId) -> bytes | None:
        self._check_reachable()
        return self.operator_keys[signer].key if signer in self.operator_keys else None

    async def fetch_roster(self) -> Roster:
        self._check_reachable()
        return Roster(self.operators, dict(self.operator_keys))

    async def fetch_valid_recipients(self, offered_at: BlockNumber) -> list[Recipients]:
        self._check_reachable()
        lists = []
        for version, sealed_at in reversed(self._sealed_at.items()):
            roster = Roster(self._sets[version], self.operator_keys)
            lists += Tenure(roster, sealed_at, self._sealed_at.get(SetVersion(version + 1))).list_recipients(offered_at)
        return lists

    async def publish(self, signed: SignedKey) -> Receipt | None:
        """Publish an operator's key. The signature is not verified."""
        self._check_reachable()
        if signed.signer in self.operator_keys:
            return None
        self.operator_keys[signed.signer] = PublishedKey(signed.key, self.head)
        return NO_TRANSACTION

    # UpdatesReader

    async def fetch_block_hash(self, number: BlockNumber) -> BlockHash | None:
        self._check_reachable()
        return self._hashes[number] if number <= self.head else None

    async def fetch_moved_tasks(self, first: BlockNumber, last: BlockNumber) -> set[TaskId]:
        self._check_reachable()
        return {task_id for block, task_id in self._moved if first <= block <= last}

    # The part of MarketReader that the keeper uses

    async def fetch_unfinished_ids(self) -> list[ProjectId]:
        self._check_reachable()
        return [ProjectId(number) for number in range(1, self.project_count + 1)]

    async def fetch_latest_set_version(self) -> SetVersion:
        self._check_reachable()
        return self.operators.version

    async def scale_blocks(self, blocks: int) -> int:
        return blocks

    async def fetch_stored_project(self, project_id: ProjectId) -> StoredProject:
        self._check_reachable()
        self.project_reads += 1
        return self.projects.get(project_id) or build_stored_project(pending=self.pending_steps.get(project_id, 0))

    async def fetch_withheld_rewards(self) -> Sequence[WithheldRewardRef]:
        self._check_reachable()
        return list(self.withheld)

    async def fetch_project_events(self, first: BlockNumber) -> set[ProjectEvent]:
        self._check_reachable()
        return {
            ProjectEvent(project_id, name, self._hashes[block])
            for block, project_id, name in self.events
            if first <= block <= self.head
        }

    # SealReader

    async def fetch_next_operators(self) -> tuple[Operator, ...] | None:
        self._check_reachable()
        return self.coming

    # For clocks

    def announce(self) -> None:
        """Wake the clocks that wait for a new head."""
        self._news.set()
        self._news = asyncio.Event()

    async def wait_for_other_head(self, known: BlockNumber) -> BlockNumber:
        """Wait until the head differs from `known`, and return its number."""
        while self.head == known:
            await self._news.wait()
        return self.head

    def _check_reachable(self) -> None:
        if not self.is_reachable:
            raise Retry(self.outage_reason, "ask node")


@dataclass
class ChainDriver:
    """Mines a fake chain one block at a time, and lets waiting coroutines react to each block before the next."""

    chain: FakeChain
    clock: BlockClock

    async def mine(self, blocks: int = 1) -> None:
        for _ in range(blocks):
            self.chain.mine()
            await self.settle()

    async def mine_to(self, number: int) -> None:
        await self.mine(number - self.chain.head)

    async def reorganise(self, depth: int, *, mined: int) -> None:
        """Cause a reorg, and let waiting coroutines react to the new head."""
        self.chain.reorganise(depth, mined=mined)
        await self.settle()

    def build_seeds(self, *, confirmations: int) -> SeedDeriver:
        """Build a `SeedDeriver` for this chain."""
        return SeedDeriver(reader=self.chain, clock=self.clock, deployment=DEPLOYMENT, confirmations=confirmations)

    async def settle(self) -> None:
        """Wait until the clock has reached the head and all waiting coroutines have reacted."""
        await until(lambda: self.clock.head == self.chain.head)
        await let_others_run()


@asynccontextmanager
async def running_clock(chain: FakeChain) -> AsyncIterator[ChainDriver]:
    """Run a real `BlockClock` on the fake chain for the duration of the block. It is notified instead of polling."""

    async def fetch_next() -> BlockNumber:
        return await chain.wait_for_other_head(clock.head)

    clock = BlockClock(fetch_next, poll_seconds=0)
    running = asyncio.create_task(clock.run(asyncio.Event()))
    driver = ChainDriver(chain, clock)
    try:
        await driver.settle()
        yield driver
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def _at_once() -> None:
    """Return immediately, as on a chain that mines a block for each transaction."""


@dataclass
class FakeSender:
    """A fake `TaskSender` that applies transactions to a `FakeChain` at once, or reverts as the contract would."""

    chain: FakeChain
    operator_id: OperatorId
    advanced: list[ProjectId] = field(default_factory=list)
    expired: list[TaskId] = field(default_factory=list)
    posted: list[CertificateIssued] = field(default_factory=list)
    proofs: list[tuple[Slot, SeedHeader]] = field(default_factory=list)  # the arguments of each post or proof
    ended: list[tuple[str, ProjectId]] = field(default_factory=list)  # calls that release, close or withdraw
    proven: list[ConflictFound] = field(default_factory=list)
    shown_keys: list[bytes] = field(default_factory=list)  # to the node, even if the call did nothing
    seals: int = 0
    reverted_gas: int = 0

    is_reachable: bool = True
    is_above_cap: bool = False  # whether gas is too expensive to post, prove or advance
    gas_refusals: int = 0
    refusal: Invalid | None = None  # raised by `submit_certificate` and `prove_conflict`
    mined: Callable[[], Awaitable[object]] = _at_once  # awaited before `advance` takes effect

    async def is_gas_too_expensive(self) -> bool:
        return self.is_above_cap and self.gas_refusals > 0

    async def submit_certificate(self, certificate: CertificateIssued, slot: Slot, header: SeedHeader) -> Receipt:
        """See `port.TaskSender`; the certificate is not verified."""
        self._check_reachable()
        if self.refusal is not None:
            raise self.refusal
        task_id = certificate.proposal.evaluation.task_id
        if self.chain.get_task(task_id).status is not TaskStatus.OPEN:
            raise Invalid(Reason.REVERTED, "submitTask", error="TaskNotOpen")
        self._check_gas()
        if certificate.approved:
            self.chain.close_task(task_id)
        else:
            self.chain.reject_attempt(task_id)
        self.posted.append(certificate)
        self.proofs.append((slot, header))
        return CERTIFICATE_TRANSACTION

    async def prove_conflict(self, found: ConflictFound, slot: Slot, header: SeedHeader) -> Receipt | None:
        """See `port.TaskSender`; the signatures are not verified."""
        self._check_reachable()
        if self.refusal is not None:
            raise self.refusal
        case = (found.first.evaluation.task_id, found.operator)
        if case in self.chain.slashed:
            return None
        self._check_gas()
        self.chain.slashed.add(case)
        self.proven.append(found)
        self.proofs.append((slot, header))
        return NO_TRANSACTION

    async def advance(self, project_id: ProjectId, max_steps: int) -> Receipt | None:
        self._check_reachable()
        pending = self.chain.pending_steps.get(project_id, 0)
        if pending == 0:
            return None
        self._check_gas()
        await self.mined()
        self.chain.pending_steps[project_id] = max(0, pending - max_steps)
        self.advanced.append(project_id)
        return NO_TRANSACTION

    async def expire_task(self, task_id: TaskId) -> Receipt | None:
        self._check_reachable()
        task = self.chain.get_task(task_id)
        if task.status is not TaskStatus.OPEN:
            return None
        if self.chain.head < task.deadline:
            raise Invalid(Reason.REVERTED, "expireTask", error="DeadlineNotPassed")
        self.chain.close_task(task_id, TaskStatus.EXPIRED)
        self.expired.append(task_id)
        return NO_TRANSACTION

    async def release(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        self._check_call("release", project_id)
        due = [place for place in self.chain.withheld if (place.project_id, place.index) == (project_id, index)]
        if not due:
            return None
        if self.chain.head < due[0].until:
            raise Invalid(Reason.REVERTED, "release", error="WithheldUntil")
        self.chain.withheld.remove(due[0])
        self.ended.append(("release", project_id))
        return NO_TRANSACTION

    async def publish_key(self, project_id: ProjectId, index: SubmissionIndex, key: bytes) -> Receipt | None:
        self._check_call("publishKey", project_id)
        self.shown_keys.append(key)
        if (project_id, index) not in self.chain.keyless_wins:
            return None
        offer = self.chain.offers[project_id, index]
        if hash_key(key) != offer.key_hash:
            raise Invalid(Reason.REVERTED, "publishKey", error="WrongKey")
        self.chain.offers[project_id, index] = replace(offer, key=key)
        del self.chain.keyless_wins[project_id, index]
        self.ended.append(("publishKey", project_id))
        return NO_TRANSACTION

    async def undo_win(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        self._check_call("undoWin", project_id)
        if (won_at := self.chain.keyless_wins.get((project_id, index))) is None:
            return None
        if self.chain.head < won_at + KEY_BLOCKS:
            raise Invalid(Reason.REVERTED, "undoWin", error="WithheldUntil")
        del self.chain.keyless_wins[project_id, index]
        self.chain.withheld -= {
            one for one in self.chain.withheld if (one.project_id, one.index) == (project_id, index)
        }
        self.ended.append(("undoWin", project_id))
        return NO_TRANSACTION

    async def close_project(self, project_id: ProjectId) -> Receipt | None:
        self._check_call("closeProject", project_id)
        project = self.chain.projects[project_id]
        if project.status not in (ProjectStatus.OPEN, ProjectStatus.SUSPENDED):
            return None
        if self.chain.head < project.open_until:
            raise Invalid(Reason.REVERTED, "closeProject", error="NotProjectOwner")
        if project.status is ProjectStatus.SUSPENDED and project.head < project.submission_count:
            raise Invalid(Reason.REVERTED, "closeProject", error="SubmissionsPending")
        self.chain.projects[project_id] = replace(project, status=ProjectStatus.CLOSED)
        self.ended.append(("closeProject", project_id))
        return NO_TRANSACTION

    async def withdraw_escrow(self, project_id: ProjectId) -> Receipt | None:
        self._check_call("withdrawEscrow", project_id)
        project = self.chain.projects[project_id]
        if project.status is not ProjectStatus.CLOSED:
            raise Invalid(Reason.REVERTED, "withdrawEscrow", error="ProjectStillOpen")
        if self.chain.head < project.open_until + ESCROW_GRACE_BLOCKS:
            return None
        if project.head < project.submission_count:
            raise Invalid(Reason.REVERTED, "withdrawEscrow", error="SubmissionsPending")
        if project.pool_free + project.budget_free == 0:
            return None
        self.chain.projects[project_id] = replace(project, pool_free=Wei(0), budget_free=Wei(0))
        self.ended.append(("withdrawEscrow", project_id))
        return NO_TRANSACTION

    async def seal_operator_set(self) -> Receipt | None:
        self._check_reachable()
        if self.chain.coming is None:
            return None
        self.chain.seal(OperatorSet(SetVersion(self.chain.operators.version + 1), self.chain.coming))
        self.seals += 1
        return NO_TRANSACTION

    def _check_gas(self) -> None:
        if self.is_above_cap:
            self.gas_refusals += 1
            raise GasTooExpensive(Reason.GAS_PRICE, "send")

    def _check_call(self, call: str, project_id: ProjectId) -> None:
        self._check_reachable()
        if (call, project_id) in self.chain.refused_calls:
            raise Invalid(Reason.REVERTED, call, error="Refused")

    def _check_reachable(self) -> None:
        if not self.is_reachable:
            raise Retry(Reason.RPC_UNREACHABLE, "send transaction")


def build_stored_project(
    status: ProjectStatus = ProjectStatus.OPEN, *, open_until: int = 2**40 - 1, pool_free: int = 0, pending: int = 0
) -> StoredProject:
    """Build a project as the contract stores it."""
    return StoredProject(
        status=status,
        owner=ZERO_ADDRESS,
        token=ZERO_ADDRESS,
        created_at=BlockNumber(0),
        pool_free=Wei(pool_free),
        budget_free=Wei(0),
        submission_count=1 + pending,
        head=SubmissionIndex(1),
        head_since=BlockNumber(0),
        evaluated=0,
        champion_index=SubmissionIndex(0),
        champion_score=Micro(0),
        baseline_score=Micro(0),
        rewards_paid=Wei(0),
        reward_rule=RewardRule.FIXED,
        max_reward=Wei(0),
        reward_rate=Wei(0),
        bond=Wei(0),
        fee=Wei(0),
        min_gain=Micro(0),
        worse_tolerance=Micro(0),
        quorum_bps=Bps(6_600),
        seed_delay=4,
        max_attempts=4,
        attempt_blocks=30,
        reveal_blocks=50,
        dispute_blocks=0,
        open_until=BlockNumber(open_until),
        owner_pays_misses=False,
        terms_hash=bytes(32),
    )


async def open_task(
    chain: FakeChain,
    store: MemoryStore,
    artefacts: Artefacts | None = None,
    *,
    number: int = 1,
    attempt_blocks: int = ATTEMPT_BLOCKS,
    max_attempts: int = MAX_ATTEMPTS,
    tolerance: int = 2,
    **changes: Any,
) -> Task:
    """Publish the artefacts and open a task for them, with `changes` to its fields. Its seed is four blocks ahead."""
    cids = await (artefacts or Artefacts()).publish(store)
    task = build_task(
        submission_index=number,
        task_input=build_input(name_task(number), tolerance=tolerance, **cids),
        attempt_blocks=attempt_blocks,
        max_attempts=max_attempts,
        seed_block=chain.head + BLOCKS_TO_THE_SEED,
        set_version=chain.operators.version,
    )
    return chain.put_task(replace(task, **changes))
