"""Checks that a Hugging Face model fits a project of sentences: its tokenizer, its head and the order of its labels."""

from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import SentencePreprocessing, match_categories
from zarathustra.formats.preprocessing.sentences import parse_tokenizer

MAX_SPARE_ROWS: Final = 256  # embedding tables are often padded to a round size
ADVICE: Final = (
    "Choose a model with the tokenizer in the project's tokenizer.json, or give yours embeddings for those tokens, "
    "as the project's train.py does"
)


def is_transformers_model(model: Any) -> bool:
    """Return whether a model is from the library `transformers`, without importing that."""
    return any(base.__name__ == "PreTrainedModel" for base in type(model).__mro__)


def validate_encoder(model: Any, sentences: SentencePreprocessing) -> None:
    """Raise Invalid(BAD_SHAPE) if a model has no head, or its embeddings belong to another tokenizer.

    The tokenizer is that of the folder or hub name that the model was loaded from. A model whose embedding table was
    resized to the project's vocabulary no longer uses it. If it cannot be found, only the table's size is checked.
    """
    if getattr(model, "base_model", None) is model:
        why = f"the {type(model).__name__} has no head: load it with AutoModelForSequenceClassification, and train it"
        raise Invalid(Reason.BAD_SHAPE, why)
    rows, needed = len(model.get_input_embeddings().weight), sentences.vocabulary
    if not needed <= rows <= needed + MAX_SPARE_ROWS:
        why = f"the model has embeddings for {rows:,} tokens, but the project's tokenizer has {needed:,}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. {ADVICE}")
    own = _find_vocabulary(model.name_or_path)
    if not own or (rows == needed and not len(own) <= rows <= len(own) + MAX_SPARE_ROWS):
        return
    tokens = {number: token for token, number in parse_tokenizer(sentences.tokenizer).get_vocab().items()}
    if different := sorted(number for number in tokens.keys() & own.keys() if tokens[number] != own[number]):
        example = f"token {different[-1]} is {own[different[-1]]!r}, and {tokens[different[-1]][:40]!r} in the project"
        raise Invalid(Reason.BAD_SHAPE, f"the model has another tokenizer than the project: its {example}. {ADVICE}")


def find_labels(model: Any, sentences: SentencePreprocessing) -> tuple[str, ...]:
    """Return a model's `id2label` in order, if those are the project's classes. Otherwise its outputs are the codes."""
    named, classes = model.config.id2label or {}, sentences.target.classes
    labels = tuple(str(named[number]) for number in sorted(named))
    codes = match_categories(classes, np.array(labels, object))
    return labels if classes and sorted(codes.tolist()) == list(range(len(classes))) else ()


def _find_vocabulary(source: str) -> dict[int, str]:
    """Return the tokens of the tokenizer at a model's origin, by id; empty if there is none or the hub is down."""
    from zarathustra.datasets.tokens import read_tokenizer  # pyarrow is slow to import

    with suppress(Invalid):
        vocabulary = parse_tokenizer(read_tokenizer(Path(source)).decode()).get_vocab() if source else {}
        return {number: token for token, number in vocabulary.items()}
    return {}
