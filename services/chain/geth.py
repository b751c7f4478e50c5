"""Runs geth as a child process without peers or accounts, and calls it through its Unix socket."""

import asyncio
import json
import os
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from services.chain.genesis import GAS_LIMIT
from services.chain.journal import Document
from zarathustra.chain.nodes.answers import Call, build_body, read_results
from zarathustra.chain.nodes.rpc import MAX_ANSWER_BYTES, Rpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

GAS_PRICE: Final = 10**9  # the minimum tip: an idle chain's base fee is almost zero, and would make storage free
POLL_SECONDS: Final = 0.05
STOP_SECONDS: Final = 5.0  # killing geth loses nothing
WITHOUT_PEER_PORT: Final = '[Node.P2P]\nListenAddr = ""\n'  # no flag does this
OPTIONS: Final = (
    *("--nodiscover", "--maxpeers=0", "--nat=none", "--authrpc.port=0", "--syncmode=full"),
    # Without a write buffer, a kill sets geth back by about 128 blocks, instead of to its last clean stop.
    *("--cache=64", "--cache.gc=0", "--history.state=1024", "--history.transactions=0", "--history.logs=0"),
    *(f"--{name}={GAS_PRICE}" for name in ("miner.gasprice", "txpool.pricelimit", "gpo.maxprice")),
    *(f"--miner.gaslimit={GAS_LIMIT}", "--txpool.nolocals", "--datadir.minfreedisk=0"),
)
# geth loads its cryptography for blobs on first use, which saves three CPU seconds at each start. This is a variable
# instead of a flag, because a geth without this option would refuse the flag.
LAZY_KZG: Final = {"GETH_CRYPTO_KZG_LAZY": "true"}


class GethRpc(Rpc):
    """JSON-RPC client for geth's Unix socket, which offers every method, including the administrator's."""

    def __init__(self, socket: Path) -> None:
        self._socket = socket

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        return read_results(calls, json.loads(await self.exchange(build_body(calls))))

    async def exchange(self, request: object) -> bytes:
        """Send a request or a batch, and return the unparsed response. Raises Retry(RPC_UNREACHABLE)."""
        try:
            reader, writer = await asyncio.open_unix_connection(self._socket, limit=MAX_ANSWER_BYTES)
            with closing(writer):
                writer.write(json.dumps(request).encode())
                return await reader.readuntil()
        except (OSError, EOFError, asyncio.LimitOverrunError) as error:
            raise Retry(Reason.RPC_UNREACHABLE, "geth did not respond", error=type(error).__name__) from error


class Geth:
    """The geth program with its database folder. Its methods raise Retry if geth fails."""

    def __init__(self, program: str, folder: Path) -> None:
        if shutil.which(program) is None:
            raise Invalid(Reason.BAD_SETTING, f"GETH names no program: {program}")
        self._program = program
        self._folder = folder

    async def dump_development_genesis(self) -> Document:
        return dict(json.loads(await self._call("--dev", "dumpgenesis")))

    async def create_database(self, genesis: Document) -> None:
        """Create the database if there is none. It appears atomically, because geth takes an empty one for mainnet."""
        if not self._folder.exists():
            shutil.rmtree(self._draft, ignore_errors=True)
            self._draft.mkdir()
            (file := self._draft / "genesis.json").write_text(json.dumps(genesis))
            await self._call("init", f"--datadir={self._draft}", str(file))
            self._draft.rename(self._folder)

    def delete_database(self) -> None:
        shutil.rmtree(self._draft, ignore_errors=True)
        shutil.rmtree(self._folder.rename(self._draft))

    @asynccontextmanager
    async def run(self, chain_id: int) -> AsyncIterator[GethRpc]:
        """Start geth, and yield its client once it listens. Raises Retry(RPC_ERROR) if geth itself gives up."""
        with TemporaryDirectory() as folder:  # a socket's path must be short
            socket = Path(folder, "geth.ipc")
            (config := Path(folder, "geth.toml")).write_text(WITHOUT_PEER_PORT)
            process = await self._spawn(
                f"--config={config}",
                f"--datadir={self._folder}",
                f"--ipcpath={socket}",
                f"--networkid={chain_id}",
                *OPTIONS,
            )
            try:
                while not await _responds(rpc := GethRpc(socket)):
                    if process.returncode is not None:
                        reason = Reason.RPC_ERROR if process.returncode > 0 else Reason.RPC_UNREACHABLE
                        raise Retry(reason, "geth did not start", status=process.returncode)
                    await asyncio.sleep(POLL_SECONDS)
                yield rpc
            finally:
                await _stop(process)

    @property
    def _draft(self) -> Path:
        return self._folder.with_suffix(".partial")

    async def _call(self, *arguments: str) -> bytes:
        process = await self._spawn(*arguments, stdout=asyncio.subprocess.PIPE)
        printed, _ = await process.communicate()
        if process.returncode:
            raise Retry(Reason.RPC_UNREACHABLE, f"geth {' '.join(arguments)} failed", status=process.returncode)
        return printed

    async def _spawn(self, *arguments: str, stdout: int | None = None) -> asyncio.subprocess.Process:
        """Start geth so that it dies with us. It gets none of our variables, from which it would read flags."""
        command = ("setpriv", "--pdeathsig=KILL", self._program, "--verbosity=2", "--log.format=json", *arguments)
        environment = {"PATH": os.environ.get("PATH", os.defpath), "HOME": str(self._folder.parent), **LAZY_KZG}
        return await asyncio.create_subprocess_exec(*command, env=environment, stdout=stdout, start_new_session=True)


async def _responds(rpc: GethRpc) -> bool:
    with suppress(Retry):
        await rpc.call("eth_chainId")
        return True
    return False


async def _stop(process: asyncio.subprocess.Process) -> None:
    with suppress(ProcessLookupError):
        process.terminate()
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), STOP_SECONDS)
        process.kill()
    await process.wait()
