"""Checkpoints of an owner's module become weights files without guessing, and only fitting modules load them."""

from copy import deepcopy
from functools import cache

import pytest
import torch
from safetensors.torch import save_model
from torch import nn

from tests.kit.research_modules import MODULES, Net, mlp
from zarathustra import Invalid, build_module, encode_model, load_predictor, save_parameters, to_torch
from zarathustra.converters.modules import convert_module, load_weights
from zarathustra.converters.modules.loading import load_into
from zarathustra.core.findings import parse_accept
from zarathustra.files.weights import encode_weights, fit_submission
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.tensor_file import add_metadata

REGRESSOR = "normalized_regressor"


@cache
def convert(name):
    return convert_module(*MODULES[name]())


def encode(name, model):
    return encode_weights(model, parse_architecture(convert(name).architecture), convert(name).base)


@pytest.mark.parametrize("name", [REGRESSOR, "fno_1d", "u_net", "tied_transformer", "ista_in_float64"])
def test_every_form_of_a_checkpoint_gives_the_same_weights(name, tmp_path):
    module, equivalent = MODULES[name]()[0], to_torch(*convert(name))
    state = module.state_dict()
    if any(one.is_complex() for one in state.values()):
        pytest.importorskip("safetensors", "0.7")  # earlier versions cannot write such a checkpoint
    torch.save(state, tmp_path / "plain.pt")
    wrapped = {f"module._orig_mod.{key}": one for key, one in state.items()}
    torch.save({"model": wrapped, "loss": torch.ones(()), "epoch": 3}, tmp_path / "nested.pt")
    save_model(module, tmp_path / "model.safetensors")
    forms = [module, nn.DataParallel(module), state, {key: one.numpy() for key, one in state.items()}]
    forms += [*tmp_path.iterdir(), *(path.read_bytes() for path in tmp_path.iterdir())]
    forms += [equivalent, encode_model(equivalent), save_parameters(equivalent)]

    assert {encode(name, one) for one in forms} == {convert(name).weights}
    module.load_state_dict(equivalent.state_dict())
    equivalent.load_state_dict(state)


def test_valid_file_keeps_its_bytes():
    salted = add_metadata(convert(REGRESSOR).weights, {"salt": "1"})

    assert encode(REGRESSOR, salted) == salted


def test_prefix_that_encode_model_strips_is_restored():
    module = Net(lambda m, x: m.net(x), net=mlp(2, 1))
    architecture, weights, _ = convert_module(module, torch.ones(1, 2))

    assert fit_submission(encode_model(module), parse_architecture(architecture)) == weights


@pytest.mark.parametrize("name", ["mean", "std", "features", "offsets", "frozen"])
def test_other_fixed_state_is_refused_until_the_champion_is_loaded(name):
    module = MODULES[REGRESSOR]()[0]
    setattr(module, name, getattr(MODULES[REGRESSOR](seed=1)[0], name))

    with pytest.raises(Invalid, match=rf"`{name}.*differs.*zarathustra.load_champion\(module, folder\)"):
        encode(REGRESSOR, module)

    load_weights(module, *convert(REGRESSOR))
    assert encode(REGRESSOR, module) == convert(REGRESSOR).weights


def test_attributes_that_forward_does_not_need_are_not_published():
    module, batch = MODULES[REGRESSOR]()
    module.private_rows, module.net.losses = torch.ones(9, 4), [torch.ones(())]

    assert convert_module(module, batch) == convert(REGRESSOR)


def test_fixed_state_may_differ_in_its_last_bits():
    module = MODULES[REGRESSOR]()[0]
    module.mean *= 1 + 3e-7

    assert encode(REGRESSOR, module) == convert(REGRESSOR).weights


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda state: state | {"head.weight": -state["head.weight"]}, "ties tokens.weight and head.weight"),
        (
            lambda state: {"model": state, "ema": {name: 2 * one for name, one in state.items()}},
            "several models, 'ema', 'model'",
        ),
        (lambda state: state | {"places": 1j * state["places"]}, "is real"),
        (lambda _: 7, "expected a module"),
    ],
)
def test_ambiguous_checkpoint_is_refused(change, message):
    with pytest.raises(Invalid, match=message):
        encode("tied_transformer", change(MODULES["tied_transformer"]()[0].state_dict()))


def test_layer_beside_the_owners_module_is_refused():
    with pytest.raises(Invalid, match=r"no tensor `1\.weight`"):
        encode(REGRESSOR, nn.Sequential(MODULES[REGRESSOR]()[0], nn.Linear(1, 1)).state_dict())


@pytest.mark.parametrize(
    ("name", "part", "message"),
    [("net", mlp(6, 2), r"shape \[2, 8\]"), ("net", None, "lacks .*net.0.weight"), ("more", mlp(1, 1), "no tensor")],
)
def test_another_class_is_refused_and_stays_unchanged(name, part, message):
    module = MODULES[REGRESSOR](seed=1)[0]
    setattr(module, name, part)
    gain = module.gain.item()

    with pytest.raises(Invalid, match=message):
        load_weights(module, *convert(REGRESSOR))

    assert module.gain.item() == gain


@pytest.mark.filterwarnings("error:the module has")
def test_class_with_another_activation_is_refused_and_stays_unchanged_unless_that_is_accepted():
    module = MODULES[REGRESSOR](seed=1)[0]
    module.net[1] = nn.ReLU()
    before = deepcopy(module.train().state_dict())

    with pytest.raises(Invalid, match=r"returns other outputs.*other-function"):
        load_into(module, *convert(REGRESSOR))

    torch.testing.assert_close(module.state_dict(), before, rtol=0, atol=0)
    assert module.training
    with pytest.warns(UserWarning, match="returns other outputs"):
        load_into(module, *convert(REGRESSOR), accepted=parse_accept(["other-function"]))
    assert encode(REGRESSOR, module) == convert(REGRESSOR)[1]


@pytest.mark.filterwarnings("error:the module has")
def test_equivalent_module_loads_other_weights():
    architecture, _, base = convert("fno_1d")
    equivalent, other = to_torch(*convert("fno_1d")), encode("fno_1d", MODULES["fno_1d"](seed=1)[0])

    load_weights(equivalent, architecture, other, base)

    assert save_parameters(equivalent) == other


def test_build_module_points_to_to_torch():
    with pytest.raises(Invalid, match="call `to_torch`"):
        build_module(convert(REGRESSOR).architecture, convert(REGRESSOR).base)


def test_predictor_reads_a_pulled_folder(tmp_path):
    names = "architecture.json", "champion.safetensors", "base.safetensors"
    for name, content in zip(names, convert(REGRESSOR), strict=True):
        (tmp_path / name).write_bytes(content)

    first_layer = MODULES[REGRESSOR]()[0].net[0].weight.tolist()
    assert first_layer in [one.tolist() for one in load_predictor(tmp_path).tensors.values()]
