"""Tables of rotary position embeddings, computed with `zarathustra.exact`, so that every CPU gets the same bits."""

from functools import lru_cache

import numpy as np
from numpy.typing import NDArray

from zarathustra.exact import functions
from zarathustra.formats.decoder.config import DecoderConfig, RopeScaling
from zarathustra.scoring.float32.reference import Array, flush


@lru_cache(maxsize=1)  # the champion and the challenger need the same tables
def compute_rotary_tables(config: DecoderConfig, length: int) -> tuple[Array, Array]:
    """Return the cosines and the sines, each as positions × head size / 2."""
    exponents = -2 / config.head_size * np.arange(config.head_size // 2)
    frequencies = functions.exp(np, exponents * functions.log(np, np.array([config.rope_theta])))
    if config.rope_scaling:
        frequencies = _scale_frequencies(frequencies, config.rope_scaling)
    angles = np.arange(length)[:, None] * frequencies
    return flush(functions.cos(np, angles).astype(np.float32)), flush(functions.sin(np, angles).astype(np.float32))


def _scale_frequencies(frequencies: NDArray[np.float64], scaling: RopeScaling) -> NDArray[np.float64]:
    """Keep the fast rotations, slow down the slow ones, and interpolate between the two."""
    turns = scaling.original_length * frequencies / (2 * np.pi)
    low, high = scaling.low_frequency_factor, scaling.high_frequency_factor
    kept = np.clip((turns - low) / (high - low), 0, 1)
    return kept * frequencies + (1 - kept) * frequencies / scaling.factor
