"""Converter for LightGBM. It reads the text dump, which ends at the best iteration, as `predict` does."""

import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, clip, elementwise, multiply
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.forests import Tree
from zarathustra.converters.outputs import Kind, Prediction, label_prediction, normalize
from zarathustra.converters.tabular.columns import Columns, encode_codes, require_numbers
from zarathustra.converters.tabular.features import Feature, Frame
from zarathustra.converters.tabular.splits import Forest, convert_forest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import match_categories

IDENTITY_LINK: Final = ("regression", "regression_l1", "huber", "fair", "quantile", "mape")
LOG_LINK: Final = ("poisson", "gamma", "tweedie")
RAW_SCORES: Final = ("custom", "lambdarank", "rank_xendcg")
CATEGORICAL, DEFAULT_LEFT = 1, 2  # bits of a split's decision type; the next two bits say what is missing
NOTHING_MISSING, ZERO_MISSING = 0, 1


def load(content: bytes) -> Any:
    import lightgbm

    if b"\nend of parameters" not in content:  # LightGBM can crash on it
        raise ValueError("it is truncated")
    return lightgbm.Booster(model_str=content.decode().replace("\r\n", "\n"))


def list_inputs(model: Any) -> tuple[int, Sequence[str] | None]:
    names = _get_booster(model).feature_name()
    return len(names), names


def predict(model: Any, table: Any) -> Any:
    return _get_booster(model).predict(table)


def _get_booster(model: Any) -> Any:
    return model if hasattr(model, "model_to_string") else model.booster_


def convert(model: Any, frame: Frame, columns: Columns) -> Prediction:
    booster, frame = _get_booster(model), require_numbers(frame)
    text = _dump(booster)
    header, *dumps = map(_parse_fields, text.partition("\nend of trees")[0].split("\nTree="))
    require(all(dump.get("is_linear", "0") == "0" for dump in dumps), "LightGBM's linear_tree is not supported")
    frame = _encode_categories(frame, booster.pandas_categorical or [], _list_categorical(header, text), columns)
    trees, count = _parse_trees(dumps), int(header["num_tree_per_iteration"])
    kinds = _find_missing_kinds(dumps)
    zeros = {feature: (0.0,) for feature, kind in kinds.items() if kind == ZERO_MISSING}
    is_telling = not zeros and "[use_missing: 0]" not in text
    saw_gaps = {feature: kind != NOTHING_MISSING for feature, kind in kinds.items() if is_telling}
    forest = Forest([trees[group::count] for group in range(count)], np.float64, missing=zeros, saw_gaps=saw_gaps)
    scores = convert_forest(forest, frame, columns)
    if "average_output" in header:
        scores = affine(scores, count / len(trees))
    value, kind = _apply_link(scores, header.get("objective") or "custom")
    return label_prediction(model, value, kind)


def _dump(booster: Any) -> str:
    """Return the text dump. `model_to_string` would build a large one twice, the first time to learn its length."""
    with TemporaryDirectory() as folder:
        if not folder.isascii():  # LightGBM cannot open such a path on Windows
            return str(booster.model_to_string())
        booster.save_model(path := Path(folder, "model.txt"))
        return path.read_bytes().decode()


def _parse_fields(text: str) -> dict[str, str]:
    return {key: value for key, _, value in (line.partition("=") for line in text.split("\n"))}


def _parse_array(dumps: Sequence[Mapping[str, str]], name: str, dtype: type = np.int64) -> Array:
    """Parse a field of several trees into one array."""
    return np.fromstring(" ".join(dump[name] for dump in dumps if dump.get(name)), dtype, sep=" ")


def _parse_trees(dumps: Sequence[Mapping[str, str]]) -> list[Tree]:
    """Parse the trees of the text dump, each with splits before leaves. A negative child index c means leaf ~c."""
    counts, thresholds = _parse_array(dumps, "num_leaves") - 1, _parse_array(dumps, "threshold", float)
    left, right = (_parse_array(dumps, name) for name in ("left_child", "right_child"))
    left, right = (np.where(child < 0, np.repeat(counts, counts) + ~child, child) for child in (left, right))
    decisions = _parse_array(dumps, "decision_type")
    is_set = decisions & CATEGORICAL > 0
    missing_right = np.where(decisions >> 2 == NOTHING_MISSING, thresholds < 0, decisions & DEFAULT_LEFT == 0)
    # LightGBM sends the members of a set left, and everything else right, so the children change places.
    left, right = np.where(is_set, right, left), np.where(is_set, left, right)
    arrays = (left, right, _parse_array(dumps, "split_feature"), thresholds, missing_right & ~is_set, is_set)
    leaf_positions, bounds = np.repeat(np.cumsum(counts), counts + 1), pairwise([0, *np.cumsum(2 * counts + 1)])
    nodes = [np.insert(one, leaf_positions, False if one.dtype == bool else -1) for one in arrays]
    nodes.append(np.insert(np.zeros(len(left)), leaf_positions, _parse_array(dumps, "leaf_value", float)))
    return [_build_tree(dump, [one[a:b] for one in nodes]) for dump, (a, b) in zip(dumps, bounds, strict=True)]


def _build_tree(dump: Mapping[str, str], nodes: Sequence[Array]) -> Tree:
    left, right, features, thresholds, missing_right, is_set, values = nodes
    words = _parse_array([dump], "cat_threshold").astype("<u4").tobytes()
    sets = [words[start:stop] for start, stop in pairwise((4 * _parse_array([dump], "cat_boundaries")).tolist())]
    categories = {node: sets[int(thresholds[node])] for node in np.flatnonzero(is_set).tolist()}
    return Tree(left, right, features, thresholds, missing_right, values[:, None], categories)


def _find_missing_kinds(dumps: Sequence[Mapping[str, str]]) -> dict[int, int]:
    """Return what counts as missing in each feature that has a numeric split."""
    features, decisions = _parse_array(dumps, "split_feature"), _parse_array(dumps, "decision_type")
    is_numeric = decisions & CATEGORICAL == 0
    return dict(zip(features[is_numeric].tolist(), (decisions[is_numeric] >> 2).tolist(), strict=True))


def _list_categorical(header: Mapping[str, str], text: str) -> set[int]:
    """Return the indices of the features that a LightGBM model treats as categorical.

    A categorical feature that was constant in training appears only in the dump's `categorical_feature` parameter, so
    that is read too.
    """
    infos, listed = header["feature_infos"].split(" "), re.search(r"\[categorical_feature: ([\d,]+)\]", text)
    found = {index for index, info in enumerate(infos) if info != "none" and not info.startswith("[")}
    return found | set(map(int, listed[1].split(",") if listed else ()))


def _encode_categories(frame: Frame, lists: Sequence[Sequence[Any]], declared: set[int], columns: Columns) -> Frame:
    """Replace pandas categoricals by the model's codes.

    LightGBM stores the category lists in column order, but not which columns they belong to. `declared` has the columns
    that it treats as categorical, which excludes ordered categoricals.
    """
    features = list(frame.features)
    computed = declared | {index for index, feature in enumerate(features) if feature.categories}
    labelled = {index for index, feature in enumerate(features) if columns.get_labels(feature)}
    for candidates in (sorted(computed), sorted(computed | labelled)):
        first = _match_categories_to_columns(lists, candidates, features, columns)
        if (
            len(first) == len(lists)
            and first == _match_categories_to_columns(lists[::-1], candidates[::-1], features, columns)[::-1]
        ):
            for index, known in zip(first, lists, strict=True):
                features[index] = encode_codes(columns.discretize(features[index], known, is_dtype=True), known)
            return Frame(tuple(features))
    raise Invalid(
        Reason.BAD_SHAPE,
        "the categories in the LightGBM model do not identify the project's columns. Fit it on the project's "
        "categories, in unordered categorical columns",
    )


def _match_categories_to_columns(
    lists: Sequence[Sequence[Any]], candidates: Sequence[int], features: Sequence[Feature], columns: Columns
) -> list[int]:
    """Match each of the model's category lists, in order, to the next candidate column that fits it."""
    if len(candidates) == len(lists) and not any(columns.get_labels(feature) for feature in features):
        return list(candidates)
    remaining, found = iter(candidates), []
    for known in lists:
        fitting = (index for index in remaining if _could_match_labels(known, features[index], columns))
        found += [index] if (index := next(fitting, None)) is not None else []
    return found


def _could_match_labels(known: Sequence[Any], feature: Feature, columns: Columns) -> bool:
    labels = feature.categories or columns.get_labels(feature)
    texts = [one for one in known if isinstance(one, str) and not re.fullmatch(r"-?[\d.]+|nan", one)]
    return not texts or bool((match_categories(labels, np.array(texts, object)) >= 0).any())


def _apply_link(scores: Value, objective: str) -> tuple[Value, Kind]:
    name, *options = objective.split(" ")
    slope = float(dict(option.partition(":")[::2] for option in options).get("sigmoid", 1))
    if name in IDENTITY_LINK and "sqrt" in options:  # reg_sqrt: the square, with the score's sign
        return multiply(scores, add(clip(scores, 0), clip(affine(scores, -1), 0))), Kind.VALUES
    if name in IDENTITY_LINK:
        return scores, Kind.VALUES
    if name in LOG_LINK:
        return elementwise("Exp", scores), Kind.VALUES
    if name in ("binary", "multiclass", "cross_entropy"):
        return affine(scores, slope), Kind.LOGITS
    if name == "multiclassova":
        return normalize(elementwise("Sigmoid", affine(scores, slope))), Kind.PROBABILITIES
    require(name in RAW_SCORES, f"LightGBM's objective {name} is not supported")
    return scores, Kind.SCORES
