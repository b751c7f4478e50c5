"""Tests that the test networks' scripted contributor gives way to a user who wins first."""

import pytest

from devnet import contributor as script
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER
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

    async def commit_and_be_overtaken(*_):
        index = await commit(scripted, await create_ticket(scripted, project_id, cid))
        await market.certify(IMPROVED)
        return index

    if is_queued:
        monkeypatch.setattr(script, "submit_model", commit_and_be_overtaken)
    else:
        await market.certify(IMPROVED)
    await within(script.win_first_reward(scripted, project_id))
    assert "Somebody else has won" in capsys.readouterr().out
