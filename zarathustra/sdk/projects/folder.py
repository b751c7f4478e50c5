"""Reads and writes a project folder. Owners and contributors use the same file names."""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import LEADERBOARD_LABELS, TEST_SET, read_data_set, read_text, write_file
from zarathustra.files.weights import encode_weights, read_base
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import IPFS, LINKED_FILES, link_preprocessing, set_link
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.preprocessing import MAX_BYTES as MAX_PREPROCESSING_BYTES
from zarathustra.formats.preprocessing import parse_preprocessing
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.registry import get_kind
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.documents import read_document
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.manual import link_pages

ARCHITECTURE: Final = "architecture.json"
EVALUATOR: Final = "evaluator.json"
PYTHON_EVALUATOR: Final = "evaluator.py"  # replaces evaluator.json
DATA: Final = "data.safetensors"  # only if the evaluator names a data set
BASE: Final = "base.safetensors"  # only if the architecture has a frozen base model
METADATA: Final = "metadata.json"
PREPROCESSING: Final = "preprocessing.json"  # only if the project was built from data
LEADERBOARD: Final = "leaderboard.safetensors"  # only if there is a public leaderboard: the inputs of its rows
INITIAL: Final = "initial.safetensors"  # in the owner's folder: the baseline
CHAMPION: Final = "champion.safetensors"  # in a pulled folder: the model to beat
TERMS: Final = "terms.toml"
SYSTEM_FILES: Final = {".DS_Store", "Thumbs.db", "desktop.ini"}  # created by macOS and Windows
MAX_TERMS_BYTES: Final = 64 * 1024
UNFINISHED: Final = ".unfinished"  # only while `project init` or `pull` writes the folder


def load_artefacts(folder: Path) -> Artefacts:
    """Load the artefacts in an owner's folder, converted to the formats that operators accept.

    The files on disk are not changed. Raises Invalid if a model or data file is unreadable or malformed,
    Invalid(BAD_JSON) with the position in the file, and Invalid(BAD_EVALUATOR) if there are two evaluators.
    """
    architecture = read_document(folder / ARCHITECTURE, max_bytes=MAX_ARCHITECTURE_BYTES)
    base, architecture = _read_referenced_file(
        folder / BASE, partial(read_base, architecture=architecture), architecture
    )
    saved = ProjectSpec(architecture=architecture, evaluator=_read_evaluator(folder))
    is_compact = saved.has_own_model and saved.is_competition
    read_rows = partial(read_data_set, is_compact=is_compact, allows_int16=is_compact and _allows_int16(saved))
    data, evaluator = _read_referenced_file(folder / DATA, read_rows, saved.get_file("evaluator"))
    metadata = read_document(folder / METADATA, max_bytes=MAX_METADATA_BYTES)
    spec = _read_preprocessing(folder / PREPROCESSING).extend(architecture=architecture, evaluator=evaluator)
    parameters, inputs = read_project_model(folder / INITIAL, spec, base), folder / LEADERBOARD
    if preprocessing := spec.get_file("preprocessing"):
        metadata = link_preprocessing(metadata, compute_cid(preprocessing))
    attachments = {name: read_file(folder / name, max_bytes=MAX_PARAMETERS_BYTES) for name in spec.attachments}
    for name, limit in LINKED_FILES.items():
        if spec.has_own_model and (folder / name).exists() and (content := read_file(folder / name, max_bytes=limit)):
            attachments[name] = content
            metadata = set_link(metadata, name, IPFS + compute_cid(content))
    return Artefacts.from_spec(
        spec.extend(metadata=metadata),
        parameters,
        data=data,
        base=base,
        leaderboard=read_file(inputs, max_bytes=MAX_PARAMETERS_BYTES) if inputs.exists() else b"",
        attachments=attachments,
    )


def _allows_int16(spec: ProjectSpec) -> bool:
    with suppress(Invalid):  # the project's checks report a malformed evaluator
        return spec.evaluator.hidden_data.allows_int16
    return False


def load_terms(folder: Path, limits: MarketLimits, token: Token | None = None) -> Terms:
    """Load `terms.toml` from an owner's folder, as `parse_terms` reads it. Raises Invalid."""
    text = read_text(folder / TERMS, max_bytes=MAX_TERMS_BYTES)
    try:
        return parse_terms(text, limits, token)
    except Invalid as error:
        error.add_note(Reason.BAD_TERMS.long)  # the message names only the key, and this names the file
        raise


def read_project_model(path: Path, spec: ProjectSpec, base: bytes = b"") -> bytes:
    """Read a folder's model file. For a fixed architecture, its tensors are renamed and cast as operators require."""
    if spec.has_open_architecture:
        return read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    return encode_weights(path, spec.fixed_architecture, base)


def locate_test_set(folder: Path) -> Path:
    """Return the path of a project's hidden test set. It is beside the folder, so sharing the folder cannot leak it."""
    named = folder.resolve() if folder.name in ("", "..") else folder
    return named.with_name(named.name + TEST_SET)


def locate_hosted_folder(folder: Path) -> Path:
    """Return the path of the training rows that a project's owner is to host, which are beside the project's folder."""
    test_set = locate_test_set(folder)
    return test_set.with_name(f"{test_set.name.removesuffix(TEST_SET)}.training")


def locate_leaderboard_labels(test_set: Path) -> Path:
    """Return the path of the public leaderboard's secret labels, which are beside the test set."""
    return test_set.with_name(test_set.name.removesuffix(TEST_SET) + LEADERBOARD_LABELS)


def locate_split_table(folder: Path, suffix: str) -> Path:
    """Return the path of the secret copy of a competition's table, which records its split."""
    test_set = locate_test_set(folder)
    return test_set.with_name(f"{test_set.name.removesuffix(TEST_SET)}.split{suffix}")


def list_split_tables(folder: Path) -> list[Path]:
    """Return the split tables of all competitions beside a project's folder, the oldest first."""
    tables = (path for path in locate_test_set(folder).parent.glob("?*.split.*") if path.is_file())
    return sorted(tables, key=lambda path: (path.stat().st_mtime_ns, path))


def _read_evaluator(folder: Path) -> bytes:
    declared, code = folder / EVALUATOR, folder / PYTHON_EVALUATOR
    if declared.exists() and code.exists():
        raise Invalid(Reason.BAD_EVALUATOR, "the folder has two evaluators: keep only one")
    if code.exists():
        return read_text(code, max_bytes=MAX_EVALUATOR_BYTES).encode()
    return read_document(declared, max_bytes=MAX_EVALUATOR_BYTES)


def _read_preprocessing(path: Path) -> ProjectSpec:
    content = read_text(path, max_bytes=MAX_PREPROCESSING_BYTES).encode() if path.exists() else b""
    spec = ProjectSpec(preprocessing=content)
    try:
        if spec.preprocessing is None and path.exists():
            parse_preprocessing(content)  # an empty file is malformed, not absent
    except Invalid as error:
        raise Invalid(error.reason, error.message, path=path, **error.details) from error
    return spec


def _read_referenced_file(path: Path, read: Callable[[Path], bytes], artefact: bytes) -> tuple[bytes, bytes]:
    """Read a base model or data set that an architecture or evaluator (`artefact`) refers to by CID.

    Returns the file's content, which is empty if it is missing, and the artefact. If the file has to be converted, its
    CID changes, and the returned artefact refers to the new CID.
    """
    if not path.exists():
        return b"", artefact
    content, saved = read(path), read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    if content != saved:
        artefact = artefact.replace(compute_cid(saved).encode(), compute_cid(content).encode())
    return content, artefact


def require_empty(folder: Path) -> None:
    """Raise Invalid(FILE_EXISTS) unless the folder is missing, empty, or left by an interrupted command."""
    try:
        ignored = SYSTEM_FILES | {path.name for path in _list_leftovers(folder)}
        if folder.exists() and (not folder.is_dir() or {path.name for path in folder.iterdir()} - ignored):
            raise Invalid(Reason.FILE_EXISTS, "the folder is not empty: choose a new one, or move it away", path=folder)
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, "cannot list the folder", path=folder, error=error.strerror) from error


def write_folder(folder: Path, files: Mapping[str, bytes]) -> list[Path]:
    """Write a project's files. A marker file lists them until all are written, so a killed run can be repeated."""
    if TERMS in files:  # its comments cite the manual
        files = {**files, TERMS: link_pages(files[TERMS].decode()).encode()}
    marker = folder / UNFINISHED
    for path in _list_leftovers(folder):
        if path != marker:
            path.unlink()
    write_file(marker, "\n".join(files).encode())
    written = [write_file(folder / name, content) for name, content in files.items()]
    marker.unlink()
    return written


def _list_leftovers(folder: Path) -> list[Path]:
    """List the files that an interrupted `write_folder` left behind, including temporary ones."""
    marker = folder / UNFINISHED
    names = [UNFINISHED, *(marker.read_text(errors="replace").split() if marker.is_file() else ())]
    pattern = re.compile(r"({0})|\.({0})\.[0-9a-f]{{16}}".format("|".join(map(re.escape, names))))
    return [path for path in folder.iterdir() if pattern.fullmatch(path.name)] if folder.is_dir() else []


def build_data_files(spec: ProjectSpec, data: bytes) -> dict[str, bytes]:
    """Return the files that the kind of data adds to a project's folder, such as a table's training rows, by name."""
    with suppress(Invalid):
        if data and spec.preprocessing:
            return get_kind(spec.preprocessing).build_starter_files(data)
    return {}
