"""A competition on an owner's module, from its pages and starter kit through a free entry to the winner's export."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from safetensors.torch import load, save

import zarathustra
from tests.kit.chain.competition import PRIZE_TERMS, Contest
from tests.kit.module_competitions import Classifier, build_rows, create, cross_entropy
from tests.kit.portal.live import open_live_site
from tests.kit.relayer import register_all, run_relayer, win_prize
from tests.kit.scoring.positions import TAGS
from zarathustra.sdk.competitions.leaderboard_rows import predict_rows
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.training.starter_kit import pull_project

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

CLASSES = ["red", "green", "<b>`|blue"]
TABS = ("", "/data", "/leaderboard", "/rules", "/enter", "/manage", "/brief.md")


async def publish(prepared: Contest, **changes) -> Contest:
    folder = prepared.folder / "colours"
    create(folder, validation=build_rows(77, 2), classes=CLASSES, tokenizer="org/words", **changes)
    project = load_project(folder)
    return await replace(prepared, artefacts=project.artefacts, test_set=project.test_set).publish(PRIZE_TERMS)


@pytest.mark.parametrize("has_loss", [False, True], ids=["metric", "loss"])
async def test_pages_and_brief_describe_the_rows(prepared, tmp_path, has_loss):
    contest = await publish(prepared, **({"loss": cross_entropy} if has_loss else {}))
    market = contest.market
    await pull_project(contest.reader, 1, tmp_path / "pulled")
    async with open_live_site(tmp_path, market.rpc, market.deployment, market.artefacts) as site:
        await site.wait_for("/projects/1/data", "&lt;b&gt;`|blue</bdi><span")
        await site.wait_for("/projects/1/brief.md", "ModuleRows")
        await site.wait_for("/projects/1", "Download weights")
        pages = {tab: (await site.ask(f"/projects/1{tab}"))[2].decode() for tab in TABS}
        assert (await site.ask("/projects/1/files/champion.onnx"))[0] == (404 if has_loss else 200)

    assert len(zarathustra.ModuleRows(tmp_path / "pulled").validation) == 77
    for brief in (pages["/brief.md"], (tmp_path / "pulled" / "brief.md").read_text()):
        for text in ("`org/words`", "`red`, `green`, `<b>blue` |", "the last 77", "`model.py`"):
            assert text in brief
        assert ("no live leaderboard" in brief) == has_loss
        assert "| input shapes | `x` [rows, 6]" in brief
    leaderboard = tmp_path / "pulled" / "leaderboard.safetensors"
    assert (leaderboard.read_bytes() if leaderboard.exists() else b"") == contest.artefacts.leaderboard
    for text in ("org/words", "The last 77", "base.safetensors"):
        assert text in pages["/data"]
    assert ("no live leaderboard" in pages["/leaderboard"]) == has_loss
    assert any("champion.onnx" in page for page in pages.values()) != has_loss


async def test_winner_on_a_base_larger_than_any_data_set_predicts_and_gets_a_card(prepared, monkeypatch):
    module = Classifier()
    module.register_buffer("table", torch.rand(50_000))
    contest, better = await publish(prepared, module=module), Classifier(3).state_dict()
    assert len(contest.artefacts.base) > len(contest.test_set)
    monkeypatch.setattr("services.relayer.scoring.MAX_DATA_BYTES", len(contest.test_set))
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [save(better)])
        await win_prize(running, contest, entrant)

    files, _ = await fetch_hub_files(contest.reader, 1)
    predictor = await fetch_predictor(contest.reader, 1)

    assert torch.equal(load(files["model.safetensors"])["weight"], better["weight"])
    for text in ("`org/words`", "red, green, &#60;b", "a hidden test set of 750 rows"):
        assert text in files["README.md"].decode()
    assert list(predictor.predict({"x": np.eye(3, 6)}).values) == CLASSES


async def test_tagger_is_ranked_by_its_classes_and_its_pages_and_card_name_the_metric(prepared, tmp_path):
    tokens = np.random.default_rng(0).integers(0, 30, (1_000, 6))
    labels, better = np.where(tokens < 25, tokens % 5, -100), save({"weight": torch.eye(5).repeat(6, 1)})
    torch.manual_seed(0)
    options = {"module": torch.nn.Embedding(30, 5), "metric": "entity-f1", "classes": TAGS}
    draft = create(tmp_path / "tags", data=(tokens[:100], labels[:100]), test=(tokens[100:], labels[100:]), **options)
    files, market = draft.artefacts, prepared.market
    contest = await replace(prepared, artefacts=files, test_set=draft.test_set).publish(PRIZE_TERMS)

    async with open_live_site(tmp_path, market.rpc, market.deployment, market.artefacts) as site:
        await site.wait_for("/projects/1/data", "B-PER")
        await site.wait_for("/projects/1", "<strong>entity F1</strong>")
        assert "the label -100 is skipped" in (await site.ask("/projects/1/data"))[2].decode()
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, draft.leaderboard_labels)
        [entrant] = await register_all(running, contest, [better])
        upload = predict_rows(files.spec, better, files.leaderboard, rows=225, base=files.base)
        assert (await entrant.account.put_predictions(1, upload, entrant.commitment)).score == 1_000_000
        await win_prize(running, contest, entrant)

    exported, _ = await fetch_hub_files(contest.reader, 1)
    assert "**entity F1 1.000**" in exported["README.md"].decode()
