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
from tests.kit.publishing import publish_project
from tests.kit.saved_projects import write_project_without_a_goal
from tests.kit.scoring.artefacts import architecture, data_evaluator, node
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.market import MarketReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Refusal, Rule, decide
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
from zarathustra.sdk.projects.predecessor import Comparison
from zarathustra.sdk.projects.saved_findings import save_findings
from zarathustra.sdk.projects.terms import set_terms
from zarathustra.sdk.publishing import flow, measurements, owner, twins
from zarathustra.sdk.publishing.checking import check_contents, run_checks
from zarathustra.sdk.publishing.flow import publish_folder
from zarathustra.sdk.publishing.folders import NO_GOAL, load_project
from zarathustra.sdk.publishing.twins import find_twins
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@pytest.fixture
def logged():
    texts = []
    with print_warnings(texts.append):
        yield texts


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
        with pytest.raises(Invalid, match=r"project 1 is open and has the same architecture.*second-project"):
            await publish_folder(client, copy, force=True)

    assert await publish_folder(client, square, force=True) == 1
    assert await publish_folder(client, square, accept=["second-project"]) == 3
    await market.certify(Verdict())
    assert await publish_folder(client, square) == 3  # the folder has not remembered that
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

    identical, findings = await find_twins(client.reader, client.address, load_project(folder))

    assert (identical, [one.rule for one in findings]) == (None, [Rule.SECOND_PROJECT] if is_twin else [])


async def test_same_module_in_another_format_is_a_twin(market, client, tmp_path):
    folder = write_project_without_a_goal(tmp_path / "saved")
    await publish_project(client, load_project(folder).artefacts, load_project(folder).terms)
    (file := folder / "architecture.json").write_text(file.read_text().replace("architecture/4", "architecture/5"))

    identical, findings = await find_twins(client.reader, client.address, load_project(folder))

    assert (identical, [one.rule for one in findings]) == (None, [Rule.SECOND_PROJECT])


async def test_project_that_cannot_be_compared_stops_even_a_forced_publish(client, square, tmp_path, monkeypatch):
    other = load_project(write_project_without_a_goal(tmp_path / "saved"))
    await publish_project(client, other.artefacts, other.terms)
    monkeypatch.setattr(twins, "_compare", AsyncMock(side_effect=Retry(Reason.UNAVAILABLE, "a file is lost")))

    with pytest.raises(Retry, match=r"project 1 could not be compared with this one: a file is lost"):
        await publish_folder(client, square, force=True)
    assert await publish_folder(client, square, accept=["uncompared-project"]) == 2
    with pytest.raises(Retry, match="a file is lost"):  # project 2 may be identical
        await publish_folder(client, square, accept=["uncompared-project"])


async def test_one_refusal_has_every_objection_and_each_is_accepted_by_its_name(market, client, square, monkeypatch):
    await publish_folder(client, square)
    edit_terms(square, pool="7 ETH")
    save_findings(square, [Finding(Rule.WEAK_BASELINE, "The baseline is weak.")])
    champion = Comparison([Finding(Rule.PUBLIC_CHAMPION, "A champion would win.")])
    monkeypatch.setattr(flow.SiblingCheck, "run", AsyncMock(return_value=champion))

    async def list_refused(**override):
        with pytest.raises(Refusal) as refusal:
            await publish_folder(client, square, **override)
        return {finding.rule for finding in refusal.value.findings}

    everything = {"second-project", "public-champion", "weak-baseline"}
    assert await list_refused(force=True) == {"second-project", "public-champion"}
    assert await list_refused() == everything
    assert await list_refused(accept=["second-project", "weak-baseline"]) == {"public-champion"}
    assert await list_refused() == everything - {"weak-baseline"}
    assert await market.reader.fetch_project_ids() == [1]
    assert await publish_folder(client, square, accept=["second-project", "public-champion"]) == 2


async def test_publish_waits_for_a_closed_siblings_queue_and_then_compares_its_winner(client, square, monkeypatch):
    queued, won = Comparison(queues=[7]), Comparison([Finding(Rule.PUBLIC_CHAMPION, "A champion would win.")])
    monkeypatch.setattr(flow.SiblingCheck, "run", AsyncMock(side_effect=[queued, won, queued]))
    monkeypatch.setattr(flow, "wait_for_queue", wait := AsyncMock())

    with pytest.raises(Refusal, match="public-champion"):
        await publish_folder(client, square, force=True)
    assert [call.args[1] for call in wait.await_args_list] == [7]
    assert await publish_folder(client, square, accept=["queued-submissions"]) == 1
    assert wait.await_count == 1


async def test_check_without_a_sandbox_lets_publish_run_only_an_own_evaluator_there(client, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    project = load_project(write_project_without_a_goal(tmp_path / "saved"))
    monkeypatch.setattr(flow, "check_contents", AsyncMock(return_value=Mock(project=project, findings=[NOT_SANDBOXED])))
    monkeypatch.setattr(flow.SiblingCheck, "run", score_siblings := AsyncMock(return_value=Comparison()))

    await flow.prepare_publication(client.reader, client.address, project, [].append)
    score_siblings.assert_awaited_with(preflight.open_jailed)

    Consent.OWN.record(project.artefacts.evaluator)
    await flow.prepare_publication(client.reader, client.address, project, [].append)
    score_siblings.assert_awaited_with(open_unsandboxed)


async def test_repeated_competition_is_returned_with_the_warnings_of_its_creation(market, tmp_path, logged):
    folder = await write_contest(market, tmp_path / "squares")
    save_findings(folder, [Finding(Rule.RARE_LABELS, "Luck can decide.")])
    async with prepare_contest(market, tmp_path) as contest:
        assert "Luck can decide." in (await check(contest.owner, folder)).warnings
        assert [await publish_folder(contest.owner, folder), await publish_folder(contest.owner, folder)] == [1, 1]
    assert logged.count("Warning: Luck can decide. [rare-labels]") == 1

    (folder / "evaluator.json").write_bytes((folder / "evaluator.json").read_bytes() + b"\n")
    assert not load_project(folder).saved_findings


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

    with pytest.raises(Refusal, match=r"attempt_blocks in terms\.toml is 30.*set it to at least.*short-attempts"):
        decide((await check_contents(project, block_seconds=1e-6)).findings)
    assert await publish_folder(client, square) == 1
    assert any(text.startswith("Warning: Untrained models (constant") for text in logged)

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
    assert NO_GOAL in load_project(folder).findings
    with pytest.raises(Invalid, match=r"without a goal.*no-goal"):
        await publish_folder(client, folder)

    assert await publish_folder(client, folder, force=True) == 1
    assert f"Warning: {NO_GOAL.describe()}" in logged
    assert (await market.reader.fetch_stored_project(1)).reward_rule is RewardRule.LINEAR
