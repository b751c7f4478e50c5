"""Tests that a winner without ETH gets its prize, whatever a relayer or a third party does."""

from dataclasses import replace
from functools import partial

import pytest

from services.relayer import handlers
from tests.kit.chain.competition import BEST, ENTRANTS, PRIZE_TERMS, Contest
from tests.kit.chain.market import ETHER
from tests.kit.relayer import RELAYER, RunningRelayer, register_all, run_relayer, win_prize
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.relaying.responses import AccountStatus
from zarathustra.sdk.accounts import gasless
from zarathustra.sdk.network.client import Client
from zarathustra.signing.ecdsa import sign_digest

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PAYEE = Address(b"\x77" * 20)


async def fund(contest: Contest, account: Address, amount: int) -> None:
    await contest.market.rpc.call("anvil_setBalance", "0x" + account.hex(), hex(amount))


async def win(running: RunningRelayer, contest: Contest) -> Client:
    """Let an account without ETH win, and return its client."""
    [entrant] = await register_all(running, contest, [BEST], ENTRANTS[:1])
    await fund(contest, entrant.address, 0)
    await win_prize(running, contest, entrant)
    client, local = contest.entrant(0), {"rpc_urls": ("http://127.0.0.1",), "ipfs_api_url": ""}
    reader = replace(client.reader, network=replace(client.reader.network, relayers=(running.url,), **local))
    return replace(client, reader=reader, sign=partial(sign_digest, ENTRANTS[0]))


async def test_prize_that_was_pushed_to_the_winners_key_can_be_sent_on(prepared):
    market = prepared.market
    token = (await market.offer_token(market.owner)).address
    contest, held = (
        await prepared.publish(replace(PRIZE_TERMS, token=token)),
        TokenContract(market.rpc, market.owner, token),
    )
    await held.transfer(RELAYER, PRIZE_TERMS.bond)
    async with run_relayer(contest, max_bonds=(f"0x{token.hex()}=10",)) as running:
        winner = await win(running, contest)
        await SendingContract(market.owner, market.deployment.get_market(1)).send("withdrawFor", winner.address, token)
        with pytest.raises(Invalid, match="no credit") as caught:
            await gasless.withdraw_to(winner, token, PAYEE)
    assert "zarathustra account send" in caught.value.__notes__[0]

    prize = await held.fetch_balance(winner.address)
    with pytest.raises(Invalid, match="for gas: first send"):
        await gasless.send_funds(winner, token, prize, PAYEE)
    await fund(contest, winner.address, ETHER)
    await gasless.send_funds(winner, token, prize, PAYEE)
    await gasless.send_funds(winner, ZERO_ADDRESS, ETHER // 2, PAYEE)
    assert await held.fetch_balance(PAYEE) == prize > 0
    assert await contest.reader.market.fetch_balance(PAYEE) == ETHER // 2


async def test_relayer_cannot_choose_the_token_or_the_nonce_that_a_winner_signs(contest, monkeypatch):
    def lie(entries, _token, _nonce, *withdrawal, **others):
        return AccountStatus(entries, Address(b"\x55" * 20), 7, *withdrawal, **others)

    monkeypatch.setattr(handlers, "AccountStatus", lie)
    async with run_relayer(contest) as running:
        winner = await win(running, contest)
    async with run_relayer(contest, in_background=True) as running:
        network = replace(winner.reader.network, relayers=(running.url,))
        winner = replace(winner, reader=replace(winner.reader, network=network))
        prize = await gasless.withdraw_to(winner, ZERO_ADDRESS, PAYEE)
    assert await contest.reader.market.fetch_balance(PAYEE) == prize > 0
