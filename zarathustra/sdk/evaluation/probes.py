"""Untrained and invalid probe models, for testing an evaluator before it is published.

An evaluator that cannot tell the probes apart measures nothing. One that ranks a probe above the baseline would pay its
first reward for nothing.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import load, save

from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.decoder.adapter import parse_adapter
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.model_file import GRAPH_KEY, encode_model
from zarathustra.formats.open_architecture import (
    OpenArchitecture,
    parse_any_architecture,
)
from zarathustra.formats.parameters import MAX_MAGNITUDE, get_adapter_rules, parse_trained
from zarathustra.formats.tensor_file import add_metadata, read_metadata

NEIGHBOUR: Final = "neighbour"  # the baseline with slightly perturbed weights
SHIFT: Final = 0.1  # relative size of that perturbation
SCALED_UP: Final = "scaled up"
COPIES: Final = frozenset({NEIGHBOUR, SCALED_UP})  # the probes that keep what the baseline has learned
SCALE: Final = 4.0


def build_probes(architecture: bytes, initial: bytes) -> Mapping[str, bytes]:
    """Build valid but untrained probe models by name: constant, random, scaled up, and a perturbed baseline."""
    if isinstance(parsed := parse_any_architecture(architecture), OpenArchitecture):
        factors = {"constant": 0.0, SCALED_UP: SCALE, NEIGHBOUR: 1 + SHIFT}
        return {name: _scale_outputs(parsed, initial, factor) for name, factor in factors.items()}
    if parsed.language:  # its base has learned all that matters, and each further probe would take minutes
        return {NEIGHBOUR: _change_adapter(parsed.language, initial, 1 + SHIFT)}
    weights = parse_trained(parsed, initial)
    random, limit = np.random.default_rng(0), np.inf if parsed.weights else MAX_MAGNITUDE
    return {
        "constant": build_random_parameters(architecture, seed=0, scale=0.0),
        "random": build_random_parameters(architecture, seed=0),
        SCALED_UP: _encode_weights({name: SCALE * values for name, values in weights.items()}, limit),
        NEIGHBOUR: _encode_weights(
            {name: values * (1 + SHIFT * random.standard_normal(values.shape)) for name, values in weights.items()},
            limit,
        ),
    }


def build_invalid_probes(architecture: bytes, initial: bytes) -> Mapping[str, bytes]:
    """Build invalid probe models by name, which every evaluator must reject."""
    if isinstance(parsed := parse_any_architecture(architecture), OpenArchitecture):
        return {"NaN": _scale_outputs(parsed, initial, np.nan)}
    if parsed.language:
        return {"NaN": _change_adapter(parsed.language, initial, np.nan)}
    weights = parse_trained(parsed, initial)
    return {
        "NaN": save({name: np.full_like(values, np.nan) for name, values in weights.items()}),
        "oversized": save({name: np.repeat(values, 2, axis=0) for name, values in weights.items()}),
    }


def _change_adapter(model: PinnedModel, adapter: bytes, factor: float) -> bytes:
    """Multiply an adapter's update by `factor`."""
    tensors: dict[str, NDArray[np.float32]] = {}
    for module, lora in parse_adapter(adapter, get_adapter_rules(model)).modules.items():
        first, second = (f"base_model.model.{module}.lora_{name}.weight" for name in "AB")
        tensors |= {first: lora.a, second: lora.b * np.float32(factor)}
    return add_metadata(save(tensors), read_metadata(adapter))


def _scale_outputs(project: OpenArchitecture, model: bytes, factor: float) -> bytes:
    """Append a node that multiplies a model's outputs by `factor`.

    Scaling its tensors instead could corrupt indices.
    """
    graph = json.loads(read_metadata(model)[GRAPH_KEY])
    names = {node["id"]: f"probed_{number}" for number, node in enumerate(graph["nodes"])}  # frees the outputs' ids
    nodes = [
        {**node, **{key: names[node[key]] for key in ("id", "weights") if key in node}}
        | {"in": [names.get(source, source) for source in node["in"]]}
        for node in graph["nodes"]
    ]
    tensors = {}
    for name, values in load(model).items():
        owner, _, short = name.partition(".")
        tensors[f"{names[owner]}.{short}"] = values
    for output, source in zip(project.output_specs, graph["outputs"], strict=True):
        shape = [1] * len(output.shape)
        nodes.append({"id": output.id, "op": "Affine", "in": [names[source]], "args": {"shape": shape, "shift": False}})
        tensors[f"{output.id}.scale"] = np.full(shape, factor, np.float32)
    return encode_model(nodes, project.outputs, tensors)


def _encode_weights(weights: Mapping[str, NDArray[Any]], limit: float) -> bytes:
    limited = {name: values.clip(-limit, limit).astype(np.float32) for name, values in weights.items()}
    return bytes(save(limited))
