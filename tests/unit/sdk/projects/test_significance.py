"""Tests for `project init` defaults: a reward proportional to the gain, and a constant significance level."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from tests.kit.promotion import build_run, draw_errors, earn
from tests.kit.scoring.artefacts import evaluator
from zarathustra.authoring.templates.folders import SCAFFOLD, create_project
from zarathustra.core.errors import Invalid
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import LEVEL, ModelRun
from zarathustra.core.types import Address, Micro, Ppm, Seed, Wei
from zarathustra.formats.versions import EVALUATOR_3, find_level
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.projects.significance import validate_level
from zarathustra.sdk.projects.terms import validate_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS, load_project
from zarathustra.wire.evaluator import EvaluateRequest

TERMS = load_terms(SCAFFOLD, ANY_LIMITS)
FIXED = replace(TERMS, reward_rule=RewardRule.FIXED, max_reward=Wei(1_000 * TERMS.fee))
CONSTANT = evaluator(format=EVALUATOR_3)


@pytest.mark.parametrize("has_code", [False, True])
def test_new_project_uses_a_constant_significance_level(tmp_path: Path, has_code: bool) -> None:
    create_project(tmp_path, has_code=has_code)
    project = load_project(tmp_path)
    assert find_level(project.artefacts.evaluator) == LEVEL
    assert project.terms.reward_rule is RewardRule.LINEAR


def test_splitting_a_gain_earns_less_under_the_default_terms() -> None:
    whole, halves, twentieths = (earn(np.random.default_rng(0), TERMS, slices) for slices in (1, 2, 20))
    assert whole > halves > twentieths > 0


def test_gate_with_default_terms_is_rejected_before_reaching_the_contract() -> None:
    with pytest.raises(Invalid, match='gate: needs reward_rule = "fixed"'):
        validate_terms(replace(TERMS, gate=Address(b"\1" * 20)), ANY_LIMITS, Wei(1))


async def test_junk_entries_raise_the_bar_only_with_a_decaying_significance_level() -> None:
    runs = dict(zip((b"old", b"new"), map(build_run, draw_errors(np.random.default_rng(0), 0.05)), strict=True))

    async def score(job: ScoringJob) -> ModelRun:
        return runs[job.parameters]

    async def bound(raw: bytes, k: int) -> Micro:
        request = EvaluateRequest(bytes(32), b"{}", raw, b"old", b"new", Seed(bytes(32)), 32, k, Ppm(10_000))
        gain = (await evaluate(score, request, "")).gain
        assert gain is not None
        return gain.lower_bound

    assert await bound(evaluator(), 0) > await bound(CONSTANT, 0) > await bound(evaluator(), 89)
    assert await bound(CONSTANT, 0) == await bound(CONSTANT, 10_000)
    assert await bound(CONSTANT, 0) > await bound(evaluator(format=EVALUATOR_3, level=1e-6), 0)


def test_reward_above_1000_fees_requires_a_lower_significance_level() -> None:
    validate_level(CONSTANT, FIXED)
    larger = replace(FIXED, max_reward=Wei(FIXED.max_reward + 1))
    steep = replace(larger, reward_rule=RewardRule.LINEAR, reward_rate=larger.max_reward)
    for terms in (larger, steep):
        with pytest.raises(Invalid, match=r'set "level": 0\.0001 '):
            validate_level(CONSTANT, terms)
        validate_level(evaluator(format=EVALUATOR_3, level=0.0001), terms)
        validate_level(evaluator(), terms)


def test_alpha_ppm_setting_is_reported_as_having_no_effect() -> None:
    with pytest.raises(Invalid, match="alpha_ppm has no effect"):
        validate_level(CONSTANT, replace(TERMS, alpha_ppm=Ppm(100)))
