"""Tests that the test networks' scripted contributor gives way to a user who wins first."""

import pytest

from devnet import contributor as script
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, WORSE
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.waiting import within
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@pytest.mark.parametrize("is_queued", [False, True], ids=["before its commit", "in the queue"])
async def test_overtaken_script_ends_without_an_error(market, monkeypatch, capsys, is_queued):
    project_id = await publish(market)
    user, scripted = (open_account(market, ACCOUNTS[role]) for role in (OWNER, CONTRIBUTOR))
    cid = await user.writer.add(square_parameters())
    ticket = await create_ticket(user, project_id, cid)
    await reveal(user, ticket, await commit(user, ticket))

    async def offer_and_be_overtaken(*_):
        sealed = await market.commit_and_offer(project_id, square_parameters(noise=0.5))
        await market.certify(IMPROVED)
        await market.owner_market.advance(project_id, 1)
        await market.certify(WORSE)
        return sealed.index

    if is_queued:
        monkeypatch.setattr(script, "submit_model", offer_and_be_overtaken)
    else:
        await market.certify(IMPROVED)
    await within(script.win_first_reward(scripted, project_id))
    assert "Somebody else has won" in capsys.readouterr().out
