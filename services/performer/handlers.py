"""Tracks open tasks, and evaluates and proposes a result whenever our operator is the selected performer.

    TaskOpened ─▶ fee high enough? ─▶ free slot for its owner? ─▶ wait for the seed ─▶ is the attempt ours?
      yes ─▶ evaluate ─▶ store the report and inputs ─▶ publish EvaluationProposed ─▶ … until the task is final
      no ──▶ evaluate early, so that our validator finds the result in the evaluator's cache when the proposal arrives

One call to `perform` tracks a task to its end, because we may be selected after another performer's attempt fails. In
between, it rereads the task only when it may have changed. No state needs saving: after a restart, the performer finds
the open tasks on its RPC node and proposes identical bytes.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from services.performer.evaluations import Evaluations
from services.performer.places import MAX_FOLLOWED_TASKS, MAX_NEW_TASKS, MAX_REMEMBERED_TASKS, Origin, Places
from zarathustra.bus.records import Delivery, Record
from zarathustra.chain.port import TaskReader
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import TaskKind
from zarathustra.core.digests import input_hash, report_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ChainEvent, Retracted, TaskOpened
from zarathustra.core.fees import FeeFloors
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.core.task import (
    Task,
    TaskStatus,
    attempt_end,
    compute_length,
    effective_attempt,
    is_near_deadline,
    is_unavailable_due,
    next_look,
    performer_of,
)
from zarathustra.core.types import Address, Attempt, Cid, Evaluation, ProjectId, Seed, TaskId, Topic, Wei
from zarathustra.operator.assessment import Assess, Assessment, give_up, is_withheld
from zarathustra.operator.cancellation import run_while_open
from zarathustra.operator.chain_state.announced_tasks import fetch_announced_task
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.chain_state.task_updates import TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.operator.input_store import InputStore, Market
from zarathustra.operator.priority import Deprioritized
from zarathustra.runtime.records import GetTimeMs, build_record, read_chain_event
from zarathustra.runtime.stopping import finishes_before, pause, watch
from zarathustra.signing.signer import RecordSigner
from zarathustra.store.pin_names import PinEnd
from zarathustra.store.port import ArtefactWriter
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.telemetry.tracing import SILENT, Tracer
from zarathustra.wire.evaluator import Priority

MAX_EARLY: Final = 32  # concurrent early evaluations; thousands with slow downloads would use up all connections

Send = Callable[[Sequence[Record]], Awaitable[None]]


@dataclass(frozen=True)
class Ports:
    """The performer's dependencies (chain, evaluator, store, signer and Kafka), and its minimum fees."""

    reader: TaskReader
    view: ChainView
    moves: TaskUpdates
    market: Market
    floors: FeeFloors
    clock: BlockClock
    seeds: SeedDeriver
    assess: Assess
    writer: ArtefactWriter
    signer: RecordSigner
    chain_id: int
    send: Send
    get_time_ms: GetTimeMs
    owns: Callable[[ProjectId], bool]  # whether the project's Kafka partition is assigned to this replica
    tracer: Tracer = SILENT
    takes_unfinished: bool = True  # whether the contracts accept the result code UNFINISHED
    has_gateway: bool = False  # whether the operator's gateway decides which files are kept
    note_fee: Callable[[ProjectId, Address, Wei], None] = lambda *_: None  # reports an open task's token and fee


@dataclass(frozen=True)
class Evaluated:
    """An evaluation result that is not published yet.

    `proof_of_task` is the CID of the evaluation report. `reason_code` says why the evaluation failed, if it did.
    """

    evaluation: Evaluation
    proof_of_task: Cid
    reason_code: str


class Performer:
    """Tracks this replica's open tasks, and evaluates one and proposes the result when our operator is selected.

    The same task may be reported twice: by Kafka, and by the periodic sweep of the RPC node.
    """

    def __init__(self, ports: Ports, metrics: Metrics, places: Places | None = None) -> None:
        self._ports = ports
        self._places = Places() if places is None else places
        # An owner could otherwise keep its winner from being verified, by filling the slots with idle projects.
        self._competition_places = Places(share=MAX_FOLLOWED_TASKS)
        self._inputs = InputStore(ports.writer, ports.market, ports.chain_id, has_gateway=ports.has_gateway)
        self._origins = BoundedDict[TaskId, Origin](MAX_REMEMBERED_TASKS)
        self._of_unknown_markets = BoundedDict[TaskId, None](MAX_REMEMBERED_TASKS)  # skipped until a restart
        self._running: set[asyncio.Task[None]] = set()  # one background asyncio task per tracked task
        self._deprioritized = Deprioritized(metrics)
        self._early_slots = asyncio.Semaphore(MAX_EARLY)
        self._log = get_logger(component="performer")
        self._proposals = metrics.counter("evaluations", "Evaluations proposed", ["code", "reason"])
        self._failures = metrics.counter(
            "failures", "Attempts and tasks that this performer failed or skipped", ["reason"]
        )
        self._unpinned = metrics.counter("unpinned_tasks", "Tasks whose files were not pinned, for lack of space")
        self._seconds = metrics.histogram("evaluation_seconds", "Time to download and evaluate one attempt")
        metrics.gauge("followed_tasks", "Open tasks that the performer is tracking").set_function(
            lambda: len(self._places) + len(self._competition_places)
        )

    async def on_chain_event(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a contract event from Kafka: if it opens a task, start tracking that task in the background.

        The handler returns at once, with no records to publish. If it waited for the task to end, 256 open tasks would
        block all later records. After a restart, the periodic poll of the RPC node (`sweep`) finds the task again.
        """
        match read_chain_event(delivery):
            case ChainEvent(fact=TaskOpened(task_id=task_id)):
                await self._ports.clock.wake()
                try:
                    await self._fetch_project_and_fee(task_id)
                except Retry as error:
                    if error.reason is not Reason.UNKNOWN_MARKET:
                        raise  # our RPC node may be behind, so the record is retried
                    self._note_failure(task_id, error.reason)
                else:
                    self._start(task_id)
            case Retracted(event=ChainEvent(fact=TaskOpened(task_id=task_id))):
                # Only our own RPC node decides whether the task still exists. `perform` rereads it after a reorg.
                self._note_failure(task_id, Reason.RETRACTED)
        return ()

    async def sweep(self, stop: asyncio.Event, *, every_seconds: float) -> None:
        """Poll our RPC node for open tasks that Kafka did not report. When `stop` is set, cancel all tracking."""
        clock = self._ports.clock
        try:
            async with watch(stop) as stopping:
                while not stop.is_set():
                    head = clock.head
                    self._running = {task for task in self._running if not _is_done_or_raise(task)}
                    for task_id in await self._fetch_missing():
                        self._start(task_id)
                    await pause(stop, every_seconds)
                    if clock.is_idle:
                        await finishes_before(stopping, clock.wait_for_next(head))
        finally:
            for task in self._running:
                task.cancel()
            await asyncio.gather(*self._running, return_exceptions=True)

    async def perform(self, task_id: TaskId) -> None:
        """Track a task until it ends or moves to another replica, and propose a result whenever we are selected.

        Returns at once if the task is already tracked, pays too little, or finds no free slot. It is cancelled when a
        better-paying task needs its slot, and a later sweep finds it again. Raises Retry when our RPC node does not
        respond or does not know the task yet.
        """
        origin = await self._fetch_project_and_fee(task_id)
        if self._is_wanted(task_id, origin):
            with self._get_places(origin).hold(task_id, origin, _get_cancel()):
                async with Evaluations(self._ports.assess) as evaluations:
                    await self._track_task(task_id, evaluations)

    async def execute(self, task_id: TaskId) -> Evaluated:
        """Evaluate a task for `POST /task/execute`, and return the result without proposing it to other operators.

        Raises Invalid if the task has ended or another operator is currently selected to evaluate it. Raises Retry if
        the task cannot be evaluated yet.
        """
        ports = self._ports
        task = await fetch_announced_task(ports.reader, task_id)
        if task.status is not TaskStatus.OPEN:
            raise Invalid(Reason.TASK_CLOSED, "task is final", status=task.status.name)
        if not ports.seeds.is_due(task):
            raise Retry(Reason.NO_SEED, "seed block is not deep enough here")
        seed = await ports.view.derive_seed(task)
        attempt = effective_attempt(task, ports.clock.head)
        if attempt is None or not await self._is_selected_performer(task, seed, attempt):
            raise Invalid(Reason.WRONG_PERFORMER, "another operator performs now", attempt=attempt)
        async with Evaluations(ports.assess) as evaluations:
            return await self._build_evaluation(task, seed, attempt, evaluations)

    def _is_wanted(self, task_id: TaskId, origin: Origin) -> bool:
        """Return whether this replica should start tracking an open task."""
        is_ours = origin.pays_enough and self._ports.owns(origin.project_id)
        has_room = self._get_places(origin).has_room
        return is_ours and not self._is_tracked(task_id) and has_room(origin.owner, origin.price)

    def _is_tracked(self, task_id: TaskId) -> bool:
        return task_id in self._places or task_id in self._competition_places

    def _get_places(self, origin: Origin) -> Places:
        return self._competition_places if origin.is_in_competition else self._places

    async def _fetch_project_and_fee(self, task_id: TaskId) -> Origin:
        """Return a task's project, owner and fee-based priority, with caching. Logs once if its fee is too low."""
        ports, known = self._ports, self._origins.get(task_id)
        head = ports.clock.head
        if known is not None and head < known.next_look:
            return known
        task = await ports.view.fetch_task(task_id)
        project_id = task.project_id
        project = await ports.market.fetch_stored_project(project_id)
        since = head if known is None else known.since
        # Entrants rely on a baseline that has passed. Without a verdict, an owner that withholds its test set would
        # keep the guarantee, and a true claim would lose its bond.
        pays_enough = task.kind is not TaskKind.OTHER or ports.floors.accept(project.token, project.fee)
        is_unpaid = project_id in self._deprioritized or (known is not None and known.price == 0)
        price = 0.0 if is_unpaid else ports.floors.weigh(project.token, project.fee) / compute_length(task)
        origin = Origin(
            project_id, project.owner, pays_enough, price, since, next_look(since, head), task.is_in_competition
        )
        if not pays_enough and task_id not in self._origins and ports.owns(project_id):
            self._note_failure(task_id, Reason.LOW_FEE)
        ports.note_fee(project_id, project.token, project.fee)
        self._origins[task_id] = origin
        return origin

    async def _track_task(self, task_id: TaskId, evaluations: Evaluations) -> None:
        ports = self._ports
        handled: set[tuple[Attempt, bytes]] = set()  # attempts and inputs that we have proposed for
        while True:
            head = ports.clock.head
            task = await ports.view.fetch_task(task_id)
            attempt = effective_attempt(task, head)
            if task.status is not TaskStatus.OPEN or head >= task.deadline:
                self._update_priority(task, evaluations)
                return
            if not ports.owns(task.project_id):  # the partition moved to another replica
                return
            if attempt is None or not ports.seeds.is_due(task):
                # A reorg may change the task's seed block while we wait, so the loop reads the task again.
                await ports.moves.wait(task_id, after=head, until=ports.seeds.get_due_block(task))
                continue
            seed = await ports.view.derive_seed(task)
            # Keyed by input, not by seed: after a reorg, the same task may have another champion.
            key = (attempt, input_hash(task.input_root, seed))
            if key not in handled and await self._is_selected_performer(task, seed, attempt):
                if await self._try_to_propose(task, seed, attempt, evaluations):
                    handled.add(key)
                continue
            if task.project_id not in self._deprioritized and await self._may_attest(task):
                evaluations.start_early(task, seed, self._early_slots)
            await ports.moves.wait(task_id, after=head, until=attempt_end(task, attempt) + 1)

    def _update_priority(self, task: Task, evaluations: Evaluations) -> None:
        """Lower a project's priority if its task expired and operators may have disagreed on the score.

        They can disagree if the evaluation is not bit-exact. The priority is restored when a task of the project is
        settled.
        """
        if task.status is TaskStatus.SETTLED:
            self._deprioritized.discard(task.project_id)
        elif evaluations.is_inexact:
            self._deprioritized.add(task.project_id)

    async def _may_attest(self, task: Task) -> bool:
        operators = await self._ports.view.fetch_operators(task.set_version)
        return operators.find(self._ports.signer.operator_id) is not None

    async def _is_selected_performer(self, task: Task, seed: Seed, attempt: Attempt) -> bool:
        operators = await self._ports.view.fetch_operators(task.set_version)
        chosen = performer_of(operators.operators, seed, attempt)
        return chosen.operator_id == self._ports.signer.operator_id

    async def _try_to_propose(self, task: Task, seed: Seed, attempt: Attempt, evaluations: Evaluations) -> bool:
        """Evaluate the task and publish the proposal. Return False if the caller should try again."""
        with self._ports.tracer.open_span("propose", task.task_id):
            try:
                evaluated = await self._build_evaluation(task, seed, attempt, evaluations)
            except Invalid as error:
                if error.reason is not Reason.TASK_CLOSED:
                    raise
                return False
            except Retry as error:
                self._note_failure(task.task_id, error.reason)
                if error.reason is Reason.UNAVAILABLE:
                    self._deprioritize_task(task.task_id)
                await self._ports.clock.wait_for_next()
                return False
            await self._publish(evaluated)
            return True

    def _deprioritize_task(self, task_id: TaskId) -> None:
        """Give a task the lowest priority, because it is unlikely to earn a fee while its files are unavailable."""
        origin = self._origins.get(task_id)
        if origin is not None:
            self._origins[task_id] = replace(origin, price=0)
        self._places.lower(task_id)
        self._competition_places.lower(task_id)

    async def _build_evaluation(self, task: Task, seed: Seed, attempt: Attempt, evaluations: Evaluations) -> Evaluated:
        """Evaluate the task, and store the report and inputs for attesters. Raises Retry on a temporary failure."""
        ports = self._ports
        end = await self._inputs.fetch_pin_end(task)
        with self._seconds.time():
            work = self._assess_while_open(task, seed, evaluations)
            try:
                assessment = await ports.clock.run_until(attempt_end(task, attempt) + 1, work)
            except Retry as error:
                if not self._may_give_up(task, attempt, error):
                    raise
                assessment = give_up(task, seed, error.reason)
        report_cid = await ports.writer.add(assessment.report, is_pinned=False)
        await asyncio.gather(ports.writer.pin(report_cid, end=end), self._store_inputs(task, assessment, end))
        evaluation = Evaluation(
            task_id=task.task_id,
            attempt=attempt,
            performer=ports.signer.operator_id,
            input_hash=input_hash(task.input_root, seed),
            code=assessment.scores.code,
            champion_score=assessment.scores.champion_score,
            challenger_score=assessment.scores.challenger_score,
            gain_lower_bound=assessment.scores.gain_lower_bound,
            report_hash=report_hash(report_cid),
        )
        return Evaluated(evaluation, report_cid, assessment.reason.code if assessment.reason else "")

    async def _assess_while_open(self, task: Task, seed: Seed, evaluations: Evaluations) -> Assessment:
        """Evaluate a task for our proposal. Raises Invalid(TASK_CLOSED) if the task is settled or expires first."""
        ports, wait = self._ports, partial(self._ports.moves.wait_for_change, task)
        work = evaluations.assess(task, seed, self._deprioritized.choose_priority(task.project_id, Priority.PROPOSAL))
        return await run_while_open(work, task.task_id, view=ports.view, head=ports.clock.head, wait=wait)

    def _may_give_up(self, task: Task, attempt: Attempt, error: Retry) -> bool:
        """Return whether to stop retrying a failed evaluation, and report the failure as the task's result.

        The latest block number is read again, because a slow download may have failed many blocks after it started.
        """
        head = self._ports.clock.head
        if is_withheld(task, error):
            return is_unavailable_due(task, attempt, head)
        return error.reason in MACHINE_REASONS and self._ports.takes_unfinished and is_near_deadline(task, head)

    async def _publish(self, evaluated: Evaluated) -> None:
        ports, evaluation = self._ports, evaluated.evaluation
        message = EvaluationProposed(evaluation, evaluated.proof_of_task, ports.signer.sign_evaluation(evaluation))
        await ports.send([build_record(Topic.EVALUATIONS, message, signer=ports.signer, time_ms=ports.get_time_ms())])
        self._proposals.labels(code=evaluation.code.name, reason=evaluated.reason_code).inc()
        self._log.info(
            "Evaluation proposed",
            task_id=evaluation.task_id,
            attempt=evaluation.attempt,
            code=evaluation.code.name,
            reason=evaluated.reason_code,
            champion_score=evaluation.champion_score,
            challenger_score=evaluation.challenger_score,
            gain_lower_bound=evaluation.gain_lower_bound,
        )

    async def _store_inputs(self, task: Task, assessment: Assessment, end: PinEnd) -> None:
        """Copy a task's files to our IPFS store, so that all validators can fetch them."""
        if not await self._inputs.store(task, assessment, end):
            self._unpinned.inc()
            self._log.error("Models are not pinned: raise the IPFS node's quota", reason=Reason.STORE_FULL.code)

    async def _fetch_missing(self) -> list[TaskId]:
        try:
            tasks = await self._ports.reader.fetch_open_tasks()
        except Retry as error:
            self._log.warning("Open tasks not read", reason=error.reason.code)
            self._ports.clock.request_head()
            return []
        known = [(task_id, self._origins.get(task_id)) for task_id in tasks if task_id not in self._of_unknown_markets]
        if any(origin is None or not self._ports.owns(origin.project_id) for _, origin in known):
            self._ports.clock.request_head()  # we may have to take over from another replica
        new = [task_id for task_id, origin in known if origin is None]
        wanted = [task_id for task_id, origin in known if origin is not None and self._is_missing(task_id, origin)]
        return [*wanted, *new[-MAX_NEW_TASKS:]]  # prefer the newest tasks, which have the most time left

    def _is_missing(self, task_id: TaskId, origin: Origin) -> bool:
        is_outdated = self._ports.clock.head >= origin.next_look and not self._is_tracked(task_id)
        return is_outdated or self._is_wanted(task_id, origin)

    def _start(self, task_id: TaskId) -> None:
        """Start tracking an evaluation task in the background. Unexpected errors are re-raised later by `sweep`."""
        self._running.add(asyncio.create_task(self._perform_and_log(task_id)))

    async def _perform_and_log(self, task_id: TaskId) -> None:
        try:
            await self.perform(task_id)
        except (Retry, Invalid) as error:
            self._ports.clock.request_head()
            self._note_failure(task_id, error.reason)

    def _note_failure(self, task_id: TaskId, reason: Reason) -> None:
        if reason is Reason.UNKNOWN_MARKET:  # or they would stay new at every sweep, and crowd out older tasks
            self._of_unknown_markets[task_id] = None
        self._failures.labels(reason=reason.code).inc()
        self._log.warning("Attempt not performed", task_id=task_id, reason=reason.code)


def _get_cancel() -> Callable[[], object]:
    """Return a function that cancels the current asyncio task."""
    current = asyncio.current_task()
    return current.cancel if current is not None else lambda: None


def _is_done_or_raise(task: asyncio.Task[None]) -> bool:
    """Return whether an asyncio task is done. Re-raises its exception, so that a bug stops the service."""
    if task.done() and not task.cancelled():
        task.result()
    return task.done()
