"""Find a planet's position on its orbit from the time and the orbit's eccentricity."""

import numpy as np


def generate(rng: np.random.Generator, n: int) -> tuple[np.ndarray, np.ndarray]:
    angle, eccentricity = rng.uniform(0, np.pi, n), rng.uniform(0, 0.9, n)
    return np.stack([angle - eccentricity * np.sin(angle), eccentricity], axis=1), angle
