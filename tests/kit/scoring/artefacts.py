"""A small architecture, evaluator and weights for learning f(x) = x², and helpers that build invalid variants."""

import json
import struct
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
from safetensors.numpy import save

from zarathustra.core.types import Seed
from zarathustra.formats.architecture import EXACT, parse_architecture
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

SEED = Seed(bytes(range(32)))
SQUARE_ROWS = 5_000  # more than a task of 16 rounds uses


def node(identifier: str, op: str, *sources: str, **arguments: object) -> dict[str, Any]:
    return {"id": identifier, "op": op, "in": list(sources), "args": arguments}


def architecture(
    nodes: Sequence[Mapping[str, Any]],
    *,
    inputs: Sequence[Mapping[str, Any]] = ({"id": "x", "shape": [1]},),
    outputs: Sequence[str] = ("y",),
    engine: str = EXACT,
) -> bytes:
    document = {"format": "architecture/1", "engine": engine, "inputs": inputs, "nodes": nodes, "outputs": outputs}
    return json.dumps(document).encode()


def evaluator(**changes: object) -> bytes:
    document = {
        "format": "evaluator/1",
        "inputs": {"x": {"generator": "uniform", "low": -2, "high": 2}},
        "target": "x*x",
        "metric": "r2",
        "samples": 256,
    }
    return json.dumps(document | changes).encode()


def build_squares(rows: int = SQUARE_ROWS, **tensors: Any) -> bytes:
    """Return a data set of x² on [-2, 2]; `tensors` replace those of the file or add to them."""
    x = np.linspace(-2, 2, rows, dtype=np.float32)
    return save({"x": x.reshape(rows, 1), "y": x * x} | tensors)


def data_evaluator(
    content: bytes, *, rows: int = SQUARE_ROWS, augment: Sequence[object] = (), **changes: object
) -> bytes:
    """Return an evaluator that samples x from a `build_squares` data set, with y as the target."""
    declared = {"cid": compute_cid(content), "rows": rows, "labels": {"y": 1}}
    inputs = {"x": {"generator": "data", "augment": list(augment)}}
    return evaluator(**({"data": declared, "inputs": inputs, "target": "y"} | changes))


# The Python equivalent of `evaluator(metric="mse", loss_range=4)`.
PYTHON_EVALUATOR = b"""
import numpy as np

SAMPLES = 256
LOSS_RANGE = 4


def evaluate(model, rng):
    x = rng.uniform(-2, 2, (SAMPLES, 1))
    return np.square(model(x) - x * x)[:, 0]
"""


def python_data_evaluator(content: bytes, *, rows: str = 'rng.integers(0, len(data["y"]), SAMPLES)') -> bytes:
    """Return the Python equivalent of `data_evaluator(content, metric="mse", loss_range=4)`.

    `rows` is the expression that samples row indices, for example a call to `data.rows`.
    """
    return f"""
import numpy as np

SAMPLES = 256
LOSS_RANGE = 4
DATA = "{compute_cid(content)}"


def evaluate(model, rng, data):
    rows = {rows}
    return np.square(model(data["x"][rows])[:, 0] - data["y"][rows])
""".encode()


SQUARE = architecture(
    [
        node("h", "Linear", "x", in_features=1, out_features=8),
        node("a", "ReLU", "h"),
        node("y", "Linear", "a", in_features=8, out_features=1),
    ]
)


PINNED_SQUARE = SQUARE.replace(b'"exact"', b'"cpu"')  # the same network on the legacy `cpu` engine


# A network with two outputs: the square of x, and whether x is positive.
TWO_OUTPUTS = architecture(
    [
        node("h", "Linear", "x", in_features=1, out_features=8),
        node("a", "ReLU", "h"),
        node("square", "Linear", "a", in_features=8, out_features=1),
        node("sign", "Linear", "a", in_features=8, out_features=2),
    ],
    outputs=("sign", "square"),
)


def two_output_evaluator() -> bytes:
    document = json.loads(evaluator())
    outputs = {
        "square": {"target": "x*x", "metric": "mse", "loss_range": 4, "weight": 0.5},
        "sign": {"target": "x > 0", "metric": "cross_entropy", "loss_range": 8},
    }
    kept = {name: document[name] for name in ("format", "inputs", "samples")}
    return json.dumps(kept | {"outputs": outputs}).encode()


def two_output_parameters() -> bytes:
    """Return weights that approximate x², and predict the sign from the first hidden unit on each side of zero."""
    tensors = square_tensors()
    sides = np.array([[0, 0, 0, 0, 1, 0, 0, 0], [1, 0, 0, 0, 0, 0, 0, 0]], dtype=np.float32)
    return encode_tensors(
        {
            "h.weight": tensors["h.weight"],
            "h.bias": tensors["h.bias"],
            "square.weight": tensors["y.weight"],
            "square.bias": tensors["y.bias"],
            "sign.weight": sides,
            "sign.bias": np.zeros(2, np.float32),
        }
    )


def square_tensors(*, noise: float = 0.0) -> dict[str, np.ndarray[Any, np.dtype[np.float32]]]:
    """Return weights for an eight-segment piecewise linear fit of x² on [-2, 2]. `noise` is added to the output."""
    knots = np.array([0.0, 0.5, 1.0, 1.5], dtype=np.float32)
    slopes = np.array([0.5, 1.0, 1.0, 1.0], dtype=np.float32)
    return {
        "h.weight": np.repeat(np.array([1, -1], dtype=np.float32), 4).reshape(8, 1),
        "h.bias": np.concatenate([-knots, -knots]),
        "y.weight": np.concatenate([slopes, slopes]).reshape(1, 8),
        "y.bias": np.array([noise], dtype=np.float32),
    }


def encode_tensors(tensors: Mapping[str, np.ndarray[Any, Any]], **entry_changes: Any) -> bytes:
    """Encode a safetensors file without the library, so that tests can also create invalid files."""
    header: dict[str, Any] = {}
    data = b""
    for name, values in tensors.items():
        raw = np.ascontiguousarray(values, dtype="<f4").tobytes()
        header[name] = {
            "dtype": "F32",
            "shape": list(values.shape),
            "data_offsets": [len(data), len(data) + len(raw)],
        } | entry_changes
        data += raw
    return encode_file(json.dumps(header).encode(), data)


def encode_file(header: bytes, data: bytes = b"") -> bytes:
    return struct.pack("<Q", len(header)) + header + data


def square_parameters(*, noise: float = 0.0) -> bytes:
    return encode_tensors(square_tensors(noise=noise))


def constant_parameters(raw_architecture: bytes, value: float) -> bytes:
    """Return a weights file in which every tensor of the architecture is filled with `value`."""
    tensors = parse_architecture(raw_architecture).tensors
    return encode_tensors({name: np.full(spec.shape, value, dtype=np.float32) for name, spec in tensors.items()})


def square_job(*, noise: float = 0.0, rounds: int = 16) -> ScoringJob:
    return ScoringJob(SQUARE, evaluator(), square_parameters(noise=noise), rounds, SEED)


def square_request(**changes: Any) -> EvaluateRequest:
    fields: dict[str, Any] = {
        "input_hash": bytes(32),
        "architecture": SQUARE,
        "evaluator": evaluator(),
        "champion": square_parameters(noise=0.5),
        "challenger": square_parameters(),
        "seed": SEED,
        "rounds": 16,
        "k": 0,
        "alpha_ppm": 10_000,
    }
    return EvaluateRequest(**(fields | changes))
