"""Copies a user's torch module and reads its outputs. Needs torch, but not ONNX."""

import copy
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from zarathustra.converters.attribute_dicts import copy_strict_dicts, restore_attributes
from zarathustra.converters.loading import summarize
from zarathustra.converters.patched_methods import rebind_functions
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

SHARED_ELEMENTS: Final = 2**16  # smaller tensors are not worth sharing
COPIES_ARE_COPIED: Final = "That method must also work on a copy, so drop an attribute with `state.pop(name, None)`"


def copy_module(module: nn.Module) -> nn.Module:
    """Return a deep copy, even of a module that holds computed tensors, as `weight_norm` or a stored state does."""
    try:
        copies = _share_frozen_weights(module)
        with _DetachingCopies():
            copy_strict_dicts(module, copies)
            copied = copy.deepcopy(module, copies)
        restore_attributes(copies)
        rebind_functions(module, copies)
    except Exception as error:  # the user's attributes may raise anything
        advice = "Delete the attributes that `forward` does not need"
        if any(frame.f_code.co_name == "__getstate__" for frame, _ in traceback.walk_tb(error.__traceback__)):
            advice = f"Its `__getstate__` raised this {type(error).__name__}. {COPIES_ARE_COPIED}"
        raise Invalid(Reason.BAD_ARGUMENT, f"the module cannot be copied: {summarize(error)}. {advice}") from error
    return copied


def _share_frozen_weights(module: nn.Module) -> dict[int, nn.Parameter]:
    """Return copy-on-write clones of the large frozen parameters, by their ids. A conversion makes dozens of copies."""
    clones = {}
    for weight in module.parameters():
        is_frozen = type(weight) is nn.Parameter and not weight.requires_grad
        if is_frozen and (clone := clone_lazily(weight)) is not None:
            clones[id(weight)] = nn.Parameter(clone, requires_grad=False)
    return clones


def clone_lazily(tensor: Tensor) -> Tensor | None:
    """Return a copy-on-write clone of a large tensor, or None if it is small or its memory cannot be shared."""
    with suppress(RuntimeError):  # it is sparse, or its memory is not torch's own
        # Torch locks the size of memory that NumPy can see. A write from there would change all clones.
        if tensor.numel() >= SHARED_ELEMENTS and tensor.is_cpu and tensor.untyped_storage().resizable():
            return torch._lazy_clone(tensor)
    return None


class _DetachingCopies(TorchFunctionMode):
    """Context in which `deepcopy` detaches the tensors that torch refuses to copy, in whichever object holds them."""

    def __torch_function__(
        self, func: Callable[..., Any], types: Any, args: Sequence[Any] = (), kwargs: Any = None
    ) -> Any:
        if func is Tensor.__deepcopy__ and (not args[0].is_leaf or args[0].is_sparse_csr):
            return args[0].detach().clone()
        return func(*args, **kwargs or {})


def flatten_outputs(outputs: Any) -> list[Tensor]:
    """Return a module's outputs as a list. Of a language model's output object, only the logits count."""
    outputs = getattr(outputs, "logits", outputs)
    return list(outputs) if isinstance(outputs, tuple | list) else [outputs]
