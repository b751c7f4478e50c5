"""Tests the Holdout bindings on the contracts of this release and of 0.3.0."""

import pytest

from tests.kit.chain.holdout import DIGEST, GUARANTEED, PRIZE, BareCompetition, make_prize_params, open_competition
from tests.kit.chain.market import ACCOUNTS, BOND, CONTRIBUTOR, IMPROVED, SALT, TestMarket, deploy_release, open_market
from zarathustra.chain.deployments.releases import THIRD
from zarathustra.chain.holdout import HoldoutContract
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Details, Phase, TaskKind, compute_payout
from zarathustra.core.digests import Domain, claim_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid, Micro
from zarathustra.signing.ecdsa import sign_digest

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL, GAIN = Cid("bafkmodel"), Micro(IMPROVED.gain_lower_bound)


async def read_role(market: TestMarket) -> tuple[bool, TaskKind]:
    task = await market.open_task()
    return task.is_in_competition, task.kind


async def enter_without_check(market: TestMarket) -> BareCompetition:
    competition = await open_competition(market)
    await competition.register(market.contributor, MODEL)
    await competition.release()
    await competition.claim(market.contributor, MODEL, GAIN)
    await competition.end_claim_period()
    await competition.enter(market.contributor, MODEL)
    return competition


async def test_sponsored_claim_pays_its_author_the_computed_prize_and_refunds_its_payer(market: TestMarket) -> None:
    competition = await open_competition(market, guaranteed=GUARANTEED)
    project_id, author, payer = competition.project_id, market.contributor.address, market.operators[0]
    holdout, commitment = HoldoutContract(payer, market.deployment), competition.commit(author, MODEL)
    await holdout.register_many(project_id, [(author, commitment), (author, commitment)])
    await competition.release(passes_check=False)
    assert await read_role(market) == (True, TaskKind.CHECK)
    assert not await holdout.send_if_due("settle", project_id)
    await market.certify(IMPROVED)  # a check can never win
    assert await holdout.send_if_due("settle", project_id)

    domain = Domain(market.deployment.chain_id, market.deployment.holdouts[0].address)
    signature = sign_digest(ACCOUNTS[CONTRIBUTOR], claim_digest(domain, commitment, Micro(7), payer.address))
    number = await holdout.claim_for(
        project_id, author, commitment, GAIN, min_gain=Micro(7), signature=signature, value=BOND
    )
    with pytest.raises(Invalid, match="WrongPhase"):
        await holdout.validate_entry(project_id, MODEL, SALT)
    await competition.end_claim_period()
    await holdout.validate_entry(project_id, MODEL, SALT)
    index = await holdout.enter_and_reveal(project_id, MODEL, SALT)
    assert await read_role(market) == (True, TaskKind.CLAIM)
    await market.certify(IMPROVED)

    state = await competition.fetch()
    assert (state.has_check, state.data, state.is_check(index - 1), state.is_check(index)) == (
        True,
        DIGEST,
        True,
        False,
    )
    assert await competition.reader.fetch_payer(project_id, number) == payer.address
    payout = compute_payout(GAIN, prize=PRIZE, rate=make_prize_params().reward_rate, guaranteed=GUARANTEED)
    assert GUARANTEED < payout == (await market.reader.fetch_withheld(project_id, index)).reward < PRIZE


async def test_competition_that_is_opened_without_a_guarantee_has_no_check(market: TestMarket) -> None:
    competition = await enter_without_check(market)

    assert await read_role(market) == (True, TaskKind.OTHER)
    assert (await competition.fetch()).details == Details(version=1, has_entries=True)
    rules = await competition.reader.fetch_rules(competition.project_id)
    assert rules.max_attempts == market.record.parameters.competition_attempts


async def test_contracts_of_the_third_release_run_a_competition_and_refuse_the_new_calls(rpc: HttpRpc) -> None:
    market = open_market(rpc, await deploy_release(rpc, THIRD))
    await market.register_operators()
    competition = await enter_without_check(market)
    project_id, holdout = competition.project_id, HoldoutContract(market.owner, market.deployment)

    state = await competition.fetch()
    assert (market.deployment.release, state.phase, state.details) == (THIRD, Phase.VERIFICATION, Details(version=1))
    assert await read_role(market) == (True, TaskKind.OTHER)
    assert await competition.reader.fetch_rules(project_id) is None
    assert await competition.reader.fetch_payer(project_id, 1) == market.contributor.address
    assert not await holdout.send_if_due("prolong", project_id)
    with pytest.raises(Invalid, match="earlier_contracts"):
        await holdout.register_many(project_id, [])
