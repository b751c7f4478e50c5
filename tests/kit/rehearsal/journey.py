"""Follows docs/guides/open-a-network.md, and plays the world around it: faucets, time and the gas price.

`internet.rehearse` starts this program. It records finished steps, so a second run continues where the first failed.
"""

import json
import re
import shlex
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from tests.kit.containers.terminal import wait_until_empty
from tests.kit.pages import SCRIPT, find_missing
from tests.kit.paths import ROOT
from tests.kit.rehearsal.chain import NODE_URL, Chain
from tests.kit.rehearsal.internet import SERVERS, ZONE, create_internet
from tests.kit.rehearsal.servers import Containers, Processes
from tests.kit.rehearsal.terminal import type_command
from zarathustra.cli.running import read
from zarathustra.sdk.network.config import load_network_file
from zarathustra.signing.keystore import read_address

PAGE: Final = (ROOT / "docs" / "guides" / "open-a-network.md").read_text(encoding="utf-8")
COMMAND: Final = re.compile(r"^(\w+)\$ ((?:.*\\\n)*.*)\n((?:(?!\w+\$ |```).*\n)*)", re.MULTILINE)
COMPOSE: Final = re.compile(r"(?:\(cd (\S+) && )?docker compose (.*?)\b((?:up|exec|stop)\b[^)]*)\)?")
OPERATORS: Final = ("ann", "bob", "cy")
MACHINES: Final = {"founder": ("ml",), "operator": OPERATORS, "host": ("host",), "entrant": ("entrant",)}
API_KEY: Final = "0123456789abcdef0123456789abcdef"
WALLET: Final = "0x" + "77" * 20
PROJECT: Final = 1
WAIT_SECONDS: Final = 600


class Journey:
    def __init__(self, folder: Path, *, in_containers: bool) -> None:
        self.folder = folder
        self._once = partial(run_once, folder)
        self.chain = Chain(folder)
        self.website = folder / "ml" / f"ml.{ZONE}"
        self.servers = {name: (Containers if in_containers else Processes)(folder, name) for name in ("ml", *OPERATORS)}
        self._own_servers = SERVERS if in_containers else ("rpc",)

    def run(self) -> None:
        before = {  # what the page's prose asks for, or waits for, before a command
            "network create": [self.fund_founders],
            "operator doctor": [self.wait_for_operators],
            "project init": [self.fund_host],
            "network add": [self.wait_for_opening],
            "release-test-set": [self.lose_relayers_volume, self.pass_deadline],
            "project leaderboard": [self.pass_claim_period, self.pass_dispute_period, self.wait_for_prize],
        }
        self._once("world", self.create_world)
        for number, (role, command, shown) in enumerate(COMMAND.findall(PAGE)):
            for event in (one for words in list(before) if words in command for one in before.pop(words)):
                self._once(event.__name__, event)
            steps = {f"{number}-{name}": partial(self._follow, name, command, shown) for name in MACHINES[role]}
            with ThreadPoolExecutor() as pool:
                list(pool.map(self._once, steps, steps.values()))
        assert not before, "the page has lost a command"
        self.check_website()
        self.check_money()
        assert [name for server in self.servers.values() for name in server.list_crashed()] == []
        assert not (wrong := [file.read_text() for file in self.folder.glob("*/not-printed")]), wrong

    def create_world(self) -> None:
        create_internet(self.folder, own_servers=self._own_servers)
        self.chain.start()
        create_homes(self.folder, [name for names in MACHINES.values() for name in names])

    def fund_founders(self) -> None:
        assert "3 ETH and 2,000 USDC for you, and 1.3 ETH for each operator" in PAGE
        self.chain.fund(self._find_address("ml"), ether=3, usdc=2_000)
        for name in OPERATORS:
            self.chain.fund(self._find_address(name), ether=1.3)

    def wait_for_operators(self) -> None:
        _wait_for(lambda: len(json.loads(_get("/gateways.json"))["peers"]) == len(OPERATORS))

    def fund_host(self) -> None:
        assert "0.5 ETH and 5,500 USDC" in PAGE
        self.chain.fund(self._find_address("host"), ether=0.5, usdc=5_500)

    def wait_for_opening(self) -> None:
        _wait_for(lambda: json.loads(_get(f"/v1/projects/{PROJECT}"))["status"] == "OPEN")
        self.chain.set_base_fee(3)

    def pass_deadline(self) -> None:
        self.chain.set_base_fee(30)
        self.chain.skip_to(self._fetch_competition().release_from)
        self.chain.skip_blocks(100)  # the deadline becomes final

    def lose_relayers_volume(self) -> None:
        if isinstance(website := self.servers["ml"], Containers):
            website.restore_from_backup("relayer")

    def pass_claim_period(self) -> None:
        _wait_for(lambda: self._fetch_competition().claims)
        self.chain.skip_to(self._fetch_competition().claims_until)

    def pass_dispute_period(self) -> None:
        _wait_for(lambda: json.loads(_get(f"/v1/projects/{PROJECT}"))["champion_index"])
        self.chain.skip_blocks(
            load_network_file(self.website / "public/network.json").record.parameters.min_dispute_blocks
        )

    def wait_for_prize(self) -> None:
        _wait_for(lambda: self.chain.fetch_usdc(WALLET))

    def check_website(self) -> None:
        assert _get("/network.json") == (self.website / "public" / "network.json").read_text()
        project = f"/projects/{PROJECT}"
        pages = {path: _get(path) for path in ("/", "/network", "/network.json", "/host", project, f"{project}/enter")}
        assert "USDC" in pages[project]
        _wait_for(lambda: "carat" in _get(f"{project}/data"))  # the first request starts the preview
        assert "Ada" in _get(f"{project}/leaderboard")
        logs = {name: self._read_logs(name) for name in self.servers}
        logs |= {file.name: file.read_text() for file in self.folder.glob("done/*")}
        assert [name for name, text in (pages | logs).items() if API_KEY in text] == []
        for host, path in (("ml", "/metrics"), ("ml", "/relayer/metrics"), ("ann", "/metrics")):
            assert _fetch_status(path, host) == 404, (host, path)

    def check_money(self) -> None:
        assert 2_500 <= self.chain.fetch_usdc(WALLET) <= 5_000
        assert self.chain.fetch_ether(self._find_address("entrant")) == 0
        _wait_for(lambda: self.chain.fetch_usdc(self._find_address("relayer")) == 2_000)  # the bond is back
        for name in OPERATORS:  # the fee was chosen at a base fee of 0.1 gwei, and cannot cover 30
            assert "Gas costs more than the fee" in self._read_logs(name), name
        has_lost = self.chain.fetch_ether(self._find_address("relayer")) < 2
        assert has_lost == ("Gas has cost more than the host paid" in self._read_logs("ml"))

    def _read_logs(self, name: str) -> str:
        self.servers[name].save_logs()
        return "".join(file.read_text() for file in self.servers[name].folder.glob("*.log"))

    def _follow(self, machine: str, command: str, shown: str) -> str:
        command, home = self._fill_in(machine, command.replace("\\\n", "")), self.folder / machine
        if found := COMPOSE.fullmatch(command):
            printed = self.servers[machine].compose(
                shlex.split(found[2]), shlex.split(found[3]), home / (found[1] or "")
            )
        else:
            printed = type_command(command, home)
        sys.stdout.write(f"{machine}$ {command}\n")
        for passage in find_missing(self._fill_in(machine, shown), printed):
            with (home / "not-printed").open("a") as file:  # reported at the end, because a payment cannot be repeated
                file.write(passage)
        return printed

    def _fill_in(self, machine: str, text: str) -> str:
        """Replace the page's placeholders, as its reader does."""
        text = text.replace("ann.example.org", f"{machine}.example.org").replace("example.org", ZONE)
        text = text.replace("YOUR_KEY", f"{machine}-{API_KEY}").replace("0xWALLET", WALLET)
        return re.sub(r"0x([A-Z]+)\b", lambda found: self._find_address(found[1].lower()), text)

    def _find_address(self, name: str) -> str:
        keys = self.website / "relayer" if name == "relayer" else self.folder / name / ".config/zarathustra/keys"
        (file,) = keys.glob("*.json")
        return f"0x{read_address(file).hex()}"

    def _fetch_competition(self) -> Any:
        network = replace(load_network_file(self.website / "public" / "network.json").network, rpc_urls=(NODE_URL,))
        return read(network, lambda reader: reader.holdout.fetch_competition(PROJECT))


def create_homes(folder: Path, names: Iterable[str]) -> None:
    """Create each person's home folder, and give the entrant the first competition's scripts."""
    for home in (folder / name for name in names):
        home.mkdir()
        for name in ("deploy", "devnet"):  # everybody works in a clone
            (home / name).symlink_to(ROOT / name)
    for name, code in SCRIPT.findall((ROOT / "docs/guides/first-competition.md").read_text(encoding="utf-8")):
        (folder / "entrant" / name).write_text(code)


def run_once(folder: Path, name: str, step: Callable[[], str | None]) -> None:
    """Run a step and save its output, unless an earlier run has finished it."""
    record = folder / "done" / name
    if not record.exists():
        record.parent.mkdir(exist_ok=True)
        record.write_text(step() or "")
        sys.stdout.write(f"{time.strftime('%X')} done: {name}\n")


def _wait_for(condition: Callable[[], object]) -> None:
    wait_until_empty(lambda: not condition(), deadline_s=WAIT_SECONDS)


def _get(path: str, host: str = "ml") -> str:
    with urllib.request.urlopen(f"https://{host}.{ZONE}{path}", timeout=120) as response:
        return response.read().decode()


def _fetch_status(path: str, host: str) -> int:
    try:
        _get(path, host)
    except urllib.error.HTTPError as error:
        return error.code
    return 200


if __name__ == "__main__":
    Journey(Path(sys.argv[1]), in_containers=sys.argv[2] == "containers").run()
