"""Handwritten graphs that once exceeded their cost estimate. A random search would not find most of them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from tests.kit.graphs.hostile import Fields, Model, build_model, describe_forest
from zarathustra.formats.architecture import FLOAT32
from zarathustra.formats.model_file import MAX_NODES
from zarathustra.formats.nodes import GraphRules, Input, parse_nodes
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS

Step = tuple[str, Fields]


def convolve(op: str, channels: int, outputs: int, kernel: int, **more: int) -> Step:
    return op, {"in_channels": channels, "out_channels": outputs, "kernel_size": kernel, **more}


def slide(op: str, *windows: tuple[int, int, int, int], **more: int) -> Step:
    """Return a Conv or MaxPool, given the kernel, stride, dilation and padding along each axis."""
    kernel, stride, dilation, padding = map(list, zip(*windows, strict=True))
    window = {"kernel": kernel, "stride": stride, "before": padding, "after": padding}
    return op, window | ({"dilation": dilation} if op == "Conv" else {}) | more


def spread(channels: int, outputs: int, groups: int, *windows: tuple[int, int, int, int]) -> Step:
    return slide("Conv", *windows, in_channels=channels, out_channels=outputs, groups=groups)


def recur(features: int, size: int) -> Step:
    return "StatefulLSTM", {"input_size": features, "hidden_size": size}


def grow(features: int, trees: int, depth: int, **more: Any) -> Step:
    return "Trees", describe_forest(features, trees, depth, **more)


EXTREMES: Final[Mapping[str, tuple[Shape, Sequence[Step]]]] = {
    "one pixel, widely padded": ((64, 1, 1), [convolve("Conv2d", 64, 64, 1, stride=64, padding=64)]),
    "pool of padding": ((4, 1, 3), [("MaxPool2d", {"kernel_size": 32, "stride": 1, "padding": 16})]),
    "short groups": ((16, 2, 3), [("Transpose", {}), ("GroupNorm", {"num_groups": 2, "num_channels": 2})]),
    "short rows": ((1, 64, 64, 2), [("MeanPool", {"dim": 3})]),
    "many windows on long rows": ((512, 1, 1024), [("AdaptiveAvgPool2d", {"output_size": 64})]),
    "logarithms of short rows": ((65_536, 1), [("LogSoftmax", {})]),
    "windows in one cache set": ((1024, 32, 64), [convolve("Conv2d", 1024, 1024, 5, groups=1024)]),
    "long windows in one cache set": ((16_384, 128), [convolve("Conv1d", 16_384, 16_384, 49, groups=16_384)]),
    "huge windows": ((1024, 36, 36), [convolve("Conv2d", 1024, 1024, 32, groups=1024)]),
    "huge windows of small groups": ((1024, 36, 36), [convolve("Conv2d", 1024, 2048, 32, groups=1024)]),
    "weights to rearrange": ((1024, 3, 3), [convolve("Conv2d", 1024, 1024, 3)]),
    "weights to transpose": ((4096, 1, 1), [convolve("ConvTranspose2d", 4096, 4096, 1)]),
    "one result for each group": ((2048, 1), [convolve("ConvTranspose1d", 2048, 2, 1, groups=2)]),
    "one channel to spread": ((1, 65_536), [convolve("ConvTranspose1d", 1, 1, 64, dilation=16)]),
    "many groups to spread": ((16, 4096), [convolve("ConvTranspose1d", 16, 16, 64, groups=16)]),
    "long windows of small groups": ((32, 65_536), [spread(32, 64, 32, (1024, 64, 1, 0))]),
    "tall windows in one cache set": ((1024, 32, 64), [spread(1024, 1024, 1024, (9, 1, 1, 0), (1, 1, 1, 0))]),
    "one window on each line": ((1, 65_536, 1), [slide("MaxPool", (1, 1, 1, 0), (9, 9, 1, 4))]),
    "many small steps": ((65_536, 2), [recur(2, 17)]),
    "recurrent weights beyond the cache": ((64, 1), [recur(1, 2048)]),
    "long rows into a small state": ((256, 16_384), [recur(16_384, 4)]),
    "biases of zeros": ((65_536,), [("RMSNorm", {"normalized_shape": 65_536})] * 75),
    "logits in many chunks": ((1, 1), [("Linear", {"in_features": 1, "out_features": 65_536})]),
    "wide rows of a lookup": ((16_384,), [("Lookup", {"keys": 1, "width": 256})]),
    "many keys": ((4096,), [("Lookup", {"keys": 2**22})]),
    "many integer keys": ((1,), [("Lookup", {"keys": 2**20 - 1})]),
    "many large trees": ((64,), [grow(64, 1024, 10)]),
    "many large trees on long rows": ((4096,), [grow(4096, 1024, 10)]),
    "one deep tree on short rows": ((1,), [grow(1, 1, 256, breadth=64)]),
    "deep trees": ((64,), [grow(64, 16, 256, breadth=512)]),
    "most stumps that are scanned": ((64,), [grow(64, 2**16, 1)]),
    "small trees that test every feature": ((65_536,), [grow(65_536, 128, 256, breadth=8)]),
    "deepest trees that are scanned": ((64,), [grow(64, 120, 256, breadth=8)]),
    "scanned trees on long rows": ((1000,), [grow(1000, 2048, 5, width=9)]),
    "scanned category sets": ((64,), [grow(64, 4096, 5, set_bytes=3)]),
    "densest scanned category sets": ((4096,), [grow(4096, 64, 64, breadth=16, set_bytes=3)]),
    "most tables that are scanned": ((64,), [grow(64, 512, 16, breadth=16, set_bytes=8)]),
    "longest tables": ((1,), [grow(1, 16, 5, set_bytes=65_535)]),
    "most sets without a table": ((32,), [grow(32, 32, 2, set_bytes=4096)]),
    "wide leaves": ((4096,), [grow(4096, 1024, 8, width=32)]),
    "large category sets": ((64,), [grow(64, 64, 10, set_bytes=512)]),
    "categories in long rows": ((65_536,), [grow(65_536, 1, 6, set_bytes=16)]),
}


def build_extremes() -> Iterator[Model]:
    return (build_chain(shape, steps) for shape, steps in EXTREMES.values())


def build_chain(shape: Shape, steps: Sequence[Step]) -> Model:
    """Return a model whose ops follow one another. Raises Invalid."""
    inputs = (Input("n0", shape, is_integer=False),)
    nodes = [{"id": f"n{n + 1}", "op": op, "in": [f"n{n}"], "args": args} for n, (op, args) in enumerate(steps)]
    last = parse_nodes(nodes, inputs, GraphRules(FLOAT32, OPEN_OPERATIONS, MAX_NODES))[-1]
    return build_model(inputs, nodes, {last.id: last.cost.shape})


def node(name: str, op: str, *sources: str, **arguments: object) -> Fields:
    return {"id": name, "op": op, "in": list(sources), "args": arguments}


def keep_slices(count: int) -> list[Fields]:
    nodes = [node("wide", "Expand", "one", shape=[16_384]), node("s0", "Slice", "wide", stop=1)]
    for n in range(count):
        nodes += [node(f"r{n}", "ReLU", "wide"), node(f"s{n + 1}", "Slice", f"r{n}", stop=1)]
    sums = [node(f"t{n + 1}", "Add", f"t{n}" if n else "s0", f"s{n + 1}") for n in range(count)]
    return nodes + sums
