"""The decoder's startup self-test. An operator whose kernels compute other bits fails it, and so never votes."""

import hashlib
from collections.abc import Iterator, Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.decoder.adapter import Adapter, Lora
from zarathustra.formats.decoder.config import DecoderConfig, read_config
from zarathustra.scoring.decoder.base import Base, assemble_base, list_prepared_shapes
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.kernels import DecoderKernels
from zarathustra.scoring.decoder.native import load_decoder_kernels
from zarathustra.scoring.self_test import digest_array, draw, validate_digests

RANK: Final = 3
MAX_LENGTH: Final = 24
_SIZES: Final = {"num_hidden_layers": 1, "hidden_size": 24, "intermediate_size": 40, "vocab_size": 70}
_HEADS: Final = {"num_attention_heads": 4, "num_key_value_heads": 2}
_LLAMA3: Final = {"rope_type": "llama3", "factor": 8, "low_freq_factor": 1, "high_freq_factor": 4}
# Each precision of the weights, with settings that together take every path through the kernels.
CONFIGS: Final[Mapping[str, Mapping[str, object]]] = {
    "bfloat16": {"model_type": "llama", "max_position_embeddings": 64, "rope_scaling": _LLAMA3, "vocab_size": 1030},
    "float16": {"model_type": "qwen2", "tie_word_embeddings": True},
    "float32": {"model_type": "qwen3", "head_dim": 20},
}


def check_decoder(kernels: DecoderKernels[Any] | None = None) -> None:
    """Run the self-test. Raises Retry(SANDBOX_UNAVAILABLE) on a mismatch."""
    validate_digests(compute_digests(kernels or load_decoder_kernels()), DIGESTS)


def compute_digests(kernels: DecoderKernels[Any]) -> dict[str, str]:
    return {name: digest for precision in CONFIGS for name, digest in _run_case(kernels, precision)}


def _run_case(kernels: DecoderKernels[Any], precision: str) -> Iterator[tuple[str, str]]:
    random = np.random.Generator(np.random.Philox(5))
    config = read_config({**_SIZES, **_HEADS, **CONFIGS[precision]})
    base, adapter = _draw_base(random, config, precision), _draw_adapter(random, config)
    decoder = Decoder(kernels, base, adapter, max_length=MAX_LENGTH)
    tokens = (random.random(30) * config.vocabulary).astype(np.int32)
    texts = [tokens[:19], np.concatenate([tokens[:5], tokens[19:]])]
    losses = decoder.losses(texts, [np.arange(len(text)) % 3 for text in texts])
    yield f"decoder's {precision} losses", digest_array(np.concatenate(losses))
    answers = decoder.generate([text[:7] for text in texts], [2, 3])
    yield f"decoder's {precision} answers", hashlib.sha256(repr(answers).encode()).hexdigest()[:8]


def _draw_base(random: np.random.Generator, config: DecoderConfig, precision: str) -> Base:
    shapes = list_prepared_shapes(config).items()
    tensors = {name: _draw_weights(random, shape, precision if len(shape) > 1 else "float32") for name, shape in shapes}
    return assemble_base(config, tensors)


def _draw_adapter(random: np.random.Generator, config: DecoderConfig) -> Adapter:
    modules = {
        f"model.layers.0.{name}": Lora(_draw_weights(random, (RANK, inputs)), _draw_weights(random, (outputs, RANK)))
        for name, (outputs, inputs) in config.projections.items()
    }
    return Adapter(RANK, alpha=0.5, is_rank_stabilized=True, modules=modules)


def _draw_weights(random: np.random.Generator, shape: tuple[int, ...], precision: str = "float32") -> NDArray[Any]:
    values = (draw(random, shape) / 3).astype(np.float32)
    return (values.view(np.uint32) >> 16).astype(np.uint16) if precision == "bfloat16" else values.astype(precision)


DIGESTS: Final[Mapping[str, str]] = {
    "decoder's bfloat16 losses": "7b367bad",
    "decoder's bfloat16 answers": "8793cda8",
    "decoder's float16 losses": "3bd9c5a2",
    "decoder's float16 answers": "d88fb732",
    "decoder's float32 losses": "27cf5f56",
    "decoder's float32 answers": "e4c47f44",
}
