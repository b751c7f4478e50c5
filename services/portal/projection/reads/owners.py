"""An owner's track record: how its competitions ended, and where their prizes went."""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Final

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.competitions import is_release_late
from services.portal.projection.reads.clock import read_clock
from services.portal.projection.reads.queries import read_project, select_projects
from services.portal.projection.tables import projects
from services.portal.schemas import Competition, Ending, OwnerPrizes, OwnerRecord, Project
from zarathustra.core.competition import Phase

MAX_COMPETITIONS: Final = 200  # anyone can publish any number, and each project page reads its owner's
# The field of `OwnerRecord` that counts each ending. All others count as `unwon`.
COUNTED_AS: Final = {
    Ending.CANCELLED: "cancelled",
    Ending.WITHHELD: "withheld",
    Ending.UNUSABLE: "withheld",
    Ending.RANKED: "ranked",
    Ending.FINISHED: "ranked",
}


async def read_owner_record(connection: AsyncConnection, owner: str) -> OwnerRecord:
    """Return the record of an account's latest competitions."""
    query = select_projects().where(projects.c.host == owner).order_by(projects.c.project_id.desc())
    found = [read_project(row) for row in (await connection.execute(query.limit(MAX_COMPETITIONS))).mappings()]
    return build_owner_record(found, (await read_clock(connection)).block_at)


def build_owner_record(hosted: Sequence[Project], now: datetime | None) -> OwnerRecord:
    competitions = [project.competition for project in hosted if project.competition]
    owing_release = [project.competition for project in hosted if project.competition and not project.is_graded_by_host]
    by_token: dict[str, list[Project]] = {}
    for project in hosted:
        by_token.setdefault(project.token, []).append(project)
    return OwnerRecord(
        **Counter(map(_classify, competitions)),
        competitions=len(competitions),
        late_releases=sum(is_release_late(one, now) for one in owing_release) if now else 0,
        prizes=tuple(_sum_prizes(by_token[token]) for token in sorted(by_token)),
    )


def _classify(competition: Competition) -> str:
    if competition.ending is not None:
        return COUNTED_AS.get(competition.ending, "unwon")
    return "paid" if competition.phase == Phase.WON.name else "running"


def _sum_prizes(hosted: Sequence[Project]) -> OwnerPrizes:
    """Sum the prizes of competitions that pay in the same token."""
    running = [one for one in hosted if one.competition and _classify(one.competition) == "running"]
    return OwnerPrizes(
        token=hosted[0].token,
        unit=hosted[0].unit,
        locked=str(sum(int(one.terms.max_reward) for one in running)),
        paid=str(sum(int(one.paid) for one in hosted)),
        forfeited=str(sum(int(one.competition.forfeited) for one in hosted if one.competition)),
    )
