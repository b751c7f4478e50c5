"""Produces blocks through geth's Engine API, and writes each one to disk before anybody can see it.

    geth builds a block ─▶ the journal syncs it ─▶ geth imports it as its latest, safe and finalized block

geth never syncs its own database, and loses its latest blocks when it is killed. They are replayed from the journal at
the next start, so the chain has no reorgs.
"""

import asyncio
import secrets
import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from typing import Final

from services.chain.genesis import build_genesis
from services.chain.geth import Geth, GethRpc
from services.chain.journal import Document, Journal
from services.chain.outages import build_outage, validate_disk
from services.chain.settings import Settings
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.nodes.quantities import format_data, format_quantity
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.telemetry.log import get_logger

JOURNAL_FILE: Final = "blocks.sqlite"
DATABASE_FOLDER: Final = "geth"
REBUILD_BYTES: Final = 256 << 20  # with less free space, a failure is blamed on the disk
BEACON_ROOT: Final = format_data(bytes(32))  # there is no beacon chain


class Producer:
    """The only block producer of a chain. Its methods raise Retry if geth or the disk fails."""

    def __init__(self, rpc: GethRpc, journal: Journal) -> None:
        self.rpc = rpc
        self._journal = journal

    async def produce(self, now_s: int) -> None:
        """Add a block with the pending transactions. Timestamps increase even if the clock goes back."""
        head = await fetch_head(self.rpc)
        block = await self._build(head, now_s)
        await self._execute(block)  # first, because an invalid block in the journal would halt the chain for good
        await asyncio.to_thread(self._journal.append, head.number + 1, block)
        await self._finalize(block)

    async def replay(self) -> None:
        """Give geth the blocks that it has lost. Raises Invalid(BAD_SETTING) if geth is ahead of the journal."""
        head, length = await fetch_head(self.rpc), len(self._journal)
        if head.number >= length:
            raise Invalid(Reason.BAD_SETTING, f"{JOURNAL_FILE} lacks blocks: restore the whole folder from one backup")
        get_logger().info("Replaying blocks", count=length - 1 - head.number)
        for number in range(max(1, head.number), length):
            await self._execute(block := self._journal.read(number))
            await self._finalize(block)
        if (head := await fetch_head(self.rpc)).number != length - 1:
            raise Retry(Reason.RPC_ERROR, "geth did not follow the replayed blocks")
        # A geth that has lost all its state waits for a snap sync. It accepts the blocks that it has, but no new one.
        await self._execute(await self._build(head, 0))

    async def _build(self, head: Header, now_s: int) -> Document:
        attributes = {
            "timestamp": format_quantity(max(now_s, head.timestamp_s + 1)),
            "prevRandao": format_data(secrets.token_bytes(32)),
            "suggestedFeeRecipient": format_data(ZERO_ADDRESS),
            "withdrawals": [],
            "parentBeaconBlockRoot": BEACON_ROOT,
        }
        # Unlike engine_getPayload, this waits for the transactions, so a busy machine does not produce empty blocks.
        built = await self.rpc.call("testing_buildBlockV1", format_data(head.block_hash), attributes, None, None)
        return {"payload": built["executionPayload"], "requests": built["executionRequests"]}

    async def _execute(self, block: Document) -> None:
        """Have geth validate and store a block, which is not yet part of the chain."""
        _validate_status(
            await self.rpc.call("engine_newPayloadV4", block["payload"], [], BEACON_ROOT, block["requests"])
        )

    async def _finalize(self, block: Document) -> None:
        choice = dict.fromkeys(("headBlockHash", "safeBlockHash", "finalizedBlockHash"), block["payload"]["blockHash"])
        _validate_status((await self.rpc.call("engine_forkchoiceUpdatedV3", choice, None))["payloadStatus"])


def _validate_status(status: Document) -> None:
    if status["status"] != "VALID":
        raise Retry(Reason.RPC_ERROR, "geth refused a block", status=status["status"], cause=status["validationError"])


@asynccontextmanager
async def open_producer(settings: Settings) -> AsyncIterator[Producer]:
    """Create or recover the chain in DATA_DIR. A database that geth cannot use is rebuilt from the journal."""
    settings.data_dir.mkdir(parents=True, exist_ok=True)
    validate_disk(settings.data_dir)
    geth = Geth(settings.geth, settings.data_dir / DATABASE_FOLDER)
    async with AsyncExitStack() as stack:
        journal = stack.enter_context(closing(Journal(settings.data_dir / JOURNAL_FILE)))
        await geth.create_database(genesis := await _load_genesis(settings, geth, journal))
        try:
            producer = await stack.enter_async_context(_recover(geth, journal, settings))
        except Retry as error:
            if shutil.disk_usage(settings.data_dir).free < REBUILD_BYTES:
                raise build_outage(Reason.STORE_FULL, "the server's disk is almost full", "free some space") from error
            if error.reason is not Reason.RPC_ERROR:  # geth was killed, which says nothing about its database
                raise
            get_logger().warning("Rebuilding geth's database from the journal", error=str(error))
            geth.delete_database()
            await geth.create_database(genesis)
            producer = await stack.enter_async_context(_recover(geth, journal, settings))
        yield producer


@asynccontextmanager
async def _recover(geth: Geth, journal: Journal, settings: Settings) -> AsyncIterator[Producer]:
    async with geth.run(settings.chain_id) as rpc:
        producer = Producer(rpc, journal)
        await producer.replay()
        yield producer


async def _load_genesis(settings: Settings, geth: Geth, journal: Journal) -> Document:
    """Return the chain's genesis, which the first start creates."""
    if not len(journal):
        if (settings.data_dir / DATABASE_FOLDER).exists():
            raise Invalid(Reason.BAD_SETTING, f"{JOURNAL_FILE} is missing: restore the whole folder from one backup")
        if not settings.funded_accounts:
            raise Invalid(Reason.BAD_SETTING, "DATA_DIR has no chain, and a new one needs FUNDED_ACCOUNTS")
        template = await geth.dump_development_genesis()
        journal.append(0, build_genesis(template, chain_id=settings.chain_id, funded=settings.funded_accounts))
    genesis = journal.read(0)
    if (found := genesis["config"]["chainId"]) != settings.chain_id:
        raise Invalid(Reason.BAD_SETTING, f"DATA_DIR has the chain {found}, but CHAIN_ID is {settings.chain_id}")
    return genesis
