"""An entrant's model at the relayer, and its status as a pure function of the chain."""

from dataclasses import dataclass
from typing import Final

from services.relayer.competitions import Snapshot
from zarathustra.core.competition import Claim, ClaimStatus, Phase
from zarathustra.core.types import Address, Cid, EcdsaSignature, Micro, ProjectId
from zarathustra.relaying.codes import Problem
from zarathustra.relaying.responses import Entry, EntryState

ACCEPTING: Final = (Phase.REGISTRATION, Phase.AWAITING_TEST_SET, Phase.CHECKING, Phase.CLAIMS)
NO_CID: Final = Cid("")
QUIET_ATTEMPTS: Final = 2  # at scoring, after which an author is told to look elsewhere too

PROBLEM_TEXTS: Final = {
    Problem.REPLACED: "the relayer has replaced this entry with a later one",
    Problem.NOT_CHOSEN: "this entry is not one of those that count",
    Problem.NOT_REGISTERED: "the entry was not registered before the deadline",
    Problem.WRONG_KEY: "the released test set does not contain the key that decrypts the entry",
    Problem.UNREADABLE: "the encrypted file does not contain the registered entry",
    Problem.INVALID: "the entry cannot be scored",
    Problem.TAKEN_DOWN: "the relayer has taken this entry down",
}


@dataclass(frozen=True, kw_only=True)
class Model:
    """A row of the table `models`.

    Attributes:
        commitment: Unique only for one account, because that of an encrypted model cannot be checked at first.
        is_early: Whether it arrived before the release, so that `min_gain` says nothing about its quality.
        is_private: Whether its score is hidden. `Models` works that out for old rows.
        sender: A hash of the IP address that uploaded it.
        file: The name of its file; empty once that is deleted.
        cid: Empty, like `salt`, until an encrypted model is decrypted.
        work: The work per sample that an encrypted model's author has declared, or 0.
        seconds: The evaluator's time that is booked for it.
        gain: None, like `score`, until it is scored.
        problem: Why this file will never be claimed. `problem_detail` tells its author why it is INVALID.
        obstacle: Why it cannot be scored or claimed for now. The next of its `attempts` is at `retry_at`.
        sequence: Orders an account's submissions. A message with a lower one changes nothing.
        public_score: As its author has signed it, for a relayer that does not keep the leaderboard.
    """

    project: ProjectId
    account: Address
    commitment: bytes
    min_gain: Micro
    signature: EcdsaSignature
    is_early: bool
    is_private: bool
    sender: bytes
    file: str
    is_encrypted: bool = False
    cid: Cid = NO_CID
    salt: bytes = b""
    work: int = 0
    seconds: int = 0
    registered_at: int | None = None
    score: Micro | None = None
    gain: Micro | None = None
    problem: Problem = Problem.NONE
    problem_detail: str = ""
    obstacle: str = ""
    attempts: int = 0
    retry_at: int = 0
    sequence: int = 0
    public_score: Micro | None = None
    stored_at: int = 0

    @property
    def key(self) -> tuple[ProjectId, Address, bytes]:
        return self.project, self.account, self.commitment

    @property
    def rank(self) -> tuple[int, int]:
        """A sort key with which the best model is the largest. Of equal gains, the earlier registration wins."""
        return self.gain or 0, -(self.registered_at or 0)

    @property
    def needs_resending(self) -> bool:
        return self.problem in (Problem.WRONG_KEY, Problem.UNREADABLE)

    @property
    def is_replaced(self) -> bool:
        return self.problem is Problem.REPLACED

    @property
    def is_unscored(self) -> bool:
        return self.gain is None and not self.problem

    @property
    def is_sealed(self) -> bool:
        """Whether its file is stored, and has not been decrypted yet."""
        return bool(self.is_encrypted and self.file and not self.cid)

    def is_entry_of(self, claim: Claim) -> bool:
        return (claim.author, claim.commitment) == (self.account, self.commitment)


def describe_model(snapshot: Snapshot, model: Model, relayer: Address) -> Entry:
    """Return a model's status. Anybody can ask for it, so it leaves out a private score."""
    state, detail = _describe_claims(snapshot, model, relayer) or _describe_unclaimed(snapshot, model)
    score, gain = (None, None) if model.is_private else (model.score, model.gain)
    return Entry(
        model.commitment,
        state,
        detail,
        score,
        gain,
        needs_model=model.needs_resending,
        is_dropped=model.is_replaced,
        sequence=model.sequence,
        public_score=model.public_score,
        problem=model.problem,
        is_private=bool(model.is_private),
    )


def _describe_claims(snapshot: Snapshot, model: Model, relayer: Address) -> tuple[EntryState, str] | None:
    claims = {claim.payer: claim for claim in snapshot.claims.values() if model.is_entry_of(claim)}
    if any(claim.status is ClaimStatus.WON for claim in claims.values()):
        return EntryState.WON, ""
    if relayer not in claims:
        is_taken = claims and not snapshot.has_payer_claims and not snapshot.phase.is_over
        return (EntryState.DECLINED, "another payer has claimed with it, and must reveal it too") if is_taken else None
    if claims[relayer].status is ClaimStatus.FAILED:
        return EntryState.LOST, "the operators did not confirm the claim"
    if snapshot.phase.is_over:
        return EntryState.LOST, "another claim won" if snapshot.phase is Phase.WON else "the competition was called off"
    return EntryState.CLAIMED, ""


def _describe_unclaimed(snapshot: Snapshot, model: Model) -> tuple[EntryState, str]:
    if model.problem:
        harmless = {Problem.REPLACED: EntryState.REGISTERED, Problem.NOT_CHOSEN: EntryState.LOST}
        return harmless.get(model.problem, EntryState.DECLINED), model.problem_detail or PROBLEM_TEXTS[model.problem]
    if snapshot.has_prize and (loss := _describe_loss(snapshot, model)):
        return loss
    is_scoring_normally = model.gain is None and model.attempts <= QUIET_ATTEMPTS
    if model.obstacle and not is_scoring_normally:
        return EntryState.DECLINED, model.obstacle
    return (EntryState.HELD if model.gain is None else EntryState.SCORED), model.obstacle


def _describe_loss(snapshot: Snapshot, model: Model) -> tuple[EntryState, str] | None:
    if model.gain is not None and model.gain < snapshot.params.min_gain:
        return EntryState.LOST, _describe_small_gain(model.gain)
    if model.gain is not None and model.gain < model.min_gain:
        stated = "its author" if model.is_private else f"the {model.min_gain}"
        return EntryState.DECLINED, f"the entry gains less than {stated} claimed"
    if snapshot.phase not in ACCEPTING:
        return EntryState.LOST, "claims closed without a claim by this relayer for the entry"
    return None


def _describe_small_gain(gain: int) -> str:
    if gain == 0:  # a rule against luck certifies this for an entry that fails it
        return "the entry does not beat the baseline by more than luck can"
    return "the entry does not beat the baseline" + (" by the margin" if gain > 0 else "")
