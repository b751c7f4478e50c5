"""Downloads the artefacts of a published project."""

from collections.abc import Mapping
from contextlib import suppress
from typing import get_args

from zarathustra.core.errors import Invalid
from zarathustra.core.project import Project
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.evaluators.holdout import find_holdout, find_test_set_cid  # noqa: TID251
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import LINKED_FILES
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.spec import ProjectSpec, SpecFile, SpecFiles
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, CHAMPION, DATA, EVALUATOR, METADATA, PREPROCESSING
from zarathustra.sdk.projects.listing import fetch_metadata_file
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.projects.preprocessing import fetch_linked_preprocessing
from zarathustra.store.cid import choose_data


async def fetch_spec(
    reader: Reader, project_id: ProjectId, *names: SpecFile, project: Project | None = None
) -> ProjectSpec:
    """Download the files that describe a project: those in `names`, or by default all four.

    The preprocessing comes with the metadata, which links to it. Passing the `project` saves reading it from the chain.
    Raises Retry if no IPFS node serves a file.
    """
    project, fetch = project or await reader.market.fetch_project(project_id), reader.artefacts.fetch
    wanted, files = names or get_args(SpecFile), SpecFiles()
    if "architecture" in wanted:
        files["architecture"] = await fetch(project.params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
    if "evaluator" in wanted:
        files["evaluator"] = await fetch(project.params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
    if "metadata" in wanted or "preprocessing" in wanted:
        files["metadata"] = await fetch_metadata_file(reader, project_id, project)
    if "preprocessing" in wanted:
        files["preprocessing"] = await fetch_linked_preprocessing(reader, files["metadata"])
    return ProjectSpec(**files)


async def fetch_artefacts(
    reader: Reader, project_id: ProjectId, *, attachments: bool = True, champion: SubmissionIndex | None = None
) -> Artefacts:
    """Download a project's artefacts, with the current or an earlier champion instead of the initial model."""
    if champion is None:
        champion = (await reader.market.fetch_stored_project(project_id)).champion_index
    spec = await fetch_spec(reader, project_id)
    return Artefacts.from_spec(
        spec,
        base=await fetch_referenced_file(reader, spec.get_file("architecture")),
        data=await fetch_referenced_file(reader, spec.get_file("evaluator")),
        attachments=await _fetch_attachments(reader, spec) if attachments else {},
        parameters=await fetch_model(reader, project_id, champion),
    )


async def _fetch_attachments(reader: Reader, spec: ProjectSpec) -> dict[str, bytes]:
    fetch = reader.artefacts.fetch
    files = {name: await fetch(cid, max_bytes=MAX_PARAMETERS_BYTES) for name, cid in spec.attachments.items()}
    for name, cid in spec.linked_files.items():
        with suppress(Invalid):  # the project works without a file that is too large or was taken down
            files[name] = await fetch(cid, max_bytes=LINKED_FILES[name])
    return files


async def fetch_files(reader: Reader, project_id: ProjectId, *, attachments: bool = True) -> Mapping[str, bytes]:
    """Download a project's artefacts by file name, with the current champion instead of the initial model."""
    return name_files(await fetch_artefacts(reader, project_id, attachments=attachments))


def name_files(artefacts: Artefacts) -> dict[str, bytes]:
    """Return downloaded artefacts by their file names in a pulled folder."""
    optional = {BASE: artefacts.base, DATA: artefacts.data, PREPROCESSING: artefacts.preprocessing}
    return {
        ARCHITECTURE: artefacts.architecture,
        EVALUATOR: artefacts.evaluator,
        **{name: content for name, content in {**optional, **artefacts.attachments}.items() if content},
        METADATA: artefacts.metadata,
        CHAMPION: artefacts.parameters,
    }


async def fetch_referenced_file(reader: Reader, artefact: bytes, *, data: bytes = b"") -> bytes:
    """Download the base model or data set that an architecture or evaluator file refers to by CID.

    Returns empty bytes if `artefact` refers to no file. Some projects have a contract (a gate) that chooses the test
    data for each evaluation; `data` is then the digest of the chosen data set.
    """
    is_hidden = data and find_holdout(artefact)  # the test set's CID may use another codec
    cid = find_test_set_cid(artefact, data) if is_hidden else choose_data(find_named_cid(artefact), data)
    return b"" if cid is None else await reader.artefacts.fetch(cid, max_bytes=MAX_PARAMETERS_BYTES)
