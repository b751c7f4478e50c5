"""The default neural network for a table or for images, and untrained weights for any fixed architecture."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from math import prod, sqrt
from typing import Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.architecture import FLOAT32, FORMAT, parse_architecture
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.strict_json import encode_document

IMAGE_HIDDEN: Final = 64
TABLE_HIDDEN: Final = 128  # room for entrants to improve on the baseline
CHANNELS: Final = (16, 32)  # output channels of each convolution
OUTPUT: Final = "y"
Layer = tuple[str, Mapping[str, int]]

ONES: Final = ("weight", "running_var")  # 1-D tensors with these names belong to normalization layers, and start at 1


def describe_network(shape: Sequence[int], classes: int) -> bytes:
    """Return an architecture: an MLP with two hidden layers for a table, a CNN with two convolutions for images."""
    outputs = classes or 1
    # scikit-learn can train ReLU networks, and two ReLU units per output can represent a linear model.
    hidden = max(TABLE_HIDDEN if len(shape) == 1 else IMAGE_HIDDEN, 2 * outputs)
    layers = _list_dense_layers(shape[0], hidden) if len(shape) == 1 else _list_convolutions(*shape, hidden=hidden)
    layers = [*layers, ("Linear", {"in_features": hidden, "out_features": outputs})]
    names = [INPUT, *(f"{op.lower()}{place}" for place, (op, _) in enumerate(layers[:-1], start=1)), OUTPUT]
    nodes = [
        {"id": names[place], "op": op, "in": [names[place - 1]], "args": arguments}
        for place, (op, arguments) in enumerate(layers, start=1)
    ]
    inputs = [{"id": INPUT, "shape": list(shape)}]
    return encode_document({"format": FORMAT, "engine": FLOAT32, "inputs": inputs, "nodes": nodes, "outputs": [OUTPUT]})


def _list_dense_layers(columns: int, hidden: int) -> list[Layer]:
    return [
        layer
        for before, after in pairwise((columns, hidden, hidden))
        for layer in (("Linear", {"in_features": before, "out_features": after}), ("ReLU", {}))
    ]


def _list_convolutions(channels: int, height: int, width: int, *, hidden: int) -> list[Layer]:
    layers: list[Layer] = []
    for after in CHANNELS:
        layers += [("Conv2d", {"in_channels": channels, "out_channels": after, "kernel_size": 3, "padding": 1})]
        layers += [("ReLU", {})]
        channels = after
        if min(height, width) >= 4:
            layers += [("MaxPool2d", {"kernel_size": 2})]
            height, width = height // 2, width // 2
    size = channels * height * width
    return [*layers, ("Flatten", {}), ("Linear", {"in_features": size, "out_features": hidden}), ("ReLU", {})]


def build_random_parameters(architecture: bytes, *, seed: int, scale: float = 1.0) -> bytes:
    """Build untrained weights: normal with standard deviation `scale`/√fan-in, zero biases and identity norms.

    Raises Invalid if the architecture is malformed.
    """
    random = np.random.Generator(np.random.Philox(seed))
    tensors = parse_architecture(architecture).tensors
    return bytes(save({name: _initialize_tensor(random, spec, scale) for name, spec in tensors.items()}))


def _initialize_tensor(random: np.random.Generator, spec: TensorSpec, scale: float) -> NDArray[np.float32]:
    values = random.standard_normal(spec.shape) * scale / sqrt(prod(spec.shape[1:]))
    return np.full(spec.shape, spec.name in ONES, np.float32) if len(spec.shape) == 1 else values.astype(np.float32)
