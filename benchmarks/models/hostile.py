"""Random graphs of a few ops with extreme shapes and memory layouts, such as a contributor might build to be slow."""

import json
from collections.abc import Iterator
from itertools import count, islice
from random import Random
from typing import Any

from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.operations import OPERATIONS, ArgumentKind, Dimensions, Flag, Integer

SIZES = (1, 1, 2, 2, 3, 4, 8, 16, 17, 32, 64, 256, 512, 1024, 2048, 4096, 65_536)
MAX_WORK = 4_000_000_000  # of a sample and its batch: about 0.1 s
COPIES = 3  # of the last op: what is measured is then mostly that op, not reading inputs and writing outputs
ATTEMPTS = 40
# Arguments that must equal a dimension of the input.
FIRST = ("in_channels", "num_features", "num_channels")
LAST = ("in_features", "normalized_shape", "embed_dim", "input_size")
# Ops that change the memory layout, and so can slow down the next one.
PRELUDES = ("ReLU", "Transpose", "Transpose", "Transpose", "BatchNorm2d", "Softmax")

Node = dict[str, Any]


def draw_graphs(engine: str, number: int) -> Iterator[tuple[str, Architecture]]:
    """Yield a description and the architecture of `number` graphs that the engine accepts. Ops take turns."""
    ops = [name for name, operation in OPERATIONS.items() if not operation.is_indexed]
    drawn = (_draw_graph(Random(seed), engine, ops[seed % len(ops)]) for seed in count())
    return islice(filter(None, drawn), number)


def _draw_graph(random: Random, engine: str, op: str) -> tuple[str, Architecture] | None:
    for _ in range(ATTEMPTS):
        shape = tuple(random.choices(SIZES, k=random.choice((1, 2, 2, 2, 3, 3, 3, 4, 5))))
        try:
            first = {"id": "h", **_draw_node(random, random.choice(PRELUDES), shape, ["x"])}
            (hidden,) = _parse(engine, shape, [first], ["h"]).output_shapes
            last = _draw_node(random, op, hidden, ["h", "x"] if hidden == shape else ["h"])
            copies = [{"id": f"y{number}", **last} for number in range(COPIES)]
            cuts = [{"id": f"z{one['id']}", "op": "Slice", "in": [one["id"]], "args": {"stop": 1}} for one in copies]
            architecture = _parse(engine, shape, [first, *copies, *cuts], [str(one["id"]) for one in cuts])
        except Invalid:
            continue
        if architecture.work + architecture.batch_work <= MAX_WORK:
            return f"{op} {last['args']} of {last['in']}, after {first['op']} {first['args']} on {shape}", architecture
    return None


def _draw_node(random: Random, op: str, shape: Shape, sources: list[str]) -> Node:
    operation = OPERATIONS[op]
    arguments = {name: _draw_argument(random, name, kind, shape) for name, kind in operation.arguments.items()}
    if op == "PosEmbedding":
        arguments = {"length": shape[0], "dim": shape[-1]}
    if op.startswith("Conv") and random.random() < 0.5:
        arguments["out_channels"] = arguments["groups"]
    inputs = min(operation.max_inputs, 3 if op == "Attention" else random.choice((2, 16)))
    return {"op": op, "in": random.choices(sources, k=inputs), "args": arguments}


def _draw_argument(random: Random, name: str, kind: ArgumentKind, shape: Shape) -> object:
    if name in FIRST or name in LAST:
        return shape[0 if name in FIRST else -1]
    if isinstance(kind, Dimensions):
        return random.sample(shape, len(shape))
    if isinstance(kind, Flag):
        return random.random() < 0.5
    if not isinstance(kind, Integer):
        return kind.default
    if name in ("dim", "a", "b"):
        return random.randint(1, len(shape))
    if name in ("groups", "num_groups", "num_heads", "size"):
        size = shape[0 if "groups" in name else -1]
        return random.choice([one for one in (*SIZES, size // 2) if one and size % one == 0])
    return min(kind.high, random.choice((kind.low, random.choice(SIZES))))


def _parse(engine: str, shape: Shape, nodes: list[Node], outputs: list[str]) -> Architecture:
    document = {"format": "architecture/1", "engine": engine, "inputs": [{"id": "x", "shape": shape}]}
    return parse_architecture(json.dumps(document | {"nodes": nodes, "outputs": outputs}).encode())
