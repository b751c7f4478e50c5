"""Builds and starts the store service: its block directory, API, disk space monitor and garbage collector."""

import asyncio
import time

from services.store.handlers import MIDDLEWARES, build_routes
from services.store.settings import Settings
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import parse_listen
from zarathustra.runtime.lifecycle import Runtime, serve
from zarathustra.runtime.stopping import pause
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.endpoints import is_loopback
from zarathustra.store.garbage import collect_garbage
from zarathustra.store.space import Space, SpaceLimits
from zarathustra.store.unixfs import MAX_BLOCK_BYTES

SPACE_POLL_SECONDS = 5.0
GARBAGE_SECONDS = 60.0
SHORT_KEEP_SECONDS = 60.0  # when space is short; a client still has time to pin what it just stored
# With less free quota than this, or than a tenth of a small quota, unpinned blocks are kept only for
# SHORT_KEEP_SECONDS. Pins always leave more free, or an attacker's models could shorten the retention of all other
# files for years.
SHORT_BYTES = 1 << 30
SPACE = "space"


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the store until it is stopped. Raises Invalid(BAD_SETTING) if another process uses the directory."""
    host, _port = parse_listen(settings.http_listen)
    if not is_loopback(host):
        runtime.log.warning("Store listens beyond loopback: anyone who reaches it can write", host=host)
    runtime.health.wait_for(SPACE, "starting")
    limits = SpaceLimits(settings.quota_bytes, settings.min_free_bytes)
    with DirectoryBlocks(settings.data_dir, limits) as blocks:
        await serve(
            runtime,
            settings.http_listen,
            {
                "space": lambda: watch_space(blocks.space, runtime),
                "garbage": lambda: remove_garbage(blocks, settings.keep_seconds, runtime),
            },
            build_routes(blocks, keep_seconds=settings.keep_seconds),
            middlewares=MIDDLEWARES,
            max_body_bytes=MAX_BLOCK_BYTES,
        )


async def watch_space(space: Space, runtime: Runtime) -> None:
    """Update the disk space metrics until the service stops. The service is not ready while the store is full."""
    free = runtime.metrics.gauge("free_bytes", "Free space on the disk.")
    used = runtime.metrics.gauge("used_bytes", "Bytes of blocks in the store.")
    used.set_function(lambda: space.used_bytes)
    runtime.metrics.gauge("quota_bytes", "Maximum total size of the stored blocks.").set(space.quota_bytes)
    while not runtime.stop.is_set():
        free.set(await asyncio.to_thread(space.free_bytes))
        if await asyncio.to_thread(lambda: space.is_full):
            runtime.health.wait_for(SPACE, Reason.STORE_FULL.code)
        else:
            runtime.health.fulfil(SPACE)
        await pause(runtime.stop, SPACE_POLL_SECONDS)


async def remove_garbage(blocks: DirectoryBlocks, keep_seconds: float, runtime: Runtime) -> None:
    """Periodically delete blocks that are neither pinned nor recent, until the service stops."""
    removed = runtime.metrics.counter("garbage_blocks", "Blocks removed that were neither pinned nor recent.")
    while not runtime.stop.is_set():
        before = time.time() - choose_keep_seconds(blocks.space, keep_seconds)
        try:
            digests = await asyncio.to_thread(collect_garbage, blocks, before=before)
        except Retry as error:
            runtime.log.error("Cannot remove garbage: a pinned file is damaged", reason=error.reason.code, error=error)
        else:
            removed.inc(len(digests))
        await pause(runtime.stop, GARBAGE_SECONDS)


def choose_keep_seconds(space: Space, keep_seconds: float) -> float:
    """Return how long to keep unpinned blocks, which is shorter while the store is almost full."""
    is_almost_full = space.is_full or space.used_bytes > space.quota_bytes - min(SHORT_BYTES, space.quota_bytes // 10)
    return min(keep_seconds, SHORT_KEEP_SECONDS) if is_almost_full else keep_seconds
