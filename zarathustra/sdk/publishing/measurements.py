"""The slow part of checking a project, and the record through which `publish` reuses it.

    <configuration folder>/checks/<digest>    {"tried": {…}, "recall": null, "reversal": null}

The digest covers this release, so the record needs no format of its own, and losing it only costs time.
"""

import json
import platform
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from hashlib import sha256
from typing import Any, Final

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.findings import RULES, Finding
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.runtime.version import VERSION
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.scoring.owner_code.libraries import find_untested_libraries, list_used_libraries
from zarathustra.sdk.bases import prepare_pinned_base
from zarathustra.sdk.evaluation.memorization import Recall, measure_memorization, validate_memorization
from zarathustra.sdk.evaluation.power_analysis import Advice
from zarathustra.sdk.evaluation.preflight import (
    CANNOT_SCORE,
    CompetitionPreflight,
    OpenScorer,
    Preflight,
    open_jailed,
    run_competition_preflight,
    run_evaluator_preflight,
)
from zarathustra.sdk.evaluation.ranking import Reversal, find_reversal
from zarathustra.sdk.evaluation.unsandboxed import open_unsandboxed
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.system.config_folder import read_record, save_record
from zarathustra.telemetry.status_line import report_step

GROUP: Final = "checks"


@dataclass(frozen=True)
class Measurements:
    """What scoring a project's files on this machine has found. `CheckReport` describes the fields."""

    tried: Preflight | CompetitionPreflight | Reason
    recall: Recall | None = None
    reversal: Reversal | None = None


async def measure_project(
    project: LocalProject, *, seed: Seed | None = None, open_scorer: OpenScorer = open_jailed, trust_owner: bool = False
) -> Measurements:
    """Score a project's baseline and other models, and record the result. Raises Invalid if the project is unsound.

    Without a sandbox, the evaluator runs in this process if the project was created on this machine, or with
    `trust_owner`.
    """
    artefacts, rounds = project.artefacts, project.terms.rounds
    await prepare_pinned_base(artefacts.architecture)
    if project.test_set:
        report_step("scoring the baseline on the hidden test set, locally")
        found = Measurements(await run_competition_preflight(artefacts, project.terms, project.test_set))
    else:
        report_step("checking for memorization")
        if (recall := measure_memorization(artefacts, rounds=rounds)) is not None:
            validate_memorization(recall)
        reversal = find_reversal(artefacts, rounds=rounds)
        tried = await _try_evaluator(project, open_scorer, seed)
        if tried is Reason.SANDBOX_UNAVAILABLE and (trust_owner or Consent.OWN.is_given(artefacts.evaluator)):
            tried = await _try_evaluator(project, open_unsandboxed, seed)
        found = Measurements(tried, recall, reversal)
    if not isinstance(found.tried, Reason):
        save_record(GROUP, _name_record(project), json.dumps(asdict(found)))
    return found


async def _try_evaluator(project: LocalProject, open_scorer: OpenScorer, seed: Seed | None) -> Preflight | Reason:
    """Test the project's evaluator locally, or return the reason why this machine cannot run it."""
    try:
        return await run_evaluator_preflight(project.artefacts, project.terms, open_scorer, seed=seed)
    except ZarathustraError as error:
        if error.reason not in CANNOT_SCORE:
            raise
        return error.reason


def find_measurements(project: LocalProject) -> Measurements | None:
    """Return what this release has measured on this machine for the same files and terms, if anything."""
    with suppress(ValueError, TypeError, KeyError):
        record = json.loads(read_record(GROUP, _name_record(project)) or "")
        tried = CompetitionPreflight(**record["tried"]) if project.test_set else _parse_preflight(record["tried"])
        recall, reversal = record["recall"], record["reversal"]
        return Measurements(tried, recall and Recall(**recall), reversal and Reversal(**reversal))
    return None


def forget_measurements(project: LocalProject) -> None:
    """Void an earlier record, so that `publish` cannot rely on it after a later check has failed."""
    if find_measurements(project):
        save_record(GROUP, _name_record(project))


def _parse_preflight(fields: dict[str, Any]) -> Preflight:
    values: dict[str, Any] = {name: tuple(one) if isinstance(one, list) else one for name, one in fields.items()}
    values["findings"] = tuple(Finding(RULES[one["rule"]], one["message"], one["remedy"]) for one in fields["findings"])
    values["advice"] = Advice(**fields["advice"])
    return Preflight(**values)


def _name_record(project: LocalProject) -> str:
    """Hash everything that the measurements depend on. That excludes the periods, which the network may choose."""
    files = project.artefacts
    scored = (files.architecture, files.evaluator, files.parameters, files.base, files.data, project.test_set)
    terms = replace(project.terms, dispute_blocks=0, attempt_blocks=0)
    untested = find_untested_libraries(list_used_libraries(files.evaluator))
    settings = (VERSION, platform.python_version(), untested, terms, project.spec.metadata.has_raw_outputs)
    return sha256(repr((*settings, *(sha256(file).digest() for file in scored))).encode()).hexdigest()
