"""Tests of a submission's timeline and lost bond on the deployed contracts."""

from dataclasses import replace

import pytest

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    IMPROVED,
    SALT,
    WORSE,
    TestMarket,
    Verdict,
    deploy_first_release,
    open_market,
)
from tests.kit.chain.releases import on_unsealed_contracts
from zarathustra.chain.events.search import EventSearch
from zarathustra.cli.context import Steps
from zarathustra.cli.contributor.follow import print_outcome
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.timeline import Stage
from zarathustra.core.types import Cid
from zarathustra.sdk.submissions.progress import fetch_progress

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MISS = Verdict(challenger_score=900_000, gain_lower_bound=0)


async def test_submission_that_was_revealed_long_after_its_commit_keeps_it_in_the_timeline(market: TestMarket) -> None:
    project_id, client, cid = await publish(market), open_account(market, ACCOUNTS[CONTRIBUTOR]), Cid("bafkmodel")
    index = await client.market.commit(project_id, market.build_commitment(project_id, cid), value=TERMS.bond)
    await mine(market.rpc, 2 * TERMS.reveal_blocks)
    await client.market.reveal(project_id, index, cid, SALT)
    steps = (await fetch_progress(client.reader, project_id, index)).steps
    assert [step.stage for step in steps[:2]] == [Stage.COMMITTED, Stage.REVEALED]
    assert steps[0].actor == client.address


async def submit(market, project_id, cid, *, is_revealed=True):
    index = await market.contributor_market.commit(
        project_id, market.build_commitment(project_id, cid), value=TERMS.bond
    )
    if is_revealed:
        await market.contributor_market.reveal(project_id, index, Cid(cid), SALT)
    return index


async def fetch(market, project_id, index):
    return await fetch_progress(open_account(market, ACCOUNTS[CONTRIBUTOR]).reader, project_id, index)


def format_loss(amount):
    return f"{format_ether(amount)} of {format_ether(TERMS.bond)}"


@pytest.mark.parametrize(
    ("verdict", "owner_pays_misses", "lost"),
    [(WORSE, False, TERMS.fee), (MISS, False, TERMS.fee), (MISS, True, 0), (IMPROVED, False, 0)],
)
async def test_final_submission_shows_how_much_of_its_bond_is_lost(market, capsys, verdict, owner_pays_misses, lost):
    project_id = await publish(market, replace(TERMS, owner_pays_misses=owner_pays_misses))
    index = await submit(market, project_id, "bafkmodel")
    assert (await fetch(market, project_id, index)).lost_bond_wei is None
    await market.certify(verdict)

    progress, steps = await fetch(market, project_id, index), Steps(as_json=False)
    print_outcome(steps, progress)

    assert progress.lost_bond_wei == lost
    assert steps.document["lost_bond_wei"] == str(lost)
    for text in (capsys.readouterr().out, repr(progress)):
        assert (f"bond lost {format_loss(lost)}" in " ".join(text.split())) == (verdict is not IMPROVED)
    assert (await fetch(market, project_id, 0)).lost_bond_wei is None  # the baseline has no bond


@on_unsealed_contracts
async def test_worse_model_on_an_older_market_shows_that_it_lost_the_bond(market):
    project_id = await publish(market)
    index = await submit(market, project_id, "bafkmodel")
    await market.certify(WORSE)
    progress = await fetch(market, project_id, index)
    assert (progress.lost_bond_wei, "costs the whole bond" in progress.explanation) == (TERMS.bond, True)


@pytest.mark.parametrize("is_forfeited", [False, True])
@on_unsealed_contracts
async def test_overtaken_submission_shows_that_it_lost_only_the_fee(market, is_forfeited):
    project_id = await publish(market)
    await submit(market, project_id, "bafkwinner")
    index = await submit(market, project_id, "bafklate", is_revealed=False)
    await market.certify(IMPROVED)
    if is_forfeited:
        await market.contributor_market.forfeit(project_id, index)
    else:
        await market.contributor_market.reveal(project_id, index, Cid("bafklate"), SALT)
        await market.certify(WORSE)
    assert (await fetch(market, project_id, index)).lost_bond == format_loss(TERMS.fee)


async def test_market_that_logs_no_refunds_shows_no_loss(rpc):
    market = open_market(rpc, await deploy_first_release(rpc))
    await market.register_operators()
    project_id = await publish(market)
    index = await submit(market, project_id, "bafkmodel")
    await market.certify(MISS)
    progress = await fetch(market, project_id, index)
    assert (progress.lost_bond, progress.lost_bond_wei) == ("", None)


async def test_block_without_the_verdicts_log_is_not_taken_for_a_lost_bond(market):
    project_id = await publish(market)
    index = await submit(market, project_id, "bafkmodel")
    block = await market.tasks.fetch_block_number()
    with pytest.raises(Retry, match="lacks the event of the verdict"):
        await EventSearch(market.rpc, market.deployment).find_returned_bond(project_id, index, block)
