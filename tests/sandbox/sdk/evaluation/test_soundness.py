"""Tests for the checks that `project check` and `project publish` share, on Python evaluators in the real sandbox."""

import json
from contextlib import nullcontext
from dataclasses import replace

import numpy as np
import pytest

from devnet.example import load_artefacts
from tests.kit import line_project
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from tests.kit.simnet.projects import TERMS
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule, decide
from zarathustra.formats.measures import Measure, apply_goal
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.libraries import TESTED_VERSIONS
from zarathustra.scoring.owner_code.runner import OwnerCode
from zarathustra.sdk.evaluation import preflight
from zarathustra.sdk.evaluation.clipping import check_clipping
from zarathustra.sdk.evaluation.soundness import SOLVES_NOTHING, _check_model_matters, validate_soundness
from zarathustra.sdk.publishing.checking import check_contents
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.sdk.publishing.measurements import find_measurements

HEAD = "import numpy as np\nSAMPLES = 256\n{range}\ndef evaluate(model, rng):\n    x = {x}\n    y = model(x)[:, 0]\n"
DRAWN, FIXED = (f"{source}.uniform(-2, 2, (SAMPLES, 1))" for source in ("rng", "np.random.default_rng(7)"))
ERROR = "(y - x[:, 0] ** 2) ** 2"


def build(loss=ERROR, *, x=DRAWN, loss_range=32.0):
    head = HEAD.format(range=f"LOSS_RANGE = {loss_range}" if loss_range else "", x=x)
    return replace(load_artefacts(), evaluator=f"{head}    return {loss}".encode())


@pytest.fixture
async def score(monkeypatch):
    monkeypatch.setattr(preflight, "MAX_DRAWINGS", 2)
    async with preflight.open_jailed() as opened:
        yield opened


async def check(score, artefacts, **changes):
    terms = replace(TERMS, rounds=16, **changes)
    job = preflight._build_job(artefacts, terms, None)
    runs, _ = await preflight._score_on_many_seeds(score, job)
    return await validate_soundness(score, job, runs, artefacts.spec, terms)


@pytest.mark.parametrize(
    ("artefacts", "message"),
    [
        (build(x=FIXED), "same test data.*fixed-test"),
        (build(x=f"rng.permutation({FIXED})"), "same test data.*fixed-test"),
        (build(f"-np.mean({ERROR})", x=FIXED, loss_range=None), "same test data.*fixed-test"),
        (build(f"{ERROR} - 0.5"), "operators clip it at 0.*negative-losses"),
        (build("np.where(y.any(), 1 + y * y, -2.0)"), "loss is -2.000"),
        (build(f"1e-4 * {ERROR}", loss_range=0.01), "nobody can win.*Set min_gain well below 0.000"),
        (build(f"1e-9 * {ERROR}"), "nobody can win.*scale tiny losses up.*nobody-can-win"),
        (build("x[:, 0] ** 2"), "whatever it predicts.*ignored-model"),
    ],
    ids=["own seed", "shuffled", "one score", "negative", "negative for a probe", "min_gain", "tiny", "no model"],
)
async def test_publishing_refuses_an_unsound_project(score, artefacts, message):
    with pytest.raises(Invalid, match=message):
        await check(score, artefacts)


async def test_check_scores_only_its_budget_and_is_reused(score, tmp_path, monkeypatch):
    rounds, run_round = [], OwnerCode.run_round

    async def count_round(code, job, *arguments, **options):
        rounds.append(job)
        return await run_round(code, job, *arguments, **options)

    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr(preflight, "QUICK_SECONDS", 0)
    monkeypatch.setattr(OwnerCode, "run_round", count_round)
    project = LocalProject(tmp_path, build(f"{ERROR} + 0.01"), replace(TERMS, rounds=32))
    report = await check_contents(project, 12, open_scorer=lambda: nullcontext(score))
    assert 2 * 32 < len(rounds) <= 5 * 32

    rounds.clear()
    assert await check_contents(project, 12) == report
    assert not rounds


async def test_baseline_that_meets_the_goal_is_refused_unless_that_is_meant(score, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    files = replace(line_project.build_artefacts(), parameters=line_project.build_model(line_project.GOAL / 2))
    project = LocalProject(tmp_path, files, replace(line_project.LINE_TERMS, rounds=16))
    report = await check_contents(project, 12, open_scorer=lambda: nullcontext(score))
    with pytest.raises(Refusal, match=r"already meets the goal.*goal-already-met"):
        decide(report.findings)
    assert decide(report.findings, {Rule.GOAL_ALREADY_MET})


async def test_check_objects_to_another_numpy_and_is_not_reused_with_the_tested_one(score, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    project = LocalProject(tmp_path, build(f"{ERROR} + 0.01"), replace(TERMS, rounds=16))
    with monkeypatch.context() as other_numpy:
        other_numpy.setitem(TESTED_VERSIONS, "numpy", ("0.1",))
        report = await check_contents(project, 12, open_scorer=lambda: nullcontext(score))
        with pytest.raises(Refusal, match=rf"numpy {np.__version__}, but operators use numpy 0.1.*untested-versions"):
            decide(report.findings)
        assert find_measurements(project)
    assert not find_measurements(project)


async def test_declarative_project_that_nobody_can_win_is_refused(score):
    with pytest.raises(Invalid, match="nobody can win: the baseline has R²"):
        await check(score, load_artefacts(), min_gain=5_000_000)
    with pytest.raises(Invalid, match="open_blocks"):
        await check(score, load_artefacts(), open_blocks=2)


async def test_ordinary_projects_pass_without_a_warning(score):
    always_wrong = build("1.0 * (abs(y - 4) > 0.5)", loss_range=1.0)
    assert await check(score, always_wrong) == ()
    assert await check(score, build(f"{ERROR} * (x[:, 0] > 0) - 1e-7")) == ()


async def test_fixed_inputs_with_random_targets_and_clipped_losses_are_warned_of(score):
    inputs, clipped = await check(score, build("(y - rng.normal(size=SAMPLES)) ** 2", x=FIXED, loss_range=0.5))
    assert "same inputs for every seed" in inputs.message
    assert "clipped at LOSS_RANGE" in clipped.message


async def test_clipping_is_reported_at_both_ends_in_the_owners_unit(score):
    scale = json.dumps({"name": "energy", "best": -1.5, "scale": 10.0})
    files = build(f"np.resize([-1.0, 0.5, 0.5, 9.0], SAMPLES)\nZARATHUSTRA_SCORE = {scale}", loss_range=1.0)
    job = ScoringJob(files.architecture, files.evaluator, files.parameters, 16, bytes(32))
    low, high = map(str, await check_clipping(score, job, await score(job), files.spec))
    assert "energy is -1.600, but operators clip it at -1.5" in low
    assert high.startswith("25% of your model's losses")


@pytest.mark.parametrize(
    ("loss", "is_constant"),
    [
        ("1.0 * (model(x) != x + 100)", False),
        ("np.minimum(abs(model(x) - 100), 1)", False),
        ("1 + 0 * model(x)", True),
        ("np.ones(len(model(x)))", True),
    ],
)
async def test_baseline_that_solves_nothing_is_told_from_a_constant_test(score, loss, is_constant):
    job, _ = build_jobs(goal_request(goal_evaluator(f"loss = {loss}")))
    spec = ProjectSpec(architecture=job.architecture, evaluator=job.evaluator, preprocessing=b"")
    findings = await _check_model_matters(score, job, await score(job), spec)
    if is_constant:
        with pytest.raises(Refusal, match="whatever it predicts"):
            decide(findings)
    else:
        assert findings == [SOLVES_NOTHING]


def test_score_of_zero_is_shown_as_zero():
    measure = apply_goal(Measure("own code", "own", "", None, 8), ScoreScale("accuracy", 1.0, -10.0, 0.9))
    assert measure.to_value(measure.to_score(0)) == 0
    assert measure.to_value(measure.to_score(0) + 1) > 0
