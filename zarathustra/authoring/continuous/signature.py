"""Maps the way in which an evaluator calls the owner's module to the operators' model, which takes only real batches.

An evaluator may pass keywords, nested or complex arrays, None for a first state, a batch on the second axis, or an
array that all samples share. The module then gets a `forward` with flat batches, and the evaluator an adapter.
"""

import inspect
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final, NamedTuple

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.continuous import call_adapter
from zarathustra.authoring.continuous.torch_model import (
    Arguments,
    Keys,
    TorchModel,
    list_arrays,
    map_arrays,
    replace_forward,
)
from zarathustra.converters.modules import convert_module
from zarathustra.converters.modules.state import compute_checksums, copy_for_evaluation, list_trainable, perturb
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import MAX_OUTPUTS
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES

EXAMPLE_ROWS: Final = 8
MAX_RESULT_ELEMENTS: Final = MAX_MESSAGE_BYTES // 2 // 8  # operators fill at most half a message, with float64
TOLERANCE: Final = 1e-3  # relative to an output's size; torch's own results depend on the batch size
ADAPTER: Final = """
{library}

def _adapt(model):
    return _wrap_model(model, {names}, {inputs}, lambda y, samples: {result})
"""


class Batching(NamedTuple):
    """A guess at how a call holds its samples: their shape, and the axes at which an array may have it."""

    samples: tuple[int, ...]
    axes: tuple[int, ...]


class Layout(NamedTuple):
    """An array in a call or its result. `axis` counts the samples, or is None if they share the array."""

    path: Keys
    axis: int | None
    shape: tuple[int, ...]  # of one sample
    is_complex: bool


@dataclass(frozen=True)
class Signature:
    """The layout of a module's inputs and outputs, with a typical call and its result."""

    model: TorchModel
    call: Arguments
    result: Any
    inputs: Sequence[Layout]
    outputs: Sequence[Layout]

    @property
    def is_plain(self) -> bool:
        """Whether the module can be converted as it is."""
        are_positional = [one.path for one in self.inputs] == [(name,) for name in self.model.names[: len(self.call)]]
        arrays = (*self.inputs, *self.outputs)
        has_only_arrays = not isinstance(self.result, tuple | dict) or len(self.result) == len(self.outputs)
        return (
            are_positional
            and has_only_arrays
            and all(one.axis == 0 and not one.is_complex and len(one.path) < 2 for one in arrays)
        )

    @property
    def needs_adapter(self) -> bool:
        """Whether the module differs from the operators' model, which returns an array or a tuple of several."""
        return not self.is_plain or type(self.result) is not (tuple if len(self.outputs) > 1 else np.ndarray)

    @cached_property
    def adapter(self) -> str:
        """The source of the evaluator's adapter."""
        parts = (self._restore_output(number) for number in range(len(self.outputs)))
        result = _write_structure(self.result, parts)
        source = inspect.getsource(call_adapter)
        library = source[source.index("class _Fields") :]
        return ADAPTER.format(
            library=library, inputs=list(map(tuple, self.inputs)), names=self.model.names, result=result
        )

    @property
    def example(self) -> tuple[Array, ...]:
        """A few rows of each input of `build_module`'s result."""
        return tuple(one[:EXAMPLE_ROWS] for one in self.to_batches(self.model.cast(self.call)))

    def to_batches(self, call: Arguments) -> list[Array]:
        """Return the operators' inputs for a call. Raises ValueError if the call does not fit."""
        known = {one.path for one in self.inputs}
        if not known.issuperset(list_arrays(call)) or _list_constants(call) != _list_constants(self.call):
            raise ValueError("the calls to the model differ in an argument that is not an array: pass it as an array")
        return list(call_adapter._to_batches(call, self.inputs)[1])

    def build_module(self) -> nn.Module:
        """Return a module with the owner's state dict that takes and returns only real batches."""
        return self._flatten(self._unused_module)

    @cached_property
    def _unused_module(self) -> nn.Module:
        """The module before the trial, whose caches would hide weights. If its first call sets it up, the one after."""
        source, used = self.model.source, self.model.module
        fresh = TorchModel(source, self.model.example)
        if compute_checksums(fresh.module.state_dict()) != compute_checksums(used.state_dict()):
            return used
        found = list_arrays(fresh.run(self.call))
        is_repeatable = all(_is_close(found[path], y) for path, y in list_arrays(self.result).items())
        return copy_for_evaluation(source) if is_repeatable else used

    def _flatten(self, module: nn.Module) -> nn.Module:
        def run_rows(own: nn.Module, *batches: Tensor) -> tuple[Tensor, ...]:
            rows = [self._run_sample(own, sample) for sample in zip(*batches, strict=True)]
            return tuple(map(torch.stack, zip(*rows, strict=True)))

        return module if self.is_plain else replace_forward(module, run_rows)

    def reproduces(self, call: Arguments) -> bool:
        """Return whether the adapter gives the module's own result, with the samples in other batches."""
        flat = TorchModel(self._flatten(self.model.module), self.example)

        def run_in_halves(*batches: Array) -> tuple[Array, ...]:
            halves = np.array_split(range(len(batches[0])), 2)
            results = [list_arrays(flat(*(_add_two_rows(x, rows) for x in batches))).values() for rows in halves]
            return tuple(np.concatenate([y[2:] for y in parts]) for parts in zip(*results, strict=True))

        names: dict[str, Any] = {"_np": np}
        exec(self.adapter, names)  # noqa: S102  (our own code, exactly as it is published)
        found, expected = list_arrays(names["_adapt"](run_in_halves)(**call)), self.model.run(call)
        return all(_is_close(found[path], y) for path, y in list_arrays(expected).items())

    def _run_sample(self, module: nn.Module, sample: Sequence[Tensor]) -> list[Tensor]:
        tensors = {}
        for layout, real in zip(self.inputs, sample, strict=True):
            x = torch.complex(real[..., 0], real[..., 1]) if layout.is_complex else real.clone()
            tensors[layout.path] = x if layout.axis is None else x.unsqueeze(layout.axis)
        args, kwargs = self.model.unbind(map_arrays(self.call, lambda path, _: tensors[path]))
        found = list_arrays(module(*args, **kwargs))
        outputs = [found[layout.path].reshape(layout.shape) for layout in self.outputs]
        return [torch.stack([y.real, y.imag], -1) if y.is_complex() else y for y in outputs]

    def _restore_output(self, number: int) -> str:
        layout = self.outputs[number]
        code = f"(y[{number}] @ [1, 1j])" if layout.is_complex else f"y[{number}]"
        if layout.axis is None:
            return f"{code}[(0,) * len(samples)]"
        return f"_np.moveaxis({code}, 0, {layout.axis})" if layout.axis else code


def find_signature(model: TorchModel, calls: Sequence[Arguments]) -> Signature:
    """Find where the samples are in these calls, of which the last has the most arrays. Raises Invalid."""
    # Other weights show what zeros hide, such as a learned first state.
    changed = TorchModel(perturb(model.module, list_trainable(model.module), 0.1), model.example)
    candidates = list(_iter_candidates(model, calls[-1]))
    for candidate in candidates:
        with suppress(Exception):  # on a wrong layout, the owner's code may raise anything
            if all(map(replace(candidate, model=changed).reproduces, calls)):
                return candidate
    with suppress(ValueError):
        convert_module(candidates[0].build_module(), candidates[0].example)  # its errors name the cause
    raise Invalid(
        Reason.BAD_SHAPE,
        "operators cannot repeat the evaluator's calls to the module. Pass the same arrays in each call, with one row "
        "of a fixed shape per sample. An input may be None only if that means zeros",
    )


def _iter_candidates(model: TorchModel, call: Arguments) -> Iterator[Signature]:
    """Yield the possible layouts, likeliest first. In the last, the whole call is one sample."""
    result = model.run(call)
    inputs, outputs = list_arrays(call), list_arrays(result)
    if not inputs:
        raise Invalid(Reason.BAD_SHAPE, "the model is called without an array: give it an input, which it may ignore")
    if not outputs:
        why = f"the module must return a tensor, or a tuple or dict of tensors, not a {type(result).__name__}"
        raise Invalid(Reason.BAD_SHAPE, why)
    _require_small_result(outputs)
    first = np.shape(next(iter(inputs.values())))
    # The example tells how many axes count the samples. A linear layer accepts any number of them.
    rank = max(0, len(first) - model.example[0].ndim + 1) if model.example else 1
    leading_axes = Batching(first[:rank], axes=(0, 1))
    batch_first = Batching(first[:1], axes=(0, 1))
    time_first = Batching(first[1:2], axes=(1, 0))
    one_sample_of_a_batch = Batching((), axes=(0,))  # the module also takes batches
    one_sample_only = Batching((), axes=())
    for batching in dict.fromkeys([leading_axes, batch_first, time_first, one_sample_of_a_batch, one_sample_only]):
        yield Signature(model, call, result, _lay_out(inputs, *batching), _lay_out(outputs, *batching))


def _require_small_result(outputs: Mapping[Keys, Array]) -> None:
    remedy = "Pass `call=`, a torch function that returns only what the evaluator needs, such as each token's loss"
    if len(outputs) > MAX_OUTPUTS:
        raise Invalid(
            Reason.BAD_SHAPE, f"the module returns {len(outputs)} tensors, and the limit is {MAX_OUTPUTS}. {remedy}"
        )
    if (count := sum(output.size for output in outputs.values())) > MAX_RESULT_ELEMENTS:
        why = f"one call to the module returns {count:,} numbers, and the limit is {MAX_RESULT_ELEMENTS:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}. {remedy}, or use fewer samples in each call")


def _lay_out(arrays: Mapping[Keys, Any], samples: tuple[int, ...], axes: Sequence[int]) -> list[Layout]:
    """Describe arrays, whose samples start at the first of `axes` that has their shape."""
    layouts = []
    for path, array in arrays.items():
        shape = np.shape(array)
        axis = next((one for one in axes if shape[one : one + len(samples)] == samples), None)
        rest = shape if axis is None else shape[:axis] + shape[axis + len(samples) :]
        layouts.append(Layout(path, axis, rest, bool(np.iscomplexobj(array))))
    return layouts


def _add_two_rows(batch: Array, rows: Array) -> Array:
    """Return these rows after two others, which must not affect their results."""
    other = batch[:1] / 2 if batch.dtype.kind == "f" else batch[-1:]
    return np.concatenate([other, batch[[0, *rows]]])


def _list_constants(call: Arguments) -> dict[str, object]:
    return {name: value for name, value in call.items() if value is not None and not list_arrays(value)}


def _is_close(found: Array, expected: Array) -> bool:
    if np.shape(found) != expected.shape:
        return False
    limit = TOLERANCE * np.abs(np.nan_to_num(1.0 * expected, posinf=0, neginf=0)).max()
    return bool(np.isclose(found, expected, 0, limit, equal_nan=True).mean() > 0.99)  # a rare tie may fall either way


def _write_structure(result: Any, parts: Iterator[str]) -> str:
    """Return an expression that builds this structure from the expressions of its arrays."""
    if isinstance(result, Mapping):
        items = ", ".join(f"{key!r}: {_write_structure(one, parts)}" for key, one in result.items())
        return f"_Fields({{{items}}})"
    if isinstance(result, tuple):
        kind = f"_name_outputs({result._fields})" if hasattr(result, "_fields") else ""
        return f"{kind}({', '.join(_write_structure(one, parts) for one in result)},)"
    if list_arrays(result):
        return next(parts)
    return repr(result) if isinstance(result, int | str | bytes | complex) else "None"  # as for a key-value cache
