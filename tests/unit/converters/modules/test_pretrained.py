"""Frozen bases are stored once and exactly, oversized ones are refused early, and adapters keep their settings."""

import json
from types import SimpleNamespace

import pytest
import torch
from safetensors.torch import save_file
from torch import nn

from tests.kit.research_modules import Net
from zarathustra import Invalid, to_torch
from zarathustra.converters.modules import convert_module, load_weights
from zarathustra.converters.torch_utils import copy_module
from zarathustra.files.adapters import describe_adapter
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.sdk.projects.documents import read_document

pytestmark = pytest.mark.filterwarnings("error:the module has")

TOKENS = torch.tensor([[1, 511], [7, 0]])
BATCH = torch.linspace(-1, 2, 48).reshape(3, 4, 4)
SETTINGS = {"lora_alpha": 16, "use_rslora": False, "init_lora_weights": True, "target_modules": ["q", "v"]}


def build_language_model(**settings):
    def forward(m, ids):
        x = m.tokens(ids)
        return m.head(x @ m.mixer + m.lora_A.default(x))

    mixer = nn.Parameter(torch.randn(128, 128))
    module = Net(forward, tokens=nn.Embedding(512, 128), mixer=mixer, head=nn.Linear(128, 512, bias=False))
    module.head.weight = module.tokens.weight
    module.requires_grad_(False).lora_A = nn.ModuleDict({"default": nn.Linear(128, 1)})
    module.peft_config = {"default": SimpleNamespace(to_dict=lambda: SETTINGS | settings)}
    return module


@pytest.fixture(autouse=True)
def _seed():
    torch.manual_seed(0)


@pytest.mark.parametrize("dtype", [torch.float16, torch.bfloat16, torch.float32])
def test_base_is_stored_once(dtype):
    module = build_language_model().to(dtype)

    files = convert_module(module, TOKENS)

    assert json.loads(files.architecture).items() >= {"format": "architecture/5", "engine": "float32"}.items()
    assert len(files.base) < 1.03 * sum(one.nbytes for one in module.parameters())
    assert sorted(view.split()[0] for view in read_metadata(files.base).values()) == ["padded", "same", "transposed"]
    load_weights(other := build_language_model(), *files)
    torch.testing.assert_close(other.state_dict(), module.float().state_dict(), rtol=0, atol=0)
    torch.testing.assert_close(to_torch(*files)(TOKENS), module(TOKENS), rtol=1e-4, atol=1e-3)
    assert encode_weights(other, parse_architecture(files.architecture), files.base) == files.weights


@pytest.mark.parametrize(
    ("frozen", "dtype", "trainable", "message"),
    [
        (150, torch.float16, 1, "151,000,000 weights, and the limit is 150,000,000. Choose"),
        (140, torch.float16, 9, r"301\.4 MiB, and the limit is 288 MiB"),
        (50, torch.float64, 1, r"call `\.half\(\)`"),
        (0, torch.float16, 66, "66,000,000 trainable weights.*peft adapter"),
    ],
)
def test_oversized_module_is_refused_before_it_is_copied_or_run(frozen, dtype, trainable, message):
    base, head = (torch.empty(millions, 10**6, dtype=dtype, device="meta") for millions in (frozen, trainable))

    with pytest.raises(Invalid, match=message):
        convert_module(Net(None, base=nn.Parameter(base, requires_grad=False), head=nn.Parameter(head)), TOKENS)


@pytest.mark.parametrize("has_numpy_view", [False, True])
def test_copies_of_frozen_weights_are_independent(has_numpy_view):
    module = build_language_model()
    before = module.head.weight.clone()
    original = module.head.weight.numpy() if has_numpy_view else module.head.weight
    first, second = copy_module(module), copy_module(module)

    first.tokens.weight.data += 1
    original += 2

    torch.testing.assert_close(
        [one.head.weight.data for one in (second, first, module)], [before + n for n in range(3)]
    )


@pytest.mark.parametrize(
    ("forward", "is_fused"),
    [
        (lambda m, x: m.gain * (x * (x.pow(2).mean(-1, True) + 0.1).rsqrt()), True),
        (lambda m, x: m.gain[:, None] * (x * (x.pow(2).mean(-1, True) + 0.1).rsqrt()), True),
        (lambda m, x: m.gain * (x * (x.pow(2).mean(1, True) + 0.1).rsqrt()), False),
        (lambda m, x: m.gain * (x * (x.pow(2).mean(-1)[:, None] + 0.1).rsqrt()), False),
        (lambda m, x: m.gain * (x.tanh() * (x.pow(2).mean(-1, True) + 0.1).rsqrt()), False),
        (lambda m, x: m.gain * (x * (x.pow(2).mean(-1, True) + 2).rsqrt()), False),
        (lambda m, x: x * (x.pow(2).mean(-1, True) + m.gain[0]).rsqrt(), False),
    ],
)
def test_only_a_real_rms_norm_is_fused(forward, is_fused):
    files = convert_module(module := Net(forward, gain=nn.Parameter(torch.rand(4))), BATCH)

    assert (b"RMSNorm" in files.architecture) == is_fused
    torch.testing.assert_close(to_torch(*files)(BATCH), module(BATCH))


def test_autocast_is_named_as_the_cause():
    with pytest.raises(Invalid, match=r"torch\.autocast"):
        convert_module(Net(torch.autocast("cpu")(lambda m, x: m.layer(x)), layer=nn.Linear(4, 1)), BATCH)


def test_compiled_submodule_is_converted_as_the_original():
    layer = nn.Linear(4, 1)
    files = convert_module(compiled := nn.Sequential(torch.compile(layer, backend="eager")), BATCH)

    assert files == convert_module(nn.Sequential(layer), BATCH)
    load_weights(compiled, *files)


def test_equivalent_module_ignores_settings_in_a_state_dict():
    equivalent, other = to_torch(*convert_module(nn.Linear(4, 1), BATCH)), nn.Linear(4, 1)

    equivalent.load_state_dict(other.state_dict() | {"_metadata": {"version": 1}})

    torch.testing.assert_close(equivalent(BATCH), other(BATCH))


def test_architecture_at_the_size_limit_can_be_read_for_publishing(tmp_path):
    raw = convert_module(Net(lambda m, x: m.layer(x).clamp(-5.0, 5.0), layer=nn.Linear(4, 1)), BATCH).architecture
    (tmp_path / "architecture.json").write_bytes(raw)

    found = read_document(tmp_path / "architecture.json", max_bytes=len(raw))

    assert len(found) <= len(raw)
    assert json.loads(found) == json.loads(raw)


@pytest.fixture
def adapted(tmp_path):
    module = build_language_model()
    save_file(module.lora_A.default.state_dict(prefix="lora_A."), tmp_path / "adapter_model.safetensors")
    return convert_module(module, TOKENS, {"adapter_config.json": describe_adapter(module).decode()})


def submit(files, model):
    return encode_weights(model, parse_architecture(files.architecture), files.base)


def test_adapter_for_another_public_model_is_refused(adapted, tmp_path):
    def describe(name):
        return json.dumps(SETTINGS | {"base_model_name_or_path": name})

    files = convert_module(build_language_model(), TOKENS, {"adapter_config.json": describe("lab/tiny-instruct")})
    for same in ("lab/tiny-instruct", "tiny-instruct", "./download", None):
        (tmp_path / "adapter_config.json").write_text(describe(same))
        assert submit(files, tmp_path) == adapted.weights

    (tmp_path / "adapter_config.json").write_text(describe("lab/tiny"))
    with pytest.raises(Invalid, match="trained on 'lab/tiny'"):
        submit(files, tmp_path)


def test_adapter_needs_its_settings_but_may_differ_in_harmless_ones(adapted, tmp_path):
    with pytest.raises(Invalid, match=r"without its adapter_config\.json"):
        submit(adapted, tmp_path)
    harmless = {"lora_alpha": 16.0, "lora_dropout": 0.1, "init_lora_weights": "gaussian", "newer_default": 16}
    (tmp_path / "adapter_config.json").write_text(json.dumps(SETTINGS | harmless))

    assert submit(adapted, tmp_path) == submit(adapted, tmp_path / "adapter_model.safetensors") == adapted.weights


@pytest.mark.parametrize(
    ("key", "value"), [("lora_alpha", 8), ("use_rslora", True), ("init_lora_weights", "pissa"), ("use_newer", True)]
)
def test_adapter_with_other_settings_is_refused(adapted, key, value, tmp_path):
    other = build_language_model(**{key: value})
    (tmp_path / "adapter_config.json").write_bytes(describe_adapter(other))

    for step in (
        lambda: submit(adapted, tmp_path),
        lambda: submit(adapted, other),
        lambda: load_weights(other, *adapted),
    ):
        with pytest.raises(Invalid, match=f"the adapter has '{key}'"):
            step()


def test_local_path_of_the_base_model_is_not_published(tmp_path):
    assert b"org/name" in describe_adapter(build_language_model(base_model_name_or_path="org/name"))
    assert tmp_path.name.encode() not in describe_adapter(build_language_model(base_model_name_or_path=str(tmp_path)))


def test_inner_nodes_leave_reserved_ids_to_the_columns():
    def list_ids(**options):
        files = convert_module(nn.Linear(2, 1), torch.randn(4, 2), **options)
        return {node["id"] for node in json.loads(files.architecture)["nodes"]}

    assert "a0" in list_ids()
    assert "a0" not in list_ids(reserved_ids=["a0"])
