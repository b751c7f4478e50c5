"""Tests that a sealed model can be read once it has won and has its key, and never otherwise."""

import asyncio
from dataclasses import replace

import pytest
import torch

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, OPERATOR_KEYS, OWNER, Verdict, deploy_market
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, build_successor
from tests.kit.waiting import until, within
from zarathustra.authoring.continuous.successors import load_last_champion
from zarathustra.core.errors import Invalid, Retry
from zarathustra.sdk.audits.disputes import fetch_disputable
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.network import polling
from zarathustra.sdk.projects import models
from zarathustra.sdk.projects.download import fetch_files
from zarathustra.sdk.projects.folder import CHAMPION
from zarathustra.sdk.projects.models import fetch_model, fetch_model_cid
from zarathustra.sdk.projects.predecessor import PredecessorCheck
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_model(0.25)


@pytest.fixture
async def reader(market, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr(polling, "POLL_SECONDS", 0.01)
    await publish(market, replace(LINE_TERMS, dispute_blocks=100), artefacts=build_artefacts())
    return open_account(market, ACCOUNTS[OWNER]).reader


async def test_every_reader_gets_the_plain_champion(market, reader, tmp_path):
    await market.win_sealed(1, MODEL)

    await pull_project(reader, 1, tmp_path / "pulled", lambda _notice: None)
    assert (tmp_path / "pulled" / CHAMPION).read_bytes() == MODEL
    brief = (tmp_path / "pulled" / "brief.md").read_text()
    assert ("Your model is encrypted" in brief, "is lost" in brief, "without paying" in brief) == (True, False, False)
    assert await fetch_model_cid(reader, 1, 1) == compute_cid(MODEL)
    assert (await load_last_champion(reader, torch.nn.Linear(1, 1, bias=False), 1)).files.parameters == MODEL
    files, _ = await fetch_hub_files(reader, 1)
    assert b"which is encrypted" in files["README.md"]
    for source in (reader, replace(reader, artefacts=MemoryStore())):  # the second has only the saved copy
        assert [tensor.item() for tensor in (await fetch_predictor(source, 1)).tensors.values()] == [0.75]
        assert (await fetch_hub_files(source, 1))[0] == files


@pytest.mark.parametrize(("loss", "is_champion"), [(0.25, True), (0.5, False)])
async def test_successor_recognizes_a_sealed_champion_as_its_baseline(market, reader, tmp_path, loss, is_champion):
    await market.win_sealed(1, MODEL)
    await market.owner_market.close_project(1)
    comparison = await PredecessorCheck(reader, tmp_path, build_successor(1, loss), LINE_TERMS).run()
    assert (comparison.list_findings() == []) == is_champion


async def test_reader_says_that_it_waits_for_a_winners_key(market, reader):
    sealed, warnings = await market.win_sealed(1, MODEL, publishes_key=False), []
    with print_warnings(warnings.append):
        reading = asyncio.create_task(fetch_files(reader, 1))
    await until(lambda: warnings or reading.done())
    await market.contributor_market.publish_key(1, sealed.index, sealed.key)

    assert (await within(reading))[CHAMPION] == MODEL
    assert warnings == ["Waiting up to 5 minutes for operators to publish the key to submission 1 of project 1."]
    assert await fetch_disputable(reader, 1, 1)


async def test_win_without_a_key_is_explained_before_and_after_it_is_undone(market, reader, monkeypatch):
    monkeypatch.setattr(models, "KEY_WAIT_MINUTES", 0)
    await market.win_sealed(1, MODEL, publishes_key=False)
    with pytest.raises(Retry, match=r"no_key: .* the win can be undone"):
        await fetch_files(reader, 1)
    with pytest.raises(Invalid, match="its dispute period begins only then"):
        await fetch_disputable(reader, 1, 1)

    await market.shorten_key_wait(1, 1)
    await market.owner_market.undo_win(1, 1)

    assert (await fetch_files(reader, 1))[CHAMPION] == build_artefacts().parameters
    with pytest.raises(Invalid, match=r"secret_model: .* was undone"):
        await fetch_predictor(reader, 1, champion=1)


async def test_only_its_contributor_reads_a_pending_model_or_a_miss(market, reader):
    sealed = await market.commit_and_offer(1, MODEL)
    with pytest.raises(Invalid, match="stays secret"):
        await fetch_model(reader, 1, 1)
    await market.certify(Verdict())
    with pytest.raises(Invalid, match="stays secret"):
        await fetch_model(reader, 1, 1)
    assert await fetch_model(reader, 1, 1, key=sealed.key) == MODEL


async def test_nothing_is_paid_for_a_project_until_a_quorum_can_read_its_models(market):
    fresh = await deploy_market(market.rpc)
    await fresh.register_operators(publishes_keys=False)
    await fresh.publish_operator_keys(OPERATOR_KEYS[:2])
    with pytest.raises(Invalid, match=r"quorum_unreachable: only 2 of .*4 operators"):
        await publish(fresh)
    assert await fresh.reader.fetch_project_ids() == []

    await fresh.publish_operator_keys(OPERATOR_KEYS[2:3])
    assert await publish(fresh) == 1
