"""The database of the projection: an SQLite file, or PostgreSQL."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final

from sqlalchemy import Connection, MetaData, event, exists, func, insert, select
from sqlalchemy.engine import URL, make_url
from sqlalchemy.exc import ArgumentError, DBAPIError, OperationalError
from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, create_async_engine

from services.portal.projection.tables import EARLIER_PREFIXES, METADATA, facts, files, state, tables
from zarathustra.core.bounds.full_disk import is_full
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

LOCK: Final = 0x706F7274616C  # "portal": what PostgreSQL calls an advisory lock
MAX_READING: Final = 10  # of SQLAlchemy's 15 connections: else a thousand readers would keep the writer out
SQLITE, POSTGRESQL = "sqlite+aiosqlite", "postgresql+asyncpg"
DRIVERS: Final = {"sqlite": SQLITE, "postgresql": POSTGRESQL, "postgres": POSTGRESQL}
ANSWER_S: Final = 120.0  # a server that was replaced says nothing, and TCP would wait a quarter of an hour for it
RECYCLE_S: Final = 180  # balancers forget connections that are idle for four minutes
# What addresses have for other clients: asyncpg would send it to the server, which refuses it.
UNKNOWN_TO_ASYNCPG: Final = frozenset({"channel_binding", "connect_timeout", "prepared_statement_cache_size"})

# Of PostgreSQL's codes: the disk is full; and what passes, such as a restart, too many connections, or a database that
# its provider lets nobody write while its disk is almost full.
FULL: Final = "53100"
PASSING: Final = ("08", "25006", "40", "53", "55", "57", "58")


class Database:
    """Many readers, one writer at a time."""

    def __init__(self, engine: AsyncEngine) -> None:
        self._engine = engine
        self._reading = asyncio.Semaphore(MAX_READING)
        self._writing = asyncio.Lock()  # SQLite has one writer

    @asynccontextmanager
    async def read(self) -> AsyncIterator[AsyncConnection]:
        """Yield a connection for queries. Raises Retry(DATABASE_UNREACHABLE)."""
        with _database_errors():
            async with self._reading, self._engine.connect() as connection:
                yield connection

    @asynccontextmanager
    async def write(self) -> AsyncIterator[AsyncConnection]:
        """Yield a connection in a transaction: all of it is kept, or nothing. Raises Retry(DATABASE_UNREACHABLE)."""
        with _database_errors():
            async with self._writing, self._engine.begin() as connection:
                await _wait_for_turn(connection)
                yield connection


@asynccontextmanager
async def open_database(url: str) -> AsyncIterator[Database]:
    """Open the database, and make the tables that it lacks.

    Raises Invalid(BAD_SETTING) for an address of another kind, and Retry(DATABASE_UNREACHABLE).
    """
    async with _open_engine(url) as engine:
        database = Database(engine)
        async with database.write() as connection:
            await connection.run_sync(_prepare)
        yield database


async def empty_database(url: str) -> None:
    """Remove the tables of this version; the next `open_database` makes them anew. Raises as `open_database`."""
    async with _open_engine(url) as engine, Database(engine).write() as connection:
        await connection.run_sync(tables.drop_all)


def parse_url(text: str) -> URL:
    """Return the address with its driver. Raises Invalid(BAD_SETTING); the message does not repeat the password."""
    try:
        url = make_url(text)
    except ArgumentError as error:
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL is no address") from error
    if url.drivername not in DRIVERS:
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL is neither sqlite:// nor postgresql://", found=url.drivername)
    return url.set(drivername=DRIVERS[url.drivername])


@asynccontextmanager
async def _open_engine(url: str) -> AsyncIterator[AsyncEngine]:
    address = parse_url(url)
    if address.drivername == SQLITE:
        engine = create_async_engine(address)
        event.listen(engine.sync_engine, "connect", _set_up_sqlite)
    else:
        engine = create_async_engine(f"{POSTGRESQL}://", connect_args=_build_arguments(address), pool_recycle=RECYCLE_S)
    try:
        yield engine
    finally:
        await engine.dispose()


def _build_arguments(address: URL) -> dict[str, Any]:
    """Return asyncpg's arguments. It reads `sslmode` and the like only in a whole address.

    No statement has a name: a pooler gives each transaction another connection, which would not know it.
    """
    query = {name: value for name, value in address.query.items() if name not in UNKNOWN_TO_ASYNCPG}
    if "ssl" in query:  # SQLAlchemy's name for it
        query["sslmode"] = query.pop("ssl")
    dsn = address.set(drivername="postgresql", query=query).render_as_string(hide_password=False)
    nameless = {"statement_cache_size": 0, "prepared_statement_cache_size": 0, "prepared_statement_name_func": str}
    return {"dsn": dsn, "command_timeout": ANSWER_S, **nameless}


async def _wait_for_turn(connection: AsyncConnection) -> None:
    """Wait for other portals' transactions: each would also read what the other is changing."""
    if connection.dialect.name == "postgresql":
        await connection.execute(select(func.pg_advisory_xact_lock(LOCK)))


def _prepare(connection: Connection) -> None:
    """Create the tables and indexes that are missing."""
    tables.create_all(connection)
    for table in tables.sorted_tables:
        for index in table.indexes:
            index.create(connection, checkfirst=True)
    if connection.scalar(select(state.c.id)) is None:
        connection.execute(insert(state))
        for prefix in EARLIER_PREFIXES:
            _take_over(connection, prefix)


def _take_over(connection: Connection, prefix: str) -> None:
    """Copy from an earlier version's tables what nobody else may have kept: old votes, and what metadata said.

    Rows that were copied from another version are skipped. On PostgreSQL the old tables stay, because a portal of that
    version may use them. An SQLite file has one portal.
    """
    earlier = MetaData()
    earlier.reflect(connection, only=lambda name, _: name.startswith(prefix))
    if (old := earlier.tables.get(f"{prefix}facts")) is not None:
        names = [column.name for column in facts.c if column.name in old.c and column.name != "sequence"]
        is_new = ~exists().where(facts.c.record_id == old.c.record_id, facts.c.operator == old.c.operator)
        messages = select(*(old.c[name] for name in names)).where(old.c.block_number.is_(None), is_new)
        connection.execute(insert(facts).from_select(names, messages.order_by(old.c.sequence)))
    if (old := earlier.tables.get(f"{prefix}files")) is not None:
        is_read = (old.c.kind == METADATA) & (old.c.document != b"null")  # this version may take what that one refused
        metadata = select(old).where(is_read, old.c.cid.not_in(select(files.c.cid)))
        connection.execute(insert(files).from_select(old.c.keys(), metadata))
    if connection.dialect.name == "sqlite":
        earlier.drop_all(connection)


def _set_up_sqlite(connection: Any, _record: object) -> None:
    """Let readers go on while the writer works."""
    cursor = connection.cursor()
    cursor.execute("PRAGMA journal_mode=WAL")
    cursor.close()


@contextmanager
def _database_errors() -> Iterator[None]:
    """Tell a database that does not answer or has no room from a mistake in a query, which is a bug."""
    try:
        yield
    except OSError as error:
        raise Retry(Reason.DATABASE_UNREACHABLE, "use the database", error=type(error).__name__) from error
    except DBAPIError as error:
        code = str(getattr(error.orig, "sqlstate", ""))
        if is_full(error.orig) or code == FULL:
            raise Retry(Reason.STORE_FULL, "write the portal's database: is its disk full?") from error
        if isinstance(error, OperationalError) or error.connection_invalidated or code.startswith(PASSING):
            cause = str(error.orig).rpartition(": ")[2]
            raise Retry(Reason.DATABASE_UNREACHABLE, "use the database", error=cause) from error
        raise
