"""The routes of all HTML pages and their static files."""

from dataclasses import replace
from functools import partial
from typing import Final

from aiohttp import web

from services.portal.agreement import Agreement
from services.portal.api.responses import Bodies
from services.portal.api.restaking import RestakingReader
from services.portal.client_wheel import WHEEL_PATH
from services.portal.downloads import Downloads
from services.portal.pages import home, leaderboard, network, project, submission
from services.portal.pages.formatting import describe_promise
from services.portal.pages.pay import find_pay, state_prize_in_gains
from services.portal.pages.render import STATIC, Renderer, build_static_url, read_static
from services.portal.pages.server import PageServer
from services.portal.pages.wallet import WalletPages
from services.portal.projection.competitions import PLAIN_OBSTACLES
from services.portal.projection.database import Database
from services.portal.relayers import Relayers
from services.portal.schemas import Project
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.runtime.web.problems import Problem
from zarathustra.starter_kit.first_submission import explain_funding
from zarathustra.starter_kit.install_source import build_requirement

FOREVER: Final = {"Cache-Control": "public, max-age=31536000, immutable"}


class Pages:
    """The portal's HTML pages, which share one renderer and one response cache."""

    def __init__(
        self,
        database: Database,
        bodies: Bodies,
        deployment: Deployment,
        agreement: Agreement,
        downloads: Downloads,
        *,
        restaking: RestakingReader,
        has_gateways: bool,
    ) -> None:
        self._downloads = downloads
        self._database = database
        self._deployment = deployment
        self._agreement = agreement
        self.renderer = Renderer(downloads.explorer_url, partial(_adjust, downloads.briefs.relayers))
        self.renderer.share(
            restaking=restaking,
            software_url=downloads.briefs.software_url,
            has_network_file=downloads.has_network,
            is_private=downloads.settings.private_network,
            private_flag=" --allow-private-network" if downloads.settings.private_network else "",
            install_command=lambda url, extra: f"pip install {build_requirement(url + WHEEL_PATH, extra)}",
            funding=explain_funding(deployment.chain_id, is_private=downloads.settings.private_network),
            periods=downloads.briefs.periods,
            is_sealed=lambda one: one.is_sealed(deployment.get_release(one.project_id)),
            pay_of=lambda one: find_pay(one, deployment.get_release(one.project_id)),
            promise_of=lambda one: describe_promise(one, deployment.get_release(one.project_id)),
        )
        self._server = PageServer(database, bodies, self.renderer, downloads.find_url)
        self._wallet = WalletPages(
            self._server, database, deployment, downloads.settings, downloads.has_network, has_gateways
        )

    def build_routes(self, denylist: DenylistFile) -> list[web.RouteDef]:
        """Build the routes of all pages and static files."""
        return [
            *home.build_routes(self._server, denylist),
            *self._downloads.briefs.build_routes(self._server),
            *leaderboard.build_routes(self._server),
            *submission.build_routes(
                self._server, denylist, self._deployment.get_release, has_receipts=self._downloads.has_receipts
            ),
            *network.build_routes(
                self._server, self._deployment, self._agreement, has_network=self._downloads.has_network
            ),
            *project.build_routes(self._server, self._deployment, denylist),
            *self._wallet.build_routes(),
            web.get("/static/{version}/{name}", on_static),
        ]

    def show_problem(self, problem: Problem) -> bytes:
        """Render an error page. This needs no database, so it also works during an outage."""
        return self.renderer.render("problem.html", problem=problem)


async def on_static(request: web.Request) -> web.Response:
    """Serve a stylesheet, script or icon. Only a URL with the file's current hash may be cached."""
    name = request.match_info["name"]
    if name not in STATIC:
        raise Invalid(Reason.NOT_FOUND, "no such file")
    # Another release's URL.
    headers = FOREVER if request.path == build_static_url(name) else {"Cache-Control": "no-store"}
    return web.Response(body=read_static(name), content_type=STATIC[name], charset="utf-8", headers=headers)


def _adjust(relayers: Relayers, project: Project) -> Project:
    """Return a project with the deadline, the state and the prize rule that all of its pages show."""
    project = relayers.apply_deadline_margin(project)
    if project.competition and not project.is_class and relayers.needs_only_a_browser(project):
        project = replace(project, obstacle=PLAIN_OBSTACLES.get(project.competition.phase, project.obstacle))
    return state_prize_in_gains(project) if relayers.has_board(project.project_id) else project
