"""Imports the packages of an evaluator from memory.

The owner's code sees the packed modules, their stubs, NumPy, SciPy and the modules of its format. Whatever else
this process has loaded stays hidden, so that no result depends on the operator's Python or release. This is for
reproducibility; the sandbox gives security.
"""

import builtins
import importlib
import importlib.util
import sys
from collections.abc import Iterator, Mapping
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from importlib.metadata import Distribution, DistributionFinder, PathDistribution
from pathlib import Path
from types import CodeType, ModuleType, SimpleNamespace
from typing import Any, Final

from zarathustra.formats import versions
from zarathustra.formats.packages.contents import Packages
from zarathustra.formats.packages.names import get_top_module
from zarathustra.scoring.owner_code import profiling
from zarathustra.scoring.owner_code.packed.files import ROOT, PackedFiles
from zarathustra.scoring.owner_code.packed.rules import ImportRules

_WHOLE_LIBRARIES: Final = frozenset({"numpy", "scipy"})  # as far as the zygote has loaded them
_OWN_MODULES: Final = frozenset({versions.__name__, profiling.__name__})


def compile_file(packages: Packages, path: str) -> CodeType:
    return compile(packages.files[path].read(), f"{ROOT}/{path}", "exec", dont_inherit=True)


class PackedImporter(Loader):
    """The finder and loader of packed modules. Code that runs with `builtins` imports through it.

    `compiled` has the code of the files that need no compiling, by path. It gains those that are imported.
    """

    def __init__(self, packages: Packages, compiled: Mapping[str, CodeType], rules: ImportRules) -> None:
        self._packages = packages
        self._rules = rules
        self._files = PackedFiles(packages.files)
        self._top_modules = set(map(get_top_module, packages.files))
        self._stubs = frozenset(packages.manifest.stubs)
        self.compiled = dict(compiled)
        self.builtins = {**vars(builtins), "__import__": self._import, "open": self._files.open}
        util = _copy_module(importlib.util, find_spec=self._find_visible_spec)
        self._copies = {
            "importlib": _copy_module(importlib, import_module=self._import_module, util=util),
            "importlib.util": util,
            **rules.stand_ins,
        }

    def mount(self) -> None:
        """Make the packages the only source of new modules and of files, and forget their modules' earlier imports."""
        self._files.mount()
        sys.meta_path[:] = [self]
        sys.path[:] = [ROOT]
        for name in [name for name in sys.modules if name.partition(".")[0] in self._top_modules]:
            del sys.modules[name]

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        """Find a packed module. As in Python, a package comes first, then a module, then a namespace package."""
        stem = f"{ROOT}/{name.replace('.', '/')}"
        origin = next(filter(self._files.is_file, (f"{stem}/__init__.py", f"{stem}.py")), None)
        if origin is None and not self._files.is_folder(stem):
            return None
        spec = ModuleSpec(name, self, origin=origin)
        spec.has_location = origin is not None
        spec.submodule_search_locations = None if origin == f"{stem}.py" else [stem]
        return spec

    def exec_module(self, module: ModuleType) -> None:
        names = vars(module)
        names["__builtins__"] = self.builtins
        if origin := names["__spec__"].origin:
            path = origin.removeprefix(f"{ROOT}/")
            if path not in self.compiled:
                self.compiled[path] = compile_file(self._packages, path)
            exec(self.compiled[path], names)  # noqa: S102  (operators run this in the sandbox)

    def get_data(self, path: str) -> bytes:
        """Serve `pkgutil.get_data`."""
        return self._files.read(path)

    def get_resource_reader(self, name: str) -> SimpleNamespace:
        """Serve `importlib.resources`."""
        location = Path(ROOT, *name.split("."))
        return SimpleNamespace(files=lambda: location if location.is_dir() else location.parent)

    def find_distributions(self, context: DistributionFinder.Context) -> Iterator[Distribution]:
        """Serve `importlib.metadata`."""
        for folder in self._files.listdir(ROOT):
            is_wanted = context.name is None or _normalize(context.name) == _normalize(folder.partition("-")[0])
            if folder.endswith(".dist-info") and is_wanted:
                yield PathDistribution(Path(ROOT, folder))

    def _import(self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:  # noqa: A002
        # Compiled code, such as `array.sum()`, imports through its caller's builtins. Only it passes an empty list.
        if level or fromlist == []:
            return builtins.__import__(name, globals, locals, fromlist, level)
        top_module = name.partition(".")[0]
        if stub := self._find_stub(name):
            is_bound_module_real = not fromlist and self._is_visible(top_module)  # as in `import logging.handlers`
            return self._import(top_module) if is_bound_module_real else self._rules.create_stub(stub)
        if not self._is_visible(name):
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
        module = builtins.__import__(name, globals, locals, fromlist)
        return self._copies.get(name if fromlist else top_module, module)

    def _import_module(self, name: str, package: str | None = None) -> Any:
        return self._import(importlib.util.resolve_name(name, package), fromlist=("__name__",))

    def _find_visible_spec(self, name: str, package: str | None = None) -> ModuleSpec | None:
        name = importlib.util.resolve_name(name, package)
        return importlib.util.find_spec(name) if self._is_visible(name) else None

    def _is_visible(self, name: str) -> bool:
        top_module = name.partition(".")[0]
        is_provided = top_module in _WHOLE_LIBRARIES or name in self._rules.modules or name in _OWN_MODULES
        return is_provided or top_module in self._top_modules

    def _find_stub(self, name: str) -> str:
        """Return the stub that a module is or belongs to, or ""."""
        while name and name not in self._stubs:
            name = name.rpartition(".")[0]
        return name


def _copy_module(module: ModuleType, **replaced: object) -> ModuleType:
    copy = ModuleType(module.__name__)
    vars(copy).update(vars(module), **replaced)
    return copy


def _normalize(distribution: str) -> str:
    return distribution.lower().replace("-", "_").replace(".", "_")
