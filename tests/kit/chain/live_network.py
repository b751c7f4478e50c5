"""A minimal network that runs in a background thread, so that a test can run CLI commands in sequence.

It has the contracts on anvil, an artefact store, and operators that certify every task as soon as it opens, and
publish winners' keys.
"""

import asyncio
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Thread

from tests.kit.chain.market import IMPROVED, Verdict, deploy_record, open_market
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.store.stores import serve_store
from tests.kit.waiting import DEADLINE_S
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile

POLL_SECONDS = 0.05


@contextmanager
def run_network(url: str, folder: Path) -> Iterator[NetworkFile]:
    """Start the network on the chain at `url`. It certifies every baseline as valid and every challenger as better."""
    started: Future[NetworkFile] = Future()
    stop = Event()
    thread = Thread(target=lambda: asyncio.run(_run(url, folder, started, stop)))
    thread.start()
    try:
        yield started.result(DEADLINE_S)
    finally:
        stop.set()
        thread.join()


async def _run(url: str, folder: Path, started: Future[NetworkFile], stop: Event) -> None:
    async with serve_store(folder) as store_url, HttpRpc([url]) as rpc:
        record = await deploy_record(rpc)
        market = open_market(rpc, record)
        await market.register_operators()
        started.set_result(file := NetworkFile((url,), store_url, record, engines=PROCESSOR_ENGINES))

        reader = ChainTaskReader(rpc, record.deployment)
        while not stop.is_set():
            for task_id in await reader.fetch_open_tasks():
                task = await reader.fetch_task(task_id)
                await certify_and_publish(market, file.network, await _choose_verdict(market, task))
            await asyncio.sleep(POLL_SECONDS)


async def _choose_verdict(market, task) -> Verdict:
    """Return a baseline's verdict, or a win whose reward reaches the offer's price."""
    if not task.submission_index:
        return Verdict()
    offer = await market.reader.fetch_offer(task.project_id, task.submission_index)
    rate = (await market.reader.fetch_stored_project(task.project_id)).reward_rate
    lacking = max(0, offer.price // rate + 1 - IMPROVED.gain_lower_bound) if offer and rate else 0
    return Verdict(
        challenger_score=IMPROVED.challenger_score + lacking, gain_lower_bound=IMPROVED.gain_lower_bound + lacking
    )
