"""Converts a contributor's model to the file that a project accepts: weights only, or a graph with weights."""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Accepted, Finding, Rule, collect_findings, decide_and_warn
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.arrays import decode_arrays
from zarathustra.files.model_files import read_head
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
from zarathustra.sdk.projects.pulled_folder import restore_champion_records
from zarathustra.telemetry.user_warnings import warn_user

if TYPE_CHECKING:  # the converters are imported lazily, because files of predictions need none
    from zarathustra.converters.outputs import Wanted
    from zarathustra.sdk.evaluation.label_check import LabelCheck

TARGET: Final = "target"  # the tensor that `project init` writes
SUBMIT_ONLY_WEIGHTS: Final = "Operators take only its weights. If the difference is meant, pass its state dict."
SAMPLE_KEY: Final = bytes(16)  # seed of the generated samples on which a conversion is verified

Report = Callable[[Finding], None]


@dataclass(frozen=True)
class CheckedModel:
    """A model file that a project accepts. `usage` and `check` are None if they do not apply to the project.

    The caller decides on the `findings`, which include those of the `check`.
    """

    content: bytes
    usage: Usage | None
    check: "LabelCheck | None"
    findings: tuple[Finding, ...]


async def fetch_architecture(reader: Reader, project_id: ProjectId) -> AnyArchitecture:
    """Download and parse a project's architecture."""
    return (await fetch_spec(reader, project_id, "architecture")).architecture


async def convert_model(
    reader: Reader, project_id: ProjectId, model: Any, *, accepted: Accepted = frozenset(), part: str | None = None
) -> tuple[bytes, Usage | None]:
    """Convert a contributor's model to the file that a project accepts. Return the file and its resource usage.

    If the project accepts any architecture, the model may be anything that `import_model` supports, and the conversion
    is verified on the project's own rows. The usage is then the model's size and compute cost relative to the project's
    limits. If the architecture is fixed, the model is a set of weights, as `encode_model` reads them, and the usage is
    None. A competition on predictions takes a table or its file.

    Raises Invalid if the model is unsupported or does not fit the project, and Refusal for findings that are not
    `accepted`, such as a module that computes something else than the project's model.
    """
    architecture = await fetch_architecture(reader, project_id)
    _validate_part(architecture, part)
    with collect_findings(accepted) as findings:
        converted = await _convert(reader, project_id, model, architecture, None, findings.append, part)
    decide_and_warn(findings, accepted, warn_user)
    return converted


async def convert_and_check(
    reader: Reader, project_id: ProjectId, model: Any, *, fitted_on: Any = None, part: str | None = None
) -> CheckedModel:
    """Convert a model as `convert_model` does, score it on the training rows, and return it with all findings."""
    if isinstance(model, str | Path):
        restore_champion_records(Path(model).parent)
    architecture, artefacts, looks_for_edits = await fetch_architecture(reader, project_id), None, False
    _validate_part(architecture, part)
    with collect_findings() as findings:
        if isinstance(architecture, OpenArchitecture):
            is_converted = fitted_on is None and is_model_file(await asyncio.to_thread(_read_if_file, model))
            artefacts = await (
                _fetch_for_check(reader, project_id, findings.append)
                if is_converted
                else _fetch_artefacts(reader, project_id)
            )
        if not isinstance(architecture, OpenArchitecture) or (artefacts and artefacts.spec.prediction_files):
            if fitted_on is not None:
                raise Invalid(Reason.BAD_SETTING, "this project takes no fitted models, so leave out `fitted_on`")
        elif artefacts and not is_converted:
            looks_for_edits = fitted_on is None
            model = await asyncio.to_thread(
                _import_for_project, artefacts, architecture, model, findings.append, fitted_on, needs_fitted_on=True
            )
        content, usage = await _convert(reader, project_id, model, architecture, artefacts, findings.append, part)
    check = await _check_labels(reader, project_id, artefacts, content, looks_for_edits=looks_for_edits)
    return CheckedModel(content, usage, check, (*findings, *(check.findings if check else ())))


def _validate_part(architecture: AnyArchitecture, part: str | None) -> None:
    if part is not None and (isinstance(architecture, OpenArchitecture) or architecture.language):
        raise Invalid(Reason.BAD_SETTING, "this project takes no checkpoints, so leave out `part` (--part)")


async def _fetch_for_check(reader: Reader, project_id: ProjectId, report: Report) -> Artefacts | None:
    """Download the rows for a file that is already converted. It needs them only for the label check."""
    try:
        return await _fetch_artefacts(reader, project_id)
    except Retry as error:
        why = f"The model was not scored on the training rows, which are unavailable: {error.explain()}."
        report(Finding(Rule.UNCHECKED_LABELS, why, "Try again later.", error.reason, is_temporary=True))
        return None


async def _check_labels(
    reader: Reader, project_id: ProjectId, artefacts: Artefacts | None, content: bytes, *, looks_for_edits: bool
) -> "LabelCheck | None":
    if artefacts is None or not artefacts.data or artefacts.spec.prediction_files:
        return None
    from zarathustra.sdk.evaluation.label_check import check_labels

    with suppress(Retry, Invalid):  # the model to beat is only shown for comparison
        to_beat = await _fetch_model_to_beat(reader, project_id, artefacts)
        artefacts = Artefacts.from_spec(artefacts.spec, to_beat, data=artefacts.data)
    return await asyncio.to_thread(check_labels, artefacts, content, looks_for_edits=looks_for_edits)


async def _convert(
    reader: Reader,
    project_id: ProjectId,
    model: Any,
    architecture: AnyArchitecture,
    artefacts: Artefacts | None,
    report: Report,
    part: str | None = None,
) -> tuple[bytes, Usage | None]:
    if not isinstance(architecture, OpenArchitecture):
        if is_sb3_model(model):
            model = _read_policy(model, architecture, report)
        if architecture.language:
            return await asyncio.to_thread(encode_weights, model, architecture), None
        await asyncio.to_thread(_require_weights_only, model)
        if architecture.weights:
            return await _convert_state(reader, project_id, model, architecture, report, part), None
        return await asyncio.to_thread(encode_model, model, part=part), None
    content = await asyncio.to_thread(_read_if_file, model)
    if not is_model_file(content):
        artefacts = artefacts or await _fetch_artefacts(reader, project_id)
        if setup := artefacts.spec.prediction_files:
            return await _convert_predictions(reader, artefacts, architecture, setup, model, report), None
        content = await asyncio.to_thread(_import_for_project, artefacts, architecture, model, report)
    return content, measure_usage(architecture, content)


def _read_policy(model: Any, architecture: Architecture, report: Report) -> Any:
    """Return a Stable-Baselines3 model as a torch module, with the statistics that its weights were trained on."""
    from zarathustra.converters.modules.policies import read_trained_policy  # needs torch

    policy, findings = read_trained_policy(model)
    policy.require_same_normalization(architecture.tensors)
    for finding in findings:
        report(finding)
    return policy


async def _convert_state(
    reader: Reader, project_id: ProjectId, model: Any, architecture: Architecture, report: Report, part: str | None
) -> bytes:
    """Convert the weights of an owner's module. The base is large, so it is downloaded only if it is needed."""
    base = await _fetch_base(reader, project_id) if architecture.fixed or _is_saved_by_library(model) else b""
    weights = await asyncio.to_thread(encode_weights, model, architecture, base, part=part)
    if _is_own_module(model) and part is None:  # the module's `forward` may use another part
        base = base or await _fetch_base(reader, project_id)
        for finding in await asyncio.to_thread(_compare_with_project, model, architecture, weights, base):
            report(finding)
    return weights


def _is_own_module(model: Any) -> bool:
    """Return whether a model is a torch module that `load_module` did not build from the project's graph."""
    return hasattr(type(model), "named_modules") and not isinstance(getattr(model, "architecture", None), Architecture)


def _compare_with_project(module: Any, architecture: Architecture, weights: bytes, base: bytes) -> list[Finding]:
    """Return findings if a module computes something else than the project's model."""
    try:
        from zarathustra.converters.modules.loading import list_differences  # needs the extra `torch`

        differences = list_differences(module, architecture, weights, base)
    except Exception as error:  # noqa: BLE001  (a module may raise anything, and only a measured difference stops it)
        return [Finding(Rule.UNCOMPARED_MODULE, f"The module could not be compared with the project's model: {error}")]
    return [
        replace(finding, remedy=f"{finding.remedy} {SUBMIT_ONLY_WEIGHTS}")
        if finding.rule is Rule.OTHER_FUNCTION
        else finding
        for finding in differences
    ]


def _is_saved_by_library(model: Any) -> bool:
    return isinstance(model, str | Path) and (os.path.isdir(model) or any(Path(model).parent.glob("*config.json")))


async def _convert_predictions(
    reader: Reader,
    artefacts: Artefacts,
    architecture: OpenArchitecture,
    setup: PredictionFiles,
    table: Any,
    report: Report,
) -> bytes:
    from zarathustra.kinds.predictions.entries import convert_predictions, load_template  # pyarrow loads slowly

    sample = await reader.artefacts.fetch(Cid(setup.sample), max_bytes=MAX_PARAMETERS_BYTES)
    metric = artefacts.spec.evaluator.goals[0].definition
    return await asyncio.to_thread(
        lambda: convert_predictions(table, load_template(setup, metric, architecture, sample), report)
    )


def _read_if_file(model: Any) -> bytes:
    if isinstance(model, str | Path) and os.path.isfile(model):
        return read_file(Path(model), max_bytes=MAX_PARAMETERS_BYTES)
    return model if isinstance(model, bytes) else b""


def _require_weights_only(model: Any) -> None:
    found = describe_content(read_head(Path(model)) if isinstance(model, str | Path) else _read_if_file(model))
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
    report: Report,
    fitted_on: Any = None,
    *,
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
        report=report,
        needs_fitted_on=needs_fitted_on,
    )
