"""Decode a toric code of distance 5, in which each qubit flips with a probability of 5 %.

The model sees which parity checks are violated, and must tell which of the two logical qubits have flipped.
"""

import numpy as np
from numpy.typing import NDArray

SIZE = 5
ERROR_RATE = 0.05


def generate(rng: np.random.Generator, n: int) -> tuple[NDArray[np.float32], NDArray[np.int64]]:
    down, right = rng.random((2, n, SIZE, SIZE)) < ERROR_RATE  # the flipped qubits, on the edges of the lattice
    syndrome = down ^ np.roll(down, 1, axis=1) ^ right ^ np.roll(right, 1, axis=2)
    first, second = down[:, 0].sum(axis=1) % 2, right[:, :, 0].sum(axis=1) % 2  # parities across two cuts of the torus
    return syndrome.astype(np.float32), 2 * first + second
