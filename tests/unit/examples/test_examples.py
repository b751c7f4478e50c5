"""Tests that each example project is valid to publish, and that its training script learns."""

import runpy
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import torch
from safetensors.numpy import load

from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import SEED
from tests.kit.scoring.engines import score_job
from zarathustra.core.promotion import MIN_ROUNDS, compute_gain
from zarathustra.core.types import Ppm
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.work import MAX_ROUNDS
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.projects.folder import ARCHITECTURE, load_artefacts
from zarathustra.sdk.publishing.owner import check_artefacts

EXAMPLES = [ROOT / "examples" / name for name in ("tabular", "heating")]
LANGUAGE = ROOT / "examples" / "language"
ADAPTER = ROOT / "examples" / "adapter"
INITIAL_SEED = 2


@pytest.mark.parametrize("folder", EXAMPLES, ids=lambda folder: folder.name)
def test_example_is_publishable_and_untrained(folder: Path) -> None:
    artefacts = load_artefacts(folder)
    check_artefacts(artefacts, rounds=MAX_ROUNDS)
    assert artefacts.parameters == build_random_parameters(artefacts.architecture, seed=INITIAL_SEED)


@pytest.fixture
def one_thread() -> Iterator[None]:
    """Limit torch to one thread, because more threads only add overhead on such small models."""
    before = torch.get_num_threads()
    torch.set_num_threads(1)
    yield
    torch.set_num_threads(before)


@pytest.mark.usefixtures("one_thread")
@pytest.mark.parametrize("folder", EXAMPLES, ids=lambda folder: folder.name)
def test_example_training_script_improves_the_model(folder: Path) -> None:
    train = runpy.run_path(str(folder / "train.py"))["train"]
    architecture = (folder / ARCHITECTURE).read_bytes()
    _, before = train(architecture, steps=1)
    _, after = train(architecture, steps=20)
    assert after < 0.95 * before


def test_initial_adapter_is_publishable_and_has_no_effect() -> None:
    artefacts = load_artefacts(ADAPTER)
    check_artefacts(artefacts, rounds=MAX_ROUNDS)
    tensors = load(artefacts.parameters)
    assert not tensors["up1.weight"].any()
    assert not tensors["up2.weight"].any()


@pytest.mark.usefixtures("one_thread")
def test_briefly_trained_adapter_is_scored_as_an_improvement() -> None:
    artefacts = load_artefacts(ADAPTER)
    trained, _ = runpy.run_path(str(ADAPTER / "train.py"))["train"](ADAPTER, steps=100)
    champion, challenger = (
        score_job(
            ScoringJob(artefacts.architecture, artefacts.evaluator, parameters, MIN_ROUNDS, SEED, base=artefacts.base)
        )
        for parameters in (artefacts.parameters, trained)
    )
    assert compute_gain(champion, challenger, k=0, alpha_ppm=Ppm(10_000)).lower_bound > 50_000


@pytest.mark.usefixtures("one_thread")
def test_briefly_trained_language_model_is_scored_as_an_improvement(tmp_path: Path) -> None:
    folder = Path(shutil.copytree(LANGUAGE, tmp_path / "language"))
    (folder / "data.safetensors").write_bytes(runpy.run_path(str(folder / "write_data.py"))["build_data"]())
    artefacts = load_artefacts(folder)
    check_artefacts(artefacts, rounds=MIN_ROUNDS)
    trained, _ = runpy.run_path(str(folder / "train.py"))["train"](folder, steps=10)
    champion, challenger = (
        score_job(ScoringJob(artefacts.architecture, artefacts.evaluator, parameters, MIN_ROUNDS, SEED, artefacts.data))
        for parameters in (artefacts.parameters, trained)
    )
    gain = compute_gain(champion, challenger, k=0, alpha_ppm=Ppm(10_000))
    assert gain.is_limited
    assert gain.lower_bound > 500_000
