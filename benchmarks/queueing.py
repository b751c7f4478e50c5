"""Measures how long a short task waits behind other projects' long ones: `python -m benchmarks.queueing`.

An operator's performer and validator share one evaluator with one worker. Three projects queue tasks of 15 minutes
each, and then a task of one second arrives. Time is simulated, so the machine does not matter. The comparison is first
come, first served, as if all tasks belonged to one project.

With `--replicas`, it measures in real time how fast one and four evaluator processes drain a backlog. Their workers
mostly wait, and the client sends all its requests to the first.
"""

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from devnet.parts.ports import find_free_port
from devnet.running.processes import ProcessSpec, Supervisor, python_service
from services.evaluator.evaluation_queue import EvaluationQueue
from services.evaluator.settings import Settings
from tests.kit.chain.fake import FakeChain, open_task
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.scoring.fake_models import Artefacts, ArtefactStore, ModelEvaluator, make_model
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.simulated_time import simulate
from zarathustra.core.outcomes import Code
from zarathustra.core.types import ProjectId, Seed
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.store.memory import MemoryStore
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult, decode_result, encode_request_pieces

PROJECTS: Final = 3
TASKS: Final = 60
READY_SECONDS: Final = 300.0
LONG_S: Final = 900.0
SHORT_MODEL: Final = make_model(900_000)
SEED: Final = Seed(bytes(32))


def build_assessors(files: MemoryStore) -> tuple[Assessor, Assessor]:
    """Build the performer's and the validator's assessors, which share one evaluator."""
    models = ModelEvaluator()
    worker = asyncio.Lock()

    async def score(request: EvaluateRequest, _priority: object) -> EvaluateResult:
        async with worker:
            await asyncio.sleep(1 if request.challenger == SHORT_MODEL else LONG_S)
            return await models.evaluate(request)

    queue = EvaluationQueue(score, max_waiting=Settings.max_waiting)

    async def evaluate(request: EvaluateRequest) -> EvaluateResult:
        return decode_result(await queue.answer(_send(encode_request_pieces(request))))

    return Assessor(ArtefactStore(files), evaluate), Assessor(ArtefactStore(files), evaluate)


async def measure(projects: int) -> float:
    """Return the seconds until a short task finishes, behind the long tasks of `projects` projects."""
    files, chain = MemoryStore(), FakeChain(seal_operators(make_keys(0)))
    assessors = build_assessors(files)
    waiting = []
    for number in range(TASKS):
        task = await open_task(chain, files, Artefacts(challenger=make_model(number)), number=number)
        task = replace(task, project_id=ProjectId(number % projects))
        work = assessors[number // projects % 2].assess(task, SEED, gives_up_on_challenger=False)
        waiting.append(asyncio.create_task(work))
    await asyncio.sleep(1)

    short = replace(await open_task(chain, files, number=TASKS), project_id=ProjectId(0 if projects == 1 else projects))
    started = asyncio.get_running_loop().time()
    await assessors[0].assess(short, SEED, gives_up_on_challenger=False)
    seconds = asyncio.get_running_loop().time() - started
    for one in waiting:
        one.cancel()
    await asyncio.gather(*waiting, return_exceptions=True)
    return seconds


async def _send(pieces: Sequence[bytes]) -> AsyncIterator[bytes]:
    for piece in pieces:
        yield piece


async def measure_drain(replicas: int, logs: Path) -> float:
    """Return the seconds in which this many evaluator replicas finish a backlog of TASKS baselines."""
    files, chain = MemoryStore(), FakeChain(seal_operators(make_keys(0)))
    artefacts = Artefacts(champion=square_parameters(), challenger=square_parameters())
    tasks = [await open_task(chain, files, artefacts, number=number) for number in range(TASKS)]
    listens = {f"evaluator-{number}": f"127.0.0.1:{find_free_port()}" for number in range(replicas)}
    async with Supervisor(logs) as supervisor, EvaluatorClient(f"tcp:{listens['evaluator-0']}") as client:
        command, peers = python_service("benchmarks.waiting_evaluator"), ",".join(listens.values())
        for name, listen in listens.items():
            settings = {"HTTP_LISTEN": listen, "PEERS": peers}
            supervisor.start(ProcessSpec(name, command, settings, f"http://{listen}/readyz"))
        await supervisor.wait_until_ready(list(listens), timeout_s=READY_SECONDS)
        assessor = Assessor(ArtefactStore(files), client.evaluate, count_workers=lambda: client.workers)
        started = time.monotonic()
        results = await asyncio.gather(*(assessor.assess(one, SEED, gives_up_on_challenger=False) for one in tasks))
        if any(one.scores.code is not Code.VALID for one in results):
            raise RuntimeError("an evaluation failed")
        return time.monotonic() - started


def compare_replicas() -> None:
    with TemporaryDirectory() as folder:
        four, one = (asyncio.run(measure_drain(replicas, Path(folder))) for replicas in (4, 1))
    print(f"{TASKS} tasks: one replica {one:.0f} s, four {four:.0f} s: {one / four:.2f} × as fast")


def compare_orders() -> None:
    in_turns, by_arrival = (simulate(measure(projects)) / 60 for projects in (PROJECTS, 1))
    print(
        f"a short task behind {TASKS} long ones of {PROJECTS} projects: {in_turns:.0f} minutes, "
        f"in the order of arrival {by_arrival:.0f}: {by_arrival / in_turns:.0f} × as long"
    )


if __name__ == "__main__":
    (compare_replicas if "--replicas" in sys.argv else compare_orders)()
