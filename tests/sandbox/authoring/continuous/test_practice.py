"""Tests training against an owner's evaluator, and that its code leaves the sandbox only with consent."""

from pathlib import Path

import numpy as np
import pytest
import torch

import zarathustra
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.wrapper import Wrapper, write_evaluator
from zarathustra.converters.modules import convert_module
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.scoring.owner_code import local, runner
from zarathustra.scoring.practice import OwnerJudge
from zarathustra.sdk.training.module_folder import encode_sample

# With the weight w, the mean loss is (1 + w)⁶. Without the feedback, its gradient would come out otherwise.
CLOSED_LOOP = """
SAMPLES = 1024
CALLS = 3
def evaluate(model, rng):
    x = rng.uniform(0.99, 1.01, (SAMPLES, 1))
    for _ in range(3):
        x = x + model(x)
    return {}
"""
INTRUDER = """
def evaluate(model, rng): ...
def generate(rng, n):
    open({path!r}, "w").close()
    return rng.random(n)
"""


@pytest.fixture
def folder(tmp_path):
    torch.manual_seed(0)
    module = torch.nn.Linear(1, 1, bias=False)
    torch.nn.init.constant_(module.weight, -0.3)
    converted = convert_module(module, torch.ones(1, 1))
    (tmp_path / "architecture.json").write_bytes(converted.architecture)
    (tmp_path / "champion.safetensors").write_bytes(converted.weights)
    (tmp_path / "base.safetensors").write_bytes(converted.base)
    (tmp_path / "evaluator.py").write_text(INTRUDER.format(path=str(tmp_path / "intruded")))
    return tmp_path


@pytest.mark.parametrize(
    ("result", "steps", "is_trusted"), [("x[:, 0] ** 2\nLOSS_RANGE = 9", 8, False), ("-(x ** 2).mean()", 300, True)]
)
def test_estimated_gradient_includes_a_simulators_feedback(folder, result, steps, is_trusted):
    module = zarathustra.load_module(folder)
    judge = OwnerJudge(module, CLOSED_LOOP.format(result).encode(), is_trusted=is_trusted)

    for _ in range(steps):
        (judge.compute_loss() / steps).backward()

    assert judge.measure() == pytest.approx(0.7**6, rel=0.01)
    assert module.weight.grad.item() == pytest.approx(6 * 0.7**5, rel=0.25)


def wrap(body, **settings):
    """Return the published evaluator of a project whose goal is a loss of 0.001."""
    own = OwnFile(Path("evaluator.py"), f"import numpy as np\ndef evaluate(model, rng):\n    {body}")
    return write_evaluator(own, Wrapper(ScoreScale("loss", 0.0, 1000.0, 0.001), {"SAMPLES": 1024, **settings}))


@pytest.mark.parametrize("is_trusted", [False, True])
def test_losses_of_any_size_and_number_arrive_exactly(folder, is_trusted):
    values = [1e12 / 3, 1e-15 / 3, -7.0]
    architecture = zarathustra.load_module(folder).architecture
    evaluator = local.LocalEvaluator(architecture, wrap(f"return {values}"), is_trusted=is_trusted)
    assert evaluator.compute_losses(bytes(16), None).tolist() == [1000 * value for value in values]


def test_evaluator_may_use_all_of_its_calls_in_training(folder):
    source = wrap("return [model(np.ones((1, 1))).item() for _ in range(100)]", CALLS=100)
    evaluator = local.LocalEvaluator(zarathustra.load_module(folder).architecture, source, is_trusted=False)
    assert evaluator.compute_losses(bytes(16), lambda x: [x]).tolist() == [1000] * 100


def test_diverged_rows_leave_the_gradient_of_the_others_if_the_evaluator_handles_them(folder):
    body = "x = np.resize([1, 1, 1, np.inf], (1024, 1)); return np.minimum((2 - model(x)) ** 2, 9)"
    module = zarathustra.load_module(folder)
    judge = OwnerJudge(module, wrap(body, HANDLES_NON_FINITE=True))

    for _ in range(4):
        (judge.compute_loss() / 4).backward()

    assert judge.describe(judge.measure()) == "loss 6.2175"  # ¾ × 2.3² + ¼ × 9
    assert module.weight.grad.item() == pytest.approx(1000 * 0.75 * -2 * 2.3, rel=0.2)
    with pytest.raises(zarathustra.Invalid, match="finite"):
        OwnerJudge(module, wrap(body)).measure()


def test_owners_generator_cannot_touch_files(folder):
    with pytest.raises(zarathustra.ZarathustraError, match="PermissionError"):
        zarathustra.generate_data(folder, 4)
    assert not (folder / "intruded").exists()


def test_machine_without_a_sandbox_gets_the_sample_unless_the_contributor_consents(folder, monkeypatch):
    monkeypatch.setattr(runner, "ZYGOTE_MODULE", "zarathustra.missing")
    with pytest.raises(zarathustra.Retry, match="trust_owner"):
        zarathustra.generate_data(folder, 2)
    (folder / "sample.safetensors").write_bytes(encode_sample([np.arange(3)]))

    with pytest.warns(UserWarning, match="always the same"):
        assert zarathustra.generate_data(folder, 2)[0].tolist() == [0, 1]
    assert not (folder / "intruded").exists()

    assert zarathustra.generate_data(folder, 5, trust_owner=True)[0].shape == (5,)
    assert (folder / "intruded").exists()
