"""Database helpers for portal tests: a temporary PostgreSQL server, and access to the projection."""

import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import pytest
from sqlalchemy import select

from services.portal.projection.database import Database
from services.portal.projection.fold import TakenEvent, fold_events
from services.portal.projection.tables import operators, projects, submissions
from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.core.reorgs import TimedRecord

DEBIAN: Final = Path("/usr/lib/postgresql")  # Debian installs the binaries here, outside the PATH
UNPRIVILEGED: Final = "nobody"  # PostgreSQL refuses to run as root
# The data is disposable, so PostgreSQL never needs to wait for the disk.
OPTIONS: Final = "-c fsync=off -c synchronous_commit=off -c full_page_writes=off -c shared_buffers=8MB"


@contextmanager
def run_postgresql() -> Iterator[str]:
    """Run PostgreSQL on a Unix socket and yield its URL. Skips the test if PostgreSQL is not installed."""
    programs = [shutil.which("pg_ctl"), *sorted(map(str, DEBIAN.glob("*/bin/pg_ctl")), reverse=True)]
    pg_ctl = next(filter(None, programs), None)
    if pg_ctl is None:
        pytest.skip("no PostgreSQL: pg_ctl is neither on the PATH nor below /usr/lib/postgresql")
    user = UNPRIVILEGED if os.geteuid() == 0 else None
    with TemporaryDirectory(prefix="pg") as directory:
        if user is not None:
            shutil.chown(directory, user)

        def control(*arguments: str) -> None:
            command = (os.path.realpath(pg_ctl), *arguments, "-D", f"{directory}/data", "-s")
            subprocess.run(command, check=True, user=user, cwd=directory, stdout=subprocess.DEVNULL)  # noqa: S603

        control("init", "-o", "--auth=trust --username=portal --no-sync --encoding=UTF8")
        control("start", "-w", "-o", f"{OPTIONS} -c listen_addresses= -k {directory}", "-l", f"{directory}/log")
        try:
            yield f"postgresql://portal@/postgres?host={directory}"
        finally:
            control("stop", "-m", "immediate")


async def take(database: Database, records: Sequence[TimedRecord]) -> None:
    """Apply event records to the projection in one batch."""
    async with database.write() as connection:
        await fold_events(
            connection, [TakenEvent(timed.record, timed.timestamp_s * 1_000) for timed in records], DEPLOYMENT
        )


async def read_answers(database: Database) -> Mapping[str, Sequence[Any]]:
    """Return the rows of the projects, submissions and operators tables, in a stable order."""
    async with database.read() as connection:
        return {
            table.name: sorted(map(tuple, await connection.execute(select(table))), key=repr)
            for table in (projects, submissions, operators)
        }
