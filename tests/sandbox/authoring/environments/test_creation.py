"""Projects from Stable-Baselines3 models are created, trained and loaded without losing VecNormalize's statistics."""

import asyncio
import runpy
from copy import deepcopy
from functools import partial
from importlib import import_module

import numpy as np
import pytest
import torch
from click.testing import CliRunner

import zarathustra
from zarathustra import Episodes, Invalid
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.authoring.environments.algorithms import load_saved_model
from zarathustra.cli.main import cli
from zarathustra.converters.modules.policies import read_trained_policy
from zarathustra.core.findings import decide
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.folder import load_artefacts, write_folder
from zarathustra.sdk.submissions import converting
from zarathustra.telemetry.user_warnings import print_warnings

pytestmark = pytest.mark.filterwarnings("error:the module has")
NORMALIZE = {"clip_obs": 1.5}


def create(folder, model, env):
    return zarathustra.create_continuous(folder, model, env=env, episodes=Episodes(count=4), goal=50)


@pytest.fixture(scope="module")
def make(kit):
    return kit.matching("box", "box")


@pytest.fixture(scope="module")
def owner(kit, make):
    return kit.build_model("PPO", make, normalize=NORMALIZE).learn(64)


@pytest.fixture(scope="module")
def normalized(owner, make, tmp_path_factory):
    draft = create(folder := tmp_path_factory.mktemp("normalized"), owner, make)
    assert "unused" not in draft.notes
    assert draft.notes["your score"].endswith(f"{draft.operator_score:.4g} for operators")
    return folder


@pytest.fixture(scope="module")
def plain(kit, make, tmp_path_factory):
    create(folder := tmp_path_factory.mktemp("plain"), kit.build_model("PPO", make).learn(64), make)
    return folder


@pytest.fixture
def convert(monkeypatch):
    """Return the file that `submit` sends for a model, and its warnings, with a folder in place of the network."""

    def run(folder, model):
        files, warnings, findings = load_artefacts(folder), [], []
        report = findings.append

        async def fetch_base(*_):
            return files.base

        monkeypatch.setattr(converting, "_fetch_base", fetch_base)
        with print_warnings(warnings.append):
            content, _ = asyncio.run(converting._convert(None, 1, model, files.spec.architecture, None, report))
        return content, [*warnings, *decide(findings)]

    return run


def assert_operators_agree(kit, folder, weights, model, make):
    files, seed = load_artefacts(folder), Seed(bytes(32))
    job = ScoringJob(
        files.architecture, files.evaluator, weights, rounds=16, seed=seed, data=files.data, base=files.base
    )

    async def score():
        async with Scorer() as scorer:
            return (await scorer.score(job)).scores

    generators = [np.random.Generator(build_philox(get_round_key(seed, number))) for number in range(16)]
    expected = [kit.evaluate_with_library(model, make, rng) for rng in generators]
    assert list(map(files.spec.measure.to_value, asyncio.run(score()))) == pytest.approx(expected, abs=0.002)


def test_statistics_go_from_the_owner_to_a_contributor_to_operators_and_the_buyer(
    kit, make, owner, normalized, convert, tmp_path
):
    assert_operators_agree(kit, normalized, load_artefacts(normalized).parameters, owner, make)
    published = runpy.run_path(normalized / "evaluator.py")["make_env"]
    contributor = zarathustra.load_champion(kit.build_model("PPO", published, normalize={}, seed=1), normalized)
    assert contributor.env.obs_rms.count == pytest.approx(owner.env.obs_rms.count)
    weights, warnings = convert(normalized, contributor.learn(64))
    assert not warnings
    assert not np.allclose(contributor.env.obs_rms.mean, owner.env.obs_rms.mean)
    assert_operators_agree(kit, normalized, weights, contributor, make)

    for name in ("architecture.json", "base.safetensors"):
        (tmp_path / name).write_bytes((normalized / name).read_bytes())
    (tmp_path / "champion.safetensors").write_bytes(weights)
    buyer = zarathustra.load_champion(kit.build_model("A2C", make, normalize={}, seed=2), tmp_path)
    assert_operators_agree(kit, normalized, weights, buyer, make)


@pytest.mark.parametrize(("project", "options"), [("normalized", {"normalize": {}}), ("plain", {})])
def test_export_loads_without_zarathustra(kit, make, request, tmp_path, project, options):
    folder = request.getfixturevalue(project)
    exported, model = convert_champion(load_artefacts(folder)), kit.build_model("PPO", make, seed=4, **options)
    write_folder(tmp_path, exported.files)
    exec(exported.code, {"model": model, "folder": tmp_path})  # noqa: S102
    champion = kit.Policy(zarathustra.load_champion(kit.build_model("PPO", make, **options), folder))
    torch.testing.assert_close(kit.Policy(model).state_dict(), champion.state_dict())

    names, observations = {"folder": tmp_path}, torch.randn(5, 3)
    exec(exported.onnx_code, names)  # noqa: S102
    assert names["model"](observations) == pytest.approx(champion(observations).detach().numpy(), abs=1e-5)


def test_generic_training_leaves_the_statistics_alone(normalized):
    module = zarathustra.load_module(normalized)
    assert "vec_normalize.mean" in module.state_dict()
    assert not any("vec_normalize" in name for name, _ in module.named_parameters())


def test_policy_of_a_plain_project_keeps_its_names(kit, make, plain, convert):
    model = kit.build_model("PPO", make, normalize={"norm_obs": False}).learn(32)
    assert convert(plain, model.policy.state_dict()) == convert(plain, model)


def test_policy_without_its_statistics_is_refused(owner, normalized, convert):
    with pytest.raises(Invalid, match="with its VecNormalize"):
        convert(normalized, owner.policy.state_dict())


def test_other_activation_is_refused(kit, make, plain, convert):
    model = kit.build_model("PPO", make, policy_kwargs={"activation_fn": torch.nn.ReLU}).learn(32)
    with pytest.raises(Invalid, match="other outputs"):
        convert(plain, model)


@pytest.mark.parametrize(
    ("project", "options", "message"),
    [
        ("normalized", {}, "has no VecNormalize"),
        ("normalized", {"normalize": {"norm_obs": False}}, "has no VecNormalize"),
        ("normalized", {"normalize": {}, "policy_kwargs": {"net_arch": [9]}}, "has the shape"),
        ("plain", {"normalize": {}}, "takes raw observations"),
    ],
)
def test_unfit_model_is_refused_and_unchanged(kit, make, convert, request, project, options, message):
    folder, model = request.getfixturevalue(project), kit.build_model("PPO", make, seed=3, **options).learn(32)
    before = deepcopy(kit.Policy(model).state_dict())
    with pytest.raises(Invalid, match=message):
        convert(folder, model)
    with pytest.raises(Invalid, match=message):
        zarathustra.load_champion(model, folder)
    torch.testing.assert_close(kit.Policy(model).state_dict(), before, rtol=0, atol=0)


def save_and_load(kit, model, path, venv):
    model.save(path / "model.zip")
    return type(model).load(path / "model.zip", venv)


def test_saved_model_without_its_statistics_is_refused(kit, make, owner, tmp_path):
    for venv, message in (
        (None, "trained with VecNormalize"),
        (kit.VecNormalize(kit.DummyVecEnv([make])), "VecNormalize is new"),
    ):
        with pytest.raises(Invalid, match=message):
            create(tmp_path / "project", save_and_load(kit, owner, tmp_path, venv), make)
    (finding,) = read_trained_policy(save_and_load(kit, owner, tmp_path, make()))[1]
    assert (finding.rule, "trained with VecNormalize" in finding.message) == ("lost-statistics", True)


def test_saved_off_policy_model_is_refused_only_with_new_statistics(kit, make, tmp_path):
    model = kit.build_model("SAC", make).learn(32)
    assert not read_trained_policy(save_and_load(kit, model, tmp_path, make()))[1]
    barely_used = kit.VecNormalize(kit.DummyVecEnv([make]))
    barely_used.reset()
    with pytest.raises(Invalid, match="has seen 1 obs"):
        read_trained_policy(save_and_load(kit, model, tmp_path, barely_used))


def test_saved_her_model_loads(kit, tmp_path):
    model = kit.build_model("SAC", kit.Goals, replay_buffer_class=kit.sb3.HerReplayBuffer)
    model.save(tmp_path / "her.zip")
    loaded = load_saved_model(tmp_path / "her.zip", None, kit.Goals)
    torch.testing.assert_close(loaded.policy.state_dict(), model.policy.state_dict())


@pytest.mark.parametrize(
    ("algorithm", "env"),
    [("MaskablePPO", "restricted"), pytest.param("RecurrentPPO", "matching", marks=pytest.mark.slow)],
)
def test_model_of_sb3_contrib_is_loaded_trained_and_scored_as_its_library_does(kit, convert, tmp_path, algorithm, env):
    make, folder = getattr(kit, env)(), tmp_path / "project"
    kit.build_model(algorithm, make).save(tmp_path / "model.zip")
    create(folder, load_saved_model(tmp_path / "model.zip", None, make), make)
    assert f"# {algorithm}('Mlp" in (folder / "model.py").read_text()

    published = runpy.run_path(folder / "evaluator.py")["make_env"]
    contributor = zarathustra.load_champion(kit.build_model(algorithm, published, seed=1), folder).learn(32)
    weights, warnings = convert(folder, contributor)
    assert not warnings
    assert_operators_agree(kit, folder, weights, contributor, make)


def test_wrappers_that_operators_lack_are_named(kit, make):
    vec_env = import_module("stable_baselines3.common.vec_env")
    with pytest.raises(Invalid, match="through VecFrameStack"):
        read_trained_policy(kit.build_model("PPO", make, wrap=lambda venv: vec_env.VecFrameStack(venv, 2)))
    with pytest.raises(Invalid, match="NormalizeObservation"):
        read_trained_policy(kit.build_model("PPO", kit.normalizing))
    with pytest.raises(Invalid, match="twice"):
        read_trained_policy(kit.build_model("PPO", make, wrap=kit.VecNormalize, normalize={}))
    for factors, expected in (({}, 0), ({"rewards": 2}, 0), ({"observations": 2}, 1)):
        model = kit.build_model("PPO", make, wrap=partial(kit.VecScaling, **factors))
        assert len(read_trained_policy(model)[1]) == expected


def test_repeated_warning_of_an_environment_is_shown_once(kit, tmp_path):
    with pytest.warns(Warning, match="out of date") as shown, pytest.raises(Invalid, match="gets a seed"):
        create(tmp_path, torch.nn.Linear(4, 2), kit.unseeded)
    assert sum("out of date" in str(warning.message) for warning in shown) == 1


def test_mistaken_arguments_are_named(kit, make, owner, tmp_path):
    for model, options, message in (
        (owner, {"goal": None}, "needs a `goal`"),
        (owner, {"evaluator": "evaluator.py"}, "either"),
        (owner, {"episodes": 8}, "Episodes"),
        (owner, {"env": kit.matching("matrix", "box")}, "the model observes"),
        (owner, {"env": kit.pole}, "the model's actions"),
        (owner.policy, {}, "instead of its `policy`"),
        (kit.build_model("TD3", make), {"episodes": Episodes(sample=True)}, "no distribution"),
        (torch.nn.Linear(4, 2), {"env": kit.same_seed, "episodes": Episodes(count=1)}, "same episode for every seed"),
    ):
        with pytest.raises(Invalid, match=message):
            zarathustra.create_continuous(tmp_path, model, **{"env": make, "goal": 50} | options)


LAB = {
    "__init__.py": "import gymnasium\n\ngymnasium.register('lab/Aim-v0', 'lab.aim:Aim', max_episode_steps=3)\n",
    "target.txt": "0.25",
    "aim.py": """
from pathlib import Path

import gymnasium

class Aim(gymnasium.Env):
    observation_space, action_space = gymnasium.spaces.Box(0, 9, (1,)), gymnasium.spaces.Box(-1, 1, (1,))

    def reset(self, *, seed=None, options=None):
        super().reset(seed=seed)
        return self.np_random.uniform(0, 9, 1).astype("float32"), {}

    def step(self, action):
        target = float(Path(__file__).with_name("target.txt").read_text())
        return self.reset()[0], -abs(action[0] - target), False, False, {}
""",
}


@pytest.mark.slow
def test_command_takes_a_saved_model_its_statistics_and_a_package(kit, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "lab").mkdir()
    for name, content in LAB.items():
        (tmp_path / "lab" / name).write_text(content)

    def make():
        return kit.gym.make("lab:lab/Aim-v0")

    model = kit.build_model("SAC", make, normalize={}).learn(32)
    model.save("sac.zip")
    model.env.save("statistics.pkl")
    command = "project init aim --module sac.zip --vec-normalize statistics.pkl --env lab:lab/Aim-v0 --episodes 4"
    result = CliRunner().invoke(cli, f"{command} --packages lab --goal -0.001 --best 0")
    assert result.exit_code == 0, result.output
    assert "lab/target.txt" in result.output
    assert_operators_agree(kit, tmp_path / "aim", load_artefacts(tmp_path / "aim").parameters, model, make)
    assert "SAC('MlpPolicy', VecNormalize(" in (tmp_path / "aim" / "model.py").read_text()
