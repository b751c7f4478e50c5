"""Features for photos: one convolution whose filters are whitened patches of the training images.

This is the single-layer network of Coates, Lee and Ng (2011). It finds edges, textures and colours without any training
by gradient descent.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, elementwise, linear
from zarathustra.converters.graph.builder import Value, apply, declare_input
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.graph.shaping import concatenate
from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.problem import Problem, sample_rows
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import Array

SIDE: Final = 32  # larger images are shrunk by a whole factor, but not below this
KERNEL: Final = 5
FILTERS: Final = 48  # each is also used with the opposite sign
GRID: Final = 3  # the responses are averaged over GRID × GRID regions
PATCH_IMAGES, PATCHES = 256, 10_000
NOISE: Final = 0.01  # of the mean variance; whitening must not amplify directions that hold only noise
THRESHOLD: Final = 0.5  # standard deviations of a filter's response, below which it counts as zero
BATCH_IMAGES: Final = 32


class ImagePatches:
    """Computes standardized features with the operators' engine, each image at most once."""

    remark = "The baseline is a linear model on edges and colours, so a fine-tuned CNN may do much better."
    max_rows = 10_000
    strengths: Sequence[float] = (0.01, 0.001, 0.1)

    def __init__(self, problem: Problem) -> None:
        self._images, (self._input,) = problem.inputs, parse_open_architecture(problem.architecture).inputs
        x, rows = declare_input(self._input), np.arange(len(problem.inputs))
        sample = sample_rows(rows, PATCH_IMAGES)
        small = _shrink(x)
        self._filters, self._biases = _fit_filters(self._run(small, sample).reshape(-1, *small.shape))
        self._value = self._extract(x)
        probe = self._run(self._value, sample)
        self._mean, spread = probe.mean(axis=0), probe.std(axis=0)
        self._scale = spread + (NOISE * spread.mean() or 1)
        self._features, self._is_known = np.zeros((len(rows), self._value.size), np.float32), np.zeros(len(rows), bool)

    def compute(self, rows: Rows) -> Array:
        if len(new := rows[~self._is_known[rows]]):
            self._features[new], self._is_known[new] = (self._run(self._value, new) - self._mean) / self._scale, True
        return self._features[rows]

    def build(self, x: Value, weight: Array, bias: Array) -> Value:
        return linear(affine(self._extract(x), 1 / self._scale, -self._mean / self._scale), weight, bias)

    def _extract(self, x: Value) -> Value:
        small, (filters, channels, size, _) = _shrink(x), self._filters.shape
        tensors = {"weight": self._filters, "bias": self._biases}
        responses = apply(
            "Conv2d", small, tensors=tensors, in_channels=channels, out_channels=filters, kernel_size=size
        )
        return concatenate([elementwise("Sqrt", _pool(elementwise("ReLU", responses))), _pool(small)])

    def _run(self, value: Value, rows: Rows) -> Array:
        batches = (self._images[rows[start : start + BATCH_IMAGES]] for start in range(0, len(rows), BATCH_IMAGES))
        return np.concatenate([Runner({self._input.id: batch.astype(np.float32)}).run(value) for batch in batches])


def _shrink(x: Value) -> Value:
    factor = min(min(x.shape[1:]) // SIDE, 32)
    return apply("AvgPool2d", x, kernel_size=factor, stride=factor) if factor > 1 else x


def _pool(x: Value) -> Value:
    pooled = apply("AdaptiveAvgPool2d", x, output_size=min(GRID, *x.shape[1:]))
    return pooled.reshape((pooled.size,))


def _fit_filters(images: Array) -> tuple[Array, Array]:
    """Return the weights and biases of a convolution that compares whitened patches with random ones of the images."""
    random, size = np.random.default_rng(0), min(KERNEL, *((side + 1) // 2 for side in images.shape[2:]))
    windows = np.lib.stride_tricks.sliding_window_view(images, (size, size), axis=(2, 3))
    image, row, column = (random.integers(windows.shape[axis], size=PATCHES) for axis in (0, 2, 3))
    patches = windows[image, :, row, column].reshape(PATCHES, -1).astype(np.float64)
    mean = patches.mean(axis=0)
    variances, axes = np.linalg.eigh((patches - mean).T @ (patches - mean) / PATCHES)
    whitening = axes / np.sqrt(variances.clip(0) + (NOISE * variances.mean() or 1))
    whitened = (patches - mean) @ whitening
    # Flat patches, such as those of a plain background, would all give the same filter.
    energy = np.square(whitened).sum(axis=1) + 1e-9
    filters = whitened[random.choice(PATCHES, FILTERS, replace=False, p=energy / energy.sum())] @ whitening.T
    filters = np.vstack([filters, -filters])
    filters /= ((patches - mean) @ filters.T).std(axis=0).clip(1e-9)[:, np.newaxis]
    return filters.reshape(2 * FILTERS, -1, size, size), -filters @ mean - THRESHOLD
