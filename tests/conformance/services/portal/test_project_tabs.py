"""HTTP tests for a project's Overview, Data and Rules tabs and its generated downloads."""

import json
import re
from html import unescape
from pathlib import Path

import numpy as np
import onnxruntime
import pytest
from safetensors.numpy import save

from tests.kit.portal.market import CONTRIBUTOR, MarketChain, name_operator, publish
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.artefacts import SQUARE, data_evaluator, evaluator, square_parameters
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from zarathustra.core import events
from zarathustra.core.project import RewardRule
from zarathustra.core.types import ZERO32
from zarathustra.store.memory import MemoryStore

ETH = 10**18
DEADLINE = 1_800_000_000  # 15 Jan 2027, 08:00 UTC


async def add_files(store: MemoryStore, **files: bytes) -> dict[str, str]:
    return {f"{name}_cid": await store.add(content) for name, content in files.items()}


async def read(site: Site, path: str) -> str:
    """Return the text of a page, without its markup."""
    page = (await site.wait_for(path, "</html>")).decode()
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", page)).split())


async def test_tabs_of_a_0_2_0_tabular_project_show_the_problem_rows_and_units(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    x = np.tile(np.float32([-1, 1]), 500)
    data = save({"x": x[:, np.newaxis], "target": x})
    declared = {"cid": await store.add(data), "rows": 1_000, "labels": {"target": 1}}
    formulas = "<b>carat: (value − 2) / 0.5\nprice: (value − 4000) / 1000"
    files = await add_files(
        store,
        metadata=json.dumps({"format": "metadata/1", "title": "Diamonds", "description": formulas}).encode(),
        architecture=SQUARE,
        evaluator=data_evaluator(data, data=declared, target="target", metric="mse"),
    )
    chain.mine(*publish(**files))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1", "Diamonds")
        await site.wait_for("/projects/1", "Champion&#39;s MSE")
        await site.wait_for("/projects/1/data", "Sample rows")
        overview, rows, rules = [await read(site, f"/projects/1{tab}") for tab in ("", "/data", "/rules")]
    assert "Description Predict price from <b>carat ." in overview
    assert "(value" not in overview
    assert "price <b>carat 3000 1.5 5000 2.5" in rows
    assert "Metric MSE, lower is better Minimum improvement 100 " in rules
    assert all("Test data: Public." in page for page in (overview, rows, rules))


async def test_competition_tabs_show_phase_entrants_rewards_and_ceilings(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    files = await add_files(store, architecture=open_architecture(), evaluator=holdout_evaluator())
    rewards = {"reward_rule": RewardRule.LINEAR, "reward_rate": ETH // 200, "max_reward": 2 * ETH, "pool": 2 * ETH}
    chain.mine(*publish(**files, **rewards), [events.CompetitionOpened(1, bytes([1]) * 32, DEADLINE, DEADLINE + 3_600)])
    authors = (CONTRIBUTOR, CONTRIBUTOR, name_operator(0))
    chain.mine([events.ModelRegistered(1, author, bytes([n]) * 32) for n, author in enumerate(authors)])
    async with open_site(tmp_path, chain, store=store) as site:
        for text in ("3 registered models", "Hidden until", "any architecture, up to 16.0 MiB"):
            await site.wait_for("/projects/1", text)
        await site.wait_for("/projects/1/rules", "Work per sample")
        overview, rules = await read(site, "/projects/1"), await read(site, "/projects/1/rules")
        assert "Entrants 2 " in overview
        assert "Prize 2 ETH the winner gets at least 0.5 ETH" in overview
        assert "Registration now Until 15 Jan 2027, 08:00 UTC" in overview
        assert "Hidden until 15 Jan 2027, 09:00 UTC at the earliest" in overview
        assert "The host can call it off" in rules
        assert "File size 16.0 MiB Work per sample 20,000,000" in rules

        chain.records.clear()
        released = events.HoldoutReleased(1, bytes([7]) * 32, DEADLINE + 86_400, 3_600)
        chain.mine([released], [events.ClaimMade(1, 1, CONTRIBUTOR, ZERO32, 500)])
        site.publish(chain.records)
        assert b"has since released" in await site.wait_for("/projects/1", "1 claim</a> so far, none verified yet")


async def test_onnx_export_runs_for_a_valid_champion_and_explains_a_malformed_one(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    for number, weights in enumerate((square_parameters(), b"not a model"), start=1):
        chain.mine(
            *publish(number, **await add_files(store, architecture=SQUARE, evaluator=evaluator(), parameters=weights))
        )
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/2", "champion.onnx")
        _, headers, model = await site.ask("/projects/1/files/champion.onnx")
        status, _, page = await site.ask("/projects/2/files/champion.onnx")
    (squares,) = onnxruntime.InferenceSession(model).run(None, {"x": np.float32([[-1.5], [1]])})
    assert squares.ravel() == pytest.approx([2.25, 1], abs=0.1)
    assert headers["Content-Disposition"] == 'attachment; filename="champion.onnx"'
    assert status == 422
    assert b"zarathustra project export 2" in page


async def test_data_tab_reports_an_unavailable_file_and_still_lists_the_downloads(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    chain.mine(*publish(**await add_files(store, architecture=SQUARE, evaluator=data_evaluator(b"absent"))))
    async with open_site(tmp_path, chain, store=store) as site:
        page = await site.wait_for("/projects/1/data", "no IPFS node serves")
    assert b"/projects/1/files/architecture.json" in page
