"""Lists and changes the entries that count."""

from collections.abc import Sequence

from zarathustra.core.competition import Competition, Phase
from zarathustra.core.competition.counting import KEPT_PER_ACCOUNT
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.history import EntryStatus
from zarathustra.relaying.messages import choose_sequence
from zarathustra.sdk.competitions.entrant.candidates import Picks, find_picks, list_held_by_all
from zarathustra.sdk.competitions.entrant.entry_lists import fetch_entry_list
from zarathustra.sdk.competitions.entrant.pending import replace_pending
from zarathustra.sdk.competitions.entrant.positions import fetch_entries, list_tickets
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.competitions.entrant.registration import leave_models, save_rule
from zarathustra.sdk.competitions.entrant.relay import Relay
from zarathustra.sdk.competitions.entrant.relayer_views import RelayerView, fetch_views
from zarathustra.sdk.competitions.leaderboards import require_competition
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, sign_in
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, skip_repeats
from zarathustra.sdk.submissions.tickets import TicketFolder


async def choose_entries(
    client: Client, folder: TicketFolder, project_id: ProjectId, names: Sequence[str] | None, notify: Notify
) -> dict[Cid, bool]:
    """Make the named entries count, whatever is submitted later. The competition's rule selects any others.

    A name is the start of a CID, or a number from the account's list of entries. Nothing changes if `names` is None.
    Returns whether each local entry counts, the oldest first.
    """
    competition = await require_competition(client.reader, project_id)
    picker = _Picker(client, folder, project_id, competition, skip_repeats(notify))
    if not picker.tickets and names is None:
        raise Invalid(Reason.BAD_TICKET, f"this account has no open ticket for project {project_id} in {folder.path}")
    picked = () if names is None else await picker.pick(names)
    counting = await picker.fetch_counting()
    if not counting.issuperset(picked):
        raise Retry(Reason.RELAYER_FAILED, "an entry that you have picked does not count yet: submit its file again")
    if names:
        notify(Notice("picked", ", ".join(names)))
    return {ticket.parameters_cid: ticket.commitment in counting for ticket in picker.tickets}


class _Picker:
    """One account's picks in one competition."""

    def __init__(
        self, client: Client, folder: TicketFolder, project_id: ProjectId, competition: Competition, notify: Notify
    ) -> None:
        self.tickets = list_tickets(client, folder, project_id)
        self._client = client
        self._reader = client.reader
        self._project_id = project_id
        self._competition = competition
        self._notify = notify
        self._place = client, folder, project_id, notify
        self._file = PreferencesFile(client.reader, client.address, folder, project_id)
        self._registrar = Registrar(*self._place)

    async def fetch_counting(self) -> set[bytes]:
        """Return the commitments that are registered, without those that are meant for relayers but held by none."""
        entries = await fetch_entries(self._reader, self._project_id, self._client.address, self.tickets)
        if self._competition.is_by_invitation:
            return set(entries.chosen)
        (views, _errors), preferences = await self._fetch_views(), self._file.load()
        local = [
            one
            for one in entries.registered
            if not preferences.is_left(one) or any(view.has_kept(one) for view in views)
        ]
        return {one.commitment for one in local} | {one for view in views for one in view.held}

    async def pick(self, names: Sequence[str]) -> tuple[bytes, ...]:
        limit = self._competition.slots if self._competition.is_by_invitation else KEPT_PER_ACCOUNT
        if self._competition.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "too late to pick: registration is closed")
        if not self._reader.deployment.get_release(self._project_id).has_payer_claims:
            raise Invalid(Reason.EARLIER_CONTRACTS, "this market has no picks: submit an entry again to make it count")
        if len(picked := tuple(dict.fromkeys([await self._find(name) for name in names]))) > limit:
            raise Invalid(Reason.BAD_ARGUMENT, f"at most {limit} of your entries can count")
        await Relay(*self._place).set_payer_by_balance(self._competition)
        await save_rule(self._reader, self._file, self._project_id)
        await replace_pending(*self._place, commitment=None)
        views, errors = await self._fetch_views()
        await self._send_picks(picked, views, errors)
        if self._competition.is_by_invitation:
            await self._choose_on_chain(picked, views, errors)
        await leave_models(*self._place)
        counting = await self.fetch_counting()
        for ticket in self.tickets:
            if ticket.commitment in counting:  # the leaderboard has deleted the predictions of dropped entries
                await self._registrar.scores.try_post(ticket)
        return picked

    async def _send_picks(
        self, picked: tuple[bytes, ...], views: Sequence[RelayerView], errors: Sequence[ZarathustraError]
    ) -> None:
        async def send(relayer: RelayerClient) -> None:
            await (await sign_in(self._client, relayer)).set_picks(self._project_id, picks)

        picks = Picks(picked, choose_sequence(find_picks(self._file.load(), views).sequence))
        self._file.update(pinned=picked, pinned_at=picks.sequence)
        _taken, refusals = await ask_relayers([view.client for view in views], send)
        errors = [*errors, *(one for one in refusals.values() if one.reason is not Reason.NOT_FOUND)]
        if errors:
            why = choose_error(errors).message
            self._notify(build_warning(f"A relayer lacks your picks, so another machine could replace them: {why}."))

    async def _choose_on_chain(
        self, picked: Sequence[bytes], views: Sequence[RelayerView], errors: Sequence[ZarathustraError]
    ) -> None:
        """Fill an invited account's slots by its picks and the rule. An entry is stored before it gets a slot."""
        current = (await self._reader.holdout.fetch_choice(self._project_id, self._client.address)).commitments
        known = self._list_oldest_first(views, errors)
        of_unknown_age = [one for one in (*current, *picked) if one not in known]  # these count as the latest
        wanted = self._registrar.select([*known, *of_unknown_age], views, self._competition.slots)
        if not wanted:
            raise Invalid(Reason.NOT_FOUND, f"this account has no entry in project {self._project_id}")
        added = set(wanted) - set(current)
        for ticket in self.tickets:
            if ticket.commitment in added:
                await self._registrar.scores.try_post(ticket)
                await self._registrar.store(ticket, *await self._fetch_views())
        await self._registrar.choose(wanted, views)

    def _list_oldest_first(self, views: Sequence[RelayerView], errors: Sequence[ZarathustraError]) -> list[bytes]:
        """Return the commitments of this machine's entries, and of those that all of the account's relayers have."""
        preferences = self._file.load()
        sequences = {one.commitment: preferences.get_candidate(one).sequence for one in self.tickets}
        sequences |= list_held_by_all(views, errors)
        return sorted(sequences, key=lambda commitment: sequences[commitment])

    async def _find(self, name: str) -> bytes:
        if name.isascii() and name.isdigit():
            return await self._find_listed(int(name))
        matches = [ticket for ticket in self.tickets if ticket.parameters_cid.startswith(name)]
        if len(matches) != 1:
            why = (
                f"{len(matches)} of your entries start with {name!r}; `submission choose PROJECT` "
                "(`project.list_entries()` in Python) lists their CIDs"
            )
            raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
        return matches[0].commitment

    async def _find_listed(self, number: int) -> bytes:
        local = [ticket.commitment for ticket in self.tickets]
        listed = await fetch_entry_list(self._reader, self._project_id, self._client.address, local)
        if listed.warnings:
            raise Retry(Reason.RELAYER_FAILED, f"name the entry by its CID, because {listed.warnings[0]}")
        if not 0 < number <= len(listed):
            why = (
                f"you have no entry {number}; `submission list` (`project.list_entries()` in Python) numbers your "
                "entries"
            )
            raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
        entry = listed[number - 1]
        commitment = bytes.fromhex(entry.commitment[2:])
        if not (commitment in local or entry.is_stored or entry.status is EntryStatus.REGISTERED):
            why = f"no relayer has entry {number}: submit its file again, and then pick it"
            raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
        return commitment

    async def _fetch_views(self) -> tuple[list[RelayerView], list[ZarathustraError]]:
        return await fetch_views(self._reader, self._project_id, self._client.address)
