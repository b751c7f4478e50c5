"""The table of API endpoints, from which both the routes and the OpenAPI document are built."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from functools import partial
from typing import Any, Final

import msgspec
from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.agreement import Agreement
from services.portal.api.responses import API, JSON, Bodies, respond
from services.portal.api.spreadsheet import write_class_leaderboard, write_leaderboard
from services.portal.projection.database import Database
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import read_account
from services.portal.projection.reads.conduct import read_conduct
from services.portal.projection.reads.fees import GetRelease
from services.portal.projection.reads.offers import ProjectFilter, list_offers, sum_paid
from services.portal.projection.reads.queries import Part
from services.portal.projection.reads.standings import list_standings, paginate
from services.portal.projection.reads.story import explain, read_story
from services.portal.schemas import (
    AccountSummary,
    Change,
    Claim,
    Conduct,
    Health,
    LeaderboardRow,
    Operator,
    Page,
    ParametersForm,
    Project,
    Stats,
    Submission,
    SubmissionStory,
    Task,
)
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.web.problems import Problem

MAX_NUMBER: Final = 2**63 - 1  # the largest SQL BIGINT
NUMBER: Final = {"type": "integer", "minimum": 0, "maximum": MAX_NUMBER}
ADDRESS: Final = {"type": "string", "pattern": "^0x[0-9a-fA-F]{40}$"}
PARAMETERS: Final[Mapping[str, tuple[str, Mapping[str, object]]]] = {
    "project": ("A project's number: 1, 2, 3, …", NUMBER),
    "submission": ("A submission's number in its project; 0 is the baseline.", NUMBER),
    "operator": ("An operator's address.", {"type": "string", "pattern": "^0x[0-9a-f]{40}$"}),
    "task": ("A task's id.", {"type": "string", "pattern": "^0x[0-9a-f]{64}$"}),
    "after": ("A cursor: the previous page's `next`, or the `sequence` of an event.", {"type": "string"}),
    "limit": ("The maximum page size.", {"type": "integer", "minimum": 1, "maximum": queries.MAX_LIMIT}),
    "account": ("An account's address.", ADDRESS),
    "contributor": ("Only submissions from this address.", ADDRESS),
    "prefix": ("Only CIDs that start like this. Send a few characters to keep your own secret.", {"type": "string"}),
    "tag": ("Only projects with this tag.", {"type": "string"}),
    "kind": ("Only projects of this kind, such as `regression`.", {"type": "string"}),
    "type": ("Only projects of this type: `continuous`, `competition` or `class`.", {"type": "string"}),
    "token": ("Only projects that pay in this token; the zero address means ETH.", ADDRESS),
    "text": ("Only projects with this text in title, description or tags.", {"type": "string"}),
}
PAGING: Final = ("after", "limit")
WISHES: Final = tuple(field.name for field in fields(ProjectFilter))
MAX_OPTION: Final = 200  # characters; a tag has at most 120


@dataclass(frozen=True)
class Question:
    """A parsed request: its path parameters, the requested page of a list, and other query parameters."""

    path: Mapping[str, str]
    part: Part
    options: Mapping[str, str] = field(default_factory=dict)

    def get_number(self, name: str) -> int:
        """Parse a path parameter as a non-negative integer. Raises Invalid(BAD_ARGUMENT)."""
        text = self.path[name]
        if not (text.isascii() and text.isdecimal() and len(text) < 20 and int(text) <= MAX_NUMBER):
            raise Invalid(Reason.BAD_ARGUMENT, f"{name} is not a number", found=text[:64])
        return int(text)

    def get_bytes(self, name: str, length: int) -> bytes:
        """Parse a hexadecimal path parameter of `length` bytes. Raises Invalid(BAD_ARGUMENT)."""
        text = self.path[name]
        try:
            value = bytes.fromhex(text.removeprefix("0x"))
        except ValueError:
            value = b""
        if len(value) != length:
            raise Invalid(Reason.BAD_ARGUMENT, f"{name} is not 0x and {2 * length} digits", found=text[:80])
        return value


@dataclass(frozen=True)
class Endpoint:
    """One GET endpoint of the API. `find` loads the response, and `answer` is the response's type."""

    path: str
    summary: str
    answer: Any
    find: Callable[[AsyncConnection, Question], Awaitable[Any]]
    options: tuple[str, ...] = ()  # query parameters that filter a list
    is_shared: bool = True  # cacheable; false if the response can change while the database does not
    content_type: str = JSON
    encode: Callable[[Any], bytes] = msgspec.json.encode
    is_failing: Callable[[Any], bool] | None = None  # for uptime monitors: never cached, and 503 if this is true

    @property
    def has_parts(self) -> bool:
        """Whether the response is a paginated list."""
        return getattr(self.answer, "__origin__", None) is Page


def parse_project_filter(options: Mapping[str, str]) -> ProjectFilter:
    """Build a project filter from query parameters. Raises Invalid(BAD_ARGUMENT) if `token` is not an address."""
    if "token" in options:
        read_account_name(options["token"])
    return ProjectFilter(**options)


async def find_leaders(connection: AsyncConnection, asked: Question) -> Page[LeaderboardRow]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return await queries.list_leaders(connection, project, asked.part)


async def find_table(connection: AsyncConnection, asked: Question) -> str:
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.is_class:
        return write_class_leaderboard(project, await list_standings(connection, project))
    return write_leaderboard(await queries.list_best(connection, project))


async def find_submissions(connection: AsyncConnection, asked: Question) -> Page[Submission]:
    project = await queries.find_project(connection, asked.get_number("project"))
    contributor = asked.options.get("contributor")
    chosen = None if contributor is None else read_account_name(contributor)
    return await queries.list_submissions(connection, project.project_id, asked.part, contributor=chosen)


async def find_champions(connection: AsyncConnection, asked: Question) -> Page[Submission]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return paginate((await queries.list_champions(connection, project.project_id))[::-1], asked.part)


async def find_claims(connection: AsyncConnection, asked: Question) -> Page[Claim]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return await queries.list_claims(connection, project.project_id, asked.part)


def read_account_name(text: str) -> str:
    """Normalize an address to the form that responses use. Raises Invalid(BAD_ARGUMENT)."""
    try:
        return format_address(parse_address(text))
    except ValueError as error:
        raise Invalid(Reason.BAD_ARGUMENT, str(error)[:100]) from error


async def find_stats(connection: AsyncConnection, _asked: Question) -> Stats:
    return replace(await queries.read_stats(connection), paid=tuple(await sum_paid(connection)))


def build_endpoints(get_release: GetRelease) -> tuple[Endpoint, ...]:
    """Return the API's main endpoints. Fees and lost bonds depend on the release of a project's market."""
    return (
        Endpoint(
            "projects", "Projects, the newest first", Page[Project], lambda db, q: queries.list_projects(db, q.part)
        ),
        Endpoint(
            "offers",
            "Open projects that can pay a reward, the highest reward first",
            Page[Project],
            lambda db, q: list_offers(db, parse_project_filter(q.options), q.part),
            options=WISHES,
        ),
        Endpoint(
            "accounts/{account}",
            "An account's activity and balances",
            AccountSummary,
            lambda db, q: read_account(db, q.get_bytes("account", 20)),
        ),
        Endpoint(
            "projects/{project}",
            "One project",
            Project,
            lambda db, q: queries.find_project(db, q.get_number("project")),
        ),
        Endpoint(
            "projects/{project}/parameters",
            "The format of a project's model files",
            ParametersForm,
            lambda db, q: queries.find_parameters_form(db, q.get_number("project")),
        ),
        Endpoint(
            "projects/{project}/leaderboard",
            "A project's scored submissions, best first",
            Page[LeaderboardRow],
            find_leaders,
        ),
        Endpoint(
            "projects/{project}/leaderboard.csv",
            "A project's leaderboard as CSV",
            str,
            find_table,
            content_type="text/csv",
            encode=str.encode,
        ),
        Endpoint(
            "projects/{project}/champions",
            "A project's baseline and every submission that has won, the newest first",
            Page[Submission],
            find_champions,
        ),
        Endpoint(
            "projects/{project}/submissions",
            "A project's submissions, the newest first",
            Page[Submission],
            find_submissions,
            options=("contributor",),
        ),
        Endpoint(
            "projects/{project}/submissions/{submission}",
            "One submission, with its timeline and votes",
            SubmissionStory,
            lambda db, q: read_story(db, q.get_number("project"), q.get_number("submission"), get_release),
        ),
        Endpoint("projects/{project}/claims", "A competition's claims, the highest first", Page[Claim], find_claims),
        Endpoint(
            "operators", "Operators, by address", Page[Operator], lambda db, q: queries.list_operators(db, q.part)
        ),
        Endpoint(
            "operators/{operator}",
            "One operator",
            Operator,
            lambda db, q: queries.find_operator(db, q.get_bytes("operator", 20)),
        ),
        Endpoint(
            "operators/{operator}/conduct",
            "An operator's vote latency, abstentions and earnings",
            Conduct,
            lambda db, q: read_conduct(db, q.get_bytes("operator", 20), get_release),
        ),
        Endpoint("tasks", "Tasks, the newest first", Page[Task], lambda db, q: queries.list_tasks(db, q.part)),
        Endpoint("tasks/{task}", "One task", Task, lambda db, q: queries.find_task(db, q.get_bytes("task", 32))),
        Endpoint("stats", "Totals for the whole marketplace", Stats, find_stats),
    )


ENDPOINTS: Final = build_endpoints(lambda _project_id: NEWEST)  # for describing the API without a deployment


def build_health(runtime: Runtime, chain_id: int, count_behind: Callable[[], int], agreement: Agreement) -> Endpoint:
    """Build the endpoint that reports the portal's sync status. `count_behind` returns the consumer lag."""

    async def find(connection: AsyncConnection, _asked: Question) -> Health:
        stats = await queries.read_stats(connection)
        health = runtime.health
        return Health(
            is_ready=health.is_live and not health.get_unmet_conditions(),
            waiting_for=health.get_unmet_conditions(),
            chain_id=chain_id,
            block=stats.block,
            block_at=stats.block_at,
            records_behind=count_behind(),
            agreed_block=agreement.block,
            difference=explain(Reason.PROJECTION_DIFFERS) if agreement.differences else None,
        )

    return Endpoint("health", "The website's sync status", Health, find, is_shared=False)


def build_api(database: Database, bodies: Bodies, endpoints: Sequence[Endpoint]) -> list[web.RouteDef]:
    """Build a route for each endpoint, and one for the OpenAPI document."""
    document = msgspec.json.encode(build_document(endpoints))

    async def on_document(request: web.Request) -> web.Response:
        return respond(request, document, JSON)

    routes = [web.get(API + endpoint.path, _build_handler(endpoint, database, bodies)) for endpoint in endpoints]
    return [*routes, web.get(f"{API}openapi.json", on_document)]


def read_request(request: web.Request, *, has_parts: bool, options: Sequence[str] = ()) -> Question:
    """Parse a request's parameters. Raises Invalid(BAD_ARGUMENT) for an invalid one.

    Only the API rejects unknown ones, because newsletters and social networks add their own to links to a page.
    """
    given = dict(request.query)
    after, limit = (given.pop(name, None) for name in PAGING) if has_parts else (None, None)
    if (unknown := given.keys() - options) and request.path.startswith(API):
        raise Invalid(Reason.BAD_ARGUMENT, f"unknown options: {', '.join(sorted(unknown))[:64]}")
    given = {name: given[name] for name in options if name in given}
    if any(len(text) > MAX_OPTION for text in given.values()):
        raise Invalid(Reason.BAD_ARGUMENT, f"an option is longer than {MAX_OPTION} characters")
    if limit is None:
        return Question(request.match_info, Part(after), given)
    if not (limit.isascii() and limit.isdecimal() and len(limit) < 4):
        raise Invalid(Reason.BAD_ARGUMENT, "limit is not a number", found=limit[:64])
    return Question(request.match_info, Part(after, int(limit)), given)


def build_document(endpoints: Sequence[Endpoint]) -> dict[str, Any]:
    """Build the OpenAPI 3.1 document from the endpoints and their response types."""
    types = [*(endpoint.answer for endpoint in endpoints), Change, Problem]
    schemas, components = msgspec.json.schema_components(types, ref_template="#/components/schemas/{name}")
    *answers, change, wrong = schemas
    problem = {"description": "An error", "content": {"application/problem+json": {"schema": wrong}}}
    paths = {
        API + endpoint.path: {"get": _build_openapi_operation(endpoint, schema, problem)}
        for endpoint, schema in zip(endpoints, answers, strict=True)
    }
    stream = {
        "summary": "A stream of server-sent events, each with a Change as its data",
        "operationId": "events",
        "parameters": [_describe_parameter("after", "query")],
        "responses": {
            "200": {"description": "The stream", "content": {"text/event-stream": {"schema": change}}},
            "default": problem,
        },
    }
    return {
        "openapi": "3.1.0",
        "info": {"title": "Zarathustra portal", "version": "1", "license": {"name": "Apache-2.0"}},
        "paths": {**paths, f"{API}events": {"get": stream}},
        "components": {"schemas": components},
    }


def _build_handler(
    endpoint: Endpoint, database: Database, bodies: Bodies
) -> Callable[[web.Request], Awaitable[web.Response]]:
    async def load_body(question: Question) -> bytes:
        async with database.read() as connection:
            return endpoint.encode(await endpoint.find(connection, question))

    async def handle(request: web.Request) -> web.Response:
        if endpoint.is_failing is not None:  # the query is ignored, because monitors add one to bypass caches
            async with database.read() as connection:
                found = await endpoint.find(connection, Question(request.match_info, Part(None)))
            status = 503 if endpoint.is_failing(found) else 200
            return web.json_response(body=endpoint.encode(found), status=status, headers={"Cache-Control": "no-store"})
        question = read_request(request, has_parts=endpoint.has_parts, options=endpoint.options)
        search = partial(load_body, question)
        body = await (bodies.get(request.path_qs, search) if endpoint.is_shared else search())
        return respond(request, body, endpoint.content_type)

    return handle


def _build_openapi_operation(endpoint: Endpoint, schema: Any, problem: Any) -> dict[str, Any]:
    in_path = [name[1:-1] for name in endpoint.path.split("/") if name.startswith("{")]
    parameters = [_describe_parameter(name, "path") for name in in_path]
    in_query = (*PAGING, *endpoint.options) if endpoint.has_parts else endpoint.options
    parameters += [_describe_parameter(name, "query") for name in in_query]
    response = {"description": endpoint.summary, "content": {endpoint.content_type: {"schema": schema}}}
    return {
        "summary": endpoint.summary,
        "operationId": endpoint.path.replace("{", "").replace("}", "").replace("/", "-"),
        "parameters": parameters,
        "responses": {
            **dict.fromkeys(("200", "503") if endpoint.is_failing else ("200",), response),
            "default": problem,
        },
    }


def _describe_parameter(name: str, place: str) -> dict[str, Any]:
    meaning, schema = PARAMETERS[name]
    return {"name": name, "in": place, "required": place == "path", "description": meaning, "schema": schema}
