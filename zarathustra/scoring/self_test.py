"""Known-answer test inputs for each op. At startup, an engine compares digests of its results with recorded ones."""

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.costs import Arguments, Shape
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.formats.parameters import Tensors

Setup = tuple[Arguments, tuple[Shape, ...]]  # the arguments that have no default, and the shape of each input

# One scale per sample: ordinary values, then values that saturate, vanish, are subnormal, or are outliers.
SCALES = (1.0, 1.0, 1.0, 1e5, 2.0**-70, 2.0**-1040, 2.0**40, 1e-3)

_CHANNELS = {"in_channels": 6, "out_channels": 8, "kernel_size": 3, "groups": 2}
_POOL = {"kernel_size": 3, "padding": 1}
_HIDDEN = {"input_size": 9, "hidden_size": 20}
CASES: Mapping[str, Setup] = {
    "Linear": ({"in_features": 300, "out_features": 40}, ((300,),)),
    "Conv1d": (_CHANNELS, ((6, 40),)),
    "Conv2d": ({**_CHANNELS, "dilation": 2, "stride": 2}, ((6, 12, 11),)),
    "MaxPool2d": (_POOL, ((3, 9, 8),)),
    "AvgPool2d": (_POOL, ((3, 9, 8),)),
    "AdaptiveAvgPool2d": ({"output_size": 4}, ((3, 9, 7),)),
    "BatchNorm1d": ({"num_features": 6}, ((6, 9),)),
    "BatchNorm2d": ({"num_features": 6}, ((6, 5, 4),)),
    "LayerNorm": ({"normalized_shape": 77}, ((5, 77),)),
    "Embedding": ({"num_embeddings": 30, "embedding_dim": 9}, ((7,),)),
    "PosEmbedding": ({"length": 9, "dim": 5}, ((7, 5),)),
    "SelfAttention": ({"embed_dim": 24, "num_heads": 2, "causal": True}, ((20, 24),)),
    "Softmax": ({}, ((5, 33),)),
    "LogSoftmax": ({}, ((5, 33),)),
    "Reshape": ({"shape": (6, 5)}, ((5, 6),)),
    "MatMul": ({}, ((9, 50), (50, 20))),
    "LSTM": (_HIDDEN, ((5, 9),)),
    "GRU": (_HIDDEN, ((5, 9),)),
    "ConvTranspose1d": ({**_CHANNELS, "stride": 2}, ((6, 20),)),
    "ConvTranspose2d": ({**_CHANNELS, "stride": 2, "padding": 1}, ((6, 7, 6),)),
    "GroupNorm": ({"num_groups": 2, "num_channels": 6}, ((6, 11),)),
    "Slice": ({"stop": 4, "step": 2}, ((5, 6),)),
    "Attention": ({"size": 12, "causal": True}, ((20, 48), (20, 24), (20, 24))),
    "RMSNorm": ({"normalized_shape": 77}, ((5, 77),)),
    "Rotary": ({"size": 8}, ((50, 16),)),
}
ALL_OPS: Mapping[str, Setup | None] = {name: CASES.get(name) for name in OPERATIONS}


@dataclass(frozen=True)
class Case:
    op: str
    arguments: Arguments
    tensors: Tensors
    inputs: list[NDArray[Any]]


def iter_cases(setups: Mapping[str, Setup | None], *, seed: int) -> Iterator[Case]:
    """Yield seeded tensors and inputs for each op. An op without a setup gets its defaults and 5 × 6 inputs."""
    random = np.random.Generator(np.random.Philox(seed))
    for name, setup in setups.items():
        operation = OPEN_OPERATIONS[name]
        given, shapes = setup or ({}, ((5, 6),) * min(2, operation.max_inputs))
        defaults = {key: kind.default for key, kind in operation.arguments.items() if kind.default is not None}
        arguments: Arguments = {**defaults, **given}
        specs = operation.measure([*shapes], arguments).tensors
        tensors = {spec.name: draw(random, spec.shape).astype(np.float32) for spec in specs}
        if "running_var" in tensors:
            tensors["running_var"] = np.abs(tensors["running_var"])
        scales = np.array(SCALES).reshape(-1, *[1] * len(shapes[0]))
        drawn = [draw(random, (len(SCALES), *shape)) for shape in shapes]
        inputs = [np.abs(x * 9).astype(np.int64) if operation.is_indexed else x * scales for x in drawn]
        yield Case(name, arguments, tensors, inputs)


def validate_digests(found: Mapping[str, str], expected: Mapping[str, str]) -> None:
    """Raise Retry(SANDBOX_UNAVAILABLE), naming the self-test cases whose digests differ from the expected ones."""
    different = [name for name, digest in expected.items() if found[name] != digest]
    if different:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, f"this machine computes other bits: {', '.join(different)}")


def draw(random: np.random.Generator, shape: Shape) -> NDArray[np.float64]:
    return random.random(shape) * 4 - 2


def digest_array(values: Any) -> str:
    """Return a short hash of an array's bits, ignoring NaN payloads and the sign of zeros."""
    array = np.asarray(values) + 0
    return hashlib.sha256(np.where(np.isnan(array), np.nan, array).tobytes()).hexdigest()[:8]
