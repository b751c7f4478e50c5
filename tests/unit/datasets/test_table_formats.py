"""Tests that typed and compressed table formats load to the same columns, compared with pandas and pyarrow."""

import gzip
import io
import tarfile
import zipfile
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path

import numpy as np
import openpyxl
import pandas as pd
import pyarrow as pa
import pytest
from pyarrow import feather, parquet

from zarathustra.core.errors import Invalid
from zarathustra.datasets.containers import read_unpacked
from zarathustra.datasets.sources import load_rows
from zarathustra.datasets.tables.table import MAX_CELLS
from zarathustra.kinds.loading import load_table

ROWS = 60
random = np.random.default_rng(0)
FRAME = pd.DataFrame(
    {
        "size": np.where(random.random(ROWS) < 0.2, np.nan, random.uniform(1, 200, ROWS).round(3)),
        "area": np.sort(random.choice(["None", "north", "süd"], ROWS)),
        "built": pd.Timestamp("2000-01-01") + pd.to_timedelta(random.integers(0, 10**5, ROWS), "h"),
        "y": random.integers(0, 10**6, ROWS),
    }
)
KINDS = {"size": "number", "area": "text", "built": "date", "y": "number"}


def write_zip(path: Path, **members: str) -> None:
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in members.items():
            archive.writestr(name, content)


def write_json(orient: str) -> Callable[[Path], object]:
    return lambda path: FRAME.to_json(path, orient=orient, date_format="iso")


def write_npz(path: Path) -> None:
    arrays = {name: np.array(FRAME[name].tolist()) for name in ("size", "area")}
    with path.open("wb") as file:
        np.savez(file, **arrays, built=FRAME["built"].to_numpy(), y=FRAME[["y"]].to_numpy(">i4"))


WRITERS: dict[str, Callable[[Path], object]] = {
    **{f"t.csv{ending}": lambda path: FRAME.to_csv(path, index=False) for ending in ("", ".gz", ".bz2", ".xz", ".zip")},
    **{f"{orient}.json": write_json(orient) for orient in ("records", "columns", "index", "split")},
    "t.csv.zst": lambda path: path.write_bytes(pa.compress(FRAME.to_csv(index=False).encode(), "zstd", asbytes=True)),
    "mac.zip": lambda path: write_zip(
        path, **{"t.csv": FRAME.to_csv(index=False), "__MACOSX/._t.csv": "", "a.txt": ""}
    ),
    "t.txt": lambda path: FRAME.to_csv(path, index=False, sep="\t", encoding="utf-16"),
    "t.jsonl.gz": lambda path: FRAME.to_json(path, orient="records", lines=True, date_format="iso"),
    "t.xlsx": lambda path: FRAME.to_excel(path, index=False, startrow=2, startcol=1),
    "t.parquet": lambda path: FRAME.astype({"area": "category"}).to_parquet(path, row_group_size=7),
    "t.parquet.gz": lambda path: path.write_bytes(gzip.compress(FRAME.to_parquet())),
    "parts": lambda path: FRAME.to_parquet(path, partition_cols=["area"]),
    "t.feather": FRAME.to_feather,
    "t.npz": write_npz,
}


def assert_is_frame(columns) -> None:
    assert set(columns) == set(FRAME.columns)
    np.testing.assert_array_equal(columns["size"], FRAME["size"])
    np.testing.assert_array_equal(columns["y"], FRAME["y"])
    np.testing.assert_allclose(columns["built"], (FRAME["built"] - datetime(2000, 1, 1)) / timedelta(1), rtol=1e-9)
    assert columns["area"].tolist() == FRAME["area"].tolist()


@pytest.mark.parametrize("name", WRITERS)
def test_every_file_format_loads_as_the_same_table(tmp_path: Path, name: str) -> None:
    WRITERS[name](tmp_path / name)
    table = load_table(tmp_path / name, "y")
    assert_is_frame(table.columns)
    assert table.dates == {"built": "ymd"}
    assert_is_frame(load_rows(tmp_path / name, KINDS))


@pytest.mark.parametrize("name", [name for name in WRITERS if name != "parts"])
def test_corrupt_file_is_read_or_rejected_without_a_crash(tmp_path: Path, name: str) -> None:
    WRITERS[name](tmp_path / name)
    content = (tmp_path / name).read_bytes()
    for position in np.random.default_rng(1).integers(len(content), size=6):
        for damaged in (content[:position], content[:position] + b"\xfe" + content[position + 1 :]):
            (tmp_path / name).write_bytes(damaged)
            with suppress(Invalid):
                assert len(load_table(tmp_path / name, "y").columns["y"]) <= ROWS


@pytest.mark.parametrize(
    "source",
    [
        FRAME,
        FRAME.set_index("built"),
        FRAME.convert_dtypes(),
        FRAME.astype(object),
        FRAME.to_dict("list"),
        pa.table(FRAME),
    ],
)
def test_in_memory_table_loads_with_the_same_values(source) -> None:
    assert_is_frame(load_rows(source, KINDS))


@pytest.mark.parametrize(
    "values, kind, expected",
    [
        ([7, 7.5, None], "text", ["7", "7.5", None]),
        ([True, "no", pd.NA], "text", ["True", "no", None]),
        (np.array([0.1], np.float32), "text", ["0.1"]),
        ([1.234, "2", "n/a", np.float32(0.5)], "number", [1.234, 2, np.nan, 0.5]),
        ([date(2000, 1, 2), "2000-01-03", datetime(2000, 1, 1, 12, tzinfo=UTC)], "date", [1, 2, 0.5]),
        ([None], "date", [np.nan]),
        ([[1, 2], [3, 4]], "number", [[1, 2], [3, 4]]),
    ],
)
def test_mixed_python_values_are_converted_to_the_given_column_type(values: list, kind, expected: list) -> None:
    np.testing.assert_array_equal(load_rows({"x": values}, {"x": kind})["x"], expected)


@pytest.mark.parametrize(
    "source, why",
    [
        ({"z": [1]}, r"lacks columns that the model needs: 'x' \(it has 'z'\)"),
        ({"x": 1}, "single value"),
        ({"x": ["1", "big"]}, "line 2: 'big' is not a number"),
        ({"x": [date(2000, 1, 1)]}, "must hold numbers"),
        ([1], "expected a path"),
    ],
)
def test_invalid_row_source_is_rejected(source, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        load_rows(source, {"x": "number"})


NUMBER_TYPES = [
    "int8",
    "uint8",
    "int16",
    "uint16",
    "int32",
    "uint32",
    "int64",
    "uint64",
    "float16",
    "float32",
    "float64",
]
MOMENT = datetime(2000, 1, 2, 12, tzinfo=UTC)
ARROW_CASES = [
    *[(pa.array([3, None, 100]).cast(kind), [3, np.nan, 100]) for kind in NUMBER_TYPES],
    *[(pa.array([MOMENT, None], pa.timestamp(unit, "Asia/Tokyo")), [1.5, np.nan]) for unit in ("s", "ms", "us", "ns")],
    *[(pa.array([timedelta(minutes=2), None], pa.duration(unit)), [120, np.nan]) for unit in ("s", "ms", "us", "ns")],
    *[(pa.array([time(0, 2), None], kind), [120, np.nan]) for kind in (pa.time32("s"), pa.time64("ns"))],
    *[(pa.array([date(1999, 12, 31), None], kind), [-1, np.nan]) for kind in (pa.date32(), pa.date64())],
    *[(pa.array([Decimal("0.35"), None], kind(9, 2)), [0.35, np.nan]) for kind in (pa.decimal128, pa.decimal256)],
    *[
        (pa.array(["007", None, ""], kind), ["007", None, None])
        for kind in (pa.string(), pa.large_string(), pa.string_view(), pa.binary(), pa.binary_view())
    ],
    *[
        (pa.array([[1, 2], [3, None]], kind), [[1, 2], [3, np.nan]])
        for kind in (pa.list_(pa.int8()), pa.large_list(pa.float32()), pa.list_(pa.int64(), 2))
    ],
    (pa.array([True, None, False]), [1, np.nan, 0]),
    (pa.array([2**64 - 1], pa.uint64()), [2.0**64]),
    (pa.array([np.inf, 1]), [np.nan, 1]),
    (pa.nulls(2), [np.nan, np.nan]),
    (pa.array(["b", None, "a"]).dictionary_encode(), ["b", None, "a"]),
    (pa.array([30, None, 10]).dictionary_encode(), [30, np.nan, 10]),
    (pa.array(["2000-01-02", None]), [1, np.nan]),
    (pa.array(["01/02/09"]), ["01/02/09"]),
    (pa.FixedShapeTensorArray.from_numpy_ndarray(np.eye(2)), [[1, 0], [0, 1]]),
    *([(pa.array(["{}", None], pa.json_()), ["{}", None])] if hasattr(pa, "json_") else []),  # new in pyarrow 19
]


@pytest.mark.parametrize("write", [parquet.write_table, feather.write_feather])
@pytest.mark.parametrize("column, expected", ARROW_CASES, ids=[str(column.type) for column, _ in ARROW_CASES])
def test_arrow_types_keep_their_values(tmp_path: Path, write, column: pa.Array, expected: list) -> None:
    if write is parquet.write_table and column.type in (pa.string_view(), pa.binary_view()):
        pytest.importorskip("pyarrow", "21")  # an older one cannot write the test's file
    write(pa.table({"x": pa.concat_arrays([column, column[:1]]), "y": [*range(len(column)), None]}), tmp_path / "t")
    np.testing.assert_array_equal(load_table(tmp_path / "t", "y").columns["x"], expected)


@pytest.mark.parametrize(
    "column",
    [
        pa.array([[1], [2, 3]]),
        pa.array([["a"], ["b"]]),
        pa.array([b"\xff", b"\x89PNG"]),
        pa.array([[("a", 1)], None], pa.map_(pa.string(), pa.int8())),
        pa.array([b"\xff" * 16, None], pa.uuid()),
        pa.array([(1, 2, 3), None], pa.month_day_nano_interval()),
        pa.UnionArray.from_sparse(pa.array([0, 1], pa.int8()), [pa.array([1, 2]), pa.array(["a", "b"])]),
    ],
    ids=lambda column: str(column.type)[:12],
)
def test_unsupported_column_type_is_named_in_the_error(tmp_path: Path, column: pa.Array) -> None:
    feather.write_feather(pa.table({"x": column, "y": [1, 2]}), tmp_path / "t")
    assert load_table(tmp_path / "t", "y").notes["unsupported, so left out"].startswith("x (")
    assert not load_table(tmp_path / "t", "y", dropped=["x"]).notes
    with pytest.raises(Invalid, match="'x' has the unsupported type"):
        load_table(tmp_path / "t", "x")


def test_struct_is_flattened_into_one_column_per_field(tmp_path: Path) -> None:
    parquet.write_table(pa.table({"s": [{"a": 1, "b": {"c": "u"}}, None], "y": [1, 2]}), tmp_path / "t")
    columns = load_table(tmp_path / "t", "y").columns
    np.testing.assert_array_equal(columns["s.a"], [1, np.nan])
    assert columns["s.b.c"].tolist() == ["u", None]
    assert list(load_table(tmp_path / "t", "y", dropped=["s"]).columns) == ["y"]


@pytest.mark.parametrize(
    "frame", [FRAME.sort_values("y"), FRAME.set_index("built"), FRAME.set_index(["area", "built"], append=True)]
)
def test_pandas_index_is_dropped_unless_requested(tmp_path: Path, frame: pd.DataFrame) -> None:
    frame.to_parquet(tmp_path / "t")
    table = load_table(tmp_path / "t", "y")
    assert list(table.columns) == list(frame.columns)
    assert "index of pandas, so left out" in table.notes
    assert "built" in load_table(tmp_path / "t", "y", kept=["built"]).columns


def test_oversized_table_is_sampled_from_the_whole_file(tmp_path: Path) -> None:
    rows = MAX_CELLS // 100 * 5 // 4
    zeros = pa.array(np.zeros(rows, np.int8))
    parquet.write_table(pa.table({"y": np.arange(rows), **{f"x{one}": zeros for one in range(99)}}), tmp_path / "t")
    table = load_table(tmp_path / "t", "y")
    assert table.notes == {"sampled": f"{len(table.columns['y'])} of {rows} rows, at random"}
    np.testing.assert_allclose([len(table.columns["y"]), table.columns["y"].mean()], [0.8 * rows, rows / 2], rtol=0.01)


def test_workbook_sheet_with_the_target_column_is_selected(tmp_path: Path) -> None:
    workbook = openpyxl.Workbook()
    workbook.active.append(["Read me"])
    workbook.create_sheet("old").append(["y"])
    workbook["old"].sheet_state = "hidden"
    sheet = workbook.create_sheet("data")
    for row in (["Houses"], [], ["x", 2024, "y"], [1.234, True, 1], ["n/a", False, 2], ["Total", None, 3]):
        sheet.append(row)
    workbook.save(tmp_path / "t.xlsx")
    table = load_table(tmp_path / "t.xlsx", "y")
    np.testing.assert_array_equal([table.columns["x"], table.columns["2024"]], [[1.234, np.nan], [1, 0]])
    assert table.notes["sheet"] == "'data' was read; left out: 'Sheet'"
    assert table.notes["below the rows"].endswith("line 6")


def write_tar(path: Path) -> None:
    with tarfile.open(path, "w:gz") as archive:
        archive.addfile(tarfile.TarInfo("t.csv"), io.BytesIO())


def write_parts(path: Path) -> None:
    path.mkdir()
    FRAME.to_parquet(path / "a.parquet")
    FRAME.assign(more=1).to_parquet(path / "b.parquet")


@pytest.mark.parametrize(
    "write, why",
    [
        (lambda path: write_zip(path, **{"train.csv": "", "test.csv": ""}), r"\(train.csv, test.csv\): unpack it"),
        (lambda path: write_zip(path, **{"[Content_Types].xml": "", "word/document.xml": ""}), "not a readable Excel"),
        (write_tar, "tar archive: unpack it"),
        (write_parts, "different columns"),
        (lambda path: path.write_bytes(gzip.compress(b"x,y\n1,2\n")[:-9]), "damaged or incomplete"),
        (lambda path: path.write_text("<!DOCTYPE html>\n<p>y, please sign in"), "a web page"),
        (lambda path: path.write_text('{"y": 1}\n\n{"y": 2,}\n'), "line 3 is not valid JSON"),
        (lambda path: path.write_text("[1, 2]"), "holds no table"),
        (lambda path: path.write_bytes(b"\x93NUMPY{'shape': (3, 3)}" + b" " * 200), "a single numpy array"),
        (FRAME.to_pickle, "a pickle"),
        (lambda path: path.touch(), "empty"),
        (lambda path: parquet.write_table(pa.table([[1], [2]], names=["y", "y"]), path), "'y' appears twice"),
    ],
)
def test_source_that_is_not_a_single_table_is_rejected_with_the_cause(tmp_path: Path, write, why: str) -> None:
    write(tmp_path / "t")
    with pytest.raises(Invalid, match=why):
        load_table(tmp_path / "t", "y")


def test_decompression_bomb_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "t.gz").write_bytes(gzip.compress(bytes(10_000)))
    with pytest.raises(Invalid, match="unpacked file is too large"):
        read_unpacked(tmp_path / "t.gz", max_bytes=9_999)
