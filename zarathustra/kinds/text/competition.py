"""Builds a language-modelling competition, whose test set is the end of a text."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.splits import count_hidden_rows
from zarathustra.datasets.tokens import load_tokens
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, count_scorable_rows, describe_scoring
from zarathustra.drafting.row_identity import combine_hashes
from zarathustra.exact.functions import LOG_2_E
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.preprocessing import Array, TextPreprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.text.baseline import build_bigram_baseline
from zarathustra.kinds.text.model import (
    INPUT,
    SHORTEST,
    build_metric_fields,
    choose_sequence_length,
    describe_model,
    describe_project,
    describe_text,
    encode_text,
)

PASSAGE: Final = 64  # tokens, and a power of two; shorter passages repeat by chance
CHUNK: Final = 2**20  # tokens that are searched at once


def build_text_parts(corpus: Path, options: Options) -> Parts:
    """Build the files of a language-modelling competition whose test set is the end of the text.

    Raises Invalid if the text is too short or cannot be tokenized, or if an option does not apply to text.
    """
    if options.model is not None:
        raise Invalid(Reason.BAD_SETTING, "`model` (--model) is for tables and images; a text has a fixed architecture")
    columns = (options.group, options.time, options.target, options.weight, options.dropped)
    if any(columns) or options.metric or options.positive_class or options.has_classes:
        why = (
            "a text takes no column options and no `metric` (--metric): its end is hidden, and it is scored in bits "
            "per byte"
        )
        raise Invalid(Reason.BAD_SETTING, why)
    text = load_tokens(corpus, options.tokenizer)
    fitted = choose_sequence_length(text, min(options.holdout, 1 - options.holdout), sequences=MIN_ROWS + 1)
    evaluator = describe_scoring(INPUT, {"stream": True}, build_metric_fields(text))
    rows = (text.tokens.size - 2) // fitted.length
    architecture = encode_document(describe_model(fitted.vocabulary, fitted.length))
    allowed = count_scorable_rows(architecture, evaluator, rows=MIN_ROWS, row_bytes=4 * fitted.length)
    public, hidden = split_text(fitted, text.tokens, options.holdout, most=allowed)
    notes = dict(describe_text(text))
    if (hidden_rows := (hidden.size - 1) // fitted.length) < round(options.holdout * rows):
        notes["holdout"] = f"adjusted to {hidden_rows / rows:.1%}, the most that operators can score"
    hidden, findings = leave_out_repeats(public, hidden, SHORTEST, notes)
    if (length := (hidden.size - 1) // MIN_ROWS) < fitted.length:  # the rest must still have enough sequences
        fitted = replace(fitted, length=length)
        architecture = encode_document(describe_model(fitted.vocabulary, length))
    training, test_set = encode_text(fitted, public, text.tokenizer), encode_text(fitted, hidden)
    options.progress("training the baseline (bigram model)")
    unit = LOG_2_E / evaluator["bytes_per_token"]
    baseline, validation = build_bigram_baseline(architecture, load(training.content)[INPUT], fitted, unit=unit)
    notes["sequences"] = f"{training.rows:,} public, {test_set.rows:,} hidden, of {fitted.length} tokens each"
    notes["test set"] = "the end of the text"
    if training.rows < (public.size - 1) // fitted.length:
        notes["too large"] = "the beginning of the text is left out, because a data set cannot hold it"
    return Parts(
        architecture=architecture,
        baseline=baseline,
        evaluator=evaluator,
        metadata=describe_project(corpus),
        preprocessing=fitted,
        training=training,
        test_set=test_set,
        validation=validation,
        notes=notes,
        findings=[*text.secrets, *findings],
    )


def split_text(fitted: TextPreprocessing, tokens: Array, share: float, *, most: int) -> tuple[Array, Array]:
    """Split tokens into a public training part and a hidden final part of at most `most` sequences.

    Raises Invalid(BAD_DATA) if the text cannot be split that way.
    """
    rows = count_hidden_rows((tokens.size - 1) // fitted.length, share, most=most, spare=0)
    cut = tokens.size - rows * fitted.length - 1
    return tokens[:cut], tokens[cut:]


def leave_out_repeats(
    public: Array, hidden: Array, min_length: int, notes: dict[str, str]
) -> tuple[Array, list[Finding]]:
    """Return the hidden tokens without the passages that also occur in the public text, and any findings.

    If the rest has too few sequences of `min_length` tokens, all tokens stay, with an objection.
    """
    is_repeated = find_repeats(public, hidden)
    if not is_repeated.any():
        return hidden, []
    rest, share = hidden[~is_repeated], is_repeated.mean()
    if rest.size <= MIN_ROWS * min_length:
        finding = (
            f"{share:.0%} of the hidden text also occurs in the public text, so memorizing earns a gain. Too little is "
            "left without it: remove the repeated passages, or end the text with new ones."
        )
        return hidden, [Finding(Rule.MEMORIZABLE_TEST, finding)]
    notes["duplicates"] = f"{is_repeated.sum():,} hidden tokens left out, in passages that the public text has too"
    return rest, []


def find_repeats(public: Array, hidden: Array) -> Array:
    """Cut the hidden text into passages, and return which tokens belong to one that is anywhere in the public text."""
    passages = np.concatenate([hashes[::PASSAGE] for hashes in _iter_passage_hashes(hidden)])
    distinct, numbers = np.unique(passages, return_inverse=True)
    is_found = np.zeros(len(distinct), bool)
    for hashes in map(np.sort, _iter_passage_hashes(public)):
        is_found |= hashes.take(np.searchsorted(hashes, distinct), mode="clip") == distinct
    return np.asarray(is_found[numbers].take(np.arange(hidden.size) // PASSAGE, mode="clip"))


def _iter_passage_hashes(tokens: Array) -> Iterator[Array]:
    """Yield a hash of the passage that starts at each token, in chunks."""
    for start in range(0, tokens.size - PASSAGE + 1, CHUNK):
        hashes, width = tokens[start : start + CHUNK + PASSAGE - 1].astype(np.uint64), 1
        while width < PASSAGE:
            hashes = combine_hashes([hashes[:-width], hashes[width:]], hashes.size - width)
            width *= 2
        yield hashes
