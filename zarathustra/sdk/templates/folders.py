"""Writes the folder of a new project: the built-in example, a project with public test rows, or a competition."""

import json
import re
import secrets
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import EXACT, FLOAT32, parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator  # noqa: TID251
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.measures import ONE, describe_evaluator
from zarathustra.formats.metadata import declare_raw_outputs, link_preprocessing, parse_metadata
from zarathustra.formats.metrics import Task
from zarathustra.formats.open_architecture import is_open_architecture, parse_any_architecture  # noqa: TID251
from zarathustra.formats.versions import EVALUATOR_3, EVALUATOR_4
from zarathustra.kinds.scripts import write_owner_script
from zarathustra.legacy.engine_choice import choose_engine
from zarathustra.sdk.network.config import LEGACY_ENGINES
from zarathustra.sdk.projects.defaults import count_attempt_blocks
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
from zarathustra.sdk.projects.prize_and_bond import MIN_FULL_GAIN
from zarathustra.sdk.projects.significance import add_significance_level
from zarathustra.sdk.projects.terms import set_terms
from zarathustra.sdk.projects.terms_templates import Prize
from zarathustra.sdk.templates.ceilings import fit_example_terms, import_for_generated_data
from zarathustra.starter_kit.training import SCRIPT
from zarathustra.system.atomic_files import PRIVATE, create_file

EXACT_TOLERANCE: Final = b"tolerance = 0         # operators find the same scores to the last digit\n"
EARLIER_ORDER: Final = (
    "Release 0.10.0 and earlier ones shuffled test rows that now keep their order. To write the same test set as they "
    "did, pass `ordered=False`"
)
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
    """Write a small example project that can be published as it is, and return the paths of its files.

    The evaluator is a Python file if `has_code` is set, and otherwise JSON. `drop_box` is the URL of the service to
    which contributors upload models. `engines` and `formats` are those that the network's operators have enabled, and
    `block_seconds` is the chain's block time. Without `engines`, the example uses the legacy engine "exact", with a
    warning.

    With a custom `architecture`, the initial weights are random, and the owner must adapt the evaluator. With a
    `model`, in any form that `import_model` accepts, the project accepts submissions of any architecture. Their inputs
    and outputs must match `architecture` if that is given, and otherwise `model`.

    Raises Invalid(FILE_EXISTS) if the folder is not empty, Invalid(UNREADABLE) if it cannot be written, and Invalid
    with the cause if the architecture or the model is rejected.
    """
    require_empty(folder)
    files = {path.name: path.read_bytes() for path in sorted(SCAFFOLD.iterdir()) if path.is_file()}
    if has_code:
        del files[EVALUATOR]
        files[PYTHON_EVALUATOR] = (SCAFFOLD / "python" / PYTHON_EVALUATOR).read_bytes()
    files = _upgrade_evaluator_format(_choose_engine(files, engines if model is None else (FLOAT32,)), formats)
    own = b"" if architecture is None else read_document(architecture, max_bytes=MAX_ARCHITECTURE_BYTES)
    if model is not None:
        files = _use_open_architecture(files, own, model, formats, block_seconds)
    elif is_open_architecture(own):
        raise Invalid(Reason.BAD_SETTING, "an open architecture has no weights to initialize: add --model")
    elif own:
        files[ARCHITECTURE], files[INITIAL] = own, build_random_parameters(own, seed=secrets.randbits(64))
    elif engines is LEGACY_ENGINES:  # the default; a custom architecture or a model brings its own engine
        message = 'create_project defaults to the legacy engine "exact": pass engines=["float32"] for a new project'
        warnings.warn(message, stacklevel=2)
    return write_folder(folder, _add_upload_url(files, drop_box))


def _use_open_architecture(
    files: Mapping[str, bytes], architecture: bytes, model: Any, formats: Sequence[str], block_seconds: float
) -> dict[str, bytes]:
    """Adapt the example project to accept any architecture, with the owner's model and a new training script."""
    name = EVALUATOR if EVALUATOR in files else PYTHON_EVALUATOR
    has_code = name == PYTHON_EVALUATOR
    architecture, initial = import_for_generated_data(model, architecture, formats, wanted="raw" if has_code else None)
    metadata = declare_raw_outputs(files[METADATA]) if has_code else files[METADATA]
    # Without CALLS, the cost estimate assumes the maximum number of model calls, each at the compute limit.
    evaluator = files[name].replace(b"\nSAMPLES = ", b"\nCALLS = 1\nSAMPLES = ")
    terms = fit_example_terms(files[TERMS], architecture, evaluator, block_seconds)
    opened = {ARCHITECTURE: architecture, INITIAL: initial, name: evaluator, METADATA: metadata, TERMS: terms}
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
    """Write the files of a project with public test rows, and return their paths.

    `headroom` is the score improvement that earns the maximum reward. `block_seconds` is the chain's block time. Raises
    Invalid if the folder is not empty or cannot be written.
    """
    require_empty(folder)
    samples = parse_evaluator(artefacts.evaluator, EXACT, rounds=rounds).samples
    blocks = count_attempt_blocks(artefacts.architecture, samples=samples, rounds=rounds, block_seconds=block_seconds)
    rate = format_ether(Prize(Micro(max(headroom, MIN_FULL_GAIN))).rate)
    terms = set_terms((SCAFFOLD / TERMS).read_bytes(), rounds=rounds, attempt_blocks=blocks, reward_rate=rate)
    files = _choose_engine(_list_files(artefacts, terms), engines)
    return write_folder(folder, _add_upload_url(_upgrade_evaluator_format(files, formats), drop_box))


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
    spec = artefacts.spec
    has_default_order = spec.has_own_module and spec.metadata.dataset.ordered is None
    write_secret(locate_test_set(folder), test_set, "test set", advice=EARLIER_ORDER if has_default_order else "")
    if leaderboard_labels:
        write_secret(locate_leaderboard_labels(locate_test_set(folder)), leaderboard_labels, "file of labels")
    return write_folder(folder, files)


def write_secret(path: Path, content: bytes, kind: str, *, advice: str = "") -> None:
    """Write a file with private permissions. An identical existing file is fine, so a run can be repeated."""
    try:
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            create_file(path, content, mode=PRIVATE)
        elif path.is_file() and path.read_bytes() == content:
            path.chmod(PRIVATE)
        else:
            why = f"a different {kind} has this name, and a published project may need it: move it, or rename FOLDER"
            raise Invalid(Reason.FILE_EXISTS, f"{why}. {advice}" if advice else why, path=path)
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


def _choose_engine(files: Mapping[str, bytes], engines: Sequence[str]) -> dict[str, bytes]:
    """Return a project's files, changed to use the best scoring engine that the network supports."""
    engine = choose_engine(parse_architecture(_set_engine(files[ARCHITECTURE], EXACT)), engines)
    if engine is None:
        return dict(files)
    terms = files[TERMS] if engine.is_bit_exact else files[TERMS].replace(EXACT_TOLERANCE, b"")
    return {**files, ARCHITECTURE: _set_engine(files[ARCHITECTURE], engine.name), TERMS: terms}


def _upgrade_evaluator_format(files: Mapping[str, bytes], formats: Sequence[str]) -> dict[str, bytes]:
    """Upgrade the evaluator to a format with a fixed significance level, if the network supports one.

    A language model gets `evaluator/4`, in which operators check that it is causal. Others get `evaluator/3`.
    """
    name = EVALUATOR if EVALUATOR in files else PYTHON_EVALUATOR
    if EVALUATOR_4 in formats and describe_evaluator(files[name]).kind == Task.LANGUAGE_MODEL:
        return {**files, name: add_significance_level(files[name], EVALUATOR_4)}
    return {**files, name: add_significance_level(files[name]) if EVALUATOR_3 in formats else files[name]}


def upgrade_engine(architecture: bytes, engines: Sequence[str]) -> bytes:
    """Replace the architecture's legacy scoring engine with its successor, if the network supports the successor."""
    successor = parse_any_architecture(architecture).engine_spec.successor
    return _set_engine(architecture, successor) if successor in engines else architecture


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
