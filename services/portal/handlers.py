"""The web pages' handlers: read the projection, fill a template."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection
from yarl import URL

from services.portal.agreement import Agreement
from services.portal.api.endpoints import WISHES, Question, read_question
from services.portal.api.responses import Bodies, build_policy, respond
from services.portal.downloads import Downloads
from services.portal.pages.formatting import tell_verdict
from services.portal.pages.home import find_offers
from services.portal.pages.plot import build_plot
from services.portal.pages.render import STATIC, Renderer, address_static, read_static
from services.portal.pages.server import HTML, PageServer
from services.portal.pages.verdict import build_verdict
from services.portal.projection.database import Database
from services.portal.projection.history import read_rotated_keys
from services.portal.projection.money import find_lost
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import list_entries, read_account
from services.portal.projection.reads.conduct import read_conduct
from services.portal.projection.reads.pulse import read_pulse
from services.portal.projection.reads.queries import Part
from services.portal.projection.reads.story import read_story
from services.portal.schemas import Submission
from zarathustra.chain.deployments.addresses import format_checksum
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.runtime.web.problems import Problem

FOREVER: Final = {"Cache-Control": "public, max-age=31536000, immutable"}
SIZES: Final = {"wide": (960, 300), "narrow": (360, 240)}  # of the plot: the words in it cannot shrink with the screen
FIRST: Final = Part(limit=10)  # what a project's page shows of its lists
DOTS: Final = Part(limit=100)
MAX_PRICES: Final = 10
THOUSANDTH: Final = 1_000  # in 10⁻⁶

ADDRESS: Final = re.compile(r"0x[0-9a-fA-F]{40}")

ORIGIN: Final = re.compile(r"https?://[A-Za-z0-9.:\[\]-]+")  # a ";" would begin another rule of the policy


class Pages:
    """Shows the projection to people."""

    def __init__(
        self,
        database: Database,
        bodies: Bodies,
        deployment: Deployment,
        agreement: Agreement,
        downloads: Downloads,
    ) -> None:
        self._downloads = downloads
        self._database = database
        self._deployment = deployment
        self._agreement = agreement
        self._renderer = Renderer(downloads.explorer_url)
        self._server = PageServer(database, bodies, self._renderer, downloads.find_url)

    def build_routes(self) -> list[web.RouteDef]:
        """Build a route for each page, and for the files that pages link to."""
        project = "/projects/{project}"
        return [
            web.get("/", self.on_start),
            web.get(project, self._server.show("project.html", self._find_project)),
            web.get(f"{project}/leaderboard", self._server.show("leaderboard.html", find_leaders, has_parts=True)),
            web.get(f"{project}/submissions", self._server.show("submissions.html", find_submissions, has_parts=True)),
            web.get(
                f"{project}/submissions/{{submission}}", self._server.show("submission.html", self._find_submission)
            ),
            web.get(f"{project}/claims", self._server.show("claims.html", find_claims, has_parts=True)),
            web.get(f"{project}/enter", self.on_entry),
            web.get("/accounts/{account}", self._server.show("account.html", self._find_account, has_parts=True)),
            web.get("/operators", self._server.show("operators.html", find_operators, has_parts=True)),
            web.get("/operators/{operator}", self._server.show("operator.html", find_conduct)),
            web.get("/network", self._server.show("network.html", self._find_network)),
            web.get("/static/{version}/{name}", on_static),
        ]

    def show_problem(self, problem: Problem) -> bytes:
        """Return the page that tells a person what went wrong. It needs no database."""
        return self._renderer.render("problem.html", problem=problem)

    async def on_start(self, request: web.Request) -> web.Response:
        """Answer with the projects to enter, or lead to the account, project or list that was searched for."""
        text = request.query.get("text", "").strip()
        if ADDRESS.fullmatch(text):
            raise web.HTTPSeeOther(f"/accounts/{text.lower()}")
        if "after" in request.query:
            return await self._server.show("all_projects.html", find_all, has_parts=True)(request)
        return await self._server.show("projects.html", find_offers, options=(*WISHES, "page"))(request)

    async def on_entry(self, request: web.Request) -> web.Response:
        """Answer with the page that works with the reader's wallet. It alone may reach the project's drop box."""
        asked = read_question(request, has_parts=False)
        async with self._database.read() as connection:
            project = await queries.find_project(connection, asked.get_number("project"))
        drop_box = project.about.drop_box if project.about else ""
        rpc_urls = self._downloads.rpc_urls
        values = {"project": project, "drop_box": drop_box, "deployment": self._deployment, "rpc_urls": rpc_urls}
        body = self._renderer.render("enter.html", **values)
        response = respond(request, body, HTML)
        response.headers["Content-Security-Policy"] = build_policy(*find_origin(drop_box))
        return response

    async def _find_project(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        found = await find_project(connection, asked)
        return {**found, "release": self._deployment.get_release(found["project"].project_id)}

    async def _find_submission(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        found = await find_submission(connection, asked)
        return {**found, "has_receipt": self._downloads.has_receipts}

    async def _find_account(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        account, in_turn = asked.get_bytes("account", 20), self._deployment.release.reveals_in_turn
        return {
            "summary": await read_account(connection, account),
            "entries": await list_entries(connection, account, asked.part, reveals_in_turn=in_turn),
        }

    async def _find_network(self, connection: AsyncConnection, _asked: Question) -> dict[str, Any]:
        contracts = {
            name: format_checksum(Address(value))
            for name, value in vars(self._deployment).items()
            if isinstance(value, bytes)
        }
        return {
            "chain_id": self._deployment.chain_id,
            "contracts": contracts,
            "agreement": self._agreement,
            "stats": await queries.read_stats(connection),
            "pulse": await read_pulse(connection),
            "has_network": self._downloads.has_network,
        }


def find_origin(address: str) -> tuple[str, ...]:
    """Return the origin of an owner's address as a policy names it; nothing for one that would say more there."""
    try:
        origin = str(URL(address).origin())
    except ValueError:
        return ()
    return (origin,) if ORIGIN.fullmatch(origin) else ()


async def find_all(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"projects": await queries.list_projects(connection, asked.part)}


async def find_project(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    shown = {
        "project": project,
        "form": await queries.read_parameters_form(connection, project.project_id),
        "submissions": await queries.list_submissions(connection, project.project_id, FIRST),
    }
    if project.competition is not None:
        return {**shown, "claims": await queries.list_claims(connection, project.project_id, FIRST)}
    stats = await queries.read_stats(connection)
    recent = await queries.list_submissions(connection, project.project_id, DOTS)
    champions = await queries.list_champions(connection, project.project_id)
    until = stats.block_at or project.created_at
    to_beat = None if project.obstacle else project.score_to_beat
    plots = {
        name: build_plot(champions, recent.items, until, width=width, height=height, to_beat=to_beat)
        for name, (width, height) in SIZES.items()
    }
    return {
        **shown,
        "plots": plots,
        "prices": list_prices(champions)[-MAX_PRICES:],
        "leaders": await queries.list_leaders(connection, project, FIRST, has_copies=False),
    }


@dataclass(frozen=True)
class Price:
    """What one gain cost the owner; `price`: for each 0.001 of it."""

    index: int
    score: int
    gain: int
    paid: str
    price: str


def list_prices(champions: Sequence[Submission]) -> list[Price]:
    """Return what each gain cost, by how much better it was on its own data."""
    return [
        Price(one.index, one.challenger_score, gain, one.reward, str(int(one.reward) * THOUSANDTH // gain))
        for one in champions
        if one.reward
        and one.challenger_score is not None
        and (gain := one.challenger_score - (one.champion_score or 0)) > 0
    ]


async def find_leaders(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    leaders = await queries.list_leaders(connection, project, asked.part, has_copies=False)
    return {"project": project, "leaders": leaders}


async def find_submissions(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    found = await queries.list_submissions(connection, project.project_id, asked.part)
    return {"project": project, "submissions": found}


async def find_claims(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.competition is None:
        raise Invalid(Reason.NOT_FOUND, "the project is not a competition, so it has no claims")
    return {"project": project, "claims": await queries.list_claims(connection, project.project_id, asked.part)}


async def find_submission(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    story = await read_story(connection, project.project_id, asked.get_number("submission"))
    one = story.submission
    widths = {name: width for name, (width, _height) in SIZES.items()} if one.index else {}
    keys = await read_rotated_keys(connection)
    claimed = None if story.claim is None else story.claim.gain
    pictures = {name: build_verdict(one, project.terms, width=width, claimed=claimed) for name, width in widths.items()}
    return {
        "project": project,
        "story": story,
        "verdict": tell_verdict(story, project),
        "pictures": pictures if pictures.get("wide") else None,
        "lost": str(find_lost(one, project.terms, story.claim)),
        "operators": {f"0x{key.hex()}": f"0x{name.hex()}" for key, name in keys.items()},
    }


async def find_operators(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"operators": await queries.list_operators(connection, asked.part)}


async def find_conduct(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"conduct": await read_conduct(connection, asked.get_bytes("operator", 20))}


async def on_static(request: web.Request) -> web.Response:
    """Answer with a file that pages link to."""
    name = request.match_info["name"]
    if name not in STATIC:
        raise Invalid(Reason.NOT_FOUND, "no such file")
    headers = FOREVER if request.path == address_static(name) else {"Cache-Control": "no-store"}  # of another release
    return web.Response(body=read_static(name), content_type=STATIC[name], charset="utf-8", headers=headers)
