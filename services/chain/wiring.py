"""Starts the private chain: recovers its blocks, and only then serves requests and produces new ones."""

from services.chain.handlers import MAX_BODY_BYTES, RpcHandler
from services.chain.producer import Producer, open_producer
from services.chain.settings import Settings
from zarathustra.runtime.lifecycle import Runtime, serve
from zarathustra.runtime.stopping import pause


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the chain until it is stopped. If geth or the disk fails, it exits, and recovers at its next start."""
    async with open_producer(settings) as producer:
        # Clients take the latest block's time for the present, and would miss a deadline that passed during an outage.
        await producer.produce(runtime.now_ms() // 1_000)
        await serve(
            runtime,
            settings.http_listen,
            {"blocks": lambda: produce_blocks(producer, settings.block_seconds, runtime)},
            RpcHandler(producer.rpc, settings).build_routes(),
            max_body_bytes=MAX_BODY_BYTES,
        )


async def produce_blocks(producer: Producer, block_seconds: int, runtime: Runtime) -> None:
    """Produce a block at each multiple of `block_seconds`, until the service stops."""
    while True:
        runtime.note_turn("blocks")
        await pause(runtime.stop, block_seconds - runtime.now_ms() / 1_000 % block_seconds)
        if runtime.stop.is_set():
            return
        await producer.produce(runtime.now_ms() // 1_000)
