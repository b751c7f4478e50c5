"""Builds the gateway's file side from its store, its view of the chain and its peers."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from services.gateway.files.catalog import ChainCatalog
from services.gateway.files.inventory import Inventory
from services.gateway.files.replication import Replicator, Site
from services.gateway.files.settings import FileSettings
from services.gateway.files.sources import PeerList, Sources
from services.gateway.files.unpaid import UnpaidUploads
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.operator.input_store import MIN_ROOM_BYTES
from zarathustra.runtime.denylist import open_denylist
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher, FetchLimits
from zarathustra.store.node import Node
from zarathustra.store.port import ArtefactWriter


@asynccontextmanager
async def open_replicator(
    settings: FileSettings,
    runtime: Runtime,
    rpc: Rpc,
    deployment: Deployment,
    peers: PeerList,
    writer: ArtefactWriter,
) -> AsyncIterator[tuple[Replicator, ChainCatalog]]:
    """Open the store and the IPFS gateways, and yield the replicator, which the caller runs, and its catalog."""

    async def validate_room(size: int) -> None:
        await writer.validate_room(size + MIN_ROOM_BYTES, is_pinned=True)

    async with AsyncExitStack() as stack:
        node = await stack.enter_async_context(Node(settings.ipfs_api_url))
        endpoints = list_endpoints(settings.ipfs_api_url, settings.ipfs_gateway_urls)
        fallbacks = (await stack.enter_async_context(Fetcher(endpoints, limits=FetchLimits(connections=32)))).sources
        catalog = ChainCatalog(rpc, deployment, node, peers)
        inventory = Inventory(node, deployment.chain_id, runtime.metrics)
        unpaid = UnpaidUploads(inventory, settings.unpaid_budget, lambda: runtime.now_ms() // 1_000)
        denylist = open_denylist(settings, runtime.metrics)
        site = Site(catalog, inventory, unpaid, Sources(peers, fallbacks), settings.budgets, validate_room, denylist)
        yield Replicator(site, runtime), catalog
