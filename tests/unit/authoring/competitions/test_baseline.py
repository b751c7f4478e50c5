"""Tests that a competition's baseline is the best model tried, learns from all rows, and is reported if useless."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import lightgbm
import numpy as np
import pandas as pd
import pytest

from tests.kit.table_competitions import create
from zarathustra.authoring.competitions.baseline import train_baseline
from zarathustra.core.errors import Invalid
from zarathustra.drafting.baselines.objectives import fit_constant
from zarathustra.drafting.baselines.problem import LARGE_TABLE, Problem
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target
from zarathustra.kinds.table import baseline as table_candidates
from zarathustra.sdk.evaluation.preflight import run_competition_preflight
from zarathustra.sdk.publishing.folders import load_project

pytest_plugins = ["tests.kit.short_boosting"]

ROWS = 1_000
random = np.random.default_rng(0)
X, NOISE = random.normal(size=ROWS), random.normal(size=ROWS)
OWN_SPLIT = {"zarathustra_split": ["train", "test"] * (ROWS // 2)}
USELESS = "not clearly better than a constant"


@pytest.mark.parametrize(
    ("target", "best"), [(X + NOISE, {"linear model"}), (9 * np.abs(X) + NOISE, {"boosted trees", "untuned boosting"})]
)
def test_baseline_has_the_best_validation_score(tmp_path: Path, target: np.ndarray, best: set[str]) -> None:
    steps: list[str] = []
    draft = create(tmp_path, {"x": X, "y": target}, baseline="best", progress=steps.append).draft
    assert steps[-3:] == [
        "validating: boosted trees (4 of 4)",
        f"training the baseline ({draft.validation.baseline}) on 500 rows",
        "scoring the baseline on the hidden rows",
    ]
    assert draft.validation.baseline == max(draft.estimates, key=lambda one: one.score).model
    assert draft.validation.baseline in best
    assert not any(USELESS in one for one in draft.warnings)


@pytest.mark.parametrize("is_fixed", [False, True])
def test_baseline_learns_from_the_first_rows_of_a_large_table(tmp_path: Path, is_fixed: bool) -> None:
    steps = np.arange(LARGE_TABLE + 4_000)
    is_sale = (steps < 2_000) & (steps % 2 == 0)
    rows = {"step": steps, "sale": is_sale * 1.0, "y": 40 * is_sale + random.normal(size=len(steps))}
    competition = create(tmp_path, rows, time="step", dropped=["step"], holdout=0.01, is_fixed=is_fixed)
    assert competition.predictor.predict({"sale": [0, 1]}).values == pytest.approx([0, 40], abs=0.3)


async def test_constant_is_the_baseline_if_nothing_beats_it_and_the_owner_is_warned(tmp_path: Path) -> None:
    competition = create(tmp_path, {"x": X, "z": X[::-1], "y": NOISE}, baseline="best", metric="mae")
    assert competition.draft.validation.baseline == "constant"
    assert any(USELESS in one for one in competition.draft.warnings)
    median = competition.public["y"].median()
    assert competition.predictor.predict({"x": [np.nan, 9], "z": [1, 2]}).values == pytest.approx(median, abs=0.01)
    local = load_project(competition.folder)
    await run_competition_preflight(local.artefacts, local.terms, local.test_set)


@pytest.mark.parametrize("mistake", ["swapped classes", "logarithm"])
def test_own_model_that_is_no_better_than_a_constant_is_rejected(tmp_path: Path, mistake: str) -> None:
    rows, settings = pd.DataFrame({"x": X}), {"n_estimators": 20, "verbose": -1, "n_jobs": 1}
    if mistake == "logarithm":
        target = np.exp(5 + X / 3)
        model = lightgbm.LGBMRegressor(**settings).fit(rows, np.log(target))
    else:
        target = np.where(X > 0, "churn", "stay")
        model = lightgbm.LGBMClassifier(**settings).fit(rows, (target == "churn").astype(int))
    with pytest.raises(Invalid, match=r"swap|logarithm"):
        create(tmp_path, rows.assign(y=target, **OWN_SPLIT), model=model, baseline="best", kept=["x"])
    assert not (tmp_path / "project").exists()


def test_own_model_with_two_of_its_classes_swapped_is_refused_unless_it_is_for_a_class(tmp_path: Path) -> None:
    rows, codes = pd.DataFrame({"x": X}), np.digitize(X, [-1, 0, 1])
    model = lightgbm.LGBMClassifier(n_estimators=20, verbose=-1, n_jobs=1).fit(rows, np.array([3, 1, 2, 0])[codes])
    rows["y"] = np.array(["a", "b", "c", "d"])[codes]
    options = {"model": model, "baseline": "best", "metric": "accuracy", "kept": ["x"]}
    with pytest.raises(Invalid, match="Check your model: "):
        create(tmp_path, rows.assign(**OWN_SPLIT), **options)
    draft = create(tmp_path, rows, is_invited=True, **options).draft
    assert draft.warnings[0].startswith("Check your model: ")


@pytest.mark.usefixtures("short_boosting")
def test_linear_baseline_passes_the_self_check_on_numbers_of_any_size(tmp_path: Path) -> None:
    scales = [(3e7, 2), (-1.5e7, 1), (1e4, 1e-3), (1e15, 1e9), (0, 1e-9), (1e30, 1e25)]
    levels = np.random.default_rng(1).choice([*range(28), np.nan], (len(scales), ROWS))
    rows = {f"near {offset:g}": offset + step * one for (offset, step), one in zip(scales, levels, strict=True)}
    rows["y"] = np.nan_to_num(levels, nan=14).sum(axis=0) / 14 + NOISE / 10
    assert np.std(create(tmp_path, rows).predictor.predict(rows).values - rows["y"]) < 0.13


def build_problem(targets: np.ndarray, metric: str, *, max_bytes: int = 2**20, **options) -> Problem:
    classes = ("no", "yes") if targets.dtype.kind == "i" else ()
    ends = [Input("x", (1,), False)], [Output("y", (len(classes) or 1,))]
    architecture = encode_open_architecture(*ends, max_bytes=max_bytes, max_work=10**7)
    table, folds = RawPreprocessing((RawColumn("x"),), Target("y", classes)), [(np.arange(600), np.arange(600, ROWS))]
    return Problem(architecture, table, X[:, None].astype(np.float32), targets, metric, folds, **options)


@pytest.mark.parametrize(
    ("metric", "last_rounds", "threads"), [("rmse", 0, 1), ("cross_entropy", 0, 1), ("cross_entropy", 0.95, 0)]
)
def test_second_core_gives_the_same_baseline_and_is_unused_if_boosting_overfits(
    monkeypatch: pytest.MonkeyPatch, metric: str, last_rounds: float, threads: int
) -> None:
    values = (2 * np.abs(X) + NOISE).astype(np.float32)  # noisy, so that the last rounds are dropped
    problem = build_problem(values if metric == "rmse" else (values > 1.5).astype(np.int64), metric)
    monkeypatch.setattr(table_candidates, "LARGE_TABLE", ROWS - 1)
    monkeypatch.setattr(table_candidates, "ROUNDS", (40, 40))
    monkeypatch.setattr(table_candidates, "LAST_ROUNDS", last_rounds)
    monkeypatch.setattr(table_candidates, "run_in_background", start := Mock(wraps=table_candidates.run_in_background))
    monkeypatch.setattr(table_candidates, "count_cores", Mock(side_effect=[1, 2]))

    one, two = (train_baseline(problem, is_linear=False, progress=lambda _: None) for _ in range(2))

    assert (start.call_count, two[1].baseline) == (threads, "boosted trees")
    assert one == two


def test_next_best_model_replaces_one_that_cannot_be_converted() -> None:
    problem = build_problem(np.abs(X).astype(np.float32), "rmse", max_bytes=2_000)
    _, validation = train_baseline(problem, is_linear=False, progress=lambda _: None)
    assert validation.baseline in ("linear model", "constant")
    assert "(boosted trees) could not be converted" in " ".join(map(str, validation.findings))


@pytest.mark.parametrize("metric", ["rmse", "mae", "rmsle", "mape", "cross_entropy"])
def test_constant_is_the_best_one_for_the_weighted_metric(metric: str) -> None:
    targets = (X > 1).astype(np.int64) if metric == "cross_entropy" else np.exp(X).astype(np.float32)
    problem = build_problem(targets, metric, weights=np.exp(X / 2 + NOISE / 2))
    problem = replace(problem, folds=[(np.arange(ROWS), np.arange(ROWS))])
    best, shift = fit_constant(problem), np.eye(problem.outputs)[0] / 10
    lower, score, higher = (sum(problem.score(np.tile(best + one, (ROWS, 1)))) for one in (-shift, 0, shift))
    assert lower < score > higher
