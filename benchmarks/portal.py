"""Benchmarks the portal: `python -m benchmarks.portal [SUBMISSIONS]`.

One project has all the submissions, with a different model in each and five from each contributor on average. Another
99 projects have ten each. The portal reads them from an in-memory bus into SQLite, and serves them over HTTP. No URL is
requested twice, so no response comes from the cache.

Client and portal share one process. Its CPU time is printed too, because wall times on a busy machine do not compare.
The naive leaderboard, which loads and sorts all of the project's submissions, is there for reference.
"""

import asyncio
import random
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final, NamedTuple

import aiohttp
import msgspec
from sqlalchemy import select

from benchmarks.settlement import percentile
from services.portal.artefacts import POLL_SECONDS
from services.portal.projection.database import Database, open_database
from services.portal.projection.tables import submissions
from services.portal.schemas import Submission
from tests.kit.derived import derive_bytes
from tests.kit.portal.market import MarketChain, enter, name_operator, publish, register
from tests.kit.portal.site import Site, open_site
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Address
from zarathustra.telemetry.log import configure_logging

DEFAULT_COUNT: Final = 10_000
PROJECTS: Final = 100
SMALL: Final = 10  # submissions in each of the other projects
REQUESTS: Final = 500
NAIVE_REQUESTS: Final = 20
READERS: Final = 500
ROUNDS: Final = 10
LARGEST: Final = 1  # the project whose leaderboard is measured


class Clocks(NamedTuple):
    """A reading of the wall clock and of this process's CPU time, in seconds."""

    wall: float
    cpu: float

    @classmethod
    def read(cls) -> Clocks:
        return cls(time.perf_counter(), time.process_time())

    def measure(self) -> tuple[float, float]:
        """Return the wall time and the CPU time since this reading."""
        return time.perf_counter() - self.wall, time.process_time() - self.cpu


async def main(count: int) -> None:
    chain = build_market(count)
    with tempfile.TemporaryDirectory() as folder:
        started = Clocks.read()
        async with (
            open_site(Path(folder), chain, poll_s=POLL_SECONDS) as site,
            open_database(f"sqlite:///{folder}/portal.sqlite") as second,
        ):
            while b'"is_ready":true' not in (await site.ask("/v1/health"))[2]:
                await asyncio.sleep(0.5)
            seconds, cpu_seconds = started.measure()
            events = len(chain.records)
            print(f"{count:,} submissions in one of {PROJECTS} projects, {events:,} events")
            print(f"  events indexed          {events / seconds:,.0f}/s, {events / cpu_seconds:,.0f} per CPU second")
            await measure_requests(site, second)
            await measure_readers(site, chain)


def build_market(count: int) -> MarketChain:
    """Generate the events of all projects. One submission in a hundred wins."""
    chain, rng = MarketChain(), random.Random(1)
    chain.mine(register(name_operator(0)))
    for project in range(1, PROJECTS + 1):
        chain.mine(*publish(project))
        for index in range(1, 1 + (count if project == LARGEST else SMALL)):
            score = rng.randrange(300_000, 700_000)
            outcome = Outcome.IMPROVED if rng.random() < 0.01 else Outcome.NOT_IMPROVED
            author = Address(derive_bytes(20, "contributor", rng.randrange(1 + count // 5)))
            chain.mine(*enter(project, index, outcome, score, parameters_cid=f"bafk{index}", contributor=author))
    return chain


async def measure_requests(site: Site, database: Database) -> None:
    """Print the latency of uncached requests."""
    rng = random.Random(2)
    scores = rng.sample(range(300_000, 700_000), REQUESTS)
    places = rng.sample([(after, limit) for after in range(2, PROJECTS + 2) for limit in range(50, 101)], REQUESTS)
    leaders = [f"/v1/projects/{LARGEST}/leaderboard?after={score}_0" for score in scores]
    await report("leaderboard, API", map(ask(site), leaders))
    first = [f"/projects/{LARGEST}/leaderboard?{'&' * number}" for number in range(1, REQUESTS + 1)]  # distinct URLs
    await report("leaderboard, page 1", map(ask(site), first))
    pages = [f"/projects/{LARGEST}/leaderboard?after={score}_0" for score in scores]
    await report("leaderboard, later page", map(ask(site), pages))
    await report("project list, API", map(ask(site), [f"/v1/projects?after={after}&limit={n}" for after, n in places]))
    await report("project, page", map(ask(site), [f"/projects/{project}" for project in range(1, PROJECTS + 1)]))
    await report("project, largest", map(ask(site), [path.replace("/leaderboard", "") for path in first]))
    await report("leaderboard, naive", [lambda: find_leaders_naively(database)] * NAIVE_REQUESTS)


def ask(site: Site) -> Callable[[str], Callable[[], Awaitable[object]]]:
    """Return a function that turns a path into a request that is ready to send."""

    def prepare(path: str) -> Callable[[], Awaitable[object]]:
        async def send() -> None:
            status, _, body = await site.ask(path)
            assert status == 200, body

        return send

    return prepare


async def report(name: str, requests: Iterable[Callable[[], Awaitable[object]]]) -> None:
    taken = []
    for request in requests:
        started = Clocks.read()
        await request()
        taken.append(started.measure())
    seconds, cpu_seconds = zip(*taken, strict=True)
    print(f"  {name:<23} {describe(seconds)}   CPU: {describe(cpu_seconds)}")


async def find_leaders_naively(database: Database) -> Sequence[Submission]:
    async with database.read() as connection:
        found = await connection.scalars(select(submissions.c.document).where(submissions.c.project_id == LARGEST))
        entered = [msgspec.json.decode(document, type=Submission) for document in found]
    scored = [one for one in entered if one.challenger_score is not None]
    return sorted(scored, key=lambda one: (-(one.challenger_score or 0), one.index))[:50]


async def measure_readers(site: Site, chain: MarketChain) -> None:
    """Print an event's latency from the bus to each of many stream clients."""
    taken: list[float] = []
    cpu: list[float] = []  # of portal and readers together, for each event
    async with AsyncExitStack() as stack:
        session = await stack.enter_async_context(aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0)))
        streams = [await stack.enter_async_context(session.get(f"{site.url}/v1/events")) for _ in range(READERS)]
        for round_number in range(ROUNDS):
            chain.records.clear()
            chain.mine(*enter(PROJECTS, 100_000 + round_number, Outcome.WORSE, 300_000)[:1])
            started = Clocks.read()
            site.publish(chain.records)

            async def receive(stream: aiohttp.ClientResponse, since: Clocks = started) -> None:
                await stream.content.readuntil(b"\n\n")
                taken.append(since.measure()[0])

            await asyncio.gather(*map(receive, streams))
            cpu.append(started.measure()[1])
    print(f"  event to {READERS} readers    {describe(taken)}   CPU: {describe(cpu)}")


def describe(seconds: Sequence[float]) -> str:
    return f"p50 {1_000 * percentile(seconds, 50):7.1f} ms   p99 {1_000 * percentile(seconds, 99):7.1f} ms"


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    asyncio.run(main(int(sys.argv[1]) if len(sys.argv) > 1 else DEFAULT_COUNT))
