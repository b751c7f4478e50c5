"""Tests that the prize reaches the wallet that the entrant last named, unless that command has failed."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import patch

import pytest

from devnet.token import deploy_usdc
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD
from tests.kit.chain.market import ETHER
from tests.kit.chain.releases import on_fifth_contracts
from tests.kit.entrants import Entrants
from tests.kit.relayed_world import PAY_TO, WALLET, World, on_both_markets
from tests.kit.relayed_world import world as world  # noqa: PLC0414
from tests.kit.relayer import RunningRelayer, release_with_real_check
from zarathustra.chain.contract_releases import FIFTH, NEWEST
from zarathustra.chain.wallets import validate_receiver
from zarathustra.cli.errors import describe_error
from zarathustra.core.competition import Payee
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.sdk.accounts import gasless
from zarathustra.sdk.competitions.entrant import payee

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

NEW_WALLET, DELEGATE = b"\x78" * 20, b"\xde" * 20
CHANGE = PAY_TO | {"pay_to": NEW_WALLET}
REVERTS, LOOPS, ACCEPTS = "5f5ffd", "5b600056", "00"
CONFIRMS_SIGNATURES = "631626ba7e60e01b5f5260205ff3"


async def set_code(world: World, address: bytes, code: str) -> None:
    await world.contest.market.rpc.call("anvil_setCode", f"0x{address.hex()}", f"0x{code}")


async def delegate(world: World, account: bytes, code: str) -> None:
    await set_code(world, DELEGATE, code)
    await set_code(world, account, f"ef0100{DELEGATE.hex()}")


async def enter_without_ether(world: World, *relayers: RunningRelayer) -> Entrants:
    entrants = world.list_on_network(*relayers)
    await entrants.fund(0, 0)
    await entrants.enter(0, BEST, **PAY_TO)
    return entrants


def on_another_machine(entrants: Entrants) -> Entrants:
    return replace(entrants, contest=replace(entrants.contest, folder=entrants.contest.folder / "office"))


async def drain(world: World, running: RunningRelayer) -> None:
    await world.contest.market.rpc.call("anvil_setBalance", f"0x{running.relayer.context.wallet.address.hex()}", "0x0")


@contextmanager
def outage(running: RunningRelayer) -> Iterator[None]:
    with patch.object(running.relayer.context.chain, "fetch", side_effect=Retry(Reason.RPC_ERROR, "down")):
        yield


@on_both_markets
async def test_wallet_can_change_until_the_prize_is_credited(world):
    entrants = await enter_without_ether(world, relayer := await world.start_relayer())
    await release_with_real_check(world.contest)
    await relayer.work()
    await world.contest.end_claims()
    await relayer.work()
    await entrants.enter(0, BEST, **CHANGE)
    await world.verify()
    with pytest.raises(Invalid, match="too late to name a wallet"):
        await entrants.enter(0, BEST, **PAY_TO)
    await relayer.work()
    assert await world.is_paid(NEW_WALLET)


async def test_change_fails_until_the_relayer_with_the_old_wallet_is_back(world):
    first, second = await world.start_relayer(), await world.start_relayer()
    office = on_another_machine(await enter_without_ether(world, first, second))
    with outage(second):
        await office.enter(0, BEST, **PAY_TO)
        for _ in range(2):
            with pytest.raises(Retry, match="your entry stands, but its prize may not go to 0x7878"):
                await office.enter(0, BEST, **CHANGE)
        assert not (await office.resume(0)).is_held
    assert (await office.resume(0)).is_held
    await release_with_real_check(world.contest)
    await world.finish(second)
    assert await world.is_paid(NEW_WALLET)


async def test_own_ether_overrides_a_wallet_that_only_a_silent_relayer_knows(world):
    first, second = await world.start_relayer(), await world.start_relayer()
    await enter_without_ether(world, second)
    office = on_another_machine(world.list_on_network(first, second))
    await office.fund(0, ETHER)
    with outage(second):
        await office.enter(0, BEST, **CHANGE)
    assert (await second.client.fetch_status(1, office.open(0).address)).payee == NEW_WALLET
    await release_with_real_check(world.contest)
    await world.finish(second)
    assert await world.is_paid(NEW_WALLET)


async def test_change_after_a_claim_fails_unless_it_reaches_the_chain(world, monkeypatch):
    monkeypatch.setattr(payee, "CONFIRMATION_SECONDS", 0)
    entrants = await enter_without_ether(world, relayer := await world.start_relayer())
    await release_with_real_check(world.contest)
    await relayer.work()
    await drain(world, relayer)
    with pytest.raises(Retry, match="no relayer has put the wallet on chain"):
        await entrants.enter(0, BEST, **CHANGE)


@on_both_markets
async def test_entry_without_pay_to_is_left_too_and_keeps_another_machines_wallet(world):
    home = world.list_on_network(relayer := await world.start_relayer())
    await home.enter(0, GOOD, **PAY_TO)
    await on_another_machine(home).enter(0, GOOD, **CHANGE)
    assert (await home.enter(0, BEST)).holders == (relayer.url,)
    assert "Another machine has named the wallet 0x7878" in home.warnings
    assert (await relayer.client.fetch_status(1, home.open(0).address)).payee == NEW_WALLET


async def test_wallet_that_cannot_receive_the_prize_is_refused_by_client_and_relayer(world):
    entrants, market = await enter_without_ether(world, relayer := await world.start_relayer()), world.contest.market
    account, token = await relayer.sign_in(ENTRANTS[0]), await deploy_usdc(market.contributor)
    await set_code(world, NEW_WALLET, REVERTS)
    await set_code(world, DELEGATE, LOOPS)
    for wallet in (NEW_WALLET, DELEGATE, token.address, market.deployment.holdout, bytes(18) + b"\xde\xad"):
        with pytest.raises(Invalid, match=r"rejects ETH|not a wallet's"):
            await entrants.enter(0, GOOD, pay_to=wallet)
        with pytest.raises(Invalid, match="cannot receive the prize"):
            await account.set_payee(1, wallet, 2**50)
    status = await relayer.client.fetch_status(1, account.account)
    assert (len(status.entries), status.payee) == (1, WALLET)
    await set_code(world, NEW_WALLET, ACCEPTS)
    await entrants.enter(0, GOOD, **CHANGE)


async def test_token_prize_refuses_a_blocked_wallet_but_not_during_a_pause(world):
    place, token = (world.contest.market.rpc, world.contest.market.deployment, 1), DELEGATE
    await set_code(world, token, f"60043573{WALLET.hex()}14155f5260205ff3")  # transfer returns `to != WALLET`
    await set_code(world, NEW_WALLET, REVERTS)
    await validate_receiver(*place, token, NEW_WALLET)
    with pytest.raises(Invalid, match="token blocks it"):
        await validate_receiver(*place, token, WALLET)
    await set_code(world, token, REVERTS)
    await validate_receiver(*place, token, WALLET)


@pytest.mark.parametrize(
    ("market", "code"), [(NEWEST, REVERTS), (FIFTH, CONFIRMS_SIGNATURES)], ids=["newest", "0.5.0"], indirect=["market"]
)
async def test_entry_wins_after_its_author_has_become_a_smart_account(world, code):
    entrants = await enter_without_ether(world, relayer := await world.start_relayer())
    assert ("Do not upgrade" in entrants.warnings) == (world.contest.market.deployment.release is FIFTH)
    await delegate(world, entrants.open(0).address, code)
    await entrants.enter(0, GOOD)
    await release_with_real_check(world.contest)
    await world.finish(relayer)
    assert await world.is_paid()


@on_fifth_contracts
async def test_older_contracts_refuse_a_smart_account_that_rejects_its_own_signature(world):
    entrants = world.list_on_network(await world.start_relayer())
    await delegate(world, entrants.open(0).address, REVERTS)
    with pytest.raises(Invalid, match="enter with a plain account"):
        await entrants.enter(0, BEST, **PAY_TO)


async def test_retiring_relayer_takes_no_new_entry_and_pays_the_accepted_one(world):
    await enter_without_ether(world, await world.start_relayer())
    await world.stack.aclose()
    world.started = 0
    retiring = await world.start_relayer(owners=(f"0x{DELEGATE.hex()}",))
    await retiring.work()
    assert retiring.relayer.bonds.compute_exposure(ZERO_ADDRESS) > 0
    with pytest.raises(Invalid, match="does not serve this host"):
        await world.list_on_network(retiring).enter(1, GOOD, **PAY_TO)
    await release_with_real_check(world.contest)
    await world.finish(retiring)
    assert await world.is_paid()


async def test_second_relayer_sends_a_prize_that_the_first_only_accepts(world, monkeypatch):
    monkeypatch.setattr(gasless, "FAILOVER_SECONDS", 0)
    entrants = world.list_on_network(idle := await world.start_relayer())
    await entrants.fund(0, 0)
    await entrants.enter(0, BEST)
    await release_with_real_check(world.contest)
    await entrants.resume(0)
    await world.finish(idle)
    winner = world.list_on_network(idle, await world.start_relayer(in_background=True)).open(0)
    await gasless.withdraw_to(winner, ZERO_ADDRESS, WALLET)
    assert await world.is_paid()


async def test_author_who_claims_without_relayers_replaces_its_old_wallet_on_chain(world):
    entrants = world.list_on_network(await world.start_relayer())
    client = entrants.open(0)
    await client.holdout.set_payee(1, client.address, Payee(WALLET, 1))
    await entrants.enter(0, BEST, **CHANGE)
    await world.stack.aclose()
    await release_with_real_check(world.contest)
    await entrants.resume(0, is_free=False)
    assert (await client.reader.holdout.fetch_payee(1, client.address)).address == NEW_WALLET


@pytest.mark.parametrize("is_corrected", [False, True])
async def test_refused_entry_names_the_wallet_that_is_paid_and_how_to_change_it(world, is_corrected):
    entrants = await enter_without_ether(world, relayer := await world.start_relayer())
    await release_with_real_check(world.contest)
    with pytest.raises(Invalid, match="too late to register") as refused:
        await entrants.enter(0, GOOD, **CHANGE)
    named = [wallet for wallet in (WALLET, NEW_WALLET) if wallet.hex() in describe_error(refused.value)]
    if is_corrected:
        named = [(await entrants.enter(0, BEST, **CHANGE)).pay_to]
    await world.finish(relayer)
    paid = [wallet for wallet in (WALLET, NEW_WALLET) if await world.contest.reader.market.fetch_balance(wallet)]
    assert paid == named == [NEW_WALLET if is_corrected else WALLET]
