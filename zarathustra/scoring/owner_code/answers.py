"""Serves a Python evaluator's calls to the model: arrays in, arrays out. Runs in the sandboxed worker."""

import math
from collections.abc import Callable

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.module_state import BatchType
from zarathustra.scoring.metrics import Outputs
from zarathustra.scoring.owner_code.arrays import Array, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import CALL_PREFIX, MAX_MESSAGE_BYTES, OUTPUT_PREFIX

MAX_INTEGER = 2.0**62

Compute = Callable[[Samples, bool], Outputs]  # `True` requests the stability check's noise, if the engine has it


class ModelCallHandler:
    """Runs a model on the inputs that a project owner's Python evaluator sends, up to a budget of `samples` samples.

    The job's cost estimate is based on that budget. Calls for the numerical stability check, which adds noise to the
    model, have a separate budget of the same size.
    """

    def __init__(self, architecture: Architecture, compute: Compute, *, samples: int) -> None:
        self._inputs = list(zip(architecture.inputs, architecture.taken_shapes, strict=True))
        self._returns = architecture.returns or [BatchType(shape, "float32") for shape in architecture.output_shapes]
        self._sample_bytes = 8 * sum(map(math.prod, architecture.output_shapes))
        self._min_samples = 0 if architecture.takes else 1  # a simulator may pass only its unfinished episodes
        self._compute = compute
        self._left = [samples, samples]

    def answer(self, call: bytes) -> bytes:
        """Handle a CALL message and return the OUTPUT message. Raises Invalid with the reason if the call fails."""
        is_noisy = call[1] == 1
        arrays = parse_arrays(call, 2)
        samples, count = self._read_samples(arrays), len(arrays[0])
        self._left[is_noisy] -= count
        if self._left[is_noisy] < 0:
            raise Invalid(Reason.TOO_EXPENSIVE, "the evaluator asks for more samples than it declares")

        if count * self._sample_bytes > MAX_MESSAGE_BYTES // 2:
            raise Invalid(Reason.TOO_EXPENSIVE, "the output is too large for one call")
        outputs = self._compute(samples, is_noisy).values() if count else [np.empty(0)] * len(self._returns)
        shaped = [_restore(output, count, returned) for output, returned in zip(outputs, self._returns, strict=True)]
        return encode_arrays(OUTPUT_PREFIX, shaped)

    def call(self, *inputs: Array) -> list[Array]:
        """Answer a call from this process, with outputs that may be written to."""
        arrays = [values.astype(np.float64) if values.dtype.kind == "f" else values for values in inputs]
        answer = self.answer(encode_arrays(CALL_PREFIX + b"\0", arrays))
        return [output.copy() for output in parse_arrays(answer, 1)]

    def _read_samples(self, arrays: list[Array]) -> Samples:
        """Validate the arrays and key them by the architecture's input ids, in order. Raises Invalid(BAD_SHAPE)."""
        if len(arrays) != len(self._inputs) or len({array.shape[:1] for array in arrays}) != 1:
            raise Invalid(Reason.BAD_SHAPE, "the model takes one array for each input, with as many samples")
        samples: dict[str, Array] = {}
        for array, (item, shape) in zip(arrays, self._inputs, strict=True):
            has_shape = array.ndim and len(array) >= self._min_samples and array.shape[1:] == shape
            if not has_shape or array.dtype.kind not in ("i" if item.is_integer else "fi"):
                raise Invalid(Reason.BAD_SHAPE, "an array does not fit its input", input=item.id, shape=array.shape)
            if item.num_values and not 0 <= array.min() <= array.max() < item.num_values:  # the same for every graph
                raise Invalid(Reason.OUT_OF_RANGE, "an integer input is outside the project's range", input=item.id)
            samples[item.id] = array.astype(np.int64 if item.is_integer else np.float64).reshape(-1, *item.shape)
        return samples


def _restore(output: Array, count: int, returned: BatchType) -> Array:
    """Give a flattened output the shape and type that the model returns. Floats stay float64."""
    if returned.dtype != "float32":  # casting NaN or a huge value would depend on the CPU
        output = np.where(np.isnan(output), 0, output).clip(-MAX_INTEGER, MAX_INTEGER).astype(returned.dtype)
    return output.reshape(count, *returned.shape)
