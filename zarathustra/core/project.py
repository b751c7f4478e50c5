"""Projects and submissions as ModelSubmission stores them; field names are the ABI's in snake case."""

from dataclasses import dataclass
from enum import IntEnum

from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import (
    Address,
    BlockNumber,
    Bps,
    Cid,
    Micro,
    Ppm,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Wei,
    validate_length,
    validate_range,
)

MAX_TASK_BLOCKS = 8_000  # seed delay and all attempts together; no project may have longer tasks
FREE_TASKS = 2  # per submission; further tasks must be prepaid
MAX_TASKS = 255  # per submission, free and prepaid together
MAX_OPEN_BLOCKS = 15_768_000  # how long a project may accept submissions
MIN_TURN_BLOCKS = 10  # the head of a sealed project's queue gets these, even if its time to offer is over
KEY_BLOCKS = 3_600  # anybody can undo a sealed model's win that has had no key for this long
DEFAULT_ATTEMPTS = 4  # of each task in a continuous project

# Several markets can share one set of operators. A project's id encodes its market.
FIRST_MARKET = 0
PROJECTS_OF_MARKET = 2**32  # market m counts its projects from m · 2³²
MAX_PROJECT = ProjectId(256 * PROJECTS_OF_MARKET - 1)


def market_of(project_id: ProjectId) -> int:
    """Return the number of the market (ModelSubmission contract) that holds a project, which its id encodes."""
    return project_id // PROJECTS_OF_MARKET


class ProjectStatus(IntEnum):
    """The lifecycle status of a project. Append-only, shared with `contracts/src/types`."""

    NONE = 0
    BASELINE = 1
    OPEN = 2
    CLOSED = 3
    SUSPENDED = 4
    CANCELLED = 5


class SubmissionStatus(IntEnum):
    """The lifecycle status of a submission. Append-only, shared with `contracts/src/types`."""

    NONE = 0
    COMMITTED = 1
    REVEALED = 2
    EVALUATING = 3
    FINAL = 4


class Need(IntEnum):
    """The condition that a project's next submission is waiting for before its evaluation can start.

    Append-only, shared with `contracts/src/types`.
    """

    NOTHING = 0
    REVEAL = 1  # only the reveal is missing, and its deadline is running
    OPERATORS = 2  # too few operators
    DATA = 3  # the project's gate is closed


class RewardRule(IntEnum):
    """How a winner's reward is computed. Append-only.

    FIXED pays `max_reward`, and LINEAR pays `min(max_reward, reward_rate × gain_lower_bound)`. CAPPED pays as
    LINEAR does, but limits the sum of all rewards by the progress since the baseline.
    """

    FIXED = 0
    LINEAR = 1
    CAPPED = 2


@dataclass(frozen=True)
class ProjectParams:
    """The parameters with which an owner creates a project. Amounts are in token units, periods in blocks."""

    architecture_cid: Cid
    parameters_cid: Cid
    evaluator_cid: Cid
    metadata_cid: Cid  # the project's name and description; not part of a task's input
    token: Address  # the zero address means ETH
    pool: Wei  # pays rewards
    budget: Wei  # pays the evaluation fees that the owner owes
    reward_rule: RewardRule
    max_reward: Wei
    reward_rate: Wei  # amount per 10⁻⁶ of gain_lower_bound, unless the rule is FIXED
    bond: Wei
    fee: Wei
    min_gain: Micro
    worse_tolerance: Micro
    tolerance: Micro
    rounds: int
    alpha_ppm: Ppm
    quorum_bps: Bps
    seed_delay: int
    max_attempts: int
    attempt_blocks: int
    reveal_blocks: int
    dispute_blocks: int
    open_until: BlockNumber
    owner_pays_misses: bool

    def __post_init__(self) -> None:
        """Check that the values fit their ABI types. The contract validates the rest and reverts with a named error."""
        validate_length("token", self.token, 20)
        for name in ("pool", "budget", "max_reward", "reward_rate", "bond", "fee"):
            validate_range(name, getattr(self, name), 0, 2**96 - 1)


@dataclass(frozen=True)
class Project:
    """A project's on-chain state at one block.

    `head` is the index of the first submission that has no final outcome yet. `evaluated` is the sequence number (`k`)
    that the project's next evaluation gets. New submissions are rejected from block `open_until` on, which is earlier
    than `params.open_until` if the owner closed the project early.
    """

    status: ProjectStatus
    owner: Address
    created_at: BlockNumber
    pool_free: Wei
    budget_free: Wei
    submission_count: int
    head: SubmissionIndex
    evaluated: int
    champion_index: SubmissionIndex
    champion_score: Micro
    open_until: BlockNumber
    params: ProjectParams
    baseline_score: Micro = Micro(0)  # this and `rewards_paid` are 0 if the reward rule is FIXED
    rewards_paid: Wei = Wei(0)  # including withheld rewards
    reserved: Wei | None = None  # of the pool, for the running task; contracts before 0.13.0 do not report it

    @property
    def remainder(self) -> Wei:
        """The part of the pool that nobody has won yet."""
        return Wei(self.pool_free + (self.reserved or 0))


@dataclass(frozen=True)
class Submission:
    """A submission's on-chain state at one block.

    `parameters_cid` is empty until the contributor reveals the model. `task_id` and the scores come from the evaluation
    that decided the submission, and are zero until then. `since` is the block of the reveal, or of the commit if the
    model is not revealed yet.

    `k` is the sequence number, within the project, of the submission's latest evaluation task. `opening` counts the
    evaluation tasks that were started for this submission.
    """

    status: SubmissionStatus
    outcome: Outcome
    contributor: Address
    since: BlockNumber
    k: int
    opening: int
    parameters_cid: Cid
    task_id: TaskId
    champion_score: Micro
    challenger_score: Micro
    gain_lower_bound: Micro


@dataclass(frozen=True)
class Offer:
    """The terms on which a sealed model was revealed, in block `offered_at`.

    A reward below `price` is a miss. `key` opens the model, and is None until it is published after a win. `key_hash`
    is its SHA-256 hash. The offer is returned unscored once the project's rewards total more than `paid_limit`, which
    is None before contracts 0.13.0.
    """

    price: Wei
    key_hash: bytes
    key: bytes | None
    offered_at: BlockNumber
    paid_limit: Wei | None = None
