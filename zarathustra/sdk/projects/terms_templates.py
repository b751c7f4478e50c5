"""The `terms.toml` of a new competition, and the default prize of one that pays only for a proven gain."""

from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import ROUND_UP, Context
from typing import Final

from zarathustra.core.formatting.amounts import ETH, WEI_PER_ETHER, Token, format_ether
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import RewardSchedule, compute_reward
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.measures import ONE, Measure
from zarathustra.sdk.projects.prize_and_bond import MIN_FULL_GAIN, compute_loss, compute_min_bond
from zarathustra.sdk.projects.terms import MAX_REVEAL_BLOCKS
from zarathustra.starter_kit.prize import ANY_GAIN

MAX_REWARD: Final = Wei(2 * WEI_PER_ETHER)

PRIZE_TERMS: Final = """\
# The prize and rules of the competition. See docs/guides/host.md.

deadline = {deadline}  # entrants register until then; afterwards you release the test set
{token}
# The best entry that beats the baseline wins. The entrants' bond and your budget for fees follow from these values.
prize = "{prize}"  # held in escrow; you get back what is not won
guaranteed = {guaranteed}  # the share of the prize that any winner gets
full_gain = {full_gain}  # the share of baseline_loss that an entry must remove to win the whole prize
baseline_loss = {loss:.6f}  # the distance of the baseline, {baseline}, from a perfect score, as the chain counts it
fee = "{fee}"  # operators earn this for each evaluation; you pay for three
"""
MARGIN: Final = "margin = {margin:.6f}  # a smaller gain in the on-chain score can be luck, and wins nothing\n"
INVITATIONS: Final = "invited_entries = {entries}  # entrants need a join code, and this many of their entries count\n"

CLASS_TERMS: Final = """\
# The rules of a competition without a prize. See docs/guides/host.md.

deadline = {deadline}  # entrants register until then; afterwards you release the test set
fee = "{fee}"  # operators earn this for each evaluation; you pay for two
"""

TERMS: Final = """\
# The prize and rules of the competition. For the settings that are left out, see docs/reference/continuous.md.

deadline = {deadline}  # entrants register until then; afterwards you release the test set

# The best entry is paid reward_rate × its proven gain, up to max_reward. The proven gain is the lower end of a
# one-sided 99.9 % confidence interval for its improvement over the baseline on the test set.
# The baseline's validation score is {baseline}.
# A proven gain of {full_gain} (a quarter of the baseline's loss) earns the whole prize.
# To offer another prize, multiply pool, max_reward, reward_rate and bond by the same factor.
reward_rule = "linear"
pool = "{prize}"  # held in escrow; you get back what is not won
max_reward = "{prize}"
reward_rate = "{rate}"  # per 0.000001 of proven gain in the on-chain score
min_gain = {min_gain:.6f}  # in the on-chain score; a proven gain below {shown_min_gain} in {name} earns nothing

bond = "{bond}"  # an entrant loses this for a false claim; at least two fees
fee = "{fee}"  # operators earn this for each evaluation
budget = "{budget}"  # pays the fees; you get back what is left

rounds = {rounds}  # fixed: the confidence interval is a jackknife over this many blocks of the test set
tolerance = 0  # fixed: operators reproduce every score exactly
attempt_blocks = {attempt_blocks}  # how many blocks an operator may take for one evaluation
reveal_blocks = {reveal_blocks}  # how many blocks the best claimant has to reveal its entry
"""


@dataclass(frozen=True)
class Prize:
    """A reward that grows linearly with the proven gain, and reaches MAX_REWARD at `full_gain`."""

    full_gain: Micro

    @property
    def min_gain(self) -> Micro:
        return Micro(-(-self.full_gain // 10))

    @property
    def rate(self) -> Wei:
        """The reward in wei per millionth of score improvement, rounded up to four significant digits."""
        return Wei(int(Context(prec=4, rounding=ROUND_UP).divide(MAX_REWARD, self.full_gain)))

    def compute_reward(self, proven_gain: int) -> Wei:
        """Return the reward in wei for a score improvement whose lower confidence bound is given."""
        return compute_reward(RewardSchedule(RewardRule.LINEAR, self.rate, MAX_REWARD, self.min_gain), proven_gain)


def choose_prize(measure: Measure, baseline: Micro) -> Prize:
    """Choose the default prize, paid in full for closing a quarter of the baseline's gap to a perfect score."""
    return Prize(Micro(max(MIN_FULL_GAIN, compute_loss(measure, baseline) // 4)))


def write_terms(
    prize: Prize, measure: Measure, *, baseline: Micro, deadline: int, attempt_blocks: int, fee: Wei
) -> bytes:
    """Return the `terms.toml` of a competition that pays only for a proven gain."""
    return TERMS.format(
        deadline=_format_deadline(deadline),
        baseline=measure.format_score(baseline),
        name=measure.name,
        full_gain=measure.format_gain(prize.full_gain),
        prize=format_ether(MAX_REWARD),
        rate=format_ether(prize.rate),
        min_gain=prize.min_gain / ONE,
        shown_min_gain=measure.format_gain(prize.min_gain),
        bond=format_ether(compute_min_bond(MAX_REWARD, fee)),
        fee=format_ether(fee),
        budget=format_ether(Wei(10 * fee)),
        rounds=BLOCKS,
        attempt_blocks=attempt_blocks,
        reveal_blocks=MAX_REVEAL_BLOCKS,
    ).encode()


def write_prize_terms(
    prize: Wei,
    token: Token,
    measure: Measure,
    *,
    guaranteed: float,
    full_gain: float,
    baseline: Micro,
    deadline: int,
    fee: Wei,
) -> bytes:
    """Return the `terms.toml` of a competition whose prize has a guaranteed share."""
    return PRIZE_TERMS.format(
        deadline=_format_deadline(deadline),
        token="" if token == ETH else f'token = "0x{token.address.hex()}"  # {token.symbol}\n',
        prize=token.format(prize, grouped=False),
        guaranteed=guaranteed,
        full_gain=full_gain,
        loss=compute_loss(measure, baseline) / ONE,
        baseline=measure.format_score(baseline),
        fee=token.format(fee, grouped=False),
    ).encode()


def write_class_terms(*, deadline: int, fee: Wei) -> bytes:
    """Return the start of the `terms.toml` of a competition without a prize."""
    return CLASS_TERMS.format(deadline=_format_deadline(deadline), fee=format_ether(fee)).encode()


def write_entry_rules(*, margin: Micro = ANY_GAIN, invited_entries: int) -> bytes:
    """Return the lines of `terms.toml` for a competition's margin and invitations, if it has them."""
    lines = MARGIN.format(margin=margin / ONE) if margin > ANY_GAIN else ""
    return (lines + (INVITATIONS.format(entries=invited_entries) if invited_entries else "")).encode()


def _format_deadline(deadline: int) -> str:
    return datetime.fromtimestamp(deadline, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
