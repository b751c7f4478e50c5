"""The keeper: a job in the performer service that sends routine maintenance transactions, which anyone may send.

`advance` opens the next revealed submission and finalizes those that timed out. `expireTask` ends a task at its
deadline. `release` credits a reward that can no longer be disputed. `closeProject` and `withdrawEscrow` end an
abandoned project. `sealOperatorSet` lets operators join, change and leave. The module `restaking` finds the calls on
the stake source, `competitions` those on Holdout, and `winner_keys` those for sealed models that have won.

Every operator may run a keeper. They take turns, so that only one sends a transaction: the operator whose turn it is
acts at once, the next one some blocks later, and so on. Each call is simulated first. A gate, token or stake source can
pass the simulation and then waste the gas, so gas is capped, and the keeper backs off from a call that had no effect.
While gas costs more than `MAX_GAS_GWEI`, it sends nothing, and looks only for winners without a key.

The keeper reads its own RPC node instead of Kafka, which splits the projects between an operator's replicas.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple, Protocol, TypeVar

from services.performer.backoff import Backoff
from services.performer.competitions import CompetitionWatcher
from services.performer.restaking import RestakingWatcher, SourceCall
from services.performer.winner_keys import KEY_EVENTS, WinnerKeys
from zarathustra.chain.events.project_events import ProjectEvent
from zarathustra.chain.events.window import REORG_DEPTH
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.port import Receipt, TaskReader, TaskSender
from zarathustra.chain.stored import StoredProject, WithheldRewardRef
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.project import ProjectStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator, Task, next_look, turn_of
from zarathustra.core.types import BlockNumber, OperatorId, ProjectId, SetVersion, TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.concurrency import run_concurrently
from zarathustra.runtime.stopping import finishes_before, watch
from zarathustra.store.port import ArtefactSource
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

ESCROW_GRACE_BLOCKS = 50_400  # a week of 12 s blocks; we start trying then, and the contract checks the exact time
RANK_BLOCKS = 2  # how much longer each next operator in the rotation waits before it sends a due call
MAX_STEPS = 8  # limits the gas of one `advance`; the next transaction continues
MAX_AT_ONCE = 32  # concurrent calls, each with at most one transaction; more would overload our RPC node
# All projects wait for a sweep, and an attacker can create thousands of baselines whose files download slowly or never.
MAX_BASELINES = 32  # expired baselines whose files one sweep tries to download
FILES_SECONDS = 10.0  # timeout per baseline; our IPFS node keeps a partial download for the next try
QUEUE_CALLS = ("advance", "skip", "settle")  # their backoff ends when the project's queue moves
# The events that show it. Any other is too cheap: an owner could repeat it to make keepers waste gas on a gate.
QUEUE_MOVES = ("SubmissionRevealed", "SubmissionReopened", "SubmissionSettled")

T = TypeVar("T")
Send = Callable[[], Awaitable[Receipt | None]]


class Sets(Protocol):
    """Interface for previewing the next snapshot of the operator set. Implemented by `chain.sealing.SealReader`."""

    async def fetch_next_operators(self) -> tuple[Operator, ...] | None: ...


class Market(Protocol):
    """Interface for reading the market state from which due maintenance transactions are found.

    Implemented by `chain.market.MarketReader`.
    """

    async def fetch_unfinished_ids(self) -> Sequence[ProjectId]: ...

    async def fetch_latest_set_version(self) -> SetVersion: ...

    async def fetch_stored_project(self, project_id: ProjectId) -> StoredProject: ...

    async def fetch_withheld_rewards(self) -> Sequence[WithheldRewardRef]: ...

    async def fetch_project_events(self, first: BlockNumber) -> set[ProjectEvent]: ...


@dataclass(frozen=True)
class KeeperPorts:
    """The dependencies of the keeper, which sends maintenance transactions.

    `operator_id` sets our position in the rotation among operators. `sender` may use another key.
    """

    reader: TaskReader
    market: Market
    sets: Sets
    clock: BlockClock
    sender: TaskSender
    operator_id: OperatorId
    artefacts: ArtefactSource
    competitions: CompetitionWatcher | None = None
    restaking: RestakingWatcher | None = None
    winners: WinnerKeys | None = None


@dataclass(frozen=True)
class _DueCall:
    """A maintenance transaction that is due, and waits for this operator's turn to send it.

    `subject` holds the fields that identify the call in the log.
    """

    name: str
    subject: dict[str, object]
    send: Send
    since: BlockNumber


class _PollSchedule(NamedTuple):
    """Polling schedule of an idle project: the block since which it is unchanged, and when to read it next."""

    since: BlockNumber
    next_look: BlockNumber


class _Rotation(NamedTuple):
    """The operators who take turns to send maintenance transactions, and the length of a turn."""

    operators: tuple[Operator, ...]
    turn_blocks: int


class Keeper:
    """Sends due maintenance transactions. Each block's events trigger `advance`; a periodic sweep finds the rest."""

    def __init__(self, ports: KeeperPorts, metrics: Metrics) -> None:
        self._ports = ports
        self._due: dict[ProjectId, BlockNumber] = {}
        self._due_calls: dict[tuple[object, ...], _DueCall] = {}  # by name and subject
        self._polls: dict[ProjectId, _PollSchedule] = {}  # idle projects, where work becomes due only as time passes
        self._events: set[ProjectEvent] = set()  # the recent ones, which are handled
        self._deadlines: dict[TaskId, BlockNumber] = {}  # of open tasks
        self._running: dict[TaskId, ProjectId] = {}  # open tasks before their deadlines, which block their queues
        self._baselines_left = MAX_BASELINES  # in the current sweep
        self._outdated_since: BlockNumber | None = None  # when a sweep found the operator set outdated
        self._rotation: _Rotation | None = None  # kept until the next sweep: an outdated one only changes who is first
        self._backoff = Backoff()  # by function, and project or token
        self._log = get_logger(component="keeper")
        self._sent = metrics.counter("keeper_transactions", "Transactions that the keeper sent", ["call"])
        self._failures = metrics.counter("keeper_failures", "Keeper calls that failed", ["reason"])

    def poke(self, project_id: ProjectId) -> None:
        """Schedule a call to `advance`, which moves a project's submission queue on, starting at the next block."""
        self._due.setdefault(project_id, BlockNumber(self._ports.clock.head + 1))

    async def run(self, stop: asyncio.Event, *, sweep_blocks: int) -> None:
        """Send due maintenance transactions at each block until `stop` is set. Do a full scan every `sweep_blocks`."""
        try:
            await self._follow_blocks(stop, sweep_blocks)
        finally:
            if self._ports.restaking is not None:
                self._ports.restaking.stand_by()
            if self._ports.winners is not None:
                await self._ports.winners.stand_by()

    async def _follow_blocks(self, stop: asyncio.Event, sweep_blocks: int) -> None:
        last_sweep = BlockNumber(-sweep_blocks)
        last_scan: BlockNumber | None = None  # the head up to which the events are handled
        self._ports.clock.request_head()  # a replica that takes over may be idle
        async with watch(stop) as stopping:
            while await finishes_before(stopping, self._ports.clock.wait_for_next()):
                head = self._ports.clock.head
                if await self._is_gas_too_expensive():
                    await self._try_and_log(self._watch_winners(sweep_blocks))  # for the alert on a missing key
                    self._restart_turns(head)
                    continue
                if last_scan is not None and await self._try_and_log(self._schedule_changed_projects(last_scan, head)):
                    last_scan = head
                if head - last_sweep >= sweep_blocks:
                    if last_scan != head:
                        self._polls.clear()  # without the events, any project may have changed
                    if await self._try_and_log(self._sweep()):
                        last_sweep = last_scan = head
                await self._try_and_log(self._watch_competitions(head))
                await self._try_and_log(self._watch_winners(sweep_blocks))
                await self._try_and_log(self._send_due_calls(head))
                if self._has_due_calls or last_scan != self._ports.clock.head:  # it may have moved meanwhile
                    self._ports.clock.request_head()

    async def _is_gas_too_expensive(self) -> bool:
        try:
            return await self._ports.sender.is_gas_too_expensive()
        except Retry as error:  # it was too expensive at the last check
            self._note_failure(error)
            return True

    def _restart_turns(self, head: BlockNumber) -> None:
        """Count the wait for our turn from the next block, or all keepers would send at once when gas falls."""
        since = BlockNumber(head + 1)
        self._due = dict.fromkeys(self._due, since)
        self._due_calls = {key: replace(call, since=since) for key, call in self._due_calls.items()}
        if self._outdated_since is not None:
            self._outdated_since = since

    @property
    def _has_due_calls(self) -> bool:
        return bool(self._due or self._due_calls) or self._outdated_since is not None

    async def _try_and_log(self, work: Awaitable[None]) -> bool:
        """Await `work`, and return False if it failed. The failure is logged, and a later block tries again."""
        try:
            await work
        except (Retry, Invalid) as error:
            self._note_failure(error)
            return False
        return True

    async def _try_each(self, do: Callable[[T], Awaitable[None]], things: Iterable[T]) -> None:
        await run_concurrently(lambda thing: self._try_and_log(do(thing)), things, at_once=MAX_AT_ONCE)

    async def _schedule_changed_projects(self, last_scan: BlockNumber, head: BlockNumber) -> None:
        """Schedule an `advance` call for each project that has a new event, and have the next sweep read it.

        Older blocks are searched too, because a reorg or a slow node can add an event to them.
        """
        events = await self._ports.market.fetch_project_events(BlockNumber(min(last_scan, head) - REORG_DEPTH))
        for project_id, event_name, _ in sorted(events - self._events):
            self._polls.pop(project_id, None)
            self.poke(project_id)
            if event_name in QUEUE_MOVES:
                for name in QUEUE_CALLS:
                    self._backoff.reset((name, project_id))
            if event_name in KEY_EVENTS and self._ports.winners is not None:
                self._ports.winners.note_change()
        self._events = events

    async def _watch_competitions(self, head: BlockNumber) -> None:
        watcher = self._ports.competitions
        if watcher is None:
            return
        polled = await watcher.poll(head)
        if watcher.has_backlog:
            self._ports.clock.request_head()
        for project_id in [one for one, competition in polled.items() if competition.phase is Phase.VERIFICATION]:
            self.poke(project_id)  # only `advance` ends a claim that is entered and never revealed
        for call in await watcher.find_due(polled):
            send = partial(
                self._send_with_backoff, call.function, call.arguments[0], partial(watcher.sender.send, call)
            )
            self._plan_call(call.function, send, market=call.market, args=call.arguments)
            if call.function == "settle":  # it releases the reward, so a `release` in the same block would revert
                self._due_calls = {
                    key: due for key, due in self._due_calls.items() if key[:2] != ("release", *call.arguments)
                }

    async def _watch_winners(self, sweep_blocks: int) -> None:
        winners = self._ports.winners
        if winners is None:
            return
        try:
            to_publish, to_undo = await winners.find_due(max_age=sweep_blocks)
        finally:
            if winners.is_busy:
                self._ports.clock.request_head()
        for project_id, index in to_publish:
            send = partial(winners.publish, project_id, index)
            self._plan_call("publishKey", send, project_id=project_id, index=index)
        for project_id, index in to_undo:
            send = partial(self._ports.sender.undo_win, project_id, index)
            self._plan_call("undoWin", send, project_id=project_id, index=index)

    async def _send_due_calls(self, head: BlockNumber) -> None:
        if not self._has_due_calls:
            return
        rank = await self._fetch_rank(head)
        ready = [key for key, call in self._due_calls.items() if head - call.since >= rank * RANK_BLOCKS]
        await self._try_each(self._make_call, ready)
        await self._try_each(self._advance_project, [one for one, since in self._due.items() if head - since >= rank])
        if self._outdated_since is not None and head - self._outdated_since >= rank:
            self._outdated_since = None  # the next sweep checks again
            await self._try_and_log(self._update_operator_set())

    async def _advance_project(self, project_id: ProjectId) -> None:
        advance = partial(self._ports.sender.advance, project_id, MAX_STEPS)
        receipt = await self._send_with_backoff("advance", project_id, advance)
        if receipt is None:
            del self._due[project_id]  # after a backoff, a sweep finds it again
            return
        self._sent.labels(call="advance").inc()
        self._log.info("Project advanced", project_id=project_id, transaction_hash=receipt.transaction_hash)

    async def _send_with_backoff(self, name: str, subject: object, send: Send) -> Receipt | None:
        """Send a maintenance transaction that may run untrusted code, backing off after each one that wastes gas.

        Returns None if there is nothing to do, or if the backoff has not ended yet.
        """
        call, clock = (name, subject), self._ports.clock
        if self._backoff.is_waiting(call, clock.head):
            return None
        try:
            receipt = await send()
        except Invalid as error:
            if error.reason in (Reason.GAS_CAP, Reason.NO_EFFECT):
                self._backoff.note_failure(call, clock.head)
            raise
        if receipt is not None:
            self._backoff.reset(call)
        return receipt

    async def _make_call(self, key: tuple[object, ...]) -> None:
        call = self._due_calls.pop(key)  # if it fails, the next sweep finds it again
        if await call.send() is not None:
            self._sent.labels(call=call.name).inc()
            self._log.info("Keeper call sent", call=call.name, **call.subject)

    def _plan_call(self, name: str, send: Send, **subject: object) -> None:
        """Queue a call. It is sent once the operators ahead of us in the rotation have had time to send it."""
        call = _DueCall(name, subject, send, self._ports.clock.head)
        self._due_calls.setdefault((name, *subject.values()), call)

    async def _update_operator_set(self) -> None:
        """Refresh changed restaked amounts on chain, then snapshot the operator set if it would differ.

        A failed refresh never prevents the snapshot.
        """
        for _ in range(2):  # a large loss allows an early seal, before which the small changes are read too
            await self._try_and_log(self._refresh_restaked_amounts())
        if await self._needs_seal() and await self._ports.sender.seal_operator_set() is not None:
            self._sent.labels(call="sealOperatorSet").inc()
            self._log.info("Operator set sealed")

    async def _refresh_restaked_amounts(self) -> None:
        restaking = self._ports.restaking
        if restaking is None:
            return

        async def refresh_operator(call: SourceCall) -> None:
            if await self._call_stake_source(restaking, call) is not None:
                self._sent.labels(call="readBacking").inc()
                self._log.info("Backing read", operator=call.view.arguments[0])

        await restaking.refresh()
        await self._try_each(refresh_operator, await self._find_restake_refreshes())

    async def _find_restake_refreshes(self) -> Sequence[SourceCall]:
        restaking = self._ports.restaking
        if restaking is None or not restaking.backings.operators:
            return []
        return restaking.list_refresh_calls(is_sealing=await self._needs_seal())

    async def _plan_slashes(self, restaking: RestakingWatcher) -> None:
        for call in await restaking.find_slash_calls():
            self._plan_call(
                call.view.function, partial(self._call_stake_source, restaking, call), args=call.view.arguments
            )

    async def _call_stake_source(self, restaking: RestakingWatcher, call: SourceCall) -> Receipt | None:
        return await self._send_with_backoff(call.view.function, call.view.arguments, partial(restaking.send, call))

    async def _sweep(self) -> None:
        """Scan the open tasks, the projects and the withheld rewards for maintenance transactions that are due.

        Anyone can create tasks and projects, so there may be very many.
        """
        head = self._ports.clock.head
        self._rotation = None
        open_tasks = await self._ports.reader.fetch_open_tasks()
        self._deadlines = {task_id: self._deadlines.get(task_id, head) for task_id in open_tasks}
        self._baselines_left = MAX_BASELINES
        overdue = [task_id for task_id, deadline in self._deadlines.items() if head >= deadline]
        self._running = {one: project for one, project in self._running.items() if head < self._deadlines.get(one, 0)}
        await self._try_each(lambda task_id: self._expire_if_overdue(task_id, head), overdue)
        if self._ports.restaking is not None:
            await self._try_and_log(self._plan_slashes(self._ports.restaking))
        await self._try_and_log(self._note_outdated_set(head))
        projects = await self._ports.market.fetch_unfinished_ids()
        if self._ports.competitions is not None:
            await self._try_and_log(self._ports.competitions.discover(projects, head))
        due = [one for one in projects if one not in self._polls or head >= self._polls[one].next_look]
        blocked = set(self._running.values())
        await self._try_each(partial(self._check_project, head=head), [one for one in due if one not in blocked])
        for place in await self._ports.market.fetch_withheld_rewards():
            self._polls.pop(place.project_id, None)  # a reward that cannot be paid returns to its project
            self._release_if_due(place, head)

    async def _note_outdated_set(self, head: BlockNumber) -> None:
        self._outdated_since = head if await self._needs_seal() or await self._find_restake_refreshes() else None

    async def _needs_seal(self) -> bool:
        """Return whether a new snapshot (seal) of the operator set would change who votes, or with what stake.

        Tasks cannot use a snapshot with fewer than the minimum number of operators. Such a snapshot is taken only to
        remove voting power whose restaked funds are gone.
        """
        coming = await self._ports.sets.fetch_next_operators()
        if coming is None or coming == (sealed := await self._fetch_current_operators()):
            return False
        restaking = self._ports.restaking
        if restaking is not None and restaking.is_only_dust(sealed, coming):
            return False
        if restaking is not None and restaking.has_unbacked_votes(sealed):
            return True
        return len(coming) >= await self._ports.reader.fetch_min_operators()

    def _release_if_due(self, place: WithheldRewardRef, head: BlockNumber) -> None:
        if head >= place.until:
            send = partial(self._ports.sender.release, place.project_id, place.index)
            self._plan_call("release", send, project_id=place.project_id, index=place.index)

    async def _check_project(self, project_id: ProjectId, head: BlockNumber) -> None:
        project = await self._ports.market.fetch_stored_project(project_id)
        if project.head == project.submission_count:
            self._schedule_poll(project_id, project, head)
        else:
            self.poke(project_id)
        self._end_if_abandoned(project_id, project, head)

    def _schedule_poll(self, project_id: ProjectId, project: StoredProject, head: BlockNumber) -> None:
        """Schedule the next read of an idle project: at its next deadline, or after a growing interval.

        A reorg or a missed event could create work earlier, but that becomes less likely over time.
        """
        since = self._polls[project_id].since if project_id in self._polls else head
        due = [block for block in (project.open_until, project.open_until + ESCROW_GRACE_BLOCKS) if block > head]
        self._polls[project_id] = _PollSchedule(since, BlockNumber(min([next_look(since, head), *due])))

    def _end_if_abandoned(self, project_id: ProjectId, project: StoredProject, head: BlockNumber) -> None:
        """Schedule the transactions that end a project whose deadline has passed, if its owner has not done so.

        The project is closed first. After a grace period, its remaining funds are credited to the owner.
        """
        is_idle = project.head == project.submission_count
        is_open = project.status is ProjectStatus.OPEN or (project.status is ProjectStatus.SUSPENDED and is_idle)
        if is_open and head >= project.open_until:
            send = partial(self._ports.sender.close_project, project_id)
            self._plan_call("closeProject", send, project_id=project_id)
        is_left = project.status is ProjectStatus.CLOSED and is_idle and project.pool_free + project.budget_free > 0
        if is_left and head >= project.open_until + ESCROW_GRACE_BLOCKS:
            send = partial(self._ports.sender.withdraw_escrow, project_id)
            self._plan_call("withdrawEscrow", send, project_id=project_id)

    async def _expire_if_overdue(self, task_id: TaskId, head: BlockNumber) -> None:
        task = await self._ports.reader.fetch_task(task_id)
        self._deadlines[task_id] = task.deadline
        if head < task.deadline:
            self._running[task_id] = task.project_id
            return
        if task.submission_index == BASELINE_INDEX:
            if not self._baselines_left:
                return  # the next sweep continues
            self._baselines_left -= 1
            if not await self._is_worth_expiring(task):
                self._deadlines[task_id] = next_look(task.deadline, head)
                return
        self._plan_call("expireTask", partial(self._expire, task), task_id=task_id)

    async def _is_worth_expiring(self, task: Task) -> bool:
        """Return whether to spend gas on expiring an overdue evaluation of a project's baseline model.

        This is done only if the project's files are available for another try. Only the project's owner waits for this
        call. An owner who withholds the files could otherwise make operators spend more than half as much gas as the
        owner spent on creating the project.
        """
        given = task.input
        try:
            async with asyncio.timeout(FILES_SECONDS):
                for cid in dict.fromkeys((given.architecture_cid, given.evaluator_cid, given.champion_cid)):
                    await self._ports.artefacts.prepare(cid, max_bytes=MAX_ARTEFACT_BYTES)
        except Retry, TimeoutError:
            return False
        except Invalid:
            return True  # operators can certify that the file is invalid, and then the owner pays
        return True

    async def _expire(self, task: Task) -> Receipt | None:
        receipt = await self._ports.sender.expire_task(task.task_id)
        if receipt is not None:
            self.poke(task.project_id)
        return receipt

    async def _fetch_rank(self, head: BlockNumber) -> int:
        """Return how many operators have their turn to send a maintenance transaction before this operator does.

        Returns 0 if this operator is not in the latest operator set.
        """
        if self._rotation is None:
            turn_blocks = await self._ports.reader.fetch_turn_blocks()
            self._rotation = _Rotation(await self._fetch_current_operators(), turn_blocks)
        operators, turn_blocks = self._rotation
        order = [operator.operator_id for operator in operators]
        if self._ports.operator_id not in order:
            return 0
        first = order.index(turn_of(operators, head, turn_blocks).operator_id)
        return (order.index(self._ports.operator_id) - first) % len(order)

    async def _fetch_current_operators(self) -> tuple[Operator, ...]:
        version = await self._ports.market.fetch_latest_set_version()
        if version == 0:  # a new network, whose first set we have yet to seal
            return ()
        return (await self._ports.reader.fetch_operator_set(version)).operators

    def _note_failure(self, error: ZarathustraError) -> None:
        self._failures.labels(reason=error.reason.code).inc()
        self._log.warning("Keeper call failed", reason=error.reason.code, error=str(error))
