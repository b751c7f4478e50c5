"""A module whose copy computes something else is refused, and the comparison leaves any module as it was."""

import copy
import random
import weakref
from collections import deque
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from torch import nn

import zarathustra
from zarathustra.converters import import_model
from zarathustra.converters.copy_check import check_copy_on_rows
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture, parse_open_architecture

ROWS = torch.randn(600, 3, generator=torch.Generator().manual_seed(0))
SCALES = weakref.WeakKeyDictionary()


class Scaled(nn.Module):
    def __init__(self):
        super().__init__()
        self.linear, self.scale = nn.Linear(3, 1), 2.0

    def forward(self, x):
        return self.linear(x if self.scale is None else x * self.scale)


class ClearsScale(Scaled):
    def __getstate__(self):
        return {**vars(self), "scale": None}


class DeletesScale(Scaled):
    def __getstate__(self):
        return {name: value for name, value in vars(self).items() if name != "scale"}


class ClearsScaleInEvaluation(Scaled):
    def __getstate__(self):
        return vars(self) if self.training else {**vars(self), "scale": None}


class ResetsScale(Scaled):
    def __setstate__(self, state):
        super().__setstate__({**state, "scale": 1.0})


class StartsAgain(Scaled):
    def __deepcopy__(self, memo):
        return type(self)()


class Clipper:
    def __init__(self, limit=100.0):
        self.limit = limit

    def __reduce__(self):
        return Clipper, ()


class ClipsRareValues(Scaled):
    def __init__(self):
        super().__init__()
        self.clipper = Clipper(limit=3.0)

    def forward(self, x):
        return self.linear(x.clamp(-self.clipper.limit, self.clipper.limit))


class LooksItselfUp(Scaled):
    def __init__(self):
        super().__init__()
        SCALES[self] = 2.0

    def forward(self, x):
        return self.linear(x * SCALES.get(self, 1.0))


class DropsLog(Scaled):
    def __init__(self):
        super().__init__()
        self.log = (line for line in ())  # which cannot be copied

    def __getstate__(self):
        return {**vars(self), "log": None}


@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        (ClearsScale, r"returns .* where .* changes `0.scale`\. The likely cause is `ClearsScale.__getstate__`:"),
        (DeletesScale, r"fails where the module works.* `0.scale`.* `DeletesScale.__getstate__`"),
        (ClearsScaleInEvaluation, r"`0.scale`.* `ClearsScaleInEvaluation.__getstate__`"),
        (ResetsScale, r"`0.scale`.* `ResetsScale.__setstate__`"),
        (StartsAgain, r"`0.linear.weight`.* `StartsAgain.__deepcopy__`"),
        (ClipsRareValues, r"`0.clipper.limit`.* `Clipper.__reduce__`"),
        (LooksItselfUp, r"returns [-\d.]+\. Look for .* a table outside the module"),
    ],
)
@pytest.mark.parametrize("dtype", [torch.float32, torch.bfloat16])
def test_damaged_copy_is_refused_with_its_likely_cause(kind, cause, dtype):
    torch.manual_seed(0)
    module = nn.Sequential(kind()).to(dtype)
    with pytest.raises(Invalid, match=cause):
        check_copy_on_rows(module, [ROWS])


class Differentiates(Scaled):
    def forward(self, x):
        return torch.autograd.grad(self.linear(x.requires_grad_()).square().sum(), x)[0]


class Masks(Scaled):
    def forward(self, x):
        return {"logits": self.linear(x).log(), "mask": x > 0, "phase": torch.fft.fft(x).conj(), "cache": None}


class AddsNoise(Scaled):
    def forward(self, x):
        return self.linear(x) + torch.rand(1) + np.random.rand() + random.random()


def compile_layer():
    def refuse(*_):
        raise AssertionError("compiling takes long, and needs a C++ compiler")

    return nn.Sequential(torch.compile(Scaled(), backend=refuse))


def wrap_in_mixed_precision():
    class ConvertOutputsToFp32:
        def __init__(self, function):
            self.__wrapped__ = function

    module = Scaled()
    rounded = torch.autocast("cpu", torch.bfloat16)(module.forward)
    module.forward = lambda x: rounded(x).float()
    module.forward.__wrapped__ = ConvertOutputsToFp32(rounded)
    return module


@pytest.mark.parametrize(
    "build",
    [
        DropsLog,
        Differentiates,
        Masks,
        AddsNoise,
        compile_layer,
        wrap_in_mixed_precision,
        lambda: Scaled().half(),
        lambda: Scaled().double(),
        lambda: nn.Sequential(nn.utils.parametrizations.spectral_norm(nn.Linear(3, 4)), nn.Dropout(), nn.GRU(4, 2)),
    ],
)
def test_faithful_copy_passes_without_a_warning(build):
    assert check_copy_on_rows(build(), [ROWS[:20]]) == []


def test_module_that_cannot_be_compared_only_gets_a_warning():
    class CountsOutside(Scaled):
        calls = 0

        def forward(self, x):
            CountsOutside.calls += 1
            return self.linear(x) + self.calls

    (unrepeatable,) = check_copy_on_rows(CountsOutside(), [ROWS[:8]])
    (failing,) = check_copy_on_rows(Scaled(), [ROWS[:8, :2]])
    assert "different outputs for the same input" in unrepeatable
    assert "the module itself fails" in failing


class Restless(nn.Module):
    """Changes every kind of state in evaluation mode."""

    def __init__(self):
        super().__init__()
        self.linear, self.norm = nn.Linear(3, 3), nn.BatchNorm1d(3).eval()
        self.large = nn.Parameter(torch.ones(2**16), requires_grad=False)
        self.register_buffer("total", torch.zeros(1))
        self.register_buffer("last", torch.zeros(1))
        self.calls, self.history, self.recent, self.counts = 0, [], deque(maxlen=2), np.zeros(1)
        self.helper, self.generator = SimpleNamespace(rows=0, cache={}), torch.Generator()

    def forward(self, x):
        self.linear.weight.data = self.linear.weight.renorm(2, 0, 0.01)
        self.large.mul_(0.5)
        self.total += 1
        self.last = self.seen = x
        self.calls += 1
        self.history.append(x)
        self.recent.append(x)
        self.counts += 1
        self.helper.rows += len(x)
        self.helper.cache[self.calls] = x
        torch.rand(1), torch.rand(1, generator=self.generator), np.random.rand(), random.random()
        return self.norm(self.linear(x)) * self.large[0] + self.total


def test_comparison_leaves_the_module_and_the_random_generators_as_they_were():
    def read_generators():
        states = torch.get_rng_state(), module.generator.get_state(), np.random.get_state()[1]
        return [state.tolist() for state in states], np.random.get_state()[2], random.getstate()

    module = Restless()
    weight, state, generators = module.linear.weight, copy.deepcopy(module.state_dict()), read_generators()

    assert check_copy_on_rows(module, [ROWS[:20]]) == []

    torch.testing.assert_close(module.state_dict(), state, rtol=0, atol=0)
    assert module.linear.weight is weight
    assert [layer.training for layer in module.modules()] == [True, True, False]
    assert (module.calls, module.history, list(module.recent), module.counts.tolist()) == (0, [], [], [0])
    assert vars(module.helper) == {"rows": 0, "cache": {}}
    assert not hasattr(module, "seen")
    assert read_generators() == generators


def test_pending_backward_pass_still_works_after_the_comparison():
    module = nn.Sequential(nn.Linear(3, 4), nn.Linear(4, 1))
    loss = module(ROWS).sum()
    check_copy_on_rows(module, [ROWS[:8]])
    loss.backward()
    assert module[0].weight.grad.any()


GENERATE = "def generate(rng, n):\n    x = rng.normal(size=(n, 3))\n    return x, x.sum(1, keepdims=True)\n"
# Only the later calls show the scale, as in a simulation that starts at rest.
EVALUATE = """
import numpy as np

def evaluate(model, rng):
    return sum(model(step * rng.normal(size=(16, 3)))[:, 0] ** 2 for step in range(3))
"""


def create_competition(module, folder):
    train, test = ({"x": x, "y": x.sum(1)} for x in (ROWS[:50], ROWS[50:]))
    zarathustra.create_module_competition(
        folder / "new", train, test=test, module=module, metric="rmse", deadline="30d"
    )


def create_continuous(module, folder, source=GENERATE, metric="mse"):
    (folder / "test.py").write_text(source)
    zarathustra.create_continuous(folder / "new", module, None, folder / "test.py", metric=metric, goal=0, best=0)


def import_into_open_project(module, _folder):
    architecture = parse_open_architecture(encode_open_architecture([Input("x", (3,), False)], [Output("y", (1,))]))
    import_model(module, architecture, rows=ROWS.numpy())


CREATIONS = {
    "competition": create_competition,
    "generate": create_continuous,
    "evaluate": lambda module, folder: create_continuous(module, folder, EVALUATE, None),
    "open architecture": import_into_open_project,
    "from_module": lambda module, _folder: zarathustra.from_module(module, ROWS),
}


@pytest.mark.parametrize("creation", CREATIONS)
def test_every_kind_of_creation_refuses_a_damaged_copy(creation, tmp_path):
    with pytest.raises(Invalid, match=r"`ClearsScale\.__getstate__`"):
        CREATIONS[creation](ClearsScale(), tmp_path)
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize("creation", ["competition", "generate", "evaluate"])
def test_creation_names_the_cause_if_only_the_copy_fails(creation, tmp_path):
    with pytest.raises(Invalid, match=r"`DeletesScale\.__getstate__`"):
        CREATIONS[creation](DeletesScale(), tmp_path)


def test_getstate_that_fails_on_a_copy_is_named():
    class Cached(nn.Linear):
        def __getstate__(self):
            state = vars(self).copy()
            del state["cache"]
            return state

    module = Cached(2, 1)
    module.cache = None
    with pytest.raises(Invalid, match=r"`__getstate__` raised this KeyError.*state\.pop"):
        check_copy_on_rows(module, [torch.ones(4, 2)])
