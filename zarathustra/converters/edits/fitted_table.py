"""Compares the table that a model was fitted on with the one that it will get, and names the edited columns."""

from typing import Any, Final

import numpy as np
import pyarrow as pa

from zarathustra.converters.edits.matching import find_edited_columns
from zarathustra.converters.graph.builder import Array
from zarathustra.converters.graph.precision import read_as_float32
from zarathustra.converters.tabular.columns import Columns, format_first_values, parse_labels
from zarathustra.converters.tabular.features import IGNORED, Feature
from zarathustra.converters.tabular.names import match_names
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables.arrow_types import convert_to_text, convert_typed

TEXT_UNIT: Final = 2.0**130  # texts are numbered in multiples of this, which no float32 equals
WANTED: Final = "`fitted_on` must be the table that you passed to `fit`"


class FittedTable:
    """The table that was passed to `fit`: a DataFrame, an array or a file. Raises Invalid if it cannot be read."""

    def __init__(self, source: Any) -> None:
        self._texts: dict[str, float] = {}
        self._columns = self._read(source)
        if not (count := len(next(iter(self._columns.values()), ()))):
            raise Invalid(Reason.BAD_DATA, f"{WANTED}, but it is empty")
        index = np.asarray(getattr(source, "index", None))
        dtypes = np.ravel(getattr(source, "dtypes", ()))
        self.has_strings = any(str(dtype) in ("object", "str", "string") for dtype in dtypes)
        self._index = index.astype(np.int64) if index.dtype.kind in "iu" else np.arange(count)

    def describe_edits(self, columns: Columns, *, by_name: bool) -> str:
        """Explain how this table differs from the one that a model will get, or return "" if it does not.

        Categories may be encoded in any way that the converter has recognized. Columns are matched by position unless
        `by_name` is set. Raises Invalid(BAD_DATA) if this cannot be the model's table.
        """
        features = [one for one in columns.frame.features if one.name != ""]
        received = self._read(columns.build_table(columns.rows, read_as_float32))
        inputs, pairs = dict(zip(features, received.values(), strict=True)), self._match(columns, by_name=by_name)
        given = np.column_stack(list(pairs.values()))
        own = np.column_stack([self._choose_form(columns, one, cells, inputs[one]) for one, cells in pairs.items()])
        if not (edited := find_edited_columns(given, own, self._index % len(own))):
            return ""
        compared = list(pairs)
        return _explain([columns.described[compared[at].index].label for at in edited], has_names=bool(columns.names))

    def _match(self, columns: Columns, *, by_name: bool) -> dict[Feature, Array]:
        """Return this table's column for each of the model's inputs that it has."""
        features, cells = columns.frame.features, list(self._columns.values())
        names = columns.names or [one.label for one in columns.described]
        found = match_names(names, list(self._columns))
        if len(cells) == len(features) and (not by_name or set(found) == {IGNORED}):
            found = list(range(len(cells)))
        if pairs := {one: cells[at] for one, at in zip(features, found, strict=True) if IGNORED not in (at, one.index)}:
            return pairs
        raise Invalid(Reason.BAD_DATA, f"{WANTED}, but it has none of the columns {format_first_values(names)}")

    def _choose_form(self, columns: Columns, feature: Feature, given: Array, received: Array) -> Array:
        """Return a column as the model gets it, or with the project's category names if the given one has those."""
        if not _is_text(given) or not columns.get_labels(feature):
            return received
        named = self._encode(pa.chunked_array([columns.get_labels(feature)]))
        forms = received, _look_up(named, columns.rows[:, feature.index])
        return max(forms, key=lambda form: np.isin(np.nan_to_num(given), np.nan_to_num(form)).sum())

    def _read(self, source: Any) -> dict[str, Array]:
        if hasattr(type(source), "detach"):  # a torch tensor
            source = source.detach().cpu().numpy()
        if isinstance(source, np.ndarray) and source.ndim == 2:
            source = {f"#{at}": values for at, values in enumerate(source.T)}
        cells = load_cells(source, ()).cells
        return {name: self._encode(cells[name]) for name in cells.column_names}

    def _encode(self, column: pa.ChunkedArray) -> Array:
        """Return a column as numbers that are equal whatever its dtype, as for 1, 1.0, "1" and True."""
        if (numbers := convert_typed(column)) is not None and numbers.ndim == 1:
            return numbers.astype(np.float32).astype(np.float64)
        if (texts := convert_to_text(column)) is None:
            return np.full(len(column), np.nan)
        encoded = texts.fill_null("").combine_chunks().dictionary_encode()
        labels = encoded.dictionary.to_pylist()
        pairs = zip(labels, parse_labels(labels).astype(np.float32).tolist(), strict=True)
        values = [self._number_text(text) if text and np.isnan(number) else number for text, number in pairs]
        return np.asarray(np.array(values)[encoded.indices.to_numpy()])

    def _number_text(self, text: str) -> float:
        return self._texts.setdefault(text, TEXT_UNIT * (len(self._texts) + 1))


def _look_up(values: Array, codes: Array) -> Array:
    return np.asarray(np.append(values, np.nan)[np.where((codes >= 0) & (codes < len(values)), codes, -1).astype(int)])


def _is_text(cells: Array) -> bool:
    return bool((np.isfinite(cells) & (cells >= TEXT_UNIT)).any())


def _explain(edited: list[str], *, has_names: bool) -> str:
    sentences = [
        f"the model was fitted on other values in {format_first_values(edited)} than it will get",
        "Move the edits into a pipeline, as in `make_pipeline(FunctionTransformer(edit), model)`, and fit it on the "
        "unedited table",
    ]
    if not has_names:
        sentences.append("This model gets the columns in the project's order. A network can edit them in `forward`")
    return ". ".join(sentences)
