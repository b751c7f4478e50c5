"""Tests that a model's upload is either refused before its first block, or cannot be displaced."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

import pytest

from tests.kit.chain.market import SALT
from tests.kit.relayer import FreeEntrant, register_all, run_relayer
from tests.kit.uploads import Uplink, build_large_model, publish_for
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid
from zarathustra.relaying.responses import EntryState
from zarathustra.runtime.uploads.spool import Spool
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.telemetry.progress import watch_transfers

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_large_model(3 * CHUNK_BYTES)


@asynccontextmanager
async def connect(entrant: FreeEntrant, link: Uplink) -> AsyncIterator[FreeEntrant]:
    async with link.lead_to(entrant.account.client.url) as url:
        yield replace(entrant, account=replace(entrant.account, client=replace(entrant.account.client, url=url)))


@pytest.mark.parametrize(
    ("limits", "refusal"), [({"max_stored_bytes": 20 * len(MODEL)}, "no room"), ({"entries_per_client": 3}, "a day")]
)
async def test_interrupted_upload_keeps_its_blocks_and_its_storage(prepared, monkeypatch, limits, refusal):
    monkeypatch.setattr("services.relayer.handlers.Spool", partial(Spool, max_bytes=CHUNK_BYTES))
    monkeypatch.setattr("zarathustra.runtime.uploads.spool.MAX_UPLOADS", 0)  # as if a flood held the shared space
    contest, resumed = await publish_for(prepared, MODEL), asyncio.Event()
    slow, fast = Uplink(cuts=[CHUNK_BYTES + 10_000], resumed=resumed), Uplink()
    progress = set[int]()
    async with run_relayer(contest, **limits) as running:
        first, rival, last = await register_all(running, contest, [MODEL] * 3)
        async with connect(first, slow) as first, connect(last, fast) as last, asyncio.TaskGroup() as tasks:
            with watch_transfers(lambda transfer: progress.add(transfer.done)):
                upload = tasks.create_task(first.leave_encrypted())
            await until(lambda: not slow.cuts)
            await rival.leave_encrypted(bytes(200))
            await rival.leave_model()
            with pytest.raises(Invalid, match=refusal):
                await last.leave_encrypted()
            with pytest.raises(Invalid, match="not the entry"):
                await last.account.put_claim(1, MODEL[:-1], compute_cid(MODEL), SALT, 1)
            assert fast.sent < CHUNK_BYTES
            resumed.set()
        assert upload.result().state is EntryState.HELD
        assert min(progress - {0}) < len(MODEL) <= max(progress)
        assert slow.sent < len(MODEL) + CHUNK_BYTES
        assert not running.relayer.context.database.reservations.list_active()
