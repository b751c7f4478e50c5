"""The home page with its filters, the search results, the catalogue of winning models, and the Atom feed."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection
from yarl import URL

from services.portal.api.endpoints import WISHES, Question
from services.portal.pages.server import PageServer
from services.portal.projection.reads import queries, search
from services.portal.projection.reads.news import list_news
from services.portal.projection.reads.offers import ProjectFilter, count_choices, list_others, read_open, sum_paid
from services.portal.projection.tables import projects
from services.portal.schemas import Project
from services.portal.tokens import COIN, shorten
from services.portal.win_notes import read_win_notes
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.store.cid import BlockId, parse_cid

PER_PAGE: Final = 48  # projects; fills rows of two or three cards
MAX_OTHERS: Final = 6  # projects on the home page that cannot be entered
MAX_CHOICES: Final = 12  # tags
ADDRESS: Final = re.compile(r"0x[0-9a-fA-F]{40}")
HASH: Final = re.compile(r"(?:0x)?([0-9a-fA-F]{64})")


def build_routes(server: PageServer, denylist: DenylistFile) -> list[web.RouteDef]:
    show_all = server.show("all_projects.html", find_all, has_parts=True)
    show_offers = server.show("projects.html", find_offers, options=(*WISHES, "page"))
    show_mentions = server.show("search.html", find_mentions, options=WISHES)

    async def on_home(request: web.Request) -> web.Response:
        text = request.query.get("text", "").strip()
        if ADDRESS.fullmatch(text):
            raise web.HTTPSeeOther(f"/accounts/{text.lower()}")
        if HASH.fullmatch(text) or _parse_file(text):
            return await show_mentions(request)
        return await (show_all if "after" in request.query else show_offers)(request)

    return [
        web.get("/", on_home),
        web.get("/projects", show_all),
        web.get("/models", server.show("models.html", find_models, has_parts=True)),
        web.get(
            "/feed.atom", server.show("feed.xml", partial(find_news, denylist), content_type="application/atom+xml")
        ),
    ]


async def find_all(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"projects": await queries.list_projects(connection, asked.part)}


async def find_models(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    return {"projects": await queries.list_projects(connection, asked.part, projects.c.has_winner)}


async def find_news(denylist: DenylistFile, connection: AsyncConnection, _asked: Question) -> dict[str, Any]:
    news = await list_news(connection)
    wins = [item.winner for item in news if item.winner]
    notes = {}
    for project_id in {win.project_id for win in wins}:
        own_wins = [win for win in wins if win.project_id == project_id]
        notes[project_id] = await read_win_notes(connection, project_id, own_wins, denylist)
    return {"news": news, "notes": notes}


async def find_offers(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    """Load the open projects, by token and highest prize. A search or filter lists closed ones after them."""
    wish, page = parse_project_filter(asked.options)
    candidates = await read_open(connection)
    offers = [project for project in candidates if not project.obstacle]
    is_filtered = any(vars(wish).values())
    matches = await search.search_projects(connection, (wish.text, wish.tag)) if is_filtered else ()
    found = list({project.project_id: project for project in (*offers, *matches) if wish.fits(project)}.values())
    is_start = not is_filtered and not page
    closed = [project for project in candidates if project.obstacle]
    return {
        "projects": found[page * PER_PAGE : (page + 1) * PER_PAGE],
        "count": len(found),
        "has_several_tokens": len({project.token for project in found}) > 1,
        "wish": vars(wish),
        "searched": wish.text,
        "is_start": is_start,
        "is_filtered": is_filtered,
        "choices": describe_choices(found, wish),
        "more": build_filter_url(wish, page=str(page + 1)) if len(found) > (page + 1) * PER_PAGE else None,
        "wish_address": partial(build_toggle_url, wish),
        "paid": await sum_paid(connection, with_withheld=True),
        "stats": await queries.read_stats(connection) if is_start else None,
        "others": [*closed, *await list_others(connection, MAX_OTHERS)][:MAX_OTHERS] if is_start else [],
    }


async def find_mentions(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    """Load the projects, submissions, operators and accounts that a transaction hash, task id or CID refers to."""
    text = asked.options["text"].strip()
    file, digits = _parse_file(text), text[-64:].lower()
    users: Sequence[Project] = ()
    if file is None:
        mentions = await search.search_hash(connection, bytes.fromhex(digits))
    else:
        mentions, users = await search.search_cid(connection, file), await search.search_project_files(connection, file)
    named = await search.read_projects(connection, [one.project_id for one in mentions if one.project_id])
    return {
        "searched": text,
        "hash": None if file else f"0x{digits}",
        "projects": {project.project_id: project for project in (*users[:PER_PAGE], *named)},
        "submissions": sorted({one[:2] for one in mentions if one.submission_index is not None}),
        "operators": sorted({f"0x{one.operator.hex()}" for one in mentions if one.operator and not one.project_id}),
        "accounts": sorted({f"0x{one.account.hex()}" for one in mentions if one.account}),
    }


def _parse_file(text: str) -> BlockId | None:
    with suppress(Invalid):
        return parse_cid(text.removeprefix("ipfs://"))
    return None


def parse_project_filter(options: Mapping[str, str]) -> tuple[ProjectFilter, int]:
    """Parse the project filter and the page number from query parameters. Raises Invalid(BAD_ARGUMENT)."""
    page = options.get("page", "0")
    if not (page.isascii() and page.isdecimal() and len(page) < 4):
        raise Invalid(Reason.BAD_ARGUMENT, "page is not a number", found=page[:64])
    return ProjectFilter(**{name: text.strip() for name, text in options.items() if name != "page"}), int(page)


def build_filter_url(wish: ProjectFilter, **more: str) -> str:
    """Build the home page's URL for a project filter, with `more` query parameters."""
    chosen = {name: text for name, text in {**vars(wish), **more}.items() if text}
    return str(URL.build(path="/", query=chosen))


def build_toggle_url(wish: ProjectFilter, kind: str, value: str) -> str:
    """Build the URL that toggles one value of the project filter."""
    return build_filter_url(replace(wish, **{kind: "" if vars(wish)[kind] == value else value}))


def describe_choices(
    offers: Sequence[Project], wish: ProjectFilter
) -> list[tuple[str, str, list[tuple[str, int, str]]]]:
    """Build the rows of filter links: label, parameter, and each value with its count and display name."""
    names = {project.token: format_token_name(project) for project in offers}
    labels = {"type": "Type", "tag": "Tags", "kind": "Task", "token": "Paid in"}
    return [
        (labels[name], name, [(value, count, names.get(value, value)) for value, count in found])
        for name, found in count_choices(offers, MAX_CHOICES).items()
        if len(found) > 1 or vars(wish)[name]
    ]


def format_token_name(project: Project) -> str:
    """Return the symbol of a project's token, or its shortened address if it has none."""
    if project.token == COIN:
        return "ETH"
    return project.unit.symbol if project.unit else shorten(project.token)
