"""The script of a simulated competition: how its owner and entrants misbehave, and which outages hit it."""

from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Final

from tests.kit.simnet.stage import DAY_BLOCKS

MAX_OUTAGE_BLOCKS: Final = DAY_BLOCKS // 2 - 1  # just under twelve hours
MAX_CHEATS: Final = 2
STAGES: Final = 3 + 2 * (MAX_CHEATS + 1)  # two checks and the claim period, then a turn and a task for each claim


class Owner(StrEnum):
    """What the owner does with its files. Every owner also tries to close the project and to end each period."""

    SERVES = "serves its files throughout"
    HIDES = "hides its files after the check, whose performer deletes them too"
    DELAYS = "withholds the test set from the first check"
    WITHHOLDS = "releases the test set's hash, but never the file"
    NEVER_RELEASES = "never releases the test set"
    SPOILS = "releases a file that is no test set"

    @property
    def delivers(self) -> bool:
        """Whether operators get a usable test set."""
        return self in (Owner.SERVES, Owner.HIDES, Owner.DELAYS)


class Cheat(StrEnum):
    """The ways in which a claim that outranks the true best one is false or silent."""

    SILENT = "never reveals"
    OVERSTATED = "claims slightly more than its gain"
    GARBAGE = "reveals a file that is no model"
    WITHHELD = "reveals a model that nobody has"
    OVERSIZED = "reveals an oversized file and withholds its content"


class Part(StrEnum):
    """The parts that an outage can take down."""

    UPLOADS = "upload service"
    STORES = "operators' IPFS nodes"
    NODES = "operators' RPC nodes"
    BUS = "Kafka"
    ENTRANTS = "honest entrants' machines"


@dataclass(frozen=True)
class Outage:
    """Parts that fail together for a number of blocks."""

    parts: tuple[Part, ...] = ()
    blocks: int = MAX_OUTAGE_BLOCKS

    def __str__(self) -> str:
        return f"{' and '.join(self.parts)} for {self.blocks} blocks" if self.parts else "none"


@dataclass(frozen=True)
class Script:
    """A competition scenario. The n-th outage begins with the n-th stage: a check, the claim period, a turn or a task.

    Without `has_check`, the competition is opened as in 0.3.0, and its owner must be one that serves its files.
    """

    owner: Owner = Owner.SERVES
    cheats: tuple[Cheat, ...] = ()
    outages: tuple[Outage, ...] = ()
    has_check: bool = True

    def __str__(self) -> str:
        cheats = "; ".join(self.cheats) or "none"
        return f"the owner {self.owner}\nhostile claims: {cheats}\noutages: {'; '.join(map(str, self.outages))}"


def draw_script(random: Random) -> Script:
    """Generate a script. Most owners deliver, because only then are there claims."""
    (owner,) = random.choices(list(Owner), [3 if one.delivers else 1 for one in Owner])
    cheats = random.sample(list(Cheat), random.randint(1, MAX_CHEATS))
    outages = [
        Outage(tuple(random.sample(list(Part), random.randrange(4))), MAX_OUTAGE_BLOCKS - random.randrange(4))
        for _ in range(STAGES)
    ]
    return Script(owner, tuple(cheats), tuple(outages))
