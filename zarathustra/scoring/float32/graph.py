"""Runs a model with the float32 engine, one batch at a time. Results do not depend on the batch size."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact import functions
from zarathustra.formats.architecture import BATCH_ELEMENTS, Architecture, Node, compute_last_uses
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import RECTIFYING_OPS, Layer, Run, build_dense, prepare_input
from zarathustra.scoring.float32.reference import Array, Kernels

# The loss of a language model reads the vocabulary in chunks, so all logits are never in memory at once. The size of a
# chunk is part of the definition of the loss; the number of positions is not.
VOCABULARY_CHUNK: Final = 1024
POSITIONS: Final = 1152

Columns = NDArray[np.float64]
Tokens = NDArray[np.int64]


@dataclass(frozen=True)
class Step:
    """One node of the graph, ready to run, and the values that can be freed after it."""

    node: Node
    run: Run
    dropped: tuple[str, ...]


class Graph:
    """A model ready to run on the float32 engine. By default it uses the fastest kernels for this CPU."""

    def __init__(self, architecture: Architecture, tensors: Tensors, kernels: Kernels | None = None) -> None:
        self._architecture = architecture
        self._kernels = kernels or load_kernels()
        self._head: list[Run] = []  # a final Linear over positions, in chunks of its outputs
        nodes, rectified = _fuse_relus(architecture)
        last_use = compute_last_uses(nodes, architecture.outputs)
        self._steps: list[Step] = []
        for index, node in enumerate(nodes):
            own = {spec.name: _ensure_aligned(tensors[f"{node.owner}.{spec.name}"]) for spec in node.cost.tensors}
            layer = Layer(self._kernels, node.op, node.arguments, own, node.id in rectified, node.cost.shape)
            is_head = architecture.outputs == (node.id,) and node.op == "Linear" and len(node.cost.shape) == 2
            with np.errstate(all="ignore"):  # huge weights may overflow
                run = self._build_chunked_output_layer(layer) if is_head else OPEN_BUILDERS[node.op](layer)
            self._steps.append(Step(node, run, tuple(name for name in set(node.sources) if last_use[name] == index)))

    def run(self, samples: Samples) -> dict[str, Columns]:
        """Compute each output for all samples, flattened to samples × columns. Raises Invalid(NOT_FINITE)."""
        batches = [outputs for _, outputs in self.iter_batches(samples)]
        return {name: np.concatenate([batch[name] for batch in batches]) for name in self._architecture.outputs}

    def iter_batches(self, samples: Samples) -> Iterator[tuple[slice, dict[str, Columns]]]:
        """Yield each batch's slice of the samples and its outputs, shaped as in `run`. Raises Invalid(NOT_FINITE)."""
        for batch, inputs in self._split_batches(samples, choose_batch_size(self._architecture)):
            outputs = self.compute(inputs).items()
            yield batch, {name: _require_finite(x).reshape(len(x), -1).astype(np.float64) for name, x in outputs}

    def compute(self, samples: Samples) -> dict[str, Array]:
        """Return the outputs of one batch in their own shapes. They may hold NaN or infinity."""
        values = self._compute_values(samples, self._steps)
        return {name: values[name] for name in self._architecture.outputs}

    def iter_token_losses(self, samples: Samples, vocabulary: int) -> Iterator[tuple[slice, Callable[..., Columns]]]:
        """Run a language model in batches, and yield each batch's sample range and loss function.

        The function maps the batch's next tokens to the cross entropy of each position.

        The model's only output must be logits, and the tokens must be flat and in range. Raises Invalid(BAD_SHAPE) if a
        final Linear has a different vocabulary size. The yielded function raises Invalid(NOT_FINITE).
        """
        last = self._steps[-1].node
        if self._architecture.is_late and last.cost.shape[1] != vocabulary:  # its logits may not fit into memory
            raise Invalid(Reason.BAD_SHAPE, "target and output differ", vocabulary=vocabulary, output=last.cost.shape)
        if self._head and last.cost.shape[1] == vocabulary:
            steps, source, chunks, width = self._steps[:-1], last.sources[0], self._head, last.cost.tensors[0].shape[1]
        else:
            starts = range(0, vocabulary, VOCABULARY_CHUNK)
            chunks = [partial(_slice_vocabulary_chunk, start) for start in starts]
            steps, source, width = self._steps, last.id, vocabulary
        for batch, inputs in self._split_batches(
            samples, choose_batch_size(self._architecture, holds_outputs=not self._head)
        ):
            rows = self._compute_values(inputs, steps)[source].reshape(-1, width)
            yield batch, partial(self._compute_token_losses, chunks, rows)

    def _build_chunked_output_layer(self, layer: Layer) -> Run:
        weight, bias = layer.tensors["weight"], layer.tensors.get("bias")
        for start in range(0, len(weight), VOCABULARY_CHUNK):
            chunk = slice(start, start + VOCABULARY_CHUNK)
            part = None if bias is None else bias[chunk]
            self._head.append(build_dense(self._kernels, weight[chunk], part, rectify=layer.rectify))
        head = self._head  # not `self`: a reference cycle would keep the weights in memory
        return lambda x: np.concatenate([chunk(x) for chunk in head], axis=-1)

    def _split_batches(self, samples: Samples, size: int) -> Iterator[tuple[slice, Samples]]:
        inputs = {item.id: samples[item.id] for item in self._architecture.inputs}
        count = len(next(iter(inputs.values())))
        for start in range(0, count, size):
            batch = slice(start, min(start + size, count))
            yield batch, {name: values[batch] for name, values in inputs.items()}

    def _compute_values(self, samples: Samples, steps: Sequence[Step]) -> Mapping[str, Array]:
        """Run `steps` on a batch, and return the values that have not been freed."""
        with np.errstate(all="ignore"):  # infinity and NaN are detected in the outputs
            values = {item.id: prepare_input(self._kernels, samples[item.id]) for item in self._architecture.inputs}
            for step in steps:
                values[step.node.id] = step.run(*[values[source] for source in step.node.sources])
                for name in step.dropped:
                    del values[name]
        return values

    def _compute_token_losses(self, chunks: Sequence[Run], rows: Array, tokens: Tokens) -> Columns:
        blocks = [slice(start, start + POSITIONS) for start in range(0, len(rows), POSITIONS)]
        with np.errstate(all="ignore"):
            losses = [compute_cross_entropies(self._kernels, chunks, rows[block], tokens[block]) for block in blocks]
        return _require_finite(np.concatenate(losses))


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
    size = max(architecture.batch_size, elements // architecture.live_elements)
    if not holds_outputs:
        return size
    # `live_elements` leaves out a language model's logits, which other metrics than next_token need all at once.
    return max(1, min(size, 2 * BATCH_ELEMENTS // sum(map(prod, architecture.output_shapes))))


def _ensure_aligned(tensor: NDArray[Any]) -> NDArray[Any]:
    """Copy a tensor once if it is misaligned in its file. Otherwise NumPy would copy it for every batch."""
    return tensor if tensor.flags.aligned else tensor.copy()


def _slice_vocabulary_chunk(start: int, logits: Array) -> Array:
    return logits[:, start : start + VOCABULARY_CHUNK]


def _fuse_relus(architecture: Architecture) -> tuple[tuple[Node, ...], set[str]]:
    """Fuse each ReLU into the preceding op, if that op supports fusion and nothing else reads its output.

    Fusing saves a pass over the data and does not change the results. Returns the remaining nodes, and the ids of the
    fused nodes. A fused node takes over the id of its ReLU.
    """
    readers = Counter([*architecture.outputs, *(source for node in architecture.nodes for source in node.sources)])
    fusible = {node.id for node in architecture.nodes if node.op in RECTIFYING_OPS and readers[node.id] == 1}
    relus = {
        node.sources[0]: node.id for node in architecture.nodes if node.op == "ReLU" and node.sources[0] in fusible
    }
    rectified = set(relus.values())
    kept = (node for node in architecture.nodes if node.id not in rectified)
    return tuple(replace(node, id=relus.get(node.id, node.id)) for node in kept), rectified


def _require_finite(values: NDArray[Any]) -> NDArray[Any]:
    if not np.isfinite(values).all():
        raise Invalid(Reason.NOT_FINITE, "output holds NaN or infinity")
    return values
