"""Sells small steps on a noisy test, which the operators' own code scores in its sandbox."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.kit.chain.accounts import TERMS as USUAL_TERMS
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, OPERATOR_KEYS, Verdict
from tests.kit.scoring.fake_models import ArtefactStore
from tests.kit.scoring.goal_projects import ARCHITECTURE, BASE, goal_evaluator, goal_weights
from zarathustra.core.cumulative_gain import compute_gain_over_baseline
from zarathustra.core.project import RewardRule
from zarathustra.core.statistics.worst_half import compute_median_gain, compute_proven_gain
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.audits.receipts import build_receipt, verify_receipt
from zarathustra.sdk.audits.verdicts import CHECKS, collect_evidence
from zarathustra.sdk.evaluation import dry_runs
from zarathustra.sdk.projects.definition import Artefacts

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

# Each model has noise of its own, which is bounded, so that every step wins on every seed.
NOISY_LOSS = "y = model(x)\nloss = (y / x - 1) ** 2 * (1 + 0.04 * np.sign(np.sin(1e4 * y[0])))"
BASELINE, *STEPS = (goal_weights(1 - 0.94**step) for step in range(6))  # each step lowers the loss by 12 %
RATE = 10**12
TERMS = replace(
    USUAL_TERMS,
    reward_rule=RewardRule.CAPPED,
    reward_rate=RATE,
    max_reward=ETHER,
    pool=ETHER,
    budget=2 * ETHER,
    rounds=32,
)


class Operator:
    """Settles tasks, and remembers its results."""

    def __init__(self, market, scorer):
        self.results = {}
        self._market, self._scorer = market, scorer

    async def evaluate(self, request):
        key = request.seed, request.champion, request.challenger
        if key not in self.results:
            self.results[key] = await evaluate(self._scorer.score, request, "")
        return self.results[key]

    async def assess(self):
        market = self._market
        task, store = await market.open_task(), ArtefactStore(market.artefacts)
        seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))
        sealed = SealedModels(store, market.tasks, derive_operator_key(OPERATOR_KEYS[0].ecdsa.reveal()))
        found = await Assessor(store, self.evaluate, sealed=sealed).assess(task, seed, gives_up_on_challenger=False)
        scores = found.scores
        numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
        return seed, Verdict(scores.code, *numbers, report_cid=await market.artefacts.add(found.report))


async def test_small_steps_are_paid_as_the_rule_predicts(market, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr(dry_runs, "MAX_DRAWINGS", 1)
    client, opening = open_account(market, ACCOUNTS[CONTRIBUTOR]), -5_298_342  # −asinh(100)
    files = Artefacts(
        ARCHITECTURE, BASELINE, goal_evaluator(NOISY_LOSS), b'{"format": "metadata/1", "title": "Line"}', base=BASE
    )
    await publish(market, TERMS, artefacts=files, verdict=Verdict(champion_score=opening, challenger_score=opening))
    champion, paid, separately = BASELINE, 0, 0

    async with Scorer() as scorer:
        operator = Operator(market, scorer)
        for model in STEPS:
            win = await market.commit_and_offer(1, model)
            seed, verdict = await operator.assess()
            if model is STEPS[-1]:  # a dry run on the task's own seed must predict the reward exactly
                monkeypatch.setattr(dry_runs, "secrets", SimpleNamespace(token_bytes=lambda _, seed=seed: seed))
                trial = await dry_runs.try_model(client.reader, 1, model)
            await market.certify(verdict)
            await market.contributor_market.publish_key(1, win.index, win.key)

            result = operator.results[seed, champion, model]
            expected = RATE * compute_proven_gain(result.champion_rounds, result.challenger_rounds)
            separately += expected
            if paid:
                baseline = operator.results[seed, BASELINE, BASELINE].champion_rounds
                rounds = result.challenger_rounds
                median = compute_median_gain(result.champion_rounds, rounds)
                unpaid = RATE * compute_gain_over_baseline(baseline, rounds) - paid
                expected = max(expected, min(unpaid, RATE * median * 13 // 10))
            evidence = await collect_evidence(client.reader, 1, win.index, evaluate=operator.evaluate)
            assert evidence.cap.reward == pytest.approx(expected, abs=RATE)
            champion, paid = model, paid + evidence.cap.reward

        problems = await verify_receipt(client.reader, build_receipt(evidence), evaluate=operator.evaluate)

    worth = RATE * (verdict.challenger_score - opening)
    assert problems == dict.fromkeys(["receipt", "reward", *CHECKS], "")
    assert separately < 0.85 * worth < paid < 1.05 * worth
    assert trial.reward == evidence.cap.reward
