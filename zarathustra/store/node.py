"""Asynchronous client for the blocks and pins of our own IPFS node (Kubo or the built-in content store).

`Fetcher` lets Kubo search the network for a missing block, which never ends. This client reads only what the node
holds, so it learns at once that a block is missing.
"""

import json
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Final, Protocol, Self

import aiohttp

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.store.block_requests import is_intact
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.downloader import read_blocks
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.unixfs import FileReader
from zarathustra.system.http_client import HttpClient, HttpError, Response, Timeouts

ANSWER_SECONDS: Final = 60.0  # long enough for the node to verify 288 MiB when it pins a file
MAX_ANSWER_BYTES: Final = 1 << 30  # the list of all pins
MAX_CONNECTIONS: Final = 32
_MISSING_PHRASES: Final = (b"could not find", b"not found")
_UNUSABLE_PHRASES: Final = (*_MISSING_PHRASES, b"not pinned", Reason.CID_MISMATCH.code.encode())


class BlockStore(Protocol):
    """The blocks and pins of our own IPFS node. All methods raise Retry if it is down or full."""

    async def find_block(self, block_id: BlockId) -> bytes | None:
        """Return a block, or None if the node has no intact copy."""
        ...

    async def put_block(self, block_id: BlockId, block: bytes) -> None:
        """Store a block until the next garbage collection."""
        ...

    async def fetch_pins(self, root: BlockId | None = None) -> dict[BlockId, str]:
        """Return the name of every pin, or only of the pin of `root` if it has one."""
        ...

    async def pin(self, root: BlockId, name: str) -> bool:
        """Pin a file, or rename its pin. Return False if it is invalid, or the node lacks some of its blocks."""
        ...

    async def unpin(self, root: BlockId) -> None:
        """Remove a file's pin, if it has one."""
        ...


class Node:
    """Implements `BlockStore` with the node's RPC API. Open it with `async with`. Safe for concurrent use."""

    def __init__(self, api_url: str) -> None:
        self._endpoint = rpc_endpoint(api_url)
        self._http = HttpClient(Timeouts(total=ANSWER_SECONDS), guard=None, connections=MAX_CONNECTIONS)

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.__aexit__()

    async def find_block(self, block_id: BlockId) -> bytes | None:
        block = await self._call("block/get", {"arg": block_id.cid, "offline": "true"})
        return block if block is not None and is_intact(block_id, block) else None

    async def put_block(self, block_id: BlockId, block: bytes) -> None:
        form = aiohttp.FormData()
        form.add_field("file", block, filename="block")
        await self._call("block/put", {"cid-codec": block_id.codec.label, "mhtype": "sha2-256"}, form)

    async def fetch_pins(self, root: BlockId | None = None) -> dict[BlockId, str]:
        query = {"type": "recursive", "names": "true"} | ({"arg": root.cid} if root else {})
        answer = await self._call("pin/ls", query)
        try:
            pins = json.loads(answer or b"{}").get("Keys") or {}
            return {block_id: pin.get("Name", "") for cid, pin in pins.items() if (block_id := find_block_id(cid))}
        except (ValueError, AttributeError) as error:
            raise Retry(Reason.UNAVAILABLE, "IPFS node's answer is malformed", node=self._endpoint.label) from error

    async def pin(self, root: BlockId, name: str) -> bool:
        # Kubo searches the network for a missing block of a new pin, even if it is told to stay offline.
        reader = FileReader(root, max_bytes=MAX_ARTEFACT_BYTES, keeps_content=False, checks_hashes=False)
        try:
            if not await read_blocks(reader, self.find_block):
                return False
        except Invalid:
            return False
        return await self._call("pin/add", {"arg": root.cid, "name": name, "offline": "true"}) is not None

    async def unpin(self, root: BlockId) -> None:
        await self._call("pin/rm", {"arg": root.cid})

    async def _call(self, command: str, query: Mapping[str, str], form: aiohttp.FormData | None = None) -> bytes | None:
        """Return the response to a command, or None if its block or pin does not exist."""
        url, node = f"{self._endpoint.base}/api/v0/{command}", self._endpoint.label
        try:
            response = await self._http.request("POST", url, query=query, body=form, max_bytes=MAX_ANSWER_BYTES)
        except HttpError as error:
            raise Retry(Reason.UNAVAILABLE, "IPFS request failed", node=node, error=str(error)) from error
        if response.status == HTTPStatus.OK:
            return response.body
        if response.status == HTTPStatus.INSUFFICIENT_STORAGE:
            raise Retry(Reason.STORE_FULL, "node has no room", node=node)
        if is_missing(response, _UNUSABLE_PHRASES):
            return None
        raise Retry(Reason.UNAVAILABLE, "IPFS request failed", node=node, command=command, status=response.status)


def find_block_id(text: str) -> BlockId | None:
    """Parse an untrusted CID, or return None if it is malformed or of a kind that we do not read."""
    try:
        return parse_cid(text)
    except Invalid:
        return None


def is_missing(response: Response, phrases: Sequence[bytes] = _MISSING_PHRASES) -> bool:
    """Return whether an RPC response is the node's own error for something that it lacks, and not a proxy's page."""
    is_from_node = response.status == HTTPStatus.INTERNAL_SERVER_ERROR and b'"Message"' in response.body
    return is_from_node and any(phrase in response.body for phrase in phrases)
