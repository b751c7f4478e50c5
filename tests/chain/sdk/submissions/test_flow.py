"""Tests of `enter` with rival submissions: commits in the same block, a rejected commit, and a new champion."""

import asyncio
from dataclasses import replace
from itertools import takewhile
from pathlib import Path

import pytest

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    ETHER,
    IMPROVED,
    OWNER,
    TestMarket,
    Verdict,
    deploy_release,
    open_market,
)
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.dry_runs import UNTRIED, lack_sandbox
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR
from tests.kit.simnet.projects import ARTEFACTS, BEST_PARAMETERS, BETTER_PARAMETERS
from tests.kit.waiting import until, within
from zarathustra.chain.contracts import COIN
from zarathustra.chain.deployments.releases import SECOND
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.sdk.evaluation.dry_runs import try_model
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal
from zarathustra.sdk.submissions.flow import enter, resume_submission
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

CID = compute_cid(BETTER_PARAMETERS)


async def test_commits_that_fill_the_queue_in_one_block_all_have_enough_gas(market: TestMarket) -> None:
    project_id, slots = await publish(market), (await market.reader.fetch_limits()).max_pending
    clients = [open_account(market, EcdsaSecretKey.from_int(0xF00 + number)) for number in range(slots)]
    for client in clients:
        await market.rpc.call("anvil_setBalance", "0x" + client.address.hex(), hex(ETHER))
    await market.rpc.call("evm_setAutomine", False)
    commits = asyncio.gather(
        *(one.market.commit(project_id, one.address.ljust(32, b"\0"), value=TERMS.bond) for one in clients)
    )

    async def are_pending() -> bool:
        return int((await market.rpc.call("txpool_status"))["pending"], 16) == slots

    await until(are_pending)
    await market.rpc.call("evm_mine")
    assert sorted(await within(commits)) == list(range(1, slots + 1))


async def test_commit_rejected_after_the_checks_leaves_no_ticket_to_resume(market: TestMarket, tmp_path: Path) -> None:
    project_id, tickets = await publish(market, artefacts=ARTEFACTS), TicketFolder(tmp_path)
    owner = open_account(market, ACCOUNTS[OWNER])

    async def close_once_saved(_calls: object) -> None:
        if not closed and tickets.list_open(market.deployment, client.address).tickets:
            closed.append(await owner.market.close_project(project_id))

    closed: list[object] = []
    client = open_account(market, ACCOUNTS[CONTRIBUTOR], rpc=HookedRpc(market.rpc, before=close_once_saved))
    with pytest.raises(Invalid, match="ProjectNotOpen"):
        await enter(client, tickets, project_id, BETTER_PARAMETERS, **UNTRIED)
    assert closed
    assert tickets.list_open(market.deployment, client.address).tickets == []


async def overtake(market: TestMarket, folder: Path, artefacts: Artefacts, score=try_model) -> tuple[bool, str]:
    """Commit a good model, let a better one win first, and resume. Return whether it was uploaded, and the notice."""
    project_id, client = await publish(market, artefacts=artefacts), open_account(market, ACCOUNTS[CONTRIBUTOR])
    rival = open_account(market, ACCOUNTS[OWNER])
    best = await create_ticket(rival, project_id, await rival.writer.add(BEST_PARAMETERS))
    await reveal(rival, best, await commit(rival, best))
    tickets, ticket, notices = TicketFolder(folder), await create_ticket(client, project_id, CID), list[Notice]()
    path = tickets.create(ticket, BETTER_PARAMETERS)
    await commit(client, ticket)
    await market.certify(IMPROVED)
    for _ in range(2):  # a second `resume` must not undo the decision
        await within(resume_submission(client, tickets, path, ticket, notify=notices.append, score=score))
    [notice] = notices
    try:
        return bool(await market.artefacts.fetch(CID, max_bytes=len(BETTER_PARAMETERS))), notice.text
    except Retry:
        return False, notice.text


async def test_overtaken_model_loses_one_fee_and_stays_private_on_the_second_release(
    rpc: HttpRpc, tmp_path: Path
) -> None:
    market = open_market(rpc, await deploy_release(rpc, SECOND))
    await market.register_operators()
    is_uploaded, text = await overtake(market, tmp_path, ARTEFACTS)
    assert (is_uploaded, "revealing only its CID" in text) == (False, True)
    await market.certify(Verdict(Code.UNAVAILABLE, 0, 0))
    assert await market.reader.fetch_credit(market.contributor.address, COIN) == TERMS.bond - TERMS.fee


@on_unsealed_contracts
async def test_overtaken_model_is_revealed_if_it_cannot_be_scored_locally(market: TestMarket, tmp_path: Path) -> None:
    is_uploaded, text = await overtake(market, tmp_path, ARTEFACTS, lack_sandbox)
    assert (is_uploaded, "no sandbox" in text) == (True, True)


@on_unsealed_contracts
async def test_python_evaluator_warning_comes_before_the_ticket_is_created(market: TestMarket, tmp_path: Path) -> None:
    project_id = await publish(market, artefacts=replace(ARTEFACTS, evaluator=PYTHON_EVALUATOR))
    client, heard = open_account(market, ACCOUNTS[CONTRIBUTOR]), list[object]()
    await enter(
        client,
        TicketFolder(tmp_path),
        project_id,
        BETTER_PARAMETERS,
        lambda *step: heard.append(step),
        notify=heard.append,
        **UNTRIED,
    )
    before_ticket = takewhile(lambda item: isinstance(item, Notice), heard)
    assert any("read it without paying" in notice.text for notice in before_ticket)
