"""Tests of importing models from other ML libraries for a published project."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from sklearn.tree import DecisionTreeClassifier, DecisionTreeRegressor

from devnet.example import load_artefacts
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, TestMarket
from tests.kit.scoring.open_models import build_stump, open_architecture
from zarathustra.core.errors import Invalid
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
