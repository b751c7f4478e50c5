"""`create_continuous` follows the conventions of model libraries, and verifies a module as contributors will use it."""

from types import SimpleNamespace

import numpy as np
import pytest
import torch
from torch import nn

import zarathustra
from tests.kit.continuous import create, train_and_compare
from tests.kit.research_modules import Net
from zarathustra.scoring.practice import OwnerJudge

pytestmark = pytest.mark.filterwarnings("error:the module has")

SUM = """
def evaluate(model, rng):
    x = rng.normal(size=(16, 2))
    return (model(x)[:, 0] - x.sum(1)) ** 2
"""
WITH_DATA = """
SAMPLES, DATA = 32, "text"

def generate(rng, n, data):
    x = rng.normal(size=(n, 2))
    return x, x @ data["slopes"] + int(bytes(data[DATA])) + int(bytes(data["file"]))
"""
BATCH = torch.linspace(-2, 2, 16).reshape(8, 2)


class Result(dict):
    logits = property(lambda self: self["logits"])


class LibraryModel(nn.Module):
    def __init__(self):
        super().__init__()
        self.head, self.critic, self.spare, self.helper = *(nn.Linear(2, 1) for _ in range(3)), SimpleNamespace()

    def forward(self, x):
        torch.rand([])  # as LayerDrop does
        mask = x > -1.5
        if torch.compiler.is_compiling() or not mask.all():
            x = x * mask
        self.helper.last = torch.distributions.Normal(self.head(x), 1.0)
        return Result(logits=self.helper.last.mean, value=self.critic(x), cache=object())

    def estimate(self, x):
        return self.critic(x)


class Caching(nn.Linear):
    cached = None

    def forward(self, x):
        if self.training:
            self.cached = None
        elif self.cached is None:
            self.cached = self.weight.tanh()
        return x @ (self.weight.tanh() if self.training else self.cached).T + self.bias


class Merging(nn.Linear):
    def __init__(self):
        super().__init__(2, 1)
        self.weight.requires_grad_(False)
        self.delta = nn.Parameter(torch.zeros(1, 2))

    def train(self, mode=True):
        self.weight.data += (self.training - mode) * self.delta.data
        return super().train(mode)

    def forward(self, x):
        return super().forward(x) + (x @ self.delta.T if self.training else 0)


def take_logits(model, x):
    return model(x).logits


@pytest.fixture(autouse=True)
def _seed():
    torch.manual_seed(0)


def test_library_conventions_work_and_each_useless_tensor_is_named(tmp_path):
    draft = create(tmp_path, LibraryModel().bfloat16(), SUM.replace("model(x)", "(model(x).logits + model(x)[0])"))

    assert draft.notes["unused"].endswith("depend on critic.weight, critic.bias, spare.weight, spare.bias")
    assert "no gradient" not in " ".join(draft.warnings)
    assert not torch.compiler.is_compiling()
    train_and_compare(tmp_path, LibraryModel(), take_logits, [BATCH])


@pytest.mark.parametrize(("call", "compute"), [("estimate", LibraryModel.estimate), (take_logits, take_logits)])
def test_call_replaces_forward_and_keeps_the_names(call, compute, tmp_path):
    create(tmp_path, LibraryModel(), SUM, call=call)

    assert f"def {compute.__name__}" in (tmp_path / "project" / "model.py").read_text()
    train_and_compare(tmp_path, LibraryModel(), compute, [BATCH])


def test_weights_behind_a_cache_count(tmp_path):
    create(tmp_path, Caching(2, 1), SUM)

    train_and_compare(tmp_path, Caching(2, 1), Caching.forward, [BATCH])


@pytest.mark.parametrize(("build", "name"), [(Merging, "delta"), (lambda: Caching(2, 1), "weight")])
def test_weights_that_stay_hidden_are_refused(build, name, tmp_path):
    module = build().eval()
    module(BATCH)

    with pytest.raises(zarathustra.Invalid, match=f"would ignore changes to `{name}`"):
        create(tmp_path, module, SUM)


def test_module_that_sets_itself_up_in_its_first_call_is_accepted(tmp_path):
    def forward(model, x):
        if model.noise is None:
            model.noise = torch.randn(2)
        return model.layer(x + model.noise)

    create(tmp_path, Net(forward, layer=nn.Linear(2, 1), noise=None), SUM)

    train_and_compare(tmp_path, Net(forward, layer=nn.Linear(2, 1), noise=torch.zeros(2)), forward, [BATCH])


def test_straight_through_layer_gets_a_warning(tmp_path):
    module = nn.Sequential(nn.Linear(2, 4), Net(lambda _, x: x + (x.round() - x).detach()), nn.Linear(4, 1))

    assert "no gradient for `0.weight`, `0.bias`, as" in " ".join(create(tmp_path, module, SUM).warnings)


def test_data_reach_operators_and_contributors(tmp_path):
    (tmp_path / "number").write_text("4")
    data, folder = {"slopes": np.array([1.0, 2]), "text": b"30", "file": tmp_path / "number"}, tmp_path / "project"

    draft = create(tmp_path, nn.Linear(2, 1), WITH_DATA, data=data, metric="mae")

    assert draft.operator_score == pytest.approx(34, abs=2)
    x, y = zarathustra.generate_data(folder, 5)
    np.testing.assert_allclose(y, x @ [1, 2] + 34, 1e-5)
    files = ((folder / name).read_bytes() for name in ("evaluator.py", "data.safetensors"))
    assert OwnerJudge(zarathustra.load_module(folder), *files, is_trusted=False).compute_loss().requires_grad


@pytest.mark.parametrize(
    ("source", "options", "message"),
    [
        (SUM, {"call": "missing"}, "own methods"),
        (SUM, {"call": nn.Linear(2, 1).forward}, "own methods"),
        (SUM, {"call": lambda model, x: model(x).expand(-1, 2**18 + 1)}, "limit is 4,194,304. Pass `call=`"),
        (SUM, {"data": {"text": b"1"}}, r"must define evaluate\(model, rng, data\)"),
        (WITH_DATA, {"data": b"1"}, "must be a dict"),
        (WITH_DATA, {"data": {"text": "words.txt"}}, r"bytes or a pathlib\.Path"),
    ],
)
def test_bad_option_is_refused_with_a_remedy(source, options, message, tmp_path):
    with pytest.raises(zarathustra.Invalid, match=message):
        create(tmp_path, nn.Linear(2, 1), source, **options)
