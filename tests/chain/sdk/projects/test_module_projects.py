"""Publishes, pulls and dry-runs a project that was made from a torch module."""

import json
from dataclasses import replace
from math import asinh

import pytest
import torch

from tests.kit.chain.accounts import TERMS, open_account
from tests.kit.chain.market import ACCOUNTS, OWNER, Verdict
from tests.kit.publishing import publish_project
from tests.kit.saved_projects import write_project_without_a_goal
from zarathustra import create_continuous
from zarathustra.authoring.templates.folders import create_project
from zarathustra.cli.contributor.dry_run import describe_trial
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import parse_accept
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.project import RewardRule
from zarathustra.scoring.owner_code.libraries import TESTED_VERSIONS
from zarathustra.sdk.evaluation import dry_runs, preflight
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.publishing.owner import change_metadata
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

GENERATE = "def generate(rng, n):\n    x = rng.choice([-1.0, 1.0], (n, 1))\n    return x, 1e-4 * x\n"


async def test_saved_project_without_a_goal_is_published_pulled_and_dry_run(market, tmp_path, monkeypatch):
    own, pulled, module = tmp_path / "own", tmp_path / "pulled", torch.nn.Linear(1, 1, bias=False)
    write_project_without_a_goal(own)
    (own / "model.py").write_text("raise SystemExit")
    files, owner = load_artefacts(own), open_account(market, ACCOUNTS[OWNER])
    network = replace(owner.reader.network, is_private=True)
    owner = replace(owner, reader=replace(owner.reader, network=network))
    terms = replace(TERMS, reward_rule=RewardRule.LINEAR, reward_rate=10**10, rounds=16)
    project_id = await publish_project(owner, files, terms)
    await market.certify(Verdict(champion_score=-(10**7), challenger_score=-(10**7)))
    swapped = {"format": "metadata/1", "title": "Edited", "links": {"model.py": f"ipfs://{compute_cid(b'other')}"}}
    await change_metadata(owner, project_id, json.dumps(swapped).encode())

    await pull_project(owner.reader, project_id, pulled)
    for name in ("model.py", "sample.safetensors"):
        assert (pulled / name).read_bytes() == (own / name).read_bytes()
    for text in ("MAE 1.000", "up to 0.1 ETH", "network admit", "outside the sandbox"):
        assert text in (pulled / "brief.md").read_text()

    monkeypatch.setattr(dry_runs, "MAX_DRAWINGS", 1)
    weights, _ = await convert_model(owner.reader, project_id, {"weight": torch.tensor([[0.75]])})
    trial = await dry_runs.try_model(owner.reader, project_id, weights)
    rows = describe_trial(trial)
    assert rows["challenger"].endswith(" 0.2500")
    assert rows["reward"].startswith("0.07")
    assert rows["reward"].endswith("up to 0.1 ETH now")
    assert f"reward {ETH.format(trial.reward)} with these scores" in " ".join(str(trial).split())
    assert "warning" not in rows
    weights, _ = await convert_model(owner.reader, project_id, {"weight": torch.tensor([[1000.0]])})
    monkeypatch.setitem(TESTED_VERSIONS, "numpy", ("0.1",))
    warning = describe_trial(await dry_runs.try_model(owner.reader, project_id, weights))["warning"]
    assert "clipped" in warning
    assert "operators use numpy 0.1" in warning

    torch.nn.init.constant_(module.weight, 1000)
    other = torch.nn.Sequential(module, torch.nn.Tanh())
    with pytest.raises(Invalid, match=r"returns other outputs.*state dict"):
        await convert_model(owner.reader, project_id, other)
    with print_warnings((printed := []).append):
        for entry, force in ((module, False), (other.state_dict(), False), (other, True)):
            assert (await convert_model(owner.reader, project_id, entry, accepted=parse_accept(force=force)))[
                0
            ] == weights
    (warning,) = printed
    assert "returns other outputs" in warning


async def test_very_good_baseline_with_a_goal_is_checked_published_and_dry_run(market, tmp_path, monkeypatch):
    for limit in ((preflight, "MIN_DRAWINGS"), (preflight, "MAX_DRAWINGS"), (dry_runs, "MAX_DRAWINGS")):
        monkeypatch.setattr(*limit, 2)
    own, module = tmp_path / "own", torch.nn.Linear(1, 1, bias=False)
    torch.nn.init.zeros_(module.weight)
    (tmp_path / "evaluator.py").write_text(GENERATE)
    create_continuous(own, module, torch.ones(1, 1), tmp_path / "evaluator.py", metric="mse", goal=1e-11)
    local, owner = load_project(own), open_account(market, ACCOUNTS[OWNER])
    files, terms = local.artefacts, replace(local.terms, rounds=32)
    offer = "1.000e-8 → 5.000e-9 earns up to 0.104 ETH"  # ln 2 / (asinh 1000 − asinh 1) = 0.1032

    report = str(CheckReport(local, await preflight.run_evaluator_preflight(files, terms, preflight.open_jailed), 12))
    assert offer.replace("→", "->") in report
    assert "level" not in report

    with pytest.raises(Invalid, match="16, 32, 64, 96 or 128 rounds"):
        await publish_project(owner, files, replace(terms, rounds=48))
    project_id, baseline = await publish_project(owner, files, terms), round(-1e6 * asinh(1000))
    await market.certify(Verdict(champion_score=baseline, challenger_score=baseline))
    await pull_project(owner.reader, project_id, tmp_path / "pulled")
    assert offer in (tmp_path / "pulled" / "brief.md").read_text()

    async def dry_run(weight):
        weights, _ = await convert_model(owner.reader, project_id, {"weight": torch.tensor([[weight]])})
        return describe_trial(await dry_runs.try_model(owner.reader, project_id, weights))

    rows = await dry_run(5e-5)  # two halvings
    assert rows["proven gain"].startswith("7.500e-9")
    assert rows["reward"].startswith("0.206")
    assert rows["reward"].endswith(offer)
    assert "below the project's minimum" in (await dry_run(1e-7))["why"]


def test_stray_source_in_another_kind_of_project_is_not_published(tmp_path):
    create_project(tmp_path)
    before = load_artefacts(tmp_path)
    (tmp_path / "model.py").write_text("private")
    assert load_artefacts(tmp_path) == before
