"""Tests that a training library's checkpoint gives the weights that the user meant, or asks which they are."""

import argparse
import pickle
import re
from collections import OrderedDict, UserDict, deque
from collections.abc import Callable
from copy import deepcopy
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from safetensors.torch import load, save_file
from torch import Tensor, nn

from zarathustra import Invalid, encode_model
from zarathustra.converters.modules import convert_module
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture

State = dict[str, Tensor]
Encode = Callable[..., bytes]


def build() -> nn.Module:
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(2, 8), nn.BatchNorm1d(8), nn.Linear(8, 8), nn.Linear(8, 8), nn.Linear(8, 3))


def build_average(module: nn.Module) -> nn.Module:
    average = deepcopy(module)
    for parameter in average.parameters():
        parameter.data += 0.02 * torch.randn_like(parameter)
    return average


RAW = build()
RAW(torch.randn(4, 2))  # gives the BatchNorm statistics of its own
AVERAGE = build_average(RAW)
STATE, NAMED, LISTED = RAW.state_dict(), dict(AVERAGE.named_parameters()), list(AVERAGE.parameters())


@cache
def convert() -> Any:
    return convert_module(build().eval(), torch.ones(2, 2))


def encode_for_project(model: Any, part: str | None = None) -> bytes:
    return encode_weights(model, parse_architecture(convert().architecture), convert().base, part=part)


@pytest.fixture(params=[encode_for_project, encode_model], ids=["project", "no project"])
def encode(request: pytest.FixtureRequest) -> Any:
    return request.param


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "last.pt"


def assert_holds(content: bytes, module: nn.Module) -> None:
    found = {re.sub(r"^net\.", "", name): tensor for name, tensor in load(content).items() if "loss" not in name}
    expected = {name: tensor for name, tensor in module.state_dict().items() if tensor.is_floating_point()}
    torch.testing.assert_close(found, expected, rtol=0, atol=0)


def rename(state: Any, template: str, dot: str = ".") -> State:
    return {template.format(name.replace(".", dot)): tensor.detach() for name, tensor in state.items()}


def train_adam() -> torch.optim.Optimizer:
    module = deepcopy(RAW)
    optimizer = torch.optim.Adam(module.parameters())
    module(torch.randn(4, 2)).sum().backward()
    optimizer.step()
    return optimizer


def test_optimizer_that_averages_weights_is_a_second_model(encode: Encode, path: Path) -> None:
    slots = {index: {"step": torch.ones(()), "ax": tensor} for index, tensor in enumerate(LISTED)}
    torch.save({"model": STATE, "optimizer": {"state": slots, "param_groups": []}}, path)

    with pytest.raises(Invalid, match=r"several models, 'model', 'optimizer\.ax'"):
        encode(path)
    assert_holds(encode(path, part="optimizer.ax"), AVERAGE)


EMA_PYTORCH = {"initted": torch.tensor(True), "step": torch.tensor(9)}
EMA_PYTORCH |= rename(STATE, "online_model.{}") | rename(AVERAGE.state_dict(), "ema_model.{}")
AVERAGED = {
    "ema-pytorch": EMA_PYTORCH,
    "ema-pytorch in a checkpoint": {"step": 9, "ema": EMA_PYTORCH},
    "submodules": {"state_dict": rename(STATE, "net.{}") | rename(AVERAGE.state_dict(), "net_ema.module.{}")},
    "state dict": {"model": STATE, "state_dict_ema": AVERAGE.state_dict()},
    "list": {"model": STATE, "ema": {"decay": 0.9, "shadow_params": LISTED, "collected_params": LISTED[::-1]}},
    "list with any name": {"model": STATE, "slow": LISTED},
    "parameters by name": {"model": STATE, "ema": NAMED},
    "arrays by name": {"model": STATE, "ema": {name: tensor.detach().numpy() for name, tensor in NAMED.items()}},
    "names without dots": {
        "state_dict": rename(STATE, "net.{}") | rename(NAMED, "net_ema.{}", "") | {"net_ema.decay": torch.ones(())}
    },
    "buffers with a prefix": {"state_dict": STATE | rename(NAMED, "ema_{}", "_")},
    "buffers with a suffix": STATE | rename(NAMED, "{}_avg", "_"),
    "beside the tensors": STATE | {"ema": AVERAGE.state_dict()},
    "pickled object": {"model": STATE, "averager": argparse.Namespace(shadow=LISTED, model=RAW)},
    "pickled module": {"model": STATE, "ema": AVERAGE},
    "deep in a callback": {
        "pytorch-lightning_version": "2.6.0",
        "state_dict": STATE,
        "callbacks": {"Mine{'decay': 0.9}": {"state": {"ema": {"shadow_params": LISTED}}}},
    },
    "no dict": [STATE, 3, NAMED | dict(AVERAGE.named_buffers())],
}


@pytest.mark.parametrize("kind", AVERAGED)
def test_average_stops_the_call_and_each_listed_part_gives_its_weights(kind: str, encode: Encode, path: Path) -> None:
    torch.save(AVERAGED[kind], path)

    with pytest.raises(Invalid, match=r"several models.*--part") as caught:
        encode(path)

    parts = (quoted[1:-1] for quoted in re.findall(r"\".*?\"|'.*?'", caught.value.message))
    raw, average = sorted(parts, key=lambda part: part.endswith("ema_model"))  # a project lists prefixes by name
    assert_holds(encode(path, part=raw), RAW)
    assert_holds(encode(path, part=average), AVERAGE)


def test_part_may_be_the_start_of_a_path_and_a_wrong_one_is_refused(encode: Encode, path: Path) -> None:
    torch.save(AVERAGED["list"], path)

    assert_holds(encode(path, part="ema"), AVERAGE)
    with pytest.raises(Invalid, match="no tensors in 'em', only in 'model', 'ema'"):
        encode(path, part="em")


@pytest.mark.parametrize(
    "checkpoint",
    [{"model": STATE, "ema": EMA_PYTORCH}, {"state_dict": rename(STATE, "model.{}") | rename(EMA_PYTORCH, "ema.{}")}],
    ids=["beside the model", "in a Lightning module"],
)
def test_part_with_two_models_is_refused_until_one_is_named(checkpoint: Any, encode: Encode) -> None:
    with pytest.raises(Invalid, match=r"several models(, '[\w.]*ema\.(online|ema)_model'){2}\."):
        encode(checkpoint, part="ema")
    assert_holds(encode(checkpoint, part="ema.ema_model"), AVERAGE)
    assert_holds(encode(checkpoint, part="ema.online_model"), RAW)


def test_averaged_submodule_beside_other_layers_stays_in_the_model() -> None:
    state = rename(STATE, "encoder.{}") | rename(NAMED, "ema_encoder.{}") | {"head.weight": torch.ones(3, 3)}

    assert {name.partition(".")[0] for name in load(encode_model(state))} == {"encoder", "ema_encoder", "head"}


def test_submodule_of_a_wrapper_is_chosen_by_its_own_name(encode: Encode) -> None:
    checkpoint = {"state_dict": nn.ModuleDict({"online": RAW, "target": AVERAGE}).state_dict()}

    assert_holds(encode(checkpoint, part="target"), AVERAGE)


@pytest.mark.parametrize(
    "average",
    [
        [*LISTED[:4], *LISTED[6:8], *LISTED[4:6], *LISTED[8:]],
        LISTED[::-1],
        LISTED[6:],
        nn.utils.parameters_to_vector(LISTED),
    ],
    ids=["two equal layers swapped", "reversed", "either of two equal layers", "flattened"],
)
def test_average_whose_layers_are_unclear_is_never_guessed(average: Any, encode: Encode) -> None:
    checkpoint = {"model": STATE, "ema": average}

    with pytest.raises(Invalid, match="several models"):
        encode(checkpoint)
    with pytest.raises(Invalid, match="not clear which layers"):
        encode(checkpoint, part="ema")


def test_average_of_the_trained_layers_keeps_the_frozen_ones(encode: Encode) -> None:
    expected = deepcopy(RAW)
    expected.load_state_dict({name: NAMED[name] for name in ("4.weight", "4.bias")}, strict=False)
    checkpoint = {"model": STATE, "ema": LISTED[-2:]}

    with pytest.raises(Invalid, match="several models"):
        encode(checkpoint)
    assert_holds(encode(checkpoint, part="ema"), expected)


def test_average_replaces_a_tied_weight_under_all_its_names(path: Path) -> None:
    module = nn.Sequential(nn.Linear(2, 2), nn.Linear(2, 2))
    module[1].weight = module[0].weight
    average = build_average(module)
    torch.save({"model": module.state_dict(), "ema": list(average.parameters())}, path)

    assert_holds(encode_model(path, part="ema"), average)


class Settings(dict[str, Any]):
    def __getattr__(self, name: str) -> Any:
        raise AttributeError(name)


class History(list[float]):
    class Mode:
        pass


def build_cycle() -> dict[str, Any]:
    settings: dict[str, Any] = {}
    settings["children"] = [argparse.Namespace(parent=settings) for _ in range(9)]
    return settings


LIGHTNING = {"pytorch-lightning_version": "2.6.0", "state_dict": rename(STATE, "net.{}")}
ONE_MODEL = {
    "Lightning's average": LIGHTNING
    | {
        "current_model_state": rename(AVERAGE.state_dict(), "net.{}"),
        "averaging_state": {"n_averaged": torch.ones(())},
    },
    "Lightning's SWA": LIGHTNING | {"callbacks": {"StochasticWeightAveraging": {"average_model_state": NAMED}}},
    "Lightning's arguments": LIGHTNING | {"hyper_parameters": {"net": AVERAGE}},
    "average that was copied to the model": {"model": STATE, "ema": [one.clone() for one in RAW.parameters()]},
    "same model twice": {"model": STATE, "best": deepcopy(STATE)},
    "class weights": {"state_dict": rename(STATE, "net.{}") | {"loss_fn.weight": torch.ones(3)}},
    "class weights beside the layers": {"state_dict": STATE | {"train_loss.weight": torch.ones(3)}},
    "loss with layers": {"model": STATE, "criterion": nn.Sequential(nn.Linear(3, 3)).state_dict()},
    "optimizer": {"model": STATE, "optimizer": train_adam().state_dict()},
    "pickled optimizer": {"model": STATE, "optimizer": train_adam()},
    "only the moments": {"model": STATE, "moments": train_adam().state_dict()["state"]},
    "named after its loss": {"min_loss_state": STATE, "history": {"accuracy": torch.ones(5)}},
    "statistics": {"model": STATE, "mean": torch.ones(8), "std": torch.ones(8), "avg_accuracy": torch.ones(3)},
    "pickled teacher": {"model": STATE, "args": argparse.Namespace(teacher=nn.Sequential(nn.Linear(5, 5)))},
    "settings": {"model": STATE, "config": Settings(a=Settings(b=1)), "recent": deque([1.0], 3), "seen": {1, 2}},
    "odd classes": {"model": STATE, "log": History([0.5]), "mode": History.Mode(), "cycle": build_cycle()},
    "subclass of dict": Settings(model=Settings(STATE), epoch=3),
    "object": UserDict(model=OrderedDict(STATE)),
    "array beside the tensors": STATE | {"history": np.arange(3.0)},
}


@pytest.mark.parametrize("kind", ONE_MODEL)
def test_training_state_is_skipped(kind: str, encode: Encode, path: Path) -> None:
    torch.save(ONE_MODEL[kind], path)

    assert_holds(encode(path), RAW)


def test_raw_weights_of_a_lightning_checkpoint_can_be_chosen(encode: Encode) -> None:
    assert_holds(encode(ONE_MODEL["Lightning's average"], part="current_model_state"), AVERAGE)


@pytest.mark.parametrize("name", ["head.weight", "norm.weight", "gloss.weight", "focal_layers.0.weight"])
def test_further_layer_is_refused_until_the_model_is_named(name: str) -> None:
    checkpoint = {"state_dict": rename(STATE, "net.{}") | {name: torch.ones(3)}}

    with pytest.raises(Invalid, match=r"no tensor .* only 'state_dict\.net', name that with --part"):
        encode_for_project(checkpoint)
    assert_holds(encode_for_project(checkpoint, "state_dict.net"), RAW)


def test_frozen_twin_inside_the_projects_model_is_no_second_model() -> None:
    module = nn.Sequential(nn.Linear(2, 2))
    module.add_module("prior", nn.Sequential(nn.Linear(2, 2)).requires_grad_(False))
    architecture, weights, base = convert_module(module, torch.ones(2, 2))

    checkpoints: list[Any] = [module.state_dict(), {"state_dict": module.state_dict()}]
    for checkpoint in checkpoints:
        assert encode_weights(checkpoint, parse_architecture(architecture), base) == weights


def test_average_in_a_safetensors_file_is_found(encode: Encode, path: Path) -> None:
    save_file(rename(STATE, "net.{}") | rename(NAMED, "net_ema.{}", ""), path)

    with pytest.raises(Invalid, match="several models"):
        encode(path)
    assert_holds(encode(path, part="net_ema"), AVERAGE)


def test_average_beside_the_weights_of_a_saved_folder_is_found(tmp_path: Path) -> None:
    save_file(STATE, tmp_path / "model.safetensors")
    torch.save({"last_epoch": 3}, tmp_path / "custom_checkpoint_0.pkl")
    (tmp_path / "avg_losses.pkl").write_bytes(pickle.dumps([0.5]))
    assert_holds(encode_for_project(tmp_path), RAW)

    torch.save({"shadow_params": LISTED}, tmp_path / "custom_checkpoint_1.pkl")

    with pytest.raises(Invalid, match=r"several models, '\.', 'custom_checkpoint_1\.shadow_params'"):
        encode_for_project(tmp_path)
    assert_holds(encode_for_project(tmp_path, "custom_checkpoint_1"), AVERAGE)
    assert_holds(encode_for_project(tmp_path, "."), RAW)
