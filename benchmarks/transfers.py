"""Measures transfers of a 100 MB model: `python -m benchmarks.transfers [loopback | slow-gateway | slow-relayer]`.

`loopback` uploads it to a gateway and downloads it again, beside a plain HTTP PUT and GET of the same file with nginx.
The other two upload it through nginx with its default limits, over a link of 1 Mbit/s that is cut twice. They take a
quarter of an hour. The gateway, its store and the relayer are processes with their default settings.
"""

import asyncio
import os
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click

from benchmarks.competitions.relayed import start_relayer
from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.competition import Contest, prepare_contest
from tests.kit.chain.market import OPERATOR_KEYS, deploy_market
from tests.kit.nginx import serve_nginx
from tests.kit.relayer import RELEASE_KEY
from tests.kit.scoring.evaluator_service import run_replica, wait_until_ready
from tests.kit.uploads import Uplink, build_large_model, claim_turn, publish_for
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.progress_bar import ProgressBar
from zarathustra.core.types import Micro, ProjectId
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.gateways.downloads import GatewayFetcher
from zarathustra.gateways.pool import GatewayPool, open_pool
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.relaying.client import RelayerClient
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.store.memory import MemoryStore
from zarathustra.store.writer import Writer
from zarathustra.system.http_client import HttpClient, Timeouts
from zarathustra.telemetry.log import configure_logging
from zarathustra.telemetry.progress import watch_transfers

PROJECT: Final = ProjectId(1)
ROUNDS: Final = 3
BITS_PER_SECOND: Final = 1e6
OUTAGE_SECONDS: Final = 30.0
TIMES: Final = defaultdict[str, list[float]](list)


@dataclass(frozen=True)
class World:
    """A competition for `model`, on a new chain and with a new store."""

    stack: AsyncExitStack
    contest: Contest
    model: bytes
    urls: dict[str, str]
    link: Uplink | None

    async def reach(self, url: str) -> str:
        enter = self.stack.enter_async_context
        return await enter(self.link.lead_to(await enter(serve_nginx(url)))) if self.link else url


@click.command(help=__doc__)
@click.argument("mode", type=click.Choice(["loopback", "slow-gateway", "slow-relayer"]), default="loopback")
@click.option("--megabytes", default=100, show_default=True)
def main(mode: str, megabytes: int) -> None:
    configure_logging("benchmark", level="WARNING")
    model = build_large_model(megabytes * 10**6)
    with watch_transfers(ProgressBar()):
        asyncio.run(run_loopback(model) if mode == "loopback" else run_slow(mode, model))


async def run_loopback(model: bytes) -> None:
    for _ in range(ROUNDS):
        async with open_world(model) as world:
            await use_gateway(world)
            await use_plain_http(world)
        await measure("hash", asyncio.to_thread(sha256, model))
    medians = {name: statistics.median(times) for name, times in TIMES.items()}
    print(f"{len(model) / 1e6:.0f} MB, median of {ROUNDS}; one SHA-256 of it takes {medians['hash']:.2f} s")
    for name in ("upload", "download"):
        ours, plain = medians[name], medians[f"plain {name}"]
        print(f"{name:<9} gateway {ours:.2f} s, plain HTTP {plain:.2f} s: {ours / plain:.1f} times")


async def run_slow(mode: str, model: bytes) -> None:
    link = Uplink(BITS_PER_SECOND, [len(model) // 3, 2 * len(model) // 3], OUTAGE_SECONDS)
    async with open_world(model, link) as world:
        await (use_gateway if mode == "slow-gateway" else use_relayer)(world)
    ideal = 8 * len(model) / BITS_PER_SECOND + 2 * OUTAGE_SECONDS
    print(f"{len(model) / 1e6:.1f} MB arrived in {TIMES['upload'][0]:.0f} s; the link alone needs {ideal:.0f} s")
    print(f"{link.sent / 1e6:.1f} MB were sent, and the link was cut {2 - len(link.cuts)} times")


async def use_gateway(world: World) -> None:
    """Upload the model in its turn, reveal it, and download it."""
    ticket = await claim_turn(world.contest, world.model)
    pool, cid = await start_gateway(world), ticket.parameters_cid
    uploads = ProjectUploads(pool, PROJECT)
    await measure("upload", uploads.put_model(world.model, salt=ticket.salt))
    await world.contest.entrant(0).holdout.enter_and_reveal(PROJECT, cid, ticket.salt)
    await uploads.restore_model(world.model, salt=ticket.salt)  # waits until the gateway serves it
    if await measure("download", GatewayFetcher(pool).fetch(cid, max_bytes=len(world.model))) != world.model:
        raise SystemExit("the downloaded model differs")


async def use_relayer(world: World) -> None:
    """Register the model, and leave it encrypted. The relayer checks the signed hash of what arrives."""
    contest, enter = world.contest, world.stack.enter_async_context
    ticket = await contest.register(0, world.model)
    evaluator = await enter(run_replica(f"127.0.0.1:{find_free_port()}"))
    await wait_until_ready(evaluator.address)
    settings = {"EVALUATOR_ADDRESS": f"tcp:{evaluator.address}", "MAX_BONDS": "ETH=10"}
    url, _pid = await enter(start_relayer(contest, world.urls | settings))
    client = RelayerClient(await world.reach(url), contest.market.deployment, may_be_local=True)
    account = await client.sign_in(ticket.contributor, partial(sign_digest, contest.keys[0]))
    file = encrypt_entry(RELEASE_KEY.public, world.model, ticket.salt)
    entry = await measure("upload", account.put_encrypted(PROJECT, ticket.commitment, file, Micro(1)))
    print(f"the relayer reports: {entry.state}")


async def use_plain_http(world: World) -> None:
    files = f'location /plain {{ root "{world.contest.folder}"; dav_methods PUT; client_max_body_size 0; }}'
    async with (
        serve_nginx(world.urls["IPFS_API_URL"], directives=files) as url,
        HttpClient(Timeouts(), guard=None) as http,
    ):
        request = partial(http.request, url=f"{url}/plain", max_bytes=len(world.model))
        await measure("plain upload", request("PUT", body=world.model))
        if (await measure("plain download", request("GET"))).body != world.model:
            raise SystemExit("nginx has not stored the file: it needs its WebDAV module")


async def measure[T](name: str, work: Awaitable[T]) -> T:
    started = time.perf_counter()
    result = await work
    TIMES[name].append(time.perf_counter() - started)
    return result


@asynccontextmanager
async def open_world(model: bytes, link: Uplink | None = None) -> AsyncIterator[World]:
    async with AsyncExitStack() as stack:
        enter, folder = stack.enter_async_context, Path(stack.enter_context(TemporaryDirectory()))
        chain = await enter(Anvil(log_file=folder / "anvil.log"))
        market = await deploy_market(await enter(HttpRpc([chain.url])))
        await market.register_operators()
        contest = await publish_for(await enter(prepare_contest(market, folder)), model)
        store, files = await enter(run_service("store", {"DATA_DIR": str(folder / "store")})), contest.artefacts
        for file in (
            files.architecture,
            files.evaluator,
            files.parameters,
            files.metadata,
            files.data,
            contest.test_set,
        ):
            await Writer(store, source=MemoryStore()).add(file)
        yield World(stack, contest, model, {"ETH_RPC_URLS": chain.url, "IPFS_API_URL": store}, link)


async def start_gateway(world: World) -> GatewayPool:
    """Start one gateway for all operators, so that one copy of the model is enough."""
    market, record = world.contest.market, world.contest.folder / "deployment.json"
    record.write_text(dump_record(market.record))
    operators, public = [keys.operator_id for keys in OPERATOR_KEYS], f"127.0.0.1:{find_free_port()}"
    url, names = await world.reach(f"http://{public}"), ",".join(f"0x{one.hex()}" for one in operators)
    for operator in operators:
        await GatewaysContract(market.owner, market.deployment).set_url(operator, url)
    settings = {"DEPLOYMENT_FILE": str(record), "PUBLIC_LISTEN": public, "OPERATORS": names}
    await world.stack.enter_async_context(run_service("gateway", world.urls | settings))
    return await world.stack.enter_async_context(open_pool(market.rpc, market.deployment, may_be_local=True))


@asynccontextmanager
async def run_service(name: str, settings: dict[str, str]) -> AsyncIterator[str]:
    address = f"127.0.0.1:{find_free_port()}"
    settings = settings | {"PATH": os.environ["PATH"], "HTTP_LISTEN": address, "LOG_LEVEL": "WARNING"}
    process = await asyncio.create_subprocess_exec(sys.executable, "-m", f"services.{name}", env=settings)
    try:
        await wait_until_ready(address)
        yield f"http://{address}"
    finally:
        process.terminate()
        await process.wait()


if __name__ == "__main__":
    main()
