"""The relayer's responses. Scores are in on-chain millionths, where higher is better, and times are Unix seconds."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from zarathustra.core.types import Address, EcdsaSignature, Micro, ProjectId, Wei
from zarathustra.formats.opt_in import find_unsupported_format
from zarathustra.formats.versions import EVALUATOR_11
from zarathustra.relaying.messages import CodeRequest, NameRequest, NoteRequest, PicksRequest, Revocation, TeamRequest

MAX_DEADLINE_MARGIN_SECONDS: Final = 3_600


@dataclass(frozen=True)
class RelayerInfo:
    """A relayer's address and chain, and the competitions that it has entrants or labels for."""

    address: Address
    chain_id: int
    has_email: bool
    projects: tuple[ProjectId, ...]
    is_ready: bool = True  # False while its RPC node or evaluator fails, so that it could not claim a prize
    deadline_margin_seconds: int = 60  # it takes no entries this close to a deadline
    noted_projects: tuple[ProjectId, ...] = ()  # continuous projects that it has notes for
    formats: tuple[str, ...] = ()  # the file formats that it can read

    @property
    def is_supported(self) -> bool:
        """Whether the relayer runs release 0.11.0 or later. That was the first to list `evaluator/11`."""
        return EVALUATOR_11 in self.formats

    def find_format_objection(self, needed: Iterable[str]) -> str:
        """Return why the relayer would decline every entry of a project with these formats, or else ""."""
        name = find_unsupported_format(needed, self.formats)
        return f"the relayer's release is too old for {name}" if name else ""

    @property
    def deadline_margin(self) -> int:
        """`deadline_margin_seconds` within limits, so that a hostile relayer cannot make a competition look closed."""
        return min(max(self.deadline_margin_seconds, 0), MAX_DEADLINE_MARGIN_SECONDS)


@dataclass(frozen=True)
class Quote:
    """The price, in ETH, for which the relayer at `address` serves a competition to its end.

    It reserves a bond and `stored_bytes`, and prepays `registrations` at `gas_price`, or fewer if gas gets more
    expensive. `entrants` is below the requested number if the evaluator has no time for that workload.
    """

    address: Address
    price: Wei
    gas_price: Wei
    registrations: int
    stored_bytes: int
    entrants: int


@dataclass(frozen=True)
class Offer:
    """A relayer's services in one competition. If it no longer `registers` or `lends`, `detail` says why.

    `lends` means that it takes models, also where there is no prize. By default it keeps an account's latest
    `encrypted_per_account` encrypted models, and one more if it `counts_best`.
    `paid` is what it has received for this. If it `has_test_set`, it releases that after the deadline.
    """

    registers: bool
    lends: bool
    has_leaderboard: bool
    detail: str = ""
    encrypted_per_account: int = 0
    paid: Wei = Wei(0)
    counts_best: bool = False
    has_test_set: bool = False


class EntryState(StrEnum):
    """The progress of one model at the relayer."""

    QUEUED = "queued"  # waits for the next batch of registrations
    REGISTERED = "registered"
    MISSED = "missed"  # the deadline passed before it was registered
    HELD = "held"  # the relayer has the model, and has not scored it yet
    SCORED = "scored"  # it has no bond: the relayer has better models, is about to claim, or there is no prize
    CLAIMED = "claimed"  # the relayer has paid the bond, and does everything else
    WON = "won"
    LOST = "lost"  # it does not beat the baseline, or another model won
    DECLINED = "declined"  # the relayer will not claim with it; its author still can


@dataclass(frozen=True)
class Entry:
    """One model of an account. `score` and `gain` are the relayer's own results on the test set, unless private.

    `needs_model` means that the relayer could not decrypt it, so its author must send it again after the release.
    `replaced` is set in the response to an upload: the commitment whose model the relayer deleted to make room.
    That model `is_dropped` from then on. `sequence` and `public_score` decide which ones are kept.
    `problem` is the code of a `Problem`, or empty. `detail` is only for display.
    `is_private` is None unless the relayer has been given the model.
    """

    commitment: bytes
    state: EntryState
    detail: str = ""
    score: Micro | None = None
    gain: Micro | None = None
    needs_model: bool = False
    replaced: bytes | None = None
    is_dropped: bool = False
    sequence: int = 0
    public_score: Micro | None = None
    problem: str = ""
    is_private: bool | None = None


class WithdrawalState(StrEnum):
    """The progress of a signed withdrawal."""

    NONE = "none"
    WAITING = "waiting"  # for the prize, or for its transaction
    SENT = "sent"
    FAILED = "failed"


@dataclass(frozen=True)
class BoardPlace:
    """An account's place on the public leaderboard, with the best score of its entries that count."""

    best_score: Micro
    place: int
    entrants: int


@dataclass(frozen=True)
class AccountStatus:
    """An account's entries and withdrawal in one competition, with the token and nonce to sign for a withdrawal.

    `payee` is where the relayer will send a prize, by a signed payee or withdrawal. `withdrawal` tracks either.
    `choice_sequence` is that of the latest choice that the relayer has accepted, which may not be on chain yet.
    An account `is_revoked` if the host of a class has replaced its join link.
    """

    entries: tuple[Entry, ...]
    token: Address
    withdrawal_nonce: int
    withdrawal: WithdrawalState = WithdrawalState.NONE
    withdrawal_detail: str = ""
    payee: Address | None = None
    picks: PicksRequest | None = None
    place: BoardPlace | None = None
    choice_sequence: int = 0
    is_revoked: bool = False


@dataclass(frozen=True)
class Revocations:
    """The join codes that a class's host has revoked."""

    revocations: tuple[Revocation, ...]


@dataclass(frozen=True)
class Baseline:
    """The baseline's rounded score on the public rows, and its rounding step. The owner sends both with the labels.

    `threshold` is its exact score plus the competition's margin, if there is one. It is secret until the release.
    `rescaling_gain` is what a shift and a scale would add to its score. It is 0 without a rule against luck.
    """

    score: Micro
    step: int
    threshold: Micro | None = None
    rescaling_gain: int = 0


@dataclass(frozen=True)
class Placement:
    """The result of an upload of predictions: its rounded score, and the account's best score and place with it."""

    score: Micro
    best_score: Micro
    place: int
    entrants: int
    uploads_left: int  # today
    looks_shuffled: bool = False  # the rows score no better than in a random order
    baseline: Baseline | None = None
    step: int = 0  # for printing `score`; see `estimate_step`
    best_step: int = 0  # the same for `best_score`
    rescaling_gain: int = 0  # as in `Baseline`, but only for a score that beats the baseline's


@dataclass(frozen=True)
class BoardRow:
    """The best predictions of an account's entries that count. Equal scores share a place."""

    place: int
    account: Address
    name: str
    score: Micro
    uploads: int
    uploaded_at: int
    file_hash: bytes
    signature: EcdsaSignature
    rescaling_gain: int = 0  # as in `Placement`


@dataclass(frozen=True)
class Board:
    """The public leaderboard. Once it `is_published`, its labels and predictions are public."""

    split_rows: int
    is_published: bool
    rows: tuple[BoardRow, ...]
    baseline: Baseline | None = None


@dataclass(frozen=True)
class HistoryRow:
    """One entry as a relayer knows it. Predictions that are linked to no entry have no `commitment`.

    `is_stored` is False if the relayer has dropped the entry or still waits for it, and None if it expects no file.
    """

    account: Address
    commitment: bytes | None
    time: int
    public_score: Micro | None = None
    test_score: Micro | None = None
    note: NoteRequest | None = None
    is_stored: bool | None = None
    is_picked: bool = False
    needs_model: bool = False  # as in `Entry`


@dataclass(frozen=True)
class History:
    """Entries in a competition, each account's oldest first. In a class, a public list `hides_notes`."""

    rows: tuple[HistoryRow, ...]
    baseline: Baseline | None = None
    hides_notes: bool = False

    def without_notes(self) -> "History":
        return History(tuple(replace(row, note=None) for row in self.rows), self.baseline, hides_notes=True)


@dataclass(frozen=True)
class Entered:
    """The competitions in which a relayer knows of an account."""

    projects: tuple[ProjectId, ...]


class Evidence(StrEnum):
    """Who vouches for a score on the test set."""

    VERIFIED = "verified"  # the operators
    CHECKED = "checked"  # the relayer
    SELF_REPORTED = "self_reported"
    NONE = "none"  # the entrant has not reported a score

    @property
    def is_checked(self) -> bool:
        """Whether somebody other than the entrant vouches for the score."""
        return self in (Evidence.VERIFIED, Evidence.CHECKED)


@dataclass(frozen=True)
class RankingRow:
    """An entrant's final place. `move` is the number of places that it rose from the public leaderboard."""

    place: int
    account: Address
    name: str
    score: Micro | None
    evidence: Evidence
    is_winner: bool
    public_place: int | None
    move: int | None
    code: CodeRequest | None = None  # the signed link to the entrant's source code
    gain: Micro | None = None  # the gain that operators would certify, if they or the relayer have scored the entry


@dataclass(frozen=True)
class Ranking:
    """The final ranking on the test set. The winner comes first, and entrants without a score share the last place."""

    baseline_score: Micro
    is_over: bool
    rows: tuple[RankingRow, ...]


@dataclass(frozen=True)
class Names:
    """Display names, each with its account's signature. They are unique at the relayer."""

    names: tuple[NameRequest, ...]


@dataclass(frozen=True)
class Teams:
    """The members of teams, each list with its account's signature."""

    teams: tuple[TeamRequest, ...]


@dataclass(frozen=True)
class Subscribed:
    """A new subscription. An e-mail address must be confirmed first; a webhook gets the secret that signs its calls."""

    needs_confirmation: bool = False
    webhook_secret: str = ""
