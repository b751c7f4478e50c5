"""Contributors get a tokenizer that equals the owner's, built from the project's untrusted tables."""

import random

import numpy as np
import pytest
from safetensors.numpy import save

from zarathustra.authoring.text.runtime import _Tokenizer
from zarathustra.authoring.text.tokenizer import tabulate
from zarathustra.sdk.projects.tokenizer_files import build_tokenizer_files

EVALUATOR = b"TEXT_TEST = _TextTest(tasks=tasks, max_new_tokens=4, stop_tokens=[1, 0])"
PIECES = ["a", "aaa", " ", "\n", "12", "'s", "é", "猫", "🙂", "²", "<user>", "<end>", "<new word>", " ."]


def build_files(tables):
    return build_tokenizer_files(EVALUATOR, save({name: one.copy() for name, one in tables.items()}))


@pytest.mark.parametrize("options", [{}, {"splits_digits": True, "starts_texts": True}, {"has_merges": False}])
def test_written_tokenizer_equals_the_owners(kit, tmp_path, options):
    owners, choose = kit.build_tokenizer(**options), random.Random(0).choices
    owners.add_tokens(["<new word>"])
    for name, content in build_files(tabulate(owners)).items():
        (tmp_path / name).write_bytes(content)
    written, operators = kit.load_tokenizer(tmp_path), _Tokenizer(tabulate(owners))
    assert (written.eos_token, len(written)) == ("<user>", len(owners))
    for _ in range(200):
        text, tokens = "".join(choose(PIECES, k=8)), choose(range(len(owners)), k=6)
        assert written(text)["input_ids"] == owners(text)["input_ids"] == operators.start + operators.encode(text)
        assert written.decode(tokens, skip_special_tokens=True) == owners.decode(tokens, skip_special_tokens=True)


@pytest.mark.parametrize(
    "change",
    [
        {"tokenizer.table": np.frombuffer(b"[" * 100_000, np.uint8)},
        {"tokenizer.table": np.frombuffer(b'{"added": {"a": {}}}', np.uint8)},
        {"tokenizer.ends": np.tile([0, 200], 1000)},
        {"tokenizer.merges": np.full((3, 1), 9)},
        {"tokenizer.spellings": np.zeros(2**22 + 1, np.uint8)},
    ],
)
def test_malformed_tables_give_no_files(kit, monkeypatch, change):
    warnings = []
    monkeypatch.setattr("zarathustra.sdk.projects.tokenizer_files.warn_user", warnings.append)
    assert build_files(tabulate(kit.build_tokenizer()) | change) == {}
    assert "malformed or too large" in warnings[0]
