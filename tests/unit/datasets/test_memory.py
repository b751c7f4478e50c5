"""A small file whose table would take gigabytes is refused with its cause."""

import gzip
import io
import json
import zipfile

import numpy as np
import openpyxl
import pyarrow as pa
import pytest
from pyarrow import feather, parquet

from zarathustra.core.config_files import parse_toml
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import read_array_set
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
    "parsed gzip": lambda file: file.write(gzip.compress(b"y\n" + b"0\n" * 60_000)),
    "parsed json": lambda file: file.write(gzip.compress(b'{"y":0}\n' * 10_000)),
    "feather in gzip": lambda file: file.write(gzip.compress(encode_feather(pa.table({"y": ZEROS}), "lz4"))),
    "nulls": lambda file: file.write(encode_feather(pa.table({"y": pa.nulls(10**6)}))),
    "bytes in npz": lambda file: np.savez_compressed(file, y=np.zeros(500_000, np.int8)),
    "long nested keys": lambda file: file.write(json.dumps([{"k" * 20_000: dict.fromkeys(range(400), 1)}]).encode()),
    "objects in a list": lambda file: file.write(json.dumps({"y": [[{at: 1} for at in range(600)]]}).encode()),
    "blank lines": lambda file: file.write(b"y" + b",x" * 99 + b"\n" * 20_000 + b"1" + b",1" * 99),
    "short rows": lambda file: file.write(
        ",".join(["y", *(f"x{at}" for at in range(3_000))]).encode() + b"\n1,2" * 9_000
    ),
}


def encode_feather(table, compression="zstd"):
    feather.write_feather(table, file := io.BytesIO(), compression=compression, chunksize=len(table))
    return file.getvalue()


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
    with pytest.raises(Invalid, match=r"expands too far: reading it would take more than \d+ MiB"):
        load_cells(path, ["y"])


@pytest.mark.parametrize("new_writer", [pa.ipc.new_file, pa.ipc.new_stream])
@pytest.mark.parametrize("column", [ZEROS, pa.DictionaryArray.from_arrays([0], ZEROS)], ids=["rows", "dictionary"])
def test_compressed_arrow_is_refused_before_it_is_decompressed(tmp_path, monkeypatch, new_writer, column):
    table, path = pa.table({"y": column}), tmp_path / "table"
    with new_writer(path, table.schema, options=pa.ipc.IpcWriteOptions(compression="zstd")) as writer:
        writer.write_table(table)
    assert len(load_cells(path, ["y"]).lines) == len(table)
    monkeypatch.setattr(memory, "BASE_BYTES", 1 << 20)
    for name in ("open_file", "open_stream"):
        monkeypatch.setattr(pa.ipc, name, lambda _: pytest.fail("the batch was decompressed"))
    with pytest.raises(Invalid, match="expands too far"):
        load_cells(path, ["y"])


def build_npz(member, compression=zipfile.ZIP_STORED):
    with zipfile.ZipFile(file := io.BytesIO(), "w", compression) as archive:
        archive.writestr("y.npy", member)
    return file.getvalue()


def build_npy(header):
    return b"\x93NUMPY\1\0" + len(header).to_bytes(2, "little") + header.encode()


HEADER = "{{'descr': '{}', 'fortran_order': False, 'shape': {}}}"
DEFLATED = build_npz(build_npy(HEADER.format("<f8", (99,))) + bytes(792), zipfile.ZIP_DEFLATED)
BAD_ARCHIVES = {
    "huge shape": (build_npz(build_npy(HEADER.format("<f8", (10**12,)))), "expands too far"),
    "empty texts": (build_npz(build_npy(HEADER.format("<U0", (10**9,)))), "expands too far"),
    "objects": (build_npz(build_npy(HEADER.format("|O", (1,)))), "holds Python objects"),
    "no values": (build_npz(build_npy(HEADER.format("<f8", (9,)))), "cannot read"),
    "unclosed header": (build_npz(build_npy("{'descr': (")), "cannot read"),
    "no array": (build_npz(b"text"), "cannot read"),
    "damaged stream": (DEFLATED[:35] + b"\xff" * 9 + DEFLATED[44:], "cannot read"),
}


@pytest.mark.parametrize("kind", BAD_ARCHIVES)
def test_bad_npz_is_refused_as_a_table_and_as_arrays(tmp_path, kind):
    content, message = BAD_ARCHIVES[kind]
    (path := tmp_path / "rows.npz").write_bytes(content)
    with pytest.raises(Invalid, match=message):
        load_cells(path, ["y"])
    with pytest.raises(Invalid, match=message):
        read_array_set(path, "training")


def test_damaged_feather_file_of_the_first_version_does_not_crash_the_process(tmp_path):
    metadata = b"\xff\xff\xff\x7f"  # the offset of its first table, far outside the file
    (path := tmp_path / "table").write_bytes(b"FEA1\0\0\0\0" + metadata + len(metadata).to_bytes(4, "little") + b"FEA1")
    with pytest.raises(Invalid, match="it is damaged"):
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
