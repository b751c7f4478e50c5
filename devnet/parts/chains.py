"""The chains that a development network can run on, by name."""

import time
from collections.abc import Callable, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Final

from devnet.parts.anvil import Anvil
from devnet.parts.chain import DevelopmentChain
from devnet.parts.geth import Geth

BLOCK_TIME_S: Final = 1
DEFAULT_CHAIN: Final = "anvil"
SETUP_S: Final = 3_600  # the genesis time is this far in the past, so that rapid mining does not run ahead of real time

CHAINS: Final[Mapping[str, Callable[[Path, int], DevelopmentChain]]] = MappingProxyType(
    {
        "anvil": lambda logs, block_time_s: Anvil(
            block_time_s=block_time_s, genesis_time_s=int(time.time()) - SETUP_S, log_file=logs / "anvil.log"
        ),
        "geth": lambda logs, block_time_s: Geth(
            block_time_s=block_time_s, log_file=logs / "geth.log", amsterdam_time=0
        ),
        "geth-osaka": lambda logs, block_time_s: Geth(block_time_s=block_time_s, log_file=logs / "geth.log"),
    }
)


def build_chain(name: str, logs: Path, block_time_s: int = BLOCK_TIME_S) -> DevelopmentChain:
    """Return the chain, not started yet. Its log goes to the folder `logs`."""
    return CHAINS[name](logs, block_time_s)
