"""Lets a user's own torch module run, and then undoes what that has changed. It never relies on `deepcopy`."""

import random
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from types import ModuleType
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.torch_utils import clone_lazily

MAX_ARRAY_ELEMENTS: Final = 2**24  # a larger array is a data set or a replay buffer, which `forward` does not change
TORCH_STORES: Final = ("_modules", "_parameters", "_buffers")  # torch shows their items as attributes


@contextmanager
def preserving_state(module: nn.Module) -> Iterator[None]:
    """Restore a module's modes, tensors and attributes on exit, and the global random number generators too."""
    devices = {weight.device.index for weight in module.parameters() if weight.is_cuda}
    with torch.random.fork_rng(devices=devices), ExitStack() as undo:
        undo.callback(random.setstate, random.getstate())
        undo.callback(np.random.set_state, np.random.get_state())
        for layer in module.modules():
            undo.callback(setattr, layer, "training", layer.training)  # TorchScript keeps this outside `vars`
        for value in {id(value): value for value in list_state(module).values()}.values():
            if restore := _save(value):
                undo.callback(restore)
        yield


def list_state(module: nn.Module) -> dict[str, Any]:
    """Return the module, its layers and everything that they hold, by paths such as `head.scaler['mean']`.

    A helper object's attributes are listed, but not those of further objects in it, which may lead to a whole program.
    """
    state: dict[str, Any] = {}
    opened: set[int] = set()
    pending = deque[tuple[str, Any, bool]]([("", module, False)])
    while pending:
        path, value, is_in_helper = pending.popleft()
        state[path] = value
        if id(value) in opened:
            continue
        opened.add(id(value))
        if isinstance(value, dict):
            is_store = path.rpartition(".")[2] in TORCH_STORES
            for key, item in value.items():
                place = _join(path.rpartition(".")[0], key) if is_store else f"{path}[{key!r}]"
                pending.append((place, item, is_in_helper))
        elif isinstance(value, list | tuple | deque):
            pending += [(f"{path}[{index}]", item, is_in_helper) for index, item in enumerate(value)]
        elif isinstance(value, nn.Module) or (_has_attributes(value) and not is_in_helper):
            is_helper = not isinstance(value, nn.Module)
            pending += [(_join(path, name), item, is_helper) for name, item in vars(value).items()]
    return state


def _join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _has_attributes(value: object) -> bool:
    return type(value).__dictoffset__ != 0 and not isinstance(value, type | ModuleType | Tensor)


def _save(value: Any) -> Callable[[], object] | None:
    """Return a function that gives a value its present content back, or None if there is nothing to restore."""
    restore: Callable[[], object] | None = None
    match value:
        case Tensor():
            if value.layout == torch.strided and not (value.is_meta or nn.parameter.is_lazy(value)):
                memory = value.detach()
                saved = clone_lazily(memory)
                restore = partial(_restore_tensor, value, memory, memory.clone() if saved is None else saved)
        case np.ndarray() if value.flags.writeable and value.size <= MAX_ARRAY_ELEMENTS:
            restore = partial(np.copyto, value, value.copy())
        case torch.Generator():
            restore = partial(value.set_state, value.get_state())
        case dict():
            restore = partial(_restore_dict, value, dict(value))
        case list() | deque():
            restore = partial(_restore_sequence, value, list(value))
        case _ if _has_attributes(value):
            restore = partial(_restore_dict, vars(value), dict(vars(value)))
    return restore


def _restore_tensor(tensor: Tensor, memory: Tensor, saved: Tensor) -> None:
    """Write only to a changed tensor: a write ends the sharing of its memory, and invalidates autograd graphs."""
    if not torch.equal(memory, saved) and not _is_equal_with_nan(memory, saved):
        memory.copy_(saved)
    if not tensor.is_quantized and not tensor.is_set_to(memory):  # as after `weight.data = …`
        tensor.data = memory


def _is_equal_with_nan(first: Tensor, second: Tensor) -> bool:
    return torch.allclose(first, second, rtol=0, atol=0, equal_nan=True)


def _restore_dict(items: dict[Any, Any], saved: dict[Any, Any]) -> None:
    for key in items.keys() - saved.keys():
        del items[key]
    for key, value in saved.items():
        if key not in items or items[key] is not value:
            items[key] = value


def _restore_sequence(items: list[Any] | deque[Any], saved: list[Any]) -> None:
    if list(map(id, items)) != list(map(id, saved)):
        items.clear()
        items.extend(saved)
