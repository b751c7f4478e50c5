"""Injects each kind of simulator fault into a running simnet."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from tests.kit.chain.anvil import reorganise
from tests.kit.simnet.attacks import ATTACKS, Scene
from tests.kit.simnet.connections import Moment
from tests.kit.simnet.evaluator import ENGINE
from tests.kit.simnet.net import POLL_S, Simnet
from tests.kit.simnet.stage import Operator
from tests.kit.simulator.plan import Fault, Kind
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.core.digests import evaluation_hash, report_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.types import OperatorId, Topic
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.runtime.records import read_message

MOMENT_PATIENCE_S: Final = 4.0  # a service that reaches no crash point in this time is killed anyway
PROPOSAL_PATIENCE_S: Final = 20.0
LATE_S: Final = 3.0
# Only the indexer can write chain events, so an outsider cannot forge them.
FORGERIES: Final = [attack for attack in ATTACKS if "chain_event" not in attack.name]
OUTSIDER: Final = Operator(99, Path())  # an operator whose keys are not registered


class Causes:
    """Injects faults into one simnet, and removes them when their time is up."""

    def __init__(self, net: Simnet, liar: Operator | None) -> None:
        self._net = net
        self._hostile = liar or OUTSIDER
        self._proposals: dict[tuple[int, int], tuple[int, EvaluationProposed] | None] = {}  # by partition and offset
        self._stopped = defaultdict[str, asyncio.Lock](asyncio.Lock)  # never kill and freeze a service at once

    async def bring_about(self, fault: Fault) -> None:
        """Inject a fault and wait until it is over."""
        await CAUSES[fault.kind](self, fault)

    # ---- processes

    async def kill(self, fault: Fault, moment: Moment) -> None:
        service = self._net.services[fault.target]
        async with self._stopped[service.name]:
            with suppress(TimeoutError):
                async with asyncio.timeout(MOMENT_PATIENCE_S):
                    await self._net.crash_plan.wait_for_next(service.name, moment)
            await service.crash()
            await asyncio.sleep(fault.size)
            service.start()

    async def freeze(self, fault: Fault) -> None:
        service = self._net.services[fault.target]
        async with self._stopped[service.name]:
            lifetime = service.lifetime
            await lifetime.freeze()
            await asyncio.sleep(fault.size)
            await lifetime.thaw()

    async def move_clock(self, fault: Fault) -> None:
        self._net.services[fault.target].ailments.clock_offset_ms += 1_000 * fault.size

    # ---- nodes

    async def silence_node(self, fault: Fault) -> None:
        ailments = self._net.services[fault.target].ailments
        ailments.is_cut_off = True
        await asyncio.sleep(fault.size)
        ailments.is_cut_off = False

    async def stop_node(self, fault: Fault) -> None:
        ailments = self._net.services[fault.target].ailments
        ailments.last_block = self._net.head
        await asyncio.sleep(fault.size)
        ailments.last_block = None

    async def lose_answers(self, fault: Fault) -> None:
        self._net.services[fault.target].ailments.lost_answers += fault.size

    async def replace_blocks(self, fault: Fault) -> None:
        """Replace the newest blocks. As on a real chain, their transactions go back to the pool."""
        rpc = self._net.rpc
        async with self._net.changing_chain:
            head = await self._net.reader.fetch_block_number()
            # Reverting to the snapshot would not restore its own blocks, and anvil forgets the states before it.
            depth = min(fault.size, head - self._net.stage.snapshot_block)
            oldest_first = range(head - depth + 1, head + 1)
            blocks = [await rpc.call("eth_getBlockByNumber", hex(number), False) for number in oldest_first]
            names = [name for block in blocks for name in block["transactions"]]
            transactions = [await rpc.call("eth_getRawTransactionByHash", name) for name in names]
            await reorganise(rpc, depth)
        for transaction in transactions:
            with suppress(Retry, Invalid):  # the pool already has a newer transaction with this nonce
                await rpc.call("eth_sendRawTransaction", transaction)

    async def mine_at_once(self, fault: Fault) -> None:
        for _ in range(fault.size):
            await self._net.mine()

    # ---- bus and stores

    async def lose_acknowledgements(self, fault: Fault) -> None:
        # Set instead of add, or a service that rarely sends would lose acknowledgements long after the last fault.
        self._net.services[fault.target].ailments.lost_acknowledgements = fault.size

    async def send_late(self, fault: Fault) -> None:
        ailments = self._net.services[fault.target].ailments
        ailments.send_delay_s = fault.size / 2
        await asyncio.sleep(LATE_S)
        ailments.send_delay_s = 0.0

    async def deliver_late(self, fault: Fault) -> None:
        broker, partition = self._net.broker, Partition(fault.target, fault.size)
        broker.held.add(partition)
        await asyncio.sleep(LATE_S)
        broker.held.discard(partition)
        broker.announce()

    async def silence_bus(self, fault: Fault) -> None:
        broker = self._net.broker
        broker.is_reachable = False
        await asyncio.sleep(fault.size)
        broker.is_reachable = True
        broker.announce()

    async def silence_store(self, fault: Fault) -> None:
        store = self._net.stores[int(fault.target)]
        store.is_reachable = False
        await asyncio.sleep(fault.size)
        store.is_reachable = True

    # ---- outsiders and the dishonest operator

    async def repeat_record(self, fault: Fault) -> None:
        deliveries = self._net.read(fault.target)
        self._send(deliveries[fault.size % len(deliveries)].record)

    async def forge(self, fault: Fault) -> None:
        self._send(FORGERIES[fault.size % len(FORGERIES)].build(self._find_scene()))

    async def contradict(self, _: Fault) -> None:
        """Both approve and reject the next proposal. If the dishonest operator made it, also propose it twice."""
        before = len(self._list_proposals())
        with suppress(TimeoutError):
            async with asyncio.timeout(PROPOSAL_PATIENCE_S):
                while len(self._list_proposals()) == before:
                    await asyncio.sleep(POLL_S)
        scene = self._find_scene()
        if scene.proposal.evaluation.performer == self._hostile.operator_id:
            self._send(scene.seal(Topic.EVALUATIONS, await self._propose_again(scene), self._hostile.signing))
        for approved in (True, False):
            vote = scene.attest(self._hostile, evaluation_hash(scene.proposal.evaluation), approved=approved)
            self._send(scene.seal(Topic.ATTESTATIONS, vote, self._hostile.signing))

    async def _propose_again(self, scene: Scene) -> EvaluationProposed:
        """Return the proposal with a different but equally valid report, so that either version could be approved."""
        artefacts = self._net.artefacts
        report = await artefacts.fetch(scene.proposal.proof_of_task, max_bytes=MAX_REPORT_BYTES)
        cid = await artefacts.add(report.replace(ENGINE.encode(), b"another"))
        evaluation = replace(scene.proposal.evaluation, report_hash=report_hash(cid))
        return scene.sign(replace(scene.proposal, evaluation=evaluation, proof_of_task=cid), self._hostile.signing)

    def _send(self, record: Record) -> None:
        with suppress(Retry):  # a bus outage affects attackers too
            self._net.broker.append(record)

    def _find_scene(self) -> Scene:
        """Return a `Scene` for the newest proposal, in which the dishonest operator signs everything."""
        _, newest = max(self._list_proposals(), key=lambda found: found[0])
        return Scene(self._net, newest, performer=self._hostile, bystander=self._hostile)

    def _list_proposals(self) -> list[tuple[int, EvaluationProposed]]:
        """Return the well-formed proposals that were sent by their own performers, with their timestamps."""
        for delivery in self._net.read(Topic.EVALUATIONS):
            place = (delivery.partition, delivery.offset)
            if place not in self._proposals:
                self._proposals[place] = self._read_proposal(delivery)
        return [found for found in self._proposals.values() if found is not None]

    def _read_proposal(self, delivery: Delivery) -> tuple[int, EvaluationProposed] | None:
        with suppress(Invalid):
            sender, message = read_message(delivery, self._net.domain)
            if isinstance(message, EvaluationProposed) and _is_whole(message, sender):
                return delivery.timestamp_ms, message
        return None


def _is_whole(proposal: EvaluationProposed, sender: OperatorId) -> bool:
    evaluation = proposal.evaluation
    return sender == evaluation.performer and evaluation.report_hash == report_hash(proposal.proof_of_task)


CAUSES: Final[Mapping[Kind, Callable[[Causes, Fault], Awaitable[None]]]] = {
    Kind.KILLED_TAKEN: partial(Causes.kill, moment=Moment.TAKEN),
    Kind.KILLED_SENDING: partial(Causes.kill, moment=Moment.SENDING),
    Kind.KILLED_SENT: partial(Causes.kill, moment=Moment.SENT),
    Kind.KILLED_BROADCAST: partial(Causes.kill, moment=Moment.BROADCAST),
    Kind.FROZEN: Causes.freeze,
    Kind.CLOCK_JUMPED: Causes.move_clock,
    Kind.NODE_SILENT: Causes.silence_node,
    Kind.NODE_STOOD: Causes.stop_node,
    Kind.ANSWERS_LOST: Causes.lose_answers,
    Kind.ACKNOWLEDGEMENTS_LOST: Causes.lose_acknowledgements,
    Kind.SENT_LATE: Causes.send_late,
    Kind.PARTITION_LATE: Causes.deliver_late,
    Kind.RECORD_REPEATED: Causes.repeat_record,
    Kind.STORE_SILENT: Causes.silence_store,
    Kind.BUS_SILENT: Causes.silence_bus,
    Kind.REORGANISED: Causes.replace_blocks,
    Kind.BLOCKS_AT_ONCE: Causes.mine_at_once,
    Kind.FORGED: Causes.forge,
    Kind.CONTRADICTED: Causes.contradict,
}
