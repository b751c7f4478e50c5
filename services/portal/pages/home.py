"""The start page: projects in which something can be won, and by what to choose among them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from sqlalchemy.ext.asyncio import AsyncConnection
from yarl import URL

from services.portal.api.endpoints import Question
from services.portal.pages.formatting import COIN, shorten
from services.portal.projection.reads.offers import Wish, count_choices, list_others, read_open, sum_paid
from services.portal.schemas import Project
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

PER_PAGE: Final = 50  # projects
MAX_OTHERS: Final = 20  # projects without a prize; all are in the list
MAX_CHOICES: Final = 12  # tags


async def find_offers(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    """Return what the start shows: the projects that fit a reader's wish, and by what else to choose."""
    wish, page = read_wish(asked.options)
    candidates = await read_open(connection)
    offers = [project for project in candidates if not project.obstacle]
    found = [project for project in offers if wish.fits(project)]
    shown = found[page * PER_PAGE : (page + 1) * PER_PAGE]
    is_start = not any(vars(wish).values()) and not page
    closed = [project for project in candidates if project.obstacle]
    others = [*closed, *await list_others(connection, MAX_OTHERS)][:MAX_OTHERS] if is_start else []
    return {
        "projects": shown,
        "count": len(found),
        "total": len(offers),
        "wish": vars(wish),
        "searched": wish.text,
        "is_start": is_start,
        "choices": describe_choices(offers, wish),
        "more": address_wish(wish, page=str(page + 1)) if len(found) > (page + 1) * PER_PAGE else None,
        "wish_address": partial(address_choice, wish),
        "paid": await sum_paid(connection),
        "others": others,
        "newest": max((project.project_id for project in others), default=0),
    }


def read_wish(options: Mapping[str, str]) -> tuple[Wish, int]:
    """Return what is looked for, and the number of the page. Raises Invalid(BAD_ARGUMENT)."""
    page = options.get("page", "0")
    if not (page.isascii() and page.isdecimal() and len(page) < 4):
        raise Invalid(Reason.BAD_ARGUMENT, "page is not a number", found=page[:64])
    return Wish(**{name: text.strip() for name, text in options.items() if name != "page"}), int(page)


def address_wish(wish: Wish, **more: str) -> str:
    """Return the address of the start that shows what is looked for."""
    chosen = {name: text for name, text in {**vars(wish), **more}.items() if text}
    return str(URL.build(path="/", query=chosen))


def address_choice(wish: Wish, kind: str, value: str) -> str:
    """Return the address that chooses a value too, or takes the choice back."""
    return address_wish(replace(wish, **{kind: "" if vars(wish)[kind] == value else value}))


def describe_choices(offers: Sequence[Project], wish: Wish) -> list[tuple[str, str, list[tuple[str, int, str]]]]:
    """Return by what readers can choose, where there is a choice: label, option, and its values as they are shown."""
    names = {project.token: name_token(project) for project in offers}
    labels = {"tag": "Tags", "kind": "Kind", "token": "Paid in"}
    return [
        (labels[name], name, [(value, count, names.get(value, value)) for value, count in found])
        for name, found in count_choices(offers, MAX_CHOICES).items()
        if len(found) > 1 or vars(wish)[name]
    ]


def name_token(project: Project) -> str:
    """Return what people call the token that a project pays in."""
    if project.token == COIN:
        return "ETH"
    return project.unit.symbol if project.unit else shorten(project.token)
