"""Tests for reading a table: parsing, feature encoding and user-facing messages."""

import re
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from PIL import Image
from pyarrow import parquet

from tests.kit.features import build_features
from zarathustra.core.errors import Invalid
from zarathustra.datasets.features import Features
from zarathustra.kinds.loading import load_table

ROWS = 400
random = np.random.default_rng(1)
SIZES = random.uniform(30, 200, ROWS).round(1)
AREAS = random.choice(["north", "south", "east"], ROWS)
PRICES = (SIZES * 2_500 + 90_000 * (AREAS == "north") + random.normal(0, 9_000, ROWS)).round()
PLAIN = "id,size,area,price\n" + "".join(
    f"{number},{size},{area},{price:.0f}\n"
    for number, (size, area, price) in enumerate(zip(SIZES, AREAS, PRICES, strict=True), start=1)
)


def read(folder: Path, content: str | bytes, target: str = "price", **options: str) -> Features:
    path = folder / "houses.csv"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return build_features(load_table(path, target, **options))


def test_plain_table_is_standardized_and_one_hot_encoded(tmp_path: Path) -> None:
    found = read(tmp_path, PLAIN)
    assert found.inputs.shape == (ROWS, 4)  # the size and three one-hot areas
    np.testing.assert_allclose([found.targets.mean(), found.targets.std()], [0, 1], atol=1e-5)
    assert found.notes == {"left out": "id (row numbers)"}
    assert found.preprocessing.columns[1].categories == ("east", "north", "south")


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.replace(".", "\0").replace(",", ";").replace("\0", ",").encode("utf-8-sig"),
        lambda text: ("sep=;\r\n" + text.replace(",", ";").replace("\n", "\r\n")).encode("utf-16"),
        lambda text: "Houses 2024,,,\n\n" + text,
        lambda text: text + "Total,,,99999999\n",
        lambda text: text.replace("\n", "\r"),
        lambda text: text.replace("price", "PRICE").replace("north", "North ", 1),
        lambda text: re.sub(r"[^,\n]+", r'"\g<0>"', text),
        lambda text: text.replace(",", "\t"),
    ],
    ids=["German Excel", "sep", "title", "total", "old Mac", "case", "quoted", "tabs"],
)  # fmt: skip
def test_table_reads_the_same_however_it_was_saved(tmp_path: Path, change) -> None:
    found, plain = read(tmp_path, change(PLAIN)), read(tmp_path, PLAIN)
    np.testing.assert_array_equal(found.inputs, plain.inputs)
    np.testing.assert_array_equal(found.targets, plain.targets)


@pytest.mark.parametrize(
    "content, why",
    [
        ("a;price\n1.234;1\n2.345;2\n", r"line 2: '1\.234' has two meanings: set `decimal`"),
        ("a;price\n1.5;1\n2,5;2\n", "line 2: '1.5' and line 3: '2,5'"),
        ("a,price\n01/02/2024,1\n03/04/2024,2\n", "line 2: '01/02/2024' has two meanings"),
        ("a,price\n" + "1,2\n" * 9 + "x,3\n", "line 11: 'x' is not a number"),
        ("a,a,price\n1,2,3\n4,5,6\n", "'a' appears twice"),
        ("1,2\n3,4\n", "line 1 holds numbers"),
        ("a,b\n1,2\n", "there is no column 'price': name one of 'a', 'b'"),
        ("a,price\n1,2,3\n4,5\n6,7\n", "line 2 has 3 cells"),
        ("a,price\n1,5\n9,5\n", "nothing to learn"),
        ("a,price\n7,1\n7,2\n7,3\n", "no column is left"),
    ],
)
def test_ambiguous_or_invalid_values_are_rejected_with_the_line_number(tmp_path: Path, content: str, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        read(tmp_path, content)


def test_ambiguous_values_are_resolved_by_an_option(tmp_path: Path) -> None:
    content = "a;price\n1.234;1\n2.345;2\n3.456;4\n"
    means = [read(tmp_path, content, decimal=mark).preprocessing.columns[0].mean for mark in ".,"]
    assert means == pytest.approx([2.345, 2345])


def test_missing_values_and_useless_columns_are_reported(tmp_path: Path) -> None:
    rows = "".join(
        f"{number % 7 or ''},same,note {number},2024-01-{number % 28 + 1:02},{number or ''}\n" for number in range(60)
    )
    found = read(tmp_path, "a,b,c,built,price\n" + rows)
    assert found.notes == {
        "without target": "1 rows left out",
        "filled a": "8 missing values with the median",
        "left out": "b (constant), c (text with 59 distinct values)",
    }
    assert found.inputs.shape == (59, 2)  # a and the date


def test_parquet_and_arrays_read_as_the_same_table(tmp_path: Path) -> None:
    plain = read(tmp_path, PLAIN)
    columns = {"size": SIZES, "area": AREAS, "price": PRICES}
    parquet.write_table(pa.table(columns), tmp_path / "houses.parquet")
    np.savez(tmp_path / "houses.npz", **columns)
    for name in ("houses.parquet", "houses.npz"):
        np.testing.assert_array_equal(build_features(load_table(tmp_path / name, "price")).inputs, plain.inputs)


def test_images_have_one_class_per_folder(tmp_path: Path) -> None:
    for name, grey in (("dark", 40), ("light", 200)):
        (tmp_path / "images" / name).mkdir(parents=True)
        for number in range(128):
            pixels = random.integers(0, 50, (40, 20)) + grey
            Image.fromarray(pixels.astype(np.uint8)).save(tmp_path / "images" / name / f"{number}.png")
    (tmp_path / "images" / "dark" / "._0.png").write_bytes(b"of macOS")
    found = build_features(load_table(tmp_path / "images", None))
    assert (found.inputs.shape, found.classes) == ((256, 1, 32, 16), ["dark", "light"])
