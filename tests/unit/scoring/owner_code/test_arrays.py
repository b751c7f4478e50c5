"""Tests for the raw binary encoding of arrays between a Python evaluator and the model."""

import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays

PAIR = encode_arrays(b"", [np.arange(6.0).reshape(2, 3), np.arange(2)])


def test_encoded_arrays_round_trip() -> None:
    first, second = parse_arrays(PAIR, 0)
    assert (first.dtype, first.tolist()) == (np.float64, [[0, 1, 2], [3, 4, 5]])
    assert (second.dtype, second.tolist()) == (np.int64, [0, 1])


def test_maximum_number_of_maximum_rank_arrays_round_trips() -> None:
    deep = np.arange(2).reshape(1, 1, 1, 1, 1, 2)
    assert [array.tolist() for array in parse_arrays(encode_arrays(b"", [deep] * 8), 0)] == [deep.tolist()] * 8


@pytest.mark.parametrize("length", range(len(PAIR)))
def test_message_truncated_at_any_byte_is_rejected(length: int) -> None:
    with pytest.raises(Invalid, match=r"^bad_shape:"):
        parse_arrays(PAIR[:length], 0)


@pytest.mark.parametrize(
    "body",
    [
        PAIR + b"\0",
        encode_arrays(b"", [np.zeros(1)] * 9),  # more arrays than a model has inputs
        b"\1\2\0",  # an unknown type
        b"\1\0\7" + b"\1\0\0\0" * 7 + bytes(8),  # too many dimensions
        b"\1\0\2" + b"\xff" * 8,  # 2⁶⁴ elements, and no data
    ],
)
def test_malicious_bytes_are_rejected(body: bytes) -> None:
    with pytest.raises(Invalid):
        parse_arrays(body, 0)
