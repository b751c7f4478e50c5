"""File downloads: a project's files, instructions, calendar and badge, the network file, and verdicts' receipts."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from typing import Final

from aiohttp import web
from yarl import URL

from services.portal.api.cache import SingleFlightCache
from services.portal.api.endpoints import read_request
from services.portal.api.responses import BINARY, HEADERS, JSON, build_cache_headers, is_known, respond
from services.portal.artefacts import fetch_spec
from services.portal.client_wheel import ClientWheel
from services.portal.pages.badge import draw_badge
from services.portal.pages.brief import Briefs
from services.portal.pages.schedule import write_calendar
from services.portal.projection.database import Database
from services.portal.projection.reads import queries
from services.portal.projection.reads.story import VerdictLocation, find_verdict
from services.portal.relayers import Relayers
from services.portal.schemas import Project
from services.portal.sealed_models import open_pieces, require_champion_key, require_key
from services.portal.settings import Settings
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.headers import fetch_seed_header
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.posted import fetch_posted
from zarathustra.core.competition import Periods
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.evaluators.holdout import find_test_set_cid
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.metadata import MAX_BYTES, Metadata, restore_terms
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.receipt import Receipt, encode_receipt
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, RateLimiter, name_client
from zarathustra.store.cid import parse_cid
from zarathustra.store.port import ArtefactSource
from zarathustra.store.unixfs import Walk

MAX_FILE_BYTES: Final = 288 * 1024 * 1024 + MAX_OVERHEAD_BYTES  # the largest file that gateways take
MAX_FILES: Final = 4  # concurrent downloads per client
MAX_RECEIPTS: Final = 500  # cached, because each one uses up requests of the RPC provider's quota
NEW_RECEIPTS: Final = 30  # per client and minute, because failed receipts are not cached
MARKDOWN: Final = "text/markdown"
CALENDAR: Final = "text/calendar"
SVG: Final = "image/svg+xml"

# Where to find the CID of each project file, by the name that `project pull` gives it.
FILES: Final[Mapping[str, Callable[[Project], str | None]]] = {
    "architecture.json": lambda project: project.terms.architecture_cid,
    "evaluator": lambda project: project.terms.evaluator_cid,
    "champion.safetensors": lambda project: project.champion_cid,
    "metadata.json": lambda project: project.metadata_cid,
    "published-metadata.json": lambda project: project.published_metadata_cid,
    "preprocessing.json": lambda project: project.about.preprocessing_cid if project.about else None,
    "data.safetensors": lambda project: project.measure.data_cid if project.measure else None,
}


class Downloads:
    """Serves files from the database, from IPFS and, if the portal has an RPC node, from the chain."""

    def __init__(
        self,
        database: Database,
        artefacts: ArtefactSource,
        settings: Settings,
        deployment: Deployment,
        *,
        record: DeploymentRecord | None,
        network_file: bytes | None,
        rpc: Rpc | None,
        relayers: Relayers,
    ) -> None:
        self._database = database
        self._artefacts = artefacts
        self._settings = settings
        self._record = record
        self._network_file = network_file
        self._rpc = rpc
        self._relayers = relayers
        self._places = ConcurrencyLimiter(MAX_FILES)
        self._new_receipts = RateLimiter(NEW_RECEIPTS)
        self._receipts = SingleFlightCache[tuple[VerdictLocation, Outcome], bytes](MAX_RECEIPTS)
        chosen = record.parameters if record else None
        periods = Periods(chosen.release_delay_s, chosen.claim_time_s, chosen.turn_time_s) if chosen else None
        self.briefs = Briefs(
            deployment,
            periods,
            settings.public_software_url or "",
            self.has_network,
            relayers,
            settings.private_network,
        )

    def build_routes(self) -> list[web.RouteDef]:
        project = "/projects/{project}"
        return [
            web.get("/network.json", self.on_network),
            ClientWheel().build_route(),
            web.get(f"{project}/brief.md", self.on_brief),
            web.get(f"{project}/calendar.ics", self.on_calendar),
            web.get(f"{project}/champion.svg", self.on_badge),
            web.get(f"{project}/files/{{name}}", self.on_file),
            web.get(f"{project}/submissions/{{submission}}/receipt.json", self.on_receipt),
            web.get(f"{project}/submissions/{{submission}}/model.safetensors", self.on_champion),
        ]

    async def on_network(self, request: web.Request) -> web.Response:
        """Serve the network file for `zarathustra config init`."""
        if self._network_file is None:
            raise Invalid(Reason.NOT_FOUND, "the website has no public endpoints; ask an operator for the network file")
        return respond(request, self._network_file, JSON)

    @property
    def settings(self) -> Settings:
        return self._settings

    @property
    def explorer_url(self) -> str:
        """The network's block explorer, without a trailing slash; empty if it has none."""
        return (self._settings.public_explorer_url or "").rstrip("/")

    @property
    def has_receipts(self) -> bool:
        """Whether the portal can serve verdict receipts, whose signatures it reads from an RPC node."""
        return self._rpc is not None and self._record is not None

    @property
    def has_network(self) -> bool:
        """Whether the portal has the public endpoints that the network file needs."""
        return self._network_file is not None

    async def on_brief(self, request: web.Request) -> web.Response:
        """Serve the instructions for entering a model, as Markdown."""
        project = await self._find_project(request)
        async with self._database.read() as connection:
            write = await self.briefs.prepare(connection, project)
        return respond(request, write(self.find_url(request)), MARKDOWN)

    async def on_calendar(self, request: web.Request) -> web.Response:
        """Serve a competition's dates as an iCalendar file."""
        project = self._relayers.apply_deadline_margin(await self._find_project(request))
        if project.competition is None or project.competition.deadline is None:
            raise Invalid(Reason.NOT_FOUND, "the project is not an opened competition, so it has no calendar")
        url = f"{self.find_url(request)}/projects/{project.project_id}"
        return respond(request, write_calendar(project, project.competition, url), CALENDAR)

    async def on_badge(self, request: web.Request) -> web.Response:
        """Serve a README badge with the champion's score and the prize."""
        response = respond(request, draw_badge(await self._find_project(request)), SVG)
        response.headers["Cross-Origin-Resource-Policy"] = "cross-origin"
        response.headers["Cache-Control"] = "max-age=300"  # GitHub's image proxy honours this
        return response

    async def on_file(self, request: web.Request) -> web.StreamResponse:
        """Serve one of a project's files as an attachment, because its content is untrusted.

        The file is streamed block by block, so a slow source or client neither fills memory nor blocks others.
        """
        project, name = await self._find_project(request), request.match_info["name"]
        with self._places.hold(name_client(request, self._settings.client_address_header)):
            if name == "metadata.json" and project.metadata_cid != project.published_metadata_cid:
                return respond(request, await self._fetch_edited_metadata(project), BINARY)
            cid = await self._find_file(project, name)
            key = require_champion_key(project) if name == "champion.safetensors" else None
            return await self._send_attachment(request, cid, name, key)

    async def on_champion(self, request: web.Request) -> web.StreamResponse:
        """Serve the weights of the baseline or of a winner. Anybody could host files here as losing submissions."""
        asked = read_request(request, has_parts=False)
        project_id, index = asked.get_number("project"), asked.get_number("submission")
        async with self._database.read() as connection:
            champions = await queries.list_champions(connection, project_id)
        champion = next((champion for champion in champions if champion.index == index), None)
        if champion is None or champion.parameters_cid is None:
            raise Invalid(Reason.NOT_FOUND, "this submission is not one of the project's champions")
        key, name = require_key(champion), f"champion-{project_id}-{index}.safetensors"
        with self._places.hold(name_client(request, self._settings.client_address_header)):
            return await self._send_attachment(request, champion.parameters_cid, name, key)

    async def _send_attachment(
        self, request: web.Request, cid: str, name: str, key: bytes | None = None
    ) -> web.StreamResponse:
        """Send a file, or the model inside it if `key` opens it."""
        size = await self._artefacts.prepare(cid, max_bytes=MAX_FILE_BYTES)
        if is_known(request, cid):
            return web.Response(status=304, headers=build_cache_headers(cid))
        pieces = self._read_pieces(cid)
        if key is not None:
            size, pieces = await open_pieces(pieces, key, size)
        response = web.StreamResponse(headers={**HEADERS, **build_cache_headers(cid)})
        response.headers["Content-Disposition"] = f'attachment; filename="{name}"'
        response.content_type, response.content_length = BINARY, size
        await response.prepare(request)
        if request.method != "HEAD":
            try:
                async for piece in pieces:
                    await response.write(piece)
            except ConnectionError, Invalid, Retry:
                response.force_close()  # the headers are sent, so only the short body can signal the error
        return response

    async def _read_pieces(self, cid: str) -> AsyncIterator[bytes]:
        walk = Walk(parse_cid(cid), max_bytes=MAX_FILE_BYTES)
        left = [walk.root]
        while left:
            position = left.pop()
            opened = walk.open(position, await self._artefacts.fetch_block(position.block_id))
            yield opened.data
            left += reversed(opened.children)

    async def _fetch_edited_metadata(self, project: Project) -> bytes:
        """Return a project's latest metadata file, with the terms that it was published with."""
        published = Metadata(title="")
        with suppress(Invalid, Retry):
            published = (await fetch_spec(self._artefacts, {"metadata": project.published_metadata_cid})).metadata
        return restore_terms(published, await self._artefacts.fetch(project.metadata_cid, max_bytes=MAX_BYTES))

    async def _find_file(self, project: Project, name: str) -> str:
        """Return the CID of a project's file. Raises Invalid(NOT_FOUND)."""
        attachments = project.data_files.attachments if project.data_files else {}
        cid = FILES[name](project) if name in FILES else {**attachments, **project.linked_files}.get(name)
        if name == "base.safetensors":
            spec = await fetch_spec(self._artefacts, {"architecture": project.terms.architecture_cid})
            cid = find_named_cid(spec.get_file("architecture"))
        elif name == "test-set.safetensors" and project.competition and project.competition.test_set_digest:
            spec = await fetch_spec(self._artefacts, {"evaluator": project.terms.evaluator_cid})
            if spec.is_competition:
                digest = bytes.fromhex(project.competition.test_set_digest[2:])
                cid = find_test_set_cid(spec.get_file("evaluator"), digest)
        if cid is None:
            raise Invalid(Reason.NOT_FOUND, "the project has no such file")
        return cid

    async def on_receipt(self, request: web.Request) -> web.Response:
        """Serve the evidence for a verdict, which `zarathustra verify` checks."""
        asked = read_request(request, has_parts=False)
        place = ProjectId(asked.get_number("project")), SubmissionIndex(asked.get_number("submission"))
        async with self._database.read() as connection:
            submission = await queries.find_submission(connection, *place)
            verdict = await find_verdict(connection, *place)
        rpc, record = self._rpc, self._record
        if rpc is None or record is None or verdict is None or submission.outcome is None:
            raise Invalid(Reason.NOT_FOUND, "no receipt yet: `zarathustra verify --save` writes one")
        outcome = Outcome[submission.outcome]

        async def build_receipt() -> bytes:
            self._new_receipts.take(name_client(request, self._settings.client_address_header))
            posted = await fetch_posted(rpc, verdict.transaction_hash, verdict.task_id, verdict.block)
            receipt = Receipt(
                chain_id=record.chain_id,
                attestation_center=record.deployment.attestation_center,
                project_id=place[0],
                submission=place[1],
                transaction=verdict.transaction_hash,
                evaluation=posted.evaluation,
                approved=posted.approved,
                bitmap=posted.bitmap,
                signature=posted.signature,
                seed_header=(await fetch_seed_header(rpc, verdict.seed_block)).encoded,
                report_cid=posted.report_cid,
                report=await self._artefacts.fetch(posted.report_cid, max_bytes=MAX_REPORT_BYTES),
                outcome=outcome,
            )
            return encode_receipt(receipt)

        response = respond(request, await self._receipts.get((verdict, outcome), build_receipt), JSON)
        response.headers["Content-Disposition"] = f'attachment; filename="receipt-{place[0]}-{place[1]}.json"'
        return response

    def find_url(self, request: web.Request) -> str:
        """Return the portal's public URL: from the settings, or else from the request."""
        if self._settings.public_url:
            return self._settings.public_url.rstrip("/")
        try:
            return str(URL(f"{request.scheme}://{request.host}").origin())
        except ValueError as error:
            raise Invalid(Reason.BAD_ARGUMENT, "the request names no host") from error

    async def _find_project(self, request: web.Request) -> Project:
        asked = read_request(request, has_parts=False)
        async with self._database.read() as connection:
            return await queries.find_project(connection, asked.get_number("project"))
