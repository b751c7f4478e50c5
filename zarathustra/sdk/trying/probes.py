"""Models that nobody trained, to try an evaluator on before it is published.

An evaluator that cannot tell them from each other measures nothing. One that promotes them over the first champion pays
its first reward for nothing.
"""

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import MAX_MAGNITUDE, Tensors, parse_trained
from zarathustra.sdk.owning.initial import build_random_parameters

NEIGHBOUR: Final = "neighbour"  # hardly another model than the first champion
SHIFT: Final = 0.1  # of its weights
SCALE: Final = 4.0


def build_probes(architecture: bytes, initial: bytes) -> Mapping[str, bytes]:
    """Build parameters that operators accept, by what they are."""
    weights = _read(architecture, initial)
    random = np.random.default_rng(0)
    return {
        "constant": build_random_parameters(architecture, seed=0, scale=0.0),
        "random": build_random_parameters(architecture, seed=0),
        "scaled up": _save({name: SCALE * values for name, values in weights.items()}),
        NEIGHBOUR: _save(
            {name: values * (1 + SHIFT * random.standard_normal(values.shape)) for name, values in weights.items()}
        ),
    }


def build_wrong_probes(architecture: bytes, initial: bytes) -> Mapping[str, bytes]:
    """Build parameters that no evaluator may give a score."""
    weights = _read(architecture, initial)
    return {
        "NaN": save({name: np.full_like(values, np.nan) for name, values in weights.items()}),
        "oversized": save({name: np.repeat(values, 2, axis=0) for name, values in weights.items()}),
    }


def _read(architecture: bytes, parameters: bytes) -> Tensors:
    return parse_trained(parse_architecture(architecture), parameters)


def _save(weights: Mapping[str, NDArray[Any]]) -> bytes:
    limited = {name: values.clip(-MAX_MAGNITUDE, MAX_MAGNITUDE).astype(np.float32) for name, values in weights.items()}
    return bytes(save(limited))
