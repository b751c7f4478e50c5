"""Tests of operators with restaked voting power. See `kit.chain.eigenlayer` for using the real EigenLayer."""

from collections.abc import AsyncIterator, Iterator

import pytest

from tests.kit.chain.aged_node import AgedRpc
from tests.kit.restaking import (
    ADMIN,
    EPOCH_BLOCKS,
    RECIPIENT,
    RESTAKED,
    Folder,
    build_account,
    get_address,
    open_folder,
)
from tests.kit.simnet.accounts import ETHER
from tests.kit.simnet.attacks import find_scene
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, FIRST, open_project
from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage
from zarathustra.chain.restaking.backings import RECENT_BLOCKS, BackingTracker
from zarathustra.chain.standing import fetch_standing
from zarathustra.core.digests import evaluation_hash
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Topic
from zarathustra.sdk.network.config import load_network_file
from zarathustra.sdk.operators.fee_sharing import forward_fees, share_fees
from zarathustra.sdk.operators.transactions import claim_fees
from zarathustra.signing.ecdsa import compute_address

OWN = 2 * ETHER
VOTES = OWN + RESTAKED
SLASHED_VOTES = VOTES * 9 // 10 - ETHER // 100  # slashed by 10% of both stakes, plus the informer's reward
KEEPERS = ("performer-1", "performer-2", "performer-3")
SWEEP_BLOCKS = 5


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Folder]:
    with open_folder(tmp_path_factory.mktemp("restaking")) as opened:
        yield opened


@pytest.fixture(scope="module")
def restaked_stage(folder: Folder) -> Stage:
    """A chain on which three restaked operators have joined, with one command each."""
    folder.deploy(f'admin = "{ADMIN}"', "activation_delay = 0", "min_attempt_blocks = 6", "min_dispute_blocks = 0")
    for number in (1, 2, 3):
        folder.eigenlayer.restake(compute_address(build_account(number)), RESTAKED)
        folder.join(number, "--stake", OWN, "--restake", 100)
    folder.run("operator", "seal", by=0)
    request = folder.eigenlayer.w3.manager.request_blocking
    request("evm_setAutomine", [False])
    deployment = load_network_file(folder.path / "network.json").record.deployment
    snapshot, block = request("evm_snapshot", []), folder.eigenlayer.w3.eth.block_number
    return Stage(folder.anvil, deployment, folder.operators, snapshot, block)


@pytest.fixture
async def net(restaked_stage: Stage) -> AsyncIterator[Simnet]:
    async with open_simnet(restaked_stage) as opened:
        yield opened


async def fetch_votes(net: Simnet) -> list[int]:
    sealed = await net.reader.fetch_operator_set(await net.reader.fetch_latest_version())
    return [one.stake for one in sealed.operators]


async def wait_for_votes(net: Simnet, votes: list[int]) -> None:
    async def has_votes() -> bool:
        return await fetch_votes(net) == votes

    await net.wait_until(has_votes)


def count_sent(net: Simnet, call: str) -> float:
    return sum(net.services[name].count("keeper_transactions_total", call=call) for name in KEEPERS)


async def call_manager(net: Simnet, folder: Folder, sender: str, function: str, *arguments: object) -> None:
    """Call EigenLayer's AllocationManager in the next block."""
    manager = folder.eigenlayer.allocation_manager
    await net.rpc.call("anvil_impersonateAccount", sender)
    await net.rpc.call("anvil_setBalance", sender, hex(ETHER))
    data = manager.encode_abi(function, arguments)
    await net.rpc.call("eth_sendTransaction", {"from": sender, "to": manager.address, "data": data})
    await net.wait_blocks(1)


async def allocate(net: Simnet, folder: Folder, number: int, magnitude: int) -> None:
    adapter = folder.eigenlayer.w3.to_checksum_address((await BackingTracker(net.rpc, net.deployment).fetch()).source)
    change = ((adapter, 0), [folder.eigenlayer.strategy.address], [magnitude])
    await call_manager(net, folder, get_address(number), "modifyAllocations", get_address(number), [change])


async def settle_with_conflict(net: Simnet) -> None:
    """Settle a submission on which operator 3 votes both ways."""
    published = await open_project(net)
    await net.services["validator-3"].crash()
    await published.submit(BETTER_PARAMETERS)
    scene, liar = await find_scene(net), net.operators[2]
    for is_approval in (True, False):
        vote = scene.attest(liar, evaluation_hash(scene.proposal.evaluation), approved=is_approval)
        net.send_as(liar.signing, Topic.ATTESTATIONS, vote)
    assert (await net.wait_for_outcome(published.project_id, FIRST)).outcome is Outcome.IMPROVED


async def wait_for_tokens(net: Simnet, folder: Folder) -> None:
    balance = folder.eigenlayer.token.functions.balanceOf(RECIPIENT)

    async def is_paid() -> bool:
        return bool(balance.call())

    await net.wait_until(is_paid)
    assert balance.call() == RESTAKED // 10


async def test_keeper_slashes_conflicting_votes_in_eigenlayer(net: Simnet, folder: Folder) -> None:
    assert await fetch_votes(net) == [VOTES] * 3
    await settle_with_conflict(net)
    await wait_for_tokens(net, folder)
    await wait_for_votes(net, [VOTES, VOTES, SLASHED_VOTES])
    backings = await BackingTracker(net.rpc, net.deployment).fetch()
    assert sorted(one.stake for one in backings.operators) == [RESTAKED * 9 // 10, RESTAKED, RESTAKED]
    assert [count_sent(net, call) for call in ("slashBacking", "redistribute", "readBacking")] == [1, 1, 0]


async def test_restaked_operators_are_found_at_the_same_cost_on_an_old_chain(net: Simnet) -> None:
    nodes = [AgedRpc(net.rpc, weeks * RECENT_BLOCKS) for weeks in (2, 52)]
    for rpc in nodes:
        assert [one.stake for one in (await BackingTracker(rpc, net.deployment).fetch()).operators] == [RESTAKED] * 3
    assert nodes[0].calls == nodes[1].calls


@pytest.mark.slow
async def test_slash_waits_out_an_eigenlayer_pause_for_free_despite_restart_and_exit(
    net: Simnet, folder: Folder
) -> None:
    await call_manager(net, folder, folder.eigenlayer.pauser, "pause", 2**256 - 1)
    await settle_with_conflict(net)
    await wait_for_votes(net, [VOTES, VOTES, SLASHED_VOTES])
    await net.wait_blocks(2 * SWEEP_BLOCKS)
    assert net.services[KEEPERS[0]].count("keeper_pending_slashes", call="slashBacking") == 1
    assert count_sent(net, "slashBacking") == count_sent(net, "readBacking") == 0

    tracker = BackingTracker(AgedRpc(net.rpc, RECENT_BLOCKS + 1_000), net.deployment)
    assert [len((await tracker.fetch()).slashes) for _ in range(2)] == [0, 1]  # an old slash is found after the start

    for name in KEEPERS:
        await net.services[name].crash()
    await net.open_client(build_account(3)).governance.deregister_operator(net.operators[2].operator_id)
    await call_manager(net, folder, folder.eigenlayer.pauser, "unpause", 0)
    net.start(KEEPERS[0])
    await wait_for_tokens(net, folder)
    await net.wait_blocks(SWEEP_BLOCKS)
    assert net.services[KEEPERS[0]].count("keeper_pending_slashes", call="slashBacking") == 0


async def test_large_deallocation_is_sealed_early_and_dust_is_never_worth_a_seal(net: Simnet, folder: Folder) -> None:
    net.start(*KEEPERS)
    await allocate(net, folder, 1, ETHER // 2)
    await wait_for_votes(net, [OWN + RESTAKED // 2, VOTES, VOTES])
    await allocate(net, folder, 2, ETHER - 1)
    await net.wait_blocks(2 * SWEEP_BLOCKS)
    await net.open_client(build_account(2)).governance.read_backing(net.operators[1].operator_id)
    await net.wait_blocks(EPOCH_BLOCKS + 2 * SWEEP_BLOCKS)
    assert (count_sent(net, "readBacking"), count_sent(net, "sealOperatorSet")) == (1, 1)
    assert await fetch_votes(net) == [OWN + RESTAKED // 2, VOTES, VOTES]


async def test_shared_fees_are_moved_into_the_vault_and_wait_there_for_a_whole_day(net: Simnet, folder: Folder) -> None:
    published = await open_project(net)
    await published.settle(BETTER_PARAMETERS)
    client, operator = net.open_client(build_account(1)), net.operators[0].operator_id
    vault = await share_fees(client, await fetch_standing(net.rpc, net.deployment, operator))
    await claim_fees(client, operator)
    (early,) = await forward_fees(client, vault)
    assert early.amount > 0
    assert "whole days" in early.obstacle
    assert await client.reader.market.fetch_balance(vault.address) == early.amount


@pytest.mark.slow
async def test_leaving_operator_that_deallocates_loses_its_votes_even_if_too_few_stay(
    net: Simnet, folder: Folder
) -> None:
    net.start(KEEPERS[0])
    await net.open_client(build_account(3)).governance.deregister_operator(net.operators[2].operator_id)
    await net.wait_blocks(2 * SWEEP_BLOCKS)
    assert await fetch_votes(net) == [VOTES] * 3
    await allocate(net, folder, 3, 0)
    await wait_for_votes(net, [VOTES] * 2)


@pytest.mark.parametrize(
    "code", ["0x5f5ffd", pytest.param("0x5b5f56", marks=pytest.mark.slow)], ids=["reverts", "burns gas"]
)
async def test_sealing_continues_without_stake_reads_when_eigenlayer_is_broken(
    net: Simnet, folder: Folder, code: str
) -> None:
    await net.rpc.call("anvil_setCode", folder.eigenlayer.allocation_manager.address, code)
    net.start(KEEPERS[0])
    await net.open_client(build_account(1)).governance.increase_stake(net.operators[0].operator_id, 7, value=7)
    await wait_for_votes(net, [VOTES + 7, VOTES, VOTES])
    assert count_sent(net, "readBacking") == 0
