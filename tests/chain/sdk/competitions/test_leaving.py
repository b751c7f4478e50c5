"""Tests that an entry is paid if its author or one of two relayers is honest, and that its status is never stale."""

import json
from dataclasses import replace
from unittest.mock import patch

import pytest

from services.relayer import scoring
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BEST, GOOD, PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER
from tests.kit.entrants import Entrants
from tests.kit.relayed_world import PAY_TO, WALLET, on_both_markets
from tests.kit.relayed_world import world as world  # noqa: PLC0414
from tests.kit.relayer import RunningRelayer, release_with_real_check
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.scoring.holdout import TEST_SET
from zarathustra.chain.contract_releases import FOURTH
from zarathustra.cli.context import Steps
from zarathustra.cli.contributor.competition import register_model
from zarathustra.core.competition import Payee, Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.formats.release_key import find_private_key
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import Entry, EntryState
from zarathustra.sdk.accounts.gasless import withdraw_to
from zarathustra.sdk.competitions.entrant import registrar
from zarathustra.sdk.competitions.entrant.entry_lists import fetch_entry_list
from zarathustra.sdk.competitions.entrant.leaving import fetch_relayed_position
from zarathustra.sdk.competitions.entrant.refunds import refund_bonds
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, choose_payer, register
from zarathustra.sdk.competitions.leaderboards import fetch_leaderboards

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def claim_falsely(relayer: RunningRelayer, error: int = 1) -> None:
    def misstate(result, compute=scoring.compute_scores):
        scores = compute(result)
        return replace(scores, gain_lower_bound=scores.gain_lower_bound + error)

    with patch.object(scoring, "compute_scores", misstate):
        await relayer.work()


@on_both_markets
async def test_absent_entrant_is_paid_although_one_of_its_two_relayers_claims_falsely(world):
    hostile, honest, unused = [await world.start_relayer() for _ in range(3)]
    entrants = world.list_on_network(hostile, honest, unused)
    assert (await entrants.enter(0, BEST, **PAY_TO)).holders == (hostile.url, honest.url)
    assert "You do not have to come back" in (await entrants.resume(0)).status
    is_old = world.contest.market.deployment.release is FOURTH
    assert [one.text[:23] for one in entrants.notices] == ["Keep your account's sec"] * is_old
    await release_with_real_check(world.contest)
    await claim_falsely(hostile)
    await world.finish(honest)
    assert ((await world.contest.fetch()).claims, await world.is_paid()) == (2, True)
    assert (await entrants.resume(0)).stage is Stage.WON
    client = entrants.open(0)
    assert [entry.status for entry in await fetch_entry_list(client.reader, 1, client.address)] == ["won"]


@on_both_markets
@pytest.mark.parametrize("error", [1, -1])
async def test_author_is_told_of_a_misstated_claim_and_wins_with_its_own(world, error):
    contest, hostile = world.contest, await world.start_relayer()
    entrants = world.list_on_network(hostile)
    await entrants.enter(0, BEST, **PAY_TO)
    await release_with_real_check(contest)
    await claim_falsely(hostile, error)
    with pytest.raises(Invalid, match="has claimed a wrong gain"):
        await entrants.resume(0)
    assert (await entrants.resume(0, is_free=False)).is_bond_at_risk
    await contest.end_claims()
    if error > 0:
        assert (await entrants.resume(0)).stage is Stage.CLAIMED
        await contest.skip()
    assert (await entrants.resume(0)).number == 2
    await world.verify()
    assert (await entrants.resume(0)).stage is Stage.WON


@pytest.mark.parametrize("market", [FOURTH], ids=["0.4.0"], indirect=True)
async def test_author_reveals_the_relayers_own_commitment(world):
    entrants = world.list_on_network(relayer := await world.start_relayer())
    ticket = (await entrants.enter(0, BEST, **PAY_TO)).ticket
    await release_with_real_check(world.contest)
    await relayer.work()
    await world.contest.end_claims()
    position = await entrants.resume(0, is_free=False)
    assert (position.stage, position.claim.commitment == ticket.commitment) == (Stage.VERIFYING, False)


async def test_entry_and_latest_wallet_are_sent_again_after_a_lost_disk(world):
    entrants = world.list_on_network(await world.start_relayer())
    await entrants.enter(0, BEST, pay_to=b"\x78" * 20)
    tickets = [(await entrants.enter(0, BEST, **PAY_TO)).ticket]
    entrants = world.list_on_network(empty := await world.start_relayer())
    place = entrants.open(0).reader, world.contest.tickets(0), tickets
    assert not (await fetch_relayed_position(*place)).is_held
    assert (await entrants.resume(0)).is_held
    assert (await fetch_relayed_position(*place)).is_held
    await release_with_real_check(world.contest)
    await world.finish(empty)
    assert await world.is_paid()


async def test_entrant_is_not_reassured_by_a_relayer_that_is_down_or_lacks_the_latest_entry(world):
    entrants = world.list_on_network(await world.start_relayer())
    await entrants.enter(0, GOOD, **PAY_TO)
    choose_payer(entrants.open(0), world.contest.tickets(0), 1, is_free=False)
    await register(entrants.open(0), world.contest.tickets(0), 1, BEST)
    assert not (await entrants.resume(0)).is_held
    await entrants.enter(0, BEST, **PAY_TO)
    assert (await entrants.resume(0)).is_held
    await world.stack.aclose()
    assert not (await entrants.resume(0)).is_held
    assert "No relayer confirms that it has your entry" in entrants.warnings


@pytest.mark.parametrize("count", [5, pytest.param(21, marks=pytest.mark.slow)])
async def test_every_submission_is_taken_and_names_the_entry_that_it_replaces(world, count):
    entrants = world.list_on_network(await world.start_relayer())
    entries = [await entrants.enter(0, square_parameters(noise=number / 50), **PAY_TO) for number in range(count)]
    assert (await entrants.resume(0)).is_held
    assert [one.facts["replaced"] for one in entrants.notices] == [[one.ticket.parameters_cid] for one in entries[:-3]]


async def test_resume_does_not_replace_the_later_entries_of_another_machine(world, tmp_path):
    home = world.list_on_network(relayer := await world.start_relayer())
    office = replace(home, contest=replace(world.contest, folder=tmp_path / "office"))
    await home.enter(0, BAD, **PAY_TO)
    later = [await office.enter(0, square_parameters(noise=number / 9), **PAY_TO) for number in range(3)]
    await home.resume(0)
    status = await relayer.client.fetch_status(1, home.open(0).address)
    assert {one.commitment for one in status.entries if one.state == "held"} == {one.ticket.commitment for one in later}


async def test_refusal_is_reported_at_entry_and_the_owners_relayer_is_named(world):
    full = await world.start_relayer(max_stored_bytes=1)
    with pytest.raises(Invalid) as refused:
        await world.list_on_network(full).enter(0, BEST, is_free=False, **PAY_TO)
    assert "registered, but no relayer has it" in refused.value.__notes__[0]
    entrants = world.list_on_network(full, owners := await world.start_relayer(key=ACCOUNTS[OWNER]))
    assert (await entrants.enter(0, BEST, **PAY_TO)).holders == (owners.url,)
    assert f"host runs the relayer {owners.url}" in entrants.warnings
    assert "Only one relayer has your entry" in entrants.warnings


async def test_third_relayer_gets_no_entry_whatever_it_reports(world, monkeypatch):
    first, second, liar = [await world.start_relayer() for _ in range(3)]
    entrants = world.list_on_network(first, second, liar)
    earlier = (await entrants.enter(0, BEST, **PAY_TO)).ticket.commitment

    def falsify(method: str, **lies: object) -> None:
        fetch_truth = getattr(RelayerClient, method)

        async def fetch(client, *arguments):
            return replace(await fetch_truth(client, *arguments), **(lies if client.url == liar.url else {}))

        monkeypatch.setattr(RelayerClient, method, fetch)

    falsify("fetch_offer", paid=ETHER, has_leaderboard=True)
    falsify("fetch_status", entries=(Entry(earlier, EntryState.HELD, needs_model=True),))
    assert (await entrants.enter(0, GOOD, **PAY_TO)).holders == (first.url, second.url)
    await release_with_real_check(world.contest)
    await entrants.resume(0)
    assert liar.relayer.context.database.count_stored_bytes() == 0


async def test_relayer_that_stood_in_gets_the_new_wallet_and_its_scores_join_the_ranking(world):
    first, second, spare = [await world.start_relayer() for _ in range(3)]
    await world.list_on_network(spare).enter(0, BEST, **PAY_TO)
    await world.list_on_network(spare).enter(1, BAD, pay_to=b"\x78" * 20)
    entrants = world.list_on_network(first, second, spare)
    await entrants.enter(1, GOOD, **PAY_TO)
    assert (await spare.client.fetch_status(1, entrants.open(1).address)).payee == WALLET
    await release_with_real_check(world.contest)
    await first.work()
    await spare.work()
    rows = (await fetch_leaderboards(entrants.open(0).reader, 1)).final.rows
    assert [(row.account, row.evidence) for row in rows] == [(entrants.open(one).address, "checked") for one in (0, 1)]


async def test_entrant_hears_of_an_unfit_key_from_the_relayer_with_its_entry_and_wins_by_resuming(world, monkeypatch):
    monkeypatch.setattr(scoring, "find_private_key", lambda _file, key: find_private_key(TEST_SET, key))
    hooks = {"webhook_networks": ("127.0.0.0/8",)}
    full, holder = await world.start_relayer(max_stored_bytes=1, **hooks), await world.start_relayer(**hooks)
    entrants = world.list_on_network(full, holder)
    entry = await entrants.enter(0, BEST, contact=f"{holder.url}/hook", **PAY_TO)
    assert (entry.relayer, entry.holders) == (full.url, (holder.url,))
    await release_with_real_check(world.contest)
    await holder.work()
    assert "ModelNeeded" in holder.list_messages(entry.ticket.contributor)
    assert (await entrants.resume(0)).stage is Stage.RELAYED
    await world.finish(holder)
    assert await world.is_paid()


async def test_entry_shortly_before_the_deadline_is_called_safe_only_once_it_is_final(world):
    contest, entrants = world.contest, world.list_on_network(await world.start_relayer())
    await contest.warp((await contest.fetch()).deadline - 11 * 3_600)
    place = entrants.open(0).reader, contest.tickets(0), [(await entrants.enter(0, BEST, **PAY_TO)).ticket]
    for position in (await entrants.resume(0), await fetch_relayed_position(*place)):
        assert ("not final yet" in position.status, "have to come back" in position.status) == (True, False)
    await mine(contest.market.rpc, 64)
    assert "You do not have to come back" in (await entrants.resume(0)).status


async def test_refused_repeat_keeps_the_ticket_that_an_earlier_relayer_may_still_register(world, monkeypatch):
    monkeypatch.setattr(registrar, "CONFIRMATION_SECONDS", 0)
    slow, refusing = await world.start_relayer(), await world.start_relayer(daily_gas_budget="0 ETH")
    with pytest.raises(Retry):
        await Entrants(world.contest, [slow.url]).enter(0, BEST, **PAY_TO)
    with pytest.raises(Invalid, match="gas"):
        await world.list_on_network(refusing).enter(0, BEST, **PAY_TO)
    await slow.work()
    assert (await world.list_on_network(slow).resume(0)).is_held


async def test_next_relayer_takes_over_from_idle_ones(world, monkeypatch):
    monkeypatch.setattr(registrar, "FAILOVER_SECONDS", 0)
    *idle, working = [await world.start_relayer() for _ in range(3)]
    entrants = replace(world.list_on_network(*idle, working), registering=[working])
    assert (await entrants.enter(0, BEST, **PAY_TO)).relayer == working.url
    await release_with_real_check(world.contest)
    assert working.url not in (await entrants.resume(0)).relayers
    await world.contest.warp((await world.contest.fetch()).claims_until - 200)
    assert working.url in (await entrants.resume(0)).relayers
    await world.finish(working)
    assert await world.is_paid()


async def test_private_entry_stays_off_the_ranking_after_a_later_public_one(world):
    entrants = world.list_on_network(relayer := await world.start_relayer())
    await entrants.enter(0, BEST, **PAY_TO)
    await entrants.enter(1, GOOD, is_private=True, **PAY_TO)
    await entrants.enter(1, BAD, **PAY_TO)
    await release_with_real_check(world.contest)
    await relayer.work()
    assert (await entrants.resume(1)).stage is Stage.STANDING_BY
    ranking = (await fetch_leaderboards(entrants.open(1).reader, 1)).final
    assert [row.score > ranking.baseline_score for row in ranking.rows] == [True, False]


@pytest.mark.parametrize("world", ["without a release key"], indirect=True)
async def test_pay_to_never_sends_an_unencrypted_entry_before_the_release(world):
    entrants = world.list_on_network(relayer := await world.start_relayer())
    await entrants.enter(0, BEST, **PAY_TO)
    assert not (await entrants.resume(0)).is_held
    assert "You must come back" in entrants.warnings
    assert [one.state for one in (await relayer.client.fetch_status(1, entrants.open(0).address)).entries] == [
        "registered"
    ]
    await release_with_real_check(world.contest)
    await entrants.resume(0)
    await world.finish(relayer)
    assert await world.is_paid()


@pytest.mark.parametrize("world", ["without a release key"], indirect=True)
async def test_unencrypted_entry_goes_to_one_relayer_also_with_a_choice_file_of_0_4_0(world):
    entrants = world.list_on_network(trusted := await world.start_relayer(), await world.start_relayer())
    entry = await entrants.enter(0, BEST, pay_to=WALLET)
    [path] = world.contest.tickets(0).path.glob("*.relayer")
    old = {"is_free": True, "is_ranked": True, "url": trusted.url, "left": ["0x" + entry.ticket.commitment.hex()]}
    path.write_text(json.dumps(old | {"format": "relayer-choice/1"}))
    assert entry.holders == (await entrants.resume(0)).relayers == (trusted.url,)


async def test_prize_and_bond_reach_other_addresses_without_a_relayer(world):
    contest, other = world.contest, b"\x78" * 20
    for number, model in enumerate((BEST, GOOD)):
        await contest.register(number, model)
    winner, loser = contest.entrant(0), contest.entrant(1)
    await winner.holdout.set_payee(1, winner.address, Payee(WALLET, 1))
    await contest.release()
    for number in (0, 1):
        await contest.resume(number)
    with pytest.raises(Invalid, match="no bond in project 1 that can be refunded now"):
        await refund_bonds(loser, 1, other)
    await contest.end_claims()
    await contest.resume(0)
    await world.verify()
    assert await refund_bonds(loser, 1, other) == await contest.reader.market.fetch_balance(other) == PRIZE_TERMS.bond
    assert f"account withdraw --to 0x{WALLET.hex()}" in (await contest.resume(0)).status
    assert await withdraw_to(winner, ZERO_ADDRESS, WALLET) == await contest.reader.market.fetch_balance(WALLET) > ETHER


async def test_submit_does_not_promise_a_bond_that_the_relayer_refuses(world, capsys):
    relayer = await world.start_relayer(max_bonds=("ETH=0.001",), in_background=True)
    place = world.list_on_network(relayer).open(0), world.contest.tickets(0), 1
    await register_model(*place, BEST, Steps(as_json=False), EntryOptions(is_free=True))
    printed = " ".join("".join(capsys.readouterr()).split())
    assert ("will not lend" in printed, "lends you the bond" in printed) == (True, False)
