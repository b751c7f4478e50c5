"""Updates a pulled folder of a continuous project, and remembers which champions it has held."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.sdk.projects.champion_records import ChampionRecord
from zarathustra.sdk.projects.folder import ARCHITECTURE, CHAMPION, EVALUATOR, PYTHON_EVALUATOR, UNFINISHED
from zarathustra.starter_kit.brief import BRIEF

MANIFEST: Final = ".pulled.json"
FORMAT: Final = "pulled/1"
UPDATED: Final = (CHAMPION, BRIEF)
DIGEST: Final = re.compile("[0-9a-f]{32,64}")  # digests become file names, and a folder can come from anybody


@dataclass(frozen=True)
class Manifest:
    """A folder's project, its champions so far, and the digests of the files that a later pull may overwrite."""

    project: str = ""
    champions: list[str] = field(default_factory=list)
    files: list[str] = field(default_factory=list)


def is_pulled(folder: Path) -> bool:
    """Return whether a folder is the result of a complete pull."""
    with suppress(OSError):
        return any((folder / name).is_file() for name in (MANIFEST, CHAMPION)) and not (folder / UNFINISHED).exists()
    return False


def restore_champion_records(folder: Path) -> None:
    """Record a pulled folder's champions on this machine. A folder on a shared drive outlives a notebook's machine."""
    manifest = _read_manifest(folder)
    for champion in manifest.champions:
        ChampionRecord(manifest.project, champion).save()


def record_pull(folder: Path, record: ChampionRecord, files: Mapping[str, bytes]) -> None:
    """Add a champion to the folder's manifest and to this machine's records."""
    champions = sorted({*_read_manifest(folder).champions, record.champion})
    manifest = Manifest(record.project, champions, [_digest(files[name]) for name in UPDATED if name in files])
    write_file(folder / MANIFEST, json.dumps({"format": FORMAT, **vars(manifest)}, indent=1).encode())
    restore_champion_records(folder)


def update_folder(folder: Path, record: ChampionRecord, files: Mapping[str, bytes]) -> list[Path]:
    """Replace the champion and the brief, restore missing files, and return the paths that were written.

    A file that the contributor may have edited is copied first. Raises Invalid(FILE_EXISTS) for another project.
    """
    manifest, written = _read_manifest(folder), []
    if not (manifest.project == record.project if manifest.project else _has_same_task(folder, files)):
        raise Invalid(Reason.FILE_EXISTS, "the folder is not empty, and holds another project", path=folder)
    if not manifest.project and (earlier := _read(folder / CHAMPION)) != files[CHAMPION]:
        record_pull(folder, ChampionRecord(record.project, _digest(earlier)), {})
    for name, content in files.items():
        path = folder / name
        if path.exists() and name not in UPDATED:
            continue
        old = _read(path)
        if old and old != content and _digest(old) not in manifest.files:
            written.append(write_file(path.with_stem(f"{path.stem}-{_digest(old)[:8]}"), old))
        written.append(write_file(path, content))
    return written


def _has_same_task(folder: Path, files: Mapping[str, bytes]) -> bool:
    """Recognize a folder without a manifest, as releases before 0.8.0 pulled it."""
    return all(_read(folder / name) == files.get(name, b"") for name in (ARCHITECTURE, EVALUATOR, PYTHON_EVALUATOR))


def _read_manifest(folder: Path) -> Manifest:
    with suppress(OSError, ValueError, TypeError, KeyError):
        document = json.loads((folder / MANIFEST).read_bytes())
        manifest = Manifest(document["project"], list(document["champions"]), list(document["files"]))
        if all(map(DIGEST.fullmatch, (manifest.project, *manifest.champions))):
            return manifest
    return Manifest()


def _read(path: Path) -> bytes:
    return read_file(path, max_bytes=MAX_PARAMETERS_BYTES) if path.exists() else b""


def _digest(content: bytes) -> str:
    return sha256(content).hexdigest()
