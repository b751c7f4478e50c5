"""Issues and replaces the join codes of a competition by invitation, and finds the accounts that have used them."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import count

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Phase
from zarathustra.core.digests import Domain, invitation_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Accepted, Level, decide
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Digest, ProjectId
from zarathustra.formats.preprocessing import fold_text
from zarathustra.relaying.client import RelayerClient, Sign
from zarathustra.sdk.competitions.host.roster_keys import KeyedRoster, assign_earlier_keys, assign_keys
from zarathustra.sdk.competitions.host.roster_records import RosterRecord, load_record
from zarathustra.sdk.competitions.host.roster_rows import Person, Roster
from zarathustra.sdk.competitions.host.rosters import People, find_person, load_roster
from zarathustra.sdk.competitions.revocations import fetch_revoked_codes
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.published import find_website, parse_secure_url
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers, try_relayers
from zarathustra.sdk.projects.listing import fetch_published_metadata
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.join_codes import JoinCode
from zarathustra.signing.keys import EcdsaSecretKey


@dataclass(frozen=True)
class Invitation:
    """One person's invitation to a competition.

    Attributes:
        name: Your label for the person. It is never published.
        code: The secret join code, which one account can use.
        account: The address that has used the code, or None if nobody has yet.
        link: The secret join link, which is also the person's account. Empty with a prize, or without a website.
        id: The person's ID in the roster, if any.
        email: The person's e-mail address in the roster, if any.
    """

    name: str
    code: str = field(repr=False)
    account: str | None
    link: str = field(default="", repr=False)
    id: str = ""
    email: str = ""


async def invite(
    client: Client,
    project_id: ProjectId,
    people: People,
    *,
    website: str | None = None,
    replace: str | None = None,
    key: str | None = None,
    accepted: Accepted = frozenset(),
    notify: Notify = log_notice,
) -> list[Invitation]:
    """Return each person's current invitation, after revoking that of the person `replace`. This sends no transaction.

    `key` is the heading of the roster's column that identifies students.

    Raises Invalid unless the account owns this competition by invitation, and Retry if a class's relayers are down.
    """
    roster, network = load_roster(people), client.reader.network
    site = find_website(network) if website is None else _parse_website(website, network)
    issuer = await open_issuer(client, project_id, notify)
    if website and not issuer.is_class:
        raise Invalid(Reason.BAD_ARGUMENT, "a competition with a prize has no join links, as you would know every key")
    keyed = issuer.identify(roster, key, accepted=accepted, is_inviting=True)
    unchecked = issuer.record.check_without_record(keyed.people) if issuer.record.is_partial else []
    for text in (*unchecked, *issuer.record.check_absent(keyed.people)):
        notify(build_warning(text))
    if replace is not None:
        await issuer.replace(find_person(keyed.people, replace))
    invitations = []
    for one in keyed.people:
        code = await issuer.fetch_current(one)
        account = await client.reader.holdout.fetch_code_account(project_id, code.address)
        address = format_address(account) if account else None
        link = code.to_link(site, one.name if issuer.host_grades else "") if site and issuer.is_class else ""
        invitations.append(Invitation(one.name, code.encode(), address, link, one.id, one.email))
    issuer.remember(keyed)
    await issuer.share_revocations()
    return invitations


def _parse_website(text: str, network: Network) -> str:
    url = parse_secure_url(text, "the website's URL", allows_http=network.is_private)
    return str(url.with_query(None).with_fragment(None))


@dataclass
class Issuer:
    """Derives a competition's join codes. A person has a sequence of them, and the first that is not revoked counts."""

    reader: Reader
    project_id: ProjectId
    sign: Sign
    is_class: bool
    host_grades: bool
    record: RosterRecord
    notify: Notify
    revoked: set[Address] = field(default_factory=set)
    known: dict[str, set[Address]] = field(default_factory=dict)  # the revoked codes at each relayer

    def identify(self, roster: Roster, column: str | None, *, accepted: Accepted, is_inviting: bool) -> KeyedRoster:
        """Give each person a key, and tell the host how. Raises Refusal if a link or a grade could go astray.

        Except for a changed name, an objection stops only new links: for those that were handed out, it comes too late.
        """
        if self.host_grades:
            keyed = assign_keys(roster, column=column, record=self.record)
        elif column is None:
            keyed = assign_earlier_keys(roster, self.record)
        else:
            why = "only a class that its host grades has a key column, and this competition's codes must not change"
            raise Invalid(Reason.BAD_ARGUMENT, f"{why}: leave out `key` (--key)")
        if keyed.rule:
            self.notify(Notice("roster", keyed.rule))
        issues_links = is_inviting and not self.record.has_all(keyed.people)
        about_links = [*keyed.findings, *self.record.check_newcomers(keyed.people)]
        if not issues_links:
            accepted |= {finding.rule for finding in about_links if finding.rule.level is Level.OBJECTION}
        for finding in decide([*self.record.check_names(keyed.people), *about_links], accepted):
            self.notify(build_warning(finding.describe()))
        return keyed

    def remember(self, keyed: KeyedRoster) -> None:
        try:
            self.record.save(keyed.people, keyed.column)
        except OSError as error:
            why = f"{self.record.path} cannot be written ({error.strerror})"
            self.notify(build_warning(f"{why}, so a later roster cannot be checked against this one."))

    def derive(self, person: Person, number: int = 0) -> JoinCode:
        """Return the code that a person has after `number` replacements."""
        deployment = self.reader.deployment
        domain = Domain(deployment.chain_id, require_holdout(deployment, self.project_id).address)
        return derive_join_code(domain, self.project_id, person.key, self.sign, number=number)

    async def load_revocations(self) -> None:
        self.known, errors = await fetch_revoked_codes(self.reader, self.project_id)
        self.revoked.update(*self.known.values())
        for url, error in errors.items():
            if isinstance(error, Retry):
                if not self.known:  # a revoked link would pass for the current one
                    raise error
                self.notify(
                    build_warning(f"{url} does not respond. If you have replaced a link, run this again later.")
                )

    async def fetch_current(self, person: Person) -> JoinCode:
        """Return a person's code. If its successor is in use, it was revoked, even if relayers have forgotten that."""
        codes = (self.derive(person, number) for number in count())
        code = next(codes)
        for successor in codes if self.is_class else ():
            is_revoked = code.address in self.revoked
            if not (is_revoked or await self.reader.holdout.fetch_code_account(self.project_id, successor.address)):
                break
            self.revoked.add(code.address)
            code = successor
        return code

    async def replace(self, person: Person) -> None:
        """Revoke a person's code at one relayer. `share_revocations` tells the others."""
        if not self.is_class:
            raise Invalid(Reason.BAD_ARGUMENT, "with a prize, a join code cannot be replaced: the contract honours it")
        if (await self.reader.holdout.fetch_competition(self.project_id)).phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "entries are closed, so a new link would only erase the person's result")
        if not (relayers := self._list_relayers()):
            raise Invalid(Reason.BAD_SETTING, "replacing a link needs a relayer, and none is available")
        code = (await self.fetch_current(person)).address
        await try_relayers(relayers, lambda relayer: relayer.revoke(self.project_id, code, self.sign))
        self.revoked.add(code)
        self.notify(
            build_warning(f"{person.name} has a new link, and must submit again: earlier entries do not count.")
        )

    async def restore_revocations(self, people: Sequence[Person]) -> None:
        """Tell relayers of the revocations that they have lost, so that their rankings leave those accounts out."""
        for person in people:
            await self.fetch_current(person)
        await self.share_revocations()

    async def share_revocations(self) -> None:
        async def send_missing(relayer: RelayerClient) -> None:
            for code in self.revoked - self.known[relayer.url]:
                await relayer.revoke(self.project_id, code, self.sign)

        _sent, errors = await ask_relayers(self._list_relayers(), send_missing)
        for url, error in errors.items():
            self.notify(build_warning(f"{url} may not know of a replaced link: {error.message}."))

    def _list_relayers(self) -> list[RelayerClient]:
        return [one for one in list_relayers(self.reader.network) if one.url in self.known]


async def open_issuer(client: Client, project_id: ProjectId, notify: Notify) -> Issuer:
    """Return the issuer of a competition's codes, with its revocations loaded. Raises like `invite`."""
    reader = client.reader
    project = await reader.market.fetch_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    if not competition.is_by_invitation:
        raise Invalid(
            Reason.BAD_ARGUMENT,
            f"project {project_id} is not by invitation; that needs `invited=True` (--invited) at creation",
        )
    if project.owner != client.address:
        owner = format_address(project.owner)
        raise Invalid(Reason.BAD_KEY, f"only the host, {owner}, has the join codes of project {project_id}")
    if client.sign is None:
        raise Invalid(Reason.BAD_SETTING, "join codes are signed messages, and this signer signs only transactions")
    is_class = not project.params.max_reward
    host_grades = is_class and (await fetch_published_metadata(reader, project)).host_grades
    record = load_record(reader.deployment.chain_id, project_id, competition.seal)
    if host_grades and competition.details.has_entries and not record.names:
        record = RosterRecord(record.path, is_partial=True)
    issuer = Issuer(reader, project_id, client.sign, is_class, host_grades, record, notify)
    await issuer.load_revocations()
    return issuer


def derive_join_code(domain: Domain, project_id: ProjectId, name: str, sign: Sign, *, number: int = 0) -> JoinCode:
    """Derive a person's code from a deterministic signature that is never published, so the host stores no code.

    `number` counts the person's earlier, revoked codes.
    """
    kind = f"join code {number}" if number else "join code"
    seed = f"{kind}/{domain.chain_id}/{domain.verifying_contract.hex()}/{project_id}/{fold_text(name)}"
    key = EcdsaSecretKey(keccak(sign(Digest(keccak(seed.encode())))))
    return JoinCode(project_id, key, sign(invitation_digest(domain, project_id, compute_address(key))))
