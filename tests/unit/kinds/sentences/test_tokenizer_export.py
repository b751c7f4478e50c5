"""Tests that an exported tokenizer gives raw text the tokens that `predict` gives it."""

import random

import numpy as np
import pytest
from tokenizers import Tokenizer, decoders, models, normalizers, pre_tokenizers

from zarathustra.formats.preprocessing import Target, apply_preprocessing
from zarathustra.kinds.sentences.export import export_tokenizer
from zarathustra.kinds.sentences.fitting import fit_sentences
from zarathustra.kinds.sentences.inputs import read_sentences

SPACES = [chr(code) for code in range(0x3001) if chr(code).isspace()]
PIECES = [*SPACES, *"\0\x07\x7f\x9f\xad\u180e\u200b\u200d\u202e\ufeff\u0301Ａ＼＄ﬁ😀", "  ", "x" * 600]
PIECES += ["fine", "Film", " ", "</s>"] * 8


def build_byte_level() -> bytes:
    alphabet = sorted(pre_tokenizers.ByteLevel.alphabet())
    tokenizer = Tokenizer(models.BPE({token: number for number, token in enumerate(alphabet)}, []))
    tokenizer.pre_tokenizer, tokenizer.decoder = pre_tokenizers.ByteLevel(False), decoders.ByteLevel()
    tokenizer.add_tokens(["  "])
    tokenizer.add_special_tokens(["</s>"])
    return tokenizer.to_str().encode()


def build_word_piece() -> bytes:
    tokenizer = Tokenizer(models.WordPiece({"[UNK]": 0, "fine": 1, "film": 2, "a": 3, "##film": 4}))
    tokenizer.normalizer, tokenizer.pre_tokenizer = normalizers.BertNormalizer(), pre_tokenizers.BertPreTokenizer()
    return tokenizer.to_str().encode()


@pytest.mark.parametrize("build", [bytes, build_byte_level, build_word_piece])
def test_untidy_texts_get_the_same_tokens(build):
    fitted = fit_sentences("text", np.array(["a fine film"] * 9, object), Target("y"), build(), {})
    choose = random.Random(0).choices
    texts = ["".join(choose(PIECES, k=row % 9)) for row in range(1_000)]

    found = Tokenizer.from_str(export_tokenizer(fitted)).encode_batch(texts)

    expected = apply_preprocessing(fitted, read_sentences(fitted, texts)[0]).tolist()
    assert [text for text, one, ids in zip(texts, found, expected, strict=True) if one.ids != ids] == []
