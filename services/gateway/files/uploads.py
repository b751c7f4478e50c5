"""The routes on which owners upload their projects' files.

GET  /v1/files?bytes={n}[&competition=1]   200 if a project of that size would be accepted now
POST /v1/files[?competition=1|?cid=…]      201 {"cid": …}; the body is one file. `/v1/files/blocks` takes a manifest

A competition whose test set exceeds 64 MiB adds `&test_set_bytes={n}` to both.
"""

from typing import Final

from aiohttp import web

from services.gateway.files.inventory import COMPETITION, KEPT
from services.gateway.files.manifests import MAX_OWNER_BYTES
from services.gateway.files.replication import Replicator
from services.gateway.files.unpaid import KEEP_SECONDS
from services.gateway.handlers import Quotas, identify, parse_length, read_file, validate_length
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES, MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.runtime.rate_limits.per_client import RateLimiter, name_client
from zarathustra.runtime.uploads.receiver import IncomingFile, Receiver, build_upload_routes
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.node import find_block_id
from zarathustra.store.port import ArtefactWriter

REQUESTS_PER_MINUTE: Final = 300  # per address; each makes the store measure its free space


class FileUploads:
    """Handlers of the routes that take a project's files."""

    def __init__(self, replicator: Replicator, receiver: Receiver, writer: ArtefactWriter, quotas: Quotas) -> None:
        self._replicator = replicator
        self._site = replicator.site
        self._receiver = receiver
        self._writer = writer
        self._quotas = quotas
        self._requests = RateLimiter(REQUESTS_PER_MINUTE)

    def build_routes(self) -> list[web.RouteDef]:
        return [web.get("/v1/files", self.on_room), *build_upload_routes("/v1/files", self.on_upload)]

    async def on_room(self, request: web.Request) -> web.Response:
        """Tell an owner, before it uploads and pays, whether the gateway has room for its project."""
        client = self._admit(request)
        length = validate_length(parse_length(request), MAX_OWNER_BYTES, name="a project's files")
        self._quotas.address_bytes.validate(client, length)
        self._receiver.validate_room(min(length, MAX_ARTEFACT_BYTES))  # the files arrive one after another
        await self._validate_room(request, client, length)
        limits = {"max_bytes": MAX_ARTEFACT_BYTES, "max_test_set_bytes": MAX_TEST_SET_BYTES}
        return web.json_response({**limits, "keep_seconds": KEEP_SECONDS})

    async def on_upload(self, request: web.Request) -> web.Response:
        """Store a file of a project that is not paid yet or, with `?cid=`, a file that the chain names."""
        client = self._admit(request)
        file = await read_file(request, MAX_ARTEFACT_BYTES, name="files")
        announced = find_block_id(request.query.get("cid", ""))
        if announced is not None and self._site.inventory.is_public(announced):
            root = await self._store(file, named=announced)
        else:
            await self._validate_room(request, client, file.size)
            root = await self._find_kept(file) or await self._store(file, named=None)
            await self._site.unpaid.add(root, client, file.size, is_for_competition=_is_competition(request))
        await self._replicator.note_stored(root)
        return web.json_response({"cid": root.cid}, status=201)

    async def _find_kept(self, file: IncomingFile) -> BlockId | None:
        """Return a file's root if another project already keeps it here. It is then neither read nor charged."""
        if file.manifest is None:
            return None
        root, inventory = file.manifest.root, self._site.inventory
        if root not in inventory.files or inventory.get_label(root) not in (KEPT, COMPETITION):
            return None
        self._site.denylist.read().validate_file(root.cid)
        return root if await inventory.store.fetch_pins(root) else None  # the store may have lost its data

    async def _store(self, file: IncomingFile, *, named: BlockId | None) -> BlockId:
        """Receive a file into the store. `named` is the root that the chain has for it, if any."""
        async with self._receiver.receive(file) as content:
            cid = await identify(file, content)
            if named is None:
                self._site.denylist.read().validate_file(cid)
            elif parse_cid(cid) != named:
                raise Invalid(Reason.CID_MISMATCH, "the body is not the file that `cid` names")
            return parse_cid(await self._writer.add(content, is_pinned=False))

    def _admit(self, request: web.Request) -> str:
        """Rate-limit a request, and return its client. Raises Retry while the gateway does not know what it holds."""
        client = name_client(request, self._quotas.address_header)
        self._requests.take(client)
        if not self._replicator.is_ready:
            raise Retry(Reason.UNAVAILABLE, "the gateway is starting")
        return client

    async def _validate_room(self, request: web.Request, client: str, length: int) -> None:
        if _is_competition(request):
            declared = validate_length(parse_length(request, "test_set_bytes"), MAX_TEST_SET_BYTES, name="test sets")
            self._replicator.validate_competition(length, max(declared, MAX_DATA_BYTES))
        self._site.unpaid.validate_room(client, length)
        await self._site.validate_room(length)


def _is_competition(request: web.Request) -> bool:
    flag = request.query.get("competition", "0")
    if flag not in ("0", "1"):
        raise Invalid(Reason.BAD_ARGUMENT, "competition must be 0 or 1")
    return flag == "1"
