"""Reads tasks and operator sets from an operator's own RPC node.

Related values are read at one block hash, or checked against an on-chain hash, so that a reorg cannot mix two forks.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import decode_fact_of
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view, fetch_views
from zarathustra.chain.events.history import ChainHistory
from zarathustra.chain.events.logs import Log, LogFilter, Pace, parse_log, scan_spans
from zarathustra.chain.gates import GateReader
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.market import BASELINE_INDEX, MarketReader
from zarathustra.chain.nodes.headers import fetch_seed_header
from zarathustra.chain.nodes.quantities import format_data, parse_data, parse_field, parse_items, parse_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.open_tasks import OpenTasks
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.chain.operator_set import fetch_members, fetch_sealed_set
from zarathustra.chain.port import Deployment, Posting, Receipt, SeedHeader
from zarathustra.chain.stored import StoredTask
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import TaskKind
from zarathustra.core.digests import (
    TaskInput,
    TaskRewards,
    cid_hash,
    input_root,
    input_root_with_data,
    input_root_with_entries,
    input_root_with_rewards,
    terms_hash,
)
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import TaskRejected, TaskSubmitted
from zarathustra.core.project import ProjectParams, RewardRule, market_of
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.sealing import Recipients, Seal
from zarathustra.core.task import OperatorSet, Task, TaskStatus
from zarathustra.core.types import (
    Address,
    BlockNumber,
    Bps,
    Cid,
    ProjectId,
    SetVersion,
    SubmissionIndex,
    TaskId,
)
from zarathustra.core.vote import Vote

# An operator set is cached once it is this many blocks old. Until then, a reorg could still replace it.
CACHE_DEPTH: Final = 64
CONCLUDING: Final = frozenset({"TaskSubmitted", "TaskRejected", "TaskUnfinished"})  # each certificate emits one
MAX_REMEMBERED_INPUTS: Final = 10_000  # as many as a performer tracks; flooding the cache costs a task each


@dataclass(frozen=True)
class CenterParameters:
    """AttestationCenter's `Parameters` struct: minimum operator count, turn length and slashing rates."""

    min_operators: int
    turn_blocks: int
    guilty_slash_bps: Bps
    conflict_slash_bps: Bps
    overturned_slash_bps: Bps


class _FixedFields(NamedTuple):
    """The fields of a `Task` that never change and take extra requests to read."""

    input: TaskInput
    champion_index: SubmissionIndex
    is_in_competition: bool = False
    kind: TaskKind = TaskKind.OTHER


class _RecentSet(NamedTuple):
    """An operator set that a reorg could still replace, and the latest head that is known to have it."""

    operators: OperatorSet
    sealed_at: BlockNumber
    seen_at: Header


class ChainTaskReader:
    """The production `port.TaskReader`: reads tasks and operator sets over JSON-RPC. Safe for concurrent use."""

    def __init__(
        self, rpc: Rpc, deployment: Deployment, *, on_unknown_market: Callable[[int], None] = lambda _market: None
    ) -> None:
        self._rpc = rpc
        self._markets = deployment.markets
        self._get_release = deployment.get_release
        self._on_unknown_market = on_unknown_market
        self._governance = deployment.get_contract(abi.GOVERNANCE)
        self._center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._concluding = {event.hash for event in self._center.abi.events.values() if event.name in CONCLUDING}
        self._market_reader = MarketReader(rpc, deployment)
        self._history = ChainHistory(rpc, deployment)
        self._gates = GateReader(rpc, deployment)
        self._holdout = HoldoutReader(rpc, deployment)
        self._open_tasks = OpenTasks(rpc, deployment)
        self._keys = OperatorKeysReader(rpc, deployment)
        self._pace = Pace()
        self._sets: dict[SetVersion, OperatorSet] = {}  # one per sealed version: hundreds a year
        self._recent_sets: dict[SetVersion, _RecentSet] = {}
        self._inputs = BoundedDict[bytes, _FixedFields](MAX_REMEMBERED_INPUTS)  # keyed by the input's root hash

    async def fetch_block_number(self) -> BlockNumber:
        """Return the number of the latest block."""
        return (await fetch_head(self._rpc)).number

    async def fetch_head_time(self) -> int:
        """Return the Unix timestamp of the latest block."""
        return (await fetch_head(self._rpc)).timestamp_s

    async def fetch_seed_header(self, number: BlockNumber) -> SeedHeader:
        """Return the header of the block from which a task's random seed is derived.

        Raises Retry(NO_SEED) if the node lacks the block, and Invalid(NO_RANDOMNESS) if it has no PREVRANDAO.
        """
        return await fetch_seed_header(self._rpc, number)

    async def fetch_task(self, task_id: TaskId) -> Task:
        """Return an evaluation task, with the CIDs of its input files.

        Raises Retry(RPC_ERROR) if the node's events do not match the input's hash in contract storage, and
        Invalid(UNKNOWN_MARKET) if the deployment file lacks the task's market.
        """
        stored = await self.fetch_stored_task(task_id)
        if (market := market_of(stored.project_id)) not in self._markets:
            self._on_unknown_market(market)
            raise Invalid(Reason.UNKNOWN_MARKET, f"the deployment file lacks market {market}", task_id=task_id.hex())
        fixed = self._inputs.get(stored.input_root)
        if fixed is None:
            fixed = self._inputs[stored.input_root] = await self._fetch_fixed_fields(task_id, stored)
        return _build_task(task_id, stored, fixed)

    async def fetch_set_versions(self, task_ids: Sequence[TaskId]) -> list[SetVersion]:
        """Return each task's operator set version, in one batch. The version is 0 for an unknown task."""
        head = await fetch_head(self._rpc)
        views = [ViewCall(self._center, "getTask", (task_id,)) for task_id in task_ids]
        answers = await fetch_views(self._rpc, head.block_hash, views)
        return [view.parse_struct(one, StoredTask).set_version for view, one in zip(views, answers, strict=True)]

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet:
        """Return a sealed operator set, with caching. Raises Retry if the node does not have that version."""
        known = self._sets.get(version)
        if known is not None:
            return known

        head = await fetch_head(self._rpc)
        has_slots = self._rpc.get_slot_wait() is not None  # as on Ethereum, where each read costs credits
        recent = self._recent_sets.get(version) if has_slots else None
        if recent is None or recent.seen_at.block_hash not in (head.block_hash, head.parent_hash):
            recent = await self._read_set(version, head)
        self._recent_sets[version] = recent._replace(seen_at=head)
        if head.number - recent.sealed_at >= CACHE_DEPTH:
            self._sets[version] = self._recent_sets.pop(version).operators
        return recent.operators

    async def _read_set(self, version: SetVersion, head: Header) -> _RecentSet:
        sealed = await fetch_sealed_set(self._rpc, self._governance, version, head.block_hash)
        operators = await fetch_members(self._rpc, version, sealed, head.block_hash)
        return _RecentSet(operators, sealed.sealed_at, head)

    async def fetch_latest_version(self) -> SetVersion:
        """Return the version of the newest on-chain snapshot of the operator set, or 0 if there is none."""
        view = ViewCall(self._governance, "latestVersion")
        return SetVersion(view.parse(await fetch_view(self._rpc, view))[0])

    async def fetch_open_tasks(self) -> Sequence[TaskId]:
        """Return the ids of the open tasks, oldest first."""
        return await self._open_tasks.fetch(await fetch_head(self._rpc))

    async def fetch_open_versions(self) -> Mapping[TaskId, SetVersion]:
        """Return the operator set version of each open task, oldest first. It takes no request per task."""
        return await self._open_tasks.fetch_versions(await fetch_head(self._rpc))

    async def fetch_posting(self, task: Task, vote: Vote) -> Posting | None:
        """Return the transaction that posted a certificate for exactly this vote, or None."""
        head = await fetch_head(self._rpc)
        fact_class: type[TaskSubmitted | TaskRejected] = TaskSubmitted if vote.approved else TaskRejected
        event = self._center.abi.get_event(fact_class.__name__)
        log_filter = LogFilter((self._center.address,), (event.hash,), (task.task_id,))
        last = BlockNumber(min(head.number, task.deadline))
        async for span in scan_spans(self._rpc, log_filter, task.seed_block, last, pace=self._pace):
            for log in span.logs:
                if _event_matches_vote(decode_fact_of(fact_class, event, log.topics, log.data), vote):
                    return await self._fetch_certificate_transaction(log)
        return None

    async def _fetch_certificate_transaction(self, log: Log) -> Posting:
        def parse(answer: Any) -> Posting:
            logs = [parse_log(one) for one in parse_items(answer, "logs")]
            certificates = sum(one.address == log.address and one.topics[0] in self._concluding for one in logs)
            gas_used = parse_quantity(parse_field(answer, "gasUsed"), bits=64) // max(1, certificates)
            receipt = Receipt(log.transaction_hash, log.block_number, gas_used)
            return Posting(receipt, Address(parse_data(parse_field(answer, "from"), length=20)))

        posting: Posting = await self._rpc.call(
            "eth_getTransactionReceipt", format_data(log.transaction_hash), parse=parse
        )
        return posting

    async def fetch_seal(self, project_id: ProjectId, index: SubmissionIndex, cid: Cid) -> Seal | None:
        """Return the seller and offer of a submission that has revealed `cid`, or None for a plain model."""
        return await self._market_reader.fetch_seal(project_id, index, cid)

    async def fetch_were_recipients(self, recipients: Recipients, offered_at: BlockNumber, quorum_bps: Bps) -> bool:
        """Return whether a sealed file's recipients were the chain's list recently enough for its offer."""
        return await self._keys.fetch_were_recipients(recipients, offered_at, quorum_bps)

    async def fetch_turn_blocks(self) -> int:
        """Return the length in blocks of each operator's turn to post verdicts on chain."""
        return (await self._fetch_parameters()).turn_blocks

    async def fetch_min_operators(self) -> int:
        """Return the minimum size of the operator set, below which no evaluation task can open."""
        return (await self._fetch_parameters()).min_operators

    async def _fetch_parameters(self) -> CenterParameters:
        view = ViewCall(self._center, "parameters")
        return view.parse_struct(await fetch_view(self._rpc, view), CenterParameters)

    async def fetch_stored_task(self, task_id: TaskId) -> StoredTask:
        """Return a task's storage, which needs no logs and no market. Raises Invalid(UNKNOWN_TASK)."""
        view = ViewCall(self._center, "getTask", (task_id,))
        stored = view.parse_struct(await fetch_view(self._rpc, view), StoredTask)
        if stored.status is TaskStatus.NONE:
            raise Invalid(Reason.UNKNOWN_TASK, "the task does not exist", task_id=task_id.hex())
        return stored

    async def _fetch_fixed_fields(self, task_id: TaskId, stored: StoredTask) -> _FixedFields:
        task_input, champion_index = await self._fetch_input(task_id, stored)
        if not task_input.data or not await self._holdout.fetch_is_competition(stored.project_id):
            return _FixedFields(task_input, champion_index)
        kind = await self._holdout.fetch_task_kind(stored.project_id, stored.submission_index)
        return _FixedFields(task_input, champion_index, is_in_competition=True, kind=kind)

    async def _fetch_input(self, task_id: TaskId, stored: StoredTask) -> tuple[TaskInput, SubmissionIndex]:
        """Rebuild a task's input and its champion's index from events, and verify them against its root hash."""
        project = await self._market_reader.fetch_project(stored.project_id)
        opened_at = BlockNumber(stored.seed_block - project.params.seed_delay)
        opened = await self._history.fetch_opened(task_id, opened_at, stored.input_root)
        champion, challenger = [
            project.params.parameters_cid
            if index == BASELINE_INDEX
            else await self._market_reader.fetch_parameters_cid(stored.project_id, index)
            for index in (opened.champion_index, stored.submission_index)
        ]
        task_input = TaskInput(
            task_id=task_id,
            architecture_cid=project.params.architecture_cid,
            evaluator_cid=project.params.evaluator_cid,
            champion_cid=champion,
            challenger_cid=challenger,
            rounds=project.params.rounds,
            k=opened.k,
            alpha_ppm=project.params.alpha_ppm,
            tolerance=project.params.tolerance,
        )
        terms = terms_hash(project.params)
        root = input_root(
            task_id,
            terms=terms,
            champion=_hash_model(opened.champion_index, champion, terms),
            challenger=_hash_model(stored.submission_index, challenger, terms),
            k=opened.k,
        )
        if rewards := await self._find_rewards(stored, project.params, opened.k):
            task_input, root = replace(task_input, rewards=rewards), input_root_with_rewards(root, rewards)
        elif root != stored.input_root:  # few projects have a gate, so look for its data only on a mismatch
            place = (stored.project_id, stored.submission_index)
            if data := await self._gates.find_data(*place, project.created_at, opened_at):
                task_input, root = replace(task_input, data=data), input_root_with_data(root, data)
        if task_input.data and root != stored.input_root and self._get_release(stored.project_id).counts_entries:
            entries = await self._holdout.fetch_entry_count(stored.project_id)
            task_input, root = replace(task_input, entries=entries), input_root_with_entries(root, entries)
        if root != stored.input_root:  # a reorg happened between two reads
            raise Retry(Reason.RPC_ERROR, "events do not hash to the input root", root=stored.input_root.hex())
        return task_input, opened.champion_index

    async def _find_rewards(self, stored: StoredTask, params: ProjectParams, k: int) -> TaskRewards | None:
        if stored.submission_index == BASELINE_INDEX or params.reward_rule is RewardRule.FIXED:
            return None
        funds = await self._market_reader.fetch_task_funds(stored.project_id, k)
        if funds is None:
            return None
        return TaskRewards(params.parameters_cid, funds.rewards_paid, params.reward_rate, params.min_gain)


def _hash_model(index: SubmissionIndex, parameters_cid: Cid, terms: bytes) -> bytes:
    """Return the hash that identifies a model in the input of an evaluation task.

    This is the hash of the model's CID. For the owner's baseline model, it is the hash of the project's terms instead.
    """
    return terms if index == BASELINE_INDEX else cid_hash(parameters_cid)


def _event_matches_vote(fact: TaskSubmitted | TaskRejected, vote: Vote) -> bool:
    named = (fact.task_id, fact.attempt, fact.evaluation_hash)
    return named == (vote.task_id, vote.attempt, vote.evaluation_hash)


def _build_task(task_id: TaskId, stored: StoredTask, fixed: _FixedFields) -> Task:
    return Task(
        task_id=task_id,
        project_id=stored.project_id,
        submission_index=stored.submission_index,
        status=stored.status,
        attempt=stored.attempt,
        attempt_start=BlockNumber(stored.seed_block + stored.attempt_offset),
        attempt_blocks=stored.attempt_blocks,
        max_attempts=stored.max_attempts,
        seed_block=stored.seed_block,
        deadline=stored.deadline,
        quorum_bps=stored.quorum_bps,
        set_version=stored.set_version,
        input_root=stored.input_root,
        input=fixed.input,
        is_in_competition=fixed.is_in_competition,
        kind=fixed.kind,
        champion_index=fixed.champion_index,
    )
