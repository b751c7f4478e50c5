"""Tests the client's side of free entry against a real relayer that works, refuses, stalls or is gone."""

import re
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest
import pytest_asyncio

from tests.kit.chain.anvil import until_mined
from tests.kit.chain.competition import BAD, BEST, GOOD, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import ETHER, TestMarket
from tests.kit.entrants import Entrants
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    LABELS,
    RELAYER,
    RunningRelayer,
    let_the_relayer_win,
    release_with_real_check,
    run_relayer,
)
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.relaying.responses import Baseline
from zarathustra.sdk.competitions.entrant import entering, registrar, relay
from zarathustra.sdk.competitions.entrant.entry_lists import fetch_entered_projects, fetch_entry_list
from zarathustra.sdk.competitions.late_scores import fetch_late_place
from zarathustra.sdk.competitions.leaderboard_rows import start_leaderboard
from zarathustra.sdk.competitions.leaderboards import fetch_leaderboards, verify_leaderboard

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WALLET = b"\x77" * 20


@pytest_asyncio.fixture
async def contest(market: TestMarket, tmp_path, monkeypatch) -> AsyncIterator[Contest]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    for module in (entering, registrar, relay):
        monkeypatch.setattr(module, "POLL_SECONDS", 0.02)
    async with prepare_contest(market, tmp_path) as prepared:
        yield await replace(prepared, artefacts=BOARD_ARTEFACTS).publish(PRIZE_TERMS)


async def open_entrants(contest: Contest, relayer: RunningRelayer) -> Entrants:
    """Start the leaderboard. Entrants 0 and 1 have no ETH, and the others have enough."""
    entrants = Entrants(contest, [relayer.url])
    await start_leaderboard(entrants.open(0).reader, 1, LABELS)
    for number in (0, 1):
        await entrants.fund(number, 0)
    return entrants


async def test_entrant_learns_in_time_that_the_relayer_stalls_and_wins_with_its_own_bond(contest, monkeypatch):
    async with run_relayer(contest, in_background=True) as relayer:
        assert (await (await open_entrants(contest, relayer)).enter(0, BEST)).relayer == relayer.url
    await release_with_real_check(contest)
    gone = Entrants(contest, [relayer.url])
    with pytest.raises(Retry, match="did not respond"):
        await gone.resume(0)
    assert "No relayer has taken your entry. To claim without a relayer, send the bond of" in gone.warnings

    monkeypatch.setattr(relay, "PATIENCE_SECONDS", 0)
    async with run_relayer(contest) as idle:
        entrants = Entrants(contest, [idle.url])
        assert (await entrants.resume(0)).stage is Stage.RELAYED
        await contest.warp((await contest.fetch()).claims_until - 200)
        with pytest.raises(Retry, match=r"has not claimed for you yet.*resume --pay"):
            await entrants.resume(0)
        await entrants.fund(0, ETHER)
        position = await entrants.resume(0, is_free=False)
    assert (position.stage, position.is_bond_at_risk) == (Stage.CLAIMED, True)


async def test_funded_account_pays_its_own_way_and_is_ranked_unless_it_is_private(contest):
    async with run_relayer(contest) as relayer:  # it sends no transaction
        entrants = await open_entrants(contest, relayer)
        ranked, private = await entrants.enter(2, GOOD), await entrants.enter(3, BEST, is_private=True)
        assert (ranked.relayer, ranked.placement.place, private.placement) == ("", 1, None)
        boards = await fetch_leaderboards(entrants.open(2).reader, 1)
        assert [row.account for row in boards.public.rows] == [entrants.open(2).address]
    assert (await entrants.enter(2, BEST)).placement is None
    assert "registered, but not on the public leaderboard" in entrants.warnings


async def test_model_left_with_the_relayer_wins_while_its_author_is_away(contest):
    async def is_paid() -> bool:
        return await contest.reader.market.fetch_balance(WALLET) >= PRIZE_TERMS.guaranteed

    async with run_relayer(contest, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BEST, pay_to=WALLET)
        await entrants.enter(1, GOOD, pay_to=b"\x78" * 20)
        assert "could register a copy and take the prize" in entrants.warnings
        assert "You do not have to come back" in (await entrants.resume(0)).status
        await release_with_real_check(contest)
        await let_the_relayer_win(contest)
        await until_mined(contest.market.rpc, is_paid)
        assert [(await entrants.resume(number)).stage for number in (0, 1)] == [Stage.WON, Stage.OUTRANKED]


async def test_webhook_gets_a_secret_and_a_rejected_address_does_not_undo_the_entry(contest):
    async with run_relayer(contest, webhook_networks=("127.0.0.0/8",), in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        assert (await entrants.enter(0, GOOD, contact=f"{relayer.url}/hook")).subscribed.webhook_secret
        entry = await entrants.enter(1, BEST, contact="not an address")
    assert (entry.subscribed, entry.placement.place) == (None, 1)
    assert "You will get no reminders" in entrants.warnings


async def test_refused_entrant_is_told_to_pay_and_does_so_by_default_once_it_has_eth(contest):
    async with run_relayer(contest, entries_per_competition=1, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, GOOD)
        with pytest.raises(Invalid) as refused:
            await entrants.enter(1, BEST)
        assert "add `free=False` (--pay)" in refused.value.__notes__[0]
        await entrants.fund(1, ETHER)
        assert (await entrants.enter(1, BEST)).relayer == ""


async def test_entrant_is_told_at_once_if_the_relayer_cannot_lend_the_bond(contest):
    async with run_relayer(contest, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BEST)
        await release_with_real_check(contest)
        await contest.market.rpc.call("anvil_setBalance", "0x" + RELAYER.hex(), hex(PRIZE_TERMS.bond // 2))
        with pytest.raises(Invalid, match="will not claim with your entry"):
            await entrants.resume(0, seconds=60)
    assert "resume --pay" in entrants.warnings


async def test_entrant_reveals_the_model_if_the_relayer_lets_half_of_the_turn_pass(contest):
    async with run_relayer(contest, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BEST)
        await release_with_real_check(contest)
        position = await entrants.resume(0, seconds=60)
        assert (position.stage, position.is_free, position.is_bond_at_risk) == (Stage.CLAIMED, True, False)
    await contest.end_claims()
    assert (await entrants.resume(0)).stage is Stage.YOUR_TURN
    await contest.warp((await contest.fetch()).turn_until - 100)
    with pytest.raises(Retry, match="has not revealed your entry"):
        await entrants.resume(0)
    await entrants.fund(0, ETHER)
    assert (await entrants.resume(0)).stage is Stage.VERIFYING


async def test_losing_model_stays_private_and_its_ticket_is_kept_until_the_score_is_ranked(contest):
    async with run_relayer(contest, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BAD)
    await release_with_real_check(contest)
    assert (await entrants.resume(0)).stage is Stage.NO_GAIN
    assert "not in the final ranking" in entrants.warnings
    async with run_relayer(contest) as relayer:
        entrants = Entrants(contest, [relayer.url])
        scores, reader = (await entrants.resume(0)).scores, entrants.open(0).reader
        boards = await fetch_leaderboards(reader, 1)
        assert [(row.score, row.evidence) for row in boards.final.rows] == [(scores.challenger_score, "self_reported")]
        await verify_leaderboard(reader, 1, boards.public)
        forged = replace(boards.public, rows=(replace(boards.public.rows[0], score=0),))
        with pytest.raises(Invalid, match="differs from the scores of the signed predictions"):
            await verify_leaderboard(reader, 1, forged)
    with pytest.raises(Invalid, match="no open ticket"):
        await entrants.resume(0)


async def test_test_set_is_never_sent_in_place_of_the_labels(contest):
    with pytest.raises(Invalid, match="not the file of labels"):
        await start_leaderboard(contest.reader, 1, contest.test_set)


async def test_entries_are_listed_and_ranked_while_the_relayer_is_down(contest):
    async with run_relayer(contest, in_background=True) as relayer:
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BEST)
        client = entrants.open(0)
        assert await fetch_entered_projects(client.reader, client.address) == ({1}, [])
    assert re.search(
        r"registered\nwarning: .* does not respond", str(await fetch_entry_list(client.reader, 1, client.address))
    )
    await contest.register(2, BEST)
    await contest.release()
    await contest.resume(2)
    late = await fetch_late_place(client.reader, 1, 0, baseline=0)
    assert "place 2 so far, as a further entry beside 1 entrant, counting only claims" in str(late)


async def test_leaderboard_names_team_members_and_a_false_baseline_fails_verification(contest):
    async with run_relayer(contest, in_background=True) as relayer:
        await relayer.client.put_labels(1, LABELS, Baseline(-5, 1))
        entrants = await open_entrants(contest, relayer)
        await entrants.enter(0, BEST, name="Owls")
        client = entrants.open(0)
        await (await relayer.client.sign_in(client.address, client.sign)).set_members(["Ann", "Bo"])
        await contest.release()
        boards = await fetch_leaderboards(client.reader, 1)
        assert "Team Owls: Ann, Bo" in str(boards)
        with pytest.raises(Invalid, match="baseline's public score"):
            await verify_leaderboard(client.reader, 1, boards.public)
