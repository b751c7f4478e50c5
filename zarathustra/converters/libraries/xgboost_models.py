"""Converter for XGBoost. It reads the binary JSON dump."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import accumulate, pairwise
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, elementwise
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.forests import Tree, below, pack_rows
from zarathustra.converters.libraries.ubjson import parse_ubjson
from zarathustra.converters.outputs import Kind, Prediction, label_prediction
from zarathustra.converters.tabular.columns import Columns, encode_codes, require_numbers
from zarathustra.converters.tabular.features import FILL, Feature, Frame, project
from zarathustra.converters.tabular.splits import Forest, convert_forest

IDENTITY_LINK: Final = tuple(
    f"reg:{loss}error" for loss in ("squared", "squaredlog", "pseudohuber", "absolute", "quantile")
)
LOG_LINK: Final = ("count:poisson", "reg:gamma", "reg:tweedie")
LOGIT_LINK: Final = ("binary:logistic", "reg:logistic")
SOFTMAX: Final = ("multi:softprob", "multi:softmax")
RAW_SCORES: Final = ("binary:logitraw", "rank:pairwise", "rank:ndcg", "rank:map")
INDEX_TYPES: Final = dict(enumerate(("f4", "f8", "i1", "u1", "i2", "u2", "i4", "u4", "i8", "u8"), start=7))

Dump = Mapping[str, Any]


def load(content: bytes) -> Any:
    import xgboost

    return xgboost.Booster(model_file=bytearray(content))


def list_inputs(model: Any) -> tuple[int, Sequence[str] | None]:
    booster = _get_booster(model)
    return booster.num_features(), booster.feature_names


def predict(model: Any, table: Any) -> Any:
    import xgboost

    if _get_booster(model) is not model:
        return getattr(model, "predict_proba", model.predict)(table)
    data = xgboost.DMatrix(table, enable_categorical=True, feature_types=model.feature_types)
    has_labels = json.loads(model.save_config())["learner"]["objective"]["name"] == "multi:softmax"
    rounds = (0, _count_rounds(model))
    found = model.predict(data, output_margin=has_labels, validate_features=False, iteration_range=rounds)
    return np.exp(found - found.max(axis=1, keepdims=True)) if has_labels else found


def _count_rounds(model: Any) -> int:
    """Return the number of boosting rounds to use, or 0 for all.

    Only XGBoost's scikit-learn wrappers stop at the best iteration.
    """
    booster = _get_booster(model)
    best = booster.attr("best_iteration")
    return int(best) + 1 if best and (booster is not model or booster.attr("scikit_learn")) else 0


def _get_booster(model: Any) -> Any:
    return model.get_booster() if hasattr(model, "get_booster") else model


def convert(model: Any, frame: Frame, columns: Columns) -> Prediction:
    booster, frame = _get_booster(model), require_numbers(frame)
    learner = parse_ubjson(booster.save_raw("ubj"))["learner"]
    objective, sizes, dump = learner["objective"]["name"], learner["learner_model_param"], learner["gradient_booster"]
    is_known = objective in (*IDENTITY_LINK, *LOG_LINK, *LOGIT_LINK, *SOFTMAX, *RAW_SCORES)
    require(is_known, f"XGBoost's objective {objective} is not supported")
    count = max(int(sizes["num_class"]), int(sizes.get("num_target", 1)))
    require(count == 1 or objective not in LOGIT_LINK, "multi-label classification is not supported")
    if dump["name"] == "gblinear":
        weights = np.reshape(dump["model"]["weights"], (-1, count))
        scores = project(frame.then(FILL, [0.0] * len(frame.features)), weights[:-1].T, weights[-1])
    else:
        frame = _encode_categories(frame, learner, columns)
        scores = convert_forest(_read_forest(model, dump, frame, count), frame, columns)
    base = np.array(json.loads(sizes["base_score"]), np.float32).astype(np.float64)
    return label_prediction(model, *_apply_link(scores, base, objective))


def _read_forest(model: Any, dump: Dump, frame: Frame, count: int) -> Forest:
    inner = dump.get("gbtree", dump)["model"]
    stop = inner["iteration_indptr"][_count_rounds(model) or -1]
    weights = list(dump.get("weight_drop", inner.get("weight_drop", ()))) or [1] * stop  # of dart
    trees = [_read_tree(tree, weight) for tree, weight in zip(inner["trees"][:stop], weights, strict=False)]
    count = count if not trees or np.shape(trees[0].value)[1] == 1 else 1
    groups = [[tree for tree, at in zip(trees, inner["tree_info"], strict=False) if at == one] for one in range(count)]
    marker = float(np.float32(getattr(model, "missing", np.nan)))
    numbers = ({0.0} if frame.is_sparse else set()) | (set() if np.isnan(marker) else {marker})
    missing = dict.fromkeys(range(len(frame.features)), numbers)
    return Forest(groups, splits_at_values=True, missing=missing, saw_gaps=_infer_gaps(_get_booster(model)))


def _infer_gaps(booster: Any) -> dict[int, bool]:
    """Return which features may have had NaN in training. Only the dtypes of a DataFrame tell."""
    return {index: kind not in ("int", "i") for index, kind in enumerate(booster.feature_types or ())}


def _read_tree(dump: Dump, weight: float) -> Tree:
    left, right = np.array(dump["left_children"]), np.array(dump["right_children"])
    numbers = np.array(dump["split_conditions"], np.float32)  # a leaf's is its value
    values = numbers[:, None]
    if (width := int(dump["tree_param"]["size_leaf_vector"])) > 1:
        values = np.reshape(dump["leaf_weights" if len(dump.get("leaf_weights", ())) else "base_weights"], (-1, width))
        values = values[np.where(left < 0, right, 0)] if "leaf_weights" in dump else values
    missing_right, categories = np.equal(dump["default_left"], 0), _read_category_sets(dump)
    return Tree(left, right, dump["split_indices"], below(numbers), missing_right, values * weight, categories)


def _read_category_sets(dump: Dump) -> dict[int, bytes]:
    nodes, codes = dump["categories_nodes"], dump["categories"]
    width = int(codes.max(initial=0)) + 1
    is_member = np.zeros((len(nodes), width), bool)
    is_member.ravel()[np.repeat(width * np.arange(len(nodes)), dump["categories_sizes"]) + codes] = True
    is_split = dump["left_children"][nodes] >= 0
    return dict(zip(nodes[is_split].tolist(), pack_rows(is_member[is_split]), strict=True))


def _encode_categories(frame: Frame, learner: Dump, columns: Columns) -> Frame:
    """Replace pandas categoricals by the model's codes. XGBoost stores their categories since version 3.1."""
    dump, features = learner["gradient_booster"], list(frame.features)
    stored = dump.get("gbtree", dump)["model"].get("cats")
    for index in [index for index, kind in enumerate(learner.get("feature_types", ())) if kind == "c"]:
        why = f"the model does not store the categories of {columns.describe(features[index])}"
        require(stored or not learner["feature_names"], f"{why}: fit it with XGBoost 3.1 or later")
        if not stored or not stored["enc"]:
            continue
        if known := _read_categories(stored["enc"][index], features[index], columns):
            features[index] = encode_codes(columns.discretize(features[index], known, is_dtype=True), known)
    return replace(frame, features=tuple(features))


def _read_categories(stored: Dump, feature: Feature, columns: Columns) -> Sequence[Any]:
    """Return a feature's categories in the order of their codes. A feature that was fitted on codes has none."""
    if "offsets" not in stored:
        return list(np.array(stored["values"]).astype(INDEX_TYPES.get(stored["type"], "i8")))  # it insists on the dtype
    # Before XGBoost 3.5, the names' bytes are signed, and are stored as "values".
    content = np.array(stored["utf8_bytes" if "utf8_bytes" in stored else "values"]).astype(np.uint8).tobytes()
    labels = columns.get_labels(feature)
    # XGBoost 3.2 counts characters where it means bytes, which garbles the names from the first that is not ASCII.
    for order in (list(labels), sorted(labels)):
        offsets = list(accumulate(map(len, order), initial=0))
        if offsets == list(stored["offsets"]) and "".join(order).encode().startswith(content):
            return order
    known = [content[start:stop].decode(errors="replace") for start, stop in pairwise(stored["offsets"])]
    is_intact = all(name.isascii() or name in labels for name in known)
    why = f"XGBoost has garbled the non-ASCII categories of {columns.describe(feature)}"
    require(is_intact, f"{why}: fit it on all of the project's categories")
    return known


def _apply_link(scores: Value, base: Array, objective: str) -> tuple[Value, Kind]:
    """Add the base score, which is stored as a prediction and not as a margin, and apply the inverse link."""
    if objective in LOG_LINK:
        return elementwise("Exp", affine(scores, shift=np.log(base))), Kind.VALUES
    if objective in LOGIT_LINK:
        logit = affine(scores, shift=np.log(base / (1 - base)))
        return (logit, Kind.LOGITS) if objective == "binary:logistic" else (elementwise("Sigmoid", logit), Kind.VALUES)
    kind = Kind.LOGITS if objective in SOFTMAX else Kind.SCORES if objective in RAW_SCORES else Kind.VALUES
    return affine(scores, shift=base), kind
