"""A tiny random Llama with a byte-level tokenizer and a chat template, saved as transformers would save it."""

import json
from pathlib import Path

import numpy as np
from safetensors.numpy import save_file
from tokenizers import Tokenizer, decoders, models, pre_tokenizers

from zarathustra.formats.decoder.config import parse_config

START, END = "<|im_start|>", "<|im_end|>"
TEMPLATE = (
    "{% for message in messages %}{{ '<|im_start|>' + message['role'] + '\n' + message['content'] + '<|im_end|>\n' }}"
    "{% endfor %}{% if add_generation_prompt %}{{ '<|im_start|>assistant\n' }}{% endif %}"
)
CONFIG = {
    "architectures": ["LlamaForCausalLM"],
    "model_type": "llama",
    "vocab_size": 258,
    "hidden_size": 32,
    "intermediate_size": 64,
    "num_hidden_layers": 2,
    "num_attention_heads": 2,
    "num_key_value_heads": 1,
    "max_position_embeddings": 512,
    "tie_word_embeddings": True,
    "bos_token_id": 0,
    "eos_token_id": 1,
}


def write_tiny_base(folder: Path, seed: int = 0, **settings) -> Path:
    """Write the base's files. `settings` replace those of its `config.json`, and do not change the weights."""
    folder.mkdir(parents=True)
    (folder / "config.json").write_text(json.dumps(CONFIG | settings, indent=2) + "\n")
    (folder / "README.md").write_text("---\nlicense: mit\n---\n")
    _write_tokenizer(folder)
    config, random = parse_config(json.dumps(CONFIG).encode()), np.random.default_rng(seed)
    ones = np.ones(config.hidden_size)
    tensors = {"embed_tokens": random.normal(0, 0.2, (config.vocabulary, config.hidden_size)), "norm": ones}
    for layer in range(config.layers):
        tensors |= {
            f"layers.{layer}.{name}": random.normal(0, 0.1, shape) for name, shape in config.projections.items()
        }
        tensors |= {f"layers.{layer}.{name}_layernorm": ones for name in ("input", "post_attention")}
    stored = {f"model.{name}.weight": values.astype(np.float16) for name, values in tensors.items()}
    save_file(stored, folder / "model.safetensors", metadata={"format": "pt"})
    return folder


def _write_tokenizer(folder: Path) -> None:
    tokens = [START, END, *sorted(pre_tokenizers.ByteLevel.alphabet())]
    tokenizer = Tokenizer(models.BPE({token: number for number, token in enumerate(tokens)}, []))
    tokenizer.pre_tokenizer, tokenizer.decoder = pre_tokenizers.ByteLevel(add_prefix_space=False), decoders.ByteLevel()
    tokenizer.add_special_tokens([START, END])
    tokenizer.save(str(folder / "tokenizer.json"))
    settings = {"tokenizer_class": "PreTrainedTokenizerFast", "eos_token": END, "pad_token": END}
    (folder / "tokenizer_config.json").write_text(json.dumps(settings | {"chat_template": TEMPLATE}))
