"""End-to-end tests that run all services as processes on real infrastructure, and kill some during the run."""

import asyncio
import json
import signal
from dataclasses import replace
from pathlib import Path

from devnet.bootstrap import ETHER
from devnet.demo import TERMS
from devnet.example import load_artefacts
from devnet.parts.geth import BINARY_VARIABLE
from devnet.running.ledger import fetch_events
from devnet.up import PASSWORD
from tests.kit.chain.geth import skip_without_geth
from tests.kit.demo import DemoProcess, start_demo, wait_until_gone
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR
from zarathustra.core.events import OperatorJailed, OperatorSlashed, TaskRejected
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.signing.keystore import load_ecdsa_keystore

START_SECONDS = 600.0  # with three test runs sharing two cores, startup takes 250 s
RUN_SECONDS = 450.0
# This evaluator's losses depend on NumPy's memory address, so they differ between processes.
NONDETERMINISTIC = PYTHON_EVALUATOR.replace(b"[:, 0]", b"[:, 0] + (id(np) >> 12) % 9973 / 9973")


async def test_demo_reads_back_every_outcome_after_services_are_killed(tmp_path: Path) -> None:
    async with start_demo("demo", tmp_path / "run") as demo:
        await demo.read_until("✔ Contributor 1 trains", timeout_s=START_SECONDS)
        family = demo.get_family()
        for module in ("services.aggregator", "services.validator", "devnet.liars.performer"):
            demo.find_child(module).send_signal(signal.SIGKILL)
        assert await demo.read_to_end(timeout_s=RUN_SECONDS) == 0, "\n".join(demo.lines)

        summary = json.loads((demo.directory / "summary.json").read_text())
        assert summary["success"]
        assert all(summary["expectations"].values())
        assert len(summary["expectations"]) >= 25
        assert sum(summary["restarts"].values()) == 3
        assert {name: found["outcome"] for name, found in summary["submissions"].items()} == {
            "1": "IMPROVED",
            "2": "WORSE",
            "3": "NOT_IMPROVED",
        }
        assert summary["competition"]["stages"] == {
            "scikit-learn neural network": "outranked",
            "XGBoost": "outranked",
            "LightGBM": "won",
            "memorizes the training rows": "no_gain",
            "claims a gain it does not have": "failed",
        }
        paid = [summary["competition"][name] for name in ("token", "guaranteed", "reward")]
        assert paid == ["ETH", ETHER, 2 * ETHER]
        assert [site["operators"] for site in summary["sites"] if site["records"]] == [[1], [2, 3]]
        assert summary["memory"]["peak_pss_bytes"] < 3 * 2**30
        assert await wait_until_gone(family) == []


async def test_demo_reads_back_every_outcome_on_geth(tmp_path: Path) -> None:
    skip_without_geth()
    async with start_demo("demo", tmp_path / "run", "--chain", "geth") as demo:
        await demo.read_until("✔ Services", timeout_s=START_SECONDS)
        family = demo.get_family()
        assert await demo.read_to_end(timeout_s=RUN_SECONDS) == 0, "\n".join(demo.lines)
        summary = json.loads((demo.directory / "summary.json").read_text())
        assert summary["success"]
        assert all(summary["expectations"].values())
        assert await wait_until_gone(family) == []


async def test_demo_explains_how_to_install_geth_if_it_is_missing(tmp_path: Path) -> None:
    nothing = {BINARY_VARIABLE: str(tmp_path / "geth")}
    async with start_demo("demo", tmp_path / "run", "--chain", "geth", environment=nothing) as demo:
        assert await demo.read_to_end(timeout_s=START_SECONDS) == 2
        assert "go install" in demo.lines[-2]


async def test_parallel_devnets_use_separate_ports_slash_nobody_and_leave_no_process(tmp_path: Path) -> None:
    async with start_demo("up", tmp_path / "one", "--separate-evaluators") as first:
        await first.read_until("✔ Chain", timeout_s=START_SECONDS)
        async with start_demo("up", tmp_path / "two", "--sites", "1") as second:
            await first.read_until("The network runs", timeout_s=START_SECONDS)  # the evaluators agreed on project 1
            await survive_nondeterminism(first.directory)
            await second.read_until("✔ Services", timeout_s=START_SECONDS)
            deployments, files = (
                [json.loads((demo.directory / name).read_text()) for demo in (first, second)]
                for name in ("deployment.json", "network.json")
            )
            assert deployments[0]["chain_id"] == deployments[1]["chain_id"]
            assert files[0]["rpc_urls"] != files[1]["rpc_urls"]
            assert files[0]["relayers"] != files[1]["relayers"]
            assert [file.keys() & {"ipfs_api_url", "upload_url"} for file in files] == [
                set(),
                {"ipfs_api_url", "upload_url"},
            ]
            await end(first, signal.SIGINT, status=130)
            await end(second, signal.SIGKILL, status=-signal.SIGKILL)


async def survive_nondeterminism(directory: Path) -> None:
    """Publish a project with a nondeterministic evaluator, and check that attesters abstain and nobody is slashed."""
    network = load_network(directory / "network.json")
    logs = [directory / "logs" / f"validator-{number}.log" for number in (1, 2, 3)]
    async with open_client(network, load_ecdsa_keystore(directory / "development-owner.json", PASSWORD)) as owner:
        artefacts = replace(load_artefacts(), evaluator=NONDETERMINISTIC)
        await publish_project(owner, artefacts, replace(TERMS, attempt_blocks=50, rounds=16))
        async with asyncio.timeout(RUN_SECONDS):
            while sum("score_mismatch" in log.read_text() for log in logs) < 2:
                await asyncio.sleep(0.2)
        events = await fetch_events(owner.reader.rpc, network.deployment)
    lines = [line for log in logs for line in log.read_text().splitlines()]
    assert all("Abstained" in line for line in lines if "score_mismatch" in line)
    assert not any("Evaluation not proven" in line for line in lines)
    assert not any(isinstance(event.fact, TaskRejected | OperatorSlashed | OperatorJailed) for event in events)


async def end(demo: DemoProcess, sent: signal.Signals, *, status: int) -> None:
    """Send a signal to the devnet, and assert that all of its processes exit."""
    family = demo.get_family()
    assert len(family) >= 14
    demo.process.send_signal(sent)
    assert await demo.read_to_end(timeout_s=60.0) == status
    assert await wait_until_gone(family) == []
