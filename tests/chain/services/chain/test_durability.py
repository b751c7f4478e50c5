"""Tests that the private chain keeps every block that it has shown, on a real geth."""

import asyncio
import shutil
from dataclasses import replace
from pathlib import Path

import psutil
import pytest
from aiohttp import test_utils, web

from devnet.parts.geth import find_geth
from services.chain.handlers import RpcHandler
from services.chain.journal import Document
from services.chain.producer import DATABASE_FOLDER, JOURNAL_FILE, Producer, open_producer
from services.chain.settings import Settings
from tests.kit.chain.geth import skip_without_geth
from tests.kit.waiting import until
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.system.recursion_limit import preserve_recursion_limit

with preserve_recursion_limit():
    from eth_account import Account

RICH, POOR = (Account.from_key(bytes([number]) * 32) for number in (1, 2))


@pytest.fixture
def settings(tmp_path: Path) -> Settings:
    skip_without_geth()
    funded = (bytes.fromhex(RICH.address[2:]),)
    return Settings(data_dir=tmp_path, chain_id=7_777, funded_accounts=funded, geth=str(find_geth()))


def sign_transfer(sender, *, nonce: int = 0, price: int = 2 * 10**9) -> str:
    fields = {"to": POOR.address, "value": 1, "gas": 21_000, "gasPrice": price, "nonce": nonce, "chainId": 7_777}
    return sender.sign_transaction(fields).raw_transaction.to_0x_hex()


async def pay(producer: Producer, nonce: int) -> None:
    await producer.rpc.call("eth_sendRawTransaction", sign_transfer(RICH, nonce=nonce))

    async def is_mined() -> bool:
        await producer.produce(0)
        return await producer.rpc.call("eth_getBalance", POOR.address, "finalized") == hex(nonce + 1)

    await until(is_mined)


def kill_geth(settings: Settings) -> None:
    running = (one for one in psutil.Process().children() if one.status() != psutil.STATUS_ZOMBIE)
    (geth,) = (one for one in running if str(settings.data_dir) in " ".join(one.cmdline()))
    geth.kill()


async def test_blocks_survive_a_kill_lost_writes_and_a_corrupt_database(settings: Settings, tmp_path: Path) -> None:
    database = tmp_path / DATABASE_FOLDER

    def keep_copy() -> None:
        shutil.copytree(database, tmp_path / "earlier")

    def lose_writes() -> None:
        shutil.rmtree(database)
        (tmp_path / "earlier").rename(database)

    def corrupt() -> None:
        assert [file.write_bytes(b"damaged") for file in database.rglob("MANIFEST-*")]

    shown = None
    for nonce, damage in enumerate((keep_copy, lose_writes, corrupt, keep_copy)):
        async with open_producer(settings) as producer:
            assert shown in (None, await fetch_head(producer.rpc))
            await pay(producer, nonce)
            assert await validate_chain(producer.rpc)
            shown = await fetch_head(producer.rpc)
            kill_geth(settings)
        damage()


@pytest.mark.parametrize("is_written", [False, True])
async def test_block_is_hidden_until_it_is_synced_and_a_kill_then_is_harmless(settings: Settings, is_written) -> None:
    def append_and_crash(number: int, block: Document) -> None:
        if is_written:
            append(number, block)
            assert not journal._database.in_transaction
            assert journal._database.execute("PRAGMA synchronous").fetchone()[0] >= 2  # FULL: each commit calls fsync
        assert asyncio.run(producer.rpc.call("eth_getBlockByNumber", hex(number), False)) is None
        assert asyncio.run(fetch_head(producer.rpc)) == shown
        kill_geth(settings)
        raise InterruptedError

    async with open_producer(settings) as producer:
        for _ in range(200):  # geth writes its state 128 blocks late, and a database without state is rebuilt
            await producer.produce(0)
        await pay(producer, 0)
        shown, journal = await fetch_head(producer.rpc), producer._journal
        append, journal.append = journal.append, append_and_crash
        with pytest.raises(InterruptedError):
            await producer.produce(0)
    (marker := settings.data_dir / DATABASE_FOLDER / "not-rebuilt").touch()
    async with open_producer(settings) as producer:
        assert (await fetch_head(producer.rpc)).number == shown.number + is_written
        await pay(producer, 1)
    assert marker.exists()


async def test_young_chain_goes_on_if_geth_kept_its_blocks_but_not_their_state(settings: Settings) -> None:
    async def adopt_first_block(block: Document) -> None:
        """Finalize nothing, because a race at geth's start decides whether it keeps finalized blocks without state."""
        if block["payload"]["blockNumber"] == "0x1":
            await producer.rpc.call(
                "engine_forkchoiceUpdatedV3", {"headBlockHash": block["payload"]["blockHash"]}, None
            )

    async with open_producer(settings) as producer:
        producer._finalize = adopt_first_block
        for _ in range(2):
            await producer.produce(0)
    for recent_state in settings.data_dir.rglob("merkle.journal"):  # which only a clean stop writes
        recent_state.unlink()
    async with open_producer(settings) as producer:
        await pay(producer, 0)


async def test_block_that_cannot_be_written_is_never_shown(settings: Settings) -> None:
    async with open_producer(settings) as producer:
        journal = producer._journal
        journal._database.execute("PRAGMA max_page_count = 1")  # no more than it has
        with pytest.raises(Retry, match="disk full"):  # noqa: PT012
            for _ in range(50):
                await producer.produce(0)
        assert (await fetch_head(producer.rpc)).number == len(journal) - 1
    async with open_producer(settings) as producer:
        await pay(producer, 0)


async def test_folder_that_is_in_use_foreign_or_incomplete_is_left_alone(settings: Settings, tmp_path: Path) -> None:
    async def refuse(chosen: Settings, cause: str) -> None:
        with pytest.raises(Invalid, match=cause):
            await open_producer(chosen).__aenter__()

    await refuse(replace(settings, funded_accounts=()), "FUNDED_ACCOUNTS")
    async with open_producer(settings):
        await refuse(settings, "locked")
    await refuse(replace(settings, chain_id=8), "has the chain 7777")
    (tmp_path / JOURNAL_FILE).unlink()
    await refuse(settings, "is missing")
    assert (tmp_path / DATABASE_FOLDER).exists()


async def test_visitor_can_only_read_and_pay_within_its_rate_limit(settings: Settings) -> None:
    calls = [
        ("eth_chainId", []),
        ("admin_nodeInfo", []),
        ("eth_sendRawTransaction", [sign_transfer(POOR)]),
        ("eth_sendRawTransaction", [sign_transfer(RICH, price=10**9 - 1)]),
        ("eth_sendRawTransaction", [sign_transfer(RICH)]),
    ]
    batch = [{"id": number, "method": method, "params": params} for number, (method, params) in enumerate(calls)]
    async with open_producer(settings) as producer:
        assert await producer.rpc.call("eth_accounts") == []
        app = web.Application()
        app.add_routes(RpcHandler(producer.rpc, replace(settings, calls_per_minute=len(calls))).build_routes())
        async with test_utils.TestClient(test_utils.TestServer(app)) as client:
            visitor = {"X-Forwarded-For": "192.0.2.7"}
            responses = await (await client.post("/", json=batch, headers=visitor)).json()
            assert ["result" in one for one in responses] == [True, False, False, False, True]
            assert (await client.post("/", json=batch[0], headers=visitor)).status == 429
            assert (await client.post("/", json=batch[0])).status == 200
            large = {
                "id": 1,
                "method": "eth_call",
                "params": [{"data": "0x621000005ffd"}, "latest"],
            }  # reverts with 1 MiB
            assert (await client.post("/", json=5 * [large], headers={"X-Forwarded-For": "192.0.2.8"})).status == 413


async def test_killed_start_and_full_disk_change_nothing(settings, tmp_path, monkeypatch) -> None:
    async with open_producer(settings) as producer:
        await producer.produce(10**9)
    (failing := tmp_path / "failing").touch(mode=0o755)
    for script, needed, cause in (("kill -9 $$", 0, "did not start"), ("exit 1", 2**70, "almost full")):
        failing.write_text(f"#!/bin/sh\n{script}\n")
        monkeypatch.setattr("services.chain.producer.REBUILD_BYTES", needed)
        with pytest.raises(Retry, match=cause):
            await open_producer(replace(settings, geth=str(failing))).__aenter__()
        assert (tmp_path / DATABASE_FOLDER).exists()
