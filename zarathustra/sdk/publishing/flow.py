"""The one sequence that publishes a project's folder: `prepare_publication` checks, and `complete_publication` pays.

`project publish` asks for confirmation between the two, and `publish_folder` runs both for the Python API.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.findings import Accepted, Finding, Rule, collect_findings, decide
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.metadata import declare_counting, set_host_grades, set_released_by
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.sdk.competitions.host.class_files import save_published_metadata
from zarathustra.sdk.competitions.host.hosting import (
    leave_test_set,
    save_test_set_copy,
)
from zarathustra.sdk.competitions.host.reuse import validate_unused
from zarathustra.sdk.competitions.leaderboard_rows import save_labels_copy, start_leaderboard
from zarathustra.sdk.evaluation.preflight import (
    open_jailed,
)
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED, open_unsandboxed
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.relayers import list_relayers
from zarathustra.sdk.projects.finding_log import show_findings
from zarathustra.sdk.projects.hosted_files import validate_hosted_rows
from zarathustra.sdk.projects.predecessor import Comparison, PredecessorCheck, wait_for_queue
from zarathustra.sdk.projects.quotes import quote_project, validate_funds
from zarathustra.sdk.projects.saved_findings import settle_accepted
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.checking import check_contents, list_harmless_rules
from zarathustra.sdk.publishing.folders import (
    LocalProject,
    fit_to_network,
    load_project,
    validate_hosting,
)
from zarathustra.sdk.publishing.journal import open_project_payment
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.publishing.relayer_payments import log_plan, send_payments
from zarathustra.sdk.publishing.relayer_quotes import (
    FreeEntryPlan,
    RelayerBudget,
    build_request,
    choose_relayers,
    fetch_quotes,
)
from zarathustra.sdk.publishing.siblings import SiblingCheck
from zarathustra.sdk.publishing.twins import find_twins
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice
from zarathustra.telemetry.status_line import report_step, reporting_progress

NO_GRADING: Final = Finding(
    Rule.UNGRADABLE_CLASS,
    "You cannot grade this class on your own machine, because the network file lists no relayer that could keep the "
    "entries.",
    "Publish it on a network that has one.",
)
WITHOUT_RELAYERS: Final = "To pay none, set `max_relayer_price` (--max-relayer-price) to 0."


@dataclass(frozen=True)
class Publication:
    """A project that has passed its checks, as it will be published, and the journal of its payment.

    `existing` is the account's open project with the same files and terms. If there is one, nothing is left to do.
    `findings` are for the owner to read, and `not_tried` says why this machine could not run the evaluator.
    """

    project: LocalProject
    payment: Payment
    existing: ProjectId | None = None
    findings: Sequence[Finding] = ()
    not_tried: Reason | None = None
    plan: FreeEntryPlan | None = None


@dataclass(frozen=True)
class Published:
    """A new project, and the URLs of the relayers that were paid, keep its leaderboard, and keep its test set."""

    project_id: ProjectId
    paid: list[str]
    leaderboard: str
    keeper: str


async def publish_folder(
    client: Client,
    folder: Path,
    *,
    test_set: Path | None = None,
    budget: RelayerBudget | None = None,
    leave: bool | None = None,
    accept: Sequence[str] = (),
    force: bool = False,
) -> ProjectId:
    """Check and publish the project in a folder. A repeated call finishes or returns the same project.

    `test_set` is the hidden test set, if it is not next to the folder. Raises as `prepare_publication` does.
    """
    with reporting_progress("reading the project"):
        local = load_project(folder, test_set)
        accepted = settle_accepted(folder, accept, force=force)
        sources = {"public source": local.describe_sources()} if local.sources else {}
        for topic, text in (sources | local.describe_packages()).items():  # the checks leave time to interrupt the call
            log_notice(Notice(topic, text))
        publication = await prepare_publication(
            client.reader, client.address, local, log_notice, budget=budget, leave=leave, accepted=accepted
        )
        if publication.existing is not None:
            log_notice(Notice("published", describe_existing(publication.existing)))
            return publication.existing
        show_findings(folder, publication.findings)
        if publication.not_tried:
            log_notice(build_warning(f"The evaluator was not tried: {publication.not_tried.long}"))
        if publication.plan:
            log_plan(publication.plan)
        published = await complete_publication(client, publication, log_notice)
    publication.payment.finish()
    return published.project_id


async def prepare_publication(
    reader: Reader,
    account: Address,
    project: LocalProject,
    notify: Notify,
    *,
    budget: RelayerBudget | None = None,
    leave: bool | None = None,
    accepted: Accepted = frozenset(),
) -> Publication:
    """Settle a project's terms and rules, run all checks, and choose the relayers to pay within `budget`.

    `leave` is as in `declare_release`. Raises Refusal with all findings that are not `accepted`, and Invalid if the
    network cannot host the project or the account cannot pay for it. Once the payment has begun, nothing is refused:
    the project must be finished, even if the account is now empty or the deadline has passed.
    """
    budget, network = budget or RelayerBudget(), reader.network
    project = await fit_to_network(reader, project)
    payment = open_project_payment(reader.deployment, account, project)
    project = declare_grading(declare_release(project, network, leave=leave), network)
    if payment.is_begun:
        plan = await plan_free_entry(reader, account, project, payment, budget)
        return Publication(project, payment, findings=project.findings, plan=plan)
    identical, about_twins = await find_twins(reader, account, project)
    if identical is not None and Rule.SECOND_PROJECT not in accepted:
        return Publication(project, payment, identical)

    with collect_findings(accepted | list_harmless_rules(project)) as findings:
        findings.extend(about_twins)
        project, about_network = await validate_hosting(reader, project)
        findings.extend(about_network)
        findings.extend(check_grading(project, network))
        findings.extend(await _check_published_data(reader, account, project))
        validate_funds(await quote_project(reader, account, project.terms))
        report = await check_contents(project, await fetch_block_seconds(reader.rpc))
        plan = await plan_free_entry(reader, account, project, payment, budget)
        findings.extend([*report.findings, *check_free_entry(plan, budget)])

    accepted |= list_harmless_rules(project)
    if not network.relayers:  # a release key serves only entries that a relayer keeps
        accepted |= {Rule.NO_RELEASE_KEY}
    others = await _compare_with_champions(reader, account, report)
    while others.queues and Rule.QUEUED_SUBMISSIONS not in accepted:
        decide([*others.findings, *findings], accepted)  # nobody should wait for a refusal
        for project_id in others.queues:
            await wait_for_queue(reader, project_id, lambda text: notify(build_warning(text)))
        others = await _compare_with_champions(reader, account, report)
    shown = decide([*others.list_findings(), *findings], accepted)
    not_tried = report.tried if isinstance(report.tried, Reason) else None
    return Publication(project, payment, findings=shown, not_tried=not_tried, plan=plan)


async def complete_publication(client: Client, publication: Publication, notify: Notify) -> Published:
    """Pay for a project and its relayers, and give those their files. Call `payment.finish` once the user knows."""
    reader, project, plan = client.reader, publication.project, publication.plan
    report_step("uploading the public files and paying")
    project_id = await _pay_for_project(client, project, publication.payment)
    paid = await send_payments(client, project_id, plan, notify) if plan else []
    leaderboard = await share_labels(reader, project, project_id, notify, paid=paid)
    keeper = await share_test_set(reader, client.address, project, project_id, notify)
    return Published(project_id, paid, leaderboard, keeper)


def describe_existing(project_id: ProjectId) -> str:
    return f"project {project_id} is already open with the same files and terms, so nothing was paid"


def check_grading(project: LocalProject, network: Network) -> list[Finding]:
    return [NO_GRADING] if project.terms.is_class and not network.relayers else []


async def _check_published_data(reader: Reader, account: Address, project: LocalProject) -> list[Finding]:
    """Object to hidden rows that are public. Raises Invalid if the test set is spent, or if others cannot keep data."""
    await validate_unused(reader, project.test_set)
    await validate_hosted_rows(project.spec.metadata, reader.network)
    if url := project.spec.metadata.released_by:
        info = await list_relayers(reader.network, first=url)[0].fetch_info()
        if objection := info.find_format_objection(project.spec.opt_in_formats):
            raise Invalid(Reason.BAD_ARGUMENT, f"{url} cannot keep the test set: {objection}")
    if not project.test_set:
        return []
    from zarathustra.sdk.competitions.host.public_rows import PublicRowsCheck  # the table readers load slowly

    report_step("comparing the hidden rows with your other projects")
    return await PublicRowsCheck(reader, project.folder, project.artefacts, project.test_set).run(account)


async def _compare_with_champions(reader: Reader, account: Address, report: CheckReport) -> Comparison:
    """Compare a project with its predecessor, and with the champions of the account's other projects."""
    project = report.project
    artefacts, terms = project.artefacts, project.terms
    # The report may come from a `check --trust-owner`, whose trust does not extend to a command that holds a key.
    is_unsandboxed = NOT_SANDBOXED in report.findings and Consent.OWN.is_given(artefacts.evaluator)
    predecessor = await PredecessorCheck(reader, project.folder, artefacts, terms).run()
    siblings = await SiblingCheck(reader, account, artefacts, terms).run(
        open_unsandboxed if is_unsandboxed else open_jailed
    )
    return Comparison([*predecessor.findings, *siblings.findings], [*predecessor.queues, *siblings.queues])


async def plan_free_entry(
    reader: Reader, account: Address, project: LocalProject, payment: Payment, budget: RelayerBudget
) -> FreeEntryPlan | None:
    """Choose the relayers to pay, from what publishing leaves in the account. None if relayers play no part."""
    if project.rules is None:
        return None
    terms, cost = project.terms, await quote_project(reader, account, project.terms)
    request = build_request(
        account, terms, project.spec, entrants=budget.entrants, is_invited=terms.invited_entries > 0
    )
    reserved = cost.gas_cost + (0 if payment.is_begun else cost.needed)  # gas once more, for releasing the test set
    quotes = await fetch_quotes(reader.network, request, formats=project.spec.opt_in_formats)
    return choose_relayers(request, quotes, budget, funds=cost.balance - reserved)


def check_free_entry(plan: FreeEntryPlan | None, budget: RelayerBudget) -> list[Finding]:
    """Object if none of the network's relayers would be paid, unless the owner has set their price to 0."""
    if plan is None or plan.accepted or not plan.quotes or (budget.max_price is not None and not plan.limit):
        return []
    reasons = " ".join(f"The relayer {quote.describe()}." for quote in plan.quotes)
    cure = f"Pass {plan.higher_limit}, or lower `entrants` (--entrants). " if plan.higher_limit else ""
    message = f"Entry would not be free, because no relayer can be paid. {reasons}"
    return [Finding(Rule.UNPAID_RELAYERS, message, cure + WITHOUT_RELAYERS)]


async def share_labels(
    reader: Reader, project: LocalProject, project_id: ProjectId, notify: Notify, *, paid: Sequence[str] = ()
) -> str:
    """Give the leaderboard's labels to a relayer, a `paid` one if possible. Return its URL, or warn if that fails."""
    if project.leaderboard_labels:
        try:
            return await start_leaderboard(
                reader, project_id, project.leaderboard_labels, first=next(iter(paid), ""), notify=notify
            )
        except ZarathustraError as error:
            command = f"zarathustra project start-leaderboard {project_id}"
            can_retry = bool(reader.network.relayers) and not error.has_own_remedy
            retry = f" Try again with `{command}`." if can_retry else ""
            notify(build_warning(f"The public leaderboard has not started: {error.message}.{retry}"))
    return ""


def declare_release(project: LocalProject, network: Network, *, leave: bool | None) -> LocalProject:
    """Write into the rules whether the first relayer gets the test set. By default, it does not.

    Open the payment's journal first, so that repeating a command with another choice cannot pay twice.
    """
    is_possible = project.rules is not None and bool(network.relayers)
    if leave and not is_possible:
        raise Invalid(Reason.BAD_ARGUMENT, "only a competition that a relayer serves can leave its test set there")
    if leave and project.terms.max_reward and not network.is_private:
        raise Invalid(Reason.BAD_ARGUMENT, "a relayer with the test set could take the prize, so release it yourself")
    return _replace_metadata(project, set_released_by(project.artefacts.metadata, network.relayers[0] if leave else ""))


def declare_grading(project: LocalProject, network: Network) -> LocalProject:
    """Write into a class's rules that its host grades the entries, if a relayer can keep them encrypted."""
    host_grades = project.terms.is_class and bool(network.relayers) and project.spec.metadata.release_key is not None
    return _replace_metadata(project, set_host_grades(project.artefacts.metadata, host_grades=host_grades))


def _replace_metadata(project: LocalProject, metadata: bytes) -> LocalProject:
    if metadata == project.artefacts.metadata:
        return project
    return replace(project, artefacts=replace(project.artefacts, metadata=metadata))


async def share_test_set(
    reader: Reader, host: Address, project: LocalProject, project_id: ProjectId, notify: Notify
) -> str:
    """Leave the test set with the relayer that the rules name, if any. Return its URL, or warn if that fails."""
    if project.spec.metadata.released_by:
        try:
            return await leave_test_set(reader, host, project_id, project.test_set)
        except ZarathustraError as error:
            retry = f"Try again with `zarathustra project leave-test-set {project_id}`, or release it yourself."
            notify(build_warning(f"The relayer does not have the test set: {error.message}. {retry}"))
    return ""


async def _pay_for_project(client: Client, project: LocalProject, payment: Payment) -> ProjectId:
    """Save a private copy of the hidden test set, and publish."""
    if project.test_set:
        save_test_set_copy(project.test_set)
    if project.leaderboard_labels:
        save_labels_copy(project.leaderboard_labels)
    if project.spec.metadata.host_grades:
        try:
            save_published_metadata(project.folder, declare_counting(project.artefacts.metadata))
        except Invalid:
            log_notice(
                build_warning(f"{project.folder} cannot be written, so grading with `folder` (--folder) will not work.")
            )
    return await fund_project(client, project.artefacts, project.terms, payment=payment, test_set=project.test_set)
