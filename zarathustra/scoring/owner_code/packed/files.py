"""A read-only file system in memory, in which packed code finds its data files. No other path exists for that code."""

import builtins
import errno
import genericpath
import glob
import gzip
import io
import os
import posixpath
import stat
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Any, Final

from numpy.lib import _datasource

from zarathustra.formats.packages.archive import Member
from zarathustra.formats.packages.names import list_folders

ROOT: Final = "/packages"  # where the archive seems to be unpacked; also the working directory
_READ_ONLY_MODE: Final = 0o555


class PackedFiles:
    """The files of an archive. Its methods stand in for the functions of the same name in `os` and `io`."""

    def __init__(self, members: Mapping[str, Member]) -> None:
        self._members = {f"{ROOT}/{name}": member for name, member in members.items()}
        self._children: dict[str, list[str]] = defaultdict(list, {ROOT: []})
        for name in sorted([*members, *list_folders(members)]):  # a real folder's order would depend on the disk
            folder, _, child = f"{ROOT}/{name}".rpartition("/")
            self._children[folder].append(child)

    def mount(self) -> None:
        """Replace the functions with which Python and NumPy read files."""
        vars(builtins)["open"] = vars(io)["open"] = self.open
        vars(os).update(stat=self.stat, lstat=self.stat, listdir=self.listdir, scandir=self.scandir)
        vars(os).update(access=self.access, getcwd=lambda: ROOT)
        vars(_datasource)["open"] = self._open_for_numpy
        if hasattr(globber := vars(glob).get("_StringGlobber"), "lstat"):  # Python 3.13 keeps the original functions
            globber.lstat, globber.scandir = staticmethod(self.stat), staticmethod(self.scandir)  # type: ignore[union-attr]

    def is_file(self, path: str) -> bool:
        return path in self._members

    def is_folder(self, path: str) -> bool:
        return path in self._children

    def read(self, file: Any) -> bytes:
        if self.is_folder(path := self._find(file)):
            raise IsADirectoryError(errno.EISDIR, "Is a directory", path)
        return self._members[path].read()

    def open(
        self,
        file: Any,
        mode: str = "r",
        buffering: int = -1,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
    ) -> IO[Any]:
        if set(mode) - set("rbt"):
            raise OSError(errno.EROFS, "An evaluator cannot write files", os.fspath(file))
        content = _NamedBytes(self.read(file))
        content.name = os.fspath(file)
        if "b" in mode:
            return content
        return io.TextIOWrapper(content, "utf-8" if encoding in (None, "locale") else encoding, errors, newline)

    def stat(self, path: Any, **_: object) -> os.stat_result:
        member = self._members.get(self._find(path))
        kind, size = (stat.S_IFREG, member.size) if member else (stat.S_IFDIR, 0)
        return os.stat_result((kind | _READ_ONLY_MODE, 0, 0, 1, 0, 0, size, 0, 0, 0))

    def access(self, path: Any, mode: int, **_: object) -> bool:
        return os.path.exists(path) and not mode & os.W_OK

    def listdir(self, path: Any = ".") -> list[str]:
        if not self.is_folder(folder := self._find(path)):
            raise NotADirectoryError(errno.ENOTDIR, "Not a directory", folder)
        return list(self._children[folder])

    def scandir(self, path: Any = ".") -> "_Listing":
        return _Listing(iter([_Entry(name, posixpath.join(path, name)) for name in self.listdir(path)]))

    def _open_for_numpy(self, path: Any, mode: str = "r", *, encoding: str | None = None) -> IO[Any]:
        """Open a file for `np.loadtxt` and `np.genfromtxt`, which decompress it if its name says so."""
        content = gzip.decompress(self.read(path)) if os.fspath(path).endswith(".gz") else self.read(path)
        return io.BytesIO(content) if "b" in mode else io.TextIOWrapper(io.BytesIO(content), encoding or "utf-8")

    def _find(self, file: Any) -> str:
        name = os.fsdecode(file)
        path = posixpath.normpath(posixpath.join(ROOT, name.replace(os.sep, "/")))
        if not name or not (self.is_file(path) or self.is_folder(path)):
            raise FileNotFoundError(errno.ENOENT, "No such file in the project's packages", name)
        return path


def replace_native_path_functions() -> None:
    """Make `os.path` use only functions that `PackedFiles.mount` replaces. On Windows, it asks the disk directly."""
    tests = {name: getattr(genericpath, name) for name in ("exists", "isfile", "isdir", "islink")}
    vars(os.path).update(tests, lexists=genericpath.exists, abspath=_make_absolute, realpath=_resolve)
    if hasattr(globber := vars(glob).get("_StringGlobber"), "lexists"):  # Python 3.14 keeps the original function
        globber.lexists = staticmethod(genericpath.exists)  # type: ignore[union-attr]


def _make_absolute(path: Any) -> str:
    return os.path.normpath(os.path.join(ROOT, os.fsdecode(path)))


def _resolve(path: Any, *, strict: object = False) -> str:
    """Stands in for `os.path.realpath`. An archive has no links."""
    if strict is True:
        os.stat(path)
    return _make_absolute(path)


class _NamedBytes(io.BytesIO):
    name: str


@dataclass(frozen=True)
class _Entry:
    """Stands in for `os.DirEntry`."""

    name: str
    path: str

    def __fspath__(self) -> str:
        return self.path

    def is_dir(self, **_: object) -> bool:
        return os.path.isdir(self.path)

    def is_file(self, **_: object) -> bool:
        return os.path.isfile(self.path)

    def is_symlink(self) -> bool:
        return False

    is_junction = is_symlink

    def stat(self, **_: object) -> os.stat_result:
        return os.stat(self.path)


@dataclass(frozen=True)
class _Listing:
    """Stands in for the result of `os.scandir`, which is an iterator and a context manager."""

    entries: Iterator[_Entry]

    def __iter__(self) -> "_Listing":
        return self

    def __next__(self) -> _Entry:
        return next(self.entries)

    def __enter__(self) -> "_Listing":
        return self

    def __exit__(self, *_: object) -> None:
        """There is nothing to close."""

    close = __exit__
