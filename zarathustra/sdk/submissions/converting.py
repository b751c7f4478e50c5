"""Converts a contributor's model to the file that a project accepts: weights only, or a graph with weights."""

import asyncio
import os
from pathlib import Path
from typing import Any, Final, Literal

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.evaluators.goals import ERROR_POWERS
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.formats.model_file import Usage, is_model_file, measure_usage
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture, parse_any_architecture
from zarathustra.formats.preprocessing import parse_preprocessing
from zarathustra.formats.python_evaluator import is_python
from zarathustra.sdk.converters import import_model
from zarathustra.sdk.files.arrays import decode_arrays
from zarathustra.sdk.files.reading import WHOLE_MODELS, describe_content, read_file
from zarathustra.sdk.files.weights import encode_model
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_referenced_file
from zarathustra.sdk.projects.preprocessing import fetch_preprocessing

SAMPLE_KEY: Final = bytes(16)  # seed of the generated samples on which a conversion is verified


async def fetch_architecture(reader: Reader, project_id: ProjectId) -> AnyArchitecture:
    """Download and parse a project's architecture."""
    cid = (await reader.market.fetch_project(project_id)).params.architecture_cid
    return parse_any_architecture(await reader.artefacts.fetch(cid, max_bytes=MAX_ARCHITECTURE_BYTES))


async def convert_model(reader: Reader, project_id: ProjectId, model: Any) -> tuple[bytes, Usage | None]:
    """Convert a contributor's model to the file that a project accepts. Return the file and its resource usage.

    If the project accepts any architecture, the model may be anything that `import_model` supports, and the conversion
    is verified on the project's own rows. The usage is then the model's size and compute cost relative to the project's
    limits. If the architecture is fixed, the model is a set of weights, as `encode_model` reads them, and the usage is
    None.

    Raises Invalid if the model is unsupported or does not fit the project.
    """
    architecture = await fetch_architecture(reader, project_id)
    content = await asyncio.to_thread(_read_if_file, model)
    if not isinstance(architecture, OpenArchitecture):
        _require_weights_only(model, content)
        return await asyncio.to_thread(encode_model, model), None
    if not is_model_file(content):
        content = await _import_for_project(reader, project_id, architecture, model)
    return content, measure_usage(architecture, content)


def _read_if_file(model: Any) -> bytes:
    if isinstance(model, str | Path) and os.path.isfile(model):
        return read_file(Path(model), max_bytes=MAX_PARAMETERS_BYTES)
    return model if isinstance(model, bytes) else b""


def _require_weights_only(model: Any, content: bytes) -> None:
    found = describe_content(content)
    if hasattr(model, "predict") and not hasattr(model, "state_dict"):
        found = f"a {type(model).__name__}"
    elif found not in WHOLE_MODELS.values():
        return
    why = "this project has a fixed architecture, so it takes only weights for the network in its architecture.json"
    raise Invalid(Reason.BAD_SHAPE, f"found {found}, but {why}: `project pull` downloads a script that trains them")


async def _import_for_project(
    reader: Reader, project_id: ProjectId, architecture: OpenArchitecture, model: Any
) -> bytes:
    cid = (await reader.market.fetch_project(project_id)).params.evaluator_cid
    raw = await reader.artefacts.fetch(cid, max_bytes=MAX_EVALUATOR_BYTES)
    rows: Any = None
    outputs: Literal["logits", "values"] | None = None
    if not is_python(raw):  # the inputs of a Python evaluator are unknown until it runs
        evaluator = parse_evaluator(raw, architecture.engine)
        data = await fetch_referenced_file(reader, raw)
        rows = decode_arrays(data) if data else evaluator.draw(architecture.inputs, SAMPLE_KEY)
        if len(evaluator.goals) == 1:
            outputs = "values" if evaluator.goals[0].metric in ERROR_POWERS else "logits"
    document = await fetch_preprocessing(reader, project_id)
    preprocessing = parse_preprocessing(document) if document else None
    return await asyncio.to_thread(
        import_model, model, architecture, rows=rows, preprocessing=preprocessing, outputs=outputs
    )
