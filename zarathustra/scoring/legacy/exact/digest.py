"""What a worker checks before it scores: whether this machine computes the bits that all others compute.

Every op, function and metric gets known inputs. What it gives is compared with a digest in this file, so a processor, a
library or a release that rounds in another way says so at its start, and never votes.
"""

import hashlib
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.exact import functions
from zarathustra.exact.grids import Namespace
from zarathustra.formats.evaluators.goals import METRIC_NAMES, NEXT_TOKEN
from zarathustra.formats.evaluators.random_stream import RandomStream
from zarathustra.formats.ops.costs import Arguments, Shape
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.scoring.legacy.exact.ops import BUILDERS
from zarathustra.scoring.metrics import EXACT_LOSSES, REGRESSION, score_round

ENGINE = "exact/1"  # another number if any digest changes: reports name it

# Of the samples: usual values, then some that saturate, vanish, are denormal, or lie far from all others.
SCALES = (1.0, 1.0, 1.0, 1e5, 2.0**-70, 2.0**-1040, 2.0**40, 1e-3)
FUNCTIONS = ("exp", "log", "sin", "cos", "tanh", "erf", "sigmoid", "sqrt")

_CHANNELS = {"in_channels": 6, "out_channels": 8, "kernel_size": 3, "groups": 2}
_POOL = {"kernel_size": 3, "padding": 1}
_HIDDEN = {"input_size": 9, "hidden_size": 20}
# The arguments that have no default, and the shape of each input.
CASES: Mapping[str, tuple[Arguments, tuple[Shape, ...]]] = {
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


def name_engine(xp: Namespace = np) -> str:
    """Return the engine's name for reports. Raises Retry(SANDBOX_UNAVAILABLE) if this machine computes other bits."""
    found = compute_digests(xp)
    different = [name for name, digest in DIGESTS.items() if found[name] != digest]
    if different:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, f"this machine computes other bits: {', '.join(different)}")
    return ENGINE


def compute_digests(xp: Namespace = np) -> dict[str, str]:
    """Return a digest of what each op, function, draw and metric gives for its known inputs, by name."""
    with np.errstate(all="ignore"):
        results = {**dict(_run_ops(xp)), **dict(_run_functions(xp)), **dict(_run_draws()), **dict(_run_metrics())}
    return {name: _digest(values) for name, values in results.items()}


def _run_ops(xp: Namespace) -> Iterator[tuple[str, Any]]:
    random = np.random.Generator(np.random.Philox(1))
    for name, operation in OPERATIONS.items():
        given, shapes = CASES.get(name, ({}, ((5, 6),) * min(2, operation.max_inputs)))
        defaults = {key: kind.default for key, kind in operation.arguments.items() if kind.default is not None}
        arguments: Arguments = {**defaults, **given}
        tensors = {
            spec.name: xp.asarray(_draw(random, spec.shape).astype(np.float32))
            for spec in operation.measure([*shapes], arguments).tensors
        }
        if "running_var" in tensors:
            tensors["running_var"] = xp.abs(tensors["running_var"])
        scales = np.array(SCALES).reshape(-1, *[1] * len(shapes[0]))
        inputs = [_draw(random, (len(SCALES), *shape)) for shape in shapes]
        inputs = [np.abs(x * 9).astype(np.int64) if operation.is_indexed else x * scales for x in inputs]
        yield name, BUILDERS[name](xp, arguments, tensors)(*map(xp.asarray, inputs))


def _run_functions(xp: Namespace) -> Iterator[tuple[str, Any]]:
    x = _draw(np.random.Generator(np.random.Philox(2)), (len(SCALES), 500)) * np.array(SCALES)[:, None]
    for name in FUNCTIONS:
        yield name, getattr(functions, name)(xp, xp.asarray(np.abs(x) if name in ("log", "sqrt") else x))


def _run_draws() -> Iterator[tuple[str, Any]]:
    stream = RandomStream(np.random.Philox(key=4))
    yield "draws", np.concatenate([stream.random((99,)), stream.integers(-9, 9, (99,)), stream.standard_normal((99,))])


def _run_metrics() -> Iterator[tuple[str, Any]]:
    random = np.random.Generator(np.random.Philox(3))
    outputs, labels = _draw(random, (100, 2)), random.integers(0, 2, (100, 1)).astype(np.float64)
    for name in METRIC_NAMES:
        targets = _draw(random, outputs.shape) if name in REGRESSION else labels
        if name == NEXT_TOKEN:  # sequences of four, from a vocabulary of two
            outputs, targets = outputs.reshape(-1, 8), labels.reshape(-1, 4)
        scored = score_round(name, outputs, targets, loss_range=9, losses=EXACT_LOSSES)
        yield name, np.array([scored.score, *([] if scored.losses is None else scored.losses.tolist())])


def _draw(random: np.random.Generator, shape: Shape) -> NDArray[np.float64]:
    return random.random(shape) * 4 - 2


def _digest(values: Any) -> str:
    """Return a digest of the bits of an array. The bits of NaN and the sign of a zero have no meaning."""
    array = np.asarray(values) + 0
    return hashlib.sha256(np.where(np.isnan(array), np.nan, array).tobytes()).hexdigest()[:8]


DIGESTS: Mapping[str, str] = {
    "Linear": "37de1fd0",
    "Conv1d": "d75bfd9e",
    "Conv2d": "e6093aa7",
    "MaxPool2d": "65b5ecfb",
    "AvgPool2d": "5a1672ec",
    "AdaptiveAvgPool2d": "8eb63ca6",
    "BatchNorm1d": "063089a5",
    "BatchNorm2d": "dd57cace",
    "LayerNorm": "cfaac856",
    "Embedding": "03628e6a",
    "PosEmbedding": "c686e312",
    "SelfAttention": "2c5d505b",
    "ReLU": "0fa5a1d9",
    "GELU": "8ca12fcc",
    "SiLU": "ed62784e",
    "Tanh": "b472f59f",
    "Sigmoid": "c528bc1f",
    "LeakyReLU": "70a4195b",
    "Softmax": "c10c8f03",
    "LogSoftmax": "b6b8481f",
    "Flatten": "10490c04",
    "Reshape": "bbc58b2a",
    "Transpose": "05914ab4",
    "MeanPool": "be39adf6",
    "Add": "ddb7224f",
    "Mul": "7409ad5c",
    "Concat": "0cd34336",
    "LSTM": "2200fd71",
    "GRU": "204958aa",
    "ConvTranspose1d": "36ea3e5f",
    "ConvTranspose2d": "73346530",
    "GroupNorm": "8218cd58",
    "Sub": "40e80046",
    "MatMul": "c8ae2b8b",
    "Slice": "e2dcc8cc",
    "Attention": "eb1a560d",
    "RMSNorm": "e4fa01a4",
    "Rotary": "d3f80f53",
    "FastGELU": "4f51b5f3",
    "exp": "f1c2fde3",
    "log": "04cd2866",
    "sin": "86fd1920",
    "cos": "58e433b8",
    "tanh": "b61f5a0a",
    "erf": "5b823e6c",
    "sigmoid": "038c7c60",
    "sqrt": "f299fdff",
    "draws": "bb7fb972",
    "r2": "51236524",
    "mse": "2898cb5e",
    "mae": "799be16a",
    "accuracy": "c1dcdf94",
    "f1": "15e6bded",
    "auroc": "67041c88",
    "cross_entropy": "3e57615a",
    "next_token": "70f82965",
}
