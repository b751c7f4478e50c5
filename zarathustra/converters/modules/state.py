"""Prepares a torch module for conversion, and sorts its tensors into weights and fixed state."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import prod
from typing import Any
from zlib import crc32

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.modules.calls import call_module
from zarathustra.converters.modules.policies import Normalizer
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_real_array
from zarathustra.files.model_parts import COMPILED
from zarathustra.files.state_dicts import list_attributes
from zarathustra.formats.module_state import ATTRIBUTE, BUFFER, COUNTER, PARAMETER, StateTensor


def copy_for_evaluation(module: nn.Module) -> nn.Module:
    """Return a copy on the CPU, in evaluation mode, without `torch.compile`, and with at least float32 precision."""
    own = copy_module(getattr(module, COMPILED, module)).cpu()
    for parent in list(own.modules()):
        for name, child in list(parent.named_children()):
            if COMPILED in child._modules:
                setattr(parent, name, child.get_submodule(COMPILED))
    if any(one.dtype in (torch.float16, torch.bfloat16) for one in own.parameters()):
        own.float()
    own.train()  # layers drop their caches here
    own.eval()
    return own


def list_trainable(module: nn.Module) -> list[str]:
    return [name for name, one in module.named_parameters() if one.requires_grad]


def read_values(tensor: Any) -> np.typing.NDArray[Any]:
    """Return a copy of a tensor as a real array. A NumPy view would stop copies of the module from sharing it."""
    return np.ascontiguousarray(to_real_array(tensor.detach().clone() if isinstance(tensor, Tensor) else tensor))


def compute_checksums(tensors: Mapping[str, Any]) -> dict[str, int]:
    return {name: crc32(read_values(one).data) for name, one in tensors.items() if isinstance(one, Tensor | np.ndarray)}


def list_tensors(module: nn.Module) -> dict[str, Any]:
    """Return all tensors and arrays of a module by name, not as copies."""
    state = {name: one for name, one in module.state_dict(keep_vars=True).items() if isinstance(one, Tensor)}
    return state | list_attributes(module)


def sort_state(module: nn.Module, batch: Sequence[Tensor]) -> tuple[list[StateTensor], list[StateTensor]]:
    """Return a module's weights and its fixed state.

    Weights are the trainable parameters, and the buffers that training updates, such as BatchNorm's statistics.
    An attribute belongs to neither if `forward` overwrites it or does not need it: it may be a cache, or private data.
    """
    tensors, updated = list_tensors(module), _find_updated(module, batch)
    ignored = _find_changed(module, batch, is_training=False) | _find_unread(module, batch)
    weights, fixed = [], []
    for one in describe_tensors(module):
        if (one.role == PARAMETER and tensors[one.name].requires_grad) or (
            one.role != ATTRIBUTE and one.name in updated
        ):
            weights.append(one)
        elif one.role != ATTRIBUTE or not ignored.issuperset(one.names):
            fixed.append(one)
    if not weights:
        raise Invalid(Reason.BAD_ARGUMENT, _explain_frozen(module))
    return weights, fixed


def _explain_frozen(module: nn.Module) -> str:
    why = "the module has no trainable parameters, so nobody could improve it"
    packages = {type(layer).__module__.partition(".")[0] for layer in module.modules()}
    if "peft" in packages:
        return f"{why}. peft freezes an adapter that it loads: pass `is_trainable=True` to `PeftModel.from_pretrained`"
    if not list(module.parameters()):
        return why
    return (
        f"{why}. All of them are frozen, as they are after peft's `merge_and_unload`. Call `requires_grad_(True)` on "
        "the layers that contributors may train, or add an adapter"
    )


def describe_tensors(module: nn.Module) -> list[StateTensor]:
    """Return a module's tensors, each once with all its names."""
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
    """Return the names of the tensors that training updates without a gradient."""
    changed = _find_changed(module, batch, is_training=True)
    # These need not change in one pass: a BatchNorm that is skipped, and the sign of a spectral norm's single row.
    norms = {name.removesuffix(COUNTER) for name in module.state_dict() if name.endswith(COUNTER)}
    spectral = {name[:-2] for name in changed if name.endswith(("._v", "weight_v", "._u", "weight_u"))}
    for path, layer in module.named_modules():
        if isinstance(layer, Normalizer):  # VecNormalize updates these, outside of `forward`
            changed.update(name for name, _ in layer.named_buffers(path))
    changed |= {name + end for name in norms for end in ("running_mean", "running_var")}
    return changed | {name + end for name in spectral for end in ("_u", "_v")}


def _find_changed(module: nn.Module, batch: Sequence[Tensor], *, is_training: bool) -> set[str]:
    """Return the names of the tensors that a forward pass changes."""
    trial = perturb(module, list_trainable(module), 0.1)
    before = compute_checksums(list_tensors(trial))
    trial.train(is_training)
    with suppress(Invalid):  # in training, it may need other arguments or return other values
        call_module(trial, batch)
    after = compute_checksums(list_tensors(trial))
    return {name for name in before if before[name] != after.get(name)}


def _find_unread(module: nn.Module, batch: Sequence[Tensor]) -> set[str]:
    """Return the names of the tensors in plain attributes without which the module returns the same outputs."""
    names, unread = list_attributes(module), set[str]()
    if not names:
        return unread
    expected = [one.numpy().tobytes() for one in call_module(copy_module(module), batch)]
    for path, key in [(path, key) for path, part in module.named_modules() for key in vars(part)]:
        if held := {name for name in names if f"{name}.".startswith(f"{path}.{key}.".lstrip("."))}:
            trial = copy_module(module)
            delattr(trial.get_submodule(path), key)
            with suppress(Invalid):
                if [one.numpy().tobytes() for one in call_module(trial, batch)] == expected:
                    unread |= held
    return unread


def perturb(module: nn.Module, names: Sequence[str], size: float) -> nn.Module:
    """Return a copy with relative noise of this size in the named tensors. Zeros change too, and signs stay."""
    copy, generator = copy_module(module), torch.Generator().manual_seed(0)
    tensors = copy.state_dict(keep_vars=True)
    for tensor in (tensors[name].detach() for name in names if name in tensors):
        if tensor.layout == torch.strided and (tensor.is_floating_point() or tensor.is_complex()):
            noise = size * torch.randn(tensor.shape, dtype=tensor.dtype, generator=generator)
            tensor.copy_(torch.where(tensor == 0, noise.abs() / prod(tensor.shape[1:]) ** 0.5, tensor * noise.exp()))
    return copy


def require_unscripted(module: nn.Module) -> None:
    if any(isinstance(part, torch.jit.ScriptModule) for part in module.modules()):
        raise Invalid(Reason.BAD_ARGUMENT, "the module is compiled with TorchScript: pass the original one")


def require_initialized(module: nn.Module) -> None:
    if any(map(nn.parameter.is_lazy, module.parameters())):
        raise Invalid(Reason.BAD_SHAPE, "the module has lazy layers: call it on a batch first")


def get_float_type(module: nn.Module) -> torch.dtype:
    """Return the type that a module's floating-point inputs need, which is that of its largest parameter."""
    largest = max(module.parameters(), key=Tensor.numel, default=torch.zeros(1))
    return torch.promote_types(largest.real.dtype, torch.float32)
