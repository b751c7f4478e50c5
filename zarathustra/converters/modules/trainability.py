"""Finds the weights of a converted module that affect no output, or that its equivalent module cannot train."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

import numpy as np
import torch
from torch import Tensor, nn
from torch.utils._pytree import tree_leaves

from zarathustra.converters.modules.state import list_trainable, perturb
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.module_state import PARAMETER
from zarathustra.formats.parameters import parse_base, read_positions
from zarathustra.scoring.equivalent import GraphFunction, concatenate_weights

NOISE: Final = 1e-4  # a gradient that is this much smaller than another one may be only a rounding error
NAMES_SHOWN: Final = 3


def find_unused_weights(architecture: Architecture, base: bytes, outputs: Iterable[str]) -> list[str]:
    """Return the names of the trainable parameters on which none of these outputs depends."""
    needed, owners = set(outputs), set()
    for node in reversed(architecture.nodes):
        if node.id in needed:
            needed.update(node.sources)
            owners.add(node.owner)
    ends = np.cumsum([1, *(one.size for one in architecture.weights)])  # positions count from 1
    is_used = np.zeros(ends[-1], bool)
    for name, positions in read_positions(architecture, base).items():
        if name.partition(".")[0] in owners:
            is_used[positions] = True
    parts = zip(architecture.weights, np.split(is_used, ends)[1:-1], strict=True)
    return [one.name for one, used in parts if one.role == PARAMETER and not used.any()]


def find_untrainable_weights(
    module: nn.Module, batch: Sequence[Tensor], architecture: Architecture, base: bytes
) -> list[str]:
    """Return the names of the parameters that get a gradient in the owner's class, but not in the equivalent module.

    A graph has no `detach` and no custom backward pass, on which straight-through estimators rely.
    """
    with torch.random.fork_rng(devices=[]), torch.inference_mode(False), torch.enable_grad():
        torch.default_generator.manual_seed(0)
        own = perturb(module, list_trainable(module), 0.1)  # an adapter starts with zeros, which stop gradients
        weights = concatenate_weights(architecture, own.state_dict(keep_vars=True))
        found = _measure_gradients(own, GraphFunction(architecture, parse_base(architecture, base)).run(weights, batch))
        for is_training in (True, False):
            own.train(is_training)
            with suppress(Exception):  # the owner's code may need other arguments in training, or have no gradient
                wanted = _measure_gradients(own, tree_leaves(own(*(one.clone() for one in batch))))
                floor = NOISE * max(wanted.values())
                return [name for name, size in wanted.items() if size > floor and not found[name] > NOISE * size]
    return []


def _measure_gradients(module: nn.Module, outputs: Sequence[Tensor]) -> dict[str, float]:
    """Return the norm of each trainable parameter's gradient, for a random linear loss."""
    parameters = {name: one for name, one in module.named_parameters() if one.requires_grad}
    losses = [(output * torch.randn_like(output)).sum() for output in outputs if output.requires_grad]
    if not losses:
        return dict.fromkeys(parameters, 0.0)
    gradients = torch.autograd.grad(losses, list(parameters.values()), materialize_grads=True)
    return {name: torch.linalg.norm(one.to_dense()).item() for name, one in zip(parameters, gradients, strict=True)}


def format_names(names: Sequence[str]) -> str:
    """Return the first few names of tensors, for a message."""
    shown = ", ".join(f"`{name}`" for name in names[:NAMES_SHOWN])
    return f"{shown} and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else shown
