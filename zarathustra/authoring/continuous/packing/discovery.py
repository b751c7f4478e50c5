"""Finds the libraries that an evaluator needs: runs it as operators will, and adds each module whose lack stops it.

Then it adds what only another model would make the code import. A library that the code can do without stays at home.
The runs happen in a child process, without a sandbox.
"""

import sys
from contextlib import suppress
from dataclasses import replace
from typing import Final

from zarathustra.authoring.continuous.evaluator import PreparedEvaluator
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.installed import Installation
from zarathustra.authoring.continuous.packing.later_needs import (
    add_later_needs,
    add_time_zones,
    check_unmet_needs,
    describe_place,
)
from zarathustra.authoring.continuous.packing.reachable import Need
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.authoring.continuous.trial import explain_failure
from zarathustra.converters.modules import ConvertedModule
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.formats.packages.names import is_reserved
from zarathustra.formats.python_imports import (
    GOAL_IMPORTS,
    WIDER_PACKAGE_IMPORTS,
    is_scipy,
    iter_imports,
    remove_unreachable_blocks,
)
from zarathustra.formats.text_tasks import LANGUAGE_TEST
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.bytecode import FILE_NAME
from zarathustra.scoring.owner_code.packed.trusted_child import ImportReport
from zarathustra.scoring.owner_code.trusted import TrustedCode
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

# Contributors run `generate` in the sandbox too, and it may import more than `evaluate` does.
ALSO_GENERATE: Final = b"""
def evaluate(model, rng, *data, _evaluate=evaluate):
    from numpy.random import default_rng

    generate(default_rng(0), 2, *data)
    return _evaluate(model, rng, *data)
"""
# A language model's test hides a reward's errors, and its model is slow, so it is run on other answers instead.
REHEARSE: Final = f"""
def evaluate(model, rng, data):
    {LANGUAGE_TEST}.rehearse(rng, data)
    return 0
""".encode()


def list_packable_imports(file: OwnFile) -> list[str]:
    """Return the imports for which an evaluator needs only `packages=[]`: standard modules, and pure libraries."""
    imports = dict(iter_imports(remove_unreachable_blocks(file.tree))).keys() - GOAL_IMPORTS
    installation = Installation()

    def is_library(module: str) -> bool:
        is_standard = is_reserved(module) or module in sys.stdlib_module_names
        found = None if is_standard or not module else installation.find(module)
        return found is not None and found.is_library and not found.is_compiled

    return sorted(name for name in imports if name in WIDER_PACKAGE_IMPORTS or is_library(name.partition(".")[0]))


async def pack_imports(
    prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule
) -> tuple[PreparedEvaluator, list[Finding]]:
    """Return the evaluator as an `evaluator/12`, with all that it can import, and findings. Raises Invalid."""
    selection.needs_scipy = any(is_scipy(module) for module, _ in iter_imports(prepared.file.tree))
    imported = await _run_until_complete(prepared, selection, model)
    selection.validate_syntax(imported)
    needs, reachable = await _add_for_better_models(prepared, selection, model, imported)
    selection.validate_syntax(path for path in reachable if path in selection.files and selection.is_own(path))
    findings = list(check_unmet_needs(needs, prepared.file, selection))
    # Compiling a large library within a round would exceed its time.
    packed = _attach(prepared, selection, sorted({*imported, *reachable} & selection.files.keys()))
    return packed, findings


async def _add_for_better_models(
    prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule, imported: list[str]
) -> tuple[list[Need], list[str]]:
    """Add what reachable code imports, unless that breaks the test. Return that code's needs and its files.

    An addition can break it, because a library that finds an optional module takes another path.
    """
    found: tuple[list[Need], list[str]] = [], []
    for may_stub in (True, False):
        before = len(selection.files), len(selection.stubs), selection.needs_scipy
        with suppress(Invalid), selection.restoring_on_error():
            found = add_later_needs(prepared.file, selection, imported, may_stub=may_stub)
            if before != (len(selection.files), len(selection.stubs), selection.needs_scipy):
                await _run_until_complete(prepared, selection, model)
            break
    return found


async def _run_until_complete(prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule) -> list[str]:
    """Add modules until the trial's rounds pass, and return the packed files that they import."""
    imported = None
    while imported is None:
        async with TrustedCode(has_solvers=selection.needs_scipy) as code:
            imported = await _add_missing_modules(prepared, selection, model, code)
    return imported


async def _add_missing_modules(
    prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule, code: TrustedCode
) -> list[str] | None:
    """Return the packed files that the evaluator imports, or None if it needs another process, which has SciPy."""
    has_scipy = selection.needs_scipy
    while selection.needs_scipy == has_scipy:
        packed = _attach(prepared, selection, [])
        source = packed.source + ALSO_GENERATE if prepared.sample else packed.source
        if prepared.file.has_tokenizer:
            source = packed.source + REHEARSE
        files = model.architecture, source, model.weights
        job = ScoringJob(*files, rounds=MIN_ROUNDS, seed=prepared.trial.seed, data=packed.data, base=model.base)
        try:
            await score_unsandboxed(job, code)
        except Invalid as error:
            if code.report.used_stub:
                _stub_library_or_refuse(prepared, selection, code.report)
            elif not _add_missing_module(prepared, selection, code.report):
                raise explain_failure(error, has_packages=True) from error
        else:
            return code.report.imported
    return None


def _add_missing_module(prepared: PreparedEvaluator, selection: Selection, report: ImportReport) -> bool:
    if report.missing_module and selection.add_missing(report.missing_module):
        return True
    return add_time_zones(prepared.file, selection, report.imported)  # dateutil hides the failure of that import


def _stub_library_or_refuse(prepared: PreparedEvaluator, selection: Selection, report: ImportReport) -> None:
    """Handle the use of a stub. A library that uses it while being imported becomes a stub too, as it may be unused."""
    need = f"needs {report.used_stub}, {selection.stubs[report.used_stub]}"
    for path, _, function in report.stack:
        if function == "<module>" and not selection.is_own(path):
            module = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
            if selection.add_stub(module, f"which {need}"):
                return
    own_frames = [frame for frame in report.stack if selection.is_own(frame[0])]
    places = [
        describe_place(prepared.file, path, line - 1 if path == FILE_NAME else line)  # below the format's declaration
        for path, line, _ in [*own_frames[-1:], *report.stack[-1:]]
    ]
    raise Invalid(Reason.BAD_EVALUATOR, f"the test {need}. It is used in {', through '.join(dict.fromkeys(places))}")


def _attach(prepared: PreparedEvaluator, selection: Selection, precompile: list[str]) -> PreparedEvaluator:
    data = selection.attach(prepared.file.data, precompile)
    return replace(prepared, wrapper=replace(prepared.wrapper, packed_data=data, imports_scipy=selection.needs_scipy))
