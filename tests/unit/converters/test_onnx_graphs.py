"""Tests for importing handwritten ONNX graphs: common variations, missing values and unsupported models."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import numpy as np
import onnx
import pytest
from onnx import ModelProto, numpy_helper, parser

from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import describe_model, import_model
from zarathustra.converters.onnx import convert_onnx
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target

PROJECT = build_project([Input("x", (4,), False)], (4,))
ROWS = np.random.default_rng(0).standard_normal((20, 4)).astype(np.float32)
SPECIAL = np.array([[np.nan, 0, -2, 3], [41, np.nan, 1e13, -0.5], [1, 2, 3, 4]], np.float32)
WEIGHT = np.arange(16, dtype=np.float32).reshape(4, 4) / 8
PLAIN = "(float[N,4] x) => (float[N,4] y)"


def build(
    body: str, signature: str = PLAIN, *, opset: int = 18, functions: str = "", **constants: object
) -> ModelProto:
    header = f'<ir_version: 9, opset_import: ["": {opset}, "ai.onnx.ml": 3, "mine": 1]>'
    model = parser.parse_model(f"{header} graph {signature} {{ {body} }} {functions}")
    for name, value in constants.items():
        array = np.asarray(
            value, np.float32 if np.asarray(value).dtype.kind == "f" and not hasattr(value, "dtype") else None
        )
        model.graph.initializer.append(numpy_helper.from_array(array, name))
    return model


def run(model: object, rows: np.ndarray = ROWS) -> np.ndarray:
    return predict(import_model(model, PROJECT, rows=ROWS, outputs="values"), PROJECT, rows)


def refuse(model: object, reason: Reason, match: str) -> Invalid:
    with pytest.raises(Invalid, match=match) as caught:
        run(model)
    assert caught.value.reason is reason
    return caught.value


PRODUCTS = {
    "no batch axis": build("y = MatMul(x, w)", "(float[4] x) => (float[4] y)", w=WEIGHT),
    "fixed batch": build(
        "a = Reshape(x, cube) b = Reshape(a, rows) c = Add(b, zeros) y = MatMul(c, w)",
        "(float[8,4] x) => (float[8,4] y)",
        cube=[8, 2, 2],
        rows=[8, -1],
        zeros=np.zeros((8, 4), np.float32),
        w=WEIGHT,
    ),
    "float64": build("y = MatMul(x, w)", "(double[N,4] x) => (double[N,4] y)", w=WEIGHT.astype(np.float64)),
    "float16, unsorted": build("p = MatMul(h, w) y = Cast<to=1>(p) h = Cast<to=10>(x)", w=WEIGHT.astype(np.float16)),
    "opset 6": build(
        "y = Gemm<broadcast=1>(x, w, b)", "(float[1,4] x) => (float[1,4] y)", opset=6, w=WEIGHT, b=[0.0] * 4
    ),
    "local function": build(
        "y = mine.Dense<factor=0.5>(x, w)",
        functions='<domain: "mine", opset_import: ["": 18]> Dense<factor>(a, b) => (c) '
        "{ c = Gemm<alpha: float = @factor>(a, b) }",
        w=2 * WEIGHT,
    ),
    "constant branch": build(
        "y = If(yes) <then_branch = t () => (float[N,4] p) { p = MatMul(x, w) }, "
        "else_branch = e () => (float[N,4] q) { q = Tan(x) }>",
        yes=True,
        w=WEIGHT,
    ),
    "label first": build(
        "y = MatMul(x, w) t = Tan(y) label = ArgMax<axis=1>(t)",
        "(float[N,4] x) => (int64[N,1] label, float[N,4] y)",
        w=WEIGHT,
    ),
    "input per column": build(
        "x = Concat<axis=1>(a, b, c) y = MatMul(x, w)",
        "(float[N,1] a, float[N,2] b, float[N,1] c) => (float[N,4] y)",
        w=WEIGHT,
    ),
}


@pytest.mark.parametrize("name", PRODUCTS)
def test_matmul_variants_are_imported_correctly(name: str) -> None:
    np.testing.assert_allclose(run(PRODUCTS[name].SerializeToString()), ROWS @ WEIGHT, atol=1e-5)


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("n = IsNaN(x) y = Where(n, one, x)", lambda x: np.where(np.isnan(x), 1, x)),
        ("p = Greater(x, zero) l = Log(x) y = Where(p, l, x)", lambda x: np.where(x > 0, np.log(x), x)),
        ("p = Less(x, zero) r = Reciprocal(x) y = Where(p, one, r)", lambda x: np.where(x < 0, 1, 1 / x)),
        ("p = GreaterOrEqual(x, zero) y = Cast<to=1>(p)", lambda x: x >= 0),
        ("p = Equal(x, x) y = Cast<to=1>(p)", lambda x: ~np.isnan(x)),
        ("r = Div(one, x) p = IsInf(r) y = Cast<to=1>(p)", lambda x: x == 0),
        ("i = Cast<to=7>(x) f = Cast<to=1>(i) y = Relu(f)", lambda x: np.trunc(np.fmax(x, 0))),
        ("n = Neg(x) y = Max(x, n)", np.abs),
        ("d = Div(x, x) y = Floor(d)", lambda x: x / x),
        ("y = Mul(x, tiny)", lambda x: x * 1e-14),
    ],
)
def test_nan_and_extreme_values_behave_as_in_numpy(body: str, expected: Callable[[np.ndarray], np.ndarray]) -> None:
    with np.errstate(all="ignore"):
        wanted = expected(SPECIAL)

    found = run(build(body, zero=0.0, one=1.0, tiny=1e-14), SPECIAL)

    np.testing.assert_allclose(found, wanted, rtol=1e-6, atol=2**-40)


@pytest.mark.parametrize("mode", ["LEQ", "LT", "GTE", "GT", "EQ", "NEQ"])
@pytest.mark.parametrize("is_missing_true", [0, 1])
def test_tree_split_modes_match_onnx_runtime(mode: str, is_missing_true: int) -> None:
    model = build(
        f"""y = ai.onnx.ml.TreeEnsembleRegressor<n_targets=4, nodes_treeids=[0,0,0], nodes_nodeids=[0,1,2],
        nodes_featureids=[0,0,0], nodes_modes=["BRANCH_{mode}","LEAF","LEAF"], nodes_values=[2.0,0.0,0.0],
        nodes_truenodeids=[1,0,0], nodes_falsenodeids=[2,0,0], nodes_missing_value_tracks_true=[{is_missing_true},0,0],
        target_treeids=[0,0], target_nodeids=[1,2], target_ids=[0,3], target_weights=[1.0,5.0]>(x)"""
    )
    two = np.float32(2)
    rows = np.repeat(np.float32([[1, np.nextafter(two, 0), 2, np.nextafter(two, 3), 3, np.nan]]).T, 4, axis=1)

    np.testing.assert_array_equal(run(model, rows), convert_onnx(model, PROJECT).run([rows])[0])


def test_inputs_named_like_columns_are_matched_by_name() -> None:
    columns = (RawColumn("unused"), RawColumn("area", ("north", "east")), RawColumn("rooms"), RawColumn("size in m"))
    body = """h = ai.onnx.ml.OneHotEncoder<cats_strings=["east", "north"]>(area) a = Flatten(h)
        r = Cast<to=1>(rooms) y = Concat<axis=1>(size_in_m, a, r)"""
    model = build(body, "(float[N,1] size_in_m, int64[N,1] rooms, string[N,1] area) => (float[N,4] y)")
    rows = np.array([[9, 0, 3, 0.5], [9, 1, 4, 1.5], [9, np.nan, np.nan, 2.5]], np.float32)

    content = import_model(model, PROJECT, rows=rows, preprocessing=RawPreprocessing(columns, Target("price")))

    assert predict(content, PROJECT, rows).tolist() == [[0.5, 0, 1, 3], [1.5, 1, 0, 4], [2.5, 0, 0, -1]]
    model.graph.input[0].name = model.graph.node[-1].input[0] = "surface"
    with pytest.raises(Invalid, match=r"\['surface'\] are not among the project's 4 columns"):
        import_model(model, PROJECT, preprocessing=RawPreprocessing(columns, Target("price")))


def test_embedding_and_softmax_imply_integer_input_and_a_classifier() -> None:
    body = "e = Gather(table, ids) m = ReduceMean<keepdims=0>(e, one) y = Softmax(m)"
    model = build(body, "(int64[N,7] ids) => (float[N,4] y)", table=WEIGHT[:3], one=[1])

    found = describe_model(model)

    assert (found.inputs, found.outputs, found.is_classifier) == ((Input("x", (7,), True, 3),), {"y": (4,)}, True)


def test_unsupported_op_error_names_the_op_and_its_node() -> None:
    model = build("a = Relu(x) b = Tan(a) y = Relu(b)")
    assert refuse(model, Reason.UNKNOWN_OP, "cannot convert Tan").details == {"op": "Tan", "node": "#1"}
    model.graph.node[1].name = "/head/Tan"
    assert refuse(model, Reason.UNKNOWN_OP, "cannot convert Tan").details["node"] == "/head/Tan"


@pytest.mark.parametrize(
    ("model", "reason", "match"),
    [
        (build("y = mine.Magic(x)"), Reason.UNKNOWN_OP, "Magic: it is a custom op"),
        (build("r = RandomNormal<shape=[4]>() y = Add(x, r)"), Reason.UNKNOWN_OP, "RandomNormal"),
        (build("y = Dropout(x, p, yes)", p=0.5, yes=True), Reason.UNKNOWN_OP, "training mode"),
        (build("y = Relu<slope=2>(x)"), Reason.UNKNOWN_OP, "attribute slope"),
        (build("y = Relu(x)", opset=99), Reason.UNKNOWN_OP, "opset 99"),
        (build("m = ReduceMean(x, first) y = Sub(x, m)", first=[0]), Reason.BAD_SHAPE, "differs from the original"),
        (build("y = ReduceMax(x, first)", first=[0]), Reason.BAD_SHAPE, "mixes samples"),
        (build("y = Relu(x)", "(float[N,5] x) => (float[N,5] y)"), Reason.BAD_SHAPE, r"\['\?', 5\]"),
        (build("y = Relu(ghost)"), Reason.BAD_GRAPH, "before it is defined"),
        (build("y = Add(x, w)", w=[1.0] * 3), Reason.BAD_GRAPH, "Add: the node is malformed"),
        (build("y = MatMul(x, w)", w=WEIGHT + np.nan), Reason.UNKNOWN_OP, "MatMul.*NaN"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_model_is_rejected_with_the_cause(model: ModelProto, reason: Reason, match: str) -> None:
    refuse(model, reason, match)


def test_external_data_is_read_only_from_the_model_folder(tmp_path: Path) -> None:
    path = tmp_path / "inner" / "model.onnx"
    path.parent.mkdir()
    onnx.save(build("y = MatMul(x, w)", w=WEIGHT), path, save_as_external_data=True, location="data", size_threshold=0)
    np.testing.assert_allclose(run(path), ROWS @ WEIGHT, atol=1e-5)
    refuse(path.read_bytes(), Reason.BAD_HEADER, "pass the model's path")

    moved = (path.parent / "data").rename(tmp_path / "data")
    refuse(path, Reason.BAD_HEADER, "external data")
    (path.parent / "link").symlink_to(moved)
    for location in ("../data", str(moved), "link"):
        model = onnx.load(path, load_external_data=False)
        model.graph.initializer[0].external_data[0].value = location
        path.write_bytes(model.SerializeToString())
        refuse(path, Reason.BAD_HEADER, "external data")


def test_corrupt_file_never_crashes_the_converter() -> None:
    short = build("y = MatMul(x, w)", w=WEIGHT)
    short.graph.initializer[0].raw_data = bytes(12)
    refuse(short, Reason.BAD_HEADER, "damaged")

    content, random = PRODUCTS["local function"].SerializeToString(), np.random.default_rng(0)
    for position in range(0, len(content), 3):
        with pytest.raises(Invalid):
            convert_onnx(content[:position], PROJECT)
        with suppress(Invalid):
            convert_onnx(content[:position] + random.bytes(1) + content[position + 1 :], PROJECT)
