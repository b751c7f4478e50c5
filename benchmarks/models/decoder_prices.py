"""Compares the decoder's CPU time with its price in `formats.decoder.work`, on the cases that stress each term.

    python -m benchmarks.models.decoder_prices

The bases have four layers with the widths of real models, and random weights. No texts share a prefix. As for graphs,
the run fails if a case takes more than twice its price on a core of WORK_PER_SECOND.
"""

import sys
import time
from collections.abc import Callable, Iterator
from math import prod
from typing import Final

import numpy as np

from zarathustra.formats.decoder import work
from zarathustra.formats.decoder.adapter import Adapter, Lora
from zarathustra.formats.decoder.config import DecoderConfig, read_config
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.scoring.decoder.base import Base, assemble_base, list_prepared_shapes
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.native import load_decoder_kernels
from zarathustra.scoring.float32.reference import Array

COMMON: Final = {"num_hidden_layers": 4, "vocab_size": 8192, "max_position_embeddings": 8192}
KEYS: Final = ("model_type", "hidden_size", "intermediate_size", "num_attention_heads", "num_key_value_heads")
WIDTHS: Final = {
    "SmolLM2-135M": ("llama", 576, 1536, 9, 3),
    "Qwen3-0.6B": ("qwen3", 1024, 3072, 16, 8),
    "without shared key heads": ("llama", 1024, 2048, 16, 16),
}
SHORT, LONG, TEXTS, STEPS = 16, 4096, 32, 32
RANDOM: Final = np.random.default_rng(0)


def main() -> None:
    worst = 0.0
    for name, widths in WIDTHS.items():
        base = draw_base(read_config(COMMON | dict(zip(KEYS, widths, strict=True))))
        for rank in (1, 128):
            ratios = dict(run_cases(base, rank))
            print(
                f"{name}, rank {rank}:", ", ".join(f"{case} {ratio:.2f}" for case, ratio in ratios.items()), flush=True
            )
            worst = max(worst, *ratios.values())
    sys.exit(worst > 2)


def run_cases(base: Base, rank: int) -> Iterator[tuple[str, float]]:
    """Yield each case's time as a multiple of its price."""
    config, pass_ends = base.config, []
    adapter, kernels = draw_adapter(config, rank), load_decoder_kernels()
    decoder = Decoder(
        kernels, base, adapter, max_length=2 * LONG, on_progress=lambda _: pass_ends.append(time.process_time())
    )
    step, logits = work.compute_step_work(config, rank), work.compute_logits_work(config)
    token, new_token = work.compute_token_work(config, rank, SHORT), work.compute_new_token_work(config, rank, STEPS)
    short, long = RANDOM.integers(config.vocabulary, size=(TEXTS, SHORT)), RANDOM.integers(config.vocabulary, size=LONG)

    yield "losses", measure(lambda: decoder.losses(list(short), list(short >= 0)), step + short.size * (token + logits))
    yield "one answer", measure(lambda: decoder.generate([[1]], STEPS), STEPS * (step + new_token))
    limits = range(1, STEPS + 1)
    price = STEPS * step + sum(limits) * new_token
    yield "answers of all lengths", measure(lambda: decoder.generate(list(short[:, :1]), limits), price)

    start = time.process_time()
    decoder.generate([long], 1 + STEPS)
    prompt_end = pass_ends[-1 - STEPS]
    yield "long prompt", (prompt_end - start) * WORK_PER_SECOND / (LONG * work.compute_token_work(config, rank, LONG))
    price = STEPS * (step + work.compute_new_token_work(config, rank, LONG))
    yield "its answer", (pass_ends[-1] - prompt_end) * WORK_PER_SECOND / price


def measure(run: Callable[[], object], price: int) -> float:
    start = time.process_time()
    run()
    return (time.process_time() - start) * WORK_PER_SECOND / price


def draw_base(config: DecoderConfig) -> Base:
    tensors = {name: draw(*shape) for name, shape in list_prepared_shapes(config).items()}
    matrices = {name: (x.view(np.uint32) >> 16).astype(np.uint16) for name, x in tensors.items() if x.ndim > 1}
    return assemble_base(config, tensors | matrices)


def draw_adapter(config: DecoderConfig, rank: int) -> Adapter:
    modules = {
        f"model.layers.{layer}.{name}": Lora(draw(rank, inputs), draw(outputs, rank))
        for layer in range(config.layers)
        for name, (outputs, inputs) in config.projections.items()
    }
    return Adapter(rank, alpha=rank, is_rank_stabilized=False, modules=modules)


def draw(*shape: int) -> Array:
    return (RANDOM.random(prod(shape), np.float32).reshape(shape) - np.float32(0.5)) / np.float32(10)


if __name__ == "__main__":
    main()
