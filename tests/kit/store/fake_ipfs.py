"""In-memory IPFS endpoints behind a real `Fetcher`, for tests of downloads in simulated time."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from zarathustra.store.endpoints import Endpoint, EndpointKind
from zarathustra.store.fetch import PROBE_CID, Fetcher
from zarathustra.store.unixfs import build_file
from zarathustra.system.http_client import HttpError, Response
from zarathustra.system.loop_clock import get_time

MISSING = Response(500, b'{"Message":"block was not found locally (offline): ipld: could not find b"}')
PIECE_BYTES = 4_096


class Link:
    """A downlink of `bits` per second, which concurrent responses share equally."""

    def __init__(self, bits: float) -> None:
        self._bits, self._turn = bits, asyncio.Lock()

    async def carry(self, size: int, on_bytes: Callable[[int], None]) -> None:
        for _ in range(0, size, PIECE_BYTES):
            async with self._turn:
                await asyncio.sleep(8 * PIECE_BYTES / self._bits)
            on_bytes(PIECE_BYTES)


@dataclass
class FakeIpfs:
    """A node or gateway that holds one file. For `miss` and `outage`, None means silence."""

    content: bytes = b""
    kind: EndpointKind = EndpointKind.RPC
    miss: Response | None = MISSING
    outage: Response | None = None
    outages: dict[int, float] = field(default_factory=dict)  # seconds, by the number of blocks served before
    link: Link | None = None
    served: int = 0

    def __post_init__(self) -> None:
        self.blocks: dict[str, bytes] = {}
        self._down_until = 0.0
        build_file(self.content, lambda block_id, block: self.blocks.update({block_id.cid: block}))

    async def request(self, _method: str, url: str, *, seconds: float = 1e6, **options: Any) -> Response:
        response = self._answer(url, is_offline="query" in options)
        if response is None:
            await asyncio.sleep(seconds)
            raise HttpError(TimeoutError())
        if self.link and "on_bytes" in options:
            await self.link.carry(len(response.body), options["on_bytes"])
        return response

    def _answer(self, url: str, *, is_offline: bool) -> Response | None:
        if self.served in self.outages:
            self._down_until = get_time() + self.outages.pop(self.served)
        if get_time() < self._down_until:
            return self.outage
        if PROBE_CID in url or url.endswith("/version"):
            return Response(200, b"")
        for cid, block in self.blocks.items():
            if cid in url:
                self.served += 1
                return Response(200, block)
        return MISSING if is_offline else self.miss


def build_fetcher(*endpoints: FakeIpfs) -> Fetcher:
    fetcher = Fetcher([Endpoint(one.kind, f"http://ipfs-{number}.test") for number, one in enumerate(endpoints)])
    for source, endpoint in zip(fetcher.sources, endpoints, strict=True):
        source._http = endpoint  # type: ignore[assignment]
    return fetcher
