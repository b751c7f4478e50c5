"""Follows `docs/guides/first-competition.md`, and then the guide to prediction files on the same network.

Instead of waiting for a deadline, the tests advance the chain's clock. With `-s`, they print the real output, for
updating the pages.
"""

import asyncio
import json
import os
import re
import shlex
import signal
import sys
from collections.abc import Iterator
from contextlib import nullcontext, redirect_stdout
from dataclasses import dataclass
from io import StringIO
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import structlog
from sklearn.metrics import roc_auc_score

from tests.kit.demo import START_SECONDS, start_demo, wait_until_gone
from tests.kit.forked_cli import fork_command
from tests.kit.pages import COMMAND, SCRIPT, find_missing
from tests.kit.paths import ROOT
from tests.kit.terminal import STEP_SECONDS, run_command, run_network, skip_waiting
from tests.kit.waiting import until
from zarathustra import Zarathustra
from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.sdk.network.client import Reader

PAGE = (ROOT / "docs" / "guides" / "first-competition.md").read_text(encoding="utf-8")
CELL = re.compile(r"^```python\n(.*?)^```$.*?^```text\n(.*?)^```$", re.MULTILINE | re.DOTALL)

CODE = "https://example.org/delays/tree/3f2a9c1"
WALLET = "0x" + "77" * 20


@dataclass(frozen=True)
class Network:
    """A running `devnet up`: its directory, and the documented and the real output of each command."""

    directory: Path
    outputs: list[tuple[str, str]]


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Network]:
    """The guide's network after its commands, which must come first because they name their project by number."""
    clone = tmp_path_factory.mktemp("clone")
    (clone / "devnet").symlink_to(ROOT / "devnet")
    (folder := clone / "tutorial").mkdir()
    for name, code in SCRIPT.findall(PAGE):
        (folder / name).write_text(code, encoding="utf-8")
    (start, shown), *steps = COMMAND.findall(PAGE)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setenv("XDG_CONFIG_HOME", str(clone / "config"))
        patch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
        with run_network(start) as printed:
            outputs = [(shown, printed)]
            for command, shown in steps:
                with skip_waiting(2, claims=2) if "release-test-set" in command else nullcontext():
                    outputs.append((shown, run_step(command)))
            yield Network(folder / "network", outputs)


def test_commands_print_the_documented_output(network: Network) -> None:
    assert any("You won" in shown for shown, _ in network.outputs)
    assert [passage for shown, printed in network.outputs for passage in find_missing(shown, printed)] == []

    async def is_paid(reader: Reader) -> bool:
        return (
            await fetch_token_balance(reader.rpc, reader.network.tokens["USDC"], parse_address(WALLET)) == 5_000 * 10**6
        )

    Zarathustra.from_profile("host").read(lambda reader: until(lambda: is_paid(reader)))


@pytest.mark.slow
@pytest.mark.usefixtures("network")
def test_notebook_prints_the_documented_output() -> None:
    structlog.reset_defaults()  # as in a notebook, where nothing has configured it
    notebook = SCRIPT.sub("", PAGE).replace('deadline="3min"', 'deadline="1h"')  # the chain's clock is ahead by then
    cells, names, missing = CELL.findall(notebook), {}, []
    for code, shown in cells:
        with skip_waiting(names["project"].project_id) if "release_test_set" in code else nullcontext():
            missing += find_missing(shown, asyncio.run(run_cell(code, names)))

    assert cells
    assert missing == []


@pytest.mark.parametrize(("rows", "tolerance"), [(5_000, 0.02), pytest.param(255_000, 1e-3, marks=pytest.mark.slow)])
def test_file_of_predictions_wins_without_gas_and_is_verified(
    network: Network, rows: int, tolerance: float, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    Path("network").symlink_to(network.directory)
    write_files(rows)
    both = pd.read_csv("solution.csv").merge(pd.read_csv("predictions.csv"), on="id")
    expected = roc_auc_score(both["late_x"], both["late_y"])

    run("network add entrant network/network.json")
    keys = "--key-file network/development-owner.json --password-file network/development-password"
    run(f"config init host --network network/network.json {keys}")
    data = "--predictions --data files --solution solution.csv --metric auc --baseline-file by-hour.csv"
    run(f"project init delays {data} --deadline 3h --prize '2 ETH'")  # the guide has moved the chain's clock
    project = int(re.search(r"published +project (\d+)", run("project publish delays --yes"))[1])
    run("config use entrant")
    run(f"project pull {project}")
    assert Path(f"project-{project}/data/test.csv").read_bytes() == Path("files/test.csv").read_bytes()
    assert "place 1 of 1" in run(f"submission submit {project} predictions.csv")

    with skip_waiting(project):
        run(f"--profile host project release-test-set {project} --wait")
        score = re.search(r"AUC (0\.\d+)\ngain", printed := run("submission resume --wait"))
    assert float(score[1]) == pytest.approx(expected, abs=tolerance)  # which includes the leaderboard's rows
    assert f"You won project {project}" in printed
    assert "has not delivered" in run(f"project leaderboard {project} --verify")
    run(f"submission deliver {project} {CODE}")
    assert CODE in run(f"project leaderboard {project}")
    assert "2 ETH" in run(f"account withdraw --to {WALLET}")
    run(f"verify {project} 2")
    refusal = run(f"project export {project} model.onnx", status=1)
    assert "no model for new data" in " ".join(refusal.split())


@pytest.mark.slow
async def test_second_devnet_uses_other_ports_and_leaves_no_process_if_killed(network: Network, tmp_path: Path) -> None:
    async with start_demo("up", tmp_path / "two", "--sites", "1", "--separate-evaluators") as second:
        await second.read_until("✔ Chain", timeout_s=START_SECONDS)
        await until((second.directory / "logs" / "evaluator-3.log").exists)  # the last service that it starts
        family = second.get_family()
        second.process.send_signal(signal.SIGKILL)
        assert await second.read_to_end(timeout_s=START_SECONDS) == -signal.SIGKILL
    assert len(family) >= 14
    assert await wait_until_gone(family) == []

    deployments, files = (
        [json.loads((folder / name).read_text()) for folder in (network.directory, second.directory)]
        for name in ("deployment.json", "network.json")
    )
    assert deployments[0]["chain_id"] == deployments[1]["chain_id"]
    assert files[0]["rpc_urls"] != files[1]["rpc_urls"]
    assert files[0]["relayers"] != files[1]["relayers"]
    assert [file.keys() & {"ipfs_api_url", "upload_url"} for file in files] == [set(), {"ipfs_api_url", "upload_url"}]


async def run_cell(code: str, names: dict[str, object]) -> str:
    """Run code as a notebook does, inside an event loop, and return what it prints."""
    with redirect_stdout(StringIO()) as printed:
        exec(code, names)  # noqa: S102
    return printed.getvalue()


def write_files(count: int) -> None:
    """Write the owner's files and solution, its own predictions, and a contributor's better ones."""
    random = np.random.default_rng(count)  # a host cannot hide rows that it has released before
    rows = pd.DataFrame({"id": range(count), "hour": random.normal(size=count), "wind": random.normal(size=count)})
    Path("files").mkdir()
    rows.to_csv("files/test.csv", index=False)
    late = (rows["hour"] + rows["wind"] + random.logistic(size=count) > 0).astype(int)
    for name, values in {"solution": late, "by-hour": rows["hour"], "predictions": rows["hour"] + rows["wind"]}.items():
        rows[["id"]].assign(late=values).to_csv(f"{name}.csv", index=False)


def run_step(line: str) -> str:
    """Run a line of the guide. `zarathustra` is forked, which saves the seconds of its imports."""
    if not line.startswith("zarathustra "):
        return run_command(line)
    commands = line.replace("\\\n", "").split(" && ")
    return "".join(run(command.removeprefix("zarathustra ")) for command in commands)


def run(arguments: str, *, status: int = 0) -> str:
    async def run_to_the_end() -> tuple[int | None, str]:
        command = await fork_command(shlex.split(arguments), Path.cwd(), dict(os.environ), merges_output=True)
        output = await asyncio.wait_for(command.communicate(), STEP_SECONDS)
        return command.returncode, b"".join(output).decode()

    returned, printed = asyncio.run(run_to_the_end())
    sys.stdout.write(f"$ zarathustra {arguments}\n{printed}")
    assert returned == status
    return printed
