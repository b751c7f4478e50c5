"""Builds the indexer from its settings: RPC client, Kafka lease and chain follower."""

from services.indexer.handlers import BusSink
from services.indexer.settings import Settings
from services.indexer.standby import Replica
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.lease import Lease, OpenFenced
from zarathustra.bus.port import Consumer
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.events.follow import BlockSource, ChainFollower
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Topic
from zarathustra.runtime.lifecycle import Job, Runtime, serve
from zarathustra.runtime.rpc_nodes import open_nodes


async def start(settings: Settings, runtime: Runtime) -> None:
    """Connect to the chain and to Kafka, and run the indexer until it is stopped."""
    record = load_record(settings.deployment_file)
    group = group_of(record.deployment)
    consumer = KafkaConsumer(
        settings.bus_access,
        group=group,
        topics=[Topic.INDEXER_CHECKPOINT],
        instance_id=settings.kafka_instance_id,
    )
    async with (
        open_nodes(
            settings.eth_rpc_urls,
            record,
            runtime.metrics,
            timeout_s=settings.rpc_timeout_ms / 1_000,
        ) as rpc,
        consumer,
        build_lease(
            record.deployment,
            consumer,
            lambda: KafkaProducer(settings.bus_access, client_id=group, fence=group),
        ) as lease,
    ):
        jobs = build_jobs(settings, runtime, ChainScanner(rpc, record.deployment), lease)
        await serve(runtime, settings.http_listen, jobs)


def build_lease(deployment: Deployment, consumer: Consumer, open_fenced: OpenFenced) -> Lease:
    """Build the leader election (lease) that picks the active indexer, on the checkpoint topic.

    `open_fenced` opens a transactional Kafka producer, which fences off earlier leaders.
    """
    return Lease(group_of(deployment), Topic.INDEXER_CHECKPOINT, consumer, open_fenced)


def group_of(deployment: Deployment) -> str:
    """Return the consumer group that all replicas of one chain's indexer share."""
    return f"indexer.{deployment.chain_id}"


def build_jobs(settings: Settings, runtime: Runtime, source: BlockSource, lease: Lease) -> dict[str, Job]:
    """Build the indexer's background job, which publishes contract events while this replica is the leader.

    `source` reads the blocks, and `lease` is the leader election. Tests can pass fakes for both.
    """
    sink = BusSink(lease.send, runtime.metrics, chain_id=source.deployment.chain_id)
    replica = Replica(lease, sink, ChainFollower(source, sink, confirmations=settings.confirmations))
    poll_s = settings.poll_interval_ms / 1_000
    return {"follow": lambda: replica.run(runtime, poll_s=poll_s)}
