"""A project's Data tab, and the downloads that the portal computes: its rows as tables and its champion as ONNX."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler

from services.portal.api.endpoints import read_request
from services.portal.api.responses import BINARY, HEADERS, respond
from services.portal.derived.runner import Refusal, Runner
from services.portal.derived.schema import Output
from services.portal.pages.description import read_description
from services.portal.pages.render import Renderer
from services.portal.pages.server import HTML
from services.portal.projection.database import Database
from services.portal.projection.reads import queries
from services.portal.projection.reads.clock import read_clock
from services.portal.schemas import DataSource, Project
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.kinds.previews.schema import TILE, Preview
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter

WAIT_SECONDS: Final = 8.0  # for a preview; after that the page comes without it
MAX_DOWNLOADS: Final = 4  # of all clients together: each holds its file in memory
DOWNLOAD_SECONDS: Final = 300.0
CHUNK_BYTES: Final = 256 * 1024
UNPROCESSABLE: Final = 422


class DataPages:
    """The routes of a project's Data tab and its computed downloads.

    They can wait a long time for the worker process, so they must not share the other pages' concurrency limit.
    """

    def __init__(
        self,
        database: Database,
        renderer: Renderer,
        runner: Runner,
        name_client: Callable[[web.Request], str],
        send_attachment: Handler | None = None,
    ) -> None:
        self._send_attachment = send_attachment  # serves a published file that has the name of a computed one
        self._database = database
        self._renderer = renderer
        self._runner = runner
        self._name_client = name_client
        self._downloads = ConcurrencyLimiter(MAX_DOWNLOADS)
        self._client_downloads = ConcurrencyLimiter(1)

    def build_routes(self) -> list[web.RouteDef]:
        """Build the Data tab's routes. Register them before the catch-all route for a project's files."""
        project = "/projects/{project}"
        return [
            web.get(f"{project}/data", self.on_page),
            web.get(f"{project}/data/samples.png", self.on_samples),
            web.get(rf"{project}/files/{{name:champion\.onnx}}", partial(self.on_file, Output.ONNX)),
            web.get(rf"{project}/files/{{name:train\.parquet}}", partial(self.on_file, Output.TABLE)),
            web.get(rf"{project}/files/{{name:train\.csv}}", partial(self.on_file, Output.CSV)),
            web.get(rf"{project}/files/{{name:test-set\.csv}}", partial(self.on_file, Output.TEST_CSV)),
        ]

    async def on_page(self, request: web.Request) -> web.Response:
        """Serve a project's Data tab. If there is no preview, the page says why and still offers the downloads."""
        project = await self._find_project(request)
        preview, problem = None, ""
        try:
            async with asyncio.timeout(WAIT_SECONDS):
                preview = await self._find_preview(request, project)
        except TimeoutError:
            pass
        except Retry:
            problem = "no IPFS node serves the project's files right now"
        except Invalid as error:
            problem = "the website is busy" if error.reason is Reason.TOO_MANY_REQUESTS else error.message
        formulas = read_description(project).formulas
        tables = list_tables(project, preview) if preview else {}
        async with self._database.read() as connection:
            has_base = await queries.has_base(connection, project)
        values = {"preview": preview, "problem": problem, "formulas": formulas, "tile": TILE, "tables": tables}
        return respond(request, await self._render("data.html", project, {**values, "has_base": has_base}), HTML)

    async def on_samples(self, request: web.Request) -> web.Response:
        """Serve the sample images as one PNG file, which the portal has encoded itself."""
        preview = await self._find_preview(request, await self._find_project(request))
        if not preview.sprite:
            raise Invalid(Reason.NOT_FOUND, "the project's data are not images")
        return web.Response(body=preview.sprite, content_type="image/png", headers={"Cache-Control": "max-age=300"})

    async def on_file(self, output: Output, request: web.Request) -> web.StreamResponse:
        """Serve a computed file, or a page that says why the portal cannot compute it."""
        project, name = await self._find_project(request), request.match_info["name"]
        if self._send_attachment and project.data_files and name in project.data_files.attachments:
            return await self._send_attachment(request)
        if output is Output.ONNX and not project.entry.is_runnable:
            raise Invalid(Reason.NOT_FOUND, "the entries are files of predictions, so there is nothing to export")
        if output is Output.ONNX and project.has_own_loss:
            raise Invalid(Reason.NOT_FOUND, "the graph ends in the host's loss: use `project export --hugging-face`")
        if output is Output.ONNX and project.champion_cid is None:
            raise Invalid(Reason.NOT_FOUND, "the project has no champion yet")
        if output is not Output.ONNX and name not in list_tables(project, await self._find_preview(request, project)):
            raise Invalid(Reason.NOT_FOUND, "the project has no such file")
        client = self._name_client(request)
        with self._client_downloads.hold(client), self._downloads.hold("all"):
            result = await self._runner.compute(output, project, client=client)
            if not isinstance(result, Refusal):
                return await _send_in_chunks(request, result, name)
        page = await self._render("not_converted.html", project, {"file": name, "why": result.why})
        return web.Response(status=UNPROCESSABLE, body=page, content_type=HTML, charset="utf-8")

    async def _find_preview(self, request: web.Request, project: Project) -> Preview:
        """Return a project's preview. Raises Retry, and Invalid with the reason why it has none."""
        if project.measure is None:
            raise Invalid(Reason.NOT_FOUND, "the website has not been able to read the project's evaluator")
        recovered = b""
        if table := read_description(project).table:
            with suppress(Invalid):
                recovered = encode_preprocessing(table)
        result = await self._runner.compute(
            Output.PREVIEW, project, client=self._name_client(request), recovered=recovered
        )
        if isinstance(result, Refusal):
            raise Invalid(Reason.NOT_FOUND, result.why)
        return msgspec.msgpack.decode(result, type=Preview)

    async def _find_project(self, request: web.Request) -> Project:
        project_id = read_request(request, has_parts=False).get_number("project")
        async with self._database.read() as connection:
            return await queries.find_project(connection, project_id)

    async def _render(self, template: str, project: Project, values: dict[str, Any]) -> bytes:
        async with self._database.read() as connection:
            clock = await read_clock(connection)
        return await asyncio.to_thread(self._renderer.render, template, project=project, clock=clock, **values)


def list_tables(project: Project, preview: Preview) -> dict[str, str]:
    """Return the names and descriptions of the files that have a project's rows with their column names."""
    if not preview.table_name:
        return {}
    tables = {preview.table_name: "The training rows, with column names and in their original units"}
    tables.setdefault("train.csv", "The same rows as CSV for spreadsheets, with an apostrophe before any formula")
    if project.test_data is DataSource.HIDDEN and project.competition and project.competition.test_set_digest:
        tables["test-set.csv"] = "The released test rows, with the same columns"
    return tables


async def _send_in_chunks(request: web.Request, content: bytes, name: str) -> web.StreamResponse:
    """Send a file in chunks, and drop a client that reads it too slowly."""
    response = web.StreamResponse(headers={**HEADERS, "Content-Disposition": f'attachment; filename="{name}"'})
    response.content_type, response.content_length = BINARY, len(content)
    await response.prepare(request)
    try:
        async with asyncio.timeout(DOWNLOAD_SECONDS):
            for start in range(0, 0 if request.method == "HEAD" else len(content), CHUNK_BYTES):
                await response.write(content[start : start + CHUNK_BYTES])
    except ConnectionError, TimeoutError:
        response.force_close()
    return response
