"""Searches every file that publishing makes public for a secret."""

from collections.abc import Iterator

from zarathustra.core.reasons import Reason
from zarathustra.formats.archives import iter_members
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE
from zarathustra.formats.source_checks import describe_secret, validate_no_secret
from zarathustra.sdk.projects import folder
from zarathustra.sdk.projects.objections import Objector
from zarathustra.sdk.projects.packed_code import validate_own_files
from zarathustra.sdk.publishing.folders import LocalProject


def validate_public_files(project: LocalProject, objector: Objector) -> None:
    """Raise Invalid if a public file has a secret.

    `force` overrides that only for data, such as a corpus of code, whose tokens may be examples or public already.
    """
    artefacts = project.artefacts
    written = {folder.METADATA: artefacts.metadata, folder.ARCHITECTURE: artefacts.architecture, **project.sources}
    if not project.spec.has_python_evaluator:
        written[folder.EVALUATOR] = artefacts.evaluator
    for name, content in written.items():
        validate_no_secret(name, content)
    if project.packages:
        validate_own_files(project.packages)
    for name, content in _iter_data_files(project):
        if finding := describe_secret(name, content):
            objector.object_to(Reason.BAD_DATA, finding)


def _iter_data_files(project: LocalProject) -> Iterator[tuple[str, bytes]]:
    artefacts, sources = project.artefacts, project.sources
    yield folder.INITIAL, artefacts.parameters
    yield folder.BASE, artefacts.base
    yield folder.DATA, artefacts.data
    yield folder.PREPROCESSING, artefacts.preprocessing
    yield folder.LEADERBOARD, artefacts.leaderboard
    for name, content in artefacts.attachments.items():
        if name == DATA_ARCHIVE:
            yield from ((f"{path} in {name}", member) for path, member in iter_members(content))
        elif name not in sources:
            yield name, content
