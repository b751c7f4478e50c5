"""Measures the portal: `python -m benchmarks.portal [SUBMISSIONS]`.

Half of the submissions are in one project, the others in 99. The portal reads them from a bus in memory into an SQLite
file and answers over HTTP. No question is asked twice, so no answer is shared. Client and portal share one process: its
time on the processor is printed too, because on a busy machine it is what can be compared.

Beside it, the naive query reads all submissions of the project, and sorts them.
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
from services.portal.projection.database import Database, open_database
from services.portal.projection.tables import submissions
from services.portal.schemas import Submission
from tests.kit.portal.market import MarketChain, enter, name_operator, publish, register
from tests.kit.portal.site import Site, open_site
from zarathustra.core.outcomes import Outcome
from zarathustra.telemetry.log import configure_logging

DEFAULT_COUNT: Final = 10_000
PROJECTS: Final = 100
QUESTIONS: Final = 500
NAIVE_QUESTIONS: Final = 20
READERS: Final = 500
ROUNDS: Final = 10
LARGEST: Final = 1  # the project with half of the submissions


class Clocks(NamedTuple):
    """A moment, by the wall and by what this process has used of the processor, in seconds."""

    wall: float
    cpu: float

    @classmethod
    def read(cls) -> "Clocks":
        return cls(time.perf_counter(), time.process_time())

    def measure(self) -> tuple[float, float]:
        """Return the seconds since then by both."""
        return time.perf_counter() - self.wall, time.process_time() - self.cpu


async def main(count: int) -> None:
    chain = build_market(count)
    with tempfile.TemporaryDirectory() as folder:
        started = Clocks.read()
        async with open_site(Path(folder), chain) as site, open_database(f"sqlite:///{folder}/portal.sqlite") as second:
            while b'"is_ready":true' not in (await site.ask("/v1/health"))[2]:
                await asyncio.sleep(0.1)
            seconds, cpu_seconds = started.measure()
            events = len(chain.records)
            print(f"{count:,} submissions in {PROJECTS} projects, {events:,} events")
            print(f"  events folded          {events / seconds:,.0f}/s, {events / cpu_seconds:,.0f} a second of CPU")
            await measure_answers(site, second)
            await measure_readers(site, chain)


def build_market(count: int) -> MarketChain:
    """Build projects with submissions, each better than the one before with a chance of 1 %."""
    chain, draws = MarketChain(), random.Random(1)
    chain.mine(register(name_operator(0)))
    for project in range(1, PROJECTS + 1):
        chain.mine(*publish(project))
        for index in range(1, 1 + (count // 2 if project == LARGEST else count // 2 // (PROJECTS - 1))):
            score = draws.randrange(300_000, 700_000)
            has_won = draws.random() < 0.01
            chain.mine(*enter(project, index, Outcome.IMPROVED if has_won else Outcome.NOT_IMPROVED, score))
    return chain


async def measure_answers(site: Site, database: Database) -> None:
    """Print how long answers take at places in the lists that nobody has asked for."""
    draws = random.Random(2)
    scores = draws.sample(range(300_000, 700_000), QUESTIONS)
    places = draws.sample([(after, limit) for after in range(2, PROJECTS + 2) for limit in range(50, 101)], QUESTIONS)
    leaders = [f"/v1/projects/{LARGEST}/leaderboard?after={score}_0" for score in scores]
    await report("leaderboard", map(ask(site), leaders))
    pages = [f"/projects/{LARGEST}/leaderboard?after={score}_0" for score in scores]
    await report("page of a leaderboard", map(ask(site), pages))
    await report("project list", map(ask(site), [f"/v1/projects?after={after}&limit={n}" for after, n in places]))
    await report("page of a project", map(ask(site), [f"/projects/{project}" for project in range(1, PROJECTS + 1)]))
    await report("leaderboard, naive", [lambda: find_leaders_naively(database)] * NAIVE_QUESTIONS)


def ask(site: Site) -> Callable[[str], Callable[[], Awaitable[object]]]:
    """Return what prepares a question."""

    def prepare(path: str) -> Callable[[], Awaitable[object]]:
        async def send() -> None:
            status, _, body = await site.ask(path)
            assert status == 200, body

        return send

    return prepare


async def report(name: str, questions: Iterable[Callable[[], Awaitable[object]]]) -> None:
    taken = []
    for question in questions:
        started = Clocks.read()
        await question()
        taken.append(started.measure())
    seconds, cpu_seconds = zip(*taken, strict=True)
    print(f"  {name:<22} {describe(seconds)}   of CPU: {describe(cpu_seconds)}")


async def find_leaders_naively(database: Database) -> Sequence[Submission]:
    async with database.read() as connection:
        found = await connection.scalars(select(submissions.c.document).where(submissions.c.project_id == LARGEST))
        entered = [msgspec.json.decode(document, type=Submission) for document in found]
    scored = [one for one in entered if one.challenger_score is not None]
    return sorted(scored, key=lambda one: (-(one.challenger_score or 0), one.index))[:50]


async def measure_readers(site: Site, chain: MarketChain) -> None:
    """Print how long it takes until each of many readers has an event, from when it is on the bus."""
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
    print(f"  event to {READERS} readers   {describe(taken)}   of CPU: {describe(cpu)}")


def describe(seconds: Sequence[float]) -> str:
    return f"p50 {1_000 * percentile(seconds, 50):7.1f} ms   p99 {1_000 * percentile(seconds, 99):7.1f} ms"


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    asyncio.run(main(int(sys.argv[1]) if len(sys.argv) > 1 else DEFAULT_COUNT))
