"""Adds and pins artefacts on the operator's own IPFS node (Kubo or the built-in content store).

ipfshttpclient is blocking, so each call runs in a thread. This module works around three of its problems: `connect()`
rejects every daemon since 0.8, `get()` can write outside its target folder, and `add()` returns a CIDv0 unless two
options are set. The node is not trusted, so the CID it reports is compared with one computed locally.

Calling `pin` before `fetch` downloads a file only once, because pinning copies the blocks to our own node, which the
fetcher tries first.
"""

import asyncio
import io
import warnings
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, Codec, parse_cid, validate_block
from zarathustra.store.dag_pb import parse_node
from zarathustra.store.endpoints import format_multiaddr
from zarathustra.store.pin_names import PinEnd, choose_pin_name, has_ended
from zarathustra.store.pinned_size import PinnedSize
from zarathustra.store.port import BlockReader
from zarathustra.store.unixfs import CHUNK_BYTES, LINKS_PER_NODE, FileReader, compute_cid

if TYPE_CHECKING:
    import ipfshttpclient  # imported lazily, because most processes only read

CONNECT_SECONDS = 5.0
ANSWER_SECONDS = 60.0  # read timeout: long enough for the node to hash and sync 256 MiB
# ipfshttpclient passes a parameter that urllib3 3 rejects, so `pyproject.toml` keeps urllib3 below 3.
warnings.filterwarnings("ignore", message="The 'strict' parameter is no longer needed", category=FutureWarning)

INSUFFICIENT_STORAGE = 507
CONTENT_STORE: Final = "zarathustra-store"  # the `System` that `services/store` reports in its version response
UPLOAD_PIECE_BYTES = 1 << 18  # the client's default of 8 KiB needs 32,768 writes for 256 MiB

# Chunking and linking determine a file's CID, so we set them explicitly. Kubo recommends other node settings.
LAYOUT: Final = {"chunker": f"size-{CHUNK_BYTES}", "hash": "sha2-256", "max-file-links": str(LINKS_PER_NODE)}

# The client asserts on and indexes into responses, so a malformed one raises these.
_MALFORMED_ANSWER = (AssertionError, AttributeError, LookupError, TypeError)

T = TypeVar("T")


class Writer:
    """Adds and pins files on one IPFS node. Implements `port.ArtefactWriter`.

    Safe for concurrent use. Keeps no connection open.
    """

    def __init__(self, api_url: str, *, source: BlockReader, answer_seconds: float = ANSWER_SECONDS) -> None:
        self._address = format_multiaddr(api_url)
        self._source = source
        self._timeout = (CONNECT_SECONDS, answer_seconds)
        self._pin_lock = asyncio.Lock()  # renaming a pin is a read-modify-write, and two tasks may share a file
        self._pinned = PinnedSize()

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        """Store `data` on the IPFS node as CIDv1 with raw leaves, pin it unless told otherwise, and return its CID.

        Raises Retry(UNAVAILABLE) if the node does not respond, Retry(STORE_FULL) if it is out of space, and
        Retry(CID_MISMATCH) if it built a different DAG (check its settings).
        """
        if len(data) > MAX_ARTEFACT_BYTES:
            raise Invalid(Reason.OVERSIZE, "larger than any artefact", length=len(data), limit=MAX_ARTEFACT_BYTES)
        expected = await asyncio.to_thread(compute_cid, data)
        answered = await self._call(lambda client: _add(client, data, is_pinned))
        if answered != expected:
            raise Retry(Reason.CID_MISMATCH, "node gave the artefact another CID", expected=expected, answered=answered)
        return expected

    async def pin(self, cid: Cid | str, *, max_bytes: int = MAX_ARTEFACT_BYTES, end: PinEnd | None = None) -> None:
        """Pin a file on the IPFS node, first copying any blocks that the node lacks from the source."""
        pin = partial(_pin, cid=parse_cid(cid).cid, end=end)
        try:
            await self._change_pin(pin)  # succeeds only if the node has the whole file, so nothing else has to be done
        except Retry:
            await self._copy_blocks(FileReader(parse_cid(cid), max_bytes=max_bytes, keeps_content=False))
            await self._change_pin(pin)

    async def release(self, head: PinEnd) -> int:
        """Remove the IPFS node's expired pins, and return how many."""
        pins = await self._call(_list_pin_names)
        ended = [partial(_unpin, cid=cid, head=head) for cid, name in pins.items() if has_ended(name, head)]
        return sum([await self._change_pin(unpin) for unpin in ended])

    async def copy(self, cid: Cid | str, *, max_bytes: int = MAX_ARTEFACT_BYTES) -> None:
        """Copy a file's missing blocks from the source to the IPFS node, without pinning the file.

        Of a file that is already pinned, only the root is read, because the node keeps such a file whole.
        """
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes, keeps_content=False, checks_hashes=False)
        reader.supply(root, await self._ensure_block(root))
        if reader.wanted() and not await self._call(lambda client: _list_pin_names(client, root.cid)):
            await self._copy_blocks(reader)

    async def _copy_blocks(self, reader: FileReader) -> None:
        while wanted := reader.wanted():
            for block_id in wanted:
                reader.supply(block_id, await self._ensure_block(block_id))

    async def validate_room(self, length: int, *, is_pinned: bool = False) -> None:
        """Raise Retry(STORE_FULL) if the IPFS node has no space for a file of this length."""
        free = await self._call(lambda client: self._fetch_free_space(client, length, is_pinned))
        if free is not None and length > free:
            raise Retry(Reason.STORE_FULL, "node has no room", node=self._address, length=length, free=free)

    def _fetch_free_space(self, client: "ipfshttpclient.Client", length: int, is_pinned: bool) -> int | None:
        """Return how many bytes are left in the IPFS node's storage quota, or None if the quota does not apply.

        The quota does not apply to unpinned files on a Kubo node.
        """
        is_kubo = client.version().get("System") != CONTENT_STORE
        if is_kubo and not is_pinned:
            return None
        # Without size-only, Kubo counts all its blocks. The content store does not have that option.
        space = client.repo.stat(opts={"size-only": "true"} if is_kubo else {})
        quota, used = int(space["StorageMax"]), int(space["RepoSize"])
        if is_pinned and used + length > quota:  # only then does it matter how much of that is garbage
            list_pins = partial(client.pin.ls, type="recursive")
            used = min(used, self._pinned.measure(lambda: list_pins().get("Keys") or (), partial(_fetch_size, client)))
        return quota - used

    async def _change_pin(self, change: "Callable[[ipfshttpclient.Client], T]") -> T:
        async with self._pin_lock:
            return await self._call(change)

    async def _ensure_block(self, block_id: BlockId) -> bytes:
        """Copy a block to the node unless it already has an intact copy, and return the block."""
        try:
            block = await self._call(lambda client: bytes(client.block.get(block_id.cid, offline=True)))
            validate_block(block_id, block)
        except (Retry, Invalid):  # missing or corrupt on the node, so fetch a good copy
            block = await self._source.fetch_block(block_id)
            validate_block(block_id, block)
            await self._call(lambda client: _put_block(client, block_id.codec, block))
        return block

    async def _call(self, ask: "Callable[[ipfshttpclient.Client], T]") -> T:
        """Run one request to the node in a thread, with a new client, because sessions must not be shared."""
        from ipfshttpclient import exceptions as ipfs_errors

        try:
            return await asyncio.to_thread(lambda: ask(self._client()))
        except (ipfs_errors.Error, OSError) as error:  # `requests` raises OSErrors, and the client maps only some
            if _get_http_status(error) == INSUFFICIENT_STORAGE:
                raise Retry(Reason.STORE_FULL, "node has no room", node=self._address) from error
            raise Retry(
                Reason.UNAVAILABLE, "IPFS request failed", node=self._address, error=type(error).__name__
            ) from error
        except _MALFORMED_ANSWER as error:
            raise Retry(Reason.UNAVAILABLE, "IPFS node's answer is malformed", node=self._address) from error

    def _client(self) -> "ipfshttpclient.Client":
        import ipfshttpclient

        client = ipfshttpclient.Client(self._address, timeout=self._timeout, chunk_size=UPLOAD_PIECE_BYTES)
        # Bypass proxies: Docker can inject one that cannot reach our node. The client has no option for this.
        client._client._request_proxies = {"no_proxy": "*"}
        return client


def _get_http_status(error: Exception) -> int | None:
    """Return the HTTP status behind a client error, or None if there was no response."""
    from ipfshttpclient import exceptions as ipfs_errors

    if not isinstance(error, ipfs_errors.ErrorResponse | ipfs_errors.StatusError):
        return None
    return int(error.original.response.status_code)


def _add(client: "ipfshttpclient.Client", data: bytes, is_pinned: bool) -> str:
    # Without both keywords, Kubo returns a CIDv0 with dag-pb leaves.
    added = client.add(io.BytesIO(data), pin=is_pinned, raw_leaves=True, cid_version=1, opts=dict(LAYOUT))
    return str(added["Hash"])


def _pin(client: "ipfshttpclient.Client", cid: str, end: PinEnd | None) -> None:
    """Pin a file that the node already has, until `end`, or permanently if the node does not support pin names."""
    if end is None or not _pin_until(client, cid, end):
        client.pin.add(cid, offline=True)


def _pin_until(client: "ipfshttpclient.Client", cid: str, end: PinEnd) -> bool:
    """Pin a file on the IPFS node until at least `end`, by storing the expiry in the pin's name.

    Returns False if the node does not report pin names (Kubo before 0.38). The expiry could then never be read back and
    extended.
    """
    held = _list_pin_names(client, cid).get(cid)
    name = choose_pin_name(held, end)
    if name != held:
        client.pin.add(cid, offline=True, opts={"name": name})
    return name == held or _list_pin_names(client, cid).get(cid) != ""


def _unpin(client: "ipfshttpclient.Client", cid: str, head: PinEnd) -> bool:
    """Remove an expired pin, unless another process has extended or removed it in the meantime."""
    is_over = has_ended(_list_pin_names(client, cid).get(cid, ""), head)
    if is_over:
        client.pin.rm(cid)
    return is_over


def _list_pin_names(client: "ipfshttpclient.Client", *cids: str) -> dict[str, str]:
    """Return pin names by CID, for the given `cids` or else for all pins."""
    from ipfshttpclient.exceptions import ErrorResponse

    try:
        answer = client.pin.ls(*cids, type="recursive", opts={"names": "true"}).as_json()
    except ErrorResponse as error:
        if "not pinned" not in str(error):
            raise
        return {}
    return {cid: pin.get("Name", "") for cid, pin in answer.get("Keys", {}).items()}


def _fetch_size(client: "ipfshttpclient.Client", cid: str) -> int:
    """Return the size of a pinned file, or 0 if the pin (made by another program) is not a file."""
    from ipfshttpclient.exceptions import ErrorResponse

    try:
        if parse_cid(cid).codec is Codec.RAW:
            return int(client.block.stat(cid, offline=True)["Size"])
        return parse_node(bytes(client.block.get(cid, offline=True))).size  # verified, unlike the sizes in links
    except (Invalid, ErrorResponse):
        return 0


def _put_block(client: "ipfshttpclient.Client", codec: Codec, block: bytes) -> None:
    client.block.put(io.BytesIO(block), opts={"cid-codec": codec.label, "mhtype": "sha2-256"})


class NoSource:
    """An IPFS block reader that never finds a block, for a `Writer` that must copy nothing from other nodes."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        raise Retry(Reason.UNAVAILABLE, "block is not in the store", cid=block_id.cid)
