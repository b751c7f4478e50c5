"""The differences between the formats with packages. Published projects depend on them, so no record may change."""

import _thread
from collections.abc import Callable, Mapping, Set
from dataclasses import dataclass, field
from types import ModuleType
from typing import Final, NoReturn

from zarathustra.formats.python_imports import LANGUAGE_IMPORTS, PACKAGE_IMPORTS, WIDER_PACKAGE_IMPORTS
from zarathustra.formats.versions import EVALUATOR_10, EVALUATOR_12, EVALUATOR_13
from zarathustra.scoring.owner_code.packed.stubs import Stub, create_abstract_stub, create_language_stub, create_stub


@dataclass(frozen=True)
class ImportRules:
    """The standard modules that packed code sees, the stand-ins that replace some of them, and the kind of stubs."""

    modules: Set[str]
    create_stub: Callable[[str], Stub]
    stand_ins: Mapping[str, ModuleType] = field(default_factory=dict)


def _build_thread_module() -> ModuleType:
    """Return a `_thread` with locks, but without new threads, and without an identifier that differs between runs."""

    def refuse(*_: object) -> NoReturn:
        raise RuntimeError("can't start new thread")

    module = ModuleType("_thread")
    vars(module).update(
        {name: vars(_thread)[name] for name in ("allocate_lock", "LockType", "RLock", "error", "_local")}
    )
    vars(module).update(start_new_thread=refuse, get_ident=lambda: 1)
    return module


RULES: Final[Mapping[str, ImportRules]] = {
    EVALUATOR_10: ImportRules(PACKAGE_IMPORTS, create_stub),
    EVALUATOR_12: ImportRules(WIDER_PACKAGE_IMPORTS, create_abstract_stub, {"_thread": _build_thread_module()}),
    EVALUATOR_13: ImportRules(LANGUAGE_IMPORTS, create_language_stub, {"_thread": _build_thread_module()}),
}
