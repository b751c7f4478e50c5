"""Tests for the portal on a real PostgreSQL: libpq URLs, lost connections and a frozen second portal."""

import socket
from collections.abc import Iterator
from contextlib import suppress

import pytest
from sqlalchemy import select

from services.portal.projection.database import IDLE_S, Database, open_database
from services.portal.projection.postgresql import LOCK, parse_server
from tests.kit.portal.databases import run_postgresql
from tests.kit.waiting import until, within
from zarathustra.core.errors import Invalid, Retry


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with run_postgresql() as address:
        yield address


async def query(database: Database, sql: str) -> object:
    async with database.write() as connection:
        return (await connection.exec_driver_sql(sql)).scalar()


@pytest.mark.parametrize(
    ("address", "hosts"),
    [
        ("u:p%40/#?@a:1,[::1]:2,c/db", [("a", "1"), ("[::1]", "2"), ("c", "")]),
        ("%2Frun%2Fpg:3/db?user=u&password=p@/%23?", [("/run/pg", "3")]),
        ("u:p%40/#?@/db?host=a,::1&port=1,2", [("a", "1"), ("[::1]", "2")]),
        ("u:p%40/#?@/db?host=a:1&host=b:2", [("a", "1"), ("b", "2")]),
        ("u:p%40/#?@a:1/db?hostaddr=192.0.2.1", [("192.0.2.1", "1")]),
    ],
)
def test_libpq_url_forms_are_parsed_into_hosts_and_credentials(address: str, hosts: list[tuple[str, str]]) -> None:
    server = parse_server(f"postgresql://{address}")
    assert list(server.hosts) == hosts
    assert {"user": "u", "password": "p@/#?", "dbname": "db"}.items() <= server.parameters.items()


async def test_url_with_libpq_options_fails_over_to_the_second_host(url: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = url.replace("host=", f"port={silent.getsockname()[1]},5432&connect_timeout=5&host=127.0.0.1,")
        address += "&keepalives=1&keepalives_idle=30&gssencmode=disable&options=-c%20work_mem%3D7MB"
        async with open_database(address) as database:
            assert await query(database, "SHOW work_mem") == "7MB"


@pytest.mark.parametrize(
    ("addition", "cause"),
    [
        ("dbname=missing", "does not exist"),
        ("user=nobody", "does not exist"),
        ("pgbouncer=true", "pgbouncer"),
        ("sslmode=yes", "sslmode"),
        ("sslrootcert=missing.pem", "names no file"),
        ("gssencmode=require", "does not support"),
        ("port=99999", "wrong host or port"),
        ("search_path=missing", "no schema"),
    ],
)
async def test_unusable_database_url_is_a_configuration_error(url: str, addition: str, cause: str) -> None:
    with pytest.raises(Invalid, match=f"^bad_setting: .*{cause}") as refused:
        async with open_database(f"{url}&password=hunter2&{addition}"):
            pass
    assert "hunter2" not in str(refused.value)


async def test_write_is_retried_on_a_new_connection_after_a_server_disconnect(url: str) -> None:
    async with open_database(url) as database:
        with pytest.raises(Retry, match="database_unreachable"):
            await query(database, "SELECT pg_terminate_backend(pg_backend_pid())")
        assert await query(database, "SELECT 1") == 1


async def test_write_takes_the_lock_from_a_frozen_portal_which_then_retries(url: str) -> None:
    async def freeze(frozen: Database, other: Database) -> None:
        async with frozen.write() as connection:
            assert await within(query(other, "SELECT 1")) == 1
            await connection.execute(select(1))

    async with open_database(url) as frozen, open_database(url) as other:
        frozen.idle_s = 0.3
        with pytest.raises(Retry, match="database_unreachable"):
            await freeze(frozen, other)
        frozen.idle_s = IDLE_S
        assert await query(frozen, "SELECT 1") == 1


async def test_frozen_writer_without_a_timeout_is_terminated_by_the_next_write(url: str) -> None:
    """Simulates a portal of an earlier release, or a portal that froze in the middle of a statement."""

    async def write_once(database: Database) -> None:
        while True:
            with suppress(Retry):
                await query(database, "SELECT 1")
                return

    async with open_database(url) as database:
        database.idle_s = 0.3
        frozen = await parse_server(url).connect()
        await frozen.execute(f"BEGIN; SELECT pg_advisory_xact_lock({LOCK})")
        await within(write_once(database))
        await until(frozen.is_closed)
