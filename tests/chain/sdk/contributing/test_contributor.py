"""A model leaves the contributor's machine only if its reveal is on chain, or is about to be."""

from dataclasses import replace
from pathlib import Path

import pytest

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.sdk.contributing.contributor import commit, draw_ticket, reveal, show
from zarathustra.sdk.owning.initial import build_random_parameters
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_random_parameters(load_artefacts().architecture, seed=7)
CID = compute_cid(MODEL)


@pytest.mark.parametrize("outcome", [Outcome.CANCELLED, Outcome.UNREVEALED])
async def test_show__submission_ended_unrevealed__model_is_not_uploaded(market: TestMarket, tmp_path: Path, outcome):
    project_id = await publish(market, replace(TERMS, pool=TERMS.max_reward))
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])
    (path := tmp_path / "model").write_bytes(MODEL)
    if outcome is Outcome.CANCELLED:  # an earlier submission wins the only reward
        rival = await draw_ticket(client, project_id, compute_cid(b"rival"))
        await reveal(client, rival, await commit(client, rival))
    ticket = await draw_ticket(client, project_id, CID)
    index = await commit(client, ticket)
    if outcome is Outcome.CANCELLED:
        await market.certify(IMPROVED)
    for blocks in (11, TERMS.reveal_blocks + 1):
        await mine(market.rpc, blocks)
        await client.market.advance(project_id, 1)
    assert (await market.reader.fetch_submission(project_id, index)).outcome is outcome

    await show(client, ticket, index, path)
    with pytest.raises(Retry):
        await market.artefacts.fetch(CID, max_bytes=len(MODEL))


async def test_show__reveal_went_ahead_of_the_upload__model_is_uploaded(market: TestMarket, tmp_path: Path):
    project_id, client = await publish(market), open_account(market, ACCOUNTS[CONTRIBUTOR])
    (path := tmp_path / "model").write_bytes(MODEL)
    ticket = await draw_ticket(client, project_id, CID)
    index = await commit(client, ticket)
    await client.market.reveal(project_id, index, CID, ticket.salt)

    await show(client, ticket, index, path)
    assert await market.artefacts.fetch(CID, max_bytes=len(MODEL)) == MODEL
