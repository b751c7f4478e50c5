"""Kills every process of a network on one server, and lets time pass while it is off."""

import asyncio
import json
import sys
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any, Final

from devnet.parts.geth import find_geth
from services.chain.producer import open_producer
from services.chain.settings import Settings
from tests.kit.containers.terminal import run, wait_until_empty
from tests.kit.rehearsal.servers import Containers, Processes
from zarathustra.core.errors import ZarathustraError

QUIET_BLOCKS: Final = 5  # after which a network that is ready has nothing to do
ENTRY_SECONDS: Final = 20  # about twice what an entry takes, so that some kills directly follow its acceptance


class Outages:
    def __init__(self, server: Containers | Processes, url: str) -> None:
        self._server, self._url = server, url
        self._log = server.root / "kills"
        self._random = Random(self.count_kills())

    def count_kills(self) -> int:
        return len(self._log.read_text().splitlines()) if self._log.exists() else 0

    def interrupt(self, command: Callable[[], None]) -> None:
        """Kill the network during a user's command or right after it. The user repeats a command that has failed."""
        with ThreadPoolExecutor() as pool:
            wait([running := pool.submit(command)], self._random.uniform(0, ENTRY_SECONDS))
            self.switch_off()
            try:
                running.result()
            except ZarathustraError as error:
                sys.stdout.write(f"repeating after: {error}\n")
                command()

    def kill_after_transactions(self, count: int, *, off_seconds: int = 0) -> None:
        """Kill the network `count` times, each at a random moment after the services' next transaction."""
        for _ in range(count):
            self._wait_for_transaction()
            time.sleep(self._random.uniform(0, 4))  # chooses the moment, and waits for nothing
            now = int(self._fetch_block("latest")["timestamp"], 16)
            self.switch_off(until=off_seconds and now + off_seconds // count, waits=False)
        self.wait_for(self._server.is_ready)

    def switch_off(self, *, until: int = 0, blocks: int = 0, waits: bool = True) -> None:
        """Kill every process, and start them all at once as Docker does. The chain must still have its latest block."""
        head = self._fetch_block("latest")
        self._server.kill()
        with self._log.open("a") as log:
            log.write(f"{time.strftime('%X')} at block {int(head['number'], 16)}\n")
        if until or blocks:
            asyncio.run(self._skip(until, blocks or 1))
        self._server.boot()
        self.wait_for(lambda: self.call("eth_chainId"))
        assert self._fetch_block(head["number"])["hash"] == head["hash"]
        if waits:
            self.wait_for(self._server.is_ready)

    def wait_for(self, condition: Callable[[], object]) -> None:
        def is_pending() -> bool:
            assert not self._server.list_crashed(), self._server.list_crashed()
            with suppress(ZarathustraError):
                return not condition()
            return True

        wait_until_empty(is_pending, deadline_s=600)

    def call(self, method: str, *params: object) -> dict[str, Any]:
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        with urllib.request.urlopen(f"{self._url}/rpc", body, timeout=60) as response:  # noqa: S310  # our own server
            return json.load(response)

    def _fetch_block(self, number: str) -> dict[str, Any]:
        return self.call("eth_getBlockByNumber", number, False)["result"]

    def _wait_for_transaction(self) -> None:
        number, quiet = int(self._fetch_block("latest")["number"], 16), 0
        while quiet < QUIET_BLOCKS:
            number += 1
            self.wait_for(lambda one=number: self._fetch_block(hex(one)))
            if self._fetch_block(hex(number))["transactions"]:
                return
            quiet += self._server.is_ready()

    async def _skip(self, until: int, blocks: int) -> None:
        """Add blocks with a later time to the stopped chain, since a test cannot set the machine's clock."""
        project = self._server.project
        volume, chain_id = project["volumes"]["chain"], project["services"]["chain"]["environment"]["CHAIN_ID"]
        folder = Path(volume["driver_opts"]["device"], "chain")
        async with open_producer(Settings(data_dir=folder, chain_id=int(chain_id), geth=str(find_geth()))) as producer:
            for _ in range(blocks):
                await producer.produce(until)
        run("chown", "--recursive", f"--reference={folder}", folder)
