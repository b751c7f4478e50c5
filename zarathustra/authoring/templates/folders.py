"""Writes the folder of a new project: the built-in example, or a competition."""

import json
import re
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from zarathustra.authoring.templates.ceilings import fit_example_terms, import_for_generated_data
from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.metadata import declare_raw_outputs, link_preprocessing, parse_metadata
from zarathustra.formats.open_architecture import is_open_architecture, parse_any_architecture  # noqa: TID251
from zarathustra.formats.versions import EVALUATOR_4
from zarathustra.kinds.scripts import write_owner_script
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.documents import normalize_document, read_document
from zarathustra.sdk.projects.folder import (
    ARCHITECTURE,
    BASE,
    DATA,
    EVALUATOR,
    INITIAL,
    LEADERBOARD,
    METADATA,
    PREPROCESSING,
    PYTHON_EVALUATOR,
    TERMS,
    build_data_files,
    locate_leaderboard_labels,
    locate_test_set,
    require_empty,
    write_folder,
)
from zarathustra.starter_kit.training import SCRIPT
from zarathustra.system.atomic_files import PRIVATE, create_file

# A wheel has the scaffold next to this module; a checkout has it in `examples/`.
_PACKAGED: Final = Path(__file__).parents[1] / "scaffold"
SCAFFOLD: Final = _PACKAGED if _PACKAGED.is_dir() else Path(__file__).resolve().parents[3] / "examples" / "square"


def create_project(
    folder: Path,
    architecture: Path | None = None,
    *,
    has_code: bool = False,
    drop_box: str = "",
    model: Any = None,
    block_seconds: float = ETHEREUM_BLOCK_SECONDS,
) -> list[Path]:
    """Write a small example project that can be published as it is, and return the paths of its files.

    The evaluator is a Python file if `has_code` is set, and otherwise JSON. `drop_box` is the URL of the service to
    which contributors upload models. `block_seconds` is the chain's block time.

    With a custom `architecture`, the initial weights are random, and the owner must adapt the evaluator. A legacy
    engine in it is replaced with its successor. With a `model`, in any form that `import_model` accepts, the project
    accepts submissions of any architecture. Their inputs and outputs must match `architecture` if that is given, and
    otherwise `model`.

    Raises Invalid(FILE_EXISTS) if the folder is not empty, Invalid(UNREADABLE) if it cannot be written, and Invalid
    with the cause if the architecture or the model is rejected.
    """
    require_empty(folder)
    files = {path.name: path.read_bytes() for path in sorted(SCAFFOLD.iterdir()) if path.is_file()}
    if has_code:
        del files[EVALUATOR]
        files[PYTHON_EVALUATOR] = (SCAFFOLD / "python" / PYTHON_EVALUATOR).read_bytes()
    own = b"" if architecture is None else upgrade_engine(read_document(architecture, max_bytes=MAX_ARCHITECTURE_BYTES))
    if model is not None:
        files = _use_open_architecture(files, own, model, block_seconds)
    elif is_open_architecture(own):
        raise Invalid(Reason.BAD_SETTING, "an open architecture has no weights to initialize: add --model")
    elif own:
        files[ARCHITECTURE], files[INITIAL] = own, build_random_parameters(own, seed=secrets.randbits(64))
    if not has_code and _is_language_model(files[ARCHITECTURE]):  # operators then check that models are causal
        files[EVALUATOR] = _set_json_keys(files[EVALUATOR], format=EVALUATOR_4)
    return write_folder(folder, _add_upload_url(files, drop_box))


def _is_language_model(architecture: bytes) -> bool:
    """Return whether a model takes a sequence of tokens, and returns a vector for each position."""
    parsed = parse_any_architecture(architecture)
    sequences = {one.shape for one in parsed.inputs if one.is_integer and len(one.shape) == 1}
    return any(shape[:-1] in sequences for shape in parsed.output_shapes)


def _use_open_architecture(
    files: Mapping[str, bytes], architecture: bytes, model: Any, block_seconds: float
) -> dict[str, bytes]:
    """Adapt the example project to accept any architecture, with the owner's model and a new training script."""
    name = EVALUATOR if EVALUATOR in files else PYTHON_EVALUATOR
    has_code = name == PYTHON_EVALUATOR
    architecture, initial = import_for_generated_data(model, architecture, wanted="raw" if has_code else None)
    metadata = declare_raw_outputs(files[METADATA]) if has_code else files[METADATA]
    # Without CALLS, the cost estimate assumes the maximum number of model calls, each at the compute limit.
    evaluator = files[name].replace(b"\nSAMPLES = ", b"\nCALLS = 1\nSAMPLES = ")
    terms = fit_example_terms(files[TERMS], architecture, evaluator, block_seconds)
    opened = {ARCHITECTURE: architecture, INITIAL: initial, name: evaluator, METADATA: metadata, TERMS: terms}
    return opened | ({SCRIPT: script} if (script := write_owner_script(architecture, evaluator)) else {})


def write_competition(
    folder: Path,
    artefacts: Artefacts,
    *,
    terms: bytes,
    test_set: bytes,
    drop_box: str = "",
    leaderboard_labels: bytes = b"",
) -> list[Path]:
    """Write a competition's files into a folder and its test set next to the folder. Return the paths in the folder.

    The labels of the public leaderboard go beside the test set. Raises Invalid if the folder is not empty or cannot be
    written, and Invalid(FILE_EXISTS) if a different test set is already there.
    """
    require_empty(folder)
    files = _add_upload_url(_list_files(artefacts, terms), drop_box)
    write_secret(locate_test_set(folder), test_set, "test set")
    if leaderboard_labels:
        write_secret(locate_leaderboard_labels(locate_test_set(folder)), leaderboard_labels, "file of labels")
    return write_folder(folder, files)


def write_secret(path: Path, content: bytes, kind: str) -> None:
    """Write a file with private permissions. An identical existing file is fine, so a run can be repeated."""
    try:
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            create_file(path, content, mode=PRIVATE)
        elif path.is_file() and path.read_bytes() == content:
            path.chmod(PRIVATE)
        else:
            why = f"a different {kind} has this name, and a published project may need it: move it, or rename FOLDER"
            raise Invalid(Reason.FILE_EXISTS, why, path=path)
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, f"cannot write the {kind}", path=path, error=error.strerror) from error


def _list_files(artefacts: Artefacts, terms: bytes) -> dict[str, bytes]:
    files = {
        ARCHITECTURE: artefacts.architecture,
        BASE: artefacts.base,
        INITIAL: artefacts.parameters,
        EVALUATOR: artefacts.evaluator,
        DATA: artefacts.data,
        LEADERBOARD: artefacts.leaderboard,
        # `load_artefacts` adds the link, so the file can be edited.
        METADATA: link_preprocessing(artefacts.metadata, None),
        PREPROCESSING: artefacts.preprocessing,
        **artefacts.attachments,
        TERMS: terms,
        SCRIPT: write_owner_script(artefacts.architecture, artefacts.evaluator, artefacts.preprocessing),
    }
    if artefacts.spec.has_open_architecture:
        files |= build_data_files(artefacts.spec, artefacts.data)
    return {name: content for name, content in files.items() if content}


def upgrade_engine(architecture: bytes) -> bytes:
    """Replace the architecture's legacy scoring engine with its successor, if it has one."""
    successor = parse_any_architecture(architecture).engine_spec.successor
    return _set_engine(architecture, successor) if successor else architecture


def _set_engine(architecture: bytes, engine: str) -> bytes:
    """Change the engine that an architecture names, and keep the layout of the file."""
    changed = re.sub(rb'("engine"\s*:\s*")[^"]*', rb"\g<1>" + engine.encode(), architecture)
    return changed if json.loads(changed).get("engine") == engine else _set_json_keys(architecture, engine=engine)


def _add_upload_url(files: Mapping[str, bytes], drop_box: str) -> Mapping[str, bytes]:
    if not drop_box:
        return files
    metadata = _set_json_keys(files[METADATA], dropBox=drop_box)
    parse_metadata(metadata)
    return {**files, METADATA: metadata}


def _set_json_keys(document: bytes, **values: str) -> bytes:
    """Return a JSON document with the given keys set, normalized by `normalize_document`."""
    changed = {**json.loads(document), **values}
    return normalize_document((json.dumps(changed, ensure_ascii=False, indent=1) + "\n").encode(), changed)
