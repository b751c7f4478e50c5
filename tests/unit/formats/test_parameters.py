"""Tests that the safetensors reader accepts the official library's output and rejects bad files with a reason."""

import json
import struct
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
import torch
from safetensors import SafetensorError, deserialize
from safetensors.numpy import save
from safetensors.torch import save as save_torch

from tests.kit.scoring.artefacts import SQUARE, encode_file, encode_tensors, square_parameters, square_tensors
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats import parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.parameters import (
    compute_max_base_bytes,
    compute_max_bytes,
    compute_max_parameters_bytes,
    parse_parameters,
)
from zarathustra.formats.tensor_file import LENGTH_BYTES, MAX_HEADER_BYTES

EXPECTED = parse_architecture(SQUARE).tensors


def refused(raw: bytes) -> Reason:
    with pytest.raises(Invalid) as caught:
        parse_parameters(raw, EXPECTED)
    return caught.value.reason


def changed(name: str, values: Any) -> bytes:
    return encode_tensors(square_tensors() | {name: np.asarray(values, dtype=np.float32)})


@pytest.mark.parametrize(
    "raw",
    [square_parameters(), save(square_tensors()), save(square_tensors(), metadata={"format": "pt"})],
    ids=["ours", "library", "metadata"],
)
def test_valid_file_is_parsed_into_tensors(raw: bytes) -> None:
    tensors = parse_parameters(raw, EXPECTED)
    assert tensors.keys() == square_tensors().keys()
    for name, values in square_tensors().items():
        np.testing.assert_array_equal(tensors[name], values)
        assert not tensors[name].flags.writeable  # a view, since a copy would double memory use


def test_largest_allowed_values_are_accepted() -> None:
    assert parse_parameters(changed("y.bias", [-1000.0]), EXPECTED)["y.bias"] == -1000


def test_model_without_parameters_accepts_a_file_without_tensors() -> None:
    assert parse_parameters(encode_file(b"{}"), {}) == {}
    with pytest.raises(Invalid, match=r"^bad_header:"):
        parse_parameters(struct.pack("<Q", 3) + b"{}", {})


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (b"", Reason.BAD_HEADER),
        (b"\x01\x00\x00", Reason.BAD_HEADER),
        (struct.pack("<Q", 2**63), Reason.BAD_HEADER),
        (struct.pack("<Q", 90 * 2**20) + b"{}", Reason.BAD_HEADER),
        (encode_file(b" " * (parameters.MAX_HEADER_BYTES + 1)), Reason.BAD_HEADER),
        (encode_file(b"{}}"), Reason.BAD_HEADER),
        (encode_file(b" {}"), Reason.BAD_HEADER),  # the spec requires the header to start with {
        (encode_file(b'{"a": NaN}'), Reason.BAD_HEADER),
        (encode_file(b'{"a": 1, "a": 1}'), Reason.BAD_HEADER),
        (encode_file(b"[" * 100_000), Reason.BAD_HEADER),
        (encode_file(b"{}"), Reason.BAD_SHAPE),
        (encode_file(json.dumps(dict.fromkeys(EXPECTED, 7)).encode()), Reason.BAD_HEADER),
        (square_parameters() + b"x", Reason.BAD_HEADER),
        (square_parameters()[:-4], Reason.BAD_HEADER),
        (encode_tensors(square_tensors(), dtype="F64"), Reason.BAD_SHAPE),
        (encode_tensors(square_tensors(), data_offsets=[0, 32]), Reason.BAD_HEADER),
        (encode_tensors(square_tensors(), data_offsets=[0.0, 32.0]), Reason.BAD_HEADER),
        (encode_tensors(square_tensors(), data_offsets="no"), Reason.BAD_HEADER),
        (encode_tensors(square_tensors(), more=1), Reason.BAD_HEADER),
        (encode_tensors(square_tensors() | {"z.weight": np.zeros(1)}), Reason.BAD_SHAPE),
        (changed("h.bias", np.zeros(9)), Reason.BAD_SHAPE),
        (changed("h.bias", [[0.0] * 8]), Reason.BAD_SHAPE),
        (changed("y.bias", [np.nan]), Reason.NOT_FINITE),
        (changed("y.bias", [-np.inf]), Reason.NOT_FINITE),
        (changed("y.bias", [1000.1]), Reason.OUT_OF_RANGE),
        (changed("y.bias", [-1e30]), Reason.OUT_OF_RANGE),
    ],
)
def test_invalid_weights_file_is_rejected(raw: bytes, reason: Reason) -> None:
    assert refused(raw) is reason


def test_overlapping_tensors_are_rejected() -> None:
    """Overlapping tensors would pass a check that looks at each tensor separately."""
    specs = {"a": TensorSpec("a", (1,)), "b": TensorSpec("b", (1,))}
    entry = {"dtype": "F32", "shape": [1], "data_offsets": [0, 4]}
    raw = encode_file(json.dumps({"a": entry, "b": entry}).encode(), bytes(4))
    with pytest.raises(Invalid, match=r"^bad_header:"):
        parse_parameters(raw, specs)


def test_file_over_256_mib_is_rejected_as_oversize() -> None:
    assert refused(bytes(STANDARD_MODEL_BYTES + 1)) is Reason.OVERSIZE
    assert refused(bytes(STANDARD_MODEL_BYTES)) is Reason.BAD_HEADER


def test_max_bytes_is_the_size_of_the_largest_valid_file() -> None:
    """This size limits the download, so a smaller value would reject valid models."""
    spec = next(iter(EXPECTED.values()))
    sizes = [compute_max_bytes({"a": replace(spec, shape=(elements,))}) for elements in (0, 1_000, 10**9)]
    overhead = LENGTH_BYTES + MAX_HEADER_BYTES
    assert sizes == [overhead, overhead + 4_000, STANDARD_MODEL_BYTES]


@pytest.mark.parametrize(
    ("engine", "frozen", "layers", "mebibytes"),
    [
        ("exact-large", 0, 5, (256, 64)),
        ("exact-large", 4, 5, (65, 256)),
        ("float32-large", 0, 8, (288, 64)),
        ("float32-large", 7, 8, (65, 288)),
        ("float32-large", 4, 8, (159, 257)),  # an operator holds at most two such files and the base
    ],
)
def test_only_float32_large_allows_files_over_256_mib(
    engine: str, frozen: int, layers: int, mebibytes: tuple[int, int]
) -> None:
    square = {"in_features": 4096, "out_features": 4096, "bias": False}
    nodes = [{"id": f"n{n + 1}", "op": "Linear", "in": [f"n{n}"], "args": square} for n in range(layers)]
    base = {"base": {"cid": "", "nodes": [node["id"] for node in nodes[:frozen]]}} if frozen else {}
    document = {"format": "architecture/1", "engine": engine, "inputs": [{"id": "n0", "shape": [4096]}], **base}
    model = parse_architecture(json.dumps(document | {"nodes": nodes, "outputs": [f"n{layers}"]}).encode())
    assert (compute_max_parameters_bytes(model) >> 20, compute_max_base_bytes(model) >> 20) == mebibytes


def test_negative_variance_is_rejected() -> None:
    specs = {"b.running_var": TensorSpec("running_var", (2,), is_buffer=True)}
    raw = encode_tensors({"b.running_var": np.array([1.0, -0.1])})
    with pytest.raises(Invalid, match=r"^out_of_range:"):
        parse_parameters(raw, specs)
    assert parse_parameters(encode_tensors({"b.running_var": np.array([1.0, 0.0])}), specs)


def header_with(**entry: object) -> bytes:
    """Return a valid weights file with one tensor's header entry, or `__metadata__`, overridden."""
    raw = square_parameters()
    (length,) = struct.unpack_from("<Q", raw)
    header = json.loads(raw[8 : 8 + length])
    metadata = entry.pop("metadata", None)
    if metadata is not None:
        header["__metadata__"] = metadata
    header["h.weight"] |= entry
    return encode_file(json.dumps(header).encode(), raw[8 + length :])


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (header_with(metadata=5), Reason.BAD_HEADER),
        (header_with(metadata={"a": 1}), Reason.BAD_HEADER),
        (header_with(metadata={"a": None}), Reason.BAD_HEADER),
        (header_with(metadata=["a"]), Reason.BAD_HEADER),
        (header_with(metadata={"a": "b", "c": 1}), Reason.BAD_HEADER),
        (header_with(shape=5), Reason.BAD_SHAPE),
        (header_with(data_offsets=[0, 32, 32]), Reason.BAD_HEADER),
        (header_with(shape=[8.0, 1.0]), Reason.BAD_SHAPE),
        (header_with(shape=[8, True]), Reason.BAD_SHAPE),
        (header_with(shape="81"), Reason.BAD_SHAPE),
        (header_with(dtype="F64"), Reason.BAD_SHAPE),
        (header_with(dtype=["F32"]), Reason.BAD_SHAPE),
        (header_with(data_offsets=[0.0, 32.0]), Reason.BAD_HEADER),
        (header_with(data_offsets=[False, 32]), Reason.BAD_HEADER),
        (square_parameters().replace(b"[0, 32]", b"[-0,32]"), Reason.BAD_HEADER),
        (header_with(metadata={"a": "\ud83dA"}), Reason.BAD_HEADER),  # an unpaired surrogate
        (encode_file(b"\xef\xbb\xbf{}"), Reason.BAD_HEADER),
    ],
)
def test_file_rejected_by_the_safetensors_library_is_also_rejected(raw: bytes, reason: Reason) -> None:
    assert refused(raw) is reason
    with pytest.raises(SafetensorError):
        deserialize(raw)


@pytest.mark.parametrize("dtype", [torch.float16, torch.bfloat16])
def test_half_precision_values_are_upcast_exactly(dtype: torch.dtype) -> None:
    halves = {name: torch.from_numpy(values).to(dtype) for name, values in square_tensors().items()}
    tensors = parse_parameters(save_torch(halves), EXPECTED)
    for name, values in halves.items():
        assert tensors[name].dtype == np.float32
        np.testing.assert_array_equal(tensors[name], values.float().numpy())


@pytest.mark.parametrize("value", [float("nan"), float("inf"), 2000.0])
def test_invalid_float16_value_is_rejected(value: float) -> None:
    halves = {name: values.astype(np.float16) for name, values in square_tensors().items()}
    halves["y.bias"] = np.array([value], np.float16)
    assert refused(save(halves)) in (Reason.NOT_FINITE, Reason.OUT_OF_RANGE)
