"""Restores the tensors that a module keeps outside its state dict, such as a random projection or a rotary table.

This file is copied into an exported folder, so it needs only torch and safetensors.
"""

from typing import Any

import torch
from safetensors.torch import load_file


def restore(model: torch.nn.Module, folder: str) -> None:
    """Overwrite a model's attributes with those that it was scored with. Names that it does not have are skipped."""
    for name, values in load_file(f"{folder}/attributes.safetensors").items():
        target: Any = model
        for key in name.split("."):
            target = _get_child(target, key)
        if isinstance(target, torch.Tensor):
            _overwrite(target, values.to(target))
        elif target is not None and (target != values.numpy()).any():  # an equal array may be read-only
            target[...] = values.numpy()


@torch.no_grad()
def _overwrite(target: torch.Tensor, values: torch.Tensor) -> None:
    if target.layout != torch.strided:
        target.copy_(values.to_sparse(layout=target.layout))
    elif 0 in target.stride():  # an expanded tensor cannot be written in place
        target.data = values
    else:
        target.copy_(values)


def _get_child(parent: Any, key: str) -> Any:
    if isinstance(parent, dict):
        return {str(name): child for name, child in parent.items()}.get(key)
    if isinstance(parent, list | tuple):
        return parent[int(key)]
    return getattr(parent, key, None)
