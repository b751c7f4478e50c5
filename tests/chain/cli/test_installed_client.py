"""Installs the client wheel with pip beside Colab's, Kaggle's or the lowest declared versions, and wins with it."""

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from services.portal.client_wheel import WHEEL_PATH, build_wheel
from tests.chain.cli.test_free_entry import INIT, WALLET, Network, network  # noqa: F401  a fixture
from tests.kit.chain.anvil import until_mined
from tests.kit.notebooks import NOTEBOOKS, Notebook
from tests.kit.relayer import let_the_relayer_win
from tests.kit.terminal import STEP_SECONDS
from tools.environments import create_environment, list_installed, resolve_lowest
from tools.real_parts import NoPartError, install_python
from zarathustra.chain.tokens import fetch_token_balance

pytestmark = pytest.mark.slow
pytest_plugins = ["tests.kit.chain.anvil_fixture"]

OLDEST_PYTHON, NEWEST_PYTHON = "3.12", "3.15"
EXTRAS = ("data", "ipfs", "keyring", "solvers", "torch", "train")
CELL = f"""
import asyncio, lightgbm, numpy as np, pandas as pd, torch, zarathustra
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer

async def cell():  # a notebook's event loop is running
    project = zarathustra.Zarathustra.from_profile().project(1)
    rows = pd.read_parquet("mine/train.parquet")
    module = torch.nn.Sequential(torch.nn.Linear(1, 8), torch.nn.GELU(), torch.nn.Linear(8, 1))
    print(project.submit(module, force=True, pay_to="{WALLET}"))
    wave = FunctionTransformer(lambda rows: rows.assign(wave=np.sin(3 * rows["x"])))
    model = make_pipeline(wave, lightgbm.LGBMRegressor(n_jobs=1, verbose=-1)).fit(rows[["x"]], rows["y"])
    assert 0 < project.submit(model, pay_to="{WALLET}").public_score < 0.5
    assert len(project.list_entries()) == 3

assert "site-packages" in zarathustra.__file__
asyncio.run(cell())
"""


@pytest.fixture(scope="module", params=["lowest", *NOTEBOOKS])
def python(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The Python of an environment to which pip has added the client, without replacing any package."""
    notebook = NOTEBOOKS.get(request.param) or Notebook(OLDEST_PYTHON, tuple(resolve_lowest(OLDEST_PYTHON, EXTRAS)))
    folder = tmp_path_factory.mktemp(request.param)
    try:
        python = create_environment(folder, install_python(notebook.python), notebook.pins)
    except NoPartError as error:
        pytest.skip(str(error))
    (wheel := folder / Path(WHEEL_PATH).name).write_bytes(build_wheel())
    before = list_installed(python)
    subprocess.run([python, "-m", "pip", "install", "-q", "--no-compile", f"{wheel}[{','.join(EXTRAS)}]"], check=True)  # noqa: S603
    assert before - list_installed(python) == set()
    yield python
    shutil.rmtree(folder)  # torch takes gigabytes


def test_client_scores_in_the_sandbox(python: Path, tmp_path: Path) -> None:
    check_python_evaluator(python, tmp_path)


def test_check_objects_on_the_newest_python_but_scores_in_the_sandbox(tmp_path: Path) -> None:
    """uv ignores the upper limit of the wheel's Python versions, and compiles ckzg."""
    (wheel := tmp_path / Path(WHEEL_PATH).name).write_bytes(build_wheel())
    try:
        python = create_environment(tmp_path / "environment", install_python(NEWEST_PYTHON), [str(wheel)])
    except NoPartError as error:
        pytest.skip(str(error))
    check_python_evaluator(python, tmp_path)


def check_python_evaluator(python: Path, folder: Path) -> None:
    """Check a project with a NumPy that operators lack, which is the case in all of this file's environments."""
    environment, program = {"HOME": str(folder)}, python.with_name("zarathustra")
    run = partial(subprocess.run, cwd=folder, env=environment, capture_output=True, text=True, timeout=STEP_SECONDS)
    run([program, "project", "init", "line", "--python"], check=True)
    refused = run([program, "project", "check", "line"])
    assert refused.returncode
    assert "untested-versions" in refused.stderr
    assert "deterministic" in run([program, "project", "check", "line", "--accept", "untested-versions"]).stdout


async def test_client_trains_converts_enters_and_wins(python: Path, network: Network, tmp_path: Path) -> None:  # noqa: F811
    async def run(*command: str, **variables: str) -> str:
        variables |= {"PATH": f"{python.parent}:{os.defpath}", "HOME": str(tmp_path / "home"), "OMP_NUM_THREADS": "1"}
        variables |= {"ZARATHUSTRA_NETWORK": "network.json"}
        return await asyncio.to_thread(subprocess.check_output, command, env=variables, text=True, timeout=STEP_SECONDS)

    async def is_paid() -> bool:
        return await fetch_token_balance(contest.market.rpc, network.token, bytes.fromhex(WALLET[2:])) == 500 * 10**6

    contest = await network.publish(f"{INIT} --prize '500 USDC'")
    await run("zarathustra", "project", "pull", "1", "mine")
    await run("python", "mine/train.py")
    entered = await run("zarathustra", "submission", "submit", "1", "mine/model.safetensors", "--pay-to", WALLET)
    assert "place 1 of 1" in entered
    await run("python", "-c", CELL)
    await network.release(contest)
    await let_the_relayer_win(contest)
    await until_mined(contest.market.rpc, is_paid)
    await run("zarathustra", "project", "export", "1", "winner.onnx")

    # Unlike a free entrant, a host opens a keystore and signs transactions.
    keys = {"ZARATHUSTRA_KEY_FILE": "owner.json", "ZARATHUSTRA_KEY_PASSWORD_FILE": "password"}
    init = "project init next --data waves.csv --target y --holdout 0.3 --deadline 30d"
    await run("zarathustra", *init.split(), "--prize", "500 USDC", **keys)
    assert "project 2" in await run("zarathustra", "project", "publish", "next", "--yes", "--force", **keys)
