"""Tests for the CSV reader against pandas. Ambiguous cells must be rejected with their line number."""

import csv
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.datasets.sources import Table, load_rows
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.kinds.loading import load_table

EPOCH = datetime(2000, 1, 1)
WORDS = ["north", "None", "NA", "null", 'a 5" disk', '"quoted"', "a, b; c", "two\nlines", "Zürich", "007x", "a|b"]
MOMENTS = [EPOCH + timedelta(minutes=int(one)) for one in np.random.default_rng(0).integers(7 * 10**6, 13 * 10**6, 300)]


def write(folder: Path, content: str | bytes) -> Path:
    (folder / "table.csv").write_bytes(content.encode() if isinstance(content, str) else content)
    return folder / "table.csv"


def read_column(folder: Path, cells: list[str]) -> Table:
    return load_table(write(folder, "x;y\n" + "".join(f"{cell};1\n" for cell in cells)), "y")


def count_days(moments: list[datetime]) -> list[float]:
    return [(moment - EPOCH) / timedelta(days=1) for moment in moments]


@pytest.mark.parametrize("seed", range(40))
def test_pandas_csv_in_any_dialect_loads_with_the_same_values(tmp_path: Path, seed: int) -> None:
    random = np.random.default_rng(seed)
    rows = int(random.choice([30, 300, 1_500]))
    frame = pd.DataFrame(
        {
            "real": random.normal(size=rows) * 10.0 ** random.integers(-8, 12, rows),
            "whole": pd.array(random.integers(-(10**6), 10**6, rows), "Int64"),
            "word, quoted": random.choice(WORDS, rows),
            "moment": pd.Timestamp("2020-01-01") + pd.to_timedelta(random.integers(0, 10**8, rows), "s"),
        }
    ).mask(random.random((rows, 4)) < 0.1)
    frame = frame.assign(y=random.normal(size=rows))[random.permutation([*frame.columns, "y"])]
    frame.to_csv(
        tmp_path / "table.csv",
        index=False,
        sep=str(random.choice(list(",;\t|"))),
        decimal=str(random.choice(list(".,"))),
        quoting=int(random.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL])),
        lineterminator=str(random.choice(["\n", "\r\n"])),
        encoding=str(random.choice(["utf-8", "utf-8-sig", "utf-16", "utf-32", "utf-16-be"])),
    )
    table = load_table(tmp_path / "table.csv", "y")
    for name in ("real", "whole", "y"):
        np.testing.assert_array_equal(table.columns[name], frame[name].to_numpy(float, na_value=np.nan))
    np.testing.assert_allclose(table.columns["moment"], (frame["moment"] - EPOCH) / timedelta(days=1), rtol=1e-12)
    words = [None if pd.isna(word) else word.replace("\n", " ") for word in frame["word, quoted"]]
    assert (table.columns["word, quoted"].tolist(), table.dates) == (words, {"moment": "ymd"})


@pytest.mark.parametrize(
    "form",
    [
        "%m/%d/%Y %I:%M:%S %p", "%d/%m/%Y %H:%M", "%d.%m.%Y, %H:%M", "%d.%m.%y %H:%M", "%d/%m/%y %I:%M%p",
        "%m-%d-%y %H:%M", "%d-%b-%y %H:%M", "%B %d, %Y at %I:%M %p", "%a, %d %b %Y %H:%M:%S GMT", "%Y/%m/%d %H:%M",
        "%Y-%m-%dT%H:%M:%S.000000000Z", "%Y年%m月%d日 %H:%M", "%d%b%Y %H:%M",
    ],
)  # fmt: skip
def test_datetime_notations_parse_to_the_same_days(tmp_path: Path, form: str) -> None:
    table = read_column(tmp_path, [*(moment.strftime(form) for moment in MOMENTS), "N/A"])
    np.testing.assert_allclose(table.columns["x"], [*count_days(MOMENTS), np.nan], rtol=1e-12)
    assert ("two-digit years read as 1969 to 2068" in table.notes) == ("%y" in form)


@pytest.mark.parametrize("form", ["%Y-%m-%dT%H:%M:%S%z", "%m/%d/%Y %I:%M %p %z", "%d %b %Y %H:%M %Z"])
def test_time_zones_are_converted_to_utc(tmp_path: Path, form: str) -> None:
    zones = [timezone(timedelta(minutes=minutes)) for minutes in (-480, 0, 330)] * 100
    cells = [one.replace(tzinfo=UTC).astimezone(zone).strftime(form) for one, zone in zip(MOMENTS, zones, strict=True)]
    np.testing.assert_allclose(read_column(tmp_path, cells).columns["x"], count_days(MOMENTS), rtol=1e-12)


@pytest.mark.parametrize(
    "cells, values",
    [
        (["$1,234.50", "-$5", "($7.25)", "$ 0", "12"], [1234.5, -5, -7.25, 0, 12]),
        (["1.234,5 €", "1 000 €", "−2,5 €", "3,5-"], [1234.5, 1000, -2.5, -3.5]),
        (["12.5%", "0", "100 %"], [12.5, 0, 100]),
        (["1,23,456.5", "1'000", "1E3", "１２"], [123456.5, 1000, 1000, 12]),
        (["1,5", "NA", "None", " ", "#DIV/0!", "inf"], [1.5, *[np.nan] * 5]),
        (["1.234", "5.678", "0.125"], [1.234, 5.678, 0.125]),
        (["1.234", "5.678", "1.000.000"], [1234, 5678, 10**6]),
        (["12:00 AM", "12:30 PM", "1:05 pm", "23:59"], [0, 45_000, 47_100, 86_340]),
    ],
)
def test_number_notations_parse_to_their_values(tmp_path: Path, cells: list[str], values: list) -> None:
    np.testing.assert_array_equal(read_column(tmp_path, cells).columns["x"], values)


@pytest.mark.parametrize(
    "cells",
    [
        ["1.2.3", "2.1.0", "3.10.2"],
        ["3.9.12", "3.8.10", "3.11.11"],
        ["10.0.0.1", "192.168.1.1"],
        ["Marketing 2024", "Decision 2023"],
        ["2024-01-01 to 2024-02-01", "2024-01-01 10:00 or later"],
        ["None", "Yes"],
        ["NA", "EU", "-"],
        ["0", "1", "2", "1", "0", "3+"] * 5,
    ],
)
def test_cells_that_only_resemble_another_type_stay_text(tmp_path: Path, cells: list[str]) -> None:
    assert read_column(tmp_path, cells).columns["x"].tolist() == cells


@pytest.mark.parametrize(
    "cells, why",
    [
        (["24-03-15", "23-11-30"], "line 2: '24-03-15' has two meanings"),
        (["13/01/2024", "01/13/2024"], "line 3: '01/13/2024' is not a date in the order"),
        (["2023-02-28"] * 9 + ["2023-02-30"], "line 11: '2023-02-30' is not a date"),
        (["2023-02-28"] * 9 + ["2023-02-28 10:00 EST"], "line 11: .* is not a date"),
        (["$5", "€5"], "mixes units, line 2: '\\$5' and line 3"),
        (["15%", "0.15"], "mixes units"),
        (["59:30", "1:02:03"], "mixes units"),
        (["1", "2"] * 20 + ["2O"] * 4, "line 42: '2O' is not a number"),
        (["1"] * 5_000 + ["", "1 kg"], "line 5003: '1 kg' is not a number"),
    ],
)
def test_ambiguous_cells_are_rejected_unless_dropped(tmp_path: Path, cells: list[str], why: str) -> None:
    with pytest.raises(Invalid, match=why):
        read_column(tmp_path, cells)
    assert list(load_table(tmp_path / "table.csv", "y", dropped=["X"]).columns) == ["y"]


@pytest.mark.parametrize("rows", [20, 400])
@pytest.mark.parametrize(
    "first, later",
    [
        ('1,"cosy,2', "1,flat,2"),
        ('1,"cosy,2', '1,"big, nice",2'),
        ('1,"cosy,2', '1,12",2'),
        ('1,"cosy,2', '1,flat,2"'),
        ('1,",2', '1,",2'),
        ('1,"cosy"",2', "1,flat,2"),
        ('1, "cosy,2', "1,flat,2"),
    ],
)
def test_unclosed_quote_is_reported_with_its_line_number(tmp_path: Path, rows: int, first: str, later: str) -> None:
    lines = ["x,note,y", *["1,flat,2"] * rows, first, *["1,flat,2"] * 3, later, "1,flat,2"]
    with pytest.raises(Invalid, match=f"line {rows + 2}: a quote is not closed"):
        load_table(write(tmp_path, "\n".join(lines)), "y")


@pytest.mark.parametrize(
    "content, note",
    [
        ('x, t, y\n1, "a, b", 2\n3, c, 4\n', None),
        ('x,t,y,\n1,"a, b",2,\n\n3,c,4,\n,,,\n', None),
        ('x  t  y\n 1  "a, b"  2\n 3  c  4 \n', None),
        ('x,t,y\n1,"a, b",2,\n3,c,4,\n', None),
        ('Exported,today\n# by hand\nx,t,y\n1,"a, b",2\n3,c,4\n', "above the names"),
        ('x,t,y\n1,"a, b",2\nx,t,y\n3,c,4\n', "repeated header"),
        ('x,t,y\n1,"a, b",2\n3,c,4\nTotal,,6\nSource: a survey\n', "below the rows"),
        ('x,t,y\n1,"a, b",2\n5,d\n3,c,4\n', "short rows"),
        ('x,t,y\n1,"a, b",2\n5,d,None\n3,c,4\n', "without target"),
    ],
)
def test_irregular_layouts_load_with_a_note(tmp_path: Path, content: str, note: str | None) -> None:
    table = load_table(write(tmp_path, content), "y")
    assert {name: one.tolist() for name, one in table.columns.items()} == {"x": [1, 3], "t": ["a, b", "c"], "y": [2, 4]}
    assert note in table.notes if note else not table.notes


def test_last_row_is_kept_if_average_is_a_category(tmp_path: Path) -> None:
    assert len(load_table(write(tmp_path, "quality,y\naverage,1\ngood,2\naverage,3\n"), "y").columns["y"]) == 3


def test_error_below_multiline_cells_has_the_right_line_number(tmp_path: Path) -> None:
    with pytest.raises(Invalid, match="line 21: 'x'"):
        load_table(write(tmp_path, "t,y\n" + '"a\nb",1\n' * 9 + "\nc,x\n"), "y")


def test_target_is_found_as_spelled_in_a_long_header_with_odd_names(tmp_path: Path) -> None:
    header = ",".join(f"measurement {number}" for number in range(500))
    table = load_table(write(tmp_path, f'{header},"価格\n（円）\x07"\n' + "1," * 500 + "2\n"), "価格\n（円）")
    assert (len(table.columns), table.target) == (501, "価格 (円)")


def test_columns_are_dropped_or_typed_as_requested(tmp_path: Path) -> None:
    path = write(tmp_path, "a,a,id,y\n1,2,007,1\n3,4,9007199254740993,2\n")
    assert load_table(path, "y", dropped=["a"], texts=["id"]).columns["id"].tolist() == ["007", "9007199254740993"]
    with pytest.raises(Invalid, match="'y' is needed"):
        load_table(path, "y", dropped=["a", "y"])


def test_single_ambiguous_row_is_parsed_like_the_training_table(tmp_path: Path) -> None:
    trained = load_table(write(tmp_path, "n;day;y\n1,5;13/02/2024;1\n"), "y")
    path = write(tmp_path, "code;junk;day;N\n007;x;02/01/2000;1.234\n")
    rows = load_rows(path, {"n": "number", "day": "date", "code": "text"}, decimal=trained.decimal, dates=trained.dates)
    assert {name: one.tolist() for name, one in rows.items()} == {"n": [1234], "day": [1], "code": ["007"]}


@pytest.mark.parametrize(
    "content, values",
    [
        ("x,t\n1,a\n,\n\n3,Total\n", [1, np.nan, 3]),
        ("x\n1,5\n\n2,5\n\n", [1.5, np.nan, 2.5]),
        ("t,x\nTotal,1", [1]),
        ("x\nTRUE\nfalse\n", [1, 0]),
    ],
)
def test_empty_and_irregular_rows_are_all_kept(tmp_path: Path, content: str, values: list[float]) -> None:
    np.testing.assert_array_equal(load_rows(write(tmp_path, content), {"x": "number"})["x"], values)


def test_missing_category_is_encoded_as_minus_one() -> None:
    codes, labels = encode_texts(np.array(["b", None, "a", "b"], object))
    assert (codes.tolist(), labels) == ([1, -1, 0, 1], ["a", "b"])


@pytest.mark.parametrize(
    ("first", "last", "expected"),
    [("1.5", "N/A", [1.5, np.nan]), ("1,234", "0,5", [1.234, 0.5]), ("7", "0,5", [7, 0.5])],
)
def test_last_cell_of_a_long_column_can_decide_its_notation(
    tmp_path: Path, first: str, last: str, expected: list[float]
) -> None:
    np.testing.assert_array_equal(read_column(tmp_path, [first] * 500 + [last]).columns["x"][-2:], expected)


@pytest.mark.parametrize("text", ["x,y\n1,a\n2,工業\n3,食業\n", '[{"y": "a"},\r\r{"y": "工業"}]'], ids=["CSV", "JSON"])
def test_table_that_is_not_unicode_is_rejected_with_its_line(tmp_path: Path, text: str) -> None:
    (tmp_path / "rows").write_bytes(text.encode("shift_jis"))

    with pytest.raises(Invalid, match=r'line 3 is not valid UTF-8.*"CSV UTF-8".*rows'):
        load_table(tmp_path / "rows", "y")
