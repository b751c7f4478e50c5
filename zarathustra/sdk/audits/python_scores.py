"""Why a Python evaluator's scores on this machine can differ from those of honest operators.

The owner's code can read the clock or recognize the machine. An owner could thus make an honest win look false, dispute
it, and have its signers slashed. Other scores are therefore never proof by themselves.
"""

import re
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import format_date
from zarathustra.formats.architecture import ARCHITECTURE_4
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.versions import has_goal
from zarathustra.scoring.provenance import describe_platform
from zarathustra.system.manual import link_pages
from zarathustra.wire.evaluator import EvaluateRequest

_FIXED_SPAWN: Final = b"""

def evaluate(model, rng, *data, _evaluate=evaluate):
    from numpy import random
    philox = random.Philox(0)
    philox.state = rng.bit_generator.state
    return _evaluate(model, random.Generator(philox), *data)
"""
_LIBRARY: Final = re.compile(r"\b(numpy|scipy) (\d[\da-z.]{0,20})", re.ASCII)
_BLOCKED: Final = re.compile(r"line \d+: (ModuleNotFoundError|ImportError|PermissionError)")


@dataclass(frozen=True)
class PythonRun:
    """A task's Python evaluator, and the Unix times of the seed block and the verdict, between which it ran."""

    evaluator: bytes
    seed_time_s: int
    verdict_time_s: int


def build_earlier_request(request: EvaluateRequest) -> EvaluateRequest | None:
    """Return a request that is scored as up to release 0.6.0, or None if those releases lack its format.

    They derived the generators of `rng.spawn` from the seed 0, whatever the task.
    """
    if ARCHITECTURE_4 in list_used_formats(request.architecture) or has_goal(request.evaluator):
        return None
    return replace(request, evaluator=request.evaluator + _FIXED_SPAWN)


def explain_difference(report: bytes, run: PythonRun) -> str:
    """Return why this machine may be unable to repeat an honest report, and how to find out."""
    general = (
        "the owner's Python evaluator can depend on the clock or the machine, so this proves nothing by itself. "
        f"Operators ran it between {format_date(run.seed_time_s)} and {format_date(run.verdict_time_s)}. Before you "
        f"dispute or overturn the verdict, replay it as {link_pages('docs/guides/disputes.md')} describes"
    )
    software = _explain_other_software(report, run.evaluator)
    return f"{software}. Besides, {general}" if software else general


def _explain_other_software(report: bytes, evaluator: bytes) -> str:
    """Return how the operators' software differs from this machine's, or "" if the report shows no difference."""
    try:
        document = parse_object(report, max_bytes=MAX_REPORT_BYTES)
    except Invalid:
        return ""
    if _BLOCKED.match(str(document.get("detail"))):
        return (
            "the report says that the sandbox blocked an import or a random generator, as releases up to 0.6.0 did. "
            "Verify it with the operators' release"
        )
    theirs, ours = (dict(_LIBRARY.findall(text)) for text in (str(document.get("engine")), describe_platform()))
    used = ("numpy", "scipy") if b"scipy" in evaluator else ("numpy",)
    differing = [name for name in used if name in theirs and theirs[name] != ours.get(name)]
    if not differing:
        return ""
    installed = " and ".join(f"{name} {ours.get(name)}" for name in differing)
    wanted = " ".join(f"{name}=={theirs[name]}" for name in differing)
    return (
        f"this machine has {installed}, whose random numbers and results may differ from the operators'. "
        f"Run `pip install {wanted}`, and verify again"
    )
