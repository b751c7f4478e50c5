"""Tests that encoding arrays as a data set preserves their values, whatever their memory layout or dtype."""

import numpy as np
import pytest
import torch
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.files.arrays import encode_data_set


def test_transposed_images_keep_their_values() -> None:
    images = np.arange(24, dtype=np.float32).reshape(2, 3, 4)
    found = load(encode_data_set({"image": images.transpose(0, 2, 1), "label": np.arange(4)[::2]}))
    np.testing.assert_array_equal(found["image"], images.transpose(0, 2, 1))
    np.testing.assert_array_equal(found["label"], [0, 2])


def test_other_dtypes_are_cast_if_lossless() -> None:
    arrays = {"a": np.array([0.5]), "b": np.array([-1], np.int32), "c": torch.tensor([True]), "d": np.array([2**40])}
    found = load(encode_data_set(arrays))
    assert {name: (values.dtype, values.item()) for name, values in found.items()} == {
        "a": (np.float32, 0.5),
        "b": (np.int64, -1),
        "c": (np.int64, 1),
        "d": (np.int64, 2**40),
    }
    with pytest.raises(Invalid, match=r"rounded.*float32"):
        encode_data_set({"a": np.array([0.1])})


def test_string_arrays_are_rejected() -> None:
    with pytest.raises(Invalid, match="not numeric"):
        encode_data_set({"a": np.array(["x"])})
