"""Tests that each common way of saving a model converts to the weights file that operators accept."""

import copy
import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import safetensors.torch
import torch

from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import architecture, node
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_parameters
from zarathustra.files.weights import encode_model, fit_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import Tensors, parse_parameters
from zarathustra.scoring.model import build_module, save_parameters

NORMED = architecture(
    [
        node("h", "Linear", "x", in_features=1, out_features=4),
        node("n", "BatchNorm1d", "h", num_features=4),
        node("y", "Linear", "n", in_features=4, out_features=1),
    ]
)
MODULE = build_module(NORMED)
STATE = MODULE.state_dict()
Save = Callable[[Path], object]


def parse(content: bytes) -> Tensors:
    return parse_parameters(content, parse_architecture(NORMED).tensors)


def require_same(content: bytes) -> None:
    found, expected = parse(content), parse(save_parameters(MODULE))
    for name, values in expected.items():
        np.testing.assert_array_equal(found[name], values)


def wrap(prefix: str) -> Mapping[str, torch.Tensor]:
    return {prefix + name: values for name, values in STATE.items()}


def save_in_parts(path: Path) -> None:
    names = sorted(STATE)
    parts = {"a.safetensors": names[:3], "b.safetensors": names[3:]}
    for part, held in parts.items():
        safetensors.torch.save_file({name: STATE[name] for name in held}, path.with_name(part))
    places = {name: part for part, held in parts.items() for name in held}
    path.write_text(json.dumps({"metadata": {}, "weight_map": places}, indent=2))


@pytest.mark.parametrize(
    "save",
    [
        lambda path: torch.save(STATE, path),
        lambda path: torch.save({"epoch": 3, "model_state_dict": wrap("module."), "loss": torch.tensor(0.5)}, path),
        lambda path: torch.save({"state_dict": wrap("model."), "hyper_parameters": {"lr": 0.1}}, path),
        lambda path: np.savez(path, **{name: values.numpy() for name, values in STATE.items()}),
        lambda path: np.savez_compressed(path, **{name: values.numpy() for name, values in STATE.items()}),
        lambda path: safetensors.torch.save_file(dict(wrap("_orig_mod.")), path),
        lambda path: safetensors.torch.save_model(MODULE, str(path)),
        save_in_parts,
    ],
    ids=["torch", "checkpoint", "lightning", "numpy", "packed numpy", "compiled", "save_model", "parts"],
)
def test_every_save_format_loads_as_the_same_model(tmp_path: Path, save: Save) -> None:
    path = tmp_path / "model.npz"  # NumPy would append .npz to any other name
    save(path)
    require_same(read_parameters(path))


def test_model_is_extracted_from_a_checkpoint_with_an_optimizer(tmp_path: Path) -> None:
    trained = copy.deepcopy(MODULE).eval()
    optimizer = torch.optim.Adam(trained.parameters(), lr=0.0)
    trained(torch.ones(3, 1)).sum().backward()
    optimizer.step()
    torch.save({"model": trained.state_dict(), "optimizer": optimizer.state_dict()}, tmp_path / "last.ckpt")
    require_same(read_parameters(tmp_path / "last.ckpt"))


def test_file_with_two_models_is_rejected_and_names_both(tmp_path: Path) -> None:
    torch.save({"model": STATE, "ema": {name: 2 * values for name, values in STATE.items()}}, tmp_path / "model.pt")
    with pytest.raises(Invalid, match="several models, 'model', 'ema'"):
        read_parameters(tmp_path / "model.pt")


def test_pickled_module_is_rejected_without_being_executed(tmp_path: Path) -> None:
    torch.save(MODULE, tmp_path / "model.pt")
    with pytest.raises(Invalid, match=r"torch\.save\(model\.state_dict\(\)") as caught:
        read_parameters(tmp_path / "model.pt")
    assert caught.value.reason is Reason.BAD_HEADER


@pytest.mark.parametrize("path", sorted(ROOT.glob("examples/*/*.safetensors")), ids=lambda path: path.parent.name)
def test_valid_safetensors_file_is_read_unchanged(path: Path) -> None:
    assert read_parameters(path) == path.read_bytes()


def test_truncated_safetensors_file_is_refused(tmp_path: Path) -> None:
    (tmp_path / "model.safetensors").write_bytes(encode_model(MODULE)[:-4])
    with pytest.raises(Invalid, match="cut off"):
        encode_model(tmp_path / "model.safetensors")


class Wrapped(torch.nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.inner = MODULE


@pytest.mark.parametrize(
    "model",
    [
        MODULE,
        torch.nn.DataParallel(MODULE),
        torch.compile(MODULE),
        torch.optim.swa_utils.AveragedModel(MODULE),
        Wrapped(),
        {name: values.double() for name, values in STATE.items()},
        {name: np.asfortranarray(values.numpy()) for name, values in STATE.items()},
        {name: values.numpy().astype(">f4") for name, values in STATE.items()},
    ],
    ids=["built", "parallel", "compiled", "averaged", "part", "double", "transposed", "big-endian"],
)
def test_every_in_memory_model_form_encodes_the_same(model: Any) -> None:
    require_same(encode_model(model))


def test_module_with_a_base_encodes_only_trained_tensors() -> None:
    folder = ROOT / "examples" / "adapter"
    document = (folder / "architecture.json").read_bytes()
    module = build_module(document, (folder / "base.safetensors").read_bytes())
    assert parse_parameters(encode_model(module), parse_architecture(document).tensors)


@pytest.mark.parametrize("dtype", [torch.float16, torch.bfloat16])
def test_half_precision_tensors_are_encoded_exactly(dtype: torch.dtype) -> None:
    halves = {name: values.to(dtype) for name, values in STATE.items() if values.is_floating_point()}
    for name, values in parse(encode_model(halves)).items():
        np.testing.assert_array_equal(values, halves[name].float().numpy())


def test_dotted_names_are_mapped_to_node_ids() -> None:
    parsed = parse_architecture(
        architecture(
            [
                node("net_0", "Linear", "x", in_features=1, out_features=4),
                node("net_10", "Linear", "net_0", in_features=4, out_features=4),
                node("y", "SelfAttention", "net_10", embed_dim=4, num_heads=1),
            ],
            inputs=[{"id": "x", "shape": [2, 1]}],
        )
    )
    tensors = {name: np.zeros(spec.shape, np.float32) for name, spec in parsed.tensors.items()}
    theirs = {name.replace("net_", "net."): values for name, values in tensors.items()}
    assert parse_parameters(fit_parameters(encode_model(theirs), parsed), parsed.tensors).keys() == tensors.keys()


def test_format_of_torch_before_1_6_is_refused_with_its_cause(tmp_path: Path) -> None:
    torch.save(STATE, tmp_path / "model.pt", _use_new_zipfile_serialization=False)
    with pytest.raises(Invalid, match=r"plain pickle.*PyTorch before 1\.6"):
        read_parameters(tmp_path / "model.pt")
