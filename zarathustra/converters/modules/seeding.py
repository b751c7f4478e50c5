"""Gives a module reproducible pseudo-random weights, which are the same on the owner's and a contributor's machine."""

from collections.abc import Sequence
from math import prod, sqrt

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.files.state_dicts import find_prefix
from zarathustra.formats.module_state import StateTensor


def copy_with_seeded_weights(module: nn.Module, weights: Sequence[StateTensor]) -> nn.Module:
    """Return an unwrapped copy in which these tensors all differ. Published probes depend on their values."""
    copy = copy_for_evaluation(module)
    copy = copy.get_submodule(find_prefix(copy.state_dict(), tuple(weights)).rstrip("."))
    state = copy.state_dict(keep_vars=True)
    for seed, weight in enumerate(weights):
        # A matrix keeps the scale of its inputs. A vector may be a variance, so it is positive.
        bound = sqrt(3 / prod(weight.shape[1:]))
        low, high = (-bound, bound) if len(weight.shape) > 1 else (0.25, 1)
        for tensor in (state[name] for name in weight.names if name in state):
            values = sample_uniform(seed, weight.shape, low, high).to(tensor.dtype)
            tensor.data = values if tensor.layout == torch.strided else values.to_sparse(layout=tensor.layout)
    return copy


def sample_uniform(seed: int, shape: Sequence[int], low: float, high: float) -> Tensor:
    """Return uniform doubles from NumPy's legacy generator, whose stream is the same in every version."""
    return torch.tensor(np.random.RandomState(seed).uniform(low, high, tuple(shape)))
