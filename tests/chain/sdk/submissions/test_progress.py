"""Tests of a submission's timeline on the deployed contracts."""

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, SALT, TestMarket
from zarathustra.core.timeline import Stage
from zarathustra.core.types import Cid
from zarathustra.sdk.submissions.progress import fetch_progress

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_submission_that_was_revealed_long_after_its_commit_keeps_it_in_the_timeline(market: TestMarket) -> None:
    project_id, client, cid = await publish(market), open_account(market, ACCOUNTS[CONTRIBUTOR]), Cid("bafkmodel")
    index = await client.market.commit(project_id, market.build_commitment(project_id, cid), value=TERMS.bond)
    await mine(market.rpc, 2 * TERMS.reveal_blocks)
    await client.market.reveal(project_id, index, cid, SALT)
    steps = (await fetch_progress(client.reader, project_id, index)).steps
    assert [step.stage for step in steps[:2]] == [Stage.COMMITTED, Stage.REVEALED]
    assert steps[0].actor == client.address
