"""The parts of `architecture/4` that describe the owner's torch module: its tensors, inputs and outputs."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from math import prod
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import parse_count
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.operations import MAX_RANK
from zarathustra.formats.strict_json import expect_list, expect_object, validate_keys

ROLES: Final = ("parameter", "buffer", "attribute")  # an attribute is any tensor that a state dict lacks
PARAMETER, BUFFER, ATTRIBUTE = ROLES
BATCH_DTYPES: Final = ("float32", "int64", "bool")
FIXED_PREFIX: Final = "fixed:"  # of the fixed state in a base file; no node id has a colon
CALL_NOTE: Final = "call"  # in a base's metadata: the graph is not simply the module's `forward` on its inputs
# Further notes, each a JSON list: the settings of all adapters, the files of `save_pretrained`, and recorded calls.
ADAPTERS_NOTE: Final = "adapters/1"
CONFIGS_NOTE: Final = "configs/1"
LAYOUT_NOTE: Final = "layout/1"
PROBES_NOTE: Final = "probes/1"
COUNTER: Final = "num_batches_tracked"  # BatchNorm's counter affects no output, so no file has it
MAX_TENSORS: Final = 2048
MAX_SIZE: Final = 2**28  # of one axis; the engine's limits bound the total
# Up to 32 dotted parts without control characters, because the names are printed and become nested modules.
NAME: Final = re.compile(r"(?!__)[^.\x00-\x1f\x7f-\x9f]{1,64}(\.(?!__)[^.\x00-\x1f\x7f-\x9f]{1,64}){0,31}")


@dataclass(frozen=True)
class StateTensor:
    """A tensor of the owner's module. A tied tensor has several names, and files use the first."""

    names: tuple[str, ...]
    shape: Shape
    role: str = PARAMETER
    is_complex: bool = False

    @property
    def name(self) -> str:
        return self.names[0]

    @property
    def stored_shape(self) -> Shape:
        """The shape in a file, where a complex number is a last axis of two, and a scalar has one axis."""
        return (*self.shape, 2) if self.is_complex else self.shape or (1,)

    @property
    def size(self) -> int:
        return prod(self.stored_shape)


@dataclass(frozen=True)
class BatchType:
    """The dtype and per-sample shape of a batch that a module takes or returns. One number has the shape ()."""

    shape: Shape
    dtype: str = "float32"


def parse_state(weights: object, fixed: object) -> tuple[tuple[StateTensor, ...], tuple[StateTensor, ...]]:
    """Parse an architecture's `weights` and `fixed`. Raises Invalid unless one module can have all these names."""
    trained = tuple(map(_parse_tensor, expect_list(weights, "weights", low=1, high=MAX_TENSORS)))
    kept = tuple(map(_parse_tensor, expect_list(fixed, "fixed", low=0, high=MAX_TENSORS)))
    if any(one.role == ATTRIBUTE for one in trained):
        raise Invalid(Reason.BAD_ARGUMENT, "a weight must be a parameter or a buffer")
    names = [name for one in trained + kept for name in one.names]
    parents = {name[: dot.start()] for name in names for dot in re.finditer(r"\.", name)}
    if len(set(names) - parents) != len(names):
        raise Invalid(Reason.BAD_GRAPH, "a tensor's name is repeated, or is also that of a submodule")
    return trained, kept


def _parse_tensor(value: object) -> StateTensor:
    fields = expect_object(value, "a tensor")
    validate_keys(fields, "a tensor", required=("names", "shape"), optional=("role", "complex"))
    names = expect_list(fields["names"], "names", low=1, high=MAX_TENSORS)
    if not all(isinstance(name, str) and NAME.fullmatch(name) for name in names):
        raise Invalid(Reason.BAD_ARGUMENT, "a tensor's name is not a key of a state dict", name=ascii(names[0])[:64])
    role, is_complex = fields.get("role", PARAMETER), fields.get("complex", False)
    if role not in ROLES or not isinstance(is_complex, bool):
        raise Invalid(Reason.BAD_ARGUMENT, "a tensor's `role` is unknown, or its `complex` is not a boolean")
    max_rank = MAX_RANK - 1 if is_complex else MAX_RANK  # the real and imaginary parts take an axis
    shape = _parse_sizes(fields["shape"], max_rank)
    return StateTensor(tuple(map(str, names)), shape, str(role), is_complex)


def parse_batch_types(value: object, name: str, shapes: Sequence[Shape]) -> tuple[BatchType, ...]:
    """Parse `takes` or `returns`, given the shapes of the graph's inputs or outputs. Raises Invalid."""
    types = []
    for item, wanted in zip(expect_list(value, name, low=len(shapes), high=len(shapes)), shapes, strict=True):
        fields = expect_object(item, f"an entry of {name}")
        validate_keys(fields, f"an entry of {name}", required=("shape", "dtype"))
        if fields["dtype"] not in BATCH_DTYPES:
            raise Invalid(Reason.BAD_ARGUMENT, f"a dtype in {name} is not one of {', '.join(BATCH_DTYPES)}")
        shape = _parse_sizes(fields["shape"], MAX_RANK - 1)
        if (shape or (1,)) != wanted:
            raise Invalid(Reason.BAD_SHAPE, f"a shape in {name} differs from the graph's", found=shape, wanted=wanted)
        types.append(BatchType(shape, str(fields["dtype"])))
    return tuple(types)


def _parse_sizes(value: object, max_rank: int) -> Shape:
    sizes = expect_list(value, "shape", low=0, high=max_rank)
    return tuple(parse_count(size, "a size", high=MAX_SIZE) for size in sizes)
