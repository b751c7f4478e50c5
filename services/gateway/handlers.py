"""The gateway's HTTP routes for uploads to a project.

    GET  /v1/formats                          200 {"formats": […]}, the file formats that this release can read
    GET  /v1/projects/{project}?bytes={n}     200 {"max_bytes": …} if a file of that size would be accepted now
    POST /v1/projects/{project}/submissions   201 {"cid": "…"}; the body is a plain or sealed model
    POST /v1/projects/{project}/test-set      201 {"cid": "…"}; the body is a competition's test set
    POST /v1/projects/{project}/metadata      201 {"cid": "…"}; the body is a new metadata file

Each POST route also takes its file block by block (see `zarathustra.runtime.uploads`). A contributor who can reveal
may add `?cid=…&salt=0x…`. If the two open its commitment, it is exempt from the limits that other people can exhaust.

Complete files are validated in the same way as operators do, except sealed models: the gateway has no key, so it checks
only their size and header. Rejected files are not kept.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from services.gateway.competitions import Competitions
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import MAX_PROJECT, Project
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, ProjectId
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.open_architecture import AnyArchitecture, parse_any_architecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, is_sealed, read_header
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.gateways.uploads import FORMATS_PATH
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.runtime.rate_limits.per_client import RateLimiter, is_proxy, name_client
from zarathustra.runtime.uploads.receiver import (
    FindBlock,
    IncomingFile,
    Receiver,
    build_upload_routes,
    read_announcement,
)
from zarathustra.runtime.uploads.spool import Priority, Spool
from zarathustra.runtime.web.body import find_status
from zarathustra.runtime.web.problems import (
    PROBLEM_TYPE,
    Problem,
    describe_problem,
    describe_routing_error,
    list_allowed,
)
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.pin_names import PinEnd
from zarathustra.store.port import ArtefactReader, ArtefactWriter
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.telemetry.metrics import Metrics

API: Final = "/v1/"
PARAMETERS: Final = "the architecture's parameters"
MAX_DIGITS: Final = 13  # parsing a very long integer is slow

FetchProject = Callable[[ProjectId], Awaitable[Project]]
"""Return a project as the chain has it. Raises Invalid(REVERTED) when there is none."""


@dataclass(frozen=True)
class Quotas:
    """The rate limits for uploads: requests and bytes per IP address, and stored bytes per project."""

    requests: RateLimiter
    address_bytes: RateLimiter
    project_bytes: RateLimiter
    address_header: str | None = None


@dataclass(frozen=True)
class Caller:
    """The client and project of an upload request.

    `due_model` is the CID of a committed model that can be revealed now. It is set only if the client has proved that
    it is that model's author.
    """

    client: str
    project_id: ProjectId
    project: Project
    due_model: Cid | None


@dataclass(frozen=True)
class ModelRules:
    """The models that a project takes. `sealed_market` is its market if they may be sealed, and otherwise None."""

    project_id: ProjectId
    architecture: AnyArchitecture
    sealed_market: Address | None

    @property
    def max_bytes(self) -> int:
        overhead = MAX_OVERHEAD_BYTES if self.sealed_market else 0
        return compute_max_parameters_bytes(self.architecture) + overhead

    def validate(self, content: bytes) -> None:
        """Raise Invalid unless a file is a valid plain model, or has the header of a model sealed for this project."""
        if not is_sealed(content):
            validate_length(len(content), compute_max_parameters_bytes(self.architecture))
            validate_submission(self.architecture, content)
            return
        seller = read_header(content).seller
        if (seller.market, seller.project_id) != (self.sealed_market, self.project_id):
            raise Invalid(
                Reason.BAD_SEAL, "the model is sealed for another project, or this one takes no sealed models"
            )


@dataclass(frozen=True)
class OwnStore:
    """An operator's store: a reader of its blocks, a callback for each uploaded file, and its denylist.

    `validate_queued` raises Retry(STORE_FULL) unless a model of that size could be kept until its turn.
    """

    find_block: FindBlock
    on_stored: Callable[[BlockId], Awaitable[None]]
    validate_queued: Callable[[int], Awaitable[None]]
    denylist: DenylistFile = field(default_factory=DenylistFile)


class UploadHandlers:
    """The request handlers for uploads. They serve the projects of `owners`, or all projects if that is empty."""

    def __init__(
        self,
        fetch_project: FetchProject,
        artefacts: ArtefactReader,
        writer: ArtefactWriter,
        quotas: Quotas,
        *,
        owners: Collection[Address] = (),
        competitions: Competitions | None = None,
        store: OwnStore | None = None,
    ) -> None:
        """An operator's gateway passes its `store`, and then takes a competition's model only in its turn."""
        self._fetch_project = fetch_project
        self._artefacts = artefacts
        self._writer = writer
        self._quotas = quotas
        self._competitions = competitions
        self._owners = owners
        self._store = store
        self._over_limit = asyncio.Lock()
        self.receiver = Receiver(
            Spool(), quotas.address_bytes, quotas.address_header, store.find_block if store else None
        )

    def build_routes(self) -> list[web.RouteDef]:
        """Return the aiohttp routes of the upload API."""
        project = "/v1/projects/{project}"
        return [
            web.get(FORMATS_PATH, self.on_formats),
            web.get(project, self.on_project),
            *build_upload_routes(f"{project}/submissions", self.on_submission),
            *build_upload_routes(f"{project}/test-set", self.on_test_set),
            *build_upload_routes(f"{project}/metadata", self.on_metadata),
            *self.receiver.build_routes(),
        ]

    async def on_formats(self, _request: web.Request) -> web.Response:
        """Tell a host, before it pays, whether this release could accept its test set after the deadline."""
        return web.json_response({"formats": KNOWN_FORMATS})

    async def on_project(self, request: web.Request) -> web.Response:
        """Tell a client, before it pays a bond, whether an upload would be accepted and what the size limit is."""
        caller = await self._admit(request)
        await self._refuse_newcomer_if_listed(caller)
        rules = await self._fetch_rules(caller)
        length = validate_length(parse_length(request), rules.max_bytes)
        if caller.due_model is None:
            self._quotas.address_bytes.validate(caller.client, length)
            self._quotas.project_bytes.validate(str(caller.project_id), length)
            has_queue = caller.project.head < caller.project.submission_count
            if self._store is not None and rules.sealed_market and has_queue:
                await self._store.validate_queued(length)
        self.receiver.validate_room(length)
        await self._writer.validate_room(length)
        return web.json_response({"max_bytes": rules.max_bytes})

    async def on_submission(self, request: web.Request) -> web.Response:
        """Validate and store an uploaded model.

        The file is garbage-collected later unless its CID is revealed on chain (see `pinning`). The model of a
        competition's best claim is pinned at once, because its author's bond depends on it.
        """
        caller = await self._admit(request, has_deadline="salt" in request.query)
        competitions, claimed = self._competitions, caller.due_model
        is_competition = competitions is not None and await competitions.fetch_is_competition(caller.project_id)
        is_secret = is_competition and self._store is not None  # an operator may be a rival
        if is_secret and claimed is None:
            raise Invalid(Reason.WRONG_PHASE, "a competition's entry is accepted only in its turn, with cid and salt")
        cid = await self._store_model(request, caller, is_secret=is_secret)
        if cid == claimed and competitions is not None and is_competition:
            with suppress(Retry):  # the file is stored, and `pinning` tries again after the reveal
                await self._writer.pin(cid, end=await competitions.fetch_pin_expiry(caller.project))
        return await self._respond(cid)

    async def on_test_set(self, request: web.Request) -> web.Response:
        """Store and pin a competition's test set, after checking it against the hash that the owner published.

        Only that one file is accepted, so it does not count against the project's storage quota.
        """
        caller = await self._admit(request, has_deadline=True)
        if self._competitions is None:
            raise Invalid(Reason.NOT_FOUND, "this service does not accept test sets")
        competition = await self._competitions.fetch_releasable(caller.project_id, caller.project)
        file = await read_file(request, await self._competitions.fetch_test_set_limit(caller.project), name="test sets")
        if file.manifest:
            await self._competitions.validate_test_set(caller.project, competition, file.manifest.root.cid)
        # Anybody can download a released test set, and upload it again.
        is_due = competition.phase in (Phase.AWAITING_TEST_SET, Phase.CHECKING) or caller.due_model is not None
        async with self.receiver.receive(file, _choose_priority(file, is_due=is_due)) as content:
            cid = await identify(file, content)
            await self._competitions.validate_test_set(caller.project, competition, cid)
            await self._pin_test_set(cid, content, await self._competitions.fetch_pin_expiry(caller.project))
        return await self._respond(cid)

    async def on_metadata(self, request: web.Request) -> web.Response:
        """Validate and store a project's new metadata file. It is pinned once its CID is set on chain."""
        await self._admit(request)
        file = await read_file(request, MAX_METADATA_BYTES, name="metadata files")
        async with self.receiver.receive(file) as content:
            parse_metadata(content)
            cid = await self._writer.add(content, is_pinned=False)
        return await self._respond(cid)

    async def _refuse_newcomer_if_listed(self, caller: Caller) -> None:
        """Keep new bonds out of a continuous project that is taken down. A competition's entrants must still claim."""
        if self._store is None or caller.project_id not in (denylist := self._store.denylist.read()).projects:
            return
        if not (self._competitions and await self._competitions.fetch_is_competition(caller.project_id)):
            denylist.validate_project(caller.project_id)

    async def _admit(self, request: web.Request, *, has_deadline: bool = False) -> Caller:
        """Rate-limit a request and look up its project. Raises Invalid(NOT_FOUND) unless the project is served here."""
        client = name_client(request, self._quotas.address_header)
        try:
            self._quotas.requests.take(client)
        except Invalid:
            if not (has_deadline and is_proxy(client)):
                raise
            async with self._over_limit:  # somebody else may have used up the limit, so this request only waits
                return await self._fetch_caller(request, client)
        return await self._fetch_caller(request, client)

    async def _fetch_caller(self, request: web.Request, client: str) -> Caller:
        project_id = parse_project_id(request)
        try:
            project = await self._fetch_project(project_id)
        except Invalid as error:
            raise Invalid(Reason.NOT_FOUND, "there is no such project", project_id=project_id) from error
        if self._owners and project.owner not in self._owners:
            raise Invalid(Reason.NOT_FOUND, "this upload service does not serve the project", project_id=project_id)
        model = await self._competitions.find_due_model(project_id, request.query) if self._competitions else None
        return Caller(client, project_id, project, model)

    async def _fetch_rules(self, caller: Caller) -> ModelRules:
        raw = await self._artefacts.fetch(caller.project.params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
        market = await self._competitions.find_sealed_market(caller.project_id) if self._competitions else None
        return ModelRules(caller.project_id, parse_any_architecture(raw), market)

    async def _store_model(self, request: web.Request, caller: Caller, *, is_secret: bool) -> Cid:
        rules = await self._fetch_rules(caller)
        file = await read_file(request, rules.max_bytes, name=PARAMETERS)

        def admit(cid: Cid, charge: Callable[[str, int], None]) -> None:
            if cid != caller.due_model:
                if is_secret:
                    raise Invalid(Reason.CID_MISMATCH, "the file is not the entry whose turn it is")
                charge(str(caller.project_id), file.size)

        quota, is_due = self._quotas.project_bytes, caller.due_model is not None
        if file.manifest:
            admit(file.manifest.root.cid, quota.validate)
            is_due = file.manifest.root.cid == caller.due_model
        async with self.receiver.receive(file, _choose_priority(file, is_due=is_due)) as content:
            await asyncio.to_thread(rules.validate, content)
            admit(await identify(file, content), quota.take)
            return await self._writer.add(content, is_pinned=False)

    async def _respond(self, cid: Cid) -> web.Response:
        if self._store is not None:
            await self._store.on_stored(parse_cid(cid))
        return web.json_response({"cid": cid}, status=201)

    async def _pin_test_set(self, cid: Cid, content: bytes, end: PinEnd) -> None:
        try:
            await self._writer.pin(cid, end=end)  # succeeds if the store has the file, even when it is full
        except Retry:
            await self._writer.validate_room(len(content), is_pinned=True)
            await self._writer.add(content, is_pinned=False)  # a pin made here would never expire
            await self._writer.pin(cid, end=end)


def _choose_priority(file: IncomingFile, *, is_due: bool) -> Priority:
    """Return an admitted file's priority. A large body without a manifest could be anything until it has arrived."""
    if not is_due:
        return Priority.ANONYMOUS
    return Priority.COMMITTED if file.manifest or file.size <= CHUNK_BYTES else Priority.ENTRANT


def parse_project_id(request: web.Request) -> ProjectId:
    """Parse the project id in the request path. Raises Invalid(NOT_FOUND) if it is malformed."""
    text = request.match_info["project"]
    if not is_number(text) or int(text) > MAX_PROJECT:
        raise Invalid(Reason.NOT_FOUND, "the project id must be a number")
    return ProjectId(int(text))


def is_number(text: str) -> bool:
    """Return whether a string is an unsigned integer that is short enough to parse safely."""
    return text.isascii() and text.isdigit() and len(text) <= MAX_DIGITS


def parse_length(request: web.Request, name: str = "bytes") -> int:
    """Parse a size in the query, which defaults to 0. Raises Invalid(INCOMPLETE_REQUEST) if malformed."""
    text = request.query.get(name, "0")
    if not is_number(text):
        raise Invalid(Reason.INCOMPLETE_REQUEST, f"{name} is not a number")
    return int(text)


def validate_length(length: int, limit: int, *, name: str = PARAMETERS) -> int:
    """Check and return a file's declared length. Raises Invalid(OVERSIZE) if it exceeds `limit`."""
    if length > limit:
        raise Invalid(Reason.OVERSIZE, f"{name} have at most {limit} bytes", length=length)
    return length


async def read_file(request: web.Request, limit: int, *, name: str) -> IncomingFile:
    """Return the file that a request announces. Raises Invalid unless it has at most `limit` bytes."""
    file = await read_announcement(request)
    validate_length(file.size, limit, name=name)
    return file


async def identify(file: IncomingFile, content: bytes) -> Cid:
    """Return a received file's CID, without hashing its blocks a second time."""
    return file.manifest.root.cid if file.manifest else await asyncio.to_thread(compute_cid, content)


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
            response = build_problem_response(describe_problem(error.reason, status, error.message))
        except web.HTTPException as error:
            response = build_problem_response(describe_routing_error(error, request.method))
            response.headers.update(list_allowed(error))
        if request.path.startswith((API, "/ipfs/")) and not response.prepared:
            response.headers["Access-Control-Allow-Origin"] = "*"  # portal pages upload here; there are no logins
        return response

    return handle_errors


def build_problem_response(problem: Problem) -> web.Response:
    headers = {"Cache-Control": "no-store"} | ({"Retry-After": "1"} if problem.status in (429, 503) else {})
    return web.json_response(asdict(problem), status=problem.status, content_type=PROBLEM_TYPE, headers=headers)
