"""What a project's archive will hold: the modules that the owner names, and then those that its evaluator lacks."""

import ast
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path, PurePosixPath
from typing import Final

import numpy as np

from zarathustra.authoring.continuous.packing.installed import Installation, InstalledModule, iter_files
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.packages.archive import validate_sizes
from zarathustra.formats.packages.contents import TENSOR, Library, Manifest, write_packages
from zarathustra.formats.packages.names import is_reserved, validate_paths
from zarathustra.formats.python_evaluator import SYNTAX
from zarathustra.formats.python_imports import WIDER_PACKAGE_IMPORTS, is_scipy

NOT_PROVIDED: Final = "which operators do not provide. Their sandbox has no network, threads or other processes"
ONLY_PYTHON: Final = "Operators run only pure Python, NumPy and SciPy"


class Selection:
    """The files, libraries and stubs of a new `evaluator/12`. Its methods raise Invalid if a module cannot travel.

    `named` are the owner's top-level modules, and any data files beside the evaluator or in the working directory.
    """

    def __init__(self, named: Sequence[str], evaluator: Path) -> None:
        self._installation = Installation()
        self._folder = evaluator.parent
        self._files: dict[str, bytes] = {}
        self._libraries: dict[str, Library] = {}
        self._stubs: dict[str, str] = {}  # why each module cannot be packed
        self.needs_scipy = False
        for name in [named] if isinstance(named, str | Path) else named:
            self._add_named(str(name).removesuffix("/"))

    @property
    def files(self) -> Mapping[str, bytes]:
        """The packed files by path. This view shows later additions too."""
        return self._files

    @property
    def stubs(self) -> Mapping[str, str]:
        """The modules that cannot be packed, each with a clause that says why."""
        return self._stubs

    def is_own(self, path: str) -> bool:
        return not any(library.holds(path) for library in self._libraries.values())

    def provides(self, module: str) -> bool:
        """Return whether a round can import this module, or at least its top-level package, and use it."""
        top_module = module.partition(".")[0]
        if is_scipy(module):
            return self.needs_scipy
        is_packed = any(path.startswith((f"{top_module}/", f"{top_module}.py")) for path in self._files)
        return is_packed or top_module == "numpy" or module in WIDER_PACKAGE_IMPORTS

    def add_missing(self, module: str, *, may_stub: bool = True) -> bool:
        """Provide a module without which the evaluator fails. Returns False if there is nothing left to try."""
        top_module = module.partition(".")[0]
        if is_scipy(module) and not self.needs_scipy and find_spec("scipy"):
            self.needs_scipy = True
            return True
        if is_reserved(top_module) or top_module in sys.stdlib_module_names:
            return may_stub and self.add_stub(module, NOT_PROVIDED)
        if (found := self._installation.find(top_module)) is None or found.paths.keys() & self._files.keys():
            return False
        if found.is_compiled:
            return may_stub and self.add_stub(top_module, f"which has compiled code. {ONLY_PYTHON}")
        if not found.is_library:
            why = f"the test imports {top_module}, which is not from a package index. To publish all of its files"
            raise Invalid(Reason.BAD_EVALUATOR, f"{why}, add {top_module!r} to `packages` (--packages)")
        self._add(found)
        return bool(found.paths)

    def add_stub(self, module: str, reason: str) -> bool:
        """Let a module be imported but not used. Returns False if it is a stub already."""
        is_new = module not in self._stubs
        self._stubs.setdefault(module, reason)
        if self.provides(module):
            self._remove(module)
        return is_new

    def is_private(self, module: str) -> bool:
        """Return whether a module could be packed, but only if its owner names it."""
        top_module = module.partition(".")[0]
        is_standard = is_reserved(top_module) or top_module in sys.stdlib_module_names
        found = None if is_standard else self._installation.find(top_module)
        return found is not None and bool(found.paths) and not (found.is_library or found.is_compiled)

    def is_from_compiled_library(self, module: str) -> bool:
        """Return whether a module comes with compiled ones, as `pylab` comes with Matplotlib."""
        found = self._installation.find(module.partition(".")[0])
        return found is not None and found.has_compiled_distribution

    def lacks_data(self, name: str) -> bool:
        """Return whether this names a file beside the evaluator or in the working directory that is not packed."""
        if any(f"/{path}".endswith(f"/{PurePosixPath(name)}") for path in self._files):
            return False
        with suppress(Invalid, OSError, ValueError):  # any text may be passed
            found = _find_data(name, self._folder)
            return found is not None and PurePosixPath(name).as_posix() in found.paths
        return False

    @contextmanager
    def restoring_on_error(self) -> Iterator[None]:
        """Undo the additions of a block that raises Invalid."""
        before = dict(self._files), dict(self._libraries), dict(self._stubs), self.needs_scipy
        try:
            yield
        except Invalid:
            files, self._libraries, self._stubs, self.needs_scipy = before
            self._files.clear()
            self._files.update(files)
            raise

    def validate_syntax(self, paths: Iterable[str]) -> None:
        """Raise Invalid if one of these files needs a later Python than the oldest that operators use."""
        for path in paths:
            try:
                ast.parse(self._files[path], feature_version=SYNTAX)
            except SyntaxError as error:
                why = f"{path}, line {error.lineno}, is not Python 3.11, the syntax of published tests: {error.msg}"
                raise Invalid(Reason.BAD_EVALUATOR, why) from error

    def attach(self, data: bytes, precompile: Sequence[str] = ()) -> bytes:
        """Return a data file with the arrays of `data`, which may be empty, and the packages."""
        arrays = read_arrays(data) if data else {}
        if TENSOR in arrays:
            raise Invalid(Reason.BAD_ARGUMENT, f"the packages need the name {TENSOR!r}: choose another one in `data`")
        libraries = [self._libraries[name] for name in sorted(self._libraries, key=str.lower)]
        archive = write_packages(self._files, Manifest(libraries, sorted(self._stubs), precompile))
        attached = encode_data_set({**arrays, TENSOR: np.frombuffer(archive, np.uint8)})
        if len(attached) > MAX_DATA_BYTES:
            raise Invalid(Reason.OVERSIZE, f"`data` and the packages together exceed {MAX_DATA_BYTES // 2**20} MiB")
        return attached

    def _remove(self, top_module: str) -> None:
        """Remove a module's files, and any library of which only the metadata would be left."""
        paths = {top_module, f"{top_module}.py"}
        for library in list(self._libraries.values()):
            left = set(library.paths) - paths
            if all(path.endswith(".dist-info") for path in left):
                paths |= left
                del self._libraries[library.name]
        for path in [path for path in self._files if path.partition("/")[0] in paths]:
            del self._files[path]

    def _add_named(self, name: str) -> None:
        module = name.removesuffix(".py")
        if module.isidentifier() and is_reserved(module):
            why = f"`packages` names {module}, which Python, NumPy, SciPy or Zarathustra reserve: omit or rename it"
            raise Invalid(Reason.BAD_ARGUMENT, why)
        found = self._installation.find(module) if module.isidentifier() else _find_data(name, self._folder)
        if found is None or not found.paths:
            why = f"`packages` names {name}, which is not a top-level module here, nor a file beside the evaluator"
            raise Invalid(Reason.BAD_ARGUMENT, why)
        if found.is_compiled:
            raise Invalid(Reason.BAD_EVALUATOR, f"`packages` names {name}, which has compiled code. {ONLY_PYTHON}")
        self._add(found)

    def _add(self, module: InstalledModule) -> None:
        try:
            self._files |= module.read_files()
            validate_paths(self._files)
            validate_sizes([len(content) for content in self._files.values()])
        except Invalid as error:
            raise Invalid(error.reason, f"{module.name} cannot be packed: {error.message}") from error
        except OSError as error:
            raise Invalid(Reason.BAD_ARGUMENT, f"{module.name} cannot be packed: {error}") from error
        for library in module.list_libraries():  # one distribution can have several top-level modules
            earlier = self._libraries.get(library.name, library)
            self._libraries[library.name] = replace(library, paths=sorted({*earlier.paths, *library.paths}))


def _find_data(name: str, folder: Path) -> InstalledModule | None:
    """Find a file or folder by its relative path, under which the evaluator will find it on operators too."""
    relative = PurePosixPath(Path(name).as_posix())
    if relative.is_absolute() or ".." in relative.parts or not relative.parts:
        why = f"`packages` takes names as in an import statement, such as 'lab', not {name}"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    for root in (folder, Path()):
        if (path := root / relative).exists():
            files = iter_files(path) if path.is_dir() else [path]
            return InstalledModule(name, {file.relative_to(root).as_posix(): file for file in files})
    return None
