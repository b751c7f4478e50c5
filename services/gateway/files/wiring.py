"""Builds the gateway's file side from its store, its view of the chain and its peers."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

from services.gateway.files.catalog import Catalog
from services.gateway.files.inventory import Inventory
from services.gateway.files.replication import Replicator, Site
from services.gateway.files.settings import FileSettings
from services.gateway.files.sources import BLOCK_SECONDS, FindBlock, PeerList, Sources
from services.gateway.files.unpaid import UnpaidUploads
from zarathustra.core.errors import Retry
from zarathustra.operator.input_store import MIN_ROOM_BYTES
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.cid import BlockId
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.node import Node
from zarathustra.store.port import ArtefactWriter, BlockReader


@asynccontextmanager
async def open_replicator(
    settings: FileSettings,
    runtime: Runtime,
    catalog: Catalog,
    peers: PeerList,
    writer: ArtefactWriter,
    *,
    chain_id: int,
) -> AsyncIterator[Replicator]:
    """Open the store and the IPFS gateways, and yield the replicator. The caller runs it as a job."""

    async def validate_room(size: int) -> None:
        await writer.validate_room(size + MIN_ROOM_BYTES, is_pinned=True)

    async with AsyncExitStack() as stack:
        node = await stack.enter_async_context(Node(settings.ipfs_api_url))
        fallbacks: list[FindBlock] = [partial(node.search_block, seconds=BLOCK_SECONDS)]
        for endpoint in list_endpoints("", settings.ipfs_gateway_urls):
            fallbacks.append(partial(_find_block, await stack.enter_async_context(Fetcher([endpoint]))))
        inventory = Inventory(node, chain_id, runtime.metrics)
        unpaid = UnpaidUploads(inventory, settings.unpaid_bytes, lambda: runtime.now_ms() // 1_000)
        site = Site(catalog, inventory, unpaid, Sources(peers, fallbacks), settings.budgets, validate_room)
        yield Replicator(site, runtime)


async def _find_block(gateway: BlockReader, block_id: BlockId) -> bytes | None:
    try:
        return await gateway.fetch_block(block_id)
    except Retry as error:
        if error.details.get("is_absent") is True:
            return None
        raise
