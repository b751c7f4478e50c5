"""Reading numeric data sets: every form gives the same arrays, and a refusal names its remedy."""

import numpy as np
import pytest
import torch
from safetensors.numpy import save_file
from torch.utils.data import DataLoader, TensorDataset

from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import hash_rows, read_array_set

X, TARGET = np.arange(600).reshape(300, 2) / 4, np.arange(300)


def test_all_forms_give_the_same_arrays(tmp_path):
    columns = {"x": X, "target": TARGET}
    np.savez(tmp_path / "rows.npz", **columns)
    save_file(columns, tmp_path / "rows.safetensors")
    records = [{"x": x.tolist(), "target": int(target), "text": "a"} for x, target in zip(X, TARGET, strict=True)]
    for data in (
        columns,
        (X, TARGET),
        records,
        TensorDataset(torch.tensor(X), torch.tensor(TARGET)),
        *tmp_path.glob("rows.*"),
    ):
        found = read_array_set(data, "test").arrays
        np.testing.assert_equal(found, columns)
        assert (found["x"].dtype, found["target"].dtype) == (np.float32, np.uint16)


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
            assert row < 200
            return np.zeros((3, 96, 96), np.uint8), 0

    with pytest.raises(Invalid, match="64 MiB allows 2,427"):
        read_array_set(Photos(), "training")


def test_hash_depends_only_on_the_values():
    digests = hash_rows({"x": np.array([0, 1], np.uint8)}, ["x"])
    assert digests == hash_rows({"x": np.array([[-0.0], [1.0]])}, ["x"])
    assert len(set(digests)) == 2
