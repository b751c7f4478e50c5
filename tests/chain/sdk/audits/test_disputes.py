"""Tests that anyone can dispute a verdict that promoted a model, as long as its reward is withheld."""

from dataclasses import replace

import pytest

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import IMPROVED, SALT, WORSE, TestMarket, Verdict
from zarathustra.chain.contracts import COIN
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, SubmissionIndex
from zarathustra.sdk.accounts.credits import fetch_credit, withdraw_credit
from zarathustra.sdk.audits.disputes import dispute, fetch_disputable
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DISPUTER = EcdsaSecretKey.from_int(0xD15)  # unrelated to any operator, because operators get no reward
DISPUTE_BLOCKS = 30


async def test_promoting_verdict_can_be_disputed_only_once_and_before_the_deadline(market: TestMarket) -> None:
    client = open_account(market, DISPUTER)
    await market.rpc.call("anvil_setBalance", format_data(client.address), hex(10**18))
    project_id = await publish(market, replace(TERMS, dispute_blocks=DISPUTE_BLOCKS))

    async def enter(name: str, verdict: Verdict) -> SubmissionIndex:
        commitment = market.build_commitment(project_id, name)
        index = await market.contributor_market.commit(project_id, commitment, value=TERMS.bond)
        await market.contributor_market.reveal(project_id, index, Cid(name), SALT)
        await market.certify(verdict)
        return index

    false = await enter("bafkfalse", IMPROVED)
    task_id, bond = await fetch_disputable(client.reader, project_id, false)
    await dispute(client, project_id, false)
    withheld = await client.reader.market.fetch_withheld(project_id, false)
    assert (withheld.status, withheld.disputer) == (RewardStatus.DISPUTED, client.address)

    assert "unless the open dispute succeeds" in str((await fetch_progress(client.reader, project_id, false)).reward)

    worse, late = await enter("bafkworse", WORSE), await enter("bafklate", IMPROVED)
    await mine(market.rpc, DISPUTE_BLOCKS)
    for index in (false, worse, late):
        with pytest.raises(Invalid) as caught:
            await dispute(client, project_id, index)
        assert caught.value.reason is Reason.NOT_DISPUTABLE

    await market.center.resolve(task_id, is_overturned=True)
    rewards = [(await fetch_progress(client.reader, project_id, index)).reward for index in (false, worse, late)]
    assert [reward and reward.status for reward in rewards] == ["returned", None, "due"]
    reward = await client.reader.market.fetch_stake_credit(client.address)
    assert reward > 0
    assert await fetch_credit(client.reader, client.address, COIN) == bond + reward
    assert await withdraw_credit(client, COIN, client.address) == bond + reward
    assert await fetch_credit(client.reader, client.address, COIN) == 0
