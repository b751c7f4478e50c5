"""Pins, downloads, verifies and prepares base models, from the Hugging Face Hub or from a folder.

Only safetensors files, JSON files, the chat template and the card's licence are read, so no code of a repository runs.
`huggingface_hub` draws the progress of downloads, and takes a mirror and a token from HF_ENDPOINT and HF_TOKEN.
"""

import asyncio
import hashlib
import os
import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.formats.decoder.config import MAX_CONFIG_BYTES, parse_config
from zarathustra.formats.language_model import find_pinned_model
from zarathustra.formats.pinned_base import (
    CONFIG,
    OPTIONAL_FILES,
    REQUIRED_FILES,
    SHARD_INDEX,
    PinnedBase,
    is_digest,
    is_pinned_name,
    is_weights_file,
    list_missing_files,
)
from zarathustra.scoring.bases import MANIFEST, BaseFolder, Manifest, get_base_folder, hash_file, read_manifest
from zarathustra.scoring.decoder.base import LAYOUT, list_shards, prepare_weights
from zarathustra.system.atomic_files import SHARED, lock_folder, replace_file
from zarathustra.telemetry.status_line import report_step, reporting_substep, show_detail

CARD: Final = "README.md"
SMALL_FILES: Final = (*REQUIRED_FILES, *OPTIONAL_FILES)
PATTERNS: Final = (*SMALL_FILES, SHARD_INDEX, CARD, "model.safetensors", "model-*-of-*.safetensors")
UNFINISHED: Final = ".unfinished"  # where a base is prepared; no reader looks there
SOURCE: Final = "source.txt"  # in the prepared folder of a base that is not on the Hub: the path of its own folder
DOWNLOADS: Final = ".downloads"  # stays after a failure, so that the next attempt continues
_LICENSE_LINE: Final = re.compile(r"""^license: *["']?([\w.+-]{1,64})["']? *$""", re.ASCII | re.MULTILINE)


def add_base(name: str, folder: BaseFolder, *, source: Path | None = None) -> PinnedBase:
    """Pin and prepare a base by name, as `pin_base` takes it. One that is ready needs no network.

    `source` is a folder that stands in for the Hub. A project pins the files' hashes, so a wrong folder can make this
    machine abstain, but cannot change a score.
    """
    known = next((base for base in folder.list_bases() if base.name == name), None)
    if known is not None and source is None and folder.has(known):
        return known
    # Users share their downloads with transformers. An operator's would only double the disk space.
    cache = folder.root / DOWNLOADS if folder.root and folder is not get_base_folder() else None
    base, files = pin_base(name, cache=cache) if source is None else (_pin_copy(name, source), source)
    prepare_base(base, files, folder)
    if cache is not None:
        shutil.rmtree(cache, ignore_errors=True)
    return base


def _pin_copy(name: str, source: Path) -> PinnedBase:
    """Pin a folder under the name of its origin."""
    if not is_pinned_name(name):
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} lacks its @COMMIT: write it as the network lists it")
    repository, _, version = name.partition("@")
    base = replace(pin_base(source)[0], repository=repository, commit="" if is_digest(version) else version)
    if base.name != name:
        raise Invalid(Reason.BAD_ARGUMENT, f"{source} does not have the files of {name}")
    return base


def pin_base(name: str | Path, revision: str | None = None, *, cache: Path | None = None) -> tuple[PinnedBase, Path]:
    """Pin a model, and return it with the folder that has its files.

    `name` is a folder, or a repository such as "Qwen/Qwen3-0.6B", which may end in "@" and a branch, tag or commit.
    Downloads go to `cache`, or to the one that transformers uses. Raises Invalid if the model is not supported, which
    is known before its weights are downloaded, and Retry if the Hub cannot be reached.
    """
    if (folder := Path(name).expanduser()).is_dir():
        repository, commit = folder.resolve().name, ""
        _validate_config(folder)
    else:
        repository, _, named_revision = str(name).partition("@")
        if is_digest(named_revision):
            raise _describe_local_base(str(name))
        snapshot = _download(repository, revision or named_revision or None, [CONFIG], cache)
        _validate_config(snapshot)
        commit = snapshot.name
        folder = _download(repository, commit, PATTERNS, cache)
    with reporting_substep(f"hashing {repository}"):
        files = {path.name: hash_file(path) for path in _list_model_files(folder)}
    if missing := list_missing_files(files):
        cure = "Load it with transformers, and call `save_pretrained` on the model and its tokenizer"
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} has no {' and no '.join(missing)}. {cure}").with_own_remedy()
    if unpinned := [shard for shard in list_shards(folder) if shard not in files]:
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} needs {unpinned[0][:64]}, which is missing or has an unusual name")
    if commit:
        _require_unchanged_cache(folder, files)
    return PinnedBase(repository, commit, _read_license(folder), files), folder


def download_base(base: PinnedBase) -> Path:
    """Return a folder with a pinned base's verified files, which transformers can load. Raises Invalid or Retry."""
    folder = _download(base.repository, base.commit, list(base.files), None) if base.commit else _find_source(base)
    verify_files(base, folder)
    return folder


def _find_source(base: PinnedBase) -> Path:
    """Return the folder from which a base that is not on the Hub was last added. Raises Invalid if there is none."""
    root = get_base_folder().root
    record = root / base.digest / SOURCE if root else None
    if record and record.is_file() and (source := Path(os.fsdecode(record.read_bytes()))).is_dir():
        return source
    raise _describe_local_base(base.name)


def prepare_base(base: PinnedBase, source: Path | None = None, folder: BaseFolder | None = None) -> Path:
    """Make a base ready for scoring, unless it is, and return its prepared folder. This also repairs a damaged one.

    Without a `source` folder, the files are downloaded. `folder` is the user's cache by default.
    """
    folder = folder or get_base_folder()
    if folder.root is None:
        raise Invalid(Reason.BAD_SETTING, "there is no home folder to keep base models in: set XDG_CACHE_HOME")
    with reporting_substep(f"verifying {base.repository}"):
        if folder.has(base):
            return _record_origin(base, source, folder.open(base))
    if source is None:
        source = download_base(base)
    else:
        verify_files(base, source)
    folder.root.mkdir(parents=True, exist_ok=True)
    with reporting_substep(f"preparing {base.repository}"):
        with lock_folder(folder.root):
            if not folder.has(base):  # another process may have held the lock
                _write_prepared(base, source, folder.root)
        report_step(f"verifying {base.repository}")
        return _record_origin(base, source, folder.open(base))


async def prepare_pinned_base(architecture: bytes) -> None:
    """Make the base that an architecture names ready for scoring on this machine, if it names one."""
    if model := find_pinned_model(architecture):
        await asyncio.to_thread(prepare_base, model.base)


def verify_files(base: PinnedBase, folder: Path) -> None:
    """Raise Invalid(BASE_UNAVAILABLE) unless a folder has the pinned files."""
    with reporting_substep(f"verifying {base.repository}"):
        for name, checksum in base.files.items():
            if not (path := folder / name).is_file() or hash_file(path) != checksum:
                why = f"{path} is missing, or is not the file that {base.name} was pinned with"
                cure = "Delete it and try again, or use another source"
                raise Invalid(Reason.BASE_UNAVAILABLE, f"{why}. {cure}").with_own_remedy()


def _write_prepared(base: PinnedBase, source: Path, root: Path) -> None:
    """Write a base's folder, which appears at once and complete. A power failure is noticed by its checksums."""
    draft, target = root / UNFINISHED, root / base.digest
    shutil.rmtree(draft, ignore_errors=True)  # of a process that was killed
    draft.mkdir()
    try:
        for name in base.files.keys() & SMALL_FILES:
            shutil.copyfile(source / name, draft / name)
        prepare_weights(source, draft, lambda done, total: show_detail(f"{100 * done // total}%"))
        checksums = {path.name: hash_file(path) for path in sorted(draft.iterdir())}
        (draft / MANIFEST).write_bytes(Manifest((base,), LAYOUT, checksums).encode())
        shutil.rmtree(target, ignore_errors=True)
        draft.rename(target)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


def _record_origin(base: PinnedBase, source: Path | None, prepared: Path) -> Path:
    """Add a base's name to the manifest of its files, which another commit or folder may have had first.

    A base that cannot be downloaded also records its source, because transformers cannot load prepared weights.
    """
    with lock_folder(prepared.parent):
        if source is not None and not base.commit:
            replace_file(prepared / SOURCE, os.fsencode(source.resolve()), mode=SHARED)
        manifest = read_manifest(prepared)
        if base.name not in [known.name for known in manifest.bases]:
            replace_file(prepared / MANIFEST, replace(manifest, bases=(*manifest.bases, base)).encode(), mode=SHARED)
    return prepared


def _describe_local_base(name: str) -> Invalid:
    cure = f"Get a copy of that folder, and run `zarathustra base add {name} --from FOLDER`. Keep the copy"
    return Invalid(Reason.BASE_UNAVAILABLE, f"the base model {name} was a local folder. {cure}").with_own_remedy()


def _validate_config(folder: Path) -> None:
    if not (folder / CONFIG).is_file():
        raise Invalid(Reason.BAD_ARGUMENT, f"the base model has no {CONFIG}. For a peft adapter, name its base instead")
    parse_config(read_file(folder / CONFIG, max_bytes=MAX_CONFIG_BYTES))


def _require_unchanged_cache(snapshot: Path, checksums: Mapping[str, str]) -> None:
    """Raise Invalid if a downloaded file was edited or damaged. Operators would get other files under the same name.

    The cache links each file to a blob that is named by the Hub's hash: SHA-256 for a large file, or else Git's id.
    """
    for name, checksum in checksums.items():
        blob = (snapshot / name).resolve()
        is_named_by_hash = re.fullmatch("[0-9a-f]{40}|[0-9a-f]{64}", blob.name)
        if is_named_by_hash and blob.name != checksum and blob.name != _compute_git_id(blob):
            why = f"your cached copy of {name} differs from the one on the Hub"
            raise Invalid(Reason.BAD_DATA, f"{why}. Delete {blob}, and try again").with_own_remedy()


def _compute_git_id(path: Path) -> str:
    header = b"blob %d\0" % path.stat().st_size
    with path.open("rb") as file:
        return hashlib.file_digest(file, lambda: hashlib.sha1(header, usedforsecurity=False)).hexdigest()


def _list_model_files(folder: Path) -> list[Path]:
    paths = sorted(folder.iterdir())
    return [path for path in paths if path.name in (*SMALL_FILES, SHARD_INDEX) or is_weights_file(path.name)]


def _read_license(folder: Path) -> str:
    card = (folder / CARD).read_text(encoding="utf-8", errors="replace") if (folder / CARD).is_file() else ""
    stated = _LICENSE_LINE.search(card)
    return stated[1] if stated else ""


def _download(repository: str, revision: str | None, patterns: Sequence[str], cache: Path | None) -> Path:
    """Return the folder of a repository's snapshot, whose name is its commit."""
    from huggingface_hub import errors, snapshot_download

    try:
        return Path(snapshot_download(repository, revision=revision, allow_patterns=list(patterns), cache_dir=cache))
    except errors.GatedRepoError as error:
        cure = "Accept its terms on the Hugging Face Hub, and set HF_TOKEN"
        raise Invalid(Reason.BAD_ARGUMENT, f"{repository} is a gated model. {cure}").with_own_remedy() from error
    except (errors.HFValidationError, errors.RepositoryNotFoundError) as error:
        why = f"{repository} is neither a folder nor a model on the Hugging Face Hub. A private model needs HF_TOKEN"
        raise Invalid(Reason.BAD_ARGUMENT, why).with_own_remedy() from error
    except errors.RevisionNotFoundError as error:
        raise Invalid(Reason.BAD_ARGUMENT, f"{repository} has no revision {revision}").with_own_remedy() from error
    except (errors.HfHubHTTPError, errors.LocalEntryNotFoundError) as error:
        why = f"cannot download {repository} from the Hugging Face Hub. Try again, or set HF_ENDPOINT to a mirror"
        raise Retry(Reason.UNAVAILABLE, why).with_own_remedy() from error
