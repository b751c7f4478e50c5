"""What the API answers, and what pages show. The OpenAPI document is generated from these classes.

Amounts are decimal text, because they are larger than a JavaScript number. Bytes are hexadecimal text behind 0x.
"""

from dataclasses import dataclass, field
from datetime import date, datetime
from enum import StrEnum
from typing import Annotated, Any, Generic, TypeVar

from msgspec import Meta

from zarathustra.kit.measures import Ceilings, Measure

T = TypeVar("T")

Amount = Annotated[str, Meta(description="In the smallest unit of the project's token; the coin's is 10⁻¹⁸.")]
Score = Annotated[int, Meta(description="In 10⁻⁶; higher is better.")]
Account = Annotated[str, Meta(description="An address on the chain: 0x and 40 hexadecimal digits.")]
Hash = Annotated[str, Meta(description="0x and 64 hexadecimal digits.")]
CidText = Annotated[str, Meta(description="The name of an artefact on IPFS.")]
Block = Annotated[int, Meta(description="A block's number.")]


@dataclass(frozen=True)
class Terms:
    """What a project promised when it was created. It never changes."""

    architecture_cid: CidText
    parameters_cid: CidText
    evaluator_cid: CidText
    reward_rule: Annotated[str, Meta(description="FIXED pays max_reward; LINEAR pays by the gain, up to max_reward.")]
    max_reward: Amount
    reward_rate: Annotated[Amount, Meta(description="LINEAR: for each 10⁻⁶ of the gain's lower bound.")]
    bond: Amount
    fee: Annotated[Amount, Meta(description="What one evaluation costs.")]
    min_gain: Score
    worse_tolerance: Score
    rounds: int
    quorum_bps: Annotated[int, Meta(description="In 1/10,000 of the stake.")]
    seed_delay: Annotated[int, Meta(description="Blocks from the opening of a task to its seed block.")]
    max_attempts: int
    attempt_blocks: int
    reveal_blocks: int
    dispute_blocks: int
    owner_pays_misses: bool


@dataclass(frozen=True)
class About:
    """What the owner says about the project. Nobody has checked it, and its links lead where the owner chose."""

    title: str
    description: str
    licence: str
    tags: tuple[str, ...]
    links: dict[str, str]
    drop_box: Annotated[str, Meta(description="Where contributors put parameters; empty: nowhere.")]
    preprocessing_cid: Annotated[CidText | None, Meta(description="How raw rows become the model's inputs.")] = None


@dataclass(frozen=True)
class ParametersForm:
    """What a project's parameters have to be: a safetensors file with exactly these tensors, or with its own graph."""

    max_bytes: int
    tensors: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each.")]
    inputs: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each, for one sample.")] = field(
        default_factory=dict
    )
    parameters: Annotated[int, Meta(description="How many numbers the model has, frozen ones included.")] = 0
    engine: Annotated[str, Meta(description="What computes it, such as float32.")] = ""
    ops: Annotated[
        tuple[str, ...], Meta(description="The ops that a model's own graph may use; empty with a fixed architecture.")
    ] = ()
    outputs: Annotated[dict[str, tuple[int, ...]], Meta(description="The shape of each, for one sample.")] = field(
        default_factory=dict
    )


@dataclass(frozen=True)
class Token:
    """What a token's contract calls itself, and how many decimals people write. Nobody has checked the name."""

    symbol: str
    decimals: int


@dataclass(frozen=True)
class Submission:
    """A challenger, and what became of it."""

    project_id: int
    index: Annotated[int, Meta(description="Within its project; 0 is the owner's baseline.")]
    contributor: Account
    status: Annotated[str, Meta(description="COMMITTED, REVEALED, EVALUATING or FINAL.")]
    outcome: Annotated[str | None, Meta(description="Once it is final: IMPROVED, NOT_IMPROVED, WORSE, INVALID, …")]
    committed_at: datetime
    settled_at: datetime | None = None
    parameters_cid: CidText | None = None
    champion_score: Annotated[Score | None, Meta(description="Of the champion, on the same data.")] = None
    challenger_score: Score | None = None
    gain_lower_bound: Annotated[Score | None, Meta(description="The gain is at least this, with confidence.")] = None
    reward: Amount | None = None
    reward_status: Annotated[str | None, Meta(description="WITHHELD, DISPUTED, PAID or RETURNED.")] = None
    committed_block: Block | None = None
    reveal_until: Annotated[
        Block | None, Meta(description="The last block in which the hidden model can be revealed, once that time runs.")
    ] = None
    payer: Annotated[Account | None, Meta(description="Who paid the bond, if not the contributor.")] = None
    reward_until: Annotated[Block | None, Meta(description="Until when a withheld reward can be disputed.")] = None
    bond_returned: Annotated[
        Amount | None, Meta(description="What came back of the bond; null: nothing, or the market does not say.")
    ] = None
    claim_number: Annotated[
        int | None,
        Meta(description="In a competition, the claim that it verifies. That claim says what became of the bond."),
    ] = None
    reopened: Annotated[int, Meta(description="How often it got another task because it had no verdict.")] = 0


@dataclass(frozen=True)
class Claim:
    """An entrant's bonded claim that its registered model beats the baseline on the hidden test set.

    Claims rank by gain, then by the time of registration. Only the best standing claim is verified.
    """

    project_id: int
    number: Annotated[int, Meta(description="Within its project, from 1.")]
    author: Account
    gain: Annotated[Score, Meta(description="The claimed lower bound on the gain. A smaller one forfeits the bond.")]
    registered_at: datetime
    status: Annotated[str, Meta(description="STANDING, WON or FAILED.")]
    locked: Annotated[Amount, Meta(description="The part of the bond that is neither lost nor refunded yet.")]
    lost: Amount = "0"
    refunded: Annotated[Amount, Meta(description="Paid straight to the author, so there is nothing to withdraw.")] = "0"
    submission_index: Annotated[int | None, Meta(description="The submission that verifies it, once entered.")] = None
    outcome: Annotated[
        str | None,
        Meta(description="Once it ended: UNREVEALED also for a missed turn; FAILED and IMPROVED if overturned."),
    ] = None


@dataclass(frozen=True)
class Competition:
    """A competition on a hidden test set, as of the newest block.

    No rule prevents this: the owner knows the test rows, and can call the competition off or win it itself. It gets
    nobody's model that way, but entrants have worked for nothing.
    """

    phase: Annotated[
        str,
        Meta(
            description="NONE (not opened yet), REGISTRATION, AWAITING_TEST_SET, CLAIMS, TURN (the best claimant must "
            "reveal its model), VERIFICATION, WON or NO_WINNER."
        ),
    ]
    is_sealed: Annotated[bool, Meta(description="Whether the owner fixed the test set's hash at the start.")] = False
    deadline: Annotated[datetime | None, Meta(description="When registration closes.")] = None
    release_from: Annotated[datetime | None, Meta(description="The earliest release of the test set.")] = None
    claims_until: Annotated[datetime | None, Meta(description="When claims close; null before the release.")] = None
    turn_until: Annotated[datetime | None, Meta(description="In phase TURN, when the best claim can be skipped.")] = (
        None
    )
    turn_seconds: Annotated[int, Meta(description="The length of one turn; 0 before the release.")] = 0
    registered_models: Annotated[int, Meta(description="Anyone can register any number, for any author.")] = 0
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
        Meta(description="In phase WON. Its scores are on the test set, and `gain_lower_bound` is the proven gain."),
    ] = None


class DataSource(StrEnum):
    """Where the test data of a project come from.

    GENERATED: afresh for each evaluation, from a seed that is drawn after the reveal.
    PUBLIC: a published data set, which contributors can download and memorize.
    GATE: a file that the project's gate, a contract of the owner's choice, names for each submission.
    HIDDEN: a competition's test set, which only the owner has until registration has closed.
    UNKNOWN: the owner's Python code decides how it uses a public data set, or the evaluator could not be read.
    """

    GENERATED = "GENERATED"
    PUBLIC = "PUBLIC"
    GATE = "GATE"
    HIDDEN = "HIDDEN"
    UNKNOWN = "UNKNOWN"


@dataclass(frozen=True)
class Project:
    """A project and its champion."""

    project_id: int
    status: Annotated[str, Meta(description="BASELINE, OPEN, CLOSED, SUSPENDED or CANCELLED.")]
    owner: Account
    token: Annotated[Account, Meta(description="The zero address is the chain's coin.")]
    created_at: datetime
    created_block: Block
    open_until: Annotated[Block, Meta(description="The first block that takes no commits.")]
    pool_left: Annotated[
        Amount, Meta(description="What rewards can be paid from; 0 once a closed project has none to evaluate.")
    ]
    champion_index: Annotated[int | None, Meta(description="The best submission; 0 is the owner's baseline.")]
    champion_score: Annotated[Score | None, Meta(description="While the baseline is the champion, `baseline_score`.")]
    champion_cid: CidText | None
    baseline_score: Annotated[
        Score | None, Meta(description="In a competition, on training rows: not comparable with test set scores.")
    ]
    submission_count: Annotated[int, Meta(description="Without the baseline.")]
    metadata_cid: CidText
    terms: Terms
    about: About | None = None  # None until the metadata is fetched, and when it is refused
    budget_left: Annotated[
        Amount, Meta(description="What evaluations can be paid from, at least: fees that nobody earned come on top.")
    ] = "0"
    paid: Annotated[Amount, Meta(description="To contributors so far.")] = "0"
    reward: Annotated[Amount, Meta(description="The most that a model can win that is entered now.")] = "0"
    winners: Annotated[int, Meta(description="How many more rewards the project can pay.")] = 0
    obstacle: Annotated[str, Meta(description="Why nothing can be won; empty if something can.")] = ""
    score_to_beat: Annotated[
        Score | None, Meta(description="The champion's score plus the minimum gain; null in a competition.")
    ] = None
    measure: Measure | None = None  # None as `about`
    unit: Annotated[Token | None, Meta(description="Of all amounts; null: the token has not said.")] = None
    target_scale: Annotated[
        float | None, Meta(description="The unit of errors in scores, in the target's own; `measure` includes it.")
    ] = None
    test_data: DataSource = DataSource.UNKNOWN
    gate: Annotated[Account | None, Meta(description="The contract that says when submissions are revealed.")] = None
    competition: Annotated[Competition | None, Meta(description="Of a project with a hidden test set.")] = None
    ceilings: Annotated[Ceilings | None, Meta(description="Of an open-architecture project.")] = None


@dataclass(frozen=True)
class Why:
    """A reason: why something did not go on, and what to do."""

    code: str
    short: str
    long: str


@dataclass(frozen=True)
class TimelineStep:
    """One stage that the submission reached; the last one is where it is."""

    stage: str
    text: str
    since: datetime | None
    seconds: Annotated[float | None, Meta(description="How long the stage lasted; null where that is not known.")]
    actor: Account | None
    transaction_hash: Hash | None
    reason: Why | None


@dataclass(frozen=True)
class CastVote:
    """What one operator answered to one evaluation, as its message says."""

    operator: Account
    attempt: int
    answer: Annotated[str, Meta(description="approve, reject or abstain.")]
    at: datetime
    reason: Why | None


@dataclass(frozen=True)
class Forecast:
    """When a submission will probably be final, if its project's evaluations take as long as the latest ones."""

    ahead: Annotated[int, Meta(description="Earlier submissions of the project that are not final.")]
    usual_at: Annotated[datetime, Meta(description="With the middle of those times.")]
    slow_at: Annotated[datetime, Meta(description="With a time that nine of ten kept.")]
    evaluations: Annotated[int, Meta(description="How many it is judged by.")]


@dataclass(frozen=True)
class SubmissionStory:
    """A submission with all that happened to it."""

    submission: Submission
    explanation: Annotated[str, Meta(description="What the outcome means, and what to do next.")]
    timeline: tuple[TimelineStep, ...]
    votes: tuple[CastVote, ...]
    report_cid: Annotated[CidText | None, Meta(description="The evaluation's report: scores of every round.")]
    forecast: Annotated[Forecast | None, Meta(description="Of a revealed submission that is not final.")]
    reason: Annotated[Why | None, Meta(description="Why the operators could not score it, as the report says.")] = None
    claim: Annotated[Claim | None, Meta(description="In a competition, the claim that it verifies.")] = None


@dataclass(frozen=True)
class LeaderboardRow:
    """A rank among the scored submissions. The project's `test_data` says what they were scored on.

    A competition's baseline has no rank, because it was scored on training rows.
    """

    rank: int
    is_champion: bool
    submission: Submission
    is_copy: Annotated[bool, Meta(description="Another submission of the project has the same model.")] = False


@dataclass(frozen=True)
class Entry:
    """A submission, as the account that entered it wants to know it."""

    submission: Submission
    title: Annotated[str, Meta(description="Of its project.")]
    next_step: Annotated[str, Meta(description="What is to be done or comes by itself; empty: nothing.")]
    deadline: Annotated[Block | None, Meta(description="The last block in which the contributor can do it.")]
    token: Account
    lost: Annotated[Amount, Meta(description="What did not come back of the bond.")]
    reason: Why | None
    unit: Token | None


@dataclass(frozen=True)
class Balance:
    """What an account has, won and lost in one token."""

    token: Account
    credit: Annotated[Amount, Meta(description="What the account can withdraw now.")] = "0"
    won: Annotated[Amount, Meta(description="Rewards that were paid.")] = "0"
    withheld: Annotated[Amount, Meta(description="Rewards whose verdicts can still be disputed.")] = "0"
    lost: Annotated[Amount, Meta(description="What did not come back of bonds.")] = "0"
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


@dataclass(frozen=True)
class AccountSummary:
    """What an account did in the marketplace. An address that did nothing is one too."""

    account: Account
    submissions: Annotated[dict[str, int], Meta(description="By outcome; those that are not final by status.")]
    balances: tuple[Balance, ...]
    operators: Annotated[tuple[Account, ...], Meta(description="That it owns, or signs for.")]
    projects: Annotated[tuple[int, ...], Meta(description="That it owns, the newest first.")]
    competitions: Annotated[tuple[Participation, ...], Meta(description="The newest first.")] = ()


@dataclass(frozen=True)
class Work:
    """What an operator did so far."""

    evaluations: Annotated[int, Meta(description="Its evaluations that settled a task.")] = 0
    rejected: Annotated[int, Meta(description="Its evaluations that the others rejected.")] = 0
    votes: int = 0
    agreed: Annotated[int, Meta(description="Votes that are those of a verdict.")] = 0
    abstentions: int = 0


@dataclass(frozen=True)
class Operator:
    """An operator, and how it worked."""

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
    bps: Annotated[int, Meta(description="The part that is slashed, in 1/10,000.")]
    block: Block


@dataclass(frozen=True)
class Restaked:
    """An operator's stake at the stake source, such as EigenLayer. Amounts have the unit of its own stake."""

    operator_id: Account
    account: Annotated[str, Meta(description="The operator's address in EigenLayer.")]
    votes: Annotated[str, Meta(description="The part that votes, from the next sealed set on.")]
    stake: Annotated[str | None, Meta(description="What the source reports; null if it fails, or after the exit.")]
    pending_slashes: tuple[PendingSlash, ...]


@dataclass(frozen=True)
class LatenessCount:
    """Votes that came at most so long after the evaluation that they judge, and later than the column before."""

    up_to_seconds: Annotated[int | None, Meta(description="null: the last column has no end.")]
    votes: int


@dataclass(frozen=True)
class AbstentionCount:
    """How often an operator abstained for one reason."""

    reason: Annotated[Why | None, Meta(description="null: a reason that this version does not know.")]
    count: int


@dataclass(frozen=True)
class Earning:
    """Fees of an operator in one token."""

    token: Account
    amount: Amount
    unit: Token | None = None


@dataclass(frozen=True)
class WorkingDay:
    """An operator's votes of one day (UTC), and how soon they came after the evaluations."""

    day: date
    votes: int
    usual_seconds: float


@dataclass(frozen=True)
class Conduct:
    """How an operator worked, by its latest 1,000 votes and abstentions, and by all of its claims."""

    operator: Operator
    lateness: tuple[LatenessCount, ...]
    abstentions: tuple[AbstentionCount, ...]
    earnings: Annotated[tuple[Earning, ...], Meta(description="What it claimed.")]
    unclaimed: Annotated[tuple[Earning, ...], Meta(description="About what it can claim now.")] = ()
    days: Annotated[tuple[WorkingDay, ...], Meta(description="The latest days with votes, the newest first.")] = ()


@dataclass(frozen=True)
class Task:
    """The unit of work that a revealed submission opens."""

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
    """Something that happened, or that the chain took back."""

    sequence: Annotated[int, Meta(description="Its place in the stream: what `after` takes.")]
    type: Annotated[str, Meta(description="The name of the contract event or message.")]
    is_retraction: Annotated[bool, Meta(description="A reorganisation of the chain undid an earlier change.")]
    at: datetime
    project_id: int | None
    submission_index: int | None
    transaction_hash: Hash | None
    data: dict[str, Any]


@dataclass(frozen=True)
class Paid:
    """What contributors were paid in one token."""

    token: Account
    amount: Amount
    unit: Token | None = None


@dataclass(frozen=True)
class Stats:
    """The marketplace in numbers."""

    block: Annotated[Block | None, Meta(description="The newest block that was taken in.")]
    block_at: datetime | None
    projects: dict[str, int]
    submissions: Annotated[dict[str, int], Meta(description="By outcome; those that are not final by status.")]
    operators: Annotated[dict[str, int], Meta(description="By status.")]
    open_tasks: int
    paid: Annotated[tuple[Paid, ...], Meta(description="To contributors so far, the chain's coin first.")] = ()


@dataclass(frozen=True)
class Health:
    """Whether the answers are current."""

    is_ready: bool
    waiting_for: dict[str, str]
    chain_id: int
    block: Block | None
    block_at: datetime | None
    records_behind: Annotated[int, Meta(description="Records on the bus that are not taken in yet.")]
    agreed_block: Annotated[
        Block | None, Meta(description="The last block at which a comparison with the chain found no difference.")
    ]
    difference: Annotated[Why | None, Meta(description="Set while answers differ from the chain.")]


@dataclass(frozen=True)
class Page(Generic[T]):
    """Part of a list. Ask again with `after` set to `next`; null: this is the end."""

    items: tuple[T, ...]
    next: str | None
