"""Tests that a node without old logs costs a contributor nothing."""

from collections.abc import Sequence
from typing import Any

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import open_account
from tests.kit.chain.holdout import open_competition
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, TestMarket, Verdict, deploy_release, make_params, open_market
from tests.kit.chain.pruned_node import Pruning, serve_pruned
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.releases import SECOND
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.core.errors import Retry
from zarathustra.sdk.submissions.contributor import commit, create_ticket, find_submission
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


class SwitchedNode(Rpc):
    """Passes calls to the node in `current`, as a load balancer does, and records their methods."""

    def __init__(self, current: Rpc) -> None:
        self.current = current
        self.methods: set[str] = set()

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.methods.update(call.method for call in calls)
        return await self.current.call_many(calls)


@pytest.mark.parametrize("pruning", Pruning)
async def test_commit_whose_log_is_missing_is_not_paid_again(
    market: TestMarket, anvil: Anvil, pruning: Pruning
) -> None:
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])
    revealed, hidden, unpaid = [await create_ticket(client, project_id, compute_cid(bytes(n))) for n in (1, 2, 3)]
    await client.market.reveal(project_id, await commit(client, revealed), revealed.parameters_cid, revealed.salt)
    await market.certify(Verdict())
    await commit(client, hidden)
    head = await market.tasks.fetch_block_number()
    async with serve_pruned(anvil.url, head, pruning) as node, HttpRpc([node.url]) as rpc:
        client = open_account(market, ACCOUNTS[CONTRIBUTOR], rpc=rpc)
        assert (await commit(client, hidden), await commit(client, revealed)) == (2, 1)
        assert await find_submission(client.reader, unpaid) is None


async def test_gate_whose_log_is_missing_is_not_taken_for_none(market: TestMarket, anvil: Anvil) -> None:
    """A model would be revealed without a check that its test data exists."""
    competition = await open_competition(market)
    async with serve_pruned(anvil.url, await market.tasks.fetch_block_number()) as node, HttpRpc([node.url]) as rpc:
        with pytest.raises(Retry, match="lacks GateNamed"):
            await MarketReader(rpc, market.deployment).find_gate(competition.project_id)


async def test_older_market_remembers_no_gate_only_if_the_node_has_the_projects_logs(
    rpc: HttpRpc, anvil: Anvil
) -> None:
    """Contracts 0.2.0 have no view of a project's gate."""
    market = open_market(rpc, await deploy_release(rpc, SECOND))
    await market.register_operators()
    gated = await market.owner_market.create_project(make_params())
    contract = market.deployment.get_market(gated)
    until = await market.tasks.fetch_block_number() + 1_000
    await SendingContract(market.owner, contract).send("setGate", gated, market.deployment.governance, until)
    await market.certify(Verdict())
    plain = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    async with serve_pruned(anvil.url, await market.tasks.fetch_block_number()) as node, HttpRpc([node.url]) as pruned:
        nodes = SwitchedNode(pruned)
        reader = MarketReader(nodes, market.deployment)
        assert await reader.find_gate(gated) is None
        nodes.current = rpc
        assert await reader.find_gate(gated) is not None
        assert await reader.find_gate(plain) is None
        nodes.methods.clear()
        assert await reader.find_gate(plain) is None
        assert "eth_getLogs" not in nodes.methods
