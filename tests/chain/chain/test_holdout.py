"""Tests the Holdout bindings on the contracts of this release and of earlier ones."""

import pytest

from devnet.token import RESET_FIRST
from tests.kit.chain.anvil import mine
from tests.kit.chain.holdout import DIGEST, GUARANTEED, PRIZE, BareCompetition, make_prize_params, open_competition
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import (
    ACCOUNTS,
    BOND,
    CONTRIBUTOR,
    FEE,
    IMPROVED,
    OWNER,
    SALT,
    TestMarket,
    deploy_release,
    open_market,
)
from tests.kit.chain.releases import on_fourth_contracts
from tests.kit.signing.join_codes import create_join_code
from zarathustra.chain.abi import encode_call
from zarathustra.chain.deployments.releases import THIRD
from zarathustra.chain.holdout import PAGE_ATTEMPTS, HoldoutContract, HoldoutReader
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.operator_sender import HoldoutCall, HoldoutSender
from zarathustra.chain.sending.transactions import Sender
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.competition import Choice, Details, Payee, Phase, TaskKind, compute_payout
from zarathustra.core.digests import choice_digest, claim_digest, payee_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import ZERO_ADDRESS, Cid, Micro, Wei
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.join_codes import sign_admission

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


def sign_claim(competition: BareCompetition, commitment: bytes, payer: Sender) -> bytes:
    return sign_digest(ACCOUNTS[CONTRIBUTOR], claim_digest(competition.domain, commitment, Micro(0), payer.address))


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

    domain = competition.domain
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
    assert (await competition.fetch()).details == Details(version=1, has_entries=True, entries=1)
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


async def test_claims_are_read_again_if_two_calls_at_one_block_differ(market: TestMarket) -> None:
    competition = await open_competition(market, guaranteed=GUARANTEED)
    await competition.register(market.contributor, MODEL)
    await competition.release()
    await competition.claim(market.contributor, MODEL, 1)
    holdout, failures = market.deployment.holdouts[0], []
    known, unknown = (f"0x{encode_call(holdout.abi, 'payerOf', 1, number).hex()}" for number in (1, 2))

    async def lose_claim(calls) -> None:
        for call in calls:
            if call.method == "eth_call" and call.params[0]["data"] == known and failures:
                call.params[0]["data"] = failures.pop()

    reader = HoldoutReader(HookedRpc(market.rpc, before=lose_claim), market.deployment)
    failures.append(unknown)
    assert [claim.payer for claim in await reader.fetch_claims(1)] == [market.contributor.address]
    failures += [unknown] * PAGE_ATTEMPTS
    with pytest.raises(Retry, match="lacks a claim"):
        await reader.fetch_claims(1)


async def test_moved_claim_takes_a_further_bond_and_pays_the_signed_payee(market: TestMarket) -> None:
    competition = await open_competition(market, guaranteed=GUARANTEED)
    project_id, reader = competition.project_id, competition.reader
    author, payer, payee = market.contributor.address, market.operators[0], Payee(b"\x77" * 20, 2**63)
    holdout, commitment = HoldoutContract(payer, market.deployment), competition.commit(author, MODEL)
    await competition.register(market.contributor, MODEL)
    await competition.register(payer, MODEL)
    await competition.release()
    await competition.claim(market.contributor, MODEL, 1)
    number = await competition.claim(payer, MODEL, 1)

    await holdout.move_claim(
        project_id, number, author, commitment, GAIN, signature=sign_claim(competition, commitment, payer)
    )
    claims = await reader.fetch_claims(project_id)
    assert [(claim.author, claim.payer) for claim in claims] == [(author, author), (author, payer.address)]
    assert await reader.fetch_claim_number(project_id, author, commitment, payer.address) == number

    await competition.end_claim_period()
    index = await holdout.enter_and_reveal(project_id, MODEL, SALT)
    await market.contributor_market.extend(project_id, index, 6, ZERO_ADDRESS, FEE)
    assert await reader.fetch_needs_bond(project_id)
    await holdout.add_bond(project_id, value=BOND)
    assert not await reader.fetch_needs_bond(project_id)

    await market.certify(IMPROVED)
    reward = (await market.reader.fetch_withheld(project_id, index)).reward
    signature = sign_digest(ACCOUNTS[CONTRIBUTOR], payee_digest(competition.domain, project_id, payee))
    await holdout.set_payee(project_id, author, payee, signature=signature)
    await mine(market.rpc, 5)
    assert await holdout.send_if_due("settle", project_id)
    await holdout.refund(project_id, number, to=payee.address)
    assert await reader.fetch_payee(project_id, author) == payee
    assert await market.reader.fetch_credit(payee.address, ZERO_ADDRESS) == reward
    assert await market.rpc.w3.eth.get_balance(payee.address) == 2 * BOND


async def test_class_without_a_prize_takes_invited_entries_and_ends_without_claims(market: TestMarket) -> None:
    competition = await open_competition(market, make_prize_params(pool=0, max_reward=0), guaranteed=Wei(0), slots=2)
    project_id, reader, domain = competition.project_id, competition.reader, competition.domain
    author, code = market.contributor.address, create_join_code(domain, project_id, ACCOUNTS[OWNER])
    choice = Choice((competition.commit(author, "bafkother"), competition.commit(author, MODEL)), 1)
    assert await reader.fetch_code_account(project_id, code.address) is None

    signature = sign_digest(ACCOUNTS[CONTRIBUTOR], choice_digest(domain, project_id, choice))
    relayer = HoldoutContract(market.operators[0], market.deployment)
    await relayer.choose(
        project_id, author, choice, signature=signature, admission=sign_admission(domain, code, author)
    )
    assert await reader.fetch_choice(project_id, author) == choice
    assert await reader.fetch_code_account(project_id, code.address) == author
    own = HoldoutContract(market.contributor, market.deployment)
    await own.choose(project_id, author, Choice(choice.commitments[1:], 2))
    assert not (await reader.fetch_entry(project_id, author, choice.commitments[0])).registered_at

    await competition.release()
    with pytest.raises(Invalid, match="NoPrize"):
        await competition.claim(market.contributor, MODEL, GAIN)
    await competition.end_claim_period()
    state = await competition.fetch()
    assert (state.phase, state.slots) == (Phase.NO_WINNER, 2)


async def test_keeper_has_enough_gas_to_prolong_for_a_blocked_token(market: TestMarket) -> None:
    token = (await market.offer_token(market.owner, name=RESET_FIRST)).address
    params, spender = make_prize_params(token=token), market.deployment.get_market(1).address
    await TokenContract(market.rpc, market.owner, token).approve(spender, params.pool + params.budget)
    competition = await open_competition(market, params, guaranteed=GUARANTEED)
    await competition.register(market.contributor, MODEL)
    until = (await competition.fetch()).details.release_until
    await competition.skip_to(until)
    keeper, prolong = HoldoutSender(market.operators[0], market.deployment), HoldoutCall(0, "prolong", (1,))
    assert await keeper.send(prolong) is None

    await market.rpc.call("anvil_setCode", "0x" + token.hex(), "0xfe")  # every call fails and burns all its gas
    await keeper.send(prolong)
    assert (await competition.fetch()).details.release_until > until


@on_fourth_contracts
async def test_fourth_release_tells_a_payers_claim_from_the_authors_and_refuses_new_calls(market: TestMarket) -> None:
    competition = await open_competition(market, guaranteed=GUARANTEED)
    project_id, reader = competition.project_id, competition.reader
    author, payer = market.contributor.address, market.operators[0]
    holdout, commitment = HoldoutContract(payer, market.deployment), competition.commit(author, MODEL)
    await competition.register(market.contributor, MODEL)
    await competition.release()
    signature = sign_claim(competition, commitment, payer)
    await holdout.claim_for(project_id, author, commitment, GAIN, min_gain=Micro(0), signature=signature, value=BOND)

    assert await reader.fetch_claim_number(project_id, author, commitment, payer.address) == 1
    assert await reader.fetch_claim_number(project_id, author, commitment, author) == 0
    assert await reader.fetch_payee(project_id, author) == Payee(author, 0)
    assert await reader.fetch_choice(project_id, author) == Choice((), 0)
    assert not await reader.fetch_needs_bond(project_id)
    with pytest.raises(Invalid, match="earlier_contracts"):
        await holdout.move_claim(project_id, 1, author, commitment, Micro(GAIN + 1), signature=signature)
