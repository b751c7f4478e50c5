"""The mapping between a project's columns and the table that a library's model was fitted on."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.precision import Evidence, Reading, read_as_float32
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.tabular.codes import PANDAS_MISSING, Clues, choose_numbers, find_placeholders
from zarathustra.converters.tabular.features import FILL, IGNORED, WIDEN, Feature, Frame, compute_features
from zarathustra.converters.tabular.names import MISSING_LABELS, MISSING_WORDS, Dummy, match_dummies, match_names
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import RawColumn, join_dates, locate_dates, match_categories

MIN_GAP_SHARE: Final = 0.01  # a model that was fitted on some of the rows may not have met rarer gaps
BATCH_ROWS: Final = 16_384
USE_A_PIPELINE: Final = "put that step into a scikit-learn Pipeline, for example as a FunctionTransformer"
DECLARE_TABLE: Final = (
    f"If you edited a column before `fit`, {USE_A_PIPELINE}. If not, pass the table of `fit` as `fitted_on` "
    "(--fitted-on), which settles it"
)


class Columns:
    """Maps a model's input columns to the project's, and collects test values for verifying the conversion.

    `names` are the columns of the DataFrame that the model was fitted on. Without them, columns are matched by
    position. `described` lists the project's columns, and is empty if the project has no raw table. `codes` overrides
    the numbers that stand for a column's categories, followed by the number for a missing value.
    """

    def __init__(
        self,
        x: Value,
        described: Sequence[RawColumn],
        names: Sequence[str] | None,
        *,
        rows: Array | None = None,
        read: Reading = read_as_float32,
        codes: Mapping[int, Array] | None = None,
    ) -> None:
        self.x, self.described, self.names = x, described, names
        self.read, self.evidence = read, Evidence()  # the assumed training precision, and clues to it
        self.clues, self._codes = Clues(), codes or {}
        self.rows = np.empty((0, x.size), np.float32) if rows is None else rows
        self.dates = locate_dates(described)
        self.probes: dict[int, list[Array]] = {index: [] for index in range(x.size)}  # values worth checking
        self.accepted: dict[int, Array] = {}  # for each column, the only values that the original model accepts
        self.is_exact = True  # see `Original`
        self.is_traced = False  # whether the model has code of its own
        self.dtypes: dict[int, str] = {}  # the pandas dtype in which that code reads a categorical column or a date
        self.uncovered: list[Value] = []  # conditions for the rows beyond the stated limits of that code's conversion
        self.rounded: list[str] = []  # the lines of that code whose results may differ in their last digits
        self.warnings: list[str] = []
        self.losses: list[str] = []  # what makes the converted model differ on a measured share of the test rows
        self.needs_categoricals: list[str] = []  # the lines that are converted wrongly if they were fitted on strings
        self._doubts: list[str] = []
        self._spelled: dict[int, Feature] = {}
        self._categories: dict[int, Sequence[Any]] = {}
        self.frame = self._build_frame()
        self.indices = [feature.index for feature in self.frame.features]

    def _build_frame(self) -> Frame:
        if not self.names or not self.described:
            frame = Frame(tuple(map(self._build_input_feature, range(self.x.size))))
            return frame.rename(self.names) if self.names and len(self.names) == self.x.size else frame
        indices = match_names(self.names, [column.label for column in self.described])
        dummies = match_dummies(self.names, self.described, self.rows)
        features = (
            self._build_dummy(dummies[name]) if name in dummies else self._build_input_feature(index)
            for name, index in zip(self.names, indices, strict=True)
        )
        return Frame(tuple(features)).rename(self.names)

    def _build_input_feature(self, index: int) -> Feature:
        labels = self.get_labels(Feature(self.x, index))
        if not labels:
            return Feature(self.x, index, is_date=bool(self.names) and index in self.dates)
        # pandas reads categories such as "3" and "True" as numbers. An array holds the project's codes.
        codes, numbers = np.arange(len(labels), dtype=np.float32), parse_labels(labels)
        self.probes[index].append(codes)
        default = np.append(numbers if self.names and not np.isnan(numbers).any() else codes, np.nan)
        values = self._codes.get(index, default)
        return Feature(self.x, index, keys=codes, values=np.append(values, values[-1]).astype(np.float32))

    def _build_dummy(self, dummy: Dummy) -> Feature:
        keys = np.array(range(len(self.described[dummy.index].categories)) or [np.nan_to_num(dummy.key)], np.float32)
        self.probes[dummy.index].append(keys)
        values = np.array([*(keys == np.float32(dummy.key)), False, np.isnan(dummy.key)], np.float32)
        return Feature(self.x, dummy.index, keys=keys).encode(values)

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
        if self.described and self.is_input(feature):
            return f"column {self.described[feature.index].label!r}"
        return f"column {feature.index if feature.name is None else repr(feature.name)}"

    def compute_rows(self, value: Value) -> Array:
        """Return a value of one element for each of the project's rows."""
        batches = (self.rows[start : start + BATCH_ROWS] for start in range(0, len(self.rows), BATCH_ROWS))
        parts = [Runner({self.x.node.input_id: batch}).run(value)[:, 0] for batch in batches]
        return np.concatenate([np.empty(0, np.float32), *parts])

    def list_rows(self, feature: Feature) -> Array:
        """Return a feature's source in each of the project's rows, before any lookup or preprocessing step."""
        return self.rows[:, feature.index] if self.is_input(feature) else self.compute_rows(feature.value)

    def has_gaps(self, index: int) -> bool:
        return bool(np.isnan(self.rows[:, index]).any())

    def discretize(self, feature: Feature, known: Iterable[Any], *, is_dtype: bool = False) -> Feature:
        """Return a categorical version of a feature, with its values written as the model saw them in training.

        `known` lists the categories that the model was fitted on, which may be strings or numbers. `is_dtype` means
        that the model needs a pandas Categorical with these categories.
        """
        if feature.is_encoded:
            return feature
        known, feature = list(known), self.apply_steps(feature)
        fills = [value for function, value in feature.steps if function is FILL]
        present = [one for one in known if not _is_missing(one)]
        may_be_filled = not fills and len(present) == len(known)
        if not feature.is_discrete:
            feature = self._map_numbers_to_categories(feature, present, fills, may_be_filled=may_be_filled)
        elif any(isinstance(one, str | bool | np.bool_) for one in present):
            feature = self._map_labels_to_categories(feature, present, fills, may_be_filled=may_be_filled)
        elif may_be_filled:
            feature = self._map_codes_to_categories(feature, present)
        if any(one is None for one in known):
            feature = replace(feature, values=np.array([*feature.values[:-1], None], object))
        if self.is_input(feature):
            self._spelled[feature.index] = feature
            self._categories |= {feature.index: known} if is_dtype else {}
        return feature

    def apply_steps(self, feature: Feature) -> Feature:
        """Return a number that is used as a category with its arithmetic done, so that it can be looked up."""
        if feature.is_discrete or all(function in (FILL, WIDEN) for function, _ in feature.steps):
            return feature
        return Feature(compute_features([feature]), 0, name=feature.name)

    def _map_numbers_to_categories(
        self, feature: Feature, known: list[Any], fills: list[Any], *, may_be_filled: bool
    ) -> Feature:
        numbers, other = parse_labels(known), "other" if any(isinstance(one, str) for one in known) else -1e30
        missing = np.nan if fills else _find_missing_label(known, ())
        if may_be_filled and _is_missing(missing) and self.is_input(feature) and self.has_gaps(feature.index):
            is_real = np.isin(numbers.astype(np.float32), self.rows[:, feature.index])
            missing = self._guess_placeholder(feature, np.array(known, object)[~is_real].tolist())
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
        if self.is_input(feature):
            self.probes[feature.index].append(keys)
        return replace(feature, keys=keys if len(keys) else np.zeros(1, np.float32), values=table)

    def _map_labels_to_categories(
        self, feature: Feature, known: list[Any], fills: list[Any], *, may_be_filled: bool
    ) -> Feature:
        labels = self.get_labels(feature)
        missing = np.nan if fills else _find_missing_label(known, labels)
        codes = match_categories(labels, np.array([str(one) for one in known], object))
        own = [one for one in known if one != missing and one not in fills]
        if own and (codes < 0).all():
            codes = find_codes(parse_labels(known), feature.values[:-2].tolist())
        if own and (codes < 0).all():
            why = f"{self.describe(feature)} has the categories {format_first_values(labels)}"
            raise Invalid(Reason.BAD_SHAPE, f"{why}, but the model was fitted on {format_first_values(known)}")
        if may_be_filled and _is_missing(missing):
            missing = self._guess_placeholder(feature, np.array(known, object)[codes < 0].tolist())
        values = np.array([*labels, missing, missing], object)
        # The project merges spellings that differ in case. If the model has several, the project's own wins.
        for code, one in sorted(zip(codes, known, strict=True), key=lambda pair: pair[1] == labels[pair[0]]):
            if code >= 0:
                values[code] = one
        return replace(feature, values=values)

    def _map_codes_to_categories(self, feature: Feature, known: list[Any]) -> Feature:
        """Handle a model whose categories are numbers: the project's codes, or the numbers that its labels denote."""
        numbers, candidates = np.array(known, np.float32), [feature.values[:-2], feature.keys]
        values = max(candidates, key=lambda one: int(np.isin(numbers, one).sum()))
        extra = np.array(known)[~np.isin(numbers, values)].tolist()
        missing = PANDAS_MISSING if PANDAS_MISSING in extra else self._guess_placeholder(feature, extra)
        return replace(feature, values=np.array([*values, missing, missing], np.float32))

    def _guess_placeholder(self, feature: Feature, extra: Sequence[Any]) -> Any:
        """Return which of a model's categories stands for a missing value, or NaN. The project has none of `extra`."""
        if not extra or not self.has_gaps(feature.index):
            return np.nan
        found = f"the model knows {format_first_values(extra)} for {self.describe(feature)}, which the project does not"
        if len(extra) > 1:
            advice = 'If one of them stands for missing values, call it "missing"'
            self._doubts.append(f"{found}. It gets none of them, not even for a missing value. {advice}")
            return np.nan
        self.warnings.append(f"{found}. It gets that category for a missing value")
        return extra[0]

    def infer_codes(self) -> dict[int, Array]:
        """Return the `codes` of the categorical columns that the model reads as numbers, if they are not the default.

        Raises Invalid if the model's thresholds show an encoding that is unknown.
        """
        typed = self._spelled.keys() | self.dtypes.keys()
        features = [one for one in self.frame.features if self.get_labels(one) and one.index not in typed]
        pairs = ((one, self._infer_column_codes(one)) for one in features)
        return {one.index: codes for one, codes in pairs if not np.array_equal(codes, one.values[:-1], equal_nan=True)}

    def _infer_column_codes(self, feature: Feature) -> Array:
        cuts = np.concatenate([np.empty(0), *self.clues.cuts[feature.index]])
        values, saw_gaps = choose_numbers(feature.values[:-2], cuts), self.clues.saw_gaps.get(feature.index)
        placeholders = find_placeholders(values, cuts)
        if len(placeholders) > (self.has_gaps(feature.index) or not len(self.rows)):
            why = f"{self.describe(feature)} was encoded before `fit` with other numbers than the project's codes"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. Use `.cat.codes`, or {USE_A_PIPELINE}")
        is_coded = np.array_equal(values, feature.keys) and not saw_gaps
        is_filled = is_coded and bool(self.names or self._has_unseen_gaps(feature.index))
        return np.append(values, placeholders or (PANDAS_MISSING if is_filled else np.nan))

    def _has_unseen_gaps(self, index: int) -> bool:
        is_common = np.isnan(self.rows[:, index]).sum() > MIN_GAP_SHARE * len(self.rows)
        return self.clues.saw_gaps.get(index) is False and bool(is_common)

    def list_doubts(self) -> list[str]:
        """Return the signs that the table was edited before `fit`. An honest model can show them too."""
        numeric = [index for index, column in enumerate(self.described) if not column.categories]
        filled = [self.described[index].label for index in numeric if self._has_unseen_gaps(index)]
        why = f"the project has missing values in {format_first_values(filled)}, but the model was fitted without any"
        found = [why] if filled else []
        if idle := [self.described[at].label for at in numeric if self.clues.has_idle_splits(at, self.rows[:, at])]:
            found.append(f"the trees split {format_first_values(idle)} outside the project's values")
        return list(dict.fromkeys([*self._doubts, *found]))

    def build_table(self, rows: Array, read: Reading) -> Any:
        """Convert the project's encoded rows to the original model's input: an array, or a typed DataFrame."""
        names = self.names or range(len(self.frame.features))
        pairs = zip(names, self.frame.features, strict=True)
        cells = {name: self._build_column(one, rows, read) for name, one in pairs if name != ""}
        if not self.names and not self._categories and all(one.dtype != object for one in cells.values()):
            return np.column_stack(list(cells.values()))
        import pandas as pd

        return pd.DataFrame({name: pd.Series(values, dtype=values.dtype) for name, values in cells.items()})

    def _build_column(self, feature: Feature, rows: Array, read: Reading) -> Any:
        x, dtype = rows[:, feature.index], self.dtypes.get(feature.index)
        if feature.index == IGNORED:
            return np.zeros(len(rows), np.float32)
        if feature.is_encoded:
            return _decode_column(feature, x, read)
        if feature.is_date:
            return join_dates(x, None if (second := self.dates[feature.index]) is None else rows[:, second])
        if dtype is not None:
            return _decode_for_traced_code(x, self.get_labels(feature), dtype)
        cells = _decode_column(self._spelled.get(feature.index, feature), x, read)
        known = self._categories.get(feature.index)
        return cells if known is None else _to_categorical(find_codes(cells, known), known)


def require_numbers(frame: Frame) -> Frame:
    """Return the input of an estimator. Raises Invalid if it has a date, or a column that the project does not have."""
    if unknown := [one.name for one in frame.features if one.index == IGNORED]:
        raise explain_unknown_columns(unknown)
    if dates := [one.name for one in frame.features if one.is_date]:
        why = f"the model reads the dates in {format_first_values(dates)} as numbers of an unknown kind"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Replace each date by its parts, and {USE_A_PIPELINE}")
    return frame


def explain_unknown_columns(names: Iterable[Any]) -> Invalid:
    return Invalid(
        Reason.BAD_SHAPE,
        f"the model needs columns that the project does not have: {format_first_values(names)}. If you computed them, "
        f"{USE_A_PIPELINE}. The group, the weight and the target are not inputs: remove them before `fit`",
    )


def _decode_for_traced_code(x: Array, labels: Sequence[str], dtype: str) -> Any:
    if not labels:  # fractional days
        return join_dates(np.floor(x), (x - np.floor(x)) * 86_400)
    return _to_categorical(np.nan_to_num(x, nan=-1).astype(np.int64), labels).astype(dtype)


def _to_categorical(codes: Array, categories: Sequence[Any]) -> Any:
    import pandas as pd

    return pd.Categorical.from_codes(codes, categories)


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


def parse_labels(labels: Sequence[Any]) -> Array:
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
