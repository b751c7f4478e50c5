"""Tests that `publish` refuses what `check` refuses, reuses its result, and is safe to repeat."""

import json
import shutil
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.chain.accounts import open_account
from tests.kit.chain.competition import prepare_contest
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OWNER, TestMarket, Verdict
from tests.kit.paths import ROOT
from tests.kit.project_folder import write_competition
from tests.kit.saved_projects import write_project_without_a_goal
from tests.kit.scoring.artefacts import architecture, data_evaluator, node
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.market import MarketReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.competitions.host.closing import close_project
from zarathustra.sdk.evaluation import preflight
from zarathustra.sdk.evaluation.memorization import Recall
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED, open_unsandboxed
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.creation_warnings import save_creation_warnings
from zarathustra.sdk.projects.terms import set_terms
from zarathustra.sdk.publishing import flow, measurements, owner
from zarathustra.sdk.publishing.checking import check_contents, run_checks
from zarathustra.sdk.publishing.flow import publish_folder
from zarathustra.sdk.publishing.folders import NO_GOAL, load_project
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.sdk.publishing.twins import Twin, find_twin

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@pytest.fixture(autouse=True)
def few_seeds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preflight, "MAX_DRAWINGS", 2)


@pytest.fixture
def logged(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    texts: list[str] = []
    monkeypatch.setattr(flow, "log_notice", lambda notice: texts.append(notice.text))
    return texts


@pytest.fixture
def client(market: TestMarket) -> Client:
    return open_account(market, ACCOUNTS[OWNER])


@pytest.fixture
def square(tmp_path: Path) -> Path:
    return shutil.copytree(ROOT / "examples" / "square", tmp_path / "square")


def edit_terms(folder: Path, **values: int | str) -> None:
    (folder / "terms.toml").write_bytes(set_terms((folder / "terms.toml").read_bytes(), **values))


async def check(client: Client, folder: Path):
    return await run_checks(load_project(folder), client.reader.network, connect=lambda _: nullcontext(client.reader))


async def write_contest(market: TestMarket, folder: Path) -> Path:
    deadline = format_date((await fetch_head(market.rpc)).timestamp_s + 2 * 86_400)[:10]
    return write_competition(folder, terms=f"deadline = {deadline}")


async def test_repeated_publish_returns_the_open_project_also_on_another_machine(
    market, client, square, tmp_path, monkeypatch
):
    assert [await publish_folder(client, square), await publish_folder(client, square)] == [1, 1]
    await market.certify(Verdict())
    assert await publish_folder(open_account(market, ACCOUNTS[CONTRIBUTOR]), square) == 2
    await market.certify(Verdict())

    with monkeypatch.context() as elsewhere:
        elsewhere.setenv("XDG_CONFIG_HOME", str(tmp_path / "another machine"))
        copy = shutil.copytree(square, tmp_path / "copy")
        assert await publish_folder(client, copy) == 1
        edit_terms(copy, pool="7 ETH")
        with pytest.raises(Invalid, match=r"project 1 is open and has the same architecture.*`force`"):
            await publish_folder(client, copy)

    assert await publish_folder(client, square, force=True) == 3
    await market.certify(Verdict())
    for project_id in (1, 3):
        await close_project(client, project_id)
    assert await publish_folder(client, square) == 4

    async def lack_logs(*_arguments, **_options):
        raise Retry(Reason.RPC_ERROR, "the logs are pruned")

    monkeypatch.setattr(MarketReader, "fetch_project", lack_logs)
    with pytest.raises(Invalid, match="project 4 is open"):
        await publish_folder(client, square)


@pytest.mark.parametrize(
    ("old", "new", "is_twin"),
    [('"scale": 10.0', '"scale": 100.0', True), ('"name": "MAE"', '"name": "MSE"', False), ("1.0]", "2.0]", False)],
    ids=["measured again", "another metric", "another test"],
)
async def test_second_creation_of_the_same_test_is_a_twin(market, client, tmp_path, old, new, is_twin):
    folder = write_project_without_a_goal(tmp_path / "saved")
    await publish_project(client, load_project(folder).artefacts, load_project(folder).terms)
    source = (folder / "evaluator.py").read_text()
    assert old in source
    (folder / "evaluator.py").write_text(source.replace(old, new))

    twin = await find_twin(client.reader, client.address, load_project(folder))

    assert twin == (Twin(1, is_identical=False) if is_twin else None)


async def test_same_module_in_another_format_is_a_twin(market, client, tmp_path):
    folder = write_project_without_a_goal(tmp_path / "saved")
    await publish_project(client, load_project(folder).artefacts, load_project(folder).terms)
    (file := folder / "architecture.json").write_text(file.read_text().replace("architecture/4", "architecture/5"))

    twin = await find_twin(client.reader, client.address, load_project(folder))

    assert twin == Twin(1, is_identical=False)


async def test_failed_search_for_a_twin_stops_publishing_unless_it_is_forced(client, square, monkeypatch):
    monkeypatch.setattr(flow, "find_twin", AsyncMock(side_effect=Retry(Reason.UNAVAILABLE, "a file is lost")))
    notices = []
    arguments = (client.reader, client.address, load_project(square), notices.append)

    with pytest.raises(Retry, match="`force`"):
        await flow.prepare_publication(*arguments, leave=None, force=False)
    await flow.prepare_publication(*arguments, leave=None, force=True)

    assert "could not be compared with this one: a file is lost" in notices[-1].text


async def test_check_without_a_sandbox_lets_publish_run_only_an_own_evaluator_there(client, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    project = load_project(write_project_without_a_goal(tmp_path / "saved"))
    monkeypatch.setattr(flow, "check_contents", AsyncMock(return_value=Mock(warnings=[NOT_SANDBOXED])))
    monkeypatch.setattr(flow.SiblingCheck, "run", score_siblings := AsyncMock())

    await flow.check_before_paying(client.reader, client.address, project, [].append, force=False)
    score_siblings.assert_awaited_with(preflight.open_jailed)

    Consent.OWN.record(project.artefacts.evaluator)
    await flow.check_before_paying(client.reader, client.address, project, [].append, force=False)
    score_siblings.assert_awaited_with(open_unsandboxed)


async def test_repeated_competition_is_returned_with_the_warnings_of_its_creation(market, tmp_path, logged):
    folder = await write_contest(market, tmp_path / "squares")
    save_creation_warnings(folder, ["Luck can decide."])
    async with prepare_contest(market, tmp_path) as contest:
        assert "Luck can decide." in (await check(contest.owner, folder)).warnings
        assert [await publish_folder(contest.owner, folder), await publish_folder(contest.owner, folder)] == [1, 1]
    assert logged.count("Luck can decide.") == 1

    (folder / "evaluator.json").write_bytes((folder / "evaluator.json").read_bytes() + b"\n")
    assert "Luck can decide." not in load_project(folder).warnings


async def test_competition_that_was_paid_for_on_another_machine_is_not_paid_again(market, tmp_path, monkeypatch):
    async def interrupt(*_arguments, **_options):
        raise InterruptedError

    folder = await write_contest(market, tmp_path / "squares")
    async with prepare_contest(market, tmp_path) as contest:
        monkeypatch.setattr(owner, "open_competition", interrupt)
        with pytest.raises(InterruptedError):
            await publish_folder(contest.owner, folder)
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "another machine"))
        with pytest.raises(Invalid, match="project 1 is open"):
            await publish_folder(contest.owner, folder)


async def test_publish_reuses_a_check_of_the_same_files_terms_and_release(client, square, monkeypatch, logged):
    report = await check(client, square)
    monkeypatch.setattr(measurements, "measure_memorization", lambda *_, **__: Recall(10**6, 0))

    project = load_project(square)
    assert measurements.find_measurements(project).tried.advice == report.tried.advice
    other_model = replace(project.artefacts, parameters=project.artefacts.parameters + b" ")
    assert not measurements.find_measurements(replace(project, artefacts=other_model))
    assert not measurements.find_measurements(replace(project, terms=replace(project.terms, rounds=64)))
    with monkeypatch.context() as upgraded:
        upgraded.setattr(measurements, "VERSION", "99.0.0")
        with pytest.raises(Invalid, match="can memorize"):
            await publish_folder(client, square, force=True)

    with pytest.raises(Invalid, match=r"attempt_blocks in terms\.toml is 30.*set it to at least.*`force`") as refusal:
        await check_contents(project, block_seconds=1e-6)
    assert refusal.value.has_own_remedy
    assert await publish_folder(client, square) == 1
    assert any(text.startswith("Untrained models (constant") for text in set(report.warnings) & set(logged))

    with pytest.raises(Invalid, match="can memorize"):
        await check(client, square)
    assert not measurements.find_measurements(project)


async def test_public_rows_that_can_be_memorized_are_refused_without_an_earlier_check(market, client, square):
    random, nodes = np.random.default_rng(1), [node("y", "Linear", "x", in_features=16, out_features=2)]
    classifier = architecture(nodes, inputs=[{"id": "x", "shape": [16]}])
    data = save({"x": random.random((400, 16), np.float32), "y": random.integers(0, 2, 400).astype(np.uint8)})
    files = {
        "architecture.json": classifier,
        "initial.safetensors": build_random_parameters(classifier, seed=0),
        "evaluator.json": data_evaluator(data, rows=400, augment=[], metric="accuracy", samples=12),
        "data.safetensors": data,
    }
    for name, content in files.items():
        (square / name).write_bytes(content)
    with pytest.raises(Invalid, match="can memorize the public rows"):
        await publish_folder(client, square, force=True)
    assert await market.reader.fetch_project_ids() == []


async def test_secret_is_refused_before_anything_is_uploaded(market, client, square):
    token, metadata = "hf_" + "x" * 34, square / "metadata.json"
    metadata.write_text(json.dumps(json.loads(metadata.read_text()) | {"description": f"Log in with {token}."}))
    with pytest.raises(Invalid, match=r"metadata\.json has a Hugging Face token") as refusal:
        await publish_folder(client, square, force=True)
    assert token not in str(refusal.value)
    assert await market.reader.fetch_project_ids() == []


async def test_saved_draft_without_a_goal_needs_force_and_keeps_its_terms(market, client, tmp_path, logged):
    folder = write_project_without_a_goal(tmp_path / "saved")
    assert NO_GOAL in load_project(folder).warnings
    with pytest.raises(Invalid, match=r"without a goal.*`force`"):
        await publish_folder(client, folder)

    assert await publish_folder(client, folder, force=True) == 1
    assert NO_GOAL in logged
    assert (await market.reader.fetch_stored_project(1)).reward_rule is RewardRule.LINEAR
