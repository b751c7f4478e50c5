"""End-to-end tests that run all services as processes on real infrastructure, and kill some during the run."""

import json
import signal
from pathlib import Path

import pytest

from devnet.bootstrap import ETHER
from devnet.parts.geth import BINARY_VARIABLE
from tests.kit.chain.geth import skip_without_geth
from tests.kit.demo import START_SECONDS, start_demo, wait_until_gone

RUN_SECONDS = 750.0


async def test_demo_reads_back_every_outcome_after_services_are_killed(tmp_path: Path) -> None:
    async with start_demo("demo", tmp_path / "run") as demo:
        await demo.read_until("✔ Contributor 1 trains", timeout_s=START_SECONDS)
        family = demo.get_family()
        for module in ("services.aggregator", "services.validator", "devnet.liars.performer"):
            demo.find_child(module).send_signal(signal.SIGKILL)
        assert await demo.read_to_end(timeout_s=RUN_SECONDS) == 0, "\n".join(demo.lines)
        (tmp_path / "output.txt").write_text("\n".join(demo.lines))  # for manual review

        summary = json.loads((demo.directory / "summary.json").read_text())
        assert summary["success"]
        assert all(summary["expectations"].values())
        assert len(summary["expectations"]) >= 29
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
        screen = demo.lines[demo.lines.index("Who improved what, and who was paid") :]
        assert len(screen) <= 24
        assert all(len(line) <= 80 for line in screen if str(tmp_path) not in line)
        assert len(summary["market"]["rewards"]) == 3
        for name, reward in summary["market"]["rewards"].items():
            assert any(name in line and f"{reward / ETHER:.3f} ETH" in line for line in screen)
        tables = (demo.directory / "summary.txt").read_text()
        assert all(text in tables for text in ("Gas of each", "Market: after the competition had ended"))
        assert "DeploymentFactory.create" in summary["gas"]
        assert [site["operators"] for site in summary["sites"] if site["records"]] == [[1], [2, 3]]
        assert summary["memory"]["peak_pss_bytes"] < 3 * 2**30
        assert await wait_until_gone(family) == []


@pytest.mark.slow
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
