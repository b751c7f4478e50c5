"""Turns predictions into a model that looks up each row's number, which operators can score like any other model."""

from typing import Final

import numpy as np

from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.metrics import Metric
from zarathustra.formats.model_file import encode_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.formats.ops.operations import MAX_EMBEDDINGS
from zarathustra.formats.preprocessing import Array, PredictionFiles
from zarathustra.kinds.predictions.description import Form, choose_form
from zarathustra.scoring.float32.reference import TINY

OUTPUT: Final = "y"
MAX_ROWS: Final = MAX_EMBEDDINGS
MAX_CLASSES: Final = 2_048  # up to here, `_compute_class_logits` is exact in float32
MIN_PROBABILITY: Final = 1e-15  # as on Kaggle, so that one confident mistake does not cost an infinite log loss
STEP: Final = 2.0**-4  # scales logits exactly, into the range that operators do not clip
MAX_RANK: Final = 2**24  # more than an entry has rows
HEADER_BYTES: Final = 2**16
MAX_WORK: Final = 1_000_000  # per row


def describe_architecture(setup: PredictionFiles, metric: Metric, *, rows: int, scale: float) -> bytes:
    """Return the open architecture that admits a lookup table for this many rows."""
    classes = len(setup.target.classes)
    outputs = classes if classes > 2 else len(setup.target_names)
    stored = 1 if _stores_class_numbers(setup, metric) else outputs
    return encode_open_architecture(
        [Input(INPUT, (1,), is_integer=True, num_values=rows)],
        [Output(OUTPUT, (outputs,), scale)],
        max_bytes=min(4 * rows * stored + HEADER_BYTES, STANDARD_MODEL_BYTES),
        max_work=MAX_WORK,
        ops=("Embedding", "Flatten", "Linear"),
    )


def compute_outputs(setup: PredictionFiles, metric: Metric, predictions: Array) -> Array:
    """Return the model outputs that score as these predictions do. Both are rows × columns."""
    table = _compute_table(setup, metric, predictions)
    if not _stores_class_numbers(setup, metric):
        return table
    weight, bias = _compute_class_logits(len(setup.target.classes))
    return np.asarray(table @ weight.T + bias)


def encode_lookup(setup: PredictionFiles, metric: Metric, predictions: Array) -> bytes:
    """Return the model file whose outputs are those of `compute_outputs`."""
    table = _compute_table(setup, metric, predictions)
    size = {"num_embeddings": table.shape[0], "embedding_dim": table.shape[1]}
    nodes: list[dict[str, object]] = [
        {"id": "table", "op": "Embedding", "in": [INPUT], "args": size},
        {"id": "row", "op": "Flatten", "in": ["table"]},
    ]
    if not _stores_class_numbers(setup, metric):
        return encode_model(nodes, ["row"], {"table.weight": table})
    weight, bias = _compute_class_logits(len(setup.target.classes))
    nodes.append({"id": "logits", "op": "Linear", "in": ["row"], "args": {"in_features": 1, "out_features": len(bias)}})
    return encode_model(nodes, ["logits"], {"table.weight": table, "logits.weight": weight, "logits.bias": bias})


def rank_classes(scores: Array, top_k: int) -> Array:
    """Return the points of a ranking, as rows × classes: `top_k` for the best class, down to 0 for unlisted ones."""
    return np.asarray((top_k - np.argsort(np.argsort(-scores, axis=1, kind="stable"), axis=1)).clip(0))


def preserve_order(predictions: Array, limit: float) -> Array:
    """Replace a column by its ranks if operators would merge some of its values, or clip them to ±`limit`."""
    columns = []
    for column in predictions.T:
        distinct, ranks = np.unique(column, return_inverse=True)
        stored = distinct.clip(-limit, limit).astype(np.float32)
        is_intact = np.abs(distinct).max() <= limit and np.diff(np.where(np.abs(stored) < TINY, 0, stored)).all()
        columns.append(column if is_intact else ranks * (limit / MAX_RANK))
    return np.column_stack(columns)


def _stores_class_numbers(setup: PredictionFiles, metric: Metric) -> bool:
    return choose_form(setup, metric) is Form.CLASS and len(setup.target.classes) > 2


def _compute_class_logits(classes: int) -> tuple[Array, Array]:
    """Return a linear layer that expands a class number c to the logits 2kc − k², the largest of which has k = c."""
    numbers = np.arange(classes, dtype=np.float32)
    return 2 * STEP * numbers[:, None], -STEP * numbers**2


def _compute_table(setup: PredictionFiles, metric: Metric, predictions: Array) -> Array:
    """Return what the model stores for each row. Two classes have one logit, that of the second."""
    match choose_form(setup, metric):
        case Form.NUMBER | Form.RANKING:
            table = predictions
        case Form.CLASS:
            table = predictions if len(setup.target.classes) > 2 else 2 * predictions - 1
        case Form.SCORE:  # only the order counts, and float32 would merge close scores
            table = STEP * np.column_stack([np.unique(column, return_inverse=True)[1] for column in predictions.T])
        case Form.PROBABILITY:
            table = np.log(predictions.clip(MIN_PROBABILITY)) - np.log((1 - predictions).clip(MIN_PROBABILITY))
        case Form.PROBABILITIES:
            table = np.log(predictions.clip(MIN_PROBABILITY))
    return np.asarray(table, np.float32)
