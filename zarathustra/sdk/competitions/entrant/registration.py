"""Registers a model in a competition, for free or for gas, and puts it on the public leaderboard."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.findings import Accepted, Finding, decide_and_warn, is_stopping, parse_accept
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, ZERO_ADDRESS, Address, Cid, ProjectId
from zarathustra.kinds.predictions.description import LOOKS_SHUFFLED
from zarathustra.relaying.messages import validate_name, validate_note
from zarathustra.relaying.responses import Placement, Subscribed
from zarathustra.sdk.accounts.gasless import needs_relayer, set_display_name, validate_recipient
from zarathustra.sdk.competitions.entrant.class_rules import require_private_entries
from zarathustra.sdk.competitions.entrant.entrant_warnings import fetch_weak_rules
from zarathustra.sdk.competitions.entrant.joining import OPEN_LINK, validate_join_code
from zarathustra.sdk.competitions.entrant.leaving import Leaver, fetch_release_key
from zarathustra.sdk.competitions.entrant.local_models import LocalModels, is_intact
from zarathustra.sdk.competitions.entrant.notes import send_note
from zarathustra.sdk.competitions.entrant.payee import PrizeWallet
from zarathustra.sdk.competitions.entrant.pending import replace_pending
from zarathustra.sdk.competitions.entrant.positions import fetch_entries, fetch_registration, list_tickets
from zarathustra.sdk.competitions.entrant.preferences import Preferences, PreferencesFile
from zarathustra.sdk.competitions.entrant.privacy import STAYS_PRIVATE, may_be_private
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.competitions.entrant.relay import Relay
from zarathustra.sdk.competitions.entrant.relayer_views import WANTED_RELAYERS, fetch_views
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import list_relayers_of
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.listing import fetch_published_metadata
from zarathustra.sdk.projects.scoring import fetch_measure
from zarathustra.sdk.projects.uploads import require_operator_uploads, validate_upload
from zarathustra.sdk.submissions.contributor import create_entry_ticket, find_open_tickets, fit_to_project
from zarathustra.sdk.submissions.notes import NAME_HINT
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice, skip_repeats
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.store.unixfs import compute_cid

TRUST_WARNING: Final = (
    "The relayer gets your entry before the deadline. It could register a copy and take the prize, as the host of an "
    "ordinary competition could."
)
CANNOT_ENCRYPT: Final = (
    "This competition was published without a release key, so it takes no encrypted entries. You must come back "
    "after the deadline, or trust one relayer with the unencrypted entry by using `leave_with_relayer` "
    "(--leave-with-relayer)."
)
CHANGE_WALLET: Final = "To set the wallet, resubmit the file of an entry that counts, with `pay_to` (--pay-to)."
UNSENT_WALLET: Final = (
    "Your new wallet is not confirmed. It stays saved on this machine, so a later command here may still send it."
)


@dataclass(frozen=True, kw_only=True)
class EntryOptions:
    """An entrant's options for one submission.

    `is_free` has a relayer pay the gas and lend the bond. By default that is so if the account has no ETH, names a
    wallet, or has entered this competition for free before. With `is_private`, the model's scores stay off the
    leaderboards. `name` is the account's display name, and `contact` an e-mail address or a webhook for reminders.
    `note` is a line of text about this entry, which is public except in a class.

    With `pay_to`, relayers get the model now, encrypted, and send any prize to that wallet. Where encryption is not
    possible, one relayer gets the model as it is, unless `must_encrypt` is set. Later entries keep that wallet.
    Without a wallet they get it too, payable to the account, unless `is_free` is False or the host runs one of them.

    `findings` are those of the model's conversion. They stop the entry together with the competition's weak rules,
    unless they are `accepted`.
    """

    is_free: bool | None = None
    is_private: bool = False
    pay_to: Address | None = None
    must_encrypt: bool = False
    name: str | None = None
    contact: str | None = None
    note: str = ""
    join_code: str | None = field(default=None, repr=False)
    accepted: Accepted = frozenset()
    findings: tuple[Finding, ...] = ()

    def __post_init__(self) -> None:
        if self.pay_to is not None and not self.must_encrypt and self.is_free is False:
            raise Invalid(
                Reason.BAD_ARGUMENT,
                "`leave_with_relayer` (--leave-with-relayer) and `free=False` (--pay) cannot be combined",
            )
        if "://" in (self.join_code or ""):
            raise Invalid(Reason.BAD_ARGUMENT, f"a join link is an account, not a code: {OPEN_LINK}")
        validate_name(self.name or "")
        validate_note(self.note)

    def encrypt_for(self, wallet: Address | None) -> "EntryOptions":
        """Return these options with `--pay-to WALLET`, if a wallet is given."""
        if wallet is not None and self.pay_to is not None:
            raise Invalid(
                Reason.BAD_ARGUMENT,
                "`pay_to` (--pay-to) and `leave_with_relayer` (--leave-with-relayer) cannot be combined",
            )
        return self if wallet is None else replace(self, pay_to=wallet, must_encrypt=True)

    def require_defaults(self, project_id: ProjectId) -> None:
        """Raise Invalid if an option applies only to competitions."""
        if self.is_free or self.pay_to or self.join_code or (self.name, self.contact) != (None, None):
            why = f"project {project_id} is no competition, so it has no free entry and no leaderboard"
            if self.name:
                why += f"; {NAME_HINT}"
            raise Invalid(Reason.BAD_ARGUMENT, why)


@dataclass(frozen=True)
class Registered:
    """A registered model.

    `relayer` is the URL of the one that pays for it, and empty if the account does. `has_lender` says whether any
    relayer offers the bond, and `holders` are the URLs of those that have the model.
    """

    ticket: Ticket
    relayer: str = ""
    placement: Placement | None = None
    subscribed: Subscribed | None = None
    has_lender: bool = False
    holders: tuple[str, ...] = ()
    counts: bool = True  # False if the account's other entries count in its place
    pay_to: Address | None = None  # the wallet that gets the prize, if this submission named any


async def offers_free_entry(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a project is a competition of the kind that relayers serve, on a network that has one."""
    if not reader.network.relayers:
        return False
    return get_ruleset(await reader.holdout.fetch_competition(project_id)).allows_relayers


async def describe_entry_cost(reader: Reader, project_id: ProjectId) -> str:
    """Ask the relayers whether they would register an entry and lend its bond now, and return that in a few words."""
    if not await offers_free_entry(reader, project_id):
        return "gas only"
    views, errors = await fetch_views(reader, project_id, ZERO_ADDRESS)
    offer = max((view.offer for view in views), key=lambda one: (one.registers, one.lends), default=None)
    if offer is None or not offer.registers:
        return f"gas only, because {offer.detail if offer else errors[0].message}"
    return "free through a relayer" + ("" if offer.lends else f", but it lends no bond, because {offer.detail}")


async def enter_competition(
    client: Client, tickets: TicketFolder, project_id: ProjectId, model: bytes, options: EntryOptions, notify: Notify
) -> Registered:
    """Register a model as `register` does, and take the other steps that `options` ask for.

    A failure of the leaderboard, the name or the reminders is only a warning, because the entry counts without them.
    If the model should be left with relayers and none takes it, this raises their reason.
    """
    model = await fit_to_project(client.reader, project_id, model)
    competition = await client.reader.holdout.fetch_competition(project_id)
    steps = _EntrySteps(client, tickets, project_id, competition, options, notify)

    await steps.validate_options()
    if any(is_stopping(finding, options.accepted) for finding in options.findings):
        await _review(client.reader, project_id, options, notify)  # refuse before the options are saved
    async with steps.explain_wallet_on_error():
        await steps.save_options(compute_cid(model))
        ticket = await steps.register(model)
        await steps.set_name()
        placement, predictions_hash = await steps.score(ticket)
        try:
            holders = await steps.leave_with_relayers(ticket)
            await steps.send_note(ticket, predictions_hash)
            await steps.confirm_wallet()
        except ZarathustraError:
            await steps.subscribe()  # this entrant must come back, so it needs the reminders most
            raise
    subscribed = await steps.subscribe(holders)
    return await steps.summarize(ticket, placement, holders, subscribed)


class _EntrySteps:
    """The steps of one call of `enter_competition`, in their order."""

    def __init__(
        self,
        client: Client,
        tickets: TicketFolder,
        project_id: ProjectId,
        competition: Competition,
        options: EntryOptions,
        notify: Notify,
    ) -> None:
        self._client = client
        self._reader = client.reader
        self._tickets = tickets
        self._project_id = project_id
        self._competition = competition
        self._options = options
        self._is_open = competition.phase is Phase.REGISTRATION
        self._facts: dict[str, object] = {}  # of all notices so far
        self._report = skip_repeats(notify)
        self._file = PreferencesFile(client.reader, client.address, tickets, project_id)
        self._wallet = PrizeWallet(client, self._file, project_id, self._notify)
        acts_alone = options.is_free is False and options.pay_to is None
        self._registrar = Registrar(client, tickets, project_id, self._notify, needs_holder=not acts_alone)

    async def validate_options(self) -> None:
        """Raise Invalid if the options do not suit the competition or the account. Nothing is saved or sent yet."""
        options = self._options
        if options.pay_to is not None:
            validate_recipient(self._reader, options.pay_to)
        wants_relayer = options.is_free or options.pay_to
        if wants_relayer and not self._reader.network.relayers:
            raise Invalid(Reason.BAD_SETTING, "the network file lists no relayer, so you must pay for your entry")
        if wants_relayer and not get_ruleset(self._competition).allows_relayers:
            why = "this competition has the rules of 0.3.0, which relayers do not serve"
            raise Invalid(Reason.EARLIER_CONTRACTS, why)
        if options.is_private:
            await require_private_entries(self._reader, self._project_id)
        if self._competition.is_by_invitation:
            saved = self._file.load().join_code
            await validate_join_code(self._client, self._project_id, options.join_code, saved=saved)
        elif options.join_code:
            raise Invalid(
                Reason.BAD_ARGUMENT, f"project {self._project_id} is open to everybody, so leave out `join` (--join)"
            )

    @asynccontextmanager
    async def explain_wallet_on_error(self) -> AsyncIterator[None]:
        """Add to an error where a prize would go, because the relayers may or may not have got the named wallet."""
        try:
            yield
        except ZarathustraError as error:
            payee = self._file.load().payee
            if payee is not None and payee.address == self._options.pay_to:
                in_force = await self._wallet.fetch_in_force()
                advice = CHANGE_WALLET if in_force.confirmed == payee.address else f"{UNSENT_WALLET} {CHANGE_WALLET}"
                error.add_note(f"{in_force.describe()} {advice}")
            raise

    async def save_options(self, cid: Cid) -> None:
        """Save the entrant's wishes before anything is sent, so that `resume` can finish an interrupted submission."""
        if not self._options.is_private and await self._restores_private_entry(cid):
            self._options = replace(self._options, is_private=True)
            self._notify(Notice("private", STAYS_PRIVATE))
        await self._wallet.save(self._options.pay_to)
        await _save_preferences(self._client, self._file, self._project_id, self._competition, cid, self._options)

    async def register(self, model: bytes) -> Ticket:
        async def send(ticket: Ticket) -> None:
            if self._competition.is_by_invitation:  # the entry must be stored before it takes another's slot
                await self._prepare_upload(ticket)
            await self._registrar.register(ticket)

        options = self._options
        ticket = await _register(self._client, self._tickets, self._project_id, model, send, self._notify, options)
        if self._is_open:
            await self._registrar.register_copies(ticket)
        return ticket

    async def set_name(self) -> None:
        if self._options.name is not None:
            with _warning_of_failure("Your name is not set", self._notify):
                await set_display_name(self._client, self._options.name)

    async def score(self, ticket: Ticket) -> tuple[Placement | None, bytes]:
        """Return the entry's place on the public leaderboard and the hash of its predictions, or None and zeros."""
        is_too_late_for_choice = ticket in self._registrar.unscored
        if not self._is_open or is_too_late_for_choice:
            return None, ZERO32
        placement, predictions_hash = None, ZERO32
        with _warning_of_failure("Your entry is registered, but not on the public leaderboard", self._notify):
            placement, predictions_hash = await self._registrar.scores.post(ticket)
            looks_shuffled = placement is not None and placement.looks_shuffled
            if looks_shuffled and (await fetch_measure(self._reader, self._project_id)).is_predictions:
                self._notify(build_warning(LOOKS_SHUFFLED))
        return placement, predictions_hash

    async def leave_with_relayers(self, ticket: Ticket) -> tuple[str, ...]:
        """Upload the entry if relayers should have it before the release, and return their URLs."""
        if self._competition.is_released or not await self._prepare_upload(ticket):
            return ()
        unsent = None if ticket in self._registrar.stored else ticket
        return await leave_models(self._client, self._tickets, self._project_id, self._notify, unsent)

    async def send_note(self, ticket: Ticket, predictions_hash: bytes) -> None:
        await send_note(self._client, ticket, predictions_hash, self._options.note, self._notify)

    async def confirm_wallet(self) -> None:
        if self._options.pay_to is not None:
            await self._wallet.confirm(may_pay=not self._options.is_free)

    async def subscribe(self, holders: tuple[str, ...] = ()) -> Subscribed | None:
        with _warning_of_failure("You will get no reminders", self._notify):
            if self._options.contact is not None:
                relay = Relay(self._client, self._tickets, self._project_id, self._notify)
                return await relay.subscribe(self._options.contact, holder=holders[0] if holders else "")
        return None

    async def summarize(
        self, ticket: Ticket, placement: Placement | None, holders: tuple[str, ...], subscribed: Subscribed | None
    ) -> Registered:
        preferences, has_lender = self._file.load(), bool(holders)
        if preferences.is_free and not holders:
            has_lender = await _find_lender(self._client, self._project_id, self._notify)
        return Registered(
            ticket,
            relayer=preferences.url if preferences.is_free else "",
            placement=await self._registrar.scores.update_place(placement) if placement else None,
            subscribed=subscribed,
            has_lender=has_lender,
            holders=holders,
            counts=bool(self._facts.get("counts", True)),
            pay_to=await self._check_wallet(preferences),
        )

    async def _restores_private_entry(self, cid: Cid) -> bool:
        """Return whether another machine has registered a model, possibly with hidden scores."""
        is_ranked = bool(self._reader.network.relayers) and get_ruleset(self._competition).allows_relayers
        if not is_ranked or find_open_tickets(self._client, self._tickets, self._project_id, cid):
            return False
        ticket = await create_entry_ticket(self._client, self._project_id, cid)
        return await _is_registered(self._reader, ticket) and await may_be_private(self._reader, ticket)

    async def _check_wallet(self, preferences: Preferences) -> Address | None:
        """Return the wallet that this submission named, or with a warning the one that a later command has named."""
        named, saved = self._options.pay_to, preferences.payee
        if named is None or saved is None or self._competition.phase.is_over:
            return named
        wallet = (await self._wallet.fetch_in_force()).confirmed or saved.address
        if wallet != named:
            self._notify(build_warning(f"Another command has changed your wallet to {format_address(wallet)}."))
        return wallet

    async def _prepare_upload(self, ticket: Ticket) -> bool:
        """Return whether relayers get a model now, and record the entrant's consent if it has to go unencrypted."""
        preferences = self._file.load()
        if ticket.parameters_cid in preferences.encrypted:
            return True
        if self._options.pay_to is None:
            return False
        if self._options.must_encrypt:
            self._notify(build_warning(CANNOT_ENCRYPT))
            return False
        self._notify(build_warning(TRUST_WARNING))
        url = await _find_trusted_relayer(self._reader, ticket, preferences)
        self._file.modify(
            lambda saved: replace(saved, url=url, left=tuple(dict.fromkeys((*saved.left, ticket.commitment))))
        )
        return True

    def _notify(self, notice: Notice) -> None:
        self._facts.update(notice.facts)
        summary_names_wallet = self._options.pay_to is not None and not self._competition.is_released
        if not (summary_names_wallet and "pay_to" in notice.facts):
            self._report(notice)


async def save_rule(reader: Reader, file: PreferencesFile, project_id: ProjectId) -> None:
    """Save the rule that a competition was published with. Raises Retry if its metadata is not available."""
    published = await fetch_published_metadata(reader, await reader.market.fetch_project(project_id))
    file.update(counts_best=published.counts_best)


async def leave_models(
    client: Client, folder: TicketFolder, project_id: ProjectId, notify: Notify, submitted: Ticket | None = None
) -> tuple[str, ...]:
    """Send relayers the registered models that the account wants them to have, and return their URLs."""
    reader = client.reader
    preferences = PreferencesFile(reader, client.address, folder, project_id).load()
    entries = await fetch_entries(reader, project_id, client.address, list_tickets(client, folder, project_id))
    if not preferences.has_left or submitted not in (None, *entries.registered):
        return ()
    leaver = Leaver(client, LocalModels(reader, folder, project_id), preferences, entries, notify)
    try:
        holders = await leaver.leave(submitted)
    except ZarathustraError as error:
        error.add_note(
            "Your entry is registered, but no relayer has it. Run this again, or come back after the deadline for "
            "`submission resume --wait` (`project.resume(wait=True)` in Python)."
        )
        raise
    return tuple(view.url for view in holders)


def choose_payer(client: Client, tickets: TicketFolder, project_id: ProjectId, *, is_free: bool | None) -> None:
    """Change who pays for an account's next steps in a competition: a relayer, or the account. None changes nothing."""
    if is_free is not None:
        PreferencesFile(client.reader, client.address, tickets, project_id).update(is_free=is_free)


async def _save_preferences(
    client: Client,
    file: PreferencesFile,
    project_id: ProjectId,
    competition: Competition,
    cid: Cid,
    options: EntryOptions,
) -> None:
    """Decide who pays for an entry, and whether relayers get it and rank it, and save that."""
    reader, known, is_free = client.reader, file.load(), options.is_free
    if not (reader.network.relayers or competition.is_by_invitation or file.exists()):
        return
    is_served = get_ruleset(competition).allows_relayers and bool(reader.network.relayers) and client.sign is not None
    if is_free is None:  # an account whose relayer has refused it, and that has got ETH since, pays its own way
        was_free = known.is_free and bool(known.url)
        is_free = options.pay_to is not None or (is_served and (was_free or await needs_relayer(client)))
    is_ranked = is_served and not options.is_private
    has_prize = (await reader.market.fetch_stored_project(project_id)).max_reward > 0
    if not has_prize:
        should_leave = is_ranked
    elif known.payee is not None:
        should_leave = True
    else:
        acts_alone = options.is_free is False
        should_leave = is_served and not acts_alone and await _has_independent_holder(client, project_id)
    is_encrypted = should_leave and await fetch_release_key(reader, project_id) is not None

    def add_entry(saved: Preferences) -> Preferences:
        other_private, other_encrypted = _remove(saved.private, cid), _remove(saved.encrypted, cid)
        return replace(
            saved,
            is_free=is_free,
            is_ranked=saved.is_ranked or is_ranked,
            private=(*other_private, cid) if options.is_private else other_private,
            encrypted=(*other_encrypted, cid) if is_encrypted or cid in saved.encrypted else other_encrypted,
            join_code=options.join_code or saved.join_code,
        )

    file.modify(add_entry)
    if competition.phase is Phase.REGISTRATION:
        file.save_submission(cid)
        if is_encrypted or competition.is_by_invitation:
            await save_rule(reader, file, project_id)


async def _has_independent_holder(client: Client, project_id: ProjectId) -> bool:
    """Return whether a relayer would take an entry, and the host runs none of those that would get it.

    The host's relayer could read the entry, so that takes the entrant's consent.
    """
    views, _errors = await fetch_views(client.reader, project_id, client.address)
    chosen = views[:WANTED_RELAYERS]
    return any(view.offer.lends or view.held for view in chosen) and not any(view.is_owner for view in chosen)


def _remove(cids: tuple[Cid, ...], cid: Cid) -> tuple[Cid, ...]:
    return tuple(one for one in cids if one != cid)


async def _find_trusted_relayer(reader: Reader, ticket: Ticket, preferences: Preferences) -> str:
    """Return the URL of the one relayer that gets unencrypted entries: the account's own, or the first that serves."""
    urls = [one.url for one in await list_relayers_of(reader.network, ticket.project_id, first=preferences.url)]
    if preferences.url in urls:
        return preferences.url
    views, _errors = await fetch_views(reader, ticket.project_id, ticket.contributor)
    serving = {view.url for view in views if view.offer.lends}
    return min(urls, key=lambda url: url not in serving)


async def _find_lender(client: Client, project_id: ProjectId, notify: Notify) -> bool:
    """Return whether any relayer offers the bond now, and warn if none does."""
    views, errors = await fetch_views(client.reader, project_id, client.address)
    if any(view.offer.lends for view in views):
        return True
    why = views[0].offer.detail if views else errors[0].message
    if (await client.reader.market.fetch_stored_project(project_id)).max_reward:
        notify(build_warning(f"The relayer will not lend you the bond: {why}."))
    return False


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
    Registering the same model again sends nothing, and restores that file, on any machine and in any phase.
    `notify` is first warned of any rule that is weaker than the current defaults.

    Raises Invalid if the model does not fit the project, the deadline has passed, or the project's terms could keep a
    model that really is better from getting the prize.
    """
    parameters = await fit_to_project(client.reader, project_id, parameters)
    send = Registrar(client, tickets, project_id, notify).register
    options = EntryOptions(accepted=parse_accept(force=True))
    return await _register(client, tickets, project_id, parameters, send, notify, options)


async def _register(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    parameters: bytes,
    send: Callable[[Ticket], Awaitable[None]],
    notify: Notify,
    options: EntryOptions,
) -> Ticket:
    cid, competition = compute_cid(parameters), await client.reader.holdout.fetch_competition(project_id)
    # A choice that is still queued can take a registered entry's slot.
    may_lose_slot = competition.is_by_invitation and competition.phase is Phase.REGISTRATION
    known = find_open_tickets(client, tickets, project_id, cid)
    for _path, ticket in known:
        _restore_file(tickets, ticket, parameters)
    if known and not may_lose_slot and await _is_registered(client.reader, known[0][1]):
        return known[0][1]
    derived = await create_entry_ticket(client, project_id, cid)
    if not known and await _is_registered(client.reader, derived):
        notify(Notice("restored", "this account has already registered this entry", {"is_restored": True}))
        known = [tickets.create_once(derived, parameters, known=())]
        if not may_lose_slot:
            return known[0][1]
    await _validate_registration(client.reader, project_id, len(parameters))
    await _review(client.reader, project_id, options, notify)
    if may_lose_slot:  # before the ticket exists, because `resume` would take it for one that was replaced
        await replace_pending(client, tickets, project_id, notify, (known[0][1] if known else derived).commitment)
    if is_new := not known:
        known = [tickets.create_once(derived, parameters, known=())]
    path, ticket = known[0]
    try:
        await send(ticket)
    except Invalid:
        if is_new:  # an earlier attempt may still reach the chain
            tickets.finish(path)  # otherwise a later `resume` would register it and might pay a bond
        raise
    return ticket


async def _review(reader: Reader, project_id: ProjectId, options: EntryOptions, notify: Notify) -> None:
    findings = [*options.findings, *await fetch_weak_rules(reader, project_id)]
    decide_and_warn(findings, options.accepted, lambda text: notify(build_warning(text)))


def _restore_file(tickets: TicketFolder, ticket: Ticket, parameters: bytes) -> None:
    if (saved := tickets.find_parameters(ticket)) and not is_intact(ticket, saved):
        tickets.forget_parameters(ticket)
    tickets.keep_parameters(ticket, parameters)


async def _validate_registration(reader: Reader, project_id: ProjectId, length: int) -> None:
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.REGISTRATION:
        is_past_deadline = (await fetch_head(reader.rpc)).timestamp_s >= competition.deadline
        why = "the deadline has passed" if is_past_deadline else "the project is closed"
        error = Invalid(Reason.WRONG_PHASE, f"too late to register: {why}", deadline=format_date(competition.deadline))
        error.add_note("To restore an entry from another machine, you need the same account and the same file.")
        raise error
    project = await reader.market.fetch_project(project_id)
    params, spec = project.params, await fetch_spec(reader, project_id, "evaluator", project=project)
    if not spec.is_competition or params.tolerance:
        raise Invalid(Reason.BAD_TERMS, "this project's scores are not exact, so a true claim could lose its bond")
    await require_operator_uploads(reader)
    if not competition.has_check:  # otherwise the whole turn is there for the upload
        validate_upload(length, params.reveal_blocks, await fetch_block_seconds(reader.rpc))


async def _is_registered(reader: Reader, ticket: Ticket) -> bool:
    return (await fetch_registration(reader, ticket)).registered_at != 0
