"""Tests for the projection of chain events into the portal's tables, on SQLite and on PostgreSQL."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any, Final, cast
from uuid import UUID

import pytest
from aiohttp import web
from sqlalchemy import func, inspect, select

from services.portal import artefacts
from services.portal.artefacts import FileFetcher
from services.portal.projection.claims import START, take_snapshot
from services.portal.projection.database import Database, empty_database, open_database
from services.portal.projection.fold import TakenMessage, fold_message, store_tip
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import read_account
from services.portal.projection.reads.clock import MIN_SPAN_BLOCKS, read_clock
from services.portal.projection.reads.conduct import read_conduct
from services.portal.projection.reads.queries import Part
from services.portal.projection.reads.standings import list_public_standings
from services.portal.projection.reads.story import find_newest, find_verdict, list_changes, read_story
from services.portal.projection.stages import KEPT_BLOCKS
from services.portal.projection.tables import METADATA, PREFIX, facts, files, stages, state
from services.portal.rebuild import rebuild
from services.portal.schemas import Page
from services.portal.settings import Settings
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import OWNER
from tests.kit.portal.databases import read_answers, run_postgresql, take
from tests.kit.portal.market import (
    CONTRIBUTOR,
    REWARD,
    SECONDS_PER_BLOCK,
    Facts,
    MarketChain,
    enter,
    find_task,
    name_operator,
    publish,
    register,
    settle,
)
from tests.kit.signing.values import make_evaluation
from zarathustra.chain.contract_releases import NEWEST, SEVENTH, Release
from zarathustra.core import events
from zarathustra.core.digests import evaluation_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ChainEvent
from zarathustra.core.formatting.explanations import MEANINGS, SEALED_MEANINGS
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header, TimedRecord
from zarathustra.core.types import (
    ZERO32,
    ZERO_ADDRESS,
    Address,
    Attempt,
    BlockHash,
    BlockNumber,
    Micro,
    ProjectId,
    SubmissionIndex,
    Wei,
)
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.lifecycle import Runtime, run_until_stopped
from zarathustra.runtime.settings import Secret

NOWHERE: Final[Mapping[str, Any]] = {"kafka_bootstrap_servers": "", "deployment_file": Path(), "ipfs_api_url": ""}


@pytest.fixture(scope="module")
def postgresql() -> Iterator[str]:
    with run_postgresql() as url:
        yield url


@pytest.fixture(params=["sqlite", "postgresql"])
def url(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    if request.param == "sqlite":
        return f"sqlite:///{tmp_path}/portal.sqlite"
    address: str = request.getfixturevalue("postgresql")
    return address


@pytest.fixture
async def database(url: str) -> AsyncIterator[Database]:
    """An empty database."""
    await empty_database(url)
    async with open_database(url) as found:
        yield found


@pytest.fixture
def chain() -> MarketChain:
    """A chain with three operators and one project. Submission 1 wins, 2 is worse, and 3 is only committed."""
    chain = MarketChain()
    chain.mine(register(*map(name_operator, range(3))), *publish())
    chain.mine(*enter(1, 1, Outcome.IMPROVED, 700_000), *enter(1, 2, Outcome.WORSE, 300_000))
    chain.mine(*enter(1, 3, Outcome.IMPROVED, 0)[:1])
    return chain


async def test_projection_of_a_full_history_matches_the_chain(database: Database, chain: MarketChain) -> None:
    await take(database, chain.records)
    async with database.read() as connection:
        project = await queries.find_project(connection, 1)
        leaders = await queries.list_leaders(connection, project, Part())
        stats = await queries.read_stats(connection)
        operators = await queries.list_operators(connection, Part())
    assert (project.status, project.champion_index, project.champion_score) == ("OPEN", 1, 700_000)
    assert project.pool_left == str(1_000 - REWARD)
    assert [(row.rank, row.submission.index, row.is_champion) for row in leaders.items] == [
        (1, 1, True),
        (2, 0, False),
        (3, 2, False),
    ]
    assert stats.submissions == {"COMMITTED": 1, "IMPROVED": 1, "WORSE": 1}
    assert sorted(one.work.evaluations for one in operators.items) == [0, 0, 3]


async def test_find_verdict_returns_the_task_of_a_settled_submission(database: Database, chain: MarketChain) -> None:
    """The settling transaction may also contain certificates for other submissions."""
    await take(database, chain.records)
    async with database.read() as connection:
        verdict = await find_verdict(connection, 1, 1)
        assert await find_verdict(connection, 1, 3) is None
    assert verdict is not None
    assert verdict.task_id == find_task(1, 1)


async def test_replaying_the_same_records_changes_nothing(database: Database, chain: MarketChain) -> None:
    await take(database, chain.records)
    async with database.read() as connection:
        before = await read_answers(database), await find_newest(connection)
    await take(database, chain.records)
    async with database.read() as connection:
        assert (await read_answers(database), await find_newest(connection)) == before


async def test_projection_is_the_same_for_single_and_batched_records(
    database: Database, chain: MarketChain, tmp_path: Path
) -> None:
    for record in chain.records:
        await take(database, [record])
    async with open_database(f"sqlite:///{tmp_path}/rebuilt.sqlite") as rebuilt:
        await take(rebuilt, chain.records)
        assert await read_answers(database) == await read_answers(rebuilt)


async def test_baseline_leads_again_after_a_reorg_removes_the_champion(database: Database, chain: MarketChain) -> None:
    chain.reorganise(5)
    await take(database, chain.records)
    async with database.read() as connection:
        project = await queries.find_project(connection, 1)
        changes = await list_changes(connection, after=0, limit=1_000)
    assert (project.champion_index, project.pool_left, project.submission_count) == (0, "1000", 1)
    assert [change.type for change in changes if change.is_retraction][-1] == "TaskSubmitted"


async def test_settled_submission_has_a_timeline(database: Database, chain: MarketChain) -> None:
    await take(database, chain.records)
    async with database.read() as connection:
        story = await read_story(connection, 1, 1, DEPLOYMENT.get_release)
        with pytest.raises(Invalid) as caught:
            await read_story(connection, 1, 9, DEPLOYMENT.get_release)
    assert [step.text for step in story.timeline][-4:] == [
        "attested 2 of 3 (66.6 % of the stake)",
        "certified",
        "posted",
        "settled: IMPROVED",
    ]
    assert story.timeline[0].seconds == 12.0
    assert caught.value.reason is Reason.NOT_FOUND


@pytest.mark.parametrize(("release", "costs_one_fee"), [(NEWEST, True), (SEVENTH, False)])
async def test_markets_release_decides_whether_a_failure_is_said_to_cost_one_fee(
    database: Database, chain: MarketChain, release: Release, costs_one_fee: bool
) -> None:
    chain.mine(*enter(1, 4, Outcome.WORSE, 0))
    await take(database, chain.records)
    async with database.read() as connection:
        story = await read_story(connection, 1, 4, lambda _project_id: release)
    assert story.explanation == (SEALED_MEANINGS if costs_one_fee else MEANINGS)[Outcome.WORSE]


async def test_queued_submission_has_a_forecast_based_on_earlier_evaluations(
    database: Database, chain: MarketChain
) -> None:
    chain.mine(*enter(1, 4, Outcome.IMPROVED, 0)[:2])
    await take(database, chain.records)
    last = chain.records[-1].timestamp_s
    async with database.write() as connection:
        await store_tip(connection, Header(BlockNumber(9), BlockHash(ZERO32), BlockHash(ZERO32), last))
    async with database.read() as connection:
        forecast = (await read_story(connection, 1, 4, DEPLOYMENT.get_release)).forecast
        assert (await read_story(connection, 1, 1, DEPLOYMENT.get_release)).forecast is None
    assert forecast is not None
    assert (forecast.ahead, forecast.evaluations) == (1, 3)
    assert forecast.usual_at.timestamp() == last + 2 * SECONDS_PER_BLOCK  # each evaluation took one block


async def test_snapshot_excludes_a_block_until_the_indexer_has_finished_it(
    database: Database, chain: MarketChain
) -> None:
    await take(database, chain.records)
    newest = max(one.record.block_number for one in chain.list_canonical() if isinstance(one.record, ChainEvent))
    places = []
    for number in (newest - 1, newest):
        async with database.write() as connection:
            await store_tip(connection, Header(BlockNumber(number), BlockHash(ZERO32), BlockHash(ZERO32), 0))
            places.append(await take_snapshot(connection, DEPLOYMENT, START))
    early, whole = places
    assert early is None
    assert whole is not None
    assert [one.about for one in whole.claims][:3] == ["the market", "project 1", "submission 0 of project 1"]
    assert len(whole.claims) == 1 + 1 + 4 + 3  # the count, the project, its submissions, the operators


async def test_operator_votes_abstentions_and_claims_are_counted(database: Database, chain: MarketChain) -> None:
    operator, task = name_operator(1), find_task(1, 1)
    others = events.Credited(CONTRIBUTOR, ZERO_ADDRESS, Wei(9))
    chain.mine([events.FeesClaimed(operator, 0, 3), events.Credited(OWNER, ZERO_ADDRESS, Wei(7))], [others])
    await take(database, chain.records)
    evaluation = replace(make_evaluation(name_operator(0)), task_id=task)
    vote = (task, Attempt(0), evaluation_hash(evaluation))
    messages = [
        (EvaluationProposed(evaluation, "r", bytes(65)), name_operator(0), 1_000),
        (AttestationSigned(*vote, True, operator, bytes(96), ""), operator, 5_000),
        (Abstained(*vote, operator, Reason.TIMEOUT.code), operator, 6_000),
        (Abstained(*vote, operator, "<script>"), operator, 7_000),
    ]
    async with database.write() as connection:
        for number, (message, sender, time_ms) in enumerate(messages):
            assert await fold_message(connection, TakenMessage(message, sender, UUID(int=number), time_ms))
    async with database.read() as connection:
        conduct = await read_conduct(connection, operator)
    assert {column.up_to_seconds: column.votes for column in conduct.lateness if column.votes} == {5: 1}
    assert {one.reason and one.reason.code: one.count for one in conduct.abstentions} == {"timeout": 1, None: 1}
    assert [one.amount for one in conduct.earnings] == ["7"]


async def test_batched_fee_claims_count_only_the_operators_own_credits(database: Database, chain: MarketChain) -> None:
    def credit(amount: int, token: Address = ZERO_ADDRESS) -> events.Credited:
        return events.Credited(OWNER, token, Wei(amount))

    first, second, idle = map(name_operator, range(3))
    reward = [events.RewardPaid(ProjectId(1), SubmissionIndex(1), OWNER, REWARD), credit(REWARD)]
    chain.mine(
        [
            *reward,
            events.FeesClaimed(idle, 0, 3),
            *(events.FeesClaimed(first, 0, 3), credit(1), credit(2, CONTRIBUTOR)),
            *(events.FeesClaimed(second, 0, 3), credit(4)),
            *(events.FeesClaimedIn(1, first, 0, 3), credit(8)),
            *reward,
        ]
    )
    await take(database, chain.records)
    async with database.read() as connection:
        conducts = [await read_conduct(connection, operator) for operator in (first, second, idle)]
    assert [[one.amount for one in conduct.earnings] for conduct in conducts] == [["9", "2"], ["4"], []]


async def test_paginated_lists_contain_every_entry_once(database: Database, chain: MarketChain) -> None:
    chain.mine(*enter(1, 4, Outcome.NOT_IMPROVED, 700_001))
    await take(database, chain.records)
    async with database.read() as connection:
        project = await queries.find_project(connection, 1)
        after, found = None, []
        while after is not None or not found:
            page = await queries.list_leaders(connection, project, Part(after, limit=1))
            found += [(row.rank, row.submission.index) for row in page.items]
            after = page.next
    assert found == [(1, 1), (2, 4), (3, 0), (4, 2)]


async def test_rebuild_empties_the_database_so_the_next_start_reads_everything_again(
    url: str, chain: MarketChain
) -> None:
    async with open_database(url) as first:
        await take(first, chain.records)
    await rebuild(Settings(**NOWHERE, database_url=Secret(url)), Runtime("portal"))
    async with open_database(url) as second:
        assert not any((await read_answers(second)).values())
        await take(second, chain.records)
    async with open_database(url) as third:
        assert all((await read_answers(third)).values())


async def test_processing_a_top_up_does_not_read_the_projects_history(database: Database, chain: MarketChain) -> None:
    """Anyone can top up a project with 1 wei any number of times, so a top-up must be cheap to process."""
    top_up: Facts = [events.ToppedUp(ProjectId(1), Wei(1), Wei(0))]
    chain.mine(*[top_up] * 200)
    await take(database, chain.records)
    before = await read_pool(database)
    async with database.write() as connection:  # corrupt the old events, so that rereading them fails
        await connection.execute(facts.update().where(facts.c.type == "ToppedUp").values(value=b"\xff"))
    taken = len(chain.records)
    chain.mine(top_up, [events.SubmissionCommitted(ProjectId(1), SubmissionIndex(4), CONTRIBUTOR, ZERO32)])
    await take(database, chain.records[taken:])
    assert await read_pool(database) == before + 1


async def read_pool(database: Database) -> int:
    async with database.read() as connection:
        return int((await queries.find_project(connection, 1)).pool_left)


@pytest.mark.parametrize("depth", [1, 100, 2 * KEPT_BLOCKS])
async def test_projection_matches_the_final_chain_after_a_reorg_below_retained_state(
    depth: int, tmp_path: Path
) -> None:
    chain = MarketChain()
    chain.mine(register(name_operator(0)), *publish())
    for number in range(3 * KEPT_BLOCKS):
        stake = events.OperatorStakeIncreased(name_operator(0), Wei(100 + number), Wei(1))
        chain.mine([events.ToppedUp(ProjectId(1), Wei(number), Wei(0)), stake])
    chain.reorganise(depth)
    chain.mine([events.ToppedUp(ProjectId(1), Wei(7), Wei(0))])
    async with open_database(f"sqlite:///{tmp_path}/a") as followed, open_database(f"sqlite:///{tmp_path}/b") as other:
        for start in range(0, len(chain.records), 50):
            await take(followed, chain.records[start : start + 50])
        await take(other, chain.list_canonical())
        assert await read_answers(followed) == await read_answers(other)
        async with followed.read() as connection:
            kept = (await connection.execute(select(stages.c.subject))).scalars().all()
        assert max(Counter(kept).values()) <= KEPT_BLOCKS + 1


async def test_new_file_is_fetched_before_slow_or_unavailable_ones_are_retried(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def find(cid: str) -> str:
        asked.append(cid)
        if cid == "slow":
            await asyncio.Future()
        if cid != "new":
            raise Retry(Reason.UNAVAILABLE, "nobody serves it")
        return cid

    async def add_project(number: int, metadata_cid: str) -> None:
        chain.records.clear()
        chain.mine(*publish(number, metadata_cid=metadata_cid))
        await take(database, chain.records)
        await keeper.fetch_missing()

    monkeypatch.setattr(artefacts, "PATIENCE_SECONDS", 0.0)
    monkeypatch.setattr(artefacts, "MAX_TOGETHER", 2)
    monkeypatch.setattr(artefacts, "FILE_SECONDS", 0.0)
    asked: list[str] = []
    chain, keeper = MarketChain(), FileFetcher(database, {METADATA: find}, Runtime("portal"), announce=lambda: None)
    await add_project(1, "slow")
    await add_project(2, "withheld")
    await add_project(3, "new")
    assert asked[-2:] == ["new", "withheld"]


async def test_write_does_not_wait_for_readers_that_exhaust_the_connection_pool(database: Database) -> None:
    async def read() -> None:
        async with database.read():
            await left.wait()

    left = asyncio.Event()
    readers = [asyncio.create_task(read()) for _ in range(50)]
    await asyncio.sleep(0)
    async with asyncio.timeout(5), database.write() as connection:
        assert await find_newest(connection) == 0
    left.set()
    await asyncio.gather(*readers)


async def test_write_reports_a_full_disk(tmp_path: Path, chain: MarketChain) -> None:
    async with open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database:
        async with database.write() as connection:
            await connection.exec_driver_sql("PRAGMA max_page_count = 1")  # the file cannot grow
        with pytest.raises(Retry, match=r"^store_full:"):
            await take(database, chain.records)


async def test_write_to_a_read_only_database_raises_retry(postgresql: str, chain: MarketChain) -> None:
    async with open_database(postgresql) as database:

        async def set_role(change: str) -> None:
            async with database.write() as connection:
                await connection.exec_driver_sql(f"ALTER ROLE portal {change}")  # for new connections

        await set_role("SET default_transaction_read_only = on")
        try:
            async with open_database(postgresql) as unwritable:
                with pytest.raises(Retry, match=r"^database_unreachable: .*read-only"):
                    await take(unwritable, chain.records)
        finally:
            await set_role("RESET default_transaction_read_only")


async def test_hosted_database_url_leaves_no_named_prepared_statements(postgresql: str, chain: MarketChain) -> None:
    """A connection pooler would lose named prepared statements."""
    address = postgresql.replace("postgresql", "postgres", 1) + "&sslmode=prefer&channel_binding=prefer"
    async with open_database(address) as database:
        await take(database, chain.records)
        async with database.read() as connection:
            assert not (await connection.exec_driver_sql("SELECT name FROM pg_prepared_statements")).all()


@pytest.mark.parametrize("prefixes", [["portal_"], ["portal5_"], ["portal6_"], ["portal7_"], ["portal_", "portal4_"]])
async def test_votes_stored_by_earlier_portal_versions_are_migrated_once(
    url: str, database: Database, chain: MarketChain, prefixes: list[str]
) -> None:
    """The data cannot be rebuilt: the bus drops votes after 14 days, and the metadata may be gone from IPFS."""
    vote = Abstained(find_task(1, 1), Attempt(0), ZERO32, name_operator(0), "timeout")
    columns = {"facts": "*", "files": "kind, cid, document"}
    await take(database, chain.records)
    async with database.write() as connection:
        assert await fold_message(connection, TakenMessage(vote, name_operator(0), UUID(int=1), 1_000))
        await connection.execute(files.insert().values(kind=METADATA, cid="m", document=b"{}"))
        for prefix, name in product(prefixes, columns):
            copied = f"CREATE TABLE {prefix}{name} AS SELECT {columns[name]} FROM {PREFIX}{name}"  # noqa: S608
            await connection.exec_driver_sql(copied)
    await empty_database(url)
    async with open_database(url) as emptied:
        await take(emptied, chain.records)
        async with emptied.write() as connection:
            assert [one.answer for one in (await read_story(connection, 1, 1, DEPLOYMENT.get_release)).votes] == [
                "abstain"
            ]
            assert await connection.scalar(select(files.c.cid)) == "m"
            names = await connection.run_sync(lambda sync: inspect(sync).get_table_names())
            for prefix, name in product(prefixes, columns):
                assert (prefix + name in names) == url.startswith("postgresql")
                await connection.exec_driver_sql(f"DROP TABLE IF EXISTS {prefix}{name}")


async def test_requeued_claims_rank_and_bond_follow_the_final_chain_after_a_reorg(database: Database) -> None:
    project, first, second = ProjectId(1), bytes([1]) * 32, bytes([2]) * 32
    chain = MarketChain()
    chain.mine(*publish(), [events.CompetitionOpened(project, ZERO32, 10, 20)])
    chain.mine(*([events.ModelRegistered(project, CONTRIBUTOR, commitment)] for commitment in (first, second)))
    chain.mine([events.HoldoutReleased(project, first, 30, 5)])
    chain.mine([events.ClaimMade(project, 1, CONTRIBUTOR, second, Micro(7))])
    chain.mine([events.ClaimMade(project, 2, CONTRIBUTOR, first, Micro(7))])
    chain.mine([events.ClaimEntered(project, 2, SubmissionIndex(1))], [events.ClaimRequeued(project, 2)])
    chain.mine([events.ClaimEnded(project, 2, CONTRIBUTOR, Outcome.UNREVEALED, False, Wei(30))])

    async def read() -> tuple[object, ...]:
        await take(database, chain.records)
        chain.records.clear()
        async with database.read() as connection:
            best = (await queries.find_project(connection, 1)).competition.best_claim
            page = await queries.list_claims(connection, 1, Part(limit=1))
            rest = await queries.list_claims(connection, 1, Part(page.next)) if page.next else Page((), None)
            (balance,) = (await read_account(connection, CONTRIBUTOR)).balances
        ranking = [one.number for one in (*page.items, *rest.items)]
        return ranking, best.number, best.submission_index, balance.locked, balance.lost

    assert await read() == ([2, 1], 1, None, "30", "30")
    chain.reorganise(1)
    assert await read() == ([2, 1], 2, None, "60", "0")
    chain.reorganise(1)
    assert await read() == ([2, 1], 2, 1, "60", "0")
    chain.reorganise(2)
    assert await read() == ([1], 1, None, "30", "0")


async def test_moved_claim_changes_its_author_and_rank_and_keeps_its_payer(database: Database) -> None:
    early, late, payer = (bytes([number]) * 20 for number in (1, 2, 3))
    chain = MarketChain()
    chain.mine(*publish(), [events.CompetitionOpened(1, ZERO32, 10, 20)])
    chain.mine(*([events.ModelRegistered(1, author, ZERO32)] for author in (early, late, payer)))
    chain.mine([events.HoldoutReleased(1, ZERO32, 30, 5), events.ClaimMade(1, 1, late, ZERO32, 7)])
    chain.mine([events.ClaimMade(1, 2, payer, ZERO32, 5)], [events.ClaimMoved(1, 2, late, ZERO32, 7, payer)])
    chain.mine([events.ClaimMoved(1, 2, early, ZERO32, 7, payer), events.BondAdded(1, 2, 30)])

    async def read() -> tuple[object, ...]:
        await take(database, chain.records)
        chain.records.clear()
        async with database.read() as connection:
            best = (await queries.find_project(connection, 1)).competition.best_claim
            accounts = [await read_account(connection, account) for account in (early, late, payer)]
        numbers = [[claim.number for claim in one.competitions[0].claims] for one in accounts]
        return best.number, numbers, accounts[2].balances[0].locked

    assert await read() == (2, [[2], [1], [2]], "60")
    chain.reorganise(1)
    assert await read() == (1, [[], [1, 2], [2]], "30")


async def test_only_the_latest_choice_and_payee_on_the_final_chain_count(database: Database) -> None:
    first, second, third = (bytes([number]) * 32 for number in (1, 2, 3))
    chain = MarketChain()
    chain.mine(*publish(), [events.CompetitionOpened(1, ZERO32, 10, 20), events.InvitationsRequired(1, 2)])
    for sequence, chosen in enumerate([(first, second), (third, ZERO32)], 1):
        chain.mine([events.ModelRegistered(1, CONTRIBUTOR, one) for one in chosen if one != ZERO32])
        payee = events.PayeeSet(1, CONTRIBUTOR, chosen[0][:20], sequence)
        chain.mine([events.EntriesChosen(1, CONTRIBUTOR, *chosen, sequence), payee])
    for count, payee in ((1, third[:20]), (2, first[:20])):
        await take(database, chain.records)
        chain.records.clear()
        async with database.read() as connection:
            project = await queries.find_project(connection, 1)
            (entry,) = (await read_account(connection, CONTRIBUTOR)).competitions
            (row,) = await list_public_standings(connection, project)
        assert project.competition.registered_models == entry.registered_models == row.models == count
        assert entry.payee == f"0x{payee.hex()}"
        chain.reorganise(2)


async def test_extended_deadline_moves_the_schedule_until_a_reorg_undoes_it(database: Database) -> None:
    chain = MarketChain()
    chain.mine(*publish(), [events.CompetitionOpened(1, ZERO32, 10, 20), events.GuaranteeOffered(1, 0, 5, 30)])
    chain.mine([events.DeadlineExtended(1, 2**32, 2**32 + 10, 2**32 + 20)])
    for deadline in (2**32, 10):
        await take(database, chain.records)
        chain.records.clear()
        async with database.read() as connection:
            shown = (await queries.find_project(connection, 1)).competition
        dates = shown.deadline, shown.release_from, shown.release_until
        assert [date.timestamp() for date in dates] == [deadline, deadline + 10, deadline + 20]
        chain.reorganise(1)


async def test_two_portals_on_one_postgresql_store_each_event_once(postgresql: str, chain: MarketChain) -> None:
    await empty_database(postgresql)
    async with open_database(postgresql) as one, open_database(postgresql) as other:
        for record in chain.records:
            await asyncio.gather(take(one, [record]), take(other, [record]))
        async with one.read() as connection:
            assert await find_newest(connection) == await connection.scalar(select(func.count()).select_from(facts))
            assert len(await list_changes(connection, 0, 1_000)) == len(chain.records)


async def test_event_from_a_newer_release_is_listed_and_does_not_stop_the_projection(
    database: Database, chain: MarketChain
) -> None:
    settled, later = chain.records, cast(Outcome, 99)
    chain.mine(settle(1, 1, later, 0))
    await take(database, settled)
    async with database.read() as connection:
        assert (await read_story(connection, 1, 1, DEPLOYMENT.get_release)).submission.outcome != later
        assert (await list_changes(connection, 0, 1_000))[-1].data.keys() == {"event"}


async def test_rebuild_runs_while_a_service_holds_the_http_port(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/new"
    async with serve_http(web.Application(), "127.0.0.1:0") as port:
        settings = Settings(**NOWHERE, database_url=Secret(url), http_listen=f"127.0.0.1:{port}")
        await run_until_stopped("portal", settings, rebuild)
    async with open_database(url) as opened:
        assert not any((await read_answers(opened)).values())


async def test_outage_does_not_lengthen_the_block_time(tmp_path: Path) -> None:
    chain = MarketChain()
    chain.mine(*publish())
    for _ in range(MIN_SPAN_BLOCKS):
        chain.mine([])
    chain.mine([events.ToppedUp(ProjectId(1), Wei(7), Wei(0))])
    async with open_database(f"sqlite:///{tmp_path}/a") as database:
        await take(database, chain.records)
        async with database.write() as connection:
            await connection.execute(state.update().values(block_number=1_000, block_ms=4 * 10**12))
            assert (await read_clock(connection)).block_seconds == SECONDS_PER_BLOCK


async def test_pause_after_the_deployment_does_not_lengthen_a_young_chains_block_time(tmp_path: Path) -> None:
    chain = MarketChain()
    chain.mine(*publish(1))
    early = [TimedRecord(timed.record, timed.timestamp_s - 600) for timed in chain.records]
    chain.mine(*publish(2), *publish(3), *publish(4))
    async with open_database(f"sqlite:///{tmp_path}/a") as database:
        await take(database, early + chain.records[len(early) :])
        async with database.write() as connection:
            await connection.execute(
                state.update().values(block_number=8, block_ms=1_000 * chain.records[-1].timestamp_s)
            )
            assert (await read_clock(connection)).block_seconds == SECONDS_PER_BLOCK


async def test_few_missed_slots_do_not_lengthen_the_block_time(tmp_path: Path) -> None:
    chain = MarketChain()
    chain.mine(*publish())
    async with open_database(f"sqlite:///{tmp_path}/a") as database:
        await take(database, chain.records)
        async with database.write() as connection:
            later = {"block_number": 1_002, "block_ms": 1_000 * chain.records[-1].timestamp_s + 12_200_000}
            await connection.execute(state.update().values(**later))
            assert (await read_clock(connection)).block_seconds == SECONDS_PER_BLOCK
