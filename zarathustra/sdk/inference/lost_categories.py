"""Detects categories such as "None" and "NA" that pandas turned into missing values before we saw the rows."""

from collections.abc import Mapping
from typing import Final

from zarathustra.formats.preprocessing import Columns, Tabular, is_present, list_labels, match_categories

# The texts that `pandas.read_csv` and `read_excel` read as missing by default.
PANDAS_MISSING: Final = frozenset(
    {"#N/A", "#N/A N/A", "#NA", "-1.#IND", "-1.#QNAN", "-NaN", "-nan", "1.#IND", "1.#QNAN", "<NA>"}
    | {"N/A", "NA", "NULL", "NaN", "None", "n/a", "nan", "null"}
)


def find_lost_categories(table: Tabular, columns: Columns) -> Mapping[str, tuple[str, int]]:
    """Return, by column, a category that may have been read as missing, and the number of missing values.

    A column is suspect if it has missing values, and none of the model's categories that pandas reads as missing.
    """
    found = {}
    for column in table.columns:
        markers, values = [one for one in list_labels(column) if one in PANDAS_MISSING], columns[column.name]
        if markers and (missing := int((~is_present(values)).sum())) and (match_categories(markers, values) < 0).all():
            found[column.name] = markers[0], missing
    return found
