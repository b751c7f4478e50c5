"""Trains the demo's module in NumPy, with the Levenberg–Marquardt method."""

from typing import Final

import numpy as np

from devnet.kepler.evaluator import generate

HIDDEN: Final = 16
SAMPLES: Final = 512
VALIDATION_SAMPLES: Final = 8_192
MAX_STEPS: Final = 2_000
SHAPES: Final = {"hidden.weight": (HIDDEN, 2), "hidden.bias": (HIDDEN,), "out.weight": (1, HIDDEN), "out.bias": (1,)}

Weights = dict[str, np.ndarray]


def fit_baseline() -> Weights:
    """Return the owner's weights: a random hidden layer, and an output layer from ridge regression."""
    rng = np.random.default_rng(0)
    weights = {name: rng.normal(size=shape) for name, shape in SHAPES.items()}
    orbits, angles = generate(rng, SAMPLES)
    features = np.column_stack([_activate(weights, orbits), np.ones(SAMPLES)])
    solution = _solve_ridge(features, angles, damping=1.0)
    return weights | {"out.weight": solution[None, :-1], "out.bias": solution[-1:]}


def improve(weights: Weights, *, factor: float, seed: int) -> Weights:
    """Train on fresh samples until the mean absolute error is `factor` times smaller, or for MAX_STEPS."""
    rng = np.random.default_rng(seed)
    orbits, angles = generate(rng, SAMPLES)
    validation = generate(rng, VALIDATION_SAMPLES)
    errors, damping = angles - predict(weights, orbits), 100.0
    target = _compute_mae(weights, *validation) / factor
    for _ in range(MAX_STEPS):
        candidate = _add_step(weights, _solve_ridge(_compute_jacobian(weights, orbits), errors, damping))
        new_errors = angles - predict(candidate, orbits)
        if new_errors @ new_errors < errors @ errors:
            weights, errors, damping = candidate, new_errors, damping / 2
        else:
            damping *= 4
        if _compute_mae(weights, *validation) <= target:
            break
    return {name: tensor.astype(np.float32) for name, tensor in weights.items()}


def predict(weights: Weights, orbits: np.ndarray) -> np.ndarray:
    return np.asarray(_activate(weights, orbits) @ weights["out.weight"][0] + weights["out.bias"])


def _compute_mae(weights: Weights, orbits: np.ndarray, angles: np.ndarray) -> float:
    return float(np.abs(predict(weights, orbits) - angles).mean())


def _activate(weights: Weights, orbits: np.ndarray) -> np.ndarray:
    return np.asarray(np.tanh(orbits @ weights["hidden.weight"].T + weights["hidden.bias"]))


def _compute_jacobian(weights: Weights, orbits: np.ndarray) -> np.ndarray:
    """Return each prediction's derivatives by all weights, in the order of SHAPES."""
    hidden = _activate(weights, orbits)
    by_bias = (1 - hidden**2) * weights["out.weight"]
    by_weight = (by_bias[:, :, None] * orbits[:, None, :]).reshape(len(orbits), -1)
    return np.column_stack([by_weight, by_bias, hidden, np.ones(len(orbits))])


def _solve_ridge(features: np.ndarray, targets: np.ndarray, damping: float) -> np.ndarray:
    return np.linalg.solve(features.T @ features + damping * np.eye(features.shape[1]), features.T @ targets)


def _add_step(weights: Weights, step: np.ndarray) -> Weights:
    ends = np.cumsum([weights[name].size for name in SHAPES])
    parts = zip(SHAPES, np.split(step, ends[:-1]), strict=True)
    return {name: weights[name] + part.reshape(SHAPES[name]) for name, part in parts}
