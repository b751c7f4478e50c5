"""Simulates a day in which the model controls the heating of houses. The loss is energy cost plus discomfort."""
# No type annotations: they would need an import that evaluators may not use.
# mypy: ignore-errors

import numpy as np

from zarathustra.exact.elementwise import sin

SAMPLES = 32  # houses per round, simulated as one batch
CALLS = 96  # time steps of 15 minutes
LOSS_RANGE = 10.0
DIFFERENCE_RANGE = 1.0
GRID = 1e-6  # the model's inputs and outputs are rounded to this

DAY = 96
MEMORY = 4  # size of the recurrent state that the model carries between calls
WANTED = 21.0  # target temperature in °C


def evaluate(model, rng):
    slowness = rng.uniform(80, 320, SAMPLES)  # thermal time constant, hidden from the model
    power = rng.uniform(0.3, 0.6, SAMPLES)  # degrees per time step at full heat
    weather = rng.uniform(-8, 8, SAMPLES)
    room, memory, cost = np.full(SAMPLES, 18.0), np.zeros((SAMPLES, MEMORY)), np.zeros(SAMPLES)
    for step in range(CALLS):
        hour = step % DAY / DAY
        outside = weather + 5 * sin(2 * np.pi * (hour - 0.3))
        price = 1.0 if 0.25 < hour < 0.9 else 0.4
        seen = np.stack([room - WANTED, outside / 10, np.full(SAMPLES, price)], axis=1)
        heat, memory = model(seen, memory)
        heat = heat[:, 0]
        room = np.rint((room + (outside - room) / slowness + power * heat) / GRID) * GRID
        cost += price * heat + 0.5 * np.square(room - WANTED)
    return cost / CALLS
