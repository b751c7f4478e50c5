"""Families of simulated losses, from smooth errors to rare crashes."""

from collections.abc import Callable
from functools import cache

import numpy as np

from zarathustra.scoring.owner_code.arrays import Array

Shape = tuple[int, ...]
# Samples the rounds' means of a champion whose true mean is 1, and of a challenger with the given true mean.
Family = Callable[[np.random.Generator, Shape, float], tuple[Array, Array]]


def sample_smooth(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """2,048 squared errors, with a correlation of 0.8 between the models' errors."""
    shared = rng.normal(1, 0.025, shape)
    return shared * rng.normal(1, 0.019, shape), mean * shared * rng.normal(1, 0.019, shape)


def sample_heavy_tailed(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """512 independent Pareto losses of shape 2.5."""
    return rng.choice(build_pareto_means(), shape), mean * rng.choice(build_pareto_means(), shape)


def sample_mistakes(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """2,048 answers, of which the champion gets a fifth wrong. The models share four in five mistakes."""
    expected, overlap = 0.2 * 2048, 0.8 * min(mean, 1)
    shared, old, new = (rng.poisson(expected * share, shape) for share in (overlap, 1 - overlap, mean - overlap))
    return (shared + old) / expected, (shared + new) / expected


def sample_episodes(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """Ten episodes. Each model crashes in one of 200, which makes up a tenth of its loss."""
    old, new = rng.normal(0.9, 0.08, shape) + 2 * rng.binomial(10, 0.005, (2, *shape))
    return old, mean * new


def sample_reckless(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """The same episodes, but only the challenger crashes."""
    usual = rng.normal(1, 0.09, shape)
    return usual, mean * (0.9 * usual + 2 * rng.binomial(10, 0.005, shape))


def sample_proportional(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """2,048 squared errors, in the same ratio on every sample. Even the smallest gain is then proven."""
    shared = rng.normal(1, 0.031, shape)
    return shared, mean * shared


def sample_shared_crashes(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """The episodes again, but both models crash in the same ones."""
    shared, _ = sample_episodes(rng, shape, 1)
    return shared, mean * shared


@cache
def build_pareto_means() -> Array:
    means: Array = np.random.default_rng(0).pareto(2.5, (20_000, 512)).mean(axis=1)
    return means / float(means.mean())
