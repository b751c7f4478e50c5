"""Operator fusion: consecutive elementwise ops become one chain of instructions, which `kernels/chain.c` runs.

Each instruction rounds and flushes like the op in `ops` or `open_ops` that it comes from, so fusion changes no bit.
"""

import ctypes
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial, reduce
from math import inf
from typing import Final

import numpy as np

from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.native import Ending, NativeInstruction, NativeKernels
from zarathustra.scoring.float32.ops import Layer, fold_batch_norm
from zarathustra.scoring.float32.reference import ACTIVATIONS, COMBINATIONS, Array, flush
from zarathustra.scoring.float32.values import Buffer, Order, Step, Value, get_strides, merge_axes

OPS: Final = (
    *(*ACTIVATIONS, *COMBINATIONS, "Div", "Affine", "Scale", "Fused", "Clip", "LeakyReLU", "FillNaN", "Where", "Match"),
    *("Exp", "Log", "Sqrt", "Reciprocal", "Round", "Load"),
)
MAX_INSTRUCTIONS: Final = 48
NODE_INSTRUCTIONS: Final = 15  # at most, for a sum of eight inputs
MAX_MATCHES: Final = 8  # a Lookup with more keys is a binary search


@dataclass(frozen=True, eq=False)
class Instruction:
    """One elementwise operation. A `Load` reads `source`: a value, or a constant that all samples share."""

    op: str
    operands: tuple["Instruction", ...] = ()
    numbers: tuple[float, ...] = ()
    source: Value | Array | None = None


class Chain:
    """Elementwise ops on values of one size, optionally behind a product.

    `head` is the product's step. Its last value is its result, and its `bind` also takes an `ending`.
    """

    def __init__(self, kernels: NativeKernels, size: int, head: Step | None = None) -> None:
        self._kernels, self._size, self._head = kernels, size, head
        self._instructions: list[Instruction] = []
        self._known: dict[Buffer, Instruction] = {}  # the buffers that are loaded or computed, in their memory order
        self._results: dict[Instruction, Value] = {}
        if head:
            self._record(self._load(head.values[-1], head.values[-1].order), head.values[-1])

    @property
    def reads(self) -> list[Value]:
        """The values that come from earlier steps."""
        loaded = [one.source for one in self._instructions[bool(self._head) :] if isinstance(one.source, Value)]
        return [*(self._head.values[:-1] if self._head else ()), *loaded]

    def accepts(self, inputs: Sequence[Value], result: Value) -> bool:
        """Return whether a node fits, and reads this chain's results only at the element that it computes."""
        own = {value.buffer for value in self._results.values()}
        has_room = len(self._instructions) + NODE_INSTRUCTIONS <= MAX_INSTRUCTIONS
        is_aligned = all(x.strides == result.strides for x in inputs if x.buffer in own)
        return result.buffer.size == self._size and has_room and is_aligned

    def append(self, layer: Layer, inputs: Sequence[Value], result: Value) -> None:
        order = result.order

        def load_constant(values: Array) -> Instruction:
            flushed = layer.flush(np.ascontiguousarray(values.transpose(order)))
            return Instruction("Load", source=np.broadcast_to(flushed, [result.shape[axis] for axis in order]))

        last = TRANSLATORS[layer.op](layer, load_constant, *(self._load(x, order) for x in inputs))
        self._add(last)
        self._record(last, result)

    def _load(self, x: Value, order: Order) -> Instruction:
        if x.has_order(order) and x.buffer in self._known:
            return self._known[x.buffer]
        load = Instruction("Load", source=x.permute(order))
        self._add(load)
        if x.has_order(order):
            self._known[x.buffer] = load
        return load

    def _add(self, instruction: Instruction) -> None:
        if instruction not in self._instructions:
            for operand in instruction.operands:
                self._add(operand)
            self._instructions.append(instruction)

    def _record(self, instruction: Instruction, result: Value) -> None:
        self._known[result.buffer], self._results[instruction] = instruction, result

    def finish(self, needed: Collection[Buffer]) -> Step:
        """Return the step that computes the chain, and stores those of its results that are `needed`."""
        stored = {one: value for one, value in self._results.items() if value.buffer in needed}
        memories: dict[Instruction, Value | Array | None] = {one: one.source for one in self._instructions}
        memories |= stored
        if self._head is None:
            values = tuple(x for x in memories.values() if isinstance(x, Value))
            return Step(values, partial(self._bind_alone, memories))

        instructions, ending = self._instructions, (False, inf)
        if instructions[0] not in stored and (ceiling := _find_ceiling(instructions)) is not None:
            del memories[instructions[0]]
            instructions, ending = instructions[1:], (True, ceiling)
        # A result that only the chain reads is written where the last instruction will replace it.
        target = stored.get(instructions[0]) or stored[instructions[-1]]
        result = replace(self._head.values[-1], buffer=target.buffer)
        memories[instructions[0]] = result.permute(result.order)
        values = (*self._head.values[:-1], result, *(x for x in memories.values() if isinstance(x, Value)))
        return Step(values, partial(_bind_behind, self._head, ending, memories), self._head.workspace)

    def _bind_alone(self, memories: Mapping[Instruction, Value | Array | None], *arrays: Array) -> list[Call]:
        chain = _encode(memories, arrays)
        return [self._kernels.bind("run_chain", chain, len(chain), 0, len(arrays[0]) * self._size)]


def _find_ceiling(instructions: Sequence[Instruction]) -> float | None:
    """Return the upper limit of a ReLU or ReLU6 that is the only reader of a product, if there is one."""
    readers = [one for one in instructions if instructions[0] in one.operands]
    if not readers or readers != instructions[1:2]:
        return None
    if readers[0].op == "Clip" and readers[0].numbers[0] == 0 <= readers[0].numbers[1]:
        return readers[0].numbers[1]
    return inf if readers[0].op == "ReLU" else None


def _bind_behind(
    head: Step, limits: tuple[bool, float], memories: Mapping[Instruction, Value | Array | None], *arrays: Array
) -> Sequence[Call]:
    own = len(head.values)
    end = len(arrays) - 1 if head.workspace else len(arrays)  # a workspace is the last array
    chain = _encode(memories, arrays[own:end])
    ending = Ending(*limits, chain, len(chain) if len(chain) > 1 else 0)
    return head.bind(*arrays[:own], *arrays[end:], ending=ending)


def _encode(
    memories: Mapping[Instruction, Value | Array | None], arrays: Sequence[Array]
) -> "ctypes.Array[NativeInstruction]":
    """Convert instructions to C. `arrays` has a view for each value among the memories. The first one always loads."""
    numbers = {one: number for number, one in enumerate(memories)}
    chain, views = (NativeInstruction * len(memories))(), iter(arrays)
    for (one, memory), encoded in zip(memories.items(), chain, strict=True):
        x = next(views) if isinstance(memory, Value) else memory
        encoded.memory = None if x is None else x.ctypes.data
        if x is None or (one.op != "Load" and numbers[one]):
            encoded.op, encoded.numbers = OPS.index(one.op), one.numbers
            encoded.operands = tuple(numbers[operand] for operand in one.operands)
            continue
        x = x if isinstance(memory, Value) else np.broadcast_to(x, (len(arrays[0]), *x.shape))
        axes = merge_axes(x.shape, get_strides(x))[::-1] or [(1, 1)]
        encoded.op, encoded.rank = OPS.index("Load"), len(axes)
        encoded.size, encoded.step = zip(*axes, strict=True)
    return chain


# --- the instructions of each op ---

LoadConstant = Callable[[Array], Instruction]


def is_elementwise(layer: Layer) -> bool:
    if layer.op == "Lookup":
        return layer["width"] == 1 and layer["keys"] <= MAX_MATCHES
    return layer.op in TRANSLATORS


def _translate_function(layer: Layer, _: LoadConstant, *inputs: Instruction) -> Instruction:
    names = [name for name in ("low", "high", "value", "negative_slope") if name in layer.arguments]
    return Instruction(layer.op, inputs, _to_numbers(*(layer.arguments[name] for name in names)))


def _to_numbers(*numbers: object) -> tuple[float, ...]:
    return tuple(flush(np.array(numbers, np.float32)).tolist())


def _translate_combination(layer: Layer, _: LoadConstant, *inputs: Instruction) -> Instruction:
    return reduce(lambda first, second: Instruction(layer.op, (first, second)), inputs)


def _translate_affine(layer: Layer, load: LoadConstant, x: Instruction) -> Instruction:
    scale, shift = (layer.tensors.get(name) for name in ("scale", "shift"))
    if all(tensor.size == 1 for tensor in layer.tensors.values()):
        numbers = _to_numbers(1 if scale is None else scale.item(), 0 if shift is None else shift.item())
        return Instruction("Scale", (x,), numbers)
    constants = [load(tensor) for tensor in (scale, shift) if tensor is not None]
    return Instruction("Mul" if shift is None else "Add" if scale is None else "Affine", (x, *constants))


def _translate_batch_norm(layer: Layer, load: LoadConstant, x: Instruction) -> Instruction:
    shape = (-1, *[1] * (len(layer.shape) - 1))
    return Instruction("Fused", (x, *(load(factor.reshape(shape)) for factor in fold_batch_norm(layer))))


def _translate_position_embedding(layer: Layer, load: LoadConstant, x: Instruction) -> Instruction:
    return Instruction("Add", (x, load(layer.tensors["weight"][: layer.shape[0]])))


def _translate_lookup(layer: Layer, load: LoadConstant, x: Instruction) -> Instruction:
    *values, default = _to_numbers(*layer.tensors["value"].ravel())
    result = load(np.full([1] * len(layer.shape), default, np.float32))
    for numbers in zip(layer.tensors["key"].tolist(), values, strict=True):
        result = Instruction("Match", (x, result), numbers)
    return result


FUNCTIONS: Final = ("Div", "Clip", "LeakyReLU", "FillNaN", "Where", "Exp", "Log", "Sqrt", "Reciprocal", "Round")
TRANSLATORS: Final[dict[str, Callable[..., Instruction]]] = {
    "BatchNorm1d": _translate_batch_norm,
    "BatchNorm2d": _translate_batch_norm,
    "Affine": _translate_affine,
    "PosEmbedding": _translate_position_embedding,
    "Lookup": _translate_lookup,
}
TRANSLATORS.update(dict.fromkeys((*ACTIVATIONS, *FUNCTIONS), _translate_function))
TRANSLATORS.update(dict.fromkeys(COMBINATIONS, _translate_combination))
