"""The packed files of an evaluator, and the manifest that describes them.

    {"libraries": [{"name": "gymnasium", "version": "1.4.0", "licence": "MIT", "paths": ["gymnasium", …]}],
     "stubs": ["pygame"], "precompile": ["gymnasium/__init__.py", …]}

Every file outside the libraries' top-level `paths` is the owner's own. `stubs` are modules that could not be packed:
they can be imported, but not used. The files in `precompile` are compiled once for all rounds, which changes no result.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.packages.archive import MAX_FILES, Member, parse_archive, write_archive
from zarathustra.formats.packages.names import validate_paths
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

TENSOR: Final = "packages.zip"  # of the data file
MANIFEST: Final = "packages.json"  # in the archive
MAX_MANIFEST_BYTES: Final = 2**20
MAX_LIBRARIES: Final = 100
# Users see these texts of the owner's in a terminal, and may paste them into a command.
NAME: Final = re.compile(r"[A-Za-z0-9][\w.-]{0,63}", re.ASCII)
VERSION: Final = re.compile(r"\d[\w.+!-]{0,63}", re.ASCII)
LICENCE: Final = re.compile(r"[\w ().,+/-]{1,100}", re.ASCII)
_MODULE_OR_PATH: Final = re.compile(r"[^\0-\x1f]{1,255}")


@dataclass(frozen=True)
class Library:
    """A packed distribution, as the owner describes it. `paths` are its files and folders at the archive's top."""

    name: str
    version: str
    licence: str
    paths: Sequence[str]

    def holds(self, path: str) -> bool:
        return path.partition("/")[0] in self.paths


@dataclass(frozen=True)
class Manifest:
    """The file `packages.json`."""

    libraries: Sequence[Library] = ()
    stubs: Sequence[str] = ()
    precompile: Sequence[str] = ()


@dataclass(frozen=True)
class Packages:
    """The packed files by path, without the manifest's own."""

    files: Mapping[str, Member]
    manifest: Manifest

    @property
    def own_files(self) -> list[str]:
        """The paths of the files that belong to no library."""
        claimed = {path for library in self.manifest.libraries for path in library.paths}
        return [path for path in self.files if path.partition("/")[0] not in claimed]


def write_packages(files: Mapping[str, bytes], manifest: Manifest) -> bytes:
    """Return the archive of these files, for the data file's TENSOR. Raises Invalid if operators would refuse it."""
    validate_paths([*files, MANIFEST])
    return write_archive({**files, MANIFEST: json.dumps(asdict(manifest), indent=1).encode()})


def read_packages(data: bytes) -> Packages:
    """Return the packages in an untrusted data file, after checking every file's name and content. Raises Invalid."""
    packages = open_packages(data)
    validate_paths([*packages.files, MANIFEST])
    for member in packages.files.values():
        member.read()
    return packages


def open_packages(data: bytes) -> Packages:
    """Return the packages in a data file quickly, for a round. Only `read_packages` makes them safe to unpack."""
    archive = read_arrays(data).get(TENSOR)
    if archive is None or archive.dtype != np.uint8 or archive.ndim != 1:
        raise Invalid(Reason.BAD_DATA, f"the data file has no tensor of bytes named {TENSOR}")
    files = parse_archive(archive.tobytes())
    if MANIFEST not in files:
        raise Invalid(Reason.BAD_DATA, f"the packages have no {MANIFEST}")
    manifest = _parse_manifest(files.pop(MANIFEST).read())
    return Packages(files, manifest)


def _parse_manifest(raw: bytes) -> Manifest:
    document = parse_object(raw, max_bytes=MAX_MANIFEST_BYTES)
    validate_keys(document, MANIFEST, required=("libraries", "stubs", "precompile"))
    libraries = expect_list(document["libraries"], "libraries", low=0, high=MAX_LIBRARIES)
    return Manifest(
        tuple(map(_parse_library, libraries)), _parse_names(document, "stubs"), _parse_names(document, "precompile")
    )


def _parse_library(value: object) -> Library:
    fields = expect_object(value, "a library")
    validate_keys(fields, "a library", required=("name", "version", "licence", "paths"))
    return Library(
        _parse_text(fields["name"], NAME, "a library's name"),
        _parse_text(fields["version"], VERSION, "a library's version"),
        _parse_text(fields["licence"], LICENCE, "a library's licence"),
        _parse_names(fields, "paths", limit=MAX_LIBRARIES),
    )


def _parse_names(fields: Mapping[str, object], key: str, limit: int = MAX_FILES) -> tuple[str, ...]:
    names = expect_list(fields[key], key, low=0, high=limit)
    return tuple(_parse_text(name, _MODULE_OR_PATH, f"an item of {key}") for name in names)


def _parse_text(value: object, pattern: re.Pattern[str], what: str) -> str:
    if not isinstance(value, str) or not pattern.fullmatch(value):
        raise Invalid(Reason.BAD_DATA, f"{what} in {MANIFEST} is malformed")
    return value
