"""Runs a go-ethereum chain on loopback, with `geth --dev` under the rules of the Osaka or the Amsterdam fork.

geth is not installed with this project. It is found through DEVNET_GETH, or on the PATH.

In development mode, geth mines a block only for a transaction or a withdrawal. An empty withdrawal therefore mines a
block on demand, and one per second keeps the chain going. The finalized block is the latest multiple of 32.

The default development genesis also enables drafts of later forks. We remove those, and add a faucet account.
"""

import asyncio
import contextlib
import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from devnet.parts.chain import HOST, ChainError, DevelopmentChain
from devnet.parts.funding import FAUCET_KEY, open_faucet, top_up
from devnet.running.children import LOG_TAIL_BYTES
from services.chain.genesis import build_genesis
from services.chain.geth import LAZY_KZG
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_quantity
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.signing.ecdsa import compute_address

VERSION: Final = "1.17.12"  # the tested version
BINARY_VARIABLE: Final = "DEVNET_GETH"
INSTALL_HINT: Final = (
    f"go install github.com/ethereum/go-ethereum/cmd/geth@v{VERSION} installs it; "
    f"then put it on the PATH or name it in {BINARY_VARIABLE}"
)
SUPPLY: Final = Wei(10**30)  # the faucet's balance

START_DEADLINE_S: Final = 30.0  # usually 0.3
COMMAND_DEADLINE_S: Final = 30.0  # usually 0.5
MINE_DEADLINE_S: Final = 30.0  # usually 0.01
POLL_S: Final = 0.01

_LISTENING: Final = re.compile(rb"HTTP server started +endpoint=127\.0\.0\.1:(\d+)")
_EMPTY_WITHDRAWAL: Final = {
    "index": "0x0",
    "validatorIndex": "0x0",
    "address": format_data(ZERO_ADDRESS),
    "amount": "0x0",
}


class GethError(ChainError):
    """geth is not installed, or cannot be started."""


def find_geth(environment: Mapping[str, str] = os.environ) -> Path:
    """Return the path of geth. Raises GethError with installation instructions."""
    named = environment.get(BINARY_VARIABLE)
    found = shutil.which(named or "geth", path=environment.get("PATH", ""))
    if found is None:
        where = f"{BINARY_VARIABLE} names no program: {named}" if named else "there is no geth on the PATH"
        raise GethError(f"{where}; {INSTALL_HINT}")
    return Path(found)


class Geth(DevelopmentChain):
    """A geth process, as an async context manager.

    Each transaction is mined at once. With `block_time_s`, empty blocks are also mined at that interval. On Linux, the
    process dies with the thread that started it.

    Amsterdam starts at the Unix time `amsterdam_time`, and by default never. With a `genesis_time_s` in the future,
    each block advances the chain's clock by exactly one second.
    """

    def __init__(
        self,
        *,
        chain_id: int = DEFAULT_CHAIN_ID,
        block_time_s: float | None = None,
        log_file: Path | None = None,
        amsterdam_time: int | None = None,
        genesis_time_s: int = 0,
    ) -> None:
        super().__init__("geth", chain_id=chain_id, log_file=log_file)
        self._block_time_s = block_time_s
        self._amsterdam_time = amsterdam_time
        self._genesis_time_s = genesis_time_s
        self._funding = asyncio.Lock()
        self._ticking: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Start the chain, by default on a free port, and return once it listens."""
        binary = find_geth()
        self.log_file.parent.mkdir(parents=True, exist_ok=True)
        self.log_file.write_bytes(b"")
        data = self._data_dir if self.is_saved else await asyncio.to_thread(self._init_genesis, binary)
        command, environment = _build_command(binary, data, self.port), _clean_environment(os.environ)
        try:
            async with self._starting(command, deadline_s=START_DEADLINE_S, environment=environment):
                self.port = await self._wait_for_port(_LISTENING)
        except BaseException:
            await self.stop()
            raise
        if self._block_time_s is not None:
            self._ticking = asyncio.create_task(self._mine_periodically(self._block_time_s))

    async def stop(self) -> None:
        """Shut geth down cleanly and delete its data unless it is kept. Does nothing if it is not running."""
        if self._ticking is not None:
            self._ticking.cancel()
            await asyncio.gather(self._ticking, return_exceptions=True)
            self._ticking = None
        await super().stop()
        if self.kept_in is None:
            shutil.rmtree(self._data_dir, ignore_errors=True)

    async def fund(self, rpc: Rpc, address: Address, amount: Wei) -> None:
        """Top up the balance of `address` to `amount`, with a transfer from the faucet."""
        async with self._funding:  # concurrent transfers would read the same nonce
            await top_up(rpc, open_faucet(rpc, chain_id=self.chain_id, poll_s=POLL_S), address, amount)

    async def mine(self, rpc: Rpc) -> None:
        """Mine one block now."""
        before = await _fetch_block_number(rpc)
        await rpc.call("dev_addWithdrawal", _EMPTY_WITHDRAWAL)
        async with asyncio.timeout(MINE_DEADLINE_S):
            while await _fetch_block_number(rpc) == before:
                await asyncio.sleep(POLL_S)

    async def end_setup(self, rpc: Rpc) -> None:
        """Do nothing, because geth's clock cannot be set back."""

    @property
    def _data_dir(self) -> Path:
        return self.kept_in or self.log_file.parent / "geth-data"

    def _init_genesis(self, binary: Path) -> Path:
        """Initialize the genesis block, and return the data directory."""
        shutil.rmtree(self._data_dir, ignore_errors=True)
        dumped = json.loads(_run_geth(binary, "--dev", "dumpgenesis"))
        genesis = build_genesis(dumped, chain_id=self.chain_id, funded=[compute_address(FAUCET_KEY)], supply=SUPPLY)
        if self._amsterdam_time is not None:
            genesis["config"]["amsterdamTime"] = self._amsterdam_time
        if self._genesis_time_s:
            genesis["timestamp"] = format_quantity(self._genesis_time_s)
        self._data_dir.mkdir()
        file = self._data_dir / "genesis.json"
        file.write_text(json.dumps(genesis))
        _run_geth(binary, "init", "--datadir", str(self._data_dir), str(file))
        return self._data_dir

    async def _mine_periodically(self, block_time_s: float) -> None:
        """Mine a block each `block_time_s`."""
        async with HttpRpc([self.url]) as rpc:
            while True:
                await asyncio.sleep(block_time_s)
                with contextlib.suppress(Retry, TimeoutError):  # geth is busy or frozen, which its clients will notice
                    await self.mine(rpc)


def _run_geth(binary: Path, *arguments: str) -> str:
    """Run a geth subcommand and return its output. Raises GethError."""
    try:
        done = subprocess.run(
            [str(binary), *arguments],
            env=_clean_environment(os.environ),
            capture_output=True,
            text=True,
            check=True,
            timeout=COMMAND_DEADLINE_S,
        )
    except subprocess.CalledProcessError as error:
        raise GethError(f"geth {' '.join(arguments)} failed:\n{error.stderr[-LOG_TAIL_BYTES:]}") from error
    return done.stdout


def _build_command(binary: Path, data: Path, port: int) -> list[str]:
    command = [str(binary), "--dev", "--datadir", str(data), "--lightkdf", "--cache", "64"]
    command += ["--http", "--http.addr", HOST, "--http.port", str(port), "--http.api", "eth,net,web3,dev"]
    return [*command, "--ipcdisable", "--nodiscover", "--maxpeers", "0", "--port", "0"]


def _clean_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """Return only the variables that geth needs. It would read flags from others, such as GETH_HTTP_PORT."""
    return {name: environment[name] for name in ("PATH", "HOME", "TMPDIR") if name in environment} | LAZY_KZG


async def _fetch_block_number(rpc: Rpc) -> int:
    return parse_quantity(await rpc.call("eth_blockNumber"))
