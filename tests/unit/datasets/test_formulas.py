"""Sheets for people are escaped against formula injection, and data for programs stays exact."""

import io

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables.formulas import escape_table
from zarathustra.datasets.tables.table import SPLIT_COLUMN, Table
from zarathustra.datasets.tables.writing import encode_csv, encode_parquet, fits_csv, infer_types, is_misread_by_pandas
from zarathustra.drafting.split_column import add_folder_split
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import PredictionFiles, Target, match_categories
from zarathustra.kinds.predictions.entries import Template, read_predictions, write_predictions

ESCAPED = {
    "=1+1": "'=1+1",
    "+A1": "'+A1",
    "-2+3": "'-2+3",
    "@SUM(A1)": "'@SUM(A1)",
    "-5 to 0": "'-5 to 0",
    "Al;=1": "Al;'=1",
    '=HYPERLINK("a","b")': '\'=HYPERLINK("a","b")',
}
DISGUISED = {
    " @A1": "' @A1",
    "\t=1": "\t'=1",
    "\x01=1": "'=1",
    "\u200b=1": "'=1",
    "\uff1d1": "'\uff1d1",
    "\x1b[m=1": "[m=1",
}
UNCHANGED = ["-2", "+1", "-1,5", "-1e-05", "-12%", "-$3", "-inf", "-", "+", "Anne-Marie", "a@example.org", "'tis"]
EXPECTED = ESCAPED | DISGUISED | {text: text for text in UNCHANGED}
KHMER = "ខ្ញុំ\u200bទៅ"


def build_template(classes, ids):
    return Template(
        PredictionFiles("=id", Target("@y", tuple(classes)), "cid"), get_metric("accuracy"), ids, len(ids), 1.0
    )


def test_formulas_are_escaped_and_other_text_is_not():
    assert {text: escape_cell(text) for text in EXPECTED} == EXPECTED
    for text, cell in EXPECTED.items():  # alone, so that no other cell makes the column be looked at
        assert escape_table(pa.table({"=id": [text]})).to_pydict() == {"'=id": [cell]}


def test_only_a_table_without_formulas_is_written_as_csv():
    assert [text for text in EXPECTED if fits_csv(pa.table({"x": [text]}))] == UNCHANGED
    assert fits_csv(pa.table({"x": [KHMER]}))
    assert not fits_csv(pa.table({"=x": [1]}))


@pytest.mark.parametrize("columns", [{}, {SPLIT_COLUMN: "train"}], ids=["plain", "own split"])
def test_cells_of_a_users_file_keep_their_apostrophes_and_spaces(tmp_path, columns):
    texts = ["'-- comment", "-- comment", "x = 1;'-a'", "'@home' is its name", "a, ", 'b, ",', KHMER]
    pd.DataFrame({"'=text": texts, "y": 1, **columns}).to_csv(path := tmp_path / "queries.csv", index=False)
    assert load_cells(path, ["y"]).cells["'=text"].to_pylist() == texts


@pytest.mark.parametrize(("name", "added"), [("p.split.csv", []), ("p.split.csv", ["@new"]), ("renamed.csv", [])])
def test_escaped_split_table_of_an_earlier_release_gives_its_rows(tmp_path, name, added):
    texts = [*ESCAPED.values(), *added]
    pd.DataFrame({"'@y": texts, SPLIT_COLUMN: "train"}).to_csv(tmp_path / name, index=False)
    assert load_cells(tmp_path / name, ["@y"]).cells["@y"].to_pylist() == [*ESCAPED, *added]


def test_split_table_of_a_folder_finds_files_with_awkward_names(tmp_path):
    files = ["-a/1.png", "b/x;=2.png", "'@c/3.png", "d/4  5.png", f"{KHMER}/6.png"]
    sheet = encode_csv(escape_table(pa.table({"file": files, SPLIT_COLUMN: ["test"] * 5})))
    (tmp_path / "zarathustra_split.csv").write_bytes(sheet)
    assert add_folder_split(Table({}, "", files=files), tmp_path).columns[SPLIT_COLUMN].tolist() == ["test"] * 5


def test_parquet_in_place_of_csv_has_the_types_of_pandas_and_keeps_codes():
    plain = {"n": ["1", "-2"], "gap": ["3", "NA"], "x": ["+1.", "-.5e3"], "flag": ["True", "false"], "t": ["=a", "1"]}
    codes = {"zip": ["007", "10"], "id": ["1.10", "1.1"], "long": ["1" * 20, "2"]}
    found = pd.read_parquet(io.BytesIO(encode_parquet(infer_types(pa.table(plain | codes), ["id"]), is_typed=False)))
    pd.testing.assert_frame_equal(found[list(plain)], pd.read_csv(io.BytesIO(encode_csv(pa.table(plain)))))
    assert found[list(codes)].to_dict("list") == codes
    assert infer_types(pa.table({"x": ["1.234"]}), [], ",")["x"].to_pylist() == ["1.234"]


def test_parquet_in_place_of_csv_is_parsed_like_it_after_an_edit_with_pandas(tmp_path):
    (path := tmp_path / "p.split.parquet").write_bytes(encode_parquet(pa.table({"y": [True, False]}), is_typed=False))
    pd.read_parquet(path).sort_values("y").to_parquet(path)
    raw = load_cells(path, ["y"])
    assert (raw.is_typed, raw.cells["y"].to_pylist()) == (False, ["False", "True"])


@pytest.mark.parametrize(
    ("texts", "is_lost"), [(["a", "None"], True), (["007", "8"], True), (["7", "NA"], False), (["007", "a"], False)]
)
def test_texts_that_pandas_would_misread_in_csv_are_found(texts, is_lost):
    assert is_misread_by_pandas(pa.table({"x": texts}), []) == is_lost


@pytest.mark.parametrize("is_sample_escaped", [False, True], ids=["escaped entry", "escaped sample"])
def test_ids_that_an_earlier_release_escaped_still_match(is_sample_escaped):
    plain, escaped = ["-ab", "-aB"], ["'-ab", "'-aB"]
    listed, entered = (escaped, plain) if is_sample_escaped else (plain, escaped)
    entry = {"'=id": entered[::-1], "'@y": ["'=b", "=a"]}
    assert read_predictions(entry, build_template(["=a", "=b"], listed)).ravel().tolist() == [0, 1]


@pytest.mark.parametrize(
    ("classes", "one", "has_mark"), [(["tea", "café"], "1", True), (["tea"], "é", True), (["tea"], "1", False)]
)
def test_sample_has_a_byte_order_mark_if_excel_needs_one(classes, one, has_mark):
    sample = write_predictions(build_template(classes, [one]), [["tea"]])
    assert sample.decode() == "\ufeff" * has_mark + f"=id,@y\n{one},tea\n"


def test_stored_category_with_an_apostrophe_still_matches():
    assert match_categories(["'-5 to 0", "=a", "'=a"], np.array(["-5 to 0", "=a", "'=a"], object)).tolist() == [0, 1, 2]
