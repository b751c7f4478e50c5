"""The web pages' handlers: read the projection, fill a template."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.agreement import Agreement
from services.portal.api.endpoints import Question
from services.portal.api.responses import Bodies
from services.portal.api.restaking import RestakingReader
from services.portal.downloads import Downloads
from services.portal.pages import home, leaderboard, network, submission
from services.portal.pages.plot import build_plot
from services.portal.pages.render import STATIC, Renderer, address_static, read_static
from services.portal.pages.server import PageServer
from services.portal.pages.wallet import WalletPages
from services.portal.projection.database import Database
from services.portal.projection.reads import queries
from services.portal.projection.reads.queries import Part
from services.portal.schemas import Submission
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.web.problems import Problem

FOREVER: Final = {"Cache-Control": "public, max-age=31536000, immutable"}
SIZES: Final = {"wide": (960, 300), "narrow": (360, 240)}  # of the plot: the words in it cannot shrink with the screen
FIRST: Final = Part(limit=10)  # what a project's page shows of its lists
DOTS: Final = Part(limit=100)
MAX_PRICES: Final = 10
THOUSANDTH: Final = 1_000  # in 10⁻⁶


class Pages:
    """Shows the projection to people."""

    def __init__(
        self,
        database: Database,
        bodies: Bodies,
        deployment: Deployment,
        agreement: Agreement,
        downloads: Downloads,
        *,
        restaking: RestakingReader,
    ) -> None:
        self._downloads = downloads
        self._database = database
        self._deployment = deployment
        self._agreement = agreement
        self._renderer = Renderer(downloads.explorer_url)
        self._renderer.share(restaking=restaking)
        self._server = PageServer(database, bodies, self._renderer, downloads.find_url)
        self._wallet = WalletPages(self._server, database, deployment, downloads.settings, downloads.has_network)

    def build_routes(self) -> list[web.RouteDef]:
        """Build a route for each page, and for the files that pages link to."""
        project = "/projects/{project}"
        return [
            *home.build_routes(self._server),
            *leaderboard.build_routes(self._server),
            *submission.build_routes(self._server, has_receipts=self._downloads.has_receipts),
            *network.build_routes(
                self._server, self._deployment, self._agreement, has_network=self._downloads.has_network
            ),
            web.get(project, self._server.show("project.html", self._find_project)),
            *self._wallet.build_routes(),
            web.get("/static/{version}/{name}", on_static),
        ]

    def show_problem(self, problem: Problem) -> bytes:
        """Return the page that tells a person what went wrong. It needs no database."""
        return self._renderer.render("problem.html", problem=problem)

    async def _find_project(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        found = await find_project(connection, asked)
        return {**found, "release": self._deployment.get_release(found["project"].project_id)}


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


async def on_static(request: web.Request) -> web.Response:
    """Answer with a file that pages link to."""
    name = request.match_info["name"]
    if name not in STATIC:
        raise Invalid(Reason.NOT_FOUND, "no such file")
    headers = FOREVER if request.path == address_static(name) else {"Cache-Control": "no-store"}  # of another release
    return web.Response(body=read_static(name), content_type=STATIC[name], charset="utf-8", headers=headers)
