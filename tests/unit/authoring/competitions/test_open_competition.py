"""Tests for open-architecture competitions: raw tables, baselines, the training script and follow-up rounds."""

import json
import runpy
import sys
import tomllib
from dataclasses import replace
from pathlib import Path

import lightgbm
import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner
from onnxruntime import InferenceSession
from safetensors.numpy import load
from sklearn.linear_model import LinearRegression

from zarathustra.authoring.competitions.creation import Draft, Options, build_competition
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.authoring.templates.folders import create_project, write_competition
from zarathustra.cli.owner.project import project
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import encode_model, read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import parse_preprocessing
from zarathustra.formats.work import prepare_evaluator
from zarathustra.kinds.export import export_network
from zarathustra.scoring.engines import build_graph
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.evaluation.probes import build_invalid_probes, build_probes
from zarathustra.sdk.inference.loading import load_predictor
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project

OPTIONS = Options(deadline=4_000_000_000, target="price", time="sold", holdout=0.25)
NOISE = 100_000


def draw_houses(rows: int, *, seed: int = 0) -> pd.DataFrame:
    """Generate houses with prices in the millions, non-linear in size, and more streets than scikit-learn allows."""
    random = np.random.default_rng(seed)
    size, area = random.uniform(30, 200, rows).round(1), random.choice(["north", "south", None], rows)
    return pd.DataFrame(
        {
            "size, m²": np.where(random.random(rows) < 0.05, np.nan, size),
            "area": area,
            "street": [f"street {one}" for one in random.integers(300 + 10 * seed, size=rows)],
            "remark": [f"note {seed} {one}" for one in range(rows)],
            "sold": np.datetime64("2020-01-01") + np.arange(rows) // 2,
            "price": (3e6 + 1e6 * (np.abs(size - 115) > 80) + 2e6 * (area == "north"))
            + random.normal(0, NOISE, rows).round(),
        }
    )


def save(frame: pd.DataFrame, folder: Path) -> Path:
    frame.to_csv(folder / "houses.csv", index=False)
    return folder / "houses.csv"


@pytest.fixture(scope="module")
def draft(tmp_path_factory: pytest.TempPathFactory) -> Draft:
    return build_competition(save(draw_houses(2_000), tmp_path_factory.mktemp("data")), OPTIONS)


@pytest.fixture
def folder(draft: Draft, tmp_path: Path) -> Path:
    write_competition(tmp_path / "houses", draft.artefacts, terms=draft.terms, test_set=draft.test_set)
    return tmp_path / "houses"


async def test_table_competition_keeps_raw_columns_and_scores_trees_in_target_units(draft: Draft) -> None:
    houses, table = draw_houses(2_000)[:1_500], parse_preprocessing(draft.artefacts.preprocessing)
    data = load(draft.artefacts.data)
    assert [(one.name, len(one.categories)) for one in table.columns] == [
        ("size, m²", 0),
        ("area", 2),
        ("street", houses["street"].nunique()),
        ("sold", 0),
    ]
    np.testing.assert_array_equal(data["x"][:, 0], houses["size, m²"].astype(np.float32))
    np.testing.assert_array_equal(data["x"][:, 1], houses["area"].map({"north": 0, "south": 1}))
    np.testing.assert_array_equal(data["target"], houses["price"])
    [scores] = await score_test_set(draft.artefacts, draft.test_set)
    assert draft.validation.baseline == "boosted trees"
    assert NOISE < draft.measure.to_value(scores.champion_score) < 1.6 * NOISE
    problem, test_set = json.loads(draft.artefacts.metadata)["description"].split("\n\n")
    assert problem == "Predict `price` from 4 columns: `size, m²`, `area`, `street` and `sold`."
    assert "validation score is RMSE 1" in test_set


async def test_custom_model_for_a_tiny_target_is_scored_as_its_library_predicts(tmp_path: Path) -> None:
    houses = draw_houses(800).drop(columns=["remark", "size, m²"]).astype({"area": "category", "street": "category"})
    houses["price"] *= 1e-12
    rows = houses[["street", "area"]]
    model = lightgbm.LGBMRegressor(n_estimators=20, n_jobs=1, verbose=-1).fit(rows[:300], houses["price"][:300])
    model.booster_.save_model(tmp_path / "model.txt")
    options = replace(OPTIONS, model=tmp_path / "model.txt")
    with pytest.raises(Invalid, match="you must choose the test rows"):
        build_competition(save(houses, tmp_path), options)
    draft = build_competition(
        save(houses.assign(zarathustra_split=["train"] * 300 + ["test"] * 500), tmp_path), options
    )
    [scores] = await score_test_set(draft.artefacts, draft.test_set)
    error = np.sqrt(np.mean((model.predict(rows[300:]) - houses["price"][300:]) ** 2))
    assert draft.measure.to_value(scores.champion_score) == pytest.approx(error, rel=1e-4, abs=0)


async def test_unmodified_training_script_produces_a_scorable_model(draft: Draft, folder: Path) -> None:
    runpy.run_path(str(folder / "train.py"))
    [scores] = await score_test_set(draft.artefacts, draft.test_set, [(folder / "model.safetensors").read_bytes()])
    assert NOISE < draft.measure.to_value(scores.challenger_score) < 1.6 * NOISE


@pytest.mark.slow
async def test_training_script_learns_the_interaction_of_two_features(tmp_path: Path) -> None:
    a, b = np.random.default_rng(0).uniform(-1, 1, (2, 2_000))
    table = save(pd.DataFrame({"a": a, "b": b, "price": a * b}), tmp_path)
    options = Options(deadline=OPTIONS.deadline, target="price", holdout=0.25, baseline="linear", kept=["a", "b"])
    draft = build_competition(table, options)
    write_competition(folder := tmp_path / "narrow", draft.artefacts, terms=draft.terms, test_set=draft.test_set)
    runpy.run_path(str(folder / "train.py"))
    [scores] = await score_test_set(draft.artefacts, draft.test_set, [(folder / "model.safetensors").read_bytes()])
    assert draft.measure.to_value(scores.challenger_score) < 0.1 * np.std(a * b)


def test_training_script_names_the_command_that_installs_a_missing_package(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "lightgbm", None)
    with pytest.raises(SystemExit, match=r"lightgbm is not installed: pip install .*\[train\]"):
        runpy.run_path(str(folder / "train.py"))


def test_export_matches_predict_on_many_categories_and_missing_values(folder: Path) -> None:
    predictor, rows = load_predictor(folder), draw_houses(300, seed=1)
    rows["street"] = rows["street"].str.upper()
    feed = {name: rows[name].fillna("").to_numpy(object) for name in ("area", "street")}
    feed["size, m²"] = rows["size, m²"].to_numpy()
    feed["sold"] = ((rows["sold"] - pd.Timestamp(0)) / pd.Timedelta(seconds=1)).to_numpy(float)
    predictions = predictor.predict(rows)
    np.testing.assert_allclose(InferenceSession(predictor.to_onnx()).run(None, feed)[0], predictions.values, rtol=1e-5)
    assert 0 < predictions.unseen["street"] < 30


async def test_manually_raised_work_limit_requires_more_attempt_blocks(folder: Path) -> None:
    path = folder / "architecture.json"
    path.write_text(json.dumps({**json.loads(path.read_text()), "max_work": 1_400_000_000}))
    local = load_project(folder)
    with pytest.raises(Invalid, match="attempt_blocks"):
        await run_checks(local, None)


def test_next_round_adds_codes_for_new_categories_and_keeps_old_codes(draft: Draft, tmp_path: Path) -> None:
    last, new = FinishedRound(draft.artefacts, draft.test_set, has_winner=True), draw_houses(700, seed=1)
    new.loc[:1, "area"] = "east"
    options = Options(deadline=1, holdout=0.75, time="sold")
    second = init_next_round(tmp_path / "next", last, save(new, tmp_path), options)
    assert parse_preprocessing(second.artefacts.preprocessing).columns[1].categories == ("north", "south", "east")
    assert load(second.artefacts.data)["x"][2_000, 1] == 2
    assert second.artefacts.parameters == draft.artefacts.parameters
    assert NOISE < second.measure.to_value(second.estimates[-1].score) < 1.6 * NOISE


def test_init_with_an_onnx_model_creates_an_open_architecture_example(tmp_path: Path) -> None:
    create_project(tmp_path / "fixed")
    fixed = load_predictor(tmp_path / "fixed")
    (tmp_path / "model.onnx").write_bytes(export_network(fixed.architecture, fixed.tensors))
    arguments = ["init", str(tmp_path / "open"), "--model", str(tmp_path / "model.onnx")]
    assert CliRunner().invoke(project, arguments, catch_exceptions=False).exit_code == 0
    local, samples = load_project(tmp_path / "open"), {"x": np.linspace(-2, 2, 9)[:, None]}
    found = build_graph(*read_model(parse_open_architecture(local.artefacts.architecture), local.artefacts.parameters))
    expected = build_graph(fixed.architecture, fixed.tensors).run(samples)
    np.testing.assert_allclose(*found.run(samples).values(), *expected.values(), atol=1e-6)
    usual = tomllib.loads((tmp_path / "fixed" / "terms.toml").read_text())
    assert local.terms.attempt_blocks > usual["attempt_blocks"]
    assert local.terms.fee == 10**17


def test_example_project_for_a_wide_model_fits_the_compute_budget(tmp_path: Path) -> None:
    create_project(tmp_path, model=LinearRegression().fit(np.eye(2, 100), [0, 1]))
    local = load_project(tmp_path)

    architecture = parse_open_architecture(local.artefacts.architecture)
    assert prepare_evaluator(architecture, local.artefacts.evaluator, b"", local.terms.rounds).samples == 1024
    assert architecture.max_work == 200_000_000


def test_probes_scale_the_output_of_a_model_without_tensors() -> None:
    architecture = json.dumps(
        {
            "format": "architecture/2",
            "engine": "float32",
            "ops": ["Mul", "Affine"],
            "max_bytes": 9999,
            "max_work": 99999,
        }
        | {"inputs": [{"id": "x", "shape": [1]}], "outputs": [{"id": "y", "shape": [1]}]}
    ).encode()
    parsed, square = (
        parse_open_architecture(architecture),
        encode_model([{"id": "y", "op": "Mul", "in": ["x", "x"]}], ["y"], {}),
    )
    probes = build_probes(architecture, square).values()
    outputs = [build_graph(*read_model(parsed, probe)).run({"x": np.array([[3.0]])})["y"].item() for probe in probes]
    assert outputs == pytest.approx([0, 36, 9.9])
    with pytest.raises(Invalid, match="NaN"):
        read_model(parsed, build_invalid_probes(architecture, square)["NaN"])
