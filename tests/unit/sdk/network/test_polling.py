"""Tests that waiting for an on-chain result survives an outage of the RPC node."""

from typing import Any

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import PROJECT, store_project
from tests.kit.simulated_time import simulate
from zarathustra.chain.market import MarketReader
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Retry
from zarathustra.core.project import ProjectStatus
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher


def test_waiting_survives_a_node_outage_of_several_minutes() -> None:
    node = ContractNode()
    store_project(node)
    answer, failures = node.rpc.answers["eth_getBlockByNumber"], [Retry(Reason.RPC_UNREACHABLE, "ask node")] * 500

    def answer_late(*params: Any) -> Any:
        if failures:
            raise failures.pop()
        return answer(*params)

    node.rpc.answers["eth_getBlockByNumber"] = answer_late
    tasks, market = ChainTaskReader(node.rpc, DEPLOYMENT), MarketReader(node.rpc, DEPLOYMENT)
    reader = Reader(
        Network((), "", DEPLOYMENT), node.rpc, market, tasks, Fetcher(list_endpoints("http://nobody.example", ()))
    )
    assert simulate(wait_for_project_open(reader, PROJECT)).status is ProjectStatus.OPEN
    assert failures == []
