"""The calendar columns of a baseline: a scikit-learn step that needs no pandas, and that converts itself to a graph."""

from collections.abc import Mapping
from typing import Any, Final, Self

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from sklearn.base import BaseEstimator, TransformerMixin

from zarathustra.converters.graph.arithmetic import elementwise
from zarathustra.converters.graph.calendar import extract_date_part
from zarathustra.converters.graph.shaping import concatenate, lookup
from zarathustra.converters.tabular.features import Frame, to_frame
from zarathustra.formats.preprocessing import Array, RawPreprocessing, join_dates, locate_dates

DAY_PARTS: Final = ("year", "month", "day", "day_of_week", "day_of_year")
TIME_PARTS: Final = ("hour", "minute")
SEASONS: Final[Mapping[str, range]] = {"month": range(1, 13), "day_of_week": range(7), "hour": range(24)}
MAX_DATES: Final = 16  # each needs about 70 of a model's 2,048 nodes


class CalendarColumns(TransformerMixin, BaseEstimator):  # type: ignore[misc]
    """Computes calendar columns from one date's input elements: its day, and its second if it has times.

    For trees, they are the parts of the date. For a linear model (`is_one_hot`), they indicate the SEASONS.
    """

    def __init__(self, *, is_one_hot: bool = False) -> None:
        self.is_one_hot = is_one_hot

    def fit(self, inputs: Array, _targets: Any = None) -> Self:
        parts = DAY_PARTS + (TIME_PARTS if inputs.shape[1] == 2 else ())
        self.parts_ = [part for part in parts if part in SEASONS or not self.is_one_hot]
        return self

    def transform(self, inputs: Array) -> Array:
        dates = pa.array(join_dates(*np.rint(inputs).T))
        parts = {part: getattr(pc, part)(dates).to_numpy(zero_copy_only=False)[:, None] for part in self.parts_}
        columns = [values == SEASONS[part] if self.is_one_hot else values for part, values in parts.items()]
        return np.hstack([column.astype(inputs.dtype) for column in columns])

    def convert_frame(self, frame: Frame) -> Frame:
        """Add the same computation to a model's graph."""
        elements = [elementwise("Round", feature.value) for feature in frame.features]
        parts = {part: extract_date_part(part, *elements) for part in self.parts_}
        if self.is_one_hot:
            parts = {part: lookup(x, SEASONS[part], np.eye(len(SEASONS[part]))) for part, x in parts.items()}
        return to_frame(concatenate([x.reshape((x.size,)) for x in parts.values()]))


def list_calendar_steps(table: RawPreprocessing, *, is_one_hot: bool) -> list[tuple[str, CalendarColumns, list[int]]]:
    """Return a `ColumnTransformer`'s entries for the calendar columns of a table's dates."""
    return [
        (f"calendar {day}", CalendarColumns(is_one_hot=is_one_hot), [day] if second is None else [day, second])
        for day, second in list(locate_dates(table.columns).items())[:MAX_DATES]
    ]
