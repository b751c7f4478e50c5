"""Runs one fault scenario: contributors submit models during the faults, then the invariants are checked.

project open ─▶ submissions and faults ─▶ all faults end ─▶ one more submission ─▶ all are final ─▶ invariants

A competition's scenario follows its script instead (see `contest`), with the faults beginning at its deadline.
"""

import asyncio
import hashlib
import traceback
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from random import Random
from typing import Final

from devnet.liars.performer import build_lie as build_performers_lie
from devnet.liars.validator import build_lie as build_attesters_lie
from tests.kit.derived import derive_bytes
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER
from tests.kit.simnet.net import BLOCK_S, Simnet
from tests.kit.simnet.projects import (
    BASELINE_PARAMETERS,
    BEST_PARAMETERS,
    BETTER_PARAMETERS,
    TERMS,
    WORSE_PARAMETERS,
    PublishedProject,
    open_project,
)
from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.services import (
    build_aggregator,
    build_assess,
    build_performer,
    build_validator,
    run_indexer,
)
from tests.kit.simnet.stage import DAY_BLOCKS, Operator, Stage
from tests.kit.simulated_time import simulate
from tests.kit.simulator.causes import Causes
from tests.kit.simulator.contest import PROJECT, Contest
from tests.kit.simulator.plan import Plan
from tests.kit.simulator.prizes import find_prize_breaches
from tests.kit.simulator.rules import check_progress, check_votes, fetch_submissions, find_breaches
from tests.kit.simulator.script import Script
from zarathustra.bus.records import Header
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import Topic, Wei
from zarathustra.sdk.submissions import contributor
from zarathustra.store.unixfs import compute_cid

TRACED: Final = (Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES)
# The reward pool is large enough for every reward in a scenario.
HISTORY_TERMS: Final = replace(TERMS, pool=Wei(50 * ETHER), max_reward=Wei(ETHER), budget=Wei(5 * ETHER))
MODELS: Final = (BETTER_PARAMETERS, BEST_PARAMETERS, WORSE_PARAMETERS, BASELINE_PARAMETERS, b"no parameters")
LOST_MODEL: Final = b"a model that no store has"
RETRY_DELAY_MS: Final = 100  # records are retried for two minutes, far longer than any fault lasts
# Enough for four queued submissions, each with two openings of three attempts, plus the keepers' sweeps.
PATIENCE_BLOCKS: Final = 90
PATIENCE_S: Final = 2 * PATIENCE_BLOCKS * BLOCK_S  # timeout after the last fault
COMPETITION_BLOCKS: Final = 10 * DAY_BLOCKS  # more than a day for each stage of a script


@dataclass(frozen=True)
class Result:
    """The result of a scenario. `trace` lists the bus records, so that runs with equal traces are identical."""

    plan: Plan
    breaches: tuple[str, ...]
    outcomes: tuple[Outcome, ...]
    blocks: int
    trace: tuple[str, ...]

    @property
    def digest(self) -> str:
        return hashlib.sha256("\n".join(self.trace).encode()).hexdigest()[:12]


def run_history(stage: Stage, plan: Plan, *, spoil: Callable[[Simnet], None] | None = None) -> Result:
    """Run one scenario in simulated time. An exception in a service or in the scenario counts as a violation.

    `spoil` can replace services with faulty ones, to test that the invariants detect them.
    """

    async def play() -> Result:
        async with open_simnet(stage) as net:
            liar = None if plan.liar is None else net.operators[plan.liar - 1]
            net.retry_delay_ms = RETRY_DELAY_MS
            _add_cast(net, plan, liar)
            if spoil is not None:
                spoil(net)
            try:
                breaches = await (
                    _play(net, plan, liar) if plan.script is None else _compete(net, plan, plan.script, liar)
                )
            except Exception as error:  # noqa: BLE001  # whatever it is, it is what this history found
                breaches = ("".join(traceback.format_exception(error)),)
            outcomes = tuple([one.outcome for one in await fetch_submissions(net)])
            return Result(plan, breaches, outcomes, net.head, tuple(_trace(net)))

    return simulate(play())


async def _play(net: Simnet, plan: Plan, liar: Operator | None) -> tuple[str, ...]:
    async with asyncio.timeout(plan.last_s + PATIENCE_S):
        published = await open_project(net, terms=HISTORY_TERMS)
        is_over = asyncio.Event()
        people = asyncio.create_task(_submit_models(published, Random(plan.seed), is_over))
        await _bring_about(Causes(net, liar), plan)
        is_over.set()
        await people
        await enter(published, BEST_PARAMETERS, by=0, name="last")
        with suppress(TimeoutError):  # the invariants will report what is unfinished
            await net.wait_until(lambda: _is_done(net), blocks=PATIENCE_BLOCKS)
    return await find_breaches(net, liar)


async def _compete(net: Simnet, plan: Plan, script: Script, liar: Operator | None) -> tuple[str, ...]:
    contest = Contest(net, script)
    net.start()
    await contest.open()

    async def is_paid_out() -> bool:
        is_over = (await contest.fetch()).phase.is_over
        is_empty = is_over and not await net.market.fetch_balance(net.deployment.holdouts[0].address)
        is_refunded = is_empty and not any(claim.bond for claim in await contest.holdout.fetch_claims(PROJECT))
        return is_refunded and not await check_progress(net, None)

    async with asyncio.TaskGroup() as jobs:
        playing = jobs.create_task(contest.play())
        await _bring_about(Causes(net, liar), plan)
        with suppress(TimeoutError):
            await net.wait_until(is_paid_out, blocks=COMPETITION_BLOCKS)
        playing.cancel()
    return *await find_prize_breaches(contest), *await check_votes(net, liar), *await check_progress(net, liar)


def _add_cast(net: Simnet, plan: Plan, liar: Operator | None) -> None:
    net.add("indexer-b", run_indexer)
    net.add("aggregator-2", build_aggregator(net.operators[1]))
    if liar is not None:
        honest, index = build_assess(net, liar), 1 if plan.script is None else 2  # the first one that can win
        net.add(f"performer-{liar.number}", build_performer(liar, build_performers_lie(honest, index)))
        net.add(f"validator-{liar.number}", build_validator(liar, build_attesters_lie(honest)))
    if plan.replicated is not None:
        operator = net.operators[plan.replicated - 1]
        net.add(f"performer-{operator.number}-b", build_performer(operator))
        net.add(f"validator-{operator.number}-b", build_validator(operator))


async def _bring_about(causes: Causes, plan: Plan) -> None:
    """Inject each fault at its scheduled time, and wait until all are over."""
    async with asyncio.TaskGroup() as faults:
        passed_ms = 0
        for fault in plan.faults:
            await asyncio.sleep((fault.at_ms - passed_ms) / 1000)
            passed_ms = fault.at_ms
            faults.create_task(causes.bring_about(fault))


async def _submit_models(published: PublishedProject, random: Random, is_over: asyncio.Event) -> None:
    """Keep submitting randomly chosen models until `is_over` is set."""
    number = 0
    while not is_over.is_set():
        number += 1
        await enter(
            published, random.choice([*MODELS, LOST_MODEL]), by=random.randrange(len(CONTRIBUTOR_KEYS)), name=number
        )
        await published.net.wait_blocks(random.randrange(1, 6))


async def enter(published: PublishedProject, parameters: bytes, *, by: int, name: object) -> None:
    """Commit and reveal a model, retrying after reorgs and temporary rejections."""
    net = published.net
    client = net.open_client(CONTRIBUTOR_KEYS[by])
    cid = compute_cid(parameters) if parameters == LOST_MODEL else await client.writer.add(parameters)
    ticket = await contributor.create_ticket(client, published.project_id, cid, salt=derive_bytes(32, "salt", name))
    while True:
        with suppress(Invalid, Retry):  # a read can fail too, if its block was just reorged
            if not await contributor.is_unfinished(client.reader, ticket):
                return
            await contributor.reveal(client, ticket, await contributor.commit(client, ticket))
        await net.wait_blocks(1)


async def _is_done(net: Simnet) -> bool:
    is_final = all(one.status is SubmissionStatus.FINAL for one in await fetch_submissions(net))
    return is_final and not await check_progress(net, None)


def _trace(net: Simnet) -> Iterator[str]:
    for topic in TRACED:
        for delivery in net.read(topic):
            name = delivery.record.headers.get(Header.ID, b"").decode()
            yield f"{delivery.timestamp_ms} {topic}/{delivery.partition}/{delivery.offset} {name}"
