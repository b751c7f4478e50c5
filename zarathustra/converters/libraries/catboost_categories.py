"""Converts CatBoost's categorical features and their target statistics (CTRs) into table lookups.

CatBoost knows a category by a hash of its text, and a combination of categories and binary features by a hash of their
hashes. All combinations that the project's columns can form are enumerated, and each gets an integer key.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from math import prod
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import add, linear
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.forests import Tree
from zarathustra.converters.graph.shaping import concatenate, lookup, take
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import FILL, Feature, Frame, compute_features, to_frame
from zarathustra.converters.tabular.names import MISSING_LABELS, MISSING_WORDS
from zarathustra.converters.tabular.splits import Forest, convert_forest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.scoring.float32.steps import BITS_PER_KEY

MULTIPLIER: Final = np.uint64(0x4906BA494954CB65)  # of CatBoost's hash of a combination
EMPTY_SLOT: Final = 2**64 - 1
UNSEEN_HASH: Final = 2**31 - 1
MAX_COMBINATIONS: Final = 2**24  # float32 holds all integers up to here
KEY_TREES: Final = 448  # in one node; the engine has a slower kernel for forests with over 500 outputs
SMALL_NUMBERS: Final = range(-1, 1024)  # tried as categories of a numeric column, besides those in the project's rows

Dump = Mapping[str, Any]


def list_spellings(feature: Feature, columns: Columns) -> list[str]:
    """Return every string that a categorical feature's values may have been written as during training."""
    fills = [_format_category(value) for function, value in feature.steps if function is FILL]
    return [
        *(text for style in _list_string_formats(feature, columns) for text in style),
        *MISSING_LABELS,
        *MISSING_WORDS,
        *fills,
    ]


def _list_string_formats(feature: Feature, columns: Columns) -> list[list[str]]:
    """Return the possible string formats of a feature's values, such as "1" or "1.0", the likeliest first."""
    if feature.is_encoded:
        return [[_format_category(value) for value in feature.tabulate()]]
    labels = list(columns.get_labels(feature))
    numbers = feature.values if labels else np.union1d(columns.list_rows(feature), SMALL_NUMBERS).astype(np.float32)
    present = [number for number in numbers if not np.isnan(number)]
    styles = [list(map(_format_category, present)), list(map(str, present))]
    if not labels:
        return [*styles, ["False", "True"]]
    cases = [[change(label) for label in labels] for change in (str.lower, str.upper, str.title)]
    return [labels, *styles, *cases] if columns.names else [styles[0], labels, styles[1], *cases]


def _format_category(value: Any) -> str:
    return str(int(value)) if not isinstance(value, str) and float(value).is_integer() else str(value)


def convert_categories(dump: Dump, frame: Frame, columns: Columns) -> list[Feature]:
    """Return the model's categorical features, with CatBoost's hashes of their categories as values."""
    info = dump["features_info"]
    hashes = {one["value"]: int(np.uint32(one["hash"]).view(np.int32)) for one in info.get("cat_features_hash", ())}
    converted = []
    for position, one in enumerate(info.get("categorical_features", ())):
        feature = frame.features[one["flat_feature_index"]]
        if not feature.is_encoded:
            feature = columns.discretize(
                feature, _match_string_format(feature, hashes, _list_seen_hashes(dump, position), columns)
            )
        values = [hashes.get(_format_category(value), UNSEEN_HASH) for value in feature.tabulate()]
        converted.append(feature.encode(np.array(values, np.float64)))
    return converted


def _list_seen_hashes(dump: Dump, position: int) -> set[int]:
    """Return the hashes of a feature's categories that the CatBoost model is known to have seen in training."""
    info = dump["features_info"]
    seen = set(
        _hash_combinations([np.array(info["categorical_features"][position].get("values", ()), np.int64)]).tolist()
    )
    for ctr in info.get("ctrs", ()):
        if [element.get("cat_feature_index") for element in ctr["elements"]] == [position]:
            seen |= set(_read_ctr_table(dump, ctr)[0].tolist())
    return seen


def _match_string_format(feature: Feature, hashes: Mapping[str, int], seen: set[int], columns: Columns) -> list[str]:
    """Return a feature's categories in the string format that best matches the model, plus its missing-value label."""

    def select(texts: Sequence[str]) -> list[str]:
        keys = _hash_combinations([np.array([hashes[text] for text in texts], np.int64)]).tolist()
        return [text for text, key in zip(texts, keys, strict=True) if key in seen]

    style = max(_list_string_formats(feature, columns), key=lambda texts: len(select(texts)))
    special = [text for text in select([*MISSING_LABELS, *MISSING_WORDS]) if text not in style]
    known = {*select(style), *special}
    if seen and not known:
        why = f"none of the categories that the CatBoost model knows for {columns.describe(feature)} is the project's"
        raise Invalid(Reason.BAD_SHAPE, why)
    if len(known) < len(seen) and not special and not feature.steps and np.isnan(columns.list_rows(feature)).any():
        why = f"the CatBoost model has a category for {columns.describe(feature)} that the project lacks"
        raise Invalid(Reason.BAD_SHAPE, f'{why}. If it stands for missing values, call it "missing"')
    if not columns.get_labels(feature) and seen:  # of all small numbers, keep those that occur
        occurring = set(np.unique(columns.list_rows(feature)).tolist())
        style = [text for text in style if text in known or text in ("False", "True") or float(text) in occurring]
    return [*style, *(special or ["__missing__"])]  # CatBoost rejects NaN


def _hash_combinations(parts: Sequence[Array]) -> Array:
    """Compute CatBoost's combined hash for every combination of one value from each part, in row-major order."""
    combined = np.zeros(1, np.uint64)
    for part in parts:
        combined = (MULTIPLIER * np.add.outer(combined, MULTIPLIER * part.astype(np.int64).view(np.uint64))).ravel()
    return combined


def _read_ctr_table(dump: Dump, ctr: Dump) -> tuple[Array, Array]:
    """Return a CTR table's sorted hashes and their counts, with a last row of zeros for unseen hashes."""
    table = dump["ctr_data"][ctr["identifier"]]
    cells, stride = table["hash_map"], table["hash_stride"]
    hashes = np.fromstring(" ".join(cells[::stride]), np.uint64, sep=" ")
    counts = np.array([[*cells[column::stride], 0] for column in range(1, stride)], np.float32).T
    order = np.argsort(hashes)[: np.sum(hashes != EMPTY_SLOT)]
    return hashes[order], counts[np.append(order, -1)]


@dataclass(frozen=True)
class _Combination:
    """A lookup table of CatBoost's target statistics (CTRs) for one combination of categorical features.

    Each element's value is numbered from 0. The table's key is the dot product of those digits with `strides`, and is
    less than `size`. `default` has each statistic's bin index for an unseen key. `keys` lists the keys with other bins,
    and `bins` has a row for each of them, relative to the default.
    """

    ctrs: Sequence[Dump]
    strides: Mapping[str, int]  # by the element's repr
    size: int
    keys: Array
    bins: Array
    default: Array


def compute_counters(
    dump: Dump, frame: Frame, hashed: Sequence[Feature], columns: Columns
) -> list[tuple[Feature, Array]]:
    """Convert each of CatBoost's target statistics (CTRs) to a feature and its split borders, in the dump's order."""
    ctrs = dump["features_info"].get("ctrs", ())
    if not ctrs:
        return []
    groups: dict[str, list[Dump]] = defaultdict(list)
    for ctr in ctrs:
        groups[repr(ctr["elements"])].append(ctr)
    elements = {repr(element): element for ctr in ctrs for element in ctr["elements"] if "border" not in element}
    digits = {name: _number_categories(element, hashed) for name, element in elements.items()}
    packs = _group_into_lookups([_enumerate_combination(dump, group, digits) for group in groups.values()])
    numeric = _sum_numeric_digits(dump, [one for pack in packs for one in pack], frame, columns)
    categorical, found, start = compute_features([digit for digit, _ in digits.values()]), {}, 0
    for pack in packs:
        offsets = np.cumsum([0, *(one.size for one in pack[:-1])])
        keys = linear(categorical, [[one.strides.get(name, 0) for name in digits] for one in pack], offsets)
        keys, start = add(take(numeric, start + np.arange(len(pack))), keys), start + len(pack)
        features = iter(to_frame(_look_up_ctr_bins(pack, keys, offsets)).features)
        for one in pack:
            for ctr, default in zip(one.ctrs, one.default, strict=True):
                borders = np.arange(len(ctr["borders"])) + 0.5 - default
                found[id(ctr)] = replace(next(features), is_encoded=True), borders
    return [found[id(ctr)] for ctr in ctrs]


def _number_categories(element: Dump, hashed: Sequence[Feature]) -> tuple[Feature, Array]:
    """Return a feature that numbers the values of a categorical element, and what CatBoost hashes for each number."""
    feature = hashed[element["cat_feature_index"]]
    values = np.equal(feature.values, element["value"]) if "value" in element else feature.tabulate()
    distinct, positions = np.unique(values, return_inverse=True)
    return feature.encode(positions.astype(np.float64)), distinct


def _enumerate_combination(
    dump: Dump, ctrs: Sequence[Dump], digits: Mapping[str, tuple[Feature, Array]]
) -> _Combination:
    names = [repr(element) for element in ctrs[0]["elements"]]
    parts = [digits[name][1] if name in digits else np.arange(2) for name in names]
    sizes = list(map(len, parts))
    why = "a combination of CatBoost's categorical features has too many values: lower max_ctr_complexity"
    require(prod(sizes) <= MAX_COMBINATIONS, why)
    strides = {name: prod(sizes[position + 1 :]) for position, name in enumerate(names)}
    keys, bins = _tabulate_ctr_bins(dump, ctrs, _hash_combinations(parts))
    relative = bins[:-1] - bins[-1]
    is_needed = relative.any(axis=1) | (keys == keys[0])  # a table cannot be empty
    return _Combination(ctrs, strides, prod(sizes), keys[is_needed], relative[is_needed], bins[-1])


def _group_into_lookups(combinations: Sequence[_Combination]) -> list[list[_Combination]]:
    """Group CatBoost's feature combinations so that each group fits one Lookup node.

    A model has hundreds of combinations, and the number of graph nodes is limited. The engine needs no search in a
    table whose keys are dense, so sparse combinations get their own tables.
    """
    packs: list[list[_Combination]] = []
    width = size = keys = 0  # of the last pack
    for one in sorted(combinations, key=lambda one: (len(one.ctrs), one.size / len(one.keys))):
        turns_sparse = size <= BITS_PER_KEY * keys and size + one.size > BITS_PER_KEY * (keys + len(one.keys))
        if len(one.ctrs) != width or size + one.size > MAX_COMBINATIONS or turns_sparse:
            packs.append([])
            size = keys = 0
        packs[-1].append(one)
        width, size, keys = len(one.ctrs), size + one.size, keys + len(one.keys)
    return packs


def _look_up_ctr_bins(pack: Sequence[_Combination], keys: Value, offsets: Array) -> Value:
    """Add one Lookup node that gives the relative bin indices of several CatBoost target statistics (CTRs)."""
    known = np.concatenate([one.keys + offset for one, offset in zip(pack, offsets, strict=True)])
    bins = lookup(keys, known, np.concatenate([one.bins for one in pack]))
    return bins.reshape((bins.size,))


def _sum_numeric_digits(dump: Dump, combinations: Sequence[_Combination], frame: Frame, columns: Columns) -> Value:
    """Return the part of each combination's key that comes from comparing numeric features with borders."""
    groups = [[_build_key_tree(dump, one)] for one in combinations]
    forests = [Forest(groups[start : start + KEY_TREES]) for start in range(0, len(groups), KEY_TREES)]
    return concatenate([convert_forest(forest, frame, columns) for forest in forests])


def _build_key_tree(dump: Dump, combination: _Combination) -> Tree:
    """Return an oblivious tree with a level for each border. A leaf is the sum of the exceeded borders' strides."""
    splits: list[tuple[int, float, bool]] = []
    leaves = [0]
    for element in [one for one in combination.ctrs[0]["elements"] if "border" in one]:
        info = dump["features_info"]["float_features"][element["float_feature_index"]]
        is_high, stride = info["nan_value_treatment"] == "AsTrue", combination.strides[repr(element)]
        splits += [(info["flat_feature_index"], np.float32(element["border"]).item(), is_high)] * len(leaves)
        leaves = [leaf + step for leaf in leaves for step in (0, stride)]
    left = np.array([*range(1, 2 * len(splits), 2), *[-1] * len(leaves)])
    feature, threshold, missing_right = np.transpose([*splits, *[(0, 0, False)] * len(leaves)])
    return Tree(left, left + 1, feature, threshold, missing_right, np.array([0] * len(splits) + leaves)[:, None])


def _tabulate_ctr_bins(dump: Dump, ctrs: Sequence[Dump], combined: Array) -> tuple[Array, Array]:
    """Tabulate CatBoost's target statistics (CTRs) for the category combinations that occurred in training.

    Returns their keys, and each statistic's bin index for each key, with a last row for unseen keys.
    """
    tables = {
        ctr["identifier"]: _read_ctr_table(dump, ctr) for ctr in {one["identifier"]: one for one in ctrs}.values()
    }
    stored = reduce(np.union1d, [hashes for hashes, _ in tables.values()])
    present = np.flatnonzero(stored[np.searchsorted(stored[:-1], combined)] == combined)
    if len(present) < len(stored) / 2:
        raise Invalid(Reason.BAD_SHAPE, "most categories that the CatBoost model knows are not the project's")
    bins = []
    for ctr in ctrs:
        hashes, counts = tables[ctr["identifier"]]
        places = np.searchsorted(hashes[:-1], combined[present])
        rows = counts[np.append(np.where(hashes[places] == combined[present], places, -1), -1)]
        values = _compute_statistic(ctr, rows, dump["ctr_data"][ctr["identifier"]]["counter_denominator"])
        bins.append(np.searchsorted(np.float32(ctr["borders"]), values))
    return present, np.transpose(bins)


def _compute_statistic(ctr: Dump, counts: Array, denominator: int) -> Array:
    """Compute a CatBoost target statistic (CTR) for each row of counts, in float32 as CatBoost does."""
    kind, border = ctr["ctr_type"], ctr["target_border_idx"]
    if kind in ("Counter", "FeatureFreq"):
        hits, total = counts[:, 0], np.float32(denominator)
    elif kind in ("Borders", "Buckets"):
        hits, total = (
            counts[:, border] if kind == "Buckets" else counts[:, border + 1 :].sum(axis=1),
            counts.sum(axis=1),
        )
    else:  # a mean of the target
        hits, total = counts.T
    share = (hits + ctr["prior_numerator"]) / (total + ctr["prior_denomerator"])
    return np.asarray((share + ctr["shift"]) * ctr["scale"])
