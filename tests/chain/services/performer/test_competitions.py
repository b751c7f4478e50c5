"""Tests that the keeper ends every claim and pays out every bond of the Holdout, without useless transactions."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace

from services.performer.competitions import MAX_REFUNDS, REORG_BLOCKS, CompetitionWatcher
from services.performer.keeper import Keeper, KeeperPorts
from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.holdout import (
    GUARANTEED,
    PASSED,
    REGISTRATION_S,
    BareCompetition,
    make_prize_params,
    open_competition,
)
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import BOND, IMPROVED, OPERATOR_KEYS, TestMarket, Verdict, make_params
from tests.kit.metrics import count
from tests.kit.waiting import until
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.holdout import HoldoutContract
from zarathustra.chain.nodes.answers import Call, HistoryPruned
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.operator_sender import HoldoutCall
from zarathustra.chain.sealing import SealReader
from zarathustra.core import events
from zarathustra.core.competition import Ending, Phase
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import ZERO32, BlockNumber, OperatorId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

KEEPER = 3  # an operator's key that sends nothing else here
TRUE_GAIN = IMPROVED.gain_lower_bound


@dataclass
class Watch:
    """A `CompetitionWatcher` that the test advances block by block, as the keeper would."""

    market: TestMarket
    watcher: CompetitionWatcher

    @classmethod
    def start(cls, market: TestMarket) -> Watch:
        return cls(market, CompetitionWatcher(market.rpc, market.deployment, market.task_sender(KEEPER).holdout))

    async def find_due(self) -> list[HoldoutCall]:
        head = await self.market.tasks.fetch_block_number()
        await self.watcher.discover(await self.market.reader.fetch_unfinished_ids(), head)
        return await self.watcher.find_due(await self.watcher.poll(head))

    async def step(self) -> list[str]:
        """Send the calls that are due, and return their function names."""
        calls = await self.find_due()
        for call in calls:
            assert await self.watcher.sender.send(call) is not None
        return [call.function for call in calls]


@asynccontextmanager
async def run_keeper(market: TestMarket) -> AsyncIterator[Metrics]:
    clock, stop, metrics = BlockClock(market.tasks.fetch_block_number, poll_seconds=0.01), asyncio.Event(), Metrics("k")
    sender = market.task_sender(KEEPER)
    ports = KeeperPorts(
        reader=market.tasks,
        market=market.reader,
        sets=SealReader(market.rpc, market.deployment),
        clock=clock,
        sender=sender,
        operator_id=OperatorId(bytes(20)),  # not in the set, so it waits for nobody's turn
        artefacts=market.artefacts,
        competitions=CompetitionWatcher(market.rpc, market.deployment, sender.holdout),
    )
    running = asyncio.gather(clock.run(stop), Keeper(ports, metrics).run(stop, sweep_blocks=5))
    try:
        yield metrics
    finally:
        stop.set()
        await running


async def mine_until(market: TestMarket, condition: Callable[[], Awaitable[bool]]) -> None:
    async def mine_and_check() -> bool:
        await mine(market.rpc)
        return await condition()

    await until(mine_and_check)


async def claim_all(market: TestMarket, *gains: int) -> BareCompetition:
    """Open a competition with one claim per gain. Claim n is for the contributor's model `bafk<n>`."""
    competition = await open_competition(market, replace(make_params(), dispute_blocks=5, reveal_blocks=30))
    for number in range(1, len(gains) + 1):
        await competition.register(market.contributor, f"bafk{number}")
    await competition.release()
    for number, gain in enumerate(gains, start=1):
        await competition.claim(market.contributor, f"bafk{number}", gain)
    return competition


async def read_facts(market: TestMarket) -> list[events.Fact]:
    """Return all contract events, decoded as the indexer does."""
    head = await market.tasks.fetch_block_number()
    spans = ChainScanner(market.rpc, market.deployment).scan_final(BlockNumber(0), head)
    records = [timed.record async for span in spans for timed in span.records]
    return [record.fact for record in records if isinstance(record, events.ChainEvent)]


async def test_keeper_settles_every_kind_of_claim(market: TestMarket) -> None:
    competition = await claim_all(market, TRUE_GAIN + 3, TRUE_GAIN + 2, TRUE_GAIN + 1, TRUE_GAIN, TRUE_GAIN - 1)
    author, holdout = market.contributor, market.deployment.holdouts[0].address

    async def reach_turn(number: int) -> None:
        async def is_reached() -> bool:
            return (await competition.fetch()).best == number

        async with run_keeper(market):  # a new process each time
            await mine_until(market, is_reached)

    async def is_paid() -> bool:
        return await market.reader.fetch_balance(holdout) == 0

    await competition.end_claim_period()
    await competition.skip_to((await competition.fetch()).turn_until)
    await reach_turn(2)
    await competition.enter(author, None)
    await reach_turn(3)
    await competition.enter(author, "bafk3")
    await market.certify(IMPROVED)
    await reach_turn(4)
    await competition.enter(author, "bafk4")
    await market.certify(IMPROVED)
    async with run_keeper(market) as metrics:
        await mine_until(market, is_paid)

    facts = await read_facts(market)
    ended = [(fact.outcome, fact.lost) for fact in facts if isinstance(fact, events.ClaimEnded)]
    assert ended == [*[(Outcome.UNREVEALED, BOND)] * 2, (Outcome.NOT_IMPROVED, BOND), (Outcome.IMPROVED, 0)]
    assert {(fact.number, fact.amount) for fact in facts if isinstance(fact, events.ClaimRefunded)} == {
        (4, BOND),
        (5, BOND),
    }
    assert [fact.contributor for fact in facts if isinstance(fact, events.RewardPaid)] == [author.address]
    assert count(metrics, "keeper_transactions_total", call="settle") == 1
    assert (await competition.fetch()).phase is Phase.WON


async def test_continuous_project_costs_the_watcher_one_call(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    methods = []

    async def note(calls):
        methods.extend(call.method for call in calls)

    rpc, head = HookedRpc(market.rpc, before=note), await market.tasks.fetch_block_number()
    watcher = CompetitionWatcher(rpc, market.deployment, market.task_sender(KEEPER).holdout)
    await watcher.discover(await market.reader.fetch_unfinished_ids(), head)
    assert [await watcher.poll(head), await watcher.poll(head)] == [{}, {}]
    assert methods == ["eth_call"]


async def test_watcher_whose_last_block_is_pruned_reads_all_competitions_again(market: TestMarket) -> None:
    async def prune(calls: Sequence[Call]) -> None:
        if any(call.method == "eth_getLogs" for call in calls):
            raise HistoryPruned("pruned history unavailable")

    rpc = HookedRpc(market.rpc, before=prune)
    watch = Watch(market, CompetitionWatcher(rpc, market.deployment, market.task_sender(KEEPER).holdout))
    await watch.find_due()
    competition = await claim_all(market, TRUE_GAIN)
    head = await market.tasks.fetch_block_number()
    await watch.watcher.discover(await market.reader.fetch_unfinished_ids(), head)
    assert list(await watch.watcher.poll(head)) == [competition.project_id]


async def test_keeper_closes_a_competition_without_claims_at_its_end(market: TestMarket) -> None:
    blocks = REGISTRATION_S // 12 + 30
    end = BlockNumber(await market.tasks.fetch_block_number() + blocks)
    competition = await open_competition(market, replace(make_params(), open_until=end))
    await mine(market.rpc, blocks - 30)

    async def is_closed() -> bool:
        return (await market.reader.fetch_stored_project(competition.project_id)).status is ProjectStatus.CLOSED

    async with run_keeper(market):
        await mine_until(market, is_closed)
    assert await market.operators[KEEPER].fetch_next_nonce() == 1


async def test_claim_made_after_keeper_startup_is_skipped_once_after_its_turn_ends(
    market: TestMarket,
) -> None:
    watch = Watch.start(market)
    assert await watch.step() == []
    competition = await claim_all(market, TRUE_GAIN)
    assert await watch.step() == []
    await competition.end_claim_period()
    assert await watch.step() == []

    await competition.skip_to((await competition.fetch()).turn_until)
    [skip] = await watch.find_due()
    assert await Watch.start(market).step() == ["skip"]
    assert await watch.watcher.sender.send(skip) is None
    assert await watch.step() == ["sweep"]

    await market.rpc.call("anvil_setBalance", format_data(market.deployment.holdouts[0].address), "0x1")
    assert await watch.step() == []  # dust alone causes no transaction


async def test_keeper_repeats_the_closing_calls_after_a_reorg(market: TestMarket) -> None:
    competition, watch = await claim_all(market, TRUE_GAIN), Watch.start(market)
    await competition.end_claim_period()
    await competition.skip_to((await competition.fetch()).turn_until)
    assert [await watch.step(), await watch.step()] == [["skip"], ["sweep"]]
    await reorganise(market.rpc, 2)
    assert [await watch.step(), await watch.step()] == [["skip"], ["sweep"]]

    await mine(market.rpc, REORG_BLOCKS + 2)
    assert [await watch.step(), await watch.step()] == [[], []]
    assert await watch.watcher.poll(await market.tasks.fetch_block_number()) == {}


async def test_claims_are_refunded_page_by_page_despite_an_author_that_burns_gas(
    market: TestMarket,
) -> None:
    competition, burner = await open_competition(market, replace(make_params(), dispute_blocks=0)), market.operators[1]
    claims = [(burner, "bafk"), *((market.contributor, f"bafk{number}") for number in range(MAX_REFUNDS + 1))]
    await competition.register(*claims[0])  # the earliest registration wins a tie
    entries = [(author.address, competition.commit(author.address, model)) for author, model in claims]
    await HoldoutContract(market.owner, market.deployment).register_many(competition.project_id, entries)
    await competition.release()
    await competition.claim(*claims[0], TRUE_GAIN)
    await asyncio.gather(*(competition.claim(*claim, TRUE_GAIN) for claim in claims[1:]))
    await competition.end_claim_period()
    await competition.enter(*claims[0])
    await market.certify(IMPROVED)
    await market.rpc.call("anvil_setCode", format_data(burner.address), "0x5b600056")  # an endless loop

    watch = Watch.start(market)
    assert await watch.step() == ["settle"]
    assert [len(await watch.step()) for _ in range(5)] == [MAX_REFUNDS - 1, 0, 2, 0, 0]
    bonds = [claim.bond for claim in await competition.reader.fetch_claims(competition.project_id)]
    assert bonds == [BOND, *[0] * (MAX_REFUNDS + 1)]


# ---- competitions with a guaranteed prize


async def open_guaranteed(market: TestMarket) -> BareCompetition:
    """Open a competition with a guaranteed prize, in which the contributor registers the model `bafk1`."""
    competition = await open_competition(market, guaranteed=GUARANTEED)
    await competition.register(market.contributor, "bafk1")
    return competition


async def test_keeper_forfeits_the_guarantee_of_an_owner_who_never_releases(market: TestMarket) -> None:
    watch = Watch.start(market)
    assert await watch.step() == []
    competition = await open_guaranteed(market)
    assert await watch.step() == []
    await mine(market.rpc, REORG_BLOCKS + 1)  # only its deadline can bring the competition back now
    assert [await watch.step(), await watch.step()] == [[], []]
    assert await watch.watcher.poll(await market.tasks.fetch_block_number()) == {}

    await competition.skip_to((await competition.fetch()).details.release_until)
    assert await watch.step() == ["skip"]

    ended = [fact for fact in await read_facts(market) if isinstance(fact, events.CompetitionEnded)]
    assert ended == [events.CompetitionEnded(competition.project_id, Ending.WITHHELD, GUARANTEED)]


async def test_keeper_settles_a_failed_check_and_then_the_one_that_opens_the_claims(market: TestMarket) -> None:
    competition, watch = await open_guaranteed(market), Watch.start(market)
    for verdict, phase in ((Verdict(Code.UNAVAILABLE, 0, 0), Phase.AWAITING_TEST_SET), (PASSED, Phase.CLAIMS)):
        await competition.release(passes_check=False)
        assert await watch.step() == []
        await market.certify(verdict)
        assert (await watch.step(), (await competition.fetch()).phase) == (["settle"], phase)


async def test_keeper_prolongs_a_turn_in_which_no_task_can_open(market: TestMarket) -> None:
    competition, watch = await open_guaranteed(market), Watch.start(market)
    await competition.release()
    await competition.claim(market.contributor, "bafk1", TRUE_GAIN)
    await competition.end_claim_period()
    for keys in OPERATOR_KEYS[:2]:
        await market.governance.deregister_operator(keys.operator_id)
    await market.governance.seal_operator_set()
    await competition.skip_to((await competition.fetch()).turn_until)

    assert [await watch.step(), await watch.step()] == [["prolong"], []]
    assert (await competition.fetch()).turn_until > (await fetch_head(market.rpc)).timestamp_s


async def test_keeper_does_not_pay_to_prolong_a_competition_whose_baseline_is_withheld(market: TestMarket) -> None:
    params, holdout = make_prize_params(), HoldoutContract(market.owner, market.deployment)
    project_id = await market.owner_market.create_project(params, gate=market.deployment.holdouts[0].address)
    deadline = (await fetch_head(market.rpc)).timestamp_s + REGISTRATION_S
    await holdout.open_with_guarantee(project_id, ZERO32, deadline, GUARANTEED, params)
    competition = BareCompetition(market, project_id, ZERO32)
    await competition.register(market.contributor, "bafk1")
    await competition.skip_to((await competition.fetch()).details.release_until)

    assert await Watch.start(market).step() == []
    assert await holdout.send_if_due("prolong", project_id)


async def test_keeper_gives_a_claim_six_tasks_and_then_forfeits_its_bond(market: TestMarket) -> None:
    competition = await open_guaranteed(market)
    await competition.release()
    await competition.claim(market.contributor, "bafk1", TRUE_GAIN)
    await competition.end_claim_period()
    await competition.enter(market.contributor, "bafk1")
    place, sender = (competition.project_id, (await competition.fetch()).index), market.task_sender(KEEPER)

    left = []
    while await market.tasks.fetch_open_tasks():
        left.append(
            (await competition.reader.fetch_tasks_left(*place), await market.reader.fetch_is_extension_due(*place))
        )
        task = await market.open_task()
        await mine(market.rpc, task.deadline - task.seed_block)
        await sender.expire_task(task.task_id)
        await sender.advance(competition.project_id, 1)

    assert left == [(6, False), (5, False), (4, False), (3, False), (2, True), (1, True)]
    watch = Watch.start(market)
    assert [await watch.step(), await watch.step()] == [["settle"], ["sweep"]]
    [ended] = [fact for fact in await read_facts(market) if isinstance(fact, events.ClaimEnded)]
    assert (ended.outcome, ended.lost) == (Outcome.EXPIRED, BOND)
