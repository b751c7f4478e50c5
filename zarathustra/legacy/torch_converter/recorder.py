"""Traces a torch module: runs it once, and records the operations on its inputs as architecture nodes.

The module's own code runs on real tensors. It may read shapes and settings, build masks and call any library, as long
as its control flow does not depend on the values of an input.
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
from zarathustra.legacy.torch_converter.attention import add_attention, add_multihead_attention
from zarathustra.legacy.torch_converter.draft import Draft, Meaning, Origin, Value, find_values
from zarathustra.legacy.torch_converter.functions import add_call, call
from zarathustra.legacy.torch_converter.layers import add_recurrence
from zarathustra.legacy.torch_converter.shapes import MOVING, add_slices

# Calls whose results do not depend on a tensor's values.
SHAPES = ("size", "dim", "ndimension", "numel", "nelement", "stride", "storage_offset", "element_size", "__len__")
KINDS = ("is_floating_point", "is_complex", "is_contiguous", "get_device", "__repr__", "__format__")
FILLED = tuple(one for name in ("zeros", "ones", "full", "empty") for one in (f"new_{name}", f"{name}_like"))
HARMLESS = frozenset((*SHAPES, *KINDS, *FILLED))


class Recorder(TorchFunctionMode):
    """Tracer that intercepts every torch call while a module runs, and builds the architecture in `draft`."""

    def __init__(self) -> None:
        super().__init__()
        self.draft = Draft()
        self.inputs: list[Value] = []
        self.parts: dict[str, nn.Module] = {}  # the submodules that ran, by path
        self._values: dict[int, Value] = {}  # by id(tensor); the Value keeps the tensor alive
        self._is_paused = False

    def run(self, module: nn.Module, examples: Sequence[Tensor]) -> Any:
        """Trace the module on the examples, and return its outputs. This patches the module, so pass a copy."""
        names = list(inspect.signature(module.forward).parameters)
        for index, example in enumerate(examples):
            value = Value(self.draft.claim_id(names[min(index, len(names) - 1)]), example)
            self.inputs.append(value)
            self.draft.shapes[value.id] = tuple(example.shape)
            self._values[id(example)] = value
        for place, part in module.named_modules():
            part.forward = self._track_submodule(place, part)
        with self:
            return module(*examples)

    def get_id(self, output: object) -> str:
        """Return the id of the node that computes a module's output. Raises Invalid unless it is a traced tensor."""
        if id(output) not in self._values:
            why = "wrap the module, so that it returns a tensor that depends on its input, or a tuple of such tensors"
            self.draft.refuse(type(output).__name__, why)
        return self._values[id(output)].id

    def _track_submodule(self, place: str, part: nn.Module) -> Callable[..., Any]:
        """Wrap a submodule's `forward`, so that the draft knows which submodule is running."""
        forward = part.forward

        @wraps(forward)
        def tracked_forward(*args: Any, **kwargs: Any) -> Any:
            outer, self.draft.place = self.draft.place, place
            self.parts[place] = part
            try:
                if isinstance(part, nn.LSTM | nn.GRU | nn.MultiheadAttention):
                    return self._convert_as_one_layer(part, forward, args, kwargs)
                return forward(*args, **kwargs)
            finally:
                self.draft.place = outer

        return tracked_forward

    def _convert_as_one_layer(self, layer: nn.Module, forward: Callable[..., Any], args: Any, kwargs: Any) -> Any:
        """Convert an LSTM, GRU or MultiheadAttention as a whole, without tracing its internal calls."""
        self._is_paused = True
        try:
            results = forward(*args, **kwargs)
        finally:
            self._is_paused = False
        given = (layer, *self._get_values(args)), self._get_values(kwargs)
        if not find_values(given):
            return results

        def convert_attention() -> Sequence[Meaning]:
            weights = self.draft.explain("MultiheadAttention", "its attention weights are not available")
            return call(self.draft, add_multihead_attention, *given), weights

        def convert_recurrence() -> Sequence[Meaning]:
            sequences = call(self.draft, add_recurrence, *given)
            last = results[0][:, -1]
            whole = (Value(one, results[0]) for one in sequences)
            states = tuple(add_slices(self.draft, last, one, (slice(None), -1)) for one in whole)
            return sequences[-1], states, self.draft.explain("LSTM", "its cell state is not available")

        tensors = [results[0], *(results[1] if isinstance(results[1], tuple) else results[1:])]
        self._record_results(
            tensors, convert_attention if isinstance(layer, nn.MultiheadAttention) else convert_recurrence
        )
        return results

    def __torch_function__(
        self, func: Callable[..., Any], types: Iterable[type], args: Any = (), kwargs: Any = None
    ) -> Any:
        options = kwargs or {}
        result = func(*args, **options)
        name: str = func.__name__
        if name == "__get__":  # attribute access: `shape` is harmless, but `data` is a tensor
            name = func.__self__.__name__ if isinstance(result, Tensor) else "size"  # type: ignore[attr-defined]
        given = self._get_values(args), self._get_values(options)
        if self._is_paused or name in HARMLESS or not find_values(given):
            return result
        if name == "scaled_dot_product_attention":
            return self._convert_attention(result, *given)

        results = [result] if isinstance(result, Tensor) else result
        if not isinstance(results, tuple | list) or not isinstance(results[0], Tensor):
            self.draft.refuse(name, "the control flow must not depend on values")
        self._record_results(results, lambda: add_call(self.draft, name, results, *given))
        if name in MOVING and given[0]:
            self._track_rearrangement(given[0][0], results, lambda places: func(places, *args[1:], **options))
        return result

    def _get_values(self, given: Any) -> Any:
        """Return a call's arguments, with each input-dependent tensor replaced by its `Value`."""

        def get_value(one: Any) -> Any:
            return self._values.get(id(one), one) if isinstance(one, Tensor) else one

        return map_aggregate(given, get_value)

    def _record_results(self, results: Sequence[Tensor], convert: Callable[[], Sequence[Meaning]]) -> None:
        """Record the node behind each result. A conversion error is stored, and raised only if the result is used."""
        try:
            meanings = convert()
        except Invalid as refusal:
            meanings = [refusal] * len(results)
        for meaning, result in zip(meanings, results, strict=False):
            self._values[id(result)] = Value(meaning, result)
            if isinstance(meaning, str):
                self.draft.shapes.setdefault(meaning, tuple(result.shape))

    def _track_rearrangement(self, source: object, results: Sequence[Tensor], move: Callable[[Tensor], Any]) -> None:
        """Track where each element of a reshape or slice came from, even if this step could not be converted."""
        if isinstance(source, Value) and (source.moved or isinstance(source.meaning, str)):
            origin = source.origin
            places = move(origin.places)
            for result, one in zip(results, [places] if isinstance(places, Tensor) else places, strict=True):
                self._values[id(result)] = replace(self._values[id(result)], moved=Origin(origin.node, one))

    def _convert_attention(self, result: Tensor, arguments: Any, options: Any) -> Tensor:
        """Convert an attention call, and rearrange the op's flat output into torch's per-head layout."""
        arranged = result.transpose(1, 2)
        sequence = arranged.flatten(2)
        self._record_results([sequence], lambda: [call(self.draft, add_attention, arguments, options)])
        with self:
            return sequence.reshape(arranged.shape).transpose(1, 2)
