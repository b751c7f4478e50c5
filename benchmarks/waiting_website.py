"""Measures the RPC credits that a website uses in each phase of a competition, while it only waits.

    python -m benchmarks.waiting_website [MINUTES]

Each phase gets its own chain, broker and website, and all run side by side in real time. The test kit plays the host,
one free entrant and the operators until the phase is reached. The services then start as real processes with default
polling, and blocks take twelve seconds. Counting begins once they rest, and lasts MINUTES, by default ten. A run takes
about twelve minutes more. Some reads come only every ten minutes or less often, so a longer count is more exact.
"""

import asyncio
import sys
from collections import Counter
from collections.abc import Mapping
from contextlib import AsyncExitStack
from dataclasses import astuple, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.operator_site import BLOCK_SECONDS, DAY, EMIT_LOG, IDLE_SECONDS, fill_blocks
from devnet.bootstrap import create_all_topics
from devnet.competition import WALLET
from devnet.keys import RelayerFiles, create_relayer_key, derive_key
from devnet.network import READY_SECONDS
from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.parts.kafka import KafkaBroker
from devnet.parts.provider import Limits, Provider, compute_credits, serve_provider
from devnet.running.processes import ProcessSpec, Supervisor, python_service
from devnet.sites import PATIENT_BROKER, choose_url, start_store
from services.gateway.records.tasks import REORG_BLOCKS
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import DEV_KEYS, OWNER, build_parameters, make_sender, open_market
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    LABELS,
    add_release_key,
    register_all,
    release_with_real_check,
    run_relayer,
)
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.competition import Phase
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import declare_counting
from zarathustra.operator.chain_state.head import AWAKE_SECONDS
from zarathustra.store.writer import NoSource, Writer
from zarathustra.telemetry.log import configure_logging

PHASES: Final = {  # with the contract's phase
    "open": Phase.REGISTRATION,
    "before the release": Phase.AWAITING_TEST_SET,
    "claims open": Phase.CLAIMS,
    "verification": Phase.VERIFICATION,
    "dispute period": Phase.VERIFICATION,
    "ended": Phase.WON,
}
SERVICES: Final = ("relayer", "indexer", "mirror", "portal")
# The stand-in times a node's lag from the first request after a block, which overstates it for an idle client.
PAID_PLAN: Final = Limits(lag_seconds=0)
EPOCH_BLOCKS: Final = 32
DISPUTE_BLOCKS: Final = 600
# A mirror stays awake until an open task is REORG_BLOCKS old. Most of those blocks are mined at once, but not the last
# ones, which would distort its estimate of the block time.
SLOW_BLOCKS: Final = 3
SETTLING_SECONDS: Final = SLOW_BLOCKS * BLOCK_SECONDS + AWAKE_SECONDS + 60


async def measure(folder: Path, seconds: float) -> None:
    async with AsyncExitStack() as stack:
        supervisor = await stack.enter_async_context(Supervisor(folder / "logs"))
        evaluator = build_spec("evaluator", "services.evaluator", choose_url())
        supervisor.start(evaluator)
        address = f"tcp:{evaluator.environment['HTTP_LISTEN']}"
        sites = {
            phase: await open_website(stack, folder / str(number), phase, address)
            for number, phase in enumerate(PHASES)
        }
        await asyncio.sleep(SETTLING_SECONDS)
        for _, provider in sites.values():
            provider.calls.clear()
            provider.rejections.clear()
        await asyncio.sleep(seconds)
        print_table({phase: provider for phase, (_, provider) in sites.items()}, seconds)
        for phase, (contest, _) in sites.items():
            if (await contest.fetch()).phase is not PHASES[phase]:
                raise RuntimeError(f"the phase {phase!r} ended during the measurement")


async def open_website(stack: AsyncExitStack, folder: Path, phase: str, evaluator: str) -> tuple[Contest, Provider]:
    """Start a chain whose competition is in `phase`, and a website that reads it through a provider."""
    enter, broker = stack.enter_async_context, KafkaBroker(folder / "kafka", extra_properties=PATIENT_BROKER)
    chain = await enter(Anvil(slots_in_an_epoch=EPOCH_BLOCKS, log_file=folder / "anvil.log"))
    rpc, provider = await enter(HttpRpc([chain.url])), await enter(serve_provider(chain.url, PAID_PLAN))
    stack.push_async_callback(broker.kill)
    supervisor = await enter(Supervisor(folder / "logs"))
    store = start_store(supervisor, folder)
    contest, _ = await asyncio.gather(publish_competition(stack, rpc, folder), broker.start())
    await advance(contest, phase)
    await create_all_topics(broker.bootstrap_servers, contest.market.deployment, [])
    await supervisor.wait_until_ready(["store"], timeout_s=READY_SECONDS)
    for content in filter(None, (*astuple(contest.artefacts), contest.test_set, BEST)):
        await Writer(store, source=NoSource()).add(content, is_pinned=False)  # no operator has a gateway to copy from
    await mine_with_logs(rpc, 4 * EPOCH_BLOCKS)  # the events so far become final
    for spec in build_specs(contest, provider, broker.bootstrap_servers, store, evaluator):
        supervisor.start(spec)
    await supervisor.wait_until_ready(SERVICES, timeout_s=READY_SECONDS)
    if phase == "verification":
        await mine_with_logs(rpc, REORG_BLOCKS - SLOW_BLOCKS)
    await rpc.call("evm_setIntervalMining", BLOCK_SECONDS)
    stack.callback(asyncio.create_task(fill_blocks(rpc)).cancel)
    return contest, provider


async def mine_with_logs(rpc: Rpc, count: int) -> None:
    *_, account = await rpc.call("eth_accounts")
    for _ in range(count):
        await rpc.call("eth_sendTransactionSync", {"from": account, "data": EMIT_LOG})


async def publish_competition(stack: AsyncExitStack, rpc: Rpc, folder: Path) -> Contest:
    """Deploy the contracts with the periods of a public network, and publish a competition with a leaderboard."""
    owner = make_sender(rpc, DEV_KEYS[OWNER])
    periods = {"claim_time_s": 3 * DAY, "turn_time_s": DAY, "release_time_s": 7 * DAY}
    parameters = build_parameters(owner.address, **periods, competition_attempt_blocks=300, competition_attempts=24)
    market = open_market(rpc, await deploy(owner, rpc, parameters, chain_id=DEFAULT_CHAIN_ID))
    await market.register_operators()
    draft = await stack.enter_async_context(prepare_contest(market, folder))
    terms = replace(PRIZE_TERMS, dispute_blocks=DISPUTE_BLOCKS)
    artefacts = replace(BOARD_ARTEFACTS, metadata=declare_counting(BOARD_ARTEFACTS.metadata))  # as `publish` stores it
    return await add_release_key(replace(draft, artefacts=artefacts)).publish(terms)


async def advance(contest: Contest, phase: str) -> None:
    """Leave an encrypted entry with the relayer, and go through the competition until `phase`."""

    async def pass_deadline() -> None:
        await contest.warp((await contest.fetch()).deadline)

    async def pay_winner() -> None:
        for blocks in (DISPUTE_BLOCKS, 1, REORG_BLOCKS):  # the relayer settles, pays, and waits out any reorg
            await mine(contest.market.rpc, blocks)
            await running.work()

    steps = (pass_deadline, partial(release_with_real_check, contest), contest.end_claims, contest.verify, pay_winner)
    async with run_relayer(contest, key=derive_key("relayer")) as running:
        await running.client.put_labels(ProjectId(contest.project_id), LABELS)
        (entrant,) = await register_all(running, contest, [BEST])
        await entrant.predict()
        await entrant.leave_encrypted()
        await entrant.account.set_payee(entrant.project_id, WALLET, 1)
        for step in steps[: list(PHASES).index(phase)]:
            await step()
            await running.work()


def build_specs(contest: Contest, provider: Provider, brokers: str, store: str, evaluator: str) -> list[ProcessSpec]:
    """Configure the services as `deploy/compose/compose.website.yaml` does."""
    folder, relayer_url, key = contest.folder, choose_url(), RelayerFiles(contest.folder / "key")
    (deployment := folder / "deployment.json").write_text(dump_record(contest.market.record))
    create_relayer_key(key.directory)
    bus, files = {"KAFKA_BOOTSTRAP_SERVERS": brokers}, {"IPFS_API_URL": store, "PEER_NETWORKS": "127.0.0.0/8"}

    def build(name: str, module: str, url: str, **settings: str) -> ProcessSpec:
        rpc_url = provider.get_url(name, key="website")
        return build_spec(name, module, url, ETH_RPC_URLS=rpc_url, DEPLOYMENT_FILE=str(deployment), **settings)

    relayer = {
        "RELAYER_KEY_FILE": str(key.key_file),
        "RELAYER_KEY_PASSWORD_FILE": str(key.password_file),
        "DATA_DIR": str(folder / "relayer"),
        "EVALUATOR_ADDRESS": evaluator,
        "UPLOAD_URL": contest.upload_url,
        "MAX_BONDS": "ETH=10",
    }
    portal = {
        "DATABASE_URL": f"sqlite:///{folder}/portal.sqlite",
        "PUBLIC_RELAYER_URLS": relayer_url,
        "PUBLIC_UPLOAD_URL": contest.upload_url,
    }
    return [
        build("relayer", "services.relayer", relayer_url, **files, **relayer),
        build("indexer", "services.indexer", choose_url(), **bus),
        build("mirror", "services.gateway", choose_url(), **bus, **files, MIRROR="true", PUBLIC_LISTEN="127.0.0.1:0"),
        build("portal", "services.portal", choose_url(), **bus, **files, **portal),
    ]


def build_spec(name: str, module: str, url: str, **settings: str) -> ProcessSpec:
    environment = {"HTTP_LISTEN": url.removeprefix("http://"), **settings}
    return ProcessSpec(name, python_service(module), environment, f"{url}/readyz")


def print_table(providers: Mapping[str, Provider], seconds: float) -> None:
    print(f"{'million credits a day':22}", *(f"{name:>8}" for name in (*SERVICES, "total")))
    for phase, provider in providers.items():
        costs = [compute_credits(provider.calls[name]) * DAY / seconds / 1e6 for name in SERVICES]
        print(f"{phase:22}", *(f"{cost:8.2f}" for cost in (*costs, sum(costs))))
    for phase, provider in providers.items():
        print(f"\n{phase}, rejected: {dict(sum(provider.rejections.values(), Counter[str]()))}")
        for name in SERVICES:
            print(f"  {name}: {dict(provider.calls[name].most_common())}", flush=True)


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory(prefix="website-") as temporary:
        asyncio.run(measure(Path(temporary), 60 * float(sys.argv[1]) if sys.argv[1:] else IDLE_SECONDS))
