"""In-memory gateways behind a real `GatewayClient`, for tests of uploads and downloads in simulated time."""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from random import Random
from typing import Any

from yarl import URL

from tests.kit.chain.deployment import DOMAIN
from zarathustra.core.types import OperatorId, Wei
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.gateways.client import STALL_SECONDS, GatewayClient
from zarathustra.gateways.directory import Directory, Peer
from zarathustra.gateways.handshake import HANDSHAKE_PATH, Handshake
from zarathustra.gateways.pool import GatewayPool
from zarathustra.runtime.uploads.manifest import BLOCKS_SUFFIX, UPLOADS_PATH
from zarathustra.runtime.uploads.sender import CONTENT_TOO_LARGE
from zarathustra.store.unixfs import build_file, compute_cid
from zarathustra.system.http_client import HttpClient, HttpError


@dataclass
class FakeGateway:
    """One operator's gateway. `fault` is one of the words in `answer`, `"dead"`, `"stalling"` or `"dripping"`."""

    number: int
    stake: int = 1
    fault: str = ""
    is_public: bool = True  # whether the chain names its files
    formats: Sequence[str] = KNOWN_FORMATS
    bytes_per_second: float = float("inf")
    files: dict[str, bytes] = field(default_factory=dict)
    blocks: dict[int, bytes] = field(default_factory=dict)  # of the upload that is under way
    posts: list[Mapping[str, str]] = field(default_factory=list)  # the query of each upload that reached it

    @property
    def peer(self) -> Peer:
        return Peer(f"https://gateway-{self.number}.test", {OperatorId(self.number.to_bytes(20)): Wei(self.stake)})

    def hold(self, content: bytes) -> str:
        self.files[compute_cid(content)] = content
        return compute_cid(content)

    def answer(self, path: str, query: Mapping[str, str], body: bytes | None) -> tuple[int, object]:
        name = path.rpartition("/")[2]
        if path == HANDSHAKE_PATH:
            return 200, Handshake(DOMAIN, frozenset() if self.fault == "foreign" else self.peer.operators).to_json()
        if path.startswith("/ipfs/"):
            return (200, b"forged") if self.fault == "forging" else self._find_block(name)
        if name == "formats":
            return 200, {"formats": self.formats}
        if path.startswith(UPLOADS_PATH):
            return self._take_block(name, body or b"")
        if path.startswith("/v1/files/") and body is None:
            found = self.files.get(name)
            return (
                (404, {"reason": "not_found"})
                if found is None
                else (200, {"bytes": len(found), "public": self.is_public})
            )
        if self.fault in {"store_full", "wrong_phase", "too_many_requests"}:
            return 503, {"reason": self.fault}
        if body is None:
            return 200, {}
        if path.endswith(BLOCKS_SUFFIX):
            if not self.blocks:
                count = len(body[8:]) // 32
                return 202, {"upload": "0" * 64, "missing": list(range(count))}
            body = b"".join(block for _, block in sorted(self.blocks.items()))
            self.blocks.clear()
        self.posts.append(query)
        cid = compute_cid(body) if self.fault == "discarding" else self.hold(body)
        return 201, {"cid": "bafkqaaa" if self.fault == "forging" else cid}

    def _take_block(self, name: str, block: bytes) -> tuple[int, object]:
        if self.fault == "limited":
            return CONTENT_TOO_LARGE, b"<html>"
        if name != "probe":
            self.blocks[int(name)] = block
        return 200, {}

    def _find_block(self, cid: str) -> tuple[int, object]:
        blocks: dict[str, bytes] = {}
        for content in self.files.values():
            build_file(content, lambda block_id, block: blocks.update({block_id.cid: block}))
        return (200, blocks[cid]) if cid in blocks else (404, {"reason": "not_found"})


@dataclass
class _Response:
    status: int
    body: bytes
    seconds: float
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def content(self) -> _Response:
        return self

    async def iter_chunked(self, _size: int) -> AsyncIterator[bytes]:
        await asyncio.sleep(self.seconds)
        yield self.body

    async def readany(self) -> bytes:
        await asyncio.sleep(self.seconds)
        body, self.body = self.body, b""
        return body


class _FakeHttp(HttpClient):
    def __init__(self, gateways: Sequence[FakeGateway]) -> None:
        self._gateways = {gateway.peer.url: gateway for gateway in gateways}

    @asynccontextmanager
    async def stream(
        self, _method: str, url: str, *, seconds: float = STALL_SECONDS, **request: Any
    ) -> AsyncIterator[Any]:  # type: ignore[override]
        path = URL(url).path
        gateway, is_handshake = self._gateways[url.removesuffix(path)], path == HANDSHAKE_PATH
        try:
            async with asyncio.timeout(0 if gateway.fault == "dead" else seconds):
                await asyncio.sleep(1e6 if gateway.fault == "stalling" and not is_handshake else 0.05)
                if isinstance(request.get("body"), bytes):
                    await asyncio.sleep(len(request["body"]) / gateway.bytes_per_second)
                status, body = gateway.answer(path, request.get("query") or {}, request.get("body"))
                content = body if isinstance(body, bytes) else json.dumps(body).encode()
                yield _Response(status, content, 1e6 if gateway.fault == "dripping" and not is_handshake else 0)
        except TimeoutError as error:
            raise HttpError(error) from error


def build_pool(gateways: Sequence[FakeGateway], *, seed: int = 0, other_stake: int = 0) -> GatewayPool:
    """Build a pool of these gateways. `other_stake` belongs to operators without one."""

    async def read_directory() -> Directory:
        total = other_stake + sum(gateway.stake for gateway in gateways)
        return Directory(tuple(gateway.peer for gateway in gateways), Wei(total))

    client = GatewayClient(DOMAIN)
    client._http = _FakeHttp(gateways)
    return GatewayPool(client, read_directory, Random(seed))


def build_gateways(*faults: str) -> list[FakeGateway]:
    """Build gateways with equal stakes, and with these faults. An empty one is healthy."""
    return [FakeGateway(number, fault=fault) for number, fault in enumerate(faults, 1)]
