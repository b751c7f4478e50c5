"""The mapping between a project's columns and the table that a library's model was fitted on."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import RawColumn, match_categories
from zarathustra.sdk.converters.builder import Array, Value, require
from zarathustra.sdk.converters.features import FILL, WIDEN, Feature, Frame
from zarathustra.sdk.converters.precision import Evidence, Reading, read_as_float32

# Placeholders that users commonly substitute for a missing category before fitting a model.
MISSING_LABELS: Final = ("nan", "NaN", "<NA>", "None", "NA", "N/A", "", "-1", "-999", "?", "__missing__")
MISSING_WORDS: Final = tuple(form for word in ("missing", "unknown") for form in (word, word.title(), word.upper()))
IGNORED: Final = -1  # the index of a column that the model ignores, and whose name is therefore ""


class Columns:
    """Maps a model's input columns to the project's, and collects test values for verifying the conversion.

    `names` are the columns of the DataFrame that the model was fitted on. Without them, columns are matched by
    position. `described` lists the project's columns, and is empty if the project has no raw table.
    """

    def __init__(
        self,
        x: Value,
        described: Sequence[RawColumn],
        names: Sequence[str] | None,
        *,
        rows: Array | None = None,
        read: Reading = read_as_float32,
    ) -> None:
        self.x, self.described, self.names = x, described, names
        self.read, self.evidence = read, Evidence()  # the assumed training precision, and clues to it
        self.rows = np.empty((0, x.size), np.float32) if rows is None else rows
        self.indices = _match_names(names, described) if names and described else list(range(x.size))
        self.probes: dict[int, list[Array]] = {index: [] for index in range(x.size)}  # values worth checking
        self.accepted: dict[int, Array] = {}  # for each column, the only values that the original model accepts
        self.is_exact = True  # see `Original`
        self._spelled: dict[int, Feature] = {}
        self._categories: dict[int, Sequence[Any]] = {}
        self.frame = Frame(tuple(map(self._build_input_feature, self.indices)))

    def _build_input_feature(self, index: int) -> Feature:
        labels = self.get_labels(Feature(self.x, index))
        if not labels:
            return Feature(self.x, index)
        # pandas reads categories such as "3" and "True" as numbers. An array holds the project's codes.
        codes, numbers = np.arange(len(labels), dtype=np.float32), _to_numbers(labels)
        self.probes[index].append(codes)
        values = numbers if self.names and not np.isnan(numbers).any() else codes
        return Feature(self.x, index, keys=codes, values=np.array([*values, np.nan, np.nan], np.float32))

    def is_input(self, feature: Feature) -> bool:
        return feature.source is self.x

    def get_labels(self, feature: Feature) -> tuple[str, ...]:
        """Return the category names of the project's column behind a feature.

        The result is empty if the column is not categorical, or if the feature is computed or has passed through an
        encoder.
        """
        is_raw = self.described and self.is_input(feature) and not feature.is_encoded and feature.index != IGNORED
        return self.described[feature.index].categories if is_raw else ()

    def describe(self, feature: Feature) -> str:
        return f"column {self.described[feature.index].label!r}" if self.described else f"column {feature.index}"

    def discretize(self, feature: Feature, known: Iterable[Any], *, is_dtype: bool = False) -> Feature:
        """Return a categorical version of a feature, with its values written as the model saw them in training.

        `known` lists the categories that the model was fitted on, which may be strings or numbers. `is_dtype` means
        that the model needs a pandas Categorical with these categories.
        """
        if feature.is_encoded:
            return feature
        known = list(known)
        fills = [value for function, value in feature.steps if function is FILL]
        present = [one for one in known if not _is_missing(one)]
        if not feature.is_discrete:
            is_plain = self.is_input(feature) and all(function in (FILL, WIDEN) for function, _ in feature.steps)
            require(is_plain, "a scaled or computed number cannot be used as a category")
            feature = self._map_numbers_to_categories(feature, present, fills)
        elif any(isinstance(one, str | bool | np.bool_) for one in present):
            feature = self._map_labels_to_categories(feature, present, fills)
        elif -1 in present and not fills:  # pandas gives this code to a missing value
            feature = replace(feature, values=np.append(feature.values[:-2], np.full(2, -1, np.float32)))
        if any(one is None for one in known):
            feature = replace(feature, values=np.array([*feature.values[:-1], None], object))
        self._spelled[feature.index] = feature
        if is_dtype:
            self._categories[feature.index] = known
        return feature

    def _map_numbers_to_categories(self, feature: Feature, known: list[Any], fills: list[Any]) -> Feature:
        numbers, other = _to_numbers(known), "other" if any(isinstance(one, str) for one in known) else -1e30
        missing = np.nan if fills else _find_missing_label(known, ())
        is_text = np.isnan(numbers) & np.array([one != missing and one not in fills for one in known], bool)
        if is_text.any() and not self.described:
            numbers = np.arange(len(known), dtype=np.float64)
        elif is_text.any():
            found = format_first_values(np.array(known, object)[is_text])
            why = f"{self.describe(feature)} holds numbers in the project, but the model was fitted on {found}"
            raise Invalid(Reason.BAD_SHAPE, why)
        values = [one for one, number in zip(known, numbers, strict=True) if not np.isnan(number)] or [other]
        keys = numbers[~np.isnan(numbers)].astype(np.float32)
        table = np.array([*values, other, missing], object)
        self.probes[feature.index].append(keys)
        return replace(feature, keys=keys if len(keys) else np.zeros(1, np.float32), values=table)

    def _map_labels_to_categories(self, feature: Feature, known: list[Any], fills: list[Any]) -> Feature:
        labels = self.get_labels(feature)
        missing = np.nan if fills else _find_missing_label(known, labels)
        codes = match_categories(labels, np.array([str(one) for one in known], object))
        own = [one for one in known if one != missing and one not in fills]
        if own and (codes < 0).all():
            codes = find_codes(_to_numbers(known), feature.values[:-2].tolist())
        if own and (codes < 0).all():
            why = f"{self.describe(feature)} has the categories {format_first_values(labels)}"
            raise Invalid(Reason.BAD_SHAPE, f"{why}, but the model was fitted on {format_first_values(known)}")
        values = np.array([*labels, missing, missing], object)
        # The project merges spellings that differ in case. If the model has several, the project's own wins.
        for code, one in sorted(zip(codes, known, strict=True), key=lambda pair: pair[1] == labels[pair[0]]):
            if code >= 0:
                values[code] = one
        return replace(feature, values=values)

    def build_table(self, rows: Array, read: Reading) -> Any:
        """Convert the project's encoded rows to the original model's input: an array, or a typed DataFrame."""
        features = [self._spelled.get(one.index, one) for one in self.frame.features]
        names = self.names or range(len(features))
        cells = {
            name: _decode_column(one, rows[:, one.index], read)
            for name, one in zip(names, features, strict=True)
            if name != ""
        }
        if not self.names and not self._categories and all(one.dtype != object for one in cells.values()):
            return np.column_stack(list(cells.values()))
        import pandas as pd

        table = pd.DataFrame({name: pd.Series(values, dtype=values.dtype) for name, values in cells.items()})
        for name, one in zip(names, features, strict=True):
            if (known := self._categories.get(one.index)) is not None:
                table[name] = pd.Categorical.from_codes(find_codes(cells[name], known), known)
        return table


def find_codes(values: Array, known: Sequence[Any]) -> Array:
    """Return the position of each value among a model's categories, or -1."""
    positions = {one: position for position, one in enumerate(known)}
    return np.array([positions.get(value, -1) for value in values.tolist()], np.int64)


def encode_codes(feature: Feature, known: Sequence[Any]) -> Feature:
    """Re-encode a categorical feature as indices into a model's category list. Unknown categories become NaN."""
    codes = find_codes(feature.tabulate(), known)
    return feature.encode(np.where(codes < 0, np.nan, codes))


def format_first_values(values: Iterable[Any]) -> str:
    """Format the first few values of a list for an error message."""
    items = [repr(one.item() if isinstance(one, np.generic) else one) for one in values]
    return ", ".join(items[:6]) + (f" and {len(items) - 6} more" if len(items) > 6 else "")


def _decode_column(feature: Feature, x: Array, read: Reading) -> Array:
    if not feature.is_discrete:
        return read(x)
    found, values = find_codes(x, feature.keys.tolist()), feature.values
    cells = values[np.where(np.isnan(x), -1, np.where(found < 0, -2, found))]
    if values.dtype != object:
        return read(cells)
    if any(one is None or isinstance(one, str) for one in values):
        return np.asarray(cells)
    numbers = np.where((found < 0) & ~np.isnan(x), read(x), cells).astype(np.float64)
    return read(x) if np.array_equal(numbers, read(x), equal_nan=True) else numbers


def _match_names(names: Sequence[str], described: Sequence[RawColumn]) -> list[int]:
    """Match the model's column names to the project's. Case and punctuation may differ, as LightGBM changes some."""
    labels = [column.label for column in described]
    exact, folded = {label: index for index, label in enumerate(labels)}, [_normalize_name(label) for label in labels]
    counts, taken = Counter(folded), set(names)
    loose = {name: index for index, name in enumerate(folded) if counts[name] == 1 and labels[index] not in taken}
    if unknown := [name for name in names if name and name not in exact and _normalize_name(name) not in loose]:
        raise Invalid(
            Reason.BAD_SHAPE,
            f"the model needs columns that the project does not have: {format_first_values(unknown)}. Fit it on the "
            "project's columns, and put encoders and other preprocessing into a scikit-learn Pipeline",
        )
    return [IGNORED if not name else exact[name] if name in exact else loose[_normalize_name(name)] for name in names]


def _normalize_name(name: str) -> str:
    return re.sub(r'[\s_\[\]{}",:<]', "", name).casefold()


def _to_numbers(labels: Sequence[Any]) -> Array:
    """Parse each label as a number, or NaN if it is not one."""
    numbers = np.full(len(labels), np.nan)
    for position, label in enumerate(labels):
        with suppress(TypeError, ValueError):
            numbers[position] = float({"false": 0, "true": 1}.get(str(label).lower(), label))
    return np.where(np.isfinite(numbers), numbers, np.nan)


def _is_missing(value: Any) -> bool:
    return value is None or (isinstance(value, float | np.floating) and np.isnan(value))


def _find_missing_label(known: Sequence[Any], labels: Sequence[str]) -> Any:
    """Return the model's category that stands for a missing value, or NaN."""
    texts = {one for one in known if isinstance(one, str)} - set(labels)
    return next((one for one in (*MISSING_LABELS, *MISSING_WORDS) if one in texts), np.nan)
