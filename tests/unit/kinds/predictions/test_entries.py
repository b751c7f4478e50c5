"""Tests of reading a file of predictions, as people save it and with the mistakes that they make."""

import gzip

import pandas as pd
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import PredictionFiles, Target
from zarathustra.kinds.predictions.entries import Template, read_predictions


def read(tmp_path, content, metric="log-loss", classes=("0", "1"), ids=("100000", "007", "Ab")):
    path = tmp_path / "predictions.csv"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    setup = PredictionFiles("id", Target("y", classes), "")
    return read_predictions(path, Template(setup, get_metric(metric), ids, 3)).tolist()


@pytest.mark.parametrize(
    "content",
    [
        "id,y\n100000,0.25\n007,0.5\nAb,1\n",
        "y,ID\r\n1,ab\r\n.5,7\r\n2.5e-1,1e+05\r\n",  # as R writes 100000
        "\ufeffid;y\n7.0;0,5\nAb;1\n100000;0,25\n\n",
        ",id,prediction\n0,100000,0.25\n1,007,0.5\n2,Ab,1\n",
        "id,age,y\n100000,31,0.25\n007,,0.5\nAb,4,1\n",
        "id,1,0\n100000,0.25,0.75\n007,0.5,0.5\nAb,1,0\n",
        "id\ty\n100000\t0.25\n007\t0.5\nAb\t1\n".encode("utf-16"),
        gzip.compress(b"id,y\n100000,0.25\n007,0.5\nAb,1\n", mtime=0),
    ],
)
def test_saved_forms_give_the_same_predictions(tmp_path, content):
    assert read(tmp_path, content) == [[0.25], [0.5], [1.0]]


@pytest.mark.parametrize(
    ("rows", "why"),
    [
        ("100000,0.1\n007,0.2", "no prediction for 1 of the 3 ids, such as 'Ab'"),
        ("100000,0.1\n007,0.2\n7,0.3\nAb,1", "line 4: the id '7' is already on line 3"),
        ("100000,0.1\n8,0.2\nAb,1", "line 3: the id '8' is not a row"),
        ("100000,0.1\n,0.2\nAb,1", "line 3: the column 'id' is empty"),
        ("100000,0.1\n007,\nAb,1", "line 3: 'y' is empty"),
        ("100000,0.1\n007,0\nAb,inf", "line 4: 'y' is empty or not finite"),
        ("100000,0.1\n\n007,1.2\nAb,1", "line 4: 'y' is 1.2, but must be 0 to 1"),
        ("100000,0.1\n007,high\nAb,1", "line 3: 'high' is not a number"),
    ],
)
def test_wrong_file_is_rejected_with_its_line(tmp_path, rows, why):
    with pytest.raises(Invalid, match=why) as caught:
        read(tmp_path, f"id,y\n{rows}\n")
    assert "the probability of the class '1'" in caught.value.__notes__[-1]


def test_ids_that_spell_the_same_number_must_match_exactly(tmp_path):
    ids = ("7", "07", "1")
    assert read(tmp_path, "id,y\n07,1\n7,0\n1.0,0\n", ids=ids) == [[0], [1], [0]]
    with pytest.raises(Invalid, match="'007' is not a row"):
        read(tmp_path, "id,y\n007,1\n7,0\n1,0\n", ids=ids)


def test_classes_are_read_as_libraries_write_them(tmp_path):
    assert read(tmp_path, "id,y\n100000,True\n007,0.0\nAb,1\n", "accuracy") == [[1], [0], [1]]
    assert read(tmp_path, "id,a,b,c\n100000,0,0,1\n007,.5,.3,.2\nAb,0,1,0\n", "f1", ("a", "b", "c")) == [[2], [0], [1]]


@pytest.mark.parametrize(
    ("content", "metric", "classes", "why"),
    [
        ("id,y\n100000,1\n007,0.73\nAb,1", "accuracy", ("0", "1"), "line 3: 'y' is '0.73', not a class"),
        ("id,y\n100000,1\n007,-3\nAb,1", "rmsle", (), "line 3: 'y' is -3"),
        ("id,y\n100000,a\n007,b\nAb,c", "log-loss", ("a", "b", "c"), "one column for each class"),
        ("id,a,b,c\n100000,1,0,0\n007,1,1,0\nAb,1,0,0", "log-loss", ("a", "b", "c"), "line 3: .* add up to 2"),
        ("id,stays\n100000,0.1\n007,0.2\nAb,1", "auc", ("stays", "leaves"), "named after the class 'stays'"),
        ("id,No\n100000,0.1\n007,0.2\nAb,1", "log-loss", ("no", "yes"), "named after the class 'no'"),
        ("id,y,p\n100000,1,.9\n007,0,.2\nAb,1,.6", "auc", ("0", "1"), "only two values.*'p' would be ignored"),
        ("id,y,0,1\n100000,1,.1,.9\n007,0,.8,.2\nAb,1,.4,.6", "log-loss", ("0", "1"), "only two values"),
        ("id,y\n100000,0,5\n007,0,2\nAb,0,1", "rmse", (), "line 2 has 3 cells"),
        ("id,y\n100000,a b\n007,c c\nAb,a", "map@2", ("a", "b", "c"), "line 3: 'y' has 'c' twice"),
        ("id,p,q\n100000,1,0\n007,1,1\nAb,1,0", "auc", ("0", "1"), "no column 'y'"),
    ],
)
def test_values_that_the_metric_cannot_score_are_rejected(tmp_path, content, metric, classes, why):
    with pytest.raises(Invalid, match=why):
        read(tmp_path, content, metric, classes)


@pytest.mark.parametrize(
    ("classes", "cells"),
    [
        (("False", "True"), "1 0 1.0"),
        (("0", "1"), "TRUE false 1"),
        (("5", "10"), "10% 5% 10"),
        (("0.5", "1"), "1 .50 1"),
    ],
)
def test_classes_are_compared_by_value(tmp_path, classes, cells):
    assert read(tmp_path, "id,y\n100000,{}\n007,{}\nAb,{}".format(*cells.split()), "f1", classes) == [[1], [0], [1]]


@pytest.mark.parametrize("days", ["2024-02-01 00:00:00;2024-01-02;2024-01-13", "02/01/2024;01/02/2024;01/13/2024"])
def test_dates_as_ids_are_compared_by_value(tmp_path, days):
    content = "id,y\n{},0\n{},0.5\n{},1".format(*days.split(";"))
    assert read(tmp_path, content, ids=("01/02/2024", "02/01/2024", "13/01/2024")) == [[0], [0.5], [1]]


def test_values_just_outside_the_range_are_clipped(tmp_path):
    assert read(tmp_path, "id,y\n100000,1.0000001\n007,-1e-9\nAb,1") == [[1], [0], [1]]
    assert read(tmp_path, "id,y\n100000,-0.02\n007,3\nAb,1", "rmsle", ()) == [[0], [3], [1]]


def test_untouched_sample_column_beside_new_predictions_is_rejected(tmp_path):
    with pytest.raises(Invalid, match="'pred' would be ignored"):
        read(tmp_path, "id,y,pred\n100000,0.4,0.1\n007,0.4,0.9\nAb,0.4,0.3")


@pytest.mark.parametrize(("rows", "why"), [(7, "has 7 rows, but"), (2_600_000, "too large")])
def test_far_too_long_file_is_rejected_before_its_ids_are_read(tmp_path, rows, why):
    with pytest.raises(Invalid, match=why):
        read(tmp_path, "id,y\n" + "100000,0.4\n" * rows)


def test_series_is_matched_by_its_index_unless_that_only_counts_rows():
    template = Template(PredictionFiles("id", Target("y"), ""), get_metric("rmse"), ("2", "0", "1"), 3)
    assert read_predictions(pd.Series([5, 6, 7], [1, 2, 0]), template).tolist() == [[6], [7], [5]]
    assert read_predictions(pd.Series([5, 6, 7]).rename_axis("id"), template).tolist() == [[7], [5], [6]]
    with pytest.raises(Invalid, match="the Series has no ids"):
        read_predictions(pd.Series([5, 6, 7]), template)
