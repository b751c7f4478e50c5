"""Small configurations of public libraries' models are published, trained and submitted. They run nightly."""

from importlib import import_module

import numpy as np
import pytest
import torch

import zarathustra
from tests.kit.continuous import create, train_and_compare

pytestmark = [pytest.mark.usefixtures("hub"), pytest.mark.filterwarnings("error:the module has")]

EVALUATOR = """
import numpy as np

CALLS = 1

def draw(rng):
    return {inputs}

def compute(model, *x):
    return {output}

def evaluate(model, rng):
    return (compute(model, *draw(rng)) - 1) ** 2
"""
TOKENS = "rng.integers(4, 99, (4, 9)), 1 * (np.arange(9) < rng.integers(5, 10, (4, 1)))"
TEXT = TOKENS, "model(x[0], attention_mask=x[1]).logits"
PAIRS = f"{TOKENS}, rng.integers(4, 99, (4, 5))", "model(x[0], attention_mask=x[1], decoder_input_ids=x[2]).logits"
IMAGES = "[rng.normal(size=(4, 3, 32, 32))]"
SIZES = {"vocab_size": 99, "hidden_size": 32, "num_hidden_layers": 2, "num_attention_heads": 4, "intermediate_size": 48}
GROUPED = SIZES | {"num_key_value_heads": 2}
STACKS = {"d_model": 32} | {
    f"{side}_{name}": size
    for side in ("encoder", "decoder")
    for name, size in {"layers": 2, "attention_heads": 4, "ffn_dim": 48}.items()
}


def transformer(name, **settings):
    def build():
        kind = getattr(import_module("transformers"), name)
        return kind(kind.config_class(**settings))

    return build


def library(package, name, *args, **kwargs):
    return lambda: getattr(import_module(package), name)(*args, **kwargs)


def policy(algorithm, name, high, shape, dtype):
    def build():
        box = import_module("gymnasium.spaces").Box
        kind = getattr(import_module(f"stable_baselines3.{algorithm}"), name)
        return kind(box(0, high, shape, dtype), box(-1, 1, (2,)), lambda _: 1e-3)

    return build


UNET = {
    "block_out_channels": (32, 32),
    "layers_per_block": 1,
    "down_block_types": ("DownBlock2D", "AttnDownBlock2D"),
    "up_block_types": ("AttnUpBlock2D", "UpBlock2D"),
}
# These twenty were chosen without regard to what the converter supports. Each has its inputs, and the evaluator's call.
MODELS = {
    "roberta": (transformer("RobertaForSequenceClassification", **SIZES), *TEXT),
    "albert": (transformer("AlbertForMaskedLM", **SIZES), *TEXT),
    "electra": (transformer("ElectraForTokenClassification", **SIZES), *TEXT),
    "deberta": (
        transformer(
            "DebertaV2ForSequenceClassification",
            **SIZES,
            relative_attention=True,
            pos_att_type=["p2c", "c2p"],
            position_buckets=8,
        ),
        *TEXT,
    ),
    "qwen2": (transformer("Qwen2ForCausalLM", **GROUPED), *TEXT),
    "neox": (transformer("GPTNeoXForCausalLM", **SIZES), *TEXT),
    "opt": (transformer("OPTForCausalLM", **SIZES, ffn_dim=48), *TEXT),
    "gemma2": (transformer("Gemma2ForCausalLM", **GROUPED, head_dim=8, sliding_window=4), *TEXT),
    "t5": (transformer("T5ForConditionalGeneration", vocab_size=99, d_model=32, d_kv=8, d_ff=48, num_layers=2), *PAIRS),
    "bart": (transformer("BartForConditionalGeneration", vocab_size=99, **STACKS), *PAIRS),
    "whisper": (
        transformer("WhisperForAudioClassification", **STACKS, max_source_positions=10),
        "[rng.normal(size=(4, 80, 20))]",
        "model(*x).logits",
    ),
    "wav2vec2": (
        transformer("Wav2Vec2ForCTC", **SIZES, conv_dim=[16] * 7),
        "[rng.normal(size=(4, 4000))]",
        "model(*x).logits",
    ),
    "swin": (
        transformer(
            "SwinForImageClassification", image_size=32, embed_dim=12, depths=[2, 2], num_heads=[2, 2], window_size=4
        ),
        IMAGES,
        "model(*x).logits",
    ),
    "segformer": (
        transformer("SegformerForSemanticSegmentation", depths=[1] * 4, hidden_sizes=[8, 16, 20, 32]),
        IMAGES,
        "model(*x).logits",
    ),
    "convnext": (library("timm", "create_model", "convnext_atto", num_classes=5), IMAGES, "model(*x)"),
    "mobilevit": (library("timm", "create_model", "mobilevit_xxs", num_classes=5), IMAGES, "model(*x)"),
    "shufflenet": (library("torchvision.models", "shufflenet_v2_x0_5", num_classes=5), IMAGES, "model(*x)"),
    "unet": (
        library("diffusers", "UNet2DModel", **UNET),
        "rng.normal(size=(4, 3, 8, 8)), rng.integers(1000, size=4)",
        "model(*x).sample",
    ),
    "sac": (policy("sac", "MlpPolicy", 1, (5,), np.float32), "[rng.random((4, 5))]", "model(*x, deterministic=True)"),
    "ppo": (
        policy("ppo", "CnnPolicy", 255, (3, 36, 36), np.uint8),
        "[rng.integers(256, size=(4, 3, 36, 36))]",
        "model(*x, deterministic=True)[0]",
    ),
}
LEVIT = transformer("LevitForImageClassification", image_size=64, depths=[1] * 3, hidden_sizes=[32, 48, 64])
CACHING = {
    "levit": (LEVIT, "[rng.normal(size=(4, 3, 64, 64))]", "model(*x).logits"),
    "loralib": (library("loralib", "Linear", 5, 3, r=2, merge_weights=False), "[rng.random((4, 5))]", "model(*x)"),
}


def publish(root, module, inputs, output):
    """Create a project, and return the evaluator's call and a batch for it."""
    create(root, module, source := EVALUATOR.format(inputs=inputs, output=output))
    exec(source, names := {})  # noqa: S102
    batch = map(torch.tensor, names["draw"](np.random.default_rng(0)))
    return names["compute"], [x.float() if x.is_floating_point() else x for x in batch]


@pytest.mark.parametrize("name", MODELS | CACHING)
def test_model_is_published_unchanged_and_scored_as_trained(name, tmp_path):
    torch.manual_seed(0)
    build, inputs, output = (MODELS | CACHING)[name]

    train_and_compare(tmp_path, build(), *publish(tmp_path, build(), inputs, output))


def test_loralib_layer_that_merges_is_refused(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"lora_A.*merge_weights=False"):
        publish(tmp_path, library("loralib", "Linear", 5, 3, r=2)(), *CACHING["loralib"][1:])


@pytest.mark.parametrize(
    ("kind", "settings"),
    [
        ("LoraConfig", {"target_modules": "all-linear", "modules_to_save": ["norm"]}),
        ("LoraConfig", {"use_dora": True}),
        ("IA3Config", {}),
        ("PromptTuningConfig", {"num_virtual_tokens": 2}),
    ],
)
def test_folder_of_save_pretrained_is_a_submission(kind, settings, tmp_path):
    torch.manual_seed(0)
    peft, build = import_module("peft"), transformer("LlamaForCausalLM", **GROUPED, tie_word_embeddings=True)
    owners = peft.get_peft_model(build().bfloat16(), getattr(peft, kind)(task_type="CAUSAL_LM", **settings))
    compute, batch = publish(tmp_path, owners, *TEXT)

    def save(module):
        module.save_pretrained(tmp_path / "adapter")
        return tmp_path / "adapter"

    contributors = peft.get_peft_model(build(), peft.PeftConfig.from_pretrained(tmp_path / "project"))
    train_and_compare(tmp_path, contributors, compute, batch, save)
