"""Serves a Python evaluator's calls to the model: arrays in, arrays out. Runs in the sandboxed worker."""

import math
from collections.abc import Callable

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.scoring.metrics import Outputs
from zarathustra.scoring.owner_code.arrays import Array, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES, Kind

Compute = Callable[[Samples, bool], Outputs]  # `True` requests the stability check's noise, if the engine has it


class ModelCallHandler:
    """Runs a model on the inputs that a project owner's Python evaluator sends, up to a budget of `samples` samples.

    The job's cost estimate is based on that budget. Calls for the numerical stability check, which adds noise to the
    model, have a separate budget of the same size.
    """

    def __init__(self, architecture: Architecture, compute: Compute, *, samples: int) -> None:
        self._architecture = architecture
        self._compute = compute
        self._left = [samples, samples]

    def answer(self, call: bytes) -> bytes:
        """Handle a CALL message and return the OUTPUT message. Raises Invalid with the reason if the call fails."""
        is_noisy = call[1] == 1
        samples = self._read_samples(parse_arrays(call, 2))
        count = len(next(iter(samples.values())))
        self._left[is_noisy] -= count
        if self._left[is_noisy] < 0:
            raise Invalid(Reason.TOO_EXPENSIVE, "the evaluator asks for more samples than it declares")

        shapes = [(count, *shape) for shape in self._architecture.output_shapes]
        if 8 * sum(map(math.prod, shapes)) > MAX_MESSAGE_BYTES // 2:
            raise Invalid(Reason.TOO_EXPENSIVE, "the output is too large for one call")
        outputs = self._compute(samples, is_noisy).values()
        shaped = [output.reshape(shape) for output, shape in zip(outputs, shapes, strict=True)]
        return encode_arrays(bytes([Kind.OUTPUT]), shaped)

    def _read_samples(self, arrays: list[Array]) -> Samples:
        """Validate the arrays and key them by the architecture's input ids, in order. Raises Invalid(BAD_SHAPE)."""
        inputs = self._architecture.inputs
        if len(arrays) != len(inputs) or len({array.shape[:1] for array in arrays}) != 1:
            raise Invalid(Reason.BAD_SHAPE, "the model takes one array for each input, with as many samples")
        for array, item in zip(arrays, inputs, strict=True):
            if array.shape[1:] != item.shape or not array.size or (item.is_integer and array.dtype != np.int64):
                raise Invalid(Reason.BAD_SHAPE, "an array does not fit its input", input=item.id, shape=array.shape)
            if item.num_values and not 0 <= array.min() <= array.max() < item.num_values:  # the same for every graph
                raise Invalid(Reason.OUT_OF_RANGE, "an integer input is outside the project's range", input=item.id)
        return {
            item.id: array.astype(np.int64) if item.is_integer else array.astype(np.float64)
            for array, item in zip(arrays, inputs, strict=True)
        }
