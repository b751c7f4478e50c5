"""Makes the functions that are stored on a torch module work on a copy of it.

Trainers such as TRL's replace `forward` on the instance with a function that calls the original bound method.
`deepcopy` shares functions, so the copy would compute with the original's weights. Removing the function is no fix,
because an owner's own replacement may change the outputs.
"""

from collections.abc import Iterator, Mapping
from functools import partial
from types import CellType, CodeType, FunctionType, MethodType
from typing import Any

from torch import Tensor, nn


def rebind_functions(module: nn.Module, copies: Mapping[int, Any]) -> None:
    """Point the functions in a copy's attributes at that copy. `copies` is the memo of the `deepcopy` of `module`."""
    copied_layers = [layer for layer in module.modules() if id(layer) in copies]
    rebinder = _Rebinder({id(vars(layer)): copies[id(layer)] for layer in copied_layers}, copies)
    for layer in copied_layers:
        attributes = vars(copies[id(layer)])
        for name, value in vars(layer).items():
            is_function = isinstance(value, FunctionType | MethodType | partial)
            if is_function and name in attributes and (rebound := rebinder.rebind(value)) is not value:
                attributes[name] = rebound


def remove_mixed_precision(module: nn.Module) -> None:
    """Remove accelerate's 16-bit wrappers from a module itself, as `rebind_functions` does from a copy."""
    rebind_functions(module, {id(layer): layer for layer in module.modules()})


def view_as(module: nn.Module, kind: type[nn.Module]) -> nn.Module:
    """Return an instance of another class that shares all attributes with a module."""
    view = object.__new__(kind)
    object.__setattr__(view, "__dict__", vars(module))
    return view


class _Rebinder:
    """Replaces layers and tensors by their copies. A value that refers to none is returned as it is."""

    def __init__(self, layers: Mapping[int, nn.Module], copies: Mapping[int, Any]) -> None:
        self._layers = layers  # by the id of the original's attributes, which its views share
        self._copies = copies
        self._functions: dict[FunctionType, FunctionType] = {}

    def rebind(self, value: Any) -> Any:
        match value:
            case nn.Module() if (layer := self._layers.get(id(vars(value)))) is not None:
                return layer if type(layer) is type(value) else view_as(layer, type(value))
            case Tensor():
                return self._copies.get(id(value), value)
            case MethodType():
                method = MethodType(self.rebind(value.__func__), self.rebind(value.__self__))
                return value if method == value else method
            case partial():
                return self._rebind_partial(value)
            case FunctionType() if (unwrapped := _unwrap_mixed_precision(value)) is not None:
                return self.rebind(unwrapped)
            case FunctionType():
                if value not in self._functions:
                    self._functions[value] = value  # ends the recursion if the function refers to itself
                    self._functions[value] = self._rebind_function(value)
                return self._functions[value]
        return value

    def _find_replacements(self, values: Mapping[Any, Any]) -> dict[Any, Any]:
        return {key: rebound for key, value in values.items() if (rebound := self.rebind(value)) is not value}

    def _rebind_partial(self, call: "partial[Any]") -> "partial[Any]":
        positional = dict(enumerate((call.func, *call.args)))
        arguments, keywords = self._find_replacements(positional), self._find_replacements(call.keywords)
        if not (arguments or keywords):
            return call
        function, *args = (positional | arguments).values()
        rebound = partial(function, *args, **(call.keywords | keywords))
        vars(rebound).update(vars(call) | self._find_replacements(vars(call)))
        return rebound

    def _rebind_function(self, function: FunctionType) -> FunctionType:
        cells = dict(enumerate(function.__closure__ or ()))
        defaults = dict(enumerate(function.__defaults__ or ()))
        keywords = function.__kwdefaults__ or {}
        captured = {position: cell.cell_contents for position, cell in cells.items() if cell != CellType()}

        new_cells = {position: CellType(value) for position, value in self._find_replacements(captured).items()}
        new_globals = self._find_replacements(_read_global_variables(function))
        new_defaults, new_keywords = self._find_replacements(defaults), self._find_replacements(keywords)
        if not (new_cells or new_globals or new_defaults or new_keywords):
            return function
        rebound = FunctionType(
            function.__code__,
            function.__globals__ | new_globals if new_globals else function.__globals__,
            argdefs=tuple((defaults | new_defaults).values()),
            closure=tuple((cells | new_cells).values()),
        )
        rebound.__kwdefaults__ = keywords | new_keywords
        vars(rebound).update(vars(function))  # `inspect.signature` reads these
        return rebound


def _read_global_variables(function: FunctionType) -> dict[str, Any]:
    """Return the globals that a function names. Other functions are left out, since they lead into whole libraries."""
    named = {name: function.__globals__.get(name) for name in _iter_names(function.__code__)}
    return {name: value for name, value in named.items() if not isinstance(value, FunctionType)}


def _iter_names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _iter_names(constant)


def _unwrap_mixed_precision(function: FunctionType) -> Any:
    """Return the function inside accelerate's 16-bit wrapper, which a `Trainer` leaves behind, or else None."""
    wrapper: Any = getattr(function, "__wrapped__", None)
    if type(wrapper).__name__ != "ConvertOutputsToFp32":
        return None
    with_autocast = wrapper.__wrapped__
    return getattr(with_autocast, "__wrapped__", None)
