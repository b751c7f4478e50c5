"""Builds each service for the simnet with its production wiring, on the simnet's bus, RPC node and store.

Other tiers test what is left out here: Kafka, Faust (the reducer uses a dict), HTTP, torch, the sandbox and IPFS.
"""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from services.aggregator.fold_loop import FoldLoop
from services.aggregator.settings import Settings as AggregatorSettings
from services.aggregator.stream import SOURCES
from services.aggregator.wiring import POSTER, build_fold_ports, build_sending_jobs, build_task_cache
from services.indexer import wiring as indexer
from services.indexer.settings import Settings as IndexerSettings
from services.notifier import wiring as notifier
from services.notifier.settings import Settings as NotifierSettings
from services.performer import wiring as performer
from services.performer.settings import Settings as PerformerSettings
from services.validator import wiring as validator
from services.validator.settings import Settings as ValidatorSettings
from tests.kit.aggregation.dict_fold import DictTable, run_over_dict
from tests.kit.simnet import evaluator
from tests.kit.simnet.connections import CrashableRpc, Lifetime
from tests.kit.simnet.net import BLOCK_S, POLL_S, RunService, Simnet
from tests.kit.simnet.stage import PASSWORD, Operator
from zarathustra.bus.topics import group_name
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.competition import TaskKind
from zarathustra.core.task import Task
from zarathustra.core.types import TaskId, Topic
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.operator.assessment import Assess, Assessor
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.operator.service import assemble
from zarathustra.operator.wiring import OperatorChain, OperatorSettings, build_chain, follow_chain, load_operator_key
from zarathustra.runtime.lifecycle import Job
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.signer import EcdsaSigner, Signer

# Settings that only the real adapters read.
NOWHERE: Final[Mapping[str, Any]] = {
    "kafka_bootstrap_servers": "",
    "eth_rpc_urls": Secret(""),
    "deployment_file": Path(),
}
DUTY: Final[Mapping[str, Any]] = {"ipfs_api_url": "", "confirmations": 0}


def add_services(net: Simnet) -> None:
    """Add every service of the network; none is started."""
    net.add("indexer", run_indexer)
    net.add("notifier", run_notifier)
    net.add("aggregator-1", build_aggregator(net.operators[0]))
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator))
        net.add(f"validator-{operator.number}", build_validator(operator))


async def run_indexer(net: Simnet, lifetime: Lifetime) -> None:
    settings = IndexerSettings(**NOWHERE, confirmations=0, poll_interval_ms=int(POLL_S * 1_000))
    scanner = ChainScanner(_open_rpc(net, lifetime), net.deployment)
    group = indexer.group_of(net.deployment)
    async with (
        lifetime.consumer(group, [Topic.INDEXER_CHECKPOINT]) as consumer,
        indexer.build_lease(net.deployment, consumer, lambda: lifetime.producer(fence=group)) as lease,
    ):
        await lifetime.runtime.run_jobs(indexer.build_jobs(settings, lifetime.runtime, scanner, lease))


async def run_notifier(net: Simnet, lifetime: Lifetime) -> None:
    settings = NotifierSettings(kafka_bootstrap_servers="", deployment_file=Path())

    async def deliver(notification: Notification) -> None:
        net.notifications.append(notification)

    bus = lifetime.build_bus(settings.group, notifier.TOPICS)
    await lifetime.runtime.run_jobs(notifier.build_jobs(settings, lifetime.runtime, bus, deliver, net.domain))


def build_performer(
    operator: Operator,
    assess: Assess | None = None,
    *,
    formats: tuple[str, ...] = OPT_IN_FORMATS,
    has_keeper: bool = True,
) -> RunService:
    """Build a performer; `assess` replaces the honest assessment."""

    async def run(net: Simnet, lifetime: Lifetime) -> None:
        settings = PerformerSettings(
            **_operator_settings(net, operator),
            **DUTY,
            keeper_key_file=operator.directory / "keeper.json" if has_keeper else None,
            keeper_key_password=Secret(PASSWORD),
            formats=formats,
            sweep_seconds=5 * BLOCK_S,
            keeper_sweep_blocks=5,
        )
        chain = _open_chain(net, operator, settings, lifetime)
        bus = lifetime.build_bus(group_name("performer", operator.operator_id), performer.ROLE.topics)
        store = net.stores[operator.number]
        parts = assemble(
            settings, chain, bus, assess=assess or build_assess(net, operator), artefacts=store, writer=store
        )
        with performer.open_signer(settings, chain.domain) as signer:
            jobs = performer.build_jobs(settings, lifetime.runtime, parts, signer)
            await lifetime.runtime.run_jobs(jobs)

    return run


def build_validator(operator: Operator, assess: Assess | None = None, *, signer: Signer | None = None) -> RunService:
    """Build a validator. `assess` replaces the honest assessment, and `signer` replaces the local signer."""

    async def run(net: Simnet, lifetime: Lifetime) -> None:
        own_key: Mapping[str, Any] = {
            "bls_key_file": operator.directory / "voting.json",
            "bls_key_password": Secret(PASSWORD),
            "vote_log_file": net.directory / f"votes-{lifetime.name}.sqlite",
        }
        voting = own_key if signer is None else {"signer_urls": ("unix:/nowhere",)}
        settings = ValidatorSettings(**_operator_settings(net, operator), **voting, **DUTY)
        chain = _open_chain(net, operator, settings, lifetime)
        bus = lifetime.build_bus(group_name("validator", operator.operator_id), validator.ROLE.topics)
        store = net.stores[operator.number]
        parts = assemble(
            settings, chain, bus, assess=assess or build_assess(net, operator), artefacts=store, writer=store
        )
        with validator.open_signer(settings, chain.domain) as own:
            if signer is None:
                jobs = validator.build_jobs(settings, lifetime.runtime, parts, own)
            else:
                jobs = validator.build_jobs_with(settings, lifetime.runtime, parts, signer)
            await lifetime.runtime.run_jobs(jobs)

    return run


def build_aggregator(operator: Operator) -> RunService:
    """Build an aggregator: the reducer, with its state in a dict, and the certificate poster."""

    async def run(net: Simnet, lifetime: Lifetime) -> None:
        runtime = lifetime.runtime
        settings = AggregatorSettings(**_operator_settings(net, operator), data_dir=net.directory, takeover_blocks=0)
        chain = _open_chain(net, operator, settings, lifetime)
        key = load_operator_key(settings)
        bus = lifetime.build_bus(group_name(POSTER, operator.operator_id), [Topic.CERTIFICATES])
        async with lifetime.consumer(group_name("aggregator", operator.operator_id), SOURCES) as consumer:
            signer, cache = EcdsaSigner(key, chain.domain), build_task_cache(chain)
            ports = build_fold_ports(chain, cache, bus, signer, load_backend(FAST), runtime)
            fold = FoldLoop(ports, DictTable(), settings.rules, runtime.metrics)
            jobs: Mapping[str, Job] = {
                "clock": lambda: follow_chain(chain, runtime),
                "fold": lambda: run_over_dict(fold, consumer, runtime.stop),
                "timer": lambda: fold.run_timer(chain.clock, runtime.stop),
                **build_sending_jobs(settings, runtime, chain, cache, bus, key),
            }
            await runtime.run_jobs(jobs)

    return run


def build_assess(net: Simnet, operator: Operator) -> Assess:
    """Build the honest assessment, on the operator's own store."""
    store, own = net.stores[operator.number], derive_operator_key(operator.signing.reveal())
    return Assessor(store, evaluator.evaluate, sealed=SealedModels(store, net.reader, own)).assess


def _operator_settings(net: Simnet, operator: Operator) -> dict[str, Any]:
    return {
        **NOWHERE,
        "operator_key_file": operator.directory / "signing.json",
        "operator_key_password": Secret(PASSWORD),
        "poll_seconds": POLL_S,
        "retry_delay_ms": net.retry_delay_ms,
    }


def _open_rpc(net: Simnet, lifetime: Lifetime) -> Rpc:
    return CrashableRpc(net.rpc, lifetime)


def _open_chain(net: Simnet, operator: Operator, settings: OperatorSettings, lifetime: Lifetime) -> OperatorChain:
    chain = build_chain(settings, lifetime.runtime, _open_rpc(net, lifetime), net.deployment)
    if operator.number in net.impatient:
        return replace(chain, reader=_ImpatientReader(chain.rpc, net.deployment))
    return chain


class _ImpatientReader(ChainTaskReader):
    """Reads every task as an ordinary one, so that an operator gives up on a missing model too early."""

    async def fetch_task(self, task_id: TaskId) -> Task:
        return replace(await super().fetch_task(task_id), is_in_competition=False, kind=TaskKind.OTHER)
