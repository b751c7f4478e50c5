"""Turns a submitted entry back into a CSV file of predictions."""

from typing import Final

import numpy as np

from zarathustra.datasets.tables.table import refuse
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.predictions.description import Form
from zarathustra.kinds.predictions.entries import Template, load_template, write_predictions
from zarathustra.kinds.predictions.lookup import STEP, compute_outputs
from zarathustra.scoring.engines import build_graph

DECIMALS: Final = 6  # probabilities with at most this many come back as they were written


def restore_predictions(spec: ProjectSpec, sample: bytes, model: bytes) -> bytes:
    """Return a CSV file with the same score as an entry. `sample` is the project's sample submission.

    Under a metric such as AUC, an entry keeps only the order of its predictions, so the file has ranks. Raises Invalid
    if the project takes no predictions, or if the entry is malformed.
    """
    if spec.prediction_files is None:
        raise refuse("the project takes no files of predictions")
    architecture = spec.open_architecture
    template = load_template(spec.prediction_files, spec.evaluator.goals[0].definition, architecture, sample)
    numbers: dict[str, Array] = {architecture.inputs[0].id: np.arange(template.rows)[:, None]}
    (outputs,) = build_graph(*read_model(architecture, model)).run(numbers).values()
    return write_predictions(template, _format_outputs(template, outputs.astype(np.float64)))


def _format_outputs(template: Template, outputs: Array) -> list[list[str]]:
    classes = np.array(template.setup.target.exact_classes, object)
    match template.form:
        case Form.NUMBER:
            cells: Array = outputs.astype(np.float32)
        case Form.SCORE:
            cells = outputs / STEP
        case Form.CLASS:
            cells = classes[outputs.argmax(axis=1, keepdims=True) if len(classes) > 2 else 1 * (outputs > 0)]
        case Form.RANKING:  # an unlisted class has no points
            orders = np.argsort(-outputs, axis=1, kind="stable")[:, : template.metric.top_k]
            return [[" ".join(classes[order[row[order] != 0]])] for row, order in zip(outputs, orders, strict=True)]
        case Form.PROBABILITY | Form.PROBABILITIES:
            cells = _compute_probabilities(template, outputs)
    return [list(map(str, row)) for row in cells]


def _compute_probabilities(template: Template, logits: Array) -> Array:
    is_binary = template.form is Form.PROBABILITY
    log_totals = np.logaddexp(0, logits) if is_binary else np.logaddexp.reduce(logits, axis=1, keepdims=True)
    exact = np.exp(logits - log_totals)
    rounded = exact.round(DECIMALS)
    return np.asarray(np.where(compute_outputs(template.setup, template.metric, rounded) == logits, rounded, exact))
