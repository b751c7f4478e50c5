"""Tiny random decoders and adapters, saved as transformers and peft would save them.

python -m tests.kit.scoring.decoders LIBRARY COUNT       prints the digests of random decoders on a build of the kernels
"""

import hashlib
import json
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from tests.kit.paths import ROOT
from zarathustra.formats.decoder.adapter import CONFIG_FILE, TENSORS_FILE, AdapterRules, pack_adapter, parse_adapter
from zarathustra.formats.decoder.config import read_config
from zarathustra.scoring.decoder.base import open_base, prepare_weights
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.native import NativeDecoderKernels, load_decoder_kernels

REPOSITORY, REVISION = "example/tiny", "ab" * 20
MAX_RANK, MAX_LENGTH, NEW_TOKENS = 40, 64, 6
SIZES = {
    "vocab_size": 150,
    "hidden_size": 48,
    "intermediate_size": 72,
    "num_hidden_layers": 2,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "max_position_embeddings": 128,
}
LLAMA3 = {"factor": 8.0, "low_freq_factor": 1.0, "high_freq_factor": 4.0, "original_max_position_embeddings": 32}
# The settings of a base, the dtype of its weights, and the settings of its adapter.
MODELS = {
    "llama": ({"model_type": "llama", "tie_word_embeddings": True, "rms_norm_eps": 0.01}, "BF16", {}),
    "llama 3": (
        {"model_type": "llama", "rope_theta": 500.0, "rope_scaling": {"rope_type": "llama3", **LLAMA3}},
        "BF16",
        {"use_rslora": True, "r": 33},
    ),
    "llama with biases": (
        {"model_type": "llama", "attention_bias": True, "mlp_bias": True, "num_key_value_heads": None},
        "F32",
        {"target_modules": ["q_proj", "v_proj", "up_proj"], "layers_to_transform": [1]},
    ),
    "mistral": ({"model_type": "mistral", "head_dim": 20, "sliding_window": MAX_LENGTH}, "F16", {"lora_alpha": 2.5}),
    "qwen2": (
        {"model_type": "qwen2", "sliding_window": 4, "rope_parameters": {"rope_type": "default", "rope_theta": 1e6}},
        "BF16",
        {"r": 1},
    ),
    "qwen3": ({"model_type": "qwen3", "head_dim": 32, "vocab_size": 1100, "attention_bias": True}, "BF16", {}),
}


def draw(random, shape, scale):
    return ((random.random(shape) * 2 - 1) * scale).astype(np.float32)


def encode_tensors(tensors, dtype="F32"):
    """Return a safetensors file. `dtype` is one name, or a function of the tensor's name."""
    header, data = {"__metadata__": {"format": "pt"}}, b""
    for name, values in tensors.items():
        own = dtype(name) if callable(dtype) else dtype
        stored = (values.view("<u4") >> 16).astype("<u2") if own == "BF16" else values.astype(f"<f{int(own[1:]) // 8}")
        header[name] = {"dtype": own, "shape": values.shape, "data_offsets": [len(data), len(data) + stored.nbytes]}
        data += stored.tobytes()
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    return len(text).to_bytes(8, "little") + text + data


def draw_checkpoint(settings, seed=0):
    config, random = read_config(SIZES | settings), np.random.default_rng(seed)
    tables = ["model.embed_tokens"] if config.has_tied_embeddings else ["model.embed_tokens", "lm_head"]
    tensors = {f"{name}.weight": draw(random, (config.vocabulary, config.hidden_size), 0.5) for name in tables}
    norms = {"model.norm": config.hidden_size}
    for layer in (f"model.layers.{number}" for number in range(config.layers)):
        norms |= {f"{layer}.{name}_layernorm": config.hidden_size for name in ("input", "post_attention")}
        norms |= {f"{layer}.self_attn.{name}_norm": config.head_size for name in "qk" if config.has_head_norms}
        for name, shape in config.projections.items():
            tensors[f"{layer}.{name}.weight"] = draw(random, shape, 2 / np.sqrt(shape[1]))
            if name in config.biased_projections:
                tensors[f"{layer}.{name}.bias"] = draw(random, shape[:1], 0.5)
    return tensors | {f"{name}.weight": 1 + draw(random, (size,), 0.5) for name, size in norms.items()}


def write_checkpoint(folder, settings, dtype="BF16", tensors=None):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "config.json").write_text(json.dumps(SIZES | settings))
    (folder / "model.safetensors").write_bytes(encode_tensors(tensors or draw_checkpoint(settings), dtype))
    return folder


def draw_lora(config, **changes):
    """Return the settings and the tensors of a peft folder."""
    settings = {"peft_type": "LORA", "task_type": "CAUSAL_LM", "base_model_name_or_path": REPOSITORY, "r": 4}
    settings |= {"lora_alpha": 8, "target_modules": [name.split(".")[1] for name in config.projections], **changes}
    random, rank, tensors = np.random.default_rng(1), settings["r"], {}
    for layer in settings.get("layers_to_transform") or range(config.layers):
        for name, (outputs, inputs) in config.projections.items():
            if name.split(".")[1] in settings["target_modules"]:
                module = f"base_model.model.model.layers.{layer}.{name}"
                tensors[f"{module}.lora_A.weight"] = draw(random, (rank, inputs), 0.15)
                tensors[f"{module}.lora_B.weight"] = draw(random, (outputs, rank), 0.15)
    return settings, tensors


def pack(settings, tensors, dtype="F32"):
    return pack_adapter(json.dumps(settings).encode(), encode_tensors(tensors, dtype))


def build_rules(config):
    return AdapterRules(config, REPOSITORY, REVISION, MAX_RANK)


def write_model(folder, settings, dtype, lora):
    """Write a checkpoint with a peft folder named `adapter` in it, and return the prepared base and the adapter."""
    prepare_weights(write_checkpoint(folder, settings, dtype), folder)
    base = open_base(folder)
    adapter_settings, tensors = draw_lora(base.config, **lora)
    (folder / "adapter").mkdir()
    (folder / "adapter" / CONFIG_FILE).write_text(json.dumps(adapter_settings))
    (folder / "adapter" / TENSORS_FILE).write_bytes(encode_tensors(tensors))
    return base, parse_adapter(pack(adapter_settings, tensors), build_rules(base.config))


def build_decoder(base, adapter=None, kernels=None, **options):
    return Decoder(kernels or load_decoder_kernels(), base, adapter, max_length=MAX_LENGTH, **options)


def draw_texts(vocabulary, seed=0, count=4):
    """Return texts that share prefixes of any length with earlier ones. Some repeat one, or are its prefix."""
    random, texts = np.random.default_rng(seed), []
    for _ in range(count):
        earlier = texts[random.integers(len(texts))] if texts else []
        shared = earlier[: random.choice([random.integers(len(earlier) + 1), len(earlier)])]
        added = random.integers(vocabulary, size=random.choice([0, 1, 9, 37]) if shared else 21).tolist()
        texts.append((shared + added)[: MAX_LENGTH - NEW_TOKENS])
    return texts


def run_decoder(decoder, texts):
    """Return the losses of all tokens, and the answers."""
    losses = decoder.losses(texts, [[True] * len(text) for text in texts])
    return {"losses": [own.tolist() for own in losses], "answers": decoder.generate(texts, NEW_TOKENS)}


def run_transformers(folder, texts, adapter_folder="adapter"):
    """Like `run_decoder`, with transformers and peft."""
    import peft
    import torch
    import transformers

    base = transformers.AutoModelForCausalLM.from_pretrained(folder, dtype="float32")
    model, losses, answers = peft.PeftModel.from_pretrained(base, folder / adapter_folder).eval(), [], []
    for tokens in (torch.tensor([text]) for text in texts):
        logits = model(input_ids=tokens).logits[0, :-1]
        losses.append(torch.nn.functional.cross_entropy(logits, tokens[0, 1:], reduction="none").tolist())
        options = {"max_new_tokens": NEW_TOKENS, "do_sample": False, "eos_token_id": None}
        text = model.generate(input_ids=tokens, attention_mask=torch.ones_like(tokens), **options)
        answers.append(text[0, tokens.shape[1] :].tolist())
    return {"losses": losses, "answers": answers}


def digest_random_decoder(seed, kernels):
    """Return a digest of the results of a decoder whose sizes are multiples of no vector or tile."""
    random = np.random.default_rng(seed)
    key_heads = int(random.integers(1, 3))
    settings = {
        "model_type": str(random.choice(["llama", "qwen2", "qwen3"])),
        "vocab_size": int(random.integers(2, 100)),
        "num_hidden_layers": 1,
        "hidden_size": int(random.integers(1, 40)),
        "intermediate_size": int(random.integers(1, 70)),
        "num_key_value_heads": key_heads,
        "num_attention_heads": key_heads * int(random.integers(1, 6)),
        "head_dim": 2 * int(random.integers(1, 20)),
        "tie_word_embeddings": seed % 2 == 0,
    }
    lora = {"r": int(random.integers(1, 20)), "lora_alpha": float(random.choice([1e-9, 1, 1, 1, 1e9, 1e20]))}
    with TemporaryDirectory() as folder:
        base, adapter = write_model(Path(folder), settings, ("BF16", "F16", "F32")[seed % 3], lora)
    results = run_decoder(build_decoder(base, adapter, kernels), draw_texts(settings["vocab_size"], seed, 3))
    return f"{seed}: {hashlib.sha256(repr(results).encode()).hexdigest()[:16]}"


class ExactKernels(NativeDecoderKernels):
    """Allocates with malloc and without a margin, so that AddressSanitizer sees the ends of each array."""

    def allocate(self, shape, dtype):
        return np.zeros(shape, dtype)


def digest_in_subprocess(python, library, count, environment):
    """Return the digests of random decoders from another Python interpreter."""
    command = [*python, "-u", "-m", __name__, str(library), str(count)]
    run = subprocess.run(command, cwd=ROOT, env=os.environ | environment, capture_output=True, text=True, check=False)  # noqa: S603
    assert run.returncode == 0, run.stderr
    return run.stdout.splitlines()


if __name__ == "__main__":
    for number in range(int(sys.argv[2])):
        print(digest_random_decoder(number, ExactKernels(Path(sys.argv[1]), max_rows=1 + number % 40)))  # noqa: T201
