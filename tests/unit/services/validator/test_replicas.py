"""Tests that validator replicas with one shared signer split the work, and that the operator votes once."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import pytest

from services.validator.handlers import Validator
from tests.kit.chain.fake import open_task
from tests.kit.scoring.fake_models import ArtefactStore, ModelEvaluator
from tests.kit.signing.holders import open_broker, open_holder
from tests.kit.simulated_time import now_ms, simulate
from tests.kit.validator import CONFIRMATIONS, KEYS, find_votes, open_scene
from tests.kit.waiting import until
from zarathustra.bus.memory import MemoryBroker
from zarathustra.core.types import TaskId, Topic
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop
from zarathustra.runtime.consumer_loop.routes import Route, list_topics, no_lane
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

GROUP = "validator.aa"
TASKS = 18
PARTITIONS = 12  # as in production
EVALUATION_S = 1.0


@dataclass
class SlowEvaluator(ModelEvaluator):
    """Fake evaluator that handles one request at a time, each taking `EVALUATION_S`."""

    place: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        async with self.place:
            await asyncio.sleep(EVALUATION_S)
            return await super().evaluate(request)


@dataclass(frozen=True)
class Done:
    """The result of a run: evaluations per replica, votes per task and the elapsed time."""

    evaluations: list[int]  # count per replica
    votes: Counter[TaskId]
    seconds: float


def test_replicas_split_the_evaluations_and_vote_once(tmp_path: Path) -> None:
    done = [simulate(work_off(tmp_path / f"votes-{replicas}", replicas)) for replicas in (1, 2, 3)]
    for one in done:
        assert sum(one.evaluations) == TASKS
        assert (len(one.votes), set(one.votes.values())) == (TASKS, {1})
        assert one.seconds == pytest.approx(EVALUATION_S * max(one.evaluations), rel=0.01)
    assert done[0].seconds > done[1].seconds > done[2].seconds


async def work_off(vote_log: Path, replicas: int) -> Done:
    broker = open_broker()
    for name in list_topics([Topic.EVALUATIONS, Topic.ATTESTATIONS], GROUP):
        broker.create_topic(name, partitions=PARTITIONS)
    broker.create_topic(f"{GROUP}.dlq.v1", partitions=1)
    async with open_scene(vote_log.parent) as scene, open_holder(broker, vote_log) as signer:
        tasks = [await open_task(scene.chain, scene.files, number=number) for number in range(1, TASKS + 1)]
        await scene.driver.mine_to(tasks[-1].seed_block + CONFIRMATIONS)
        proposals = [await scene.propose(task) for task in tasks]
        evaluators = [SlowEvaluator() for _ in range(replicas)]
        sites = [scene.build_site(KEYS[0], ArtefactStore(scene.files), one, signer) for one in evaluators]
        async with AsyncExitStack() as running:
            for site in sites:
                await running.enter_async_context(run_loop(broker, site.validator))
            began = asyncio.get_running_loop().time()
            for proposal in proposals:
                broker.append(proposal)
            await until(lambda: len(broker.get_deliveries(Topic.ATTESTATIONS)) >= TASKS)
            seconds = asyncio.get_running_loop().time() - began
    votes = Counter(vote.task_id for vote in find_votes(broker))
    return Done([len(one.requests) for one in evaluators], votes, seconds)


@asynccontextmanager
async def run_loop(broker: MemoryBroker, validator: Validator) -> AsyncIterator[None]:
    """Run a validator as a member of the consumer group for the duration of the block."""
    route = Route(validator.on_evaluation, no_lane, has_foreign_writers=True)
    settings, stop = ConsumerLoopSettings(group=GROUP), asyncio.Event()
    async with broker.consumer(group=GROUP, topics=list_topics([Topic.EVALUATIONS], GROUP)) as consumer:
        loop = ConsumerLoop(
            consumer,
            broker.producer(),
            {Topic.EVALUATIONS: route},
            settings,
            clock=Clock(now_ms, asyncio.sleep),
            random=Random(1),
        )
        running = asyncio.create_task(loop.run(stop))
        yield
        stop.set()
        await running
