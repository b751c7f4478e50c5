"""Trains the usual baseline on the training file of a prediction competition, and predicts its test file."""

from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.authoring.competitions.baseline import explain_weak_baseline, train_baseline
from zarathustra.authoring.competitions.hidden_rows import build_problem
from zarathustra.authoring.competitions.layout import lay_out_training_rows
from zarathustra.converters.outputs import compute_probabilities
from zarathustra.datasets.categories import list_categories
from zarathustra.datasets.tables.table import Table, find_column
from zarathustra.drafting.baselines.extreme_targets import leave_out_extreme_targets
from zarathustra.drafting.options import Options
from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import apply_preprocessing, match_categories
from zarathustra.kinds.loading import load_table_and_split_keys
from zarathustra.kinds.predictions.targets import convert_booleans
from zarathustra.kinds.predictions.trained_baseline import TrainedBaseline
from zarathustra.kinds.registry import get_kind
from zarathustra.scoring.engines import build_graph

MIN_SHARE: Final = 0.005  # of a tag, whose regression can leave the range of probabilities


def predict_test_file(training: Path, test: Path, options: Options) -> TrainedBaseline:
    """Train the best built-in model for `options.metric`, and return its predictions. Raises Invalid."""
    table, keys = load_table_and_split_keys(training, options)
    tag_classes: tuple[str, ...] = ()
    if options.other_targets and options.has_classes:  # models have no tags, so each becomes a regression on 0 and 1
        table, tag_classes = _encode_tags(table, options)
        options = replace(options, has_classes=False, metric="mse", positive_class=None)
    layout = lay_out_training_rows(table, keys, options)
    fitted = layout.preprocessing
    problem = build_problem(layout.architecture, fitted, layout.training, layout.evaluator, layout.folds)
    problem = leave_out_extreme_targets(problem, {})
    model, validation = train_baseline(problem, is_linear=False, progress=options.progress)

    inputs = apply_preprocessing(fitted, get_kind(fitted).read_inputs(test).columns)
    graph = build_graph(*read_model(parse_open_architecture(layout.architecture), model))
    (outputs,) = graph.run({INPUT: inputs}).values()
    if fitted.target.classes:
        values = compute_probabilities(outputs, are_logits=True)[:, None]
    elif tag_classes:
        shares = outputs.clip(MIN_SHARE, 1 - MIN_SHARE)
        values = np.stack([1 - shares, shares], axis=2)
    else:
        values = outputs
    weakness = explain_weak_baseline(fitted) or " ".join(map(str, validation.findings))
    return TrainedBaseline(validation.baseline, values, fitted.target.classes or tag_classes, weakness)


def _encode_tags(table: Table, options: Options) -> tuple[Table, tuple[str, ...]]:
    """Return the table with 0 and 1 in its target columns, and the two classes that these stand for."""
    names = [table.target, *(find_column(name, list(table.columns)) for name in options.other_targets)]
    tags = {name: convert_booleans(table.columns[name]) for name in names}
    classes = list_categories(np.concatenate(list(tags.values())))
    codes = {name: match_categories(classes, values).astype(np.float64) for name, values in tags.items()}
    return replace(table, columns={**table.columns, **codes}), classes
