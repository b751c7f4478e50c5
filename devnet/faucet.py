"""`zarathustra devnet fund`: gives test ETH and mock USDC to an address on a network that `devnet up` is running."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from devnet.bootstrap import FAUCET, create_faucet
from devnet.parts.anvil import Anvil
from devnet.parts.chain import ChainError
from devnet.paths import RUNS, name_run
from devnet.token import USDC, DevelopmentUsdc
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.sdk.network.config import load_network


async def fund(address: str, directory: Path | None) -> str:
    """Fund an address on the network in `directory`, or in ZARATHUSTRA_NETWORK, or else on the newest running one.

    Returns a message. Raises ValueError for an invalid address, and ChainError if no such network is running on anvil.
    """
    account = parse_address(address)
    chosen = directory / "network.json" if directory else os.environ.get("ZARATHUSTRA_NETWORK")
    files = [Path(chosen)] if chosen else [folder / "network.json" for folder in sorted(RUNS.glob("*/"), reverse=True)]
    for file in files:
        if not file.is_file():
            continue
        chain = Anvil(log_file=file.parent / "logs" / "anvil.log")  # never started; used only for its RPC call
        network = load_network(file)
        async with HttpRpc(network.rpc_urls) as rpc:
            with suppress(Retry):
                await chain.fund(rpc, account, FAUCET)
                if USDC in network.tokens:
                    await DevelopmentUsdc(network.tokens[USDC], await create_faucet(chain, rpc)).give(account)
                return f"{address} has {format_ether(FAUCET)}"
    where = f" for {chosen}" if chosen else ""
    raise ChainError(f"no network runs{where}, or its chain is no anvil; start one with `zarathustra devnet up`")


@contextmanager
def listing_network(directory: Path) -> Iterator[None]:
    """Link a running network's folder into RUNS, so that `fund` finds it wherever it is."""
    link = RUNS / f"{name_run()}-running"
    with suppress(OSError):  # `fund --directory` works without the link
        RUNS.mkdir(parents=True, exist_ok=True)
        link.symlink_to(directory, target_is_directory=True)
    try:
        yield
    finally:
        with suppress(OSError):
            link.unlink()
