"""Published evaluators import `LanguageTest`, so its values for a fixed base and seed must never change."""

import numpy as np
import pytest

from tests.kit.bases import TEMPLATE, write_tiny_base
from zarathustra.formats.token_budget import Budget
from zarathustra.formats.tokenizer_settings import TokenizerSettings
from zarathustra.scoring.decoder.base import open_base, prepare_weights
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.language.decoders import load_tested_kernels
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.scoring.language.text import TextCodec
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler

BUDGET = Budget(batch=2, passes=8, tokens=300, length=90)


def tasks(rng, n):
    prompts = [str(number) for number in rng.integers(10**4, size=n)]
    return [{"prompt": [{"role": "user", "content": text}] if int(text) % 2 else text} for text in prompts]


def reward(completion_ids):
    return [sum(ids) / 1000 for ids in completion_ids]


def evaluate(model, rng):
    chat = [{"role": "user", "content": f"{rng.integers(10**4)}<|im_end|>"}]
    chat += [{"role": "assistant", "content": model.generate([chat])[0]}, {"role": "user", "content": "?"}]
    rows = [[*chat, {"role": "assistant", "content": "é"}], {"prompt": "a", "completion": "b"}, "text", "long" * 30]
    return model.loss(rows)


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ({"tasks": tasks, "reward": reward}, [0.6, 0.222, 0.6, 0.432, 0.4]),
        ({"evaluate": evaluate}, [4.160369678674873, 6.0003383352617385, 6.800462879923924, 100.0]),
    ],
)
def test_values_stay(tmp_path, names, expected):
    source = write_tiny_base(tmp_path / "tiny")
    prepare_weights(source, tmp_path)
    decoder = Decoder(load_tested_kernels(), open_base(tmp_path), max_length=BUDGET.length)
    handler = DecoderCallHandler(decoder, decoder.config.vocabulary, BUDGET, rounds=1)
    codec = TextCodec((source / "tokenizer.json").read_bytes(), TokenizerSettings([0], [1], {}, TEMPLATE))

    def call(*arrays):
        outputs = handler.call(*arrays)
        return outputs if len(outputs) > 1 else outputs[0]

    test = LanguageTest(names, max_new_tokens=3, budget=BUDGET, prompts=5)
    assert test.evaluate(call, np.random.Generator(np.random.Philox(1)), codec.to_arrays()).tolist() == expected
