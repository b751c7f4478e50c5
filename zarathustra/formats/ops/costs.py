"""Types and constants of the op cost model. `layers` and `functions` compute a `Cost` for each op.

Time is measured in *work*, where 1 is the time of one FLOP of a large float64 matrix product on the same core. This
makes a cost estimate (a "price") valid on any machine:

    work per sample   flops + ELEMENT_WORK * elements read, written or held + SAMPLE_CALL_WORK * sample_calls
    work per batch    CALL_WORK * calls + STORED_WORK * stored elements, regardless of the batch size

The constants were fitted with `benchmarks/models/costs.py`, which compares measured times with these formulas.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import prod
from typing import cast

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

Shape = tuple[int, ...]
ArgumentValue = bool | int | float | Shape
Arguments = Mapping[str, ArgumentValue]

ELEMENT_WORK = 64  # memory traffic, plus page faults for large results
CALL_WORK = 80_000  # about 5 µs for torch to dispatch the kernel and allocate the result
SAMPLE_CALL_WORK = 16_000  # the same overhead inside a kernel that loops over samples
STORED_WORK = 24
MAX_GROWTH = 64  # maximum ratio of output to input positions; otherwise a tiny file could demand huge activations


@dataclass(frozen=True)
class TensorSpec:
    """One stored tensor of an op. Buffers (running statistics) are stored but not trained."""

    name: str
    shape: Shape
    is_buffer: bool = False
    dtype: str = "F32"  # as safetensors names it; only ops of open architectures store integers: U8, U16 or I32


@dataclass(frozen=True)
class Cost:
    """An op's output shape, stored tensors and cost. All counts except `calls` are per sample."""

    shape: Shape
    flops: int  # arithmetic that is slower than a matrix product counts as several FLOPs
    tensors: tuple[TensorSpec, ...] = ()
    workspace: int = 0  # elements held only while the op runs
    calls: int = 1  # kernel calls per batch
    sample_calls: int = 0  # additional kernel calls per sample

    def compute_work(self, inputs: Sequence[Shape]) -> int:
        """Estimate the op's compute cost per sample, in FLOP equivalents, given the shapes of its inputs."""
        elements = sum(map(prod, inputs)) + prod(self.shape) + self.workspace
        return self.flops + ELEMENT_WORK * elements + SAMPLE_CALL_WORK * self.sample_calls

    @property
    def batch_work(self) -> int:
        """The op's fixed compute cost per batch, in FLOP equivalents. It is added to the cost of the samples."""
        return CALL_WORK * self.calls + STORED_WORK * sum(prod(spec.shape) for spec in self.tensors)


Measure = Callable[[list[Shape], Arguments], Cost]


def require(condition: bool, message: str, shapes: list[Shape]) -> None:
    """Raise Invalid(BAD_SHAPE) unless the condition holds."""
    if not condition:
        raise Invalid(Reason.BAD_SHAPE, message, shapes=shapes)


def require_growth(before: Shape, after: Shape, shapes: list[Shape]) -> None:
    """Raise Invalid(TOO_EXPENSIVE) if an op's output has over MAX_GROWTH times as many positions as its input."""
    if prod(after) > MAX_GROWTH * prod(before):
        raise Invalid(Reason.TOO_EXPENSIVE, "output is far larger than the input", shapes=shapes, limit=MAX_GROWTH)


def get_integer(arguments: Arguments, name: str) -> int:
    """Return an op's integer argument. Its type was already validated during parsing."""
    return cast(int, arguments[name])


def get_shape(arguments: Arguments, name: str) -> Shape:
    """Return an op's shape argument. Its type was already validated during parsing."""
    return cast(Shape, arguments[name])
