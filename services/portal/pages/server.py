"""Turns a template and a function that loads its values into a cached page route."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question, read_request
from services.portal.api.responses import Bodies, respond
from services.portal.pages.pay import add_reason_for_no_winner
from services.portal.pages.render import Renderer
from services.portal.projection.database import Database
from services.portal.projection.reads.clock import read_clock

HTML: Final = "text/html"

Find = Callable[[AsyncConnection, Question], Awaitable[dict[str, Any]]]
"""Load the values of a template."""

PageHandler = Callable[[web.Request], Awaitable[web.Response]]


class PageServer:
    """Renders pages from the database, and caches each page until the database changes.

    Besides its own values, every template gets `clock` (a `ChainClock`) and `portal_url`.
    """

    def __init__(
        self, database: Database, bodies: Bodies, renderer: Renderer, find_url: Callable[[web.Request], str]
    ) -> None:
        self._database = database
        self._bodies = bodies
        self._renderer = renderer
        self._find_url = find_url

    def show(
        self,
        template: str,
        find: Find,
        *,
        has_parts: bool = False,
        options: Sequence[str] = (),
        content_type: str = HTML,
    ) -> PageHandler:
        """Build the HTTP handler of a page, which renders `template` with the values that `find` loads.

        `has_parts` enables the pagination parameters, and `options` lists any other allowed query parameters.
        """

        async def render_page(question: Question, portal_url: str) -> bytes:
            async with self._database.read() as connection:
                values = await find(connection, question)
                if project := values.get("project"):  # every tab's header says how a competition ended
                    values["project"] = await add_reason_for_no_winner(connection, project)
                clock = await read_clock(connection)
            return self._renderer.render(template, clock=clock, portal_url=portal_url, **values)

        async def handle(request: web.Request) -> web.Response:
            question = read_request(request, has_parts=has_parts, options=options)
            portal_url = self._find_url(request)  # part of the key: pages print it, and a portal can have several
            key = repr((portal_url, request.path, question.part, question.options))
            body = await self._bodies.get(key, partial(render_page, question, portal_url))
            return respond(request, body, content_type)

        return handle
