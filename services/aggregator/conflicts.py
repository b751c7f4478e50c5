"""Submits proofs that an operator signed conflicting votes, so that the contract slashes it.

    ConflictFound, ours
      │ our turn, or waited long enough? ─────────── no ─▶ at the next block: read the task again
      │ both votes are on the task's own input? ──── no ─▶ wrong_input: no operator is at fault
      ▼
    proveConflict ─▶ accepted: filed
                  ├▶ already slashed: not_needed
                  ├▶ gas above the cap: wait until it falls, and start over
                  ╰▶ reverted: its reason; no retry

No state is stored. The contract slashes an operator for conflicts at most once per task, and since 0.3.0 once per
epoch. The transaction is simulated first, so a proof is not sent twice after a crash.
"""

from contextlib import suppress
from dataclasses import dataclass

from services.aggregator.turns import fetch_rotation
from zarathustra.chain.port import Deployment, Receipt, TaskReader, TaskSender
from zarathustra.chain.sending.flights import GasTooExpensive
from zarathustra.core.aggregation.proofs import is_punishable
from zarathustra.core.digests import input_hash
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import ConflictFound
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics


@dataclass(frozen=True)
class FilerPorts:
    """The dependencies of a `ConflictFiler`. `sender` must be the only user of its key's nonces."""

    reader: TaskReader
    sender: TaskSender
    clock: BlockClock
    deployment: Deployment


class ConflictFiler:
    """Submits on-chain proofs that an operator signed two conflicting votes.

    Only conflicts that our own aggregator has verified are submitted.
    """

    def __init__(self, ports: FilerPorts, metrics: Metrics, *, takeover_blocks: int) -> None:
        self._ports = ports
        self._takeover_blocks = takeover_blocks
        self._log = get_logger(component="conflicts")
        self._proofs = metrics.counter(
            "conflict_proofs", "Conflict proofs by result: `filed`, `not_needed` or a reason", ["ending"]
        )

    async def file(self, found: ConflictFound) -> None:
        """Submit a proof, and return once it is mined, rejected or unnecessary.

        Raises Retry, and Invalid for an unknown task.
        """
        while True:
            with suppress(GasTooExpensive):
                return await self._file_in_turn(found)
            await self._ports.clock.wait_for_next()
            while await self._ports.sender.is_gas_too_expensive():
                await self._ports.clock.wait_for_next()

    async def _file_in_turn(self, found: ConflictFound) -> None:
        task = await self._wait_for_turn(found.first.evaluation.task_id)
        try:
            receipt = await self._check_and_send_proof(task, found)
        except Invalid as error:
            self._report_outcome(found, error.reason.code, error=str(error))
            return
        self._report_outcome(found, "not_needed" if receipt is None else "filed")

    async def _wait_for_turn(self, task_id: TaskId) -> Task:
        """Wait until this operator should send the conflict proof, and return the task's current state.

        Operators take turns sending. After `takeover_blocks` blocks, they also send out of turn, one after another.
        """
        clock, reader = self._ports.clock, self._ports.reader
        head = first = await clock.wait_for(0)
        task = await reader.fetch_task(task_id)
        rotation, deadline = await fetch_rotation(reader, task, self._ports.sender.operator_id), task.deadline
        takeover = rotation.plan_takeover(first, self._takeover_blocks, lambda block: block < deadline)
        while head < takeover and not rotation.is_our_turn(head):
            head = await clock.wait_for_next(after=head)
            task = await reader.fetch_task(task_id)
        return task

    async def _check_and_send_proof(self, task: Task, found: ConflictFound) -> Receipt | None:
        """Check a proof against our RPC node, then send it. Raises Invalid if the proof would not lead to a slash."""
        header = await self._ports.reader.fetch_seed_header(task.seed_block)
        task_seed = self._ports.deployment.derive_seed(task, header)
        if not is_punishable(found, input_hash(task.input_root, task_seed)):
            raise Invalid(Reason.WRONG_INPUT, "votes are not on the task's input")
        culprit = (await self._ports.reader.fetch_operator_set(task.set_version)).find(found.operator)
        if culprit is None:
            raise Invalid(Reason.UNKNOWN_OPERATOR, "operator is not in the task's set")
        return await self._ports.sender.prove_conflict(found, culprit.slot, header)

    def _report_outcome(self, found: ConflictFound, ending: str, *, error: str = "") -> None:
        self._proofs.labels(ending=ending).inc()
        log = self._log.warning if error else self._log.info
        evaluation = found.first.evaluation
        log(
            "Conflict handled",
            task_id=evaluation.task_id,
            attempt=evaluation.attempt,
            operator=found.operator,
            ending=ending,
            error=error,
        )
