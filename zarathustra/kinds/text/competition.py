"""Builds a language-modelling competition, whose test set is the end of a text."""

from pathlib import Path
from typing import Final

import numpy as np
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.splits import count_hidden_rows
from zarathustra.datasets.tokens import load_tokens
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, count_scorable_rows, describe_scoring
from zarathustra.exact.functions import LOG_2_E
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.preprocessing import Array, TextPreprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.text.baseline import build_bigram_baseline
from zarathustra.kinds.text.model import (
    INPUT,
    build_metric_fields,
    choose_sequence_length,
    describe_model,
    describe_project,
    describe_text,
    encode_text,
)

PASSAGE: Final = 64  # tokens; shorter passages repeat by chance
SAMPLED_PASSAGES: Final = 50
MANY_REPEATS: Final = 0.05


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
    architecture = encode_document(describe_model(fitted.vocabulary, fitted.length))
    evaluator = describe_scoring(INPUT, {"stream": True}, build_metric_fields(text))
    rows = (text.tokens.size - 2) // fitted.length
    allowed = count_scorable_rows(architecture, evaluator, rows=MIN_ROWS, row_bytes=4 * fitted.length)
    public, hidden = split_text(fitted, text.tokens, options.holdout, most=allowed)
    training, test_set = encode_text(fitted, public, text.tokenizer), encode_text(fitted, hidden)
    options.progress("training the baseline (bigram model)")
    unit = LOG_2_E / evaluator["bytes_per_token"]
    baseline, validation = build_bigram_baseline(architecture, load(training.content)[INPUT], fitted, unit=unit)
    notes = {
        **describe_text(text),
        "sequences": f"{training.rows:,} public, {test_set.rows:,} hidden, of {fitted.length} tokens each",
        "test set": "the end of the text",
    }
    if test_set.rows < round(options.holdout * rows):
        notes["holdout"] = f"adjusted to {test_set.rows / rows:.1%}, the most that operators can score"
    if training.rows + test_set.rows < rows:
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
        warnings=check_text_overlap(public, hidden, fitted.length),
    )


def split_text(fitted: TextPreprocessing, tokens: Array, share: float, *, most: int) -> tuple[Array, Array]:
    """Split tokens into a public training part and a hidden final part of at most `most` sequences.

    Raises Invalid(BAD_DATA) if the text cannot be split that way.
    """
    rows = count_hidden_rows((tokens.size - 1) // fitted.length, share, most=most, spare=0)
    cut = tokens.size - rows * fitted.length - 1
    return tokens[:cut], tokens[cut:]


def check_text_overlap(public: Array, hidden: Array, length: int) -> list[str]:
    """Return a warning if many passages sampled from the hidden test text also occur in the training text."""
    text, size = public.astype(np.int32).tobytes(), max(length, PASSAGE)
    starts = np.linspace(0, len(hidden) - size, SAMPLED_PASSAGES, dtype=int)
    share = np.mean([hidden[start : start + size].astype(np.int32).tobytes() in text for start in starts])
    if share < MANY_REPEATS:
        return []
    return [f"About {share:.0%} of the hidden text also occurs in the public text, so memorizing earns a gain."]
