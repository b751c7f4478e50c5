"""Runs an anvil chain on loopback, without a Foundry installation.

Its accounts come from the well-known development mnemonic, so their keys are public. Never use them elsewhere.
"""

import asyncio
import re
import shutil
import time
from pathlib import Path
from typing import Final

from devnet.parts.anvil_program import AnvilError, fetch_anvil
from devnet.parts.chain import HOST, DevelopmentChain
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import Address, Wei

DEV_MNEMONIC: Final = "test test test test test test test test test test test junk"
DEFAULT_CHAIN_ID: Final = 31_337

START_DEADLINE_S: Final = 30.0  # usually 0.1 s, but seconds on a busy machine

_LISTENING: Final = re.compile(rb"Listening on 127\.0\.0\.1:(\d+)")


class Anvil(DevelopmentChain):
    """An anvil process, as an async context manager. The chain's state is lost when it stops.

    Without `block_time_s`, each transaction is mined at once. `finalized` is 2 × `slots_in_an_epoch` blocks behind the
    head, so a deeper `anvil_reorg` reverts finalized blocks. With a fixed `genesis_time_s`, and timestamps and base
    fees set for each block, equal transactions give equal hashes. On Linux, the process dies with the thread that
    started it, so a killed test run leaves no process behind.
    """

    def __init__(
        self,
        *,
        port: int = 0,
        chain_id: int = DEFAULT_CHAIN_ID,
        block_time_s: int | None = None,
        slots_in_an_epoch: int = 1,
        genesis_time_s: int | None = None,
        log_file: Path | None = None,
    ) -> None:
        super().__init__("anvil", chain_id=chain_id, port=port, log_file=log_file)
        self._block_time_s = block_time_s
        self._slots_in_an_epoch = slots_in_an_epoch
        self._genesis_time_s = genesis_time_s
        self._mined_s = 1  # seconds between the timestamps of blocks that are mined on demand
        # anvil writes the states of old blocks to disk, up to gigabytes, and does not delete them when it exits.
        self._states = self.log_file.with_suffix(".states")

    async def start(self) -> None:
        """Start a new chain and return once it listens. With port 0 it picks a free port and keeps it."""
        if self.pid is not None:
            raise AnvilError(f"anvil on port {self.port} is already running")

        self.log_file.parent.mkdir(parents=True, exist_ok=True)
        self.log_file.write_bytes(b"")  # so that the port is not read from an earlier run's output
        binary = await asyncio.to_thread(fetch_anvil)
        async with self._starting(self._build_command(binary), deadline_s=START_DEADLINE_S):
            self.port = await self._wait_for_port(_LISTENING)

    async def stop(self) -> None:
        """Shut the process down cleanly, and delete its states."""
        await super().stop()
        shutil.rmtree(self._states, ignore_errors=True)

    async def fund(self, rpc: Rpc, address: Address, amount: Wei) -> None:
        """Set the balance of `address` to `amount`."""
        await rpc.call("anvil_setBalance", "0x" + address.hex(), hex(amount))

    async def mine(self, rpc: Rpc) -> None:
        """Mine one block now."""
        await rpc.call("anvil_mine", hex(1), hex(self._mined_s))

    async def end_setup(self, rpc: Rpc) -> None:
        """Set the chain's clock to the system time, unless the chain's clock is already ahead."""
        await rpc.call("evm_setTime", int(time.time()))
        self._mined_s = 0

    def _build_command(self, binary: Path) -> list[str]:
        command = [str(binary), "--host", HOST, "--port", str(self.port), "--hardfork", "prague"]
        command += ["--chain-id", str(self.chain_id), "--mnemonic", DEV_MNEMONIC]
        command += ["--slots-in-an-epoch", str(self._slots_in_an_epoch), "--cache-path", str(self._states)]
        if self._block_time_s is not None:
            command += ["--block-time", str(self._block_time_s)]
        if self._genesis_time_s is not None:
            command += ["--timestamp", str(self._genesis_time_s)]
        return command
