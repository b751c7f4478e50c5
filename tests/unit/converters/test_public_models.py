"""Tests that the owner's guide turns public pretrained models into projects without changing their outputs."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
import torch
from sklearn.datasets import load_sample_image
from torch import Tensor
from torch.nn import functional

from tests.kit.paths import ROOT
from zarathustra.authoring.templates.folders import create_project
from zarathustra.files.weights import encode_model, fit_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.work import Effort, validate_budget
from zarathustra.scoring.equivalent import to_torch
from zarathustra.sdk.projects.folder import load_artefacts

pytestmark = pytest.mark.usefixtures("hub")

GUIDE = ROOT / "docs" / "guides" / "project-files.md"
IMAGES, SENTENCES = re.findall(r"^```py\n(.*?)^```$", GUIDE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)


def cut_photo() -> Tensor:
    """Return six 32 × 32 crops of a flower photo."""
    photo = torch.tensor(load_sample_image("flower.jpg")).permute(2, 0, 1)[None] / 255
    small = functional.interpolate(photo, (64, 96), mode="bilinear", antialias=True)
    return functional.unfold(small, 32, stride=32)[0].T.reshape(6, 3, 32, 32) * 4 - 2


def read_sentences() -> Tensor:
    """Return the first sentences of the guide as tokens."""
    from transformers import AutoTokenizer

    tokenizer = AutoTokenizer.from_pretrained("sentence-transformers/all-MiniLM-L6-v2")
    sentences = GUIDE.read_text(encoding="utf-8").split(". ")[:8]
    return tokenizer(sentences, max_length=12, padding="max_length", truncation=True, return_tensors="pt")["input_ids"]


@pytest.mark.parametrize(
    ("program", "read"), [(IMAGES, cut_photo), (SENTENCES, read_sentences)], ids=["images", "sentences"]
)
def test_public_model_from_the_guide_starts_a_project_with_the_same_outputs(
    program: str, read: Callable[[], Tensor], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    create_project(Path("my-project"))
    names: dict[str, torch.nn.Module] = {}
    exec(compile(program, GUIDE.name, "exec"), names)  # noqa: S102  (the guide's own program)

    artefacts = load_artefacts(Path("my-project"))
    inputs = read()
    with torch.no_grad():
        expected = names["model"].eval()(inputs)
        converted = to_torch(artefacts.architecture, artefacts.parameters, artefacts.base)
        torch.testing.assert_close(converted(inputs), expected, atol=1e-5, rtol=1e-4)
    assert expected.std() > 0
    validate_budget(parse_architecture(artefacts.architecture), Effort(samples=256, rounds=16))

    submitted = fit_parameters(encode_model(names["model"]), converted.architecture)
    restored = to_torch(artefacts.architecture, submitted, artefacts.base)
    torch.testing.assert_close(restored(inputs).detach(), expected, atol=1e-4, rtol=1e-4)
