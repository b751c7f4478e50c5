"""Fitted scikit-learn objects that the code calls, such as a LabelEncoder, a scaler or KMeans."""

from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import affine, greater, linear, to_value, where
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.shaping import take
from zarathustra.converters.tabular.columns import require_numbers
from zarathustra.converters.tabular.features import Frame, compute_features
from zarathustra.converters.tracing import operations
from zarathustra.converters.tracing.blocks import Block, to_block
from zarathustra.converters.tracing.choices import build_choice, tabulate
from zarathustra.converters.tracing.errors import refuse
from zarathustra.converters.tracing.frames import Form, to_feature, to_symbol
from zarathustra.converters.tracing.operations import to_choice
from zarathustra.converters.tracing.proxy import traces
from zarathustra.converters.tracing.symbols import TRACE, Choice, Symbol, build_number


@traces("estimator.transform")
def transform(step: Any, given: Any) -> Block:
    x = to_block(given)
    if type(step).__name__ == "LabelEncoder":  # it fails on an unknown label, which counts as -1
        codes = pd.Index(step.classes_, dtype=object).get_indexer
        return x.holding(
            tabulate(lambda labels: codes(labels.astype(object)), to_choice(x.symbol, step.classes_))
        ).to_array()
    if type(step).__name__.endswith("Vectorizer"):
        texts = operations.list_values(x.symbol)
        table = step.transform(texts.values.astype(object).fillna("")).toarray()
        return _to_array([Choice(texts.key, pd.Series(column), table.dtype) for column in table.T])
    found = TRACE.get().estimators.transform(step, _to_frame(x), TRACE.get().columns)
    symbols = tuple(to_symbol(feature, Form()) for feature in found.features)
    return Block(symbols, tuple(found.names)) if found.names else _to_array(symbols)


@traces("estimator.predict")
def predict(model: Any, x: Block) -> Block:
    frame = require_numbers(_to_frame(x))
    if hasattr(model, "cluster_centers_"):
        return x.holding(_find_cluster(model.cluster_centers_, compute_features(frame.features))).to_array()
    prediction = TRACE.get().estimators.convert(model, frame, TRACE.get().columns)
    if prediction.is_classifier or prediction.value.size > 1:
        raise refuse("a classifier is called in the code", "Use a StackingClassifier")
    return x.holding(build_number(prediction.value, np.dtype(np.float64), has_same_bits=False)).to_array()


def _find_cluster(centers: Array, x: Value) -> Choice:
    """Return the nearest center. In float32, scikit-learn's rounding decides many rows, so this follows its formula."""
    if centers.dtype != np.float32:
        middle = centers.mean(axis=0).astype(np.float32)
        x, centers = affine(x, shift=-middle), centers - middle
    scores = affine(linear(x, centers), -2, np.einsum("ij,ij->i", centers, centers))
    labels = to_value(np.arange(len(centers)), x)
    while scores.size > 1:  # a knockout between neighbors, in which the first wins a tie
        first = np.arange(0, scores.size, 2)
        second = np.minimum(first + 1, scores.size - 1)
        is_second = greater(take(scores, first), take(scores, second))
        scores, labels = (where(is_second, take(one, second), take(one, first)) for one in (scores, labels))
    return build_choice(labels, range(len(centers)), np.dtype(np.int32))


def _to_frame(x: Block) -> Frame:
    x.list_dtypes()  # notes that the categories are read as text
    return Frame(tuple(map(to_feature, x.symbols)), is_flat=x.is_flat).rename(None if x.is_array else x.names)


def _to_array(symbols: Sequence[Symbol]) -> Block:
    return Block(tuple(symbols), tuple(range(len(symbols)))).to_array()
