"""The list of steps that a graph is compiled to, and the copies between memory layouts."""

from collections import Counter
from collections.abc import Collection, Sequence
from functools import partial
from math import prod
from typing import cast

import numpy as np

from zarathustra.scoring.float32.chains import OPS, Chain
from zarathustra.scoring.float32.native import NativeKernels
from zarathustra.scoring.float32.ops import Layer
from zarathustra.scoring.float32.reference import Kernels, flush
from zarathustra.scoring.float32.values import Order, Step, Value


class Planner:
    """Collects the steps of a graph, and fuses elementwise ops into the step before them."""

    def __init__(self, kernels: Kernels) -> None:
        self._kernels = kernels
        self._steps: list[Step | Chain] = []

    @property
    def kernels(self) -> NativeKernels:
        """The C kernels. With the NumPy reference, nothing may be fused."""
        return cast(NativeKernels, self._kernels)

    def add(self, step: Step) -> Value:
        """Add a step whose last value is its result, and return that."""
        self._steps.append(step)
        return step.values[-1]

    def add_product(self, step: Step) -> Value:
        """Like `add`, for a step that can run a chain on its result."""
        self._steps.append(Chain(self.kernels, step.values[-1].buffer.size, step))
        return step.values[-1]

    def add_elementwise(self, layer: Layer, inputs: Sequence[Value], order: Order) -> Value:
        arranged = {x: x if x.is_broadcast else self.arrange(x, order) for x in dict.fromkeys(inputs)}
        inputs, result = [arranged[x] for x in inputs], Value.create(layer.shape, order)
        chain = self._steps[-1] if self._steps else None
        if not isinstance(chain, Chain) or not chain.accepts(inputs, result):
            self._steps.append(chain := Chain(self.kernels, result.buffer.size))
        chain.append(layer, inputs, result)
        return result

    def arrange(self, x: Value, order: Order) -> Value:
        """Return x in a given layout, and not broadcast. It is copied if necessary."""
        if x.has_order(order):
            return x
        values, kernels = (x, Value.create(x.shape, order)), self._kernels
        if isinstance(kernels, NativeKernels):
            return self.add(Step(values, lambda x, y: [kernels.bind_copy(x, y)]))
        return self.add(Step(values, lambda x, y: [partial(np.copyto, y, x)]))

    def flush_in_place(self, x: Value) -> None:
        kernels = self._kernels
        if isinstance(kernels, NativeKernels):
            self.add(Step((x,), lambda x: [kernels.bind("activate", OPS.index("Identity"), x, x.size, x)]))
        else:
            self.add(Step((x,), lambda x: [lambda: np.copyto(x, flush(x))]))

    def finish(self, outputs: Collection[Value]) -> list[Step]:
        reads = (step.reads if isinstance(step, Chain) else step.values for step in self._steps)
        needed = {x.buffer for values in (outputs, *reads) for x in values}
        steps, self._steps = self._steps, []  # steps refer to the planner, and a cycle would keep the weights in memory
        return [step.finish(needed) if isinstance(step, Chain) else step for step in steps]


def choose_order(inputs: Sequence[Value]) -> Order:
    """Return the layout that most elements of the inputs already have."""
    votes: Counter[Order] = Counter()
    for order in dict.fromkeys(x.order for x in inputs):
        votes[order] = sum(prod(x.shape) for x in inputs if x.has_order(order))
    return votes.most_common(1)[0][0]
