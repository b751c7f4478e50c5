"""Follows docs/guides/one-server.md, with a second competition in which a browser and other entrants take part.

As processes, the server is on an intranet without TLS. In containers, it has a domain and a certificate. Its argument
is the number of times that every process is killed. Like `journey`, a second run continues where the first failed.
"""

import asyncio
import json
import re
import shlex
import shutil
import sys
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest

from tests.kit.containers.terminal import CommandError
from tests.kit.pages import find_missing
from tests.kit.paths import ROOT
from tests.kit.rehearsal.crowd import PROJECT, Crowd
from tests.kit.rehearsal.internet import ZONE, create_internet
from tests.kit.rehearsal.journey import COMMAND, COMPOSE, WALLET, create_homes, run_once
from tests.kit.rehearsal.outages import Outages
from tests.kit.rehearsal.servers import Containers, Processes
from tests.kit.rehearsal.terminal import type_command
from zarathustra.chain.standing import fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.cli.running import read
from zarathustra.core.competition import Phase
from zarathustra.sdk.administration.private_network import PRESET, PrivateFolder
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.network.relayers import list_relayers
from zarathustra.signing.keystore import read_address

PAGE: Final = (ROOT / "docs" / "guides" / "one-server.md").read_text(encoding="utf-8")
ADMINISTRATION: Final = (ROOT / "docs" / "guides" / "one-server-administration.md").read_text(encoding="utf-8")
HOST: Final = f"lab.{ZONE}"
HOUR: Final = 3_600
PROJECTS: Final = (1, PROJECT)


class OneServer:
    def __init__(self, folder: Path, kills: int, *, in_containers: bool) -> None:
        self.folder, self.in_containers = folder, in_containers
        self.url = f"https://{HOST}" if in_containers else f"http://{HOST}:8080"
        self.server = (Containers if in_containers else Processes)(folder, "lab")
        self.outages = Outages(self.server, self.url)
        self.crowd = Crowd(folder, self.url)
        self.kills = {"opening": kills // 10, "release": kills // 5, "verdict": kills // 5}
        self.kills["entries"] = kills - sum(self.kills.values())

    def run(self) -> None:
        before = {
            "network add": [self.open_second_competition],
            "release-test-set": [self.enter_from_a_browser, self.enter_through_kills, self.pass_deadline],
            "project leaderboard": [self.release_second_test_set, self.check_ranking],
            "tar --extract": [self.lose_the_server],
        }
        run_once(self.folder, "world", self.create_world)
        for number, (role, command, shown) in enumerate(COMMAND.findall(PAGE)):
            for event in (one for words in list(before) if words in command for one in before.pop(words)):
                run_once(self.folder, event.__name__, event)
            run_once(self.folder, f"{number}-{role}", partial(self._follow, role, command, shown))
        assert not before, "the page has lost a command"
        for event in (self.check_visitors, self.pass_claim_period, self.check_money, self.add_and_eject_an_operator):
            run_once(self.folder, event.__name__, event)
        assert self.outages.count_kills() >= sum(self.kills.values())
        assert not (wrong := [file.read_text() for file in self.folder.glob("*/not-printed")]), wrong

    def create_world(self) -> None:
        create_internet(self.folder, own_servers=("lab",) if self.in_containers else ())
        create_homes(self.folder, ("admin", "host", "entrant", "spare"))
        self.server.folder.mkdir(parents=True)

    def open_second_competition(self) -> None:
        for command in self.crowd.prepare_host():
            type_command(command, self.folder / "host")
        self.outages.kill_after_transactions(self.kills["opening"])
        for project in PROJECTS:
            self.outages.wait_for(lambda one=project: self._get_json(f"/v1/projects/{one}")["status"] == "OPEN")

    def enter_from_a_browser(self) -> None:
        asyncio.run(self.crowd.enter_from_a_browser())

    def enter_through_kills(self) -> None:
        for _ in range(self.kills["entries"]):
            self.outages.interrupt(partial(self.crowd.enter, len(self.crowd.accepted)))

    def pass_deadline(self) -> None:
        self.outages.switch_off(until=max(self._fetch_competition(one).release_from for one in PROJECTS))

    def release_second_test_set(self) -> None:
        type_command(f"zarathustra project release-test-set {PROJECT}", self.folder / "host")
        self.outages.kill_after_transactions(self.kills["release"], off_seconds=64 * HOUR)  # a weekend in all

    def check_ranking(self) -> None:
        """Every accepted entry is ranked while claims are still open."""
        self.outages.wait_for(lambda: self._list_ranked(PROJECT) == self.crowd.list_best_first())
        self.outages.wait_for(lambda: self._list_ranked(1))
        self.outages.wait_for(lambda: all(self._fetch_competition(one).claims for one in PROJECTS))
        assert {self._fetch_competition(one).phase for one in PROJECTS} == {Phase.CLAIMS}

    def lose_the_server(self) -> None:
        self.server.remove()
        shutil.rmtree(self.folder / "admin" / HOST)
        shutil.move(self.folder / "admin" / "backup.tgz", self.folder / "spare")

    def check_visitors(self) -> None:
        self.outages.wait_for(lambda: self._get("/v1/status"))
        assert "play money" in self._get("/")
        assert f"{self.url} --allow-private-network" in self._get("/host")
        assert "error" in self.outages.call("admin_nodeInfo")
        for path in ("/metrics", "/rpc/metrics", "/gateway/metrics", "/relayer/metrics"):
            with pytest.raises(OSError, match="404"):
                self._get(path)
        with pytest.raises(CommandError, match="add --allow-private-network"):
            type_command(f"zarathustra network add other {self.url}", self.folder / "entrant")

    def pass_claim_period(self) -> None:
        self.outages.switch_off(until=max(self._fetch_competition(one).claims_until for one in PROJECTS), waits=False)
        self.outages.kill_after_transactions(self.kills["verdict"])
        for project in PROJECTS:
            self.outages.wait_for(lambda one=project: self._get_json(f"/v1/projects/{one}")["champion_index"])
        self.outages.switch_off(blocks=PRESET["min_dispute_blocks"])

    def check_money(self) -> None:
        winner, *others = (self.crowd.accepted[account]["wallet"] for account in self.crowd.list_best_first())
        self.outages.wait_for(lambda: min(map(self._fetch_balance, (WALLET, winner))) >= 10**18 // 2)
        assert not any(map(self._fetch_balance, others))
        assert self._list_ranked(PROJECT) == self.crowd.list_best_first()
        operator = self._website.operator.operator_id
        standing = self._read(lambda reader: fetch_standing(reader.rpc, reader.deployment, operator))
        assert standing.record.stake == 1_000 * 10**18

    def add_and_eject_an_operator(self) -> None:
        type_command(self._fill_in("zarathustra network admit ml.example.org 0xHOST --operator"), self.folder / "spare")
        printed = type_command(
            f"zarathustra operator init --network {self.url} --allow-private-network", self.folder / "host"
        )
        assert "registered      with 1 ETH" in printed
        operator = read_address(next((self.folder / "host").rglob("signing.json")))
        (eject,) = re.findall("(zarathustra admin eject .*?)```", ADMINISTRATION, re.DOTALL)
        type_command(f"cd {HOST} && {eject.replace('OPERATOR', f'0x{operator.hex()}')}", self.folder / "spare")
        standing = self._read(lambda reader: fetch_standing(reader.rpc, reader.deployment, operator))
        assert standing.record.status is OperatorStatus.EJECTED

    @property
    def _website(self) -> PrivateFolder:
        return PrivateFolder(next(self.folder.glob(f"*/{HOST}")))

    def _follow(self, role: str, command: str, shown: str) -> str:
        command, home = self._fill_in(command.replace("\\\n", "")), self.folder / role
        sys.stdout.write(f"{role}$ {command}\n")
        if found := COMPOSE.fullmatch(command):
            return self.server.compose([], shlex.split(found[3]), home / found[1])
        printed = type_command(command.replace("sudo ", ""), home)
        if missing := find_missing(self._fill_in(shown), printed):
            (home / "not-printed").write_text("\n".join(missing))
        return printed

    def _fill_in(self, text: str) -> str:
        for key in (self.folder / "host").glob(".config/zarathustra/keys/*.json"):
            text = text.replace("0xHOST", f"0x{read_address(key).hex()}")
        return (
            text.replace("https://ml.example.org", self.url).replace("ml.example.org", HOST).replace("0xWALLET", WALLET)
        )

    def _list_ranked(self, project: int) -> list[str]:
        ranking = self._read(lambda reader: list_relayers(reader.network)[0].fetch_ranking(project))
        return [f"0x{row.account.hex()}" for row in ranking.rows if row.score is not None]

    def _fetch_balance(self, address: str) -> int:
        return int(self.outages.call("eth_getBalance", address, "latest")["result"], 16)

    def _fetch_competition(self, project: int) -> Any:
        return self._read(lambda reader: reader.holdout.fetch_competition(project))

    def _read(self, work: Any) -> Any:
        return read(load_network(self._website.network_file), work)

    def _get(self, path: str) -> str:
        with urllib.request.urlopen(self.url + path, timeout=120) as response:  # noqa: S310  # our own server
            return response.read().decode()

    def _get_json(self, path: str) -> Any:
        return json.loads(self._get(path))


if __name__ == "__main__":
    OneServer(Path(sys.argv[1]), int(sys.argv[3]), in_containers=sys.argv[2] == "containers").run()
