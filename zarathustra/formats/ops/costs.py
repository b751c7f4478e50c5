"""What an op yields and needs, in closed form: the terms that `layers` and `functions` compute for each op.

Time is counted in *work*: 1 is the time of one FLOP of a large float64 matrix product on the same core. So a price
holds on any machine, and follows from

    work of a sample   flops + ELEMENT_WORK * elements read, written or held + SAMPLE_CALL_WORK * sample_calls
    work of a batch    CALL_WORK * calls + STORED_WORK * stored elements, whatever the number of its samples

The constants were fitted with `benchmarks/models/costs.py`, which prints measured time against these forms.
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

ELEMENT_WORK = 64  # memory is fetched, and a large result's pages are new to the process
CALL_WORK = 80_000  # about 5 µs: torch finds the kernel and allocates the result
SAMPLE_CALL_WORK = 16_000  # the same inside a kernel that treats samples one by one
STORED_WORK = 24
MAX_GROWTH = 64  # times that an output's space may exceed its input's: cheap bytes would become costly activations


@dataclass(frozen=True)
class TensorSpec:
    """One stored tensor of an op. Buffers (running statistics) are stored but not trained."""

    name: str
    shape: Shape
    is_buffer: bool = False
    dtype: str = "F32"  # as safetensors names it; only ops of open architectures store integers: U8, U16 or I32


@dataclass(frozen=True)
class Cost:
    """What one op yields and needs. All but `calls` is for one sample."""

    shape: Shape
    flops: int  # of arithmetic; what is slower than a matrix product counts as more
    tensors: tuple[TensorSpec, ...] = ()
    workspace: int = 0  # elements held only while the op runs
    calls: int = 1  # of kernels, for a whole batch
    sample_calls: int = 0  # of kernels, for each sample again

    def compute_work(self, inputs: Sequence[Shape]) -> int:
        """Return the work for each sample, given the shapes of the op's inputs."""
        elements = sum(map(prod, inputs)) + prod(self.shape) + self.workspace
        return self.flops + ELEMENT_WORK * elements + SAMPLE_CALL_WORK * self.sample_calls

    @property
    def batch_work(self) -> int:
        """The work for each batch, in addition to that of its samples."""
        return CALL_WORK * self.calls + STORED_WORK * sum(prod(spec.shape) for spec in self.tensors)


Measure = Callable[[list[Shape], Arguments], Cost]


def require(condition: bool, message: str, shapes: list[Shape]) -> None:
    """Raise Invalid(BAD_SHAPE) unless the condition holds."""
    if not condition:
        raise Invalid(Reason.BAD_SHAPE, message, shapes=shapes)


def require_growth(before: Shape, after: Shape, shapes: list[Shape]) -> None:
    """Raise Invalid(TOO_EXPENSIVE) if an op makes far more positions than it gets."""
    if prod(after) > MAX_GROWTH * prod(before):
        raise Invalid(Reason.TOO_EXPENSIVE, "output is far larger than the input", shapes=shapes, limit=MAX_GROWTH)


def get_integer(arguments: Arguments, name: str) -> int:
    """Return an argument that the table of ops declares as an integer: it was checked when it was parsed."""
    return cast(int, arguments[name])


def get_shape(arguments: Arguments, name: str) -> Shape:
    """Return an argument that the table of ops declares as a shape."""
    return cast(Shape, arguments[name])
