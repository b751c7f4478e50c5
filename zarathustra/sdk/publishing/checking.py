"""Checks a project before its owner pays for it. `check` and `publish` both run `check_contents`."""

import time
from dataclasses import replace
from typing import Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Accepted, Finding, Level, Rule, collect_findings, decide
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.sdk.competitions.host.hosting import validate_download_time
from zarathustra.sdk.evaluation.library_versions import check_versions
from zarathustra.sdk.evaluation.preflight import (
    CompetitionPreflight,
    OpenScorer,
    Preflight,
    count_needed_blocks,
    open_jailed,
)
from zarathustra.sdk.evaluation.ranking import object_to_reversal
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.predecessor import PredecessorCheck
from zarathustra.sdk.publishing.check_report import CheckReport, check_scores
from zarathustra.sdk.publishing.folders import (
    ANY_LIMITS,
    LocalProject,
    fit_to_network,
    validate_amounts,
    validate_hosting,
)
from zarathustra.sdk.publishing.measurements import find_measurements, forget_measurements, measure_project
from zarathustra.sdk.publishing.network_support import validate_network_file
from zarathustra.sdk.publishing.public_secrets import check_public_files
from zarathustra.telemetry.status_line import report_step

ON_CHAIN: Final = "the minimum fee, the token, and the limits on attempt_blocks and dispute_blocks"

# These stop only `publish`. An owner checks a successor while its predecessor is still open.
PUBLISH_ONLY: Final = frozenset(
    {
        *(Rule.UNKNOWN_PREDECESSOR, Rule.OPEN_PREDECESSOR, Rule.OUTDATED_BASELINE, Rule.QUEUED_SUBMISSIONS),
        *(Rule.NO_GOAL, Rule.NO_RELEASE_KEY),
    }
)


async def run_checks(
    project: LocalProject,
    network: Network | None,
    *,
    seed: Seed | None = None,
    connect: OpenReader = open_reader,
    trust_owner: bool = False,
    accepted: Accepted = frozenset(),
) -> CheckReport:
    """Validate a project against a network, and run `check_contents`. Raises Refusal, or Invalid with the cause.

    The report lists what could not be checked, such as the contracts' limits if no node responds.
    """
    report_step("asking the network for its limits")
    harmless = PUBLISH_ONLY | list_harmless_rules(project)
    with collect_findings(accepted | harmless) as findings:
        project, not_checked, block_seconds = await _check_network(project, network, connect, findings)
        forget_measurements(project)
        report = await check_contents(project, block_seconds, seed=seed, trust_owner=trust_owner)
    shown = decide([*findings, *report.findings], accepted | harmless)
    waived = [str(one) for one in shown if one.rule.level is Level.OBJECTION and one.rule not in harmless]
    return replace(report, not_checked=not_checked, findings=shown, overridden=tuple(waived))


def list_harmless_rules(project: LocalProject) -> Accepted:
    """Return the objections of a class's creation, which cost nothing without a prize. A secret is never harmless."""
    if not project.terms.is_class:
        return frozenset()
    rules = {finding.rule for finding in project.saved_findings if finding.rule.level is Level.OBJECTION}
    return frozenset(rules - {Rule.SECRET_IN_DATA})


async def check_contents(
    project: LocalProject,
    block_seconds: float,
    *,
    seed: Seed | None = None,
    open_scorer: OpenScorer = open_jailed,
    trust_owner: bool = False,
) -> CheckReport:
    """Run every check of a project's files and terms, and reuse any measurements of the same ones.

    The caller must `decide` on the report's findings. Raises Invalid if the project cannot be scored, or is unsound.
    """
    with collect_findings() as findings:
        report_step("searching the public files for secrets")
        findings.extend([*check_public_files(project.artefacts, project.test_set), *project.findings])
        findings.extend(check_versions(project.artefacts.evaluator, Rule.UNTESTED_VERSIONS))
        validate_download_time(len(project.test_set), project.terms, block_seconds)
        found = find_measurements(project)
        if found is None:
            found = await measure_project(project, seed=seed, open_scorer=open_scorer, trust_owner=trust_owner)
    if found.reversal is not None:
        findings.append(object_to_reversal(found.reversal))
    tried = found.tried
    if not isinstance(tried, Reason):
        tried = replace(tried, needed_blocks=count_needed_blocks(tried.seconds, block_seconds))
        findings.extend([*check_scores(project, tried), *_check_attempt_blocks(project, tried, block_seconds)])
    return CheckReport(project, tried, block_seconds, "", found.recall, found.reversal, findings=tuple(findings))


def _check_attempt_blocks(
    project: LocalProject, tried: Preflight | CompetitionPreflight, block_seconds: float
) -> list[Finding]:
    # Without the operators' kernels, scoring takes far longer than it will for them.
    is_unsandboxed = isinstance(tried, Preflight) and NOT_SANDBOXED in tried.findings
    given, needed = project.terms.attempt_blocks, tried.needed_blocks
    if needed <= given or project.has_network_tasks or is_unsandboxed:
        return []
    message = (
        f"attempt_blocks in terms.toml is {given}, but scoring one model can take {tried.seconds:.1f} s and a block "
        f"{block_seconds:.3g} s: set it to at least {needed}, or to {2 * needed} to allow for slower operators."
    )
    return [Finding(Rule.SHORT_ATTEMPTS, message)]


async def _check_network(
    project: LocalProject, network: Network | None, connect: OpenReader, findings: list[Finding]
) -> tuple[LocalProject, str, float]:
    """Add to `findings`. Return the project as it would be published, the skipped checks, and the block time."""
    if network is None:
        not_checked = "whether operators can host it: no network is configured"
    else:
        try:
            async with connect(network) as reader:
                fitted, about_network = await validate_hosting(reader, await fit_to_network(reader, project))
                predecessor = await PredecessorCheck(reader, fitted.folder, fitted.artefacts, fitted.terms).run()
                findings += [*about_network, *predecessor.list_findings()]
                return fitted, "", await fetch_block_seconds(reader.rpc)
        except Retry as error:
            findings += validate_network_file(network, project.artefacts, project.terms)
            not_checked = f"{ON_CHAIN}: the RPC node did not answer ({error.reason.code})"
    if 0 < project.terms.deadline <= time.time():
        raise Invalid(Reason.BAD_TERMS, f"deadline: {format_date(project.terms.deadline)} has already passed")
    validate_amounts(project.artefacts, project.terms, ANY_LIMITS, ANY_LIMITS.coin_min_fee)
    return project, not_checked, ETHEREUM_BLOCK_SECONDS
