"""Converter for CatBoost. It reads the JSON dump; `catboost_categories` converts the categorical features."""

import json
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, elementwise
from zarathustra.converters.graph.builder import Array, require
from zarathustra.converters.graph.forests import Tree
from zarathustra.converters.libraries.catboost_categories import (
    Dump,
    compute_counters,
    convert_categories,
    list_spellings,
)
from zarathustra.converters.outputs import Kind, Prediction, normalize
from zarathustra.converters.tabular.columns import Columns, require_numbers
from zarathustra.converters.tabular.features import Feature, Frame
from zarathustra.converters.tabular.splits import Forest, convert_forest

SOFTMAX: Final = ("Logloss", "CrossEntropy", "MultiClass", "Focal")
ONE_VERSUS_ALL: Final = "MultiClassOneVsAll"
LOG_LINK: Final = ("Poisson", "Tweedie")
IDENTITY_LINK: Final = ("RMSE", "MAE", "MAPE", "Quantile", "Expectile", "Huber", "LogCosh", "Lq", "MultiRMSE")


def load(content: bytes) -> Any:
    import catboost

    with TemporaryDirectory() as folder:
        (path := Path(folder, "model")).write_bytes(content)
        return catboost.CatBoost().load_model(str(path), "cbm" if content.startswith(b"CBM1") else "json")


def list_inputs(model: Any) -> tuple[int, Sequence[str] | None]:
    return len(model.feature_names_), model.feature_names_


def predict(model: Any, table: Any) -> Any:
    loss = _get_loss(model)
    kind = "Probability" if loss in (*SOFTMAX, ONE_VERSUS_ALL) else "Exponent" if loss in LOG_LINK else "RawFormulaVal"
    return model.predict(table, prediction_type=kind)


def _get_loss(model: Any) -> str:
    metadata = model.get_metadata()
    if "params" in metadata:
        return str(model.get_all_params()["loss_function"]).partition(":")[0]
    require("loss_function" in metadata, "the models that CatBoost summed must all have the same loss")
    return str(json.loads(metadata["loss_function"])["type"])


def convert(model: Any, frame: Frame, columns: Columns) -> Prediction:
    loss, frame = _get_loss(model), require_numbers(frame)
    require(loss in (*SOFTMAX, ONE_VERSUS_ALL, *LOG_LINK, *IDENTITY_LINK), f"CatBoost's loss {loss} is not supported")
    has_text = model.get_text_feature_indices() or model.get_embedding_feature_indices()
    require(not has_text, "CatBoost's text and embedding features are not supported")
    categorical = model.get_cat_feature_indices()
    frame = Frame(
        tuple(columns.apply_steps(one) if at in categorical else one for at, one in enumerate(frame.features))
    )
    dump = _dump(model, {text for one in frame.select(categorical).features for text in list_spellings(one, columns)})
    features, splits = _list_splits(dump, frame, columns)
    trees = [_read_oblivious(tree, splits) for tree in dump.get("oblivious_trees", ())]
    trees += [_read_nested(tree, splits) for tree in dump.get("trees", ())]
    scale, bias = dump["scale_and_bias"]
    saw_gaps = dict(enumerate(one["has_nans"] for one in dump["features_info"].get("float_features", ())))
    forest = Forest([trees], saw_gaps=saw_gaps)
    scores = affine(convert_forest(forest, Frame(tuple(features)), columns), scale, bias or 0)
    if loss == ONE_VERSUS_ALL:
        return Prediction(normalize(elementwise("Sigmoid", scores)), Kind.PROBABILITIES, list(model.classes_))
    if loss in SOFTMAX:
        threshold = model.get_metadata().get("binclass_probability_threshold", None)
        return Prediction(scores, Kind.LOGITS, list(model.classes_), threshold and float(threshold))
    return Prediction(elementwise("Exp", scores) if loss in LOG_LINK else scores, Kind.VALUES)


def _dump(model: Any, spellings: set[str]) -> Dump:
    """Return a CatBoost model's JSON dump, including the hash of each category string in `spellings`.

    CatBoost stores categories only as hashes. It adds a string-to-hash table to the dump if it is given a
    `catboost.Pool` that contains the strings.
    """
    import catboost

    pool = None
    if spellings:
        cells = np.zeros((len(spellings), len(model.feature_names_)), object)
        cells[:, model.get_cat_feature_indices()] = np.array(sorted(spellings), object)[:, None]
        pool = catboost.Pool(cells, cat_features=model.get_cat_feature_indices(), feature_names=model.feature_names_)
    with TemporaryDirectory() as folder:
        model.save_model(str(path := Path(folder, "model.json")), "json", pool=pool)
        return dict(json.loads(path.read_bytes()))


def _list_splits(dump: Dump, frame: Frame, columns: Columns) -> tuple[list[Feature], Array]:
    """Return the trees' features, and (feature, threshold, missing_right) for each `split_index` of the dump."""
    info = dump["features_info"]
    features: list[Feature] = []
    splits: list[tuple[int, float, bool]] = []

    def add(feature: Feature, borders: Iterable[float], *, missing_right: bool = False) -> None:
        splits.extend((len(features), float(np.float32(border)), missing_right) for border in borders)
        features.append(feature)

    for one in info.get("float_features", ()):
        is_high = one["nan_value_treatment"] == "AsTrue"
        add(frame.features[one["flat_feature_index"]], one["borders"] or (), missing_right=is_high)
    hashed = convert_categories(dump, frame, columns)
    for feature, one in zip(hashed, info.get("categorical_features", ()), strict=True):
        for value in one.get("values", ()):
            add(feature.encode(np.equal(feature.values, value).astype(np.float32)), [0.5])
    for feature, borders in compute_counters(dump, frame, hashed, columns):
        add(feature, borders)
    return features, np.array(splits).reshape(-1, 3)


def _read_oblivious(dump: Dump, splits: Array) -> Tree:
    """Convert a symmetric (oblivious) tree to a complete binary tree. The last split in the dump is the root."""
    levels = [split["split_index"] for split in reversed(dump["splits"] or ())]
    left, depths = _list_complete_nodes(len(levels))
    chosen = np.concatenate([splits[levels], np.zeros((1, 3))])[depths]
    leaves = np.array(dump["leaf_values"], np.float64).reshape(2 ** len(levels), -1)
    return _build_tree(left, chosen, np.concatenate([0 * leaves[1:], leaves]))


@cache
def _list_complete_nodes(depth: int) -> tuple[Array, Array]:
    """Return the left child and the depth of each node of a complete binary tree."""
    depths = np.repeat(np.arange(depth + 1), 2 ** np.arange(depth + 1))
    return np.where(depths < depth, 2 * np.arange(len(depths)) + 1, -1), depths


def _read_nested(root: Mapping[str, Any], splits: Array) -> Tree:
    nodes, left = [root], []
    for node in nodes:  # grows while it is read
        left.append(len(nodes) if "split" in node else -1)
        nodes += [node["left"], node["right"]] if "split" in node else []
    chosen = np.array([splits[node["split"]["split_index"]] if "split" in node else np.zeros(3) for node in nodes])
    values = np.array(np.broadcast_arrays(*(np.atleast_1d(node.get("value", 0)) for node in nodes)))
    return _build_tree(np.array(left), chosen, values)


def _build_tree(left: Array, splits: Array, values: Array) -> Tree:
    feature, threshold, missing_right = splits.T
    return Tree(left, left + 1, feature, threshold, missing_right, values)
