"""Runs a module once, and notes in a draft what it does with its inputs.

The module's own code runs, on real tensors. So it may do what it likes as long as that does not depend on the values of
an input: read shapes and settings, build masks, call any library.
"""

import inspect
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import wraps
from typing import Any

from torch import Tensor, nn
from torch.fx.node import map_aggregate
from torch.overrides import TorchFunctionMode

from zarathustra.core.errors import Invalid
from zarathustra.sdk.torch.attention import add_attention, add_multihead_attention
from zarathustra.sdk.torch.draft import Draft, Meaning, Origin, Value, find_values
from zarathustra.sdk.torch.functions import add_call, call
from zarathustra.sdk.torch.layers import add_recurrence
from zarathustra.sdk.torch.shapes import MOVING, add_slices

# Calls that tell nothing about a tensor's values.
SHAPES = ("size", "dim", "ndimension", "numel", "nelement", "stride", "storage_offset", "element_size", "__len__")
KINDS = ("is_floating_point", "is_complex", "is_contiguous", "get_device", "__repr__", "__format__")
FILLED = tuple(one for name in ("zeros", "ones", "full", "empty") for one in (f"new_{name}", f"{name}_like"))
HARMLESS = frozenset((*SHAPES, *KINDS, *FILLED))


class Recorder(TorchFunctionMode):
    """Sees each call of torch while its module runs. `draft` and `inputs` then make the architecture."""

    def __init__(self) -> None:
        super().__init__()
        self.draft = Draft()
        self.inputs: list[Value] = []
        self.parts: dict[str, nn.Module] = {}  # those that ran, by their place in the module
        self._values: dict[int, Value] = {}  # by the identity of the tensor, which the value keeps alive
        self._is_paused = False

    def run(self, module: nn.Module, examples: Sequence[Tensor]) -> Any:
        """Return what the module gives for the examples. It can do nothing else afterwards."""
        names = list(inspect.signature(module.forward).parameters)
        for index, example in enumerate(examples):
            value = Value(self.draft.claim_id(names[min(index, len(names) - 1)]), example)
            self.inputs.append(value)
            self.draft.shapes[value.id] = tuple(example.shape)
            self._values[id(example)] = value
        for place, part in module.named_modules():
            part.forward = self._follow(place, part)
        with self:
            return module(*examples)

    def get_id(self, output: object) -> str:
        """Return the id of an output. Raises Invalid if it has none."""
        if id(output) not in self._values:
            why = "wrap the module, so that it returns a tensor that follows from its input, or a tuple of such tensors"
            self.draft.refuse(type(output).__name__, why)
        return self._values[id(output)].id

    def _follow(self, place: str, part: nn.Module) -> Callable[..., Any]:
        """Return the part's `forward`, during which the draft knows where it is."""
        forward = part.forward

        @wraps(forward)
        def follow(*args: Any, **kwargs: Any) -> Any:
            outer, self.draft.place = self.draft.place, place
            self.parts[place] = part
            try:
                if isinstance(part, nn.LSTM | nn.GRU | nn.MultiheadAttention):
                    return self._call_whole(part, forward, args, kwargs)
                return forward(*args, **kwargs)
            finally:
                self.draft.place = outer

        return follow

    def _call_whole(self, layer: nn.Module, forward: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        """Convert what the layer does, not what it calls."""
        self._is_paused = True
        try:
            results = forward(*args, **kwargs)
        finally:
            self._is_paused = False
        given = (layer, *self._get_values(args)), self._get_values(kwargs)
        if not find_values(given):
            return results

        def attend() -> Sequence[Meaning]:
            weights = self.draft.explain("MultiheadAttention", "its weights cannot be said")
            return call(self.draft, add_multihead_attention, *given), weights

        def recur() -> Sequence[Meaning]:
            sequences = call(self.draft, add_recurrence, *given)
            last = results[0][:, -1]
            whole = (Value(one, results[0]) for one in sequences)
            states = tuple(add_slices(self.draft, last, one, (slice(None), -1)) for one in whole)
            return sequences[-1], states, self.draft.explain("LSTM", "the state of its cells cannot be said")

        tensors = [results[0], *(results[1] if isinstance(results[1], tuple) else results[1:])]
        self._keep(tensors, attend if isinstance(layer, nn.MultiheadAttention) else recur)
        return results

    def __torch_function__(
        self, func: Callable[..., Any], types: Iterable[type], args: Any = (), kwargs: Any = None
    ) -> Any:
        options = kwargs or {}
        result = func(*args, **options)
        name: str = func.__name__
        if name == "__get__":  # of an attribute: `shape` is harmless, `data` is a tensor
            name = func.__self__.__name__ if isinstance(result, Tensor) else "size"  # type: ignore[attr-defined]
        given = self._get_values(args), self._get_values(options)
        if self._is_paused or name in HARMLESS or not find_values(given):
            return result
        if name == "scaled_dot_product_attention":
            return self._attend(result, *given)

        results = [result] if isinstance(result, Tensor) else result
        if not isinstance(results, tuple | list) or not isinstance(results[0], Tensor):
            self.draft.refuse(name, "what the module does may not depend on values")
        self._keep(results, lambda: add_call(self.draft, name, results, *given))
        if name in MOVING and given[0]:
            self._move(given[0][0], results, lambda places: func(places, *args[1:], **options))
        return result

    def _get_values(self, given: Any) -> Any:
        """Return arguments with values in place of the tensors that follow from an input."""

        def get_value(one: Any) -> Any:
            return self._values.get(id(one), one) if isinstance(one, Tensor) else one

        return map_aggregate(given, get_value)

    def _keep(self, results: Sequence[Tensor], convert: Callable[[], Sequence[Meaning]]) -> None:
        """Note what the results are. What cannot be converted is refused only if something needs it."""
        try:
            meanings = convert()
        except Invalid as refusal:
            meanings = [refusal] * len(results)
        for meaning, result in zip(meanings, results, strict=False):
            self._values[id(result)] = Value(meaning, result)
            if isinstance(meaning, str):
                self.draft.shapes.setdefault(meaning, tuple(result.shape))

    def _move(self, source: object, results: Sequence[Tensor], move: Callable[[Tensor], Any]) -> None:
        """Note where the results' elements come from, also of what has no node: moved once more, it may have one."""
        if isinstance(source, Value) and (source.moved or isinstance(source.meaning, str)):
            origin = source.origin
            places = move(origin.places)
            for result, one in zip(results, [places] if isinstance(places, Tensor) else places, strict=True):
                self._values[id(result)] = replace(self._values[id(result)], moved=Origin(origin.node, one))

    def _attend(self, result: Tensor, arguments: Any, options: Any) -> Tensor:
        """Return the result as torch arranges it, from the sequence that the op makes."""
        arranged = result.transpose(1, 2)
        sequence = arranged.flatten(2)
        self._keep([sequence], lambda: [call(self.draft, add_attention, arguments, options)])
        with self:
            return sequence.reshape(arranged.shape).transpose(1, 2)
