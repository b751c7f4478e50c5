"""Tests that predicting a table in batches gives the rows, warnings and errors of predicting it whole."""

import csv
import gzip
from io import BytesIO, StringIO
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from pyarrow import parquet

from tests.kit.onnx_models import build_project
from zarathustra.converters.graph.arithmetic import fill_nan, total
from zarathustra.converters.graph.builder import declare_input, write_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target
from zarathustra.sdk.inference.predictor import Predictions, Predictor
from zarathustra.sdk.inference.streaming import write_predictions

X = Input("x", (3,), False)
COLUMNS = RawColumn("size"), RawColumn("area", ("None", "north", "süd")), RawColumn("sold", date_order="dmy")
MODEL = read_model(build_project([X]), write_model({"y": total(fill_nan(declare_input(X), -1))}))
PARTS = *MODEL, RawPreprocessing(COLUMNS, Target("price")), "a sum"
HEADER = "size;area;sold;note\n"
ROWS = "".join(f"{n}.5;{('north', 'süd', 'moon')[n % 3]};01/02/2024;\n" for n in range(30))


class BatchesOnly(Predictor):
    def predict(self, rows: object, **options: object):
        raise AssertionError("the table was read whole")


def assert_same_as_whole(predictor: Predictor, path: Path) -> None:
    output, whole = BytesIO(), Predictor(*PARTS).predict(path)

    assert write_predictions(predictor, path, output, batch_bytes=200) == (len(whole.values), whole.warnings)
    assert output.getvalue().decode() == whole.to_csv()


@pytest.mark.parametrize(
    "text",
    [
        HEADER + ROWS.rstrip(),
        "\ufeff" + (HEADER + ROWS).replace("\n", "\r\n"),
        HEADER + ROWS.replace(";\n", ';"a\n""long""\nnote"\n'),
        HEADER + ROWS.replace("\n", "\n\n;;;\n") + "\n" * 500,
    ],
    ids=["plain", "Excel", "line breaks in cells", "blank lines and empty rows"],
)
def test_regular_csv_file_is_never_read_whole(tmp_path: Path, text: str) -> None:
    (tmp_path / "new.csv").write_bytes(text.encode())

    assert_same_as_whole(BatchesOnly(*PARTS), tmp_path / "new.csv")


@pytest.mark.parametrize("name", ["a,b", '5" disk', "two\nlines", "a\rb", "100%s"])
def test_names_with_special_characters_survive_in_the_csv(name: str) -> None:
    text = Predictions(name, np.array([name], object), {name: np.array([1 / 3])}, [name]).to_csv()

    rows = list(csv.reader(StringIO(text, newline="")))
    assert rows == [["file", name, f"probability_{name}"], [name, name, "0.333333"]]


@pytest.mark.parametrize("last", ["None", "north"])
def test_parquet_file_warns_of_a_lost_category_only_if_no_batch_has_it(tmp_path: Path, last: str) -> None:
    columns = {"size": np.arange(9), "area": [None, "moon"] * 4 + [last], "sold": ["2024-01-02"] * 9}
    parquet.write_table(pa.table(columns), tmp_path / "new.parquet", row_group_size=4)

    assert_same_as_whole(BatchesOnly(*PARTS), tmp_path / "new.parquet")


@pytest.mark.parametrize(
    "content",
    [
        (HEADER + "1.234;north;01/02/2024;\n" * 30 + "0,5;north;01/02/2024;\n").encode(),
        (HEADER + ROWS + "1;north;01/13/2024;\n").encode(),
        (HEADER + '1;north;01/02/2024;5" disk\n' + ROWS).encode(),
        ("Sales;;;\n" + HEADER + ROWS).encode(),
        (HEADER + ROWS).encode("utf-16"),
        gzip.compress((HEADER + ROWS).encode(), compresslevel=0, mtime=0),
    ],
    ids=["late decimal comma", "late date order", "stray quote", "title", "UTF-16", "compressed"],
)
def test_irregular_file_gets_the_same_predictions(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "new.csv").write_bytes(content)

    assert_same_as_whole(Predictor(*PARTS), tmp_path / "new.csv")


@pytest.mark.parametrize("ending", ["\n", "\r\n"])
@pytest.mark.parametrize("rows", [0, 30])
def test_line_that_is_not_unicode_is_named_without_reading_the_file_whole(
    tmp_path: Path, ending: str, rows: int
) -> None:
    before = "".join((HEADER + ROWS).splitlines(keepends=True)[: 1 + rows]).replace("\n", ending)
    (tmp_path / "new.csv").write_bytes(before.encode() + ROWS.partition("\n")[2].encode("cp1252"))

    with pytest.raises(Invalid, match=rf'line {rows + 2} is not valid UTF-8.*"CSV UTF-8".*new\.csv'):
        write_predictions(BatchesOnly(*PARTS), tmp_path / "new.csv", BytesIO(), batch_bytes=200)


@pytest.mark.parametrize(("cell", "error"), [("big", "line 52: 'big' is not a number"), ("5%", "mixes units")])
def test_error_in_a_late_batch_is_that_of_the_whole_file(tmp_path: Path, cell: str, error: str) -> None:
    rest = ";north;01/02/2024;\n"
    (tmp_path / "new.csv").write_bytes((HEADER + ROWS + rest * 20 + cell + rest).encode())

    with pytest.raises(Invalid, match=error):
        write_predictions(Predictor(*PARTS), tmp_path / "new.csv", BytesIO(), batch_bytes=200)
