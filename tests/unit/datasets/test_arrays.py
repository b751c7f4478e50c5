"""Reading numeric data sets: every form gives the same arrays, and a refusal names its remedy."""

import struct
from hashlib import blake2b

import numpy as np
import pandas as pd
import polars as pl
import pytest
import torch
from PIL import Image
from safetensors.numpy import save_file
from torch.utils.data import DataLoader, TensorDataset

from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import find_random_columns, hash_rows, read_array_set

X, TARGET = np.arange(600).reshape(300, 2) / 4, np.arange(300)


def test_all_forms_give_the_same_arrays(tmp_path):
    columns = {"x": X, "target": TARGET}
    np.savez(tmp_path / "rows.npz", **columns)
    save_file(columns, tmp_path / "rows.safetensors")
    records = [{"x": x.tolist(), "target": int(target), "text": "a"} for x, target in zip(X, TARGET, strict=True)]
    for data in (
        columns,
        (X, TARGET),
        (pd.DataFrame(X, columns=["a", "b"]), pd.Series(TARGET)),
        records,
        pd.DataFrame(records, index=TARGET[::-1]),
        pl.DataFrame(records),
        TensorDataset(torch.tensor(X), torch.tensor(TARGET)),
        *tmp_path.glob("rows.*"),
    ):
        found = read_array_set(data, "test").arrays
        np.testing.assert_equal(found, columns)
        assert (found["x"].dtype, found["target"].dtype) == (np.float32, np.uint16)


@pytest.mark.parametrize("library", [pd, pl])
def test_frame_keeps_nested_lists_and_skips_text_with_empty_cells(library):
    columns = {"grid": [[[1, 2]], [[3, 4]]], "note": [None, "b"], "words": [["a"], ["b", "c"]], "shop": ["p", "q"]}
    found = read_array_set(library.DataFrame(columns), "test", group="shop")
    np.testing.assert_equal(found.arrays, {"grid": np.array(columns["grid"])})
    assert (found.texts, found.groups.tolist()) == (["note", "words"], ["p", "q"])


def test_only_columns_that_change_between_reads_count_as_random():
    random = np.random.default_rng(0)

    class Flipping(list):
        def __getitem__(self, row):
            return X[row][:: -1 if random.random() < 0.1 else 1], TARGET[row]

    assert find_random_columns(Flipping(TARGET), ["x", "target"]) == ["x"]
    assert find_random_columns([{"tags": [1, None, np.nan]}], ["tags"]) == []
    assert find_random_columns(list(zip(X, TARGET, strict=True)), ["x", "target"]) == []


def test_values_survive_when_later_rows_need_a_wider_type():
    columns = {"token": [1] * 200 + [50_000] * 200 + [-100], "size": [-1] * 400 + [0.5], "mask": [True] * 401}
    found = read_array_set(columns, "test").arrays
    assert {name: values.tolist() for name, values in found.items()} == columns
    assert [values.dtype for values in found.values()] == [np.int32, np.float32, np.bool_]


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ({"x": [[1], [1, 2]]}, "pad or resize"),
        ({"x": [[1]] * 128 + [[1, 2]]}, "pad or resize"),
        ({"words": [["a"], ["b", "c"]], "tags": [[0], [1, 2]]}, "'tags' has one value for each word of 'words'"),
        ([(Image.new("L", (size, 2)), 0) for size in (2, 3)], "PIL images of different sizes"),
        (pd.DataFrame([[1, 2]], columns=["x", "x"]), "several columns named 'x'"),
        (pd.DataFrame({"x": pd.array([1, None], "Int64")}), "NaN|missing"),
        ({"x": [1, None]}, "missing"),
        ({"x": [1, np.nan]}, "NaN"),
        ({"x": [2**40]}, "1,000,000"),
        ({"x": [1j]}, "no real numbers"),
        ({"x": [1], "y": [1, 2]}, "x has 1, y has 2"),
        ({"x": 1}, "one value for each row"),
        ({"train": {"x": X}, "test": {"x": X}}, "splits train, test"),
        ({}, "no rows"),
        (X, "a dict of arrays"),
        (DataLoader([1]), "is a DataLoader"),
        (["a text"], "a tuple of the inputs and the target"),
        ("rows.csv", r"\.npz"),
        ("missing.npz", "cannot read"),
    ],
)
def test_unusable_data_is_refused(data, message):
    with pytest.raises(Invalid, match=message):
        read_array_set(data, "test")


def test_large_data_set_is_refused_without_being_loaded():
    class Photos:
        def __len__(self):
            return 1_000_000

        def __getitem__(self, row):
            assert row == 0
            return np.zeros((3, 96, 96), np.uint8), 0

    with pytest.raises(Invalid, match="64 MiB allows 2,427"):
        read_array_set(Photos(), "training")


def test_hash_depends_only_on_the_values():
    digests = hash_rows({"x": np.array([0, 1], np.uint8)}, ["x"])
    assert digests == hash_rows({"x": np.array([[-0.0], [1.0]])}, ["x"])
    assert len(set(digests)) == 2


def test_hash_is_the_one_that_hosted_rows_store():
    (digest,) = hash_rows({"x": np.array([[1, 2]]), "mask": np.array([True])}, ["x", "mask"])
    assert digest == blake2b(struct.pack("<3f", 1, 2, 1), digest_size=16).digest()
