"""Tests that `operator doctor` fits a free RPC plan, and that its advice matches the cause of a failure."""

from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from devnet.parts.anvil import Anvil
from devnet.parts.provider import Limits, serve_provider
from tests.kit.chain.market import DEV_KEYS, OPERATOR_KEYS, TestMarket, make_params, make_sender
from tests.kit.chain.pruned_node import Pruning, serve_pruned
from zarathustra.chain import abi
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import deploy_market
from zarathustra.chain.governing.administration import admit_market
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.answers import RateLimited, Refused
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.cli.operator.checks import CHECKS, Setup, check_logs, check_markets
from zarathustra.cli.operator.doctor import _run_check, _to_document
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WITH_KEYS = ("registration", "stake", "restaking", "sealed set", "operator key", "gas", "slashes", "votes")
ON_CHAIN = (*WITH_KEYS, "markets", "logs", "clock", "winners", "backlog")


class FailingNode(Rpc):
    def __init__(self, error: Retry) -> None:
        self._error = error

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        raise self._error


def build_setup(market: TestMarket, rpc: Rpc, folder: Path) -> Setup:
    deployment = market.deployment
    reader = SimpleNamespace(
        rpc=rpc, deployment=deployment, market=MarketReader(rpc, deployment), tasks=ChainTaskReader(rpc, deployment)
    )
    return Setup(KeyFolder(folder), SimpleNamespace(record=market.record), reader, None, "")


async def collect_cures(setup: Setup, names: Sequence[str]) -> set[str]:
    return {_to_document(await _run_check(check, setup))["cure"] for check in CHECKS if check.name in names}


async def test_any_unlisted_market_is_found_with_one_call(market: TestMarket, anvil: Anvil, tmp_path: Path) -> None:
    limits = Limits(credits_per_second=500, lag_seconds=0)
    async with serve_provider(anvil.url, limits) as provider, HttpRpc([provider.get_url("doctor")]) as rpc:
        setup = build_setup(market, rpc, tmp_path)
        assert await check_markets(setup) == "none is missing from the deployment file (market 0)"
        assert provider.calls["doctor"].total() == 1

        record = await deploy_market(make_sender(market.rpc, DEV_KEYS[0]), market.rpc, market.record, 255)
        call = admit_market(255, record.markets[0].addresses[abi.AVS_LOGIC])
        await SendingContract(market.owner, record.get_contract(call.contract)).send(call.function, *call.arguments)
        with pytest.raises(Invalid, match=r"lacks market 255$"):
            await check_markets(setup)


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        (RateLimited("too many requests", None), "your RPC plan"),
        (Retry(Reason.RPC_TIMEOUT, "the RPC request timed out"), "stays slow"),
        (Retry(Reason.RPC_UNREACHABLE, "cannot reach the RPC endpoint"), "Start your RPC node"),
        (Retry(Reason.RPC_ERROR, "the RPC node behind this URL is stopped"), "your RPC node is running"),
        (Retry(Reason.BAD_SETTING, "the RPC endpoint serves another chain"), "Correct ETH_RPC_URLS"),
        (Refused("insufficient funds"), "your RPC node is running"),
    ],
)
async def test_every_check_blames_a_failing_node(market: TestMarket, tmp_path: Path, error: Retry, advice: str) -> None:
    setup = build_setup(market, FailingNode(error), tmp_path)
    setup.keys.password_file.write_text("correct horse")
    setup.keys.password_file.chmod(0o600)
    save_ecdsa_keystore(setup.keys.signing_file, OPERATOR_KEYS[0].ecdsa, "correct horse", cost=KeystoreCost.DEVELOPMENT)
    (cure,) = await collect_cures(setup, ON_CHAIN)
    assert advice in cure


@pytest.mark.parametrize("pruning", Pruning)
async def test_node_without_a_projects_logs_is_named_with_the_reth_setting(
    market: TestMarket, anvil: Anvil, tmp_path: Path, pruning: Pruning
) -> None:
    project_id = await market.owner_market.create_project(make_params())
    assert "has those of block" in await check_logs(build_setup(market, market.rpc, tmp_path))

    head = await market.tasks.fetch_block_number()
    async with serve_pruned(anvil.url, head, pruning) as node, HttpRpc([node.url]) as rpc:
        setup = build_setup(market, rpc, tmp_path)
        with pytest.raises(Retry, match=r"pruned.*--prune\.receipts\.before"):
            await check_logs(setup)
        if pruning is Pruning.ERROR:
            with pytest.raises(Retry, match="pruned"):
                await wait_for_project_open(setup.reader, project_id)


async def test_every_check_blames_a_missing_key(market: TestMarket, tmp_path: Path) -> None:
    (cure,) = await collect_cures(build_setup(market, market.rpc, tmp_path), ("keys", "topics", *WITH_KEYS))
    assert cure.startswith("Check that you named your key folder")
    assert cure.endswith("restore it from a backup.")
