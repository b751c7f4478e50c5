"""Starts the private chain: recovers its blocks, and only then serves requests and produces new ones."""

from services.chain.block_loop import BLOCKS, BlockLoop
from services.chain.handlers import MAX_BODY_BYTES, RpcHandler
from services.chain.outages import ClockGuard
from services.chain.producer import open_producer
from services.chain.settings import Settings
from zarathustra.runtime.lifecycle import Runtime, serve


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the chain until it is stopped. If geth or the disk fails, it exits, and recovers at its next start."""
    async with open_producer(settings) as producer:
        blocks = BlockLoop(producer, ClockGuard(settings.max_outage_days), settings, runtime)
        # Clients take the latest block's time for the present, and would miss a deadline that passed during an outage.
        await blocks.step()
        routes = RpcHandler(producer.rpc, settings, lambda: blocks.outage).build_routes()
        await serve(runtime, settings.http_listen, {BLOCKS: blocks.run}, routes, max_body_bytes=MAX_BODY_BYTES)
