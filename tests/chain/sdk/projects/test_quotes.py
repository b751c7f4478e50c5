"""Tests that a quote shows the reward that is still available, and that no bond is paid if there is none."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket, Verdict, make_params
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.sdk.projects.quotes import quote_submission
from zarathustra.sdk.submissions.contributor import save_or_reuse_ticket
from zarathustra.sdk.submissions.tickets import TicketFolder

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_quote_rejects_a_new_entry_after_the_last_reward_is_won(market: TestMarket, tmp_path: Path) -> None:
    params = make_params()
    project_id = await market.owner_market.create_project(replace(params, pool=params.max_reward))
    await market.certify(Verdict())
    tickets = TicketFolder(tmp_path / "tickets")
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])

    await market.commit_and_reveal(project_id, "bafkfirst")
    running = await quote_submission(client.reader, client.address, project_id)
    assert running.offer.reward == params.max_reward  # the running task's reserved reward is released unless it wins

    await market.certify(IMPROVED)
    assert (await quote_submission(client.reader, client.address, project_id)).offer.reward == 0
    with pytest.raises(Invalid, match="pool") as caught:
        await save_or_reuse_ticket(client, tickets, project_id, Cid("bafksecond"), b"")
    assert caught.value.reason is Reason.NO_REWARD
    assert not tickets.list_open(market.deployment, client.address).tickets
