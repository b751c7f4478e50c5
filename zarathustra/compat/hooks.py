"""Import hooks that resolve the old paths in `modules.py` and the old names in `names.py`.

An old path imports the current module itself, so its classes and exceptions are the same objects. Type checkers cannot
follow the hooks, so the wheel also has a `.pyi` stub for each old path of the SDK; see `tools/stubs.py`.
"""

import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from functools import partial, reduce, wraps
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FrameType, ModuleType
from typing import Any, Final

from zarathustra.compat.modules import MOVED, REPLACED_BY_PACKAGE
from zarathustra.compat.names import RENAMED, RENAMED_ARGUMENTS, RENAMED_METHODS

_OLD_PARENTS: Final = frozenset(old.rpartition(".")[0] for old in MOVED)
_MODULES_WITH_OLD_NAMES: Final = frozenset(old.rpartition(".")[0] for old in RENAMED)
_MODULES_WITH_OLD_METHODS: Final = frozenset(old.rsplit(".", 2)[0] for old in RENAMED_METHODS)
_LISTED_PACKAGE: Final = "zarathustra.sdk"
_PATCHED: Final = (
    _MODULES_WITH_OLD_NAMES | _MODULES_WITH_OLD_METHODS | {*RENAMED_ARGUMENTS, *REPLACED_BY_PACKAGE, _LISTED_PACKAGE}
)


def keep_old_names() -> None:
    """Install the import hooks that make the old paths and names work."""
    sys.meta_path.insert(0, _AliasFinder())  # first, or a module of a moved package would be loaded a second time
    sys.path_hooks.append(_AliasLister)


def look_into(module: str) -> Callable[[str], Any]:
    """Return a package's `__getattr__`, which looks up missing attributes in `module`."""
    return lambda name: getattr(import_module(module), name)


class _AliasFinder(MetaPathFinder, Loader):
    """Import hook that resolves old paths, and adds old names to the current modules."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname in MOVED:
            return ModuleSpec(fullname, self)
        spec = PathFinder.find_spec(fullname, path) if fullname in _PATCHED else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _PatchingLoader(fullname, spec.loader.path)
        return spec

    def exec_module(self, module: ModuleType) -> None:
        _warn(module.__name__, MOVED[module.__name__])
        if module.__name__ in _OLD_PARENTS:
            # A stand-in keeps the old name, which Python uses to resolve `from old_package import old_module`.
            vars(module).update(__path__=[], __getattr__=partial(_get_from_old_package, module.__name__))
        else:
            sys.modules[module.__name__] = import_module(MOVED[module.__name__])


class _PatchingLoader(SourceFileLoader):
    """Loader that gives a current module a `__getattr__` for its old names, and its classes their old methods."""

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ == _LISTED_PACKAGE:
            module.__path__.append(_LISTED_PACKAGE)
        get = _get_from_replaced_module if module.__name__ in REPLACED_BY_PACKAGE else _get_renamed
        vars(module)["__getattr__"] = partial(get, module.__name__)
        super().exec_module(module)
        for old, new in RENAMED_METHODS.items():
            owner, class_name, method = old.rsplit(".", 2)
            if owner == module.__name__:
                cls = getattr(module, class_name)
                setattr(cls, method, vars(cls)[new])
        for path, old, new in RENAMED_ARGUMENTS.get(module.__name__, ()):
            _keep_old_keyword(module, path, old, new)


def _keep_old_keyword(module: ModuleType, path: str, old: str, new: str) -> None:
    """Make a function or method accept an old keyword. A dataclass also gets it as a read-only attribute."""
    *parents, name = path.split(".")
    owner: Any = reduce(getattr, parents, module)
    if isinstance(cls := getattr(owner, name), type):
        setattr(cls, old, property(lambda self: getattr(self, new)))
        owner, name = cls, "__init__"
    function = getattr(owner, name)

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if old in keywords:
            _warn(f"{path}({old}=)", new)
            keywords[new] = keywords.pop(old)
        return function(*arguments, **keywords)

    setattr(owner, name, call)


class _AliasLister:
    """Import path hook that makes `pkgutil` list a package's old module names, which have no files.

    It applies to a package whose `__path__` contains the package's own dotted name.
    """

    def __init__(self, package: str) -> None:
        self._old_paths = [old for old in MOVED if old.rpartition(".")[0] == package]
        if not self._old_paths:
            raise ImportError(package)  # how a path hook declines a path

    def find_spec(self, fullname: str, target: ModuleType | None = None) -> None:
        """Find nothing: `_AliasFinder` imports these modules."""

    def iter_modules(self, prefix: str) -> Iterator[tuple[str, bool]]:
        return ((prefix + old.rpartition(".")[2], False) for old in self._old_paths)


def _get_from_old_package(package: str, name: str) -> Any:
    if f"{package}.{name}" in MOVED:  # first, because the current package may have a different module of that name
        return import_module(f"{package}.{name}")
    module = import_module(MOVED[package])
    return _list_exports(module) if name == "__all__" else getattr(module, name)


def _get_from_replaced_module(package: str, name: str) -> Any:
    # `from package import module` first asks for an attribute, which must not import the replaced module.
    is_submodule = PathFinder.find_spec(f"{package}.{name}", sys.modules[package].__path__) is not None
    if is_submodule or (name.startswith("__") and name != "__all__"):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    module = import_module(REPLACED_BY_PACKAGE[package])
    if name == "__all__":
        return _list_exports(module)
    value = getattr(module, name)
    _warn(f"{package}.{name}", f"{module.__name__}.{name}")
    return value


def _list_exports(module: ModuleType) -> list[str]:
    """Return the names that `from module import *` binds."""
    return getattr(module, "__all__", [name for name in vars(module) if not name.startswith("_")])


def _get_renamed(module: str, name: str) -> Any:
    new = RENAMED.get(f"{module}.{name}")
    if new is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    _warn(f"{module}.{name}", new)
    new_module, _, new_name = new.rpartition(".")
    return getattr(import_module(new_module), new_name)


def _warn(old: str, new: str) -> None:
    """Emit a `DeprecationWarning` at the first caller outside this module and `importlib`."""
    frame: FrameType | None = sys._getframe()
    level = 1
    while frame and frame.f_globals.get("__name__") in (__name__, "importlib", "importlib._bootstrap"):
        if "_bootstrap" not in frame.f_code.co_filename:  # `warn` skips those frames by itself
            level += 1
        frame = frame.f_back
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=level)
