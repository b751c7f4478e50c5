"""Tests that the ONNX importer fuses attention and trims the layers around it, without changing the function."""

import io
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
import torch
from onnx import ModelProto, numpy_helper, parser
from torch import Tensor, nn
from torch.nn import functional

from tests.kit.onnx_models import build_project, predict
from tests.kit.sizes import slow_except
from zarathustra.converters import describe_model, import_model
from zarathustra.formats.model_file import measure_usage, read_graph
from zarathustra.formats.nodes import Input, Node

LENGTH, WIDTH = 6, 8
ROWS = np.random.default_rng(0).standard_normal((8, LENGTH, WIDTH)).astype(np.float32)
VISIBLE = np.tri(LENGTH, dtype=bool)


class Script:
    """Writes an ONNX graph of the input `x`. An operand is the name of a tensor, or a constant."""

    def __init__(self, seed: int = 0) -> None:
        self.random = np.random.default_rng(seed)
        self.lines: list[str] = []
        self.constants: list[Any] = []

    def __call__(self, op: str, *operands: Any) -> str:
        self.lines.append(f"t{len(self.lines)} = {op}({', '.join(map(self._name, operands))})")
        return f"t{len(self.lines) - 1}"

    def _name(self, operand: Any) -> str:
        if isinstance(operand, str):
            return operand
        array, name = np.asarray(operand), f"c{len(self.constants)}"
        self.constants.append(numpy_helper.from_array(array.astype("f4") if array.dtype.kind == "f" else array, name))
        return name

    def noise(self, *shape: int) -> np.ndarray:
        return self.random.standard_normal(shape) / 2

    def choose(self, *options: Any) -> Any:
        return options[self.random.integers(len(options))]

    def dense(self, x: str, outputs: int = WIDTH, inputs: int = WIDTH) -> str:
        return self("Add", self("MatMul", x, self.noise(inputs, outputs)), self.noise(outputs))

    def cut(self, x: str, axis: int, start: int, stop: int) -> str:
        return self("Slice", x, [start], [stop], [axis])

    def split_heads(self, x: str, size: int = 4) -> str:
        return self("Transpose<perm=[0,2,1,3]>", self("Reshape", x, [0, 0, -1, size]))

    def merge_heads(self, x: str) -> str:
        return self("Reshape", self("Transpose<perm=[0,2,1,3]>", x), [0, 0, -1])

    def score(self, q: str, k: str) -> str:
        return self("MatMul", q, self("Transpose<perm=[0,1,3,2]>", k))

    def attend(self, weigh: Callable[[str], str] | None = None, *, x: str = "x", size: int = 4) -> str:
        """Add self-attention with two heads. `weigh` turns scores into weights, and `size` is that of a value."""
        q, k, v = (self.split_heads(self.dense(x, 2 * one), one) for one in (4, 4, size))
        scores = self.score(q, k)
        return self.merge_heads(self("MatMul", weigh(scores) if weigh else self("Softmax", scores), v))

    def guard(self, weights: str, fill: float = 0.0) -> str:
        return self("Where", self("IsNaN", weights), fill, weights)

    def finish(self, y: str) -> ModelProto:
        signature = f"(float[N,{LENGTH},{WIDTH}] x) => (float[N,?] y)"
        body = f"{' '.join(self.lines)} y = Flatten({y})"
        model = parser.parse_model(f'<ir_version: 10, opset_import: ["": 23]> graph {signature} {{ {body} }}')
        model.graph.initializer.extend(self.constants)
        return model


def import_both_ways(model: Any, rows: np.ndarray = ROWS) -> tuple[tuple[Node, ...], float]:
    """Import a model with and without the op `Attention`, and check that the results agree.

    Return the nodes of the first, and its share of the second's work.
    """
    (shape,) = describe_model(model, example=rows).outputs.values()
    project = build_project([Input("x", rows.shape[1:], False)], shape)
    limited = replace(project, ops=project.ops - {"Attention"})
    fused, plain = (import_model(model, one, outputs="values") for one in (project, limited))
    np.testing.assert_allclose(predict(fused, project, rows), predict(plain, limited, rows), rtol=1e-4, atol=1e-4)
    return read_graph(project, fused).nodes, measure_usage(project, fused).work / measure_usage(limited, plain).work


def count_ops(nodes: tuple[Node, ...]) -> Counter[str]:
    return Counter(node.op for node in nodes)


def write_random_attention(s: Script) -> tuple[str, bool]:
    """Return the output of attention in one of the ways that people write it, and whether it is causal."""
    shared, group, size = s.choose(1, 2, 3), s.choose(1, 1, 2), s.choose(1, 3, 4)
    widths, length = np.array([group, 1, 1]) * shared * size, s.choose(LENGTH, LENGTH, 1, 4)
    if s.choose(True, False):
        packed = s.dense("x", widths.sum())
        q, k, v = (s.cut(packed, 2, end - width, end) for width, end in zip(widths, widths.cumsum(), strict=True))
    else:
        q, k, v = (s.dense("x", width) for width in widths)
    q, k, v = (s.split_heads(one, size) for one in (s.cut(q, 1, 0, length), k, v))
    is_projected = s.choose(True, True, False)
    q, k = (one if is_projected else s("Tanh", one) for one in (q, k))
    k, v = (s("Gather<axis=1>", one, np.arange(shared).repeat(group)) for one in (k, v))

    def scale(x: str) -> str:
        return s(s.choose("Mul", "Div"), x, s.choose(1.0, size**0.5, -0.7))

    scores, hidden = scale(s.score(scale(q), scale(k))), s.choose(-np.inf, -1e9, np.finfo("f4").min)
    mask = s.choose("none", "zeros", *(("added", "filled", "kept") if length == LENGTH else ()))
    masked: dict[str, Any] = {
        "none": ("Identity", scores),
        "zeros": ("Add", scores, np.zeros((length, LENGTH))),
        "added": ("Add", np.where(VISIBLE, 0, hidden), scores),
        "filled": ("Where", ~VISIBLE, hidden, scores),
        "kept": ("Where", VISIBLE, scores, hidden),
    }
    weights = s("Softmax", s(*masked[mask]))
    weights = s.guard(weights) if is_projected and size > 1 and s.choose(True, False) else weights
    return s.merge_heads(s("MatMul", weights, scale(v))), mask not in ("none", "zeros")


@pytest.mark.parametrize("seed", slow_except(range(200), *range(16)))
def test_fused_attention_computes_the_same_for_less_work(seed: int) -> None:
    script = Script(seed)
    y, is_causal = write_random_attention(script)

    nodes, share = import_both_ways(script.finish(y))

    assert [node.arguments["causal"] for node in nodes if node.op == "Attention"] == [is_causal]
    assert not count_ops(nodes).keys() & {"MatMul", "Softmax", "Where", "Div"}
    assert share < 1


@pytest.mark.parametrize("is_causal", [0, 1])
def test_standard_attention_op_with_shared_heads_becomes_one_node(is_causal: int) -> None:
    s = Script()
    op = f"Attention<q_num_heads=4, kv_num_heads=2, is_causal={is_causal}>"

    nodes, share = import_both_ways(s.finish(s(op, s.dense("x", 8), s.dense("x", 4), s.dense("x", 4))))

    assert [node.op for node in nodes] == ["Linear", "Linear", "Linear", "Attention", "Flatten"]
    assert share < 0.5


def attend_with_mask(s: Script, mask: Any) -> str:
    return s.attend(lambda scores: s("Softmax", s("Add", scores, mask)))


def reuse(s: Script, *, is_weights: bool) -> str:
    q, k, v = (s.split_heads(s.dense("x")) for _ in range(3))
    weights = s("Softmax", scores := s.score(q, k))
    return s("Concat<axis=3>", s("MatMul", weights, v), weights if is_weights else scores)


def guard_other_source(s: Script) -> str:
    """Add attention whose queries are NaN for some rows, while its values are not. The guard then matters."""
    q, k, v = (s.split_heads(s.dense(x)) for x in (s("Sqrt", s("Add", "x", 2.0)), "x", "x"))
    return s("MatMul", s.guard(s("Softmax", s.score(q, k))), v)


NEAR_MISSES: dict[str, Callable[[Script], str]] = {
    "weights are reused": lambda s: reuse(s, is_weights=True),
    "scores are reused": lambda s: reuse(s, is_weights=False),
    "softmax over queries": lambda s: s.attend(lambda scores: s("Softmax<axis=2>", scores)),
    "softmax over all pairs": lambda s: s.attend(
        lambda scores: s("Reshape", s("Softmax", s("Reshape", scores, [0, 0, -1])), [0, 0, LENGTH, LENGTH])
    ),
    "sigmoid": lambda s: s.attend(lambda scores: s("Sigmoid", scores)),
    "scale for each head": lambda s: s.attend(lambda scores: s("Softmax", s("Mul", scores, s.noise(2, 1, 1)))),
    "position bias": lambda s: attend_with_mask(s, s.noise(LENGTH, LENGTH)),
    "mask from the input": lambda s: attend_with_mask(s, s("Unsqueeze", s.dense("x", LENGTH), [1])),
    "mask of earlier keys": lambda s: attend_with_mask(s, np.where(VISIBLE.T, 0, -np.inf)),
    "mask that shows the next key": lambda s: attend_with_mask(s, np.where(np.tri(LENGTH, k=1), 0, -np.inf)),
    "mask of one head": lambda s: attend_with_mask(s, np.where([VISIBLE, VISIBLE | True], 0, -np.inf)),
    "weak mask": lambda s: attend_with_mask(s, np.where(VISIBLE, 0, -5.0)),
    "scores filled with zero": lambda s: s.attend(lambda scores: s("Softmax", s("Where", VISIBLE, scores, 0.0))),
    "guard that fills in 1": lambda s: s.attend(lambda scores: s.guard(s("Softmax", scores), 1.0)),
    "guard that matters": guard_other_source,
    "values of another size": lambda s: s.attend(size=3),
    "head above the size limit": lambda s: s(
        "MatMul", s("Softmax", s.score(wide := s("Unsqueeze", s.dense("x", 1025), [1]), wide)), wide
    ),
}


@pytest.mark.parametrize("name", NEAR_MISSES)
def test_near_miss_of_attention_is_left_alone(name: str) -> None:
    script = Script()

    nodes, share = import_both_ways(script.finish(NEAR_MISSES[name](script)))

    assert "Attention" not in count_ops(nodes)
    assert share == 1


def test_attention_is_not_fused_if_the_file_would_outgrow_the_project() -> None:
    s = Script()
    shared = s.split_heads(s.dense(s.dense("x", 64), 64, 64))  # the scaled query needs a copy of these weights
    model = s.finish(s("MatMul", s("Softmax", s.score(shared, shared)), shared))
    project = build_project([Input("x", (LENGTH, WIDTH), False)], (LENGTH * 64,))
    fused = import_model(model, project, outputs="values")

    content = import_model(model, replace(project, max_bytes=len(fused) - 1), outputs="values")

    assert ["Attention" in count_ops(read_graph(project, one).nodes) for one in (fused, content)] == [True, False]


def test_slices_and_scales_of_a_linear_go_into_its_weights() -> None:
    s = Script()
    both = s.dense(s.attend(x=s("Add", s("Mul", "x", s.noise(LENGTH, WIDTH)), s.noise(LENGTH, WIDTH))), 2 * WIDTH)
    gated = s("Mul", s.cut(both, 2, 0, WIDTH), s("Relu", s.cut(both, 2, WIDTH, 2 * WIDTH)))

    nodes, _ = import_both_ways(s.finish(s("Mul", s.dense(gated), s.noise(WIDTH))))

    assert count_ops(nodes) == {"Affine": 1, "Linear": 6, "Attention": 1, "ReLU": 1, "Mul": 1, "Flatten": 1}


def test_tiny_scale_is_not_folded_into_weights_that_would_be_flushed() -> None:
    s = Script()
    large = s.dense(s("Mul", s.attend(), 1e12))

    nodes, _ = import_both_ways(s.finish(s("Mul", large, 1e-12)))

    assert count_ops(nodes)["Attention"] == 1


@pytest.mark.parametrize(("obstacle", "queries"), [("", 1), ("causal", 6), ("positions", 6), ("pooling", 6)])
def test_last_block_computes_only_the_kept_token_if_nothing_needs_the_others(obstacle: str, queries: int) -> None:
    s = Script()
    y = s("Add", "x", attend_with_mask(s, np.where(VISIBLE | (obstacle != "causal"), 0, -np.inf)))
    y = s("Mul", y, s.noise(LENGTH, WIDTH)) if obstacle == "positions" else y
    token = s.cut(s("Add", y, s.dense(s("Relu", s.dense(s("LayerNormalization", y, s.noise(WIDTH)))))), 1, 2, 3)

    nodes, _ = import_both_ways(s.finish(s("Add", token, s("ReduceMean", y, [1])) if obstacle == "pooling" else token))

    assert [node.cost.shape[0] for node in nodes if node.op == "Attention"] == [queries]
    assert [node.cost.shape[0] for node in nodes if node.op == "ReLU"] == [1]


class Block(nn.Module):
    def __init__(self, function: Callable[..., Tensor], *layers: nn.Module) -> None:
        super().__init__()
        self.function, self.layers = function, nn.ModuleList(layers)

    def forward(self, x: Tensor) -> Tensor:
        return self.function(x, *self.layers)


def build_packed(attend: Callable[..., Tensor]) -> nn.Module:
    """Build attention as timm does, with one projection for queries, keys and values."""

    def forward(x: Tensor, project: nn.Module) -> Tensor:
        return attend(*project(x).reshape(-1, LENGTH, 3, 2, 4).permute(2, 0, 3, 1, 4)).transpose(1, 2).flatten(2)

    return Block(forward, nn.Linear(WIDTH, 3 * WIDTH))


def attend_by_einsum(q: Tensor, k: Tensor, v: Tensor) -> Tensor:
    return torch.einsum("bhij,bhjd->bhid", (torch.einsum("bhid,bhjd->bhij", q, k) / 3).softmax(-1), v)


SDPA, MASK = functional.scaled_dot_product_attention, torch.from_numpy(VISIBLE)
MODULES: dict[str, Callable[[], nn.Module]] = {
    "encoder layer": lambda: nn.Sequential(nn.TransformerEncoderLayer(WIDTH, 2, 16, batch_first=True)),
    "boolean mask": lambda: build_packed(lambda q, k, v: SDPA(q, k, v, attn_mask=MASK)),
    "causal": lambda: build_packed(lambda q, k, v: SDPA(q, k, v, is_causal=True)),
    "matmul": lambda: build_packed(lambda q, k, v: (q * 0.5 @ k.transpose(2, 3)).softmax(-1) @ v),
    "einsum": lambda: build_packed(attend_by_einsum),
    "sequence first": lambda: Block(
        lambda x, layer: layer(x.transpose(0, 1)).transpose(0, 1), nn.TransformerEncoderLayer(WIDTH, 2, 16)
    ),
    "cross attention": lambda: Block(
        lambda x, layer: layer(x[:, :2], x, x)[0], nn.MultiheadAttention(WIDTH, 2, batch_first=True)
    ),
}


@pytest.mark.parametrize("name", slow_except(MODULES, *list(MODULES)[:2]))
@pytest.mark.parametrize("route", ["old", *(pytest.param(one, marks=pytest.mark.slow) for one in ("dynamo", "module"))])
def test_torch_attention_is_fused_and_needs_no_transpose(name: str, route: str) -> None:
    torch.manual_seed(0)
    module = MODULES[name]().eval()
    file: Any = io.BytesIO()
    if route != "module":
        example = (torch.from_numpy(ROWS[:1]),)
        torch.onnx.export(module, example, file, dynamo=route == "dynamo", external_data=False, verbose=False)

    nodes, share = import_both_ways(file.getvalue() or module)

    assert count_ops(nodes)["Attention"] == 1
    assert not count_ops(nodes).keys() & {"MatMul", "Transpose", "Affine"}
    assert share < 0.6
