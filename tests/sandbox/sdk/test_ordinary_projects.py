"""Correct continuous projects are created with the default settings, pass `check`, and get only warnings that are true.

A new refusal or warning that fails here is probably false. Add it to a job's list only with the reason why it is true.
"""

import re
import runpy
import secrets
import shlex
import sys
from collections.abc import Callable, Sequence
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from random import Random
from textwrap import dedent
from typing import NamedTuple
from unittest import mock

import numpy as np
import pytest
import torch
from click.testing import CliRunner
from torch import nn

import zarathustra
from devnet.kepler.create import create as create_kepler
from tests.kit.pages import COMMAND, save_scripts
from tests.kit.paths import ROOT
from zarathustra.authoring.continuous.creation import NO_NETWORK
from zarathustra.cli.main import cli
from zarathustra.core.findings import Rule
from zarathustra.sdk.evaluation.soundness import SOLVES_NOTHING
from zarathustra.sdk.publishing.folders import PUBLIC_DATA
from zarathustra.telemetry.user_warnings import print_warnings, warn_user

pytestmark = pytest.mark.usefixtures("model_packages")

PERTURBED_COPY = "A perturbed copy of the baseline"
FEW_ERRORS = "At the goal, a test batch has only about 1.3 errors"
# These warn of a job's barely trained baseline, and not of a choice that creation has made.
ABOUT_THE_JOB = {Rule.UNTRAINED_MODEL_WINS, Rule.SOLVES_NOTHING}


class Job(NamedTuple):
    """A function that writes a project into the working directory, and the beginnings of its warnings."""

    create: Callable[[], None]
    warnings: Sequence[str]
    check_warnings: Sequence[str] | None  # None if `check` may have any warning of ABOUT_THE_JOB


JOBS: dict[str, Job] = {}


def job(*warnings, check=None):
    def register(create):
        JOBS[create.__name__] = Job(create, warnings, check)
        return create

    return register


def read(path):
    return (ROOT / path).read_text(encoding="utf-8")


def find_code(page, words):
    """Return the first Python block of a page that has these words."""
    return next(code for code in re.findall(r"(?ms)^```py(?:thon)?\n(.*?)^```$", read(page)) if words in code)


def run_until_publishing(code):
    exec(re.split(r"(?m)^.*\.publish\(", code)[0], {"__name__": "__main__"})  # noqa: S102


@contextmanager
def importing_from(folder):
    """Let a script import its own `model` and `evaluator`, whose names other scripts use too."""
    with mock.patch.object(sys, "path", [str(folder), *sys.path]):
        try:
            yield
        finally:
            for name in ("model", "evaluator"):
                sys.modules.pop(name, None)


def run_example(name):
    folder = ROOT / "examples" / name
    with importing_from(folder), mock.patch.object(sys, "argv", ["create.py", name]):
        runpy.run_path(str(folder / "create.py"), run_name="__main__")


def create(module, source, **options):
    Path("own.py").write_text(dedent(source), encoding="utf-8")
    assert_fits_one_screen(zarathustra.create_continuous("project", module, None, "own.py", **options))


def assert_fits_one_screen(draft):
    assert len(str(draft).splitlines()) <= 24, str(draft)


def create_for_env(model, env, **options):
    draft = zarathustra.create_continuous("project", model, env=env, **options)
    assert "set CALLS" not in str(draft)  # its owner has no evaluator to edit
    assert_fits_one_screen(draft)


def build_mlp(inputs, outputs):
    return nn.Sequential(nn.Linear(inputs, 32), nn.Tanh(), nn.Linear(32, outputs))


def fit(module, compute_loss, steps=200):
    optimizer = torch.optim.Adam([weight for weight in module.parameters() if weight.requires_grad], 0.01)
    for _ in range(steps):
        optimizer.zero_grad()
        compute_loss().backward()
        optimizer.step()
    return module


def imitate(module, teacher, inputs, steps=200):
    x = torch.randn(512, inputs)
    return fit(module, lambda: (module(x) - teacher(x)).square().mean(), steps)


@job(check=[])
def readme():
    save_scripts(read("README.md"))
    run_until_publishing(Path("market.py").read_text(encoding="utf-8"))


@job(check=[])
def tutorial():
    save_scripts(page := read("docs/tutorial.md"))
    command = next(line for line, _ in COMMAND.findall(page) if "project init" in line)
    with importing_from(Path.cwd()):
        runpy.run_path("baseline.py")
        result = CliRunner().invoke(cli, shlex.split(command.replace("\\\n", ""))[1:])
    assert result.exit_code == 0, result.output
    for warning in result.stderr.split("warning: ")[1:]:
        warn_user(" ".join(warning.split()))


@job(check=[])
def demo():
    create_kepler(Path("kepler"))


@job()
def burgers():
    run_example("burgers")


@job(check=[PERTURBED_COPY])  # After so little training, noise raises its accuracy from 0.831 to 0.835.
def decoder():
    run_example("decoder")


@job()
def pendulum():
    run_example("pendulum")


@job(
    PUBLIC_DATA.message, check=[PUBLIC_DATA.message]
)  # The data are public, and only the owner knows that they hold no examples.
def teacher_in_data():
    source = """
        import numpy as np

        def generate(rng, n, data):
            x = rng.normal(size=(n, 3))
            return x, np.sin(x @ data["teacher"])
    """
    teacher = torch.randn(3, 2) / 2
    module = imitate(build_mlp(3, 2), lambda x: (x @ teacher).sin(), 3)
    create(module, source, data={"teacher": teacher}, metric="r2", goal=0.9999)


@job(check=[])
def own_package():
    Path("optics").mkdir()
    Path("optics/glass.yaml").write_text("index: 1.5\n", encoding="utf-8")
    package = """
        from pathlib import Path

        import numpy as np
        import yaml

        INDEX = yaml.safe_load(Path(__file__).with_name("glass.yaml").read_text())["index"]

        def refract(angle):
            return np.arcsin(np.sin(angle) / INDEX)
    """
    Path("optics/__init__.py").write_text(dedent(package), encoding="utf-8")
    source = """
        from optics import refract

        def generate(rng, n):
            angle = rng.uniform(-1.5, 1.5, (n, 1))
            return angle, refract(angle)
    """
    module = imitate(build_mlp(1, 1), lambda x: (x.sin() / 1.5).asin(), 1)
    create(module, source, packages=["optics"], metric="rmse", goal=1e-4)


def log_probabilities(model, tokens):
    return model(tokens).logits.log_softmax(-1)


@job()
def library_model_with_call():
    transformers = import_module("transformers")
    sizes = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 32}
    model = transformers.BertForSequenceClassification(transformers.BertConfig(vocab_size=20, **sizes))
    source = """
        def generate(rng, n):
            tokens = rng.integers(1, 20, (n, 6))
            return tokens, 1 * (tokens.sum(1) > 60)

        def evaluate(model, rng):
            tokens, labels = generate(rng, 1024)
            return -model(tokens)[range(1024), labels]
    """
    tokens = torch.randint(1, 20, (256, 6))
    fit(model, lambda: model(tokens, labels=1 * (tokens.sum(1) > 60)).loss, steps=15)
    create(model, source, call=log_probabilities, metric="log loss", goal=0.01, best=0)


@job(check=[PERTURBED_COPY])  # It rarely predicts the rare class, and larger weights raise its F1 from 0.48 to 0.54.
def rare_class():
    source = """
        def generate(rng, n):
            x = rng.normal(size=(n, 2))
            return x, 1 * ((x**2).sum(1) > 5)
    """
    module, x = build_mlp(2, 2), torch.randn(512, 2)
    fit(module, lambda: nn.functional.cross_entropy(module(x), 1 * (x.square().sum(1) > 5)), steps=80)
    create(module, source, metric="f1", goal=0.99)


class Heater(nn.Module):
    """A proportional controller with a small recurrent correction."""

    def __init__(self):
        super().__init__()
        self.cell, self.out = nn.GRUCell(3, 4), nn.Linear(4, 1)

    def forward(self, seen, memory):
        memory = self.cell(seen, memory)
        return (self.out(memory) - seen[:, :1]).sigmoid(), memory


@job()
def recurrent_simulator():
    create(Heater(), read("examples/heating/evaluator.py"), metric="cost", goal=0.3, best=0.2)


@job()
def small_noisy_test():
    source = """
        import numpy as np

        def evaluate(model, rng):
            position, cost = rng.normal(size=(8, 1)), 0
            for _ in range(3):
                position = position + model(position) + rng.normal(0, 0.1, (8, 1))
                cost += np.abs(position[:, 0])
            return cost / 3
    """
    create(imitate(build_mlp(1, 1), lambda x: -0.3 * x, 1), source, goal=0.09, best=0.08)


@job()
def dates():
    source = """
        import datetime

        import numpy as np

        def generate(rng, n):
            days = rng.integers(365, size=n)
            months = [(datetime.date(2027, 1, 1) + datetime.timedelta(day)).month for day in days.tolist()]
            return days[:, None] / 365, np.array(months)[:, None] / 12
    """
    create(imitate(nn.Linear(1, 1), lambda x: x + 0.04, 1, steps=400), source, metric="mae", goal=0.01)


@job()
def slow_steps():
    source = """
        import numpy as np

        def evaluate(model, rng):
            x = rng.normal(size=(1024, 1))
            for _ in range(3):
                x = np.array([[min(9, max(-9, a + b))] for a, b in zip(x[:, 0].tolist(), model(x)[:, 0].tolist())])
                x = x + rng.normal(0, 0.001, (1024, 40)).mean(1, keepdims=True)
            return np.abs(x[:, 0])
    """
    create(imitate(build_mlp(1, 1), lambda x: -0.7 * x, 1), source, goal=0.001, best=0)


@job()
def masks_without_a_time_limit():
    save_scripts(read("docs/guides/environments.md"))
    runpy.run_path("picks.py", run_name="__main__")


@job()
def ppo_with_vec_normalize():
    run_until_publishing(find_code("docs/guides/environments.md", "create_continuous"))


@job()
def ppo_with_continuous_actions():
    model = import_module("stable_baselines3").PPO("MlpPolicy", "Pendulum-v1", n_steps=512, seed=0).learn(512)
    create_for_env(model, "Pendulum-v1", goal=-200)


@job()
def reloaded_dqn():
    dqn = import_module("stable_baselines3").DQN
    dqn("MlpPolicy", "CartPole-v1", seed=0).learn(2000).save("dqn.zip")
    create_for_env(dqn.load("dqn.zip"), "CartPole-v1", goal=490, best=500)


@job()
def torch_policy():
    policy = nn.Linear(4, 2, bias=False)
    policy.load_state_dict({"weight": torch.tensor([[0.0, 0, 0, 0], [0, 0, 1, 0]])})  # pushes towards the pole's lean
    create_for_env(policy, "CartPole-v1", goal=490, best=500)


@job()
def own_environment():
    script = """
        import gymnasium as gym
        import numpy as np
        from stable_baselines3 import A2C

        import zarathustra

        class Inventory(gym.Env):
            observation_space, action_space = gym.spaces.Box(0, 1, (1,)), gym.spaces.Discrete(5)

            def reset(self, *, seed=None, options=None):
                super().reset(seed=seed)
                self.stock = self.np_random.integers(5)
                return np.float32([self.stock / 10]), {}

            def step(self, action):
                self.stock = min(10, self.stock + action)
                sold = min(self.stock, self.np_random.poisson(2))
                self.stock -= sold
                return np.float32([self.stock / 10]), sold - 0.2 * self.stock - 0.3 * action, False, False, {}

        def make_env():
            return gym.wrappers.TimeLimit(Inventory(), 10)

        model = A2C("MlpPolicy", make_env(), seed=0).learn(100)
        zarathustra.create_continuous("shop", model, env=make_env, goal=9.5)
    """
    Path("shop.py").write_text(dedent(script), encoding="utf-8")
    runpy.run_path("shop.py", run_name="__main__")


def build_language_model():
    kit = import_module("tests.kit.language_models")
    tokenizer = kit.build_tokenizer()
    return kit, tokenizer, kit.build_model(tokenizer)


@job(SOLVES_NOTHING.message)  # The model is random, and gets no sum right.
def sums_of_the_reference():
    _, tokenizer, model = build_language_model()
    source = find_code("docs/reference/continuous.md", "def tasks")
    create(model, f"PROMPTS = 16\n{source}", tokenizer=tokenizer, max_new_tokens=6, goal=0.9)


PARITY = """
PROMPTS = 32

def tasks(rng, n):
    return [{"prompt": f"{number}:", "answer": "eo"[number % 2]} for number in rng.integers(10**5, 10**6, n)]
"""


def train_on_parity(kit, tokenizer, model):
    exec(PARITY, names := {})  # noqa: S102
    return kit.train(model, tokenizer, names["tasks"](np.random.default_rng(0), 64), steps=40)


# A batch of 128 prompts has 1.3 errors at 99 %, and contributors cannot download a base from the owner's folder.
@job(FEW_ERRORS, "Your base model has no public name")
def text_with_adapter():
    kit, tokenizer, model = build_language_model()
    peft = import_module("peft")
    train_on_parity(kit, tokenizer, model).save_pretrained("base")
    settings = peft.LoraConfig(r=2, task_type="CAUSAL_LM", fan_in_fan_out=True)
    lora = peft.get_peft_model(type(model).from_pretrained("base"), settings)
    create(lora, PARITY, tokenizer=tokenizer, max_new_tokens=2, goal=0.99)


@job()
def text_with_reward():
    kit, tokenizer, model = build_language_model()
    reward = dedent("""
        def reward(completions, answer, **_):
            return [float(text.strip() == right) for text, right in zip(completions, answer)]
    """)
    source = PARITY.replace("PROMPTS = 32", "") + reward
    create(train_on_parity(kit, tokenizer, model), source, tokenizer=tokenizer, max_new_tokens=2, goal=0.96)


def abbreviate(warnings, beginnings):
    return [next((start for start in beginnings if text.startswith(start)), text) for text in warnings]


@pytest.mark.parametrize("name", JOBS)
def test_correct_project_is_accepted_with_only_true_warnings(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(secrets, "token_bytes", Random(0).randbytes)
    torch.manual_seed(0)
    create_project, expected, expected_of_check = JOBS[name]
    warnings = []
    with print_warnings(lambda text: warnings.append(text.removeprefix("Warning: "))):
        create_project()

    assert abbreviate(warnings, expected) == [*expected, NO_NETWORK.describe()]
    (terms,) = tmp_path.glob("*/terms.toml")
    monkeypatch.setattr(secrets, "token_bytes", Random(1).randbytes)
    report = zarathustra.check_project(terms.parent)
    assert len(str(report).splitlines()) < 24, str(report)  # the command adds its next step
    if expected_of_check is None:
        assert [finding for finding in report.findings if finding.rule not in ABOUT_THE_JOB] == []
    else:
        assert abbreviate(report.warnings, expected_of_check) == expected_of_check
