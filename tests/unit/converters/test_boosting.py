"""Tests that imported LightGBM, XGBoost and CatBoost models predict the same as the originals."""

from pathlib import Path
from typing import Any

import lightgbm
import numpy as np
import pandas as pd
import pytest
import xgboost
from catboost import CatBoostClassifier, CatBoostRegressor
from packaging.version import Version
from xgboost import XGBClassifier, XGBRegressor

from tests.kit.customers import CATEGORIES, TARGET, fit_blend, generate_customers
from tests.kit.diamonds import TABLES, TARGETS, TEXTS, X, assert_same, convert, fit
from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target

needs_xgboost_3_4 = pytest.mark.skipif(
    Version(xgboost.__version__) < Version("3.4"), reason="XGBoost itself garbles these categories"
)


def rare(*values: Any) -> Any:
    return pytest.param(*values, marks=pytest.mark.slow)


def build_lightgbm(target: str, **options: Any) -> Any:
    kind = lightgbm.LGBMRegressor if target == "price" else lightgbm.LGBMClassifier
    return kind(**{"n_estimators": 8, "min_data_per_group": 5, "n_jobs": 1, "verbose": -1, **options})


def build_xgboost(target: str, **options: Any) -> Any:
    kind = XGBRegressor if target == "price" else XGBClassifier
    return kind(**{"n_estimators": 8, "enable_categorical": True, "n_jobs": 1, **options})


def build_catboost(target: str, **options: Any) -> Any:
    kind = CatBoostRegressor if target == "price" else CatBoostClassifier
    quiet = {"verbose": 0, "allow_writing_files": False, "thread_count": 1}
    return kind(**{"iterations": 12, "depth": 4, "cat_features": TEXTS, **quiet, **options})


@pytest.mark.parametrize(
    "table, target, options",
    [
        ("categorical", "cut", {}),
        ("ordered", "is_ideal", {"sigmoid": 0.6}),
        ("array", "price", {"objective": "poisson", "zero_as_missing": True}),
        rare("pulled", "cut", {"objective": "ova", "sigmoid": 0.7}),
        rare("float64 array", "price", {"objective": "tweedie", "boosting_type": "dart"}),
        rare("numbers", "price", {"reg_sqrt": True, "use_missing": False}),
        rare("pulled", "price", {"boosting_type": "rf", "subsample": 0.6, "subsample_freq": 1}),
        rare("pulled", "price", {"min_child_samples": 1000}),  # no tree has a split
    ],
)
def test_imported_lightgbm_model_predicts_the_same(table: str, target: str, options: dict[str, Any]) -> None:
    assert_same(fit(build_lightgbm(target, **options), table, target), table, target)


@pytest.mark.parametrize(
    "table, target, options",
    [
        ("categorical", "cut", {}),
        ("numbers", "price", {"objective": "reg:gamma", "missing": 0}),
        rare("ordered", "is_ideal", {"booster": "dart", "rate_drop": 0.3}),
        rare("pulled", "price", {"objective": "count:poisson", "num_parallel_tree": 2, "subsample": 0.5}),
        rare("array", "price", {"tree_method": "exact", "gamma": 1e6, "enable_categorical": False}),
        rare("array", "is_ideal", {"booster": "gblinear", "enable_categorical": False}),
        rare("array", "cut", {"multi_strategy": "multi_output_tree"}),
        rare("pulled", "cut", {"objective": "multi:softmax"}),
    ],
)
def test_imported_xgboost_model_predicts_the_same(table: str, target: str, options: dict[str, Any]) -> None:
    assert_same(fit(build_xgboost(target, **options), table, target, codes=True), table, target)


@pytest.mark.parametrize(
    "table, target, options",
    [
        ("filled", "price", {"cat_features": [*TEXTS, "flaws", "is_deep"], "max_ctr_complexity": 3, "iterations": 40}),
        rare("filled", "cut", {"iterations": 210}),
        rare("filled", "price", {"max_ctr_complexity": 1}),
        rare("filled", "cut", {"loss_function": "MultiClassOneVsAll", "one_hot_max_size": 10}),
        rare("filled", "is_ideal", {"grow_policy": "Depthwise", "simple_ctr": ["Buckets", "BinarizedTargetMeanValue"]}),
        rare(
            "array", "price", {"cat_features": None, "nan_mode": "Max", "loss_function": "Tweedie:variance_power=1.9"}
        ),
    ],
)
def test_imported_catboost_model_predicts_the_same(table: str, target: str, options: dict[str, Any]) -> None:
    assert_same(fit(build_catboost(target, **options), table, target), table, target)


@pytest.mark.parametrize(
    "name", ["lightgbm.txt", "xgboost.ubj", rare("xgboost.json"), "catboost.cbm", rare("catboost.json")]
)
def test_early_stopped_model_file_is_cut_at_the_best_iteration(name: str, tmp_path: Path) -> None:
    library, file_format = name.split(".")
    path, table, options = tmp_path / name, "categorical", {"learning_rate": 0.9, "early_stopping_rounds": 2}
    if library == "lightgbm":
        model = fit(build_lightgbm("is_ideal", **options), table, "is_ideal", codes=True, eval_metric="auc")
        model.booster_.save_model(path)
    elif library == "xgboost":
        model = fit(build_xgboost("is_ideal", **options), table, "is_ideal", codes=True, verbose=False)
        model.save_model(path)
        assert model.best_iteration + 1 < model.get_booster().num_boosted_rounds()
    else:
        table = "filled"
        model = fit(build_catboost("is_ideal", **options), table, "is_ideal", use_best_model=True)
        model.save_model(path, file_format)
    assert_same(model, table, "is_ideal", source=path.rename(tmp_path / "no extension"))


def test_booster_for_a_tiny_target_keeps_its_small_leaf_values() -> None:
    options = {"learning_rate": 0.02, "num_threads": 1, "verbose": -1}
    booster = lightgbm.train(options, lightgbm.Dataset(X, 1e-13 * TARGETS["price"], categorical_feature=[4, 7]), 30)
    np.testing.assert_allclose(convert(booster, "price"), booster.predict(X), rtol=1e-5)


@pytest.mark.parametrize("file_name", [None, "model.ubj", "model.json"])
@pytest.mark.parametrize(
    "categories, unseen",
    [
        (np.array(["Lyon", "Bern", "Sion", "Basel"]), ["Chur"]),
        (np.array(["Zürich", "Genève", "Bern", "Sion"]), []),
        pytest.param(np.array(["Zürich", "Genève", "東京", "Sion"]), ["Écija"], marks=needs_xgboost_3_4),
        (np.array([7, -3, 100_000, 0]), ["5"]),
        pytest.param(np.array([7, 300, 40_000, 0], np.uint16), ["5"], marks=needs_xgboost_3_4),
    ],
    ids=["ASCII", "accents", "other scripts", "int64", "uint16"],
)
def test_xgboost_categories_are_mapped_and_unseen_ones_count_as_missing(
    categories: Any, unseen: list[str], file_name: str | None, tmp_path: Path
) -> None:
    codes = np.arange(200) % 5 - 1
    frame = pd.DataFrame({"city": pd.Categorical.from_codes(codes, categories)})
    model = source = build_xgboost("price").fit(frame, codes**3)
    if file_name:
        model.save_model(source := tmp_path / file_name)
    raw = RawPreprocessing((RawColumn("city", (*map(str, categories), *unseen)),), Target("y"))
    project = build_project([Input("x", (1,), False)])

    content = import_model(source, project, preprocessing=raw)

    missing, *known = model.predict(frame[:5])
    assert len({missing, *known}) == 5
    found = predict(content, project, np.array([*range(len(known) + len(unseen)), np.nan]))[:, 0]
    np.testing.assert_allclose(found, [*known, *[missing] * len(unseen), missing], rtol=1e-5, atol=1e-6)


def test_lightgbm_linear_trees_are_rejected_by_name() -> None:
    with pytest.raises(Invalid, match="linear_tree"):
        convert(fit(build_lightgbm("price", linear_tree=True), "numbers", "price"), "price")


@pytest.mark.parametrize("build", [build_lightgbm, build_xgboost, build_catboost])
def test_categories_unknown_to_the_project_are_rejected(build: Any) -> None:
    table = TABLES["filled"][TEXTS].assign(clarity=lambda rows: "grade " + rows.clarity).astype("category")
    with pytest.raises(Invalid, match="categories"):
        convert(build("price").fit(table, TARGETS["price"]), "price")


@pytest.mark.parametrize("folds", [2, rare(5)])
def test_blend_of_three_libraries_with_large_categories_predicts_their_mean(folds: int) -> None:
    blend, table = fit_blend(generate_customers(6000), trees=4, folds=folds), generate_customers(2000)
    del table[TARGET]
    columns = tuple(RawColumn(name, tuple(table[name].cat.categories) if name in CATEGORIES else ()) for name in table)
    x = table.assign(**{name: table[name].cat.codes for name in CATEGORIES}).to_numpy(np.float32)
    project = build_project([Input("x", x.shape[1:], False)])

    content = import_model(blend, project, rows=x, preprocessing=RawPreprocessing(columns, Target(TARGET)))

    expected = np.mean([model.predict(table) for model in blend], axis=0)
    np.testing.assert_allclose(predict(content, project, x).ravel(), expected, rtol=1e-6)
