"""Tests that the portal's view of a competition matches the Holdout contract after every step."""

import json
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import datetime
from html import unescape
from pathlib import Path
from typing import TypeVar

import msgspec
import pytest
import pytest_asyncio

from services.portal.agreement import find_differences
from services.portal.projection.actions import Action
from services.portal.projection.claims import START, take_snapshot
from services.portal.projection.database import Database, open_database
from services.portal.schemas import (
    AccountSummary,
    Claim,
    Competition,
    Entry,
    Health,
    LeaderboardRow,
    OwnerRecord,
    Page,
    Project,
    Standing,
    Submission,
)
from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.holdout import GUARANTEED, PRIZE
from tests.kit.chain.market import BOND, TestMarket, Verdict
from tests.kit.portal.competition import MODEL, ON_TEST_SET, RATE, PublishedCompetition
from tests.kit.portal.live import open_live_site
from tests.kit.portal.site import Site
from tests.kit.scoring.holdout import TEST_SET
from tests.kit.waiting import until
from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.competition import Details, Phase
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import FORMAT as REPORT_FORMAT
from zarathustra.formats.report import REPORT_KEYS
from zarathustra.starter_kit.prize import OWN_ENTRY

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

T = TypeVar("T")


@dataclass
class Portal:
    """A portal that follows a market, in which project 1 is a competition."""

    market: TestMarket
    site: Site
    database: Database

    async def get(self, path: str, answer: type[T]) -> T:
        return msgspec.json.decode((await self.site.ask(path))[2], type=answer)

    async def read(self, path: str) -> str:
        status, _, body = await self.site.ask(path)
        assert status == 200, body
        return body.decode()

    async def read_bonds(self, author: Sender) -> tuple[int, int]:
        """Return the totals of an account's locked and lost bonds."""
        summary = await self.get(f"/v1/accounts/0x{author.address.hex()}", AccountSummary)
        return sum(int(one.locked) for one in summary.balances), sum(int(one.lost) for one in summary.balances)

    async def expect(self, phase: Phase) -> Project:
        """Wait for the newest block, and check that portal and contract agree on phase, times and claims."""
        head = await fetch_head(self.market.rpc)

        async def has_head() -> bool:
            health = await self.get("/v1/health", Health)
            return (health.block, health.records_behind) == (head.number, 0)

        await until(has_head)
        await self.site.wait_for("/v1/projects/1", '"measure":{')
        project, reader = (
            await self.get("/v1/projects/1", Project),
            HoldoutReader(self.market.rpc, self.market.deployment),
        )
        shown, stored = project.competition, await reader.fetch_competition(1)
        assert Phase[shown.phase] is stored.phase is phase
        for name in ("deadline", "release_from", "claims_until", "turn_until"):
            assert to_seconds(getattr(shown, name)) == getattr(stored, name), name
        claims = sorted((await self.get("/v1/projects/1/claims", Page[Claim])).items, key=lambda one: one.number)
        assert [(one.status, int(one.locked), one.gain, to_seconds(one.registered_at)) for one in claims] == [
            (one.status.name, one.bond, one.gain, one.registered_at) for one in await reader.fetch_claims(1)
        ]
        async with self.database.write() as connection:
            snapshot = await take_snapshot(connection, self.market.deployment, START)
        assert "competition 1" in [one.about for one in snapshot.claims]
        assert await find_differences(self.market.rpc, snapshot) == []
        offers = (await self.get("/v1/offers", Page[Project])).items
        assert bool(offers) == (phase is Phase.REGISTRATION)
        self._compare_details(shown, stored.details)
        if project.status == "OPEN" and phase not in (Phase.CHECKING, Phase.VERIFICATION):  # nothing is reserved
            funds = await self.market.reader.fetch_stored_project(1)
            assert (int(project.pool_left), int(project.budget_left)) == (funds.pool_free, funds.budget_free)
        assert (OWN_ENTRY in unescape(await self.read("/projects/1/rules"))) != phase.is_over
        for tab in ("", "/leaderboard", "/manage", "/brief"):
            await self.read(f"/projects/1{tab}")
        return project

    def _compare_details(self, shown: Competition, details: Details) -> None:
        numbers = (shown.version, int(shown.guaranteed), to_seconds(shown.cancel_until), shown.checks)
        assert numbers == (details.version, details.guaranteed, details.cancel_until, details.checks)
        assert to_seconds(shown.release_until) == details.release_until
        assert not details.ending or shown.ending == details.ending.name

    async def list_due(self, account: Sender) -> list[str]:
        actions = await self.get(f"/v1/accounts/0x{account.address.hex()}/actions", list[Action])
        return [one.kind for one in actions if one.is_due]

    async def read_record(self) -> OwnerRecord:
        return (await self.get(f"/v1/accounts/0x{self.market.owner.address.hex()}", AccountSummary)).record


def to_seconds(at: datetime | None) -> int:
    return 0 if at is None else int(at.timestamp())


@pytest_asyncio.fixture
async def portal(market: TestMarket, tmp_path: Path) -> AsyncIterator[Portal]:
    async with (
        open_live_site(tmp_path, market.rpc, market.deployment, market.artefacts) as site,
        open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database,
    ):
        yield Portal(market, site, database)


async def test_portal_matches_the_contract_through_silent_false_and_true_claims(
    market: TestMarket, portal: Portal
) -> None:
    silent, liar, winner, tied = market.contributor, *market.operators[1:]
    competition = await PublishedCompetition.create(market)
    await portal.expect(Phase.NONE)
    await competition.open()
    for author in (silent, liar, winner):
        await competition.register(author, MODEL)
    await competition.skip_to((await competition.fetch()).deadline - 100)
    await competition.register(tied, MODEL)
    project = await portal.expect(Phase.REGISTRATION)
    assert (project.test_data, project.competition.registered_models) == ("HIDDEN", 4)
    assert (project.score_to_beat, project.winners) == (None, 1)
    await competition.skip_to((await competition.fetch()).deadline)
    await portal.expect(Phase.AWAITING_TEST_SET)
    assert (await portal.site.ask("/projects/1/files/test-set.safetensors"))[0] == 404

    await competition.release()
    for author, gain in ((tied, 50_000), (winner, 50_000), (liar, 80_001), (silent, 90_000)):
        await competition.claim(author, MODEL, gain)
    await portal.expect(Phase.CLAIMS)
    assert (await portal.site.ask("/projects/1/files/test-set.safetensors"))[2] == TEST_SET
    assert await portal.read_bonds(liar) == (BOND, 0)
    first = await portal.get("/v1/projects/1/claims?limit=3", Page[Claim])
    rest = await portal.get(f"/v1/projects/1/claims?after={first.next}", Page[Claim])
    assert [one.number for one in (*first.items, *rest.items)] == [4, 3, 2, 1]

    await competition.skip_to((await competition.fetch()).claims_until)
    await portal.expect(Phase.TURN)
    assert "It is your turn" in await portal.read(f"/accounts/0x{silent.address.hex()}")
    await competition.skip_to((await competition.fetch()).turn_until)
    await competition.send("skip")
    await portal.expect(Phase.TURN)
    await competition.enter(liar, MODEL)
    await competition.certify(80_000)
    await portal.expect(Phase.VERIFICATION)
    await competition.send("settle")
    await portal.expect(Phase.TURN)
    page = await portal.read("/projects/1/submissions/1")
    assert "claimed a gain of at least 160.002 in RMSE, but the test set proves only 160." in page
    assert "claim failed" in page
    assert "bond comes back" not in page
    (entry,) = (await portal.get(f"/v1/accounts/0x{liar.address.hex()}/submissions", Page[Entry])).items
    assert entry.submission.payer == f"0x{market.deployment.holdout.hex()}"
    assert int(entry.lost) == BOND  # the market kept only the fee

    await competition.enter(winner, MODEL)
    await competition.certify(50_000)
    await competition.send("settle")
    await competition.send("refund", 2)
    won = (await portal.expect(Phase.WON)).competition.winner
    assert (won.champion_score, won.gain_lower_bound, int(won.reward)) == (ON_TEST_SET, 50_000, 50_000 * RATE)
    page = await portal.read("/projects/1/leaderboard")
    assert "1,260" in page  # the winner's RMSE: a score of −0.63, on a target that was divided by 2,000
    assert re.findall(r'<span class="badge (?:won|standing|failed)">([^<]+)', page) == [
        *("won", "verified winner"),
        *("not revealed", "false"),
    ]
    standings = (await portal.get("/v1/projects/1/ranking", Page[Standing])).items
    assert [(row.account, row.place, row.source) for row in standings] == [
        (f"0x{author.address.hex()}", place, source)
        for author, place, source in (
            (winner, 1, "OPERATORS"),
            (liar, 2, "OPERATORS"),
            (tied, 3, "CLAIM"),
            (silent, None, "NONE"),
        )
    ]
    assert "champion.onnx" in await portal.read("/models")
    bonds = [await portal.read_bonds(author) for author in (silent, liar, winner, tied)]
    assert bonds == [(0, BOND), (0, BOND), (0, 0), (BOND, 0)]
    ranked = (await portal.get("/v1/projects/1/leaderboard", Page[LeaderboardRow])).items
    assert [row.submission.index for row in ranked] == [1, 2]

    await reorganise(market.rpc, 2)
    await mine(market.rpc)
    assert (await portal.expect(Phase.VERIFICATION)).competition.winner is None
    assert await portal.read_bonds(winner) == (BOND, 0)


async def test_pause_restarts_the_turn_and_an_overturned_verdict_leaves_no_winner(
    market: TestMarket, portal: Portal
) -> None:
    competition, author = await PublishedCompetition.create(market, dispute_blocks=50), market.contributor
    await competition.open()
    await competition.register(author, MODEL)
    await competition.release()
    await competition.claim(author, MODEL, 50_000)
    await competition.skip_to((await competition.fetch()).claims_until + 1)
    administration = SendingContract(market.owner, market.deployment.get_contract(abi.ADMINISTRATION))
    ends = [(await portal.expect(Phase.TURN)).competition.turn_until]
    for function in ("pause", "unpause"):
        await administration.send(function)
        ends.append((await portal.expect(Phase.TURN)).competition.turn_until)
    assert ends[0] < ends[2] < ends[1]

    await competition.enter(author, MODEL)
    task = await market.open_task()
    await competition.certify(50_000)
    assert (await portal.expect(Phase.VERIFICATION)).competition.winner is None
    await market.center.dispute(task.task_id, bond=(await market.reader.fetch_limits()).dispute_bond)
    await market.center.resolve(task.task_id, is_overturned=True)
    await competition.send("settle")
    await portal.expect(Phase.NO_WINNER)
    assert await portal.read_bonds(author) == (0, BOND)
    assert "The verdict was overturned" in await portal.read("/projects/1/submissions/1")


async def test_portal_follows_a_guaranteed_prize_through_failures(market: TestMarket, portal: Portal) -> None:
    broken, winner, idle = market.contributor, *market.operators[1:3]
    competition = await PublishedCompetition.create(market, has_prize=True, dispute_blocks=0)
    await competition.open(guaranteed=GUARANTEED)
    for author in (broken, winner, idle):
        await competition.register(author, MODEL)
    await competition.release(passes_check=False)
    await market.certify(Verdict(Code.UNAVAILABLE, 0, 0))
    await portal.expect(Phase.CHECKING)
    assert "cannot be called off any more" in await portal.read("/projects/1/manage")
    assert await portal.list_due(idle) == ["SETTLE"]
    await competition.send("settle")
    await portal.expect(Phase.AWAITING_TEST_SET)
    assert await portal.list_due(market.owner) == ["RELEASE_TEST_SET"]

    await competition.release(passes_check=False)
    await competition.certify(0, margin=0)
    await competition.send("settle")
    await competition.claim(broken, MODEL, 90_000)
    await competition.claim(winner, MODEL, 50_000)
    prize = (await portal.expect(Phase.CLAIMS)).competition.prize
    assert (prize.is_estimate, prize.payouts[-1].score) == (False, ON_TEST_SET + 100_000)
    assert "It passed: operators have the test set" in await portal.read("/projects/1/submissions/2")
    await competition.end_claim_period()
    await competition.enter(broken, MODEL)
    await market.certify(Verdict(Code.EVALUATOR_FAILED, 0, 0))
    await competition.send("settle")
    await portal.expect(Phase.TURN)

    await competition.enter(winner, MODEL)
    report = {**dict.fromkeys(REPORT_KEYS), "format": REPORT_FORMAT, "bound": "plain", "confidenceBound": -1}
    report_cid = await market.artefacts.add(json.dumps(report).encode())
    await market.certify(Verdict(Code.VALID, ON_TEST_SET, ON_TEST_SET + 50_000, 50_000, report_cid=report_cid))
    await competition.send("settle")
    project = await portal.expect(Phase.WON)
    assert int(project.paid) == int(prize.payouts[2].amount) == PRIZE * 3 // 4
    await portal.site.wait_for("/projects/1/manage", "This win may be luck")
    listed = await portal.get("/v1/projects/1/submissions", Page[Submission])
    assert [one.index for one in listed.items] == [4, 3, 0]
    board = (await portal.read("/projects/1/leaderboard")).partition("<tbody>")[2].partition("</tbody>")[0]
    rows = [" ".join(re.sub(r"<[^>]*>|0x\w+…\w+", " ", row).split()) for row in board.split("</tr>")[:-1]]
    assert rows[:2] == ["1 1,300 100 verified winner Claim 2", "Baseline 1,400 – verified"]
    assert sorted(rows[2:]) == ["– – No score 1 model", "– – No score claim failed Claim 1"]
    (entry,) = (await portal.get(f"/v1/accounts/0x{winner.address.hex()}", AccountSummary)).competitions
    assert (entry.rank, entry.prize) == (1, project.paid)
    record = await portal.read_record()
    assert (record.paid, record.running, record.prizes[0].paid) == (1, 0, project.paid)


@pytest.mark.parametrize("ending", ["WITHHELD", "CANCELLED", "NO_ENTRIES"])
async def test_owners_record_says_why_a_guaranteed_prize_was_not_paid(
    market: TestMarket, portal: Portal, ending: str
) -> None:
    competition = await PublishedCompetition.create(market, has_prize=True)
    await competition.open(guaranteed=GUARANTEED)
    if ending != "NO_ENTRIES":
        await competition.register(market.contributor, MODEL)
    if ending == "CANCELLED":
        await market.owner_market.close_project(competition.project_id)
    await competition.skip_to((await competition.fetch()).details.release_until)
    if ending == "WITHHELD":
        await competition.send("skip")
    shown, record = (await portal.expect(Phase.NO_WINNER)).competition, await portal.read_record()
    forfeited = GUARANTEED if ending == "WITHHELD" else 0
    assert (shown.ending, int(shown.forfeited), int(record.prizes[0].forfeited)) == (ending, forfeited, forfeited)
    counts = {"WITHHELD": record.withheld, "CANCELLED": record.cancelled, "NO_ENTRIES": record.unwon}
    assert counts == {name: name == ending for name in counts}
