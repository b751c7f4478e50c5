"""Hostile values for the graphs of `hostile`: their tensors, their model files and their inputs."""

from collections.abc import Mapping
from functools import cache
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from tests.kit.graphs.hostile import Model
from zarathustra.formats.model_file import encode_model
from zarathustra.formats.nodes import Node
from zarathustra.formats.ops.costs import Shape, get_integer
from zarathustra.formats.ops.open_ops import MAX_FLOAT32
from zarathustra.formats.ops.trees import CATEGORICAL, MISSING_RIGHT, NUMERIC
from zarathustra.formats.tensor_file import LENGTH_BYTES
from zarathustra.scoring.float32.steps import BITS_PER_KEY

POOL_SIZE: Final = 2**22 + 9  # values are cut from pools, because drawing them would take longer than most graphs
FINITE: Final = ("normal", "normal", "tiny", "denormal", "huge")
VALUES: Final = (*FINITE, "normal", "codes", "special")
LAYOUTS: Final = ("F32", "F32", "F16", "unaligned")  # of a file
CODES: Final = 4096  # of a category

Array = NDArray[Any]


def build_file(model: Model, values: str = "normal", layout: str = "F32") -> bytes:
    """Return the model file, with weights of a kind in FINITE."""
    shapes = {item.id: item.shape for item in model.graph.inputs} | {n.id: n.cost.shape for n in model.graph.nodes}
    tensors: dict[str, Array] = {}
    for node in model.graph.nodes:
        if node.owner == node.id:
            structure = _build_structure(node, shapes[node.sources[0]])
            for spec in node.cost.tensors:
                weights = structure.get(spec.name)
                weights = _cut(values, spec.shape, is_half=layout == "F16") if weights is None else weights
                tensors[f"{node.id}.{spec.name}"] = np.abs(weights) if spec.name == "running_var" else weights
    raw = encode_model(model.nodes, model.graph.outputs, tensors)
    if layout != "unaligned":
        return raw
    length = int.from_bytes(raw[:LENGTH_BYTES], "little")
    header, data = raw[LENGTH_BYTES : LENGTH_BYTES + length], memoryview(raw)[LENGTH_BYTES + length :]
    return b"".join([(length + 1).to_bytes(LENGTH_BYTES, "little"), header, b" ", data])


def build_inputs(model: Model, samples: int, values: str = "normal") -> dict[str, Array]:
    """Return a batch, with floats of a kind in VALUES."""
    return {
        item.id: (_cut("integers", (samples, *item.shape)) % item.num_values).astype(np.int64)
        if item.is_integer
        else _cut(values, (samples, *item.shape))
        for item in model.graph.inputs
    }


def _build_structure(node: Node, source: Shape) -> Mapping[str, Array]:
    """Return the tensors that are not weights. They make memory accesses and branches unpredictable."""
    if node.op == "Gather":
        size = source[get_integer(node.arguments, "dim") - 1]
        return {"index": _cut("integers", node.cost.tensors[0].shape) % size}
    if node.op == "Lookup":
        keys = get_integer(node.arguments, "keys")
        if keys % 3 == 0:  # integers get a bitmap, and these the largest one
            return {"key": (BITS_PER_KEY * np.arange(keys)).astype(np.float32)}
        return {"key": ((np.arange(keys) - keys // 2 + 0.5) * (4 / keys)).astype(np.float32)}
    return _build_forest(node) if node.op == "Trees" else {}


def _build_forest(node: Node) -> Mapping[str, Array]:
    """Return trees that scatter the rows over their widest level, and then lead them down to the last one."""
    names = ("trees", "splits", "depth", "sets", "member_bytes", "in_features")
    trees, splits, depth, sets, member_bytes, features = (get_integer(node.arguments, name) for name in names)
    candidates = ([2 ** min(level, widest) for level in range(depth)] for widest in range(depth + 1))
    levels = next(levels for levels in candidates if trees * sum(levels) == splits)  # the splits in each
    is_split, is_fork = [np.ones(min(1, depth), bool)], [np.zeros(0, bool)]
    for above, below in zip(levels, [*levels[1:], 0], strict=False):
        is_split.append(np.tile([below > 0, below > above], above))
        is_fork.append(np.full(above, below > above))
    kind = np.tile(np.concatenate(is_split) if depth else [False], trees).astype(np.uint8)
    kind[kind > 0] = (CATEGORICAL if sets else NUMERIC) + MISSING_RIGHT * (_cut("integers", (splits,)) % 2)
    return {
        "tree_splits": np.full(trees, splits // trees, np.int32),
        "kind": kind,
        "feature": (_cut("integers", (splits,)) % features).astype(np.uint16),
        "threshold": np.where(np.tile(np.concatenate(is_fork), trees), 0, MAX_FLOAT32).astype(np.float32),
        "set_bytes": np.full(sets, member_bytes // max(1, sets), np.uint16),
        "members": _cut("integers", (-(-member_bytes // 2),)).astype(np.uint16).view(np.uint8)[:member_bytes],
    }


def _cut(values: str, shape: Shape, *, is_half: bool = False) -> Array:
    pool = _build_pool(values, is_half)
    return pool[: prod(shape)].reshape(shape) if prod(shape) <= len(pool) else np.resize(pool, shape)


@cache
def _build_pool(values: str, is_half: bool) -> Array:
    random, info = np.random.default_rng(0), np.finfo(np.float16 if is_half else np.float32)
    if values == "integers":
        return random.integers(2**30, size=POOL_SIZE, dtype=np.int32)
    if values == "codes":
        return random.integers(CODES, size=POOL_SIZE).astype(np.float32)
    normal = random.standard_normal(POOL_SIZE, np.float32)
    if values == "special":  # in random order, so that a branch on them cannot be predicted
        special = np.array([np.nan, np.inf, -np.inf, 0, info.max, info.smallest_subnormal], np.float32)
        return np.where(random.random(POOL_SIZE) < 0.5, random.choice(special, POOL_SIZE), normal)
    scale = {"normal": 1, "tiny": 2.0**-38, "denormal": float(info.tiny) / 8, "huge": float(info.max) / 8}[values]
    return np.asarray(normal * scale, info.dtype)
