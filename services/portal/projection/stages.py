"""Snapshots ("stages") of projects, operators and accounts, so that an update replays only the newest events.

Anyone can lengthen a project's history for 1 wei per event. So its state after a block is stored, and the next update
reads only the events after that block. A snapshot is valid until an event up to its block is added or retracted.

      stages  ──┬────┬─────────┬──▶        a reorg from block b on drops the snapshots of b and later,
                7    9    b    12          and the events after 9 are replayed
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from sqlalchemy import Column, ColumnElement, and_, bindparam, delete, func, insert, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import group_events, read_events, to_dated
from services.portal.projection.tables import facts, stages
from services.portal.projection.views import Dated
from zarathustra.core.types import BlockNumber

# A subject keeps its snapshots of this many recent blocks, and one older one. A deeper reorg replays its whole history.
KEPT_BLOCKS: Final = 128

Row = Mapping[str, Any]
"""A row of `facts`."""


class Kind[S](NamedTuple):
    """A type of entity that has snapshots, such as projects: its key column, its event types and its reducer."""

    column: Column[Any]
    types: frozenset[str]
    initial: S
    fold: Callable[[S, Sequence[Dated]], S]

    def name(self, key: object) -> str:
        """Return the key under which the snapshots of one project, operator or account are stored."""
        return f"{self.column.name} {key.hex() if isinstance(key, bytes) else key}"

    def select_events(self, keys: Iterable[object]) -> ColumnElement[bool]:
        return and_(self.column.in_(keys), facts.c.type.in_(self.types))


class _Snapshot(NamedTuple):
    block: BlockNumber
    document: bytes


async def advance[S](connection: AsyncConnection, kind: Kind[S], changes: Mapping[Any, Sequence[Row]]) -> dict[Any, S]:
    """Apply new events to the snapshots of projects, operators or accounts, and return their updated states.

    `changes` maps the key of each one to its newly inserted event rows.
    """
    newest = await _read_newest(connection, [kind.name(key) for key in changes])
    unknown = [key for key in changes if kind.name(key) not in newest]
    histories = await group_events(connection, kind.select_events(unknown), lambda row: row[kind.column.name])
    found: dict[Any, S] = {}
    kept = []
    for key, rows in changes.items():
        name, theirs = kind.name(key), [row for row in rows if row["type"] in kind.types]
        stage, seen = newest.get(name), histories.get(key, ())
        if stage is not None and all(row["block_number"] > stage.block for row in theirs):
            added = [row for row in theirs if row["is_live"]]
            seen = [to_dated(row) for row in sorted(added, key=lambda row: (row["block_number"], row["log_index"]))]
        elif stage is not None:
            stage = await _roll_back_snapshots(connection, name, min(row["block_number"] for row in theirs))
            is_later = facts.c.block_number > (-1 if stage is None else stage.block)
            seen = await read_events(connection, and_(kind.select_events([key]), is_later))
        found[key] = kind.initial if stage is None else msgspec.json.decode(stage.document, type=type(kind.initial))
        if seen:
            found[key] = kind.fold(found[key], seen)
            kept.append({"subject": name, "block_number": seen[-1].block, "document": msgspec.json.encode(found[key])})
    if kept:
        await _store_snapshots(connection, kept)
    return found


async def _read_newest(connection: AsyncConnection, names: Sequence[str]) -> dict[str, _Snapshot]:
    last = select(stages.c.subject, func.max(stages.c.block_number)).where(stages.c.subject.in_(names))
    newest = tuple_(stages.c.subject, stages.c.block_number).in_(last.group_by(stages.c.subject))
    rows = await connection.execute(select(stages).where(newest))
    return {row.subject: _Snapshot(row.block_number, row.document) for row in rows}


async def _roll_back_snapshots(connection: AsyncConnection, name: str, block: BlockNumber) -> _Snapshot | None:
    """Delete the snapshots of a project, operator or account from `block` on, and return the newest remaining one."""
    await connection.execute(delete(stages).where(stages.c.subject == name, stages.c.block_number >= block))
    return (await _read_newest(connection, [name])).get(name)


async def _store_snapshots(connection: AsyncConnection, rows: Sequence[dict[str, Any]]) -> None:
    """Store new snapshots, and delete those that are too old for any usual reorg to need."""
    await connection.execute(insert(stages), rows)
    theirs = stages.c.subject == bindparam("name")
    settled = select(func.max(stages.c.block_number)).where(theirs, stages.c.block_number <= bindparam("settled"))
    names = [{"name": row["subject"], "settled": row["block_number"] - KEPT_BLOCKS} for row in rows]
    await connection.execute(delete(stages).where(theirs, stages.c.block_number < settled.scalar_subquery()), names)
