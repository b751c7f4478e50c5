"""Queries for a project's announcements and edits. Each is dated by the block of its `MetadataChanged` event."""

import msgspec
from sqlalchemy import and_, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import Part, cut
from services.portal.projection.tables import ANNOUNCEMENT, IS_METADATA_CHANGE, METADATA, facts, files
from services.portal.projection.views import to_time
from services.portal.schemas import Page, Project, Update
from zarathustra.formats.metadata import Metadata
from zarathustra.formats.metadata_changes import iter_changes


async def list_updates(connection: AsyncConnection, project: Project, part: Part) -> Page[Update]:
    """Return a project's updates, the newest first."""
    if project.updated_at is None:
        return Page((), None)
    position = tuple_(facts.c.block_number, facts.c.log_index)
    query = (
        select(facts.c.block_number, facts.c.log_index, facts.c.time_ms, facts.c.cid, files.c.document)
        .outerjoin_from(facts, files, and_(files.c.kind == METADATA, files.c.cid == facts.c.cid))
        .where(facts.c.project_id == project.project_id, IS_METADATA_CHANGE)
        .order_by(facts.c.block_number.desc(), facts.c.log_index.desc())
    )
    if place := part.parse(2):
        query = query.where(position < place)
    rows = (await connection.execute(query.limit(part.limit + 1))).all()
    page = cut(rows, part, lambda last: f"{last.block_number}_{last.log_index}")
    before = published = await _read_published(connection, project)
    if page.next:
        earlier = query.where(position < page.items[-1][:2], files.c.document != b"null").limit(1)
        before = _decode(await connection.scalar(earlier.with_only_columns(files.c.document))) or published
    changes = list(iter_changes(published, before, (_decode(row.document) for row in reversed(page.items))))
    texts = await _read_announcements(connection, [one.announcement_cid for one in changes])
    updates = (
        Update(
            at=to_time(row.time_ms),
            metadata_cid=row.cid,
            announcement=texts.get(change.announcement_cid, ""),
            announcement_cid=change.announcement_cid,
            edits=change.edits,
            has_other_terms=change.has_other_terms,
            is_available=change.is_readable and (not change.announcement_cid or change.announcement_cid in texts),
        )
        for row, change in zip(page.items, reversed(changes), strict=True)
    )
    return Page(tuple(updates), page.next)


async def _read_published(connection: AsyncConnection, project: Project) -> Metadata:
    query = select(files.c.document).where(files.c.kind == METADATA, files.c.cid == project.published_metadata_cid)
    return _decode(await connection.scalar(query)) or Metadata(title="")


async def _read_announcements(connection: AsyncConnection, cids: list[str | None]) -> dict[str | None, str]:
    query = select(files).where(files.c.kind == ANNOUNCEMENT, files.c.cid.in_(cids), files.c.document != b"null")
    return {row.cid: msgspec.json.decode(row.document, type=str) for row in await connection.execute(query)}


def _decode(document: bytes | None) -> Metadata | None:
    return msgspec.json.decode(document or b"null", type=Metadata | None)
