"""Bag-of-words features for sentences: TF-IDF over the token ids."""

from collections.abc import Sequence
from typing import Any, Final

import numpy as np
from scipy import sparse

from zarathustra.converters.graph.arithmetic import affine, divide, elementwise, total
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.shaping import lookup, take
from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.problem import Problem
from zarathustra.formats.preprocessing import Array, SentencePreprocessing

MAX_WEIGHTS: Final = 2_000_000  # tokens × outputs; with many classes, the rarest tokens are left out
MAX_WORK: Final = 5_000_000  # rows × outputs in one fit


class BagOfTokens:
    """Sums each token's inverse document frequency (IDF), and divides by the root of 1 + the sum of their squares.

    For a text without repeated tokens, this is nearly the usual TF-IDF vector of length 1.
    """

    remark = "The baseline counts words and ignores their order, so a fine-tuned encoder may do much better."
    strengths: Sequence[float] = (4, 1, 16, 64)

    def __init__(self, problem: Problem, sentences: SentencePreprocessing) -> None:
        tokens, self.max_rows = problem.inputs, MAX_WORK // problem.outputs
        starts = np.arange(len(tokens) + 1) * sentences.length
        entries = np.ones(tokens.size, np.float32), tokens.flatten(), starts
        counts = sparse.csr_matrix(entries, (len(tokens), sentences.vocabulary))
        counts.sum_duplicates()
        frequencies = counts.getnnz(axis=0)
        frequencies[sentences.padding] = 0
        most = min(np.count_nonzero(frequencies), MAX_WEIGHTS // problem.outputs)
        self._tokens = np.sort(np.argsort(-frequencies, kind="stable")[:most])
        self._idf = np.log((1 + len(tokens)) / (1 + frequencies[self._tokens])) + 1
        counts = counts[:, self._tokens]
        lengths = np.sqrt(1 + counts @ self._idf**2)
        self._features = (sparse.diags(1 / lengths) @ counts @ sparse.diags(self._idf)).tocsr()

    def compute(self, rows: Rows) -> Any:
        return self._features[rows]

    def build(self, x: Value, weight: Array, bias: Array) -> Value:
        table = np.column_stack([(weight * self._idf).T, self._idf**2])
        sums = total(lookup(x, self._tokens, table), [0]).reshape((len(bias) + 1,))
        length = elementwise("Sqrt", affine(take(sums, [len(bias)]), shift=1))
        return affine(divide(take(sums, np.arange(len(bias))), length), shift=bias)
