"""Fits the preprocessing of sentences: their tokenizer, and the number of tokens that a model gets."""

from typing import Any, Final

import numpy as np

from zarathustra.datasets.tables.table import import_optional, refuse, sample_row_mask
from zarathustra.datasets.tokens import check_by_decoding, disable_lossy_settings, load_tokenizer
from zarathustra.formats.preprocessing import MAX_BYTES, Array, SentencePreprocessing, Target, is_present
from zarathustra.formats.preprocessing.sentences import encode_batch
from zarathustra.kinds.sentences.script import ENCODER

# An encoder's cost grows with the length, and the operators' compute budget then allows fewer test rows.
LENGTHS: Final = range(16, 129, 8)
COVERED: Final = 0.95  # the share of texts that must fit, if the longest length allows
SAMPLE_ROWS: Final = 5_000  # from which the length is chosen
VOCABULARY: Final = 8_000  # at most, for a tokenizer that is trained here
TRAINING_ROWS: Final = 100_000
TRAINING_CHARACTERS: Final = 2_000  # of each text
PAD, START = "[PAD]", "[CLS]"
PADDING_TOKENS: Final = (PAD, "<pad>", "<|pad|>", "<|endoftext|>", "</s>")  # decoders pad with their end of text
MAX_TOKENIZER_BYTES: Final = 3 * MAX_BYTES // 4  # escaped as a JSON string, it must fit into the preprocessing file
LARGE_VOCABULARY: Final = 56_000  # with more tokens, MiniLM exceeds the default size limit


def fit_sentences(
    name: str, texts: Array, target: Target, rules: bytes, notes: dict[str, str]
) -> SentencePreprocessing:
    """Choose the tokens of a text column, and add remarks to `notes`.

    `rules` is a `tokenizer.json`. If it is empty, a tokenizer is trained on the texts. The stored tokenizer pads and
    truncates by itself, so that it gives a model's input wherever it is loaded.

    Raises Invalid(BAD_DATA) if the tokenizer does not fit the texts.
    """
    known = texts[is_present(texts)]
    if not len(known):
        raise refuse(f"the column {name!r} is empty in all training rows")
    if len(known) < len(texts):
        notes["empty texts"] = f"{len(texts) - len(known):,} of the public rows"
    tokenizer = load_tokenizer(rules) if rules else _train_tokenizer(known)
    padding = _find_padding(tokenizer)
    disable_lossy_settings(tokenizer)
    sample = known[sample_row_mask(len(known), SAMPLE_ROWS)]
    length = _choose_length(tokenizer, sample, notes)
    if rules:
        _require_known_letters(tokenizer, sample)
    tokenizer.enable_truncation(length)
    tokenizer.enable_padding(length=length, pad_id=padding, pad_token=tokenizer.id_to_token(padding))
    stored, vocabulary = tokenizer.to_str(), max(tokenizer.get_vocab().values()) + 1
    if len(stored.encode()) > MAX_TOKENIZER_BYTES:
        raise refuse(f"the tokenizer is larger than {MAX_TOKENIZER_BYTES >> 20} MiB: use a smaller one, or none")
    notes["tokenizer"] = _describe_tokenizer(vocabulary, is_given=bool(rules))
    return SentencePreprocessing(name, length, vocabulary, padding, stored, target)


def _train_tokenizer(texts: Array) -> Any:
    """Train a byte-level BPE tokenizer, which encodes any text. Unlike WordPiece, its training is deterministic."""
    library = import_optional("tokenizers", "sentences")
    tokenizer, bytes_ = library.Tokenizer(library.models.BPE()), library.pre_tokenizers.ByteLevel
    tokenizer.normalizer = library.normalizers.Sequence([library.normalizers.NFKC(), library.normalizers.Lowercase()])
    tokenizer.pre_tokenizer, tokenizer.decoder = bytes_(add_prefix_space=True), library.decoders.ByteLevel()
    trainer = library.trainers.BpeTrainer(
        vocab_size=VOCABULARY,
        min_frequency=2,
        special_tokens=[PAD, START],
        initial_alphabet=bytes_.alphabet(),
        show_progress=False,
    )
    sample = texts[sample_row_mask(len(texts), TRAINING_ROWS)]
    tokenizer.train_from_iterator((text[:TRAINING_CHARACTERS] for text in sample), trainer)
    tokenizer.post_processor = library.processors.TemplateProcessing(
        single=f"{START} $A", special_tokens=[(START, tokenizer.token_to_id(START))]
    )
    return tokenizer


def _find_padding(tokenizer: Any) -> int:
    """Return the id of a tokenizer's padding token. If it has none, one is added."""
    if tokenizer.padding and tokenizer.id_to_token(tokenizer.padding["pad_id"]) == tokenizer.padding["pad_token"]:
        return int(tokenizer.padding["pad_id"])
    token = next((one for one in PADDING_TOKENS if tokenizer.token_to_id(one) is not None), None)
    if token is None:
        tokenizer.add_special_tokens([PAD])
    return int(tokenizer.token_to_id(token or PAD))


def _choose_length(tokenizer: Any, sample: Array, notes: dict[str, str]) -> int:
    counts = np.array([len(ids) for ids in encode_batch(tokenizer, sample, LENGTHS[-1])])
    length = next((one for one in LENGTHS if np.mean(counts <= one) >= COVERED), LENGTHS[-1])
    if cut := np.mean(counts > length):
        advice = (
            ""
            if cut <= 1 - COVERED
            else ". If their ends matter, publish the whole texts with `predictions=True` (--predictions)"
        )
        notes["long texts"] = f"{cut:.1%} are cut after {length} tokens{advice}"
    return length


def _require_known_letters(tokenizer: Any, sample: Array) -> None:
    """Raise Invalid(BAD_DATA) if a tokenizer turns much of the texts into its unknown token."""
    text = " ".join(one[: TRAINING_CHARACTERS // 10] for one in sample[: SAMPLE_ROWS // 5])
    (ids,) = encode_batch(tokenizer, np.array([text], object), len(text))
    check_by_decoding(tokenizer, np.array(ids, np.int32), text)


def _describe_tokenizer(vocabulary: int, *, is_given: bool) -> str:
    if not is_given:
        return (
            f"{vocabulary:,} tokens, trained on the public rows. Pretrained encoders score better with their own: set "
            f"`tokenizer` (--tokenizer) to {ENCODER}"
        )
    if vocabulary > LARGE_VOCABULARY:
        return f"{vocabulary:,} tokens, so many that most pretrained encoders will exceed the size limit"
    return f"{vocabulary:,} tokens"
