"""Families of simulated losses, from smooth errors to rare crashes."""

from collections.abc import Callable
from functools import cache
from typing import NamedTuple

import numpy as np

from zarathustra.scoring.owner_code.arrays import Array

Shape = tuple[int, ...]


class Losses(NamedTuple):
    """The rounds' mean losses of three models on the same samples. Those of the champion and the baseline average 1."""

    champion: Array
    challenger: Array
    baseline: Array


# The last argument is the challenger's true mean. Each model has noise of its own, so a test on which the champion is
# unlucky says nothing about the baseline's luck.
Family = Callable[[np.random.Generator, Shape, float], Losses]


def sample_smooth(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """2,048 squared errors, with a correlation of 0.8 between the models' errors."""
    shared = rng.normal(1, 0.025, shape)
    old, new, first = (shared * source.normal(1, 0.019, shape) for source in _list_sources(rng))
    return Losses(old, mean * new, first)


def sample_heavy_tailed(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """512 independent Pareto losses of shape 2.5."""
    old, new, first = (source.choice(build_pareto_means(), shape) for source in _list_sources(rng))
    return Losses(old, mean * new, first)


def sample_mistakes(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """2,048 answers, of which the champion gets a fifth wrong. The models share four in five mistakes."""
    expected, overlap = 0.2 * 2048, 0.8 * min(mean, 1)
    shared = rng.poisson(expected * overlap, shape)
    models = zip(_list_sources(rng), (1, mean, 1), strict=True)
    return Losses(*((shared + source.poisson(expected * (own - overlap), shape)) / expected for source, own in models))


def sample_episodes(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """Ten episodes. Each model crashes in one of 200, which makes up a tenth of its loss."""
    usual = rng.normal(0.9, 0.08, shape)
    old, new, first = (usual + 2 * source.binomial(10, 0.005, shape) for source in _list_sources(rng))
    return Losses(old, mean * new, first)


def sample_reckless(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """The same episodes, but only the challenger crashes."""
    usual = rng.normal(1, 0.09, shape)
    return Losses(usual, mean * (0.9 * usual + 2 * rng.binomial(10, 0.005, shape)), usual)


def sample_proportional(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """2,048 squared errors, in the same ratio on every sample. Even the smallest gain is then proven."""
    shared = rng.normal(1, 0.031, shape)
    return Losses(shared, mean * shared, shared)


def sample_shared_crashes(rng: np.random.Generator, shape: Shape, mean: float) -> Losses:
    """The episodes again, but all models crash in the same ones."""
    shared = sample_episodes(rng, shape, 1).champion
    return Losses(shared, mean * shared, shared)


def _list_sources(rng: np.random.Generator) -> list[np.random.Generator]:
    """Return a generator for each model. The baseline has its own, so it changes no result that does not use it."""
    return [rng, rng, *rng.spawn(1)]


@cache
def build_pareto_means() -> Array:
    means: Array = np.random.default_rng(0).pareto(2.5, (20_000, 512)).mean(axis=1)
    return means / float(means.mean())
