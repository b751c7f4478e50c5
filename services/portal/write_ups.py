"""The portal's copies of winners' write-ups, which come from untrusted relayers."""

import msgspec
from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import relayed
from services.portal.schemas import Project, WriteUp
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.types import ProjectId
from zarathustra.relaying.codec import decode
from zarathustra.relaying.messages import Digests
from zarathustra.relaying.write_ups import WRITE_UP_PATH, SignedWriteUp
from zarathustra.runtime.denylist import DenylistFile


def parse_write_up(digests: Digests, project_id: ProjectId, winner: str, content: bytes) -> dict[str, SignedWriteUp]:
    """Parse a relayer's response into the copy to store. Raises Invalid unless the winner has signed it."""
    found = decode(SignedWriteUp, content)
    found.validate(digests, project_id, parse_address(winner))
    return {WRITE_UP_PATH.format(project_id): found}


async def read_write_up(connection: AsyncConnection, project: Project, denylist: DenylistFile) -> WriteUp | None:
    """Return the winner's latest write-up at any relayer; None if there is none, or if it is taken down."""
    if project.competition is None or project.competition.winner is None:
        return None
    author = project.competition.winner.contributor
    query = select(relayed.c.document).where(relayed.c.path == WRITE_UP_PATH.format(project.project_id))
    copies = (msgspec.msgpack.decode(one, type=SignedWriteUp) for one in await connection.scalars(query))
    latest = max(
        (one for one in copies if format_address(one.account) == author), key=lambda one: one.time, default=None
    )
    if latest is None or not latest.text or denylist.read().has_file(latest.cid):
        return None
    return WriteUp(author, latest.text, latest.cid)
