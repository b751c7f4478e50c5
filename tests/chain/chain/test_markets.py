"""Tests of two market contracts that share operators. Existing projects stay in the old market."""

import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.competition import BEST, prepare_contest
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    DEV_KEYS,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    WORSE,
    TestMarket,
    Verdict,
    deploy_first_release,
    deploy_release,
    make_sender,
    open_market,
)
from tests.kit.command_line import fill_folder, run_command
from tests.kit.publishing import publish_project
from zarathustra.chain import abi
from zarathustra.chain.contract_releases import SEVENTH
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import deploy_market
from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record, parse_record
from zarathustra.chain.deployments.releases import SECOND
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.governing.administration import admit_market
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.standing import fetch_standing
from zarathustra.cli.operator.checks import check_markets
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.events import ChainEvent, SubmissionSettled, TaskOpened
from zarathustra.core.findings import parse_accept
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId, Wei
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.operators.transactions import claim_fees
from zarathustra.sdk.projects.listing import list_projects
from zarathustra.sdk.publishing.owner import top_up
from zarathustra.sdk.submissions.contributor import commit, create_ticket, show, withdraw
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

NUMBER = 3
FIRST_OF_NEW = ProjectId(NUMBER * PROJECTS_OF_MARKET + 1)


async def enter(market: TestMarket, client: Client, project_id: ProjectId, verdict: Verdict) -> Outcome:
    """Submit a model, certify the given verdict, and return the outcome."""
    cid = compute_cid(load_artefacts().parameters)
    ticket = await create_ticket(client, project_id, cid)
    index = await commit(client, ticket)
    await show(client, ticket, index, load_artefacts().parameters)
    await market.certify(verdict)
    return (await fetch_progress(client.reader, project_id, index)).submission.outcome


async def check_reader_with_the_old_file(rpc: HttpRpc, record: DeploymentRecord) -> None:
    """Check that the latest task, which is in the new market, is refused with that market's number."""
    unknown: list[int] = []
    reader = ChainTaskReader(rpc, record.deployment, on_unknown_market=unknown.append)
    task_id = [event.fact for event in await read_events(rpc, record) if isinstance(event.fact, TaskOpened)][-1].task_id
    with pytest.raises(Invalid, match=f"^unknown_market: the deployment file lacks market {NUMBER}"):
        await reader.fetch_task(task_id)
    assert (unknown, (await reader.fetch_stored_task(task_id)).project_id) == ([NUMBER], FIRST_OF_NEW)


async def test_old_project_ends_in_the_old_market_and_new_one_starts_in_the_new(rpc: HttpRpc) -> None:
    first = await deploy_release(rpc, SEVENTH)
    market = open_market(rpc, first)
    await market.register_operators()
    old = await publish(market)

    record = parse_record(dump_record(await deploy_market(make_sender(rpc, DEV_KEYS[0]), rpc, first, NUMBER)))
    market = open_market(rpc, record)
    await market.publish_operator_keys()
    owner, contributor = (open_account(market, ACCOUNTS[number]) for number in (OWNER, CONTRIBUTOR))
    with pytest.raises(Invalid) as caught:
        await publish(market)
    assert caught.value.reason is Reason.BAD_SETTING  # its baseline would never be evaluated
    call = admit_market(NUMBER, record.markets[0].addresses[abi.AVS_LOGIC])
    center = SendingContract(market.owner, record.get_contract(call.contract))
    await center.send(call.function, *call.arguments)
    await validate_deployment(rpc, record)
    assert (await check_markets(SimpleNamespace(reader=owner.reader))).endswith(f"(market 0, market {NUMBER})")
    with pytest.raises(Invalid, match=f"^unknown_market: the deployment file lacks market {NUMBER}$"):
        await check_markets(SimpleNamespace(reader=open_account(replace(market, record=first), ACCOUNTS[OWNER]).reader))

    new = await publish(market)
    await check_reader_with_the_old_file(rpc, first)
    assert (old, new) == (1, FIRST_OF_NEW)
    assert [one.project_id for one in await list_projects(owner.reader, limit=9)] == [new, old]
    await top_up(owner, old, pool=Wei(1))
    assert await enter(market, contributor, old, IMPROVED) is Outcome.IMPROVED
    assert await enter(market, contributor, new, IMPROVED) is Outcome.IMPROVED
    assert await enter(market, contributor, old, WORSE) is Outcome.WORSE
    assert await withdraw(contributor) == 2 * (TERMS.bond + TERMS.max_reward)  # from both markets

    settled = [event for event in await read_events(rpc, record) if isinstance(event.fact, SubmissionSettled)]
    assert [event.project_id for event in settled] == [old, new, old, new, old]
    await claim_all(rpc, record, owner)


async def test_competition_is_won_in_a_market_added_to_a_second_release_deployment(
    rpc: HttpRpc, tmp_path: Path
) -> None:
    market = open_market(rpc, await deploy_release(rpc, SECOND))
    await market.register_operators()
    old = await publish(market)
    market = replace(market, record=await deploy_market(make_sender(rpc, DEV_KEYS[OWNER]), rpc, market.record, NUMBER))
    call = admit_market(NUMBER, market.record.markets[0].addresses[abi.AVS_LOGIC])
    await SendingContract(market.owner, market.record.get_contract(call.contract)).send(call.function, *call.arguments)

    async with prepare_contest(market, tmp_path) as prepared:
        contest = await prepared.publish()
        await contest.register(0, BEST)
        await contest.release()
        await contest.resume(0)
        await contest.end_claims()
        await contest.resume(0)
        await contest.verify()
        await contest.keep("settle")
        assert (contest.project_id, (await contest.fetch()).phase) == (FIRST_OF_NEW, Phase.WON)
    assert await enter(market, open_account(market, ACCOUNTS[CONTRIBUTOR]), old, IMPROVED) is Outcome.IMPROVED


async def claim_all(rpc: HttpRpc, record: DeploymentRecord, client: Client) -> None:
    """Claim an operator's fees from both markets, and check that nothing is left unclaimed."""
    operator = OPERATOR_KEYS[0].operator_id
    before = await client.reader.tasks.fetch_block_number()
    receipt = await claim_fees(client, operator)
    fees = await EventSearch(rpc, record.deployment).find_fees(operator, BlockNumber(before + 1), receipt.block_number)
    assert len(fees) == len(record.deployment.markets)
    assert (await fetch_standing(rpc, record.deployment, operator)).unclaimed == 0


async def read_events(rpc: HttpRpc, record: DeploymentRecord) -> Sequence[ChainEvent]:
    scanner = ChainScanner(rpc, record.deployment)
    spans = [span async for span in scanner.scan_final(BlockNumber(0), (await scanner.fetch_latest()).number)]
    return [timed.record for span in spans for timed in span.records if isinstance(timed.record, ChainEvent)]


async def test_every_call_reports_a_market_missing_from_the_network_file(market: TestMarket) -> None:
    with pytest.raises(Invalid) as caught:
        await top_up(open_account(market, ACCOUNTS[OWNER]), FIRST_OF_NEW, pool=Wei(1))
    assert caught.value.reason is Reason.NOT_FOUND


async def test_adding_a_market_is_unsupported_on_first_release_contracts(rpc: HttpRpc) -> None:
    record = await deploy_first_release(rpc)
    with pytest.raises(Invalid) as caught:
        await deploy_market(make_sender(rpc, DEV_KEYS[0]), rpc, record, NUMBER)
    assert caught.value.reason is Reason.EARLIER_CONTRACTS


async def test_market_that_the_network_file_lacks_is_reported_and_stops_publishing(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with fill_folder(market, anvil.url, tmp_path, {"owner": ACCOUNTS[OWNER]}):
        assert (await run_command(tmp_path, "owner", "project", "list"))[1] == ""
        administrator = make_sender(market.rpc, DEV_KEYS[0])
        record = await deploy_market(administrator, market.rpc, market.record, NUMBER)
        call = admit_market(NUMBER, record.markets[0].addresses[abi.AVS_LOGIC])
        await SendingContract(administrator, record.get_contract(call.contract)).send(call.function, *call.arguments)

        listed, warning = await run_command(tmp_path, "owner", "project", "list", "--json")
        assert len(json.loads(listed)) == 1
        assert "newer market" in warning

    owner = open_account(market, ACCOUNTS[OWNER])
    with pytest.raises(Invalid, match=r"newer market.*`zarathustra network add`"):
        await publish_project(owner, load_artefacts(), TERMS)
    assert await publish_project(owner, load_artefacts(), TERMS, accepted=parse_accept(force=True)) == 2
