"""Defaults for a new project: untrained parameters, and the time that operators get for an evaluation."""

from math import ceil, prod, sqrt
from typing import Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.work import Effort, compute_work

ONES: Final = ("weight", "running_var")  # of tensors with one dimension, which belong to norms
MIN_ATTEMPT_BLOCKS: Final = 30
MAX_ATTEMPT_BLOCKS: Final = 1_990  # four attempts must fit into a task
# An attempt scores two models twice in a row. This allows for a busy core at a tenth of the speed that the work budget
# assumes.
WORK_PER_SECOND: Final = 4_000_000_000 // 4


def build_random_parameters(architecture: bytes, *, seed: int, scale: float = 1.0) -> bytes:
    """Build untrained parameters: weights are normal with deviation `scale`/√fan-in, biases 0 and norms neutral.

    Raises Invalid as `parse_architecture`.
    """
    random = np.random.Generator(np.random.Philox(seed))
    tensors = parse_architecture(architecture).tensors
    return bytes(save({name: _draw(random, spec, scale) for name, spec in tensors.items()}))


def count_attempt_blocks(
    architecture: bytes, *, samples: int, rounds: int, block_seconds: float = ETHEREUM_BLOCK_SECONDS
) -> int:
    """Return an `attempt_blocks` that leaves slow operators enough time for `rounds` of `samples` each."""
    parsed = parse_architecture(architecture)
    work = compute_work(parsed, Effort(samples, rounds, is_late=parsed.is_late))
    return min(MIN_ATTEMPT_BLOCKS + 10 * (ceil(work / WORK_PER_SECOND / block_seconds) // 10), MAX_ATTEMPT_BLOCKS)


def _draw(random: np.random.Generator, spec: TensorSpec, scale: float) -> NDArray[np.float32]:
    values = random.standard_normal(spec.shape) * scale / sqrt(prod(spec.shape[1:]))
    return np.full(spec.shape, spec.name in ONES, np.float32) if len(spec.shape) == 1 else values.astype(np.float32)
