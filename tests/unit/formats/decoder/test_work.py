"""Tests the prices of tokens. `benchmarks/models/decoder_prices.py` compares them with measured times."""

from zarathustra.formats.decoder import work
from zarathustra.formats.decoder.config import read_config

SIZES = {"vocab_size": 49_152, "hidden_size": 960, "intermediate_size": 2560, "num_hidden_layers": 32}
SMOLLM2_360M = read_config({"model_type": "llama", "num_attention_heads": 15, "num_key_value_heads": 5, **SIZES})


def price(rank, length):
    return (
        work.compute_token_work(SMOLLM2_360M, rank, length),
        work.compute_new_token_work(SMOLLM2_360M, rank, length),
        work.compute_logits_work(SMOLLM2_360M),
        work.compute_step_work(SMOLLM2_360M, rank),
    )


def test_prices_are_frozen():
    """Operators of all releases must agree on whether a test is within its project's work."""
    assert price(8, 128) == (355_041_280, 469_073_920, 51_118_080, 5_396_313_600)
    assert price(64, 4096) == (677_150_720, 2_741_534_720, 51_118_080, 5_813_122_560)
