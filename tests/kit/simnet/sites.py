"""Splits a simnet into sites, each with its own broker, aggregator and gateway. Only the first has an indexer."""

from contextlib import suppress
from typing import Any

from services.gateway.records.pages import TOPICS
from services.gateway.records.wiring import Ports
from tests.kit.record_exchange import Internet
from tests.kit.simnet.ailments import LateBroker
from tests.kit.simnet.connections import CrashableRpc, Lifetime, OperatorStore
from tests.kit.simnet.net import RunService, Simnet
from tests.kit.simnet.run import plan_simnet_topics
from tests.kit.simnet.services import build_aggregator
from tests.kit.simnet.stage import Operator
from tests.kit.simulated_time import now_ms
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Retry
from zarathustra.core.types import Cid
from zarathustra.store.memory import MemoryStore


class SiteStore(OperatorStore):
    """A store that finds the users' files like any other, but shares none that its site adds, such as reports."""

    def __init__(self, shared: MemoryStore) -> None:
        super().__init__(shared)
        self._own = MemoryStore(source=shared)

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        with suppress(Retry):
            return await self._own.fetch(cid, max_bytes=max_bytes)
        return await super().fetch(cid, max_bytes=max_bytes)

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        return await self._own.add(data, is_pinned=is_pinned)

    async def pin(self, cid: Cid | str, **limits: Any) -> None:
        await self._own.pin(cid, **limits)


def get_url(number: int) -> str:
    return f"https://site-{number}.test"


def split_into_sites(net: Simnet) -> Internet:
    """Give every operator its own site, before any service starts. Return the links between the gateways."""
    internet = Internet(net.domain)
    for operator in net.operators:
        number = operator.number
        if operator is not net.operators[0]:
            net.own_brokers[number] = LateBroker(now_ms=now_ms)
            net.own_brokers[number].create_topics(plan_simnet_topics(net))
        net.stores[number] = SiteStore(net.artefacts)
        internet.published.urls[operator.operator_id] = get_url(number)
        net.add(f"aggregator-{number}", build_aggregator(operator))
        net.add(f"gateway-{number}", _build_gateway(operator, internet))
    return internet


def _build_gateway(operator: Operator, internet: Internet) -> RunService:
    async def run(net: Simnet, lifetime: Lifetime) -> None:
        store = net.stores[operator.number]
        ports = Ports(lifetime.broker.consumer(group=None, topics=TOPICS.values()), lifetime.producer(), store, store)
        reader = ChainTaskReader(CrashableRpc(net.rpc, lifetime), net.deployment)
        own = frozenset({operator.operator_id})
        await internet.run_gateway(get_url(operator.number), own, reader, ports, lifetime.runtime)

    return run
