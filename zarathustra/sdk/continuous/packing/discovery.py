"""Finds the libraries that an evaluator needs: runs it as operators will, and adds each module whose lack stops it.

A library that the code can do without stays at home. The runs happen in a child process, without a sandbox.
"""

from dataclasses import replace
from typing import Final

from zarathustra.converters.modules import ConvertedModule
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.formats.python_imports import is_scipy, iter_imports
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.trusted import TrustedCode
from zarathustra.sdk.continuous.evaluator import PreparedEvaluator
from zarathustra.sdk.continuous.packing.selection import Selection
from zarathustra.sdk.continuous.trial import explain_failure
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

# Contributors run `generate` in the sandbox too, and it may import more than `evaluate` does.
ALSO_GENERATE: Final = b"""
def evaluate(model, rng, *data, _evaluate=evaluate):
    from numpy.random import default_rng

    generate(default_rng(0), 2, *data)
    return _evaluate(model, rng, *data)
"""


async def pack_imports(prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule) -> PreparedEvaluator:
    """Return the evaluator as an `evaluator/10`, with all that it imports in the trial's rounds. Raises Invalid."""
    selection.needs_scipy = any(is_scipy(module) for module, _ in iter_imports(prepared.file.tree))
    imported = None
    while imported is None:
        async with TrustedCode(has_solvers=selection.needs_scipy) as code:
            imported = await _add_missing_modules(prepared, selection, model, code)
    selection.validate_syntax(imported)
    return _attach(prepared, selection, imported)


async def _add_missing_modules(
    prepared: PreparedEvaluator, selection: Selection, model: ConvertedModule, code: TrustedCode
) -> list[str] | None:
    """Return the packed files that the evaluator imports, or None if it needs another process, which has SciPy."""
    has_scipy = selection.needs_scipy
    while selection.needs_scipy == has_scipy:
        packed = _attach(prepared, selection, [])
        source = packed.source + ALSO_GENERATE if prepared.sample else packed.source
        files = model.architecture, source, model.weights
        job = ScoringJob(*files, rounds=MIN_ROUNDS, seed=prepared.trial.seed, data=packed.data, base=model.base)
        try:
            await score_unsandboxed(job, code)
        except Invalid as error:
            if code.report.used_stub:
                raise Invalid(Reason.BAD_EVALUATOR, selection.explain_stub(code.report.used_stub)) from error
            if not (code.report.missing_module and selection.add_missing(code.report.missing_module)):
                raise explain_failure(error, has_packages=True) from error
        else:
            return code.report.imported
    return None


def _attach(prepared: PreparedEvaluator, selection: Selection, precompile: list[str]) -> PreparedEvaluator:
    data = selection.attach(prepared.file.data, precompile)
    return replace(prepared, wrapper=replace(prepared.wrapper, packed_data=data, imports_scipy=selection.needs_scipy))
