"""Tiny random models of every kind. The visitor's process loads this file, so it must not import Zarathustra."""

import atexit
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

import torch
from safetensors.torch import save_file
from torch import nn

SIZES = {"vocab_size": 20, "hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
VECTORS, TOKENS, IMAGES = "rng.normal(size=(n, 4))", "rng.integers(2, 20, (n, 4))", "rng.normal(size=(n, 3, 8, 8))"
NOTEBOOK = """
class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.frequencies = [torch.randn(4, 8)]
        self.head = nn.Sequential(nn.BatchNorm1d(8), nn.Linear(8, 2))
        self.stages = [self.head]  # the same weights again, outside the state dict

    def forward(self, x):
        return self.stages[0]((x @ self.frequencies[0]).sin())
"""


def save_pretrained(model, folder):
    model.save_pretrained(str(folder))


def save_state_dict(model, folder):
    torch.save(model.state_dict(), folder / "pytorch_model.bin")


@dataclass(frozen=True)
class Kind:
    """A model, the code that generates `n` inputs, and the expression for its output. That may have to be a `call`."""

    build_base: Callable
    adapt: Callable = lambda model: model
    inputs: str = TOKENS
    output: str = "model(x).logits"
    save: Callable = save_pretrained
    needs_call: bool = False

    def build(self):
        return self.adapt(self.build_base())

    def run(self, model, x):
        return eval(self.output, {"model": model, "x": x})  # noqa: S307


class Renaming(nn.Sequential):
    """Stands for a library in tests that install none. It saves only parameters, under other names, in two files."""

    def save_pretrained(self, folder):
        Path(folder, "biases").mkdir(parents=True, exist_ok=True)
        for path, kind in (("model.safetensors", "weight"), ("biases/model.safetensors", "bias")):
            tensors = [tensor for name, tensor in self.named_parameters() if name.endswith(kind)]
            save_file({f"t{number}": tensor for number, tensor in enumerate(tensors[::-1])}, Path(folder, path))


def build_layers(container=nn.Sequential, middle=nn.SiLU):
    return container(nn.Linear(4, 4), middle(), nn.Linear(4, 4))


def build_notebook_class():
    exec(NOTEBOOK, cell := {"nn": nn, "torch": torch, "__name__": "notebook"})  # noqa: S102
    return cell["Net"]()


def build_transformer(name, **settings):
    kind = getattr(import_module("transformers"), name)
    return kind(kind.config_class(**SIZES | settings, initializer_range=0.2))


def load_transformer(name, rename=lambda key: key, **settings):
    """Return a model that comes from a checkpoint, whose names transformers restores when it saves."""
    model = build_transformer(name, **settings)
    with TemporaryDirectory() as folder:
        model.save_pretrained(folder)
        file = Path(folder, "model.safetensors")
        tensors = import_module("safetensors.torch").load(file.read_bytes())
        save_file({rename(key): tensor for key, tensor in tensors.items()}, file, {"format": "pt"})
        return type(model).from_pretrained(folder)


def to_old_name(key):
    return key.replace("LayerNorm.weight", "LayerNorm.gamma").replace("LayerNorm.bias", "LayerNorm.beta")


def build_sentence_model():
    library = import_module("sentence_transformers")
    layers = import_module("sentence_transformers.sentence_transformer.modules")
    words = ["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"]
    tokenizer = import_module("transformers").BertTokenizer({word: number for number, word in enumerate(words)})
    with TemporaryDirectory() as folder:
        build_transformer("BertModel").save_pretrained(folder)
        tokenizer.save_pretrained(folder)
        modules = [layers.Transformer(folder), layers.Pooling(16), layers.Dense(16, 4)]
        return library.SentenceTransformer(modules=modules, device="cpu")


def build_timm_model():
    return import_module("timm").create_model("test_resnet", num_classes=3)


def save_timm_model(model, folder):
    import_module("timm.models._hub").save_for_hf(model, folder)


def build_with_new_tokens():
    """Return a model with more tokens than its checkpoint. peft notices that, and saves the embeddings twice."""
    checkpoint = mkdtemp()
    atexit.register(shutil.rmtree, checkpoint)
    model = LLAMA(name_or_path=checkpoint)
    model.config.save_pretrained(checkpoint)
    model.resize_token_embeddings(22, mean_resizing=False)
    return model


def build_same_llama():
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        return LLAMA()


def wrap(method="LORA", adapter_name="default", **settings):
    def adapt(model):
        peft = import_module("peft")
        return peft.get_peft_model(model, peft.PEFT_TYPE_TO_CONFIG_MAPPING[method](**settings), adapter_name)

    return adapt


def add_adapter(model):
    model.add_adapter(import_module("peft").LoraConfig())
    return model


def switch_to_second_adapter(model):
    model = wrap(init_lora_weights=False)(model)
    model.add_adapter("second", import_module("peft").LoraConfig(lora_alpha=32))
    model.set_adapter("second")
    return model


def mix_experts(model):
    with TemporaryDirectory() as folder:
        experts = {name: f"{folder}/{name}" for name in "01"}
        for path in experts.values():
            wrap(init_lora_weights=False)(LLAMA()).save_pretrained(path)
        model.config.use_cache = False
        return wrap("XLORA", task_type="CAUSAL_LM", hidden_size=16, adapters=experts)(model)


LLAMA = partial(build_transformer, "LlamaForCausalLM")
BERT = partial(build_transformer, "BertForSequenceClassification")
BATCH_NORM = partial(nn.BatchNorm1d, 4)
ON_VECTORS = {"inputs": VECTORS, "output": "model(x)"}
ON_SENTENCES = {
    "output": "model({'input_ids': x, 'attention_mask': x.sign()})['sentence_embedding']",
    "needs_call": True,
}

WITHOUT_LIBRARIES = {
    "sequential": Kind(build_layers, **ON_VECTORS, save=save_state_dict),
    "notebook": Kind(build_notebook_class, **ON_VECTORS, save=save_state_dict),
    "own saving": Kind(partial(build_layers, Renaming), **ON_VECTORS),
    "own saving without buffers": Kind(partial(build_layers, Renaming, BATCH_NORM), **ON_VECTORS),
}
FROM_LIBRARIES = {
    "tied llama in shards": Kind(
        partial(LLAMA, tie_word_embeddings=True),
        save=lambda model, folder: model.save_pretrained(folder, max_shard_size=3000),
    ),
    "vit": Kind(partial(load_transformer, "ViTForImageClassification", image_size=8, patch_size=4), inputs=IMAGES),
    "old bert": Kind(partial(load_transformer, "BertForSequenceClassification", to_old_name)),
    "lora classifier": Kind(BERT, wrap(task_type="SEQ_CLS")),
    "dora": Kind(LLAMA, wrap(use_dora=True)),
    "pissa": Kind(LLAMA, wrap(init_lora_weights="pissa")),
    "new tokens": Kind(build_with_new_tokens, wrap(modules_to_save=["embed_tokens", "lm_head"])),
    "named adapter": Kind(LLAMA, wrap(adapter_name="task")),
    "two adapters": Kind(LLAMA, switch_to_second_adapter),
    "add_adapter": Kind(LLAMA, add_adapter),
    "inner adapter": Kind(
        lambda: nn.Sequential(wrap(target_modules=["0"])(build_layers()), nn.Tanh()),
        **ON_VECTORS,
        save=lambda model, folder: model[0].save_pretrained(folder),
    ),
    "lora over batch norm": Kind(partial(build_layers, middle=BATCH_NORM), wrap(target_modules=["0"]), **ON_VECTORS),
    "sentences": Kind(build_sentence_model, **ON_SENTENCES),
    "sentences with lora": Kind(build_sentence_model, add_adapter, **ON_SENTENCES),
    "timm": Kind(build_timm_model, inputs=IMAGES, output="model(x)", save=save_timm_model),
}

LAYERS, PROMPT = {"target_modules": ["q_proj", "v_proj"]}, {"num_virtual_tokens": 2}
LOW_RANK = LAYERS | {"r": 4}
# The settings with which each method of peft takes a tiny model.
PEFT_SETTINGS = {
    **dict.fromkeys(["BEFT", "OSF", "BOFT", "TINYLORA", "FROD", "SUPERTUNING", "POLY"], LAYERS),
    **dict.fromkeys(["LORA", "LOHA", "LOKR", "VERA", "PVERA", "RANDLORA", "SHIRA", "HRA", "MISS", "HIRA"], LOW_RANK),
    **dict.fromkeys(["GRALORA", "DELORA", "LILY", "PSOFT", "PACA", "DEFT", "GLORA", "ADAMSS", "PEANUT"], LOW_RANK),
    **dict.fromkeys(["PROMPT_TUNING", "PREFIX_TUNING", "CARTRIDGE", "MULTITASK_PROMPT_TUNING"], PROMPT),
    **dict.fromkeys(["FOURIERFT", "WAVEFT"], LAYERS | {"n_frequency": 20}),
    "IA3": {},
    "LN_TUNING": {},
    "SHADOW": {},
    "P_TUNING": PROMPT | {"encoder_hidden_size": 8},
    "CPT": {"cpt_token_ids": [2, 3], "cpt_mask": [1, 1], "cpt_tokens_type_mask": [1, 1]},
    "ADALORA": LAYERS | {"total_step": 10},
    "ADAPTION_PROMPT": {"adapter_len": 2, "adapter_layers": 1},
    "OFT": LAYERS | {"oft_block_size": 4},
    "C3A": LAYERS | {"block_size": 4},
    "ROAD": LAYERS | {"group_size": 4},
    "VBLORA": LAYERS | {"vector_length": 4, "num_vectors": 8},
    "UNILORA": LAYERS | {"theta_d_length": 32},
    "TRAINABLE_TOKENS": {"token_indices": [2, 3, 4]},
}
PEFT_METHODS = {
    method: Kind(LLAMA, wrap(method, task_type="CAUSAL_LM", **settings)) for method, settings in PEFT_SETTINGS.items()
}
PEFT_METHODS |= {
    method: Kind(LLAMA, PEFT_METHODS[method].adapt, output="model(x, task_ids=0 * x[:, 0]).logits", needs_call=True)
    for method in ("POLY", "MULTITASK_PROMPT_TUNING")
}
PEFT_METHODS["ADAMSS"] = Kind(build_same_llama, PEFT_METHODS["ADAMSS"].adapt)  # its shapes depend on the base's values
PEFT_METHODS["XLORA"] = Kind(LLAMA, mix_experts)
KINDS = WITHOUT_LIBRARIES | FROM_LIBRARIES | PEFT_METHODS
