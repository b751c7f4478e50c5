"""Runs a model with the float32 engine, one batch at a time. Results do not depend on the batch size."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact import functions
from zarathustra.formats.architecture import BATCH_ELEMENTS, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.ops import Layer, Run, build_dense
from zarathustra.scoring.float32.plan import BoundBatch, Plan, build_layer
from zarathustra.scoring.float32.reference import Array, Kernels

# The loss of a language model reads the vocabulary in chunks, so all logits are never in memory at once. The size of a
# chunk is part of the definition of the loss; the number of positions is not.
VOCABULARY_CHUNK: Final = 1024
POSITIONS: Final = 1152
RECURRENT_BATCH: Final = 24  # a recurrent layer multiplies one row of each sample at a time

Columns = NDArray[np.float64]
Tokens = NDArray[np.int64]


class Graph:
    """A model ready to run on the float32 engine. By default it uses the fastest kernels for this CPU."""

    def __init__(self, architecture: Architecture, tensors: Tensors, kernels: Kernels | None = None) -> None:
        self._architecture = architecture
        self._kernels = kernels or load_kernels()
        self._batch_size = choose_batch_size(architecture)
        self._head: list[Run] = []  # a final Linear over positions, in chunks of its outputs
        nodes, outputs, last = architecture.nodes, architecture.outputs, architecture.nodes[-1]
        if architecture.has_lazy_logits:
            self._head = _build_chunked_output_layer(build_layer(self._kernels, last, tensors))
            nodes, outputs = nodes[:-1], last.sources
        self._plan = Plan(self._kernels, architecture.inputs, nodes, outputs, tensors)

    @property
    def arena_bytes(self) -> int:
        """The memory that is reserved for the values of the largest batch so far."""
        return self._plan.arena_bytes

    def run(self, samples: Samples) -> dict[str, Columns]:
        """Compute each output for all samples, flattened to samples × columns. Raises Invalid(NOT_FINITE)."""
        if 0 < len(samples[self._architecture.inputs[0].id]) <= self._batch_size:  # a simulator makes many small calls
            return self._compute_columns(samples)
        batches = [outputs for _, outputs in self.iter_batches(samples)]
        return {name: np.concatenate([batch[name] for batch in batches]) for name in self._architecture.outputs}

    def bind_batch(self, count: int) -> BoundBatch | None:
        """Return the plan's calls for `count` samples, if `run` only adds the handling of non-finite outputs to them.

        The result is valid until this graph is next used.
        """
        if self._head or self._architecture.output_bounds or not 0 < count <= self._batch_size:
            return None
        return self._plan.bind_batch(count)

    def iter_batches(self, samples: Samples) -> Iterator[tuple[slice, dict[str, Columns]]]:
        """Yield each batch's slice of the samples and its outputs, shaped as in `run`. Raises Invalid(NOT_FINITE)."""
        for batch, inputs in self._split_batches(samples, self._batch_size):
            yield batch, self._compute_columns(inputs)

    def _compute_columns(self, samples: Samples) -> dict[str, Columns]:
        outputs = self.compute(samples).items()
        return {name: _to_columns(_require_finite(x)) for name, x in outputs}

    def compute(self, samples: Samples) -> dict[str, Array]:
        """Return the outputs of one batch in their own shapes. They may hold NaN or infinity."""
        values = self._plan.run(samples)
        if not self._head:
            return values
        (features,) = values.values()
        with np.errstate(all="ignore"):
            return {self._architecture.outputs[0]: np.concatenate([chunk(features) for chunk in self._head], axis=-1)}

    def iter_token_losses(self, samples: Samples, vocabulary: int) -> Iterator[tuple[slice, Callable[..., Columns]]]:
        """Run a language model in batches, and yield each batch's sample range and loss function.

        The function maps the batch's next tokens to the cross entropy of each position.

        The model's only output must be logits, and the tokens must be flat and in range. Raises Invalid(BAD_SHAPE) if a
        final Linear has a different vocabulary size. The yielded function raises Invalid(NOT_FINITE).
        """
        last = self._architecture.nodes[-1]
        if self._head and last.cost.shape[1] != vocabulary:  # its logits may not fit into memory
            raise Invalid(Reason.BAD_SHAPE, "target and output differ", vocabulary=vocabulary, output=last.cost.shape)
        chunks = self._head or [partial(_slice_vocabulary_chunk, n) for n in range(0, vocabulary, VOCABULARY_CHUNK)]
        width = last.cost.tensors[0].shape[1] if self._head else vocabulary
        size = choose_batch_size(self._architecture, holds_outputs=not self._head)
        for batch, inputs in self._split_batches(samples, size):
            (values,) = self._plan.run(inputs).values()
            yield batch, partial(self._compute_token_losses, chunks, values.reshape(-1, width))

    def _split_batches(self, samples: Samples, size: int) -> Iterator[tuple[slice, Samples]]:
        inputs = {item.id: samples[item.id] for item in self._architecture.inputs}
        count = len(next(iter(inputs.values())))
        for start in range(0, count, size):
            batch = slice(start, min(start + size, count))
            yield batch, {name: values[batch] for name, values in inputs.items()}

    def _compute_token_losses(self, chunks: Sequence[Run], rows: Array, tokens: Tokens) -> Columns:
        blocks = [slice(start, start + POSITIONS) for start in range(0, len(rows), POSITIONS)]
        with np.errstate(all="ignore"):
            losses = [compute_cross_entropies(self._kernels, chunks, rows[block], tokens[block]) for block in blocks]
        return _require_finite(np.concatenate(losses))


class NonFiniteGraph(Graph):
    """A graph that returns NaN and infinite outputs instead of rejecting them.

    Every NaN gets the same bits. CPUs differ in a NaN's sign, which `np.copysign` would turn into different scores.
    """

    def _compute_columns(self, samples: Samples) -> dict[str, Columns]:
        outputs = self.compute(samples).items()
        return {name: _to_columns(np.where(np.isnan(x), np.nan, x)) for name, x in outputs}


def compute_cross_entropies(kernels: Kernels, chunks: Sequence[Run], rows: Array, tokens: Tokens) -> Columns:
    """Return each row's cross entropy, log Σ exp(logits) - logits[token], one chunk of the vocabulary at a time.

    Each of `chunks` is a function that computes the rows' logits for a part of the vocabulary.
    """
    chosen, parts = np.empty(len(rows)), []
    numbers, columns = np.divmod(tokens, VOCABULARY_CHUNK)
    for number, chunk in enumerate(chunks):
        logits, is_here = chunk(rows), numbers == number
        chosen[is_here] = logits[is_here, columns[is_here]]
        parts.append(kernels.sum_exponentials(logits).T)
    maxima, sums = np.stack(parts, axis=1).astype(np.float64)
    largest = maxima.max(axis=0)
    total = np.cumsum(sums * functions.exp(np, maxima - largest), axis=0)[-1]  # cumsum has a fixed order
    losses: Columns = functions.log(np, total) + (largest - chosen)
    return losses


def choose_batch_size(architecture: Architecture, *, holds_outputs: bool = True) -> int:
    """Choose how many samples to run through the model at once.

    Large models get batches of 32 MiB, so that each weight that is read from memory serves many samples. These batches
    are larger than the compute cost estimates assume.
    """
    elements = min(architecture.parameters, 2 * BATCH_ELEMENTS)
    if any("hidden_size" in node.arguments for node in architecture.nodes):
        elements = max(elements, min(RECURRENT_BATCH * architecture.live_elements, 2 * BATCH_ELEMENTS))
    size = max(architecture.batch_size, elements // architecture.live_elements)
    if not holds_outputs:
        return size
    # `live_elements` leaves out a language model's logits, which other metrics than next_token need all at once.
    return max(1, min(size, 2 * BATCH_ELEMENTS // sum(map(prod, architecture.output_shapes))))


def _build_chunked_output_layer(layer: Layer) -> list[Run]:
    weight, bias = layer.tensors["weight"], layer.tensors.get("bias")
    chunks = [slice(start, start + VOCABULARY_CHUNK) for start in range(0, len(weight), VOCABULARY_CHUNK)]
    return [build_dense(layer.kernels, weight[chunk], None if bias is None else bias[chunk]) for chunk in chunks]


def _slice_vocabulary_chunk(start: int, logits: Array) -> Array:
    return logits[:, start : start + VOCABULARY_CHUNK]


def _to_columns(values: NDArray[Any]) -> Columns:
    return values.astype(np.float64, "C").reshape(len(values), -1)


def _require_finite(values: NDArray[Any]) -> NDArray[Any]:
    if np.count_nonzero(np.isfinite(values)) < values.size:  # faster than `all` on small arrays
        raise Invalid(Reason.NOT_FINITE, "output holds NaN or infinity")
    return values
