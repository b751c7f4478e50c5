"""Converts a contributor's model to the file that a project accepts: weights only, or a graph with weights."""

import asyncio
import os
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.arrays import decode_arrays
from zarathustra.files.reading import WHOLE_MODELS, describe_content, read_file
from zarathustra.files.sb3 import is_sb3_model
from zarathustra.files.weights import encode_model, encode_weights
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.model_file import Usage, is_model_file, measure_usage
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.preprocessing import PredictionFiles
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.projects.objections import Objector
from zarathustra.sdk.projects.pulled_folder import restore_champion_records
from zarathustra.telemetry.user_warnings import warn_user

if TYPE_CHECKING:  # the converters are imported lazily, because files of predictions need none
    from zarathustra.converters.outputs import Wanted
    from zarathustra.sdk.evaluation.label_check import LabelCheck

TARGET: Final = "target"  # the tensor that `project init` writes
SUBMIT_ONLY_WEIGHTS: Final = (
    "Operators take only its weights. If the difference is meant, pass its state dict, or `force=True`"
)
SAMPLE_KEY: Final = bytes(16)  # seed of the generated samples on which a conversion is verified


@dataclass(frozen=True)
class CheckedModel:
    """A model file that a project accepts. `usage` and `check` are None if they do not apply to the project."""

    content: bytes
    usage: Usage | None
    check: "LabelCheck | None"


async def fetch_architecture(reader: Reader, project_id: ProjectId) -> AnyArchitecture:
    """Download and parse a project's architecture."""
    return (await fetch_spec(reader, project_id, "architecture")).architecture


async def convert_model(
    reader: Reader, project_id: ProjectId, model: Any, *, force: bool = False
) -> tuple[bytes, Usage | None]:
    """Convert a contributor's model to the file that a project accepts. Return the file and its resource usage.

    If the project accepts any architecture, the model may be anything that `import_model` supports, and the conversion
    is verified on the project's own rows. The usage is then the model's size and compute cost relative to the project's
    limits. If the architecture is fixed, the model is a set of weights, as `encode_model` reads them, and the usage is
    None. A competition on predictions takes a table or its file.

    Raises Invalid if the model is unsupported or does not fit the project, or, without `force`, if it is a module that
    computes something else than the project's model, or has predictions that are hard labels or far off.
    """
    return await _convert(reader, project_id, model, await fetch_architecture(reader, project_id), None, force=force)


async def convert_and_check(
    reader: Reader, project_id: ProjectId, model: Any, *, fitted_on: Any = None, force: bool = False
) -> CheckedModel:
    """Convert a model as `convert_model` does, and score it on the training rows. The caller acts on the check.

    With `force`, a file that is already converted goes on without the check if the rows cannot be downloaded.
    """
    if isinstance(model, str | Path):
        restore_champion_records(Path(model).parent)
    architecture, artefacts = await fetch_architecture(reader, project_id), None
    if isinstance(architecture, OpenArchitecture):
        with suppress(Retry) if force else nullcontext():
            artefacts = await _fetch_artefacts(reader, project_id)
    looks_for_edits = False
    if not isinstance(architecture, OpenArchitecture) or (artefacts and artefacts.spec.prediction_files):
        if fitted_on is not None:
            raise Invalid(Reason.BAD_SETTING, "this project takes no fitted models, so leave out `fitted_on`")
    elif artefacts and (fitted_on is not None or not is_model_file(await asyncio.to_thread(_read_if_file, model))):
        looks_for_edits = fitted_on is None
        model = await asyncio.to_thread(
            _import_for_project, artefacts, architecture, model, fitted_on, force=force, needs_fitted_on=True
        )
    content, usage = await _convert(reader, project_id, model, architecture, artefacts, force=force)
    if artefacts is None or not artefacts.data or artefacts.spec.prediction_files:
        return CheckedModel(content, usage, None)
    from zarathustra.sdk.evaluation.label_check import check_labels

    with suppress(Retry, Invalid):  # the model to beat is only shown for comparison
        to_beat = await _fetch_model_to_beat(reader, project_id, artefacts)
        artefacts = Artefacts.from_spec(artefacts.spec, to_beat, data=artefacts.data)
    check = await asyncio.to_thread(check_labels, artefacts, content, looks_for_edits=looks_for_edits)
    return CheckedModel(content, usage, check)


async def _convert(
    reader: Reader,
    project_id: ProjectId,
    model: Any,
    architecture: AnyArchitecture,
    artefacts: Artefacts | None,
    *,
    force: bool = False,
) -> tuple[bytes, Usage | None]:
    content = await asyncio.to_thread(_read_if_file, model)
    if not isinstance(architecture, OpenArchitecture):
        if is_sb3_model(model):
            model = _read_policy(model, architecture)
        _require_weights_only(model, content)
        if architecture.weights:
            return await _convert_state(reader, project_id, model, architecture, force=force), None
        return await asyncio.to_thread(encode_model, model), None
    if not is_model_file(content):
        artefacts = artefacts or await _fetch_artefacts(reader, project_id)
        if setup := artefacts.spec.prediction_files:
            return await _convert_predictions(reader, artefacts, architecture, setup, model, force=force), None
        content = await asyncio.to_thread(_import_for_project, artefacts, architecture, model, force=force)
    return content, measure_usage(architecture, content)


def _read_policy(model: Any, architecture: Architecture) -> Any:
    """Return a Stable-Baselines3 model as a torch module, with the statistics that its weights were trained on."""
    from zarathustra.converters.modules.policies import read_trained_policy  # needs torch

    policy, warnings = read_trained_policy(model)
    policy.require_same_normalization(architecture.tensors)
    for warning in warnings:
        warn_user(warning)
    return policy


async def _convert_state(
    reader: Reader, project_id: ProjectId, model: Any, architecture: Architecture, *, force: bool
) -> bytes:
    """Convert the weights of an owner's module. The base is large, so it is downloaded only if it is needed."""
    base = await _fetch_base(reader, project_id) if architecture.fixed or _is_saved_by_library(model) else b""
    weights = await asyncio.to_thread(encode_weights, model, architecture, base)
    if _is_own_module(model):
        base = base or await _fetch_base(reader, project_id)
        await asyncio.to_thread(_compare_with_project, model, architecture, weights, base, force=force)
    return weights


def _is_own_module(model: Any) -> bool:
    """Return whether a model is a torch module that `load_module` did not build from the project's graph."""
    return hasattr(type(model), "named_modules") and not isinstance(getattr(model, "architecture", None), Architecture)


def _compare_with_project(module: Any, architecture: Architecture, weights: bytes, base: bytes, *, force: bool) -> None:
    """Raise Invalid if a module computes something else than the project's model, unless `force` is set."""
    try:
        from zarathustra.converters.modules import loading  # needs the extra `torch`

        differences = loading.list_differences(module, architecture, weights, base)
    except Exception as error:  # noqa: BLE001  (a module may raise anything, and only a measured difference stops it)
        warn_user(f"the module could not be compared with the project's model: {error}")
        return
    if not force:
        loading.require_same_function(differences, SUBMIT_ONLY_WEIGHTS)
    for difference in differences:
        warn_user(difference)


def _is_saved_by_library(model: Any) -> bool:
    return isinstance(model, str | Path) and (os.path.isdir(model) or any(Path(model).parent.glob("*config.json")))


async def _convert_predictions(
    reader: Reader,
    artefacts: Artefacts,
    architecture: OpenArchitecture,
    setup: PredictionFiles,
    table: Any,
    *,
    force: bool,
) -> bytes:
    from zarathustra.kinds.predictions.entries import convert_predictions, load_template, warn  # pyarrow loads slowly

    sample = await reader.artefacts.fetch(Cid(setup.sample), max_bytes=MAX_PARAMETERS_BYTES)
    metric = artefacts.spec.evaluator.goals[0].definition
    report = partial(Objector(warn, force).object_to, Reason.BAD_DATA)
    return await asyncio.to_thread(
        lambda: convert_predictions(table, load_template(setup, metric, architecture, sample), report)
    )


def _read_if_file(model: Any) -> bytes:
    if isinstance(model, str | Path) and os.path.isfile(model):
        return read_file(Path(model), max_bytes=MAX_PARAMETERS_BYTES)
    return model if isinstance(model, bytes) else b""


def _require_weights_only(model: Any, content: bytes) -> None:
    found = describe_content(content)
    if hasattr(model, "predict") and not hasattr(type(model), "state_dict"):
        found = f"a {type(model).__name__}"
    elif found not in WHOLE_MODELS.values():
        return
    why = "this project has a fixed architecture, so it takes only weights for the network in its architecture.json"
    raise Invalid(Reason.BAD_SHAPE, f"found {found}, but {why}: the pulled project's train.py trains them")


async def _fetch_base(reader: Reader, project_id: ProjectId) -> bytes:
    spec = await fetch_spec(reader, project_id, "architecture")
    return await fetch_referenced_file(reader, spec.get_file("architecture"))


async def _fetch_artefacts(reader: Reader, project_id: ProjectId) -> Artefacts:
    """Download the files that describe a project's inputs and labels."""
    spec = await fetch_spec(reader, project_id)
    data = b"" if spec.has_python_evaluator else await fetch_referenced_file(reader, spec.get_file("evaluator"))
    return Artefacts.from_spec(spec, b"", data=data)


async def _fetch_model_to_beat(reader: Reader, project_id: ProjectId, artefacts: Artefacts) -> bytes:
    if artefacts.spec.is_competition:
        return await fetch_model(reader, project_id, BASELINE_INDEX)
    return await fetch_model(reader, project_id, (await reader.market.fetch_stored_project(project_id)).champion_index)


def _import_for_project(
    artefacts: Artefacts,
    architecture: OpenArchitecture,
    model: Any,
    fitted_on: Any = None,
    *,
    force: bool = False,
    needs_fitted_on: bool = False,
) -> bytes:
    from zarathustra.converters import import_model

    rows: Any = None
    targets = None
    outputs: Wanted = None
    if artefacts.spec.has_python_evaluator:  # its inputs are unknown until it runs
        outputs = "raw" if artefacts.spec.has_raw_outputs else "inferred"
    else:
        evaluator = artefacts.spec.evaluator
        rows = decode_arrays(artefacts.data) if artefacts.data else evaluator.draw(architecture.inputs, SAMPLE_KEY)
        if len(evaluator.goals) == 1:
            outputs = "values" if evaluator.goals[0].definition.is_regression else "logits"
        if artefacts.preprocessing and artefacts.data:  # only then do classes have names
            targets = rows.get(TARGET)
    preprocessing = artefacts.spec.preprocessing
    return import_model(
        model,
        architecture,
        rows=rows,
        preprocessing=preprocessing,
        outputs=outputs,
        targets=targets,
        fitted_on=fitted_on,
        force=force,
        needs_fitted_on=needs_fitted_on,
    )
