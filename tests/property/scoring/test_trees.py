"""Property tests that tree ensembles match their definition on every kernel build and after ONNX export."""

import platform
import shutil
import subprocess
import tracemalloc
from dataclasses import replace

import numpy as np
import onnx
import pytest
from onnxruntime import InferenceSession

from tests.kit.graphs.extremes import build_chain
from tests.kit.scoring.forests import draw_forest, parse_forest, plan_forest, predict_plainly, run_forest, walk_forest
from tests.kit.sizes import on_random_networks
from zarathustra.converters.graph.forests import Tree, below, encode_forest
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.model_file import encode_model, read_model
from zarathustra.formats.ops.float32_prices import estimate_bytes
from zarathustra.formats.ops.trees import LEAF, NUMERIC, read_forest
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import LIBRARIES, NativeKernels, find_libraries, load_kernels
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.float32.trees import BIT_SET, Scan, build_forest, compile_scan
from zarathustra.scoring.onnx_export.graph import GraphBuilder
from zarathustra.scoring.onnx_export.trees import add_forest


def stump(threshold: float = 0.0, categories: dict | None = None) -> Tree:
    return Tree([1, -1, -1], [2, -1, -1], [0] * 3, [threshold] * 3, [False] * 3, [0, 1, 2], categories or {})


def compile_forest(forest: list[list[Tree]]) -> Scan | None:
    return compile_scan(load_kernels(), parse_forest(forest, 3))


def encode_stumps(stumps: int, *, leaves: int = 0) -> tuple[dict[str, int], dict[str, np.ndarray]]:
    """Encode stumps that each test their own feature, followed by trees of one leaf."""
    sizes = {"trees": stumps + leaves, "splits": stumps, "depth": 1, "steps": stumps}
    return {"in_features": stumps, "out_features": 1, "sets": 0, **sizes}, {
        "tree_splits": np.repeat(np.int32([1, 0]), [stumps, leaves]),
        "kind": np.uint8([NUMERIC, LEAF, LEAF] * stumps + [LEAF] * leaves),
        "feature": np.arange(stumps, dtype=np.uint16),
        "threshold": np.zeros(stumps, np.float16),
        "value": np.ones((2 * stumps + leaves, 1), np.float16),
    }


def run_exported(forest: list[list[Tree]], rows: np.ndarray) -> np.ndarray:
    graph, parsed = GraphBuilder(), read_forest(*encode_forest(forest, rows.shape[1]))
    x = graph.add_input("x", np.float32, rows.shape[1:])
    graph.add_output("y", add_forest(graph, x, parsed), np.float32, [parsed.outputs])
    onnx.checker.check_model(graph.serialize({}), full_check=True)
    return InferenceSession(graph.serialize({})).run(None, {"x": rows})[0]


@on_random_networks
def test_trees_match_the_definition_bit_for_bit_for_any_build_and_row_count(networks: int) -> None:
    builds = [Kernels(), *map(NativeKernels, find_libraries())]
    for seed in range(networks):
        forest, rows = draw_forest(seed, rows=1 + seed % 70)
        expected = predict_plainly(forest, rows).tobytes()
        for kernels in builds:
            assert run_forest(kernels, forest, rows).tobytes() == expected, seed
            assert plan_forest(kernels, forest, rows).tobytes() == expected, seed
            assert walk_forest(kernels, forest, rows).tobytes() == expected, seed


def test_random_forests_cover_every_path_of_the_scan() -> None:
    scans = [compile_forest(draw_forest(seed)[0]) for seed in range(100)]

    paths = {(one.is_oblivious, one.width > 1, (one.splits["mask"] >= 0).any()) for one in scans if one}

    assert len(paths) == 8
    assert {one.is_oblivious for one in scans if one and len(one.tables)} == {False, True}
    assert {one.is_oblivious for one in scans if one and BIT_SET in one.columns[:, 1]} == {False, True}


@pytest.mark.parametrize("trees", [1, 9, 64, 130])
@pytest.mark.parametrize("categories", [30, 31, 40, 1000, 50_000])
def test_forest_is_scanned_with_any_number_of_categories(categories: int, trees: int) -> None:
    random = np.random.default_rng(categories)
    codes = np.append(random.integers(categories, size=40), categories - 1)
    stumps = [stump(categories={0: set(random.choice(codes, 8).tolist())}) for _ in range(trees)]
    forest = [
        [replace(one, feature=[n % 2] * 3, missing_right=[n % 3] * 3, value=np.array([[0], [0], [n]]))]
        for n, one in enumerate(stumps)
    ]
    rows = random.choice(np.float32([*codes, categories, categories + 8, np.nan, np.inf, -1, 0.5]), (100, 3))

    assert compile_forest(forest) is not None
    for kernels in map(NativeKernels, find_libraries()):
        assert (run_forest(kernels, forest, rows) == predict_plainly(forest, rows)).all()


def test_leaves_are_added_in_the_order_of_the_trees_and_tiny_values_are_flushed() -> None:
    def add(*leaves: float) -> float:
        trees = [replace(stump(), value=[0, leaf, 0]) for leaf in leaves]
        return run_forest(load_kernels(), [trees], np.zeros((1, 1), np.float32)).item()

    assert (add(2**60, 1, -(2**60)), add(2**60, -(2**60), 1), add(2**30, 1, -(2**30))) == (0, 1, 1)
    assert add(3 * 2**-41, -(2**-40)) == 0
    assert add(2**-41, 2**-40) == 2**-40


def test_forest_is_walked_if_a_scan_would_exceed_its_price() -> None:
    nodes = np.arange(511)
    left = np.where(nodes < 255, 2 * nodes + 1, -1)
    oblivious = Tree(left, left + 1, 0 * nodes, 0 * nodes, 0 * nodes, nodes)

    assert compile_forest([[oblivious]]).is_oblivious
    assert compile_forest([[replace(oblivious, threshold=nodes)]]) is None  # too many splits
    assert compile_forest([[stump()]] * 600) is None  # too many sums


def test_single_long_set_gets_no_table_that_would_be_32_times_as_large() -> None:
    assert compile_forest([[stump(categories={0: [500_000]})]]).tables.size == 0
    rows = np.float32([[500_000], [1]])
    assert run_forest(load_kernels(), [[stump(categories={0: [500_000]})]], rows).tolist() == [[2], [1]]


def test_forest_is_walked_if_the_keys_of_its_features_would_not_fit_the_cache() -> None:
    few, many = (compile_scan(load_kernels(), read_forest(*encode_stumps(count))) for count in (8000, 2**16))

    assert len(few.columns) == 8000
    assert many is None


@pytest.mark.parametrize("trees", [2**16, 2**17, 2**18])
def test_trees_of_one_leaf_load_within_the_memory_bound(trees: int) -> None:
    arguments, tensors = encode_stumps(1, leaves=trees - 1)
    model = build_chain((1,), [("Trees", arguments)])
    raw = encode_model(model.nodes, ["n1"], {f"n1.{name}": tensor for name, tensor in tensors.items()})

    tracemalloc.start()
    outputs = Graph(*read_model(model.project, raw)).compute({"n0": np.ones((1, 1))})
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()

    assert outputs["n1"].item() == trees
    assert peak <= estimate_bytes(nodes=1, resident=model.graph.nodes[0].resident, live=model.graph.live_elements)


@pytest.mark.skipif(platform.machine() != "x86_64" or not shutil.which("objdump"), reason="needs objdump for x86")
def test_walk_is_compiled_without_gather_instructions() -> None:
    """With them, a deep tree takes up to three times its price."""
    command = ["objdump", "--disassemble=sum_trees", LIBRARIES / "kernels-avx512.so"]

    listing = subprocess.check_output(command, text=True).partition("<sum_trees>:")[2]  # noqa: S603

    assert "vaddsd" in listing
    assert "gather" not in listing


def test_rows_spanning_several_blocks_get_the_same_output_as_alone() -> None:
    forest, rows = draw_forest(3, rows=101)

    found = [run(load_kernels(), forest, np.tile(rows, (300, 1))) for run in (run_forest, walk_forest)]

    assert (np.array(found) == np.tile(predict_plainly(forest, rows), (300, 1))).all()


def test_value_equal_to_the_threshold_goes_right() -> None:
    for threshold in np.array([0, 0.1, -3], np.float32):
        rows = np.array([[threshold - 1e-6], [threshold]], np.float32)

        assert run_forest(load_kernels(), [[stump(below(threshold))]], rows).tolist() == [[1], [2]]


@on_random_networks
def test_random_forests_match_onnx_runtime(networks: int) -> None:
    for seed in range(networks // 2):
        forest, rows = draw_forest(seed)

        np.testing.assert_allclose(run_exported(forest, rows), predict_plainly(forest, rows), atol=1e-5, err_msg=seed)


def test_forest_with_thousands_of_categories_matches_onnx_runtime() -> None:
    rows = np.array([[0], [9998], [9999]], np.float32)

    assert run_exported([[stump(categories={0: range(0, 10_000, 2)})]], rows).tolist() == [[2], [2], [1]]


@on_random_networks
def test_forest_with_corrupted_tensors_is_rejected_or_safe_to_traverse(networks: int) -> None:
    """The C kernel does no checks, so a validated forest must have all indices in range and end in leaves."""
    random, passed = np.random.default_rng(0), 0
    for seed in range(2 * networks):
        forest, rows = draw_forest(seed % 50)
        arguments, tensors = encode_forest(forest, rows.shape[1])
        name = random.choice([name for name, tensor in tensors.items() if tensor.dtype.kind != "f"])
        damaged = tensors[name] = tensors[name].copy()
        places = random.integers(0, len(damaged), 2)
        damaged[places] = damaged[places[::-1]] if seed % 2 else random.choice([-1, 0, 1, 2, 3, 6, 2**31 - 1], 2)
        try:
            parsed = read_forest(arguments, tensors)
        except Invalid:
            continue
        passed += 1
        reached = parsed.roots
        for _ in range(arguments["depth"]):
            left = parsed.nodes["left"][reached]
            reached = np.union1d(left, left[left != reached] + 1)
        assert (parsed.nodes["left"][reached] == reached).all()
        assert len(reached) == len(parsed.values)
        expected = Kernels().sum_trees(parsed, rows)
        assert (load_kernels().sum_trees(parsed, rows) == expected).all()
        assert (build_forest(load_kernels(), parsed)(rows) == expected).all()
    assert 0.3 * networks < passed < 1.7 * networks


@pytest.mark.parametrize(
    ("arguments", "tensors", "message"),
    [
        ({"steps": 1}, {}, "depth or steps"),
        ({"depth": 0}, {}, "depth or steps"),
        ({}, {"kind": [0, 1, 0, 2, 0, 0]}, "no parent"),
        ({}, {"kind": [1, 0, 0, 3, 0, 0]}, "unknown kind"),
        ({}, {"kind": [1, 0, 0, 1, 0, 0]}, "sets is not"),
        ({}, {"kind": [1, 2, 0, 0, 0, 0]}, "do not match tree_splits"),
        ({}, {"tree_splits": [3, -1]}, "does not add up to splits"),
        ({}, {"feature": [0, 1]}, "feature that does not exist"),
        ({}, {"threshold": [1e-42]}, "denormal"),
        ({}, {"set_bytes": [2]}, "member_bytes"),
    ],
)
def test_forest_tensors_that_contradict_the_arguments_are_rejected(arguments, tensors, message) -> None:
    valid_arguments, valid = encode_forest([[stump(), stump(categories={0: [3]})]], 1)
    changed = {name: np.array(values, valid[name].dtype) for name, values in tensors.items()}

    with pytest.raises(Invalid, match=message) as caught:
        read_forest(valid_arguments | arguments, valid | changed)

    assert caught.value.reason is Reason.BAD_GRAPH


def test_forest_with_a_cycle_is_rejected() -> None:
    with pytest.raises(Invalid, match="more than 256 levels"):
        encode_forest([[Tree([0, -1], [1, -1], [0, 0], [0, 0], [False] * 2, [0, 0])]], 1)
