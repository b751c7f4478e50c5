"""Tests that an entrant's client starts each pass from the present state, and never hides what it cannot do."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import astuple, dataclass, field, replace

import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import TestServer as LocalServer

from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import (
    BAD,
    BEST,
    GOOD,
    PRIZE_ARTEFACTS,
    PRIZE_TERMS,
    TERMS,
    Contest,
    prepare_contest,
)
from tests.kit.chain.market import ETHER, TestMarket, Verdict
from tests.kit.chain.releases import on_both_contracts, on_old_contracts
from tests.kit.waiting import until, within
from zarathustra.chain.gas_quotes import fetch_max_cost
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.tokens import TokenContract
from zarathustra.core import gas_costs
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.digests import Domain, claim_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.sdk.competitions.entrant import entering
from zarathustra.sdk.competitions.entrant.entering import GRACE_BLOCKS, Entrant
from zarathustra.sdk.competitions.entrant.entrant_warnings import (
    fetch_needed_ether,
    fetch_weak_rules,
    find_missing_tickets,
)
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition, register
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.pacing import SlotTimer
from zarathustra.sdk.submissions.contributor import create_ticket
from zarathustra.sdk.submissions.extending import extend
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

LARGE_GAIN = 5_000_000


@pytest_asyncio.fixture
async def prepared(market: TestMarket, tmp_path, monkeypatch) -> AsyncIterator[Contest]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(entering, "POLL_SECONDS", 0.02)
    async with prepare_contest(market, tmp_path) as contest:
        yield replace(contest, artefacts=PRIZE_ARTEFACTS) if market.deployment.release.has_guarantees else contest


@pytest_asyncio.fixture
async def contest(prepared: Contest) -> Contest:
    return await publish(prepared)


async def publish(prepared: Contest, **changes) -> Contest:
    return await prepared.publish(replace(PRIZE_TERMS if prepared.artefacts is PRIZE_ARTEFACTS else TERMS, **changes))


@dataclass
class Screen:
    """Collects all that entrant 0 is told."""

    contest: Contest
    positions: list[Position] = field(default_factory=list)
    errors: list[Retry] = field(default_factory=list)
    notices: list[Notice] = field(default_factory=list)

    def start(self, **options) -> Entrant:
        place = self.contest.entrant(0), self.contest.tickets(0), self.contest.project_id
        return Entrant(*place, self.tell, notify=self.notices.append, **options)

    def tell(self, news: Position | Retry) -> None:
        (self.errors if isinstance(news, Retry) else self.positions).append(news)

    def shows(self, text: str) -> bool:
        return any(text in notice.text for notice in self.notices)

    async def reach(self, stage: Stage) -> None:
        await until(lambda: bool(self.positions) and self.positions[-1].stage is stage)

    @asynccontextmanager
    async def waiting(self, **options) -> AsyncIterator[asyncio.Task[Position]]:
        """Run `resume --wait` in the background."""
        running = asyncio.create_task(self.start(**options).resume(until_final=True))
        try:
            yield running
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)


async def is_stored(contest: Contest, content: bytes) -> bool:
    try:
        return await contest.market.artefacts.fetch(compute_cid(content), max_bytes=len(content)) == content
    except Retry:
        return False


async def set_balance(contest: Contest, wei: int) -> None:
    await contest.market.rpc.call("anvil_setBalance", "0x" + contest.entrant(0).address.hex(), hex(wei))


async def reach_turn(contest: Contest) -> None:
    await contest.register(0, BEST)
    await contest.release()
    assert (await contest.resume(0)).stage is Stage.CLAIMED
    await contest.end_claims()


async def expire_task(contest: Contest) -> None:
    task = await contest.market.open_task()
    await mine(contest.market.rpc, task.deadline - await contest.reader.tasks.fetch_block_number())
    await contest.market.center.expire_task(task.task_id)
    await contest.market.owner_market.advance(contest.project_id, 1)


async def pay_winner(contest: Contest) -> Position:
    """Verify entrant 0's revealed claim, and check that it is paid what it was told."""
    await contest.verify()
    await contest.keep("settle")
    position = await contest.resume(0)
    credit = await contest.reader.market.fetch_credit(contest.entrant(0).address, ZERO_ADDRESS)
    assert position.stage is Stage.WON
    assert credit >= position.reward == (await contest.reader.market.fetch_stored_project(1)).rewards_paid > 0
    return position


def hide(contest: Contest, ticket) -> TicketFolder:
    """Move a ticket and its model to another machine's folder."""
    elsewhere = contest.folder / "elsewhere"
    elsewhere.mkdir(exist_ok=True)
    for path in contest.tickets(0).path.glob(ticket.name.replace(".json", ".*")):
        shutil.move(path, elsewhere)
    return TicketFolder(elsewhere)


@on_both_contracts
async def test_waiting_client_claims_with_a_model_that_was_registered_after_its_start(contest):
    await contest.register(0, GOOD)
    screen = Screen(contest)
    async with screen.waiting():
        await screen.reach(Stage.REGISTERED)
        best = await contest.register(0, BEST)
        await contest.release()
        await screen.reach(Stage.CLAIMED)
    assert [claim.commitment for claim in await contest.reader.holdout.fetch_claims(1)] == [best.commitment]


async def test_waiting_client_registers_a_ticket_that_a_killed_command_left_behind(contest):
    await contest.register(0, GOOD)
    screen, client = Screen(contest), contest.entrant(0)
    entrant = screen.start()
    left = await create_ticket(client, 1, compute_cid(BEST))
    contest.tickets(0).create(left, BEST)
    for blocks, is_registered in ((0, False), (GRACE_BLOCKS, True)):
        await mine(contest.market.rpc, blocks)
        await entrant.resume()
        entry = await contest.reader.holdout.fetch_entry(1, client.address, left.commitment)
        assert bool(entry.registered_at) is is_registered


@on_both_contracts
async def test_better_model_that_appears_after_the_claim_is_claimed_too_and_both_bonds_return(contest):
    await contest.register(0, GOOD)
    best = await contest.register(0, BEST)
    elsewhere, screen = hide(contest, best), Screen(contest)
    await contest.release()
    assert (await screen.start().resume(seconds=0)).number == 1
    assert screen.shows("1 registration of this account with no ticket")

    shutil.copytree(elsewhere.path, contest.tickets(0).path, dirs_exist_ok=True)
    for _ in range(2):
        await contest.resume(0)
    assert (await contest.fetch()).claims == 2
    await contest.end_claims()
    assert (await contest.resume(0)).stage is Stage.VERIFYING
    assert (await pay_winner(contest)).ticket == best
    assert [claim.bond for claim in await contest.reader.holdout.fetch_claims(1)] == [0, 0]
    assert not await is_stored(contest, GOOD)


@on_both_contracts
async def test_claim_whose_ticket_is_on_another_machine_is_an_error(contest):
    await contest.register(0, BAD)
    elsewhere = hide(contest, await contest.register(0, BEST))
    await contest.release()
    client = contest.entrant(0)
    assert (await Entrant(client, elsewhere, 1).resume(seconds=0)).stage is Stage.CLAIMED

    for _phase in (Phase.CLAIMS, Phase.TURN):
        with pytest.raises(Invalid, match="bond at stake with claim 1 in project 1"):
            await within(Screen(contest).start().resume(until_final=True))
        await contest.end_claims()
    [error] = await find_missing_tickets(client.reader, TicketFolder(contest.folder / "new"), client.address, print)
    assert (error.reason, error.details["stage"]) == (Reason.BAD_TICKET, "your_turn")
    assert await find_missing_tickets(client.reader, elsewhere, client.address, print) == []


async def test_registration_by_somebody_else_only_warns_and_an_archived_one_does_not(contest):
    client, notices = contest.entrant(0), []
    await contest.register(0, BAD)
    await contest.entrant(1).holdout.register(1, client.address, b"\1" * 32)
    await contest.release()
    assert (await contest.resume(0)).stage is Stage.NO_GAIN
    assert await find_missing_tickets(client.reader, contest.tickets(0), client.address, notices.append) == []
    assert ["has 1 registration of" in notice.text for notice in notices] == [True]


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_lost_model_fails_after_claiming_with_the_others_and_can_be_restored(contest, is_deleted):
    good, best = await contest.register(0, GOOD), await contest.register(0, BEST)
    path = contest.tickets(0).find_parameters(best)
    path.unlink() if is_deleted else path.write_bytes(BAD)
    screen = Screen(contest)
    assert (await screen.start().resume()).stage is Stage.REGISTERED
    assert screen.shows("missing or damaged")
    await contest.release()
    with pytest.raises(Invalid, match="missing or damaged"):
        await contest.resume(0)
    await contest.register(0, BEST)
    await contest.resume(0)
    claims = await contest.reader.holdout.fetch_claims(1)
    assert [claim.commitment for claim in claims] == [good.commitment, best.commitment]


async def test_second_process_accepts_that_the_first_found_no_gain(contest):
    await contest.register(0, BAD)
    second = Screen(contest).start()
    await contest.release()
    assert [(await contest.resume(0)).stage, (await second.resume()).stage] == [Stage.NO_GAIN] * 2


@on_both_contracts
async def test_low_token_balance_is_warned_of_early_and_the_claim_follows_the_top_up(prepared):
    token = await prepared.market.offer_token(prepared.market.owner)
    contest = await publish(prepared, token=token.address)
    await contest.register(0, BEST)
    screen, bond = Screen(contest), (await contest.reader.market.fetch_stored_project(1)).bond
    async with screen.waiting():
        await until(lambda: screen.shows("cannot cover the bond"))
        await contest.release()
        await until(lambda: screen.shows("balance is too low"))
        faucet = TokenContract(contest.market.rpc, contest.owner.sender, token.address)
        await faucet.transfer(contest.entrant(0).address, bond)
        await screen.reach(Stage.CLAIMED)


async def test_bond_is_not_paid_without_the_gas_for_the_turn(contest):
    await contest.register(0, BEST)
    await contest.release()
    needed = await fetch_needed_ether(
        contest.reader, await contest.reader.market.fetch_stored_project(1), has_claimed=False
    )
    await set_balance(contest, needed - await fetch_max_cost(contest.reader.rpc, gas_costs.TURN) // 2)
    with pytest.raises(Invalid, match="no bond is paid"):
        await contest.resume(0)
    assert not await contest.reader.holdout.fetch_claims(1)
    await set_balance(contest, 2 * needed)
    assert (await contest.resume(0)).stage is Stage.CLAIMED


async def test_winning_model_that_could_not_pay_its_bond_in_time_is_no_success(contest):
    await contest.register(0, BEST)
    await set_balance(contest, ETHER // 1_000)
    screen = Screen(contest)
    await screen.start().resume()
    assert screen.shows("Your balance of 0.001 ETH cannot cover the bond")
    await contest.release()
    later = Screen(contest)
    with pytest.raises((Invalid, Retry)) as raised:
        await later.start().resume()
    assert (raised.value.reason, later.shows("cannot cover the bond")) == (Reason.LOW_BALANCE, True)
    await contest.end_claims()
    with pytest.raises(Invalid, match="closed before your entry's gain could be claimed"):
        await contest.resume(0)


@on_both_contracts
async def test_false_claims_worth_the_prize_hold_a_client_back_only_if_they_lose_their_bonds(prepared):
    contest = await publish(prepared, bond=TERMS.max_reward // 2)
    rival = contest.entrant(1)
    tickets = [await create_ticket(rival, 1, compute_cid(BAD)) for _ in range(2)]
    for ticket in tickets:
        await rival.holdout.register(1, rival.address, ticket.commitment)
    await contest.register(0, BEST)
    late = await contest.register(2, BEST)
    await contest.release()
    await contest.claim(1, tickets[0], LARGE_GAIN)
    assert (await contest.resume(0)).stage is Stage.CLAIMED
    await contest.claim(1, tickets[1], LARGE_GAIN)
    if not (await contest.fetch()).has_check:
        assert (await contest.resume(2)).stage is Stage.CLAIMED
        return
    assert (await contest.resume(2)).stage is Stage.STANDING_BY
    assert contest.tickets(2).find_parameters(late)
    await contest.end_claims()
    assert (await contest.resume(2)).stage is Stage.OUTRANKED


@on_both_contracts
async def test_lost_model_and_test_set_are_uploaded_again_during_verification(contest):
    await reach_turn(contest)
    entrant, store = Screen(contest).start(), contest.market.artefacts
    assert (await entrant.resume()).stage is Stage.VERIFYING
    store.forget_everything()
    for artefact in filter(None, astuple(contest.artefacts)):
        await store.add(artefact)
    await entrant.resume()
    assert not await is_stored(contest, BEST)
    await mine(contest.market.rpc, (await contest.reader.market.fetch_stored_project(1)).attempt_blocks)
    await entrant.resume()
    assert (await is_stored(contest, BEST), await is_stored(contest, contest.test_set)) == (True, True)
    await pay_winner(contest)


@asynccontextmanager
async def refusing_uploads(contest: Contest, status: int) -> AsyncIterator[Contest]:
    """Replace the upload service by one that accepts no file, and responds to probes with `status`."""

    async def respond(request: web.Request) -> web.Response:
        return web.json_response({}, status=status if request.method == "GET" else 413)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", respond)
    async with LocalServer(app) as server:
        yield replace(contest, upload_url=str(server.make_url("")))


@on_both_contracts
async def test_claim_is_made_although_the_upload_service_refuses_the_test_set(contest):
    await contest.register(0, BEST)
    await contest.release()
    async with refusing_uploads(contest, 200) as refusing:
        assert (await refusing.resume(0)).stage is Stage.CLAIMED


@on_both_contracts
async def test_turn_waits_for_the_upload_service_but_is_taken_before_it_ends(contest):
    await reach_turn(contest)
    async with refusing_uploads(contest, 503) as refusing:
        with pytest.raises(Retry, match="upload service"):
            await refusing.resume(0)
        assert (await contest.fetch()).phase is Phase.TURN
        await contest.warp((await contest.fetch()).turn_until - 100)
        with pytest.raises(Retry, match="upload service"):
            await refusing.resume(0)
    assert (await contest.fetch()).phase is Phase.VERIFICATION
    assert (await contest.resume(0)).stage is Stage.VERIFYING
    await pay_winner(contest)


@on_old_contracts
async def test_claim_outlasts_two_expired_tasks_after_the_owner_closes_the_project(contest):
    await reach_turn(contest)
    await contest.resume(0)
    await contest.market.owner_market.close_project(1)
    for _ in range(2):
        await expire_task(contest)
        assert (await contest.resume(0)).stage is Stage.VERIFYING
    await pay_winner(contest)


@on_old_contracts
async def test_limit_on_extensions_covers_all_turns_of_a_claim(contest):
    await reach_turn(contest)
    screen = Screen(contest)
    for tasks in (3, 2):
        for _ in range(tasks):
            await screen.start(max_extensions=1).resume(seconds=0)
            await expire_task(contest)
        await contest.keep("settle")
    assert [notice.label for notice in screen.notices].count("extended") == 1


@pytest.mark.parametrize("is_automatic", [True, False])
async def test_extension_is_offered_on_the_fifth_task_and_saves_the_claim(contest, is_automatic):
    await reach_turn(contest)
    screen = Screen(contest)
    entrant = screen.start(max_extensions=None if is_automatic else 0)
    for task in range(1, 7):
        await entrant.resume(seconds=0)
        assert screen.shows("submission extend 1 2 --tasks") is (task >= 5)
        if task == 6 and not is_automatic:
            assert await contest.reader.market.fetch_prepaid_tasks(1, 2) == 0
            await extend(contest.entrant(0), 1, 2, 1)
        await expire_task(contest)
    await pay_winner(contest)
    with pytest.raises(Invalid, match="is final"):
        await extend(contest.entrant(0), 1, 2, 1)


async def test_seventh_paid_task_needs_a_further_bond_and_the_thirteenth_needs_consent(prepared):
    contest = await publish(prepared, bond=20 * PRIZE_TERMS.fee)
    await reach_turn(contest)
    screen, client = Screen(contest), contest.entrant(0)
    await contest.resume(0)
    with pytest.raises(Invalid, match="buy fewer now"):
        await extend(client, 1, 2, 7)
    await extend(client, 1, 2, 6)
    with pytest.raises(Invalid, match="use `add_bond=True`"):
        await extend(client, 1, 2, 1)
    for task in range(1, 18):
        await expire_task(contest)
        if task > 10:
            await screen.start().resume(seconds=0)
    assert screen.shows("the limit of 12 paid tasks is reached")
    assert (await contest.reader.holdout.fetch_claim(1, 1)).bond == 40 * PRIZE_TERMS.fee
    assert "further bond" in await extend(contest.entrant(0), 1, 2, 1, may_add_bond=True)
    await pay_winner(contest)


async def test_client_waits_for_the_check_and_wins_the_guarantee_and_more(contest):
    await contest.register(0, GOOD)
    await contest.release(passes_check=False)
    waiting = await contest.resume(0)
    assert (waiting.stage, "checking the test set" in waiting.status) == (Stage.REGISTERED, True)
    await contest.end_check(Verdict())
    check = await fetch_progress(contest.reader, 1, 1)
    assert (check.is_claim, "It passed" in check.explanation) == (False, True)

    claimed = await contest.resume(0)
    assert claimed.claim.gain == claimed.scores.challenger_score - claimed.scores.champion_score
    await contest.end_claims()
    await contest.resume(0)
    assert (await pay_winner(contest)).reward == claimed.reward > PRIZE_TERMS.guaranteed


async def test_author_reveals_a_claim_that_a_sponsor_paid_for_and_leaves_the_refund_to_it(contest):
    ticket, sponsor = await contest.register(0, BEST), contest.entrant(1)
    await contest.release()
    [scores] = await score_test_set(contest.artefacts, contest.test_set, [BEST])
    domain = Domain(ticket.chain_id, require_holdout(contest.market.deployment, 1).address)
    signature = sign_digest(contest.keys[0], claim_digest(domain, ticket.commitment, 0, sponsor.address))
    claim = 1, ticket.contributor, ticket.commitment, scores.gain_lower_bound
    await sponsor.holdout.claim_for(*claim, min_gain=0, signature=signature, value=PRIZE_TERMS.bond)
    await contest.end_claims()
    await contest.resume(0)
    await pay_winner(contest)
    assert (await contest.reader.holdout.fetch_claim(1, 1)).bond == PRIZE_TERMS.bond


async def test_blocked_claimant_prolongs_its_turn_and_keeps_its_model_private(prepared):
    token = await prepared.market.offer_token(prepared.market.owner)
    contest = await publish(prepared, token=token.address)
    faucet = TokenContract(contest.market.rpc, contest.owner.sender, token.address)
    await faucet.transfer(contest.entrant(0).address, ETHER)
    await reach_turn(contest)
    rpc, address, first_end = contest.market.rpc, "0x" + token.address.hex(), (await contest.fetch()).turn_until
    code = await rpc.call("eth_getCode", address, "latest")
    await rpc.call("anvil_setCode", address, "0x60006000fd")  # every call reverts, as if the token were frozen
    await contest.warp(first_end - 100)
    with pytest.raises(Retry, match="cannot take the entry now"):
        await contest.resume(0)
    assert ((await contest.fetch()).turn_until > first_end, await is_stored(contest, BEST)) == (True, False)
    await rpc.call("anvil_setCode", address, code)
    await contest.warp(first_end + 1)
    assert (await contest.resume(0)).stage is Stage.VERIFYING


async def test_default_rules_get_no_warning_and_the_older_sequence_still_pays(contest):
    assert await fetch_weak_rules(contest.reader, 1) == []
    owner, params = contest.owner, (await contest.reader.market.fetch_project(1)).params
    holdout = require_holdout(contest.market.deployment, 1).address
    project_id = await owner.market.create_project(replace(params, quorum_bps=9_000), gate=holdout)
    await contest.market.certify(Verdict())
    await owner.holdout.open(project_id, (await contest.fetch()).seal, (await contest.fetch()).deadline)
    older = replace(contest, project_id=project_id)
    rules = " ".join(map(str, await fetch_weak_rules(contest.reader, project_id)))
    assert all(text in rules for text in ("No part of the prize", "more than 90 %", "before operators have checked"))
    with pytest.raises(Invalid, match=r"before operators have checked.*--accept unchecked-test-set"):
        await enter_competition(older.entrant(0), older.tickets(0), project_id, BEST, EntryOptions(), print)

    await reach_turn(older)
    for _ in range(2):
        assert (await older.resume(0)).stage is Stage.VERIFYING
        assert await older.reader.market.fetch_prepaid_tasks(project_id, 1) == 0  # another turn is free
        await expire_task(older)
    await older.keep("settle")
    await older.resume(0)
    await older.verify()
    await older.keep("settle")
    assert (await older.resume(0)).stage is Stage.WON


@on_old_contracts
async def test_weaker_rules_are_announced_before_anything_is_saved_or_sent(contest):
    def stop(notice: Notice) -> None:
        raise InterruptedError(notice.text)

    with pytest.raises(InterruptedError, match="the host has it without paying"):
        await register(contest.entrant(0), contest.tickets(0), 1, BEST, notify=stop)
    assert not contest.tickets(0).path.exists()


async def test_waiting_entrant_sleeps_until_the_next_slot_or_the_end_of_its_wait(contest, monkeypatch):
    async def fetch_long_wait(_timer):
        return 3_600

    monkeypatch.setattr(SlotTimer, "fetch_wait", fetch_long_wait)
    await contest.register(0, BEST)
    positions = []
    entrant = Entrant(contest.entrant(0), contest.tickets(0), contest.project_id, positions.append)
    assert (await within(entrant.resume(until_final=True, seconds=1))).stage is Stage.REGISTERED
    assert len(positions) <= 2
