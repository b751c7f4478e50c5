"""Builds the architecture file of a project that accepts any model within size and compute limits (ceilings)."""

from collections.abc import Sequence
from dataclasses import replace
from math import ceil, prod
from typing import Any, Final

from zarathustra.converters import describe_model, import_model
from zarathustra.converters.outputs import Wanted
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import Wei
from zarathustra.formats.architecture import Input
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.model_file import read_graph
from zarathustra.formats.open_architecture import (
    OpenArchitecture,
    Output,
    encode_open_architecture,
    parse_any_architecture,
    parse_open_architecture,
)
from zarathustra.formats.ops.open_ops import ARCHITECTURE_2_OPS, OPEN_OPERATIONS
from zarathustra.formats.preprocessing import Preprocessing
from zarathustra.sdk.projects.defaults import PRETRAINED_BYTES, choose_fee, count_attempt_blocks
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.terms import set_terms

MAX_BYTES: Final = 64 * 2**20
# Work per sample. It is 0.1 ms on one core for each input value, which admits a transformer with a token for each
# column and recurrent or convolutional networks on a series, but 10 ms at most.
VALUE_WORK, MAX_DEFAULT_WORK = 4_000_000, 400_000_000
MAX_GENERATED_WORK: Final = 200_000_000  # the example's 32 rounds of 1,024 samples then take half of the budget
TABLE_WORK: Final = 50_000_000  # at least, for rows
IMAGE_WORK: Final = 200_000_000  # at least, for inputs with several axes
# Sentences and photos. The limits fit MiniLM-L6 (33 to 47 million work per token) and ConvNeXt-tiny
# (up to 443,000 per pixel). Higher ones would shrink the test set that operators can score.
PRETRAINED_BATCH_SIZE: Final = 8  # work is counted in whole batches for each of a test set's 32 blocks
TOKEN_WORK, ATTENTION_WORK = 40_000_000, 150_000  # per token, and per pair of tokens
PIXEL_WORK: Final = 450_000
MIN_PHOTO_WORK: Final = 400_000_000  # on small images, reading a ResNet's weights costs the most
HEADROOM: Final = 2  # contributors may use at least this many times the size and work of the owner's model


def describe_open_architecture(
    inputs: Sequence[Input], outputs: Sequence[Output], *, most: int = MAX_DEFAULT_WORK
) -> bytes:
    """Return an open architecture file with all ops and default limits. `max_work` grows with inputs, up to `most`."""
    least = TABLE_WORK if all(len(item.shape) == 1 for item in inputs) else IMAGE_WORK
    max_work = min(max(least, VALUE_WORK * sum(prod(item.shape) for item in inputs)), most)
    return encode_open_architecture(inputs, outputs, max_bytes=MAX_BYTES, max_work=max_work)


def describe_pretrained_architecture(item: Input, outputs: Sequence[Output]) -> bytes:
    """Return the open architecture file for token ids or pixels, with limits that fit small pretrained models."""
    if item.is_integer:
        max_work = item.shape[0] * (TOKEN_WORK + ATTENTION_WORK * item.shape[0])
    else:
        max_work = max(MIN_PHOTO_WORK, PIXEL_WORK * item.shape[1] * item.shape[2])
    max_work, size = _round_up(max_work, 1_000_000), PRETRAINED_BATCH_SIZE
    return encode_open_architecture([item], outputs, max_bytes=PRETRAINED_BYTES, max_work=max_work, batch_size=size)


def upgrade_ops(architecture: bytes) -> bytes:
    """Allow all ops in an `architecture/2`, unless its owner restricted them. Other files are returned unchanged."""
    project = parse_any_architecture(architecture)
    if not isinstance(project, OpenArchitecture) or project.ops != ARCHITECTURE_2_OPS:
        return architecture
    return _encode(replace(project, ops=frozenset(OPEN_OPERATIONS)))


def _encode(project: OpenArchitecture) -> bytes:
    limits = {"max_bytes": project.max_bytes, "max_work": project.max_work, "batch_size": project.batch_size}
    return encode_open_architecture(
        project.inputs, project.output_specs, ops=project.ops, engine=project.engine, **limits
    )


def import_for_generated_data(model: Any, architecture: bytes, *, wanted: Wanted = None) -> tuple[bytes, bytes]:
    """Convert the owner's model for a project with generated test data. Return the architecture and the model file.

    `architecture` is the content of the owner's architecture file. If that file accepts any model (is "open"), it is
    returned unchanged. If it describes a fixed network, only its inputs and outputs are used. If it is empty, the
    inputs and outputs are taken from the model. `wanted` is the `outputs` of `import_model`.

    Raises Invalid if the model is unsupported or does not fit.
    """
    declared = parse_any_architecture(architecture) if architecture else None
    if isinstance(declared, OpenArchitecture):
        return architecture, import_model(model, declared, outputs=wanted)
    if fixed := declared:
        inputs = [replace(one, num_values=fixed.count_rows(one.id)) if one.is_integer else one for one in fixed.inputs]
        outputs = list(map(Output, fixed.outputs, fixed.output_shapes))
    else:
        signature = describe_model(model)
        inputs, outputs = list(signature.inputs), [Output(*one) for one in signature.outputs.items()]
        if len(inputs) == len(outputs) == 1:  # the names in the example's evaluator
            inputs, outputs = [replace(inputs[0], id="x")], [replace(outputs[0], id="y")]
    opened = describe_open_architecture(inputs, outputs, most=MAX_GENERATED_WORK)
    return import_own_model(model, opened, wanted=wanted)


def import_own_model(
    model: Any,
    architecture: bytes,
    *,
    rows: Any = None,
    preprocessing: Preprocessing | None = None,
    targets: Any = None,
    wanted: Wanted = None,
) -> tuple[bytes, bytes]:
    """Convert the owner's model, and raise the architecture's limits so that contributors can submit larger ones.

    Returns the architecture and the model file. Raises Invalid if the model is unsupported or does not fit.
    """
    project = parse_open_architecture(architecture)
    widest = replace(project, max_bytes=STANDARD_MODEL_BYTES, max_work=project.price.max_work)
    content = import_model(model, widest, rows=rows, preprocessing=preprocessing, targets=targets, outputs=wanted)
    work = project.compute_sample_work(read_graph(widest, content))
    raised = replace(
        project,
        max_bytes=min(max(project.max_bytes, _round_up(HEADROOM * len(content), 2**20)), STANDARD_MODEL_BYTES),
        max_work=max(project.max_work, _round_up(HEADROOM * work, 1_000_000)),
    )
    return _encode(raised), content


def fit_example_terms(terms: bytes, architecture: bytes, evaluator: bytes, block_seconds: float) -> bytes:
    """Return the example's `terms.toml` with enough time and a high enough fee for the largest allowed model."""
    samples, rounds = describe_evaluator(evaluator).samples, Terms.rounds
    fee = choose_fee(architecture, samples=samples, rounds=rounds)
    blocks = count_attempt_blocks(architecture, samples=samples, rounds=rounds, block_seconds=block_seconds)
    amounts = {name: format_ether(Wei(fees * fee)) for name, fees in {"fee": 1, "bond": 4, "budget": 20}.items()}
    return set_terms(terms, attempt_blocks=blocks, **amounts)


def _round_up(count: int, multiple: int) -> int:
    return ceil(count / multiple) * multiple
