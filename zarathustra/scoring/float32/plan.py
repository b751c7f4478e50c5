"""The execution plan of a graph: its steps and memory layouts are fixed once, and all values live in one arena.

A value has the layout that its price assumes, if the price assumes one. A step holds at most twice the graph's live
elements: those that the price counts, and either copies of them in another layout or the results of fused ops.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from threading import Lock
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.nodes import Input, Node
from zarathustra.formats.ops.float32_prices import CALL, Layout
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.arena import Arena, Call
from zarathustra.scoring.float32.chains import is_elementwise
from zarathustra.scoring.float32.native import NativeKernels
from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import Layer, Run, prepare_input
from zarathustra.scoring.float32.planner import Planner, choose_order
from zarathustra.scoring.float32.reference import Array, Kernels
from zarathustra.scoring.float32.steps import PLANNERS
from zarathustra.scoring.float32.values import Order, Step, Value, move_last, plain

BATCH_SIZES: Final = 3  # whose bound calls are kept: a full batch, and the last ones of a few rounds
BINDING_WORK: Final = 4 * CALL  # to bind the calls of a node, for its result and each of its inputs
PRICED_ORDERS: Final[Mapping[Layout, Callable[[int], Order]]] = {Layout.PLAIN: plain, Layout.CHANNELS_LAST: move_last}


@dataclass(frozen=True)
class Program:
    """A plan for one batch size: fill `inputs`, make the calls, and read `outputs`."""

    inputs: Sequence[Array]
    calls: Sequence[Call]
    outputs: Sequence[Array]


@dataclass(frozen=True)
class BoundBatch:
    """A program for exactly one batch size, by the ids of its values. Inputs that the graph never reads are missing."""

    inputs: Mapping[str, Array]
    calls: Sequence[Call]
    outputs: Mapping[str, Array]


class Plan:
    """The nodes of a graph, compiled for one implementation of the kernels."""

    def __init__(
        self, kernels: Kernels, inputs: Sequence[Input], nodes: Sequence[Node], outputs: Sequence[str], tensors: Tensors
    ) -> None:
        read = {*outputs, *(source for node in nodes for source in node.sources)}
        self._inputs = {item.id: create_input(item) for item in inputs if item.id in read}
        self._kernels, self._integers = kernels, {item.id for item in inputs if item.is_integer}
        planner, values = Planner(kernels), dict(self._inputs)
        for name in [name for name in self._inputs if name not in self._integers]:
            planner.flush_in_place(values[name])
        with np.errstate(all="ignore"):  # huge weights may overflow
            for node in nodes:
                sources = [values[source] for source in node.sources]
                values[node.id] = plan_node(planner, node, build_layer(kernels, node, tensors), sources)
        self._outputs = {name: values[name] for name in outputs}
        self._steps = planner.finish(self._outputs.values())
        self._programs: dict[int, Program] = {}
        values_per_batch = sum(1 + len(node.sources) for node in nodes)
        sample_work = max(1, sum(node.work for node in nodes))
        self._max_padding = BINDING_WORK * values_per_batch // sample_work  # the samples that cost as much as binding
        self._cheap_padding = CALL * values_per_batch // sample_work  # and those that cost as much as making the calls
        self._arena, self._lock = Arena(self._programs.clear), Lock()

    @property
    def arena_bytes(self) -> int:
        return self._arena.memory.nbytes

    @np.errstate(all="ignore")  # cheaper as a decorator, which matters for a simulator's many small calls
    def run(self, samples: Samples) -> dict[str, Array]:
        """Return the outputs of one batch, in any memory layout. They may hold NaN or infinity."""
        with self._lock:
            count = len(samples[next(iter(self._inputs))])
            program = self._get_program(count)
            for name, target in zip(self._inputs, program.inputs, strict=True):
                self._write_input(samples[name], target[:count], is_integer=name in self._integers)
                if count < len(target):
                    target[count:] = 0  # leftovers would be invalid indices
            for call in program.calls:
                call()
            return {name: x[:count].copy("K") for name, x in zip(self._outputs, program.outputs, strict=True)}

    def bind_batch(self, count: int) -> BoundBatch | None:
        """Return what `run` does for `count` samples, or None if an input holds integers, which need checking.

        The result is valid until this plan is next used, and only one thread may use the two.
        """
        if self._integers:
            return None
        program = self._get_program(count)
        padding = [partial(target[count:].fill, 0) for target in program.inputs if count < len(target)]
        inputs = {name: x[:count] for name, x in zip(self._inputs, program.inputs, strict=True)}
        outputs = {name: x[:count] for name, x in zip(self._outputs, program.outputs, strict=True)}
        return BoundBatch(inputs, [*padding, *program.calls], outputs)

    def _write_input(self, values: NDArray[Any], target: Array, *, is_integer: bool) -> None:
        if is_integer:
            values, target = prepare_input(self._kernels, values), _view_integers(target)
        target[...] = values.reshape(target.shape)

    def _get_program(self, samples: int) -> Program:
        """Return a program for at least this many samples. A batch is padded if that is faster than binding one."""
        if samples in self._programs:
            return self._programs[samples]
        is_full = len(self._programs) == BATCH_SIZES
        # A simulator repeats its small batches, so a program that saves half of their work is worth a free slot.
        max_padding = self._max_padding if is_full else min(self._max_padding, max(self._cheap_padding, samples - 1))
        if fitting := [size for size in self._programs if 0 <= size - samples <= max_padding]:
            return self._programs[min(fitting)]
        if is_full:
            del self._programs[min(self._programs)]
        self._programs[samples] = self._bind(samples)
        return self._programs[samples]

    def _bind(self, samples: int) -> Program:
        inputs: list[Array] = []
        outputs: list[Array] = []
        first, last = (
            Step(tuple(values.values()), partial(_collect, views))
            for values, views in ((self._inputs, inputs), (self._outputs, outputs))
        )
        steps, calls = [first, *self._steps, last], []
        sizes = [_list_sizes(step, samples) for step in steps]
        for step, (moves, memories) in zip(steps, self._arena.divide(sizes), strict=True):
            views = [x.view(memories[x.buffer], samples) for x in step.values]
            calls += [*moves, *step.bind(*views, *([memories[step]] if step.workspace else []))]
        return Program(inputs, calls, outputs)


def create_input(item: Input) -> Value:
    return Value.create((*item.shape, 2) if item.is_integer else item.shape)  # an int64 takes the room of two floats


def _view_integers(x: Array) -> NDArray[Any]:
    return x.view(np.int64)[..., 0]


def _collect(views: list[Array], *arrays: Array) -> list[Call]:
    views += arrays
    return []


def _list_sizes(step: Step, samples: int) -> dict[object, int]:
    sizes: dict[object, int] = {x.buffer: samples * x.buffer.size for x in step.values}
    return sizes | {step: step.workspace(samples)} if step.workspace else sizes


def build_layer(kernels: Kernels, node: Node, tensors: Tensors) -> Layer:
    own = {spec.name: _ensure_aligned(tensors[f"{node.owner}.{spec.name}"]) for spec in node.cost.tensors}
    return Layer(kernels, node.op, node.arguments, own, shape=node.cost.shape)


def _ensure_aligned(tensor: NDArray[Any]) -> NDArray[Any]:
    """Copy a tensor once if it is misaligned in its file. Otherwise NumPy would copy it for every batch."""
    return tensor if tensor.flags.aligned else tensor.copy()


def plan_node(planner: Planner, node: Node, layer: Layer, inputs: Sequence[Value]) -> Value:
    priced = PRICED_ORDERS[node.layout](len(layer.shape)) if node.layout in PRICED_ORDERS else None
    if isinstance(layer.kernels, NativeKernels):
        if is_elementwise(layer):
            inputs = [x.reshape(layer.shape) or x for x in inputs]  # a Lookup adds an axis of size 1
            return planner.add_elementwise(layer, inputs, priced or choose_order(inputs))
        if node.op in PLANNERS and (value := PLANNERS[node.op](planner, layer, *inputs)):
            return planner.arrange(value, priced) if priced and not value.is_broadcast else value
    return _plan_definition(planner, layer, inputs, priced or _guess_order(layer))


def _guess_order(layer: Layer) -> Order:
    """Return the layout in which the definition of an op returns its result, where the price does not know it."""
    if layer.op == "LogSoftmax":
        return move_last(len(layer.shape), max(layer["dim"] - 1, -1) % len(layer.shape))
    return (move_last if layer.op == "GroupNorm" else plain)(len(layer.shape))


def _plan_definition(planner: Planner, layer: Layer, inputs: Sequence[Value], order: Order) -> Value:
    """Plan an op by its definition. All of its temporary arrays are freed at once, so they cannot fragment the heap."""
    run = OPEN_BUILDERS[layer.op](layer)

    def bind(*arrays: Array) -> list[Call]:
        given = [_view_integers(arrays[0])] if layer.op == "Embedding" else arrays[:-1]
        return [partial(_run_definition, run, given, arrays[-1])]

    return planner.add(Step((*inputs, Value.create(layer.shape, order)), bind))


def _run_definition(run: Run, inputs: Sequence[NDArray[Any]], y: Array) -> None:
    y[...] = run(*inputs)
