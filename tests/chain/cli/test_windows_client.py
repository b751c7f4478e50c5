"""Runs the client wheel on Windows' own CPython under Wine, from `pull` to a payment, on a project with packed code."""

import asyncio
import json
import os
import shlex
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import torch

from services.portal.client_wheel import WHEEL_PATH, build_wheel
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, Verdict
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import fill_folder
from tests.kit.drop_box import serve_drop_box
from tests.kit.line_project import GOAL, LINE_TERMS, build_model
from tests.kit.publishing import publish_project
from tests.kit.scoring.packed_projects import PATH_FILES
from tests.kit.waiting import DEADLINE_S
from tools import wine
from tools.real_parts import NoPartError
from zarathustra import create_continuous
from zarathustra.core.formatting.amounts import ETH
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import save_network
from zarathustra.sdk.projects.folder import load_artefacts

pytestmark = pytest.mark.slow
pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TERMS = replace(LINE_TERMS, pool=LINE_TERMS.max_reward, dispute_blocks=20)
LOSS = 2**-10  # of the winner
EVALUATOR = """
import lab

def generate(rng, n):
    x = rng.choice([-1.0, 1.0], (n, 1))
    return x, x * int(open(lab.FILE).read()[0])
"""
NOTEBOOK = """
import sys, zarathustra
assert (sys.platform, sys.stdout.encoding) == ("win32", "cp1252")
print(zarathustra.Zarathustra.from_profile().project(2).dry_run("winner.safetensors", trust_owner=True))
"""


@pytest.fixture
def python(tmp_path):
    """A function that runs Windows' Python in the test's folder, as the contributor, and returns its output."""
    (wheel := tmp_path / Path(WHEEL_PATH).name).write_bytes(build_wheel())
    try:
        command = wine.install_windows_client(wheel)
    except NoPartError as error:
        pytest.skip(str(error))
    environment = wine.ENVIRONMENT | {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        "LANG": "C.UTF-8",
        "ZARATHUSTRA_NETWORK": "network.json",
        "ZARATHUSTRA_KEY_FILE": "ada.json",
        "ZARATHUSTRA_KEY_PASSWORD_FILE": "password",
    }
    options = {"env": environment, "stdin": subprocess.DEVNULL, "capture_output": True, "timeout": DEADLINE_S}

    async def run(*arguments):
        done = await asyncio.to_thread(subprocess.run, [*command, *arguments], cwd=tmp_path, **options)
        assert done.returncode == 0, done.stderr.decode("cp1252", "replace")
        return done.stdout.decode("cp1252")

    return run


def create_packed_project():
    for name, text in {**PATH_FILES, "evaluator.py": EVALUATOR}.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    module = torch.nn.Linear(1, 1, bias=False)
    torch.nn.init.zeros_(module.weight)
    create_continuous("own", module, None, "evaluator.py", metric="mae", goal=GOAL, packages=["lab"])
    return load_artefacts(Path("own"))


async def test_contributor_on_windows_gets_the_operators_score_and_is_paid(
    python, market, anvil, tmp_path, monkeypatch
):
    async def run(command):
        return await python("-c", "from zarathustra.cli import run; run()", *shlex.split(command))

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    files = await asyncio.to_thread(create_packed_project)
    champion, challenger = map(files.spec.measure.to_score, (1, LOSS))
    (tmp_path / "winner.safetensors").write_bytes(build_model(LOSS))
    async with (
        fill_folder(market, anvil.url, tmp_path, {"ada": ACCOUNTS[CONTRIBUTOR]}) as file,
        open_client(replace(file, formats=OPT_IN_FORMATS).network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner,
        serve_drop_box(market.rpc, market.deployment, owner.reader.artefacts, owner.writer) as (upload_url, _),
    ):
        (tmp_path / "network.json").unlink()
        save_network(replace(file, formats=OPT_IN_FORMATS, upload_url=upload_url), tmp_path / "network.json")
        await publish_project(owner, files, TERMS)
        await market.certify(Verdict(champion_score=champion, challenger_score=champion))

        await run("project pull 2 entry")
        assert (tmp_path / "entry/packed-code/owner/lab/data/a.csv").read_text() == "1,2"
        trial = json.loads(await run("submission dry-run 2 winner.safetensors --trust-owner --json"))
        assert (trial["champion_score"], trial["challenger_score"]) == (champion, challenger)
        assert "IMPROVED" in await python("-c", NOTEBOOK)

        await run("submission submit 2 winner.safetensors --accept model-fits-in-scores")
        verdict = replace(IMPROVED, champion_score=champion, challenger_score=challenger)
        await certify_and_publish(market, file.network, verdict)
        await market.rpc.call("anvil_mine", hex(TERMS.dispute_blocks))
        assert ETH.format(TERMS.max_reward + TERMS.bond) in await run("account withdraw")
