"""Provides for the imports and data files that the trial has not reached, but that a better model may."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from importlib.util import find_spec
from typing import Final

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.reachable import Need, ReachableCode
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.formats.python_imports import is_scipy
from zarathustra.scoring.owner_code.bytecode import FILE_NAME

TIME_ZONES: Final = "tzdata"  # `zoneinfo` and dateutil load it by a computed name
DEVELOPER_TOOLS: Final = frozenset({"pytest", "IPython", "pip", "setuptools", "sphinx"})


def add_later_needs(
    evaluator: OwnFile, selection: Selection, imported: Collection[str], *, may_stub: bool
) -> tuple[list[Need], list[str]]:
    """Pack the libraries that reachable code imports. Return that code's needs, and the packed files that hold it."""
    code = ReachableCode(evaluator.tree, selection.files, imported, selection.is_own)
    needs = []
    for need in code.iter_needs():
        needs.append(need)
        if need.is_file or selection.provides(need.name):
            continue
        is_lazy_in_library = need.context.is_in_function and not need.context.is_own
        if is_lazy_in_library and _is_useless_to_library(selection, need.name):
            continue
        # A function that imports a module will use it, but a file may import one only for its other functions.
        is_needed_to_load = not need.context.is_in_function and _exists(need.name)
        _try_to_add(selection, need.name, may_stub=may_stub and is_needed_to_load)
    add_time_zones(evaluator, selection, code.paths)
    return needs, code.paths


def add_time_zones(evaluator: OwnFile, selection: Selection, paths: Iterable[str]) -> bool:
    """Pack the time zones if the evaluator or one of these files imports `zoneinfo`. Returns whether they are new."""
    sources = [evaluator.source.encode(), *(selection.files[path] for path in paths)]
    uses_zones = any(b"import zoneinfo" in source or b"from zoneinfo import" in source for source in sources)
    return uses_zones and _try_to_add(selection, TIME_ZONES, may_stub=False)


def _is_useless_to_library(selection: Selection, module: str) -> bool:
    """Return whether a module that a library imports on demand could do nothing for it in a round."""
    if is_scipy(module):
        return False
    return module.partition(".")[0] in DEVELOPER_TOOLS or selection.is_from_compiled_library(module)


def _exists(module: str) -> bool:
    """Return whether this machine has a module. One such as `winreg` is imported only on other systems."""
    with suppress(ValueError):  # a script's `__main__` has no spec
        return find_spec(module.partition(".")[0]) is not None
    return False


def _try_to_add(selection: Selection, module: str, *, may_stub: bool) -> bool:
    with suppress(Invalid), selection.restoring_on_error():  # `check_unmet_needs` reports those that matter
        return selection.add_missing(module, may_stub=may_stub)
    return False


def check_unmet_needs(needs: Iterable[Need], evaluator: OwnFile, selection: Selection) -> Iterator[Finding]:
    """Yield a finding for each module or file that the owner's likely code needs, but that operators will lack.

    It is an objection if the file is missing only because it may be private, and its owner has not named it.
    """
    findings: dict[str, Finding] = {}
    for need in needs:
        if not (need.context.is_own and need.context.is_likely):
            continue
        place, top_module = describe_place(evaluator, need.context.path, need.line), need.name.partition(".")[0]
        if need.is_file:
            if selection.lacks_data(need.name):
                findings.setdefault(need.name, _ask_to_name(f"{place}, reads", need.name, "FileNotFoundError"))
        elif selection.provides(need.name):
            continue
        elif selection.is_private(top_module):
            findings.setdefault(top_module, _ask_to_name(f"{place}, imports", top_module, "ImportError"))
        # A file that imports a stub at its top loads, and may never use it.
        elif need.context.is_in_function or selection.stubs.keys().isdisjoint({need.name, top_module}):
            why = (
                f"{place}, imports {need.name}, which cannot be packed. Your module's test does not run that line, but "
                "a model whose test needs it is invalid."
            )
            remedy = "Use NumPy, SciPy or an installed pure-Python library there."
            findings.setdefault(top_module, Finding(Rule.UNPACKABLE_IMPORT, why, remedy))
    yield from findings.values()


def describe_place(evaluator: OwnFile, path: str, line: int) -> str:
    return f"{evaluator.path.name if path == FILE_NAME else path}, line {line}"


def _ask_to_name(use: str, name: str, error: str) -> Finding:
    why = f"{use} {name}, which is not packed, so a model that leads the test there would be invalid."
    remedy = f"To publish it, add {name!r} to `packages` (--packages). If the test can do without it, catch {error}."
    return Finding(Rule.UNPACKED_CODE, why, remedy)
