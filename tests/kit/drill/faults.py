"""The faults of the alert drill. Each is a context manager that breaks one thing, and repairs it on exit."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from devnet.accounts import open_account
from devnet.bootstrap import FAUCET, publish_gateways, register_operators
from devnet.chaos.contributors import publish
from devnet.demo import TERMS
from devnet.example import load_artefacts, shorten_evaluation
from devnet.keys import create_operator_keys
from devnet.network import READY_SECONDS, SpecBuilder
from devnet.running.processes import ProcessSpec
from devnet.sites import choose_url
from tests.kit.aggregation.votes import build_proposal, vote_on
from tests.kit.drill.network import Drill
from tests.kit.publishing import publish_project
from tests.kit.waiting import until
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.operator_sender import ChainTaskSender
from zarathustra.core.digests import Domain, input_hash, vote_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import CastVote, ConflictFound
from zarathustra.core.types import Slot
from zarathustra.signing.backends import FAST, load_backend


@asynccontextmanager
async def kill_broker(drill: Drill) -> AsyncIterator[None]:
    await drill.devnet.broker.kill()
    yield
    await drill.devnet.broker.start()


@asynccontextmanager
async def kill_service(name: str, drill: Drill) -> AsyncIterator[ProcessSpec]:
    supervisor = drill.devnet.supervisor
    (spec,) = (one.spec for one in supervisor.processes if one.spec.name == name)
    await supervisor.remove(name)
    yield spec
    supervisor.start(spec)


@asynccontextmanager
async def fill_disk(drill: Drill) -> AsyncIterator[None]:
    """Restart the store with a reserve of the whole disk, so that it has no space left."""
    async with kill_service("store", drill) as spec:
        reserve = {"MIN_FREE_BYTES": str(shutil.disk_usage(drill.devnet.directory).total)}
        drill.devnet.supervisor.start(replace(spec, environment={**spec.environment, **reserve}))
        yield
        await drill.devnet.supervisor.remove("store")


@asynccontextmanager
async def stop_rpc(drill: Drill) -> AsyncIterator[None]:
    drill.proxy.is_down = True
    yield
    drill.proxy.is_down = False


@asynccontextmanager
async def delay_rpc(drill: Drill) -> AsyncIterator[None]:
    drill.proxy.blocks_late = 100
    yield
    drill.proxy.blocks_late = 0


@asynccontextmanager
async def drain_gas(drill: Drill) -> AsyncIterator[None]:
    await publish(drill.devnet, 1)  # an idle service reads its balance only every ten minutes
    account = f"0x{drill.devnet.operators[0].operator_id.hex()}"
    await drill.devnet.rpc.call("anvil_setBalance", account, hex(1_000))
    yield
    await drill.devnet.rpc.call("anvil_setBalance", account, hex(FAUCET))


@asynccontextmanager
async def block_inbound(drill: Drill) -> AsyncIterator[None]:
    """Add a second operator that runs only a gateway, and then publish a URL at which ours does not respond."""
    devnet, ours = drill.devnet, drill.devnet.sites[0]
    keys = create_operator_keys(2, devnet.directory / "operator-2")
    peer = replace(ours, number=2, operators=[keys], gateway_url=choose_url())
    devnet.supervisor.start(SpecBuilder(replace(devnet, sites=[ours, peer])).gateway(peer))
    try:
        await register_operators(devnet.chain, devnet.rpc, devnet.network, [keys])
    except Invalid as error:
        if error.details.get("error") != "SealedTooRecently":  # the running keeper has sealed the new set first
            raise
    await devnet.supervisor.wait_until_ready([peer.gateway_name], timeout_s=READY_SECONDS)
    await publish_gateways(devnet.network, [(keys, peer.gateway_url)])

    async def is_polled() -> bool:
        query = "zarathustra_gateway_waiting_polls > 0 and on () zarathustra_gateway_peer_up == 1"
        return bool(await drill.prometheus.ask(query)) and "GatewayUnreachable" not in await drill.list_alerts("ALERTS")

    await until(is_polled)
    await publish_gateways(devnet.network, [(ours.operators[0], f"{ours.gateway_url}/moved")])
    yield
    await publish_gateways(devnet.network, [(ours.operators[0], ours.gateway_url)])


async def slash(drill: Drill) -> None:
    """Prove on chain that the operator both approved and rejected a proposal. This cannot be repaired."""
    devnet, keys, curve = drill.devnet, drill.devnet.operators[0], load_backend(FAST)
    deployment = devnet.network.deployment
    async with open_account(devnet) as client:
        await publish_project(client, shorten_evaluation(load_artefacts()), TERMS)
        reader = client.reader.tasks
        task = await reader.fetch_task((await reader.fetch_open_tasks())[-1])

        async def has_seed() -> bool:
            return (await fetch_head(devnet.rpc)).number > task.seed_block

        await until(has_seed)
        header, proposal = await reader.fetch_seed_header(task.seed_block), build_proposal(task)
        evaluation = replace(
            proposal.evaluation, input_hash=input_hash(task.input_root, deployment.derive_seed(task, header))
        )
        votes = [vote_on(replace(proposal, evaluation=evaluation), approved=answer) for answer in (False, True)]
        domain = Domain(deployment.chain_id, deployment.attestation_center)
        cast = [CastVote(evaluation, one.approved, curve.sign(keys.voting, vote_digest(domain, one))) for one in votes]
        sender = ChainTaskSender(client.sender, deployment, curve=curve)
        assert await sender.prove_conflict(ConflictFound(keys.operator_id, *cast), Slot(0), header)
