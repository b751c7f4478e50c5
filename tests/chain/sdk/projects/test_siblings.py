"""`publish` scores the champions of its account's other projects. The verdicts on those projects are scripted."""

import re
from contextlib import asynccontextmanager
from dataclasses import replace

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, DEV_KEYS, IMPROVED, OWNER, Verdict, make_sender, open_market
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, build_successor
from zarathustra.chain import abi
from zarathustra.chain import market as market_reader
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import deploy_market
from zarathustra.chain.governing.administration import admit_market
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.competitions.host.closing import close_project
from zarathustra.sdk.evaluation.unsandboxed import open_unsandboxed
from zarathustra.sdk.projects.lineage import find_newest_successor
from zarathustra.sdk.publishing import siblings
from zarathustra.sdk.publishing.network_support import OUTDATED_FILE, validate_network
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def submit(market, project_id, cid):
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    ticket = await create_ticket(contributor, project_id, cid)
    await reveal(contributor, ticket, await commit(contributor, ticket))


async def certify(market, champion_loss, loss):
    champion, challenger = map(build_artefacts().spec.measure.to_score, (champion_loss, loss))
    verdict = IMPROVED if loss < champion_loss else Verdict()
    await market.certify(replace(verdict, champion_score=champion, challenger_score=challenger))


async def publish_with_winner(market, loss, predecessor=None):
    score = build_artefacts().spec.measure.to_score(1)
    opening = Verdict(champion_score=score, challenger_score=score)
    project_id = await publish(market, LINE_TERMS, artefacts=build_successor(predecessor), verdict=opening)
    await submit(market, project_id, await market.artefacts.add(build_model(loss)))
    await certify(market, 1, loss)
    return project_id


async def close(market, project_id):
    await close_project(open_account(market, ACCOUNTS[OWNER]), project_id)


async def check(market, files, *, account=OWNER, open_scorer=open_unsandboxed):
    """Return the findings as one text, each after its rule."""
    client = open_account(market, ACCOUNTS[account])
    found = await siblings.SiblingCheck(client.reader, client.address, files, LINE_TERMS).run(open_scorer)
    return " ".join(f"{finding.rule}: {finding}" for finding in found.list_findings())


async def test_project_that_an_earlier_champion_would_win_is_refused(market):
    await publish(market)  # with other tensors
    await submit(market, 1, compute_cid(b"a model that must not be downloaded"))
    await market.certify(IMPROVED)
    await publish_with_winner(market, 0.25)
    successor, repeated, unrelated = build_successor(1, 0.5), build_artefacts(), build_successor(None, 0.5)
    warning = "You may pay twice: the champion of your project 2 is public, and anybody could win about 0.25 ETH"

    assert (await check(market, successor)).startswith(f"public-champion: {warning}")
    await close(market, 2)
    for files in (repeated, unrelated):
        assert (await check(market, files)).startswith(f"public-champion: {warning}")

    assert await check(market, successor, account=CONTRIBUTOR) == ""
    for loss in (0.25, 0.125):
        assert await check(market, build_successor(1, loss)) == ""


async def test_best_champion_is_named_even_if_it_is_older_and_in_another_market(market, monkeypatch):
    monkeypatch.setattr(market_reader, "PROJECTS_PER_BATCH", 2)
    await publish_with_winner(market, 0.125)
    record = await deploy_market(make_sender(market.rpc, DEV_KEYS[0]), market.rpc, market.record, 3)
    outdated, market = market, replace(open_market(market.rpc, record), artefacts=market.artefacts)
    call = admit_market(3, record.markets[0].addresses[abi.AVS_LOGIC])
    await SendingContract(market.owner, record.get_contract(call.contract)).send(call.function, *call.arguments)
    second = await publish_with_winner(market, 0.25, predecessor=1)
    third = await publish(market, LINE_TERMS, artefacts=build_successor(second, 0.25))

    assert "--after 1 " in await check(market, build_successor(third, 0.5))
    assert await find_newest_successor(open_account(market, ACCOUNTS[OWNER]).reader, 1) == third
    assert await check(market, build_successor(None, 0.125)) == ""
    outdated_reader = open_account(outdated, ACCOUNTS[OWNER]).reader
    assert await validate_network(outdated_reader, build_artefacts(), LINE_TERMS) == [OUTDATED_FILE]

    monkeypatch.setattr(siblings, "MAX_SCORED", 1)
    warnings = await check(market, build_successor(third, 0.5))
    assert "Could not compare the champion of your project 1: only the newest" in warnings
    assert f"--after {second} " in warnings


async def test_queue_is_reported_and_a_collapsed_champion_has_its_own_advice(market):
    await publish_with_winner(market, 0.5)
    await submit(market, 1, await market.artefacts.add(build_model(0.25)))
    await certify(market, 0.5, 0.25)
    await submit(market, 1, await market.artefacts.add(build_model(0.75)))
    await close(market, 1)
    assert "Project 1 still has submissions" in await check(market, build_successor(None, 0.25))

    await certify(market, 100.0, 100.0)
    assert "generate the inputs that it fails on" in await check(market, build_successor(1, 0.5))


async def test_temporary_failure_needs_a_retry_and_hides_no_other_champion(market):
    async def fail(_calls):
        raise Retry(Reason.RPC_ERROR, "the node is down")

    @asynccontextmanager
    async def lack_sandbox():
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "there is no sandbox")
        yield

    await publish_with_winner(market, 0.25)
    await publish(market, LINE_TERMS, artefacts=build_artefacts())
    await submit(market, 2, compute_cid(b"a model that nobody stores"))
    await market.certify(IMPROVED)
    await close(market, 2)

    found = await check(market, build_successor(None, 0.25))
    assert found.startswith("uncompared-project: Could not compare the champion of your project 2")
    warnings = await check(market, build_artefacts())
    assert "Could not compare the champion of your project 2" in warnings
    assert "--after 1 " in warnings
    await close(market, 1)
    offline = replace(market, rpc=HookedRpc(market.rpc, before=fail))
    assert re.match("uncompared-project: .*the node is down", await check(offline, build_artefacts()))
    found = await check(market, build_artefacts(), open_scorer=lack_sandbox)
    assert re.match("incomparable-project: .*there is no sandbox", found)
    assert await find_newest_successor(open_account(offline, ACCOUNTS[OWNER]).reader, 1) == 1


async def test_sealed_champion_is_compared_by_its_plain_model(market):
    def refuse_to_score():
        raise AssertionError("the champion is the baseline, so nothing must be scored")

    await publish(market, LINE_TERMS, artefacts=build_artefacts())
    await market.win_sealed(1, build_model(0.25))

    assert await check(market, build_successor(None, 0.25), open_scorer=refuse_to_score) == ""
    assert (await check(market, build_successor(None, 0.5))).startswith("public-champion: You may pay twice")
