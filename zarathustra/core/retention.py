"""Storage policy of a gateway: which projects' files fit its budgets, and which unpaid uploads make room for others."""

from collections import Counter, deque
from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass
from enum import IntEnum, StrEnum, auto

from zarathustra.core.types import ProjectId


class Tier(StrEnum):
    """A part of the store with its own budget, so that old winners and new projects cannot displace each other."""

    ACTIVE = "active"
    ARCHIVE = "archive"


class Priority(IntEnum):
    """The order in which bundles get space. Within one priority, the highest fees per byte come first."""

    GUARANTEED = auto()  # an admitted competition, which stays whatever the budget
    COMPETITION = auto()  # one that asks for admission
    NEEDED = auto()  # any other unfinished project, or a finished one with a winner
    FALLBACK = auto()  # an earlier champion, to which an owner can go back
    OPTIONAL = auto()  # a losing model, or a project that ended without a winner


@dataclass(frozen=True, eq=False)
class Bundle[F: Hashable]:
    """Files of one project that are kept or evicted together.

    Attributes:
        sizes: The size of each file.
        tiers: The budgets that may pay for the files.
        fees: The evaluation fees that were paid for them, as a multiple of the minimum fee.
        reserved: Bytes to set aside for files that will follow.
        overdraft: Bytes by which the bundle may exceed the active budget, because its owner was promised room.
    """

    project_id: ProjectId
    sizes: Mapping[F, int]
    tiers: tuple[Tier, ...]
    fees: float
    reserved: int = 0
    overdraft: int = 0
    priority: Priority = Priority.NEEDED

    def rank_in(self, tier: Tier) -> tuple[Priority, float, ProjectId]:
        """Return the sort key that puts the best claim to a budget first. An older project wins a tie."""
        fees_per_byte = self.fees / max(1, sum(self.sizes.values()))
        # Otherwise cheap competitions that overflow their budget would evict every winner.
        priority = self.priority if tier is Tier.ACTIVE else max(self.priority, Priority.NEEDED)
        return priority, -fees_per_byte, self.project_id


@dataclass(frozen=True)
class Plan[F: Hashable]:
    """The bundles to keep, best first, with the budget that pays for each, and the bytes used of each budget."""

    kept: Mapping[Bundle[F], Tier]
    used: Mapping[Tier, int]


def plan_storage[F: Hashable](bundles: Collection[Bundle[F]], budgets: Mapping[Tier, int]) -> Plan[F]:
    """Fill the active budget and then the archive with the best bundles. All others are to be evicted.

    A file that several bundles share is counted once.
    """
    kept: dict[Bundle[F], Tier] = {}
    used, counted = dict.fromkeys(Tier, 0), set[F]()
    for tier in Tier:
        for bundle in sorted(bundles, key=lambda bundle: bundle.rank_in(tier)):
            if bundle in kept or tier not in bundle.tiers:
                continue
            reserved, overdraft = (bundle.reserved, bundle.overdraft) if tier is Tier.ACTIVE else (0, 0)
            needed = reserved + sum(size for file, size in bundle.sizes.items() if file not in counted)
            if bundle.priority is Priority.GUARANTEED or used[tier] + needed <= budgets[tier] + overdraft:
                kept[bundle] = tier
                used[tier] += needed
                counted.update(bundle.sizes)
    return Plan(kept, used)


@dataclass(frozen=True)
class Upload:
    """A file that a client uploaded before paying for its project. `expires_at` is a Unix time."""

    client: str
    size: int
    expires_at: int
    is_for_competition: bool = False


def make_room[F: Hashable](uploads: Mapping[F, Upload], client: str, size: int, *, budget: int) -> Collection[F] | None:
    """Return the unpaid uploads to drop so that a client can add `size` bytes, or None if it must be refused.

    Uploads are free, so anybody could fill the budget. The client that holds the most therefore loses its oldest files,
    as long as it holds more than the newcomer would.
    """
    held = Counter[str]()
    for upload in uploads.values():
        held[upload.client] += upload.size
    excess, dropped = held.total() + size - budget, []
    if excess <= 0:
        return ()
    queues: dict[str, deque[F]] = {name: deque() for name in held}
    for file in sorted(uploads, key=lambda file: uploads[file].expires_at):
        queues[uploads[file].client].append(file)
    while excess > 0:
        largest = max(held, key=held.__getitem__, default=client)
        if held[largest] <= held[client] + size:
            return None
        dropped.append(queues[largest].popleft())
        held[largest] -= uploads[dropped[-1]].size
        excess -= uploads[dropped[-1]].size
    return dropped
