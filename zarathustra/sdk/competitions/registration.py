"""Registers a model in a competition, for free or for gas, and puts it on the public leaderboard."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.evaluators.holdout import find_holdout
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.relaying.messages import validate_name
from zarathustra.relaying.responses import Placement, Subscribed
from zarathustra.sdk.accounts.gasless import needs_relayer, set_display_name, validate_recipient
from zarathustra.sdk.competitions.entrant_warnings import (
    fetch_weak_rules,
)
from zarathustra.sdk.competitions.leaderboard_rows import post_predictions
from zarathustra.sdk.competitions.local_models import is_intact
from zarathustra.sdk.competitions.positions import fetch_registration
from zarathustra.sdk.competitions.relay import Relay
from zarathustra.sdk.competitions.relayer_choice import ChoiceFile, RelayerChoice
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.projects.upload_service import require_operator_uploads, validate_upload
from zarathustra.sdk.submissions.contributor import create_ticket, find_open_tickets, fit_to_project
from zarathustra.sdk.submissions.retrying import Notify, build_warning, log_notice
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.store.unixfs import compute_cid

TRUST_WARNING: Final = (
    "The relayer gets your entry before the deadline. It could register a copy and take the prize, as the host of an "
    "ordinary competition could."
)


@dataclass(frozen=True, kw_only=True)
class EntryOptions:
    """An entrant's choices about relayers.

    `is_free` has a relayer pay the gas and lend the bond. By default that is so if the account has no ETH, or has
    entered this competition for free before. With `is_private`, no score goes to the leaderboards. With `pay_to`, the
    relayer gets the model now, and sends any prize to that address. `name` is the account's display name, and `contact`
    an e-mail address or a webhook for reminders.
    """

    is_free: bool | None = None
    is_private: bool = False
    pay_to: Address | None = None
    name: str | None = None
    contact: str | None = None

    def __post_init__(self) -> None:
        if self.pay_to is not None and self.is_free is False:
            raise Invalid(Reason.BAD_ARGUMENT, "--leave-with-relayer and --pay cannot be combined")
        validate_name(self.name or "")

    def require_defaults(self, project_id: ProjectId) -> None:
        """Raise Invalid if an option needs a relayer. Relayers do not serve continuous projects."""
        if self.is_free or self.pay_to or self.name is not None or self.contact is not None:
            why = f"project {project_id} is no competition, so it has no free entry and no leaderboard"
            raise Invalid(Reason.BAD_ARGUMENT, why)


@dataclass(frozen=True)
class Registered:
    """A registered model. `relayer` is the URL of the one that pays for it, and empty if the account does."""

    ticket: Ticket
    relayer: str = ""
    placement: Placement | None = None
    subscribed: Subscribed | None = None


async def offers_free_entry(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a project is a competition of the kind that relayers serve, on a network that has one."""
    return bool(reader.network.relayers) and (await reader.holdout.fetch_competition(project_id)).has_check


async def enter_competition(
    client: Client, tickets: TicketFolder, project_id: ProjectId, model: bytes, options: EntryOptions, notify: Notify
) -> Registered:
    """Register a model as `register` does, and take the other steps that `options` ask for.

    A failure of the leaderboard, the name or the reminders is only a warning, because the entry counts without them.
    """
    relay, reader = Relay(client, tickets, project_id, notify), client.reader
    if options.pay_to is not None:
        validate_recipient(reader, options.pay_to)
    competition = await reader.holdout.fetch_competition(project_id)
    relay.choose(choice := await _choose(client, competition, relay.choice, options))
    ticket = await register(client, tickets, project_id, model, notify=notify)
    model, placement, subscribed = await fit_to_project(reader, project_id, model), None, None
    if options.pay_to is not None:
        notify(build_warning(TRUST_WARNING))
        await relay.leave(ticket, model, options.pay_to)
    if options.name is not None:
        with _warning_of_failure("Your name is not set", notify):
            await set_display_name(client, options.name)
    if choice.is_ranked and not options.is_private and competition.phase is Phase.REGISTRATION:
        with _warning_of_failure("Your entry is registered, but not on the public leaderboard", notify):
            placement = await post_predictions(client, project_id, model)
    if options.contact is not None:
        with _warning_of_failure("You will get no reminders", notify):
            subscribed = await relay.subscribe(options.contact)
    return Registered(ticket, relay.choice.url if choice.is_free else "", placement, subscribed)


def choose_payer(client: Client, tickets: TicketFolder, project_id: ProjectId, *, is_free: bool | None) -> None:
    """Change who pays for an account's next steps in a competition: a relayer, or the account. None changes nothing."""
    if is_free is not None:
        file = ChoiceFile(client, tickets, project_id)
        file.save(replace(file.load(), is_free=is_free))


async def _choose(
    client: Client, competition: Competition, known: RelayerChoice, options: EntryOptions
) -> RelayerChoice:
    """Decide who pays. An account whose relayer has refused it, and that has got ETH since, pays its own way."""
    is_served = competition.has_check and bool(client.reader.network.relayers) and client.sign is not None
    is_free = True if options.pay_to else options.is_free
    if is_free is None:
        is_free = is_served and ((known.is_free and bool(known.url)) or await needs_relayer(client))
    if is_free and not client.reader.network.relayers:
        raise Invalid(Reason.BAD_SETTING, "the network file lists no relayer, so you must pay for your entry")
    if is_free and not competition.has_check:
        raise Invalid(Reason.EARLIER_CONTRACTS, "this competition has the rules of 0.3.0, which relayers do not serve")
    return replace(known, is_free=is_free, is_ranked=is_served and not options.is_private)


@contextmanager
def _warning_of_failure(what: str, notify: Notify) -> Iterator[None]:
    try:
        yield
    except ZarathustraError as error:
        notify(build_warning(f"{what}: {error.message}."))


async def register(
    client: Client, tickets: TicketFolder, project_id: ProjectId, parameters: bytes, *, notify: Notify = log_notice
) -> Ticket:
    """Register a model's hash in a competition, which costs only gas. The model stays in a private local file.

    If the account has chosen free entry in this competition (see `enter_competition`), a relayer pays that gas.
    Registering the same model again sends nothing, and restores that file. `notify` is first warned of any rule that is
    weaker than the current defaults. Raises Invalid if the model does not fit the project, the deadline has passed, or
    the project's terms could keep a model that really is better from getting the prize.
    """
    parameters = await fit_to_project(client.reader, project_id, parameters)
    cid = compute_cid(parameters)
    known = find_open_tickets(client, tickets, project_id, cid)
    for _path, ticket in known:
        if (saved := tickets.find_parameters(ticket)) and not is_intact(ticket, saved):
            tickets.forget_parameters(ticket)
        tickets.keep_parameters(ticket, parameters)
    if known and await _is_registered(client.reader, known[0][1]):
        return known[0][1]
    await _validate_registration(client.reader, project_id, len(parameters))
    for rule in await fetch_weak_rules(client.reader, project_id):
        notify(build_warning(rule))
    if not known:
        known = [tickets.create_once(await create_ticket(client, project_id, cid), parameters, known=())]
    path, ticket = known[0]
    try:
        await send_registration(client, Relay(client, tickets, project_id, notify), ticket)
    except Invalid:
        tickets.finish(path)  # otherwise a later `resume` would register it and might pay a bond
        raise
    return ticket


async def _validate_registration(reader: Reader, project_id: ProjectId, length: int) -> None:
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.REGISTRATION:
        is_late = (await fetch_head(reader.rpc)).timestamp_s >= competition.deadline
        why = "the deadline has passed" if is_late else "the project is closed"
        raise Invalid(Reason.WRONG_PHASE, f"too late to register: {why}", deadline=format_date(competition.deadline))
    params = (await reader.market.fetch_project(project_id)).params
    evaluator = await reader.artefacts.fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
    if find_holdout(evaluator) is None or params.tolerance:
        raise Invalid(Reason.BAD_TERMS, "this project's scores are not exact, so a true claim could lose its bond")
    await require_operator_uploads(reader)
    if not competition.has_check:  # otherwise the whole turn is there for the upload
        validate_upload(length, params.reveal_blocks, await fetch_block_seconds(reader.rpc))


async def send_registration(client: Client, relay: Relay, ticket: Ticket) -> None:
    """Put a ticket's commitment on chain, through a relayer if the account has chosen that."""
    try:
        if relay.choice.is_free:
            await relay.register(ticket)
        else:
            await client.holdout.register(ticket.project_id, ticket.contributor, ticket.commitment)
    except ZarathustraError:
        if not await _is_registered(client.reader, ticket):  # otherwise another process got there first
            raise


async def _is_registered(reader: Reader, ticket: Ticket) -> bool:
    return (await fetch_registration(reader, ticket)).registered_at != 0
