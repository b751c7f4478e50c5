"""The owner's torch module as an evaluator's `model`, which takes and returns NumPy arrays."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from types import MethodType
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.continuous.call_adapter import _Fields
from zarathustra.converters.modules.state import copy_for_evaluation, get_float_type
from zarathustra.converters.patched_methods import view_as
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_array
from zarathustra.files.model_parts import COMPILED
from zarathustra.formats.architecture import MAX_INPUTS
from zarathustra.scoring.owner_code.arrays import Array

USE_CALL: Final = (
    "To run another method, or to adapt the arguments, pass a method's name or a function as `call=`, such as "
    "`call=lambda model, x: model.encode(x)`. The evaluator still calls `model(x)`"
)

Arguments = dict[str, Any]  # of one call, by the names of the parameters of `forward`
Keys = tuple[str | int, ...]  # the path to an array in nested tuples and dictionaries


class TorchModel:
    """A copy of a module in evaluation mode. Inputs get the types of the `example`'s arrays, or keep their kind."""

    def __init__(self, module: nn.Module, example: object = None) -> None:
        self.source = module  # it never runs here, so it has no caches from the trial
        self.module = copy_for_evaluation(module)
        arrays = list_arrays(tuple(example) if isinstance(example, list) else example)
        self.example = tuple(map(to_array, arrays.values()))
        self.names = _list_parameters(self.module)
        self.is_double = get_float_type(module) == torch.float64

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self.run(self.bind(args, kwargs))

    def run(self, call: Arguments) -> Any:
        args, kwargs = self.unbind(map_arrays(self.cast(call), lambda _, array: torch.from_numpy(array)))
        with torch.set_grad_enabled(True):  # `forward` may differentiate, as a Hamiltonian network does
            return map_arrays(self.module(*args, **kwargs), lambda _, tensor: _widen(torch.as_tensor(tensor)))

    def cast(self, call: Arguments) -> Arguments:
        """Return a copy of a call whose arrays have the types that the module computes with."""
        real, imaginary = (np.float64, np.complex128) if self.is_double else (np.float32, np.complex64)
        dtypes, examples = {"b": np.bool_, "i": np.int64, "u": np.int64, "c": imaginary}, iter(self.example)

        def convert(_: Keys, array: Any) -> Array:
            return np.array(array, dtypes.get(next(examples, np.asarray(array)).dtype.kind, real), order="C")

        return dict(map_arrays(call, convert))

    def bind(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
        """Name a call's arguments, and put them in the order of the parameters."""
        if len(args) > len(self.names):
            raise TypeError(f"the model got {len(args)} inputs, but its `forward` takes {len(self.names)}")
        given = {**dict(zip(self.names, args, strict=False)), **kwargs}
        return {name: given[name] for name in (*self.names, *kwargs) if name in given}

    def unbind(self, call: Arguments) -> tuple[list[Any], Arguments]:
        first = list(takewhile(call.__contains__, self.names))
        return [call[name] for name in first], {name: value for name, value in call.items() if name not in first}


def apply_call(
    module: nn.Module, call: Callable[..., Any] | str | None, adapter: Callable[..., Any] | None = None
) -> nn.Module:
    """Return the module that the evaluator calls. `call` is a function of the module and its inputs, or a method.

    A generated test may put a function of its own, the `adapter`, around the owner's.
    """
    if adapter is not None:
        return replace_forward(apply_call(module, call), adapter)
    if call is None:
        lacks_forward = getattr(module.forward, "__func__", None) is nn.Module.forward
        if lacks_forward and type(module).__call__ is nn.Module.__call__:
            raise Invalid(Reason.EVALUATOR_ERROR, f"{type(module).__name__} has no `forward`. {USE_CALL}")
        return module
    module = getattr(module, COMPILED, module)
    function = getattr(module, call, None) if isinstance(call, str) else call
    if inspect.ismethod(function) and function.__self__ is module:
        return replace_forward(module, function.__func__)
    if not callable(function) or isinstance(getattr(function, "__self__", function), nn.Module):
        why = (
            "`call` must be one of the module's own methods, or a function such as `lambda model, x: model.encoder(x)`"
        )
        raise Invalid(Reason.BAD_ARGUMENT, why)
    return replace_forward(module, function)


def replace_forward(module: nn.Module, function: Callable[..., Any]) -> nn.Module:
    """Return a view of a module that computes `function(module, *inputs)`.

    A wrapper would add a prefix to every name in the state dict, so the view is an instance of a subclass instead.
    """
    own_class = type(module)

    def forward(self: nn.Module, /, *args: Any, **kwargs: Any) -> Any:
        return function(view_as(self, own_class), *args, **kwargs)

    vars(forward)["__signature__"] = inspect.signature(function)
    members = {
        "forward": property(lambda self: MethodType(forward, self)),  # a property outranks a `forward` on the instance
        "__call__": forward,  # or the module's hooks would run around the function too
    }
    return view_as(module, type(own_class.__name__, (own_class,), members))


def map_arrays(value: Any, function: Callable[[Keys, Any], Any], path: Keys = ()) -> Any:
    """Replace each array in nested tuples and dictionaries. A float or a list is an array, unless it holds tensors."""
    if isinstance(value, Mapping):
        mapped = {key: map_arrays(one, function, (*path, key)) for key, one in value.items()}
        return mapped if type(value) is dict else _Fields(mapped)
    if isinstance(value, tuple) or (isinstance(value, list) and value and isinstance(value[0], Tensor | tuple)):
        items = [map_arrays(one, function, (*path, number)) for number, one in enumerate(value)]
        return value._make(items) if hasattr(value, "_make") else tuple(items)
    return function(path, value) if isinstance(value, np.ndarray | np.generic | Tensor | float | list) else value


def list_arrays(value: Any) -> dict[Keys, Any]:
    arrays: dict[Keys, Any] = {}
    map_arrays(value, arrays.__setitem__)
    return arrays


def _list_parameters(module: nn.Module) -> list[str]:
    """Return the names of the positional parameters of `forward`. Those of `*args` get numbers."""
    parameters = inspect.signature(module.forward).parameters.values()
    names = [one.name for one in parameters if one.kind <= one.POSITIONAL_OR_KEYWORD]
    has_more = any(one.kind is one.VAR_POSITIONAL for one in parameters)
    return names + [str(number) for number in range(MAX_INPUTS) if has_more]


def _widen(tensor: Tensor) -> Array:
    """Return an output in 64 bits, as the operators' model does."""
    array = to_array(tensor.resolve_conj())
    return array.astype(np.result_type(array, np.float64)) if array.dtype.kind in "fc" else array
