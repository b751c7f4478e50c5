"""With the notes in a base, clients read saved folders, check inner adapters, and notice another class."""

import json
import threading
from collections import OrderedDict
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from safetensors.torch import save_file
from torch import nn

from tests.kit.round_trips.models import Renaming, build_layers
from zarathustra import Invalid, to_torch
from zarathustra.authoring.continuous.client_notes import check_saving, convert_with_notes, get_method_name
from zarathustra.authoring.continuous.model_source import build_module, find_source
from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.converters.modules.loading import list_differences, load_into, load_weights
from zarathustra.files.adapters import describe_adapter, describe_first_adapter
from zarathustra.files.saved_folders import read_layout
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.module_state import ADAPTERS_NOTE, CONFIGS_NOTE, LAYOUT_NOTE, PROBES_NOTE
from zarathustra.formats.tensor_file import add_metadata, read_metadata
from zarathustra.telemetry.user_warnings import print_warnings

pytestmark = pytest.mark.filterwarnings("error:the module has")

X = torch.linspace(-2, 2, 12).reshape(3, 4)


class Adapter(nn.Linear):
    def __init__(self, alpha):
        super().__init__(4, 4, bias=False)
        self.peft_config = {"default": SimpleNamespace(to_dict=lambda: {"lora_alpha": alpha})}

    def save_pretrained(self, folder):
        Path(folder).mkdir(exist_ok=True)
        save_file({"lora": self.weight}, Path(folder, "adapter_model.safetensors"))
        Path(folder, "adapter_config.json").write_bytes(describe_adapter(self))


class Decoder(nn.Module):
    def __init__(self, activation):
        super().__init__()
        self.body, self.activation = build_layers(middle=activation), activation

    def forward(self, x, *, scale=1):
        return {"logits": scale * self.body(x), "cache": object()}

    def embed(self, x):
        return self.activation()(self.body[0](x))


class Caching(nn.Linear):
    table = None

    def train(self, mode=True):
        self.table = None
        return super().train(mode)

    def forward(self, x):
        if self.training or self.table is None:
            self.table = 2 * self.weight
        return x @ self.table


@pytest.fixture(autouse=True)
def _seed():
    torch.manual_seed(0)


def convert(module, call=None):
    return convert_with_notes(apply_call(module, call), [X], method=get_method_name(call), inputs=1)


def submit(files, model):
    return encode_weights(model, parse_architecture(files.architecture), files.base)


@pytest.mark.parametrize(
    "call", [lambda m, x: m(x / 2, scale=3)["logits"][:, 0], lambda m, x: m.body(x).sum(1), "embed"]
)
def test_other_activation_is_noticed_behind_the_owners_call(call):
    files = convert(Decoder(nn.SiLU), call)
    champion = files._replace(weights=submit(files, Decoder(nn.SiLU)))

    for same in (Decoder(nn.SiLU), nn.ModuleDict({"net": Decoder(nn.SiLU).double()}), to_torch(*files)):
        load_into(same, *champion)
    with pytest.raises(Invalid, match="returns other outputs"):
        load_into(Decoder(nn.GELU), *champion)


def test_other_activation_is_noticed_if_only_the_contributor_returns_a_cache():
    files = convert(nn.Sequential(OrderedDict(body=build_layers())))

    load_into(Decoder(nn.SiLU), *files)
    with pytest.raises(Invalid, match="returns other outputs"):
        load_into(Decoder(nn.GELU), *files)


def test_other_activation_is_noticed_if_a_padding_token_hides_it():
    def build(activation):
        return nn.Sequential(nn.Embedding(9, 4, padding_idx=1), activation())

    files = convert_with_notes(build(nn.SiLU), [torch.arange(9).reshape(3, 3)], method="", inputs=1)

    load_into(build(nn.SiLU), *files)
    with pytest.raises(Invalid, match="returns other outputs"):
        load_into(build(nn.GELU), *files)


@pytest.mark.parametrize("call", [None, lambda m, x: m(x).sum(1)])
def test_other_limit_is_noticed_although_the_example_does_not_reach_it(call):
    def build(limit):
        return nn.Sequential(nn.Linear(4, 4), nn.Hardtanh(-limit, limit))

    files = convert(build(6), call)

    load_into(build(6), *files)
    with pytest.raises(Invalid, match="returns other outputs"):
        load_into(build(9), *files)


def test_argument_that_changes_no_output_gets_no_warning_even_if_the_base_lists_it():
    class Noisy(nn.Linear):
        def __init__(self, rate):
            super().__init__(4, 4)
            self.rate = rate

        def forward(self, x):
            return nn.functional.dropout(super().forward(x), self.rate, self.training)

    files = convert(Noisy(0.1))
    earlier_base = add_metadata(files.base, {CONFIGS_NOTE: json.dumps([{"Noisy.rate": 0.1}])})

    assert json.loads(read_metadata(files.base)[CONFIGS_NOTE]) == [{}]
    for base in (files.base, earlier_base):
        load_into(loaded := Noisy(0.5), *files._replace(base=base))
        assert not list_differences(loaded, parse_architecture(files.architecture), files.weights, base)


def test_module_that_cannot_be_copied_is_loaded_and_reported_as_unchecked():
    files = convert(owners := nn.Linear(4, 4))
    locked = nn.Linear(4, 4)
    locked.lock = threading.Lock()

    with pytest.warns(UserWarning, match="not compared .* cannot be copied"):
        load_into(locked, *files)

    assert torch.equal(locked(X), owners(X))


class AttributeDict(dict):
    __getattr__ = dict.get


class UnreadableConfig:
    def to_diff_dict(self):
        raise RuntimeError("not initialized")


@pytest.mark.parametrize("config", [AttributeDict(lora=AttributeDict(rank=4)), UnreadableConfig()])
def test_module_with_any_config_is_converted_described_and_loaded(config):
    def build():
        layer = nn.Linear(4, 4)
        layer.config = layer.peft_config = config
        return layer

    files = convert(owners := build())
    load_into(loaded := build(), *files)

    assert torch.equal(loaded(X), owners(X))
    assert json.loads(read_metadata(files.base)[PROBES_NOTE])
    assert "# Linear(in_features=4" in find_source(owners)


class StrictDict(dict):
    __getattr__ = dict.__getitem__


class OwnDict(dict):
    def __init__(self, **items):
        super().__init__(**items)
        self.__dict__ = self


@pytest.mark.parametrize("kind", [AttributeDict, StrictDict, OwnDict])
def test_converted_module_computes_with_the_values_of_an_attribute_dict(kind):
    class Scaled(nn.Linear):
        def forward(self, x):
            return super().forward(x) * getattr(self.config.head, "gain", 1.0)

    owners = Scaled(4, 4)
    owners.config = kind(head=kind(gain=3.0))

    files = convert(owners)
    load_into(owners, *files)

    assert torch.allclose(to_torch(*files)(X), owners(X), atol=1e-5)
    assert "Scaled" in find_source(owners)
    assert owners.config == {"head": {"gain": 3.0}}


def test_attribute_dict_does_not_hide_the_config_of_an_inner_model():
    @dataclass
    class Config:
        eps: float = 1e-6
        to_diff_dict = asdict

    module = nn.Sequential(nn.Linear(4, 4))
    module.config, module[0].config = AttributeDict(width=4), Config()

    assert json.loads(read_metadata(convert(module).base)[CONFIGS_NOTE]) == [{}, {"eps": 1e-6}]


def test_attention_kernels_that_differ_only_on_an_empty_mask_get_no_warning():
    class Attending(nn.Linear):
        def forward(self, x, mask):
            return super().forward(x).masked_fill(mask == 0, -1e9).softmax(-1)

    class Fused(Attending):
        def forward(self, x, mask):
            return super().forward(x, mask) * mask

    files = convert_with_notes(Fused(4, 4), [X, torch.ones(3, 4, dtype=torch.int64)], method="", inputs=2)

    load_into(loaded := Attending(4, 4), *files)
    assert not list_differences(loaded, parse_architecture(files.architecture), *files[1:])


def test_other_config_is_noticed_even_if_random_inputs_give_the_same_outputs():
    @dataclass
    class Config:
        eps: float = 1e-6
        dropout: float = 0.0
        sizes: tuple = (4, 4)
        to_diff_dict = asdict

    def build(**settings):
        layer = nn.Linear(4, 4)
        layer.config = Config(**settings)
        return nn.Sequential(layer)

    files = convert(build())

    load_into(build(dropout=0.1), *files)
    load_into(to_torch(*files), *files)
    with pytest.warns(UserWarning, match="has eps=1e-05 instead of 1e-06"):
        load_into(build(eps=1e-5), *files)


def test_loading_drops_caches_and_keeps_the_mode():
    owners, used = Caching(4, 4), Caching(4, 4).eval()
    used(X)

    load_weights(used, *convert(owners))

    assert not used.training
    assert torch.equal(used(X), owners(X))


def test_settings_of_every_inner_adapter_are_checked():
    files = convert(owners := nn.Sequential(Adapter(8), Adapter(16)))
    other = nn.Sequential(Adapter(8), Adapter(8))

    assert json.loads(describe_first_adapter(owners))["lora_alpha"] == 8
    assert "adapter_config.json" not in read_metadata(files.base), "0.8.0 would export the whole module as an adapter"
    assert submit(files, nn.Sequential(owners)) == files.weights
    for step in (partial(submit, files, other), partial(load_into, other, *files)):
        with pytest.raises(Invalid, match="'lora_alpha': 8, but the project has 16"):
            step()


def test_folder_with_several_adapters_says_which_one_is_taken(tmp_path):
    files, second, printed = convert(default := Adapter(8)), Adapter(8), []
    second.save_pretrained(tmp_path / "second")
    with pytest.raises(Invalid, match=r"only in subfolders.*second"):
        submit(files, tmp_path)
    default.save_pretrained(tmp_path)

    with print_warnings(printed.append):
        assert submit(files, tmp_path) == files.weights
        assert submit(files, tmp_path / "second/adapter_model.safetensors") == submit(files, second)

    (warning,) = printed
    assert warning.startswith('Taking the adapter "default"')


def test_checkpoints_of_a_trainer_are_no_further_adapters(tmp_path):
    files = convert(trained := Adapter(8))
    trained.save_pretrained(tmp_path)
    for name in ("checkpoint-500", "ref"):
        Adapter(8).save_pretrained(tmp_path / name)

    with print_warnings((printed := []).append):
        assert submit(files, tmp_path) == files.weights

    assert not printed


def test_other_stages_of_a_sentence_transformer_are_reported(tmp_path):
    class Embedder(nn.Linear):
        def save_pretrained(self, folder, mode="mean", stages=("a.Pooling",)):
            save_file(self.state_dict(), Path(folder, "model.safetensors"))
            Path(folder, "modules.json").write_text(json.dumps([{"type": stage} for stage in stages]))
            Path(folder, "1_Pooling").mkdir(exist_ok=True)
            Path(folder, "1_Pooling/config.json").write_text(json.dumps({"mode": mode, "cache": "/private"}))

    files, printed = convert(module := Embedder(4, 4)), []
    for change in ({"stages": ["moved.Pooling"]}, {"mode": "cls"}, {"stages": ["a.Pooling", "a.Normalize"]}):
        module.save_pretrained(tmp_path, **change)
        with print_warnings(printed.append):
            submit(files, tmp_path)

    pooling, stages = printed
    assert "mode='cls' instead of 'mean'" in pooling
    assert "stages=['Pooling', 'Normalize'] instead of ['Pooling']" in stages
    assert b"/private" not in files.base


@pytest.mark.parametrize("kind", ["lora_A", "vera_lambda_b"])
def test_merged_adapter_of_any_kind_is_named_as_the_cause(kind):
    files = convert(nn.Sequential(OrderedDict({kind: nn.Sequential(OrderedDict(default=nn.Linear(4, 4)))})))

    with pytest.raises(Invalid, match="merge_and_unload"):
        submit(files, nn.Linear(4, 4))


def test_saved_inner_adapter_with_other_settings_is_refused(tmp_path):
    Adapter(4).save_pretrained(tmp_path)

    with pytest.raises(Invalid, match="'lora_alpha': 4"):
        submit(convert(nn.Sequential(Adapter(8))), tmp_path)


def test_weight_that_is_transposed_under_its_own_name_is_refused(tmp_path):
    class Transposing(nn.Linear):
        def save_pretrained(self, folder):
            save_file({"weight": self.weight.T.contiguous()}, Path(folder, "model.safetensors"))

    files = convert(module := Transposing(4, 4, bias=False))
    module.save_pretrained(tmp_path)

    assert "converts this model's weight `weight`" in next(check_saving(module, files)).message
    with pytest.raises(Invalid, match="Submit the module itself"):
        submit(files, tmp_path)


def test_module_that_fails_to_save_is_published_with_a_warning():
    class Failing(nn.Linear):
        def save_pretrained(self, folder):
            raise OSError("no space left")

    module = Failing(4, 4)
    assert "submit the module itself" in next(check_saving(module, convert(module))).message


def test_owner_can_start_from_a_saved_folder(tmp_path):
    (trained := build_layers(Renaming)).save_pretrained(tmp_path)
    (tmp_path / "own.py").write_text("from tests.kit.round_trips.models import *")

    module, _ = build_module(f"{tmp_path}/own.py:build_layers(Renaming)", tmp_path)

    assert torch.equal(module(X), trained(X))


@pytest.mark.parametrize("text", ["", "{}", "[1]", '[{"path": "../x", "names": {}, "adapter": "", "settings": {}}]'])
def test_malformed_notes_are_ignored(text):
    files = convert(Decoder(nn.SiLU), "embed")
    base = add_metadata(files.base, dict.fromkeys([ADAPTERS_NOTE, CONFIGS_NOTE, LAYOUT_NOTE, PROBES_NOTE], text))

    assert read_layout(base) is None
    load_into(Decoder(nn.SiLU), *files._replace(base=base))


def test_probe_cannot_pass_a_path_to_a_method(tmp_path):
    files = convert(Adapter(8), lambda m, x: m(x))
    probe = {"layer": "", "method": "save_pretrained", "arguments": [[str(tmp_path)], {"items": {}}], "outputs": {}}

    load_into(Adapter(8), *files._replace(base=add_metadata(files.base, {PROBES_NOTE: json.dumps([probe])})))

    assert not list(tmp_path.iterdir())
