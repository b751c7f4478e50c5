"""Serves a Python evaluator's calls to the model: arrays in, arrays out. Runs in the sandboxed worker."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.module_state import BatchType
from zarathustra.scoring.engines import Graph
from zarathustra.scoring.float32.graph import Graph as Float32Graph
from zarathustra.scoring.float32.plan import BoundBatch
from zarathustra.scoring.metrics import Outputs
from zarathustra.scoring.owner_code.arrays import Array, MessageBuffer, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import CALL_PREFIX, MAX_MESSAGE_BYTES, OUTPUT_PREFIX

MAX_INTEGER = 2.0**62
MAX_REPEATED_BYTES = 1 << 17  # of a call and its answer; for more, the extra copy costs what the shortcut saves

Compute = Callable[[Samples, bool], Outputs]  # `True` requests the stability check's noise, if the engine has it


@dataclass(frozen=True)
class GraphCompute:
    """The `Compute` of a bit-exact engine, which needs no stability check and so never adds noise."""

    graph: Graph

    def __call__(self, samples: Samples, is_noisy: bool) -> Outputs:
        return self.graph.run(samples)


class RepeatedCall:
    """Answers calls with the types and shapes of a validated one, by copying straight to and from the engine's memory.

    A simulator makes thousands of such calls, and validating and reshaping each would take longer than the model.
    """

    def __init__(self, call: bytes, answer: bytes, input_ids: Sequence[str], batch: BoundBatch) -> None:
        self.call, self._answer = MessageBuffer(call, 2), MessageBuffer(answer, 1)
        self.count = len(self.call.arrays[0])
        received = dict(zip(input_ids, self.call.arrays, strict=True))
        self._inputs = [(received[name].reshape(x.shape), x) for name, x in batch.inputs.items()]
        self._calls = batch.calls
        outputs = zip(batch.outputs.values(), self._answer.arrays, strict=True)
        self._outputs = [(y, sent.reshape(y.shape)) for y, sent in outputs]

    @np.errstate(all="ignore")
    def run(self) -> bytes | None:
        """Return the OUTPUT for the values in `call`, or None if an output is not finite."""
        for received, x in self._inputs:
            x[...] = received
        for call in self._calls:
            call()
        for y, sent in self._outputs:
            if np.count_nonzero(np.isfinite(y)) < y.size:
                return None
            sent[...] = y
        return bytes(self._answer.body)


class ModelCallHandler:
    """Runs a model on the inputs that a project owner's Python evaluator sends, up to a budget of `samples` samples.

    The job's cost estimate is based on that budget. Calls for the numerical stability check, which adds noise to the
    model, have a separate budget of the same size. Nothing else may use the model between two calls of one handler.
    """

    def __init__(self, architecture: Architecture, compute: Compute, *, samples: int) -> None:
        self._inputs = list(zip(architecture.inputs, architecture.taken_shapes, strict=True))
        self._returns = architecture.returns or [BatchType(shape, "float32") for shape in architecture.output_shapes]
        self._sample_bytes = 8 * sum(map(math.prod, architecture.output_shapes))
        self._min_samples = 0 if architecture.takes else 1  # a simulator may pass only its unfinished episodes
        self._compute = compute
        self._left = [samples, samples]
        returns_floats = all(returned.dtype == "float32" for returned in self._returns)
        graph = compute.graph if isinstance(compute, GraphCompute) and returns_floats else None
        self._bindable = graph if isinstance(graph, Float32Graph) else None
        self._repeated: RepeatedCall | None = None
        self._last_length = 0

    def answer(self, call: bytes) -> bytes:
        """Handle a CALL message and return the OUTPUT message. Raises Invalid with the reason if the call fails."""
        is_noisy, repeated = call[1] == 1, self._repeated
        if repeated and repeated.count <= self._left[is_noisy] and repeated.call.load(call):
            if answer := repeated.run():
                self._left[is_noisy] -= repeated.count
                return answer
            self._bindable = None  # or a model whose outputs are often infinite would run twice for each call
        self._repeated = None
        arrays = parse_arrays(call, 2)
        answer = self._compute_answer(arrays, is_noisy)
        if len(call) == self._last_length:
            self._repeated = self._prepare_repetition(call, answer, arrays)
        self._last_length = len(call)
        return answer

    def _prepare_repetition(self, call: bytes, answer: bytes, arrays: list[Array]) -> RepeatedCall | None:
        takes_floats = all(array.dtype.kind == "f" for array in arrays)  # integers are rounded twice, through float64
        if not self._bindable or not takes_floats or len(call) + len(answer) > MAX_REPEATED_BYTES:
            return None
        batch = self._bindable.bind_batch(len(arrays[0]))
        return RepeatedCall(call, answer, [item.id for item, _ in self._inputs], batch) if batch else None

    def _compute_answer(self, arrays: list[Array], is_noisy: bool) -> bytes:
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
