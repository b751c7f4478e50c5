"""Parser for open architectures, which fix the inputs, outputs and limits, but allow any graph per model.

    {"format": "architecture/2", "engine": "float32",
     "inputs":  [{"id": "x", "shape": [9]}, {"id": "words", "shape": [16], "dtype": "int64", "num_values": 5000}],
     "outputs": [{"id": "y", "shape": [1], "scale": 80000}],
     "ops": ["Linear", "Trees", …], "max_bytes": 16777216, "max_work": 20000000, "batch_size": 256}

`architecture/3` differs only in that `ops` may list more ops.

`max_work` limits a model's estimated compute cost ("work") per sample when it is called with `batch_size` samples. An
evaluation's cost is estimated in whole batches at that limit, so every model that passes `model_file` fits the
evaluator's budget.

`scale` is the typical size of a regression error, such as the target's standard deviation. Errors are divided by it,
which keeps the scores of raw targets within their integer range. NaN outputs count as 0, and all others are clipped
to a million times the scale.
"""

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import ClassVar, Final, TypeAlias

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import (
    ARCHITECTURE_3,
    MAX_BATCH,
    OPEN_FORMAT,
    OPEN_FORMATS,
    Architecture,
    parse_architecture,
)
from zarathustra.formats.engines import ENGINE_SPECS, FLOAT32, EngineSpec, find_engine
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, STANDARD_MODEL_BYTES
from zarathustra.formats.nodes import MAX_OUTPUTS, Input, parse_count, parse_identifier, parse_inputs, parse_shape
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.open_ops import ARCHITECTURE_2_OPS, OPEN_OPERATIONS
from zarathustra.formats.ops.prices import ScorePrice
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

REQUIRED_KEYS: Final = ("format", "engine", "inputs", "outputs", "ops", "max_bytes", "max_work")
DEFAULT_MAX_BYTES: Final = 16 * 2**20
DEFAULT_MAX_WORK: Final = 20_000_000  # half a millisecond per sample
DEFAULT_BATCH_SIZE: Final = 256
MAX_OUTPUT: Final = 1e6  # in units of the output's scale
MIN_SCALE, MAX_SCALE = 1e-9, 1e30  # the engine flushes smaller numbers to 0, and the bound must fit a float32
MAX_OPS: Final = 256


@dataclass(frozen=True)
class Output:
    id: str
    shape: Shape
    scale: float = 1.0


@dataclass(frozen=True)
class OpenArchitecture:
    """A validated open architecture, which fixes a project's inputs, outputs and limits but allows any model graph.

    Its properties mimic an `Architecture` with the maximum allowed compute cost.
    """

    inputs: tuple[Input, ...]
    output_specs: tuple[Output, ...]
    ops: frozenset[str]
    max_bytes: int
    max_work: int
    batch_size: int = DEFAULT_BATCH_SIZE
    engine: str = FLOAT32

    frozen: ClassVar[frozenset[str]] = frozenset()  # there is no base model
    is_bit_exact: ClassVar[bool] = True
    has_lazy_logits: ClassVar[bool] = False
    work: ClassVar[int] = 0  # a model may spend its whole allowance per batch, so `batch_work` has all of it

    @property
    def batch_work(self) -> int:
        return self.batch_size * self.max_work

    @property
    def engine_spec(self) -> EngineSpec:
        return ENGINE_SPECS[self.engine]

    @property
    def price(self) -> ScorePrice:
        return self.engine_spec.price

    @property
    def outputs(self) -> tuple[str, ...]:
        return tuple(output.id for output in self.output_specs)

    @property
    def output_shapes(self) -> tuple[Shape, ...]:
        return tuple(output.shape for output in self.output_specs)

    @property
    def output_bounds(self) -> tuple[float, ...]:
        return tuple(MAX_OUTPUT * output.scale for output in self.output_specs)

    def count_rows(self, input_id: str) -> int:
        """Return how many distinct values an integer input can take.

        Any Embedding that it feeds needs at least that many rows.
        """
        return next(item.num_values for item in self.inputs if item.id == input_id)

    def compute_sample_work(self, model: Architecture) -> int:
        """Estimate a model's compute cost per sample, in batches of `batch_size`. `max_work` is the limit for this."""
        batches = -(-self.batch_size // model.batch_size)
        return model.work - (-batches * model.batch_work // self.batch_size)


AnyArchitecture: TypeAlias = Architecture | OpenArchitecture


def parse_any_architecture(raw: bytes) -> AnyArchitecture:
    """Parse a project's architecture file, which either fixes the network or allows any graph. Raises Invalid."""
    return parse_open_architecture(raw) if is_open_architecture(raw) else parse_architecture(raw)


def is_open_architecture(raw: bytes) -> bool:
    """Return whether a file declares `architecture/2` or `/3`, which let each contributor design the model.

    The rest of the file is not validated.
    """
    try:
        return parse_object(raw, max_bytes=MAX_ARCHITECTURE_BYTES).get("format") in OPEN_FORMATS
    except Invalid:
        return False


def parse_open_architecture(raw: bytes) -> OpenArchitecture:
    """Parse a file that fixes a project's inputs, outputs and limits, but not its model. Raises Invalid."""
    document = parse_object(raw, max_bytes=MAX_ARCHITECTURE_BYTES)
    if document.get("format") not in OPEN_FORMATS:
        raise Invalid(Reason.BAD_FORMAT, f"format is not {' or '.join(OPEN_FORMATS)}")
    validate_keys(document, "architecture", required=REQUIRED_KEYS, optional=("batch_size",))
    engine = document["engine"]
    if (spec := find_engine(engine)) is None or spec.is_legacy:
        raise Invalid(Reason.BAD_ARGUMENT, f"an open architecture needs the engine {FLOAT32}", engine=str(engine)[:64])
    inputs = parse_inputs(document["inputs"], is_open=True)
    outputs = tuple(map(_parse_output, expect_list(document["outputs"], "outputs", low=1, high=MAX_OUTPUTS)))
    if len({item.id for item in inputs} | {output.id for output in outputs}) != len(inputs) + len(outputs):
        raise Invalid(Reason.BAD_GRAPH, "inputs and outputs must have distinct ids")
    ops = frozenset(map(_parse_op, expect_list(document["ops"], "ops", low=1, high=MAX_OPS)))
    if document["format"] == OPEN_FORMAT and (later := ops - ARCHITECTURE_2_OPS):
        raise Invalid(Reason.UNKNOWN_OP, f"the project lists an op that needs {ARCHITECTURE_3}", op=min(later))
    return OpenArchitecture(
        inputs=inputs,
        output_specs=outputs,
        ops=ops,
        max_bytes=parse_count(document["max_bytes"], "max_bytes", high=STANDARD_MODEL_BYTES),
        max_work=parse_count(document["max_work"], "max_work", high=spec.price.max_work),
        batch_size=parse_count(document.get("batch_size", DEFAULT_BATCH_SIZE), "batch_size", high=MAX_BATCH),
        engine=spec.name,
    )


def encode_open_architecture(
    inputs: Sequence[Input],
    outputs: Sequence[Output],
    *,
    max_bytes: int = DEFAULT_MAX_BYTES,
    max_work: int = DEFAULT_MAX_WORK,
    ops: Collection[str] = OPEN_OPERATIONS.keys(),
    batch_size: int = DEFAULT_BATCH_SIZE,
    engine: str = FLOAT32,
) -> bytes:
    """Return the JSON file that fixes a project's inputs, outputs and limits, but not its model.

    The file has one key per line. By default, models may use every op that this software version supports. The format
    is `architecture/2` if that has all of `ops`, and otherwise `architecture/3`.
    """
    document = {
        "format": OPEN_FORMAT if ARCHITECTURE_2_OPS.issuperset(ops) else ARCHITECTURE_3,
        "engine": engine,
        "inputs": [
            {"id": item.id, "shape": item.shape}
            | ({"dtype": "int64", "num_values": item.num_values} if item.is_integer else {})
            for item in inputs
        ],
        "outputs": [{"id": output.id, "shape": output.shape, "scale": output.scale} for output in outputs],
        "max_bytes": max_bytes,
        "max_work": max_work,
        **({} if batch_size == DEFAULT_BATCH_SIZE else {"batch_size": batch_size}),
        "ops": sorted(ops),
    }
    lines = ",\n".join(f'  "{key}": {json.dumps(value)}' for key, value in document.items())
    return f"{{\n{lines}\n}}\n".encode()


def _parse_output(value: object) -> Output:
    fields = expect_object(value, "an output")
    validate_keys(fields, "an output", required=("id", "shape"), optional=("scale",))
    scale = fields.get("scale", 1)
    if isinstance(scale, bool) or not isinstance(scale, int | float) or not MIN_SCALE <= scale <= MAX_SCALE:
        raise Invalid(Reason.BAD_ARGUMENT, f"scale must be a number from {MIN_SCALE:g} to {MAX_SCALE:g}")
    return Output(parse_identifier(fields["id"]), parse_shape(fields["shape"], "shape"), float(scale))


def _parse_op(value: object) -> str:
    if not isinstance(value, str) or value not in OPEN_OPERATIONS:
        raise Invalid(Reason.UNKNOWN_OP, "the project lists an op that this release does not have", op=str(value)[:64])
    return value
