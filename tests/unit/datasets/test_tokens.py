"""Tests that a text file is tokenized as one whole text, whatever the tokenizer settings and file encoding."""

import gzip
from pathlib import Path

import numpy as np
import pytest
from tokenizers import Tokenizer, decoders, models, normalizers, pre_tokenizers, processors, trainers

from zarathustra.core.errors import Invalid
from zarathustra.datasets.tokens import WINDOW, Corpus, load_tokenizer, load_tokens

WORDS = ["The", "quick", "föx", "jumps.", "1234567", "\n", "\n\n", "    ", "\r\n", "日本語", "🙂", "\x0c", "<|end|>"]
TEXT = " ".join(np.random.default_rng(0).choice(WORDS, WINDOW // 2)) + "=" * 5_001 + "\n"


def build_tokenizer(family: str) -> Tokenizer:
    if family == "BERT":
        tokenizer, trainer = Tokenizer(models.WordPiece(unk_token="<unk>")), trainers.WordPieceTrainer
        tokenizer.normalizer, tokenizer.pre_tokenizer = normalizers.BertNormalizer(), pre_tokenizers.BertPreTokenizer()
        tokenizer.decoder = decoders.WordPiece()
    else:
        tokenizer, trainer = Tokenizer(models.BPE()), trainers.BpeTrainer
    if family in ("GPT-2", "prefix space"):
        tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=family != "GPT-2")
        tokenizer.decoder, tokenizer.post_processor = decoders.ByteLevel(), processors.ByteLevel(trim_offsets=True)
    if family == "Llama":
        tokenizer.pre_tokenizer = pre_tokenizers.Metaspace(prepend_scheme="first", split=False)
        tokenizer.decoder = decoders.Metaspace(prepend_scheme="first")
        tokenizer.post_processor = processors.TemplateProcessing("<|end|> $A", special_tokens=[("<|end|>", 1)])
    options = {"vocab_size": 90, "special_tokens": ["<unk>", "<|end|>"], "show_progress": False}
    tokenizer.train_from_iterator([TEXT[:3_000], "=" * 20], trainer(**options))
    return tokenizer


def load(folder: Path, content: bytes, tokenizer: Tokenizer | None) -> Corpus:
    (folder / "book.txt").write_bytes(content)
    if tokenizer:
        tokenizer.save(str(folder / "tokenizer.json"))
    return load_tokens(folder / "book.txt", folder / "tokenizer.json" if tokenizer else None)


@pytest.mark.parametrize("family", ["GPT-2", "prefix space", "Llama", "BERT"])
def test_whole_text_is_encoded_despite_tokenizer_padding_and_truncation(tmp_path: Path, family: str) -> None:
    tokenizer = build_tokenizer(family)
    expected = tokenizer.encode(TEXT, add_special_tokens=False).ids
    tokenizer.enable_padding(length=128)
    tokenizer.enable_truncation(128)
    corpus = load(tmp_path, TEXT.encode(), tokenizer)
    np.testing.assert_array_equal(corpus.tokens, expected)
    assert corpus.notes["tokenizer"] == "turned off: padding, truncation"
    stored = load_tokenizer(corpus.tokenizer)
    assert (stored.padding, stored.truncation, corpus.text_bytes) == (None, None, len(TEXT.encode()))
    is_exact = stored.decode(expected, skip_special_tokens=False).strip() == TEXT.strip()
    assert is_exact == ("decoding" not in corpus.notes)
    assert is_exact or family != "GPT-2"


@pytest.mark.parametrize("shift", range(3))
def test_unspaced_text_across_a_window_boundary_is_neither_lost_nor_repeated(tmp_path: Path, shift: int) -> None:
    text, tokenizer = "T" * shift + "=" * (WINDOW + 5_000), build_tokenizer("GPT-2")
    assert tokenizer.decode(load(tmp_path, text.encode(), tokenizer).tokens.tolist()) == text


def test_tokenizer_dropout_is_disabled(tmp_path: Path) -> None:
    tokenizer = build_tokenizer("GPT-2")
    expected = tokenizer.encode(TEXT[:500]).ids
    tokenizer.model.dropout = 0.5
    assert load(tmp_path, TEXT[:500].encode(), tokenizer).tokens.tolist() == expected


@pytest.mark.parametrize("family", ["Llama", "BERT"])
def test_text_in_a_script_unknown_to_the_tokenizer_is_rejected(tmp_path: Path, family: str) -> None:
    with pytest.raises(Invalid, match=r"loses \d+% of the text"):
        load(tmp_path, "The quick лиса".encode() * 9, build_tokenizer(family))


def test_non_contiguous_token_ids_fit_the_vocabulary(tmp_path: Path) -> None:
    tokenizer = Tokenizer(models.WordLevel({"a": 0, "b": 9}, "a"))
    assert load(tmp_path, b"b", tokenizer).vocabulary == 10


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
def test_text_in_any_unicode_encoding_loads_as_utf8_bytes(tmp_path: Path, encoding: str) -> None:
    corpus = load(tmp_path, gzip.compress("The föx\r\n".encode(encoding)), None)
    assert corpus.tokens.tobytes() == "The föx\r\n".encode()


def test_text_that_is_not_unicode_is_rejected_with_its_line(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match=r"line 2 is not valid UTF-8: save the file as UTF-8 \(path="):
        load(tmp_path, "The\r\nföx".encode("cp1252"), None)


@pytest.mark.parametrize("content, why", [(b"", "an empty file"), (b"%PDF-1.7", "a PDF"), (b"\x89PNG\0\0", "an image")])
def test_non_text_file_is_rejected(tmp_path: Path, content: bytes, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        load(tmp_path, content, None)
