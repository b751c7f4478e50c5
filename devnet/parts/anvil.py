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
from devnet.parts.chain import HOST, SAVE_DEADLINE_S, DevelopmentChain
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.types import Address, Wei

DEV_MNEMONIC: Final = "test test test test test test test test test test test junk"
DEFAULT_CHAIN_ID: Final = 31_337

START_DEADLINE_S: Final = 30.0  # usually 0.1 s, but seconds on a busy machine
SAVE_EVERY_S: Final = 365 * 86_400  # only the state of a clean stop is ever resumed
MIN_SKIP_S: Final = 10  # anvil refuses a time that a new block has overtaken

_LISTENING: Final = re.compile(rb"Listening on 127\.0\.0\.1:(\d+)")


class Anvil(DevelopmentChain):
    """An anvil process, as an async context manager.

    Without `block_time_s`, each transaction is mined at once. `finalized` is 2 × `slots_in_an_epoch` blocks behind the
    head, so a deeper `anvil_reorg` reverts finalized blocks. With a fixed `genesis_time_s`, and timestamps and base
    fees set for each block, equal transactions give equal hashes. On Linux, the process dies with the thread that
    started it, so a killed test run leaves no process behind.

    Set `kept_states` for a chain that may be reorganized. anvil then keeps that many blocks' states in memory and drops
    older ones. Otherwise it moves them to disk, and an `anvil_reorg` to such a block erases the code of all contracts.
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
        kept_states: int | None = None,
    ) -> None:
        super().__init__("anvil", chain_id=chain_id, port=port, log_file=log_file)
        self._block_time_s = block_time_s
        self._slots_in_an_epoch = slots_in_an_epoch
        self._genesis_time_s = genesis_time_s
        self._kept_states = kept_states
        self._mined_s = 1  # seconds between the timestamps of blocks that are mined on demand
        # anvil writes the states of old blocks to disk, up to gigabytes, and does not delete them when it exits.
        self._states = self.log_file.with_suffix(".states")

    async def start(self) -> None:
        """Start the chain and return once it listens. With port 0 it picks a free port and keeps it."""
        if self.pid is not None:
            raise AnvilError(f"anvil on port {self.port} is already running")

        self.log_file.parent.mkdir(parents=True, exist_ok=True)
        self.log_file.write_bytes(b"")  # so that the port is not read from an earlier run's output
        binary = await asyncio.to_thread(fetch_anvil)
        if self.kept_in is not None:
            self.kept_in.mkdir(exist_ok=True)
        deadline_s = SAVE_DEADLINE_S if self.is_saved else START_DEADLINE_S
        async with self._starting(self._build_command(binary), deadline_s=deadline_s):
            self.port = await self._wait_for_port(_LISTENING)
            if self.is_saved:
                await self._resume_mining()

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

    async def _resume_mining(self) -> None:
        """Keep the clock from going back, and mine a finalized block, because loaded blocks have no state."""
        async with HttpRpc([self.url]) as rpc:
            await rpc.call("evm_setTime", max(int(time.time()), (await fetch_head(rpc)).timestamp_s + 1))
            self._mined_s = 0
            await rpc.call("anvil_mine", hex(2 * self._slots_in_an_epoch + 1), hex(0))
            if self._block_time_s is not None:
                await rpc.call("evm_setIntervalMining", self._block_time_s)

    def _build_command(self, binary: Path) -> list[str]:
        command = [str(binary), "--host", HOST, "--port", str(self.port), "--hardfork", "prague"]
        command += ["--chain-id", str(self.chain_id), "--mnemonic", DEV_MNEMONIC]
        command += ["--slots-in-an-epoch", str(self._slots_in_an_epoch), "--cache-path", str(self._states)]
        if self._kept_states is not None:
            command += ["--prune-history", str(self._kept_states)]
        if self.kept_in is not None:
            command += ["--state", str(self.kept_in / "state.json"), "--state-interval", str(SAVE_EVERY_S)]
        if self.is_saved:
            return command
        if self._block_time_s is not None:
            command += ["--block-time", str(self._block_time_s)]
        if self._genesis_time_s is not None:
            command += ["--timestamp", str(self._genesis_time_s)]
        return command


async def skip_time(rpc: Rpc, time_s: int) -> None:
    """Move anvil's clock forward to a Unix time, from its next block on. Does nothing if that time is near or past."""
    if time_s > (await fetch_head(rpc)).timestamp_s + MIN_SKIP_S:
        await rpc.call("evm_setNextBlockTimestamp", time_s)
