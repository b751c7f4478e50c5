"""Tests that setting up a test network on an external chain and Kafka is idempotent."""

from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from devnet.testnet import Parts, run
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.gateways import GatewaysReader
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Invalid
from zarathustra.core.types import SetVersion
from zarathustra.formats.evaluators.holdout import FORMAT
from zarathustra.sdk.network.config import load_network

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_interrupted_and_repeated_run_creates_only_one_network(kafka_bootstrap: str, tmp_path: Path) -> None:
    (tmp_path / "operator-1").mkdir()  # left behind by an interrupted run
    async with Anvil() as chain, HttpRpc([chain.url]) as rpc:
        parts = Parts(
            chain.url, kafka_bootstrap, "http://127.0.0.1:5001", operators=2, upload_url="http://127.0.0.1:9108"
        )
        parts = replace(parts, gateway_urls=["http://gateway:9108"], relayer_url="http://127.0.0.1:9111")
        await run(parts, tmp_path, None)
        deployment = load_record(tmp_path / "deployment.json").deployment
        network = load_network(tmp_path / "network.json")
        assert (network.deployment, network.upload_url) == (deployment, parts.upload_url)
        assert {FORMAT, "float32"} <= set(network.formats)
        sealed = await ChainTaskReader(rpc, deployment).fetch_operator_set(SetVersion(1))
        operators = [one.operator_id for one in sealed.operators]
        assert [*(await GatewaysReader(rpc, deployment).fetch_urls(operators)).values()] == 2 * ["http://gateway:9108"]
        assert (tmp_path / "site-1").read_text().lower() == ",".join(f"0x{one.hex()}" for one in operators)
        assert load_record(tmp_path / "deployment.json").parameters.claim_time_s == 120  # anvil keeps short periods
        assert network.relayers == (parts.relayer_url,)

        password = (tmp_path / "operator-1" / "development-password").read_text()
        await run(replace(parts, formats=(*network.formats, "evaluator/99")), tmp_path, None)  # a later release
        public = load_network(tmp_path / "public-network.json")
        assert public.formats == load_network(tmp_path / "network.json").formats == (*network.formats, "evaluator/99")
        assert (public.rpc_urls, public.engines) == (("http://127.0.0.1:8545",), ("float32", "exact"))
        assert (tmp_path / "operator-1" / "development-password").read_text() == password

    async with Anvil() as empty:
        with pytest.raises(Invalid, match="no longer has this network's contracts"):
            await run(replace(parts, rpc_url=empty.url), tmp_path, None)
