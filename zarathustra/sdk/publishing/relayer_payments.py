"""Pays a competition's relayers by plain transfers, each at most once."""

from dataclasses import replace
from functools import partial
from typing import Final

from zarathustra.chain.sending.flights import Transaction
from zarathustra.chain.sending.pool import AccountView
from zarathustra.core import gas_costs
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.messages import QuoteRequest, build_payment_memo
from zarathustra.sdk.accounts.payment_journal import Payment, PaymentFolder
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import list_relayers, sign_in
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.publishing.relayer_quotes import (
    PAID_RELAYERS,
    FreeEntryPlan,
    RelayerBudget,
    RelayerQuote,
    build_request,
    choose_relayers,
    fetch_quotes,
)
from zarathustra.sdk.submissions.retrying import Notify, build_warning, log_notice, retry
from zarathustra.system.config_folder import find_folder
from zarathustra.telemetry.user_warnings import warn_user

REPORT_SECONDS: Final = 30.0  # the relayer's node may lag behind the owner's


async def pay_relayers(client: Client, project_id: ProjectId, budget: RelayerBudget) -> list[str]:
    """Pay the relayers of a published competition that are still unpaid. Return the URLs of all that are paid."""
    plan = await plan_late_payments(client.reader, client.address, project_id, budget)
    log_plan(plan)
    return await send_payments(client, project_id, plan, log_notice)


def log_plan(plan: FreeEntryPlan) -> None:
    """Log the quotes and their outcome, so that a script shows them before it pays."""
    for quote in plan.quotes:
        warn_user(f"The relayer {quote.describe()}")
    warn_user(plan.describe().replace("\n", " "))  # the log would escape a line break


async def plan_late_payments(
    reader: Reader, account: Address, project_id: ProjectId, budget: RelayerBudget
) -> FreeEntryPlan:
    """Quote a published competition. Raises Invalid(WRONG_PHASE) unless it is running."""
    competition = await reader.holdout.fetch_competition(project_id)
    if not competition.deadline or competition.phase.is_over:
        raise Invalid(Reason.WRONG_PHASE, f"project {project_id} is not a running competition")
    project, view = await reader.market.fetch_project(project_id), AccountView(reader.rpc, account)
    spec = await fetch_spec(reader, project_id, "architecture", "evaluator", project=project)
    request = build_request(
        project.owner, project.params, spec, entrants=budget.entrants, is_invited=competition.is_by_invitation
    )
    journals = await _open_journals(reader, account, project_id)
    paid = {url for url, journal in journals.items() if await _is_mined(view, journal)}
    quotes = await fetch_quotes(reader.network, request, project_id, formats=spec.opt_in_formats)
    quotes.sort(key=lambda one: one.url not in paid)
    quotes = [replace(one, is_paid=True) if one.url in paid else one for one in quotes]
    return choose_relayers(request, quotes, budget, funds=await view.fetch_balance())


async def send_payments(client: Client, project_id: ProjectId, plan: FreeEntryPlan, notify: Notify) -> list[str]:
    """Pay the accepted quotes, report earlier transfers again, and return the URLs of the relayers that are paid.

    A relayer's failure is only a warning, because the competition is published by now.
    """
    journals, paid = await _open_journals(client.reader, client.address, project_id, is_top_up=plan.is_top_up), []
    # An interrupted run may have chosen other relayers than this one would.
    begun = [quote for quote in plan.quotes if journals[quote.url].is_begun]
    chosen = list(dict.fromkeys(begun + plan.accepted))[:PAID_RELAYERS]
    for quote in chosen:
        try:
            await _pay(client, project_id, plan.request, quote, journals[quote.url], notify)
            paid.append(quote.url)
        except ZarathustraError as error:
            state = "has not confirmed your payment" if journals[quote.url].is_begun else "was not paid"
            options = f"--entrants {plan.request.entrants}"
            if plan.is_top_up:
                options += " --top-up"
            advice = (
                f"Run `zarathustra project pay-relayers {project_id} {options}` (`project.pay_relayers` in Python), "
                "which does not pay twice."
            )
            notify(build_warning(f"{quote.url} {state}: {error.message}. {advice}"))
    if plan.is_top_up and len(paid) == len(chosen):
        for url in paid:
            journals[url].finish()
    return paid


async def _pay(
    client: Client, project_id: ProjectId, request: QuoteRequest, quote: RelayerQuote, journal: Payment, notify: Notify
) -> None:
    # Signing in comes first, so that no money goes to a relayer that is down or cannot be told about it.
    relayer = await sign_in(client, list_relayers(client.reader.network, first=quote.url)[0])
    if (mined := await client.sender.find_mined(journal)) is None:
        if quote.problem:
            raise Invalid(Reason.RELAYER_DECLINED, quote.problem)
        if quote.is_paid or not quote.price:
            return
        # A relayer could name a contract that burns the owner's gas.
        transfer = Transaction(quote.address, build_payment_memo(project_id), quote.price, max_gas=gas_costs.PAYMENT)
        mined = await client.sender.send_once(transfer, journal)
        request = replace(request, entrants=quote.entrants or request.entrants)
    report = partial(relayer.report_payment, project_id, mined.receipt.transaction_hash, request)
    offer = await retry(report, notify, seconds=REPORT_SECONDS)
    if not (offer.paid and offer.lends):
        notify(build_warning(f"{quote.url} is paid, but takes no entries now: {offer.detail or 'it gave no reason'}."))


async def _is_mined(view: AccountView, journal: Payment) -> bool:
    sent = journal.read()
    found = (await view.fetch_progress(sent.hashes)).found if sent else None
    return found is not None and found.has_succeeded


async def _open_journals(
    reader: Reader, account: Address, project_id: ProjectId, *, is_top_up: bool = False
) -> dict[str, Payment]:
    """Open a journal for each relayer's URL. Only a top-up's is ever finished, so denying a payment earns no other."""
    folder, seal = PaymentFolder(find_folder() / "payments"), (await reader.holdout.fetch_competition(project_id)).seal
    return {
        url: folder.open(reader.deployment, account, f"pay {url} for project {project_id}", seal, is_top_up)
        for url in reader.network.relayers
    }
