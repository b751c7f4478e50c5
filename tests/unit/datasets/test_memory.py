"""A small file whose table would take gigabytes is refused with its cause."""

import gzip
import json

import numpy as np
import openpyxl
import pyarrow as pa
import pytest
from pyarrow import feather, parquet

from zarathustra.core.config_files import parse_toml
from zarathustra.core.errors import Invalid
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables import arrow_files
from zarathustra.datasets.tables.table import find_column
from zarathustra.files import memory
from zarathustra.kinds.previews.parquet import read_parquet_head

ZEROS = np.zeros(1_000_000)
WRITERS = {
    "gzip": lambda file: file.write(gzip.compress(b"y\n" + b"0\n" * 2_000_000)),
    "npz": lambda file: np.savez_compressed(file, y=ZEROS),
    "feather": lambda file: feather.write_feather(pa.table({"y": ZEROS}), file, compression="zstd"),
    "parquet": lambda file: parquet.write_table(pa.table({"y": ZEROS}), file),
    "short rows": lambda file: file.write(
        ",".join(["y", *(f"x{at}" for at in range(3_000))]).encode() + b"\n1,2" * 9_000
    ),
}


def write_workbook(path, stray_cell):
    book = openpyxl.Workbook()
    for row in (["x", "y"], [1, 2], [3, 4]):
        book.active.append(row)
    book.active[stray_cell] = " "
    book.save(path)
    return path


@pytest.mark.parametrize("stray_cell", ["BZ1048576", "XFD1048576"])
def test_workbook_with_a_distant_stray_cell_is_refused(tmp_path, stray_cell):
    with pytest.raises(Invalid, match="stray cell far below"):
        load_cells(write_workbook(tmp_path / "table.xlsx", stray_cell), ["y"])


def test_stray_space_within_the_limit_is_no_row(tmp_path):
    raw = load_cells(write_workbook(tmp_path / "table.xlsx", "B5000"), ["y"], only_needed=True)
    assert raw.lines.tolist() == [2, 3]


@pytest.mark.parametrize("kind", WRITERS)
def test_file_that_expands_beyond_its_allowance_is_refused(tmp_path, monkeypatch, kind):
    monkeypatch.setattr(memory, "BASE_BYTES", 1 << 20)  # so that the test itself needs little memory
    with (path := tmp_path / "table").open("wb") as file:
        WRITERS[kind](file)
    with pytest.raises(Invalid, match=r"KiB, but reading it would take more than \d+ MiB"):
        load_cells(path, ["y"])


def repeat_text(rows, size=1 << 16):
    return pa.DictionaryArray.from_arrays(np.zeros(rows, np.int32), ["x" * size])


def write_parquet(path, column, **options):
    parquet.write_table(pa.table({"y": column}), path, **{"store_schema": False, "compression": "zstd", **options})


def write_feather(path, column):
    feather.write_feather(pa.table({"y": column}), path)


def repeat_view(rows):
    _, view, text = pa.array(["x" * (1 << 16)], pa.string_view()).buffers()
    return pa.Array.from_buffers(pa.string_view(), rows, [None, pa.py_buffer(view.to_pybytes()[:16] * rows), text])


REPEATED_TEXTS = {  # each takes 32 MiB
    "parquet": lambda path: write_parquet(path, repeat_text(512)),
    "categorical": lambda path: write_parquet(path, repeat_text(512), store_schema=True),
    "small row groups": lambda path: write_parquet(path, repeat_text(512), row_group_size=8),
    "one list": lambda path: write_parquet(path, pa.ListArray.from_arrays([0, 0, 512], repeat_text(512))),
    "struct": lambda path: write_parquet(path, pa.StructArray.from_arrays([repeat_text(512)], ["text"])),
    "plain": lambda path: write_parquet(path, repeat_text(512), use_dictionary=False),
    "shared prefixes": lambda path: write_parquet(
        path, repeat_text(512), use_dictionary=False, column_encoding="DELTA_BYTE_ARRAY"
    ),
    "feather": lambda path: write_feather(path, repeat_text(512)),
    "runs": lambda path: write_feather(path, pa.RunEndEncodedArray.from_arrays([512], ["x" * (1 << 16)])),
    "views": lambda path: write_feather(path, repeat_view(512)),
}


@pytest.mark.parametrize("kind", REPEATED_TEXTS)
def test_repeated_long_text_is_refused_before_it_is_decoded(tmp_path, monkeypatch, kind):
    monkeypatch.setattr(memory, "BASE_BYTES", 1 << 20)
    monkeypatch.setattr(arrow_files, "read_arrow", lambda *_: pytest.fail("the rows were decoded"))
    REPEATED_TEXTS[kind](path := tmp_path / "table")
    with pytest.raises(Invalid, match=r"would take more than \d+ MiB.*shorten its longest values"):
        load_cells(path, ["y"])


@pytest.mark.parametrize("kind", [pa.string(), pa.large_string(), pa.binary()])
@pytest.mark.parametrize("options", [{}, {"use_dictionary": False, "column_encoding": "DELTA_BYTE_ARRAY"}])
def test_one_long_text_among_short_ones_is_read(tmp_path, monkeypatch, kind, options):
    monkeypatch.setattr(memory, "BASE_BYTES", 1 << 20)
    texts = pa.array(["x" * (1 << 16), None, *"ab" * 255], kind)
    write_parquet(path := tmp_path / "table", texts, store_schema=True, **options)
    assert len(load_cells(path, ["y"]).lines) == 512


def test_preview_shows_no_rows_that_exceed_the_allowance(tmp_path, monkeypatch):
    monkeypatch.setattr(memory, "BASE_BYTES", 1 << 20)
    write_parquet(path := tmp_path / "table", repeat_text(512))
    assert read_parquet_head(path.read_bytes(), 2) == (["y"], [["x" * (1 << 16)]] * 2)
    assert read_parquet_head(path.read_bytes(), 100) == ([], [])


def test_records_that_share_no_keys_are_refused(tmp_path):
    (path := tmp_path / "table.json").write_text(json.dumps([{"y": 1, f"x{at}": 1} for at in range(30_000)]))
    with pytest.raises(Invalid, match="share almost no keys"):
        load_cells(path, ["y"])


def test_long_dotted_key_is_refused_but_dots_in_values_are_not():
    with pytest.raises(ValueError, match=r"line 2, .*more than 32 dots"):
        parse_toml("a = 1\n" + ".".join(['"b"', "c"] * 20_000) + " = 1")
    assert parse_toml(f'a = "{"." * 99}"  # {"." * 99}\nb = {[0.5] * 99}') == {"a": "." * 99, "b": [0.5] * 99}


def test_table_without_further_columns_is_told_to_add_one():
    with pytest.raises(Invalid, match="no column 'y': add it"):
        find_column("y", [])
