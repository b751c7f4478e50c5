"""Tests of signed reveals, which anyone can send but nobody can modify."""

from dataclasses import replace
from pathlib import Path

import pytest

from devnet.example import load_artefacts
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OWNER, TestMarket
from zarathustra.core.errors import Invalid
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import SubmissionIndex
from zarathustra.sdk.submissions.contributor import commit, create_ticket
from zarathustra.sdk.submissions.signed_reveals import encode_reveal, load_reveal, send_reveal, sign_reveal
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_signed_reveal_sent_by_another_account_opens_the_task(market: TestMarket, tmp_path: Path) -> None:
    project_id, key = await publish(market), ACCOUNTS[CONTRIBUTOR]
    sender, contributor = open_account(market, ACCOUNTS[OWNER]), open_account(market, key)
    cid = compute_cid(load_artefacts().parameters)
    ticket = await create_ticket(contributor, project_id, cid)
    index = await commit(contributor, ticket)
    path = tmp_path / "reveal.json"

    path.write_text(encode_reveal(replace(sign_reveal(key, ticket, index), index=SubmissionIndex(index + 1))))
    with pytest.raises(Invalid) as caught:
        load_reveal(path)
    assert caught.value.reason is Reason.BAD_TICKET

    path.write_text(encode_reveal(sign_reveal(key, ticket, index)))
    for _ in range(2):  # the second call sends nothing
        await send_reveal(sender, load_reveal(path))
    found = await market.reader.fetch_submission(project_id, index)
    assert (found.status, found.parameters_cid) == (SubmissionStatus.EVALUATING, cid)
