"""Tests that `create_continuous` publishes what the owner's code computes, for the baseline and for better models."""

import asyncio
import json
from textwrap import dedent

import numpy as np
import pytest
import torch
from torch import nn

import zarathustra
from tests.kit.continuous import without_repetition
from zarathustra.authoring.continuous import conversion
from zarathustra.authoring.continuous.creation import NO_NETWORK
from zarathustra.chain.block_time import EthereumBlocks
from zarathustra.cli.main import main
from zarathustra.core.promotion import mean_score
from zarathustra.core.statistics.worst_half import compute_proven_gain
from zarathustra.files.weights import encode_weights
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.telemetry.user_warnings import print_warnings

SQUARED_ERROR = """
def evaluate(model, rng):
    x = rng.normal(size=(256, 1))
    return (model(x) - x) ** 2
"""


def build_line(slope):
    module = nn.Linear(1, 1, bias=False)
    nn.init.constant_(module.weight, slope)
    return module


@pytest.fixture
def create(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)

    def run(source, module=None, **options):
        (tmp_path / "test.py").write_text(dedent(source))
        options = {"goal": 0, "best": 0} | options
        with without_repetition():
            draft = zarathustra.create_continuous("project", module or build_line(0), None, "test.py", **options)
        return draft, load_project(tmp_path / "project", None)

    return run


def challenge(project, module):
    """Return a module's score in the owner's unit, and its reward in ETH."""
    files, terms = project.artefacts, project.terms

    async def score(*models):
        async with Scorer() as scorer:
            jobs = [ScoringJob(files.architecture, files.evaluator, x, 16, bytes(32), base=files.base) for x in models]
            return [await scorer.score(job) for job in jobs]

    weights = encode_weights(module.state_dict(), files.spec.fixed_architecture, files.base)
    champion, challenger = asyncio.run(score(files.parameters, weights))
    gain = compute_proven_gain(champion.scores, challenger.scores)
    reward = min(terms.max_reward, terms.reward_rate * gain) if gain >= terms.min_gain else 0
    return files.spec.measure.to_value(mean_score(challenger.scores)), reward / 1e18


def test_tiny_losses_are_paid_and_the_owners_names_keep_their_meaning(create):
    source = """
        '''A line.'''
        from __future__ import annotations
        SAMPLES, GRID = 2**9, 0.75
        LEVEL = 3

        def evaluate(model, rng, unit=1e-12):
            x = rng.normal(size=(2 * SAMPLES, 1))
            return unit * (model(x) - LEVEL * x) ** 2

        if __name__ == "__main__":
            import matplotlib
    """
    draft, project = create(source, goal=2.25e-12, reward="2 ETH", duration="10d")

    assert draft.operator_score == pytest.approx(draft.torch_score, rel=1e-5, abs=0)
    assert challenge(project, build_line(1.5)) == pytest.approx((2.25e-12, 2), rel=0.08, abs=0)
    assert project.artefacts.spec.metadata.description == "A line."
    assert project.terms.open_blocks == 72_000
    assert isinstance(project.terms.open_blocks, EthereumBlocks)  # so it is ten days on any chain
    assert project.terms.pool == project.terms.max_reward  # or the owner could pay more than it offered


def test_likelihood_that_turns_negative_only_for_good_models_is_not_clipped(create):
    source = """
        import numpy as np

        def evaluate(model, rng):
            log_sigma = model(np.ones((512, 1)))[:, 0]
            return 0.9 + log_sigma + 0.5 * (rng.normal(0, np.exp(-4), 512) / np.exp(log_sigma)) ** 2
    """
    draft, project = create(source, goal=-2.5, best=None, higher_is_better=False)

    assert "Equal steps" in draft.notes["goal"]
    assert challenge(project, build_line(-4)) == pytest.approx((-2.6, 1), rel=0.02)


def test_better_policy_may_play_longer_episodes_than_the_baseline(create):
    source = """
        def evaluate(model, rng):
            state, steps = rng.uniform(0.1, 0.2, 1), 0
            while abs(state[0]) < 1 and steps < 60:
                state, steps = 2 * state + model(state), steps + 1  # one sample, without a batch axis
            return steps
    """
    draft, project = create(source, goal=59, best=60)

    assert "set CALLS" in draft.notes["spare calls"]
    assert challenge(project, build_line(-2)) == pytest.approx((60, 1), rel=0.03)


class Heads(nn.Module):
    def __init__(self):
        super().__init__()
        self.line = build_line(2)

    def forward(self, x):
        return {"z": self.line(x)[:, 0], "a": self.line(x).sigmoid()}


def test_module_and_evaluator_may_return_dictionaries(create):
    source = """
        def evaluate(model, rng):
            x = rng.normal(size=(8, 1))
            return {"other": 1, "error": model(x)["z"] / x[:, 0] + model(0 * x)["a"][:, 0]}
    """
    assert create(source, Heads(), metric="error")[0].operator_score == pytest.approx(2.5)


class Recurrent(nn.Module):
    """Its call has a state on the second axis, a shared input and output, complex numbers and a constant."""

    def __init__(self):
        super().__init__()
        self.lstm, self.log_std = nn.LSTM(2, 3), nn.Parameter(torch.ones(2))

    def forward(self, signal, state=None, *, grid, power=1):
        y, state = self.lstm(torch.view_as_real(signal)[None], state)
        return (y[0] @ grid) ** power * signal[:, None], state, self.log_std


def test_evaluator_may_call_the_model_in_any_way_that_torch_allows(create):
    source = """
        def evaluate(model, rng):
            state, grid = None, rng.normal(size=(3, 5))
            for signal in rng.normal(size=(3, 6, 2)) @ [1, 1j]:
                y, state, log_std = model(signal, state, grid=grid, power=2)
            return abs(y.imag).sum(1) * log_std.sum() + abs(state[1][0, :, 2])
    """
    draft, project = create(source, module := Recurrent())

    assert draft.operator_score == pytest.approx(draft.torch_score, rel=1e-5)
    assert project.artefacts.spec.python_evaluator.samples == 6
    torch.testing.assert_close(zarathustra.load_champion(Recurrent(), "project").state_dict(), module.state_dict())


class Centered(nn.Linear):
    def forward(self, x):
        return super().forward(x) - super().forward(x).mean()


def test_module_for_one_sample_is_accepted(create):
    source = "def evaluate(model, rng): return abs(model(rng.normal(size=2))) * rng.normal() ** 2"
    draft, _ = create(source, Centered(2, 2), goal=0.001)

    assert draft.operator_score == pytest.approx(draft.torch_score, rel=1e-5)


class LearnedStart(nn.Linear):
    def forward(self, x, state=None):
        return super().forward(x) + (self.bias if state is None else state)


def test_missing_state_that_equals_zeros_only_until_training_is_refused(create):
    nn.init.zeros_((module := LearnedStart(1, 1)).bias)
    with pytest.raises(zarathustra.Invalid, match="None only if that means zeros"):
        create(SQUARED_ERROR.replace("model(x)", "model(x, model(x))"), module)


def test_limits_of_float32_are_named_and_masks_stay_boolean(create):
    generate = "def generate(rng, n): return 1e-12 * rng.random(n), rng.random(n) < 0.5"

    warnings = " ".join(create(generate + SQUARED_ERROR, build_line(0).double())[0].warnings)

    assert "float64" in warnings
    assert "below 1e-8" in warnings
    assert zarathustra.generate_data("project", 3)[1].dtype == bool


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("import numpy" + SQUARED_ERROR.replace("rng.", "numpy.random.default_rng(1)."), "same for every seed"),
        (SQUARED_ERROR.replace("** 2", "** 2, x"), "found tuple"),
        (SQUARED_ERROR.replace("** 2", "* 0"), r"has already reached the goal.*\[unsuitable-goal\]"),
        (SQUARED_ERROR.replace("** 2", "** two"), "test.py, line 4: NameError"),
        ("import torch" + SQUARED_ERROR, "import"),
        ("open('test.py').close()" + SQUARED_ERROR, "sandbox"),
        ("def generate(rng, n): pass", "name a metric"),
    ],
)
def test_unusable_evaluator_is_refused_before_anything_is_written(create, tmp_path, source, message):
    with pytest.raises(zarathustra.Invalid, match=message):
        create(source)
    assert not (tmp_path / "project").exists()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"goal": None}, r"pass `goal` \(--goal\).* loss is (0\.9|1).* goal=0\.00\d+$"),
        ({"goal": None, "best": None}, r"goal=0\.00\d+ and best=0\. For a score"),
        ({"goal": 0.1, "best": None}, "could return losses or scores"),
    ],
)
def test_missing_goal_or_direction_is_refused_with_a_suggestion(create, tmp_path, options, message):
    with pytest.raises(zarathustra.Invalid, match=message):
        create(SQUARED_ERROR, **options)
    assert not (tmp_path / "project").exists()


def test_one_refusal_lists_a_secret_and_a_fixed_test(create):
    fixed = SQUARED_ERROR.replace("rng.", "numpy.random.default_rng(1).")
    with pytest.raises(zarathustra.Refusal) as refusal:
        create(f"import numpy\nTOKEN = 'hf_{'aB' * 17}'{fixed}")
    assert [finding.rule for finding in refusal.value.findings] == ["secret-in-code", "fixed-test"]


def test_progress_and_warnings_are_printed_and_an_unused_tensor_is_only_noted(create, capsys):
    module = build_line(0)
    module.spare = nn.Parameter(torch.ones(1))

    with print_warnings((printed := []).append):
        draft, _ = create(SQUARED_ERROR, module, goal=0.01)

    assert "scoring it in torch: round 1 of 16" in capsys.readouterr().err
    assert draft.notes["unused"] == "the score does not depend on spare"
    assert printed == [f"Warning: {NO_NETWORK.describe()}"]


def test_conversion_that_changes_the_score_is_refused(create, monkeypatch):
    convert = conversion.convert_with_notes
    monkeypatch.setattr(
        conversion, "convert_with_notes", lambda _module, *rest, **options: convert(build_line(0.001), *rest, **options)
    )
    with pytest.raises(zarathustra.Invalid, match="in torch, but operators would find"):
        create(SQUARED_ERROR)


@pytest.mark.usefixtures("create")
def test_command_makes_a_project_from_windows_files_and_a_checkpoint(tmp_path, capsys):
    generate = "def generate(rng, n):\n    x = rng.normal(size=(n, 1))\n    return x, 3 * x[:, 0] + 0.25\n"
    (tmp_path / "data.py").write_text(generate, encoding="utf-8-sig", newline="\r\n")
    (tmp_path / "net.py").write_text("from torch.nn import Linear\nprint('loaded')\n", newline="\r\n")
    torch.save({"model": build_line(1).state_dict(), "ema": build_line(3).state_dict()}, "best.pt")
    options = "--metric MAE --goal 0.01 --module net.py:Linear(1,1,False) --evaluator data.py --weights best.pt"

    with pytest.raises(SystemExit) as ended:
        main(["project", "init", "project", *options.split(), "--part", "ema", "--json"])

    assert not ended.value.code
    assert json.loads(capsys.readouterr().out)["operator_score"] == pytest.approx(0.25)
    inputs, targets = zarathustra.generate_data("project", 1500)
    assert len(np.unique(inputs)) > 1490
    assert targets == pytest.approx(3 * inputs[:, 0] + 0.25, abs=1e-5)
    assert zarathustra.load_champion(build_line(0), "project").weight.item() == 3
