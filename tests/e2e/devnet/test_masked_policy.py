"""The guide's policy with action masks is published, pulled, trained, submitted and paid on a real network."""

import json
import os
import sys
from pathlib import Path

import pytest

from tests.kit.pages import COMMAND, find_missing, save_scripts
from tests.kit.paths import ROOT
from tests.kit.terminal import run_command, run_network
from tools import models

PUBLISH = """
import zarathustra

zarathustra.Zarathustra.from_profile("owner").publish("picks").wait_until_open()
"""
CONTRIBUTE = """
import json
import runpy

import torch
from sb3_contrib import MaskablePPO
from sb3_contrib.common.maskable.evaluation import evaluate_policy
from stable_baselines3.common.env_util import make_vec_env

import zarathustra

torch.set_num_threads(1)
account = zarathustra.Zarathustra.from_profile("contributor")
project = account.project(2)
project.pull_to("entry")
make_env = runpy.run_path("entry/evaluator.py")["make_env"]


def build():
    return MaskablePPO("MlpPolicy", make_vec_env(make_env, 8), n_steps=128, batch_size=256, learning_rate=3e-3, seed=1)


def score(model):
    return evaluate_policy(model, make_vec_env(make_env, 8, seed=2), 512)[0]


model = zarathustra.load_champion(build(), "entry")
before = score(model)
submission = project.submit(model.learn(12_000), wait=True)
paid, bought = account.withdraw(), build()
zarathustra.Zarathustra.from_profile("owner").project(2).load_champion_into(bought)
scores = {"before": before, "trained": score(model), "bought": score(bought)}
print(json.dumps({"outcome": submission.outcome.name, "ether": paid / 10**18, **scores}))
"""


@pytest.mark.slow
def test_contributor_of_a_masked_policy_is_paid(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    guide = (ROOT / "docs" / "guides" / "environments.md").read_text(encoding="utf-8")
    save_scripts(guide)
    Path("publish.py").write_text(PUBLISH, encoding="utf-8")
    Path("contribute.py").write_text(CONTRIBUTE, encoding="utf-8")
    (start, _), *steps = COMMAND.findall((ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8"))
    ((create, shown),) = COMMAND.findall(guide)

    with run_network(start):
        monkeypatch.setenv("PYTHONPATH", str(models.install_packages()), prepend=os.pathsep)  # operators lack them
        for command in (command for command, _ in steps if "config init" in command):
            run_command(command)
        assert find_missing(shown, run_command(create)) == []
        sys.stdout.write(run_command("python publish.py"))
        sys.stdout.write(printed := run_command("python contribute.py"))

    result = json.loads(printed.splitlines()[-1])
    assert result["outcome"] == "IMPROVED"
    assert result["ether"] > 0.1
    assert result["before"] < result["trained"] == result["bought"]
