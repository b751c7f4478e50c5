"""Connects asyncpg to a libpq URL, and serializes the writes of portals that share one PostgreSQL database."""

import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from urllib.parse import parse_qsl, unquote, urlencode

import asyncpg  # type: ignore[import-untyped]
from sqlalchemy import text
from sqlalchemy.ext.asyncio import AsyncConnection

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

LOCK: Final = 0x706F7274616C  # "portal": the key of the advisory lock
ANSWER_S: Final = 120.0  # a replaced server never responds, and TCP would wait a quarter of an hour for it
CONNECT_S: Final = 20  # for each host, unless the URL has `connect_timeout`

# The errors of asyncpg itself. SQLAlchemy 2.0 passes some of them on unwrapped.
DRIVER_ERRORS: Final = (asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError)
# SQLSTATE classes of login errors that a retry cannot fix: a wrong password, database, parameter or value.
LASTING: Final = ("22", "28", "3D", "42")

# Parameters of other clients. asyncpg would pass them on to the server, which rejects them.
IGNORED: Final = re.compile(
    "keepalives.*|tcp_user_timeout|fallback_application_name|client_encoding|load_balance_hosts|channel_binding"
    "|gssencmode|gssdelegation|sslcompression|sslsni|sslcertmode|m(in|ax)_protocol_version|prepared_statement_cache_size"
)
# Ignoring these would make the connection less secure than the URL asks for.
UNSUPPORTED: Final = re.compile("(gssencmode|sslcertmode)=require|(require_auth|requirepeer|sslcrldir)=.*")
FILES: Final = ("sslrootcert", "sslcert", "sslkey", "sslcrl")
# User, password, hosts, database, query. An @ in a query's value does not end a password.
URL: Final = re.compile(r"\w+://(?:(?![^@]*[?&]\w+=[^&@]*@)([^:/?]*)(?::([^@]*))?@)?([^/?]*)(?:/([^?]*))?(?:\?(.*))?")
# A socket's folder, an IPv6 address with or without brackets, or a host name, followed by an optional port.
HOST: Final = re.compile(r"(/[^:]*|\[[^]]+\]|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*|[^:@]*)(?::(.*))?")

# The timeout is set per transaction, because a pooler such as PgBouncer rejects startup parameters and shares sessions.
TRY_LOCK: Final = text(
    "SELECT pg_try_advisory_xact_lock(:lock), set_config('idle_in_transaction_session_timeout', :idle_ms, true)"
)
# That timeout misses a client that stopped in the middle of a statement, and earlier releases do not set it.
END_FROZEN: Final = text(
    "SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)"
    " WHERE locktype = 'advisory' AND granted AND (classid::bigint << 32 | objid::bigint) = :lock"
    " AND datname = current_database() AND usename = session_user AND wait_event_type = 'Client'"
    " AND state_change < clock_timestamp() - make_interval(secs => :idle_s)"
)


class RefusedError(Retry):
    """PostgreSQL rejected the login permanently. At startup, this is reported as a configuration error."""


@dataclass(frozen=True)
class Server:
    """A parsed libpq URL: host and port of each server, in order, and the parameters that asyncpg understands."""

    hosts: tuple[tuple[str, str], ...]
    parameters: Mapping[str, str] = field(repr=False)
    timeout_s: float

    async def connect(self) -> Any:
        """Connect to the first host that responds. asyncpg's own failover spends its whole timeout on a silent host.

        Prepared statements are unnamed, because a pooler gives each transaction a different server connection.
        """
        context = ssl.create_default_context() if self.parameters.get("sslrootcert") == "system" else None
        for host, port in self.hosts:
            # Empty values are ignored.
            dsn = f"postgresql://?{urlencode({**self.parameters, 'host': host, 'port': port})}"
            try:
                return await asyncpg.connect(
                    dsn, ssl=context, timeout=self.timeout_s, command_timeout=ANSWER_S, statement_cache_size=0
                )
            except (OSError, ValueError, *DRIVER_ERRORS) as error:  # ValueError: a bad parameter or certificate
                cause = str(error) or type(error).__name__
                if isinstance(error, ValueError) or str(getattr(error, "sqlstate", "")).startswith(LASTING):
                    raise RefusedError(Reason.DATABASE_UNREACHABLE, "log in to PostgreSQL", error=cause) from error
        raise Retry(Reason.DATABASE_UNREACHABLE, "connect to PostgreSQL", error=cause)


def parse_server(url: str) -> Server:
    """Parse a URL as libpq does. Raises Invalid(BAD_SETTING); the message never has the password."""
    if not (found := URL.fullmatch(url)):
        raise Invalid(Reason.BAD_SETTING, "DATABASE_URL is not a valid URL")
    *parts, query = found.groups(default="")
    named = zip(("user", "password", "host", "dbname"), map(unquote, parts), strict=True)
    pairs = parse_qsl(query)
    parameters = {name: value for name, value in (*named, *pairs) if value}
    if hosts := [value for name, value in pairs if name == "host"]:  # SQLAlchemy's URLs repeat it
        parameters["host"] = ",".join(hosts)
    _validate(parameters)
    if mode := parameters.pop("ssl", None):  # its name in SQLAlchemy and JDBC
        parameters["sslmode"] = {"true": "require", "false": "disable"}.get(mode, mode)
    if parameters.pop("requiressl", "0") == "1":
        parameters.setdefault("sslmode", "require")
    if len(servers := _take_hosts(parameters)) > 1:
        parameters.setdefault("target_session_attrs", "read-write")  # the portal cannot use a standby
    timeout_s = int(parameters.pop("connect_timeout", 0)) or CONNECT_S
    known = {name: value for name, value in parameters.items() if not IGNORED.fullmatch(name)}
    return Server(servers, known, timeout_s)


def _validate(parameters: Mapping[str, str]) -> None:
    for name, value in parameters.items():
        if UNSUPPORTED.fullmatch(f"{name}={value}"):
            raise Invalid(Reason.BAD_SETTING, f"DATABASE_URL has {name}={value}, which the portal does not support")
        if name in FILES and value != "system" and not Path(value).is_file():
            raise Invalid(Reason.BAD_SETTING, f"{name} in DATABASE_URL names no file", path=value)
    if not parameters.get("connect_timeout", "0").isdecimal():
        raise Invalid(Reason.BAD_SETTING, "connect_timeout in DATABASE_URL is not a number of seconds")


def _take_hosts(parameters: dict[str, str]) -> tuple[tuple[str, str], ...]:
    """Remove `host`, `hostaddr` and `port` from the connection parameters, and return them as (host, port) pairs.

    A host or port that the URL does not specify is an empty string.
    """
    names, addresses, ports = (parameters.pop(name, "").split(",") for name in ("host", "hostaddr", "port"))
    hosts = []
    for at in range(max(len(names), len(addresses))):
        found, address = HOST.fullmatch(names[at % len(names)]), addresses[at % len(addresses)]
        port = (found and found[2]) or ports[at % len(ports)]
        if not found or (port and not (port.isdecimal() and int(port) < 2**16)):
            raise Invalid(Reason.BAD_SETTING, "DATABASE_URL has a wrong host or port; write @ in a password as %40")
        host = address if address and parameters.get("sslmode") != "verify-full" else found[1]  # TLS needs the name
        hosts.append((f"[{host}]" if ":" in host and host[0] not in "/[" else host, port))
    return tuple(hosts)


async def take_write_lock(connection: AsyncConnection, *, idle_s: float) -> None:
    """Take the advisory lock that serializes portals' writes, terminating a holder that was idle for `idle_s`."""
    if await connection.scalar(TRY_LOCK, {"lock": LOCK, "idle_ms": str(round(idle_s * 1_000))}):
        return
    await connection.execute(END_FROZEN, {"lock": LOCK, "idle_s": idle_s})
    await connection.execute(text("SELECT set_config('lock_timeout', :ms, true)"), {"ms": str(round(idle_s * 1_250))})
    await connection.execute(text("SELECT pg_advisory_xact_lock(:lock)"), {"lock": LOCK})
