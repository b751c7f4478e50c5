"""Seeded histories of arbitrary verdicts, in which Python's rewards and outcomes must equal the contract's."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, Verdict, make_params
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import compute_payout, compute_reward, compute_score_to_beat, compute_unpaid, is_paid_for
from zarathustra.sdk.audits.disputes import dispute, fetch_disputable
from zarathustra.sdk.audits.verdicts import fetch_cap_evidence
from zarathustra.sdk.evaluation.dry_runs import judge

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def play(market, rule, *, dispute_blocks, verdicts):
    """Compare each verdict with its prediction, and return each one's index, score, block, unpaid amount and reward."""
    random = Random(f"{rule.name} {dispute_blocks}")
    terms = replace(
        make_params(pool=100 * ETHER),
        budget=ETHER,
        reward_rule=rule,
        reward_rate=random.randrange(10**13, 2 * 10**13),
        max_reward=ETHER // 2 + 7,
        dispute_blocks=dispute_blocks,
    )
    project_id = await market.owner_market.create_project(terms)
    await market.certify(Verdict(champion_score=-70_000, challenger_score=-70_000))
    history, kinds = [], Counter()
    for number in range(verdicts):
        before = await market.reader.fetch_stored_project(project_id)
        threshold = compute_score_to_beat(terms, before.ledger, champion=before.champion_score - 20_000)
        score = threshold + random.choice([-1, 0, random.randrange(-9_000, 9_000), random.randrange(90_000)])
        gain = random.choice([terms.min_gain - 1, terms.min_gain, *(random.randrange(60_000) for _ in range(4))])
        verdict = Verdict(champion_score=score - gain, challenger_score=score, gain_lower_bound=gain)
        unpaid = compute_unpaid(terms, before.ledger, score)
        reward = compute_reward(terms, gain, unpaid=unpaid)
        outcome = judge(verdict, min_gain=terms.min_gain, worse_tolerance=0, is_capped=is_paid_for(terms, unpaid))

        index = await market.commit_and_reveal(project_id, f"bafk{number}")
        receipt = await market.certify(verdict)

        assert before.pool_free - (await market.reader.fetch_stored_project(project_id)).pool_free == reward
        assert (await market.reader.fetch_stored_submission(project_id, index)).outcome is outcome
        history.append((index, score, receipt.block_number, unpaid, reward))
        kinds[outcome, reward < compute_reward(terms, gain)] += 1
    if rule is RewardRule.CAPPED:
        assert {(Outcome.IMPROVED, False), (Outcome.IMPROVED, True), (Outcome.NOT_IMPROVED, True)} <= set(kinds)
    return history


@pytest.mark.parametrize("rule", [RewardRule.FIXED, RewardRule.LINEAR])
async def test_rewards_without_a_cap_equal_the_contracts(market, rule):
    history = await play(market, rule, dispute_blocks=0, verdicts=6)
    assert any(reward for *_, reward in history)


@pytest.mark.parametrize("dispute_blocks", [0, 1_000])
async def test_capped_rewards_equal_the_contracts_and_can_be_reconstructed_later(market, dispute_blocks):
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])
    history = await play(market, RewardRule.CAPPED, dispute_blocks=dispute_blocks, verdicts=24)
    if dispute_blocks:
        first, second, *_ = (index for index, *_, reward in history if reward)
        for index, is_overturned in ((first, False), (second, True)):
            task_id, _ = await fetch_disputable(client.reader, 1, index)
            await dispute(client, 1, index)
            await market.center.resolve(task_id, is_overturned=is_overturned)

    for index, score, block, unpaid, reward in history:
        evidence = await fetch_cap_evidence(client.reader, 1, index, block)
        assert (compute_unpaid(evidence.project, evidence.ledger, score), evidence.reward) == (unpaid, reward)


@pytest.mark.parametrize("rule", RewardRule)
async def test_reward_below_the_price_is_a_miss_as_in_the_contract(market, rule):
    terms = replace(make_params(pool=100 * ETHER), budget=ETHER, reward_rule=rule, reward_rate=10**13)
    project_id = await market.owner_market.create_project(terms)
    await market.certify(Verdict(champion_score=0, challenger_score=0))
    wins = []
    # The measured gains exceed the proven ones, and the cap reduces the second win.
    for score, excess in ((30_000, 1), (30_000, 0), (21_000, 1), (21_000, 0)):
        before = await market.reader.fetch_stored_project(project_id)
        verdict = Verdict(champion_score=score - 30_000, challenger_score=score, gain_lower_bound=20_000)
        price = compute_payout(terms, before.ledger, verdict) + excess
        reward = compute_payout(terms, before.ledger, verdict, price=price)

        sealed = await market.commit_and_offer(project_id, b"model %d" % len(wins), price=price)
        await market.certify(verdict)

        assert (await market.reader.fetch_withheld(project_id, sealed.index)).reward == reward
        wins.append((await market.reader.fetch_stored_submission(project_id, sealed.index)).outcome is Outcome.IMPROVED)
    assert wins == ([True] * 4 if rule is RewardRule.FIXED else [False, True, False, True])


async def test_gain_that_is_only_measured_earns_nothing(market):
    """A seller could inflate it with a failure that it has planted in the champion."""
    terms = replace(make_params(), reward_rule=RewardRule.CAPPED, reward_rate=10**13)
    project_id = await market.owner_market.create_project(terms)
    await market.certify(Verdict(champion_score=0, challenger_score=0))

    await market.win_sealed(
        project_id, b"repair", Verdict(champion_score=-900_000, challenger_score=9_000, gain_lower_bound=200)
    )

    assert (await market.reader.fetch_stored_project(project_id)).rewards_paid == 200 * terms.reward_rate
