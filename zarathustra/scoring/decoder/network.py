"""The forward pass of a base with an adapter, as bound calls of `DecoderKernels`. A row is one token."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.decoder.adapter import Adapter, Lora
from zarathustra.scoring.decoder.base import EMBEDDING, HEAD, STACKS, Base
from zarathustra.scoring.decoder.batches import Capacity
from zarathustra.scoring.decoder.kernels import LOGIT_CHUNK, SLOT_BLOCK, Cache, DecoderKernels, Integers, Rows
from zarathustra.scoring.decoder.matrix import Matrix, pack_panels
from zarathustra.scoring.decoder.rotary import compute_rotary_tables
from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.native import FLOAT_BYTES
from zarathustra.scoring.float32.reference import Array

BOUND_PASSES: Final = 32  # the sizes whose calls are kept
LOGITS_PART: Final = 8  # the logits take at most this part of the cache's budget, in addition to it
POSITIONS_PER_SLOT: Final = 16  # texts that share more than this gain little from larger batches


@dataclass(frozen=True)
class _Update:
    """A stack's LoRA: all its A factors as one matrix, and each scaled B factor with the columns in and out."""

    a: Any
    ranks: int  # their sum
    b: list[tuple[Any, slice, slice]]


class Network:
    """The weights, the activations and the cache of one model on one device.

    Attributes:
        capacity: The limits of a batch.
        max_logit_rows: The most rows that `choose_tokens` and `sum_exponentials` take at once.
    """

    def __init__(self, kernels: DecoderKernels[Any], base: Base, adapter: Adapter | None, max_length: int) -> None:
        self._kernels, self._config = kernels, base.config
        self._matrices = {name: kernels.load_matrix(matrix) for name, matrix in base.matrices.items()}
        self._norms = {name: self._upload(weight) for name, weight in base.norms.items()}
        self._cosines, self._sines = map(self._upload, compute_rotary_tables(base.config, max_length))
        self._rank = max(adapter.ranks.values()) if adapter else 1
        self._updates = self._load_updates(adapter) if adapter else {}
        self._passes: dict[int, Call] = {}
        self._allocate_cache(max_length)
        self._allocate_activations()
        self._allocate_logits()

    def set_slots(self, slots: Integers) -> None:
        """Start a batch, with its table of slots."""
        self._kernels.write(self._slots[: len(slots)], slots)

    def run(self, tokens: Integers, positions: Integers, starts: Integers) -> None:
        """Run up to `max_rows` rows through all layers, and add them to the cache."""
        count = self._kernels.pad_rows(len(tokens))
        for target, values in ((self._tokens, tokens), (self._positions, positions), (self._starts, starts)):
            self._kernels.write(target[:count], np.pad(values, (0, count - len(values)), "edge"))
        call = self._passes.pop(count) if count in self._passes else self._kernels.join(self._bind_layers(count))
        self._passes[count] = call  # the dictionary is in the order of last use
        if len(self._passes) > BOUND_PASSES:
            del self._passes[next(iter(self._passes))]
        call()

    def choose_tokens(self, indices: NDArray[Any]) -> Integers:
        """Return the most likely token after these rows of the last pass, or NO_TOKEN."""
        logits, chosen = self._logits[: len(indices)], self._targets[: len(indices)]
        self._run_head(indices, self._kernels.bind_argmax(logits, chosen))
        return self._kernels.read(chosen)

    def sum_exponentials(self, indices: NDArray[Any], tokens: Integers) -> Array:
        """Return the results of `bind_exponentials` for these rows of the last pass, and their next tokens."""
        count = len(indices)
        logits, targets, sums = self._logits[:count], self._targets[:count], self._sums[:count]
        self._kernels.write(targets, tokens)
        self._run_head(indices, self._kernels.bind_exponentials(logits, targets, sums))
        return self._kernels.read(sums)

    def _run_head(self, indices: NDArray[Any], last_call: Call) -> None:
        kernels, count = self._kernels, len(indices)
        taken = self._normal[:count]
        kernels.write(self._indices[:count], indices.astype(np.int32))
        calls = [
            kernels.bind_take(self._hidden, self._indices[:count], taken),
            self._bind_norm("model.norm", taken, taken),
            kernels.bind_product(taken, self._matrices[HEAD], self._logits[:count]),
        ]
        for call in (*calls, last_call):
            call()

    def _bind_layers(self, count: int) -> list[Call]:
        calls = [self._kernels.bind_embedding(self._tokens[:count], self._matrices[EMBEDDING], self._hidden[:count])]
        for number, cache in enumerate(self._caches):
            calls += self._bind_attention(f"model.layers.{number}", cache, count)
            calls += self._bind_mlp(f"model.layers.{number}", count)
        return calls

    def _bind_attention(self, layer: str, cache: Cache, count: int) -> list[Call]:
        kernels, config = self._kernels, self._config
        hidden, normal, qkv, mixed = (x[:count] for x in (self._hidden, self._normal, self._qkv, self._mixed))
        queries, keys = qkv[:, : config.query_width], qkv[:, config.query_width : -config.key_width]
        rows = Rows(self._positions[:count], self._starts[:count], self._slots)
        head_norms = {"q_norm": queries, "k_norm": keys} if config.has_head_norms else {}
        return [
            self._bind_norm(f"{layer}.input_layernorm", hidden, normal),
            *self._bind_projection(f"{layer}.qkv", normal, qkv),
            *(self._bind_norm(f"{layer}.self_attn.{name}", x, x) for name, x in head_norms.items()),
            kernels.bind_rotation(qkv, self._cosines, self._sines, rows, cache),
            kernels.bind_attention(queries, rows, cache, mixed),
            *self._bind_projection(f"{layer}.attention_output", mixed, normal),
            kernels.bind_add(normal, hidden),
        ]

    def _bind_mlp(self, layer: str, count: int) -> list[Call]:
        hidden, normal, gate_up, gated = (x[:count] for x in (self._hidden, self._normal, self._gate_up, self._gated))
        return [
            self._bind_norm(f"{layer}.post_attention_layernorm", hidden, normal),
            *self._bind_projection(f"{layer}.gate_up", normal, gate_up),
            self._kernels.bind_gate(gate_up, gated),
            *self._bind_projection(f"{layer}.down", gated, normal),
            self._kernels.bind_add(normal, hidden),
        ]

    def _bind_norm(self, name: str, x: Array, y: Array) -> Call:
        return self._kernels.bind_norm(x, self._norms[name], self._config.epsilon, y)

    def _bind_projection(self, name: str, x: Array, y: Array) -> list[Call]:
        calls = [self._kernels.bind_product(x, self._matrices[name], y)]
        if update := self._updates.get(name):
            reduced = self._reduced[: len(x), : update.ranks]
            calls.append(self._kernels.bind_product(x, update.a, reduced))
            for b, own, columns in update.b:
                calls.append(self._kernels.bind_product(reduced[:, own], b, y[:, columns], accumulate=True))
        return calls

    def _load_updates(self, adapter: Adapter) -> dict[str, _Update]:
        updates, shapes = {}, self._config.projections
        for layer in (f"model.layers.{number}" for number in range(self._config.layers)):
            for name, projections in STACKS.items():
                loras, start = {}, 0
                for projection in projections:
                    if lora := adapter.modules.get(module := f"{layer}.{projection}"):
                        loras[start] = Lora(lora.a, lora.b * np.float32(adapter.get_scale(module)))
                    start += shapes[projection][0]
                if loras:
                    updates[f"{layer}.{name}"] = self._load_update(loras)
        return updates

    def _load_update(self, loras: Mapping[int, Lora]) -> _Update:
        """Load the scaled LoRAs of a stack, given by their first columns."""
        a = self._load_matrix(np.concatenate([lora.a for lora in loras.values()]))
        b, ranks = [], 0
        for start, lora in loras.items():
            b.append((self._load_matrix(lora.b), slice(ranks, ranks + len(lora.a)), slice(start, start + len(lora.b))))
            ranks += len(lora.a)
        return _Update(a, ranks, b)

    def _load_matrix(self, weight: Array) -> Any:
        return self._kernels.load_matrix(Matrix(pack_panels(weight), len(weight)))

    def _allocate_cache(self, max_length: int) -> None:
        kernels, config = self._kernels, self._config
        affordable = kernels.cache_bytes // (FLOAT_BYTES * 2 * config.layers * config.key_width)
        useful = kernels.max_rows * max_length  # a step has one row for each text
        wanted = max(max_length, min(affordable, useful))
        slots = wanted + -wanted % SLOT_BLOCK
        self.capacity = Capacity(slots, kernels.max_rows, min(useful, POSITIONS_PER_SLOT * slots))
        self._slots = kernels.allocate((self.capacity.positions,), np.int32)
        memory = kernels.allocate((config.layers, 2, slots, config.key_width), np.float32)
        self._caches = [Cache(memory[layer, 0], memory[layer, 1], config.head_size) for layer in range(config.layers)]

    def _allocate_activations(self) -> None:
        config, rows = self._config, self._kernels.max_rows
        self._tokens, self._positions, self._starts = (self._kernels.allocate((rows,), np.int32) for _ in range(3))
        self._hidden = self._allocate(rows, config.hidden_size)
        self._normal = self._allocate(rows, config.hidden_size)
        self._qkv = self._allocate(rows, config.query_width + 2 * config.key_width)
        self._mixed = self._allocate(rows, config.query_width)
        self._gate_up = self._allocate(rows, 2 * config.intermediate_size)
        self._gated = self._allocate(rows, config.intermediate_size)
        self._reduced = self._allocate(rows, self._rank * max(map(len, STACKS.values())))

    def _allocate_logits(self) -> None:
        vocabulary = self._config.vocabulary
        affordable = self._kernels.cache_bytes // LOGITS_PART // (FLOAT_BYTES * vocabulary)
        rows = self.max_logit_rows = max(1, min(self._kernels.max_rows, affordable))
        self._indices, self._targets = (self._kernels.allocate((rows,), np.int32) for _ in range(2))
        self._logits = self._allocate(rows, vocabulary)
        self._sums = self._allocate(rows, 2 + len(range(0, vocabulary, LOGIT_CHUNK)))

    def _allocate(self, rows: int, columns: int) -> Array:
        return self._kernels.allocate((rows, columns), np.float32)

    def _upload(self, values: Array) -> Array:
        x = self._kernels.allocate(values.shape, np.float32)
        self._kernels.write(x, values)
        return x
