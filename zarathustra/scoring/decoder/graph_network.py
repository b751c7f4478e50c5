"""The forward pass of a traced language model with a key-value cache. A row is one token.

The float32 engine runs each stage of a `CachedGraph`, and the decoder's kernels run the attention between them.
"""

from collections.abc import Mapping
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.cached_graph import CachedAttention, CachedGraph, Stage, Table
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.decoder.batches import Capacity
from zarathustra.scoring.decoder.kernels import LOGIT_CHUNK, SLOT_BLOCK, Cache, Integers, Rows
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.plan import Plan
from zarathustra.scoring.float32.reference import Array, Kernels


class GraphNetwork:
    """A `ForwardPass` on the CPU, for texts of up to `max_length` tokens."""

    def __init__(
        self, kernels: ReferenceKernels, stage_kernels: Kernels, graph: CachedGraph, tensors: Tensors, max_length: int
    ) -> None:
        self._kernels, self._graph = kernels, graph
        rows = self.max_logit_rows = min(kernels.max_rows, graph.max_rows)
        useful = rows * max_length  # a step has one row for each text
        slots = min(graph.cached_tokens, useful)
        slots += -slots % SLOT_BLOCK
        self.capacity = Capacity(slots, rows, useful)

        def build_plan(stage: Stage) -> Plan:
            return Plan(stage_kernels, stage.inputs, stage.nodes, stage.outputs, tensors)

        zeros: dict[str, NDArray[Any]] = {item.id: np.zeros((1, *item.shape)) for item in graph.setup.inputs}
        sources = {**tensors, **(build_plan(graph.setup).run(zeros) if graph.setup.outputs else {})}
        tables = (*graph.body_tables.values(), *graph.head_tables.values())
        self._tables = {table.source: np.ascontiguousarray(sources[table.source]) for table in tables}
        self._body = [
            build_plan(part) if isinstance(part, Stage) else _Attention(kernels, part, slots, max_length)
            for part in graph.body
        ]
        self._head = build_plan(graph.head)
        self._slots, self._hidden = np.empty(0, np.int32), np.empty(0, np.float32)

    def set_slots(self, slots: Integers) -> None:
        self._slots = slots

    def run(self, tokens: Integers, positions: Integers, starts: Integers) -> None:
        rows = Rows(np.array(positions, np.int32), np.array(starts, np.int32), self._slots)
        values = self._look_up(self._graph.body_tables, positions)
        values[self._graph.tokens] = tokens.astype(np.float32)
        for part in self._body:
            values |= part.run(values) if isinstance(part, Plan) else part.run(values, rows)
        self._hidden = values[self._graph.hidden]

    def choose_tokens(self, indices: NDArray[Any]) -> Integers:
        chosen = np.empty(len(indices), np.int32)
        self._kernels.bind_argmax(self._compute_logits(indices), chosen)()
        return chosen

    def sum_exponentials(self, indices: NDArray[Any], tokens: Integers) -> Array:
        chunks = len(range(0, self._graph.vocabulary, LOGIT_CHUNK))
        sums = np.empty((len(indices), 2 + chunks), np.float32)
        self._kernels.bind_exponentials(self._compute_logits(indices), tokens, sums)()
        return sums

    def _compute_logits(self, indices: NDArray[Any]) -> Array:
        values = self._look_up(self._graph.head_tables, np.zeros(len(indices), np.int32))
        values[self._graph.head.inputs[0].id] = self._hidden[indices]
        (logits,) = self._head.run(values).values()
        return np.ascontiguousarray(logits.reshape(len(indices), -1))

    def _look_up(self, tables: Mapping[str, Table], positions: Integers) -> dict[str, NDArray[Any]]:
        """Return each table's part for each row. A broadcast table has only the position 0."""
        return {
            name: self._tables[source].reshape(shape)[:, positions % shape[1]].swapaxes(0, 1)
            for name, (source, shape) in tables.items()
        }


class _Attention:
    """One attention with its cache."""

    def __init__(self, kernels: ReferenceKernels, node: CachedAttention, slots: int, max_length: int) -> None:
        self._kernels, self._node = kernels, node
        keys, values = kernels.allocate((2, slots, node.key_width), np.float32)
        self._cache = Cache(keys, values, node.head_size)
        # Only the rotation writes to a cache. The graph has rotated its keys itself, so all angles here are zero.
        self._sines = np.zeros((max_length, node.head_size // 2), np.float32)
        self._cosines = np.ones_like(self._sines)

    def run(self, values: Mapping[str, Array], rows: Rows) -> dict[str, Array]:
        count, width = len(rows.positions), self._node.query_width
        qkv = np.ascontiguousarray(np.hstack([values[name].reshape(count, -1) for name in self._node.sources]))
        mixed = np.empty((count, width), np.float32)
        self._kernels.bind_rotation(qkv, self._cosines, self._sines, rows, self._cache)()
        self._kernels.bind_attention(qkv[:, :width], rows, self._cache, mixed)()
        return {self._node.id: mixed}
