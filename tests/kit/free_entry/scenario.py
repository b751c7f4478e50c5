"""Generates a random competition with free entry from a seed: its terms, entries, relayers and faults."""

from dataclasses import dataclass
from enum import StrEnum, auto
from random import Random
from typing import Final

from zarathustra.core.competition import Phase

MINUTE, HOUR, DAY = 60, 3_600, 86_400
LONGEST_OUTAGE: Final = 12 * HOUR - MINUTE
REGISTRATION_S: Final = 2 * DAY
GAS_PRICES: Final = (0.1, 1, 5, 15, 40, 100)  # base fees in gwei
# The usual length of each phase, at whose start or end a fault does the most harm.
LENGTHS: Final = {
    Phase.REGISTRATION: REGISTRATION_S,
    Phase.CLAIMS: 3 * DAY,
    Phase.TURN: DAY,
    Phase.VERIFICATION: DAY,
    Phase.WON: HOUR,
}


class Kind(StrEnum):
    """The kinds of fault."""

    OUTAGE = auto()  # a relayer is killed, and restarts with its disk
    LOST_DISK = auto()  # it restarts with only its key
    STALL = auto()  # its evaluator accepts requests and does not respond
    PAUSE = auto()  # the token's issuer stops all transfers
    REORG = auto()  # the next transactions are mined and then dropped
    GAS = auto()  # the base fee changes


class Tactic(StrEnum):
    """What a hostile relayer does with the best entry. It always claims truly for a runner-up of its own as well."""

    OVERSTATE = auto()  # claims a millionth too much, and reveals
    UNDERSTATE = auto()
    STAY_SILENT = auto()  # claims truly, and misses its turn
    MOVE_AWAY = auto()  # claims truly, and moves that bond to a false claim in the last minute
    SCARE_OFF = auto()  # makes false claims whose bonds are worth the whole prize
    STRAND_PRIZE = auto()  # wins for the author, and sends its credit to the account that has no gas


@dataclass(frozen=True)
class Fault:
    """A fault that begins `delay` seconds into a phase, each time that the competition enters it."""

    kind: Kind
    phase: Phase
    delay: int = 0
    seconds: int = 0
    relayer: int = 0
    gwei: float = 0


@dataclass(frozen=True)
class Submission:
    """One `submit --pay-to`, at a time in seconds after the competition has opened."""

    time: int
    entrant: int
    gain: int


@dataclass(frozen=True)
class Scenario:
    """One competition. `relayers` counts the honest ones, and a `tactic` adds a hostile one."""

    seed: int
    submissions: tuple[Submission, ...]
    faults: tuple[Fault, ...] = ()
    relayers: int = 1
    tactic: Tactic | None = None
    gwei: float = 1
    release_delay: int = HOUR
    prize: int = 2  # in ETH, or in thousands of USDC; 0 for a class
    has_token: bool = False
    is_paid: bool = True
    slots: int = 0
    is_funded_barely: bool = False  # relayers have little more ETH than they need to accept entries

    @property
    def is_affordable(self) -> bool:
        """Whether gas stays cheap until the deadline, so that a relayer has no reason to refuse an entry."""
        return max([self.gwei, *(fault.gwei for fault in self.faults if fault.phase is Phase.REGISTRATION)]) <= 1


def generate_scenario(seed: int) -> Scenario:
    random = Random(seed)
    relayers, is_hostile = random.choice([(1, False), (2, False), (1, True), (1, True)])
    has_token, slots = random.random() < 0.35, random.choice([0, 0, 0, 0, 1, 2])
    kinds = [Kind.OUTAGE, Kind.OUTAGE, Kind.STALL, Kind.REORG, Kind.REORG, Kind.GAS, Kind.GAS]
    kinds += [Kind.PAUSE] * 3 * has_token + [Kind.LOST_DISK] * 3 * (relayers > 1)
    tactic = random.choice(list(Tactic)) if is_hostile else None
    prizes = [1] if tactic is Tactic.SCARE_OFF else [0, 1, 4] if slots and not tactic else [1, 2, 4]
    return Scenario(
        seed=seed,
        submissions=_generate_submissions(random),
        faults=tuple(_generate_fault(random, random.choice(kinds), relayers) for _ in range(random.randint(1, 5))),
        relayers=relayers,
        tactic=tactic,
        gwei=random.choices(GAS_PRICES, [3, 3, 3, 3, 1, 1])[0],
        release_delay=random.randint(HOUR, 6 * DAY),
        prize=random.choice(prizes),
        has_token=has_token,
        is_paid=random.random() < 0.75,
        slots=slots,
        is_funded_barely=random.random() < 0.3,
    )


def _generate_submissions(random: Random) -> tuple[Submission, ...]:
    """Generate entries in three waves, with ties and losers, and with rising, falling or unordered gains."""
    count = random.choices([1, 2, 3, 5, 8, 30], [2, 4, 6, 6, 3, 1])[0]
    gains = [1_000 * random.randint(-2, 20) for _ in range(count)]
    if random.random() < 0.6:
        gains.sort(reverse=random.random() < 0.3)
    times = sorted(random.choices([HOUR, DAY, REGISTRATION_S - HOUR], k=count))
    entrants = random.choices(range(random.choice([2, count, 1_000])), k=count)
    return tuple(map(Submission, times, entrants, gains, strict=True))


def _generate_fault(random: Random, kind: Kind, relayers: int) -> Fault:
    phase = random.choices(list(LENGTHS), [2, 4, 3, 2, 2])[0] if kind is not Kind.STALL else Phase.CLAIMS
    longest = {Kind.OUTAGE: LONGEST_OUTAGE, Kind.STALL: LONGEST_OUTAGE, Kind.PAUSE: 4 * DAY}.get(kind, 0)
    seconds = random.choice([longest, longest, random.randint(longest // 50, longest)])
    delay = random.choice([0, 0, MINUTE, max(0, LENGTHS[phase] - seconds), random.randrange(LENGTHS[phase])])
    gwei = random.choice([*GAS_PRICES, 100, 100]) if kind is Kind.GAS else 0
    return Fault(kind, phase, delay, seconds, 0 if kind is Kind.LOST_DISK else random.randrange(relayers), gwei)
