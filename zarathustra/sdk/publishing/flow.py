"""The steps of publishing a project's folder, which `project publish` and the Python API share."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.core.errors import Invalid, ZarathustraError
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
from zarathustra.sdk.projects.hosted_files import validate_hosted_rows
from zarathustra.sdk.projects.objections import OVERRIDE, Objector
from zarathustra.sdk.projects.predecessor import PredecessorCheck
from zarathustra.sdk.projects.quotes import quote_project, validate_funds
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.checking import check_contents
from zarathustra.sdk.publishing.folders import (
    NO_GOAL,
    NO_RELEASE_KEY,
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
from zarathustra.sdk.publishing.twins import Twin, find_twin, object_to_twin
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice
from zarathustra.telemetry.status_line import report_step, reporting_progress

NO_GRADING: Final = (
    "You cannot grade this class on your own machine, because the network file lists no relayer that could keep the "
    "entries. Publish it on a network that has one."
)
WITHOUT_RELAYERS: Final = "To pay none, set `max_relayer_price` (--max-relayer-price) to 0."


@dataclass(frozen=True)
class Publication:
    """A project as it will be published, and the journal of its payment.

    `existing` is the account's open project with the same files and terms. If there is one, nothing is left to do.
    """

    project: LocalProject
    payment: Payment
    existing: ProjectId | None = None


async def publish_folder(
    client: Client,
    folder: Path,
    *,
    test_set: Path | None = None,
    budget: RelayerBudget | None = None,
    leave: bool | None = None,
    force: bool = False,
) -> ProjectId:
    """Check and publish the project in a folder. A repeated call finishes or returns the same project.

    `test_set` is the hidden test set, if it is not next to the folder. A competition's relayers are paid within
    `budget`, and `leave` is as in `declare_release`. Raises Invalid if a check fails or the account cannot pay for the
    project itself.
    """
    reader, account = client.reader, client.address
    with reporting_progress("reading the project"):
        local = load_project(folder, test_set)
        publication = await prepare_publication(reader, account, local, log_notice, leave=leave, force=force)
        if publication.existing is not None:
            log_notice(Notice("published", describe_existing(publication.existing)))
            return publication.existing
        project, payment = publication.project, publication.payment
        if project.sources:
            log_notice(Notice("public source", project.describe_sources()))
        for topic, text in project.describe_packages().items():
            log_notice(Notice(topic, text))
        for warning in project.warnings:  # before the scoring, which leaves time to interrupt the call
            log_notice(build_warning(warning))
        if not payment.is_begun:
            report = await check_before_paying(reader, account, project, log_notice, force=force)
            if isinstance(report.tried, Reason):
                log_notice(build_warning(f"The evaluator was not tried: {report.tried.long}"))
        if plan := await plan_free_entry(reader, account, project, payment, budget or RelayerBudget(), force=force):
            log_plan(plan)
        report_step("uploading the public files and paying")
        project_id = await pay_for_project(client, project, payment)
        paid = await send_payments(client, project_id, plan, log_notice) if plan else []
        await share_labels(reader, project, project_id, log_notice, paid=paid)
        await share_test_set(reader, account, project, project_id, log_notice)
    payment.finish()
    return project_id


async def prepare_publication(
    reader: Reader, account: Address, project: LocalProject, notify: Notify, *, leave: bool | None, force: bool
) -> Publication:
    """Settle a project's terms and rules. Raises Invalid if the network cannot host it, or if it duplicates another.

    Once the payment has begun, nothing is refused: the project must be finished, whichever release began it.
    """
    project = await fit_to_network(reader, project)
    payment = open_project_payment(reader.deployment, account, project)
    project = declare_grading(declare_release(project, reader.network, leave=leave), reader.network)
    if payment.is_begun:
        return Publication(project, payment)
    twin = await _search_for_twin(reader, account, project, notify, force=force)
    if twin and twin.is_identical and not force:
        return Publication(project, payment, twin.project_id)
    project = await validate_hosting(reader, project, force=force)
    if project.lacks_goal and not force:
        raise Invalid(Reason.BAD_TERMS, NO_GOAL.removesuffix("."))
    objector = _build_objector(notify, force=force)
    require_relayed_entries(project, reader.network, objector)
    if twin:
        object_to_twin(twin, objector)
    return Publication(project, payment)


def require_relayed_entries(project: LocalProject, network: Network, objector: Objector) -> None:
    """Object to a competition whose entries no relayer can keep, so that entrants must return and nobody can grade."""
    if project.lacks_release_key and network.relayers and not objector.force:  # it is among the project's warnings
        objector.object_to(Reason.BAD_TERMS, NO_RELEASE_KEY)
    if project.terms.is_class and not network.relayers:
        objector.object_to(Reason.BAD_SETTING, NO_GRADING)


async def _search_for_twin(
    reader: Reader, account: Address, project: LocalProject, notify: Notify, *, force: bool
) -> Twin | None:
    """Run `find_twin`. With `force`, its failure is only a warning, since an open project's file may be lost."""
    try:
        return await find_twin(reader, account, project)
    except ZarathustraError as error:
        finding = "Your open projects could not be compared with this one"
        if not force:
            error.add_note(f"{finding}. {OVERRIDE}.")
            raise
        notify(build_warning(f"{finding}: {error.message}."))
        return None


def describe_existing(project_id: ProjectId) -> str:
    return f"project {project_id} is already open with the same files and terms, so nothing was paid"


async def check_before_paying(
    reader: Reader, account: Address, project: LocalProject, notify: Notify, *, force: bool
) -> CheckReport:
    """Run the checks of `project check`, and those of the account's funds and earlier projects. Raises Invalid.

    `notify` gets the warnings that are not among the project's own. Skip this once the payment has begun: a paid
    project must be finished even if the account is now empty or the deadline has passed.
    """
    objector, artefacts, terms = _build_objector(notify, force=force), project.artefacts, project.terms
    await PredecessorCheck(reader, project.folder, artefacts, terms).run(objector)
    await validate_unused(reader, project.test_set)
    if project.test_set:
        from zarathustra.sdk.competitions.host.public_rows import PublicRowsCheck  # the table readers load slowly

        report_step("comparing the hidden rows with your other projects")
        await PublicRowsCheck(reader, project.folder, artefacts, project.test_set).run(account, objector)
    await validate_hosted_rows(project.spec.metadata, reader.network)
    if url := project.spec.metadata.released_by:
        info = await list_relayers(reader.network, first=url)[0].fetch_info()
        if objection := info.find_format_objection(project.spec.opt_in_formats):
            raise Invalid(Reason.BAD_ARGUMENT, f"{url} cannot keep the test set: {objection}")
    validate_funds(await quote_project(reader, account, terms))
    report = await check_contents(project, await fetch_block_seconds(reader.rpc), force=force)
    shown = project.warnings
    for warning in report.warnings:
        if warning not in shown:
            objector.warn(warning)
    # The report may come from a `check --trust-owner`, whose trust does not extend to a command that holds a key.
    is_unsandboxed = NOT_SANDBOXED in report.warnings and Consent.OWN.is_given(artefacts.evaluator)
    await SiblingCheck(reader, account, artefacts, terms, objector).run(
        open_unsandboxed if is_unsandboxed else open_jailed
    )
    return report


def _build_objector(notify: Notify, *, force: bool) -> Objector:
    return Objector(lambda text: notify(build_warning(text)), force)


async def plan_free_entry(
    reader: Reader, account: Address, project: LocalProject, payment: Payment, budget: RelayerBudget, *, force: bool
) -> FreeEntryPlan | None:
    """Choose the relayers to pay, from what publishing leaves in the account. None if relayers play no part.

    Raises Invalid if none of the network's relayers would be paid, unless that is meant or the payment has begun.
    """
    if project.rules is None:
        return None
    terms, cost = project.terms, await quote_project(reader, account, project.terms)
    request = build_request(
        account, terms, project.spec, entrants=budget.entrants, is_invited=terms.invited_entries > 0
    )
    reserved = cost.gas_cost + (0 if payment.is_begun else cost.needed)  # gas once more, for releasing the test set
    quotes = await fetch_quotes(reader.network, request, formats=project.spec.opt_in_formats)
    plan = choose_relayers(request, quotes, budget, funds=cost.balance - reserved)
    is_meant = force or (budget.max_price is not None and not plan.limit)
    if plan.quotes and not plan.accepted and not (is_meant or payment.is_begun):
        reasons = " ".join(f"The relayer {quote.describe()}." for quote in plan.quotes)
        cure = f"Pass {plan.higher_limit}, or lower `entrants` (--entrants). " if plan.higher_limit else ""
        why = f"entry would not be free, because no relayer can be paid. {reasons} {cure}{WITHOUT_RELAYERS}"
        raise Invalid(Reason.BAD_TERMS, why.removesuffix(".")).with_own_remedy()
    return plan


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


async def pay_for_project(client: Client, project: LocalProject, payment: Payment) -> ProjectId:
    """Save a private copy of the hidden test set, and publish. Call `payment.finish` once the user knows the result."""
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
