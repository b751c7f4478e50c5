"""Sites with an in-memory broker, a store and a gateway on a fake chain, and builders of their operators' records."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import cache
from random import Random

from services.gateway.records.pages import TOPICS
from services.gateway.records.wiring import Ports
from tests.kit.aggregation.votes import build_proposal
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import FakeChain
from tests.kit.chain.tasks import build_task
from tests.kit.derived import derive_bytes
from tests.kit.metrics import count
from tests.kit.record_exchange import Internet
from tests.kit.signing.operators import make_keys
from tests.kit.simulated_time import now_ms
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.records import Record
from zarathustra.core.digests import input_hash, report_hash
from zarathustra.core.messages import AttestationSigned, EvaluationProposed
from zarathustra.core.task import Operator, OperatorSet, Task
from zarathustra.core.types import Attempt, BlsPublicKey, BlsSignature, Seed, SetVersion, Slot, Topic, Wei
from zarathustra.formats.report import conclude, unavailable_result
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.records import build_record
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid


@cache
def get_signer(number: int) -> EcdsaSigner:
    return EcdsaSigner(make_keys(number).ecdsa, DOMAIN)


def build_members(size: int) -> OperatorSet:
    """Build a set of the operators 0 to `size` − 1 with equal stakes."""
    key = BlsPublicKey(bytes(48))
    members = (Operator(Slot(number), get_signer(number).operator_id, Wei(10), key) for number in range(size))
    return OperatorSet(SetVersion(1), tuple(members))


def build_vote(number: int, task: Task, *, attempt: int = 0, variant: int = 0) -> Record:
    """Build the record of an operator's vote. Gateways do not check its BLS signature."""
    signer, signature = get_signer(number), BlsSignature(derive_bytes(96, "vote", number))
    choice, proof = derive_bytes(32, "evaluation", variant), derive_bytes(32, "proof", number)
    message = AttestationSigned(task.task_id, Attempt(attempt), choice, True, signer.operator_id, signature, "", proof)
    return build_record(Topic.ATTESTATIONS, message, signer=signer, time_ms=0)


def build_report(task: Task) -> bytes:
    hashed = input_hash(task.input_root, Seed(bytes(32)))
    return conclude(unavailable_result(), task_id=task.task_id, input_hash=hashed).report


def build_proposal_record(number: int, task: Task, report: bytes) -> Record:
    """Build the record of an operator's proposal, which names `report`."""
    signer, cid = get_signer(number), compute_cid(report)
    evaluation = replace(build_proposal(task).evaluation, performer=signer.operator_id, report_hash=report_hash(cid))
    message = EvaluationProposed(evaluation, cid, signer.sign_evaluation(evaluation))
    return build_record(Topic.EVALUATIONS, message, signer=signer, time_ms=0)


def open_broker() -> MemoryBroker:
    broker = MemoryBroker(now_ms=now_ms)
    for topic in {*TOPICS.values()}:
        broker.create_topic(topic)
    return broker


@dataclass
class RecordSite:
    """One operator's broker, store, view of the chain, and gateway."""

    number: int
    internet: Internet
    chain: FakeChain
    broker: MemoryBroker = field(default_factory=open_broker)
    store: MemoryStore = field(default_factory=MemoryStore)
    running: asyncio.Task[None] | None = None

    @property
    def url(self) -> str:
        return f"https://site-{self.number}.test"

    def start(self) -> None:
        self.runtime = Runtime("gateway", now_ms=now_ms, random=Random(self.number))
        consumer = self.broker.consumer(group=None, topics=TOPICS.values())
        ports = Ports(consumer, self.broker.producer(), self.store, self.store)
        own = frozenset({get_signer(self.number).operator_id})
        self.running = asyncio.create_task(self.internet.run_gateway(self.url, own, self.chain, ports, self.runtime))

    async def stop(self) -> None:
        """Stop the gateway, and raise its error if it has failed."""
        if self.running is not None:
            self.runtime.stop.set()
            await self.running
            self.running = None

    def list_values(self, topic: Topic = Topic.ATTESTATIONS) -> list[bytes]:
        """Return the values on the broker, sorted."""
        return sort_values(delivery.record for delivery in self.broker.get_deliveries(topic))

    def count(self, metric: str, **labels: str) -> float:
        return count(self.runtime.metrics, metric, **labels)


def sort_values(records: Iterable[Record]) -> list[bytes]:
    return sorted(record.value for record in records)


@asynccontextmanager
async def open_sites(size: int = 3, *, members: int | None = None) -> AsyncIterator[tuple[list[RecordSite], Task]]:
    """Yield `size` sites, not yet started, and an open task. Further `members` publish a URL where nothing runs."""
    internet, operators = Internet(DOMAIN), build_members(members or size)
    chain = FakeChain(operators)
    for one in operators.operators:
        internet.published.urls[one.operator_id] = f"https://site-{one.slot}.test"
    sites = [RecordSite(number, internet, chain) for number in range(size)]
    try:
        yield sites, chain.put_task(build_task())
    finally:
        for site in sites:
            await site.stop()
