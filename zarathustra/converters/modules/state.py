"""Sorts a torch module's tensors into weights and fixed state, and loads both into a module."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import prod
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.modules.calls import call_module
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.state_dicts import COUNTER, list_attributes, match_names, to_real_array
from zarathustra.formats.architecture import ARCHITECTURE_4, parse_architecture
from zarathustra.formats.module_state import ATTRIBUTE, BUFFER, FIXED_PREFIX, PARAMETER, StateTensor
from zarathustra.formats.parameters import parse_base, parse_trained
from zarathustra.scoring.equivalent import restore_tensor


def list_tensors(module: nn.Module) -> dict[str, Any]:
    """Return all tensors and arrays of a module by name, not as copies."""
    state = {name: one for name, one in module.state_dict(keep_vars=True).items() if isinstance(one, Tensor)}
    return state | list_attributes(module)


def sort_state(module: nn.Module, batch: Sequence[Tensor]) -> tuple[list[StateTensor], list[StateTensor]]:
    """Return a module's weights and its fixed state.

    Weights are the trainable parameters, and the buffers that training updates, such as BatchNorm's statistics.
    An attribute that `forward` overwrites is a cache, and belongs to neither.
    """
    tensors, updated = list_tensors(module), _find_updated(module, batch)
    weights, fixed = [], []
    for one in _describe_tensors(module):
        if (one.role == PARAMETER and tensors[one.name].requires_grad) or (
            one.role != ATTRIBUTE and one.name in updated
        ):
            weights.append(one)
        elif one.name not in updated:
            fixed.append(one)
    if not weights:
        raise Invalid(Reason.BAD_ARGUMENT, "the module has no trainable parameters, so nobody could improve it")
    return weights, fixed


def _describe_tensors(module: nn.Module) -> list[StateTensor]:
    saved, found = module.state_dict(), dict[int, StateTensor]()
    for name, tensor in list_tensors(module).items():
        if name.endswith(COUNTER) or not prod(tensor.shape):
            continue
        if (first := found.get(id(tensor))) is None:
            role = ATTRIBUTE if name not in saved else PARAMETER if isinstance(tensor, nn.Parameter) else BUFFER
            found[id(tensor)] = StateTensor((name,), tuple(tensor.shape), role, "complex" in str(tensor.dtype))
        elif name in saved or first.role == ATTRIBUTE:
            found[id(tensor)] = replace(first, names=(*first.names, name))
    return list(found.values())


def _find_updated(module: nn.Module, batch: Sequence[Tensor]) -> set[str]:
    """Return the names of the tensors that a forward pass in training mode changes."""
    trial = perturb(module, [name for name, one in module.named_parameters() if one.requires_grad], 0.1)
    before = {name: to_real_array(one).tobytes() for name, one in list_tensors(trial).items()}
    trial.train()
    with suppress(Invalid):  # in training, it may need other arguments or return other values
        call_module(trial, batch)
    after = {name: to_real_array(one).tobytes() for name, one in list_tensors(trial).items()}
    changed = {name for name in before if before[name] != after.get(name)}
    # These need not change in one pass: a BatchNorm that is skipped, and the sign of a spectral norm's single row.
    statistics = {name for name in before if name.endswith(COUNTER)}
    changed |= {name.removesuffix(COUNTER) + end for name in statistics for end in ("running_mean", "running_var")}
    pairs = {name[:-2] for name in changed if name.endswith(("_u", "_v"))}
    return changed | {name + end for name in pairs for end in ("_u", "_v")}


def perturb(module: nn.Module, names: Sequence[str], size: float) -> nn.Module:
    """Return a copy with relative noise of this size in the named tensors. Zeros change too, and signs stay."""
    copy, generator = copy_module(module), torch.Generator().manual_seed(0)
    tensors = list_tensors(copy)
    for tensor in (tensors[name].detach() for name in names if name in tensors):
        if tensor.is_floating_point() or tensor.is_complex():
            noise = size * torch.randn(tensor.shape, dtype=tensor.dtype, generator=generator)
            tensor.copy_(torch.where(tensor == 0, noise.abs() / prod(tensor.shape[1:]) ** 0.5, tensor * noise.exp()))
    return copy


@torch.no_grad()
def load_weights(module: nn.Module, architecture: bytes, weights: bytes, base: bytes) -> None:
    """Load weights and the project's fixed state into an instance of the owner's class, or the equivalent module.

    Raises Invalid, and changes nothing, if a file is invalid or the module has other tensors.
    """
    parsed = parse_architecture(architecture)
    if not parsed.weights:
        raise Invalid(Reason.BAD_FORMAT, f"the project is not an {ARCHITECTURE_4}: use `zarathustra.to_torch`")
    trained, frozen = parse_trained(parsed, weights), parse_base(parsed, base)
    stored = {one: trained[one.name] for one in parsed.weights}
    stored |= {one: frozen[FIXED_PREFIX + one.name] for one in parsed.fixed}
    if any(map(nn.parameter.is_lazy, module.parameters())):
        raise Invalid(Reason.BAD_SHAPE, "the module has lazy layers: call it on a batch first")
    targets = match_names(module.state_dict(keep_vars=True), parsed, list_attributes(module))
    for target, values in _pair_tensors(targets, stored):
        if isinstance(target, np.ndarray):
            target[...] = values.numpy()
        elif not torch.equal(target.detach().cpu().to_dense(), values.to(target.dtype)):  # a grid may be read-only
            target.copy_(values if target.layout == torch.strided else values.to_sparse(layout=target.layout))


def _pair_tensors(targets: Mapping[str, Any], stored: Mapping[StateTensor, Array]) -> Iterator[tuple[Any, Tensor]]:
    for one, values in stored.items():
        for name in targets.keys() & one.names:
            yield targets[name], restore_tensor(one, values).reshape(targets[name].shape)
