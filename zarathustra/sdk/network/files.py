"""`NetworkFiles`: downloads from the IPFS endpoints in the network file, and from operators' gateways."""

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.gateways.downloads import GatewayFetcher
from zarathustra.gateways.pool import GatewayPool
from zarathustra.store.fetch import Fetcher
from zarathustra.system.cache_folder import find_cache_folder


class NetworkFiles(GatewayFetcher):
    """Downloads and verifies files. The user's `ipfs` endpoints, if any, are asked first, and then the gateways too.

    Downloads raise Invalid if the file itself is invalid or too large, and Retry(UNAVAILABLE) if nobody serves it.
    """

    def __init__(self, ipfs: Fetcher | None, pool: GatewayPool) -> None:
        super().__init__(pool, ipfs, find_cache_folder("downloads"))

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Prefetch a file into the user's own IPFS node, and return its size."""
        return await self._require_ipfs().prepare(cid, max_bytes=max_bytes)

    async def probe(self) -> None:
        """Check that the user's own IPFS node is up. Raises Retry(UNAVAILABLE) if it is not."""
        await self._require_ipfs().probe()

    def _require_ipfs(self) -> Fetcher:
        if self._ipfs is None:
            raise Invalid(Reason.BAD_SETTING, "the network file has no ipfs_api_url")
        return self._ipfs
