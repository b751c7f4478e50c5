"""The short scenario that the crash tests run, and the outcome by which two runs are compared.

    stage: project open ─▶ commit ─▶ reveal ─▶ task ─▶ proposal ─▶ 3 votes ─▶ certificate ─▶ settlement ─▶ 3 blocks more

A killed service restarts in the same instant of simulated time (see `simulated_time`) and catches up before the next
block. Transactions therefore land in the same blocks as without the crash, and hashes and seeds are the same. All
record ids must be equal, including those of chain events, which depend on block hashes.

The keeper has nothing to send in this scenario. Its timing depends on when it started, and a transaction in a different
block would produce a different chain.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from random import Random

from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, OWNER_KEY, TREASURY
from tests.kit.simnet.connections import CrashPoint, Moment
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import ARTEFACTS, BETTER_PARAMETERS, FIRST, PublishedProject, open_project
from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage
from tests.kit.simulated_time import simulate
from zarathustra.bus.records import Header
from zarathustra.core.project import Project, Submission
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Topic, Wei
from zarathustra.signing.ecdsa import compute_address

PROJECT = ProjectId(1)
BLOCKS_AFTER = 3
ABSENCE_BLOCKS = 4  # long enough for the task to open, get its seed and normally settle
PEOPLE = (TREASURY, *(compute_address(key) for key in (OWNER_KEY, *CONTRIBUTOR_KEYS)))
SERVICES = (
    "indexer",
    "notifier",
    "aggregator-1",
    *(f"{service}-{number}" for service in ("performer", "validator") for number in (1, 2, 3)),
)


@dataclass(frozen=True)
class Outcome:
    """The results of a run that must be the same no matter which service crashed, or when."""

    ids: Mapping[str, frozenset[bytes]]  # by topic; dead letters included
    told: frozenset[str]  # ids of the notifications sent
    project: Project
    submission: Submission
    credits: tuple[Wei, ...]


def prepare_stage(stage: Stage) -> None:
    """Open a project and snapshot the chain, as the starting state of the crash runs."""

    async def play() -> None:
        async with open_simnet(stage) as net:
            await open_project(net)
            for service in net.services.values():
                await service.stop()
            await stage.keep(net.rpc)

    simulate(play())


def run(
    stage: Stage, point: CrashPoint | None = None, *, is_sealed: bool = False
) -> tuple[Outcome, Mapping[tuple[str, Moment], int]]:
    """Run the scenario. Returns its outcome and the number of crash points per service and moment.

    With `is_sealed`, a keeper must publish the winner's key, so the blocks and record ids depend on the crash.
    """

    async def play() -> tuple[Outcome, Mapping[tuple[str, Moment], int]]:
        async with open_simnet(stage, crash=point) as net:
            await add_artefacts(net)
            net.start()
            await net.wait_blocks(1)
            published = PublishedProject(net, PROJECT)
            if is_sealed:
                await published.wait_for_key(await published.offer(BETTER_PARAMETERS))
            else:
                await published.submit(BETTER_PARAMETERS)
            await net.wait_for_outcome(PROJECT, FIRST)
            await net.wait_blocks(BLOCKS_AFTER)
            passed = dict(net.crash_plan.passed)
            assert point is None or passed[point.service, point.moment] >= point.number, f"{point} was never reached"
            return await read_outcome(net), passed

    return simulate(play())


async def read_outcome(net: Simnet) -> Outcome:
    topics = [Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES]
    dead = [f"{group}.dlq.v1" for group in net.list_groups()]
    records = {topic: [delivery.record for delivery in net.read(topic)] for topic in [*topics, *dead]}
    return Outcome(
        ids={topic: frozenset(one.headers[Header.ID] for one in found) for topic, found in records.items()},
        told=frozenset(notification.id for notification in net.notifications),
        project=await net.fetch_project(PROJECT),
        submission=await net.fetch_submission(PROJECT, FIRST),
        credits=tuple([await net.market.fetch_credit(Address(one), ZERO_ADDRESS) for one in PEOPLE]),
    )


def run_with_absence(stage: Stage, service: str) -> Outcome:
    """Run the scenario with one service killed before the votes and restarted ABSENCE_BLOCKS later."""

    async def play() -> Outcome:
        async with open_simnet(stage) as net:
            await add_artefacts(net)
            net.start()
            await net.wait_blocks(1)
            await PublishedProject(net, PROJECT).submit(BETTER_PARAMETERS)
            await net.services[service].crash()
            await net.wait_blocks(ABSENCE_BLOCKS)
            net.start(service)
            await net.wait_for_outcome(PROJECT, FIRST)
            await net.wait_blocks(BLOCKS_AFTER)
            return await read_outcome(net)

    return simulate(play())


async def add_artefacts(net: Simnet) -> None:
    """Add the project's artefacts again, because each run starts with an empty store."""
    for artefact in (ARTEFACTS.architecture, ARTEFACTS.parameters, ARTEFACTS.evaluator):
        await net.artefacts.add(artefact)


def list_points(passed: Mapping[tuple[str, Moment], int], service: str) -> list[CrashPoint]:
    """Return all crash points that a service passes in a run without crashes."""
    return [
        CrashPoint(name, moment, number)
        for (name, moment), count in sorted(passed.items())
        if name == service
        for number in range(1, count + 1)
    ]


def choose_points(points: Sequence[CrashPoint], count: int) -> list[CrashPoint]:
    """Return a deterministic sample of up to `count` crash points of each kind."""
    kinds = {moment: [point for point in points if point.moment is moment] for moment in Moment}
    random = Random(0)
    return [point for kind in kinds.values() for point in random.sample(kind, min(count, len(kind)))]
