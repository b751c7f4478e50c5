"""Checks a project before its owner pays for it. `project check` and `zarathustra.check_project` run this."""

import time
from dataclasses import replace
from typing import Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.evaluation.memorization import measure_memorization, validate_memorization
from zarathustra.sdk.evaluation.preflight import (
    CANNOT_SCORE,
    OpenScorer,
    Preflight,
    open_jailed,
    run_evaluator_preflight,
)
from zarathustra.sdk.evaluation.ranking import find_reversal
from zarathustra.sdk.evaluation.unsandboxed import open_unsandboxed
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.predecessor import PredecessorCheck
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.folders import (
    ANY_LIMITS,
    LocalProject,
    fit_to_network,
    score_baseline,
    validate_amounts,
)
from zarathustra.sdk.publishing.network_support import validate_network, validate_network_file
from zarathustra.telemetry.status_line import report_step

ON_CHAIN: Final = "the minimum fee, the token, and the limits on attempt_blocks and dispute_blocks"


async def run_checks(
    project: LocalProject,
    network: Network | None,
    *,
    seed: Seed | None = None,
    connect: OpenReader = open_reader,
    open_scorer: OpenScorer = open_jailed,
    trust_owner: bool = False,
) -> CheckReport:
    """Validate a project against a network, and score its baseline on this machine. Raises Invalid with the cause.

    The report lists what could not be checked, such as the contracts' limits if no node responds. Without a sandbox,
    the evaluator runs in this process if the project was created on this machine, or with `trust_owner`.
    """
    report_step("asking the network for its limits")
    project, not_checked, block_seconds = await _check_network(project, network, connect)
    artefacts, terms = project.artefacts, project.terms
    if project.test_set:
        report_step("scoring the baseline on the hidden test set, locally")
        scored = await score_baseline(project, block_seconds)
        return CheckReport(project, scored, block_seconds, not_checked)
    tried = await _try_evaluator(project, open_scorer, seed, block_seconds)
    if tried is Reason.SANDBOX_UNAVAILABLE and (trust_owner or Consent.OWN.is_given(artefacts.evaluator)):
        report_step("scoring the baseline without a sandbox")
        tried = await _try_evaluator(project, open_unsandboxed, seed, block_seconds)
    report_step("checking for memorization")
    recall = measure_memorization(artefacts, rounds=terms.rounds)
    if recall is not None:
        validate_memorization(recall)
    reversal = find_reversal(artefacts, rounds=terms.rounds)
    return CheckReport(project, tried, block_seconds, not_checked, recall, reversal)


async def _check_network(
    project: LocalProject, network: Network | None, connect: OpenReader
) -> tuple[LocalProject, str, float]:
    """Return the project as it would be published, the skipped checks with reasons, and the block time."""
    if network is None:
        support = "the engine and hidden test sets" if project.test_set else "the engine"
        not_checked = f"the operators' support for {support}, {ON_CHAIN}: no network is configured"
    else:
        try:
            async with connect(network) as reader:
                fitted = await fit_to_network(reader, project)
                await validate_network(reader, fitted.artefacts, fitted.terms)
                predecessor = PredecessorCheck(reader, fitted.folder, fitted.artefacts, fitted.terms)
                fitted = replace(fitted, predecessor_warnings=await predecessor.list_warnings())
                return fitted, "", await fetch_block_seconds(reader.rpc)
        except Retry as error:
            validate_network_file(network, project.artefacts, project.terms)
            not_checked = f"{ON_CHAIN}: the RPC node did not answer ({error.reason.code})"
    if 0 < project.terms.deadline <= time.time():
        raise Invalid(Reason.BAD_TERMS, f"deadline: {format_date(project.terms.deadline)} has already passed")
    validate_amounts(project.artefacts, project.terms, ANY_LIMITS, ANY_LIMITS.coin_min_fee)
    return project, not_checked, ETHEREUM_BLOCK_SECONDS


async def _try_evaluator(
    project: LocalProject, open_scorer: OpenScorer, seed: Seed | None, block_seconds: float
) -> Preflight | Reason:
    """Test the project's evaluator locally, or return the reason why this machine cannot run it."""
    try:
        return await run_evaluator_preflight(
            project.artefacts, project.terms, open_scorer, seed=seed, block_seconds=block_seconds
        )
    except ZarathustraError as error:
        if error.reason not in CANNOT_SCORE:
            raise
        return error.reason
