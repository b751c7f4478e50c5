"""Runs the evaluator service as a subprocess."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import aiohttp

from devnet.parts.ports import find_free_port
from tests.kit.paths import ROOT

START_SECONDS = 60


@asynccontextmanager
async def run_evaluator(socket_path: Path, **settings: str) -> AsyncIterator[str]:
    """Run an evaluator service for the duration of the block. Yields its host:port once it is ready."""
    async with run_replica(f"127.0.0.1:{find_free_port()}", EVALUATOR_SOCKET=str(socket_path), **settings) as replica:
        await wait_until_ready(replica.address)
        yield replica.address


@dataclass(frozen=True)
class Replica:
    address: str
    process: asyncio.subprocess.Process

    async def fetch_metric(self, name: str) -> float:
        """Return the sum of a metric over its labels."""
        async with aiohttp.ClientSession() as session, session.get(f"http://{self.address}/metrics") as response:
            lines = (await response.text()).splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"zarathustra_evaluator_{name}"))


@asynccontextmanager
async def run_replica(address: str, **settings: str) -> AsyncIterator[Replica]:
    """Run an evaluator service at host:port for the duration of the block, without waiting until it is ready."""
    environment = {"HTTP_LISTEN": address, "LOG_LEVEL": "WARNING", "PATH": os.environ["PATH"]} | settings
    environment.setdefault("ALLOW_NO_LANDLOCK", "true")
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "services.evaluator", cwd=ROOT, env=environment
    )
    try:
        yield Replica(address, process)
    finally:
        with suppress(ProcessLookupError):  # the test has killed it
            process.terminate()
        async with asyncio.timeout(20):
            await process.wait()


async def wait_until_ready(address: str) -> None:
    async with asyncio.timeout(START_SECONDS), aiohttp.ClientSession() as session:
        while True:
            try:
                async with session.get(f"http://{address}/readyz") as response:
                    if response.status == 200:
                        return
            except aiohttp.ClientConnectionError:
                pass
            await asyncio.sleep(0.05)
