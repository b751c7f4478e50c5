"""Tests for every reason to reject an architecture, and for the cost estimate of a valid one."""

import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import pytest

from tests.kit.scoring import artefacts
from tests.kit.scoring.adapters import freeze
from tests.kit.scoring.artefacts import PINNED_SQUARE as SQUARE
from tests.kit.scoring.artefacts import node
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import EXACT, FORMAT, LARGE, MAX_BATCH, parse_architecture
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.ops import prices
from zarathustra.formats.ops.costs import CALL_WORK, ELEMENT_WORK, STORED_WORK
from zarathustra.formats.ops.prices import MOVE, POOL, RECURRENCE, SUM

architecture = partial(artefacts.architecture, engine="cpu")  # the cases use this engine's cost formulas

X = ({"id": "x", "shape": [4]},)
IMAGE = ({"id": "x", "shape": [3, 8, 8]},)
TOKENS = ({"id": "x", "shape": [8], "dtype": "int64"},)
LINEAR = node("y", "Linear", "x", in_features=4, out_features=2)

Nodes = Sequence[Mapping[str, Any]]


def refused(raw: bytes) -> Reason:
    with pytest.raises(Invalid) as caught:
        parse_architecture(raw)
    return caught.value.reason


def test_cost_of_the_square_model_matches_the_formula() -> None:
    parsed = parse_architecture(SQUARE)
    assert parsed.parameters == 8 + 8 + 8 + 1
    assert parsed.flops == 2 * 8 + 8 + 2 * 8
    assert parsed.activations == 8 + 8 + 1
    assert parsed.live_elements == 16  # h and a together
    assert parsed.work == parsed.flops + ELEMENT_WORK * (1 + 8 + 8 + 8 + 8 + 1)  # each value is written and read
    assert parsed.batch_work == 3 * CALL_WORK + 25 * STORED_WORK
    assert parsed.batch_size == MAX_BATCH  # 16 × 2¹⁸ = 2²² elements would fit
    assert parsed.output_shapes == ((1,),)
    assert list(parsed.tensors) == ["h.weight", "h.bias", "y.weight", "y.bias"]


def test_exact_engine_has_its_own_op_costs() -> None:
    parsed = parse_architecture(json.dumps(json.loads(SQUARE) | {"engine": "exact"}).encode())
    reads = (SUM.element * (1 + 8), MOVE.element * (8 + 8), SUM.element * (8 + 1))
    assert parsed.work == parsed.flops + sum(reads)
    assert parsed.batch_work == SUM.run + MOVE.run + SUM.run + 25 * prices.STORED_WORK
    assert parsed.batch_size == 2**15


def test_exact_engine_charges_for_sequential_steps() -> None:
    lstm = node("y", "LSTM", "x", input_size=1, hidden_size=1, bias=False)
    pool = node("y", "MaxPool2d", "x", kernel_size=2)
    for one, shape, price, steps, stored in ((lstm, [9, 1], RECURRENCE, 9, 8), (pool, [3, 8, 8], POOL, 4, 0)):
        document = json.loads(architecture([one], inputs=[{"id": "x", "shape": shape}])) | {"engine": "exact"}
        expected = price.run + price.step * steps + stored * prices.STORED_WORK
        assert parse_architecture(json.dumps(document).encode()).batch_work == expected


def test_pooling_memory_includes_workspace_input_and_output() -> None:
    parsed = parse_architecture(architecture([node("y", "MaxPool2d", "x", kernel_size=2)], inputs=IMAGE))
    assert (parsed.activations, parsed.live_elements) == (48 + 48, 192 + 48 + 48)
    assert parsed.batch_size == 8192 // 2  # 288 × 2¹³ elements would fit


def test_batch_size_for_large_samples_is_the_power_of_two_that_fits() -> None:
    parsed = parse_architecture(architecture([node("y", "ReLU", "x")], inputs=[{"id": "x", "shape": [1500]}]))
    assert (parsed.live_elements, parsed.batch_size) == (3000, 1024)  # 1398 would fit


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (b"", Reason.BAD_JSON),
        (b"[]", Reason.BAD_JSON),
        (b"\xff{}", Reason.BAD_JSON),
        (b'{"format": NaN}', Reason.BAD_JSON),
        (b'{"format": 1e999}', Reason.BAD_JSON),
        (b'{"format": -Infinity}', Reason.BAD_JSON),
        (b'{"format": ' + b"9" * 5000 + b"}", Reason.BAD_JSON),
        (b'{"format": "architecture/1", "format": "architecture/1"}', Reason.BAD_JSON),
        (b'{"a": ' + b"[" * 100_000 + b"}", Reason.BAD_JSON),
        (b'{"a": ' + b"[" * 32 + b"]" * 32 + b"}", Reason.BAD_JSON),  # one level too many
        (b" " * (MAX_ARCHITECTURE_BYTES + 1), Reason.OVERSIZE),
        (b"{}", Reason.BAD_FORMAT),
        (b'{"format": "architecture/2"}', Reason.BAD_FORMAT),
        (b'{"format": "architecture/1"}', Reason.BAD_JSON),
        (SQUARE.replace(b'"outputs"', b'"more": 1, "outputs"'), Reason.BAD_JSON),
    ],
    ids=lambda value: value.code if isinstance(value, Reason) else repr(value[:30]),
)
def test_non_strict_json_is_rejected(raw: bytes, reason: Reason) -> None:
    assert refused(raw) is reason


@pytest.mark.parametrize(
    ("nodes", "inputs", "reason"),
    [
        ([node("y", "Exec", "x")], X, Reason.UNKNOWN_OP),
        ([{"id": "y", "op": ["Linear"], "in": ["x"]}], X, Reason.UNKNOWN_OP),
        ([node("y", "__class__", "x")], X, Reason.UNKNOWN_OP),
        ([node("y", "Linear", "x", in_features=4)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=0)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=70_000)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=True)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=2.0)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=2, bias=1)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Linear", "x", in_features=4, out_features=2, device="cuda")], X, Reason.BAD_ARGUMENT),
        ([node("y", "LeakyReLU", "x", negative_slope=2)], X, Reason.BAD_ARGUMENT),
        ([node("y", "LeakyReLU", "x", negative_slope=True)], X, Reason.BAD_ARGUMENT),
        ([node("y", "Reshape", "x", shape=[2, -2])], X, Reason.BAD_ARGUMENT),
        ([node("y", "Reshape", "x", shape=[1, 1, 1, 1, 2, 2])], X, Reason.BAD_ARGUMENT),
        ([node("y", "Reshape", "x", shape=[4.0])], X, Reason.BAD_ARGUMENT),
        ([node("y", "Reshape", "x", shape=[])], X, Reason.BAD_ARGUMENT),
        ([node("y", "Reshape", "x", shape=4)], X, Reason.BAD_ARGUMENT),
        ([{**LINEAR, "more": 1}], X, Reason.BAD_JSON),
        ([{**LINEAR, "id": 5}], X, Reason.BAD_GRAPH),
        ([{**LINEAR, "id": "y\n"}], X, Reason.BAD_GRAPH),
        ([{**LINEAR, "id": "y" * 65}], X, Reason.BAD_GRAPH),
        ([{"id": "y", "op": "ReLU", "in": "x"}], X, Reason.BAD_GRAPH),
        ([{"id": "y", "op": "ReLU", "in": [["x"]]}], X, Reason.BAD_GRAPH),
        ([LINEAR], [{"id": "x", "shape": [4], "more": 1}], Reason.BAD_JSON),
        ([LINEAR], [{"id": "x", "shape": [4], "dtype": "float16"}], Reason.BAD_ARGUMENT),
        ([node("y", "Add", "x", "n")], [*X, {"id": "n", "shape": [4], "dtype": "int64"}], Reason.BAD_SHAPE),
        ([node("y", "ReLU", "z")], X, Reason.BAD_GRAPH),
        ([node("y", "ReLU", "y")], X, Reason.BAD_GRAPH),
        ([node("y", "ReLU", "z"), node("z", "ReLU", "x")], X, Reason.BAD_GRAPH),
        ([node("y", "ReLU", "x", "x")], X, Reason.BAD_GRAPH),
        ([node("y", "ReLU")], X, Reason.BAD_GRAPH),
        ([node("y", "Add", "x")], X, Reason.BAD_GRAPH),
        ([node("x", "ReLU", "x")], X, Reason.BAD_GRAPH),
        ([node("y", "ReLU", "x"), node("y", "ReLU", "x")], X, Reason.BAD_GRAPH),
        ([node("../y", "ReLU", "x")], X, Reason.BAD_GRAPH),
        ([node("y" * 65, "ReLU", "x")], X, Reason.BAD_GRAPH),
        ([node("dead", "ReLU", "x"), LINEAR], X, Reason.BAD_GRAPH),
        ([LINEAR], [*X, {"id": "unused", "shape": [1]}], Reason.BAD_GRAPH),
        ([LINEAR], [*X, *X], Reason.BAD_GRAPH),
        ([node("z", "ReLU", "x")], X, Reason.BAD_GRAPH),  # no such output
        ([node("y", "Linear", "x", in_features=5, out_features=2)], X, Reason.BAD_SHAPE),
        ([node("y", "ReLU", "x")], TOKENS, Reason.BAD_SHAPE),
        ([node("y", "Embedding", "x", num_embeddings=4, embedding_dim=2)], X, Reason.BAD_SHAPE),
        (
            [node("y", "Embedding", "x", num_embeddings=4, embedding_dim=2)],
            [{"id": "x", "shape": [2, 3], "dtype": "int64"}],
            Reason.BAD_SHAPE,
        ),
        ([node("y", "Softmax", "x", dim=0)], X, Reason.BAD_SHAPE),  # the batch axis
        ([node("y", "Softmax", "x", dim=2)], X, Reason.BAD_SHAPE),
        ([node("y", "Reshape", "x", shape=[3])], X, Reason.BAD_SHAPE),
        ([node("y", "Transpose", "x")], X, Reason.BAD_SHAPE),
        ([node("y", "MeanPool", "x")], X, Reason.BAD_SHAPE),
        ([node("y", "MeanPool", "x", dim=4)], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "BatchNorm1d", "x", num_features=3)], X, Reason.BAD_SHAPE),
        ([node("y", "LayerNorm", "x", normalized_shape=3)], X, Reason.BAD_SHAPE),
        ([node("y", "Conv2d", "x", in_channels=3, out_channels=2, kernel_size=9)], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "Conv2d", "x", in_channels=3, out_channels=4, kernel_size=1, groups=2)], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "MaxPool2d", "x", kernel_size=9)], IMAGE, Reason.BAD_SHAPE),
        ([node("a", "Flatten", "x"), node("y", "Add", "a", "x")], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "Concat", "x", "x", dim=2)], X, Reason.BAD_SHAPE),
        ([node("y", "SelfAttention", "x", embed_dim=8, num_heads=3)], [{"id": "x", "shape": [4, 8]}], Reason.BAD_SHAPE),
        ([node("y", "MaxPool2d", "x", kernel_size=3, padding=2)], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "GroupNorm", "x", num_groups=2, num_channels=3)], IMAGE, Reason.BAD_SHAPE),
        ([node("y", "GroupNorm", "x", num_groups=4, num_channels=4)], X, Reason.BAD_SHAPE),
        ([node("y", "LSTM", "x", input_size=4, hidden_size=2)], X, Reason.BAD_SHAPE),
        (
            [node("y", "ConvTranspose2d", "x", in_channels=3, out_channels=1, kernel_size=1, padding=4)],
            IMAGE,
            Reason.BAD_SHAPE,
        ),
        (
            [node("y", "ConvTranspose2d", "x", in_channels=3, out_channels=1, kernel_size=1, output_padding=1)],
            IMAGE,
            Reason.BAD_SHAPE,
        ),
        ([node("y", "Sub", "x")], X, Reason.BAD_GRAPH),
        ([node("y", "Sub", "x", "x", "x")], X, Reason.BAD_GRAPH),
        ([node("y", "MatMul", "x", "x")], X, Reason.BAD_SHAPE),
        ([node("y", "MatMul", "x", "x")], [{"id": "x", "shape": [2, 3]}], Reason.BAD_SHAPE),
        ([node("y", "Slice", "x", dim=2, stop=1)], X, Reason.BAD_SHAPE),
        ([node("y", "Slice", "x", stop=5)], X, Reason.BAD_SHAPE),
        ([node("y", "Slice", "x", start=2, stop=2)], X, Reason.BAD_SHAPE),
    ],
    ids=lambda value: value.code if isinstance(value, Reason) else None,
)
def test_invalid_node_is_rejected(nodes: Nodes, inputs: Nodes, reason: Reason) -> None:
    assert refused(architecture(nodes, inputs=inputs)) is reason


@pytest.mark.parametrize(
    ("op", "arguments", "shapes"),
    [
        ("Conv2d", {"in_channels": 3, "out_channels": 1, "kernel_size": 1}, [[3, 8]]),
        ("Conv2d", {"in_channels": 2, "out_channels": 1, "kernel_size": 1}, [[3, 8, 8]]),
        ("Conv2d", {"in_channels": 3, "out_channels": 1, "kernel_size": 3}, [[3, 2, 9]]),
        ("ConvTranspose2d", {"in_channels": 2, "out_channels": 1, "kernel_size": 1}, [[3, 8, 8]]),
        ("ConvTranspose2d", {"in_channels": 3, "out_channels": 1, "kernel_size": 1, "padding": 2}, [[3, 4, 9]]),
        ("MaxPool2d", {"kernel_size": 1}, [[8, 8]]),
        ("MaxPool2d", {"kernel_size": 3}, [[3, 2, 9]]),
        ("AdaptiveAvgPool2d", {"output_size": 1}, [[8, 8]]),
        ("BatchNorm1d", {"num_features": 3}, [[3, 8, 8]]),
        ("BatchNorm2d", {"num_features": 3}, [[3, 8]]),
        ("GroupNorm", {"num_groups": 1, "num_channels": 4}, [[3, 8]]),
        ("PosEmbedding", {"length": 8, "dim": 4}, [[2, 4, 5]]),
        ("PosEmbedding", {"length": 3, "dim": 8}, [[4, 8]]),
        ("PosEmbedding", {"length": 4, "dim": 7}, [[4, 8]]),
        ("SelfAttention", {"embed_dim": 8, "num_heads": 2}, [[4, 8, 2]]),
        ("SelfAttention", {"embed_dim": 4, "num_heads": 2}, [[4, 8]]),
        ("GRU", {"input_size": 3, "hidden_size": 1}, [[4, 3, 2]]),
        ("GRU", {"input_size": 5, "hidden_size": 1}, [[4, 3]]),
        ("Concat", {"dim": 2}, [[4], [4, 4]]),
        ("Concat", {"dim": 2}, [[2, 3], [4, 5]]),
        ("MatMul", {}, [[3], [3, 4]]),
        ("MatMul", {}, [[4, 2, 3], [5, 3, 5]]),
    ],
)
def test_shape_unsupported_by_the_op_is_rejected(op: str, arguments: dict[str, int], shapes: list[list[int]]) -> None:
    inputs = [{"id": f"x{number}", "shape": shape} for number, shape in enumerate(shapes)]
    raw = architecture([node("y", op, *(item["id"] for item in inputs), **arguments)], inputs=inputs)
    assert refused(raw) is Reason.BAD_SHAPE


@pytest.mark.parametrize("outputs", [[], ["y", "y"], ["x"], ["z"], [1], [["y"]], ["y"] * 5])
def test_invalid_outputs_are_rejected(outputs: list[Any]) -> None:
    assert refused(architecture([LINEAR], inputs=X, outputs=outputs)) in (Reason.BAD_GRAPH, Reason.BAD_JSON)


@pytest.mark.parametrize(
    ("nodes", "inputs", "limit"),
    [
        (
            [node("y", "Linear", "x", in_features=1000, out_features=65_536)],
            [{"id": "x", "shape": [1000]}],
            "too many parameters",
        ),
        (
            [node(f"a{i}", "Linear", f"a{i - 1}", in_features=1024, out_features=1024) for i in range(1, 9)]
            + [node("y", "Flatten", "a8")],
            [{"id": "a0", "shape": [400, 1024]}],
            "too many FLOPs",
        ),
        (
            [node(f"a{i}", "ReLU", f"a{i - 1}") for i in range(1, 60)] + [node("y", "Flatten", "a59")],
            [{"id": "a0", "shape": [300, 1000]}],
            "too many activations",
        ),
        (  # a convolution unfolds its input to many times its size
            [node("y", "Conv2d", "x", in_channels=8, out_channels=1, kernel_size=16)],
            [{"id": "x", "shape": [8, 64, 64]}],
            "too many live activations",
        ),
        ([LINEAR], [{"id": "x", "shape": [65_536, 65_536]}], "shape has too many elements"),
        ([node("y", "Flatten", "x")], [{"id": "x", "shape": [2048, 2048]}], "too many live activations"),
        ([node("y", "AdaptiveAvgPool2d", "x", output_size=65)], IMAGE, "output is far larger than the input"),
        (
            [node("y", "ConvTranspose2d", "x", in_channels=3, out_channels=1, kernel_size=1, stride=10)],
            IMAGE,
            "output is far larger than the input",
        ),
        (
            [node("y", "Conv2d", "x", in_channels=3, out_channels=1, kernel_size=1, padding=64)],
            IMAGE,
            "output is far larger than the input",
        ),
    ],
)
def test_architecture_over_a_limit_is_too_expensive(nodes: Nodes, inputs: Nodes, limit: str) -> None:
    with pytest.raises(Invalid, match=f"too_expensive: {limit}"):
        parse_architecture(architecture(nodes, inputs=inputs))


@pytest.mark.parametrize("count", [512, 513])
def test_node_chain_is_accepted_up_to_the_limit(count: int) -> None:
    chain = [node(f"n{i}", "ReLU", f"n{i - 1}") for i in range(1, count + 1)]
    raw = architecture(chain, inputs=[{"id": "n0", "shape": [1]}], outputs=[f"n{count}"])
    if count > 512:
        assert refused(raw) is Reason.BAD_JSON
    else:
        assert parse_architecture(raw).live_elements == 2


@pytest.mark.parametrize(
    "window",
    [
        node("y", "Conv2d", "x", in_channels=3, out_channels=1, kernel_size=10, padding=1),
        node("y", "MaxPool2d", "x", kernel_size=10, padding=1),
    ],
    ids=["convolution", "pool"],
)
def test_window_as_large_as_the_padded_input_is_accepted(window: dict[str, Any]) -> None:
    assert parse_architecture(architecture([window], inputs=IMAGE)).output_shapes[0][1:] == (1, 1)


@pytest.mark.parametrize(
    ("last", "shape"),
    [
        (node("y", "Linear", "x", in_features=1000, out_features=50_000, bias=False), [1000]),  # 50 million parameters
        (node("y", "AdaptiveAvgPool2d", "x", output_size=64), [1, 8, 8]),  # 64 times as many positions
        (node("y", "ConvTranspose2d", "x", in_channels=1, out_channels=1, kernel_size=1), [1, 1, 1]),
        (node("y", "PosEmbedding", "x", length=3, dim=2), [3, 2]),
        (node("y", "Softmax", "x", dim=2), [3, 2]),
        (node("y", "MeanPool", "x", dim=2), [3, 2]),
        (node("y", "LeakyReLU", "x", negative_slope=0), [1, 1, 1, 1, 2]),
        (node("y", "LeakyReLU", "x", negative_slope=0.5), [4]),
        (node("y", "LeakyReLU", "x", negative_slope=1), [4]),
    ],
    ids=["parameters", "growth", "one place", "positions", "softmax", "mean", "rank", "number", "integer"],
)
def test_architecture_exactly_at_a_limit_is_accepted(last: dict[str, Any], shape: list[int]) -> None:
    assert parse_architecture(architecture([last], inputs=[{"id": "x", "shape": shape}]))


def test_tensors_of_frozen_nodes_belong_to_the_base() -> None:
    parsed = parse_architecture(freeze(SQUARE, b"", "h"))
    assert list(parsed.base_tensors) == ["h.weight", "h.bias"]
    assert list(parsed.tensors) == ["y.weight", "y.bias"]
    assert parsed.parameters == parse_architecture(SQUARE).parameters  # frozen weights count too


@pytest.mark.parametrize(
    ("base", "reason"),
    [
        ("bafk", Reason.BAD_JSON),
        ({"cid": "bafk"}, Reason.BAD_JSON),
        ({"cid": 5, "nodes": ["h"]}, Reason.BAD_ARGUMENT),
        ({"cid": "bafk", "nodes": []}, Reason.BAD_JSON),
        ({"cid": "bafk", "nodes": ["h", "h"]}, Reason.BAD_GRAPH),
        ({"cid": "bafk", "nodes": ["x"]}, Reason.BAD_GRAPH),
    ],
    ids=str,
)
def test_invalid_base_is_rejected(base: object, reason: Reason) -> None:
    assert refused(json.dumps(json.loads(SQUARE) | {"base": base}).encode()) is reason


def test_engine_defaults_to_cpu() -> None:
    document = {name: value for name, value in json.loads(SQUARE).items() if name != "engine"}
    named = [{}, {"engine": "cuda"}, {"engine": "exact"}]
    engines = [parse_architecture(json.dumps(document | more).encode()).engine for more in named]
    assert engines == ["cpu", "cuda", "exact"]
    for value in ("tpu", "", None, ["cpu"]):
        assert refused(json.dumps(document | {"engine": value}).encode()) is Reason.BAD_ARGUMENT


def test_rejection_message_is_short() -> None:
    raw = json.dumps({"format": "architecture/1", "k" * 10_000: 1}).encode()
    with pytest.raises(Invalid) as caught:
        parse_architecture(raw)
    assert len(str(caught.value)) < 300


def test_brackets_in_strings_do_not_count_as_nesting() -> None:
    # Rejected only for its unknown key.
    assert refused(b'{"' + b"[" * 1000 + b'": 1, "format": "architecture/1"}') is Reason.BAD_JSON
    assert "too deep" not in message_of(b'{"' + b"[" * 1000 + b'": 1, "format": "architecture/1"}')
    assert "too deep" in message_of(b'{"a": ' + b"[" * 32 + b"]" * 32 + b"}")
    assert "too deep" not in message_of(b'{"a": ' + b"[" * 31 + b"]" * 31 + b"}")


def test_deep_nesting_is_rejected_even_with_a_raised_recursion_limit() -> None:
    import py_ecc  # noqa: F401  raises the limit to 100,000; the C parser would then overrun the stack

    assert refused(b"[" * 200_000) is Reason.BAD_JSON


def message_of(raw: bytes) -> str:
    with pytest.raises(Invalid) as caught:
        parse_architecture(raw)
    return caught.value.message


@pytest.mark.parametrize(("engine", "is_taken"), [(EXACT, False), (LARGE, True), ("float32", True)])
def test_large_vocabulary_logits_fit_only_on_engines_that_chunk_them(engine: str, is_taken: bool) -> None:
    size, vocabulary, length = 64, 50_257, 1_024
    nodes = [
        node("seen", "Embedding", "text", num_embeddings=vocabulary, embedding_dim=size),
        node("logits", "Linear", "seen", in_features=size, out_features=vocabulary, bias=False),
    ]
    inputs = [{"id": "text", "shape": [length], "dtype": "int64"}]
    raw = json.dumps({"format": FORMAT, "engine": engine, "inputs": inputs, "nodes": nodes, "outputs": ["logits"]})
    if not is_taken:
        with pytest.raises(Invalid, match="too many"):
            parse_architecture(raw.encode())
        return
    parsed = parse_architecture(raw.encode())
    assert (parsed.has_lazy_logits, parsed.live_elements) == (
        True,
        length * (1 + size * (2 if engine == "float32" else 1)),
    )
