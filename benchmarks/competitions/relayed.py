"""What entrants without ETH cost a relayer: `python -m benchmarks.competitions.relayed [ENTRANTS]`

The relayer and its evaluator are real processes with their default limits, on the real contracts on anvil. The owner
pays the quote. Each entrant has its own loopback address, registers a forest of 5 MB, uploads predictions, leaves the
encrypted model, names a wallet, and never comes back. The leaderboard and the test set have 5,000 rows each.
"""

import asyncio
import os
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final
from unittest.mock import patch

import aiohttp
import numpy as np
import psutil
from safetensors.numpy import save

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, DEV_KEYS, OWNER, SALT, build_parameters, make_sender, open_market
from tests.kit.relayer import FUNDS, RELAYER, RELAYER_KEY, RELEASE_KEY, add_release_key, release_with_real_check
from tests.kit.scoring.artefacts import node
from tests.kit.scoring.evaluator_service import run_replica, wait_until_ready
from tests.kit.scoring.holdout import build_rows, holdout_evaluator
from tests.kit.scoring.open_models import build_stump, open_architecture
from tests.kit.store.stores import serve_store
from zarathustra.chain.abi import HOLDOUT, MODEL_SUBMISSION, SELECTOR_LENGTH, load_abi
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.nodes.quantities import parse_data, parse_quantity
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.converters.graph.forests import Tree, encode_forest
from zarathustra.core.competition import Phase
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Wei
from zarathustra.formats.metadata import LeaderboardSplit, declare_counting, set_leaderboard
from zarathustra.formats.model_file import encode_model, measure_work
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.formats.versions import EVALUATOR_4
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import QuoteRequest, build_payment_memo
from zarathustra.relaying.public_split import encode_predictions
from zarathustra.relaying.responses import Evidence
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import Writer
from zarathustra.system.http_client import HttpClient
from zarathustra.telemetry.log import configure_logging

ENTRANTS: Final = 1_000
CONCURRENT: Final = 4
DAY: Final = 86_400
PROJECT: Final = ProjectId(1)
TREES: Final = 1_630
LEAVES: Final = 256
TERMS: Final = replace(PRIZE_TERMS, bond=Wei(PRIZE_TERMS.max_reward // 20))
SOURCE: Final = ContextVar("source address", default="127.0.0.1")
TEST_ROWS: Final = build_rows(5_000, seed=2)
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
            PRIZE_ARTEFACTS,
            architecture=open_architecture(scale=1),
            parameters=build_stump(1),
            evaluator=holdout_evaluator(
                format=EVALUATOR_4, gain="plain", holdout={"rows": len(TEST_ROWS["x"]), "codec": "raw"}
            ),
            metadata=declare_counting(set_leaderboard(PRIZE_ARTEFACTS.metadata, split)),  # as `publish` stores it
            leaderboard=INPUTS,
        )
        prepared = replace(await enter(prepare_contest(market, folder)), artefacts=artefacts, test_set=save(TEST_ROWS))
        contest = await add_release_key(prepared).publish(TERMS)

        store = await enter(serve_store(folder / "store"))
        for file in (
            artefacts.architecture,
            artefacts.evaluator,
            artefacts.parameters,
            contest.artefacts.metadata,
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
    random = np.random.default_rng(0)
    offsets = random.uniform(0.1, 2, count)  # about half of the models beat the baseline, and the smallest offset wins
    shown = offsets + random.normal(0, 0.05, count)  # the leaderboard's order is not quite the final one
    await pay_quote(contest, client, count)
    await client.put_labels(PROJECT, LABELS)

    async def is_registered() -> bool:
        found = [await contest.reader.holdout.fetch_entry(PROJECT, *one) for one in entries[-CONCURRENT:]]
        return all(one.registered_at for one in found)

    async def is_claimed() -> bool:
        return (await contest.fetch()).claims > 0

    async def is_best_claimed() -> bool:
        return any((one.author, one.commitment) == best for one in await contest.reader.holdout.fetch_claims(PROJECT))

    async def is_ranked() -> bool:
        return sum(row.evidence is Evidence.CHECKED for row in (await client.fetch_ranking(PROJECT)).rows) == count

    async with measure("entries", processes):
        entries = await run_all(
            lambda number: submit(contest, client, number, offsets[number], shown[number]), range(count)
        )
        await wait_for(is_registered)
    best = entries[offsets.argmin()]
    print(f"  disk at the deadline: {measure_disk(contest):,} MB")
    await release_with_real_check(contest)
    for name, condition in {
        "first claim": is_claimed,
        "then the best entry's claim": is_best_claimed,
        "then all ranks": is_ranked,
    }.items():
        async with measure(name, processes):
            await wait_for(condition)
    print(f"  disk after scoring: {measure_disk(contest):,} MB")
    async with measure("reveal and payment", processes):
        await finish(contest, best[0])
    print(
        f"{count:,} entrants, {(await contest.fetch()).claims} bonds lent and returned; the best entry's wallet is paid"
    )
    print(f"peak memory of the relayer: {read_peak_kib(processes['relayer']) >> 10} MiB")


async def pay_quote(contest: Contest, client: RelayerClient, count: int) -> None:
    owner, size = contest.owner, len(build_model(0))
    request = QuoteRequest(owner.address, ZERO_ADDRESS, TERMS.max_reward, TERMS.bond, entrants=count, model_bytes=size)
    quote = await client.fetch_quote(request)
    receipt = (await owner.sender.send(Transaction(quote.address, build_payment_memo(PROJECT), quote.price))).receipt
    account = await client.sign_in(owner.address, partial(sign_digest, ACCOUNTS[OWNER]))
    await account.report_payment(PROJECT, receipt.transaction_hash, request)
    print(f"quote for models of {size:,} bytes: {format_ether(quote.price)} at {quote.gas_price / 1e9:.2f} gwei")


async def submit(
    contest: Contest, client: RelayerClient, number: int, offset: float, shown: float
) -> tuple[Address, bytes]:
    """Send the requests of `submission submit --pay-to`, and return the entry's author and commitment."""
    SOURCE.set(f"127.{1 + number // 250}.{number % 250}.1")
    key, model = EcdsaSecretKey.from_int(0xF000 + number), build_model(offset)
    account = await client.sign_in(compute_address(key), partial(sign_digest, key))
    commitment = account.digests.commitment(PROJECT, account.account, compute_cid(model), SALT)
    ciphertext = encrypt_entry(RELEASE_KEY.public, model, SALT)
    await account.register(PROJECT, commitment)
    await account.put_predictions(PROJECT, encode_predictions(ROWS["x"] ** 2 + shown))
    work = measure_work(parse_any_architecture(open_architecture(scale=1)), model)
    await account.put_encrypted(PROJECT, commitment, ciphertext, TERMS.min_gain, work=work)
    await account.set_payee(PROJECT, derive_wallet(account.account), 1)
    return account.account, commitment


async def finish(contest: Contest, winner: Address) -> None:
    async def is_revealed() -> bool:
        return (await contest.fetch()).phase is Phase.VERIFICATION

    async def is_paid() -> bool:
        bonds = sum(claim.bond for claim in await contest.reader.holdout.fetch_claims(PROJECT))
        return not bonds and await contest.reader.market.fetch_balance(derive_wallet(winner)) >= TERMS.max_reward // 2

    await contest.end_claims()
    await wait_for(is_revealed)
    await contest.verify()
    await wait_for(is_paid)


def derive_wallet(account: Address) -> Address:
    return Address(account[::-1])


def build_model(offset: float) -> bytes:
    """Return a model of x² + `offset`, plus a random forest that adds almost nothing but takes time to score."""
    arguments, tensors = build_forest()
    nodes = [
        node("square", "Mul", "x", "x"),
        node("forest", "Trees", "x", **arguments),
        node("sum", "Add", "square", "forest"),
        node("y", "Affine", "sum", shape=[1]),
    ]
    affine = {"y.scale": np.ones(1, np.float32), "y.shift": np.array([offset], np.float32)}
    return encode_model(nodes, ["y"], {f"forest.{name}": one for name, one in tensors.items()} | affine)


@cache
def build_forest() -> tuple[dict[str, int], dict[str, Any]]:
    random, nodes = np.random.default_rng(1), np.arange(2 * LEAVES - 1)
    left, right = (np.where(nodes < LEAVES - 1, 2 * nodes + side, -1) for side in (1, 2))
    thresholds, values = random.uniform(-2, 2, (TREES, len(nodes))), random.normal(0, 1e-5, (TREES, len(nodes), 1))
    trees = [Tree(left, right, 0 * nodes, at, nodes < 0, value) for at, value in zip(thresholds, values, strict=True)]
    return encode_forest([trees], 1)


class SourceClient(HttpClient):
    """Connects from the loopback address of the current entrant."""

    def _build_connector(self) -> aiohttp.TCPConnector:
        return aiohttp.TCPConnector(local_addr=(SOURCE.get(), 0))


def measure_disk(contest: Contest) -> int:
    return sum(path.stat().st_size for path in (contest.folder / "relayer").rglob("*")) // 10**6


def read_peak_kib(process: psutil.Process) -> int:
    return int(Path(f"/proc/{process.pid}/status").read_text().partition("VmHWM:")[2].split()[0])


async def run_all[T, R](work: Callable[[T], Awaitable[R]], items: Iterable[T]) -> list[R]:
    slots = asyncio.Semaphore(CONCURRENT)

    async def run_one(item: T) -> R:
        async with slots:
            return await work(item)

    return await asyncio.gather(*map(run_one, items))


async def wait_for(condition: Callable[[], Awaitable[bool]]) -> None:
    async with asyncio.timeout(3_600):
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
    by_function = await fetch_relayer_gas(rpc)
    used = [gas for amounts in by_function.values() for gas in amounts]
    print(f"gas: {sum(used):,} in {len(used)} transactions, {sum(used) // entrants:,} per entrant")
    for function, amounts in by_function.items():
        print(f"  {function}: {len(amounts)} transactions, from {min(amounts):,} to {max(amounts):,}")


async def fetch_relayer_gas(rpc: HttpRpc) -> dict[str, list[int]]:
    """Return the gas of each transaction that the relayer has sent, by the contract function that it called."""
    functions = [entry for contract in (HOLDOUT, MODEL_SUBMISSION) for entry in load_abi(contract).functions.values()]
    names = {entry.selector: entry.name for entry in functions}
    used = defaultdict[str, list[int]](list)
    for number in range(parse_quantity(await rpc.call("eth_blockNumber")) + 1):
        for receipt in await rpc.call("eth_getBlockReceipts", hex(number)):
            if parse_data(receipt["from"]) == RELAYER:
                transaction = await rpc.call("eth_getTransactionByHash", receipt["transactionHash"])
                selector = parse_data(transaction["input"])[:SELECTOR_LENGTH]
                used[names.get(selector, "other")].append(parse_quantity(receipt["gasUsed"]))
    return used


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with (
        TemporaryDirectory() as scratch,
        patch("zarathustra.relaying.client.HttpClient", SourceClient),
    ):
        asyncio.run(run(int(sys.argv[1]) if sys.argv[1:] else ENTRANTS, Path(scratch)))
