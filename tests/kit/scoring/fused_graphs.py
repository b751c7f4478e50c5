"""Seeded random graphs that exercise the float32 engine's plan: fused ops, views, layouts and the arena."""

from contextlib import suppress
from math import isqrt, prod
from operator import mul
from typing import Any

import numpy as np

from tests.kit.graphs.cases import draw
from tests.kit.graphs.networks import VALUES
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import FLOAT32, Architecture, build_architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.nodes import GraphRules, Input, parse_nodes
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.parameters import Tensors

RULES = GraphRules(FLOAT32, OPEN_OPERATIONS, 2048)
FUNCTIONS = ("ReLU", "Sigmoid", "Tanh", "SiLU", "GELU", "Erf", "Exp", "Log", "Sqrt", "Reciprocal", "Round", "LeakyReLU")
SIZES = (1, 2, 3, 5, 8, 9, 16, 17, 24, 40, 70)
KEY_STEPS = (1, 0.5, 7)  # a Lookup searches among fractions, and has a bitmap for integers


def build_fused_graph(seed: int, samples: int, max_elements: int = 1500) -> tuple[Architecture, Tensors, Samples]:
    """Build a graph with one output, its tensors, and inputs that may hold special values."""
    random = np.random.Generator(np.random.Philox(seed))
    architecture = _Builder(random, max_elements).build()
    tensors, inputs = draw(architecture, VALUES[int(random.integers(len(VALUES)))], random, samples)
    shapes = {"x": architecture.inputs[0].shape} | {node.id: node.cost.shape for node in architecture.nodes}
    for name, values in tensors.items():
        tensors[name] = values / np.float32(isqrt(values[0].size))
        if name.endswith(".key"):
            tensors[name] = (np.arange(len(values), dtype=np.float32) - 1) * KEY_STEPS[seed % len(KEY_STEPS)]
    for node in [node for node in architecture.nodes if node.op == "Gather"]:
        length = shapes[node.sources[0]][node.arguments["dim"] - 1]
        tensors[f"{node.id}.index"] = random.integers(length, size=node.arguments["count"], dtype=np.int32)
    inputs["x"][random.random(inputs["x"].shape) < 0.01 * (seed % 8 == 0)] = np.nan
    return architecture, tensors, inputs


class _Builder:
    def __init__(self, random: np.random.Generator, max_elements: int) -> None:
        self._random, self._max_elements = random, max_elements
        while prod(shape := tuple(self._pick(*SIZES) for _ in range(self._pick(1, 2, 2, 3, 3, 3)))) > max_elements:
            pass
        self._input = Input("x", shape, False)
        self._nodes: list[dict[str, Any]] = []
        self._shapes = {"x": shape}

    def build(self) -> Architecture:
        additions = (self._add_elementwise, self._add_elementwise, self._add_layer, self._add_movement)
        additions += (self._add_per_axis_layer,) * self._pick(0, 1)
        count = self._pick(3, 8, 16, 40)
        additions = additions[:1] if count == 40 and self._pick(0, 1) else additions  # longer than one chain
        while len(self._nodes) < count:
            names = [*self._shapes]
            source = self._pick(names[-1], names[-1], names[-1], self._pick(*names))
            with suppress(Invalid):
                self._pick(*additions)(source, self._shapes[source])

        read = {source for node in self._nodes for source in node["in"]}
        last, *others = [self._add("Flatten", name) for name in [*self._shapes] if name not in read]
        self._max_elements = 2**22
        for other in others:
            last = self._add("Concat", last, other)
        nodes = parse_nodes(self._nodes, (self._input,), RULES)
        return build_architecture((self._input,), nodes, (last,), engine=FLOAT32)

    def _add_elementwise(self, x: str, shape: tuple[int, ...]) -> None:
        others = [self._pick(*(name for name in self._shapes if self._shapes[name] == shape)) for _ in range(7)]
        stored = [self._pick(1, size) for size in shape]
        self._pick(
            lambda: self._add(self._pick(*FUNCTIONS), x),
            lambda: self._add("ReLU", x),
            lambda: self._add(self._pick("Add", "Mul"), x, *others[: self._pick(1, 1, 2, 7)]),
            lambda: self._add(self._pick("Add", "Sub", "Div"), others[0], x),
            lambda: self._add("Where", x, *others[:2]),
            lambda: self._add("Clip", x, low=self._pick(0, 0, -0.0, -1, 1e-20), high=self._pick(0.5, 6, 0, -2)),
            lambda: self._add("FillNaN", x, value=self._pick(1.5, -1e-30)),
            lambda: self._add("Affine", x, shape=stored, scale=self._pick(True, False), shift=self._pick(True, False)),
            lambda: self._add(f"BatchNorm{max(1, len(shape) - 1)}d", x, num_features=shape[0]),
            lambda: self._add("Reshape", self._add("Lookup", x, keys=self._pick(1, 3, 9)), shape=[*shape]),
            lambda: self._add("Flatten", self._add("Lookup", self._add("Round", x), keys=10, width=self._pick(1, 3))),
        )()

    def _add_layer(self, x: str, shape: tuple[int, ...]) -> None:
        rank, size, kernel = max(1, min(2, len(shape) - 1)), self._pick(*SIZES), self._pick(1, 2, 3, 5)
        window = {"kernel_size": kernel, "stride": self._pick(1, 1, 2), "padding": self._pick(0, kernel // 2, kernel)}
        convolution = {**window, "dilation": self._pick(1, 1, 3), "in_channels": shape[0]}
        self._pick(
            lambda: self._add("Linear", x, in_features=shape[-1], out_features=self._pick(size, shape[-1])),
            lambda: self._add(f"Conv{rank}d", x, out_channels=self._pick(size, shape[0]), **convolution),
            lambda: self._add(f"Conv{rank}d", x, out_channels=shape[0], groups=shape[0], **convolution),
            lambda: self._add(f"ConvTranspose{rank}d", x, out_channels=self._pick(1, 2, size), **convolution),
            lambda: self._add(self._pick("MaxPool2d", "AvgPool2d"), x, **window),
            lambda: self._add("AdaptiveAvgPool2d", x, output_size=kernel),
            lambda: self._add(self._pick("LSTM", "GRU"), x, input_size=shape[-1], hidden_size=min(size, 24)),
            lambda: self._add(self._pick("Softmax", "LogSoftmax", "MeanPool"), x, dim=self._pick(1, len(shape))),
        )()

    def _add_per_axis_layer(self, x: str, shape: tuple[int, ...]) -> None:
        """Add an op of `architecture/3`."""
        kernel = [self._pick(1, 2, 3, 7, size, 65 if len(shape) == 2 else 1) for size in shape[1:]]
        window = {"kernel": kernel, "stride": [self._pick(1, 1, 2, 5) for _ in kernel]}
        window |= {side: [self._pick(0, size // 2, size - 1) for size in kernel] for side in ("before", "after")}
        dilation = [self._pick(1, 1, 2, 20) for _ in kernel]
        spread = {side: [*map(mul, window[side], dilation, strict=False)] for side in ("before", "after")}
        convolution = window | spread | {"dilation": dilation, "in_channels": shape[0], "bias": self._pick(True, False)}
        groups = self._pick(*(count for count in SIZES if shape[0] % count == 0))
        op, states = self._pick(("StatefulLSTM", 2), ("StatefulGRU", 1))
        recurrence = {"input_size": shape[-1], "hidden_size": min(shape[-1], 24)}

        def cut_state() -> str:
            return self._add("Slice", self._add("Slice", x, stop=states), dim=2, stop=recurrence["hidden_size"])

        self._pick(
            lambda: self._add("Conv", x, out_channels=self._pick(*SIZES), **convolution),
            lambda: self._add("Conv", x, out_channels=shape[0], groups=shape[0], **convolution),
            lambda: self._add("Conv", x, out_channels=groups * self._pick(1, 2), groups=groups, **convolution),
            lambda: self._add("MaxPool", x, **window),
            lambda: self._add(op, x, **recurrence),
            lambda: self._add(op, x, cut_state(), **recurrence),
        )()

    def _add_movement(self, x: str, shape: tuple[int, ...]) -> None:
        dim = self._pick(*range(1, len(shape) + 1))
        self._pick(
            lambda: self._add("Transpose", x, a=dim, b=self._pick(1, len(shape))),
            lambda: self._add("Expand", self._add("Slice", x, dim=dim, stop=1), shape=[*shape]),
            lambda: self._add("Slice", x, dim=dim, start=self._pick(0, 1), stop=shape[dim - 1], step=self._pick(1, 2)),
            lambda: self._add("Gather", x, dim=dim, count=self._pick(*SIZES)),
            lambda: self._add("Concat", *[x] * self._pick(2, 3, 6), dim=dim),
            lambda: self._add("Reshape", x, shape=[prod(shape[:dim]), *shape[dim:], *[1] * self._pick(0, 1)]),
            lambda: self._add("Reshape", x, shape=[*shape[::-1]]),
        )()

    def _add(self, op: str, *sources: str, **arguments: object) -> str:
        """Append a node. Raises Invalid if it does not fit its sources."""
        node = {"id": f"n{len(self._nodes)}", "op": op, "in": [*sources], "args": arguments}
        inputs = tuple(Input(name, self._shapes[name], False) for name in set(sources))
        cost = parse_nodes([node], inputs, RULES)[0].cost
        shape = cost.shape
        if prod(shape) > self._max_elements or (
            op == "Conv" and max(cost.workspace, cost.flops // 64) > 8 * self._max_elements
        ):
            return sources[0]
        self._nodes.append(node)
        self._shapes[node["id"]] = shape
        return node["id"]

    def _pick(self, *items: Any) -> Any:
        return items[self._random.integers(len(items))]
