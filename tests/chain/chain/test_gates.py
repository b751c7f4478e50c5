"""Tests of a gated project, whose submissions wait for data, from publishing to the reward."""

from dataclasses import replace

import pytest

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.gate import deploy_gate
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, TestMarket, deploy_first_release, open_market
from tests.kit.scoring.artefacts import build_squares, data_evaluator
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.sdk.projects.gates import set_project_gate
from zarathustra.sdk.projects.listing import fetch_listing
from zarathustra.sdk.submissions.contributor import commit, create_ticket, show, withdraw
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

GATED = replace(TERMS, gate_blocks=5_000)
DATA = b"\xda" * 32
BURNING = bytes.fromhex("60fe60005360016000f3")  # creates a contract whose only instruction is INVALID


async def test_submission_waits_for_the_gate_to_open_and_is_paid(market: TestMarket) -> None:
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    gate = await deploy_gate(market.owner)
    project_id = await publish(market, replace(GATED, gate=gate.address))

    listing = await fetch_listing(contributor.reader, project_id)
    assert listing.gate is not None
    assert listing.gate.gate == gate.address
    assert listing.covered == TERMS.pool // TERMS.max_reward

    cid = compute_cid(load_artefacts().parameters)
    ticket = await create_ticket(contributor, project_id, cid)
    index = await commit(contributor, ticket)
    await mine(market.rpc, 20)
    assert not await contributor.reader.market.fetch_can_reveal(project_id, index)
    await market.task_sender().advance(project_id, 1)
    waiting = (await fetch_progress(contributor.reader, project_id, index)).status
    assert waiting == f"waiting for the data of the project's gate until block {listing.gate.until}"

    await gate.open(DATA)
    # The gate could still change its answer.
    assert not await contributor.reader.market.fetch_can_reveal(project_id, index)
    await market.task_sender().advance(project_id, 1)
    assert await contributor.reader.market.fetch_can_reveal(project_id, index)
    await show(contributor, ticket, index, load_artefacts().parameters)
    assert (await market.open_task()).input.data == DATA
    await market.certify(IMPROVED)
    progress = await fetch_progress(contributor.reader, project_id, index)
    assert progress.submission.outcome is Outcome.IMPROVED
    assert await withdraw(contributor) == Wei(TERMS.bond + TERMS.max_reward)


async def test_model_stays_private_if_the_gates_data_is_unavailable(market: TestMarket) -> None:
    """Operators could not score the model, so revealing it would give it to the owner for free."""
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    gate = await deploy_gate(market.owner)
    data = build_squares()
    artefacts = replace(load_artefacts(), evaluator=data_evaluator(data), data=data)
    project_id = await publish(market, replace(GATED, gate=gate.address), artefacts=artefacts)
    cid = compute_cid(artefacts.parameters)
    ticket = await create_ticket(contributor, project_id, cid)
    index = await commit(contributor, ticket)
    await gate.open(DATA)
    await mine(market.rpc, 20)
    await market.task_sender().advance(project_id, 1)
    with pytest.raises(Retry, match=r"^unavailable:"):
        await show(contributor, ticket, index, artefacts.parameters)
    stored = await market.reader.fetch_stored_submission(project_id, index)
    assert stored.status is SubmissionStatus.COMMITTED


async def test_bonds_are_refunded_one_by_one_if_the_gate_burns_its_gas(market: TestMarket) -> None:
    gate = compute_contract_address(market.owner.address, await market.owner.fetch_next_nonce())
    await market.owner.send(Transaction(None, BURNING))
    project_id = await publish(market, replace(TERMS, gate=gate, gate_blocks=20))
    for cid in ("bafkone", "bafktwo"):
        commitment = market.build_commitment(project_id, cid)
        await market.contributor_market.commit(project_id, commitment, value=TERMS.bond)
    for _ in range(5):
        await market.task_sender().advance(project_id, 8)
        await mine(market.rpc, 20)
    project = await market.reader.fetch_stored_project(project_id)
    assert project.head == project.submission_count


async def test_admitted_submission_can_be_revealed_after_the_gate_closes_again(market: TestMarket) -> None:
    """The market keeps the gate's answer and starts the reveal window, so a waiting client would lose its bond."""
    gate = await deploy_gate(market.owner)
    project_id = await publish(market, replace(GATED, gate=gate.address))
    commitment = market.build_commitment(project_id, "bafkchallenger")
    index = await market.contributor_market.commit(project_id, commitment, value=TERMS.bond)

    await gate.open(DATA)
    await mine(market.rpc, 20)
    await market.task_sender().advance(project_id, 1)
    await gate.open(bytes(32))
    assert await market.reader.fetch_can_reveal(project_id, index)


async def test_gate_address_without_a_contract_is_rejected_before_sending(market: TestMarket) -> None:
    nonce = await market.owner.fetch_next_nonce()
    with pytest.raises(Invalid) as caught:
        await publish(market, replace(GATED, gate=Address(b"\x01" * 20)))
    assert (caught.value.reason, await market.owner.fetch_next_nonce()) == (Reason.BAD_TERMS, nonce)


async def test_setting_a_gate_is_unsupported_on_first_release_contracts(rpc: HttpRpc) -> None:
    market = open_market(rpc, await deploy_first_release(rpc))
    owner = open_account(market, ACCOUNTS[OWNER])
    with pytest.raises(Invalid) as caught:
        await set_project_gate(owner, ProjectId(1), market.deployment.administration, blocks=10)
    assert caught.value.reason is Reason.EARLIER_CONTRACTS
