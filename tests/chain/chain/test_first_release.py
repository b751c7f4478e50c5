"""Tests that owners, contributors and operators can keep using a network with the first release's contracts."""

from collections.abc import Sequence
from pathlib import Path

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, Verdict, deploy_first_release, open_market
from zarathustra.chain.deployments.releases import FIRST
from zarathustra.chain.deployments.wiring import validate_new_deployment
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.nodes.rpc import Call, HttpRpc
from zarathustra.core.events import ChainEvent, SubmissionSettled, TaskOpened, Withdrawn
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.types import BlockNumber, SubmissionIndex, Wei
from zarathustra.sdk.submissions.contributor import (
    commit,
    create_ticket,
    reveal,
    save_or_reuse_ticket,
    show,
    withdraw,
)
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_first_release_works_from_publishing_to_withdrawal(rpc: HttpRpc, tmp_path: Path) -> None:
    record = await deploy_first_release(rpc)
    await validate_new_deployment(rpc, record)
    assert record.release is FIRST
    market, parameters = open_market(rpc, record), load_artefacts().parameters
    await market.register_operators()
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    project_id = await publish(market)
    cid = compute_cid(parameters)
    tickets = TicketFolder(tmp_path / "tickets")
    _path, ticket = await save_or_reuse_ticket(contributor, tickets, project_id, cid, parameters)
    index = await commit(contributor, ticket)
    await show(contributor, ticket, index, parameters)
    await market.certify(IMPROVED)

    progress = await fetch_progress(contributor.reader, project_id, index)
    assert progress.submission.outcome is Outcome.IMPROVED
    assert await withdraw(contributor) == Wei(TERMS.bond + TERMS.max_reward)
    scanner = ChainScanner(rpc, record.deployment)
    spans = [span async for span in scanner.scan_final(BlockNumber(0), (await scanner.fetch_latest()).number)]
    facts = [timed.record.fact for span in spans for timed in span.records if isinstance(timed.record, ChainEvent)]
    assert {TaskOpened, SubmissionSettled, Withdrawn} <= set(map(type, facts))


async def test_reveal_has_enough_gas_if_it_reaches_the_queue_head_after_estimation(rpc: HttpRpc) -> None:
    market = open_market(rpc, await deploy_first_release(rpc))
    await market.register_operators()
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    project_id = await publish(market)
    cids = [await market.artefacts.add(content) for content in (b"first", b"second")]
    first, second = [await create_ticket(contributor, project_id, cid) for cid in cids]
    await reveal(contributor, first, await commit(contributor, first))
    index = await commit(contributor, second)

    async def settle_first(calls: Sequence[Call]) -> None:
        """Settle the preceding submission after the reveal's gas is estimated, but before the reveal is mined."""
        if calls[0].method == "eth_sendRawTransaction" and await market.tasks.fetch_open_tasks():
            await market.certify(Verdict())

    late = open_account(market, ACCOUNTS[CONTRIBUTOR], rpc=HookedRpc(rpc, before=settle_first))
    await reveal(late, second, index)
    stored = [
        await market.reader.fetch_stored_submission(project_id, one) for one in (SubmissionIndex(index - 1), index)
    ]
    assert [one.status for one in stored] == [SubmissionStatus.FINAL, SubmissionStatus.EVALUATING]
