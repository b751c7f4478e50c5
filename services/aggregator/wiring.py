"""Builds and starts the aggregator service: the Faust stream processor and the certificate poster."""

import asyncio
from contextlib import AsyncExitStack, suppress
from typing import NamedTuple

from services.aggregator.changelog import SERVICE, changelog_catalogue, changelog_topic
from services.aggregator.conflicts import ConflictFiler, FilerPorts
from services.aggregator.early_records import EarlyRecordPolicy
from services.aggregator.fold_loop import FoldPorts
from services.aggregator.handlers import EffectPorts, Interpreter
from services.aggregator.intake import Intake, Tasks
from services.aggregator.poster import Poster, PosterPorts
from services.aggregator.settings import Settings
from services.aggregator.stream import SOURCES, FaustFold, StreamSettings
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import check_topics, create_topics, fetch_layout, fetch_missing_topics
from zarathustra.bus.topics import Profile, group_name, group_topics
from zarathustra.core.errors import Retry
from zarathustra.core.gas_costs import CERTIFICATE
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, OperatorId, Topic
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.chain_state.task_updates import ChainUpdatesReader, TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.operator.key_publisher import KEEPER_SECONDS, build_key_jobs
from zarathustra.operator.status.gas import watch_gas
from zarathustra.operator.status.membership import log_membership
from zarathustra.operator.wiring import OperatorChain, build_task_sender, follow_chain, load_operator_key, open_chain
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.routes import Route, Routes, no_lane
from zarathustra.runtime.consumer_loop.service import Bus, build_consumer_loop, open_kafka
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.probes import probe_bus, run_probe_loop
from zarathustra.runtime.stopping import finishes_before, pause, watch
from zarathustra.runtime.web.node_api import serve_node_api
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.bls import BlsBackend
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.signer import EcdsaSigner

POSTER = "poster"  # a separate consumer group, because the poster waits for blocks and aggregation must not
READINESS_POLL_S = 0.5
PROGRESS_POLL_S = 5.0
CHANGELOG_POLL_S = 15.0
# A short drain is enough: the next start finds a pending transaction on chain.
DRAIN_SECONDS = 3.0


class TaskCache(NamedTuple):
    """The chain reads that the vote count and the poster share."""

    tasks: Tasks
    seeds: SeedDeriver
    updates: ChainUpdatesReader


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the aggregator until it is stopped."""
    async with AsyncExitStack() as stack:
        chain = await stack.enter_async_context(open_chain(settings, runtime))
        key = load_operator_key(settings)
        signer = EcdsaSigner(key, chain.domain)
        await log_membership(chain.reader, signer.operator_id, runtime.log)
        partitions = await prepare_topics(settings.bus_access, signer.operator_id)
        bus = await stack.enter_async_context(
            open_kafka(settings, runtime, group=group_name(POSTER, signer.operator_id), topics=(Topic.CERTIFICATES,))
        )
        backend = load_backend(FAST)
        cache = build_task_cache(chain)
        fold = FaustFold(
            StreamSettings(
                settings.bus_access,
                signer.operator_id,
                settings.data_dir,
                partitions,
                instance_id=settings.kafka_instance_id,
            ),
            build_fold_ports(chain, cache, bus, signer, backend, runtime),
            settings.rules,
            runtime.metrics,
        )
        await stack.enter_async_context(serve_node_api(runtime, settings.node_api_listen))
        await serve(
            runtime,
            settings.http_listen,
            {
                "clock": lambda: follow_chain(chain, runtime),
                "fold": lambda: fold.run(chain.clock, runtime.stop),
                **build_sending_jobs(settings, runtime, chain, cache, bus, key),
                "gas": lambda: watch_gas(
                    chain, runtime, "signing", Address(signer.operator_id), CERTIFICATE, max_fee=settings.max_fee
                ),
                "readiness": lambda: watch_recovery(fold, runtime),
                "liveness": lambda: watch_progress(fold, runtime),
                "changelog": lambda: watch_changelog(settings.bus_access, signer.operator_id, runtime.stop),
                "probes": lambda: run_probe_loop({"bus": probe_bus(bus.consumer, settings.bus_access)}, runtime),
            },
        )


async def prepare_topics(access: BusAccess, operator: OperatorId) -> int:
    """Create the changelog topic if it is missing, and return the partition count that it shares with its sources.

    Raises Invalid(BAD_SETTING) if a source or dead-letter topic is missing or compressed. Faust does not check topics:
    it would read nothing and look healthy.
    """
    await check_topics(access, [*SOURCES, group_topics(group_name(SERVICE, operator)).dead_letters])
    layout = await fetch_layout(access, Topic.ATTESTATIONS)
    await create_topics(access, profile=Profile.PRODUCTION, catalogue=changelog_catalogue(operator, layout))
    return layout.partitions


def build_task_cache(chain: OperatorChain) -> TaskCache:
    seeds = SeedDeriver(reader=chain.reader, clock=chain.clock, deployment=chain.deployment, confirmations=1)
    updates = ChainUpdatesReader(chain.rpc, chain.deployment)
    view = ChainView(chain.reader, chain.clock, seeds, TaskUpdates(updates, chain.clock))
    return TaskCache(Tasks(view, chain.clock), seeds, updates)


def build_fold_ports(
    chain: OperatorChain, cache: TaskCache, bus: Bus, signer: EcdsaSigner, backend: BlsBackend, runtime: Runtime
) -> FoldPorts:
    """Build the dependencies of the aggregator's main loop, which collects votes into certificates."""
    patience = EarlyRecordPolicy(cache.tasks.view, chain.clock, runtime.now_ms)
    intake = Intake(cache.tasks, cache.seeds, chain.domain, patience)
    interpreter = Interpreter(EffectPorts(backend, signer, chain.domain, runtime.now_ms), runtime.metrics)
    return FoldPorts(
        intake=intake.read,
        read_task=cache.tasks.read,
        perform=interpreter.perform,
        send=bus.producer.send,
        dead_letters=group_topics(group_name(SERVICE, signer.operator_id)).dead_letters,
        get_time_ms=runtime.now_ms,
    )


def build_sending_jobs(
    settings: Settings, runtime: Runtime, chain: OperatorChain, cache: TaskCache, bus: Bus, key: EcdsaSecretKey
) -> dict[str, Job]:
    """Build the jobs that post the operators' aggregated votes (certificates), and publish our key for sealed models.

    Only the elected leader among the replicas sends, because they all have the same account.
    """
    sender = build_task_sender(
        chain, key, bus.candidate.lease, runtime, poll_seconds=settings.poll_seconds, max_fee=settings.max_fee
    )
    filer = ConflictFiler(
        FilerPorts(chain.reader, sender, chain.clock, chain.deployment),
        runtime.metrics,
        takeover_blocks=settings.takeover_blocks,
    )
    poster = Poster(
        PosterPorts(
            reader=chain.reader,
            sender=sender,
            clock=chain.clock,
            signer=EcdsaSigner(key, chain.domain),
            domain=chain.domain,
            get_time_ms=runtime.now_ms,
            read_task=cache.tasks.read,
            get_poster=cache.updates.posters.get,
        ),
        runtime.metrics,
        takeover_blocks=settings.takeover_blocks,
        file_conflict=filer.file,
    )
    handlers: Routes = {Topic.CERTIFICATES: Route(poster.on_certificate, no_lane, has_foreign_writers=True)}
    loop_settings = ConsumerLoopSettings(
        bus.group,
        first_delay_ms=settings.retry_delay_ms,
        drain_grace_s=DRAIN_SECONDS,
        revoke_grace_s=DRAIN_SECONDS,
    )
    run_loop = build_consumer_loop(bus, handlers, runtime, loop_settings)
    jobs = build_key_jobs(chain, runtime, key, sender, wait_s=KEEPER_SECONDS)
    jobs["poster"] = lambda: bus.candidate.run(POSTER, lambda _term, over: run_loop(over))
    return jobs


async def watch_recovery(fold: FaustFold, runtime: Runtime) -> None:
    """Update readiness until stopped: the service is not ready while the table is being recovered."""
    while not runtime.stop.is_set():
        if fold.is_recovered:
            runtime.health.fulfil("fold")
        else:
            runtime.health.wait_for("fold", "recovering")
        await pause(runtime.stop, READINESS_POLL_S)


async def watch_progress(fold: FaustFold, runtime: Runtime) -> None:
    """Update the lag metric until stopped. The liveness check fails if aggregation makes no progress for minutes."""

    async def keep_checking() -> None:
        runtime.note_turn("fold")
        while True:
            await asyncio.sleep(PROGRESS_POLL_S)
            if await fold.check_progress():
                runtime.note_turn("fold")

    async with watch(runtime.stop) as stopping:
        await finishes_before(stopping, keep_checking())


async def watch_changelog(access: BusAccess, operator: OperatorId, stop: asyncio.Event) -> None:
    """Fail the service if Kafka has the source topics but no changelog, as after a broker has lost its data.

    Only `prepare_topics` creates the changelog. Faust ignores that it is missing, and can then store no votes.
    """
    changelog = changelog_topic(operator)

    async def is_lost() -> bool:
        with suppress(Exception):  # a failed request, whatever its error, says nothing about the topic
            return await fetch_missing_topics(access, [*SOURCES, changelog]) == [changelog]
        return False

    async def wait_until_lost() -> None:
        misses = 0
        while misses < 2:  # a single response may come from a broker with stale metadata
            await asyncio.sleep(CHANGELOG_POLL_S)
            misses = misses + 1 if await is_lost() else 0

    async with watch(stop) as stopping:
        if await finishes_before(stopping, wait_until_lost()):
            raise Retry(Reason.BUS_UNREACHABLE, "Kafka lost the changelog topic; a restart creates it", topic=changelog)
