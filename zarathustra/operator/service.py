"""Startup code shared by the performer and validator services, which differ only in signer and handlers.

nodes ─▶ chain ─┐
own IPFS node ──┼─▶ Parts ─▶ role.build_jobs ─▶ serve until stopped
evaluator ──────┤              ▲
Kafka ──────────┘   signer ────┘
"""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, AsyncExitStack
from dataclasses import dataclass, field, replace
from typing import Protocol

from zarathustra.bus.topics import group_name
from zarathustra.core.digests import Domain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, Topic
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.operator.assessment import Assess, Assessor
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.operator.own_gateway import OwnGateway
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.operator.status.membership import log_membership
from zarathustra.operator.wiring import OperatorChain, OperatorSettings, follow_chain, open_chain
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.routes import Routes
from zarathustra.runtime.consumer_loop.service import Bus, RunLoop, build_consumer_loop, open_kafka
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import Probe, probe_bus, run_probe_loop
from zarathustra.runtime.settings import setting
from zarathustra.runtime.web.node_api import serve_node_api
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.signer import LocalSigner
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.node import Node
from zarathustra.store.port import ArtefactSource, ArtefactWriter
from zarathustra.store.writer import Writer


@dataclass(frozen=True, kw_only=True)
class TaskServiceSettings(OperatorSettings):
    """Settings shared by the performer and validator services."""

    confirmations: int = setting(
        "confirmations that a seed block needs before it is used, and a win before its key is published; at least 1",
        default=2,
    )
    ipfs_api_url: str = setting("the operator's own IPFS node or content store, `http://host:port`")
    ipfs_gateway_urls: tuple[str, ...] = setting("trustless IPFS gateways to use as fallbacks", default=())
    gateway_url: str | None = setting(
        "private port of the operator's own gateway, which fetches files from its peers, `http://host:port`",
        default=None,
    )
    evaluator_url: str = setting("evaluator service: `tcp:host:port` or `unix:/path`", default="tcp:127.0.0.1:9500")
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`")
    node_api_listen: str = setting("address of EigenLayer's AVS Node API")
    web_api_listen: str | None = setting("address of the AVS WebAPI, whose requests run evaluations", default=None)


class HasSigningKey(Protocol):
    @property
    def operator_id(self) -> OperatorId: ...

    @property
    def signing_key(self) -> EcdsaSecretKey: ...


@dataclass(frozen=True)
class Parts:
    """The open clients that a performer or validator uses: chain, Kafka, evaluator and IPFS."""

    chain: OperatorChain
    seeds: SeedDeriver
    bus: Bus
    assess: Assess
    artefacts: ArtefactSource
    writer: ArtefactWriter
    probes: Mapping[str, Probe] = field(default_factory=dict)  # health checks of dependencies other than the chain


@dataclass(frozen=True)
class Role[S: TaskServiceSettings, K: HasSigningKey]:
    """The service-specific part of a performer or validator: its name, topics, signer and jobs."""

    name: str
    topics: tuple[Topic, ...]
    open_signer: Callable[[S, Domain], AbstractContextManager[K]]
    build_jobs: Callable[[S, Runtime, Parts, K], dict[str, Job]]


def be_honest(assess: Assess) -> Assess:
    """Return the evaluation function unchanged. The devnet replaces this default to simulate a lying operator."""
    return assess


async def run_role[S: TaskServiceSettings, K: HasSigningKey](
    role: Role[S, K], settings: S, runtime: Runtime, *, distort: Callable[[Assess], Assess] = be_honest
) -> None:
    """Run a performer or validator until it is stopped. The devnet passes `distort` to simulate a lying operator."""
    async with AsyncExitStack() as stack:
        endpoints = list_endpoints(settings.ipfs_api_url, settings.ipfs_gateway_urls)
        fetcher = await stack.enter_async_context(Fetcher(endpoints))
        artefacts, probes = await _open_artefacts(settings, fetcher, stack)
        evaluator = await stack.enter_async_context(EvaluatorClient(settings.evaluator_url))
        chain = await stack.enter_async_context(open_chain(settings, runtime))
        signer = stack.enter_context(role.open_signer(settings, chain.domain))
        voting_key = signer.public_key if isinstance(signer, LocalSigner) else None
        await log_membership(chain.reader, signer.operator_id, runtime.log, voting_key=voting_key)
        group = group_name(role.name, signer.operator_id)
        bus = await stack.enter_async_context(open_kafka(settings, runtime, group=group, topics=role.topics))
        assessor = Assessor(
            artefacts,
            evaluator.evaluate,
            cache=evaluator,
            sealed=SealedModels(artefacts, chain.reader, derive_operator_key(signer.signing_key.reveal())),
            count_workers=lambda: evaluator.workers,
            draw=runtime.random.random,
        )
        assess = distort(assessor.assess)
        parts = replace(
            assemble(settings, chain, bus, assess=assess, artefacts=artefacts),
            probes={
                "bus": probe_bus(bus.consumer, settings.bus_access),
                **probes,
                "evaluator": Probe(evaluator.probe, Reason.EVALUATOR_UNREACHABLE),
            },
        )
        await stack.enter_async_context(serve_node_api(runtime, settings.node_api_listen))
        await serve(runtime, settings.http_listen, role.build_jobs(settings, runtime, parts, signer))


async def _open_artefacts(
    settings: TaskServiceSettings, fetcher: Fetcher, stack: AsyncExitStack
) -> tuple[ArtefactSource, Mapping[str, Probe]]:
    """Return the source of files, which is the operator's gateway if it has one, and the source's health checks."""
    probes = {"store": Probe(fetcher.probe, Reason.UNAVAILABLE)}
    if settings.gateway_url is None:
        return fetcher, probes
    store = await stack.enter_async_context(Node(settings.ipfs_api_url))
    fallback = fetcher if settings.ipfs_gateway_urls else None
    gateway = await stack.enter_async_context(OwnGateway(settings.gateway_url, store, fallback=fallback))
    return gateway, probes | {"gateway": Probe(gateway.probe, Reason.GATEWAY_FAILED)}


def assemble(
    settings: TaskServiceSettings,
    chain: OperatorChain,
    bus: Bus,
    *,
    assess: Assess,
    artefacts: ArtefactSource,
    writer: ArtefactWriter | None = None,
) -> Parts:
    """Bundle the open clients of a performer or validator, whether real or simulated, into `Parts`."""
    seeds = SeedDeriver(
        reader=chain.reader, clock=chain.clock, deployment=chain.deployment, confirmations=settings.confirmations
    )
    writer = Writer(settings.ipfs_api_url, source=artefacts) if writer is None else writer
    return Parts(chain=chain, seeds=seeds, bus=bus, assess=assess, artefacts=artefacts, writer=writer)


def build_task_loop(
    settings: TaskServiceSettings, runtime: Runtime, parts: Parts, routes: Routes, *, drain_seconds: float
) -> RunLoop:
    """Build the Kafka consumer loop of a performer or validator."""
    bounds = ConsumerLoopSettings(
        parts.bus.group,
        first_delay_ms=settings.retry_delay_ms,
        drain_grace_s=drain_seconds,
        revoke_grace_s=drain_seconds,
    )
    return build_consumer_loop(parts.bus, routes, runtime, bounds)


def build_task_jobs(runtime: Runtime, parts: Parts) -> dict[str, Job]:
    """Build the background jobs of a performer or validator: following the chain head and probing dependencies."""
    return {
        "clock": lambda: follow_chain(parts.chain, runtime),
        "probes": lambda: run_probe_loop(parts.probes, runtime),
    }
