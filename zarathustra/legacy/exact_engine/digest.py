"""Startup self-test of the `exact` engine: checks that this machine computes the same bits as all others.

Every op, function and metric runs on known inputs, and its result is compared with a digest in this file. A CPU,
library or release that rounds differently fails at startup and never votes.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from zarathustra.exact import functions
from zarathustra.exact.grids import Namespace
from zarathustra.formats.evaluators.goals import METRIC_NAMES
from zarathustra.formats.evaluators.random_stream import RandomStream
from zarathustra.formats.metrics import METRICS
from zarathustra.legacy.exact_engine.ops import BUILDERS
from zarathustra.scoring.metrics import EXACT_LOSSES, score_round
from zarathustra.scoring.self_test import ALL_OPS, SCALES, digest_array, draw, iter_cases, validate_digests

ENGINE = "exact/1"  # appears in reports; changing any digest requires a new number

FUNCTIONS = ("exp", "log", "sin", "cos", "tanh", "erf", "sigmoid", "sqrt")


def name_engine(xp: Namespace = np) -> str:
    """Run the self-test and return the engine's name for reports. Raises Retry(SANDBOX_UNAVAILABLE) on a mismatch."""
    validate_digests(compute_digests(xp), DIGESTS)
    return ENGINE


def compute_digests(xp: Namespace = np) -> dict[str, str]:
    """Run each op, function, random sampler and metric on known inputs, and return the results' digests by name."""
    with np.errstate(all="ignore"):
        results = {
            **dict(_run_ops(xp)),
            **dict(_run_functions(xp)),
            **dict(_run_random_samplers()),
            **dict(_run_metrics()),
        }
    return {name: digest_array(values) for name, values in results.items()}


def _run_ops(xp: Namespace) -> Iterator[tuple[str, Any]]:
    for case in iter_cases(ALL_OPS, seed=1):
        tensors = {name: xp.asarray(values) for name, values in case.tensors.items()}
        yield case.op, BUILDERS[case.op](xp, case.arguments, tensors)(*map(xp.asarray, case.inputs))


def _run_functions(xp: Namespace) -> Iterator[tuple[str, Any]]:
    x = draw(np.random.Generator(np.random.Philox(2)), (len(SCALES), 500)) * np.array(SCALES)[:, None]
    for name in FUNCTIONS:
        yield name, getattr(functions, name)(xp, xp.asarray(np.abs(x) if name in ("log", "sqrt") else x))


def _run_random_samplers() -> Iterator[tuple[str, Any]]:
    stream = RandomStream(np.random.Philox(key=4))
    yield "draws", np.concatenate([stream.random((99,)), stream.integers(-9, 9, (99,)), stream.standard_normal((99,))])


def _run_metrics() -> Iterator[tuple[str, Any]]:
    random = np.random.Generator(np.random.Philox(3))
    outputs, labels = draw(random, (100, 2)), random.integers(0, 2, (100, 1)).astype(np.float64)
    for name in METRIC_NAMES:
        targets = draw(random, outputs.shape) if METRICS[name].is_regression else labels
        if METRICS[name].is_language_model:  # sequences of four, from a vocabulary of two
            outputs, targets = outputs.reshape(-1, 8), labels.reshape(-1, 4)
        scored = score_round(name, outputs, targets, loss_range=9, losses=EXACT_LOSSES)
        yield name, np.array([scored.score, *([] if scored.losses is None else scored.losses.tolist())])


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
