"""Tests creating an open-architecture competition from a table, winning it, and starting the next round."""

import asyncio
import runpy
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load

from tests.kit.chain.competition import TERMS, prepare_contest
from tests.kit.chain.market import TestMarket
from tests.kit.simnet.projects import METADATA
from tests.kit.tables import write_credit_table
from zarathustra.authoring.competitions.creation import Options, build_competition
from zarathustra.authoring.competitions.next_round import fetch_finished_round, init_next_round
from zarathustra.core.errors import Invalid
from zarathustra.sdk.projects.folder import PREPROCESSING, load_artefacts, locate_test_set
from zarathustra.sdk.publishing.owner import change_metadata
from zarathustra.sdk.training.starter_kit import pull_project

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_next_round_of_a_won_competition_starts_from_the_winning_model(
    market: TestMarket, tmp_path: Path
) -> None:
    table = write_credit_table(tmp_path / "old.csv", rows=2_000)
    options = Options(deadline=1, target="status", time="day", dropped=["day"], baseline="linear")
    first = await asyncio.to_thread(build_competition, table, options)
    old = load(first.artefacts.data)
    async with prepare_contest(market, tmp_path) as prepared:
        contest = await replace(prepared, artefacts=first.artefacts, test_set=first.test_set).publish()
        # This metadata has no link to the preprocessing.
        await change_metadata(contest.owner, contest.project_id, METADATA)
        await pull_project(contest.reader, contest.project_id, tmp_path / "pulled")
        assert (tmp_path / "pulled" / PREPROCESSING).read_bytes() == first.artefacts.preprocessing
        assert "any architecture, up to 64 MiB" in (tmp_path / "pulled" / "brief.md").read_text()
        runpy.run_path(str(tmp_path / "pulled" / "train.py"))
        model = (tmp_path / "pulled" / "model.safetensors").read_bytes()
        await contest.register(0, model)
        await contest.release()
        await contest.resume(0)
        await contest.end_claims()
        await contest.resume(0)
        scores = await contest.verify()
        with pytest.raises(Invalid, match="not over yet"):
            await fetch_finished_round(contest.reader, contest.project_id)
        await market.rpc.call("anvil_mine", hex(TERMS.dispute_blocks + 1))
        await contest.keep("settle")

        last = await fetch_finished_round(contest.reader, contest.project_id)
        new, folder = write_credit_table(tmp_path / "new.csv", rows=600, seed=1), tmp_path / "second"
        with pytest.raises(Invalid, match="without a released test set"):
            init_next_round(folder, replace(last, test_set=b""), new, Options(deadline=1))
        second = await asyncio.to_thread(init_next_round, folder, last, new, Options(deadline=1, holdout=1))
        artefacts, test_set = load_artefacts(folder), locate_test_set(folder).read_bytes()
        assert (artefacts.parameters, artefacts.preprocessing) == (model, first.artefacts.preprocessing)
        assert (second.estimates[-1].model, second.estimates[-1].score) == ("last winner", scores.challenger_score)
        np.testing.assert_array_equal(load(artefacts.data)["x"], np.vstack([old["x"], load(first.test_set)["x"]]))
        assert len(load(test_set)["x"]) == 600
        published = await replace(prepared, artefacts=artefacts, test_set=test_set).publish()
        assert published.project_id == contest.project_id + 1
