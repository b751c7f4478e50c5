"""The API's response types, which the pages use too. The OpenAPI document is generated from them.

Amounts are decimal strings, because they exceed JavaScript's safe integers. Bytes are 0x-prefixed hexadecimal strings.
"""

from dataclasses import dataclass, field
from datetime import date, datetime
from enum import StrEnum
from typing import Annotated, Any

from msgspec import Meta

from zarathustra.chain.contract_releases import Release
from zarathustra.core.competition import CHECKED_VERSION
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import Ledger, RewardSchedule
from zarathustra.core.types import Cid
from zarathustra.formats.entry_traits import ADAPTER, MODEL, PREDICTIONS, EntryTraits
from zarathustra.formats.measures import MAX_DIGITS, Ceilings, Measure
from zarathustra.formats.metadata import DatasetInfo, Metadata
from zarathustra.formats.metadata_changes import Edit
from zarathustra.formats.preprocessing import DataLink

Amount = Annotated[str, Meta(description="In the smallest unit of the project's token; wei for ETH.")]
Score = Annotated[int, Meta(description="In millionths; higher is better. `Measure` says how to convert it.")]
Value = Annotated[
    float | None, Meta(description="The score in the metric's own unit, such as an RMSE; null if either is unknown.")
]
Account = Annotated[str, Meta(description="An Ethereum address: 0x and 40 hexadecimal digits.")]
Hash = Annotated[str, Meta(description="0x and 64 hexadecimal digits.")]
CidText = Annotated[str, Meta(description="The IPFS CID of a file.")]
Block = Annotated[int, Meta(description="A block number.")]


@dataclass(frozen=True)
class Terms:
    """A project's rules, which are fixed on chain when it is created."""

    architecture_cid: CidText
    parameters_cid: CidText
    evaluator_cid: CidText
    reward_rule: Annotated[
        str, Meta(description="FIXED pays max_reward; LINEAR and CAPPED pay by the gain, up to max_reward.")
    ]
    max_reward: Amount
    reward_rate: Annotated[Amount, Meta(description="The reward for each millionth of proven gain, unless FIXED.")]
    bond: Amount
    fee: Annotated[Amount, Meta(description="The operators' fee for one evaluation.")]
    min_gain: Score
    worse_tolerance: Score
    rounds: int
    quorum_bps: Annotated[int, Meta(description="The stake that a verdict needs, in basis points.")]
    seed_delay: Annotated[int, Meta(description="Blocks from the opening of a task to its seed block.")]
    max_attempts: int
    attempt_blocks: int
    reveal_blocks: int
    dispute_blocks: int
    owner_pays_misses: bool

    @property
    def rewards(self) -> RewardSchedule:
        return RewardSchedule(RewardRule[self.reward_rule], int(self.reward_rate), int(self.max_reward), self.min_gain)


@dataclass(frozen=True)
class About:
    """A project's metadata, such as its description. Neither the text nor the links are verified.

    The licence, the estimates and the release key are those that the project was published with.
    """

    title: str
    description: str
    licence: str
    tags: tuple[str, ...]
    links: dict[str, str]
    drop_box: Annotated[str, Meta(description="The URL of the project's own upload service, or empty.")]
    preprocessing_cid: Annotated[CidText | None, Meta(description="How raw rows become the model's inputs.")] = None
    baseline_score: Annotated[Score | None, Meta(description="An estimate of the baseline's test score.")] = None
    margin: Annotated[Score | None, Meta(description="An estimate of the margin for luck in a proven gain.")] = None
    release_key: Annotated[bytes | None, Meta(description="The public key to which entries are encrypted.")] = None
    announcement_cid: Annotated[CidText | None, Meta(description="The text of the latest announcement.")] = None
    counts_best: Annotated[bool, Meta(description="Whether an account's best public score counts by default.")] = False
    released_by: Annotated[str, Meta(description="The URL of a relayer that has the test set, or empty.")] = ""
    host_grades: Annotated[bool, Meta(description="Whether a class's host can read the entries that count.")] = False
    predecessor: Annotated[int | None, Meta(description="The project that this one claims to continue.")] = None
    dataset: Annotated[DatasetInfo, Meta(description="The rows of a competition on the owner's module.")] = field(
        default_factory=DatasetInfo
    )


@dataclass(frozen=True)
class Update:
    """A project's announcement or edit, at the time of its block. Display its texts as plain text."""

    at: datetime
    metadata_cid: CidText
    announcement: str
    announcement_cid: CidText | None
    edits: tuple[Edit, ...]
    has_other_terms: Annotated[bool, Meta(description="It names another licence or score to beat, without effect.")]
    is_available: Annotated[bool, Meta(description="False if a file is missing, malformed or taken down.")]


@dataclass(frozen=True)
class WriteUp:
    """A text that a winner has signed. Display it as plain text."""

    author: Account
    text: str
    cid: CidText


@dataclass(frozen=True)
class DataFiles:
    """A project's files beyond its training tensors, as its preprocessing file names them."""

    attachments: Annotated[dict[str, CidText], Meta(description="By their name in /projects/{project}/files/.")]
    links: Annotated[tuple[DataLink, ...], Meta(description="Data that the host keeps elsewhere.")] = ()
    is_predictions: Annotated[bool, Meta(description="Whether entries are files of predictions, not models.")] = False


@dataclass(frozen=True)
class ParametersForm:
    """The format of a project's model files: safetensors with exactly these tensors, or with the model's own graph."""

    max_bytes: int
    tensors: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each tensor.")]
    inputs: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each, for one sample.")] = field(
        default_factory=dict
    )
    parameters: Annotated[int, Meta(description="The number of weights, including frozen ones.")] = 0
    engine: Annotated[str, Meta(description="The engine that runs the model, such as float32.")] = ""
    ops: Annotated[
        tuple[str, ...], Meta(description="The ops that a model's own graph may use; empty with a fixed architecture.")
    ] = ()
    outputs: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each, for one sample.")] = field(
        default_factory=dict
    )
    is_state_dict: Annotated[bool, Meta(description="Whether the tensors are those of the owner's module.")] = False
    base_model: Annotated[str, Meta(description="The pinned base, if a model is a LoRA adapter for one.")] = ""
    max_rank: Annotated[int, Meta(description="The highest rank of such an adapter.")] = 0


@dataclass(frozen=True)
class ModelSummary:
    """A model's file size in bytes, its compute cost per sample, and its family, such as "transformer"."""

    size: int
    work: int
    family: str


@dataclass(frozen=True)
class Token:
    """A token's symbol and decimals, as its contract reports them. The symbol is not verified."""

    symbol: str
    decimals: int


@dataclass(frozen=True)
class Return:
    """The state in which the market returned a submission unscored, as CANCELLED, with its whole bond."""

    champion_index: Annotated[int, Meta(description="The submission that had won first.")]
    rewards_paid: Amount
    remainder: Annotated[Amount, Meta(description="What the pool had left.")]
    paid_limit: Annotated[Amount, Meta(description="The offer asked to be returned once `rewards_paid` exceeded this.")]


@dataclass(frozen=True)
class Submission:
    """A model that was submitted to a project, with its result."""

    project_id: int
    index: Annotated[int, Meta(description="Within its project; 0 is the baseline.")]
    contributor: Account
    status: Annotated[str, Meta(description="COMMITTED, REVEALED, EVALUATING or FINAL.")]
    outcome: Annotated[str | None, Meta(description="Once it is final: IMPROVED, NOT_IMPROVED, WORSE, INVALID, …")]
    committed_at: datetime
    settled_at: datetime | None = None
    parameters_cid: Annotated[CidText | None, Meta(description="Of the encrypted file, if the model is sealed.")] = None
    champion_score: Annotated[Score | None, Meta(description="The champion's score on the same data.")] = None
    challenger_score: Score | None = None
    gain_lower_bound: Annotated[
        Score | None,
        Meta(
            description="The gain that counts: its lower confidence bound, unless the prize rule says plain. With a "
            "goal, it is the gain on the worse half of the test, and 0 or less means only that no gain is proven. "
            "If the project `pays_remainder`, it can include earlier progress that was still unpaid."
        ),
    ] = None
    reward: Amount | None = None
    reward_status: Annotated[str | None, Meta(description="AWAITING_KEY, WITHHELD, DISPUTED, PAID or RETURNED.")] = None
    committed_block: Block | None = None
    reveal_until: Annotated[
        Block | None, Meta(description="The last block for the reveal; null until the reveal period starts.")
    ] = None
    payer: Annotated[Account | None, Meta(description="Who paid the bond, if not the entry's author.")] = None
    reward_until: Annotated[
        Block | None, Meta(description="Until when a withheld reward can be disputed, or a win waits for its key.")
    ] = None
    bond_returned: Annotated[
        Amount | None, Meta(description="The refunded part of the bond; null if none, or if not reported.")
    ] = None
    claim_number: Annotated[
        int | None,
        Meta(description="In a competition, the claim that it verifies. The bond is recorded on that claim."),
    ] = None
    reopened: Annotated[int, Meta(description="How often it got another task because it had no verdict.")] = 0
    is_check: Annotated[
        bool, Meta(description="Whether it scores the baseline on the released test set. Lists leave checks out.")
    ] = False
    price: Annotated[
        Amount | None, Meta(description="The lowest reward for which a sealed model wins; null for a plain model.")
    ] = None
    key: Annotated[Hash | None, Meta(description="Decrypts a sealed model. It is published only after a win.")] = None
    is_undone: Annotated[bool, Meta(description="Whether its win was undone, because a key was not published.")] = False
    returned: Annotated[Return | None, Meta(description="Set if a rival's win sent it back unscored.")] = None

    @property
    def is_secret(self) -> bool:
        """Whether only operators can read the model."""
        return self.price is not None and self.key is None


@dataclass(frozen=True)
class Claim:
    """A competition entrant's claim, backed by a bond, that its model beats the baseline on the hidden test set.

    Claims are ranked by the claimed score gain, then by when the model was registered. Operators verify only the best
    claim that has not failed. An entry can have one claim for each payer. Until claims close, a payer can move its
    claim to a better entry, which changes `author`, `gain` and `registered_at`.
    """

    project_id: int
    number: Annotated[int, Meta(description="Within its project, from 1.")]
    author: Account
    gain: Annotated[Score, Meta(description="The claimed gain. If operators measure less, the bond is lost.")]
    registered_at: datetime
    status: Annotated[str, Meta(description="STANDING, WON or FAILED.")]
    locked: Annotated[Amount, Meta(description="The part of the bond that is neither lost nor refunded yet.")]
    lost: Amount = "0"
    refunded: Annotated[Amount, Meta(description="Paid straight to the payer, so there is nothing to withdraw.")] = "0"
    submission_index: Annotated[int | None, Meta(description="The submission that verifies the claim.")] = None
    outcome: Annotated[
        str | None,
        Meta(
            description="Null until it ends. A missed turn is UNREVEALED; an overturned claim is FAILED but IMPROVED."
        ),
    ] = None
    payer: Annotated[Account | None, Meta(description="Who paid the bond, if not the author.")] = None


class ScoreSource(StrEnum):
    """Who vouches for an entrant's score on the test set.

    OPERATORS: operators scored the model, and their verdict is on chain.
    CLAIM: the score follows from a claim on chain, which is backed by a bond but not verified. If gains must be proven,
    it is a bound, and the real score is better.
    RELAYER: a relayer says that it scored the model.
    ENTRANT: a relayer says that the entrant reported this score. Nobody has checked it.
    NONE: there is no score.
    """

    OPERATORS = "OPERATORS"
    CLAIM = "CLAIM"
    RELAYER = "RELAYER"
    ENTRANT = "ENTRANT"
    NONE = "NONE"


@dataclass(frozen=True)
class Standing:
    """An entrant's place in a competition's final ranking. The winner comes first, and equal scores share a place."""

    account: Account
    place: Annotated[int | None, Meta(description="Null for an entrant without a score.")] = None
    score: Annotated[
        Score | None, Meta(description="On the test set. For a claim with a margin for luck, a lower bound.")
    ] = None
    source: ScoreSource = ScoreSource.NONE
    gain: Annotated[Score | None, Meta(description="The verified or claimed gain, if it is on chain.")] = None
    is_winner: bool = False
    claim: Annotated[Claim | None, Meta(description="The entrant's best claim.")] = None
    public_place: Annotated[int | None, Meta(description="On the public leaderboard.")] = None
    move: Annotated[int | None, Meta(description="How many places it rose from the public leaderboard.")] = None
    models: Annotated[int, Meta(description="Its registered entries.")] = 0
    name: Annotated[str, Meta(description="The display name that the account signed, or empty.")] = ""
    members: Annotated[tuple[str, ...], Meta(description="The team members that the account signed.")] = ()
    value: Value = None
    certified_gain: Annotated[
        Score | None, Meta(description="The gain that counts for the prize, according to `source`; null if unknown.")
    ] = None


@dataclass(frozen=True)
class PublicStanding:
    """An entrant's place on a competition's public leaderboard, as a relayer reports it."""

    account: Account
    place: Annotated[int | None, Meta(description="Null for an entrant without a score.")]
    score: Annotated[Score | None, Meta(description="The best on the public rows, rounded.")]
    uploads: Annotated[int, Meta(description="Its files of predictions for the public rows.")]
    models: Annotated[int, Meta(description="Its registered entries. Only those can win.")]
    name: Annotated[str, Meta(description="The display name that the account signed, or empty.")] = ""
    members: Annotated[tuple[str, ...], Meta(description="The team members that the account signed.")] = ()
    value: Value = None
    rescaling_gain: Annotated[
        Score, Meta(description="What a shift and a scale would add to the score, if a rule against luck applies them.")
    ] = 0


@dataclass(frozen=True)
class Payout:
    """A gain over the baseline, the test score that it takes, and the amount that it earns at least."""

    gain: Score
    score: Annotated[Score | None, Meta(description="Null if it is unknown, or better than a perfect score.")]
    amount: Amount


@dataclass(frozen=True)
class Prize:
    """What a competition pays: min(max_reward, guaranteed + reward_rate × gain), or max_reward by the rule FIXED."""

    rule: Annotated[str, Meta(description="The rule in one sentence.")]
    payouts: Annotated[
        tuple[Payout, ...], Meta(description="The first has the score to beat, and the last earns the whole prize.")
    ]
    is_plain_gain: Annotated[bool, Meta(description="If false, a margin for luck is subtracted from every gain.")]
    baseline_score: Annotated[Score | None, Meta(description="On the test set, or else the host's estimate.")]
    is_estimate: Annotated[bool, Meta(description="Whether the payouts' scores depend on the host's estimates.")]


class Ending(StrEnum):
    """The reason why a competition has no winner.

    NO_ENTRIES: nobody registered a model.
    NO_TRUE_CLAIM: nobody claimed a gain, or every claim failed.
    CANCELLED: the host closed the project before the competition was decided.
    WITHHELD: operators did not get the test set in time. The host forfeits the guaranteed prize.
    UNUSABLE: the baseline could not be scored on the test set. The host forfeits the guaranteed prize.
    UNCHECKED: operators gave no verdict on the test set.
    ABANDONED: the network or the project could not run the competition any more.
    RANKED: the competition has no prize, and ended with the relayers' ranking.
    FINISHED: a class that its host grades has ended without a ranking on the test set, which it does not need.
    """

    NO_ENTRIES = "NO_ENTRIES"
    NO_TRUE_CLAIM = "NO_TRUE_CLAIM"
    CANCELLED = "CANCELLED"
    WITHHELD = "WITHHELD"
    UNUSABLE = "UNUSABLE"
    UNCHECKED = "UNCHECKED"
    ABANDONED = "ABANDONED"
    RANKED = "RANKED"
    FINISHED = "FINISHED"


@dataclass(frozen=True)
class Competition:
    """The state of a competition with a hidden test set, as of the newest block.

    The host knows the test set, and no rule stops it from winning with an entry of its own. The entrants'
    effort is then wasted, but their models stay private.
    """

    phase: Annotated[
        str,
        Meta(
            description="NONE (not opened yet), REGISTRATION, AWAITING_TEST_SET, CHECKING (operators score the "
            "baseline on it), CLAIMS, TURN (the best claimant must reveal its entry), VERIFICATION, WON or NO_WINNER."
        ),
    ]
    is_sealed: Annotated[bool, Meta(description="Whether the host fixed the test set's hash at the start.")] = False
    deadline: Annotated[datetime | None, Meta(description="When registration closes. Relayers stop earlier.")] = None
    release_from: Annotated[datetime | None, Meta(description="The earliest release of the test set.")] = None
    claims_until: Annotated[datetime | None, Meta(description="When claims close; null until they open.")] = None
    turn_until: Annotated[datetime | None, Meta(description="In phase TURN, when the best claim can be skipped.")] = (
        None
    )
    turn_seconds: Annotated[int, Meta(description="The length of one turn; 0 until claims open.")] = 0
    registered_models: Annotated[int, Meta(description="Without `slots`, anyone can register any number.")] = 0
    claim_count: int = 0
    test_set_digest: Annotated[
        Hash | None,
        Meta(
            description="The digest in the released test set's CID: see /projects/{project}/files/test-set.safetensors."
        ),
    ] = None
    best_claim: Annotated[Claim | None, Meta(description="The best standing claim, or the winning one.")] = None
    winner: Annotated[
        Submission | None,
        Meta(description="In phase WON. Its scores are on the test set, and `gain_lower_bound` is its paid gain."),
    ] = None
    prize: Annotated[Prize | None, Meta(description="Null until the website has read the evaluator.")] = None
    version: Annotated[
        int,
        Meta(description="2; 1 for the weaker rules of release 0.3.0, without guarantee or check; 0 in phase NONE."),
    ] = 0
    guaranteed: Annotated[Amount, Meta(description="The part of the prize that a winner gets for any gain.")] = "0"
    cancel_until: Annotated[
        datetime | None, Meta(description="After this, the host cannot cancel a guaranteed prize. Null in version 1.")
    ] = None
    release_until: Annotated[
        datetime | None, Meta(description="The deadline for the test set, which outages can move. Null in version 1.")
    ] = None
    released_at: Annotated[datetime | None, Meta(description="When the test set was first released.")] = None
    checks: Annotated[int, Meta(description="How often the test set was checked, in submissions 1 to this.")] = 0
    check_outcome: Annotated[
        str | None, Meta(description="Of the latest check, once it has one. NOT_IMPROVED means that it passed.")
    ] = None
    baseline_test_score: Annotated[Score | None, Meta(description="Once operators have measured it.")] = None
    closed_at: Annotated[datetime | None, Meta(description="When the host closed the project.")] = None
    ending: Annotated[Ending | None, Meta(description="Set in phase NO_WINNER.")] = None
    forfeited: Annotated[Amount, Meta(description="The part of the prize that the host lost to the treasury.")] = "0"
    slots: Annotated[int, Meta(description="The entries that count for each invited account; 0 if open to all.")] = 0
    original_deadline: Annotated[datetime | None, Meta(description="Set if the host has moved the deadline.")] = None

    @property
    def has_check(self) -> bool:
        """Whether operators check the test set before claims open."""
        return self.version >= CHECKED_VERSION

    @property
    def has_weaker_rules(self) -> bool:
        """Whether the competition was opened as in release 0.3.0."""
        return 0 < self.version < CHECKED_VERSION


class DataSource(StrEnum):
    """The source of a project's test data.

    GENERATED: sampled for each evaluation, from a random seed that is chosen after the reveal.
    PUBLIC: a published data set, which contributors can download and memorize.
    GATE: a file that the project's gate, a contract of the owner's choice, names for each submission.
    HIDDEN: a competition's test set, which only the host has until registration has closed.
    UNKNOWN: the owner's Python code decides how it uses a public data set, or the evaluator could not be read.
    """

    GENERATED = "GENERATED"
    PUBLIC = "PUBLIC"
    GATE = "GATE"
    HIDDEN = "HIDDEN"
    UNKNOWN = "UNKNOWN"


@dataclass(frozen=True)
class Project:
    """A project with its rules, its remaining funds and its best model (the champion)."""

    project_id: int
    status: Annotated[str, Meta(description="BASELINE, OPEN, CLOSED, SUSPENDED or CANCELLED.")]
    owner: Account
    token: Annotated[Account, Meta(description="The token of all payments; the zero address means ETH.")]
    created_at: datetime
    created_block: Block
    open_until: Annotated[
        Block, Meta(description="The first block that accepts no submissions. In a competition, only a backstop.")
    ]
    pool_left: Annotated[
        Amount, Meta(description="The reward pool; 0 once a closed project has no pending submission.")
    ]
    champion_index: Annotated[int | None, Meta(description="The best submission; 0 is the baseline.")]
    champion_score: Annotated[Score | None, Meta(description="While the baseline is the champion, `baseline_score`.")]
    champion_cid: CidText | None
    baseline_score: Annotated[
        Score | None, Meta(description="In a competition, on training rows: not comparable with test set scores.")
    ]
    submission_count: Annotated[int, Meta(description="Without the baseline, but with a competition's checks.")]
    metadata_cid: CidText
    terms: Terms
    about: About | None = None  # None until the metadata is fetched, or if it is invalid
    budget_left: Annotated[
        Amount, Meta(description="The budget for evaluation fees. Fees that nobody earned may come on top.")
    ] = "0"
    paid: Annotated[Amount, Meta(description="The total of rewards paid so far.")] = "0"
    reward: Annotated[Amount, Meta(description="What a perfect entry earns if it is submitted now.")] = "0"
    winners: Annotated[int, Meta(description="How many more rewards the project can pay at most.")] = 0
    obstacle: Annotated[str, Meta(description="Why a new entry cannot win; empty if it can.")] = ""
    score_to_beat: Annotated[
        Score | None,
        Meta(
            description="The champion's score plus the minimum gain, or the cap's higher limit; null in a competition."
        ),
    ] = None
    measure: Measure | None = None  # None until the evaluator is fetched, or if it is invalid
    unit: Annotated[Token | None, Meta(description="The token's symbol and decimals; null if unknown.")] = None
    target_scale: Annotated[
        float | None, Meta(description="Converts errors to the target's unit; `measure` already includes it.")
    ] = None
    test_data: DataSource = DataSource.UNKNOWN
    gate: Annotated[Account | None, Meta(description="The contract that says when submissions are revealed.")] = None
    competition: Annotated[Competition | None, Meta(description="Set if the project has a hidden test set.")] = None
    ceilings: Annotated[Ceilings | None, Meta(description="The model limits of an open-architecture project.")] = None
    base_model: Annotated[str | None, Meta(description="The pinned base, if entries are LoRA adapters.")] = None
    data_files: Annotated[DataFiles | None, Meta(description="Null if the project has no further files.")] = None
    published_metadata_cid: Annotated[
        CidText, Meta(description="The first metadata, which fixes the licence, the baseline's score and the margin.")
    ] = ""
    updated_at: Annotated[datetime | None, Meta(description="The latest announcement or edit.")] = None
    champion_value: Annotated[float | None, Meta(description="`champion_score` in the metric's own unit.")] = None
    value_to_beat: Annotated[float | None, Meta(description="`score_to_beat` in the metric's own unit.")] = None
    lacks_funds: Annotated[bool, Meta(description="Whether a continuous project waits for a top-up.")] = False
    has_reached_goal: Annotated[bool, Meta(description="Whether the champion is as good as the goal.")] = False
    capped_total: Annotated[
        Amount | None, Meta(description="CAPPED: the paid and withheld rewards, which count against the cap.")
    ] = None
    winners_at_max_reward: Annotated[
        int, Meta(description="How many more rewards the project can pay, even if each is the maximum.")
    ] = 0
    withheld: Annotated[Amount, Meta(description="The total of rewards that can still be disputed.")] = "0"
    champion_key: Annotated[Hash | None, Meta(description="Decrypts the file `champion_cid`, if that is sealed.")] = (
        None
    )
    is_champion_secret: Annotated[bool, Meta(description="Whether a new champion still waits for its key.")] = False
    pays_remainder: Annotated[
        bool,
        Meta(description="Whether small steps add up, and a CAPPED project buys models until `pool_left` is spent."),
    ] = False

    def is_sealed(self, release: Release) -> bool:
        """Return whether the project takes sealed models, given the release of its market."""
        return release.seals_models and self.gate is None

    @property
    def predecessor(self) -> int | None:
        """The earlier project that this one claims to continue."""
        claimed = self.about.predecessor if self.about else None
        return claimed if claimed and claimed < self.project_id else None

    @property
    def title(self) -> str:
        """The name to display. A successor inherits its title, so its number tells the two apart."""
        return self.numbered_title if self.predecessor or self.about is None else self.about.title

    @property
    def numbered_title(self) -> str:
        return f"{self.about.title} (project {self.project_id})" if self.about else f"Project {self.project_id}"

    @property
    def awarded(self) -> str:
        """The total of the paid and the withheld rewards."""
        return str(int(self.paid) + int(self.withheld))

    @property
    def ledger(self) -> Ledger:
        remainder = int(self.pool_left) if self.pays_remainder else None
        return Ledger(self.baseline_score or 0, int(self.awarded), remainder)

    @property
    def best_reward(self) -> str:
        """The reward that can be won now or, if there is none, the maximum in the terms."""
        return self.reward if int(self.reward) else self.terms.max_reward

    @property
    def has_own_loss(self) -> bool:
        """Whether the graph ends in the host's loss, so that there is no live leaderboard and no ONNX export."""
        return self.measure is not None and self.measure.is_own_loss

    @property
    def linked_files(self) -> dict[str, Cid]:
        """The CIDs of the model's source and the training sample, by file name."""
        return Metadata("", links=self.about.links).linked_files if self.about else {}

    @property
    def is_class(self) -> bool:
        """Whether this is a competition without a prize. Nobody claims, and relayers rank the entries."""
        return self.competition is not None and not int(self.terms.max_reward)

    @property
    def is_graded_by_host(self) -> bool:
        """Whether this is a class whose host reads and scores the entries, so that it needs no release."""
        return self.is_class and self.about is not None and self.about.host_grades

    @property
    def expects_release(self) -> bool:
        """Whether a competition's test set is meant to become public, for a final ranking."""
        if not (self.is_graded_by_host and self.competition and self.about):
            return True
        is_planned = bool(self.about.released_by or self.competition.released_at)
        return is_planned and self.competition.ending is not Ending.FINISHED

    @property
    def entry_count(self) -> int:
        return self.competition.registered_models if self.competition else self.submission_count

    @property
    def best_score(self) -> int | None:
        """A competition has a best score only once it is won, because its baseline was scored on training rows."""
        if self.competition is None:
            return self.champion_score
        return self.competition.winner.challenger_score if self.competition.winner else None

    @property
    def task_label(self) -> str:
        """The kind of task that pages name, or "" if it is unknown."""
        if self.base_model:
            return "language model"
        return self.measure.kind if self.measure else ""

    @property
    def entry(self) -> EntryTraits:
        if self.base_model:
            return ADAPTER
        return PREDICTIONS if self.data_files and self.data_files.is_predictions else MODEL

    @property
    def has_usage(self) -> bool:
        """Whether entries differ in size and cost, so that pages show both."""
        return self.ceilings is not None and self.entry.is_runnable

    def to_value(self, score: int | None) -> float | None:
        """Convert a score to the metric's own unit; None until the portal has read the files that define that unit."""
        if score is None or self.measure is None:
            return None
        if self.measure.unit_power and self.target_scale is None and self.about and self.about.preprocessing_cid:
            return None
        digits = MAX_DIGITS if self.measure.offset else 10  # a score has at most ten digits
        return float(f"{self.measure.to_value(score):.{digits}g}")


@dataclass(frozen=True)
class Why:
    """A reason code with a short and a long explanation, which says what went wrong and what to do."""

    code: str
    short: str
    long: str


@dataclass(frozen=True)
class TimelineStep:
    """One step in a submission's history. The last step is its current stage."""

    stage: str
    text: str
    since: datetime | None
    seconds: Annotated[float | None, Meta(description="How long the stage lasted; null where that is not known.")]
    actor: Account | None
    transaction_hash: Hash | None
    reason: Why | None


@dataclass(frozen=True)
class CastVote:
    """One operator's vote on one evaluation, taken from the operator's signed message."""

    operator: Account
    attempt: int
    answer: Annotated[str, Meta(description="approve, reject or abstain.")]
    at: datetime
    reason: Why | None


@dataclass(frozen=True)
class Forecast:
    """The estimated time of a submission's verdict, based on the project's latest evaluations."""

    ahead: Annotated[int, Meta(description="Earlier submissions of the project that are not final.")]
    usual_at: Annotated[datetime, Meta(description="Estimated from the median evaluation time.")]
    slow_at: Annotated[datetime, Meta(description="Estimated from the 90th percentile.")]
    evaluations: Annotated[int, Meta(description="The number of evaluations behind the estimate.")]


@dataclass(frozen=True)
class SubmissionStory:
    """A submission with its full history and the operators' votes."""

    submission: Submission
    explanation: Annotated[str, Meta(description="What the outcome means, and what to do next.")]
    timeline: tuple[TimelineStep, ...]
    votes: tuple[CastVote, ...]
    report_cid: Annotated[CidText | None, Meta(description="The evaluation's report: scores of every round.")]
    forecast: Annotated[Forecast | None, Meta(description="Set while a revealed submission awaits its verdict.")]
    reason: Annotated[Why | None, Meta(description="Why the operators could not score it, as the report says.")] = None
    claim: Annotated[Claim | None, Meta(description="In a competition, the claim that it verifies.")] = None
    miss: Annotated[str, Meta(description="Why a model of a continuous project was not paid, or empty.")] = ""
    reduction: Annotated[str, Meta(description="Why a winner got less than the price of its gain, or empty.")] = ""


@dataclass(frozen=True)
class LeaderboardRow:
    """A scored submission and its rank. The project's `test_data` says which data it was scored on.

    A competition's baseline has no rank, because it was scored on training rows.
    """

    rank: int
    is_champion: bool
    submission: Submission
    is_copy: Annotated[bool, Meta(description="Another submission of the project has the same file.")] = False
    value: Value = None


@dataclass(frozen=True)
class Entry:
    """A submission from its author's point of view: the next step, its deadline, and any loss."""

    submission: Submission
    title: Annotated[str, Meta(description="The project's title.")]
    next_step: Annotated[str, Meta(description="What to do next, or what happens next; empty if nothing.")]
    deadline: Annotated[Block | None, Meta(description="The last block in which the entry's author can do it.")]
    token: Account
    lost: Annotated[Amount, Meta(description="The lost part of the bond.")]
    reason: Why | None
    unit: Token | None
    miss: Annotated[str, Meta(description="Why a model of a continuous project was not paid, or empty.")] = ""


@dataclass(frozen=True)
class Balance:
    """An account's withdrawable credit, winnings and losses in one token."""

    token: Account
    credit: Annotated[Amount, Meta(description="What the account can withdraw now.")] = "0"
    won: Annotated[Amount, Meta(description="Rewards that were paid.")] = "0"
    withheld: Annotated[Amount, Meta(description="Rewards whose verdicts can still be disputed.")] = "0"
    lost: Annotated[Amount, Meta(description="The total lost from bonds.")] = "0"
    unit: Token | None = None
    locked: Annotated[Amount, Meta(description="Bonds of claims that are neither lost nor refunded yet.")] = "0"


@dataclass(frozen=True)
class Participation:
    """An account's part in one competition. Anyone can register a model in an account's name."""

    project_id: int
    title: str
    phase: str
    registered_models: int
    claims: tuple[Claim, ...]
    next_step: Annotated[str, Meta(description="What the account should do now; empty if nothing.")]
    token: Account
    unit: Token | None
    rank: Annotated[int | None, Meta(description="In the final ranking; null without a score.")] = None
    public_rank: Annotated[int | None, Meta(description="On the public leaderboard.")] = None
    prize: Annotated[Amount, Meta(description="What the account won.")] = "0"
    payee: Annotated[Account | None, Meta(description="Who is credited with its prize, once that is on chain.")] = None


@dataclass(frozen=True)
class OwnerPrizes:
    """The prizes of a host's competitions in one token."""

    token: Account
    unit: Token | None
    locked: Annotated[Amount, Meta(description="In competitions that are still running.")]
    paid: Amount
    forfeited: Annotated[Amount, Meta(description="Lost to the treasury, for withheld or unusable test sets.")]


@dataclass(frozen=True)
class OwnerRecord:
    """How an account's latest 200 competitions went. A host can use a new address, or pay an entry of its own."""

    competitions: int = 0
    running: int = 0
    paid: Annotated[int, Meta(description="Competitions that paid a winner.")] = 0
    cancelled: int = 0
    withheld: Annotated[int, Meta(description="Competitions whose test set was withheld or unusable.")] = 0
    unwon: Annotated[int, Meta(description="Competitions that had no winner for another reason.")] = 0
    late_releases: Annotated[int, Meta(description="Test sets that came, or still are, more than a day late.")] = 0
    prizes: tuple[OwnerPrizes, ...] = ()
    ranked: Annotated[int, Meta(description="Classes, which have no prize, that ended normally.")] = 0


@dataclass(frozen=True)
class AccountSummary:
    """An account's activity and balances. An address without any activity has an empty summary."""

    account: Account
    submissions: Annotated[dict[str, int], Meta(description="Counts by outcome, or by status if not final.")]
    balances: tuple[Balance, ...]
    operators: Annotated[tuple[Account, ...], Meta(description="Operators that it owns or signs for.")]
    projects: Annotated[tuple[int, ...], Meta(description="Projects that it owns, the newest first.")]
    competitions: Annotated[tuple[Participation, ...], Meta(description="The newest first.")] = ()
    record: Annotated[OwnerRecord, Meta(description="Its record as the host of competitions.")] = OwnerRecord()


@dataclass(frozen=True)
class Work:
    """An operator's total numbers of evaluations, votes and abstentions."""

    evaluations: Annotated[int, Meta(description="Its evaluations that settled a task.")] = 0
    rejected: Annotated[int, Meta(description="Its evaluations that the others rejected.")] = 0
    votes: int = 0
    agreed: Annotated[int, Meta(description="Votes that match the final verdict.")] = 0
    abstentions: int = 0


@dataclass(frozen=True)
class Operator:
    """An operator with its status, stake and activity."""

    operator_id: Account
    owner: Account
    status: Annotated[str, Meta(description="ACTIVE, JAILED, EXITING, EJECTED or EXITED.")]
    stake: Annotated[str, Meta(description="In the smallest unit of the stake's token.")]
    slot: int
    registered_at: datetime
    work: Work = Work()


@dataclass(frozen=True)
class PendingSlash:
    """A slash of restaked stake that EigenLayer has not executed yet."""

    case_id: Hash
    bps: Annotated[int, Meta(description="The slashed fraction, in basis points.")]
    block: Block


@dataclass(frozen=True)
class Restaked:
    """An operator's restaked funds, which an external contract such as EigenLayer holds.

    Amounts are in the same unit as the stake that the operator deposits directly.
    """

    operator_id: Account
    account: Annotated[str, Meta(description="The operator's address in EigenLayer.")]
    votes: Annotated[str, Meta(description="The part that votes, from the next sealed set on.")]
    stake: Annotated[str | None, Meta(description="What the source reports; null if it fails, or after the exit.")]
    pending_slashes: tuple[PendingSlash, ...]


@dataclass(frozen=True)
class LatenessCount:
    """One bucket of the vote latency histogram. Latency is the time from an evaluation to the vote on it."""

    up_to_seconds: Annotated[int | None, Meta(description="The bucket's upper limit; null for the last bucket.")]
    votes: int


@dataclass(frozen=True)
class AbstentionCount:
    """How often an operator abstained for one reason."""

    reason: Annotated[Why | None, Meta(description="Null if this version does not know the reason.")]
    count: int


@dataclass(frozen=True)
class Earning:
    """An operator's fees in one token."""

    token: Account
    amount: Amount
    unit: Token | None = None


@dataclass(frozen=True)
class WorkingDay:
    """An operator's number of votes on one day (UTC), and their median latency."""

    day: date
    votes: int
    usual_seconds: float


@dataclass(frozen=True)
class Conduct:
    """An operator's track record, from its latest 1,000 votes and abstentions and all of its fee claims."""

    operator: Operator
    lateness: tuple[LatenessCount, ...]
    abstentions: tuple[AbstentionCount, ...]
    earnings: Annotated[tuple[Earning, ...], Meta(description="The fees that it has claimed.")]
    unclaimed: Annotated[tuple[Earning, ...], Meta(description="The estimated fees that it can claim now.")] = ()
    days: Annotated[tuple[WorkingDay, ...], Meta(description="The latest days with votes, the newest first.")] = ()


@dataclass(frozen=True)
class Task:
    """An on-chain request to the operators to evaluate one revealed submission."""

    task_id: Hash
    project_id: int
    submission_index: int
    status: Annotated[str, Meta(description="OPEN, SETTLED or EXPIRED.")]
    k: Annotated[int, Meta(description="How many challengers the project had evaluated before.")]
    opened_at: datetime
    seed_block: Block
    deadline: Block


@dataclass(frozen=True)
class Change:
    """An entry in the event stream: a contract event, an operator's message, or a retraction after a reorg."""

    sequence: Annotated[int, Meta(description="The position in the stream; pass it as `after` to resume.")]
    type: Annotated[str, Meta(description="The name of the contract event or message.")]
    is_retraction: Annotated[bool, Meta(description="Whether this undoes an earlier event after a reorg.")]
    at: datetime
    project_id: int | None
    submission_index: int | None
    transaction_hash: Hash | None
    data: dict[str, Any]


@dataclass(frozen=True)
class Paid:
    """The total of rewards paid in one token."""

    token: Account
    amount: Amount
    unit: Token | None = None


@dataclass(frozen=True)
class Stats:
    """Totals for the whole marketplace."""

    block: Annotated[Block | None, Meta(description="The newest indexed block.")]
    block_at: datetime | None
    projects: dict[str, int]
    submissions: Annotated[dict[str, int], Meta(description="Counts by outcome, or by status if not final.")]
    operators: Annotated[dict[str, int], Meta(description="By status.")]
    open_tasks: int
    paid: Annotated[tuple[Paid, ...], Meta(description="Rewards paid so far, by token, ETH first.")] = ()
    models: Annotated[int, Meta(description="Entries registered in competitions, or submitted to other projects.")] = 0


@dataclass(frozen=True)
class Health:
    """The website's sync status: how far it lags, and whether it matches the chain."""

    is_ready: bool
    waiting_for: dict[str, str]
    chain_id: int
    block: Block | None
    block_at: datetime | None
    records_behind: Annotated[int, Meta(description="Records on the bus that are not processed yet.")]
    agreed_block: Annotated[
        Block | None, Meta(description="The last block at which a comparison with the chain found no difference.")
    ]
    difference: Annotated[Why | None, Meta(description="Set while the website's data differs from the chain.")]


class CheckState(StrEnum):
    """The result of a check. Only a failing one means that the network cannot pay."""

    OK = "ok"
    WARNING = "warning"
    FAILING = "failing"


@dataclass(frozen=True)
class StatusCheck:
    """One condition for paying a winner."""

    name: Annotated[str, Meta(description="chain, quorum, gateways, gas, relayers or tasks.")]
    state: CheckState
    summary: str
    details: tuple[str, ...] = ()


@dataclass(frozen=True)
class NetworkStatus:
    """Whether the network can pay a winner now, as far as this website can tell."""

    can_pay: bool
    checked_at: Annotated[datetime | None, Meta(description="Null until the first checks have finished.")]
    checks: tuple[StatusCheck, ...]


@dataclass(frozen=True)
class Page[T]:
    """One page of a list. To get the next page, pass `next` as the `after` parameter; it is null on the last page."""

    items: tuple[T, ...]
    next: str | None
