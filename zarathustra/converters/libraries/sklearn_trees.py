"""Converters for scikit-learn's decision trees, forests and boosted trees."""

from collections.abc import Iterable
from typing import Any

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, elementwise
from zarathustra.converters.graph.builder import Array, require
from zarathustra.converters.graph.forests import Tree
from zarathustra.converters.outputs import Kind, Prediction
from zarathustra.converters.tabular.codes import infer_gaps
from zarathustra.converters.tabular.columns import Columns, encode_codes
from zarathustra.converters.tabular.features import Frame
from zarathustra.converters.tabular.splits import Forest, convert_forest


def convert_averaged(model: Any, frame: Frame, columns: Columns) -> Prediction:
    """Convert a single tree, a random forest or extra trees."""
    members, is_classifier = getattr(model, "estimators_", [model]), hasattr(model, "classes_")
    require(not is_classifier or model.n_outputs_ == 1, "multi-output classification is not supported")
    # Two classes need only the second one's probability, which halves the leaves.
    kept = slice(1, 2) if is_classifier and len(model.classes_) == 2 else slice(None)
    trees = [_read_tree(one, _get_values(one)[:, kept] / len(members)) for one in members]
    value = convert_forest(Forest([trees], saw_gaps=_infer_gaps(members)), frame, columns)
    return (
        Prediction(value, Kind.PROBABILITIES, list(model.classes_)) if is_classifier else Prediction(value, Kind.VALUES)
    )


def _get_values(member: Any) -> Array:
    return np.asarray(member.tree_.value.reshape(member.tree_.node_count, -1))


def _read_tree(member: Any, values: Array) -> Tree:
    tree = member.tree_
    missing_right = tree.missing_go_to_left == 0
    return Tree(tree.children_left, tree.children_right, tree.feature, tree.threshold, missing_right, values)


def _infer_gaps(members: Iterable[Any]) -> dict[int, bool]:
    splits = []
    for tree in (member.tree_ for member in members):
        is_left_larger = tree.n_node_samples[tree.children_left] > tree.n_node_samples[tree.children_right]
        arrays = (tree.feature, tree.threshold, tree.missing_go_to_left, is_left_larger)
        splits.append([one[tree.children_left >= 0] for one in arrays])
    return infer_gaps(*map(np.concatenate, zip(*splits, strict=True)))


def convert_gradient_boosting(model: Any, frame: Frame, columns: Columns) -> Prediction:
    require(model.init in (None, "zero"), "GradientBoosting with an init estimator is not supported")
    groups = [[_read_tree(one, _get_values(one) * model.learning_rate) for one in row] for row in model.estimators_.T]
    base = model._raw_predict_init(np.zeros((1, model.n_features_in_), np.float32))[0]
    scores = affine(convert_forest(Forest(groups), frame, columns), shift=base)
    if not hasattr(model, "classes_"):
        return Prediction(scores, Kind.VALUES)
    return Prediction(affine(scores, 2 if model.loss == "exponential" else 1), Kind.LOGITS, list(model.classes_))


def convert_adaboost(model: Any, frame: Frame, columns: Columns) -> Prediction:
    require(all(hasattr(one, "tree_") for one in model.estimators_), "AdaBoost is supported only with decision trees")
    count = len(model.classes_)
    votes = np.where(np.eye(count), 1, -1 / (count - 1)) / (count - 1) / model.estimator_weights_.sum()
    pairs = zip(model.estimators_, model.estimator_weights_, strict=False)
    trees = [_read_tree(one, weight * votes[_get_values(one).argmax(axis=1)]) for one, weight in pairs]
    return Prediction(convert_forest(Forest([trees]), frame, columns), Kind.LOGITS, list(model.classes_))


def convert_histogram_boosting(model: Any, frame: Frame, columns: Columns) -> Prediction:
    """Convert a scikit-learn HistGradientBoosting classifier or regressor.

    These estimators internally move categorical columns to the front and renumber their categories, so the conversion
    does the same.
    """
    if model.is_categorical_ is not None:
        categories = model._preprocessor.named_transformers_["encoder"].categories_
        pairs = zip(frame.select(np.flatnonzero(model.is_categorical_)).features, categories, strict=True)
        encoded = [_encode_categories(feature, known, columns) for feature, known in pairs]
        frame = Frame((*encoded, *frame.select(np.flatnonzero(~model.is_categorical_)).features))
    groups = [list(map(_read_predictor, group)) for group in zip(*model._predictors, strict=True)]
    forest = Forest(groups, np.float64, saw_gaps=_infer_histogram_gaps(model))
    scores = affine(convert_forest(forest, frame, columns), shift=model._baseline_prediction.ravel())
    if hasattr(model, "classes_"):
        return Prediction(scores, Kind.LOGITS, list(model.classes_))
    return Prediction(elementwise("Exp", scores) if model.loss in ("poisson", "gamma") else scores, Kind.VALUES)


def _infer_histogram_gaps(model: Any) -> dict[int, bool]:
    splits = []
    for nodes in (predictor.nodes for iteration in model._predictors for predictor in iteration):
        is_left_larger = nodes["count"][nodes["left"]] > nodes["count"][nodes["right"]]
        arrays = (nodes["feature_idx"], nodes["num_threshold"], nodes["missing_go_to_left"], is_left_larger)
        splits.append([one[nodes["is_leaf"] == 0] for one in arrays])
    return infer_gaps(*map(np.concatenate, zip(*splits, strict=True)))


def _encode_categories(feature: Any, known: Array, columns: Columns) -> Any:
    present = [one for one in known.tolist() if one is not None and one == one]  # noqa: PLR0124 (NaN among strings)
    return encode_codes(columns.discretize(feature, present), present)


def _read_predictor(predictor: Any) -> Tree:
    nodes = predictor.nodes
    sets = np.flatnonzero(nodes["is_categorical"] & ~nodes["is_leaf"].astype(bool)).tolist()
    categories = {node: (~predictor.raw_left_cat_bitsets[nodes["bitset_idx"][node]]).tobytes() for node in sets}
    left, missing_right = (
        np.where(nodes["is_leaf"], -1, nodes["left"].astype(np.int64)),
        nodes["missing_go_to_left"] == 0,
    )
    right, values = nodes["right"].astype(np.int64), nodes["value"][:, None]
    return Tree(left, right, nodes["feature_idx"], nodes["num_threshold"], missing_right, values, categories)
