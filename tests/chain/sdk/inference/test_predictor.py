"""Tests that a published project's predictor uses the current champion, and reports whether that is final."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from devnet.example import load_artefacts
from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.market import ACCOUNTS, BOND, FEE, IMPROVED, OWNER, TestMarket
from tests.kit.scoring.adapters import ADAPTED, BASE, build_adapter
from zarathustra.formats.metadata import link_preprocessing
from zarathustra.formats.preprocessing import NumberColumn, TablePreprocessing, Target, encode_preprocessing
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PREPROCESSING = encode_preprocessing(
    TablePreprocessing((NumberColumn("side", 0, 0, 10, 2),), Target("area", scale=100))
)
ROWS = {"side": [10, 20]}


async def test_predictor_uses_the_baseline_before_a_win_and_the_winner_after(
    market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    example = load_artefacts()
    artefacts = replace(example, architecture=ADAPTED, base=BASE, parameters=build_adapter(0.0))
    metadata = link_preprocessing(example.metadata, compute_cid(PREPROCESSING))
    artefacts = replace(artefacts, metadata=metadata, preprocessing=PREPROCESSING)
    project_id = await publish(market, replace(TERMS, bond=BOND, fee=FEE, dispute_blocks=100), artefacts=artefacts)
    owner = open_account(market, ACCOUNTS[OWNER])

    baseline = await fetch_predictor(owner.reader, project_id)
    assert "no submission has beaten it" in baseline.description
    np.testing.assert_allclose(baseline.predict(ROWS).values, [50, 200], atol=10)

    assert owner.writer is not None
    await market.commit_and_reveal(project_id, await owner.writer.add(build_adapter(1.0)))
    await market.certify(IMPROVED)
    winner = await fetch_predictor(owner.reader, project_id)
    assert winner.description.startswith(f"submission 1, the champion of project {project_id}; its reward is withheld")
    np.testing.assert_allclose(winner.predict(ROWS).values, [100, 400], atol=10)

    market.artefacts.forget_everything()
    kept = await fetch_predictor(owner.reader, project_id)
    np.testing.assert_array_equal(kept.predict(ROWS).values, winner.predict(ROWS).values)
