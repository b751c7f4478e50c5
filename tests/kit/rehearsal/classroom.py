"""Runs the story of `tests.kit.portal.classroom` on a private network. Its argument is the number of students."""

import asyncio
import csv
import shlex
import sys
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from tests.kit.portal.browser import open_tab
from tests.kit.portal.classroom import SOLUTION, Classroom
from tests.kit.prediction_files import write_data
from tests.kit.rehearsal.internet import create_internet
from tests.kit.rehearsal.journey import create_homes
from tests.kit.rehearsal.one_server import HOST
from tests.kit.rehearsal.outages import Outages
from tests.kit.rehearsal.servers import Processes
from tests.kit.rehearsal.terminal import type_command
from zarathustra.signing.keystore import read_address

URL: Final = f"http://{HOST}:8080"


class TeacherAtTerminal:
    def __init__(self, home: Path, outages: Outages) -> None:
        self._home, self._outages = home, outages

    async def publish(self) -> None:
        write_data(self._home)
        SOLUTION.to_csv(self._home / "solution.csv", index=False)
        await self._type("init houses --predictions --data files --solution solution.csv --invited --deadline 7d")
        await self._type("publish houses --leave-test-set")

    async def invite(self, roster: Path, replaced: str = "") -> Mapping[str, str]:
        option = f"--replace {shlex.quote(replaced)}" if replaced else ""
        return {row["name"]: row["link"] for row in await self._read_table(f"invite 1 --names {roster} {option}")}

    async def extend(self, deadline: int) -> None:
        await self._type(f"extend 1 {datetime.fromtimestamp(deadline, UTC).isoformat()}")

    async def wait_until(self, time: int) -> None:
        await asyncio.to_thread(self._outages.switch_off, until=time)

    async def release(self) -> None:
        """The server was off over the deadline, so the relayer waits, and the teacher has her grades before it."""
        assert "rows, hidden" in await self._type("show 1")
        assert "ranked" in {row["status"] for row in await self.grade(self._home.parent / "roster.csv")}
        await self._type("release-test-set 1 --wait")

    async def grade(self, roster: Path) -> list[Mapping[str, Any]]:
        return await self._read_table(f"grades 1 --names {roster}")

    async def _read_table(self, command: str) -> list[Mapping[str, Any]]:
        await self._type(f"{command} --output table.csv")
        return list(csv.DictReader((self._home / "table.csv").read_text(encoding="utf-8-sig").splitlines()))

    async def _type(self, command: str) -> str:
        printed = await asyncio.to_thread(type_command, f"zarathustra project {command}", self._home)
        sys.stdout.write(f"$ zarathustra project {command}\n{printed}")
        return printed


def start_network(folder: Path) -> Processes:
    """Start a network on one server, and admit the host."""
    create_internet(folder, own_servers=())
    create_homes(folder, ("admin", "host", "entrant"))
    server = Processes(folder, "lab")
    server.folder.mkdir(parents=True)
    type_command(f"zarathustra network create {URL} --chain private", folder / "admin")
    server.compose([], ["up", "-d", "--wait"], folder / "admin" / HOST)
    type_command(f"zarathustra config init --network {URL} --allow-private-network", folder / "host")
    (key,) = folder.glob("host/.config/zarathustra/keys/*.json")
    type_command(f"zarathustra network admit {HOST} 0x{read_address(key).hex()}", folder / "admin")
    return server


async def teach(server: Processes, size: int) -> None:
    teacher = TeacherAtTerminal(server.root / "host", Outages(server, URL))
    await teacher.publish()
    async with open_tab() as tab:
        await Classroom(tab.context.browser, URL, teacher, server.root, size).run()
    logs = "".join(file.read_text() for file in server.folder.glob("*.log"))
    assert logs
    assert [secret for secret in ("join-1-", "school.example") if secret in logs] == []


if __name__ == "__main__":
    asyncio.run(teach(start_network(Path(sys.argv[1])), int(sys.argv[3])))
