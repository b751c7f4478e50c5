"""Queries and filters for offers: the open projects that can pay a reward."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec
from sqlalchemy import func, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import Part, read_project, read_units, select_projects
from services.portal.projection.reads.search import has_words, join_searched_text, split_words
from services.portal.projection.tables import AMOUNT_DIGITS, IS_SHOWN, projects, state
from services.portal.schemas import Page, Paid, Project
from services.portal.tokens import COIN
from zarathustra.core.project import ProjectStatus

MAX_OFFERS: Final = 500  # anyone can publish projects, so only this many with the highest rewards are loaded
NOTHING: Final = "0" * AMOUNT_DIGITS
HAS_CONTEST: Final = or_(projects.c.reward > NOTHING, projects.c.host.is_not(None))  # a class has no reward


@dataclass(frozen=True)
class ProjectFilter:
    """A filter for projects. An empty field matches every project."""

    tag: str = ""
    kind: str = ""
    token: str = ""
    text: str = ""
    type: str = ""

    def fits(self, project: Project) -> bool:
        """Return whether a project matches all fields of the filter."""
        return (
            (not self.tag or self.tag in list_tags(project))
            and self.kind in {"", find_kind(project)}
            and self.type in {"", get_type(project)}
            and self.token.lower() in {"", project.token}
            and has_words(join_searched_text(project.project_id, project.about), split_words(self.text))
        )


def list_tags(project: Project) -> Sequence[str]:
    return project.about.tags if project.about else ()


def get_type(project: Project) -> str:
    """Return "continuous", "competition" or "class"."""
    if project.is_class:
        return "class"
    return "competition" if project.competition else "continuous"


def find_kind(project: Project) -> str | None:
    return project.measure.kind if project.measure else None


async def list_offers(connection: AsyncConnection, wish: ProjectFilter, part: Part) -> Page[Project]:
    """List the matching projects that can be won: those that pay in ETH first, and then by highest reward."""
    (start,) = part.parse(1) or (0,)
    found = [project for project in await read_open(connection) if wish.fits(project) and int(project.reward)]
    end = start + part.limit
    return Page(tuple(found[start:end]), str(end) if end < len(found) else None)


async def read_open(connection: AsyncConnection) -> Sequence[Project]:
    """Load up to MAX_OFFERS open projects that can pay a winner or are competitions, by token and highest reward."""
    newest = select(func.coalesce(state.c.block_number, 0)).scalar_subquery()
    order = (projects.c.token != COIN, projects.c.token, projects.c.reward.desc(), projects.c.project_id.desc())
    query = select_projects().where(
        projects.c.status == ProjectStatus.OPEN.name, HAS_CONTEST, projects.c.open_until > newest
    )
    rows = (await connection.execute(query.where(IS_SHOWN).order_by(*order).limit(MAX_OFFERS))).mappings()
    # The table has only the maximum reward, of which a good champion may have left little.
    return sorted(map(read_project, rows), key=lambda one: (one.token != COIN, one.token, -int(one.best_reward)))


async def list_others(connection: AsyncConnection, limit: int) -> Sequence[Project]:
    """List the projects that `read_open` leaves out, the newest first."""
    newest = select(func.coalesce(state.c.block_number, 0)).scalar_subquery()
    is_over = or_(projects.c.status != ProjectStatus.OPEN.name, ~HAS_CONTEST, projects.c.open_until <= newest)
    rows = await connection.execute(
        select_projects().where(IS_SHOWN, is_over).order_by(projects.c.project_id.desc()).limit(limit)
    )
    return [read_project(row) for row in rows.mappings()]


class _Withheld(msgspec.Struct):
    """The fields of a stored project that `sum_paid` needs. Decoding only these is much faster."""

    token: str
    withheld: str = "0"


async def sum_paid(connection: AsyncConnection, *, with_withheld: bool = False) -> Sequence[Paid]:
    """Sum the rewards paid to contributors, by token, with ETH first."""
    rows = await connection.execute(select(projects.c.token, projects.c.paid).where(projects.c.paid > NOTHING))
    sums = Counter[str]()
    for token, paid in rows:
        sums[token] += int(paid)
    if with_withheld:
        for document in await connection.scalars(select(projects.c.document).where(projects.c.has_winner)):
            project = msgspec.json.decode(document, type=_Withheld)
            if amount := int(project.withheld):
                sums[project.token] += amount
    units = await read_units(connection, sums)
    return [Paid(token, str(amount), units.get(token)) for token, amount in sorted(sums.items())]


def count_choices(offers: Iterable[Project], limit: int) -> dict[str, list[tuple[str, int]]]:
    """Count projects by type, tag, kind and token for the filter links, the most frequent values first."""
    found = list(offers)
    counters = {
        "type": Counter(map(get_type, found)),
        "tag": Counter(tag for project in found for tag in list_tags(project)),
        "kind": Counter(kind for project in found if (kind := find_kind(project))),
        "token": Counter(project.token for project in found),
    }
    return {name: counter.most_common(limit) for name, counter in counters.items()}
