"""Hostile files of an `architecture/4` are rejected with a reason or run harmlessly, and never crash an operator."""

import json
from copy import deepcopy

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import MODULE_OPERATIONS, parse_architecture
from zarathustra.formats.model_file import read_model
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.jobs import WORKER_REASONS

DOCUMENT = {
    "format": "architecture/4",
    "engine": "float32",
    "takes": [{"shape": [], "dtype": "int64"}],
    "returns": [{"shape": [], "dtype": "float32"}],
    "inputs": [{"id": "x", "shape": [1]}],
    "nodes": [
        {"id": "rows", "op": "Lookup", "in": ["x"], "args": {"keys": 2, "width": 2}},
        {"id": "flat", "op": "Flatten", "in": ["rows"]},
        {"id": "last", "op": "Gather", "in": ["flat"], "args": {"count": 1}},
        {"id": "y", "op": "BatchNorm1d", "in": ["last"], "args": {"num_features": 1}},
    ],
    "outputs": ["y"],
    "weights": [
        {"names": ["table", "tied"], "shape": [2], "complex": True},
        {"names": ["norm.running_var"], "shape": [], "role": "buffer"},
    ],
    "fixed": [{"names": ["mask"], "shape": [1], "role": "attribute"}],
    "base": {"cid": "bafk"},
}
BASE = {
    "rows.key": np.float32([0, 1]),
    "rows.value": np.int32([[1, 2], [4, 3], [0, 0]]),
    "last.index": np.int32([1]),
    "y.weight": np.float32([3]),
    "y.bias": np.int32([1]),
    "y.running_mean": np.int32([0]),
    "y.running_var": np.int32([5]),
    "fixed:mask": np.float64([-np.inf]),
}
WEIGHTS = {"table": np.float32([[1, 200], [400, 800]]), "norm.running_var": np.float32([10_000])}
FILES = json.dumps(DOCUMENT).encode(), save(WEIGHTS), save(BASE)
SCALARS = st.sampled_from([None, True, 0, 1, 2, -1, 2**28, 2**40, 0.5, "", "x", "y", "norm", "bool", "buffer", "exact"])
VALUES = st.recursive(
    SCALARS | st.sampled_from(list(MODULE_OPERATIONS)),
    lambda inner: st.lists(inner, max_size=7) | st.dictionaries(st.sampled_from(["names", "shape", "dtype"]), inner),
    max_leaves=7,
)


def run(architecture, weights, base):
    graph, tensors = read_model(parse_architecture(architecture), weights, base)
    (outputs,) = build_graph(graph, tensors).run({graph.inputs[0].id: np.array([[0.0], [1], [2]])}).values()
    return outputs.reshape(-1, *graph.returned_shapes[0])


def check(*files):
    try:
        assert np.isfinite(run(*files)).sum() == 3
    except Invalid as error:
        assert error.reason in WORKER_REASONS  # noqa: PT017


def list_paths(value):
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [(key, *rest) for key, item in items for rest in [(), *list_paths(item)]]


def edit(path, value):
    parent = document = deepcopy(DOCUMENT)
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = value
    return json.dumps(document).encode()


def test_positions_refer_to_the_weights_in_the_architectures_order():
    np.testing.assert_allclose(run(*FILES), [7, 13, 1], rtol=1e-6)


def test_format_needs_the_earlier_ones():
    assert list_used_formats(FILES[0], b"") == ["float32", "architecture/4"]


@given(path=st.sampled_from(list_paths(DOCUMENT)), value=VALUES)
def test_mutated_architecture_is_rejected_or_harmless(path, value):
    check(edit(path, value), *FILES[1:])


@given(file=st.integers(0, 2), changes=st.dictionaries(st.integers(-64, 700), st.integers(0, 255), max_size=3))
def test_mutated_bytes_are_rejected_or_harmless(file, changes):
    files = list(map(bytearray, FILES))
    for position, byte in changes.items():
        files[file][position % len(files[file])] = byte
    check(*map(bytes, files))


@given(
    name=st.sampled_from(list(BASE)),
    value=st.integers(-2, 7) | st.sampled_from([2**31 - 1, -(2**31)]),
    dtype=st.sampled_from(["i4", "f4", "u4", "i8", "f8", "?"]),
)
def test_mutated_base_is_rejected_or_harmless(name, value, dtype):
    check(*FILES[:2], save(BASE | {name: np.full(BASE[name].shape, value).astype(dtype)}))


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [
        (["engine"], "exact", "float32 engine"),
        (["inputs", 0, "dtype"], "int64", "float32 inputs"),
        (["nodes", 0, "op"], "Trees", "not allowed"),
        (["returns", 0, "shape"], [2], "differs from the graph's"),
        (["weights"], [], "weights is not a list"),
        (["weights", 0, "role"], "attribute", "parameter or a buffer"),
        (["weights", 0, "shape"], [2**28, 2**28], "too many parameters"),
        (["fixed", 0, "shape"], [2**28], "too many parameters"),
        *((["fixed", 0, "names"], [name], "repeated") for name in ("tied", "norm", "table.x")),
        *((["weights", 0, "names"], [name], "not a key") for name in ("__metadata__", "a..b", "\x1b", "a." * 32 + "a")),
        (["nodes", 0, "args"], {"keys": 749, "width": 2**16}, "for each copy"),
    ],
)
def test_bad_architecture_is_rejected(path, value, message):
    raw = edit(path, value).replace(b'"shape": [2], "complex"', b'"shape": [2000000], "complex"')

    with pytest.raises(Invalid, match=message):
        parse_architecture(raw)


@pytest.mark.parametrize(
    ("name", "values", "message"),
    [
        ("y.bias", np.int32([6]), "outside of the weights"),
        ("y.bias", np.int32([-1]), "outside of the weights"),
        ("y.bias", np.float32([np.nan]), "NaN"),
        ("y.running_var", np.int32([4]), "may be negative"),
        ("y.running_var", np.float32([-1]), "is negative"),
        ("rows.key", np.int32([1, 2]), "dtype"),
        ("rows.key", np.float32([1, 0]), "keys must increase"),
        ("last.index", np.int32([2]), "out of range"),
        ("last.index", np.float32([1]), "dtype"),
        ("fixed:other", np.float32([1]), "names differ"),
    ],
)
def test_bad_base_is_blamed_on_the_owner(name, values, message):
    with pytest.raises(Invalid, match=message) as caught:
        run(*FILES[:2], save(BASE | {name: values}))

    assert caught.value.reason is Reason.BAD_DATA


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [("norm.running_var", -1, "negative"), ("norm.running_var", np.inf, "infinity"), ("y.weight", 9, "names differ")],
)
def test_bad_weights_are_rejected(name, value, message):
    with pytest.raises(Invalid, match=message):
        run(FILES[0], save(WEIGHTS | {name: np.float32([value])}), FILES[2])
