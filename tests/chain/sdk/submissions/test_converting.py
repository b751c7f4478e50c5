"""Tests of importing models from other ML libraries for a published project."""

import asyncio
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from lightgbm import LGBMRegressor
from sklearn.tree import DecisionTreeClassifier, DecisionTreeRegressor

from devnet.example import load_artefacts
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.competition import prepare_contest
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, TestMarket
from tests.kit.scoring.open_models import build_stump, open_architecture
from tests.kit.table_competitions import create
from zarathustra.cli.contributor.checking import ModelFile, prepare_model
from zarathustra.cli.output import Steps
from zarathustra.core.errors import Invalid
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.submissions.contributor import check_parameters
from zarathustra.sdk.submissions.converting import convert_model

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

X = np.linspace(-2, 2, 64).reshape(-1, 1)
TREE = DecisionTreeRegressor().fit(X, X[:, 0] ** 2)


async def test_convert_model_accepts_only_models_that_match_the_project_type(
    market: TestMarket, tmp_path: Path
) -> None:
    client, files = open_account(market, ACCOUNTS[CONTRIBUTOR]), load_artefacts()
    fixed = await publish(market)
    opened = await publish(
        market, artefacts=replace(files, architecture=open_architecture(scale=1), parameters=build_stump(1))
    )

    content, usage = await convert_model(client.reader, opened, TREE)
    assert usage.size == len(content)
    assert await check_parameters(client, opened, content) == content
    assert await convert_model(client.reader, opened, content) == (content, usage)
    with pytest.raises(Invalid, match="classifier"):
        await convert_model(client.reader, opened, DecisionTreeClassifier().fit(X, X[:, 0] > 0))

    (tmp_path / "model.txt").write_text("tree\nversion=v4\n")
    for model in (TREE, content, tmp_path / "model.txt"):
        with pytest.raises(Invalid, match="this project has a fixed architecture"):
            await convert_model(client.reader, fixed, model)


async def test_published_training_rows_check_the_table_of_fit_and_new_rows(
    market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    size, noise = np.random.default_rng(0).uniform(10, 20, (2, 1000))
    hosted = await asyncio.to_thread(create, tmp_path, {"size": size, "y": 3 * size + noise})
    rows, model, table = hosted.public, tmp_path / "model.txt", tmp_path / "fitted.parquet"
    LGBMRegressor(n_estimators=5, n_jobs=1, verbose=-1).fit(x := rows[["size"]] + 5, rows.y).booster_.save_model(model)
    x.to_parquet(table)
    async with prepare_contest(market, tmp_path) as prepared:
        contest = await replace(prepared, artefacts=hosted.draft.artefacts, test_set=hosted.draft.test_set).publish()
        for fitted_on, rule in ((table, "edited-table"), (None, "suspected-edit")):
            file = ModelFile(model, frozenset(), fitted_on)
            checked = await prepare_model(contest.reader, contest.project_id, file, Steps(as_json=True))
            assert (checked.findings[0].rule, "'size'" in checked.findings[0].message) == (rule, True)
            assert checked.check is not None
        predictor = await fetch_predictor(contest.reader, contest.project_id)
    assert "far outside" in predictor.predict({"size": [1500]}).warnings[0]
