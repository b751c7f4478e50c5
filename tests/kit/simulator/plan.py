"""Generates a scenario's schedule of faults from a seed, without running a network.

A seed always gives the same first faults, however many are generated. A failing scenario can therefore be shrunk by
truncating it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Final

from tests.kit.simnet.connections import Moment
from tests.kit.simulator.script import Script, draw_script
from zarathustra.core.types import Topic

OPERATORS: Final = (1, 2, 3)
MEAN_PAUSE_MS: Final = 200  # ten faults per block
COMPETITION_PAUSE_MS: Final = 1_000  # a competition takes about five times as long as a plain scenario
MOST_SECONDS: Final = 5  # a fault lasts at most 2.5 blocks, less than one attempt
SERVICES: Final = (
    *("indexer", "indexer-b", "notifier", "aggregator-1", "aggregator-2"),
    *(f"{service}-{number}" for service in ("performer", "validator") for number in OPERATORS),
)
WITH_NODE: Final = tuple(name for name in SERVICES if name != "notifier")
OPEN_TOPICS: Final = (
    Topic.EVALUATIONS.value,
    Topic.ATTESTATIONS.value,
    Topic.CERTIFICATES.value,
)  # any operator may write to these topics


class Kind(StrEnum):
    """The kinds of fault. Each value is the fault's description in reports."""

    KILLED_TAKEN = f"killed when a record was {Moment.TAKEN}"
    KILLED_SENDING = f"killed when {Moment.SENDING} a record"
    KILLED_SENT = f"killed when a record was {Moment.SENT}"
    KILLED_BROADCAST = f"killed when a transaction was {Moment.BROADCAST}"
    FROZEN = "frozen, seconds"
    CLOCK_JUMPED = "clock jumped, seconds"
    NODE_SILENT = "node silent, seconds"
    NODE_STOOD = "node stood still, seconds"
    ANSWERS_LOST = "node's answers lost"
    ACKNOWLEDGEMENTS_LOST = "acknowledgements of records lost"
    SENT_LATE = "records sent late, seconds"
    PARTITION_LATE = "partition delivered late"
    RECORD_REPEATED = "record sent again by a stranger"
    STORE_SILENT = "store silent, seconds"
    BUS_SILENT = "bus silent, seconds"
    REORGANISED = "blocks replaced"
    BLOCKS_AT_ONCE = "blocks mined at once"
    FORGED = "forged record"
    CONTRADICTED = "approval and rejection of one proposal"


@dataclass(frozen=True)
class Choice:
    """The sampling weight of a kind of fault, with its possible targets and sizes."""

    weight: int
    targets: Sequence[str]
    sizes: Sequence[int] = range(1, MOST_SECONDS + 1)


CHOICES: Final[Mapping[Kind, Choice]] = {
    Kind.KILLED_TAKEN: Choice(3, SERVICES, range(MOST_SECONDS)),
    Kind.KILLED_SENDING: Choice(3, SERVICES, range(MOST_SECONDS)),
    Kind.KILLED_SENT: Choice(3, SERVICES, range(MOST_SECONDS)),
    Kind.KILLED_BROADCAST: Choice(2, ("aggregator-1", "aggregator-2"), range(MOST_SECONDS)),
    Kind.FROZEN: Choice(3, SERVICES),
    Kind.CLOCK_JUMPED: Choice(2, SERVICES, range(-60, 61)),
    Kind.NODE_SILENT: Choice(3, WITH_NODE),
    Kind.NODE_STOOD: Choice(4, WITH_NODE),
    Kind.ANSWERS_LOST: Choice(10, WITH_NODE, range(1, 4)),
    Kind.ACKNOWLEDGEMENTS_LOST: Choice(10, SERVICES, range(1, 4)),
    Kind.SENT_LATE: Choice(10, SERVICES, range(1, 4)),
    Kind.PARTITION_LATE: Choice(10, (Topic.CHAIN_EVENTS.value, *OPEN_TOPICS), range(3)),
    Kind.RECORD_REPEATED: Choice(20, OPEN_TOPICS, range(1_000)),
    Kind.STORE_SILENT: Choice(2, [str(number) for number in OPERATORS]),
    Kind.BUS_SILENT: Choice(1, ("",), range(1, 3)),
    Kind.REORGANISED: Choice(1, ("",), range(1, 7)),
    Kind.BLOCKS_AT_ONCE: Choice(1, ("",), range(1, 4)),
    Kind.FORGED: Choice(16, ("",), range(100)),
    Kind.CONTRADICTED: Choice(2, ("",), (1,)),
}


@dataclass(frozen=True)
class Fault:
    """One scheduled fault. Depending on `kind`, `size` is a number of seconds, a count or an index."""

    at_ms: int  # relative to the start of fault injection
    kind: Kind
    target: str
    size: int

    def __str__(self) -> str:
        return f"{self.at_ms / 1000:7.1f} s  {self.target:<16} {self.kind}: {self.size}"


@dataclass(frozen=True)
class Plan:
    """A fault scenario: the roles of the operators and the schedule of faults. With `script`, it is a competition."""

    seed: int
    liar: int | None  # the number of the dishonest operator
    replicated: int | None  # the number of the operator that runs two replicas of each service
    faults: tuple[Fault, ...]
    script: Script | None = None

    @property
    def last_s(self) -> float:
        """The time of the last fault, in seconds."""
        return self.faults[-1].at_ms / 1000 if self.faults else 0.0

    def __str__(self) -> str:
        cast = f"seed {self.seed}; hostile operator: {self.liar}; with replicas: {self.replicated}"
        return "\n".join([cast, *map(str, filter(None, (self.script, *self.faults)))])


def draw_plan(seed: int, length: int, *, is_competition: bool = False) -> Plan:
    """Generate the scenario for a seed, with its first `length` faults."""
    random = Random(seed)
    liar, replicated = random.choice((None, *OPERATORS)), random.choice((None, *OPERATORS))
    script = draw_script(random) if is_competition else None
    faults: list[Fault] = []
    at_ms = 0
    for _ in range(length):
        at_ms += random.randrange(2 * (COMPETITION_PAUSE_MS if is_competition else MEAN_PAUSE_MS))
        (kind,) = random.choices(list(CHOICES), [choice.weight for choice in CHOICES.values()])
        faults.append(Fault(at_ms, kind, random.choice(CHOICES[kind].targets), random.choice(CHOICES[kind].sizes)))
    return Plan(seed, liar, None if replicated == liar else replicated, tuple(faults), script)
