"""Tests which part of an owner's script is published as `model.py`, and which checkpoints `--weights` reads."""

import tracemalloc

import numpy as np
import pytest
import torch
from safetensors.torch import save_model
from torch import nn

from zarathustra import Invalid
from zarathustra.authoring.continuous.model_source import build_module, find_source, read_own_file

SCRIPT = """
from torch import nn

width = "a password"
DEPTH = 2

def block(width):
    return nn.Linear(width, width)

class Net(nn.Sequential):
    def __init__(self, width=3):
        super().__init__(*(block(width) for _ in range(DEPTH)))

module = Net()
print("publishing")
"""


def test_source_builds_the_class_and_leaves_out_the_rest_of_the_script(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    module = read_own_file(tmp_path / "script.py").execute()["module"]

    (tmp_path / "model.py").write_text(source := find_source(module))

    assert repr(read_own_file(tmp_path / "model.py").execute()["Net"]()) == repr(module)
    assert "password" not in source
    assert "publishing" not in source


def test_module_made_of_library_classes_is_listed():
    assert "#   (0): Linear(in_features=2" in find_source(nn.Sequential(nn.Linear(2, 1)))


@pytest.fixture
def tied(tmp_path):
    (tmp_path / "script.py").write_text(
        f"{SCRIPT}module[1].weight = module[0].weight\nmodule[1].bias.requires_grad = False"
    )
    return f"{tmp_path / 'script.py'}:module"


def test_weights_may_be_any_checkpoint_that_submit_reads(tied, tmp_path):
    trained, _ = build_module(tied, None)
    state = trained.state_dict()
    torch.save({"model": state, "epoch": 3}, tmp_path / "nested.pt")
    torch.save(trained.state_dict(prefix="module._orig_mod."), tmp_path / "wrapped.pt")
    save_model(trained, tmp_path / "model.safetensors")
    np.savez(tmp_path / "arrays.npz", **{name: one.numpy() for name, one in state.items()})

    for name in ("nested.pt", "wrapped.pt", "model.safetensors", "arrays.npz", "."):
        torch.testing.assert_close(build_module(tied, tmp_path / name)[0].state_dict(), state)


COUNTING = """
import torch

class Net(torch.nn.LazyLinear):
    cls_to_become, seen = None, {}

    def get_extra_state(self):
        return self.seen

    def set_extra_state(self, state):
        self.seen = state
"""


def test_weights_initialize_lazy_layers_and_restore_extra_state(tmp_path):
    (tmp_path / "script.py").write_text(COUNTING)
    state = {**nn.Linear(3, 2).state_dict(), "_extra_state": {"steps": 7, "mean": torch.ones(3)}}
    torch.save(state, tmp_path / "model.pt")

    module, _ = build_module(f"{tmp_path / 'script.py'}:Net(2)", tmp_path / "model.pt")

    torch.testing.assert_close({**module.state_dict(), "_extra_state": module.seen}, state)


class Gigabyte:
    def __reduce__(self):
        return bytearray, (1 << 30,)


def test_objects_in_the_weights_are_not_expanded(tied, tmp_path):
    state = build_module(tied, None)[0].state_dict()
    torch.save({"model": state, "notes": Gigabyte()}, tmp_path / "last.pt")

    tracemalloc.start()
    try:
        torch.testing.assert_close(build_module(tied, tmp_path / "last.pt")[0].state_dict(), state)
        assert tracemalloc.get_traced_memory()[1] < 100 << 20
    finally:
        tracemalloc.stop()


def test_owner_chooses_the_average_of_a_checkpoint(tied, tmp_path):
    raw, average = build_module(tied, None)[0], build_module(tied, None)[0]
    torch.save({"model": raw.state_dict(), "ema": list(average.parameters())}, tmp_path / "last.pt")

    with pytest.raises(Invalid, match="several models"):
        build_module(tied, tmp_path / "last.pt")
    torch.testing.assert_close(build_module(tied, tmp_path / "last.pt", "ema")[0].state_dict(), average.state_dict())


def test_tensors_that_a_checkpoint_lacks_are_named(tied, tmp_path):
    state = build_module(tied, None)[0].state_dict()
    for missing in ("0.bias", "1.bias"):
        torch.save({name: one for name, one in state.items() if name != missing}, tmp_path / missing)

    with pytest.raises(Invalid, match=r"lacks .*`0\.bias`"):
        build_module(tied, tmp_path / "0.bias")
    with pytest.raises(Invalid, match=r"lacks `1\.bias`.*whole state dict"):
        build_module(tied, tmp_path / "1.bias")
