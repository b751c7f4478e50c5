"""The base class of local Ethereum nodes, which can fund accounts and mine on demand."""

import asyncio
import re
import tempfile
from abc import ABC, abstractmethod
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from devnet.running.children import Program, end_child
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import Address, Wei

HOST: Final = "127.0.0.1"
OUTPUT_POLL_S: Final = 0.02
SAVE_DEADLINE_S: Final = 300.0  # anvil writes all its blocks when it stops
SAVED_FILE: Final = "saved"  # exists only between a clean stop and the next start


class ChainError(Exception):
    """The chain cannot be started."""


class ChainControl(ABC):
    """The operations that setting up a network needs from its chain."""

    chain_id: int

    @abstractmethod
    async def fund(self, rpc: Rpc, address: Address, amount: Wei) -> None:
        """Make sure that `address` has at least `amount` wei."""

    @abstractmethod
    async def mine(self, rpc: Rpc) -> None:
        """Mine a block now.

        Until `end_setup` is called, each block advances the timestamp, so that timelock delays pass quickly.
        """

    @abstractmethod
    async def end_setup(self, rpc: Rpc) -> None:
        """Synchronize the chain's clock with the system clock, if the node allows that. Services compare the clocks."""


class DevelopmentChain(Program, ChainControl):
    """A local Ethereum node, as an async context manager. Its state is lost when it stops, unless `kept_in` is set."""

    kept_in: Path | None = None  # the folder in which it saves its state, and from which it resumes

    def __init__(self, name: str, *, chain_id: int, port: int = 0, log_file: Path | None = None) -> None:
        self.name = name
        self.chain_id = chain_id
        self.port = port
        self.log_file = log_file or Path(tempfile.mkdtemp(prefix=f"{name}-")) / f"{name}.log"

    async def __aenter__(self) -> Self:
        try:
            await self.start()
        except BaseException:
            await self.stop()
            raise
        if self.kept_in is not None:
            (self.kept_in / SAVED_FILE).unlink(missing_ok=True)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.stop()

    @property
    def url(self) -> str:
        """The JSON-RPC URL, which is valid once the node has started."""
        return f"http://{HOST}:{self.port}"

    @property
    def is_saved(self) -> bool:
        """Whether `kept_in` holds every block of an earlier run."""
        return self.kept_in is not None and (self.kept_in / SAVED_FILE).exists()

    async def stop(self) -> None:
        """Shut the node down cleanly. Does nothing if it is not running."""
        if self.kept_in is not None and self._child is not None:
            await end_child(self._child, deadline_s=SAVE_DEADLINE_S)
            if self._child.returncode == 0:
                (self.kept_in / SAVED_FILE).touch()
        await super().stop()

    @abstractmethod
    async def start(self) -> None:
        """Start the chain and return once it listens."""

    async def _wait_for_port(self, line: re.Pattern[bytes]) -> int:
        """Wait until the node's log matches the regular expression `line`, and return the port in its first group."""
        while (found := line.search(self.log_file.read_bytes())) is None:
            if self.pid is None:
                raise ChainError(f"{self.name} ended while starting:\n{self.read_log_tail()}")
            await asyncio.sleep(OUTPUT_POLL_S)
        return int(found[1])
