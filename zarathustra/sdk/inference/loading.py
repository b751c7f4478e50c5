"""Load a project's model as a `Predictor`, from the network or from a local folder."""

from contextlib import suppress
from dataclasses import replace
from os import PathLike
from pathlib import Path

from zarathustra.chain.block_time import describe_block
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.drafting.tensors import INPUT
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import read_text
from zarathustra.files.weights import read_base
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import MAX_BYTES as MAX_PREPROCESSING_BYTES
from zarathustra.formats.preprocessing import (
    PredictionFiles,
    RawPreprocessing,
    Supervised,
    Tabular,
    TextPreprocessing,
    parse_preprocessing,
)
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.table.ranges import measure_ranges
from zarathustra.sdk.inference.champion_copies import use_champion_copy
from zarathustra.sdk.inference.module_task import find_task
from zarathustra.sdk.inference.predictor import Predictor
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.champions import select_champion_to_use
from zarathustra.sdk.projects.documents import read_document
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.folder import (
    ARCHITECTURE,
    BASE,
    CHAMPION,
    DATA,
    EVALUATOR,
    INITIAL,
    METADATA,
    PREPROCESSING,
    read_project_model,
)
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.projects.scoring import is_in_competition


class NoModel(Invalid):
    """The competition's entries are files of predictions, so it has no model to load."""


class NoGraph(Invalid):
    """The project's models are adapters for a pinned base, so they can only be exported."""


async def fetch_predictor(reader: Reader, project_id: ProjectId, champion: int | None = None) -> Predictor:
    """Return an earlier `champion`, or the current one, which is the baseline until a submission has won.

    Its files are kept in the user's configuration folder, so a later call works even if the network has lost them.
    Raises Retry(UNAVAILABLE) when nobody serves a file, and Invalid when a file is malformed, or the current
    champion has collapsed and was not asked for by its number.
    """
    async with use_champion_copy(reader, project_id, champion) as copying:
        return await _fetch_champion(copying, project_id, champion)


def _require_graph(spec: ProjectSpec) -> None:
    if spec.pinned_model:
        cure = "Export it with `zarathustra project export --hugging-face`, or call `zarathustra.load_module`"
        raise NoGraph(Reason.BAD_SETTING, f"this project's model is a LoRA adapter, which runs in peft. {cure}")


async def _fetch_champion(reader: Reader, project_id: ProjectId, champion: int | None) -> Predictor:
    index, _ = await select_champion_to_use(reader, project_id, champion)
    project = await reader.market.fetch_project(project_id)
    spec = await fetch_spec(reader, project_id, "architecture", "preprocessing", project=project)
    _require_graph(spec)
    parameters = await fetch_model(reader, project_id, index)
    document, preprocessing = spec.get_file("architecture"), spec.get_file("preprocessing")
    predictor = Predictor(
        *read_model(spec.architecture, parameters, await fetch_referenced_file(reader, document)),
        _parse_model_preprocessing(preprocessing) if preprocessing else None,
        await fetch_description(reader, project_id, index),
    )
    if spec.has_own_module and await is_in_competition(reader, project_id):
        scoring = await fetch_spec(reader, project_id, "evaluator", project=project)
        return replace(predictor, task=find_task(spec.extend(**scoring.files)))
    with suppress(Retry, Invalid):  # the training rows only improve the warnings
        if isinstance(predictor.preprocessing, RawPreprocessing):
            evaluator = (await fetch_spec(reader, project_id, "evaluator", project=project)).get_file("evaluator")
            return _add_ranges(predictor, await fetch_referenced_file(reader, evaluator))
    return _add_ranges(predictor, b"")


def _add_ranges(predictor: Predictor, data: bytes) -> Predictor:
    if not isinstance(table := predictor.preprocessing, Tabular):
        return predictor
    return replace(predictor, ranges=measure_ranges(table, read_arrays(data).get(INPUT) if data else None))


def _parse_model_preprocessing(raw: bytes) -> Supervised | TextPreprocessing:
    parsed = parse_preprocessing(raw)
    if isinstance(parsed, PredictionFiles):
        why = "this competition's entries are predictions for its test rows, so it has no model for new data"
        raise NoModel(
            Reason.BAD_SETTING,
            f"{why}: `project leaderboard` (`project.fetch_leaderboards()` in Python) links to the winner's code "
            "once it is delivered",
        )
    return parsed


async def fetch_description(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> str:
    """Say which submission the champion is, and whether its result can still be overturned."""
    is_current = index == (await reader.market.fetch_stored_project(project_id)).champion_index
    if index == BASELINE_INDEX:
        return f"the baseline of project {project_id}" + ("; no submission has beaten it" if is_current else "")
    reward = await reader.market.fetch_withheld(project_id, index)
    until = await describe_block(reader.rpc, reward.until)
    caveats = {
        RewardStatus.AWAITING_KEY: "; its reward is not paid yet",
        RewardStatus.WITHHELD: f"; its reward is withheld, and can be disputed until block {until}",
        RewardStatus.DISPUTED: "; its result is disputed, and may be overturned",
    }
    role = "the champion" if is_current else "an earlier champion"
    return f"submission {index}, {role} of project {project_id}{caveats.get(reward.status, '')}"


def load_predictor(folder: str | PathLike[str]) -> Predictor:
    """Load the model in a project folder, without a network.

    Args:
        folder: A pulled project, which has the champion, or a folder of your own, which has the baseline.

    Raises:
        Invalid: A file is missing or malformed.

    Example:
        predictions = zarathustra.load_predictor("project-2").predict("new.csv")
    """
    folder = Path(folder)
    is_pulled = (folder / CHAMPION).exists()
    path = folder / (CHAMPION if is_pulled else INITIAL)
    if not path.exists():
        raise Invalid(Reason.UNREADABLE, f"the folder has neither {CHAMPION} nor {INITIAL}", path=folder)
    document = read_document(folder / ARCHITECTURE, max_bytes=MAX_ARCHITECTURE_BYTES)
    spec = ProjectSpec(architecture=document)
    _require_graph(spec)
    architecture = spec.architecture
    base = read_base(folder / BASE, document) if architecture.frozen else b""
    preprocessing = None
    if (folder / PREPROCESSING).exists():
        preprocessing = _parse_model_preprocessing(
            read_text(folder / PREPROCESSING, max_bytes=MAX_PREPROCESSING_BYTES).encode()
        )
    predictor = Predictor(
        *read_model(architecture, read_project_model(path, spec, base), base),
        preprocessing,
        f"the champion when the folder was pulled, {path}" if is_pulled else f"the baseline, {path}",
    )
    if spec.has_own_module and (folder / EVALUATOR).exists():
        evaluator = read_document(folder / EVALUATOR, max_bytes=MAX_EVALUATOR_BYTES)
        metadata = read_file(folder / METADATA, max_bytes=MAX_DATA_BYTES) if (folder / METADATA).exists() else b""
        return replace(predictor, task=find_task(spec.extend(evaluator=evaluator, metadata=metadata)))
    with suppress(Invalid):  # a folder may have only the model
        if isinstance(preprocessing, RawPreprocessing):
            return _add_ranges(predictor, read_file(folder / DATA, max_bytes=MAX_DATA_BYTES))
    return _add_ranges(predictor, b"")
