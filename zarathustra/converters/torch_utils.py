"""Copies a user's torch module and reads its outputs. Needs torch, but not ONNX."""

import copy
from typing import Any

from torch import Tensor, nn
from torch.utils._pytree import tree_leaves

from zarathustra.converters.loading import summarize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


def copy_module(module: nn.Module) -> nn.Module:
    """Return a deep copy, even of a module that holds computed tensors, as `weight_norm` or a stored state does."""
    held = [one for one in tree_leaves([vars(part) for part in module.modules()]) if isinstance(one, Tensor)]
    computed = {id(one): one.detach().clone() for one in held if not one.is_leaf or one.is_sparse_csr}
    try:
        return copy.deepcopy(module, computed)
    except Exception as error:  # the user's attributes may raise anything
        why = f"the module cannot be copied: {summarize(error)}. Delete the attributes that `forward` does not need"
        raise Invalid(Reason.BAD_ARGUMENT, why) from error


def flatten_outputs(outputs: Any) -> list[Tensor]:
    """Return a module's outputs as a list. Of a language model's output object, only the logits count."""
    outputs = getattr(outputs, "logits", outputs)
    return list(outputs) if isinstance(outputs, tuple | list) else [outputs]
