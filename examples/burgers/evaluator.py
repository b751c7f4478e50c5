"""Predict a random velocity field after one time unit of the viscous Burgers equation, u_t + u u_x = 0.1 u_xx."""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

Array = NDArray[np.float64]

VISCOSITY = 0.1
POINTS = 256  # on [0, 2π); the model sees every fourth
WAVES = np.arange(POINTS // 2 + 1)


def generate(rng: np.random.Generator, n: int) -> tuple[Array, Array]:
    """Return initial and final fields. The Cole-Hopf transformation turns the equation into the heat equation."""
    spectrum = np.zeros((n, len(WAVES)), complex)  # of the velocity's antiderivative
    spectrum[:, 1:7] = rng.uniform(-0.3, 0.3, (n, 6, 2)) @ [1, 1j] * POINTS / WAVES[1:7] ** 2
    heat = np.fft.rfft(np.exp(-np.fft.irfft(spectrum) / (2 * VISCOSITY))) * np.exp(-VISCOSITY * WAVES**2)
    initial = np.fft.irfft(1j * WAVES * spectrum)
    final = -2 * VISCOSITY * np.fft.irfft(1j * WAVES * heat) / np.fft.irfft(heat)
    return initial[:, ::4], final[:, ::4]


def evaluate(model: Callable[[Array], Array], rng: np.random.Generator) -> Array:
    initial, final = generate(rng, 256)
    errors: Array = np.linalg.norm(model(initial) - final, axis=1) / np.linalg.norm(final, axis=1)
    return errors
