"""The upload service's HTTP routes.

    GET  /v1/projects/{project}?bytes={n}     200 {"max_bytes": …} if a file of that size would be accepted now
    POST /v1/projects/{project}/submissions   201 {"cid": "…"}; the body is the safetensors file
    POST /v1/projects/{project}/test-set      201 {"cid": "…"}; the body is a competition's test set
    POST /v1/projects/{project}/metadata      201 {"cid": "…"}; the body is a new metadata file

In a competition, the claimant whose turn it is may add `?cid=…&salt=0x…` to any of them. If the two open its
commitment, it is exempt from the limits that other people can exhaust.

Bodies are buffered in temporary files, so slow clients hold no memory. Files are then validated one at a time, in the
same way as operators do. Rejected files are not kept.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from dataclasses import asdict, dataclass
from functools import partial
from tempfile import TemporaryFile
from typing import IO, Final

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from services.gateway.competitions import Competitions
from services.gateway.slots import Slots
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.project import MAX_PROJECT, Project
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, ProjectId
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.open_architecture import AnyArchitecture, parse_any_architecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, RateLimiter, name_client
from zarathustra.runtime.web.body import find_status, iter_body
from zarathustra.runtime.web.problems import (
    PROBLEM_TYPE,
    Problem,
    describe_problem,
    describe_routing_error,
    list_allowed,
)
from zarathustra.store.blocks import translate_disk_full_errors
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.pin_names import PinEnd
from zarathustra.store.port import ArtefactReader, ArtefactWriter
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.metrics import Metrics

MAX_ARRIVING: Final = 32  # concurrent uploads; stops slow clients from filling the disk with temporary files
MAX_OF_CLIENT: Final = 8  # concurrent uploads per client; stops one slow client from blocking the others
MAX_RESERVED: Final = 16  # extra slots for claimants, so that slow clients cannot cost them their bonds
BYTES_PER_SECOND: Final = 1 << 18  # 2 Mbit/s, to allow for home connections
PIECE_BYTES: Final = 1 << 18
API: Final = "/v1/"
MAX_DIGITS: Final = 13  # parsing a very long integer is slow

FetchProject = Callable[[ProjectId], Awaitable[Project]]
"""Return a project as the chain has it. Raises Invalid(REVERTED) when there is none."""


@dataclass(frozen=True)
class Quotas:
    """The upload service's rate limits: requests and bytes per IP address, and stored bytes per project."""

    requests: RateLimiter
    address_bytes: RateLimiter
    project_bytes: RateLimiter
    address_header: str | None = None


@dataclass(frozen=True)
class Caller:
    """The client and project of an upload request.

    `model_in_turn` is the CID of the competition model that operators verify next. It is set only if the client has
    proved that it is that model's author.
    """

    client: str
    project_id: ProjectId
    project: Project
    model_in_turn: Cid | None


class Receiver:
    """Receives the bodies of all uploads, within shared limits on connections, temporary files and memory."""

    def __init__(self, quotas: Quotas) -> None:
        self.quotas = quotas
        # An address's only upload is never displaced, because it may have taken minutes.
        self._arriving, self._reserved = Slots(MAX_ARRIVING, min_lead=2), Slots(MAX_RESERVED, min_lead=2)
        self._client_slots = ConcurrencyLimiter(MAX_OF_CLIENT)
        self._checking = asyncio.Lock()  # a file can be 288 MiB, so only one is in memory at a time

    @asynccontextmanager
    async def receive(
        self, request: web.Request, client: str, length: int, *, is_claimant: bool = False
    ) -> AsyncIterator[bytes]:
        """Buffer a request body on disk, then yield its bytes. Only one body is in memory at a time."""
        slots = self._reserved if is_claimant and not self._arriving.has_room(client) else self._arriving
        with self._client_slots.hold(client), translate_disk_full_errors(), TemporaryFile() as file:
            self.quotas.address_bytes.validate(client, length)
            if not slots.has_room(client):
                raise Retry(Reason.TOO_MANY_REQUESTS, "too many uploads are in progress")
            async with AsyncExitStack() as checking:
                try:
                    async with slots.hold(client):
                        await receive(request, file, length, partial(self.quotas.address_bytes.take, client))
                        await checking.enter_async_context(self._checking)
                except TimeoutError as error:
                    raise Retry(Reason.TOO_MANY_REQUESTS, "this address has too many uploads in progress") from error
                file.seek(0)
                yield await asyncio.to_thread(file.read)


class UploadService:
    """The upload service's request handlers. It serves the projects of `owners`, or all projects if that is empty."""

    def __init__(
        self,
        fetch_project: FetchProject,
        artefacts: ArtefactReader,
        writer: ArtefactWriter,
        quotas: Quotas,
        *,
        owners: Collection[Address] = (),
        competitions: Competitions | None = None,
        on_stored: Callable[[BlockId], Awaitable[None]] | None = None,
    ) -> None:
        """An operator's gateway passes `on_stored`, and then takes a competition's model only in its turn."""
        self._fetch_project = fetch_project
        self._artefacts = artefacts
        self._writer = writer
        self._quotas = quotas
        self._competitions = competitions
        self._owners = owners
        self._on_stored = on_stored
        self.receiver = Receiver(quotas)

    def build_routes(self) -> list[web.RouteDef]:
        """Return the aiohttp routes of the upload API."""
        project = "/v1/projects/{project}"
        return [
            web.get(project, self.on_project),
            web.post(f"{project}/submissions", self.on_submission),
            web.post(f"{project}/test-set", self.on_test_set),
            web.post(f"{project}/metadata", self.on_metadata),
        ]

    async def on_project(self, request: web.Request) -> web.Response:
        """Tell a client, before it pays a bond, whether an upload would be accepted and what the size limit is."""
        caller = await self._admit(request)
        max_bytes = compute_max_parameters_bytes(await self._fetch_architecture(caller.project))
        length = validate_length(parse_length(request), max_bytes)
        self._quotas.address_bytes.validate(caller.client, length)
        if caller.model_in_turn is None:
            self._quotas.project_bytes.validate(str(caller.project_id), length)
        await self._writer.validate_room(length)
        return web.json_response({"max_bytes": max_bytes})

    async def on_submission(self, request: web.Request) -> web.Response:
        """Validate and store an uploaded model.

        The file is garbage-collected later unless its CID is revealed on chain (see `pinning`). The model of a
        competition's best claim is pinned at once, because its author's bond depends on it.
        """
        caller = await self._admit(request)
        is_secret = await self._is_secret_until_its_turn(caller)
        if is_secret and caller.model_in_turn is None:
            raise Invalid(Reason.WRONG_PHASE, "a competition's model is accepted only in its turn, with cid and salt")
        architecture = await self._fetch_architecture(caller.project)
        length = validate_length(request.content_length, compute_max_parameters_bytes(architecture))
        async with self._receive(request, caller, length) as content:
            await asyncio.to_thread(validate_submission, architecture, content)
            claimed = caller.model_in_turn
            if claimed is None or claimed != await asyncio.to_thread(compute_cid, content):
                if is_secret:
                    raise Invalid(Reason.CID_MISMATCH, "the body is not the model whose turn it is")
                self._quotas.project_bytes.take(str(caller.project_id), len(content))
            cid = await self._writer.add(content, is_pinned=False)
        if cid == claimed and self._competitions is not None:
            with suppress(Retry):  # the file is stored, and `pinning` tries again after the reveal
                await self._writer.pin(cid, end=self._competitions.fetch_pin_expiry(caller.project))
        return await self._respond(cid)

    async def on_test_set(self, request: web.Request) -> web.Response:
        """Store and pin a competition's test set, after checking it against the hash that the owner published.

        Only that one file is accepted, so it does not count against the project's storage quota.
        """
        caller = await self._admit(request)
        if self._competitions is None:
            raise Invalid(Reason.NOT_FOUND, "this service does not accept test sets")
        competition = await self._competitions.fetch_releasable(caller.project_id, caller.project)
        length = validate_length(request.content_length, MAX_DATA_BYTES, name="test sets")
        async with self._receive(request, caller, length) as content:
            cid = await asyncio.to_thread(compute_cid, content)
            await self._competitions.validate_test_set(caller.project, competition, cid)
            await self._pin_test_set(cid, content, self._competitions.fetch_pin_expiry(caller.project))
        return await self._respond(cid)

    async def on_metadata(self, request: web.Request) -> web.Response:
        """Validate and store a project's new metadata file. It is pinned once its CID is set on chain."""
        caller = await self._admit(request)
        length = validate_length(request.content_length, MAX_METADATA_BYTES, name="metadata files")
        async with self._receive(request, caller, length) as content:
            parse_metadata(content)
            cid = await self._writer.add(content, is_pinned=False)
        return await self._respond(cid)

    async def _admit(self, request: web.Request) -> Caller:
        """Rate-limit a request and look up its project. Raises Invalid(NOT_FOUND) unless the project is served here."""
        client = name_client(request, self._quotas.address_header)
        self._quotas.requests.take(client)
        project_id = parse_project_id(request)
        try:
            project = await self._fetch_project(project_id)
        except Invalid as error:
            raise Invalid(Reason.NOT_FOUND, "there is no such project", project_id=project_id) from error
        if self._owners and project.owner not in self._owners:
            raise Invalid(Reason.NOT_FOUND, "this upload service does not serve the project", project_id=project_id)
        model = await self._competitions.find_model_in_turn(project_id, request.query) if self._competitions else None
        return Caller(client, project_id, project, model)

    async def _fetch_architecture(self, project: Project) -> AnyArchitecture:
        raw = await self._artefacts.fetch(project.params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
        return parse_any_architecture(raw)

    def _receive(self, request: web.Request, caller: Caller, length: int) -> AbstractAsyncContextManager[bytes]:
        return self.receiver.receive(request, caller.client, length, is_claimant=caller.model_in_turn is not None)

    async def _is_secret_until_its_turn(self, caller: Caller) -> bool:
        """Return whether the project is a competition, and this is the gateway of an operator, who may be a rival."""
        if self._on_stored is None or self._competitions is None:
            return False
        return caller.model_in_turn is not None or await self._competitions.fetch_is_competition(caller.project_id)

    async def _respond(self, cid: Cid) -> web.Response:
        if self._on_stored is not None:
            await self._on_stored(parse_cid(cid))
        return web.json_response({"cid": cid}, status=201)

    async def _pin_test_set(self, cid: Cid, content: bytes, end: PinEnd) -> None:
        try:
            await self._writer.pin(cid, end=end)  # succeeds if the store has the file, even when it is full
        except Retry:
            await self._writer.validate_room(len(content), is_pinned=True)
            await self._writer.add(content, is_pinned=False)  # a pin made here would never expire
            await self._writer.pin(cid, end=end)


def parse_project_id(request: web.Request) -> ProjectId:
    """Parse the project id in the request path. Raises Invalid(NOT_FOUND) if it is malformed."""
    text = request.match_info["project"]
    if not is_number(text) or int(text) > MAX_PROJECT:
        raise Invalid(Reason.NOT_FOUND, "the project id must be a number")
    return ProjectId(int(text))


def is_number(text: str) -> bool:
    """Return whether a string is an unsigned integer that is short enough to parse safely."""
    return text.isascii() and text.isdigit() and len(text) <= MAX_DIGITS


def parse_length(request: web.Request) -> int:
    """Parse the `bytes` query parameter, which defaults to 0. Raises Invalid(INCOMPLETE_REQUEST) if malformed."""
    text = request.query.get("bytes", "0")
    if not is_number(text):
        raise Invalid(Reason.INCOMPLETE_REQUEST, "bytes is not a number")
    return int(text)


def validate_length(length: int | None, limit: int, *, name: str = "the architecture's parameters") -> int:
    """Check and return a body's declared length. Raises Invalid if it is missing or exceeds `limit`."""
    if length is None:
        raise Invalid(Reason.INCOMPLETE_REQUEST, "the request has no Content-Length")
    if length > limit:
        raise Invalid(Reason.OVERSIZE, f"{name} have at most {limit} bytes", length=length)
    return length


async def receive(request: web.Request, file: IO[bytes], length: int, take: Callable[[int], None]) -> None:
    """Stream a request body to `file`, charging the client's quota with `take` only for the bytes that arrive.

    Raises Invalid(OVERSIZE) if the body decompresses to more than `length`, Invalid(INCOMPLETE_REQUEST) if the client
    is too slow or disconnects, and any error from `take`.
    """
    received = 0
    async for piece in iter_body(lambda: request.content.read(PIECE_BYTES), bytes_per_second=BYTES_PER_SECOND):
        take(len(piece))
        received += len(piece)
        if received > length:
            raise Invalid(Reason.OVERSIZE, "the body is longer than its Content-Length", length=length)
        await asyncio.to_thread(file.write, piece)


def build_middleware(metrics: Metrics) -> Middleware:
    """Build the middleware that turns errors into RFC 9457 responses, counts them, and adds the CORS header."""
    refusals = metrics.counter("refused_requests", "Rejected requests.", ["reason"])

    @web.middleware
    async def handle_errors(request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            response = await handler(request)
        except (Invalid, Retry) as error:
            refusals.labels(reason=error.reason.code).inc()
            status = find_status(error) if isinstance(error, Invalid) else 503
            response = _problem_response(describe_problem(error.reason, status, error.message))
        except web.HTTPException as error:
            response = _problem_response(describe_routing_error(error, request.method))
            response.headers.update(list_allowed(error))
        if request.path.startswith((API, "/ipfs/")) and not response.prepared:
            response.headers["Access-Control-Allow-Origin"] = "*"  # portal pages upload here; there are no logins
        return response

    return handle_errors


def _problem_response(problem: Problem) -> web.Response:
    return web.json_response(asdict(problem), status=problem.status, content_type=PROBLEM_TYPE)
