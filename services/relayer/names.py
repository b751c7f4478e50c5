"""Display names and team members. They prove nothing about who holds an account.

A name is unique at one relayer. Classes show none of them, because a student could take a classmate's.
"""

import unicodedata
from typing import Final

from services.relayer.context import Context, DailyQuota
from services.relayer.policy import decline
from services.relayer.revisions import Revision, replacing
from services.relayer.takedown import Takedowns
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.relaying.messages import (
    NameRequest,
    TeamRequest,
    normalize_name,
    require_signer,
    validate_members,
    validate_name,
)
from zarathustra.relaying.responses import Names, Teams

# Keys are free, so the table is bounded, and most of it is kept for entrants.
MAX_NAMES: Final = 30_000
MAX_OPEN_NAMES: Final = 10_000
MAX_TEAMS: Final = 5_000
MAX_OPEN_TEAMS: Final = 1_000
SIMILAR_SCRIPTS: Final = frozenset({"LATIN", "CYRILLIC", "GREEK"})


class DisplayNames:
    """The display names of all accounts."""

    def __init__(self, context: Context, takedowns: Takedowns) -> None:
        self._takedowns = takedowns
        self._context = context
        self._tables = context.tables
        self._quota = DailyQuota(context.settings.entries_per_client, "names")

    def accept(self, request: NameRequest, client: str) -> None:
        """Set or remove an account's name. Raises Invalid if it is malformed, taken or on the denylist."""
        account = request.account
        validate_name(request.name)
        require_signer(account, self._context.digests.name(request.name, request.time), request.signature)
        self._takedowns.validate_names(account, [request.name])
        earlier = self._tables.names.find_name(account)
        known = Revision(earlier.name, earlier.time) if earlier else None
        if known == (new := Revision(request.name, request.time)):  # a replay must not use up the author's quota
            return
        if self._tables.names.is_taken(request.name, account):
            raise Invalid(Reason.BAD_ARGUMENT, f"the name {request.name} is taken")
        if any(map(_mixes_scripts, request.name.split())):
            raise Invalid(Reason.BAD_ARGUMENT, "a word in a name must not mix Latin, Cyrillic and Greek letters")
        limit = MAX_NAMES if self._tables.entrants.has_entered_any(account) else MAX_OPEN_NAMES
        if known is None and self._tables.names.count_names() >= limit:
            raise decline("the relayer takes no more names")
        with replacing(self._context, f"name {account.hex()}", known, new):
            self._take_quota(account, client)
            self._tables.names.save_name(request)

    def accept_team(self, request: TeamRequest, client: str) -> None:
        """Set or remove the names of the people who share an account. Raises Invalid if they are malformed."""
        validate_members(request.names)
        require_signer(request.account, self._context.digests.team(request.members, request.time), request.signature)
        self._takedowns.validate_names(request.account, request.names)
        earlier = self._tables.names.find_team(request.account)
        known = Revision(earlier.members, earlier.time) if earlier else None
        if known == (new := Revision(request.members, request.time)):
            return
        limit = MAX_TEAMS if self._tables.entrants.has_entered_any(request.account) else MAX_OPEN_TEAMS
        if known is None and self._tables.names.count_teams() >= limit:
            raise decline("the relayer takes no more teams")
        with replacing(self._context, f"team {request.account.hex()}", known, new):
            self._take_quota(request.account, client)
            self._tables.names.save_team(request)

    def _take_quota(self, account: Address, client: str) -> None:
        """Count a request. An invited account has its own quota, because a class shares an IP address."""
        is_invited = self._tables.choices.has_chosen(account)
        self._quota.take(account.hex() if is_invited else client)

    def list_teams(self) -> Teams:
        return Teams(self._tables.names.list_teams())

    def list_names(self) -> Names:
        return Names(self._tables.names.list_signed_names())


def _mixes_scripts(word: str) -> bool:
    """Return whether a word could imitate another name with look-alike letters."""
    return len({unicodedata.name(one, "").partition(" ")[0] for one in normalize_name(word)} & SIMILAR_SCRIPTS) > 1
