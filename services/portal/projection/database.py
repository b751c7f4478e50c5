"""Opens and migrates the portal's database, which is an SQLite file or PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final

import msgspec
from sqlalchemy import Connection, MetaData, event, exists, insert, inspect, select, update
from sqlalchemy.exc import DBAPIError, DisconnectionError, OperationalError
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, create_async_engine

from services.portal.projection.postgresql import DRIVER_ERRORS, RefusedError, parse_server, take_write_lock
from services.portal.projection.tables import EARLIER_PREFIXES, METADATA, facts, files, state, tables
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import Metadata
from zarathustra.system.sqlite_errors import is_full

MAX_READING: Final = 10  # of SQLAlchemy's 15 connections, so that readers cannot starve the writer
RECYCLE_S: Final = 180  # load balancers drop connections that are idle for four minutes
IDLE_S: Final = 60.0  # a portal that is idle this long within a write has frozen, or lost its machine

# PostgreSQL error codes. FULL is a full disk. PASSING are temporary failures, such as a restart, too many connections,
# or a provider that makes the database read-only while its disk is almost full.
FULL: Final = "53100"
PASSING: Final = ("08", "25006", "25P03", "25P04", "40", "53", "55", "57", "58")
NOT_ALLOWED: Final = ("42501", "3F000")  # no privilege, or no schema to create tables in


class Database:
    """Database handle that allows many concurrent readers and one writer."""

    def __init__(self, engine: AsyncEngine) -> None:
        self.idle_s = IDLE_S
        self._engine = engine
        self._reading = asyncio.Semaphore(MAX_READING)
        self._writing = asyncio.Lock()  # SQLite allows only one writer

    @asynccontextmanager
    async def read(self) -> AsyncIterator[AsyncConnection]:
        """Yield a connection for queries. Raises Retry(DATABASE_UNREACHABLE)."""
        with _database_errors():
            async with self._reading, self._engine.connect() as connection:
                yield connection

    @asynccontextmanager
    async def write(self) -> AsyncIterator[AsyncConnection]:
        """Yield a connection in a transaction that holds the write lock. Raises Retry(DATABASE_UNREACHABLE)."""
        with _database_errors():
            async with self._writing, self._engine.begin() as connection:
                # Several portals can share it, and must not interleave writes.
                if connection.dialect.name == "postgresql":
                    await take_write_lock(connection, idle_s=self.idle_s)
                yield connection


@asynccontextmanager
async def open_database(url: str) -> AsyncIterator[Database]:
    """Open the database, and create any missing tables.

    Raises Invalid(BAD_SETTING) for an unusable URL, and Retry(DATABASE_UNREACHABLE).
    """
    async with _open_engine(url) as engine:
        database = Database(engine)
        await _run_first_write(database, _create_schema)
        yield database


async def empty_database(url: str) -> None:
    """Drop this version's tables, which the next start creates again.

    Raises Invalid(BAD_SETTING) for an unusable URL, and Retry(DATABASE_UNREACHABLE).
    """
    async with _open_engine(url) as engine:
        await _run_first_write(Database(engine), tables.drop_all)


@asynccontextmanager
async def _open_engine(url: str) -> AsyncIterator[AsyncEngine]:
    if url == "sqlite://" or url.startswith("sqlite:///"):
        engine = create_async_engine(url.replace("sqlite", "sqlite+aiosqlite", 1))
        event.listen(engine.sync_engine, "connect", _set_up_sqlite)
    elif url.startswith(("postgresql://", "postgres://")):
        nameless = {"prepared_statement_cache_size": 0, "prepared_statement_name_func": str}  # see `Server.connect`
        arguments = {"async_creator_fn": parse_server(url).connect, **nameless}
        engine = create_async_engine("postgresql+asyncpg://", connect_args=arguments, pool_recycle=RECYCLE_S)
        event.listen(engine.sync_engine, "checkout", _replace_if_closed)
    else:
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL is neither sqlite:/// nor postgresql://")
    try:
        yield engine
    finally:
        await engine.dispose()


async def _run_first_write(database: Database, change: Callable[[Connection], None]) -> None:
    """Run the first write, and report a rejected login or a missing privilege as a configuration error."""
    try:
        async with database.write() as connection:
            await connection.run_sync(change)
    except RefusedError as error:
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL does not work", **error.details) from error
    except DBAPIError as error:
        if getattr(error.orig, "sqlstate", "") not in NOT_ALLOWED:
            raise
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL does not work", error=_summarize_error(error.orig)) from error


def _create_schema(connection: Connection) -> None:
    """Create the tables and indexes that are missing."""
    tables.create_all(connection)
    for table in tables.sorted_tables:
        for index in table.indexes:
            index.create(connection, checkfirst=True)
    if connection.scalar(select(state.c.id)) is None:
        connection.execute(insert(state))
        for prefix in EARLIER_PREFIXES:
            _migrate_earlier_tables(connection, prefix)


def _migrate_earlier_tables(connection: Connection, prefix: str) -> None:
    """Copy the data that may exist nowhere else from an earlier version's tables: old votes and cached metadata.

    Rows that were already copied from another version are skipped. On PostgreSQL the old tables stay, because a portal
    of that version may still use them. On SQLite they are dropped, because a file has only one portal.
    """
    old_tables = [name for name in inspect(connection).get_table_names() if name.startswith(prefix)]
    if not old_tables:  # with an empty list, `reflect` would read the definition of every table
        return
    earlier = MetaData()
    earlier.reflect(connection, only=old_tables)
    if (old := earlier.tables.get(f"{prefix}facts")) is not None:
        names = [column.name for column in facts.c if column.name in old.c and column.name != "sequence"]
        is_new = ~exists().where(facts.c.record_id == old.c.record_id, facts.c.operator == old.c.operator)
        messages = select(*(old.c[name] for name in names)).where(old.c.block_number.is_(None), is_new)
        connection.execute(insert(facts).from_select(names, messages.order_by(old.c.sequence)))
    if (old := earlier.tables.get(f"{prefix}files")) is not None:
        # This version may accept files that were rejected.
        is_read = (old.c.kind == METADATA) & (old.c.document != b"null")
        metadata = select(old).where(is_read, old.c.cid.not_in(select(files.c.cid)))
        connection.execute(insert(files).from_select(old.c.keys(), metadata))
        for cid, document in connection.execute(select(old.c.cid, old.c.document).where(is_read)).all():
            if linked := Metadata("", links=msgspec.json.decode(document).get("links")).announcement_cid:
                connection.execute(update(files).where(files.c.cid == cid).values(announcement_cid=linked))
    if connection.dialect.name == "sqlite":
        earlier.drop_all(connection)


def _replace_if_closed(connection: Any, _record: object, _proxy: object) -> None:
    """Have the pool reconnect, so that no request fails because PostgreSQL restarted a while ago."""
    if connection.driver_connection.is_closed():
        raise DisconnectionError


def _set_up_sqlite(connection: Any, _record: object) -> None:
    """Enable write-ahead logging, so that readers are not blocked by the writer."""
    cursor = connection.cursor()
    cursor.execute("PRAGMA journal_mode=WAL")
    cursor.close()


@contextmanager
def _database_errors() -> Iterator[None]:
    """Convert database outages and full disks to Retry. Other errors are bugs in a query, and propagate."""
    try:
        yield
    except OSError as error:
        raise Retry(Reason.DATABASE_UNREACHABLE, "use the database", error=type(error).__name__) from error
    except (DBAPIError, *DRIVER_ERRORS) as error:
        cause = getattr(error, "orig", error)
        code = str(getattr(cause, "sqlstate", ""))
        if is_full(cause) or code == FULL:
            raise Retry(Reason.STORE_FULL, "write the portal's database: is its disk full?") from error
        is_lost = error.connection_invalidated if isinstance(error, DBAPIError) else not code
        if isinstance(error, OperationalError) or is_lost or code.startswith(PASSING):
            raise Retry(Reason.DATABASE_UNREACHABLE, "use the database", error=_summarize_error(cause)) from error
        raise


def _summarize_error(error: BaseException | None) -> str:
    return str(error).partition("\n")[0].rpartition(": ")[2]
