"""Every writer of CSV files follows one rule against formula injection, and our readers undo it."""

import csv
import io

import numpy as np
import pyarrow as pa
import pytest

from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables.writing import encode_table
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import PredictionFiles, Target, match_categories
from zarathustra.kinds.predictions.entries import Template, read_predictions, write_predictions
from zarathustra.sdk.inference.predictor import Predictions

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


def parse(text):
    return list(csv.reader(io.StringIO(text, newline="")))


def build_template(classes, ids):
    return Template(
        PredictionFiles("=id", Target("@y", tuple(classes)), "cid"), get_metric("accuracy"), ids, len(ids), 1.0
    )


def write_table(texts):
    return encode_table(pa.table({"=id": texts, "@y": texts}), is_typed=False)[1].decode()


def write_predicted_rows(texts):
    return Predictions("@y", np.array(texts, object), kept={"=id": texts}).to_csv()


def test_formulas_are_escaped_and_other_text_is_not():
    assert {text: escape_cell(text) for text in EXPECTED} == EXPECTED


@pytest.mark.parametrize("write", [write_table, write_predicted_rows])
def test_writers_follow_the_rule(write):
    assert parse(write(list(EXPECTED))) == [["'=id", "'@y"], *([cell, cell] for cell in EXPECTED.values())]
    for text, cell in EXPECTED.items():  # alone, no other cell makes a writer look at the column
        assert parse(write([text]))[1] == [cell, cell]


@pytest.mark.parametrize("write", [write_table, write_predicted_rows])
def test_reading_a_written_file_restores_its_texts(tmp_path, write):
    texts = [*ESCAPED, *UNCHANGED]
    (path := tmp_path / "table.csv").write_text(write(texts))
    assert load_cells(path, ["=id", "@y"]).cells.to_pydict() == {"=id": texts, "@y": texts}


def test_sample_submission_is_escaped_and_can_be_entered(tmp_path):
    texts = list(ESCAPED)
    template = build_template(texts, texts)
    sample = write_predictions(template, [[text] for text in texts])
    (path := tmp_path / "predictions.csv").write_bytes(sample)

    assert parse(sample.decode())[1:] == [[cell, cell] for cell in ESCAPED.values()]
    as_pandas_reads_it = {"'=id": list(ESCAPED.values()), "'@y": list(ESCAPED.values())}
    for source in (path, as_pandas_reads_it):
        assert read_predictions(source, template).ravel().tolist() == list(range(len(texts)))


def test_stored_category_with_an_apostrophe_still_matches():
    assert match_categories(["'-5 to 0", "=a", "'=a"], np.array(["-5 to 0", "=a", "'=a"], object)).tolist() == [0, 1, 2]
