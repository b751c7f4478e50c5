"""The parties of a sealed model: who sells it, and which operators can read it before it has won."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import Final

from zarathustra.core.project import DEFAULT_ATTEMPTS, KEY_BLOCKS, Offer
from zarathustra.core.quorum import MIN_QUORUM_BPS, is_approved
from zarathustra.core.task import OperatorSet
from zarathustra.core.types import (
    Address,
    BlockNumber,
    Bps,
    EcdsaSignature,
    OperatorId,
    ProjectId,
    SetVersion,
    SubmissionIndex,
)

KEY_BYTES: Final = 32
RECIPIENT_BLOCKS: Final = 7_200  # how old a file's list of recipients may be at its offer
# No key is sent this close to its deadline: the owner could front-run it with `undoWin`, and keep the model.
LATE_KEY_BLOCKS: Final = 100
LEAKED_BYTES_PER_ATTEMPT: Final = 12  # that a Python evaluator can hide in a proposal's three scores
FREE_TASKS: Final = 2  # of a submission that gets no verdict
BYTES_PER_WEIGHT: Final = 4
MATERIAL_LEAK_PERCENT: Final = 5  # of a model's tensors; a fifth of them, if each weight is rounded to a byte


@dataclass(frozen=True)
class Seller:
    """A contributor in one project. A file that was sealed for one seller is invalid for any other."""

    market: Address
    project_id: ProjectId
    contributor: Address


@dataclass(frozen=True)
class Seal:
    """What the chain says about a sealed submission. Its file's header must agree."""

    seller: Seller
    offer: Offer


class PreviousKey(Enum):
    """Whether the champion that a winner has beaten is public. The market takes keys in the order of the wins."""

    PUBLIC = auto()
    AWAITED = auto()
    NEVER = auto()  # that win was undone


@dataclass(frozen=True)
class KeylessWin:
    """A sealed model that has won and awaits its key, as of block `read_at`."""

    project_id: ProjectId
    index: SubmissionIndex
    key_hash: bytes
    won_at: BlockNumber
    previous_index: SubmissionIndex
    previous_key: PreviousKey
    read_at: BlockNumber

    def is_publishable(self, *, confirmations: int) -> bool:
        """Return whether sending the key now gets the model paid for. Even a call that reverts gives the key away."""
        is_in_time = confirmations <= self.read_at - self.won_at < KEY_BLOCKS - LATE_KEY_BLOCKS
        return is_in_time and self.previous_key is PreviousKey.PUBLIC

    @property
    def is_undoable(self) -> bool:
        is_overdue = self.previous_key is PreviousKey.PUBLIC and self.read_at >= self.won_at + KEY_BLOCKS
        return is_overdue or self.previous_key is PreviousKey.NEVER


@dataclass(frozen=True)
class Recipients:
    """The X25519 public keys that the members of one operator set have published, in the set's order."""

    set_id: SetVersion
    keys: tuple[bytes, ...]


@dataclass(frozen=True)
class SignedKey:
    """An operator's X25519 public key with the signature of its signing key, which lets anybody publish it."""

    signer: OperatorId
    key: bytes
    signature: EcdsaSignature


@dataclass(frozen=True)
class PublishedKey:
    """An operator's X25519 public key as OperatorKeys stores it. Both fields are zero if there is none."""

    key: bytes
    published_at: BlockNumber


@dataclass(frozen=True)
class Roster:
    """An operator set with the keys that its members have published. A key that X25519 refuses does not count."""

    operators: OperatorSet
    published: Mapping[OperatorId, PublishedKey]

    @cached_property
    def keys(self) -> Mapping[OperatorId, PublishedKey]:
        """The usable keys, in the set's order."""
        members = (member for member in self.operators.stakes if member in self.published)
        return {member: self.published[member] for member in members if is_usable_key(self.published[member].key)}

    @property
    def recipients(self) -> Recipients:
        return Recipients(self.operators.version, tuple(entry.key for entry in self.keys.values()))

    @property
    def missing(self) -> tuple[OperatorId, ...]:
        """The members that cannot read a model which is sealed now."""
        return tuple(member for member in self.operators.stakes if member not in self.keys)

    def has_quorum(self, quorum_bps: Bps = MIN_QUORUM_BPS, *, among: Recipients | None = None) -> bool:
        """Return whether the recipients alone can approve a verdict. `among` is the list of a file that exists."""
        readable = (among or self.recipients).keys
        stake = self.operators.sum_stakes(member for member, entry in self.keys.items() if entry.key in readable)
        return is_approved(signed=stake, total=self.operators.total_stake, quorum_bps=quorum_bps)

    def get_recipients_at(self, block: int) -> Recipients:
        """Return the recipients at the end of an earlier block. A published key never changes."""
        keys = (entry.key for entry in self.keys.values() if entry.published_at <= block)
        return Recipients(self.operators.version, tuple(keys))

    def accepts(self, recipients: Recipients, *, offered_at: int, quorum_bps: Bps) -> bool:
        """Return whether an offer, made while this set was the newest, may use a list that the chain had recently.

        An outdated list needs the project's quorum. Otherwise a contributor could choose one that gets no verdict, and
        block the queue with free expiries. Keys that were published after the offer do not affect the result.
        """
        published = {member: entry for member, entry in self.published.items() if entry.published_at <= offered_at}
        roster = Roster(self.operators, published)
        return recipients == roster.recipients or roster.has_quorum(quorum_bps, among=recipients)


@dataclass(frozen=True)
class Tenure:
    """The blocks in which a roster's operator set was the newest: from `sealed_at`, and before `replaced_at`."""

    roster: Roster
    sealed_at: int
    replaced_at: int | None

    def list_recipients(self, offered_at: int) -> list[Recipients]:
        """Return this set's lists that are recent enough for an offer in a block, newest first.

        Such a list was the chain's in that block, or up to RECIPIENT_BLOCKS before. Nothing after the offer affects the
        result, so operators agree on it whenever they ask.
        """
        first = max(self.sealed_at, offered_at - RECIPIENT_BLOCKS)
        last = offered_at if self.replaced_at is None else min(offered_at, self.replaced_at - 1)
        changes = sorted({first, *(entry.published_at for entry in self.roster.keys.values())}, reverse=True)
        lists = (self.roster.get_recipients_at(block) for block in changes if first <= block <= last)
        return [recipients for recipients in lists if recipients.keys]


def count_leaked_bytes(max_attempts: int) -> int:
    """Return how many bytes of a model a Python evaluator can leak through one submission's proposed scores."""
    return LEAKED_BYTES_PER_ATTEMPT * max_attempts * FREE_TASKS


def compute_exposed_size(max_attempts: int, earlier_attempts: int = 0) -> int:
    """Return the size of a model's tensors up to which the leak of a submission is a reason to hold it back.

    `earlier_attempts` counts the operators' attempts at scoring earlier submissions of the model. Their leaks add up,
    because an evaluator can let the seed choose which part to leak.

    With default terms, the scores must be able to carry every weight, rounded to a byte. An owner who raises
    `max_attempts` may mean to use the leak, so a part of the model is then enough.
    """
    leaked = count_leaked_bytes(max_attempts) + LEAKED_BYTES_PER_ATTEMPT * earlier_attempts
    if max_attempts <= DEFAULT_ATTEMPTS:
        return BYTES_PER_WEIGHT * leaked
    return 100 * leaked // MATERIAL_LEAK_PERCENT


def is_usable_key(public: bytes) -> bool:
    """Return whether a model can be sealed for this public key. X25519 refuses points of small order."""
    from nacl.bindings import crypto_scalarmult  # on first use, so that commands start quickly
    from nacl.exceptions import CryptoError

    if len(public) != KEY_BYTES:
        return False
    try:
        crypto_scalarmult(bytes(KEY_BYTES), public)  # the result is zero for every private key or for none
    except CryptoError:
        return False
    return True
