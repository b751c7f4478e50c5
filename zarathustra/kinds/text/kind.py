"""The kind of data for language modelling."""

from zarathustra.formats.preprocessing import TextPreprocessing
from zarathustra.kinds.base import Kind


class TextKind(Kind[TextPreprocessing]):
    """A stream of tokens. It has no rows, so `competition.py` splits it, and the evaluator selects its preview."""

    options = ("tokenizer",)
    prediction_error = "this is a language model, which has no target column to predict"
