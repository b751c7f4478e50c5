"""The pages that work with a wallet: an account, entering a model, managing a project, and hosting one."""

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from http import HTTPStatus
from typing import Any, Final

from aiohttp import web
from sqlalchemy import and_
from sqlalchemy.ext.asyncio import AsyncConnection
from yarl import URL

from services.portal.api.endpoints import Question, read_account_name, read_request
from services.portal.api.responses import build_policy
from services.portal.pages.cap_warnings import list_owner_warnings, read_contributor_warnings
from services.portal.pages.collapse import read_collapse
from services.portal.pages.leaderboard import find_entries
from services.portal.pages.server import Find, PageHandler, PageServer
from services.portal.projection.actions import Action, build_withdrawal, is_relayers_job, may_close
from services.portal.projection.database import Database
from services.portal.projection.history import read_events
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import list_entries, read_account, read_credit, read_projects
from services.portal.projection.reads.actions import list_actions, list_owned, list_pending_projects, read_owned
from services.portal.projection.reads.clock import read_clock
from services.portal.projection.reads.entries import is_left_with_relayers
from services.portal.projection.reads.successors import list_successors
from services.portal.projection.tables import facts
from services.portal.schemas import AccountSummary, DataSource, Project
from services.portal.settings import Settings
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.events import ProjectCreated
from zarathustra.core.offers import build_successor_command
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.kinds.predictions.description import LOOKS_SHUFFLED

LOCAL_HOST: Final = re.compile(r"(localhost|127\.0\.0\.1)(:\d+)?")  # a development network's gateways have no TLS
ORIGIN: Final = re.compile(r"https?://[A-Za-z0-9.:\[\]-]+")  # a ";" would start another directive of the policy
ESCAPED_HASH: Final = re.compile("%(25)*23")

ListUploadUrls = Callable[[AsyncConnection, Question], Awaitable[Sequence[str]]]


@dataclass(frozen=True)
class WalletPages:
    """Routes of the wallet pages. Transactions and model files never pass through the portal."""

    server: PageServer
    database: Database
    deployment: Deployment
    settings: Settings
    has_network_file: bool
    has_gateways: bool

    def build_routes(self) -> list[web.RouteDef]:
        account = self._build_page_handler("account.html", self._load_account_page, has_parts=True)
        entries = self._build_page_handler("entries.html", find_entries, has_parts=True)
        enter, manage = (
            self._build_page_handler("enter.html", self._load_entry_page),
            self._build_page_handler("manage.html", self._load_owner_page),
        )
        return [
            web.get("/account", self.on_lookup),
            web.get("/accounts/{account}", self._allow_uploads(account, self._list_account_urls, has_parts=True)),
            web.get("/projects/{project}/enter", self._allow_uploads(enter, self._list_entry_urls)),
            web.get(r"/projects/{project:\d+}/enter{fragment:(#|%(25)+23).*}", on_escaped_link),
            web.get("/projects/{project}/entries", self.on_entries_lookup),
            web.get("/projects/{project}/entries/{account}", self._allow_uploads(entries, _list_none, has_parts=True)),
            web.get("/projects/{project}/manage", self._allow_uploads(manage, self._list_project_upload_urls)),
            web.get("/host", self._build_page_handler("host.html", _load_no_values)),
        ]

    async def on_lookup(self, request: web.Request) -> web.Response:
        """Redirect to the account whose address was typed, or ask for one."""
        if address := request.query.get("address", "").strip():
            raise web.HTTPSeeOther(f"/accounts/{read_account_name(address)}")
        return await self._build_page_handler("connect.html", _load_no_values, options=("address",))(request)

    async def on_entries_lookup(self, request: web.Request) -> web.Response:
        """Redirect to the entries of the account whose address was typed, or ask who the visitor is."""
        number = read_request(request, has_parts=False).get_number("project")
        if address := request.query.get("address", "").strip():
            raise web.HTTPSeeOther(f"/projects/{number}/entries/{read_account_name(address)}")
        return await self._build_page_handler("my_entries.html", _load_competition)(request)

    def get_upload_url(self, project: Project) -> str:
        """Return the upload service for a project's models; empty if there is none.

        A competition never uses the owner's upload service, because the owner could read the winning model and keep it
        from the operators.
        """
        own = project.about.drop_box if project.about and project.competition is None else ""
        return own or self.settings.public_upload_url or ""

    def _build_page_handler(self, template: str, find: Find, **options: Any) -> PageHandler:
        async def load_page_values(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
            shared = {
                "network": self._network,
                "upload_url_of": self.get_upload_url,
                "network_upload_url": self.settings.public_upload_url or "",
                "has_network_file": self.has_network_file,
            }
            return shared | await find(connection, asked)

        return self.server.show(template, load_page_values, **options)

    def _allow_uploads(self, show: PageHandler, list_urls: ListUploadUrls, *, has_parts: bool = False) -> PageHandler:
        """Let a page connect to the relayers, the gateways and the upload services that it needs."""

        async def handle(request: web.Request) -> web.Response:
            response = await show(request)
            async with self.database.read() as connection:
                urls = await list_urls(connection, read_request(request, has_parts=has_parts))
            trusted = (self.settings.public_upload_url or "", *self.settings.public_relayer_urls)
            origins = {origin for url in (*urls, *trusted) for origin in find_origin(url)}
            if self.has_gateways:  # a list of them all would exceed a proxy's limit on headers
                may_lack_tls = self.settings.private_network or LOCAL_HOST.fullmatch(request.host)
                origins.add("http:" if may_lack_tls else "https:")
            response.headers["Content-Security-Policy"] = build_policy(*sorted(origins))
            return response

        return handle

    @cached_property
    def _network(self) -> dict[str, Any]:
        """The chain id, RPC endpoints and contract addresses for the wallet script."""
        deployment, markets = self.deployment, {}
        for number, market in deployment.markets.items():
            holdout = deployment.holdouts.get(number)
            release = deployment.get_release(ProjectId(number * PROJECTS_OF_MARKET))
            markets[number] = {
                "address": format_address(market.address),
                "holdout": holdout and format_address(holdout.address),
                "revealsInTurn": release.reveals_in_turn,
                "sealsModels": release.seals_models,
                "paysRemainder": release.pays_remainder,
                "returnsOffers": release.returns_offers,
                "hasGuarantees": release.has_guarantees,
                "hasPayerClaims": release.has_payer_claims,
                "triesEcdsaFirst": release.tries_ecdsa_first,
            }
        return {
            "chainId": deployment.chain_id,
            "rpcUrls": self.settings.public_rpc_urls,
            "relayerUrls": self.settings.public_relayer_urls,
            "governance": format_address(deployment.governance),
            "hasGateways": self.has_gateways,
            "hasReorgs": not self.settings.private_network,
            "markets": markets,
            "tokens": {symbol: format_address(address) for symbol, address in self.settings.tokens.items()},
        }

    async def _load_account_page(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        account = asked.get_bytes("account", 20)
        summary = await read_account(connection, account)
        entries = await list_entries(connection, account, asked.part, self.deployment)
        actions = await list_actions(connection, summary, self.deployment)
        named = {one.submission.project_id for one in entries.items} | {one.project_id for one in summary.competitions}
        projects = await read_projects(connection, named | {one.project_id for one in actions if one.project_id})
        return {
            "summary": summary,
            "entries": entries,
            "actions": actions,
            "relayed": await _list_relayed_actions(connection, summary, actions, projects),
            "owned": await list_owned(connection, summary.projects),
            "projects": projects,
        }

    async def _load_entry_page(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        project = await _find_project(connection, asked)
        is_inexact = project.competition is not None and not await _has_exact_scores(connection, project)
        return {
            "project": project,
            "is_inexact": is_inexact,
            "shuffled_warning": LOOKS_SHUFFLED,
            "cap_warnings": await read_contributor_warnings(connection, project),
        }

    async def _load_owner_page(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        project = await _find_project(connection, asked)
        clock, release = await read_clock(connection), self.deployment.get_release(ProjectId(project.project_id))
        winner = project.competition and project.competition.winner
        successors = [] if project.competition else await list_successors(connection, project)
        successor = successors[-1] if successors else None
        command = build_successor_command((successor or project).project_id)
        credit = await read_credit(connection, project.owner, project.token)
        return {
            "project": project,
            "owned": await read_owned(connection, project, clock),
            "withdrawals": [build_withdrawal(project.token, project.unit, credit)] if int(credit) else [],
            "collapse": await read_collapse(connection, project),
            "cap_warnings": list_owner_warnings(project, self.deployment, command),
            "successor": successor,
            "successor_command": command,
            "may_close": may_close(project, release, clock.block_at or project.created_at),
            "bound": await queries.read_confidence_bound(connection, winner) if winner else None,
        }

    async def _list_account_urls(self, connection: AsyncConnection, asked: Question) -> list[str]:
        account = f"0x{asked.get_bytes('account', 20).hex()}"
        pending = await list_pending_projects(connection, account)
        return [*map(self.get_upload_url, pending), *self.settings.public_rpc_urls]

    async def _list_entry_urls(self, connection: AsyncConnection, asked: Question) -> list[str]:
        """Return the upload service, and the nodes from which a visitor without a wallet reads the chain."""
        return [*await self._list_project_upload_urls(connection, asked), *self.settings.public_rpc_urls]

    async def _list_project_upload_urls(self, connection: AsyncConnection, asked: Question) -> list[str]:
        return [self.get_upload_url(await _find_project(connection, asked))]


async def on_escaped_link(request: web.Request) -> web.Response:
    """Redirect a join link whose `#` a mail scanner has escaped. Its path has the secret, so never log or cache it."""
    link = ESCAPED_HASH.sub("#", request.rel_url.raw_path, count=1)
    return web.Response(status=HTTPStatus.SEE_OTHER, headers={"Location": link, "Cache-Control": "no-store"})


def find_origin(url: str) -> tuple[str, ...]:
    """Return the origin of an untrusted URL as a one-element tuple, for use in a Content Security Policy.

    The tuple is empty if the URL is malformed, or if its origin has characters that could alter the policy.
    """
    try:
        origin = str(URL(url).origin())
    except ValueError:
        return ()
    return (origin,) if ORIGIN.fullmatch(origin) else ()


async def _list_relayed_actions(
    connection: AsyncConnection, summary: AccountSummary, actions: Sequence[Action], projects: Mapping[int, Project]
) -> list[Action]:
    """Return the to-do items that relayers do for an account, because they have its entries and pay its bonds."""
    relayed: list[Action] = []
    for entered in summary.competitions:
        own = [one for one in actions if one.project_id == entered.project_id and is_relayers_job(one)]
        has_own_bond = any((claim.payer or claim.author) == summary.account for claim in entered.claims)
        project, account = projects[entered.project_id], parse_address(summary.account)
        if own and not has_own_bond and await is_left_with_relayers(connection, project, account):
            relayed += own
    return relayed


async def _list_none(_connection: AsyncConnection, _asked: Question) -> list[str]:
    return []


async def _load_no_values(_connection: AsyncConnection, _asked: Question) -> dict[str, Any]:
    return {}


async def _load_competition(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await _find_project(connection, asked)
    if project.competition is None:
        raise Invalid(Reason.NOT_FOUND, "the project is not a competition")
    return {"project": project}


async def _find_project(connection: AsyncConnection, asked: Question) -> Project:
    return await queries.find_project(connection, asked.get_number("project"))


async def _has_exact_scores(connection: AsyncConnection, project: Project) -> bool:
    """Return whether operators will compute exactly the same score for a model as its author does locally.

    If so, an entrant who reports its score honestly cannot fail verification.
    """
    of_baseline = and_(facts.c.project_id == project.project_id, facts.c.submission_index == 0)
    created = [one.fact for one in await read_events(connection, of_baseline) if isinstance(one.fact, ProjectCreated)]
    return project.test_data is DataSource.HIDDEN and not any(fact.params.tolerance for fact in created)
