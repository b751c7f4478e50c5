"""Views and 16-bit floats in the base of an `architecture/5` are exact, and hostile ones are rejected with a reason."""

import json
import tracemalloc

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.base_views import VIEW_KINDS
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.parameters import parse_model
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.jobs import WORKER_REASONS

NODES = [
    {"id": "rows", "op": "Lookup", "in": ["x"], "args": {"keys": 2, "width": 3}},
    {"id": "down", "op": "Linear", "in": ["rows"], "args": {"in_features": 3, "out_features": 2}},
    {"id": "up", "op": "Linear", "in": ["down"], "args": {"in_features": 2, "out_features": 3, "bias": False}},
    {"id": "flat", "op": "Flatten", "in": ["up"]},
    {"id": "last", "op": "Gather", "in": ["flat"], "args": {"count": 1}},
    {"id": "y", "op": "BatchNorm1d", "in": ["last"], "args": {"num_features": 1}},
]
STORED = {
    "rows.key": np.float16([0, 1]),
    "down.bias": np.int32([1, 2]),
    "last.index": np.int32([2]),
    **{f"y.{name}": np.float32([value]) for name, value in {"bias": 0, "running_mean": 0, "running_var": 1}.items()},
    "fixed:table": np.float16([[1, 2, 3], [4, 5, 6]]),
    "fixed:minus": np.float32([[[-1]]]),
    "fixed:falling": np.float16([1, 0]),
    "fixed:infinite": np.float16([np.inf]),
    "fixed:integer": np.int64([1]),
    "fixed:double": np.float64([1]),
}
VIEWS = {
    "rows.value": "padded fixed:table",
    "down.weight": "same fixed:table",
    "up.weight": "transposed fixed:table",
    "y.weight": "same fixed:minus",
}
WEIGHTS = save({"bias": np.float32([1, 2])})
NAMES = st.sampled_from([*STORED, *VIEWS])


def describe(stored=STORED, **changes):
    fixed = {name.removeprefix("fixed:"): one for name, one in stored.items() if name.startswith("fixed:")}
    document = {
        "format": "architecture/5",
        "engine": "float32",
        "takes": [{"shape": [], "dtype": "int64"}],
        "returns": [{"shape": [], "dtype": "float32"}],
        "inputs": [{"id": "x", "shape": [1]}],
        "nodes": NODES,
        "outputs": ["y"],
        "weights": [{"names": ["bias"], "shape": [2]}],
        "fixed": [{"names": [name], "shape": one.shape} for name, one in fixed.items()],
        "base": {"cid": "bafk"},
    }
    return json.dumps(document | changes).encode()


def replace_by_views(views):
    return save({name: one for name, one in STORED.items() if name not in views}, VIEWS | views)


def run(architecture, base):
    parsed = parse_architecture(architecture)
    tensors = parse_model(parsed, base, WEIGHTS)
    for name, spec in parsed.base_tensors.items():  # the C kernels rely on this
        assert (tensors[name].shape, tensors[name].dtype) == (spec.shape, {"F32": "f4", "I32": "i4"}[spec.dtype])
    return build_graph(parsed, tensors).run({"x": np.array([[0.0], [1], [2]])})["y"].ravel()


def check(architecture, base):
    try:
        assert np.isfinite(run(architecture, base)).sum() == 3
    except Invalid as error:
        assert error.reason in WORKER_REASONS  # noqa: PT017


def test_three_nodes_read_one_stored_table():
    np.testing.assert_allclose(run(describe(), save(STORED, VIEWS | {"note": "ignored"})), [-249, -573, -15], 1e-5)


def test_format_needs_the_earlier_ones():
    assert list_used_formats(describe(), b"") == ["float32", "architecture/4", "architecture/5"]


def test_earlier_format_has_no_views():
    with pytest.raises(Invalid, match="names differ"):
        run(describe(format="architecture/4"), save(STORED, VIEWS))


@given(st.dictionaries(NAMES, st.tuples(st.sampled_from(VIEW_KINDS), NAMES).map(" ".join) | st.text(), max_size=2))
def test_any_view_is_rejected_or_harmless(views):
    check(describe(), replace_by_views(views))


@given(
    name=st.sampled_from(["fixed:table", "fixed:minus"]),
    shape=st.lists(st.integers(1, 3), min_size=1, max_size=3),
    dtype=st.sampled_from(["f2", "f4", "f8", "u2", "i4", "i8", "?"]),
)
def test_any_source_is_rejected_or_harmless(name, shape, dtype):
    stored = STORED | {name: np.ones(shape, dtype)}

    check(describe(stored), save(stored, VIEWS))


@given(st.dictionaries(st.integers(-80, 900), st.integers(0, 255), max_size=3))
def test_mutated_bytes_are_rejected_or_harmless(changes):
    base = bytearray(save(STORED, VIEWS))
    for position, byte in changes.items():
        base[position] = byte

    check(describe(), bytes(base))


@pytest.mark.parametrize(
    ("name", "view", "message"),
    [
        *(("y.bias", f"same {name}", "must name") for name in ("y.bias", "y.weight", "y.running_mean", "fixed:none")),
        *(("y.bias", view, "must name") for view in ("", "same fixed:integer", "same fixed:double", "x fixed:minus")),
        *(("y.bias", f"{kind} fixed:table", "tensor's shape") for kind in VIEW_KINDS),
        ("y.bias", "transposed fixed:minus", "tensor's shape"),
        ("y.bias", "same fixed:infinite", "infinity"),
        ("y.running_var", "same fixed:minus", "negative"),
        ("rows.key", "same fixed:falling", "keys must increase"),
        ("last.index", "same fixed:minus", "cannot replace indices"),
        ("fixed:double", "same fixed:minus", "names differ"),
    ],
)
def test_bad_view_is_blamed_on_the_owner(name, view, message):
    with pytest.raises(Invalid, match=message) as caught:
        run(describe(), replace_by_views({name: view}))

    assert caught.value.reason is Reason.BAD_DATA


def test_tensor_cannot_be_both_stored_and_a_view():
    with pytest.raises(Invalid, match="names differ"):
        run(describe(), save(STORED, VIEWS | {"y.bias": "same fixed:minus"}))


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"fixed": [{"names": ["a"], "shape": [149_999_999]}]}, "too many parameters"),
        ({"nodes": [NODES[0] | {"args": {"keys": 4000, "width": 2**16}}]}, "for each use"),
    ],
)
def test_state_and_views_are_limited(changes, message):
    with pytest.raises(Invalid, match=message):
        parse_architecture(describe(engine="float32-large", **changes))


def test_fixed_tensor_without_a_view_takes_no_memory():
    stored = STORED | {"fixed:ballast": np.zeros(2**22, np.float16)}
    architecture, base = parse_architecture(describe(stored)), save(stored, VIEWS)

    tracemalloc.start()
    parse_model(architecture, base, WEIGHTS)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert peak < 2**20
