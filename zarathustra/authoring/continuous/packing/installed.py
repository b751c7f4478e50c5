"""Reads the files of a library, or of the owner's own package, from where this process would import it."""

import json
import os
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cached_property
from importlib import invalidate_caches
from importlib.machinery import ModuleSpec
from importlib.metadata import Distribution, distributions
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.packages.archive import validate_sizes
from zarathustra.formats.packages.contents import LICENCE, VERSION, Library
from zarathustra.formats.packages.names import BYTECODE_FOLDER, BYTECODE_SUFFIXES, NATIVE_SUFFIXES, get_top_module

# A library's type stubs, and the pictures and sounds with which it renders.
UNUSED_SUFFIXES: Final = (".pyi", ".png", ".jpg", ".jpeg", ".gif", ".svg", ".ttf", ".mp3", ".mp4", ".ogg", ".wav")
OPTIONALLY_COMPILED: Final = frozenset({"markupsafe", "yaml"})  # these fall back to their Python code
LICENCE_FILE: Final = re.compile(r"(?i)licen[cs]e|copying|notice")
UNKNOWN_LICENCE: Final = "licence not stated"


@dataclass(frozen=True)
class InstalledModule:
    """A top-level package or module, with its files by their paths in the archive.

    It is a library if its distributions came from a package index. Anything else may be private, so it is the owner's.
    """

    name: str
    paths: Mapping[str, Path]
    distributions: Sequence[Distribution] = ()
    is_library: bool = False

    @property
    def is_compiled(self) -> bool:
        return self.name not in OPTIONALLY_COMPILED and any(path.endswith(NATIVE_SUFFIXES) for path in self.paths)

    @cached_property
    def has_compiled_distribution(self) -> bool:
        files = (file for distribution in self.distributions for file in distribution.files or ())
        return self.name not in OPTIONALLY_COMPILED and any(file.name.endswith(NATIVE_SUFFIXES) for file in files)

    def read_files(self) -> dict[str, bytes]:
        """Return the files to pack, with the distributions' metadata and licences. Raises Invalid."""
        skipped = UNUSED_SUFFIXES + NATIVE_SUFFIXES if self.is_library else ()
        paths = {name: path for name, path in self.paths.items() if not name.endswith(skipped)}
        if not self.is_library and (links := [name for name, path in paths.items() if path.is_symlink()]):
            why = f"{links[0]} is a link, which could publish a file from elsewhere: replace it with a copy"
            raise Invalid(Reason.BAD_ARGUMENT, why)
        validate_sizes([path.stat().st_size for path in paths.values()])
        files = {name: path.read_bytes() for name, path in paths.items()}
        for distribution in self.distributions:
            files |= _read_metadata(distribution)
        return files

    def list_libraries(self) -> list[Library]:
        top_paths = {path.partition("/")[0] for path in self.paths}
        return [
            Library(one.name, one.version, _describe_licence(one), sorted({*top_paths, _name_metadata_folder(one)}))
            for one in (self.distributions if self.is_library else ())
        ]


class Installation:
    """The modules that this process can import. Finding one does not run it."""

    def __init__(self) -> None:
        self._found: dict[str, InstalledModule | None] = {}  # listing a library such as torch takes a second

    def find(self, name: str) -> InstalledModule | None:
        if name not in self._found:
            self._found[name] = self._search(name)
        return self._found[name]

    def _search(self, name: str) -> InstalledModule | None:
        if (spec := _find_spec(name)) is None:
            return None
        paths = _list_paths(name, spec)
        providers = [next(iter(distributions(name=one))) for one in _list_providers(name)]
        owning = [one for one in providers if _has_installed(one, paths)]
        if owning and all(map(_is_from_index, owning)):
            return InstalledModule(name, paths, owning, is_library=True)
        editable = [one for one in providers or distributions(name=name) if not _is_from_index(one)]
        return InstalledModule(name, paths, editable[:1])


@contextmanager
def importing_beside(evaluator: Path) -> Iterator[None]:
    """Also find modules beside the evaluator and in the working directory, as a script and a notebook do."""
    added = [str(evaluator.resolve().parent), str(Path.cwd())]
    sys.path.extend(added)
    invalidate_caches()
    try:
        yield
    finally:
        for folder in added:
            with suppress(ValueError):  # the owner's code may have changed the path
                sys.path.remove(folder)


def _list_providers(name: str) -> list[str]:
    """Return the names of the distributions that install a top-level module.

    `packages_distributions` takes seconds, because it visits every file of every distribution.
    """
    installs = re.compile(rf"\n{re.escape(name)}[/.]").search

    def provides(distribution: Distribution) -> bool:
        declared = (distribution.read_text("top_level.txt") or "").split()
        return name in declared if declared else bool(installs(f"\n{distribution.read_text('RECORD')}"))

    return sorted({distribution.name for distribution in distributions() if provides(distribution)})


def _find_spec(name: str) -> ModuleSpec | None:
    with suppress(ValueError, ImportError):  # a script's `__main__` has no spec
        return find_spec(name)
    return None


def _list_paths(name: str, spec: ModuleSpec) -> dict[str, Path]:
    if spec.submodule_search_locations is None:
        return {Path(spec.origin).name: Path(spec.origin)} if spec.has_location and spec.origin else {}
    return {
        f"{name}/{path.relative_to(folder).as_posix()}": path
        for folder in reversed(list(spec.submodule_search_locations))  # the first one wins, as in an import
        for path in iter_files(Path(folder))
    }


def iter_files(folder: Path) -> Iterator[Path]:
    """Yield the files and links below a folder, except hidden ones, such as those of version control, and caches."""
    for entry in os.scandir(folder):
        if entry.name.startswith(".") or entry.name == BYTECODE_FOLDER or entry.name.endswith(BYTECODE_SUFFIXES):
            continue
        if entry.is_dir(follow_symlinks=False):
            yield from iter_files(Path(entry))
        else:
            yield Path(entry)


def _has_installed(distribution: Distribution, paths: Mapping[str, Path]) -> bool:
    """Return whether the files are the distribution's, and not those of a local folder with the same name."""
    return any(
        file.as_posix() in paths and Path(str(file.locate())) == paths[file.as_posix()]
        for file in distribution.files or ()
        if get_top_module(file.as_posix()) != BYTECODE_FOLDER
    )


def _is_from_index(distribution: Distribution) -> bool:
    """Return whether a distribution came from an index, and not from a folder, a file or version control (PEP 610)."""
    installer = (distribution.read_text("INSTALLER") or "").strip()
    has_origin = bool(json.loads(distribution.read_text("direct_url.json") or "{}"))
    is_source_folder = distribution.read_text("SOURCES.txt") is not None  # which setuptools leaves in a checkout
    return installer == "conda" or not (has_origin or is_source_folder)  # conda's packages name their build folder


def _name_metadata_folder(distribution: Distribution) -> str:
    version = distribution.version if VERSION.fullmatch(distribution.version) else "0"
    return f"{re.sub(r'[-_.]+', '_', distribution.name).lower()}-{version}.dist-info"


def _read_metadata(distribution: Distribution) -> dict[str, bytes]:
    folder = _name_metadata_folder(distribution)
    text = distribution.read_text("METADATA") or distribution.read_text("PKG-INFO") or ""
    files = {f"{folder}/METADATA": text.encode()}
    for file in distribution.files or ():
        is_licence = file.parts[0].endswith(".dist-info") and LICENCE_FILE.match(file.name)
        if is_licence and not any(part.startswith(".") for part in file.parts):
            files["/".join([folder, *file.parts[1:]])] = file.read_binary()
    return files


def _describe_licence(distribution: Distribution) -> str:
    """Return the shortest plain statement of a licence. The field `License` often has the whole text instead."""
    metadata = distribution.metadata
    classifiers = [one.rpartition(" :: ")[2] for one in metadata.get_all("Classifier", []) if one.startswith("License")]
    first_lines = [text.strip().partition("\n")[0] for text in metadata.get_all("License", [])]
    files = [content for path, content in _read_metadata(distribution).items() if not path.endswith("/METADATA")]
    titles = [" ".join(content.decode(errors="replace").strip().partition("\n")[0].split()) for content in files]
    statements = [*metadata.get_all("License-Expression", []), ", ".join(classifiers), *first_lines, *titles]
    return next((one for one in statements if LICENCE.fullmatch(one) and one != "UNKNOWN"), UNKNOWN_LICENCE)
