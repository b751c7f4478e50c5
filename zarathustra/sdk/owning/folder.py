"""The folder of a project: its artefacts as files, under the same names for its owner and for contributors."""

import json
import re
import secrets
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.texts.amounts import format_ether
from zarathustra.core.types import Micro, ProjectId
from zarathustra.durable import PRIVATE, create_file
from zarathustra.formats.architecture import CPU, ENGINES, EXACT, EXACT_ENGINES, FLOAT32, SUCCESSORS, parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.evaluators.holdout import find_holdout, find_test_set_cid
from zarathustra.formats.legacy import find_leak
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.metadata import link_preprocessing, parse_metadata
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import is_open_architecture, parse_any_architecture
from zarathustra.formats.preprocessing import MAX_BYTES as MAX_PREPROCESSING_BYTES
from zarathustra.formats.preprocessing import parse_preprocessing
from zarathustra.formats.python_evaluator import is_python
from zarathustra.formats.versions import EVALUATOR_3
from zarathustra.kit.measures import ONE
from zarathustra.kit.training import SCRIPT, write_owner_script
from zarathustra.sdk.client import Reader
from zarathustra.sdk.files import read_data_set, read_file, read_parameters, read_text, write_file
from zarathustra.sdk.models import fit_parameters
from zarathustra.sdk.network import LEGACY_ENGINES
from zarathustra.sdk.owning.ceilings import fit_example_terms, import_for_generated_data
from zarathustra.sdk.owning.documents import read_document, tidy_document
from zarathustra.sdk.owning.initial import build_random_parameters, count_attempt_blocks
from zarathustra.sdk.owning.kit import build_kit, build_table
from zarathustra.sdk.owning.levels import add_level
from zarathustra.sdk.owning.owner import Artefacts, Terms
from zarathustra.sdk.owning.prizes import MIN_FULL_GAIN, Prize
from zarathustra.sdk.owning.terms import parse_terms, set_terms
from zarathustra.sdk.reading.preprocessing import fetch_linked_preprocessing
from zarathustra.sdk.reading.projects import fetch_metadata_cid
from zarathustra.store.cid import choose_data
from zarathustra.store.unixfs import compute_cid

ARCHITECTURE: Final = "architecture.json"
EVALUATOR: Final = "evaluator.json"
PYTHON_EVALUATOR: Final = "evaluator.py"  # an owner has one or the other
DATA: Final = "data.safetensors"  # only if the evaluator names a data set
BASE: Final = "base.safetensors"  # only if the architecture names a base
METADATA: Final = "metadata.json"
PREPROCESSING: Final = "preprocessing.json"  # only if the project was built from data
TEST_SET: Final = ".test-set.safetensors"  # appended to the folder's name
INITIAL: Final = "initial.safetensors"  # the owner's: the first champion
CHAMPION: Final = "champion.safetensors"  # what a contributor has to beat
TERMS: Final = "terms.toml"
SYSTEM_FILES: Final = {".DS_Store", "Thumbs.db", "desktop.ini"}  # which macOS and Windows put into folders
MAX_TERMS_BYTES: Final = 64 * 1024
UNFINISHED: Final = ".unfinished"  # only while `project init` or `pull` writes the folder
EXACT_TOLERANCE: Final = b"tolerance = 0         # operators find the same scores to the last digit\n"
# A wheel has the scaffold next to this module; a checkout has it in `examples/`.
_PACKAGED: Final = Path(__file__).parents[1] / "scaffold"
SCAFFOLD: Final = _PACKAGED if _PACKAGED.is_dir() else Path(__file__).resolve().parents[3] / "examples" / "square"


def create_project(
    folder: Path,
    architecture: Path | None = None,
    *,
    has_code: bool = False,
    drop_box: str = "",
    engines: Sequence[str] = LEGACY_ENGINES,
    formats: Sequence[str] = (),
    model: Any = None,
    block_seconds: float = ETHEREUM_BLOCK_SECONDS,
) -> list[Path]:
    """Write the files of a small project that can be published as it is; return them.

    With `has_code` its evaluator is a Python file, otherwise a declared one. `drop_box`: the address where contributors
    put parameters, for the metadata. `engines` and `formats`: those that the network's operators have enabled.

    With an architecture of the owner's, its untrained parameters are drawn; the evaluator must then be fitted to it.
    With a `model`, as `import_model` takes it, the architecture is open: it has the inputs and outputs of
    `architecture`, or else of the model. `block_seconds` is the chain's block time.

    Raises Invalid: FILE_EXISTS when the folder has files already, UNREADABLE when it cannot be written, and the reason
    for which the architecture or the model is refused.
    """
    require_empty(folder)
    files = {path.name: path.read_bytes() for path in sorted(SCAFFOLD.iterdir()) if path.is_file()}
    if has_code:
        del files[EVALUATOR]
        files[PYTHON_EVALUATOR] = (SCAFFOLD / "python" / PYTHON_EVALUATOR).read_bytes()
    files = _choose_format(_choose_engine(files, engines if model is None else (FLOAT32,)), formats)
    own = b"" if architecture is None else read_document(architecture, max_bytes=MAX_ARCHITECTURE_BYTES)
    if model is not None:
        files = _open_example(files, own, model, block_seconds)
    elif is_open_architecture(own):
        raise Invalid(Reason.BAD_SETTING, "an open architecture has no weights to initialize: add --model")
    elif own:
        files[ARCHITECTURE], files[INITIAL] = own, build_random_parameters(own, seed=secrets.randbits(64))
    return _write_project(folder, files, drop_box)


def _open_example(
    files: Mapping[str, bytes], architecture: bytes, model: Any, block_seconds: float
) -> dict[str, bytes]:
    """Return the example with an open architecture and the owner's model, and without the fixed one's scripts."""
    name = EVALUATOR if EVALUATOR in files else PYTHON_EVALUATOR
    architecture, initial = import_for_generated_data(model, architecture)
    # Without CALLS, Python code is priced for the most calls that it may make, each at the ceiling.
    evaluator = files[name].replace(b"\nSAMPLES = ", b"\nCALLS = 1\nSAMPLES = ")
    terms = fit_example_terms(files[TERMS], architecture, evaluator, block_seconds)
    opened = {ARCHITECTURE: architecture, INITIAL: initial, name: evaluator, METADATA: files[METADATA], TERMS: terms}
    return opened | ({SCRIPT: script} if (script := write_owner_script(architecture, evaluator)) else {})


def create_from_data(
    folder: Path,
    artefacts: Artefacts,
    rounds: int,
    *,
    drop_box: str = "",
    engines: Sequence[str] = LEGACY_ENGINES,
    formats: Sequence[str] = (),
    headroom: Micro = Micro(ONE),
    block_seconds: float = ETHEREUM_BLOCK_SECONDS,
) -> list[Path]:
    """Write the files of a project with public test rows, and return them. Raises as `create_project`.

    A gain of `headroom` earns the largest reward. `block_seconds` is the chain's block time.
    """
    require_empty(folder)
    samples = parse_evaluator(artefacts.evaluator, EXACT, rounds=rounds).samples
    blocks = count_attempt_blocks(artefacts.architecture, samples=samples, rounds=rounds, block_seconds=block_seconds)
    rate = format_ether(Prize(Micro(max(headroom, MIN_FULL_GAIN))).rate)
    terms = set_terms((SCAFFOLD / TERMS).read_bytes(), rounds=rounds, attempt_blocks=blocks, reward_rate=rate)
    files = _choose_engine(_list_files(artefacts, terms), engines)
    return _write_project(folder, _choose_format(files, formats), drop_box)


def create_competition(
    folder: Path, artefacts: Artefacts, *, terms: bytes, test_set: bytes, drop_box: str = ""
) -> list[Path]:
    """Write the files of a competition, and return those in the folder. The test set goes to `locate_test_set`.

    Raises as `create_project`, and Invalid(FILE_EXISTS) if a different test set is already there.
    """
    require_empty(folder)
    files = _add_drop_box(_list_files(artefacts, terms), drop_box)
    _write_test_set(locate_test_set(folder), test_set)
    return _write_project(folder, files, "")


def _write_test_set(path: Path, content: bytes) -> None:
    """Create the file for its owner only. An identical one is accepted, so that an interrupted run can be repeated."""
    try:
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            create_file(path, content, mode=PRIVATE)
        elif path.is_file() and path.read_bytes() == content:
            path.chmod(PRIVATE)
        else:
            why = "a different test set has this name, and a published project may need it: move it, or rename FOLDER"
            raise Invalid(Reason.FILE_EXISTS, why, path=path)
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, "write the test set", path=path, error=error.strerror) from error


def _list_files(artefacts: Artefacts, terms: bytes) -> dict[str, bytes]:
    files = {
        ARCHITECTURE: artefacts.architecture,
        BASE: artefacts.base,
        INITIAL: artefacts.parameters,
        EVALUATOR: artefacts.evaluator,
        DATA: artefacts.data,
        METADATA: link_preprocessing(artefacts.metadata, None),  # `load_artefacts` links the file as it is then
        PREPROCESSING: artefacts.preprocessing,
        TERMS: terms,
        SCRIPT: write_owner_script(artefacts.architecture, artefacts.evaluator, artefacts.preprocessing),
    }
    if is_open_architecture(artefacts.architecture):
        files |= build_table(artefacts.data, artefacts.preprocessing)
    return {name: content for name, content in files.items() if content}


def _choose_engine(files: Mapping[str, bytes], engines: Sequence[str]) -> dict[str, bytes]:
    """Return a project's files for a network whose operators have these engines. A causal model keeps its own."""
    if find_leak(parse_architecture(_set_engine(files[ARCHITECTURE], EXACT)), b""):
        return dict(files)
    engine = next((one for one in (FLOAT32, EXACT) if one in engines), None)
    engine = engine or next((one for one in engines if one in ENGINES), CPU)
    terms = files[TERMS] if engine in EXACT_ENGINES else files[TERMS].replace(EXACT_TOLERANCE, b"")
    return {**files, ARCHITECTURE: _set_engine(files[ARCHITECTURE], engine), TERMS: terms}


def _choose_format(files: Mapping[str, bytes], formats: Sequence[str]) -> dict[str, bytes]:
    """Return a project's files with a constant significance level, if the network has enabled that."""
    name = EVALUATOR if EVALUATOR in files else PYTHON_EVALUATOR
    return {**files, name: add_level(files[name]) if EVALUATOR_3 in formats else files[name]}


def upgrade_engine(architecture: bytes, engines: Sequence[str]) -> bytes:
    """Return the architecture with the successor of its legacy engine, if that is among a network's `engines`."""
    successor = SUCCESSORS.get(parse_any_architecture(architecture).engine, "")
    return _set_engine(architecture, successor) if successor in engines else architecture


def _set_engine(architecture: bytes, engine: str) -> bytes:
    """Change the engine that an architecture names, and keep the layout of the file."""
    changed = re.sub(rb'("engine"\s*:\s*")[^"]*', rb"\g<1>" + engine.encode(), architecture)
    return changed if json.loads(changed).get("engine") == engine else _change(architecture, engine=engine)


def _write_project(folder: Path, files: Mapping[str, bytes], drop_box: str) -> list[Path]:
    """Write the files. Until the last one is there, a marker lists them, so that a killed run can be repeated."""
    files, marker = _add_drop_box(files, drop_box), folder / UNFINISHED
    for path in _list_leftovers(folder):
        if path != marker:
            path.unlink()
    write_file(marker, "\n".join(files).encode())
    written = [write_file(folder / name, content) for name, content in files.items()]
    marker.unlink()
    return written


def _list_leftovers(folder: Path) -> list[Path]:
    """Return the files that an interrupted `_write_project` left, including the drafts of `durable.replace_file`."""
    marker = folder / UNFINISHED
    names = [UNFINISHED, *(marker.read_text(errors="replace").split() if marker.is_file() else ())]
    pattern = re.compile(r"({0})|\.({0})\.[0-9a-f]{{16}}".format("|".join(map(re.escape, names))))
    return [path for path in folder.iterdir() if pattern.fullmatch(path.name)] if folder.is_dir() else []


def _add_drop_box(files: Mapping[str, bytes], drop_box: str) -> Mapping[str, bytes]:
    if not drop_box:
        return files
    metadata = _change(files[METADATA], dropBox=drop_box)
    parse_metadata(metadata)
    return {**files, METADATA: metadata}


def _change(document: bytes, **values: str) -> bytes:
    """Return a JSON document with other values, as readers take them."""
    changed = {**json.loads(document), **values}
    return tidy_document((json.dumps(changed, ensure_ascii=False, indent=1) + "\n").encode(), changed)


def load_artefacts(folder: Path) -> Artefacts:
    """Return the artefacts in an owner's folder, as operators take them.

    What an editor or another program saved in its own way is written in theirs; the folder stays as it is. Raises as
    `files.read_parameters` and `files.read_data_set`, Invalid(BAD_JSON) with the place in the file, and
    Invalid(BAD_EVALUATOR) for two evaluators.
    """
    architecture = read_document(folder / ARCHITECTURE, max_bytes=MAX_ARCHITECTURE_BYTES)
    base, architecture = _read_named(folder / BASE, read_parameters, architecture)
    data, evaluator = _read_named(folder / DATA, read_data_set, _read_evaluator(folder))
    metadata = read_document(folder / METADATA, max_bytes=MAX_METADATA_BYTES)
    preprocessing = _read_preprocessing(folder / PREPROCESSING)
    return Artefacts(
        architecture=architecture,
        parameters=read_model_file(folder / INITIAL, architecture),
        evaluator=evaluator,
        metadata=link_preprocessing(metadata, compute_cid(preprocessing)) if preprocessing else metadata,
        data=data,
        base=base,
        preprocessing=preprocessing,
    )


def read_model_file(path: Path, architecture: bytes) -> bytes:
    """Return a folder's model. Tensors of a fixed architecture are brought into the form that operators take."""
    if is_open_architecture(architecture):
        return read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    return fit_parameters(read_parameters(path), parse_architecture(architecture))


def locate_test_set(folder: Path) -> Path:
    """Return the path of a project's hidden test set. It is beside the folder, so sharing the folder cannot leak it."""
    named = folder.resolve() if folder.name in ("", "..") else folder
    return named.with_name(named.name + TEST_SET)


def _read_preprocessing(path: Path) -> bytes:
    if not path.exists():
        return b""
    content = read_text(path, max_bytes=MAX_PREPROCESSING_BYTES).encode()
    try:
        parse_preprocessing(content)
    except Invalid as error:
        raise Invalid(error.reason, error.message, path=path, **error.details) from error
    return content


def _read_named(path: Path, read: Callable[[Path], bytes], artefact: bytes) -> tuple[bytes, bytes]:
    """Return the file that an artefact names by its CID, empty if there is none, and the artefact.

    A file that operators take only when it is written in another way gets another CID, and the artefact names that.
    """
    if not path.exists():
        return b"", artefact
    content, saved = read(path), read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    if content != saved:
        artefact = artefact.replace(compute_cid(saved).encode(), compute_cid(content).encode())
    return content, artefact


def load_terms(folder: Path, limits: MarketLimits) -> Terms:
    """Return the terms in an owner's folder. Raises as `files.read_text` and `terms.parse_terms`."""
    return parse_terms(read_text(folder / TERMS, max_bytes=MAX_TERMS_BYTES), limits)


async def pull_project(reader: Reader, project_id: ProjectId, folder: Path) -> list[Path]:
    """Fetch what a contributor needs into a folder that is new or empty; return the files.

    Raises as `create_project`, and Retry(UNAVAILABLE) when no node serves an artefact.
    """
    require_empty(folder)
    contents = dict(await fetch_files(reader, project_id))
    named = {"architecture": contents[ARCHITECTURE], "evaluator": contents[EVALUATOR], "metadata": contents[METADATA]}
    optional = {"data": contents.get(DATA, b""), "preprocessing": contents.get(PREPROCESSING, b"")}
    kit = await build_kit(reader, project_id, **named, **optional)
    if is_python(contents[EVALUATOR]):
        contents[PYTHON_EVALUATOR] = contents.pop(EVALUATOR)
    return _write_project(folder, {**contents, **kit}, "")


async def fetch_files(reader: Reader, project_id: ProjectId) -> Mapping[str, bytes]:
    """Return a project's artefacts by the names of their files; the champion in place of the first parameters."""
    project = await reader.market.fetch_project(project_id)
    metadata_cid = await fetch_metadata_cid(reader, project_id, project)
    fetch = reader.artefacts.fetch
    architecture = await fetch(project.params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
    evaluator = await fetch(project.params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
    metadata = await fetch(metadata_cid, max_bytes=MAX_METADATA_BYTES)
    named = {
        BASE: await fetch_named(reader, architecture),
        DATA: await fetch_named(reader, evaluator),
        PREPROCESSING: await fetch_linked_preprocessing(reader, metadata),
    }
    return {
        ARCHITECTURE: architecture,
        EVALUATOR: evaluator,
        **{name: content for name, content in named.items() if content},
        METADATA: metadata,
        CHAMPION: await fetch(await reader.market.fetch_champion_cid(project_id), max_bytes=MAX_PARAMETERS_BYTES),
    }


async def fetch_named(reader: Reader, artefact: bytes, *, data: bytes = b"") -> bytes:
    """Return the base that an architecture names, or the data set of an evaluator; nothing if it names none.

    `data`: what the project's gate named for the task.
    """
    is_hidden = data and find_holdout(artefact)  # the test set has a codec of its own
    cid = find_test_set_cid(artefact, data) if is_hidden else choose_data(find_named_cid(artefact), data)
    return b"" if cid is None else await reader.artefacts.fetch(cid, max_bytes=MAX_PARAMETERS_BYTES)


def _read_evaluator(folder: Path) -> bytes:
    declared, code = folder / EVALUATOR, folder / PYTHON_EVALUATOR
    if declared.exists() and code.exists():
        raise Invalid(Reason.BAD_EVALUATOR, "the folder has two evaluators: remove the one that does not count")
    if code.exists():
        return read_text(code, max_bytes=MAX_EVALUATOR_BYTES).encode()
    return read_document(declared, max_bytes=MAX_EVALUATOR_BYTES)


def require_empty(folder: Path) -> None:
    """Raise Invalid(FILE_EXISTS) unless the folder is missing, empty, or left by an interrupted command."""
    try:
        ignored = SYSTEM_FILES | {path.name for path in _list_leftovers(folder)}
        if folder.exists() and (not folder.is_dir() or {path.name for path in folder.iterdir()} - ignored):
            raise Invalid(Reason.FILE_EXISTS, "the folder is not empty", path=folder)
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, "look into the folder", path=folder, error=error.strerror) from error
