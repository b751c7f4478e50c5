"""Tests that a project's displayed state follows the network's guardian."""

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR
from zarathustra.chain.contracts import SendingContract
from zarathustra.sdk.projects.availability import fetch_availability
from zarathustra.sdk.projects.download import fetch_spec

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_project_is_paused_until_the_guardian_resumes_the_network(market):
    project_id = await publish(market)
    reader = open_account(market, ACCOUNTS[CONTRIBUTOR]).reader
    measure = (await fetch_spec(reader, project_id)).measure
    administration = SendingContract(market.owner, market.deployment.get_contract("Administration"))

    await administration.send("pause")
    paused = await fetch_availability(reader, project_id, measure)
    assert (paused.state, paused.note) == ("PAUSED", "the network's guardian has paused new submissions")

    await administration.send("unpause")
    assert (await fetch_availability(reader, project_id, measure)).state == "OPEN"
