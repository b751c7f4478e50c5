"""Swing up a pendulum of unknown mass with a weak motor, and balance it. Each episode lasts five seconds."""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

Array = NDArray[np.float64]

EPISODES, STEPS, STEP_SECONDS = 128, 100, 0.05
CALLS = STEPS  # every policy needs as many, so no spare calls are paid for
GRAVITY, FRICTION = 9.81, 0.1


def evaluate(model: Callable[[Array], Array], rng: np.random.Generator) -> Array:
    angle, speed = rng.uniform(-np.pi, np.pi, EPISODES), rng.uniform(-1, 1, EPISODES)  # upright is 0
    mass, cost = rng.uniform(0.8, 1.2, EPISODES), np.zeros(EPISODES)
    for _ in range(STEPS):
        torque = model(np.stack([np.cos(angle), np.sin(angle), speed / 4], axis=1))
        speed += STEP_SECONDS * (GRAVITY * np.sin(angle) - FRICTION * speed + torque / mass)
        angle += STEP_SECONDS * speed
        cost += 1 - np.cos(angle) + 0.01 * speed**2 + 0.001 * torque**2
    return cost / STEPS
