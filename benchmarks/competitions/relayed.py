"""What entrants without ETH cost a relayer: `python -m benchmarks.competitions.relayed [ENTRANTS]`

The relayer and its evaluator are real processes, on the real contracts on anvil. Each entrant registers a model and
uploads predictions for 5,000 rows. After the release, all of them hand in their models, which is the worst case.
"""

import asyncio
import os
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeVar

import numpy as np
import psutil
from safetensors.numpy import save

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import DEV_KEYS, OWNER, build_parameters, make_sender, open_market
from tests.kit.relayer import FUNDS, RELAYER, RELAYER_KEY, FreeEntrant, release_with_real_check
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.scoring.evaluator_service import run_replica, wait_until_ready
from tests.kit.scoring.holdout import build_rows
from tests.kit.store.stores import serve_store
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Phase
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.metadata import LeaderboardSplit, set_leaderboard
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.public_split import encode_predictions, load_public_split
from zarathustra.relaying.responses import Evidence
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import Writer
from zarathustra.telemetry.log import configure_logging

T = TypeVar("T")
R = TypeVar("R")

ENTRANTS: Final = 1_000
CONCURRENT: Final = 4  # the relayer's limit for one IP address
DAY: Final = 86_400
PROJECT: Final = ProjectId(1)
PAYEE: Final = Address(b"\x77" * 20)
ROWS: Final = build_rows(5_000, seed=3)
INPUTS: Final = save({"x": ROWS["x"]})
LABELS: Final = save({name: values for name, values in ROWS.items() if name != "x"})


async def run(entrants: int, folder: Path) -> None:
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        chain = await enter(Anvil(log_file=folder / "anvil.log"))
        rpc = await enter(HttpRpc([chain.url]))
        deployer = make_sender(rpc, DEV_KEYS[OWNER])
        parameters = build_parameters(deployer.address, claim_time_s=3 * DAY, turn_time_s=DAY)
        market = open_market(rpc, await deploy(deployer, rpc, parameters, chain_id=DEFAULT_CHAIN_ID))
        await market.register_operators()
        split = LeaderboardSplit(len(ROWS["x"]), compute_cid(INPUTS), compute_cid(LABELS))
        artefacts = replace(
            PRIZE_ARTEFACTS, metadata=set_leaderboard(PRIZE_ARTEFACTS.metadata, split), leaderboard=INPUTS
        )
        contest = await replace(await enter(prepare_contest(market, folder)), artefacts=artefacts).publish(PRIZE_TERMS)

        store = await enter(serve_store(folder / "store"))
        for file in (
            artefacts.architecture,
            artefacts.evaluator,
            artefacts.parameters,
            artefacts.metadata,
            contest.test_set,
        ):
            await Writer(store, source=MemoryStore()).add(file)
        evaluator = await enter(run_replica(f"127.0.0.1:{find_free_port()}"))
        await wait_until_ready(evaluator.address)
        urls = {"ETH_RPC_URLS": chain.url, "IPFS_API_URL": store, "EVALUATOR_ADDRESS": f"tcp:{evaluator.address}"}
        url, pid = await enter(start_relayer(contest, urls))
        processes = {"relayer": psutil.Process(pid), "evaluator": psutil.Process(evaluator.process.pid)}
        await compete(contest, RelayerClient(url, market.deployment, may_be_local=True), entrants, processes)
        await print_gas(rpc, entrants)


@asynccontextmanager
async def start_relayer(contest: Contest, urls: dict[str, str]) -> AsyncIterator[tuple[str, int]]:
    folder, address = contest.folder, f"127.0.0.1:{find_free_port()}"
    (folder / "deployment.json").write_text(dump_record(contest.market.record))
    save_ecdsa_keystore(folder / "key.json", RELAYER_KEY, "benchmark", cost=KeystoreCost.DEVELOPMENT)
    await contest.market.rpc.call("anvil_setBalance", "0x" + RELAYER.hex(), hex(FUNDS))
    settings = {
        **urls,
        "PATH": os.environ["PATH"],
        "DEPLOYMENT_FILE": str(folder / "deployment.json"),
        "RELAYER_KEY_FILE": str(folder / "key.json"),
        "RELAYER_KEY_PASSWORD": "benchmark",
        "DATA_DIR": str(folder / "relayer"),
        "HTTP_LISTEN": address,
        "UPLOAD_URL": contest.upload_url,
        "PEER_NETWORKS": "127.0.0.0/8",
        "MAX_BONDS": "ETH=10",
        "DAILY_GAS_BUDGET": "1 ETH",
        "ENTRIES_PER_CLIENT": "1000000",  # all entrants share one IP address
        "REQUESTS_PER_MINUTE": "1000000",
        "LOG_LEVEL": "WARNING",
    }
    process = await asyncio.create_subprocess_exec(sys.executable, "-m", "services.relayer", env=settings)
    try:
        await wait_until_ready(address)
        yield f"http://{address}", process.pid
    finally:
        process.terminate()
        await process.wait()


async def compete(contest: Contest, client: RelayerClient, count: int, processes: dict[str, psutil.Process]) -> None:
    offsets = np.random.default_rng(0).uniform(0, 2, count)  # about half of the models beat the baseline
    keys = [EcdsaSecretKey.from_int(0xF000 + number) for number in range(count)]
    accounts = [await client.sign_in(compute_address(key), partial(sign_digest, key)) for key in keys]
    entrants = [
        FreeEntrant(one, PROJECT, square_parameters(noise=float(at))) for one, at in zip(accounts, offsets, strict=True)
    ]
    await client.put_labels(PROJECT, LABELS)

    async def enter(number: int) -> float:
        await entrants[number].register()
        file, start = encode_predictions(ROWS["x"] ** 2 + offsets[number]), time.perf_counter()
        await accounts[number].put_predictions(PROJECT, file)
        return time.perf_counter() - start

    async def is_registered() -> bool:
        last = entrants[-CONCURRENT:]
        found = [await contest.reader.holdout.fetch_entry(PROJECT, one.address, one.commitment) for one in last]
        return all(one.registered_at for one in found)

    async def is_claimed() -> bool:
        rows = (await client.fetch_ranking(PROJECT)).rows
        return all(row.evidence is Evidence.CHECKED for row in rows) and (await contest.fetch()).claims > 0

    async def is_revealed() -> bool:
        return (await contest.fetch()).phase is Phase.VERIFICATION

    async def is_paid() -> bool:
        bonds = sum(claim.bond for claim in await contest.reader.holdout.fetch_claims(PROJECT))
        return not bonds and await contest.reader.market.fetch_balance(PAYEE) > 0

    async with measure("registrations and predictions", processes):
        median, p99, slowest = np.percentile(await run_all(enter, range(count)), (50, 99, 100))
        await wait_for(is_registered)
    print(f"  upload to score: median {median:.3f} s, 99th percentile {p99:.3f} s, slowest {slowest:.3f} s")
    await release_with_real_check(contest)
    async with measure("models", processes):
        await run_all(FreeEntrant.leave_model, entrants)
        await wait_for(is_claimed)
    async with measure("reveal and payment", processes):
        await contest.warp((await contest.fetch()).claims_until - DAY)  # when a later, better model gets its bond
        await asyncio.sleep(5)
        await contest.end_claims()
        await wait_for(is_revealed)
        await contest.verify()
        first = (await client.fetch_ranking(PROJECT)).rows[0]
        await next(one for one in accounts if one.account == first.account).withdraw(PROJECT, PAYEE, now=2**33)
        await wait_for(is_paid)
    async with measure("recomputing the leaderboard", processes):
        board, files = await client.fetch_board(PROJECT), (contest.artefacts.architecture, contest.artefacts.evaluator)
        split = load_public_split(*files, await client.fetch_labels(PROJECT), board.split_rows)
        assert await client.recompute_board(PROJECT, board, split) == board
    memory = processes["relayer"].memory_info().rss >> 20
    print(f"{len(board.rows):,} entrants, {(await contest.fetch()).claims} bonds lent, {memory} MiB of memory")


async def run_all(work: Callable[[T], Awaitable[R]], items: Iterable[T]) -> list[R]:
    slots = asyncio.Semaphore(CONCURRENT)

    async def run_one(item: T) -> R:
        async with slots:
            return await work(item)

    return await asyncio.gather(*map(run_one, items))


async def wait_for(condition: Callable[[], Awaitable[bool]]) -> None:
    async with asyncio.timeout(600):
        while not await condition():
            await asyncio.sleep(2)


@asynccontextmanager
async def measure(name: str, processes: dict[str, psutil.Process]) -> AsyncIterator[None]:
    def read_cpu_seconds(process: psutil.Process) -> float:
        return float(sum(sum(one.cpu_times()[:4]) for one in (process, *process.children(recursive=True))))

    start, before = time.perf_counter(), {label: read_cpu_seconds(one) for label, one in processes.items()}
    yield
    used = ", ".join(f"{label} {read_cpu_seconds(one) - before[label]:.1f} s" for label, one in processes.items())
    print(f"{name}: {time.perf_counter() - start:.0f} s; CPU time: {used}", flush=True)


async def print_gas(rpc: HttpRpc, entrants: int) -> None:
    blocks = [
        await rpc.call("eth_getBlockReceipts", hex(number))
        for number in range(int(await rpc.call("eth_blockNumber"), 16) + 1)
    ]
    used = [int(one["gasUsed"], 16) for block in blocks for one in block if one["from"] == "0x" + RELAYER.hex()]
    print(f"gas: {sum(used):,} in {len(used)} transactions, {sum(used) // entrants:,} per entrant")


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory() as scratch:
        asyncio.run(run(int(sys.argv[1]) if sys.argv[1:] else ENTRANTS, Path(scratch)))
