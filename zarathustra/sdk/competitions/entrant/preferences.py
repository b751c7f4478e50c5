"""Remembers how an account takes part in one competition: for free through a relayer, or paying its own way.

    <ticket folder>/<chain id>-<project id>-<market>-<account>.relayer

It records the entrant's wishes, never what a relayer has done.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final

from zarathustra.core.competition import Payee
from zarathustra.core.competition.counting import Candidate
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, Micro, ProjectId
from zarathustra.files.reading import read_file
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import choose_sequence
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.system.atomic_files import PRIVATE, lock_folder, replace_file

FORMAT: Final = "relayer-choice/3"  # the stored name, which has nothing to do with Holdout's Choice
READABLE_FORMATS: Final = ("relayer-choice/1", "relayer-choice/2", FORMAT)  # each adds fields
MAX_BYTES: Final = 1 << 20


@dataclass(frozen=True)
class Submitted:
    """A model's latest submission from this machine, with the score that it got on the public leaderboard."""

    cid: Cid
    sequence: int
    public_score: Micro | None = None


@dataclass(frozen=True)
class Preferences:
    """An account's use of relayers in one competition.

    Attributes:
        is_free: Whether a relayer pays the gas and lends the bond.
        is_ranked: Whether any of the account's scores go to the leaderboards.
        url: The relayer that has registered a model, if any has.
        left: The commitments of the models that this one relayer may have unencrypted before the deadline.
        encrypted: The models that any relayer may have encrypted, in the order of their submission.
        submitted: The facts by which relayers decide which models count.
        counts_best: Whether the competition's rule uses public scores.
        pinned_at: The sequence number of `pinned`, which another machine's later picks exceed.
        private: The models whose scores stay off the leaderboards.
        payee: The wallet for the prize.
        join_code: The account's code for a competition by invitation.
        pinned: The commitments that the account has picked, which later entries do not replace.
        pending: The latest commitment that awaits a slot by invitation. `resume` registers no other ticket.
        is_changing_payee: Whether `payee` replaces a wallet that could still get the prize.
    """

    is_free: bool = False
    is_ranked: bool = False
    url: str = ""
    left: tuple[bytes, ...] = ()
    encrypted: tuple[Cid, ...] = ()
    submitted: tuple[Submitted, ...] = ()
    counts_best: bool = False
    pinned_at: int = 0
    private: tuple[Cid, ...] = ()
    payee: Payee | None = None
    join_code: str = field(default="", repr=False)
    pinned: tuple[bytes, ...] = ()
    pending: bytes | None = None
    format: str = FORMAT
    is_changing_payee: bool = False

    @property
    def has_left(self) -> bool:
        """Whether relayers should have any model before the release."""
        return bool(self.left or self.encrypted)

    @property
    def uses_relayers(self) -> bool:
        """Whether relayers pay for the account, or should have any of its models."""
        return self.is_free or self.has_left

    def trusts(self, url: str, ticket: Ticket) -> bool:
        """Return whether a relayer may have a model unencrypted before the deadline."""
        return url == self.url and ticket.commitment in self.left

    def is_left(self, ticket: Ticket) -> bool:
        return ticket.parameters_cid in self.encrypted or ticket.commitment in self.left

    def get_candidate(self, ticket: Ticket) -> Candidate:
        """Return what this machine knows of an entry. Release 0.5.0 saved only the order of its submissions."""
        cid = ticket.parameters_cid
        older = Submitted(cid, self.encrypted.index(cid) + 1 if cid in self.encrypted else ticket.drawn_at)
        found = next((one for one in self.submitted if one.cid == cid), older)
        return Candidate(ticket.commitment, found.sequence, found.public_score)

    def is_private(self, ticket: Ticket) -> bool:
        return not self.is_ranked or ticket.parameters_cid in self.private


class PreferencesFile:
    """The file that holds one account's `Preferences` for one competition."""

    def __init__(self, reader: Reader, account: Address, tickets: TicketFolder, project_id: ProjectId) -> None:
        chain_id, market = reader.deployment.chain_id, reader.deployment.get_market(project_id).address
        self._path = tickets.path / f"{chain_id}-{project_id}-{market.hex()}-{account.hex()}.relayer"

    def exists(self) -> bool:
        return self._path.exists()

    def load(self) -> Preferences:
        """Return the preferences. A missing or damaged file must not stop a reveal, so it counts as paying."""
        with suppress(Invalid):
            preferences = decode(Preferences, read_file(self._path, max_bytes=MAX_BYTES))
            if preferences.format in READABLE_FORMATS:
                return preferences
        return Preferences()

    def save_submission(self, cid: Cid) -> None:
        """Make a model this machine's latest."""

        def add_submission(saved: Preferences) -> Preferences:
            known = {one.cid: one for one in saved.submitted}
            sequence = choose_sequence(max((one.sequence for one in known.values()), default=0))
            known[cid] = replace(known.get(cid, Submitted(cid, 0)), sequence=sequence)
            return replace(saved, submitted=tuple(known.values()))

        self.modify(add_submission)

    def save_score(self, ticket: Ticket, score: Micro) -> None:
        def add_score(saved: Preferences) -> Preferences:
            scored = Submitted(ticket.parameters_cid, saved.get_candidate(ticket).sequence, score)
            others = (one for one in saved.submitted if one.cid != scored.cid)
            return replace(saved, submitted=(*others, scored))

        self.modify(add_score)

    def update(self, **changes: Any) -> None:
        """Set fields whose new values do not depend on the saved ones. Raises Invalid(BAD_TICKET)."""
        self.modify(lambda saved: replace(saved, **changes))

    def modify(self, change: Callable[[Preferences], Preferences]) -> Preferences:
        """Change the preferences, and return the previous ones. Raises Invalid(BAD_TICKET).

        It holds a lock, because several commands may run at once.
        """
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with lock_folder(self._path.parent):
                saved = self.load()
                changed = change(saved)
                if changed != saved or not self.exists():
                    replace_file(self._path, encode(replace(changed, format=FORMAT)).encode(), mode=PRIVATE)
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "cannot save the ticket", path=self._path, error=error.strerror) from error
        return saved
