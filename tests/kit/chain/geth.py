"""Runs the test kit's markets on geth, under Osaka, under Amsterdam, or across the fork."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from devnet.parts.geth import Geth, GethError, find_geth
from tests.kit.chain.market import ACCOUNTS, ETHER
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.quantities import parse_data
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.signing.ecdsa import compute_address

GENESIS_TIME = 4_000_000_000  # in the future, so that block N has the time GENESIS_TIME + N


def skip_without_geth() -> None:
    """Skip the calling test if geth is not installed."""
    try:
        find_geth()
    except GethError as error:
        pytest.skip(str(error))


class GethNode(HttpRpc):
    """A client for geth that emulates anvil's methods for funding and mining."""

    def __init__(self, chain: Geth) -> None:
        super().__init__([chain.url], timeout_s=60)
        self.chain = chain

    async def call(self, method, *params, **options):
        match method, *params:
            case "anvil_setBalance", account, amount:
                return await self.chain.fund(self, parse_data(account), int(amount, 16))
            case "anvil_mine", count:
                return await self.mine_to((await fetch_head(self)).number + int(count, 16))
            case "evm_mine", time:
                return await self.mine_to(time - GENESIS_TIME)
        return await super().call(method, *params, **options)

    async def mine_to(self, block: int) -> None:
        for _ in range((await fetch_head(self)).number, block):
            await self.chain.mine(self)


@asynccontextmanager
async def open_geth(folder: Path, *, fork_block: int | None) -> AsyncIterator[GethNode]:
    """Start geth and fund ACCOUNTS. Amsterdam begins at `fork_block`, or never."""
    skip_without_geth()
    fork_time = None if fork_block is None else GENESIS_TIME + fork_block
    chain = Geth(log_file=folder / "geth.log", amsterdam_time=fork_time, genesis_time_s=GENESIS_TIME)
    async with chain, GethNode(chain) as node:
        for key in ACCOUNTS:
            await chain.fund(node, compute_address(key), 1_000 * ETHER)
        yield node
