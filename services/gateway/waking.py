"""Wakes an idle gateway for the requests whose outcome depends on the latest block."""

import asyncio
from contextlib import suppress
from typing import Final

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from services.gateway.files.replication import Replicator
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.store.node import find_block_id

WAKE_SECONDS: Final = 5.0  # after that, a request is handled as during an RPC outage


def build_waking_middleware(clock: BlockClock, replicator: Replicator) -> Middleware:
    """Build a middleware that wakes the clock for uploads, pulls, and requests for a file that is not public yet.

    Peers poll for records and look for lost files all day, which must not keep the gateway awake.
    """
    inventory = replicator.site.inventory

    def needs_latest_block(request: web.Request) -> bool:
        if request.match_info.http_exception is not None:  # an unknown route
            return False
        root = find_block_id(request.match_info.get("cid", ""))
        is_private = root is not None and root in inventory.files and not inventory.is_public(root)
        return is_private or request.method == hdrs.METH_POST or request.path == "/v1/files"

    @web.middleware
    async def wake(request: web.Request, handler: Handler) -> web.StreamResponse:
        if needs_latest_block(request):
            with suppress(TimeoutError):
                async with asyncio.timeout(WAKE_SECONDS):
                    await clock.wake()
                    await replicator.awake.wait()
        return await handler(request)

    return wake
